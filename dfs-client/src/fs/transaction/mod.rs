//! Transactions over files and names, by path (docs/guides/transactions.md).

mod claims;
mod commit;
mod view;

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::inline::INLINE_MAX_BYTES;
use dfs_common::units::MAX_IO_SIZE_BYTES;
use dfs_common::wire::namespace::{Attributes, Caller, FileKind, NewMode, READS_MAX, SetAttributes};
use dfs_common::wire::transaction::{Action, Atomic, LockName, STEPS_MAX};
use dfs_common::{Error, ErrorCode, InodeId, Result};
use dfs_tasks::Span;
use tokio::io::{AsyncRead, AsyncReadExt};

use self::claims::Claims;
use self::commit::PlannedStep;
use self::view::{Entry, Names, Refusal, View, names_of};
use super::file::Handle;
use super::walk::{NEW_DIRECTORY, UMASK, at};
use crate::client::Client;
use crate::options::OpenMode;

const NEW_FILE: NewMode = NewMode {
    mode: 0o666,
    umask: UMASK,
};

#[derive(Debug, thiserror::Error)]
#[error("a transaction may make {STEPS_MAX} changes")]
struct TooManySteps;

dfs_common::error_code!(TooManySteps => ArgumentTooBig);

/// Reads and changes that take effect at one instant, or not at all. It sees its own changes, and
/// nobody else does before [`Transaction::commit`]. Dropping it changes nothing.
///
/// It follows no symlinks. Until the commit succeeds, what it has read may be inconsistent.
#[derive(Debug)]
pub struct Transaction {
    view: View,
    caller: Caller,
    planned: Vec<(Names, PlannedStep)>,
    claims: Claims,
}

/// What a name led to a moment ago is gone.
fn within(path: &Path) -> impl Fn(Error) -> io::Error {
    move |error| {
        at(path)(if error.code == ErrorCode::StaleInode {
            Refusal::Conflict.into()
        } else {
            error
        })
    }
}

impl Transaction {
    pub(super) fn new(client: Client, caller: Caller, root: InodeId, label: &str) -> Self {
        Self {
            claims: Claims::begin(client.clone(), label),
            view: View::new(client, root),
            caller,
            planned: Vec::new(),
        }
    }

    /// Whether nothing was changed because of other transactions, so that another attempt may
    /// succeed.
    #[must_use]
    pub fn is_conflict(error: &io::Error) -> bool {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
        cause.is_some_and(|cause| matches!(cause.code, ErrorCode::ConditionFailed | ErrorCode::Deadlock))
    }

    /// How long to wait before another attempt. It is random, so that rivals do not meet again.
    #[must_use]
    pub fn pause(attempt: u32) -> Duration {
        let longest_us = 2_000 << attempt.min(7);
        Duration::from_micros(getrandom::u64().unwrap_or(0) % longest_us)
    }

    /// Waits until no other transaction has locked these paths, which need not exist. Locks spare
    /// retries where many transactions want the same files; mounts ignore them. The same request
    /// fetches their names and small contents, so reading those costs no further one.
    ///
    /// The locks of one call cannot deadlock with those of another single call. If the wait would
    /// never end, the error is [`io::ErrorKind::Deadlock`] and says who holds what.
    pub async fn lock<P: AsRef<Path>>(&mut self, paths: &[P]) -> io::Result<()> {
        let mut locks = Vec::new();
        for path in paths.iter().map(|path| path.as_ref().to_owned()).collect::<Vec<_>>() {
            let mut names = names_of(&path).map_err(at(&path))?;
            let name = names.pop();
            let (directory, _) = self.view.directory(&names).await.map_err(within(&path))?;
            locks.push(LockName { directory, name });
        }
        locks.sort();
        let span = Span::step("lock");
        let locked = span.around(self.lock_and_fetch(locks)).await;
        span.end(locked.as_ref().err());
        locked.map_err(at(Path::new(self.claims.label())))
    }

    async fn lock_and_fetch(&mut self, locks: Vec<LockName>) -> Result<()> {
        let names = locks
            .iter()
            .filter_map(|lock| Some((lock.directory, lock.name.clone()?)));
        let names: Vec<_> = names.take(READS_MAX).collect();
        if names.is_empty() || !self.view.can_fetch(names[0].0).await? {
            return self.claims.lock(locks, &[]).await.map(drop);
        }
        // There, two servers grant a lock, but three must agree on what is read.
        if self.view.client.leader().is_byzantine() {
            self.claims.lock(locks, &[]).await?;
            return self.view.fetch(names).await;
        }
        let found = self.claims.lock(locks, &names).await?;
        self.view.learn(names, found);
        Ok(())
    }

    async fn existing(&mut self, path: &Path) -> Result<Entry> {
        Ok(self.view.find(&names_of(path)?).await?.ok_or(ErrorCode::NotFound)?)
    }

    pub async fn read(&mut self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        let path = path.as_ref();
        self.content(path).await.map_err(within(path))
    }

    async fn content(&mut self, path: &Path) -> Result<Vec<u8>> {
        let inode = match self.existing(path).await? {
            Entry::Stored(inode, FileKind::Regular) => inode,
            Entry::Written(content) => return Ok(content.ok_or(Refusal::Streamed)?.into()),
            other if other.kind() == FileKind::Directory => return Err(ErrorCode::IsDirectory.into()),
            _ => return Err(Refusal::NotRegular.into()),
        };
        if let Some(content) = self.view.fetched_content(inode).await? {
            return Ok(content);
        }
        let client = self.view.client.clone();
        let mode = OpenMode {
            read: true,
            ..OpenMode::default()
        };
        let (attributes, id, _) = client.open(inode, mode).await?;
        let _handle = Handle::new(&client, id, inode);
        self.view.guard(&attributes)?;
        client.report_open(self.caller, &attributes).await?;
        let mut content = Vec::new();
        while (content.len() as u64) < attributes.length_bytes {
            let part = client.read(id, content.len() as u64, MAX_IO_SIZE_BYTES as u32).await?;
            if part.is_empty() {
                return Err(Refusal::Conflict.into());
            }
            content.extend_from_slice(&part);
        }
        Ok(content)
    }

    pub async fn read_to_string(&mut self, path: impl AsRef<Path>) -> io::Result<String> {
        let path = path.as_ref();
        String::from_utf8(self.read(path).await?)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("{}: {error}", path.display())))
    }

    /// What kind of thing is at the path, if anything.
    pub async fn kind(&mut self, path: impl AsRef<Path>) -> io::Result<Option<FileKind>> {
        let path = path.as_ref();
        match self.existing(path).await {
            Err(error) if error.code == ErrorCode::NotFound => Ok(None),
            found => found.map(|entry| Some(entry.kind())).map_err(within(path)),
        }
    }

    pub async fn try_exists(&mut self, path: impl AsRef<Path>) -> io::Result<bool> {
        Ok(self.kind(path).await?.is_some())
    }

    /// The stored attributes. What this transaction has made or written has none yet.
    pub async fn metadata(&mut self, path: impl AsRef<Path>) -> io::Result<Attributes> {
        let path = path.as_ref();
        let read = async {
            let Entry::Stored(inode, _) = self.existing(path).await? else {
                return Err(ErrorCode::NotSupported.into());
            };
            let attributes = self.view.client.attributes(inode).await?;
            self.view.guard(&attributes).map(|()| attributes)
        };
        read.await.map_err(within(path))
    }

    /// The names in a directory, sorted. The commit fails if somebody adds or removes one.
    pub async fn read_dir(&mut self, path: impl AsRef<Path>) -> io::Result<Vec<(OsString, FileKind)>> {
        let path = path.as_ref();
        let names = self
            .view
            .list(&names_of(path).map_err(at(path))?)
            .await
            .map_err(within(path))?;
        Ok(names
            .into_iter()
            .map(|(name, kind)| (OsString::from_vec(name.into()), kind))
            .collect())
    }

    /// Makes the commit fail if anything below this directory changes, for a caller that reads it
    /// in another way.
    pub async fn watch_tree(&mut self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        let watched = async {
            let (top, _) = self.view.directory(&names_of(path)?).await?;
            self.view.guard_tree(top).await
        };
        watched.await.map_err(within(path))
    }

    /// The names of a path in an existing directory, and the stored directory nearest to it.
    async fn place(&mut self, path: &Path) -> Result<(Names, InodeId)> {
        if self.planned.len() >= STEPS_MAX {
            return Err(TooManySteps.into());
        }
        let names = names_of(path)?;
        let (directory, _) = self.view.directory(&names[..names.len().saturating_sub(1)]).await?;
        Ok((names, directory))
    }

    fn plan(&mut self, names: Names, planned: PlannedStep, entry: Option<Entry>) {
        self.view.own.insert(names.clone(), entry);
        self.planned.push((names, planned));
    }

    /// Creates a file, or replaces its content and keeps its owner, permissions and attributes.
    /// Whoever has the old file open keeps the old content. A file with several names is refused.
    pub async fn write(&mut self, path: impl AsRef<Path>, content: impl Into<Bytes>) -> io::Result<()> {
        let (path, content) = (path.as_ref(), content.into());
        let (names, directory) = self.place(path).await.map_err(within(path))?;
        self.plan(
            names,
            PlannedStep::Write(directory, content.clone(), NEW_FILE),
            Some(Entry::Written(Some(content))),
        );
        Ok(())
    }

    /// Like [`Self::write`] in bounded memory. A new file gets `mode`. It cannot be read back.
    pub async fn write_from(
        &mut self,
        path: impl AsRef<Path>,
        mut source: impl AsyncRead + Unpin,
        mode: u32,
    ) -> io::Result<()> {
        let path = path.as_ref();
        let (names, directory) = self.place(path).await.map_err(within(path))?;
        let mut buffer = Vec::new();
        let mut beginning = (&mut source).take(u64::from(INLINE_MAX_BYTES) + 1);
        if beginning.read_to_end(&mut buffer).await? <= INLINE_MAX_BYTES as usize {
            self.plan(
                names,
                PlannedStep::Write(directory, buffer.into(), mode.into()),
                Some(Entry::Written(None)),
            );
            return Ok(());
        }
        let mut staged = self
            .view
            .client
            .stage(self.caller, directory)
            .await
            .map_err(within(path))?;
        staged.write(&buffer).await.map_err(at(path))?;
        buffer = Vec::with_capacity(MAX_IO_SIZE_BYTES);
        while source.read_buf(&mut buffer).await? > 0 {
            staged.write(&buffer).await.map_err(at(path))?;
            buffer.clear();
        }
        staged.prepare().await.map_err(at(path))?;
        self.plan(
            names,
            PlannedStep::Streamed(Box::new(staged), mode.into()),
            Some(Entry::Written(None)),
        );
        Ok(())
    }

    async fn make(&mut self, path: &Path, action: Action, kind: FileKind) -> Result<()> {
        let (names, _) = self.place(path).await?;
        if self.view.find(&names).await?.is_some() {
            return Err(ErrorCode::Exists.into());
        }
        self.plan(names, PlannedStep::Step(action), Some(Entry::Made(kind)));
        Ok(())
    }

    pub async fn create_dir(&mut self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        let action = Action::Mkdir(NEW_DIRECTORY);
        self.make(path, action, FileKind::Directory).await.map_err(within(path))
    }

    /// Creates a symlink at `link`.
    pub async fn symlink(&mut self, target: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
        let (target, link) = (target.as_ref().as_os_str().as_bytes().to_vec(), link.as_ref());
        self.make(link, Action::Symlink { target }, FileKind::Symlink)
            .await
            .map_err(within(link))
    }

    /// The names of something that is no directory, and what it is.
    async fn file(&mut self, path: &Path) -> Result<(Names, Entry)> {
        match (self.place(path).await?.0, self.existing(path).await?) {
            (_, entry) if entry.kind() == FileKind::Directory => Err(ErrorCode::IsDirectory.into()),
            found => Ok(found),
        }
    }

    pub async fn remove_file(&mut self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        let (names, _) = self.file(path).await.map_err(within(path))?;
        self.plan(names, PlannedStep::Step(Action::Remove), None);
        Ok(())
    }

    /// Removes an empty directory.
    pub async fn remove_dir(&mut self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        if !self.read_dir(path).await?.is_empty() {
            return Err(at(path)(ErrorCode::NotEmpty.into()));
        }
        let (names, _) = self.place(path).await.map_err(within(path))?;
        self.plan(names, PlannedStep::Step(Action::Rmdir), None);
        Ok(())
    }

    /// Moves anything but a directory, and replaces what is at `to`.
    pub async fn rename(&mut self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        let (from, to) = (from.as_ref(), to.as_ref());
        let (names, entry) = self.file(from).await.map_err(within(from))?;
        let (to, _) = self.place(to).await.map_err(within(to))?;
        self.plan(names, PlannedStep::Step(Action::Rename { to: to.clone() }), None);
        self.view.own.insert(to, Some(entry));
        Ok(())
    }

    async fn edit(&mut self, path: &Path, action: Action) -> Result<()> {
        let (names, _) = self.place(path).await?;
        self.existing(path).await?;
        self.planned.push((names, PlannedStep::Step(action)));
        Ok(())
    }

    /// Sets the mode, the owner or the times.
    pub async fn set_attributes(&mut self, path: impl AsRef<Path>, set: SetAttributes) -> io::Result<()> {
        let path = path.as_ref();
        self.edit(path, Action::SetAttributes(set)).await.map_err(within(path))
    }

    /// `None` removes the extended attribute.
    pub async fn set_xattr(&mut self, path: impl AsRef<Path>, name: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        let path = path.as_ref();
        let action = Action::SetXattr {
            name: name.to_vec(),
            value: value.map(<[u8]>::to_vec),
        };
        self.edit(path, action).await.map_err(within(path))
    }

    /// Changes nothing, and fails with a conflict unless all that it has read is still true.
    pub async fn validate(mut self) -> io::Result<()> {
        self.planned.clear();
        self.commit().await
    }

    /// Makes the data durable, and then all changes visible and durable at one instant.
    ///
    /// # Errors
    /// See [`Self::is_conflict`]. After [`io::ErrorKind::TimedOut`] or the end of the session, it
    /// may have been committed: look for something that it writes. After other errors nothing is
    /// changed.
    pub async fn commit(mut self) -> io::Result<()> {
        let committed = self.both_phases().await;
        committed.map_err(within(Path::new(self.claims.label())))
    }

    async fn both_phases(&mut self) -> Result<()> {
        self.claims.check_age()?;
        let (label, number) = (Some(self.claims.label().to_owned()), self.claims.number());
        let atomic = Atomic {
            root: self.view.root,
            guards: self.view.guards(),
            steps: Vec::new(),
            label,
            number,
            claimed: Vec::new(),
        };
        let committed = commit::commit(
            &self.view.client,
            self.caller,
            atomic,
            std::mem::take(&mut self.planned),
        );
        committed.await.inspect(|()| self.claims.note_ended(number))
    }
}
