//! Calls about the users of the cluster.

use std::time::Duration;

use dfs_common::wire::members::Revoked;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{AccessAnswer, NamespaceAnswer, NamespaceRead};
use dfs_common::{NodeName, PrincipalName, Result, User, UserId};
use tokio::time::Instant;

use super::{AdminClient, mismatch};

impl AdminClient {
    /// All users, in the order in which they were added.
    pub async fn users(&self) -> Result<Vec<(UserId, User)>> {
        match self.ask_about_users(&MetaRequest::Users).await? {
            MetaResponse::Users(users) => Ok(users),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// # Errors
    /// `Exists` if there has been a user with this name.
    pub async fn add_user(&self, user: User) -> Result<UserId> {
        match self.ask_about_users(&MetaRequest::AddUser(user)).await? {
            MetaResponse::UserAdded(id) => Ok(id),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// Changes everything about a user but the name. If it is disabled, its mounts have lost their
    /// access when this returns.
    pub async fn set_user(&self, id: UserId, user: User) -> Result<()> {
        let what = || format!("a change of user {}", user.name);
        let request = MetaRequest::SetUser { id, user: user.clone() };
        self.have_done(&request, Duration::ZERO, &what).await
    }

    /// Revokes all certificates of this name. Their mounts have lost their access when this
    /// returns.
    pub async fn revoke(&self, name: NodeName) -> Result<()> {
        let what = || format!("the revocation of {name}");
        self.have_done(&MetaRequest::Revoke(name), Duration::ZERO, &what).await
    }

    pub async fn revoked(&self) -> Result<Revoked> {
        match self.ask_about_users(&MetaRequest::Revoked).await? {
            MetaResponse::Revoked(revoked) => Ok(revoked),
            _ => Err(mismatch("metadata server")),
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

    pub(super) async fn ask_about_users(&self, request: &MetaRequest) -> Result<MetaResponse> {
        let what = || "the users of the cluster".to_owned();
        let deadline = Instant::now() + self.deadline;
        self.leader.ask(request, deadline, Duration::ZERO, &what).await
    }
}
