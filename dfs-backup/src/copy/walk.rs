//! Walks the directories of a source and a destination together.
//!
//! In each directory it first removes what is not wanted, which makes room in a full volume. The
//! directory gets its attributes last, so that its entries neither inherit from them nor change its
//! times.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dfs_common::planted::{self, Bug};
use dfs_common::{InodeId, ValidName};
use futures_util::future::BoxFuture;

use super::ends::{Base, Directory, Listing, Original};
use super::inode::{Access, FileId, Inode};
use super::job::{Action, Contents, NameSet, Options, Parent, Pass, Unchanged, Work};
use super::leaf;
use super::links::Links;
use super::plan::{self, AccessChange, Existing, Guard, ParentAccess, Step};
use crate::crew::{Crew, Job};
use crate::error::{Error, Refusal, Result};
use crate::format::{PAGE_ENTRIES, Totals};
use crate::tally::{Path, Tally};

const ONE_ENTRY: Totals = Totals { entries: 1, bytes: 0 };

#[derive(Debug)]
pub struct Copier {
    options: Options,
    tally: Arc<Tally>,
    /// The directory that has the target, and its access list.
    outside: (InodeId, Access),
}

/// A pair of directories.
struct DirectoryPair {
    path: Path,
    original: Arc<dyn Original>,
    wanted: Inode,
    directory: Arc<dyn Directory>,
    id: FileId,
    /// `None`: the directory is new.
    present: Option<Inode>,
}

/// What a directory of the target had before.
#[derive(Default)]
struct ExistingNames {
    names: NameSet,
    /// Unfinished files of an earlier run.
    drafts: Vec<ValidName>,
}

impl Copier {
    pub const fn new(options: Options, tally: Arc<Tally>) -> Self {
        Self {
            options,
            tally,
            outside: (InodeId::ROOT, None),
        }
    }

    /// For a target in a cluster.
    pub(crate) fn within(self, outside: (InodeId, Access)) -> Self {
        Self { outside, ..self }
    }

    fn pass(&self, outside: &Access, contents: Contents, unchanged: Unchanged) -> Arc<Pass> {
        Arc::new(Pass {
            options: Options {
                contents,
                ..self.options.clone()
            },
            unchanged,
            tally: Arc::clone(&self.tally),
            crew: Crew::new(self.options.workers),
            links: Links::default(),
            outside: ParentAccess {
                directory: self.outside.0,
                present: outside.clone(),
                wanted: Guard::Unknown,
            },
            has_skipped: AtomicBool::new(false),
            has_side_effects: AtomicBool::new(false),
        })
    }

    /// Runs `walk`, and again over everything if it may have left a name wrong that it has skipped
    /// or passed. By then all contents are right.
    async fn run(
        &self,
        (target, outside): (&Arc<dyn Directory>, &Access),
        walk: impl Fn(Arc<Pass>) -> BoxFuture<'static, Result<()>>,
    ) -> Result<()> {
        let first = self.pass(outside, self.options.contents, Unchanged::Skipped);
        walk(Arc::clone(&first)).await?;
        if self.options.action == Action::Check {
            return Ok(());
        }
        target.sync().await?;
        let has_unmet_names = first.has_skipped.load(Ordering::Relaxed) && first.links.has_unmet_names();
        let has_side_effects = first.has_side_effects.load(Ordering::Relaxed);
        let replaces = matches!(self.options.existing, Existing::Replace | Existing::Mirror);
        if replaces && (has_side_effects || has_unmet_names) && !planted::is(Bug::LinksUnvisited) {
            drop(first);
            self.tally.restart_progress();
            walk(self.pass(outside, Contents::ByTime, Unchanged::Visited)).await?;
            target.sync().await?;
        }
        Ok(())
    }

    /// Copies a directory's entries and attributes to `target`.
    pub async fn whole(&self, original: &Arc<dyn Original>, target: &Arc<dyn Directory>) -> Result<()> {
        let mut wanted = original.describe().await?;
        target.adapt(&mut wanted);
        let present = target.describe(&wanted).await?;
        // The target itself cannot be replaced, and may be unable to become a volume.
        if self.options.action == Action::Check && present.volume.is_none() {
            wanted.volume = None;
        }
        // Nothing is outside the cluster's root, so what has no list gets that of the root.
        let outside = match self.outside.0 {
            root if root == present.id.inode => wanted.access.clone().map(|(_, list)| (root, list)),
            _ => self.outside.1.clone(),
        };
        self.run((target, &outside), |pass| {
            let (original, wanted, directory) = (Arc::clone(original), wanted.clone(), Arc::clone(target));
            Box::pin(async move {
                let present = directory.describe(&wanted).await?;
                let entered = DirectoryPair {
                    path: Path::default(),
                    original,
                    wanted,
                    directory,
                    id: present.id,
                    present: Some(present),
                };
                let filled = fill(&pass, entered, &pass.outside).await;
                pass.tally.tolerate_once(&Path::default(), filled).map(drop)
            })
        })
        .await
    }

    /// Copies the last step of each part to the same path below `target`, which stays as it is. The
    /// other steps are the directories on the way, and are made as the source has them unless they
    /// exist. `like` is the directory of the source that `target` stands for.
    pub(crate) async fn parts(
        &self,
        (target, like): (&Arc<dyn Directory>, Option<&Inode>),
        parts: Vec<Vec<(ValidName, Arc<dyn Original>)>>,
    ) -> Result<()> {
        let wanted = like.map_or(Guard::Unknown, |like| Guard::Known(plan::guard(&like.access)));
        self.run((target, &self.outside.1), |pass| {
            let above = ParentAccess {
                wanted,
                ..pass.outside.clone()
            };
            let (parent, parts) = (Parent::unlisted(Arc::clone(target), above), parts.clone());
            Box::pin(async move {
                for steps in parts {
                    let path = steps.iter().fold(Path::default(), |path, (name, _)| path.join(name));
                    let copied = descend(Arc::clone(&pass), Arc::clone(&parent), steps).await;
                    pass.tally.tolerate_once(&path, copied)?;
                }
                Ok(())
            })
        })
        .await
    }
}

impl Parent {
    fn unlisted(directory: Arc<dyn Directory>, above: ParentAccess) -> Arc<Self> {
        Arc::new(Self {
            directory,
            above,
            wanted_names: NameSet::default(),
        })
    }
}

async fn descend(pass: Arc<Pass>, mut parent: Arc<Parent>, steps: Vec<(ValidName, Arc<dyn Original>)>) -> Result<()> {
    let (mut path, mut made, count) = (Path::default(), Vec::new(), steps.len());
    for (at, (name, original)) in steps.into_iter().enumerate() {
        path = path.join(&name);
        let work = Work {
            parent,
            name,
            path: path.clone(),
            original,
            may_exist: true,
        };
        if at + 1 == count {
            entry(Arc::clone(&pass), work).await?;
            break;
        }
        let mut wanted = work.original.describe().await?;
        work.parent.directory.adapt(&mut wanted);
        parent = match work.look(&wanted).await? {
            Some(present) if present.is_directory() => {
                let directory = work.parent.directory.enter(&work.name, &present).await?;
                let above = ParentAccess {
                    directory: present.id.inode,
                    present: present.access,
                    wanted: Guard::Unknown,
                };
                Parent::unlisted(directory, above)
            }
            present => {
                let entered = enter(&pass, &work, wanted, present).await?;
                let above = prepare(&pass, &entered, &work.parent.above).await?;
                let parent = Parent::unlisted(Arc::clone(&entered.directory), above);
                made.push(entered);
                parent
            }
        };
    }
    for entered in made.iter().rev() {
        entered.directory.finish(&entered.wanted).await?;
    }
    Ok(())
}

fn entry(pass: Arc<Pass>, work: Work) -> BoxFuture<'static, Result<()>> {
    Box::pin(async move {
        let copied = async {
            let mut wanted = work.original.describe().await?;
            work.parent.directory.adapt(&mut wanted);
            if !wanted.is_directory() {
                return leaf::copy(&pass, &work, &wanted).await;
            }
            let present = work.look(&wanted).await?;
            let step = plan::directory(&wanted, present.as_ref(), &pass.options.existing);
            if pass.options.action == Action::Check && step != Step::Keep {
                let what = match present {
                    None => "missing",
                    Some(_) if step == Step::Refuse(Refusal::List) => "access list",
                    Some(present) if present.is_directory() => "volume",
                    Some(_) => "type",
                };
                pass.tally.report_difference(&work.path, what);
                return Ok(());
            }
            fill(&pass, enter(&pass, &work, wanted, present).await?, &work.parent.above).await
        };
        pass.tally.tolerate_once(&work.path, copied.await).map(drop)
    })
}

async fn enter(pass: &Pass, work: &Work, wanted: Inode, present: Option<Inode>) -> Result<DirectoryPair> {
    let parent = &work.parent.directory;
    let ((directory, id), present) = match (
        plan::directory(&wanted, present.as_ref(), &pass.options.existing),
        present,
    ) {
        (Step::Refuse(refusal), _) => return Err(refusal.into()),
        (Step::Keep, Some(present)) => ((parent.enter(&work.name, &present).await?, present.id), Some(present)),
        (_, present) => {
            if present.is_some() {
                parent.remove(&work.name).await?;
            }
            (parent.make_directory(&work.name, &wanted).await?, None)
        }
    };
    Ok(DirectoryPair {
        path: work.path.clone(),
        original: Arc::clone(&work.original),
        wanted,
        directory,
        id,
        present,
    })
}

/// Returns what the directory hands down to its entries.
async fn prepare(pass: &Pass, entered: &DirectoryPair, parent: &ParentAccess) -> Result<ParentAccess> {
    let DirectoryPair { wanted, id, .. } = entered;
    let before = entered.present.as_ref().map_or(&parent.present, |it| &it.access);
    let mut change = pass.access(wanted, (*id, before), parent);
    if pass.options.action == Action::Copy {
        entered.directory.prepare(wanted, change.as_ref()).await?;
        let is_inherited = entered.present.is_some() && change.is_some();
        pass.has_side_effects.fetch_or(is_inherited, Ordering::Relaxed);
    } else if let Some(present) = &entered.present {
        let is_other_volume = wanted.volume.is_some() && wanted.volume != present.volume;
        let rules = change
            .take()
            .map(|_| "access list")
            .or(is_other_volume.then_some("volume"));
        if let Some(what) = rules.map(str::to_owned).or_else(|| plan::attributes(wanted, present)) {
            pass.tally.report_difference(&entered.path, &what);
        }
    }
    Ok(ParentAccess {
        directory: id.inode,
        present: match change {
            None => before.clone(),
            Some(AccessChange::Own(list)) => Some((id.inode, list)),
            Some(AccessChange::Inherit(from)) if from == parent.directory => parent.present.clone(),
            Some(AccessChange::Inherit(_)) => pass.outside.present.clone(),
        },
        wanted: Guard::Known(plan::guard(&wanted.access)),
    })
}

async fn fill(pass: &Arc<Pass>, entered: DirectoryPair, parent: &ParentAccess) -> Result<()> {
    let (mut listing, path) = (entered.original.list().await?, &entered.path);
    let above = prepare(pass, &entered, parent).await?;
    let (mut wanted_names, mut found) = (NameSet::default(), ExistingNames::default());
    let has_drafts = pass.options.is_import() || entered.original.base() != Base::Unknown;
    if entered.present.is_some() || has_drafts {
        let listed = listing.names(&mut |name| wanted_names.insert(name)).await;
        // A name may seem surplus only because its page is damaged.
        let is_whole = pass.tally.tolerate_once(path, listed)?.is_some();
        if entered.present.is_some() {
            found = remove_surplus(pass, &entered, is_whole.then_some(&wanted_names)).await?;
        }
    }
    let parent = Arc::new(Parent {
        directory: Arc::clone(&entered.directory),
        above,
        wanted_names,
    });
    copy_entries(pass, (&parent, path), &mut *listing, &found.names).await?;
    pass.tally.advance(ONE_ENTRY);
    if pass.options.action == Action::Check {
        return Ok(());
    }
    for draft in &found.drafts {
        entered.directory.remove(draft).await?;
    }
    entered.directory.finish(&entered.wanted).await
}

async fn remove_surplus(pass: &Pass, entered: &DirectoryPair, wanted: Option<&NameSet>) -> Result<ExistingNames> {
    let (mut names, mut found, mut jobs) = (
        entered.directory.names().await?,
        ExistingNames::default(),
        Jobs::default(),
    );
    let is_mirror = matches!(pass.options.existing, Existing::Mirror);
    while let page = names.next().await?
        && !page.is_empty()
    {
        for name in page {
            if wanted.is_none_or(|wanted| wanted.contains(&name)) {
                found.names.insert(&name);
            } else if !is_mirror {
                found.drafts.extend(pass.options.is_draft(&name).then_some(name));
            } else if pass.options.action == Action::Check {
                pass.tally
                    .report_difference(&entered.path.join(&name), "only the copy has it");
            } else {
                let (directory, tally) = (Arc::clone(&entered.directory), Arc::clone(&pass.tally));
                let path = entered.path.join(&name);
                let removal = async move {
                    match directory.remove(&name).await {
                        Err(Error::OtherVolume) => Ok(()),
                        removed => tally.tolerate_once(&path, removed).map(drop),
                    }
                };
                jobs.start(&pass.crew, Box::pin(removal)).await?;
            }
        }
    }
    jobs.finish().await?;
    Ok(found)
}

async fn copy_entries(
    pass: &Arc<Pass>,
    (parent, path): (&Arc<Parent>, &Path),
    listing: &mut dyn Listing,
    found: &NameSet,
) -> Result<()> {
    let mut jobs = Jobs::default();
    loop {
        let mut entries = match pass.tally.tolerate_once(path, listing.next().await)? {
            Some(Some(entries)) => entries,
            Some(None) => return jobs.finish().await,
            None => continue,
        };
        entries.retain(|(name, original)| match original.base() {
            Base::Unchanged(totals) if pass.unchanged == Unchanged::Skipped && found.contains(name) => {
                pass.has_skipped.store(true, Ordering::Relaxed);
                pass.tally.advance(totals);
                false
            }
            _ => true,
        });
        let names = entries.iter().map(|(name, _)| name);
        let existing: Vec<ValidName> = names.filter(|name| found.contains(name)).cloned().collect();
        parent.directory.prefetch(&existing).await?;
        for (name, original) in entries {
            let work = Work {
                parent: Arc::clone(parent),
                path: path.join(&name),
                may_exist: found.contains(&name),
                name,
                original,
            };
            jobs.start(&pass.crew, entry(Arc::clone(pass), work)).await?;
        }
    }
}

/// The tasks of one directory.
#[derive(Default)]
struct Jobs(VecDeque<Job<()>>);

impl Jobs {
    async fn start(&mut self, crew: &Crew, work: BoxFuture<'static, Result<()>>) -> Result<()> {
        self.0.push_back(crew.start(work).await?);
        let is_full = self.0.len() > PAGE_ENTRIES;
        match self.0.pop_front_if(|oldest| is_full || oldest.has_ended()) {
            Some(oldest) => oldest.finish().await,
            None => Ok(()),
        }
    }

    async fn finish(self) -> Result<()> {
        for job in self.0 {
            job.finish().await?;
        }
        Ok(())
    }
}

/// Adds up a source in the tally. What cannot be read is left for the copy to report.
pub async fn measure(original: Arc<dyn Original>, workers: usize, tally: Arc<Tally>) -> Result<()> {
    fn add(original: Arc<dyn Original>, shared: Arc<(Crew, Arc<Tally>)>) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            let Ok(inode) = original.describe().await else {
                return Ok(());
            };
            shared.1.advance(inode.totals());
            let mut jobs = Jobs::default();
            if inode.is_directory()
                && let Ok(mut listing) = original.list().await
            {
                while let Ok(Some(entries)) = listing.next().await {
                    for (_, original) in entries {
                        jobs.start(&shared.0, add(original, Arc::clone(&shared))).await?;
                    }
                }
            }
            jobs.finish().await
        })
    }
    add(original, Arc::new((Crew::new(workers), tally))).await
}
