//! Names of servers and chains in messages.

use dfs_client::AdminClient;
use dfs_common::{MetaId, NodeName, PrincipalName, StorageId, User, UserId};

use crate::failure::{Failure, Outcome};

pub(crate) fn storage_name(id: StorageId) -> String {
    NodeName::from(id).to_string()
}

pub(crate) fn meta_name(id: MetaId) -> String {
    NodeName::from(id).to_string()
}

pub(crate) async fn find_user(client: &AdminClient, name: &PrincipalName) -> Outcome<(UserId, User)> {
    let mut users = client.users().await?.into_iter();
    users
        .find(|(_, user)| user.name == *name)
        .ok_or_else(|| Failure::usage(format!("there is no user {name}; see: dfs user list")))
}
