//! Describes everything in a cluster as JSON, and compares a cluster with such a description.

use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{SeekFrom, lgetxattr, llistxattr, seek};
use serde_json::{Map, Value, json};

use super::site::Site;

/// A description names its commands, so this list can grow without a change to the older ones.
const COMMANDS: [&str; 13] = [
    "user list",
    "service list",
    "host list",
    "role list",
    "group list",
    "volume list",
    "quota list mnt/project",
    "acl get mnt/project/plan",
    "trash list mnt",
    "token list",
    "policy floor",
    "audit settings",
    "audit search",
];

const POLICIES: [&str; 4] = ["read_level", "write_level", "conflict", "trash"];

pub(super) fn describe(site: &Site) -> Value {
    let keys = site.path("data/nodes/keys-1").exists().then_some("keys list");
    let files = files(site);
    let commands = COMMANDS.into_iter().chain(keys);
    let commands: Map<_, _> = commands
        .map(|command| (command.to_owned(), answer(site, command)))
        .collect();
    json!({ "files": files, "commands": commands })
}

pub(super) fn compare(site: &Site, expected: &Value) {
    assert_eq!(files(site), expected["files"]);
    for (command, expected) in expected["commands"].as_object().unwrap() {
        let mut found = answer(site, command);
        if command == "audit search" {
            // The trail goes on.
            found
                .as_array_mut()
                .unwrap()
                .truncate(expected.as_array().unwrap().len());
        }
        assert_contains(&found, expected, command);
    }
}

/// Objects may have more fields than they had.
fn assert_contains(found: &Value, expected: &Value, at: &str) {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => {
            for (name, expected) in expected {
                assert!(found.contains_key(name), "{at} lacks {name}");
                assert_contains(&found[name], expected, &format!("{at}.{name}"));
            }
        }
        (Value::Array(found), Value::Array(expected)) if found.len() == expected.len() => {
            for (index, (found, expected)) in found.iter().zip(expected).enumerate() {
                assert_contains(found, expected, &format!("{at}[{index}]"));
            }
        }
        _ => assert_eq!(found, expected, "{at}"),
    }
}

fn answer(site: &Site, command: &str) -> Value {
    let text = site.sh(&format!("dfs {command} -o json"));
    let own = format!("\"{}", site.path("").display());
    serde_json::from_str(&text.replace(&own, "\"")).unwrap()
}

/// Every entry below the two directories that `fill.sh` makes, by its path.
fn files(site: &Site) -> Value {
    let mount = site.path("mnt");
    let (mut found, mut left) = (Map::new(), vec![mount.join("files"), mount.join("project")]);
    while let Some(path) = left.pop() {
        let metadata = fs::symlink_metadata(&path).unwrap();
        let mut entry = json!({
            "inode": metadata.ino(),
            "mode": format!("{:o}", metadata.mode()),
            "owner": format!("{}:{}", metadata.uid(), metadata.gid()),
            "links": metadata.nlink(),
            "length": metadata.len(),
            "device": metadata.rdev(),
            "modified": format!("{}.{:09}", metadata.mtime(), metadata.mtime_nsec()),
            "changed": format!("{}.{:09}", metadata.ctime(), metadata.ctime_nsec()),
        });
        if metadata.is_symlink() {
            entry["target"] = json!(fs::read_link(&path).unwrap());
        } else if metadata.is_file() {
            entry["blake3"] = json!(blake3::hash(&fs::read(&path).unwrap()).to_hex().as_str());
            entry["data"] = json!(data_ranges(&File::open(&path).unwrap()));
            entry["xattrs"] = xattrs(&path);
        } else if metadata.is_dir() {
            left.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            entry["xattrs"] = xattrs(&path);
        }
        let name = path.strip_prefix(&mount).unwrap().as_os_str().as_bytes();
        found.insert(name.escape_ascii().to_string(), entry);
    }
    found.into()
}

fn data_ranges(file: &File) -> Vec<String> {
    let (mut ranges, mut end) = (Vec::new(), 0);
    while let Ok(start) = seek(file, SeekFrom::Data(end)) {
        end = seek(file, SeekFrom::Hole(start)).unwrap();
        ranges.push(format!("{start}..{end}"));
    }
    ranges
}

fn xattrs(path: &Path) -> Value {
    let mut buffer = vec![0; 4096];
    let length = llistxattr(path, &mut buffer[..]).unwrap();
    let listed = String::from_utf8(buffer[..length].to_vec()).unwrap();
    let names = listed.split_terminator('\0').map(str::to_owned);
    let values = names
        .chain(POLICIES.map(|name| format!("user.dfs.{name}")))
        .map(|name| {
            let length = lgetxattr(path, &name, &mut buffer[..]).unwrap();
            (name, json!(buffer[..length].escape_ascii().to_string()))
        });
    Value::Object(values.collect())
}
