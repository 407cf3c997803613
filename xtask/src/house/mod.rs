//! `cargo xtask house` lists the crates with their dependencies and sizes, and what there should be
//! less of: long files, wide comments, and files that use each other in a circle. Clippy has no
//! lints for these; `clippy.toml` has the other rules.
//!
//! A test fails when one of these counts exceeds its limit. When you reduce a count, lower its
//! limit.

mod circles;
#[cfg(test)]
mod dependencies;
mod source;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use source::Source;

use crate::run::root;

const FILE_LINES_MAX: usize = 700;
const COMMENT_WIDTH_MAX: usize = 100;

struct Package {
    name: String,
    manifest: String,
    sources: Vec<Source>,
}

/// Something that there should be less of, and how much of it is allowed.
struct Measure {
    what: &'static str,
    limit: usize,
    found: Vec<String>,
}

fn crates() -> Result<Vec<Package>> {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).context("Cargo.toml")?;
    let members = manifest.lines().find(|line| line.starts_with("members = ["));
    let members = members.context("Cargo.toml names no members in one line")?;
    let names = members.split('"').skip(1).step_by(2);
    names.map(|directory| Package::read(&root().join(directory))).collect()
}

/// The dependencies that a manifest lists under this heading.
fn listed<'m>(manifest: &'m str, heading: &str) -> impl Iterator<Item = &'m str> {
    let section = manifest.split(heading).nth(1).unwrap_or("");
    let section = section.split("\n[").next().unwrap_or("");
    let lines = section.lines().filter(|line| line.starts_with(char::is_alphabetic));
    lines.filter_map(|line| line.split(['.', ' ']).next())
}

impl Package {
    fn read(directory: &Path) -> Result<Self> {
        let at = directory.join("Cargo.toml");
        let manifest = fs::read_to_string(&at).with_context(|| at.display().to_string())?;
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = "));
        let name = name.context("a crate without a name")?.trim_matches('"').to_owned();
        let mut sources = Source::read_all(directory, root())?;
        let tests: Vec<_> = sources.iter().flat_map(Source::test_modules).collect();
        for source in &mut sources {
            source.is_test |= tests.iter().any(|test| source.within.starts_with(test.as_str()));
        }
        Ok(Self {
            name,
            manifest,
            sources,
        })
    }

    /// Crates of the workspace that it uses, except in tests.
    fn uses(&self) -> Vec<&str> {
        let all = listed(&self.manifest, "[dependencies]");
        all.filter(|name| name.starts_with("dfs-")).collect()
    }

    /// The sources that are not tests.
    fn product(&self) -> impl Iterator<Item = &Source> {
        self.sources.iter().filter(|source| !source.is_test)
    }
}

fn measures(crates: &[Package]) -> Vec<Measure> {
    let all = || crates.iter().flat_map(|package| &package.sources);
    let product = || crates.iter().flat_map(Package::product);
    let long = product().filter(|source| source.code_lines() > FILE_LINES_MAX);
    let wide = all().flat_map(|source| source.wide_comments(COMMENT_WIDTH_MAX));
    vec![
        Measure {
            what: "files over 700 lines, their tests aside",
            limit: 0,
            found: long
                .map(|source| format!("{} has {}", source.name(), source.code_lines()))
                .collect(),
        },
        Measure {
            what: "comments wider than 100 characters",
            limit: 0,
            found: wide.collect(),
        },
        Measure {
            what: "files that use each other in a circle",
            limit: 0,
            found: crates
                .iter()
                .flat_map(|package| circles::circles(&package.product().collect::<Vec<_>>()))
                .collect(),
        },
    ]
}

pub(crate) fn show() -> Result<()> {
    let crates = crates()?;
    eprintln!("{:<13} {:>6} {:>5}  largest file", "crate", "lines", "files");
    for package in &crates {
        let lines: usize = package.product().map(Source::code_lines).sum();
        let largest = package.product().max_by_key(|source| source.code_lines());
        let largest = largest.map_or_else(String::new, |source| {
            format!("{} ({})", source.name(), source.code_lines())
        });
        eprintln!(
            "{:<13} {lines:>6} {:>5}  {largest}",
            package.name,
            package.product().count()
        );
        if !package.uses().is_empty() {
            eprintln!("{:<13} uses {}", "", package.uses().join(", "));
        }
    }
    for measure in measures(&crates) {
        eprintln!(
            "\n{}: {} (at most {})",
            measure.what,
            measure.found.len(),
            measure.limit
        );
        for found in &measure.found {
            eprintln!("  {found}");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_grows_that_should_become_less() {
        for measure in measures(&crates().unwrap()) {
            let found = measure.found.len();
            assert!(
                found <= measure.limit,
                "{}: {found}, at most {}:\n{}",
                measure.what,
                measure.limit,
                measure.found.join("\n")
            );
        }
    }
}
