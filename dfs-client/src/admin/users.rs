//! Calls about the users of the cluster.

use dfs_common::grants::{GRANTS_ATTRIBUTE, Grants};
use dfs_common::wire::import::{ImportOutcome, ImportedUser};
use dfs_common::wire::members::Revoked;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{AccessAnswer, NamespaceAnswer, NamespaceRead};
use dfs_common::{NodeName, PrincipalChange, PrincipalName, Result, UserId};

use super::{AdminClient, mismatch};

impl AdminClient {
    /// Adds those of these people who are missing, at most
    /// [`IMPORTED_MAX`](dfs_common::wire::import::IMPORTED_MAX).
    ///
    /// # Errors
    /// `BadMessage` until the upgrade to protocol 37 is finalized.
    pub async fn import_users(&self, users: Vec<ImportedUser>) -> Result<ImportOutcome> {
        match self
            .ask(&Update::ImportUsers(users).once(), "an import of users")
            .await?
        {
            MetaResponse::Imported(outcome) => Ok(outcome),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// Returns the number of a principal that it has added. One that it has disabled or removed has
    /// lost all access when this returns.
    pub async fn change_principals(&self, change: PrincipalChange) -> Result<Option<UserId>> {
        let request = Update::ChangePrincipals(change).once();
        match self.ask(&request, "the users of the cluster").await? {
            MetaResponse::UserAdded(id) => Ok(Some(id)),
            MetaResponse::Administered => Ok(None),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// Revokes all certificates of this name. Their mounts have lost their access when this
    /// returns.
    pub async fn revoke(&self, name: NodeName) -> Result<()> {
        let what = format!("the revocation of {name}");
        self.have_done(Update::Revoke(name), &what).await
    }

    pub async fn revoked(&self) -> Result<Revoked> {
        match self.ask(&MetaRequest::Revoked, "the list of revocations").await? {
            MetaResponse::Revoked(revoked) => Ok(revoked),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// The grants that the inode at this path has itself.
    #[doc(hidden)]
    pub async fn grants(&self, path: &[u8]) -> Result<Grants> {
        let read = |inode| NamespaceRead::GetXattr {
            inode,
            name: GRANTS_ATTRIBUTE.to_vec(),
        };
        match self.read_at(path, read).await {
            Ok(NamespaceAnswer::Xattr(value)) => Ok(Grants::stored(&value)),
            Err(error) if error.code != dfs_common::ErrorCode::NoAttribute => Err(error),
            _ => Ok(Grants::default()),
        }
    }

    /// The access list that governs the inode at this path, and what it lets a user do.
    pub async fn access(&self, path: &[u8], user: Option<&PrincipalName>) -> Result<AccessAnswer> {
        let read = |inode| NamespaceRead::Access {
            inode,
            user: user.cloned(),
        };
        match self.read_at(path, read).await? {
            NamespaceAnswer::Access(answer) => Ok(answer),
            _ => Err(mismatch("metadata server")),
        }
    }
}
