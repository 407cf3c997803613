//! Tokens: a user gets one, may do what it says and no more, and loses it.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs, shell, step};

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn denied<T: std::fmt::Debug>(result: std::io::Result<T>) -> bool {
    result.is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
}

/// Issues a token from alice's mount and writes it to a file.
fn issue(cluster: &DevCluster, directory: &Path, arguments: &[&str]) -> PathBuf {
    let issued = dfs([&["token", "issue", text(directory)], arguments].concat()).expect_ok("token issue");
    let file = cluster
        .data
        .join(format!("token-{}", fs::read_dir(&cluster.data).unwrap().count()));
    fs::write(&file, issued.stdout).unwrap();
    file
}

#[test]
fn a_token_lets_somebody_use_one_directory_for_a_while() {
    let mut cluster = DevCluster::up();
    let projects = cluster.mount.join("projects");
    fs::create_dir(&projects).unwrap();
    fs::set_permissions(&projects, fs::Permissions::from_mode(0o777)).unwrap();
    let set = dfs(["acl", "set", text(&projects), "role:engineer=all"]);
    let _ = set.expect_ok("acl set");
    let alices = cluster.add_user("alice", &["--role", "engineer"]);
    let bobs = cluster.add_user("bob", &[]);
    let (alice, bob) = (cluster.mount_as(&alices), cluster.mount_as(&bobs));
    let bobs_file = bobs.join("cluster.toml");
    let bobs_file = text(&bobs_file);
    let open = alice.join("projects/open");
    fs::create_dir(&open).unwrap();
    fs::write(open.join("plan"), "for bob").unwrap();
    fs::write(alice.join("projects/secret"), "not for bob").unwrap();
    assert!(denied(fs::read(bob.join("projects/open/plan"))));

    let token = issue(
        &cluster,
        &open,
        &["--permissions", "read,write", "--for", "1h", "--to", "bob"],
    );
    let signer = dfs_crypto::CertificateAuthority::load(&cluster.data.join("ca")).unwrap();
    let signer = dfs_crypto::token::Signer::of(&signer).unwrap();
    let keys = cluster.admin(&["token", "keys"]).expect_ok("token keys").stdout;
    assert_eq!(
        keys.trim(),
        dfs_crypto::token::key_set([signer.public_key()]),
        "only key servers sign"
    );
    let guest = cluster.mount_with(&bobs, "guest", &["--token", text(&token)]);
    assert_eq!(fs::read_to_string(guest.join("plan")).unwrap(), "for bob");
    shell(&step("tokens-work", &[&guest.display()]));
    assert_eq!(
        fs::metadata(alice.join("projects/open/b")).unwrap().uid(),
        fs::metadata(open.join("plan")).unwrap().uid()
    );
    assert!(
        denied(fs::remove_file(guest.join("b"))),
        "the token does not say delete"
    );
    let outside = dfs([
        "token",
        "issue",
        text(&guest),
        "--permissions",
        "delete",
        "--for",
        "1h",
        "--within",
        text(&token),
    ]);
    assert!(outside.stderr.contains("lacks the permission delete"), "{outside:?}");

    // The token works only with bob's certificate. Anybody with the public keys can check it.
    let others = dfs([
        "mount",
        "--cluster",
        text(&alices.join("cluster.toml")),
        "--token",
        text(&token),
        text(&cluster.empty_directory("others")),
    ]);
    assert!(others.stderr.contains("belongs to client-"), "{others:?}");
    let keys = cluster.data.join("keys.json");
    fs::write(&keys, cluster.admin(&["token", "keys"]).expect_ok("token keys").stdout).unwrap();
    let off_line = dfs(["token", "verify", text(&token), "--keys", text(&keys)]).expect_ok("token verify");
    let claims: serde_json::Value = serde_json::from_str(&off_line.stdout).unwrap();
    assert_eq!(claims["file_access"], serde_json::json!(["/projects/open"]));
    assert_eq!(
        (&claims["sub"], &claims["permissions"]),
        (&"alice".into(), &serde_json::json!(["read", "write"]))
    );
    let _ = dfs(["token", "verify", text(&token), "--cluster", bobs_file]).expect_ok("token verify");
    let id = claims["jti"].as_str().unwrap();
    let list = dfs(["token", "list", "--cluster", bobs_file])
        .expect_ok("token list")
        .stdout;
    assert!(list.contains(id) && list.contains("/projects/open"), "{list}");

    let begun = Instant::now();
    let _ = dfs(["token", "revoke", id, "--cluster", text(&alices.join("cluster.toml"))]).expect_ok("token revoke");
    assert!(fs::read(guest.join("plan")).is_err(), "what was open is closed");
    assert!(fs::write(guest.join("new"), "x").is_err());
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
    let again = dfs(["token", "verify", text(&token), "--cluster", bobs_file]);
    assert!(again.stderr.contains("was revoked"), "{again:?}");

    let short = issue(
        &cluster,
        &open,
        &["--permissions", "read", "--for", "4s", "--to", "bob"],
    );
    let guest = cluster.mount_with(&bobs, "short", &["--token", text(&short)]);
    assert!(fs::read_dir(&guest).is_ok());
    let until = Instant::now() + Duration::from_secs(8);
    while fs::read(guest.join("plan")).is_ok() {
        assert!(Instant::now() < until, "the token has expired, and still counts");
        std::thread::sleep(Duration::from_millis(50));
    }
    let late = dfs([
        "mount",
        "--cluster",
        bobs_file,
        "--token",
        text(&short),
        text(&cluster.empty_directory("late")),
    ]);
    assert!(late.stderr.contains("has expired"), "{late:?}");
}
