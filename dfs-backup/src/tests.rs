//! The decoders of a repository, its addresses, and the reading of shared blobs.

use std::sync::Arc;

use dfs_common::{InodeId, Timestamp};
use dfs_crypto::RecordSealer;
use dfs_fuzz::{decoder, no_checksums};

use crate::copy::Original;
use crate::format::{BLOB_MAX_BYTES, BlobRef, Body, Entry, Manifest, Node, PackId, Page, Piece, Pieces, Totals};
use crate::pack::{self, Table};
use crate::packer::Packer;
use crate::source::StoredNode;
use crate::{Location, Repository};

const BLOB: BlobRef = BlobRef {
    pack: PackId([7; 16]),
    number: 1,
};
/// A length in a damaged value may claim the whole limit.
const MEMORY_BYTES: u64 = 2 * BLOB_MAX_BYTES as u64;

fn node(body: Body) -> Node {
    Node {
        inode: InodeId(9),
        change: 3,
        mode: 0o640,
        nlink: 1,
        uid: 1_000,
        gid: 100,
        atime: Timestamp::from_nanos(5),
        mtime: Timestamp::from_nanos(6),
        policy: dfs_common::Policy::default(),
        access: Some((InodeId(2), "everyone=read".parse().unwrap())),
        xattrs: [(b"user.a".to_vec(), b"b".to_vec())].into(),
        body,
    }
}

#[test]
fn damaged_packs_are_refused() {
    let sealer = RecordSealer::for_backups(&[3; 32]).unwrap();
    let seal = |number| {
        pack::seal_blob(
            &sealer,
            BlobRef { number, ..BLOB },
            &pack::compress(&[number as u8; 99]).unwrap(),
        )
        .unwrap()
    };
    let sample = pack::assemble(&sealer, BLOB.pack, vec![seal(0), seal(1)])
        .unwrap()
        .concat();
    let read = |bytes: &[u8]| {
        let sealed = Table::read(&sealer, BLOB.pack, bytes)
            .ok()?
            .slice(&bytes.to_vec().into(), BLOB.number)?;
        pack::open_blob(&sealer, BLOB, &sealed).ok()
    };
    assert_eq!(read(&sample), Some(vec![1; 99]));
    assert!(
        pack::open_blob(&sealer, BLOB, &seal(0)).is_err(),
        "a blob is bound to its place"
    );
    decoder(&[sample], 1 << 20, no_checksums, |bytes| {
        assert!(read(bytes).is_none_or(|plain| plain == [1; 99]));
    });
}

#[test]
fn damaged_manifests_and_pages_cause_no_panic() {
    let pages = vec![Page {
        first_cookie: 3,
        blob: BLOB,
        totals: Totals { entries: 2, bytes: 5 },
    }];
    let manifest = Manifest {
        id: "id".to_owned(),
        time: Timestamp::from_nanos(1),
        cluster: dfs_common::ClusterId([1; 16]),
        path: "/".to_owned(),
        snapshots: Vec::new(),
        root: node(Body::Directory {
            pages,
            volume: Some(Box::default()),
        }),
        principals: BLOB,
        earlier_principals: Vec::new(),
        audit_header: None,
        audit: Vec::new(),
        skipped: 0,
        added_bytes: 5,
    };
    let pieces = Pieces::Inline(vec![Piece {
        index: 0,
        blob: BLOB,
        offset: 0,
        length: 5,
    }]);
    let page = vec![Entry {
        cookie: 3,
        name: dfs_common::ValidName::new("..a").unwrap(),
        node: node(Body::File {
            length: 5,
            stamp: [2; 16],
            pieces,
        }),
    }];
    let samples = [pack::encode(&manifest).unwrap(), pack::encode(&page).unwrap()];
    assert_eq!(pack::decode::<Manifest>(&"", &samples[0]).unwrap(), manifest);
    decoder(&samples, MEMORY_BYTES, no_checksums, |bytes| {
        for entry in pack::decode::<Vec<Entry>>(&"", bytes).unwrap_or_default() {
            let name = entry.name.as_bytes();
            assert!(
                !name.contains(&b'/') && !matches!(name, b"" | b"." | b".."),
                "a restore would leave its target"
            );
        }
        pack::decode::<Manifest>(&"", bytes).map(|manifest| manifest.root.totals())
    });
}

/// Its four files alternate between two blobs, as after an incremental backup.
async fn directory_of_two_blobs(packer: &Packer) -> Node {
    let (parts, mut entries) = ([(InodeId(9), 0, 0, 1), (InodeId(9), 0, 1, 1)], Vec::new());
    let first = packer.add_data(b"ac", &parts).await.unwrap();
    let second = packer.add_data(b"bd", &parts).await.unwrap();
    for (cookie, piece) in (3..).zip([first[0], second[0], first[1], second[1]]) {
        entries.push(Entry {
            cookie,
            name: dfs_common::ValidName::new(cookie.to_string()).unwrap(),
            node: node(Body::File {
                length: 1,
                stamp: [0; 16],
                pieces: Pieces::Inline(vec![piece]),
            }),
        });
    }
    let pages = vec![Page {
        first_cookie: 3,
        blob: packer.add_value(&entries).await.unwrap(),
        totals: Totals::default(),
    }];
    node(Body::Directory { pages, volume: None })
}

#[tokio::test]
async fn a_shared_blob_is_read_once_while_many_directories_are_restored() {
    let repository = Repository::in_store(Arc::new(object_store::memory::InMemory::new()), b"key").unwrap();
    let read = async |file: &Arc<dyn Original>| file.content().await.unwrap().read(0).await.unwrap().remove(0).bytes;
    let (packer, mut pages) = (Packer::new(Arc::clone(&repository), [0; 6]), Vec::new());
    for _ in 0..40 {
        let directory = StoredNode::new(&repository, directory_of_two_blobs(&packer).await, None);
        let packs = packer.finish().await.unwrap();
        let page = directory.list().await.unwrap().next().await.unwrap().unwrap();
        assert_eq!(read(&page[0].1).await, "a");
        let keys: Vec<u64> = page.iter().map(|(_, file)| file.sample_key()).collect();
        assert!(keys[0] == keys[1] && keys[1] != keys[2], "a check samples whole blobs");
        pages.push(page);
        for (pack, _) in packs {
            repository.store.remove(&pack.to_string()).await.unwrap();
        }
    }
    for page in pages {
        assert_eq!(read(&page[1].1).await, "c");
    }
}

#[test]
fn addresses_are_read_as_people_type_them() {
    for (typed, meant) in [
        ("s3://bucket/a/b/", "s3://bucket/a/b"),
        ("S3://bucket", "s3://bucket"),
        ("s3:https://host:9000/bucket//a", "https://host:9000/bucket/a"),
        ("file:///srv/./backup/", "/srv/backup"),
    ] {
        assert_eq!(typed.parse::<Location>().unwrap().to_string(), meant);
    }
    for wrong in ["", "ftp://host/a", "https://host", "https://key:secret@host/bucket"] {
        assert!(wrong.parse::<Location>().is_err(), "{wrong}");
    }
}
