//! Carries out the plan for everything but a directory.

use std::sync::atomic::Ordering;

use dfs_common::ValidName;
use dfs_common::wire::namespace::RenameMode;
use futures_util::future::BoxFuture;

use super::content::{self, Comparison, Progress, Zeros};
use super::ends::{Anchor, Base, Content, Directory, File, History};
use super::inode::{Access, FileId, Inode};
use super::job::{Action, Contents, Pass, Sample, Work};
use super::plan::{self, Bytes, Facts, Step};
use crate::error::{Error, Result};
use crate::format::PIECE_BYTES;

/// The mode of a file that does not have its attributes yet.
const UNFINISHED: u32 = 0o600;

struct Leaf<'a> {
    pass: &'a Pass,
    work: &'a Work,
    directory: &'a dyn Directory,
    wanted: &'a Inode,
    progress: Progress<'a>,
}

pub(super) async fn copy(pass: &Pass, work: &Work, wanted: &Inode) -> Result<()> {
    let mut leaf = Leaf {
        pass,
        work,
        directory: &*work.parent.directory,
        wanted,
        progress: Progress::new(&pass.tally, wanted.length()),
    };
    if !wanted.has_other_names() {
        let only = pass.options.only.as_ref();
        if only.is_none_or(|only| only.contains(&work.path.text())) {
            leaf.run(None).await?;
        }
        return Ok(());
    }
    let shared = pass.links.meet(wanted);
    let mut anchor = shared.lock().await;
    if let Some(id) = leaf.run(anchor.as_ref()).await? {
        let path = work.path.clone();
        anchor.get_or_insert(Anchor { id, path });
    }
    Ok(())
}

impl Leaf<'_> {
    /// Returns the copy, if there is one.
    async fn run(&mut self, anchor: Option<&Anchor>) -> Result<Option<FileId>> {
        let (pass, wanted) = (self.pass, self.wanted);
        let present = self.work.look(wanted).await?;
        let mut facts = self.facts(present.as_ref(), anchor).await?;
        let decide = |facts| plan::leaf(wanted, present.as_ref(), facts, &pass.options.existing);
        if let (Step::Compare, Some(present)) = (decide(facts), &present) {
            facts.bytes = self.compare(present).await?;
        }
        let (step, id) = (decide(facts), present.as_ref().map(|present| present.id));
        match (step, &present) {
            (Step::Keep, Some(present)) => {
                let is_adopted = present.has_other_names() && anchor.is_none() && !facts.is_related;
                pass.has_side_effects.fetch_or(is_adopted, Ordering::Relaxed);
            }
            _ if pass.options.action == Action::Check => {
                pass.tally
                    .report_difference(&self.work.path, &plan::difference(wanted, present.as_ref(), facts));
            }
            (Step::Refuse(refusal), _) => return Err(refusal.into()),
            (Step::Adjust, Some(present)) => self.adjust((&self.work.name, present.id), &present.access).await?,
            (Step::Patch, Some(present)) => self.patch(present).await?,
            _ => return self.make(present.as_ref(), anchor).await.map(Some),
        }
        Ok(id)
    }

    async fn facts(&self, present: Option<&Inode>, anchor: Option<&Anchor>) -> Result<Facts> {
        let (pass, wanted) = (self.pass, self.wanted);
        let mut facts = Facts {
            bytes: Bytes::Unknown,
            is_related: false,
            is_claimed: false,
            anchor: anchor.map(|anchor| anchor.id),
            has_other_access: false,
        };
        let Some(present) = present.filter(|present| facts.anchor != Some(present.id)) else {
            return Ok(facts);
        };
        let history = self.work.original.history(present).await?;
        let is_timely = pass.options.contents == Contents::ByTime && present.mtime == wanted.mtime;
        if history == History::SameContent || is_timely {
            facts.bytes = Bytes::Same;
        }
        facts.is_related = history != History::Unrelated;
        facts.is_claimed = anchor.is_none() && !pass.links.claim(present, wanted);
        let change = pass.access(wanted, (present.id, &present.access), &self.work.parent.above);
        let is_accepted =
            pass.options.action == Action::Check && plan::suits_another_name(wanted, &present.access, &pass.outside);
        facts.has_other_access = change.is_some() && !is_accepted;
        Ok(facts)
    }

    /// A file that cannot be read is no copy. Replacing a damaged one is what a restore is for.
    async fn compare(&mut self, present: &Inode) -> Result<Bytes> {
        let Pass { options, tally, .. } = self.pass;
        let may_replace = options.action == Action::Copy && options.existing.may_change(present, self.wanted);
        let zeros = if may_replace {
            Zeros::FillHoles
        } else {
            Zeros::EqualHoles
        };
        match self.compare_pieces(zeros).await {
            Err(Error::UnreadableCopy(_)) if may_replace => Ok(Bytes::Different),
            Err(error @ Error::UnreadableCopy(_)) => {
                tally.note_difference();
                Err(error)
            }
            compared => compared,
        }
    }

    async fn compare_pieces(&mut self, zeros: Zeros) -> Result<Bytes> {
        let (key, pieces) = (
            self.work.original.sample_key(),
            self.wanted.length().div_ceil(PIECE_BYTES),
        );
        let sample = match self.pass.options.contents {
            Contents::Compared(sample) => sample,
            Contents::ByTime => Sample::ALL,
        };
        if !(0..pieces.min(sample.parts)).any(|index| sample.has(key, index)) {
            return Ok(Bytes::Same);
        }
        let original = self.work.original.content().await?;
        let copy = self.directory.content(&self.work.name).await.map_err(Error::of_copy)?;
        let comparison = Comparison {
            original: &*original,
            copy: &*copy,
            sample: (sample, key),
            zeros,
        };
        let first = comparison.first_difference(pieces, &mut self.progress).await?;
        Ok(first.map_or(Bytes::Same, |_| Bytes::Different))
    }

    /// A problem with the attributes is reported here, because the file is there all the same, and
    /// can be linked to.
    async fn adjust(&self, at: (&ValidName, FileId), access: &Access) -> Result<()> {
        let change = self.pass.access(self.wanted, (at.1, access), &self.work.parent.above);
        let adjusted = self.directory.adjust(at, self.wanted, change.as_ref()).await;
        self.pass.tally.tolerate_once(&self.work.path, adjusted).map(drop)
    }

    async fn patch(&mut self, present: &Inode) -> Result<()> {
        let changes = self.work.original.changes().await?;
        let file = self.directory.open(&self.work.name, present.id).await?;
        content::write(&*file, &*changes, (0, present.length()), &mut self.progress).await?;
        self.adjust((&self.work.name, present.id), &present.access).await
    }

    /// What is there stays until its replacement is whole. Half a file gets its final name only if
    /// no later run would trust it.
    async fn make(&mut self, present: Option<&Inode>, anchor: Option<&Anchor>) -> Result<FileId> {
        let (options, work, directory) = (&self.pass.options, self.work, self.directory);
        let is_trusted = options.is_import() || work.original.base() != Base::Unknown;
        let name = if present.is_some() || (is_trusted && anchor.is_none()) {
            options.draft_of(&work.name, &work.parent.wanted_names)?
        } else {
            work.name.clone()
        };
        let id = match anchor {
            Some(anchor) => {
                self.afresh(&name, || directory.link(&name, anchor)).await?;
                anchor.id
            }
            None if self.wanted.is_file() => self.make_file(&name).await?,
            None => {
                let id = self.afresh(&name, || directory.make(&name, self.wanted)).await?;
                self.adjust((&name, id), &work.parent.above.present).await?;
                id
            }
        };
        if name != work.name {
            if present.is_some_and(Inode::is_directory) {
                directory.remove(&work.name).await?;
            }
            let mode = present.map_or(RenameMode::NoReplace, |_| RenameMode::Replace);
            directory.rename(&name, &work.name, mode).await?;
        }
        Ok(id)
    }

    /// Runs `make`, and again if an earlier run has left a draft of that name.
    async fn afresh<'b, T>(&self, name: &ValidName, make: impl Fn() -> BoxFuture<'b, Result<T>>) -> Result<T> {
        match make().await {
            Err(error) if error.is_taken() && *name != self.work.name => {
                self.directory.remove(name).await?;
                make().await
            }
            made => made,
        }
    }

    async fn make_file(&mut self, name: &ValidName) -> Result<FileId> {
        let (content, directory) = (self.work.original.content().await?, self.directory);
        let resumed = if self.pass.options.is_import() && self.wanted.length() > PIECE_BYTES {
            self.resume(name, &*content).await?
        } else {
            None
        };
        let ((file, id), first) = match resumed {
            Some(resumed) => resumed,
            None => (self.afresh(name, || directory.create(name)).await?, 0),
        };
        let (source, length) = (self.work.original.shareable(), self.wanted.length());
        if let Some(source) = source.filter(|_| length >= PIECE_BYTES)
            && file.share(source, length).await
        {
            self.pass.tally.note_shared(length);
        } else if let Err(error) = content::write(&*file, &*content, (first, 0), &mut self.progress).await {
            return Err(self.abandon(name, file, error).await);
        }
        // The next run would write only the differences from the base.
        if self.work.original.base() != Base::Unknown {
            file.sync().await?;
        }
        self.adjust((name, id), &self.work.parent.above.present).await?;
        Ok(id)
    }

    /// Half a file must not pass for a whole one, nor fill a trash. An import that has to stop
    /// continues it next time.
    async fn abandon(&self, name: &ValidName, file: Box<dyn File>, error: Error) -> Error {
        if error.is_local() || !self.pass.options.is_import() {
            let _ = file.set_length(0).await;
            drop(file);
            if let Err(error) = self.directory.remove(name).await {
                return error;
            }
        }
        error
    }

    /// Opens the unfinished file of an earlier run, and returns the first piece that it lacks. One
    /// that has its attributes already, or that somebody else has put there, is of no use.
    async fn resume(
        &mut self,
        draft: &ValidName,
        content: &dyn Content,
    ) -> Result<Option<((Box<dyn File>, FileId), u64)>> {
        let found = self.directory.look(draft, self.wanted).await?;
        let Some(found) = found.filter(|it| it.is_file() && (it.mode, it.names) == (UNFINISHED, 1)) else {
            return Ok(None);
        };
        let (copy, whole) = (
            self.directory.content(draft).await?,
            found.length().min(self.wanted.length()) / PIECE_BYTES,
        );
        let comparison = Comparison {
            original: content,
            copy: &*copy,
            sample: (Sample::ALL, 0),
            zeros: Zeros::FillHoles,
        };
        let first = match comparison.first_difference(whole, &mut self.progress).await {
            Err(Error::UnreadableCopy(_)) => return Ok(None),
            first => first?,
        };
        let (file, first) = (self.directory.open(draft, found.id).await?, first.unwrap_or(whole));
        file.set_length(first * PIECE_BYTES).await?;
        Ok(Some(((file, found.id), first)))
    }
}
