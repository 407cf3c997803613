//! The end of a file: truncation, extension, and garbage beyond the end.
//!
//! Data that the chunks have beyond the end of a file is garbage. Either its writer died after
//! sending it and before committing the length, or a truncation has yet to remove it. A file must
//! not grow over garbage. So before a mount extends a file over bytes that it has not written
//! itself, it checks whether anything lies there. A live writer commits its data within
//! [`LIVE_WRITER`]; after that, the data is cut.
//!
//! Cuts are ordered by the truncation epoch (see [`CutEpoch`]): `BeginCut` shortens the file and
//! raises the epoch, the chunks are durably cut in that epoch, and `SetLength` ends the cut. A
//! client that dies in the middle leaves a file that is already short, and the next client that
//! wants to extend the file begins another cut.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::inode_rules::drops_privileges;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceChange, NamespaceOp, WriteCommit};
use dfs_common::{ChainId, CutEpoch, CutKind, ErrorCode, Result, Timestamp};
use dfs_file::pending::CommitReason;
use dfs_net::BoxFuture;
use dfs_tasks::trace;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::waiting::{LOOK_EVERY, exclude_writes};
use super::writer::{too_big, unexpected_change};
use crate::meta::SYSTEM;
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// A live mount commits the data that it has sent within this time. After that, the data counts as
/// a dead mount's garbage. About four times what a commit takes.
pub(super) const LIVE_WRITER: Duration = Duration::from_secs(2);

/// What a cut does to the length of its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cut {
    /// The file becomes at most this long.
    Shorten(u64),
    /// The file keeps its length, and what lies beyond is removed, if this is still the truncation
    /// epoch. Otherwise another mount was faster, and a live mount may have written there since.
    Garbage(CutEpoch),
}

impl Mount {
    /// Makes the file exactly this long.
    pub(crate) fn set_length<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        caller: Caller,
        length: u64,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Attributes>> {
        Box::pin(async move {
            if length > file.layout().max_length_bytes() {
                return Err(too_big(file, length));
            }
            self.move_to_chain(file, deadline).await?;
            let change = self.set_length_alone(file, caller, length, deadline);
            self.between_callbacks(file, deadline, change).await
        })
    }

    async fn set_length_alone(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        caller: Caller,
        length: u64,
        deadline: Instant,
    ) -> Result<Attributes> {
        let _alone = exclude_writes(file, "truncate of", deadline).await?;
        self.drain(file, deadline).await?;
        // Otherwise other mounts would go on writing between the steps of the truncation.
        let _lease = self.lease(file, deadline).await?;
        let _turn = self.turn(file, "truncate", deadline).await?;
        self.commit_lengths(file, deadline).await?;
        let before = file.length();
        let mut attempt = 0;
        loop {
            match self.set_length_once(file, caller, length, deadline).await {
                // The file is not as this mount assumed.
                Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                    attempt += 1;
                    tokio::time::sleep(dfs_file::retry::pause(attempt) / 8).await;
                    self.refresh(file, deadline).await?;
                }
                Ok(attributes) if attributes.length_bytes == length => {
                    self.kernel_pages
                        .zeroed(file.inode, before.min(length)..before.max(length));
                    return Ok(attributes);
                }
                outcome => {
                    self.kernel_pages.forget(file.inode, before.max(length));
                    return outcome;
                }
            }
        }
    }

    async fn set_length_once(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        caller: Caller,
        length: u64,
        deadline: Instant,
    ) -> Result<Attributes> {
        let known = || file.committed_length();
        if length < known() {
            return self.cut_once(file, caller, Cut::Shorten(length), deadline).await;
        }
        if let Some(attributes) = self.extend_held(file, caller, length, deadline).await? {
            return Ok(attributes);
        }
        if length == known() {
            // Data that others have sent and not committed came before this call, so it is removed.
            // A writer that is alive sends it again.
            self.refresh(file, deadline).await?;
            let is_cutting = file.cut().is_cutting();
            if length == known() && (is_cutting || self.data_end(file, length, deadline).await? > length) {
                return self.cut_once(file, caller, Cut::Shorten(length), deadline).await;
            }
        } else {
            self.clear_end(file, deadline).await?;
        }
        if length < known() {
            return self.cut_once(file, caller, Cut::Shorten(length), deadline).await;
        }
        self.extend(file, caller, length, deadline).await
    }

    /// Called before a write beyond the end: removes what others may have left between the end and
    /// the write. A file that this mount holds has nothing there.
    pub(super) async fn clear_gap(self: &Arc<Self>, file: &Arc<FileState>, to: u64, deadline: Instant) -> Result<()> {
        let _alone = exclude_writes(file, "write beyond the end of", deadline).await?;
        if file.length() >= to {
            return Ok(());
        }
        self.drain(file, deadline).await?;
        let _lease = self.lease(file, deadline).await?;
        let _turn = self.turn(file, "write beyond the end", deadline).await?;
        self.clear_end(file, deadline).await?;
        file.inner.lock().note_gap_cleared(to);
        Ok(())
    }

    /// Whether only this mount can have written beyond the end.
    pub(crate) fn knows_end(&self, file: &FileState) -> bool {
        file.inner.lock().has_clean_end() && self.session.may_grow(file.inode).is_some()
    }

    /// Extends a file that this mount holds. `None` if it does not hold the file.
    pub(super) async fn extend_held(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        caller: Caller,
        length: u64,
        deadline: Instant,
    ) -> Result<Option<Attributes>> {
        if !self.knows_end(file) {
            return Ok(None);
        }
        let _drawn = self.draw(file, (Some(length), 0), deadline).await?;
        let op = NamespaceOp::SetLength {
            inode: file.inode,
            length_bytes: length,
            mtime: Some(self.session.file_clock.now()),
            cut: None,
        };
        match self.session.change(caller, op, deadline).await {
            Ok(NamespaceChange::Entry { attributes, .. }) => Ok(Some(file.inner.lock().length_set(&attributes))),
            Ok(_) => Err(unexpected_change(file.inode)),
            // The hold was lost in the meantime.
            Err(error) if error.code == ErrorCode::StaleCut => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Extends a file that has nothing beyond its end.
    pub(super) async fn extend(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        caller: Caller,
        length: u64,
        deadline: Instant,
    ) -> Result<Attributes> {
        let _drawn = self.draw(file, (Some(length), 0), deadline).await?;
        let commit = WriteCommit {
            extend_to_bytes: Some(length),
            mtime: Some(self.session.file_clock.now()),
            clear_suid: drops_privileges(caller),
            growing: false,
            cut: file.cut(),
            sparse: true,
            closes: false,
        };
        let inode = file.inode;
        let op = NamespaceOp::CommitWrite { inode, commit };
        let NamespaceChange::Entry { attributes, .. } = self.session.change(caller, op, deadline).await? else {
            return Err(unexpected_change(inode));
        };
        Ok(file.inner.lock().length_set(&attributes))
    }

    /// Makes sure that nothing lies beyond the end, except what others write from now on. The
    /// caller must hold the commit turn.
    pub(super) async fn clear_end(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<()> {
        if planted::is(Bug::GapNotCleared) {
            return Ok(());
        }
        let began = Instant::now();
        let mut since = (began, file.committed_length());
        loop {
            self.commit_lengths(file, deadline).await?;
            self.refresh(file, deadline).await?;
            let (length, cut) = {
                let inner = file.inner.lock();
                (inner.attributes().length_bytes, inner.cut())
            };
            let end = self.data_end(file, length, deadline).await?;
            if end <= length && !cut.is_cutting() {
                return Ok(());
            }
            // Another mount has committed a length, so what lies beyond that now was written later.
            // A mount that never stops appending must not keep others waiting.
            if length > since.1 && began.elapsed() < 2 * LIVE_WRITER {
                since = (Instant::now(), length);
            }
            if since.0.elapsed() >= LIVE_WRITER {
                tracing::info!(
                    inode = file.inode.0,
                    length,
                    end,
                    "what a mount left beyond the end of the file is cut before the file grows over it"
                );
                if self.cut_garbage(file, cut, deadline).await? {
                    return Ok(());
                }
                since = (Instant::now(), length);
            }
            if Instant::now() >= deadline {
                return Err(Reason::LengthChanges(file.inode).into());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Waits until no cut of the file is in progress, and finishes a cut that its own mount does
    /// not finish. The caller must hold the commit turn.
    pub(super) async fn outwait_cut(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<()> {
        let mut seen = (file.cut(), Instant::now());
        loop {
            self.refresh(file, deadline).await?;
            let cut = file.cut();
            if !cut.is_cutting() {
                return Ok(());
            }
            if cut != seen.0 {
                seen = (cut, Instant::now());
            }
            if seen.1.elapsed() >= LIVE_WRITER && self.cut_garbage(file, cut, deadline).await? {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(Reason::TruncateEndless(file.inode).into());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Fetches the file's present attributes from metadata.
    pub(crate) fn refresh<'a>(&'a self, file: &'a FileState, deadline: Instant) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let look = file.inner.lock().watch_mut().begin_look();
            let fresh = self.fetch_attributes(file.inode, deadline).await?;
            let mut inner = file.inner.lock();
            inner.learn_fresh(&fresh);
            inner.watch_mut().end_look(look, self.now_ms());
            Ok(())
        })
    }

    /// The chains that may have chunks of a file.
    pub(super) async fn chains(&self, layout: &dfs_common::Layout, deadline: Instant) -> Result<BTreeSet<ChainId>> {
        let routing = self.chunks.routing().with_table(layout.table, deadline).await?;
        Ok(layout.chains(&routing.tables[&layout.table]).collect())
    }

    /// Where the file's data ends on its chains. Checks only the chunk of `length` and later ones,
    /// and returns 0 if they have no data.
    async fn data_end(self: &Arc<Self>, file: &Arc<FileState>, length: u64, deadline: Instant) -> Result<u64> {
        let from = file.layout().chunk_of(length);
        let mut questions = JoinSet::new();
        for chain in self.chains(&file.layout(), deadline).await? {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            questions.spawn(trace::follow(async move {
                mount
                    .chunks
                    .file_end(chain, (file.inode, file.data()), from, deadline)
                    .await
            }));
        }
        let mut end = 0;
        while let Some(answer) = questions.join_next().await {
            let answer = answer.map_err(|error| Reason::TaskDied {
                whose: "a question's",
                error,
            })??;
            if let Some((chunk, bytes)) = answer {
                let bytes = bytes.min(file.layout().chunk_size_bytes);
                end = end.max(file.layout().chunk_start(chunk) + u64::from(bytes));
            }
        }
        Ok(end.min(file.layout().max_length_bytes()))
    }

    /// Begins a new truncation epoch, in which the chains refuse what other mounts have in flight.
    /// Returns `false` if another mount has cut the file in the meantime. The caller must hold the
    /// commit turn.
    pub(super) async fn fence(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<bool> {
        self.commit_lengths(file, deadline).await?;
        self.refresh(file, deadline).await?;
        // Waiting for a cut in progress would be in vain: its end needs the write lease, which this
        // mount keeps until it has fenced the file.
        let cut = file.cut();
        if cut.is_cutting() && !self.cut_garbage(file, cut, deadline).await? {
            return Ok(false);
        }
        let cut = file.cut();
        self.cut_garbage(file, cut, deadline).await
    }

    /// Removes what lies beyond the end, or finishes a cut that another mount began and does not
    /// finish. Returns `false` if others have cut the file since epoch `seen`, so that it has to be
    /// checked again.
    fn cut_garbage<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        seen: CutEpoch,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            match self.cut_once(file, SYSTEM, Cut::Garbage(seen), deadline).await {
                Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => Ok(false),
                outcome => outcome.map(|_| true),
            }
        })
    }

    /// Makes one complete cut. Fails with `StaleCut` if another mount begins one in the meantime,
    /// or has made the file shorter than that. The caller must hold the commit turn, and this mount
    /// must have no uncommitted length.
    ///
    /// A truncation takes effect when it begins, so it succeeds if another mount takes over its
    /// cut. Repeating it would remove what that mount has written since.
    async fn cut_once(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        caller: Caller,
        how: Cut,
        deadline: Instant,
    ) -> Result<Attributes> {
        // The present session could begin the cut, but the chains refuse the file's, so it would
        // never end.
        self.check_session(file)?;
        let (kind, mtime, only_in) = match how {
            Cut::Shorten(length_bytes) => {
                crate::abandoned::check()?;
                let kind = CutKind::Truncation { length_bytes };
                (kind, self.session.file_clock.now(), None)
            }
            Cut::Garbage(seen) => (CutKind::Garbage, file.inner.lock().attributes().mtime, Some(seen)),
        };
        let begin = NamespaceOp::BeginCut {
            inode: file.inode,
            kind,
            mtime: Some(mtime),
            only_in,
        };
        let known = file.cut();
        let begun = async {
            let begun = self.session.change(caller, begin, deadline).await?;
            let NamespaceChange::CutBegun {
                attributes,
                before_bytes,
            } = begun
            else {
                return Err(unexpected_change(file.inode));
            };
            let length = attributes.length_bytes;
            let mut inner = file.inner.lock();
            let cut = inner.cut_begun(&attributes);
            // If others have cut the file since this mount last checked, nothing here is known to
            // have survived that.
            let from = if cut == known.begin() { known } else { cut };
            if matches!(how, Cut::Shorten(_)) {
                inner.kept_mut().cut_to(length, (from, cut));
            }
            Ok((length, before_bytes, cut))
        };
        // What was sent before and is not committed yet is removed as well.
        let (begun, data_end) = match how {
            Cut::Shorten(length) if !self.knows_end(file) => {
                let (begun, end) = tokio::join!(begun, self.data_end(file, length, deadline));
                (begun?, end?)
            }
            _ => (begun.await?, 0),
        };
        let (length, before_bytes, cut) = begun;
        let before = match how {
            Cut::Shorten(_) => Some(before_bytes.max(data_end)),
            Cut::Garbage(_) => None,
        };
        let finished = async {
            self.cut_chunks(file, length, before, cut, deadline).await?;
            self.set_cut_length(file, caller, (length, mtime), cut, deadline).await
        };
        let attributes = match finished.await {
            Err(error) if error.code == ErrorCode::StaleCut && matches!(how, Cut::Shorten(_)) => {
                self.refresh(file, deadline).await?;
                let inner = file.inner.lock();
                return Ok(inner.view(inner.attributes()));
            }
            outcome => outcome?,
        };
        let mut inner = file.inner.lock();
        let ended = inner.cut();
        match how {
            // What is kept here was acknowledged before the cut and has survived it.
            Cut::Shorten(_) => inner.kept_mut().cut_to(length, (cut, ended)),
            // This mount's own writes may have been part of the garbage. The next commit checks for
            // them.
            Cut::Garbage(_) => inner.garbage_removed(),
        }
        Ok(attributes)
    }

    pub(super) async fn set_cut_length(
        &self,
        file: &FileState,
        caller: Caller,
        (length, mtime): (u64, Timestamp),
        cut: CutEpoch,
        deadline: Instant,
    ) -> Result<Attributes> {
        let op = NamespaceOp::SetLength {
            inode: file.inode,
            length_bytes: length,
            mtime: Some(mtime),
            cut: Some(cut),
        };
        let NamespaceChange::Entry { attributes, .. } = self.session.change(caller, op, deadline).await? else {
            return Err(unexpected_change(file.inode));
        };
        Ok(file.inner.lock().length_set(&attributes))
    }

    /// Commits every length that the group does not know yet. The caller must hold the commit turn.
    pub(super) async fn commit_lengths(self: &Arc<Self>, file: &Arc<FileState>, deadline: Instant) -> Result<()> {
        while file.inner.lock().kept().uncommitted_end() > 0 {
            self.commit_in_turn(file, CommitReason::Passing, None, deadline).await?;
        }
        Ok(())
    }
}
