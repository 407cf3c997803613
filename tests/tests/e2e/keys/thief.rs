//! Tries to open a file's key with everything that can be found on disks.
//!
//! It is given the wrapped key, which is all that logs, snapshots and backups of the metadata could
//! yield. It takes every sealed key from the key servers' files, wherever in them it lies, and
//! opens each with every key that it has found so far.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use dfs_common::wire::namespace::Attributes;
use dfs_crypto::{Credentials, Kek, Keks, KeyBinding, Keyring, RootKey};
use dfs_tests::{shell, step};

/// Nonce, key and tag. In files, its length comes before it.
const SEALED_BYTES: usize = 60;

fn files(of: &Path, pattern: &str) -> Vec<PathBuf> {
    let found = shell(&format!("find {} -type f -path '{pattern}'", of.display()));
    found.lines().map(PathBuf::from).collect()
}

fn sealed_keys(cluster: &Path) -> BTreeSet<Vec<u8>> {
    let (mut found, length) = (BTreeSet::new(), (SEALED_BYTES as u64).to_le_bytes());
    for path in files(cluster, "*/keys-?/data/raft/*") {
        let bytes = fs::read(path).unwrap_or_default();
        let windows = bytes.windows(length.len() + SEALED_BYTES);
        let sealed = windows.filter_map(|window| window.strip_prefix(&length));
        found.extend(sealed.map(<[u8]>::to_vec));
    }
    for path in files(cluster, "*/keys-?/data/masters/*.json") {
        let file: serde_json::Value = serde_json::from_slice(&fs::read(path).unwrap_or_default()).unwrap_or_default();
        let base64 = file["wrapped"][1].as_str().unwrap_or_default();
        let bytes = shell(&format!("echo '{base64}' | base64 -d | od -An -v -tu1"));
        found.insert(bytes.split_whitespace().map(|byte| byte.parse().unwrap()).collect());
    }
    found
}

/// Whether the file's key opens with the data of all these copies of a cluster, and with all
/// credentials of `secrets`, which is one of them.
pub(super) fn opens(file: &Attributes, copies: &[&Path], secrets: &Path) -> bool {
    let sealed: BTreeSet<_> = copies.iter().flat_map(|copy| sealed_keys(copy)).collect();
    let (volume, found) = (file.volume, file.file.as_ref().unwrap());
    let wrapping = files(secrets, "*/credentials/wrapping/*");
    let wrapping: Vec<_> = wrapping.iter().filter_map(|path| Kek::load(path).ok()).collect();
    let masters = open_all(&wrapping, &sealed, |key, sealed| key.open_master(sealed).ok());
    let of_volume = open_all(&masters, &sealed, |key, sealed| key.open(volume, sealed).ok());
    let version = found.key.version();
    let mut keks = open_all(&of_volume, &sealed, |key, sealed| key.open(version, sealed).ok());
    let root = RootKey::load(&secrets.join("root.key")).unwrap();
    keks.extend([root.kek(1), root.kek(version.0)]);
    let binding = KeyBinding {
        cluster: Credentials::load(&secrets.join("admin")).unwrap().cluster(),
        volume,
        data: found.data,
    };
    keks.into_iter().any(|kek| {
        let mut ring = Keyring::from(&root);
        ring.set(volume, Keks([(version, kek)].into()));
        ring.file_cipher(binding, &found.key).is_ok()
    })
}

fn open_all<K, T>(keys: &[K], sealed: &BTreeSet<Vec<u8>>, open: impl Fn(&K, &[u8]) -> Option<T>) -> Vec<T> {
    let pairs = keys
        .iter()
        .flat_map(|key| sealed.iter().map(move |sealed| (key, sealed)));
    pairs.filter_map(|(key, sealed)| open(key, sealed)).collect()
}

/// Copies the key servers and the secrets of a running cluster. `tar` fails if a file changes
/// meanwhile, and is then repeated.
pub(super) fn back_up(cluster: &Path, to: &Path) {
    let (from, to) = (cluster.display(), to.display());
    shell(&step("keys-back-up", &[&from, &to]));
}
