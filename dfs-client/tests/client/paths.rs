//! The interface by path gives the results that Linux gives on a local directory.

use std::io::{self, ErrorKind, SeekFrom};
use std::path::{Path, PathBuf};

use dfs_client::Client;
use dfs_client::fs::{FileSystem, OpenOptions};
use dfs_common::VolumeLimits;
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::tenant::Tenant;
use crate::harness::wire::{End, Wire};

async fn connect<const N: usize>() -> [FileSystem; N] {
    let (cluster, tenant) = (Cluster::start(1, Servers::NEW, false), Tenant::Host);
    tenant.set_up(&cluster, VolumeLimits::default());
    let mut all = Vec::new();
    for seed in 0..N as u64 {
        let link = std::sync::Arc::new(End(Wire::of(tenant.name(), &cluster, seed)));
        let client = Client::connect_over(tenant.options(seed.to_string()), link);
        all.push(FileSystem::from(client.await.unwrap()));
    }
    all.try_into().unwrap()
}

/// Makes one call on both, and returns both results as text.
async fn call(dfs: &FileSystem, local: &Path, (verb, path, other): &(u8, String, String)) -> [String; 2] {
    fn text<T: std::fmt::Debug>(result: io::Result<T>) -> String {
        format!("{:?}", result.map_err(|error| error.kind()))
    }
    let (there, other_there) = (local.join(path), local.join(other));
    let both = |ours, theirs| [ours, theirs];
    match verb {
        0 => both(text(dfs.create_dir(path).await), text(std::fs::create_dir(there))),
        1 => both(text(dfs.write(path, other).await), text(std::fs::write(there, other))),
        2 => both(text(dfs.read(path).await), text(std::fs::read(there))),
        3 => both(text(dfs.remove_file(path).await), text(std::fs::remove_file(there))),
        4 => both(text(dfs.remove_dir(path).await), text(std::fs::remove_dir(there))),
        5 => both(
            text(dfs.rename(path, other).await),
            text(std::fs::rename(there, other_there)),
        ),
        6 => both(
            text(dfs.symlink(other, path).await),
            text(std::os::unix::fs::symlink(other, there)),
        ),
        7 => both(text(dfs.read_link(path).await), text(std::fs::read_link(there))),
        8 => both(
            text(dfs.create_dir_all(path).await.or(Err(ErrorKind::Other.into()))),
            text(std::fs::create_dir_all(there).or(Err(ErrorKind::Other.into()))),
        ),
        _ => {
            let names = |names: Vec<_>| names.into_iter().collect::<std::collections::BTreeSet<_>>();
            let ours = dfs
                .read_dir(path)
                .await
                .map(|all| names(all.into_iter().map(|it| it.name).collect()));
            let theirs = std::fs::read_dir(there).map(|all| names(all.map(|it| it.unwrap().file_name()).collect()));
            both(text(ours), text(theirs))
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn random_calls_have_the_results_of_a_local_directory(
        calls in proptest::collection::vec((0..10_u8, "(\\./)?[abc](//?[abc]){0,2}", "[abc](/[abc])?"), 60),
    ) {
        let local = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let [dfs] = connect().await;
            for one in &calls {
                let [ours, theirs] = call(&dfs, local.path(), one).await;
                assert_eq!(ours, theirs, "{one:?}");
            }
        });
    }
}

#[tokio::test(start_paused = true)]
async fn no_path_leads_above_the_root_or_out_of_a_removed_tree() {
    let [dfs] = connect().await;
    dfs.create_dir_all("/kept/deep/").await.unwrap();
    dfs.create_dir_all("gone/a/b").await.unwrap();
    dfs.write("kept/file", "kept").await.unwrap();
    dfs.symlink("/kept/deep", "gone/a/link").await.unwrap();
    for number in 0..600 {
        dfs.write(format!("gone/a/{number}"), "").await.unwrap();
    }
    assert_eq!(dfs.read_dir("gone/a/").await.unwrap().len(), 602);
    for path in ["../../kept/file", "gone/a/link/../file"] {
        assert_eq!(dfs.read_to_string(path).await.unwrap(), "kept");
    }
    dfs.remove_dir_all("gone").await.unwrap();
    assert!(!dfs.try_exists("gone").await.unwrap() && dfs.try_exists("kept/deep").await.unwrap());
    let long = "x".repeat(256);
    for (path, kind) in [
        ("", ErrorKind::NotFound),
        ("/", ErrorKind::IsADirectory),
        ("new/", ErrorKind::IsADirectory),
        ("kept/file/", ErrorKind::NotADirectory),
        ("a\0b", ErrorKind::InvalidInput),
        (&long, ErrorKind::InvalidFilename),
    ] {
        let error = dfs.write(path, "x").await.unwrap_err();
        assert!(
            error.kind() == kind && error.to_string().starts_with(path),
            "{path}: {error}"
        );
    }
    assert_eq!(
        dfs.remove_dir_all("kept/file").await.unwrap_err().kind(),
        ErrorKind::NotADirectory
    );
    assert_eq!(dfs.read("kept/file").await.unwrap(), b"kept");
    let missing = FileSystem::connect(PathBuf::from("/nowhere/cluster.toml"))
        .await
        .unwrap_err();
    assert!(missing.kind() == ErrorKind::NotFound && missing.to_string().contains("/nowhere"));
}

#[tokio::test(start_paused = true)]
async fn a_file_reads_writes_seeks_and_appends() {
    let [one, two] = connect().await;
    let content: Vec<u8> = (0..1_200_000_u32).map(|number| (number % 251) as u8).collect();
    let new = OpenOptions::new().read(true).write(true).create_new(true);
    let mut file = one.open_with("file", new).await.unwrap();
    file.write_all(&content).await.unwrap();
    assert_eq!(file.seek(SeekFrom::End(-2)).await.unwrap(), 1_199_998);
    file.write_all(b"tail").await.unwrap();
    file.seek(SeekFrom::Start(251)).await.unwrap();
    assert_eq!(file.read_u16().await.unwrap(), 1);
    assert!(file.seek(SeekFrom::Current(-254)).await.is_err());
    file.sync_all().await.unwrap();
    assert!(two.read("file").await.unwrap() == [&content[..1_199_998], b"tail"].concat());
    file.set_len(0).await.unwrap();
    file.close().await.unwrap();
    assert_eq!(
        two.open_with("file", new).await.unwrap_err().kind(),
        ErrorKind::AlreadyExists
    );
    assert!(two.open("file").await.unwrap().write_all(b"x").await.is_err());
    assert!(two.create("other").await.unwrap().read_u8().await.is_err());

    let log = OpenOptions::new().append(true).create(true);
    let mut logs = [
        one.open_with("log", log).await.unwrap(),
        two.open_with("log", log).await.unwrap(),
    ];
    for turn in 0..4 {
        logs[turn % 2].write_all(turn.to_string().as_bytes()).await.unwrap();
        logs[turn % 2].flush().await.unwrap();
    }
    assert_eq!(one.read_to_string("log").await.unwrap(), "0123");
}
