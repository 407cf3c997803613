//! `dfs policy`: reads and sets policies as extended attributes through the mount, with the
//! caller's permissions.

use std::path::Path;

use dfs_common::policy::ATTRIBUTE_PREFIX;
use dfs_common::{Level, Policy, PolicyChange, Profile};
use rustix::fs::{XattrFlags, lgetxattr, lsetxattr};
use rustix::io::Errno;
use serde::Serialize;

use crate::args::PolicyVerb;
use crate::cluster::status;
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::Place;
use crate::output;
use crate::system::runtime::block_on;

/// Longer than any value.
const MAX_VALUE_BYTES: usize = 64;

#[derive(Debug, Serialize)]
struct PolicyView {
    path: String,
    read: Level,
    write: Level,
    profile: Option<&'static str>,
    conflict: String,
    trash: String,
}

#[derive(Debug, Serialize)]
struct FloorView {
    write: Level,
}

pub(crate) fn run(verb: &PolicyVerb) -> Outcome {
    match verb {
        PolicyVerb::Get { path, output } => {
            let view = view(&Place::of(path)?.path)?;
            output::print(*output, &view, || print(&view))
        }
        PolicyVerb::Set {
            path,
            read,
            write,
            profile,
            conflict,
            trash,
            recursive,
        } => {
            let place = Place::of(path)?;
            let change = PolicyChange {
                read: *read,
                write: *write,
                conflict: *conflict,
                trash: *trash,
            };
            let attributes = attributes(change, *profile);
            set(&place.path, &attributes)?;
            if *recursive {
                place.walk(|path, _| set(path, &attributes))?;
            }
            // Who may write to a file need not be allowed to read its policy.
            if let Ok(view) = view(&place.path) {
                print(&view);
            }
            Ok(Code::Ok)
        }
        PolicyVerb::Floor { write, show } => block_on(async {
            let client = status::connect(&show.cluster).await?;
            if let Some(level) = *write {
                client.set_write_floor(level).await?;
            }
            let floor = client.status().await?.routing.write_floor.unwrap_or(Level::One);
            client.close().await;
            let view = FloorView { write: floor };
            output::print(show.output, &view, || {
                output::line(&format!("writes are acknowledged at {floor} at least"));
            })
        }),
    }
}

fn view(path: &Path) -> Outcome<PolicyView> {
    let policy = Policy {
        read: get(path, "read_level")?,
        write: get(path, "write_level")?,
        conflict: get(path, "conflict")?,
        trash: get(path, "trash")?,
    };
    let view = PolicyView {
        path: path.display().to_string(),
        read: policy.read,
        write: policy.write,
        profile: policy.profile().map(Profile::name),
        conflict: policy.conflict.to_string(),
        trash: policy.trash.to_string(),
    };
    Ok(view)
}

fn attributes(change: PolicyChange, profile: Option<Profile>) -> Vec<(&'static str, String)> {
    [
        ("read_level", change.read.map(|level| level.to_string())),
        ("write_level", change.write.map(|level| level.to_string())),
        ("profile", profile.map(|profile| profile.name().to_owned())),
        ("conflict", change.conflict.map(|conflict| conflict.to_string())),
        ("trash", change.trash.map(|time| time.to_string())),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some((name, value?)))
    .collect()
}

fn print(view: &PolicyView) {
    let profile = view.profile.map_or(String::new(), |name| format!(" ({name})"));
    output::line(&format!(
        "{}: read {}, write {}{profile}; conflicts: {}; trash: {}",
        view.path, view.read, view.write, view.conflict, view.trash
    ));
}

fn failed(path: &Path, error: Errno) -> Failure {
    let why = match error {
        // Linux allows extended attributes of users only on files and directories.
        Errno::PERM => {
            "only regular files and directories have a policy, and only who may write to them changes it".to_owned()
        }
        error => error.to_string(),
    };
    Failure::new(format!("{}: {why}", path.display()))
}

fn get<T: std::str::FromStr<Err = dfs_common::Error>>(path: &Path, name: &str) -> Outcome<T> {
    let mut value = [0; MAX_VALUE_BYTES];
    let length = lgetxattr(path, format!("{ATTRIBUTE_PREFIX}{name}"), &mut value[..]).map_err(|e| failed(path, e))?;
    let text = String::from_utf8_lossy(&value[..length]);
    text.parse()
        .map_err(|error: dfs_common::Error| Failure::new(format!("{}: {}", path.display(), error.detail)))
}

fn set(path: &Path, attributes: &[(&str, String)]) -> Outcome<()> {
    for (name, value) in attributes {
        lsetxattr(
            path,
            format!("{ATTRIBUTE_PREFIX}{name}"),
            value.as_bytes(),
            XattrFlags::empty(),
        )
        .map_err(|error| failed(path, error))?;
    }
    Ok(())
}
