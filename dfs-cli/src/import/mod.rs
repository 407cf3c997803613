//! `dfs import`: copies a tree into a mount, and proves that the copy is right.
//!
//! It walks the source three times: to count, to copy, and to compare. What the comparison finds
//! different is copied and compared once more, because the source may have changed meanwhile, or a
//! power cut may have taken unsynced data of an earlier run.
//!
//! A file gets its name in the target only when it is complete. So the target itself says how far
//! an interrupted import came, and there is no journal.

mod claim;
mod old_cluster;
mod progress;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use dfs_admin::namespace::access;
use dfs_admin::paths::place;
use dfs_backup::copy::{Action, Contents, Copier, Directory, Existing, Options, Original, measure};
use dfs_backup::format::Totals;
use dfs_backup::{Holes, Lists, LocalSource, LocalTarget, Owners, Problem, Tally, XattrFilter};
use dfs_command::system::runtime;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, files, output};
use dfs_common::access::ACCESS_ATTRIBUTE;
use dfs_fuse::mounts::MountEntry;
use serde::Serialize;

use self::claim::{Claim, OwnCopies};
use self::old_cluster::OldCluster;
use self::progress::with_progress;
use crate::args::import::ImportArgs;
use crate::calling;
use crate::own_mount::OwnMount;

pub(crate) use self::old_cluster::run_tied;

/// Problems in the JSON report. All of them go to stderr.
const PROBLEMS_LISTED: usize = 1_000;

#[derive(Debug, Serialize)]
struct ProblemView {
    path: String,
    error: String,
}

#[derive(Debug, Serialize)]
struct Report {
    /// Everything that has a name in the source, and the sum of the files' lengths.
    entries: u64,
    bytes: u64,
    /// What this run has written. Holes, and what an earlier run has copied, do not count.
    written_bytes: u64,
    verified: bool,
    problem_count: u64,
    /// The first of them.
    problems: Vec<ProblemView>,
}

pub(crate) fn run(arguments: &ImportArgs) -> Outcome {
    OwnMount::with(
        &arguments.cluster,
        [&arguments.source, &arguments.target],
        |paths, own| import(arguments, &paths, own),
    )
}

fn import(arguments: &ImportArgs, paths: &[PathBuf; 2], own: &OwnMount) -> Outcome {
    let (source, target, mount) = check_paths(arguments, paths)?;
    runtime::raise_descriptors();
    let old = arguments.old_program.as_deref();
    let old = old.map(|program| OldCluster::start(program, &source)).transpose()?;
    let tree = old.as_ref().map_or(source.as_path(), OldCluster::mount_point);
    let excluded = XattrFilter(arguments.exclude_xattr.clone());
    std::fs::File::open(tree).with_context(|| source.display().to_string())?;
    let (mut claim, lists) = claim_target(&source, own, &excluded, (&target, &mount))?;
    let local_source = LocalSource {
        holes: if old.is_some() { Holes::Zeros } else { Holes::Reported },
        excluded,
        is_on_mount: place::Place::of(tree).is_ok(),
        target: claim.identities.clone(),
    };
    let own = if arguments.overwrite {
        OwnCopies::All
    } else {
        claim.own_copies()
    };
    let workers = usize::from(arguments.jobs);
    let import = Import {
        mount_point: mount.mount_point,
        source: local_source.open(tree).with_context(|| source.display().to_string())?,
        target: open_target(arguments, lists, &target)?,
        options: Options {
            workers,
            ..Options::new(Action::Copy, Existing::Update(Arc::new(own)))
        },
        tally: Arc::new(Tally::observed_by(|it| {
            output::complain(&format!("{}: {}", it.path, it.problem));
        })),
        // Each job blocks a thread, and so does the walk.
        runtime: tokio::runtime::Builder::new_multi_thread()
            .worker_threads(workers + 1)
            .build()?,
    };
    let conflicts = old.as_ref().map(OldCluster::unresolved_conflicts).transpose()?;
    for path in conflicts.unwrap_or_default() {
        let advice = "has an unresolved conflict, and only its current version is copied; resolve it with the old \
                      program, and import again";
        import.tally.report(path.display().to_string(), advice.to_owned());
    }
    let total = import.count()?;
    let is_stopped = import.run(total)?.is_err();
    // Jobs that still run end with their next piece.
    drop(import.runtime);
    if !is_stopped {
        claim.end();
    }
    let (problem_count, mut problems) = import.tally.problems();
    problems.sort_by(|one, other| one.path.cmp(&other.path));
    let view = |Problem { path, problem }| ProblemView { path, error: problem };
    let report = Report {
        entries: total.entries,
        bytes: total.bytes,
        written_bytes: import.tally.moved_bytes(),
        verified: problem_count == 0,
        problem_count,
        problems: problems.into_iter().take(PROBLEMS_LISTED).map(view).collect(),
    };
    output::print(arguments.output, &report, || print(&report))?;
    match (is_stopped, problem_count) {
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
fn check_paths(arguments: &ImportArgs, [source, target]: &[PathBuf; 2]) -> Outcome<(PathBuf, PathBuf, MountEntry)> {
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

fn list_of(path: &Path) -> Outcome<Option<String>> {
    let list = dfs_backup::list_of(path).with_context(|| path.display().to_string())?;
    Ok(list.map(|list| String::from_utf8_lossy(&list).into_owned()))
}

/// Makes the target directory. If the source has no access list, it keeps one that an administrator
/// has given it, but loses one that came from the source.
fn claim_target(
    source: &Path,
    own: &OwnMount,
    excluded: &XattrFilter,
    (target, mount): (&Path, &MountEntry),
) -> Outcome<(Claim, Lists)> {
    if let Some(parent) = target.parent() {
        files::make_public_directories(parent)?;
    }
    files::make_directory(target)?;
    let name = own.as_typed(source.display().to_string());
    if place::Place::of(source).is_err() || excluded.has(ACCESS_ATTRIBUTE.as_bytes()) {
        return Ok((Claim::take(name, None, target, mount)?, Lists::Unknown));
    }
    let wanted = list_of(source)?;
    let claim = Claim::take(name, wanted.clone(), target, mount)?;
    if wanted.is_none() && list_of(target)?.is_some_and(|list| claim.has_copied(&list)) {
        calling::with_admin(&ClusterArgs { cluster: None }, async |admin| {
            let target = dfs_admin::paths::target::Target::new(admin, target, place::Place::of)?;
            access::remove_own(&target).await.map(|()| Code::Ok)
        })?;
    }
    Ok((claim, Lists::Copied))
}

fn open_target(arguments: &ImportArgs, lists: Lists, path: &Path) -> Outcome<Arc<dyn Directory>> {
    let target = LocalTarget {
        owners: if arguments.no_owners {
            Owners::Dropped
        } else {
            Owners::Required
        },
        lists,
        excluded: XattrFilter(arguments.exclude_xattr.clone()),
    };
    Ok(target.open(path).with_context(|| path.display().to_string())?)
}

struct Import {
    mount_point: PathBuf,
    source: Arc<dyn Original>,
    target: Arc<dyn Directory>,
    options: Options,
    tally: Arc<Tally>,
    runtime: tokio::runtime::Runtime,
}

/// Every further entry would fail too. The cause has been reported.
struct Abort;

impl Import {
    /// For the progress of the other passes.
    fn count(&self) -> Outcome<Totals> {
        let counting = measure(Arc::clone(&self.source), self.options.workers, Arc::clone(&self.tally));
        with_progress("counting", (&self.tally, None), || self.runtime.block_on(counting))?;
        Ok(self.tally.done())
    }

    fn run(&self, total: Totals) -> Outcome<Result<(), Abort>> {
        // The comparison reads the files that seem to be right.
        let quick = Options {
            contents: Contents::ByTime,
            ..self.options.clone()
        };
        let found = Arc::<Tally>::default();
        if let Err(stopped) = self.round(["copying", "verifying"], quick, &found, total)? {
            return Ok(Err(stopped));
        }
        let (count, listed) = found.problems();
        let is_whole_list = listed.len() as u64 == count;
        let paths = listed.into_iter().map(|problem| problem.path);
        let different: HashSet<String> = paths.filter(|path| !self.tally.has_problem(path)).collect();
        if different.is_empty() && is_whole_list {
            return Ok(Ok(()));
        }
        let again = Options {
            only: is_whole_list.then(|| Arc::new(different)),
            ..self.options.clone()
        };
        self.round(["copying what differs", "verifying again"], again, &self.tally, total)
    }

    /// Copies, makes the copy durable, and compares. `found` gets the differences.
    fn round(
        &self,
        [copying, verifying]: [&str; 2],
        options: Options,
        found: &Arc<Tally>,
        total: Totals,
    ) -> Outcome<Result<(), Abort>> {
        let check = Options {
            action: Action::Check,
            only: options.only.clone(),
            ..self.options.clone()
        };
        if let Err(stopped) = self.pass(copying, options, (&self.tally, total)) {
            return Ok(Err(stopped));
        }
        files::make_durable(&self.mount_point)?;
        Ok(self.pass(verifying, check, (found, total)))
    }

    fn pass(&self, name: &str, options: Options, (tally, total): (&Arc<Tally>, Totals)) -> Result<(), Abort> {
        let copier = Copier::new(options, Arc::clone(tally));
        let pass = || self.runtime.block_on(copier.whole(&self.source, &self.target));
        with_progress(name, (tally, Some(total)), pass).map_err(|error| {
            let path = tally.stopped_at().unwrap_or_else(|| ".".to_owned());
            self.tally.report(path, error.for_path());
            Abort
        })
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
