//! Users work ahead of the metadata group, and gain nothing by lying about what they hold.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;

use dfs_client::fs::FileSystem;
use dfs_common::wire::hold::HoldRequest;
use dfs_common::wire::meta::{ChangeRequest, HeldChange, MetaRequest, MetaResponse, Premise, Shown};
use dfs_common::wire::namespace::{Caller, NamespaceOp, SetAttributes};
use dfs_common::{Hold, InodeId, SequenceNumber, Timestamp};
use dfs_tests::DevCluster;

use super::hostile::{Hostile, name};
use super::{admin, mode};

#[test]
fn a_user_gains_nothing_by_holds_and_a_program_works_by_path() {
    let cluster = DevCluster::up();
    let (closed, open) = (cluster.mount.join("closed"), cluster.mount.join("open"));
    admin(&cluster, &format!("volume create {} --bytes 1G", open.display()));
    fs::create_dir(&closed).unwrap();
    let files = [closed.join("file"), open.join("file")];
    for file in &files {
        fs::write(file, "of root").unwrap();
        mode(file, 0o644);
    }
    mode(&closed, 0o755);
    mode(&open, 0o1777);
    let credentials = cluster.add_user("mallory", &["--role", "engineer"]);
    let [closed_dir, open_dir, closed_file, open_file] =
        [&closed, &open, &files[0], &files[1]].map(|path| InodeId(fs::metadata(path).unwrap().ino()));

    let it = Hostile::new(&cluster, &credentials);
    let (session, known) = (it.session, InodeId(0));
    let reserved = it.meta(&MetaRequest::Reserve { session, known });
    let Ok(MetaResponse::Reserved(reserved)) = reserved else {
        panic!("{reserved:?}")
    };
    let (epoch, first) = (reserved.reservation.epoch, reserved.reservation.first);
    for directory in [closed_dir, open_dir] {
        let (hold, files) = (Hold { session, epoch }, vec![name("file")]);
        match it.meta(&MetaRequest::Hold(HoldRequest {
            hold,
            directory,
            files,
            others: 9,
        })) {
            Ok(MetaResponse::Held(Some(held))) => assert!(directory == open_dir && held.files.is_empty()),
            other => assert_eq!(other, Ok(MetaResponse::Held(None))),
        }
    }
    let mut sequence = 0;
    let mut is_accepted = |op, inode, premise| {
        sequence += 1;
        let request = ChangeRequest {
            session,
            sequence: SequenceNumber(sequence),
            answered_below: SequenceNumber(sequence),
            caller: Caller { uid: 0, gid: 0 },
            op,
            hold: Some(epoch),
            shown: Some(Shown {
                time: Timestamp::default(),
                inode,
            }),
        };
        let answer = it.meta(&MetaRequest::Changes(vec![HeldChange { request, premise }]));
        matches!(answer, Ok(MetaResponse::Changes(answers)) if answers[0].is_ok())
    };
    let mkdir = |parent, text| NamespaceOp::Mkdir {
        parent,
        name: name(text),
        mode: 0o755.into(),
    };
    assert!(is_accepted(mkdir(open_dir, "own"), Some(first), Premise::Hold));
    assert!(!is_accepted(
        mkdir(closed_dir, "own"),
        Some(InodeId(first.0 + 1)),
        Premise::Hold
    ));
    assert!(!is_accepted(mkdir(open_dir, "twin"), Some(closed_dir), Premise::Hold));
    for (parent, inode) in [(closed_dir, closed_file), (open_dir, open_file)] {
        let set = SetAttributes {
            mode: Some(0o4777),
            ..SetAttributes::default()
        };
        for op in [
            NamespaceOp::SetAttributes {
                inode,
                set,
                commit: None,
            },
            NamespaceOp::Unlink {
                parent,
                name: name("file"),
            },
        ] {
            for premise in [Premise::Hold, Premise::SoleWriter, Premise::Unchanged(Vec::new())] {
                assert!(!is_accepted(op.clone(), None, premise), "{op:?}");
            }
        }
    }
    it.meta(&MetaRequest::CloseSession { session }).unwrap();
    let uid = fs::metadata(open.join("own")).unwrap().uid();
    assert!(uid >= 100_000);
    for file in &files {
        assert_eq!(fs::metadata(file).unwrap().mode() & 0o7777, 0o644);
    }

    it.runtime.block_on(async {
        let dfs = FileSystem::connect(credentials.join("cluster.toml")).await.unwrap();
        dfs.create_dir_all("open/own/a/b").await.unwrap();
        dfs.write("open/own/a/draft", dfs.read("closed/file").await.unwrap())
            .await
            .unwrap();
        dfs.rename("open/own/a/draft", "open/own/a/b/copy").await.unwrap();
        for refused in [dfs.write("closed/file", "x").await, dfs.remove_file("open/file").await] {
            assert_eq!(refused.unwrap_err().kind(), ErrorKind::PermissionDenied);
        }
        dfs.close().await.unwrap();
    });
    let copy = open.join("own/a/b/copy");
    assert_eq!(
        (fs::read(&copy).unwrap(), fs::metadata(&copy).unwrap().uid()),
        (b"of root".to_vec(), uid)
    );
}
