//! Reads a tree with the calls of a mount, and so without any code of the copier.

use std::collections::BTreeMap;

use dfs_backup::Cluster;
use dfs_client::{Client, OpenMode, Seek};
use dfs_common::wire::namespace::{Attributes, FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::{FileHandleId, InodeId, Snapshot, Timestamp, ValidName, VolumeId, VolumeLimits};

const BLOCK: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// Kind, mode, owner, policy and extended attributes.
    pub attributes: String,
    pub mtime: Timestamp,
    /// The length and a hash of each block that is not all zeros, or the target of a symlink.
    pub content: String,
    pub access: Option<String>,
    pub volume: Option<String>,
    /// The first path of the same inode.
    pub first_name: String,
}

#[derive(Clone, Debug)]
pub struct Entry {
    pub description: Description,
    pub inode: InodeId,
    pub is_directory: bool,
    pub volume: VolumeId,
    /// The inode whose access list it has.
    pub guard: Option<InodeId>,
    /// Whether the chains have a block of zeros of it.
    pub stores_zeros: bool,
}

/// By paths such as `/a/b`. The top has the empty one.
pub type Tree = BTreeMap<String, Entry>;

/// Each path below a directory, with its parent, its name and its attributes.
pub async fn list(cluster: &Cluster, top: InodeId) -> Vec<(String, InodeId, ValidName, Attributes)> {
    let (mut all, mut left) = (Vec::new(), vec![(String::new(), top)]);
    while let Some((above, inode)) = left.pop() {
        let read = [NamespaceRead::ReadDirectory {
            inode,
            cookie: 0,
            limit: 200,
        }];
        let answer = cluster.client.read_uncached(&read).await.unwrap().remove(0);
        let Ok(NamespaceAnswer::Directory { entries, end: true }) = answer else {
            panic!("{answer:?}");
        };
        for entry in entries {
            let path = format!("{above}/{}", entry.name.as_bytes().escape_ascii());
            left.extend((entry.attributes.kind == FileKind::Directory).then(|| (path.clone(), entry.attributes.inode)));
            all.push((path, inode, entry.name, entry.attributes));
        }
    }
    all.sort_by(|one, other| one.0.cmp(&other.0));
    all
}

async fn bytes_outside_holes(client: &Client, handle: FileHandleId) -> u64 {
    let (mut end, mut bytes) = (0, 0);
    while let Some(start) = client.seek(handle, end, Seek::Data).await.unwrap() {
        end = client.seek(handle, start, Seek::Hole).await.unwrap().unwrap();
        bytes += end - start;
    }
    bytes
}

async fn content(cluster: &Cluster, file: &Attributes) -> (String, bool) {
    let (client, mode) = (
        &cluster.client,
        OpenMode {
            read: true,
            ..OpenMode::default()
        },
    );
    let (handle, mut blocks) = (client.open(file.inode, mode).await.unwrap().1, BTreeMap::new());
    for start in (0..file.length_bytes).step_by(1 << 20) {
        let bytes = client.read(handle, start, 1 << 20).await.unwrap();
        for (at, block) in bytes
            .chunks(BLOCK)
            .enumerate()
            .filter(|(_, it)| **it != [0; BLOCK][..it.len()])
        {
            blocks.insert(
                start as usize / BLOCK + at,
                blake3::hash(block).to_hex()[..6].to_owned(),
            );
        }
    }
    // The allocated size is quick to get, but counts a block twice that a clone has overwritten.
    let needed = ((blocks.len() + 1) * BLOCK) as u64;
    let stores_zeros = file.length_bytes > 2 * BLOCK as u64
        && client.allocated_bytes(file).await.unwrap() > needed
        && bytes_outside_holes(client, handle).await > needed;
    client.release(handle).unwrap();
    (format!("{} bytes {blocks:?}", file.length_bytes), stores_zeros)
}

async fn volumes(cluster: &Cluster) -> BTreeMap<InodeId, String> {
    let (schedules, mut all) = (cluster.admin.protection().await.unwrap().schedules, BTreeMap::new());
    for it in cluster.admin.volumes().await.unwrap() {
        let quotas = cluster.admin.quotas(it.id).await.unwrap().into_iter();
        let quotas = quotas.map(|(account, quota)| (account, quota.limits));
        let quotas: Vec<_> = quotas
            .filter(|(_, limits)| *limits != VolumeLimits::default())
            .collect();
        let schedule = schedules.get(&it.id).map(|it| it.retention.to_string());
        all.insert(
            it.root,
            format!("{:?} {quotas:?} {schedule:?} {}", it.limits, it.records_opens),
        );
    }
    all
}

pub async fn read(cluster: &Cluster, top: InodeId) -> Tree {
    let (client, mut volumes, mut first_names) = (&cluster.client, volumes(cluster).await, BTreeMap::new());
    let mut all = vec![(String::new(), cluster.attributes(top).await.unwrap())];
    all.extend(list(cluster, top).await.into_iter().map(|(path, _, _, it)| (path, it)));
    let reads: Vec<_> = all
        .iter()
        .map(|(_, it)| NamespaceRead::Access {
            inode: it.inode,
            user: None,
        })
        .collect();
    let mut tree = Tree::new();
    for ((path, it), access) in all.into_iter().zip(client.read_uncached(&reads).await.unwrap()) {
        let Ok(NamespaceAnswer::Access(access)) = access else {
            panic!("{access:?}");
        };
        let mut xattrs = BTreeMap::new();
        if it.has_xattrs {
            for name in client.list_xattr(it.inode).await.unwrap() {
                xattrs.insert(
                    name.escape_ascii().to_string(),
                    client.get_xattr(it.inode, &name).await.unwrap(),
                );
            }
        }
        let (content, stores_zeros) = match it.kind {
            FileKind::Regular => content(cluster, &it).await,
            FileKind::Symlink => (format!("{:?}", client.readlink(it.inode).await.unwrap()), false),
            _ => (String::new(), false),
        };
        let policy = matches!(it.kind, FileKind::Regular | FileKind::Directory).then_some(it.policy);
        let entry = Entry {
            inode: it.inode,
            is_directory: it.kind == FileKind::Directory,
            volume: it.volume,
            guard: access.list.as_ref().map(|(guard, _)| *guard),
            stores_zeros,
            description: Description {
                attributes: format!(
                    "{:?} {:o} {}:{} {policy:?} {xattrs:?}",
                    it.kind, it.mode, it.uid, it.gid
                ),
                mtime: it.mtime,
                content,
                access: access.list.map(|(_, list)| list.to_string()),
                volume: volumes.remove(&it.inode),
                first_name: first_names.entry(it.inode).or_insert_with(|| path.clone()).clone(),
            },
        };
        tree.insert(path, entry);
    }
    tree
}

/// Access lists above a volume apply to its snapshots as they are today.
pub async fn with_present_outer_lists(cluster: &Cluster, snapshot: &Snapshot, before: &Tree) -> Tree {
    let is_outer = |guard| snapshot.volume != VolumeId::DEFAULT && before.values().all(|it| it.inode != guard);
    let mut tree = before.clone();
    for entry in tree.values_mut().filter(|it| it.guard.is_some_and(is_outer)) {
        let list = cluster
            .client
            .get_xattr(snapshot.inode(entry.inode), b"user.dfs.access");
        entry.description.access = Some(String::from_utf8(list.await.unwrap()).unwrap());
    }
    tree
}

/// `what` is the copy. An entry without an access list may have got the list `outside` the target.
pub fn compare(what: &str, (wanted, outside): (&Tree, Option<&String>), found: &Tree) -> Result<(), String> {
    for path in wanted.keys().chain(found.keys()) {
        let [wanted, found] = [wanted, found].map(|tree| tree.get(path));
        let mut copy = found.map(|it| it.description.clone());
        if let Some(copy) = copy
            .as_mut()
            .filter(|_| wanted.is_some_and(|it| it.description.access.is_none()))
        {
            copy.access.take_if(|list| Some(&*list) == outside);
        }
        if wanted.map(|it| &it.description) != copy.as_ref() {
            return Err(format!(
                "{what} differs at {path:?}\nwanted {wanted:?}\nfound  {found:?}"
            ));
        }
        if found.is_some_and(|it| it.stores_zeros) && wanted.is_some_and(|it| !it.stores_zeros) {
            return Err(format!("{what} lacks holes in {path:?}"));
        }
    }
    Ok(())
}
