//! Whoever is disabled or revoked is refused within a second.

use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::{Duration, Instant};

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ErrorCode, InodeId, NodeName, Role, SessionId, UserId};
use dfs_crypto::CertificateAuthority;
use dfs_tests::{DevCluster, dfs};

use super::hostile::{Hostile, data_of, is_refusal};
use super::{admin, mode, refused, soon};

#[test]
fn a_disabled_user_is_refused_everywhere_within_a_second() {
    let cluster = DevCluster::up();
    let shared = cluster.mount.join("shared");
    fs::write(&shared, "x").unwrap();
    let inode = InodeId(fs::metadata(&shared).unwrap().ino());
    let credentials = cluster.add_user("alice", &[]);
    let mut longest = Duration::ZERO;
    for _ in 0..5 {
        let it = Hostile::new(&cluster, &credentials);
        let epoch = it.epoch();
        let read = || -> Result<_, ErrorCode> {
            let capability = it.meta(&MetaRequest::Capability {
                session: it.session,
                inode,
            });
            let Ok(MetaResponse::Capability(capability)) = capability else {
                panic!("{capability:?}")
            };
            it.storage(&StorageRequest::Present(vec![capability]), &[])?;
            it.read_blocks(epoch, capability.data, it.session).map(|()| capability)
        };
        // Enabling the user ends all capabilities once more, a moment later.
        let capability = read().or_else(|_| read()).expect("a capability counts");
        let begun = Instant::now();
        let _ = cluster.admin(&["user", "disable", "alice"]).expect_ok("user disable");
        let after = it.read_blocks(epoch, capability.data, it.session).unwrap_err();
        longest = longest.max(begun.elapsed());
        assert!(is_refusal(after) || after == ErrorCode::SessionExpired, "{after:?}");
        let again = it
            .meta(
                &Update::OpenSession {
                    label: String::new(),
                    token: None,
                }
                .once(),
            )
            .unwrap_err();
        assert_eq!(again, ErrorCode::Unauthorized);
        let _ = cluster.admin(&["user", "enable", "alice"]).expect_ok("user enable");
    }
    println!("the longest revocation took {} ms", longest.as_millis());
    assert!(longest < Duration::from_secs(1), "{longest:?}");
}

#[test]
fn tokens_sessions_and_certificates_are_revoked_within_a_second() {
    let mut cluster = DevCluster::up();
    let shared = cluster.mount.join("shared");
    fs::write(&shared, "x").unwrap();
    let (inode, data) = (
        InodeId(fs::metadata(&shared).unwrap().ino()),
        data_of(&cluster, &shared),
    );
    let credentials = cluster.add_user("alice", &["--role", "admin"]);
    let mount = cluster.mount_as(&credentials);
    let authority = CertificateAuthority::load(&cluster.data.join("ca")).unwrap();
    let longest = |prepare: &dyn Fn(u64) -> (Hostile, [String; 3])| {
        let took = (2..22).map(|round| {
            let (it, command) = prepare(round);
            if UserId::of(it.name).is_some() {
                it.get_capability(inode);
            }
            let epoch = it.epoch();
            it.read_blocks(epoch, data, it.session).expect("it may read");
            let begun = Instant::now();
            let _ = cluster
                .admin(&command.each_ref().map(String::as_str))
                .expect_ok(&command[0]);
            // A host could name the session of another mount.
            let session = if command[0] == "cert" { SessionId(1) } else { it.session };
            it.read_blocks(epoch, data, session).unwrap_err();
            begun.elapsed()
        });
        took.max().unwrap()
    };
    let token = longest(&|_| {
        let issue = [
            "token",
            "issue",
            mount.to_str().unwrap(),
            "--permissions",
            "read",
            "--for",
            "1h",
        ];
        let token = dfs(issue).expect_ok("token issue").stdout.trim().to_owned();
        let id = dfs_crypto::token::inspect(&token).unwrap().jti;
        let (mut it, label) = (Hostile::new(&cluster, &credentials), String::new());
        match it.meta(
            &Update::OpenSession {
                label,
                token: Some(token),
            }
            .once(),
        ) {
            Ok(MetaResponse::SessionOpened { session, .. }) => it.session = session,
            other => panic!("{other:?}"),
        }
        (it, ["token".into(), "revoke".into(), id])
    });
    let session = longest(&|_| {
        let it = Hostile::new(&cluster, &credentials);
        let id = it.session.to_string();
        (it, ["session".into(), "evict".into(), id])
    });
    let certificate = longest(&|round| {
        let name = NodeName::new(Role::Client, round);
        let it = Hostile::with(&cluster, &authority.issue(name).unwrap());
        (it, ["cert".into(), "revoke".into(), name.to_string()])
    });
    println!("the longest of 20: token {token:.0?}, session {session:.0?}, certificate {certificate:.0?}");
    assert!(token.max(session).max(certificate) < Duration::from_secs(1));
}

#[test]
fn a_disabled_users_mount_fails_at_once_and_comes_back() {
    let mut cluster = DevCluster::up();
    fs::write(cluster.mount.join("f"), "x").unwrap();
    let credentials = cluster.add_user("alice", &[]);
    let mount = cluster.mount_as(&credentials);
    assert_eq!(fs::read_to_string(mount.join("f")).unwrap(), "x");
    let _ = cluster.admin(&["user", "disable", "alice"]).expect_ok("user disable");
    let begun = Instant::now();
    let until = begun + Duration::from_secs(2);
    while fs::read(mount.join("f")).is_ok() {
        assert!(Instant::now() < until, "it still reads");
    }
    assert!(refused(
        fs::read_dir(&mount)
            .map(drop)
            .and(fs::metadata(mount.join("g")).map(drop))
    ));
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    let _ = cluster.admin(&["user", "enable", "alice"]).expect_ok("user enable");
    let until = Instant::now() + Duration::from_secs(10);
    while fs::read(mount.join("f")).is_err() {
        assert!(Instant::now() < until, "it does not come back");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_stricter_mode_ends_reads_from_the_pages_that_the_kernel_has() {
    let mut cluster = DevCluster::up();
    let shared = cluster.mount.join("shared");
    fs::write(&shared, vec![7; 1 << 20]).unwrap();
    let credentials = cluster.add_user("alice", &[]);
    let mount = cluster.mount_as(&credentials);
    // By then no report of the write is left that would make the mount drop the pages anyway.
    std::thread::sleep(Duration::from_secs(4));
    let file = fs::File::open(mount.join("shared")).unwrap();
    let read = || file.read_exact_at(&mut [0; 4_096], 0);
    read().unwrap();
    mode(&shared, 0o600);
    soon("a refusal", || refused(read()));
    mode(&shared, 0o644);
    soon("the content", || read().is_ok());
}

#[test]
fn a_refusal_in_a_snapshot_is_recorded_with_a_path() {
    let mut cluster = DevCluster::up();
    let volume = cluster.mount.join("v");
    admin(&cluster, &format!("volume create {} --bytes 1G", volume.display()));
    mode(&volume, 0o755);
    fs::create_dir(volume.join("closed")).unwrap();
    mode(&volume.join("closed"), 0o700);
    admin(&cluster, &format!("snapshot create {} --name s", volume.display()));
    let credentials = cluster.add_user("alice", &[]);
    let mount = cluster.mount_as(&credentials);
    assert!(refused(fs::metadata(mount.join("v/.snapshots/s/closed/name"))));
    soon("the record", || {
        let trail = admin(&cluster, "audit search --denied");
        let has_path = |line: &str| line.contains("/v/closed") && line.contains(" (in a snapshot)");
        trail.lines().any(has_path)
    });
}
