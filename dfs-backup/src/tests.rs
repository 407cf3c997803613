//! The decoders of a repository, and its addresses. End-to-end tests make and restore backups.

use dfs_common::{InodeId, Timestamp};
use dfs_crypto::RecordSealer;
use dfs_fuzz::{decoder, no_checksums};

use crate::Location;
use crate::format::{BLOB_MAX_BYTES, BlobRef, Body, Entry, Manifest, Node, PackId, Page, Piece, Pieces, Totals};
use crate::pack::{self, Table};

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
