//! Access lists of files and directories.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::access::{ACCESS_ATTRIBUTE, Reason, Rights, Subject};
use dfs_common::grants::{Grants, REVOKE};
use dfs_common::wire::namespace::{AccessAnswer, AccessExplained};
use dfs_common::{AccessList, InodeId, Permissions, PrincipalName};
use rustix::io::Errno;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{PathRequest, Receipt};
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;
use crate::report;

/// Stands for the inode whose list governs a file, if there is none.
const NO_LIST: &str = "none";

/// A file that moves within a tree can escape a walk. Later walks only list what is done already.
const WALKS: u32 = 3;

#[derive(Debug, Serialize, JsonSchema)]
pub struct AclView {
    pub path: String,
    /// The list, or nothing if permission bits alone decide.
    pub entries: Vec<String>,
    /// Inode of the file or directory whose list it is.
    pub from: Option<u64>,
    /// What its own bucket policy or S3 ACL allows besides.
    pub grants: Vec<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct AclExplanation {
    pub path: String,
    pub user: String,
    pub granted: String,
    pub read: bool,
    pub write: bool,
    pub execute: bool,
    pub why: String,
    #[serde(skip)]
    pub verbs: String,
}

#[derive(Debug, Args)]
pub struct AclRequest {
    /// A file or directory
    pub path: PathBuf,
    /// Entries such as role:builder=read,write user:bob=none everyone=read. Permissions are
    /// read, write, delete and share, or none or all. They can be left out for the roles
    /// engineer (read,write), analyst (read), admin (all) and public (none)
    #[arg(required = true, value_name = "ENTRY")]
    pub entries: Vec<String>,
    /// If the directory has a list already, also pass it on to files below that have none or
    /// the one from above, because they were moved there or a command was interrupted
    #[arg(long, short = 'R')]
    pub recursive: bool,
}

#[derive(Debug, Args)]
pub struct AclQuestion {
    /// Name of the user
    #[arg(long = "as", value_name = "USER")]
    pub user: PrincipalName,
    /// A file or directory
    pub path: PathBuf,
}

#[derive(Debug, Args)]
pub struct AclCheck {
    /// Name of the user
    #[arg(long = "as", value_name = "USER")]
    pub user: PrincipalName,
    /// Such as read,write
    #[arg(long = "for", value_name = "PERMISSIONS", default_value = "read")]
    pub permissions: Permissions,
    /// A file or directory
    pub path: PathBuf,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct AclVerdict {
    pub granted: bool,
}

pub(crate) async fn get(admin: &Admin, PathRequest { path }: &PathRequest) -> Outcome<AclView> {
    let target = Target::new(admin, path, Place::of)?;
    let (from, list) = ask(&target, None).await?.list.unzip();
    let entries = list.map_or_default(|it| it.to_string());
    Ok(AclView {
        path: path.display().to_string(),
        entries: entries.split_whitespace().map(str::to_owned).collect(),
        from: from.map(InodeId::get),
        grants: grants(&target).await?.lines(),
    })
}

pub(crate) async fn set(admin: &Admin, request: &AclRequest) -> Outcome<Receipt> {
    let list: AccessList = dfs_command::args::plain(&request.entries.join(" ")).map_err(Failure::usage)?;
    let place = Target::new(admin, &request.path, Place::of)?;
    change(&place, &list.to_string()).await?;
    if request.recursive {
        let mut earlier = BTreeSet::from([NO_LIST.to_owned()]);
        if let Some(above) = place.parent() {
            earlier.insert(governor(&above).await?);
        }
        for before in earlier {
            pass_on(&place, &before).await?;
        }
    }
    warn_of_mode(&place, &list).await;
    Ok(Receipt::new(format!("{}: {list}", place.path.display())))
}

pub(crate) async fn explain(admin: &Admin, AclQuestion { user, path }: &AclQuestion) -> Outcome<AclExplanation> {
    let target = Target::new(admin, path, Place::of)?;
    let explained = ask_about(&target, user).await?;
    Ok(AclExplanation {
        path: path.display().to_string(),
        user: user.to_string(),
        granted: explained.granted.to_string(),
        read: explained.rights.read,
        write: explained.rights.write,
        execute: explained.rights.execute,
        verbs: verbs(explained.rights),
        why: why(&explained, &target).await,
    })
}

pub(crate) async fn check(admin: &Admin, request: &AclCheck) -> Outcome<AclVerdict> {
    let explained = ask_about(&Target::new(admin, &request.path, Place::of)?, &request.user).await?;
    let is_listed = !explained.disabled && explained.barrier.is_none() && !is_anonymous(&explained);
    let (may, has_grant) = (explained.rights, is_by_grant(&explained));
    let sources = [
        (is_listed, explained.granted),
        (has_grant && may.read, Permissions::READ),
        (has_grant && may.write, Permissions::WRITE),
    ];
    let all = sources
        .iter()
        .filter(|it| it.0)
        .map(|it| it.1)
        .reduce(Permissions::union);
    Ok(AclVerdict {
        granted: all.is_some_and(|all| all.contains(request.permissions)),
    })
}

async fn ask(target: &Target<'_>, user: Option<&PrincipalName>) -> Outcome<AccessAnswer> {
    let client = target.connect(Use::Read).await?.client;
    Ok(client.access(target.bytes(), user).await?)
}

async fn ask_about(target: &Target<'_>, user: &PrincipalName) -> Outcome<AccessExplained> {
    let answer = ask(target, Some(user)).await?.user;
    answer.ok_or_else(|| Failure::new("the servers run an earlier version of dfs"))
}

/// One sentence with the rules that decide.
async fn why(explained: &AccessExplained, target: &Target<'_>) -> String {
    if explained.disabled {
        return "the user is disabled".to_owned();
    }
    if is_by_grant(explained) {
        return "a bucket policy or S3 ACL grants that; see dfs acl get, also of its bucket".to_owned();
    }
    if is_anonymous(explained) {
        return "nothing grants it to anyone".to_owned();
    }
    let Some(barrier) = explained.barrier else {
        return rule(explained);
    };
    for above in std::iter::successors(Some(target.clone()), Target::parent) {
        if above.inode().await.ok() == Some(barrier) {
            return format!("{} does not let them through", above.path.display());
        }
    }
    format!("a directory above it, inode {barrier}, does not let them through")
}

async fn write(target: &Target<'_>, value: &str) -> Outcome<()> {
    let explain = |errno| match errno {
        Errno::PERM | Errno::ACCESS => Some("only its owner, or a user with the permission share, may do that"),
        Errno::INVAL if value.contains("role:") => {
            Some("the list names a role that does not exist; see: dfs role list, dfs role add")
        }
        _ => None,
    };
    target.set_xattr(ACCESS_ATTRIBUTE, value.as_bytes(), &explain).await
}

/// The inode whose list governs this path, as a number or `none`.
async fn governor(target: &Target<'_>) -> Outcome<String> {
    let list = ask(target, None).await?.list;
    Ok(list.map_or_else(|| NO_LIST.to_owned(), |(from, _)| from.to_string()))
}

/// Gives everything below that the list of `before` governs the list of its directory.
async fn pass_on(place: &Target<'_>, before: &str) -> Outcome<()> {
    let mut done = BTreeSet::new();
    let mut adopt = async |entry: &Target<'_>, _| {
        let present = async || entry.entry().await.map(|it| it.map(|it| it.inode));
        if let Some((inode, directory)) = present()
            .await?
            .filter(|inode| !done.contains(inode))
            .zip(entry.parent())
        {
            let adopted = async { write(entry, &format!("adopt:{}:{before}", directory.inode().await?)).await }.await;
            if present().await? == Some(inode) {
                adopted?;
                done.insert(inode);
            }
        }
        Ok(())
    };
    for _ in 0..WALKS {
        place.walk(&mut adopt).await?;
    }
    Ok(())
}

/// What the access list and the permission bits grant, and to whom.
pub(crate) fn rule(explained: &AccessExplained) -> String {
    let granted = explained.granted;
    let list = match &explained.reason {
        Reason::NoList => "there is no access list".to_owned(),
        Reason::Admin => "the role admin may do everything in access lists".to_owned(),
        Reason::User => format!("the access list grants the user {granted}"),
        Reason::Roles(roles) => {
            let roles: Vec<&str> = roles.iter().map(PrincipalName::as_str).collect();
            let noun = if roles.len() > 1 { "roles" } else { "role" };
            format!("the access list grants the {noun} {} {granted}", roles.join(" and "))
        }
        Reason::Everyone => format!("the access list grants everyone {granted}"),
        Reason::NoEntry => "the access list has no entry for the user".to_owned(),
    };
    let posix = explained.posix;
    let letters = [(posix.read, 'r'), (posix.write, 'w'), (posix.execute, 'x')];
    let bits: String = letters
        .iter()
        .map(|&(set, letter)| if set { letter } else { '-' })
        .collect();
    format!("{list}, and the permission bits allow {bits}")
}

/// Sets the attribute, and passes a directory's new list on to everything below that inherited the
/// old one. Works from the top down, so that files created meanwhile inherit the new list.
async fn change(place: &Target<'_>, value: &str) -> Outcome<()> {
    let before = governor(place).await?;
    if grants(place).await?.opens() {
        write(place, REVOKE).await?;
        report::note(&format!(
            "{}: the grants of its bucket policy and S3 ACL are revoked",
            place.path.display()
        ));
    }
    write(place, value).await?;
    if before == place.inode().await?.to_string() && governor(place).await? == before {
        // Its own list has changed, and everything that inherits it has the change already.
        return Ok(());
    }
    pass_on(place, &before).await.map_err(|failure| Failure {
        error: failure
            .error
            .context("the list is changed, but not passed on to all that lies below"),
        ..failure
    })
}

/// The value of the attribute with which a path gives up its own list.
async fn inheritance(place: &Target<'_>) -> Outcome<String> {
    let above = match place.parent() {
        Some(above) => above.inode().await?,
        _ if place.inode().await? == InodeId::ROOT => InodeId::ROOT,
        _ => {
            return Err(Failure::usage(format!(
                "the mount does not show the directory above {}, whose list would apply; use one that does",
                place.path.display()
            )));
        }
    };
    Ok(format!("inherit:{above}"))
}

/// Removes the list of a path, but not from the entries that have inherited it.
pub async fn remove_own(place: &Target<'_>) -> Outcome<()> {
    write(place, &inheritance(place).await?).await
}

pub(crate) async fn remove(admin: &Admin, request: &PathRequest) -> Outcome<Receipt> {
    let place = &Target::new(admin, &request.path, Place::of)?;
    change(place, &inheritance(place).await?).await?;
    if place.inode().await? == InodeId::ROOT && governor(place).await? != NO_LIST {
        return Err(Failure::new(
            "the list of the cluster's root can be removed only after: dfs upgrade finalize",
        ));
    }
    Ok(Receipt::default())
}

/// A user needs both the list and the permission bits.
async fn warn_of_mode(target: &Target<'_>, list: &AccessList) {
    let (path, Ok(Some(found))) = (&target.path, target.entry().await) else {
        return;
    };
    // With a POSIX ACL, the bits do not tell who may.
    if target.xattr("system.posix_acl_access").await.is_ok() {
        return;
    }
    let search = u32::from(found.is_directory);
    let needs = [
        (Permissions::READ, "read", 4 | search),
        (Permissions::WRITE, "write", 2 | search),
    ];
    let (mode, mut missing, mut defeated) = (found.mode, 0, Vec::new());
    for (permission, name, bits) in needs {
        let granted = list.entries.iter().filter(|(_, granted)| granted.contains(permission));
        let subjects: Vec<_> = granted.map(|(subject, _): (&Subject, _)| subject.to_string()).collect();
        if mode & bits != bits && !subjects.is_empty() {
            missing |= bits & !mode;
            defeated.push(format!("{name} for {}", subjects.join(", ")));
        }
    }
    if missing != 0 {
        let letters: String = [(4, 'r'), (2, 'w'), (1, 'x')]
            .iter()
            .filter(|(bit, _)| missing & bit != 0)
            .map(|(_, letter)| letter)
            .collect();
        report::note(&format!(
            "warning: mode {mode:o} defeats the list ({}), except for users whom the bits of owner or group let in; to let the list decide: chmod go+{letters} {}",
            defeated.join("; "),
            path.display()
        ));
    }
}

pub fn verbs(rights: Rights) -> String {
    let all = [
        (rights.read, "read"),
        (rights.write, "write"),
        (rights.execute, "run or enter"),
    ];
    let may: Vec<&str> = all.iter().filter(|(may, _)| *may).map(|(_, verb)| *verb).collect();
    match may.as_slice() {
        [] => "do nothing with".to_owned(),
        verbs => verbs.join(", "),
    }
}

async fn grants(target: &Target<'_>) -> Outcome<Grants> {
    Ok(target.connect(Use::Read).await?.client.grants(target.bytes()).await?)
}

fn is_anonymous(explained: &AccessExplained) -> bool {
    explained.posix.uid == dfs_common::User::anonymous().uid
}

/// Whether the user may do more than modes and lists allow.
fn is_by_grant(it: &AccessExplained) -> bool {
    let is_reached = it.barrier.is_none() && !is_anonymous(it);
    let all = [
        (it.rights.read, it.posix.read, Permissions::READ),
        (it.rights.write, it.posix.write, Permissions::WRITE),
        (it.rights.execute, it.posix.execute, Permissions::READ),
    ];
    all.iter()
        .any(|&(may, by_mode, needed)| may && !(is_reached && by_mode && it.granted.contains(needed)))
}
