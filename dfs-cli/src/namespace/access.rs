//! `dfs acl`: access lists of files and directories.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use dfs_common::access::{ACCESS_ATTRIBUTE, Reason, Subject};
use dfs_common::wire::namespace::{AccessAnswer, AccessExplained};
use dfs_common::{AccessList, InodeId, Permissions, PrincipalName, Rights};
use rustix::fs::{XattrFlags, lsetxattr};
use rustix::io::Errno;
use serde::Serialize;

use crate::args::{AclVerb, ClusterArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::{Place, Use, is_gone};
use crate::output;
use crate::system::runtime::block_on;

/// Stands for the inode whose list governs a file, if there is none.
const NO_LIST: &str = "none";

/// A file that moves within a tree can escape a walk. Later walks only list what is done already.
const WALKS: u32 = 3;

#[derive(Debug, Serialize)]
struct View {
    path: String,
    /// The list, or nothing if permission bits alone decide.
    entries: Vec<String>,
    /// Inode of the file or directory whose list it is.
    from: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Explained {
    path: String,
    user: String,
    granted: String,
    read: bool,
    write: bool,
    execute: bool,
    why: String,
}

pub(crate) fn run(verb: &AclVerb) -> Outcome {
    match verb {
        AclVerb::Get(of) => {
            let answer = block_on(ask(&of.path, &of.show.cluster, None))?;
            let (from, entries) = match answer.list {
                Some((from, list)) => (Some(from.get()), list.to_string()),
                None => (None, String::new()),
            };
            let view = View {
                path: of.path.display().to_string(),
                entries: entries.split_whitespace().map(str::to_owned).collect(),
                from,
            };
            output::print(of.show.output, &view, || print(&view))
        }
        AclVerb::Set {
            path,
            entries,
            recursive,
        } => {
            let list: AccessList = entries
                .join(" ")
                .parse()
                .map_err(|error: dfs_common::Error| Failure::usage(error.detail))?;
            let place = Place::of(path)?;
            change(&place, &list.to_string())?;
            if *recursive {
                let above = place.path.parent().filter(|_| place.path != place.mount.mount_point);
                for before in BTreeSet::from([NO_LIST.to_owned(), above.map_or(Ok(NO_LIST.to_owned()), governor)?]) {
                    pass_on(&place, &before)?;
                }
            }
            output::line(&format!("{}: {list}", place.path.display()));
            warn_of_mode(&place.path, &list);
            Ok(Code::Ok)
        }
        AclVerb::Remove { path } => remove(&Place::of(path)?),
        AclVerb::Explain { user, of } => {
            let answer = block_on(ask(&of.path, &of.show.cluster, Some(user)))?;
            let explained = answer
                .user
                .ok_or_else(|| Failure::new("the servers run an earlier version of dfs"))?;
            let view = Explained {
                path: of.path.display().to_string(),
                user: user.to_string(),
                granted: explained.granted.to_string(),
                read: explained.rights.read,
                write: explained.rights.write,
                execute: explained.rights.execute,
                why: why(&explained, &of.path),
            };
            output::print(of.show.output, &view, || {
                output::line(&format!(
                    "{} may {} {}: {}",
                    view.user,
                    verbs(explained.rights),
                    view.path,
                    view.why
                ));
            })
        }
        AclVerb::Check { user, permissions, of } => {
            let answer = block_on(ask(&of.path, &of.show.cluster, Some(user)))?;
            let explained = answer
                .user
                .ok_or_else(|| Failure::new("the servers run an earlier version of dfs"))?;
            let is_open = !explained.disabled && explained.barrier.is_none();
            let is_granted = is_open && explained.granted.contains(*permissions);
            output::print(of.show.output, &serde_json::json!({ "granted": is_granted }), || {
                output::line(if is_granted { "granted" } else { "not granted" });
            })?;
            Ok(if is_granted { Code::Ok } else { Code::Failed })
        }
    }
}

pub(crate) fn verbs(rights: Rights) -> String {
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

/// One sentence with the rules that decide.
fn why(explained: &AccessExplained, path: &Path) -> String {
    if explained.disabled {
        return "the user is disabled".to_owned();
    }
    if let Some(barrier) = explained.barrier {
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let is_it = |above: &&Path| inode_of(above).is_ok_and(|inode| inode == barrier.get());
        let directory = path.ancestors().find(is_it).map(|above| above.display().to_string());
        let directory = directory.unwrap_or_else(|| format!("a directory above it, inode {barrier},"));
        return format!("{directory} does not let them through");
    }
    rule(explained)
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

async fn ask(path: &Path, cluster: &ClusterArgs, user: Option<&PrincipalName>) -> Outcome<AccessAnswer> {
    let place = Place::of(path)?;
    let client = place.connect(cluster, Use::Read).await?.client;
    let answer = client.access(place.bytes(), user).await?;
    client.close().await;
    Ok(answer)
}

fn inode_of(path: &Path) -> Outcome<u64> {
    let found = std::fs::symlink_metadata(path);
    Ok(found
        .map_err(|error| Failure::new(format!("{}: {error}", path.display())))?
        .ino())
}

fn set(path: &Path, value: &str) -> Outcome<()> {
    lsetxattr(path, ACCESS_ATTRIBUTE, value.as_bytes(), XattrFlags::empty()).map_err(|error| {
        let why = match error {
            Errno::PERM | Errno::ACCESS => {
                "only its owner, or a user with the permission share, may do that".to_owned()
            }
            Errno::INVAL if value.contains("role:") => {
                "the list names a role that does not exist; see: dfs role list, dfs role add".to_owned()
            }
            error => error.to_string(),
        };
        Failure::new(format!("{}: {why}", path.display()))
    })
}

/// The inode whose list governs this path, as a number or `none`.
fn governor(path: &Path) -> Outcome<String> {
    let answer = block_on(ask(path, &ClusterArgs { cluster: None }, None))?;
    Ok(answer
        .list
        .map_or_else(|| NO_LIST.to_owned(), |(from, _)| from.to_string()))
}

/// Sets the attribute, and passes a directory's new list on to everything below that inherited the
/// old one. Works from the top down, so that files created meanwhile inherit the new list.
fn change(place: &Place, value: &str) -> Outcome<()> {
    let before = governor(&place.path)?;
    set(&place.path, value)?;
    if before == place.inode()?.to_string() && governor(&place.path)? == before {
        // Its own list has changed, and everything that inherits it has the change already.
        return Ok(());
    }
    pass_on(place, &before).map_err(|failure| Failure {
        error: failure
            .error
            .context("the list is changed, but not passed on to all that lies below"),
        ..failure
    })
}

/// Gives everything below that the list of `before` governs the list of its directory.
fn pass_on(place: &Place, before: &str) -> Outcome<()> {
    let mut done = BTreeSet::new();
    for _ in 0..WALKS {
        place.walk(|path, _| {
            let Some(inode) = present_inode(path)?.filter(|inode| !done.contains(inode)) else {
                return Ok(());
            };
            let directory = Place {
                path: path.parent().unwrap_or(path).to_owned(),
                mount: place.mount.clone(),
            };
            let adopted = directory
                .inode()
                .and_then(|from| set(path, &format!("adopt:{from}:{before}")));
            if present_inode(path)? == Some(inode) {
                adopted?;
                done.insert(inode);
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// `None` if somebody has moved or removed it.
fn present_inode(path: &Path) -> Outcome<Option<u64>> {
    match std::fs::symlink_metadata(path) {
        Ok(found) => Ok(Some(found.ino())),
        Err(error) if is_gone(&error) => Ok(None),
        Err(error) => Err(Failure::new(format!("{}: {error}", path.display()))),
    }
}

/// The value of the attribute with which a path gives up its own list.
fn inheritance(place: &Place) -> Outcome<String> {
    let above = match place.path.parent() {
        Some(above) if place.path != place.mount.mount_point => Place::of(above)?.inode()?,
        _ if place.inode()? == InodeId::ROOT => InodeId::ROOT,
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
pub(crate) fn remove_own(place: &Place) -> Outcome<()> {
    set(&place.path, &inheritance(place)?)
}

fn remove(place: &Place) -> Outcome {
    change(place, &inheritance(place)?)?;
    if place.inode()? == InodeId::ROOT && governor(&place.path)? != NO_LIST {
        return Err(Failure::new(
            "the list of the cluster's root can be removed only after: dfs upgrade finalize",
        ));
    }
    Ok(Code::Ok)
}

/// A user needs both the list and the permission bits.
fn warn_of_mode(path: &Path, list: &AccessList) {
    let Ok(found) = std::fs::symlink_metadata(path) else {
        return;
    };
    // With a POSIX ACL, the bits do not tell who may.
    if rustix::fs::lgetxattr(path, "system.posix_acl_access", &mut [0; 0][..]).is_ok() {
        return;
    }
    let search = u32::from(found.is_dir());
    let needs = [
        (Permissions::READ, "read", 4 | search),
        (Permissions::WRITE, "write", 2 | search),
    ];
    let (mode, mut missing, mut defeated) = (found.mode() & 0o7777, 0, Vec::new());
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
        output::complain(&format!(
            "warning: mode {mode:o} defeats the list ({}), except for users whom the bits of owner or group let in; to let the list decide: chmod go+{letters} {}",
            defeated.join("; "),
            path.display()
        ));
    }
}

fn print(view: &View) {
    if view.entries.is_empty() {
        output::line(&format!("{}: no access list; permission bits alone decide", view.path));
        return;
    }
    for entry in &view.entries {
        output::line(entry);
    }
}
