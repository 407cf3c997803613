//! Adds, changes and removes users, services and mapped hosts.

use std::path::Path;

use clap::Args;
use dfs_common::id_map::UNMAPPED;
use dfs_common::wire::members::LoginChange;
use dfs_common::{
    CertificateIssue, HostMap, IdMap, Principal, PrincipalChange, PrincipalKind, PrincipalName, Principals, Role, User,
};

use super::credentials::{check_target, issue};
use super::view;
use crate::args::{ClusterArgs, MapArgs, NameArgs, NoMapArgs, PrincipalVerb, UserArgs, UserVerb};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::members::{cert, join, login};
use crate::names::gid_of;
use crate::output;
use crate::system::runtime::block_on;

/// The first uid that a user gets without `--uid`. Local users have lower ones.
const FIRST_UID: u32 = 100_000;

pub(crate) fn user(verb: &UserVerb) -> Outcome {
    match verb {
        UserVerb::Any(verb) => run(verb, &PrincipalKind::Person, |_| None),
        UserVerb::Login(verb) => login::set(verb),
    }
}

pub(crate) fn service(verb: &PrincipalVerb<NoMapArgs>) -> Outcome {
    run(verb, &PrincipalKind::Service, |_| None)
}

pub(crate) fn host(verb: &PrincipalVerb<MapArgs>) -> Outcome {
    run(verb, &PrincipalKind::Host(HostMap::default()), |map| Some(map))
}

fn run<M: Args>(verb: &PrincipalVerb<M>, kind: &PrincipalKind, ranges: fn(&M) -> Option<&MapArgs>) -> Outcome {
    let noun = kind.noun();
    match verb {
        PrincipalVerb::Add {
            name,
            to,
            is,
            map,
            cluster,
        } => {
            let kind = ranges(map).map_or(Ok(kind.clone()), new_host)?;
            block_on(add((name, kind), to.as_deref(), is, cluster))
        }
        PrincipalVerb::List(show) => block_on(view::list(noun, show)),
        PrincipalVerb::Show(of) => block_on(view::show(noun, of)),
        PrincipalVerb::Set { name, is, map, cluster } => {
            let map = ranges(map).filter(|map| map.uids.is_some() || map.gids.is_some());
            let done = match map {
                Some(_) => "is changed. Its mounts are held to the new map at once; mount again to use it",
                None => "is changed; its mounts notice at once",
            };
            block_on(change((noun, name), cluster, done, |known, mut it| {
                apply(known, &mut it.user, is)?;
                if let (PrincipalKind::Host(old), Some(new)) = (&mut it.kind, map) {
                    old.uids = new.uids.clone().map_or_else(|| old.uids.clone(), IdMap);
                    old.gids = new.gids.clone().map_or_else(|| old.gids.clone(), IdMap);
                }
                Ok(PrincipalChange::Set(it.id, it.user, it.kind))
            }))
        }
        PrincipalVerb::Disable(NameArgs { name, cluster }) | PrincipalVerb::Enable(NameArgs { name, cluster }) => {
            let disabled = matches!(verb, PrincipalVerb::Disable(_));
            let done = if disabled {
                "is disabled, and its mounts have ended"
            } else {
                "may mount again"
            };
            block_on(change((noun, name), cluster, done, |_, it| {
                Ok(PrincipalChange::Set(it.id, User { disabled, ..it.user }, it.kind))
            }))
        }
        PrincipalVerb::Remove(NameArgs { name, cluster }) => {
            let done = "is removed, and its mounts have ended; its files stay";
            block_on(change((noun, name), cluster, done, |_, it| {
                Ok(PrincipalChange::Remove(it.id, it.user.name))
            }))
        }
        PrincipalVerb::Token { name, token } => block_on(async {
            let client = config::find(&token.cluster)?.connect_admin().await?;
            let id = view::find(&client.principals().await?, noun, name)?.id;
            client.close().await;
            join::invite((Role::Client, Some(id.0), None), token).await
        }),
        PrincipalVerb::Credentials { name, to, cluster } => block_on(async {
            let loaded = config::find(cluster)?;
            check_target(&loaded, to)?;
            let client = loaded.connect_admin().await?;
            let id = view::find(&client.principals().await?, noun, name)?.id;
            let required = client.revoked().await?.remove(&id.into()).unwrap_or_default();
            client.close().await;
            issue(&loaded, (id, name, required), to)?;
            output::line("Its earlier credentials stay valid, unless dfs cert revoke has run before this.");
            Ok(Code::Ok)
        }),
    }
}

fn new_host(map: &MapArgs) -> Outcome<PrincipalKind> {
    let missing = || Failure::usage("name the uids that the host speaks for, such as --uids 1000-1999:201000");
    let uids = map.uids.clone().ok_or_else(missing)?;
    Ok(PrincipalKind::Host(HostMap {
        gids: IdMap(map.gids.clone().unwrap_or_else(|| uids.clone())),
        uids: IdMap(uids),
    }))
}

fn apply(known: &Principals, user: &mut User, is: &UserArgs) -> Outcome<()> {
    if let Some(roles) = &is.roles {
        user.roles = roles.iter().cloned().collect();
    }
    user.uid = is.uid.unwrap_or(user.uid);
    if let Some(gid) = &is.gid {
        user.gid = gid_of(known, gid)?;
    }
    if let Some(groups) = &is.groups {
        user.groups = groups
            .iter()
            .map(|group| gid_of(known, group))
            .collect::<Outcome<_>>()?;
    }
    Ok(())
}

/// The first number from `first` on that is nobody's uid or gid, and for which no host speaks.
pub(super) fn free_id(known: &Principals, new: Option<&HostMap>, first: u32) -> Outcome<u32> {
    let maps: Vec<&HostMap> = known.all.iter().filter_map(|it| it.kind.map()).chain(new).collect();
    let users = known.all.iter().map(|it| &it.user);
    let of_users = users.flat_map(|user| [user.uid, user.gid].into_iter().chain(user.groups.iter().copied()));
    let taken: std::collections::BTreeSet<u32> =
        of_users.chain(known.roster.groups.values().map(|it| it.gid)).collect();
    let is_free =
        |id: &u32| !taken.contains(id) && !maps.iter().any(|map| map.uids.covers(*id) || map.gids.covers(*id));
    let found = (first..UNMAPPED).take(10_000_000).find(is_free);
    found.ok_or_else(|| Failure::usage("no free number is near; name one with --uid or --gid"))
}

async fn add(
    (name, kind): (&PrincipalName, PrincipalKind),
    to: Option<&Path>,
    is: &UserArgs,
    cluster: &ClusterArgs,
) -> Outcome {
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
    let known = client.principals().await?;
    // Lower free ones may have belonged to users who own files.
    let last = known
        .all
        .iter()
        .map(|it| it.user.uid)
        .filter(|&uid| uid < 1 << 31)
        .max();
    let first = last.unwrap_or(0).max(FIRST_UID);
    let uid = is.uid.map_or_else(|| free_id(&known, kind.map(), first), Ok)?;
    let mut user = User {
        name: name.clone(),
        roles: [].into(),
        uid,
        gid: uid,
        groups: Vec::new(),
        disabled: false,
    };
    apply(&known, &mut user, is)?;
    let next = match kind {
        PrincipalKind::Person => format!("dfs user passphrase {name}, or dfs user subject"),
        _ => format!("dfs {} token {name}", kind.noun()),
    };
    let added = client.change_principals(PrincipalChange::Add(user, kind)).await;
    client.close().await;
    match (added.map_err(Failure::plain)?, to) {
        (Some(id), Some(to)) => issue(&loaded, (id, name, CertificateIssue::default()), to)?,
        _ => output::line(&format!("{name} is added. Next: {next}")),
    }
    Ok(Code::Ok)
}

async fn change(
    (noun, name): (&str, &PrincipalName),
    cluster: &ClusterArgs,
    done: &str,
    how: impl FnOnce(&Principals, Principal) -> Outcome<PrincipalChange>,
) -> Outcome {
    let loaded = config::find(cluster)?;
    let client = loaded.connect_admin().await?;
    let known = client.principals().await?;
    // A removal can be repeated, in case the key service did not answer.
    let all = known.all.iter();
    let removed = all
        .filter(|it| it.user.name == *name)
        .find(|it| it.standing == dfs_common::Standing::Removed);
    let principal = removed.map_or_else(|| view::find(&known, noun, name), Ok)?;
    let change = how(&known, principal.clone())?;
    let is_removal = matches!(change, PrincipalChange::Remove(..));
    let is_out = is_removal || matches!(&change, PrincipalChange::Set(_, user, _) if user.disabled);
    if !(is_removal && removed.is_some()) {
        client.change_principals(change).await.map_err(Failure::plain)?;
    }
    output::line(&format!("{name} {done}"));
    if is_out {
        cert::rotate_held(&loaded, &client, principal.id.into()).await?;
    }
    if is_removal && principal.kind == PrincipalKind::Person && !loaded.config.keys.is_empty() {
        // Another user may need the subject.
        for change in [LoginChange::Subject(None), LoginChange::Passphrase(None)] {
            client
                .set_login(principal.id, name.clone(), change)
                .await
                .map_err(Failure::plain)?;
        }
    }
    client.close().await;
    Ok(Code::Ok)
}
