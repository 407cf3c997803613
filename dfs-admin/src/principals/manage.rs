//! Adds, changes and removes users, services and mapped hosts.

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::id_map::UNMAPPED;
use dfs_common::principal::{FIRST_GID, FIRST_UID, LARGE_UID};
use dfs_common::wire::listing::{NewId, PrincipalSet};
use dfs_common::wire::members::LoginChange;
use dfs_common::{
    ErrorCode, HostMap, IdMap, IdRange, Principal, PrincipalChange, PrincipalKind, PrincipalName, Principals, Role,
    Roster, Standing, User, UserId,
};

use super::view;
use crate::admin::Admin;
use crate::members::cert;
use crate::members::tokens::{JoinTokenArgs, invite};
use crate::messages::{NewToken, Receipt};
use crate::names::{NameOrId, gid_of};
use crate::principals::view::{NameRequest, PrincipalView};
use crate::report;

#[derive(Clone, Debug, Args)]
pub struct UserArgs {
    /// A role, such as engineer; may be given several times, or without a name for none. A role has
    /// the permissions that access lists grant it; admin has all
    #[arg(long = "role", value_name = "NAME", num_args = 0..=1)]
    pub roles: Option<Vec<PrincipalName>>,
    /// Owner of what it makes [default: the next free number from 100000 on]
    #[arg(long)]
    pub uid: Option<u32>,
    /// Group of what it makes, by name or number [default: the uid]
    #[arg(long, value_name = "GROUP")]
    pub gid: Option<NameOrId>,
    /// Another group; may be given several times, or without a name for none
    #[arg(long = "group", value_name = "GROUP", num_args = 0..=1)]
    pub groups: Option<Vec<NameOrId>>,
}

#[derive(Debug, Default, Args)]
pub struct MapArgs {
    /// The local uids that it speaks for, and the first of them in the cluster, such as
    /// 1000-1999:201000 or 1000-1999. All others act as the host itself, and so does root unless 0
    /// is among them
    #[arg(long, value_name = "RANGES", value_delimiter = ',')]
    pub uids: Option<Vec<IdRange>>,
    /// The same for gids [default for a new host: like --uids]
    #[arg(long, value_name = "RANGES", value_delimiter = ',')]
    pub gids: Option<Vec<IdRange>>,
}

#[derive(Debug, Args)]
pub struct PrincipalToken {
    pub name: PrincipalName,
    #[command(flatten)]
    pub token: JoinTokenArgs,
}

#[derive(Debug, Args)]
pub struct PrincipalRequest {
    /// Lower-case letters, digits and -_., or an e-mail address
    pub name: PrincipalName,
    #[command(flatten)]
    pub is: UserArgs,
}

#[derive(Debug, Args)]
pub struct HostRequest {
    #[command(flatten)]
    pub principal: PrincipalRequest,
    #[command(flatten)]
    pub map: MapArgs,
}

pub(crate) async fn add_host(admin: &Admin, request: &HostRequest) -> Outcome<PrincipalView> {
    add(admin, &request.principal, new_host(&request.map)?).await
}

pub(crate) async fn set_host(admin: &Admin, HostRequest { principal, map }: &HostRequest) -> Outcome<Receipt> {
    let map = Some(map).filter(|map| map.uids.is_some() || map.gids.is_some());
    set(admin, principal, "host", map).await
}

pub(crate) async fn set(
    admin: &Admin,
    request: &PrincipalRequest,
    noun: &str,
    map: Option<&MapArgs>,
) -> Outcome<Receipt> {
    let done = match map {
        Some(_) => "is changed. Its mounts are held to the new map at once; mount again to use it",
        None => "is changed; its mounts notice at once",
    };
    change(admin, (noun, &request.name), done, &|known, mut it| {
        apply(&known.roster, &mut it.user, &request.is)?;
        if let (PrincipalKind::Host(old), Some(new)) = (&mut it.kind, map) {
            old.uids = new.uids.clone().map_or_else(|| old.uids.clone(), IdMap);
            old.gids = new.gids.clone().map_or_else(|| old.gids.clone(), IdMap);
        }
        Ok(PrincipalChange::Set(it.id, it.user, it.kind))
    })
    .await
}

pub(crate) async fn set_standing(
    admin: &Admin,
    request: &NameRequest,
    noun: &str,
    standing: Standing,
) -> Outcome<Receipt> {
    let done = match standing {
        Standing::Enabled => "may mount again",
        Standing::Disabled => "is disabled, and its mounts have ended",
        Standing::Removed => "is removed, and its mounts have ended; its files stay",
    };
    let disabled = standing == Standing::Disabled;
    change(admin, (noun, &request.name), done, &|_, it| match standing {
        Standing::Removed => Ok(PrincipalChange::Remove(it.id, it.user.name)),
        _ => Ok(PrincipalChange::Set(it.id, User { disabled, ..it.user }, it.kind)),
    })
    .await
}

pub(crate) async fn token(admin: &Admin, request: &PrincipalToken, noun: &str) -> Outcome<NewToken> {
    let id = view::find(
        &admin.client().await?.principal_named(&request.name).await?,
        noun,
        &request.name,
    )?
    .id;
    invite(admin, (Role::Client, Some(id.0), None), &request.token).await
}

fn new_host(map: &MapArgs) -> Outcome<PrincipalKind> {
    let missing = || Failure::usage("name the uids that the host speaks for, such as --uids 1000-1999:201000");
    let uids = map.uids.clone().ok_or_else(missing)?;
    Ok(PrincipalKind::Host(HostMap {
        gids: IdMap(map.gids.clone().unwrap_or_else(|| uids.clone())),
        uids: IdMap(uids),
    }))
}

fn apply(roster: &Roster, user: &mut User, is: &UserArgs) -> Outcome<()> {
    if let Some(roles) = &is.roles {
        user.roles = roles.iter().cloned().collect();
    }
    user.uid = is.uid.unwrap_or(user.uid);
    if let Some(gid) = &is.gid {
        user.gid = gid_of(roster, gid)?;
    }
    if let Some(groups) = &is.groups {
        user.groups = groups
            .iter()
            .map(|group| gid_of(roster, group))
            .collect::<Outcome<_>>()?;
    }
    Ok(())
}

/// A number that is nobody's uid or gid, and for which no host speaks.
async fn free_id(client: &AdminClient, wanted: NewId) -> Outcome<u32> {
    let found = match client.free_id(wanted.clone()).await {
        Err(error) if error.code == ErrorCode::BadMessage => free_id_among(&client.principals().await?, &wanted),
        found => found?,
    };
    found.ok_or_else(|| Failure::usage("no free number is near; name one with --uid or --gid"))
}

/// Makes a change with a free number, and with the next one if somebody else was quicker. Returns
/// the number, and that of a new principal.
pub(crate) async fn with_free_id(
    client: &AdminClient,
    wanted: NewId,
    change: &dyn Fn(u32) -> Outcome<PrincipalChange>,
) -> Outcome<(u32, Option<UserId>)> {
    let mut id = free_id(client, wanted.clone()).await?;
    loop {
        let done = match (client.change_principals(change(id)?).await, change(id)?) {
            // The upgrade to protocol 37 is not finalized.
            (Err(error), PrincipalChange::AddIfUidIsFree(user, kind)) if error.code == ErrorCode::BadMessage => {
                client.change_principals(PrincipalChange::Add(user, kind)).await
            }
            (done, _) => done,
        };
        match done {
            Ok(added) => return Ok((id, added)),
            Err(error) if error.code == ErrorCode::Exists => {
                let tried = std::mem::replace(&mut id, free_id(client, wanted.clone()).await?);
                // Then it is the name that exists.
                if id == tried {
                    return Err(Failure::plain(error));
                }
            }
            Err(error) => return Err(Failure::plain(error)),
        }
    }
}

/// For a cluster whose upgrade to protocol 37 is not finalized.
fn free_id_among(known: &Principals, wanted: &NewId) -> Option<u32> {
    // Lower free uids may have belonged to users who own files.
    let last_uid = known
        .all
        .iter()
        .map(|it| it.user.uid)
        .filter(|&uid| uid < LARGE_UID)
        .max();
    let (first, new) = match wanted {
        NewId::Uid(new) => (last_uid.unwrap_or(0).max(FIRST_UID), new.as_ref()),
        NewId::Gid => (FIRST_GID, None),
    };
    let maps: Vec<&HostMap> = known.all.iter().filter_map(|it| it.kind.map()).chain(new).collect();
    let users = known.all.iter().map(|it| &it.user);
    let of_users = users.flat_map(|user| [user.uid, user.gid].into_iter().chain(user.groups.iter().copied()));
    let taken: std::collections::BTreeSet<u32> =
        of_users.chain(known.roster.groups.values().map(|it| it.gid)).collect();
    let is_free =
        |id: &u32| !taken.contains(id) && !maps.iter().any(|map| map.uids.covers(*id) || map.gids.covers(*id));
    (first..UNMAPPED).take(10_000_000).find(is_free)
}

/// Two names may share a uid on purpose, as on any Unix, so that is only a warning. A failed lookup
/// is no reason to fail a change that is made.
async fn warn_of_shared_uid(client: &AdminClient, User { name, uid, .. }: &User) {
    let known = client.principals_in(PrincipalSet::WithUids(vec![*uid])).await;
    let mut all = known.iter().flat_map(|known| &known.all);
    if let Some(other) = all.find(|it| it.user.name != *name) {
        let other = &other.user.name;
        report::note(&format!(
            "{name} owns all files and buckets of {other}, who has or had the uid {uid}"
        ));
    }
}

pub(crate) async fn add(
    admin: &Admin,
    PrincipalRequest { name, is }: &PrincipalRequest,
    kind: PrincipalKind,
) -> Outcome<PrincipalView> {
    let client = admin.client().await?;
    let roster = client.roster().await?;
    let with_uid = |uid| -> Outcome<User> {
        let mut user = User {
            name: name.clone(),
            roles: [].into(),
            uid,
            gid: uid,
            groups: Vec::new(),
            disabled: false,
        };
        apply(&roster, &mut user, is).map(|()| user)
    };
    let (uid, id) = if let Some(uid) = is.uid {
        let change = PrincipalChange::Add(with_uid(uid)?, kind.clone());
        (uid, client.change_principals(change).await.map_err(Failure::plain)?)
    } else {
        let change = |uid| Ok(PrincipalChange::AddIfUidIsFree(with_uid(uid)?, kind.clone()));
        with_free_id(&client, NewId::Uid(kind.map().cloned()), &change).await?
    };
    let user = with_uid(uid)?;
    if is.uid.is_some() {
        warn_of_shared_uid(&client, &user).await;
    }
    if let Some(group) = roster.foreign_group(name, uid).filter(|_| is.gid.is_none()) {
        report::note(&format!(
            "{name} is in the group {group}, whose gid is {uid} too; --gid names another"
        ));
    }
    let id = id.ok_or_else(|| Failure::new(format!("{name} has got no number")))?;
    let principal = Principal {
        id,
        user,
        kind,
        standing: Standing::Enabled,
    };
    Ok(view::view(&roster, &principal))
}

async fn change(
    admin: &Admin,
    (noun, name): (&str, &PrincipalName),
    done: &str,
    how: &dyn Fn(&Principals, Principal) -> Outcome<PrincipalChange>,
) -> Outcome<Receipt> {
    let loaded = admin.loaded()?;
    let client = admin.client().await?;
    let known = client.principal_named(name).await?;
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
        client.change_principals(change.clone()).await.map_err(Failure::plain)?;
    }
    report::step(&format!("{name} {done}"));
    if let PrincipalChange::Set(_, user, _) = &change
        && user.uid != principal.user.uid
    {
        warn_of_shared_uid(&client, user).await;
    }
    if is_out {
        cert::rotate_held(loaded, &client, principal.id.into()).await?;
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
    Ok(Receipt::default())
}
