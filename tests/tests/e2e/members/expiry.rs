//! Certificates that expire, are renewed, or are revoked.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use dfs_common::{CertificateIssue, NodeName, Role};
use dfs_crypto::term::{Renewal, Term};
use dfs_crypto::{CertificateAuthority, Credentials};
use dfs_net::wall_clock;
use dfs_tests::{DevCluster, dfs, shell};

use super::{audited, eventually, refused, text};

#[test]
fn certificates_that_expire_in_30_seconds_are_renewed_under_load() {
    let cluster = DevCluster::up();
    let _ = cluster.down().expect_ok("dev down");
    let _ = dfs(["credentials", "renew", text(&cluster.data), "--for", "30s"]).expect_ok("credentials renew");
    let began = Instant::now();
    let _ = cluster.start_all().expect_ok("dev up");
    let mut files = 0;
    while began.elapsed() < Duration::from_secs(34) {
        let path = cluster.mount.join(files.to_string());
        fs::write(&path, vec![7; 100_000]).unwrap();
        fs::File::open(&path).unwrap().sync_all().unwrap();
        files += 1;
        // An administrator's certificate is renewed by the commands that use it.
        if files % 50 == 0 {
            let _ = cluster.admin(&["session", "list"]).expect_ok("session list");
        }
        thread::sleep(Duration::from_millis(10));
    }
    let data = cluster.data.display();
    let all = shell(&format!(
        "ls -d {data}/credentials {data}/admin {data}/nodes/*/credentials"
    ));
    assert_eq!(all.lines().count(), 11);
    for directory in all.lines() {
        let term = Credentials::load(directory.as_ref()).unwrap().identity().term;
        assert_eq!(term.length(), Term::USUAL, "{directory}");
    }
    assert_eq!(shell(&format!("cat {data}/log/*.log | grep 'has expired' || true")), "");
    audited(&cluster, &["storage-2", "renew-certificate"]);
    cluster.verify_replicas();
}

#[test]
fn an_expired_certificate_ends_its_mount_and_both_sides_say_so() {
    let mut cluster = DevCluster::up();
    fs::write(cluster.mount.join("file"), "content").unwrap();
    let home = cluster.local().join("host");
    let authority = CertificateAuthority::load(&cluster.data.join("ca")).unwrap();
    let issue = |length: u64, renewal| {
        let term = Term::new(wall_clock(), Duration::from_secs(length), renewal);
        let credentials = authority.issue_for(NodeName::new(Role::Client, 7), CertificateIssue(0), term);
        credentials.unwrap().save(&home.join("credentials")).unwrap();
    };
    issue(6, Renewal::ByLogin);
    let config = home.join("cluster.toml");
    fs::copy(cluster.config(), &config).unwrap();
    let mount = cluster.mount_as(&home);
    assert_eq!(fs::read_to_string(mount.join("file")).unwrap(), "content");
    refused(&dfs(["cert", "renew", "--cluster", text(&config)]), "dfs login");
    eventually("the end of the log-in", || fs::read(mount.join("file")).is_err());
    let logs = format!("cat {}/log/meta-*.log", cluster.data.display());
    assert!(shell(&logs).contains("the log-in of client-7 has expired"));
    // The mount takes over a new certificate from its directory.
    issue(600, Renewal::ByLogin);
    eventually("the mount to go on", || fs::read(mount.join("file")).is_ok());

    let _ = dfs(["umount", text(&mount)]).expect_ok("umount");
    issue(0, Renewal::Automatic);
    let why = "the certificate of client-7 has expired";
    refused(&dfs(["mount", "--cluster", text(&config), text(&mount)]), why);
    refused(&dfs(["cert", "renew", "--cluster", text(&config)]), why);
    assert!(
        dfs(["cert", "status", "--cluster", text(&config)])
            .stdout
            .contains("expired")
    );
}

#[test]
fn a_revoked_host_gets_errors_and_the_keys_that_it_had_are_destroyed() {
    let mut cluster = DevCluster::up();
    fs::write(cluster.mount.join("file"), "content").unwrap();
    let home = cluster.local().join("host");
    let token = |cluster: &DevCluster| {
        cluster
            .admin(&["client", "token", "2"])
            .expect_ok("client token")
            .stdout
    };
    let _ = dfs(["join", &token(&cluster), text(&home)]).expect_ok("join");
    let mount = cluster.mount_as(&home);
    let earlier = token(&cluster);
    let mut open = fs::File::create(mount.join("dirty")).unwrap();
    open.sync_all().unwrap();

    let said = cluster
        .admin(&["cert", "revoke", "client-2"])
        .expect_ok("cert revoke")
        .stdout;
    assert!(said.contains("The keys of volume 0 rotate"), "{said}");
    assert!(
        std::io::Write::write_all(&mut open, b"late")
            .and_then(|()| open.sync_all())
            .is_err()
    );
    drop(open);
    audited(&cluster, &["admin-1", "revoke-certificates", "client-2"]);
    audited(&cluster, &["destroy-keys"]);
    assert_eq!(fs::read_to_string(cluster.mount.join("file")).unwrap(), "content");
    assert_eq!(fs::metadata(cluster.mount.join("dirty")).unwrap().len(), 0);

    cluster.kill(&cluster.leader());
    let (config, at) = (home.join("cluster.toml"), cluster.empty_directory("again"));
    let again = dfs(["mount", "--cluster", text(&config), text(&at)]);
    refused(&again, "the certificate of client-2 is revoked");
    refused(&dfs(["join", &earlier, text(&home)]), "the join token is revoked");
    for (name, why) in [
        ("admin-1", "its own"),
        ("meta-1", "dfs meta replace"),
        ("keys-1", "--new-authority"),
    ] {
        refused(&cluster.admin(&["cert", "revoke", name]), why);
    }
    an_administrators_tokens_end_with_the_certificate(&cluster);
    let _ = dfs(["join", &token(&cluster), text(&home)]).expect_ok("a second join");
    let mount = cluster.mount_with(&home, "new", &[]);
    assert_eq!(fs::read_to_string(mount.join("file")).unwrap(), "content");
}

fn an_administrators_tokens_end_with_the_certificate(cluster: &DevCluster) {
    let home = cluster.local().join("admin");
    let token = cluster.admin(&["client", "token", "--admin"]).expect_ok("client token");
    let _ = dfs(["join", &token.stdout, text(&home)]).expect_ok("join");
    let token = cluster.admin(&["client", "token"]).expect_ok("client token").stdout;
    let config = home.join("cluster.toml");
    let _ = dfs(["cert", "revoke", "admin-1", "--cluster", text(&config)]).expect_ok("cert revoke");
    refused(&cluster.admin(&["client", "token"]), "of issue 1");
    refused(
        &dfs(["join", &token, text(&cluster.local().join("late"))]),
        "is revoked",
    );
    let renew = ["credentials", "renew", text(&cluster.data), "admin-1", "--issue", "1"];
    let _ = dfs(renew).expect_ok("credentials renew");
}

#[test]
fn a_certificate_that_is_not_renewed_is_a_finding_until_it_is() {
    let mut cluster = DevCluster::up();
    let home = cluster.local().join("host");
    let authority = CertificateAuthority::load(&cluster.data.join("ca")).unwrap();
    let from = dfs_common::Timestamp::from_nanos(wall_clock().nanos - 150 * 86_400_000_000_000);
    let term = Term::new(from, Term::USUAL, Renewal::Automatic);
    let credentials = authority.issue_for(NodeName::new(Role::Client, 7), CertificateIssue(0), term);
    credentials.unwrap().save(&home.join("credentials")).unwrap();
    // Without key servers in its configuration, it cannot renew.
    let config = fs::read_to_string(cluster.config()).unwrap();
    let tables: Vec<_> = config
        .split("\n\n")
        .filter(|table| !table.starts_with("[[keys]]"))
        .collect();
    fs::write(home.join("cluster.toml"), tables.join("\n\n")).unwrap();
    let ring = dfs_crypto::Keyring::from(&dfs_crypto::RootKey::generate().unwrap());
    ring.save(&home.join("credentials")).unwrap();
    let mount = cluster.mount_as(&home);
    let is_found = || {
        cluster
            .admin(&["health", "detail"])
            .stdout
            .contains("the certificate of client-7 is not renewed")
    };
    eventually("CERT_EXPIRES", is_found);
    let _ = dfs(["umount", text(&mount)]).expect_ok("umount");
    fs::copy(cluster.config(), home.join("cluster.toml")).unwrap();
    let _ = dfs(["mount", "--cluster", text(&home.join("cluster.toml")), text(&mount)]).expect_ok("mount");
    eventually("the renewal", || !is_found());
}
