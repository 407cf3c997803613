//! Credentials that are lost or exposed, and processes that seal with another library.

use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use dfs_tests::process::dfs_binary;
use dfs_tests::{DevCluster, dfs, run_in};

const WAIT: Duration = Duration::from_secs(30);

#[test]
fn lost_certificates_and_a_lost_authority_are_made_anew() {
    let cluster = DevCluster::up();
    let directory = cluster.data.display().to_string();
    let _ = run_in(&cluster.mount, "echo kept > file && sync file").expect_ok("a file");

    // Issue a new administrator's certificate while everything is running.
    fs::remove_dir_all(cluster.data.join("admin")).unwrap();
    let refused = cluster.admin(&["resync", "pause"]);
    assert!(
        !refused.ok() && refused.stderr.contains("only administrators may"),
        "{refused:?}"
    );
    let renewed = dfs(["credentials", "renew", &directory, "admin-1"]).expect_ok("renew");
    assert!(renewed.stdout.starts_with("admin-1 "), "{renewed:?}");
    for verb in ["pause", "resume"] {
        let _ = cluster.admin(&["resync", verb]).expect_ok(verb);
    }

    the_administrators_key_among_the_clients_is_pointed_out(&cluster);

    // Without the authority nothing can be issued, and the error says so in one line.
    fs::remove_dir_all(cluster.data.join("ca")).unwrap();
    for arguments in [
        vec!["credentials", "renew", &directory, "storage-1"],
        vec!["node", "add", &directory, "4=127.0.0.1:1"],
    ] {
        let refused = dfs(arguments);
        assert!(
            !refused.ok() && refused.stderr.contains("certificate authority"),
            "{refused:?}"
        );
        assert_eq!(refused.stderr.lines().count(), 1, "{refused:?}");
    }
    let wrong = dfs(["credentials", "renew", &directory, "storage-9"]);
    assert!(wrong.stderr.contains("storage-9"), "{wrong:?}");

    // The new authority makes old certificates worthless: a client of the old authority is refused.
    let old = cluster.local().join("old");
    let _ = run_in(
        &cluster.data,
        &format!("cp -r credentials {0} && cp cluster.toml {0}.toml", old.display()),
    );
    let _ = cluster.down().expect_ok("dev down");
    let renewed = dfs(["credentials", "renew", &directory, "--new-authority"]).expect_ok("a new authority");
    for name in ["client-1", "admin-1", "meta-3", "storage-3"] {
        let issued = renewed.stdout.lines().any(|line| line.starts_with(name));
        assert!(issued, "{name}: {renewed:?}");
    }
    let _ = cluster.start_all().expect_ok("dev up");
    cluster.wait_healthy(WAIT);
    let kept = run_in(&cluster.mount, "cat file && echo new > new && sync new").expect_ok("everything is there");
    assert_eq!(kept.stdout, "kept\n");
    let text = fs::read_to_string(old.with_extension("toml")).unwrap();
    let now = cluster.data.join("credentials").display().to_string();
    fs::write(
        old.with_extension("toml"),
        text.replace(&now, &old.display().to_string()),
    )
    .unwrap();
    let refused = dfs(["status", "--cluster", &old.with_extension("toml").display().to_string()]);
    assert!(!refused.ok(), "{refused:?}");
    let _ = dfs(["node", "add", &directory, "4=127.0.0.1:1"]).expect_ok("nodes can be added again");
    let _ = cluster.down().expect_ok("dev down");
}

/// Commands and mounts warn on stderr, although their log is off.
fn the_administrators_key_among_the_clients_is_pointed_out(cluster: &DevCluster) {
    let (apart, within) = (cluster.data.join("admin"), cluster.data.join("credentials/admin"));
    let (config, mount) = (cluster.data.join("cluster.toml"), cluster.local().join("unused"));
    fs::create_dir(&mount).unwrap();
    let warnings = || {
        let (config, mount) = (config.to_str().unwrap(), mount.to_str().unwrap());
        let command = cluster.admin(&["resync", "resume"]).expect_ok("the key is used");
        let mount = dfs(["mount", "--fake", "--cluster", config, mount]).expect_ok("a mount");
        [command.stderr, mount.stderr]
    };
    assert_eq!(warnings(), ["", ""]);
    fs::rename(&apart, &within).unwrap();
    for (warning, advice) in warnings().iter().zip(["mv ", "remove it"]) {
        assert_eq!(warning.lines().count(), 1, "{warning}");
        for words in ["administrator's key", within.to_str().unwrap(), advice] {
            assert!(warning.contains(words), "{words:?} is missing in: {warning}");
        }
    }
    fs::rename(&within, &apart).unwrap();
}

/// The files in /proc of a process that cannot dump core belong to root's group, not to its own.
#[test]
fn a_command_dumps_no_core() {
    let mut command = Command::new(dfs_binary())
        .args(["status", "--cluster", "/dev/stdin"])
        .gid(65534)
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    // More than a pipe holds, so the command has begun to read when this returns.
    let blank = vec![b'\n'; 512 << 10];
    command.stdin.as_mut().unwrap().write_all(&blank).unwrap();
    let group = fs::metadata(format!("/proc/{}/status", command.id())).map(|found| found.gid());
    command.kill().unwrap();
    command.wait().unwrap();
    assert_eq!(group.unwrap(), 0);
}

/// `cipher_library` in its configuration makes a process use another library. All processes still
/// read what the others have written.
#[test]
fn processes_with_different_cipher_libraries_share_files() {
    let mut cluster = DevCluster::up();
    let with_other_library = |from: &Path, to: &Path| {
        let config = fs::read_to_string(from).unwrap();
        fs::write(to, format!("cipher_library = \"aes-gcm\"\n{config}")).unwrap();
    };
    // Metadata servers seal their logs, rows and snapshots.
    let server = cluster.leader();
    let config = cluster.data.join("nodes").join(&server).join("node.toml");
    cluster.kill(&server);
    with_other_library(&config, &config);
    cluster.start(&server);
    cluster.wait_healthy(WAIT);

    let credentials = cluster.data.join("other");
    fs::create_dir(&credentials).unwrap();
    with_other_library(&cluster.config(), &credentials.join("cluster.toml"));
    let _ = run_in(&credentials, "cp -r ../credentials .").expect_ok("the client's credentials");
    let other = cluster.mount_as(&credentials);
    let write = "head -c 3000000 /dev/urandom > file-$0 && sync file-$0 && sha256sum file-$0";
    let (here, there) = (cluster.mount.clone(), other);
    for (writer, reader, name) in [(&here, &there, "a"), (&there, &here, "b")] {
        let written = run_in(writer, &write.replace("$0", name)).expect_ok("a file");
        let read = run_in(reader, &format!("sha256sum file-{name}")).expect_ok("the same file");
        assert_eq!(read.stdout, written.stdout);
    }
}
