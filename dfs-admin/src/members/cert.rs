//! Revokes certificates.

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::{ClusterFile, Failure, Outcome};
use dfs_common::{NodeName, PrincipalName, Role, UserId};
use itertools::Itertools;

use crate::admin::Admin;
use crate::messages::Receipt;
use crate::report;

/// Volumes that a message names. A gateway may have had the keys of all.
const NAMED_MAX: usize = 20;

#[derive(Debug, Args)]
pub struct CertRevocation {
    /// A user, or a name such as client-2, admin-2 or storage-4
    pub name: String,
}

/// A user may be called like a certificate. Then a prefix must say which is meant. Also returns the
/// text without that prefix.
async fn member_named<'a>(client: &AdminClient, typed: &'a str) -> Outcome<(NodeName, &'a str)> {
    let (kind, text) = typed.split_once(':').unwrap_or(("", typed));
    let name = match (kind, text.parse::<NodeName>(), text.parse::<PrincipalName>()) {
        ("", Ok(_), Ok(user)) if client.principal_named(&user).await?.present().next().is_some() => {
            return Err(Failure::usage(format!(
                "{text} is a user and a certificate's name; say which: user:{text} or cert:{text}"
            )));
        }
        ("" | "cert", Ok(name), _) => name,
        ("" | "user", _, Ok(user)) => crate::names::find_user(client, &user).await?.id.into(),
        _ => {
            return Err(Failure::usage(format!(
                "{typed:?} is neither a user nor a name such as client-2"
            )));
        }
    };
    Ok((name, text))
}

pub(crate) async fn revoke(admin: &Admin, CertRevocation { name: text }: &CertRevocation) -> Outcome<Receipt> {
    let loaded = admin.loaded()?;
    let client = admin.client().await?;
    let (name, text) = member_named(&client, text).await?;
    client.revoke(name).await.map_err(Failure::plain)?;
    report::step(&format!(
        "The certificates of {text} are revoked, and their mounts have ended."
    ));
    if UserId::of(name).is_some() && !loaded.config.keys.is_empty() {
        report::step(&format!(
            "The user can still log in; to end that: dfs user disable {text}"
        ));
    }
    rotate_held(loaded, &client, name).await?;
    Ok(Receipt::default())
}

/// Makes the keys useless that a member may have kept.
pub(crate) async fn rotate_held(loaded: &ClusterFile, client: &AdminClient, name: NodeName) -> Outcome<()> {
    if loaded.config.keys.is_empty() || name.role == Role::Storage {
        return Ok(());
    }
    let volumes = client.rotate_held(name).await.map_err(|error| {
        Failure::plain(error.context("the keys that it has had are not rotated; repeat the command"))
    })?;
    if !volumes.is_empty() {
        let more = if volumes.len() > NAMED_MAX { " and others" } else { "" };
        let volumes = volumes.iter().take(NAMED_MAX).join(", ") + more;
        report::step(&format!("The keys of volume {volumes} rotate; see: dfs keys list"));
    }
    Ok(())
}
