//! The names of a directory: looks them up, makes them and removes them.

use dfs_common::snapshot::may_list_snapshots;
use dfs_common::wire::namespace::{
    Attributes, Caller, FileKind, NamespaceAnswer, NamespaceOp, NamespaceRead, NewKey, NewMode, RenameMode,
};
use dfs_common::{ErrorCode, InodeId, Result, SnapshotSlot, ValidName};

use super::Client;
use crate::leader::mismatch;

impl Client {
    /// Finds a name in a directory. A path takes one call for each of its names.
    ///
    /// ```
    /// # use dfs_common::{InodeId, Result, ValidName};
    /// # async fn example(client: dfs_client::Client) -> Result<()> {
    /// let mut inode = InodeId::ROOT;
    /// for name in "projects/plan.txt".split('/') {
    ///     inode = client.lookup(inode, &ValidName::new(name)?).await?.inode;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn lookup(&self, parent: InodeId, name: &ValidName) -> Result<Attributes> {
        let answer = match self.ask(lookup_of(parent, name)).await {
            Err(error) if error.code == ErrorCode::NotFound && may_list_snapshots(parent, name) => {
                let inode = parent.in_snapshot(SnapshotSlot::LIST);
                return self.attributes(inode).await;
            }
            answer => answer?,
        };
        match answer {
            NamespaceAnswer::Attributes(attributes) => Ok(self.found(parent, name, attributes)),
            _ => Err(mismatch()),
        }
    }

    /// The answer to [`Client::lookup`], if this mount knows it without asking anybody.
    #[must_use]
    pub fn known_entry(&self, parent: InodeId, name: &ValidName) -> Option<Result<Attributes>> {
        match self.known(&lookup_of(parent, name))? {
            Ok(NamespaceAnswer::Attributes(attributes)) => Some(Ok(self.found(parent, name, attributes))),
            Ok(_) => None,
            Err(_) if may_list_snapshots(parent, name) => None,
            Err(error) => Some(Err(error)),
        }
    }

    fn found(&self, parent: InodeId, name: &ValidName, attributes: Attributes) -> Attributes {
        self.mount()
            .session
            .prefetcher
            .lock()
            .found((parent, name), &attributes);
        self.mount().view(attributes)
    }

    pub async fn mkdir(
        &self,
        caller: Caller,
        parent: InodeId,
        name: &ValidName,
        mode: impl Into<NewMode>,
    ) -> Result<Attributes> {
        let (name, mode) = (name.clone(), mode.into());
        self.entry(caller, NamespaceOp::Mkdir { parent, name, mode }).await
    }

    /// Creates a fifo, socket, device or empty regular file.
    pub async fn mknod(
        &self,
        caller: Caller,
        parent: InodeId,
        name: &ValidName,
        kind: FileKind,
        mode: impl Into<NewMode>,
        rdev: u32,
    ) -> Result<Attributes> {
        let key = (kind == FileKind::Regular).then(NewKey::default);
        let op = NamespaceOp::Mknod {
            parent,
            name: name.clone(),
            kind,
            mode: mode.into(),
            rdev,
            key,
        };
        self.entry(caller, op).await
    }

    pub async fn symlink(
        &self,
        caller: Caller,
        parent: InodeId,
        name: &ValidName,
        target: &[u8],
    ) -> Result<Attributes> {
        let op = NamespaceOp::Symlink {
            parent,
            name: name.clone(),
            target: target.to_vec(),
        };
        self.entry(caller, op).await
    }

    pub async fn link(&self, caller: Caller, inode: InodeId, parent: InodeId, name: &ValidName) -> Result<Attributes> {
        let name = name.clone();
        self.entry(caller, NamespaceOp::Link { inode, parent, name }).await
    }

    pub async fn unlink(&self, caller: Caller, parent: InodeId, name: &ValidName) -> Result<()> {
        let name = name.clone();
        self.change(caller, NamespaceOp::Unlink { parent, name })
            .await
            .map(|_| ())
    }

    pub async fn rmdir(&self, caller: Caller, parent: InodeId, name: &ValidName) -> Result<()> {
        let name = name.clone();
        self.change(caller, NamespaceOp::Rmdir { parent, name })
            .await
            .map(|_| ())
    }

    /// Moves a name atomically.
    ///
    /// ```
    /// # use dfs_common::{InodeId, Result, ValidName, wire::namespace::{Caller, RenameMode}};
    /// # async fn example(client: dfs_client::Client, me: Caller) -> Result<()> {
    /// let (draft, plan) = (ValidName::new("draft")?, ValidName::new("plan")?);
    /// client.rename(me, InodeId::ROOT, &draft, InodeId::ROOT, &plan, RenameMode::Replace).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn rename(
        &self,
        caller: Caller,
        parent: InodeId,
        name: &ValidName,
        new_parent: InodeId,
        new_name: &ValidName,
        mode: RenameMode,
    ) -> Result<()> {
        let op = NamespaceOp::Rename {
            parent,
            name: name.clone(),
            new_parent,
            new_name: new_name.clone(),
            mode,
        };
        self.change(caller, op).await.map(|_| ())
    }

    pub async fn readlink(&self, inode: InodeId) -> Result<Vec<u8>> {
        match self.ask(NamespaceRead::ReadLink { inode }).await? {
            NamespaceAnswer::Link(target) => Ok(target),
            _ => Err(mismatch()),
        }
    }

    pub async fn parent(&self, inode: InodeId) -> Result<InodeId> {
        match self.ask(NamespaceRead::Parent { inode }).await? {
            NamespaceAnswer::Parent(parent) => Ok(parent),
            _ => Err(mismatch()),
        }
    }

    /// Like [`Client::lookup`] without attributes, which a busy directory would not let it cache.
    #[doc(hidden)]
    pub async fn child(&self, parent: InodeId, name: &ValidName) -> Result<InodeId> {
        match self
            .mount()
            .session
            .known_child(parent, name)
            .filter(|_| self.visitor.is_none())
        {
            Some(inode) => Ok(inode),
            None => Ok(self.lookup(parent, name).await?.inode),
        }
    }
}

fn lookup_of(parent: InodeId, name: &ValidName) -> NamespaceRead {
    let name = name.clone();
    NamespaceRead::Lookup { parent, name }
}
