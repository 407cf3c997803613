//! Sets how a user logs in.

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::members::{Confidential, LoginChange};
use dfs_common::{Principal, PrincipalKind, PrincipalName};

use super::entrance::Entrance;
use crate::admin::Admin;
use crate::messages::{Receipt, secret};

#[derive(Debug, Args)]
pub struct SubjectRequest {
    pub name: PrincipalName,
    /// The claim `sub` of the user's ID tokens
    #[arg(required_unless_present = "remove", conflicts_with = "remove")]
    pub subject: Option<String>,
    /// The user can no longer log in at the provider
    #[arg(long)]
    pub remove: bool,
}

#[derive(Debug, Args)]
pub struct PassphraseRequest {
    pub name: PrincipalName,
    /// 10 to 1,024 characters
    #[arg(long, value_parser = secret, required_unless_present = "remove", conflicts_with = "remove")]
    pub passphrase: Option<Confidential>,
    /// The user can no longer log in with a passphrase
    #[arg(long)]
    pub remove: bool,
}

pub(crate) async fn passphrase(admin: &Admin, request: &PassphraseRequest) -> Outcome<Receipt> {
    let change = LoginChange::Passphrase(request.passphrase.clone());
    set_login(admin, &request.name, change).await
}

pub(crate) async fn subject(admin: &Admin, request: &SubjectRequest) -> Outcome<Receipt> {
    set_login(admin, &request.name, LoginChange::Subject(request.subject.clone())).await
}

async fn set_login(admin: &Admin, name: &PrincipalName, change: LoginChange) -> Outcome<Receipt> {
    let loaded = admin.loaded()?;
    let address = Entrance::of(&loaded.config)?;
    let said = match change {
        LoginChange::Passphrase(Some(_)) => format!("{name} logs in with: dfs login --user {name} {address}"),
        LoginChange::Subject(Some(_)) => format!("{name} logs in with: dfs login {address}"),
        _ => format!("{name} cannot log in that way any more; to end present log-ins: dfs cert revoke {name}"),
    };
    let client = admin.client().await?;
    let Principal { id, kind, .. } = crate::names::find_user(&client, name).await?;
    if kind != PrincipalKind::Person {
        let noun = kind.noun();
        return Err(Failure::usage(format!(
            "{name} is a {noun}, which does not log in; see: dfs {noun} token --help"
        )));
    }
    client
        .set_login(id, name.clone(), change)
        .await
        .map_err(Failure::plain)?;
    Ok(Receipt::new(said))
}
