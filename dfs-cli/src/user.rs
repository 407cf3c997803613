//! `dfs user`: adds, lists and changes the users of the cluster, and issues their credentials.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use dfs_common::config::ClusterConfig;
use dfs_common::{CertificateIssue, PrincipalName, User, UserId};
use dfs_crypto::Keyring;
use serde::Serialize;

use crate::args::{ClusterArgs, UserArgs, UserVerb};
use crate::config::{self, Loaded};
use crate::failure::{Code, Failure, Outcome};
use crate::files::{self, CLUSTER_FILE, USER_FILE};
use crate::init;
use crate::members::{cert, login};
use crate::names::find_user;
use crate::output::{self, Table};
use crate::runtime::block_on;

/// The first uid that a user gets without `--uid`. Local users have lower ones.
const FIRST_UID: u32 = 100_000;

#[derive(Debug, Serialize)]
struct View {
    name: String,
    /// Number in the certificate.
    number: u64,
    roles: Vec<String>,
    uid: u32,
    gid: u32,
    groups: Vec<u32>,
    disabled: bool,
}

pub(crate) fn run(verb: &UserVerb) -> Outcome {
    match verb {
        UserVerb::Add { name, to, is, cluster } => block_on(add(name, to.as_deref(), is, cluster)),
        UserVerb::List(show) => block_on(async {
            let client = config::find(&show.cluster)?.connect_admin().await?;
            let users = client.users().await?;
            client.close().await;
            let views: Vec<_> = users.into_iter().map(view).collect();
            output::print(show.output, &views, || print(&views))
        }),
        UserVerb::Set { name, is, cluster } => {
            let done = "is changed; its mounts notice at once";
            block_on(change(name, cluster, done, |user| apply(user, is)))
        }
        UserVerb::Disable { name, cluster } => {
            let done = "is disabled, and its mounts have ended";
            block_on(change(name, cluster, done, |user| user.disabled = true))
        }
        UserVerb::Enable { name, cluster } => {
            let done = "may mount again";
            block_on(change(name, cluster, done, |user| user.disabled = false))
        }
        UserVerb::Login(verb) => login::set(verb),
        UserVerb::Credentials { name, to, cluster } => block_on(async {
            let loaded = config::find(cluster)?;
            check_target(&loaded, to)?;
            let client = loaded.connect_admin().await?;
            let (id, _) = find_user(&client, name).await?;
            let required = client.revoked().await?.remove(&id.into()).unwrap_or_default();
            client.close().await;
            issue(&loaded, (id, name, required), to)?;
            output::line("Earlier credentials of the user stay valid, unless dfs cert revoke has run before this.");
            Ok(Code::Ok)
        }),
    }
}

fn apply(user: &mut User, is: &UserArgs) {
    if let Some(roles) = &is.roles {
        user.roles = roles.iter().cloned().collect();
    }
    user.uid = is.uid.unwrap_or(user.uid);
    user.gid = is.gid.unwrap_or(user.gid);
    if let Some(groups) = &is.groups {
        user.groups.clone_from(groups);
    }
}

async fn add(name: &PrincipalName, to: Option<&Path>, is: &UserArgs, cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    match to {
        Some(to) => check_target(&loaded, to)?,
        None if loaded.config.keys.is_empty() => {
            return Err(Failure::usage(
                "without key servers nobody can log in; name a directory with --to",
            ));
        }
        None => {}
    }
    let client = loaded.connect_admin().await?;
    let taken: BTreeSet<u32> = client.users().await?.into_iter().map(|(_, user)| user.uid).collect();
    // Lower free ones may have belonged to users who own files.
    let next = taken
        .last()
        .map_or(FIRST_UID, |last| last.saturating_add(1).max(FIRST_UID));
    let free = || {
        (FIRST_UID..=next)
            .rev()
            .find(|uid| *uid < u32::MAX && !taken.contains(uid))
    };
    let uid = is.uid.or_else(free).unwrap_or(FIRST_UID);
    let mut user = User {
        name: name.clone(),
        roles: [].into(),
        uid,
        gid: uid,
        groups: Vec::new(),
        disabled: false,
    };
    apply(&mut user, is);
    let id = client.add_user(user).await?;
    client.close().await;
    match to {
        Some(to) => issue(&loaded, (id, name, CertificateIssue::default()), to)?,
        None => output::line(&format!(
            "{name} is added. Next: dfs user passphrase {name}, or dfs user subject"
        )),
    }
    Ok(Code::Ok)
}

fn print_credentials(name: &PrincipalName, to: &Path) {
    output::line(&format!("{} has the credentials of {name}. Next:", to.display()));
    output::line("  1. copy it to the user's machine, keep its files readable by the user alone");
    output::line("  2. there: dfs mount --cluster cluster.toml MOUNTPOINT");
}

/// Checks what can be checked before anything changes.
fn check_target(loaded: &Loaded, to: &Path) -> Outcome<()> {
    let directory = home(loaded);
    if !directory.join("ca/ca.key").exists() {
        return Err(Failure::new(format!(
            "{} has no ca/: credentials are issued where dfs init ran; name that directory's cluster.toml with --cluster",
            directory.display()
        )));
    }
    match files::is_empty(to) {
        Ok(false) => Err(Failure::new(format!(
            "{} is not empty; name a new directory",
            to.display()
        ))),
        _ => Ok(()),
    }
}

fn home(loaded: &Loaded) -> &Path {
    loaded.path.parent().unwrap_or(Path::new("/"))
}

/// Writes everything that a mount of the user needs. `cluster.toml` comes last.
fn issue(loaded: &Loaded, (id, name, issue): (UserId, &PrincipalName, CertificateIssue), to: &Path) -> Outcome<()> {
    let directory = home(loaded);
    let credentials = to.join("credentials");
    init::make_private(to)?;
    init::make_private(&credentials)?;
    let certificate = init::certify(&init::authority(directory)?, (id.into(), issue), &loaded.config)?;
    files::replace(&credentials.join(USER_FILE), name.as_str())?;
    certificate.save(&credentials).context("certificate")?;
    if loaded.config.keys.is_empty() {
        Keyring::from(&init::root_key(directory)?)
            .save(&credentials)
            .context("files.key")?;
    }
    let file = ClusterConfig {
        credentials: "credentials".into(),
        node: None,
        ..loaded.config.clone()
    };
    config::write(&to.join(CLUSTER_FILE), &file)?;
    print_credentials(name, to);
    Ok(())
}

async fn change(name: &PrincipalName, cluster: &ClusterArgs, done: &str, how: impl FnOnce(&mut User)) -> Outcome {
    let loaded = config::find(cluster)?;
    let client = loaded.connect_admin().await?;
    let (id, mut user) = find_user(&client, name).await?;
    how(&mut user);
    let is_disabled = user.disabled;
    client.set_user(id, user).await?;
    output::line(&format!("{name} {done}"));
    if is_disabled {
        cert::rotate_held(&loaded, &client, id.into()).await?;
    }
    client.close().await;
    Ok(Code::Ok)
}

fn view((id, user): (UserId, User)) -> View {
    View {
        name: user.name.to_string(),
        number: id.0,
        roles: user.roles.iter().map(ToString::to_string).collect(),
        uid: user.uid,
        gid: user.gid,
        groups: user.groups,
        disabled: user.disabled,
    }
}

fn print(views: &[View]) {
    if views.is_empty() {
        output::line("there are no users; add one: dfs user add NAME --to DIR");
        return;
    }
    let mut table = Table::new(&["USER", "ROLES", "UID", "GID", "GROUPS", "STATE"]);
    for view in views {
        let groups: Vec<String> = view.groups.iter().map(ToString::to_string).collect();
        let or_none = |text: String| if text.is_empty() { "-".to_owned() } else { text };
        table.row([
            view.name.clone(),
            or_none(view.roles.join(",")),
            view.uid.to_string(),
            view.gid.to_string(),
            or_none(groups.join(",")),
            if view.disabled { "disabled" } else { "enabled" }.to_owned(),
        ]);
    }
    table.print();
}
