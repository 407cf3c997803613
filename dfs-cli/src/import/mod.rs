//! `dfs import`: copies a tree into a mount, and proves that the copy is right.
//!
//! It walks the source three times: to count, to copy, and to compare. What the comparison finds
//! different is copied and compared once more, because the source may have changed meanwhile, or a
//! power cut may have taken unsynced data of an earlier run.
//!
//! A file gets its name in the target only when it is complete. So the target itself says how far
//! an interrupted import came, and there is no journal.

mod attributes;
mod claim;
mod compare;
mod content;
mod copy;
mod directory;
mod job;
mod links;
mod old_cluster;
mod tally;
mod walk;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_fuse::mounts::MountEntry;
use serde::Serialize;

use self::attributes::Selection;
use self::claim::Claim;
use self::compare::{Comparison, OnDifference};
use self::content::Holes;
use self::copy::Copier;
use self::directory::Directory;
use self::job::{Import, Scope};
use self::old_cluster::OldCluster;
pub(crate) use self::old_cluster::run_tied;
use self::tally::{Amount, Problem, ProblemView, Tally};
use self::walk::{Entry, Visitor, walk};
use crate::args::ImportArgs;
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::{place, sync};
use crate::system::runtime;
use crate::{files, output};

#[derive(Debug, Serialize)]
struct Report {
    /// Everything that has a name in the source, and the sum of the files' lengths.
    entries: u64,
    bytes: u64,
    /// What this run has written. Holes, and what an earlier run has copied, do not count.
    written_bytes: u64,
    verified: bool,
    problem_count: usize,
    /// The first of them.
    problems: Vec<ProblemView>,
}

pub(crate) fn run(arguments: &ImportArgs) -> Outcome {
    let (source, target, mount) = check_paths(arguments)?;
    runtime::raise_descriptors();
    let old = arguments.old_program.as_deref();
    let old = old.map(|program| OldCluster::start(program, &source)).transpose()?;
    let tree = old.as_ref().map_or(source.as_path(), OldCluster::mount_point);
    let opened = Directory::open(tree).with_context(|| source.display().to_string())?;
    make_target(&target)?;
    let target = Claim::take(&source, &target, &mount)?;
    let import = Import {
        source: opened,
        target,
        selection: Selection::new(arguments, tree),
        holes: if old.is_some() { Holes::Zeros } else { Holes::Reported },
        overwrites: arguments.overwrite,
        jobs: arguments.jobs.into(),
        tally: Tally::default(),
    };
    if let Some(old) = &old {
        for path in old.unresolved_conflicts()? {
            let advice = "has an unresolved conflict, and only its current version is copied; resolve it with the old \
                          program, and import again";
            import.tally.report(&path, Problem::new(advice));
        }
    }
    let total = import.run(&mount)?;
    if !import.tally.is_stopped() {
        import.target.end();
    }
    let (problem_count, problems) = import.tally.problems();
    let report = Report {
        entries: total.entries,
        bytes: total.bytes,
        written_bytes: import.tally.written_bytes(),
        verified: problem_count == 0,
        problem_count,
        problems,
    };
    output::print(arguments.output, &report, || print(&report))?;
    match (import.tally.is_stopped(), problem_count) {
        (true, _) => Err(Failure::new(
            "the import has stopped; remove the cause, and run it again to continue",
        )),
        (false, 0) => Ok(Code::Ok),
        (false, count) => Err(Failure::new(format!(
            "the copy is incomplete (problems: {count}); remove their causes, and run the import again"
        ))),
    }
}

/// Both paths without symlinks, and the mount of the target.
fn check_paths(arguments: &ImportArgs) -> Outcome<(PathBuf, PathBuf, MountEntry)> {
    let (source, target) = (&arguments.source, &arguments.target);
    let source = source
        .canonicalize()
        .map_err(|error| Failure::usage(format!("{}: {error}", source.display())))?;
    let place::Place { path: target, mount } =
        place::Place::planned(&target.canonicalize().unwrap_or_else(|_| target.clone()))?;
    for path in [&source, &target] {
        if path.exists() && !path.is_dir() {
            return Err(Failure::usage(format!("{} is not a directory", path.display())));
        }
    }
    if source.starts_with(&target) || target.starts_with(&source) {
        return Err(Failure::usage(format!(
            "{} and {} must not contain each other",
            source.display(),
            target.display()
        )));
    }
    if arguments.old_program.is_none() && source.join(files::CLUSTER_FILE).exists() && source.join("nodes").is_dir() {
        return Err(Failure::usage(format!(
            "{} is the directory of a cluster, with its keys; to import the cluster's files, add --old-program",
            source.display()
        )));
    }
    Ok((source, target, mount))
}

fn make_target(target: &Path) -> Outcome<()> {
    if let Some(parent) = target.parent() {
        files::make_public_directories(parent)?;
    }
    Ok(files::make_directory(target)?)
}

impl Import {
    fn run(&self, mount: &MountEntry) -> Outcome<Amount> {
        let total = self.pass("counting", None, &Counter(&self.tally), &());
        let different = self.round(Scope::All, OnDifference::Collect, total, mount)?;
        if !different.is_empty() {
            self.round(Scope::Different(&different), OnDifference::Report, total, mount)?;
        }
        Ok(total)
    }

    /// Copies, makes the copy durable, and compares. Returns what was collected as different.
    fn round(
        &self,
        scope: Scope<'_>,
        on_difference: OnDifference,
        total: Amount,
        mount: &MountEntry,
    ) -> Outcome<BTreeSet<PathBuf>> {
        let (copying, verifying) = match scope {
            Scope::All => ("copying", "verifying"),
            Scope::Different(_) => ("copying what differs", "verifying again"),
        };
        let root = copy::TargetDirectory::existing(self.target.directory.reopen()?);
        self.pass(copying, Some(total), &Copier::new(self, scope), &root);
        if !self.tally.is_stopped() {
            sync::make_durable(&mount.mount_point)?;
        }
        let comparison = Comparison::new(self, scope, on_difference);
        self.pass(verifying, Some(total), &comparison, &self.target.directory);
        Ok(comparison.into_differences())
    }

    fn pass<V: Visitor>(&self, name: &str, total: Option<Amount>, visitor: &V, root: &V::Twin) -> Amount {
        let work = || walk(&self.source, root, visitor, self.jobs, &self.tally);
        self.tally.with_progress(name, total, work)
    }
}

/// Only adds up the source, for the progress of the other passes.
struct Counter<'a>(&'a Tally);

impl Visitor for Counter<'_> {
    type Twin = ();

    fn enter(&self, _: &Entry, (): &()) -> Result<(), Problem> {
        Ok(())
    }

    fn visit(&self, entry: &Entry, (): &()) -> Result<(), Problem> {
        self.0.advance(entry.length());
        Ok(())
    }

    fn leave(&self, _: &Entry, (): &()) -> Result<(), Problem> {
        Ok(())
    }
}

fn print(report: &Report) {
    let outcome = if report.verified { "verified" } else { "NOT complete" };
    output::line(&format!(
        "{} entries, {}: {} written, {outcome}",
        report.entries,
        output::bytes(report.bytes),
        output::bytes(report.written_bytes)
    ));
}
