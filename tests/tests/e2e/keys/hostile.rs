//! Members with valid certificates ask key servers for what is not theirs.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::thread;
use std::time::{Duration, Instant};

use dfs_common::wire::keys::{KeyClaim, KeyRequest, KeyServerRequest, KeyUpdate, Master};
use dfs_common::wire::meta::MetaRequest;
use dfs_common::{ErrorCode, InodeId, VolumeId};
use dfs_crypto::{MasterKey, Recipient};
use dfs_tests::DevCluster;

use super::member::Member;
use super::{WAIT, audit, rotate, text};

fn verbs_of_others() -> Vec<KeyRequest> {
    let (key, to) = (
        MasterKey::generate().unwrap(),
        Recipient::generate().unwrap().public_key(),
    );
    let (id, custodians) = (key.id(9), None);
    let (master, key) = (Master { id, custodians }, key.seal_to(to).unwrap());
    let (kind, body) = (0, Vec::new());
    vec![
        KeyRequest::Status,
        KeyUpdate::Rotate(VolumeId::DEFAULT).once(),
        KeyUpdate::Shred(InodeId(2)).once(),
        KeyUpdate::ShredVolume(VolumeId::DEFAULT).once(),
        KeyUpdate::SetCustodians(to).once(),
        KeyRequest::Store { master, key },
        KeyRequest::Backup {
            id: dfs_common::wire::meta::UpdateId::fresh(),
            lock: dfs_common::wire::backup::BackupLock {
                to,
                salt: None,
                root: None,
            },
            offset: 0,
        },
        KeyRequest::Lend { id, to },
        KeyRequest::Consensus { kind, body },
    ]
}

#[test]
fn nobody_gets_keys_that_are_not_theirs() {
    let mut cluster = DevCluster::up();
    let [own, foreign] = [("own", 0o777), ("foreign", 0o700)].map(|(name, mode)| {
        let path = cluster.mount.join(name);
        let _ = cluster
            .admin(&["volume", "create", text(&path)])
            .expect_ok("volume create");
        fs::write(path.join("file"), name).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        Member::host(&cluster).attributes(&path.join("file"))
    });
    let home = cluster.add_user("mallory", &[]);
    let (mallory, host) = (Member::new(&cluster, &home.join("credentials")), Member::host(&cluster));
    let of_server = |name: &str| Member::new(&cluster, &cluster.data.join(format!("nodes/{name}/credentials")));
    let servers = [of_server("meta-1"), of_server("storage-1")];
    let claim = |session, volume, inode| KeyClaim { session, volume, inode };

    host.in_session(|hosts| {
        mallory.in_session(|session| {
            assert!(mallory.fetch(claim(session, own.volume, own.inode)).is_ok());
            for (claim, code) in [
                (claim(session, foreign.volume, foreign.inode), ErrorCode::AccessDenied),
                (claim(session, foreign.volume, own.inode), ErrorCode::KeyMisbound),
                (claim(hosts, foreign.volume, foreign.inode), ErrorCode::Unauthorized),
                (claim(session, VolumeId(77), own.inode), ErrorCode::NotFound),
            ] {
                assert_eq!(mallory.fetch(claim).unwrap_err().code, code, "{claim:?}");
            }
        });
        for server in &servers {
            let refused = server.fetch(claim(hosts, own.volume, own.inode)).unwrap_err();
            assert_eq!(refused.code, ErrorCode::Unauthorized);
        }
    });
    for member in servers.iter().chain([&mallory, &host]) {
        for request in verbs_of_others() {
            assert_eq!(member.keys(&request).unwrap_err().code, ErrorCode::Unauthorized);
        }
        let refused = member.meta(&MetaRequest::Keys(KeyServerRequest::KeyOf(foreign.inode)));
        assert_eq!(refused.unwrap_err().code, ErrorCode::Unauthorized);
    }
    let start = Instant::now();
    let is_refusal = |line: &&str| line.contains("use-keys") && line.contains("mallory");
    while audit(&cluster).lines().filter(is_refusal).count() < 7 {
        assert!(start.elapsed() < WAIT, "{}", audit(&cluster));
        thread::sleep(Duration::from_millis(200));
    }

    // The mount of a user is not waited for, and follows a rotation when it needs to.
    let mount = cluster.mount_as(&home);
    fs::write(mount.join("own/before"), "1").unwrap();
    rotate(&cluster, "/own");
    fs::write(mount.join("own/after"), "2").unwrap();
    for mount in [&mount, &cluster.mount] {
        let read = |name: &str| fs::read_to_string(mount.join("own").join(name)).unwrap();
        assert_eq!([read("file"), read("before"), read("after")], ["own", "1", "2"]);
    }
}
