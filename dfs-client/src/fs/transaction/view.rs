//! What a transaction sees: its own changes over the tree, of which it guards all that it reads.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use bytes::Bytes;
use dfs_common::inline::SealedBlock;
use dfs_common::wire::inline::{FoundFile, InlineAnswer, InlineRequest};
use dfs_common::wire::meta::InodeVersion;
use dfs_common::wire::namespace::{Attributes, ENTRIES_MAX, FileKind, NAMES_MAX};
use dfs_common::wire::transaction::{GUARDS_MAX, Guard};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};

use crate::client::Client;
use crate::data::inline::open_inline;
use crate::mount::inline_limits::InlineLimit;

pub(super) type Names = Vec<ValidName>;

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("somebody has changed it since the transaction read it")]
    Conflict,
    #[error("a transaction may read {GUARDS_MAX} files, directories and names")]
    TooManyReads,
    #[error("a transaction follows no symlink, and reads only regular files")]
    NotRegular,
    #[error("a transaction cannot read back what it has streamed")]
    Streamed,
}

dfs_common::error_code!(Refusal {
    Conflict => ConditionFailed,
    TooManyReads => ArgumentTooBig,
    NotRegular => InvalidArgument,
    Streamed => NotSupported,
});

/// What is at a path.
#[derive(Clone, Debug)]
pub(super) enum Entry {
    Stored(InodeId, FileKind),
    /// `None`: it was streamed.
    Written(Option<Bytes>),
    /// A new directory or symlink.
    Made(FileKind),
}

impl Entry {
    pub(super) const fn kind(&self) -> FileKind {
        match *self {
            Self::Stored(_, kind) | Self::Made(kind) => kind,
            Self::Written(_) => FileKind::Regular,
        }
    }
}

pub(super) fn names_of(path: &Path) -> Result<Names> {
    let mut names = Names::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(ValidName::new(name.as_encoded_bytes())?),
            Component::ParentDir => drop(names.pop()),
            _ => {}
        }
    }
    Ok(names)
}

#[derive(Debug)]
pub(super) struct View {
    pub(super) client: Client,
    pub(super) root: InodeId,
    /// `None`: it has removed what was there.
    pub(super) own: BTreeMap<Names, Option<Entry>>,
    versions: BTreeMap<InodeId, InodeVersion>,
    names: BTreeMap<(InodeId, ValidName), Option<(InodeId, FileKind)>>,
    /// What the leader has shown, and the transaction has not looked at. It needs no guards yet.
    fetched: BTreeMap<(InodeId, ValidName), Option<(InodeId, FileKind)>>,
    blocks: BTreeMap<InodeId, (Attributes, SealedBlock)>,
    /// Names in directories whose versions are guarded, so they need no guards of their own.
    listed: BTreeMap<InodeId, BTreeMap<ValidName, (InodeId, FileKind)>>,
}

impl View {
    pub(super) const fn new(client: Client, root: InodeId) -> Self {
        Self {
            client,
            root,
            own: BTreeMap::new(),
            versions: BTreeMap::new(),
            names: BTreeMap::new(),
            fetched: BTreeMap::new(),
            blocks: BTreeMap::new(),
            listed: BTreeMap::new(),
        }
    }

    pub(super) fn guards(&self) -> Vec<Guard> {
        let names = self.names.iter().map(|((parent, name), found)| Guard::Name {
            parent: *parent,
            name: name.clone(),
            inode: found.map(|(inode, _)| inode),
        });
        names
            .chain(self.versions.values().copied().map(Guard::Unchanged))
            .collect()
    }

    fn check_room(&self) -> Result<()> {
        Ok((self.versions.len() + self.names.len() <= GUARDS_MAX)
            .then_some(())
            .ok_or(Refusal::TooManyReads)?)
    }

    pub(super) fn guard(&mut self, attributes: &Attributes) -> Result<()> {
        let version = InodeVersion::from(attributes);
        if attributes.nlink == 0 || *self.versions.entry(version.inode).or_insert(version) != version {
            return Err(Refusal::Conflict.into());
        }
        self.check_room()
    }

    /// Whether one request can bring names with their contents. If so, it sees the changes that the
    /// client has made so far.
    pub(super) async fn can_fetch(&self, directory: InodeId) -> Result<bool> {
        if self.client.inline_limit(directory).await? == InlineLimit::Unsupported {
            return Ok(false);
        }
        let mount = self.client.mount();
        mount.session.wait_reported(mount.deadline()).await.map(|()| true)
    }

    /// Takes no leases, which a commit would only have to recall.
    pub(super) async fn fetch(&mut self, names: Vec<(InodeId, ValidName)>) -> Result<()> {
        let (mount, request) = (
            self.client.mount(),
            InlineRequest::Files {
                claim: None,
                names: names.clone(),
            },
        );
        match mount.session.ask_inline(request, mount.deadline()).await {
            Ok(InlineAnswer::Files(found)) => self.learn(names, found),
            Err(error) if error.code != ErrorCode::SessionExpired => return Err(error),
            _ => {}
        }
        Ok(())
    }

    /// A name with an error is left to an ordinary lookup.
    pub(super) fn learn(&mut self, names: Vec<(InodeId, ValidName)>, found: Vec<Result<FoundFile>>) {
        for (name, found) in names.into_iter().zip(found) {
            match found {
                Ok(FoundFile { attributes, block }) => {
                    self.client.mount().session.keys.note_volume(&attributes);
                    self.fetched.insert(name, Some((attributes.inode, attributes.kind)));
                    self.blocks
                        .extend(block.map(|block| (attributes.inode, (attributes, block))));
                }
                Err(error) if error.code == ErrorCode::NotFound => {
                    self.fetched.insert(name, None);
                }
                Err(_) => {}
            }
        }
    }

    /// The content of a file, if it has come with its name.
    pub(super) async fn fetched_content(&mut self, inode: InodeId) -> Result<Option<Vec<u8>>> {
        let Some((attributes, block)) = self.blocks.remove(&inode) else {
            return Ok(None);
        };
        self.guard(&attributes)?;
        let (mount, file) = (
            self.client.mount(),
            attributes.file.as_ref().ok_or(Refusal::NotRegular)?,
        );
        let cipher = mount.session.cipher(&attributes, file, mount.deadline()).await?;
        open_inline(&cipher, &block).map(Some)
    }

    async fn look_up(
        &mut self,
        parent: InodeId,
        name: &ValidName,
        expected: Option<FileKind>,
    ) -> Result<Option<(InodeId, FileKind)>> {
        if let Some(listed) = self.listed.get(&parent) {
            return Ok(listed.get(name).copied());
        }
        let key = (parent, name.clone());
        if let Some(&known) = self.names.get(&key) {
            return Ok(known);
        }
        // If it is of another kind, the next lookup or the commit fails.
        let cached = self.client.mount().session.known_child(parent, name).zip(expected);
        if expected.is_none()
            && !self.fetched.contains_key(&key)
            && self.client.mount().session.known_child(parent, name).is_none()
            && self.can_fetch(parent).await?
        {
            self.fetch(vec![key.clone()]).await?;
        }
        let found = match self.fetched.remove(&key).or(cached.map(Some)) {
            Some(known) => known,
            None => match self.client.lookup(parent, name).await {
                Err(error) if error.code == ErrorCode::NotFound => None,
                found => found.map(|found| Some((found.inode, found.kind)))?,
            },
        };
        self.names.insert(key, found);
        self.check_room().map(|()| found)
    }

    /// The stored directory that is nearest to the end of this path of directories, and whether it
    /// is the end.
    pub(super) async fn directory(&mut self, path: &[ValidName]) -> Result<(InodeId, bool)> {
        let (mut at, mut is_stored) = (self.root, true);
        for (depth, name) in path.iter().enumerate() {
            let entry = match self.own.get(&path[..=depth]) {
                Some(own) => own.clone(),
                None if is_stored => self
                    .look_up(at, name, Some(FileKind::Directory))
                    .await?
                    .map(|(inode, kind)| Entry::Stored(inode, kind)),
                None => None,
            };
            match entry.ok_or(ErrorCode::NotFound)? {
                Entry::Stored(inode, FileKind::Directory) => at = inode,
                Entry::Made(FileKind::Directory) => is_stored = false,
                _ => return Err(ErrorCode::NotDirectory.into()),
            }
        }
        Ok((at, is_stored))
    }

    pub(super) async fn find(&mut self, path: &[ValidName]) -> Result<Option<Entry>> {
        let Some((name, above)) = path.split_last() else {
            return Ok(Some(Entry::Stored(self.root, FileKind::Directory)));
        };
        let (parent, is_stored) = self.directory(above).await?;
        match self.own.get(path) {
            Some(own) => Ok(own.clone()),
            None if is_stored => Ok(self
                .look_up(parent, name, None)
                .await?
                .map(|(inode, kind)| Entry::Stored(inode, kind))),
            None => Ok(None),
        }
    }

    pub(super) async fn list(&mut self, path: &[ValidName]) -> Result<BTreeMap<ValidName, FileKind>> {
        let (directory, is_stored) = self.directory(path).await?;
        let mut found = BTreeMap::new();
        if is_stored {
            self.load(directory).await?;
            found.extend(
                self.listed[&directory]
                    .iter()
                    .map(|(name, &(_, kind))| (name.clone(), kind)),
            );
        }
        for (own, entry) in &self.own {
            if let Some((name, _)) = own.split_last().filter(|(_, above)| *above == path) {
                found.remove(name);
                found.extend(entry.as_ref().map(|entry| (name.clone(), entry.kind())));
            }
        }
        Ok(found)
    }

    async fn load(&mut self, directory: InodeId) -> Result<()> {
        if self.listed.contains_key(&directory) {
            return Ok(());
        }
        self.guard(&self.client.attributes(directory).await?)?;
        let (mut all, mut cookie, mut is_last) = (BTreeMap::new(), 0, false);
        while !is_last {
            let names;
            (names, is_last) = self.client.read_names(directory, cookie, NAMES_MAX as u32).await?;
            cookie = names.last().map_or(cookie, |entry| entry.cookie);
            all.extend(names.into_iter().map(|entry| (entry.name, (entry.inode, entry.kind))));
        }
        self.listed.insert(directory, all);
        Ok(())
    }

    pub(super) async fn guard_tree(&mut self, top: InodeId) -> Result<()> {
        let mut left = vec![top];
        while let Some(directory) = left.pop() {
            self.guard(&self.client.attributes(directory).await?)?;
            let (mut all, mut cookie, mut is_last) = (BTreeMap::new(), 0, false);
            while !is_last {
                let entries;
                (entries, is_last) = self
                    .client
                    .read_directory(directory, cookie, ENTRIES_MAX as u32)
                    .await?;
                for entry in entries {
                    let Attributes {
                        inode, kind, change, ..
                    } = entry.attributes;
                    // 0: somebody is writing to it.
                    let attributes = if change == 0 {
                        self.client.attributes(inode).await?
                    } else {
                        entry.attributes
                    };
                    self.guard(&attributes)?;
                    left.extend((kind == FileKind::Directory).then_some(inode));
                    all.insert(entry.name, (inode, kind));
                    cookie = entry.cookie;
                }
            }
            self.listed.insert(directory, all);
        }
        Ok(())
    }
}
