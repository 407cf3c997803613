//! Runs a program, and keeps the names and the contents that its successful calls have made.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_client::{Client, IfExists, OpenMode, SyncScope};
use dfs_common::wire::namespace::{Attributes, Caller, FileKind, RenameMode, SetAttributes, SetTime, XattrMode};
use dfs_common::{ErrorCode, FileHandleId, InodeId, Result, Timestamp, ValidName};
use tokio::time::{Instant, sleep};

use super::program::{Edit, Pick, Place, Step};
use super::site::{Holds, ME, ROOT, Setting, Site};

/// By then a mount's cache has followed a change of permissions, and unused allowances are back.
const SETTLED: Duration = Duration::from_millis(2_600);

#[derive(Clone, Debug)]
struct Entry {
    parent: InodeId,
    name: ValidName,
    inode: InodeId,
    kind: FileKind,
}

pub(super) struct Run {
    pub(super) site: Site,
    /// The oldest first.
    entries: Vec<Entry>,
    open: Vec<(FileHandleId, InodeId)>,
    contents: BTreeMap<InodeId, Vec<u8>>,
    writes: u8,
    edited: Option<Instant>,
}

fn pick<T: Clone>(all: &[T], pick: Pick) -> Result<T> {
    Ok(all
        .iter()
        .rev()
        .cycle()
        .nth(pick)
        .ok_or(ErrorCode::NotSupported)?
        .clone())
}

async fn edit(client: &Client, caller: Caller, inode: InodeId, edit: Edit) -> Result<()> {
    let set_xattr = async |name: &str, value: &[u8]| {
        client
            .set_xattr(caller, inode, name.as_bytes(), value, XattrMode::Either)
            .await
    };
    let (mut set, time) = (SetAttributes::default(), Some(SetTime::To(Timestamp::from_nanos(5))));
    match edit {
        Edit::Mode(mode) => set.mode = Some(mode),
        Edit::Group(gid) => set.gid = Some(gid),
        Edit::Owner(uid) => set.uid = Some(uid),
        Edit::Times => (set.atime, set.mtime) = (time, time),
        Edit::Access(list) => return set_xattr("user.dfs.access", list.as_bytes()).await,
        Edit::Attribute => return set_xattr("user.colour", b"blue").await,
        Edit::PosixList(bits) => {
            let entries =
                [(1, bits), (4, 4), (0x10, 4), (0x20, 0)].map(|(tag, bits)| [tag, 0, bits, 0, 255, 255, 255, 255]);
            return set_xattr(
                "system.posix_acl_access",
                &[&[2, 0, 0, 0], entries.as_flattened()].concat(),
            )
            .await;
        }
    }
    client.set_attributes(caller, inode, set, None, None).await.map(drop)
}

impl Run {
    pub(super) async fn start(setting: Setting, holds: Holds) -> Self {
        let site = Site::start(setting, holds).await;
        Self {
            site,
            entries: Vec::new(),
            open: Vec::new(),
            contents: BTreeMap::new(),
            writes: 0,
            edited: None,
        }
    }

    fn all(&self, kind: FileKind) -> Vec<InodeId> {
        self.entries
            .iter()
            .filter(|it| it.kind == kind)
            .map(|it| it.inode)
            .collect()
    }

    fn place(&self, (directory, name): Place) -> Result<(InodeId, ValidName)> {
        let directories = [vec![self.site.top], self.all(FileKind::Directory)].concat();
        Ok((pick(&directories, directory)?, ValidName::new(name.to_string())?))
    }

    fn add(&mut self, (parent, name): (InodeId, ValidName), &Attributes { inode, kind, .. }: &Attributes) {
        self.entries.push(Entry {
            parent,
            name,
            inode,
            kind,
        });
    }

    fn remove(&mut self, parent: InodeId, name: &ValidName) {
        self.entries.retain(|it| (it.parent, &it.name) != (parent, name));
    }

    async fn write(&mut self, file: Pick, at: Option<u64>, bytes: u64) -> Result<()> {
        let (handle, inode) = pick(&self.open, file)?;
        let content = self.contents.entry(inode).or_default();
        let (at, bytes) = (at.map_or(content.len(), |at| at as usize), bytes as usize);
        self.writes += 1;
        self.site
            .near
            .write(handle, at as u64, vec![self.writes; bytes].into())
            .await?;
        content.resize(content.len().max(at + bytes), 0);
        content[at..at + bytes].fill(self.writes);
        Ok(())
    }

    async fn link(&mut self, file: InodeId, place: Place) -> Result<()> {
        let (parent, name) = self.place(place)?;
        let made = self.site.near.link(ME, file, parent, &name).await?;
        self.add((parent, name), &made);
        Ok(())
    }

    async fn rename(&mut self, (client, caller): (&Client, Caller), from: Pick, to: Place) -> Result<()> {
        let (from, (parent, name)) = (pick(&self.entries, from)?, self.place(to)?);
        client
            .rename(caller, from.parent, &from.name, parent, &name, RenameMode::Replace)
            .await?;
        let is_same_file = |it: &Entry| (it.parent, &it.name, it.inode) == (parent, &name, from.inode);
        if !self.entries.iter().any(is_same_file) {
            self.remove(from.parent, &from.name);
            self.remove(parent, &name);
            self.entries.push(Entry { parent, name, ..from });
        }
        Ok(())
    }

    async fn exchange(&mut self, one: Pick, other: Pick) -> Result<()> {
        let (near, a, b) = (&self.site.near, pick(&self.entries, one)?, pick(&self.entries, other)?);
        near.rename(ME, a.parent, &a.name, b.parent, &b.name, RenameMode::Exchange)
            .await?;
        for (Entry { inode, kind, .. }, to) in [(a.clone(), b.clone()), (b, a)] {
            self.remove(to.parent, &to.name);
            self.entries.push(Entry { inode, kind, ..to });
        }
        Ok(())
    }

    async fn unlink(&mut self, (client, caller): (&Client, Caller), entry: Pick) -> Result<()> {
        let Entry { parent, name, kind, .. } = pick(&self.entries, entry)?;
        match kind {
            FileKind::Directory => client.rmdir(caller, parent, &name).await?,
            _ => client.unlink(caller, parent, &name).await?,
        }
        self.remove(parent, &name);
        Ok(())
    }

    pub(super) async fn take(&mut self, step: Step) -> Result<()> {
        let (near, far) = (self.site.near.clone(), self.site.far.clone());
        if let (Step::Open(_) | Step::Fsync(_), Some(edited)) = (step, self.edited) {
            tokio::time::sleep_until(edited + SETTLED).await;
        }
        match step {
            Step::Mkdir(place, mode) => {
                let (parent, name) = self.place(place)?;
                let made = near.mkdir(ME, parent, &name, mode).await?;
                self.add((parent, name), &made);
            }
            Step::Create(place, mode) => {
                let (parent, name) = self.place(place)?;
                let (made, handle) = near.create(ME, parent, &name, mode, IfExists::Fail).await?;
                self.open.push((handle, made.inode));
                self.add((parent, name), &made);
            }
            Step::Symlink(place) => {
                let (parent, name) = self.place(place)?;
                let made = near.symlink(ME, parent, &name, b"target").await?;
                self.add((parent, name), &made);
            }
            Step::CreateUnnamed(directory) => {
                let (made, handle) = near.create_unnamed(ME, self.place((directory, 'a'))?.0, 0o644).await?;
                self.open.push((handle, made.inode));
            }
            Step::Link(file, place) => self.link(pick(&self.all(FileKind::Regular), file)?, place).await?,
            Step::LinkOpen(file, place) => self.link(pick(&self.open, file)?.1, place).await?,
            Step::Rename(from, to) => self.rename((&near, ME), from, to).await?,
            Step::Exchange(one, other) => self.exchange(one, other).await?,
            Step::Remove(entry) => self.unlink((&near, ME), entry).await?,
            Step::Open(file) => {
                let inode = pick(&self.all(FileKind::Regular), file)?;
                let mode = OpenMode {
                    write: true,
                    ..OpenMode::default()
                };
                self.open.push((near.open(inode, mode).await?.1, inode));
            }
            Step::Append(file, bytes) => self.write(file, None, bytes).await?,
            Step::Write(file, at, bytes) => self.write(file, Some(at), bytes).await?,
            Step::Truncate(file, length) => {
                let (handle, inode) = pick(&self.open, file)?;
                near.set_attributes(ME, inode, SetAttributes::default(), Some(length), Some(handle))
                    .await?;
                self.contents.entry(inode).or_default().resize(length as usize, 0);
            }
            Step::Fsync(file) => near.fsync(pick(&self.open, file)?.0, SyncScope::All).await?,
            Step::Close(file) => {
                let (handle, _) = pick(&self.open, file)?;
                self.open.retain(|it| it.0 != handle);
                near.flush(handle).await.and(near.release(handle))?;
            }
            Step::Edit(entry, how) => edit(&near, ME, pick(&self.entries, entry)?.inode, how).await?,
            Step::EditOpen(file, how) => edit(&near, ME, pick(&self.open, file)?.1, how).await?,
            Step::FarEdit(entry, how) => {
                edit(&far, ROOT, self.find_far(entry).await?, how).await?;
                // Root may exceed a quota. That stops others once their allowances have ended.
                if matches!(how, Edit::Group(_) | Edit::Owner(_)) {
                    sleep(SETTLED).await;
                }
            }
            Step::FarRename(from, to) => {
                self.find_far(from).await?;
                self.walk_far(self.entry_of(self.place(to)?.0)).await?;
                self.rename((&far, ROOT), from, to).await?;
            }
            Step::FarRemove(entry) => {
                self.find_far(entry).await?;
                self.unlink((&far, ROOT), entry).await?;
            }
            Step::FarLook(entry) => drop(self.find_far(entry).await?),
            Step::EmptyTrash => self.site.empty_trash().await,
            Step::Wait(ms) => sleep(Duration::from_millis(ms)).await,
        }
        if matches!(
            step,
            Step::Edit(..) | Step::EditOpen(..) | Step::FarEdit(..) | Step::FarRename(..)
        ) {
            self.edited = Some(Instant::now());
        }
        Ok(())
    }

    fn entry_of(&self, directory: InodeId) -> Option<&Entry> {
        self.entries.iter().find(|it| it.inode == directory)
    }

    async fn find_far(&self, entry: Pick) -> Result<InodeId> {
        self.walk_far(Some(&pick(&self.entries, entry)?)).await
    }

    /// The other mount learns a number as a kernel does, by its path.
    async fn walk_far(&self, to: Option<&Entry>) -> Result<InodeId> {
        let path: Vec<_> = std::iter::successors(to, |entry| self.entry_of(entry.parent)).collect();
        let mut at = self.site.top;
        for entry in path.into_iter().rev() {
            at = self.site.far.lookup(at, &entry.name).await?.inode;
        }
        Ok(at)
    }

    /// Closes all files, and describes the tree as the other mount finds it.
    pub(super) async fn finish(&mut self) -> std::result::Result<String, String> {
        let mut closed = Ok(());
        while !self.open.is_empty() {
            closed = closed.and(self.take(Step::Close(0)).await);
        }
        let synced = closed.and(self.site.near.sync_all().await);
        sleep(Duration::from_millis(1)).await;
        let lost = synced
            .err()
            .map(|it| it.to_string())
            .or(self.site.link.lost.lock().clone());
        lost.map_or(Ok(()), |what| Err(format!("lost: {what}")))?;
        let (far, mut lines, mut left) = (&self.site.far, Vec::new(), vec![(String::new(), self.site.top)]);
        while let Some((above, directory)) = left.pop() {
            for entry in far.read_names(directory, 0, 100).await.unwrap().0 {
                let (path, it) = (
                    format!("{above}/{:?}", entry.name),
                    far.attributes(entry.inode).await.unwrap(),
                );
                if it.kind == FileKind::Regular {
                    let (_, handle, _) = far
                        .open(
                            it.inode,
                            OpenMode {
                                read: true,
                                ..OpenMode::default()
                            },
                        )
                        .await
                        .unwrap();
                    if far.read(handle, 0, 1 << 20).await.unwrap() != *self.contents.entry(it.inode).or_default() {
                        return Err(format!("lost: {path} has other content, of {} bytes", it.length_bytes));
                    }
                }
                let list = far
                    .get_xattr(it.inode, b"user.dfs.access")
                    .await
                    .ok()
                    .map(String::from_utf8);
                let (mode, owner, size) = (it.mode, (it.uid, it.gid), (it.nlink, it.length_bytes));
                lines.push(format!(
                    "{path} {:?} {mode:o} {owner:?} {size:?} {} {list:?}",
                    it.kind, it.has_xattrs
                ));
                left.extend((it.kind == FileKind::Directory).then_some((path, it.inode)));
            }
        }
        lines.sort();
        if lines.len() != self.entries.len() {
            return Err(format!("lost: {lines:?} are not {:?}", self.entries));
        }
        Ok(lines.join("\n"))
    }

    /// What is beyond its limit, if anything.
    fn excess(&self) -> Option<String> {
        let state = &self.site.cluster.state;
        let volume = state.volumes().unwrap().pop().unwrap();
        let quotas = state
            .quotas(volume.id, None)
            .unwrap()
            .into_iter()
            .map(|(_, it)| (it.limits, it.usage));
        let mut all = quotas.chain([(volume.limits, volume.usage)]);
        let is_over = |limit: Option<u64>, used| limit.is_some_and(|limit| used > limit);
        let found =
            all.find(|(limits, usage)| is_over(limits.bytes, usage.bytes) || is_over(limits.inodes, usage.inodes));
        found.map(|found| format!("beyond a limit: {found:?}"))
    }
}

/// The result of each step, and then the tree.
pub(super) fn run(setting: Setting, holds: Holds, steps: &[Step]) -> std::result::Result<Vec<String>, String> {
    crate::harness::runtime(setting.seed).block_on(async {
        let (mut run, mut results, mut fault) = (Run::start(setting, holds).await, Vec::new(), None);
        let may_exceed = steps
            .iter()
            .any(|it| matches!(it, Step::FarEdit(_, Edit::Group(_) | Edit::Owner(_))));
        for &step in steps {
            let began = Instant::now();
            let result = run.take(step).await.map_err(|error| error.code);
            results.push(format!("{step:?}: {result:?}"));
            if result == Err(ErrorCode::QuotaExceeded) && began.elapsed() > Duration::from_secs(1) {
                fault = Some(format!("{step:?} took {:?}", began.elapsed()));
            }
            fault = fault.or_else(|| run.excess().filter(|_| !may_exceed));
        }
        let tree = run.finish().await;
        let fault = fault.or_else(|| run.excess().filter(|_| !may_exceed));
        match tree.and_then(|tree| fault.map_or(Ok(tree), Err)) {
            Ok(tree) => Ok([results, vec![tree]].concat()),
            Err(why) => Err(format!("{why}\n{}", results.join("\n"))),
        }
    })
}
