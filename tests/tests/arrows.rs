//! Checks that crates only use crates below them, and that pure code uses no clock, no randomness
//! and no I/O.
//!
//! The tests read the sources themselves, so a shortcut in a manifest or a `use` is caught where it
//! is made.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::large_stack_arrays,
    reason = "a test fails by panicking"
)]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Which crates of the workspace a crate may use. dfs-meta and dfs-storage use neither each other
/// nor dfs-client.
const ARROWS: &[(&str, &[&str])] = &[
    ("dfs-common", &[]),
    ("dfs-audit", &["dfs-common"]),
    ("dfs-chain", &["dfs-common"]),
    ("dfs-file", &["dfs-common"]),
    ("dfs-health", &["dfs-common", "dfs-chain"]),
    ("dfs-lease", &["dfs-common"]),
    ("dfs-replica", &["dfs-common"]),
    ("dfs-namespace", &["dfs-common", "dfs-audit", "dfs-chain"]),
    ("dfs-planner", &["dfs-common", "dfs-chain"]),
    ("dfs-sla", &[]),
    ("dfs-bft", &["dfs-common"]),
    ("dfs-allocator", &[]),
    ("dfs-crypto", &["dfs-common"]),
    ("dfs-http", &["dfs-common", "dfs-crypto"]),
    ("dfs-metrics", &["dfs-common"]),
    ("dfs-tasks", &["dfs-common"]),
    ("dfs-disk", &["dfs-common", "dfs-metrics", "dfs-tasks"]),
    (
        "dfs-net",
        &["dfs-common", "dfs-bft", "dfs-crypto", "dfs-metrics", "dfs-tasks"],
    ),
    (
        "dfs-consensus",
        &[
            "dfs-common",
            "dfs-bft",
            "dfs-crypto",
            "dfs-metrics",
            "dfs-tasks",
            "dfs-disk",
            "dfs-net",
        ],
    ),
    (
        "dfs-keys",
        &[
            "dfs-common",
            "dfs-http",
            "dfs-crypto",
            "dfs-tasks",
            "dfs-disk",
            "dfs-net",
            "dfs-consensus",
        ],
    ),
    (
        "dfs-meta",
        &[
            "dfs-common",
            "dfs-audit",
            "dfs-chain",
            "dfs-health",
            "dfs-lease",
            "dfs-namespace",
            "dfs-crypto",
            "dfs-metrics",
            "dfs-tasks",
            "dfs-disk",
            "dfs-net",
            "dfs-consensus",
        ],
    ),
    (
        "dfs-storage",
        &[
            "dfs-common",
            "dfs-replica",
            "dfs-disk",
            "dfs-crypto",
            "dfs-metrics",
            "dfs-tasks",
            "dfs-net",
        ],
    ),
    (
        "dfs-client",
        &[
            "dfs-common",
            "dfs-file",
            "dfs-lease",
            "dfs-namespace",
            "dfs-crypto",
            "dfs-metrics",
            "dfs-tasks",
            "dfs-net",
        ],
    ),
    ("dfs-fuse", &["dfs-common", "dfs-metrics", "dfs-tasks", "dfs-client"]),
    ("dfs-backup", &["dfs-common", "dfs-crypto", "dfs-http", "dfs-client"]),
    ("dfs-gateway", &["dfs-common", "dfs-metrics", "dfs-tasks", "dfs-client"]),
    (
        "dfs-payments",
        &["dfs-common", "dfs-tasks", "dfs-client", "dfs-gateway", "dfs-otlp"],
    ),
    ("dfs-otlp", &["dfs-common", "dfs-http", "dfs-metrics", "dfs-tasks"]),
    (
        "dfs-command",
        &[
            "dfs-client",
            "dfs-common",
            "dfs-crypto",
            "dfs-fuse",
            "dfs-net",
            "dfs-tasks",
        ],
    ),
    (
        "dfs-daemon",
        &[
            "dfs-client",
            "dfs-command",
            "dfs-common",
            "dfs-consensus",
            "dfs-crypto",
            "dfs-fuse",
            "dfs-gateway",
            "dfs-keys",
            "dfs-meta",
            "dfs-metrics",
            "dfs-net",
            "dfs-otlp",
            "dfs-storage",
            "dfs-tasks",
        ],
    ),
    (
        "dfs-admin",
        &[
            "dfs-audit",
            "dfs-backup",
            "dfs-chain",
            "dfs-client",
            "dfs-command",
            "dfs-common",
            "dfs-crypto",
            "dfs-fuse",
            "dfs-health",
            "dfs-planner",
            "dfs-tasks",
        ],
    ),
    (
        "dfs-setup",
        &[
            "dfs-admin",
            "dfs-chain",
            "dfs-client",
            "dfs-command",
            "dfs-common",
            "dfs-consensus",
            "dfs-crypto",
            "dfs-daemon",
            "dfs-disk",
            "dfs-fuse",
            "dfs-health",
            "dfs-keys",
            "dfs-meta",
            "dfs-net",
            "dfs-tasks",
        ],
    ),
    (
        "dfs-api",
        &[
            "dfs-admin",
            "dfs-backup",
            "dfs-client",
            "dfs-command",
            "dfs-common",
            "dfs-crypto",
            "dfs-metrics",
            "dfs-tasks",
        ],
    ),
    ("dfs-console", &["dfs-admin", "dfs-api", "dfs-common", "dfs-crypto"]),
    (
        "dfs-csi",
        &[
            "dfs-admin",
            "dfs-client",
            "dfs-command",
            "dfs-common",
            "dfs-crypto",
            "dfs-daemon",
            "dfs-fuse",
            "dfs-metrics",
        ],
    ),
    (
        "dfs-cli",
        &[
            "dfs-admin",
            "dfs-allocator",
            "dfs-api",
            "dfs-audit",
            "dfs-backup",
            "dfs-client",
            "dfs-command",
            "dfs-common",
            "dfs-console",
            "dfs-crypto",
            "dfs-csi",
            "dfs-daemon",
            "dfs-fuse",
            "dfs-health",
            "dfs-metrics",
            "dfs-net",
            "dfs-planner",
            "dfs-setup",
            "dfs-sla",
            "dfs-tasks",
        ],
    ),
];

/// What the tests inside a crate may use in addition.
const TEST_ARROWS: &[(&str, &str)] = &[
    ("dfs-client", "dfs-audit"),
    // The simulator of mounts runs the real service.
    ("dfs-client", "dfs-meta"),
    ("dfs-meta", "dfs-bft"),
    // So do the generated histories of backups.
    ("dfs-backup", "dfs-meta"),
    ("dfs-backup", "dfs-namespace"),
];

/// Modules with decision logic: files, or folders with everything in them.
const PURE: &[&str] = &[
    "dfs-common/src",
    "core/audit/src",
    "core/bft/src",
    "core/chain/src",
    "core/file/src",
    "core/health/src",
    "core/lease/src",
    "core/namespace/src",
    "core/planner/src",
    "core/replica/src",
    "core/shard/src",
    "core/sla/src",
    "dfs-client/src/meta/held.rs",
    "dfs-client/src/meta/held",
    "dfs-client/src/chunks/members.rs",
    "dfs-client/src/conflicts/other.rs",
    "dfs-client/src/meta/opens.rs",
    "dfs-client/src/meta/refusals.rs",
    "dfs-client/src/leader/search.rs",
    "dfs-client/src/meta/sequence.rs",
    "dfs-net/src/pacing/rule.rs",
    "dfs-storage/src/condemned.rs",
    "dfs-storage/src/driver",
    "tests/history/src",
];

const IMPURE_WORDS: &[&str] = &[
    "tokio",
    "quinn",
    "std::fs",
    "SystemTime",
    "Instant::now",
    "rand::",
    "getrandom",
    "std::net::UdpSocket",
    "std::thread",
    "std::env",
];

/// Code that relies on a lease that it was granted, or waits for one to end. Its clock must not
/// stop while the machine is suspended, as that of `std::time::Instant` and tokio does. (The clock
/// of a granter or a voter may: that only makes it wait longer.)
const LEASES: &[&str] = &[
    "dfs-storage/src/driver",
    "dfs-storage/src/service/clock.rs",
    "dfs-meta/src/service/clock.rs",
    "dfs-meta/src/service/leader",
    "dfs-consensus/src/confirm.rs",
];

/// Libraries that a crate in `core/` may use: none of them has a runtime, a clock, a socket or a
/// file.
const PURE_LIBRARIES: &[&str] = &[
    "dfs-common",
    "dfs-audit",
    "dfs-chain",
    "base64",
    "blake3",
    "bytes",
    "derive_more",
    "futures-util",
    "indexmap",
    "itertools",
    "strum",
    "lru",
    "malachitebft-core-driver",
    "malachitebft-core-types",
    "parking_lot",
    "reed-solomon-simd",
    "rustc-hash",
    "schemars",
    "serde",
    "sha2",
    "thiserror",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("tests/ stands in the workspace")
        .to_path_buf()
}

/// The source files under `at`, without modules that exist only for tests (`#[cfg(test)] mod
/// name;`).
fn rust_files(at: &Path, found: &mut Vec<PathBuf>) {
    if at.is_file() {
        found.push(at.to_path_buf());
        return;
    }
    let entries: Vec<PathBuf> = fs::read_dir(at)
        .unwrap_or_else(|e| panic!("{}: {e}", at.display()))
        .map(|entry| entry.expect("readable").path())
        .collect();
    let mut test_modules = Vec::new();
    for file in entries.iter().filter(|path| path.is_file()) {
        let text = fs::read_to_string(file).expect("readable");
        for after in text.split("#[cfg(test)]").skip(1) {
            let declared = after
                .trim_start()
                .strip_prefix("mod ")
                .and_then(|rest| rest.split_once(';'));
            test_modules.extend(declared.map(|(name, _)| name.to_owned()));
        }
    }
    for path in entries {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let wanted = path.is_dir() || path.extension().is_some_and(|extension| extension == "rs");
        if wanted && !test_modules.contains(&stem) {
            rust_files(&path, found);
        }
    }
}

/// Crates with decision logic are in `core/`, examples in `examples/`, all others at the top.
fn manifest(name: &str) -> toml::Table {
    let short = name.trim_start_matches("dfs-");
    let places = [name.to_owned(), format!("core/{short}"), format!("examples/{short}")].map(|it| root().join(it));
    let at = places.iter().find(|at| at.is_dir()).expect(name);
    let manifest = fs::read_to_string(at.join("Cargo.toml")).expect(name);
    manifest.parse().expect(name)
}

#[test]
fn pure_crates_are_built_of_pure_ones() {
    for entry in fs::read_dir(root().join("core")).expect("core/") {
        let entry = entry.expect("readable");
        if !entry.path().is_dir() {
            continue;
        }
        let name = format!("dfs-{}", entry.file_name().to_string_lossy());
        let manifest = manifest(&name);
        let dependencies = manifest["dependencies"].as_table().expect("dependencies");
        for dependency in dependencies.keys() {
            assert!(
                PURE_LIBRARIES.contains(&dependency.as_str()),
                "{name} is pure and must not use {dependency}"
            );
        }
    }
}

#[test]
fn crates_use_only_crates_below_them() {
    let allowed: BTreeMap<_, _> = ARROWS.iter().copied().collect();
    for (name, below) in ARROWS {
        let manifest = manifest(name);
        for section in ["dependencies", "build-dependencies", "dev-dependencies"] {
            let Some(dependencies) = manifest.get(section).and_then(toml::Value::as_table) else {
                continue;
            };
            for dependency in dependencies
                .keys()
                .filter(|dependency| allowed.contains_key(dependency.as_str()))
            {
                let in_tests = section == "dev-dependencies" && TEST_ARROWS.contains(&(*name, dependency.as_str()));
                assert!(
                    in_tests || below.contains(&dependency.as_str()),
                    "{name} must not use {dependency} ({section})"
                );
            }
        }
    }
}

#[test]
fn leases_are_measured_by_the_clock_that_counts_suspension() {
    for at in LEASES {
        let mut files = Vec::new();
        rust_files(&root().join(at), &mut files);
        assert!(!files.is_empty(), "{at} is empty");
        for file in files {
            let text = fs::read_to_string(&file).expect("readable");
            let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
            let wrong = words.filter(|word| *word == "Instant").count();
            assert_eq!(
                wrong,
                0,
                "{}: Instant stands still while the machine is suspended; use BootInstant",
                file.display()
            );
        }
    }
    let storage = fs::read_to_string(root().join("dfs-storage/src/service/clock.rs")).expect("readable");
    assert!(
        storage.contains("Self::with_clock(BootInstant::now)"),
        "leases in service use another clock"
    );
}

/// The modules of the client. Each uses only those before it.
const CLIENT: &str = "abandoned clock config_file options handover programs network members leader routing keys meta \
    chunks lock_table disk_cache mount refusals locks data kernel client staged inline executing fs conflicts connect \
    gateway tiering admin verify earlier";

#[test]
fn modules_of_the_client_use_only_modules_below_them() {
    let (source, order) = (root().join("dfs-client/src"), CLIENT.split(' ').collect::<Vec<_>>());
    let level = |text: &str| {
        let word = text.split(|c: char| !c.is_alphanumeric() && c != '_').next();
        order.iter().position(|&module| Some(module) == word)
    };
    let mut files = Vec::new();
    rust_files(&source, &mut files);
    for file in files.iter().filter(|file| !file.ends_with("lib.rs")) {
        let name = file.strip_prefix(&source).expect("below").to_string_lossy();
        let own = level(&name).unwrap_or_else(|| panic!("{name} has no place in the order"));
        let text = fs::read_to_string(file).expect("readable");
        for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
            let is_upward = line.split("crate::").skip(1).filter_map(level).any(|used| used > own);
            assert!(!is_upward, "{name} uses a module above it: {line}");
        }
    }
}

#[test]
fn pure_modules_name_no_io() {
    for pure in PURE {
        let mut files = Vec::new();
        rust_files(&root().join(pure), &mut files);
        assert!(!files.is_empty(), "{pure} is empty");
        for file in files {
            let text = fs::read_to_string(&file).expect("readable");
            // Tests beside the code may use anything.
            let code = text.split("#[cfg(test)]").next().unwrap_or_default();
            for (number, line) in code
                .lines()
                .enumerate()
                .filter(|(_, line)| !line.trim_start().starts_with("//"))
                // A time that is passed in has this type.
                .filter(|(_, line)| *line != "use tokio::time::Instant;")
            {
                for word in IMPURE_WORDS {
                    assert!(
                        !line.contains(word),
                        "{}:{}: {word} in a pure module: {line}",
                        file.display(),
                        number + 1
                    );
                }
            }
        }
    }
}
