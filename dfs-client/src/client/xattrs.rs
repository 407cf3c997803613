//! Extended attributes. Some of them are the access list and the policy of an inode.

use dfs_common::access::ACCESS_ATTRIBUTE;
use dfs_common::grants::{GRANTS_ATTRIBUTE, Grants, REVOKE};
use dfs_common::policy::CLASS_ATTRIBUTE;
use dfs_common::wire::namespace::{
    AccessAnswer, Caller, NamespaceAnswer, NamespaceOp, NamespaceRead, SetAccess, XattrMode,
};
use dfs_common::{ClassName, ErrorCode, InodeId, PolicyChange, Result};

use super::Client;
use crate::leader::mismatch;

impl Client {
    /// Names that start with `user.dfs.` belong to the inode's policy.
    pub async fn get_xattr(&self, inode: InodeId, name: &[u8]) -> Result<Vec<u8>> {
        if name == dfs_common::policy::SYNC_ATTRIBUTE.as_bytes() {
            self.sync_all().await?;
            return Ok(b"durable".to_vec());
        }
        if name == dfs_common::policy::MOUNT_ATTRIBUTE.as_bytes() {
            let (cluster, token) = &self.shared.identity;
            return Ok(format!("{cluster} {inode} {}", token.as_deref().unwrap_or_default()).into_bytes());
        }
        if name == dfs_common::policy::CACHE_ATTRIBUTE.as_bytes() {
            let (used, limit) = self.mount().cache.get().ok_or(ErrorCode::NoAttribute)?.disk.usage();
            return Ok(format!("{used} {limit}").into_bytes());
        }
        if name == dfs_common::clone::SHARED_ATTRIBUTE.as_bytes() {
            let file = self.attributes(inode).await?.file.ok_or(ErrorCode::NoAttribute)?;
            return Ok(file
                .layers
                .top()
                .filter(|top| !top.base.is_cold())
                .map_or(0, |top| top.ranges.bytes())
                .to_string()
                .into_bytes());
        }
        if name == ACCESS_ATTRIBUTE.as_bytes() {
            let read = NamespaceRead::Access { inode, user: None };
            return match self.ask(read).await? {
                NamespaceAnswer::Access(AccessAnswer {
                    list: Some((_, list)), ..
                }) => Ok(list.to_string().into_bytes()),
                _ => Err(ErrorCode::NoAttribute.into()),
            };
        }
        if is_policy(name) {
            let mut attributes = self.attributes(inode).await?;
            if let Some(file) = attributes
                .file
                .as_ref()
                .filter(|_| name == dfs_common::policy::CLASS_ATTRIBUTE.as_bytes())
            {
                attributes.policy.class = self.tier_of(file).await?.class;
            }
            return attributes.policy.attribute(name).map(String::into_bytes);
        }
        let name = name.to_vec();
        match self.ask(NamespaceRead::GetXattr { inode, name }).await? {
            NamespaceAnswer::Xattr(value) => Ok(value),
            _ => Err(mismatch()),
        }
    }

    pub async fn set_xattr(
        &self,
        caller: Caller,
        inode: InodeId,
        name: &[u8],
        value: &[u8],
        mode: XattrMode,
    ) -> Result<()> {
        if name == ACCESS_ATTRIBUTE.as_bytes() {
            if value == REVOKE.as_bytes() {
                return Box::pin(self.revoke_grants(caller, inode)).await;
            }
            let access = SetAccess::of_attribute(value)?;
            return self
                .change(caller, NamespaceOp::SetAccess { inode, access })
                .await
                .map(drop);
        }
        if name == CLASS_ATTRIBUTE.as_bytes() {
            let class = ClassName::or_any(String::from_utf8_lossy(value).trim_end_matches('\0'))?;
            if class.is_some() {
                self.use_tier(dfs_common::Tier::replicas(class)).await?;
            }
            return self.set_class(caller, inode, class).await;
        } else if is_policy(name) {
            let change = PolicyChange::of_attribute(name, value)?;
            return self.set_policy(caller, inode, change).await;
        }
        let op = NamespaceOp::SetXattr {
            inode,
            name: name.to_vec(),
            value: value.to_vec(),
            mode,
        };
        self.change(caller, op).await.map(|_| ())
    }

    pub async fn list_xattr(&self, inode: InodeId) -> Result<Vec<Vec<u8>>> {
        match self.ask(NamespaceRead::ListXattr { inode }).await? {
            NamespaceAnswer::XattrNames(names) => Ok(names),
            _ => Err(mismatch()),
        }
    }

    /// A kernel lets only root name the attribute that has them.
    async fn revoke_grants(&self, caller: Caller, inode: InodeId) -> Result<()> {
        let found = self.attributes(inode).await?;
        if found.rights.is_none() && ![0, found.uid].contains(&caller.uid) {
            return Err(ErrorCode::NotPermitted.into());
        }
        let name = GRANTS_ATTRIBUTE.to_vec();
        let op = match Grants::stored(&self.get_xattr(inode, &name).await?).revoked().value() {
            Some(value) => NamespaceOp::SetXattr {
                inode,
                name,
                value,
                mode: XattrMode::Either,
            },
            None => NamespaceOp::RemoveXattr { inode, name },
        };
        self.change(caller, op).await.map(drop)
    }

    pub async fn remove_xattr(&self, caller: Caller, inode: InodeId, name: &[u8]) -> Result<()> {
        if name == CLASS_ATTRIBUTE.as_bytes() {
            return self.set_class(caller, inode, None).await;
        } else if is_policy(name) {
            let change = PolicyChange::of_removal(name)?;
            return self.set_policy(caller, inode, change).await;
        }
        let name = name.to_vec();
        self.change(caller, NamespaceOp::RemoveXattr { inode, name })
            .await
            .map(|_| ())
    }

    /// Changes an inode's policy. A file's policy applies to everybody who opens the file from now
    /// on, a directory's to everything that is created in it from now on.
    pub async fn set_policy(&self, caller: Caller, inode: InodeId, change: PolicyChange) -> Result<()> {
        self.change(caller, NamespaceOp::SetPolicy { inode, change })
            .await
            .map(|_| ())
    }

    /// Names the class of a directory's new files. `None`, or a class that the cluster lacks, means
    /// all disks.
    pub async fn set_class(&self, caller: Caller, inode: InodeId, class: Option<ClassName>) -> Result<()> {
        let changed = self.change(caller, NamespaceOp::SetClass { inode, class }).await;
        changed.map(drop).map_err(super::tiers::explained)
    }
}

/// Whether an extended attribute is part of the policy.
fn is_policy(name: &[u8]) -> bool {
    name.starts_with(dfs_common::policy::ATTRIBUTE_PREFIX.as_bytes())
}
