//! Whether each crate uses the dependencies that its manifest lists, and lists under
//! `[dependencies]` only those that its programs need.

use std::fs;

use super::source::Source;
use super::{Package, crates, listed, root};

/// Crates that compile sources of others once more. What these use is checked there.
const WITH_SOURCES_OF_OTHERS: [&str; 1] = ["dfs-shuttle"];

fn faults(package: &Package) -> Vec<String> {
    if WITH_SOURCES_OF_OTHERS.contains(&package.name.as_str()) {
        return Vec::new();
    }
    let normal: Vec<&str> = listed(&package.manifest, "[dependencies]").collect();
    // The harness of dfs-tests is its product.
    let is_harness = package.product().next().is_none();
    let code = || package.sources.iter().filter(|source| is_harness || !source.is_test);
    let mut found = Vec::new();
    for name in &normal {
        if !code().any(|source| source.names_in_code(name)) {
            found.push(format!("{}: no code but tests uses {name}", package.name));
        }
    }
    for name in listed(&package.manifest, "[dev-dependencies]") {
        let for_tests = package.manifest.split("[dev-dependencies]").nth(1).unwrap_or("");
        let adds_features = for_tests.contains(&format!("\n{name} = {{ workspace = true, features"));
        if normal.contains(&name) && !adds_features {
            found.push(format!("{}: {name} is listed twice", package.name));
        }
        if !package.sources.iter().any(|source: &Source| source.names(name)) {
            found.push(format!("{}: nothing uses {name}", package.name));
        }
    }
    found
}

#[test]
fn every_dependency_is_used() {
    let crates = crates().unwrap();
    let mut found: Vec<String> = crates.iter().flat_map(faults).collect();
    let workspace = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    for name in listed(&workspace, "[workspace.dependencies]") {
        let mut manifests = crates.iter().map(|package| &package.manifest);
        if !manifests.any(|manifest| manifest.contains(&format!("\n{name}."))) {
            found.push(format!("the workspace: no crate lists {name}"));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The gate builds with the pinned toolchain, and so proves the minimum version only if they agree.
#[test]
fn the_toolchain_is_the_minimum_supported_rust_version() {
    let toolchain = fs::read_to_string(root().join("rust-toolchain.toml")).unwrap();
    let pinned = concat!("channel = \"", env!("CARGO_PKG_RUST_VERSION"), ".");
    assert!(toolchain.contains(pinned), "{toolchain}");
    for package in crates().unwrap() {
        assert!(
            package.manifest.contains("rust-version.workspace = true"),
            "{}",
            package.name
        );
    }
}
