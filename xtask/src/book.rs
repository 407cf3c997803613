//! The manual: builds it with mdBook, counts its words, and checks its links.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::run::{command, root};
use crate::steps::Lane;
use crate::{pins, tools};

/// Besides the generated pages. A longer manual does not get read.
const WORDS_MAX: usize = 65_000;

/// Tests print these from the code.
const GENERATED: [&str; 5] = [
    "reference/commands",
    "reference/health.md",
    "reference/logs.md",
    "reference/metrics.md",
    "internals/chain-states.md",
];

/// Pages outside the book that link into it.
const OUTSIDE: [&str; 5] = [
    "README.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "bench/README.md",
    "examples/payments/README.md",
];

pub(crate) fn check(lane: Lane) -> Result<()> {
    let book = root().join("docs");
    let summary = fs::read_to_string(book.join("SUMMARY.md"))?;
    let (mut words, mut faults) = (BTreeMap::<String, usize>::new(), Vec::new());
    for page in pages(&book)? {
        let name = page.strip_prefix(&book)?.to_string_lossy();
        if name != "SUMMARY.md" && !links(&summary).any(|link| link == name) {
            faults.push(format!("docs/SUMMARY.md lacks {name}"));
        }
        if !GENERATED.iter().any(|generated| name.starts_with(generated)) {
            let part = name.split_once('/').map_or("front", |(part, _)| part);
            *words.entry(part.to_owned()).or_default() += fs::read_to_string(&page)?.split_whitespace().count();
        }
        faults.extend(broken_links(&page)?);
    }
    for page in OUTSIDE {
        faults.extend(broken_links(&root().join(page))?);
    }
    let total: usize = words.values().sum();
    eprintln!("the manual has {total} words: {words:?}");
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    ensure!(total <= WORDS_MAX, "the manual may have {WORDS_MAX} words");
    if !tools::install_prebuilt(lane, pins::MDBOOK) {
        eprintln!("SKIPPED: the manual as HTML; it needs: cargo install --locked mdbook");
        return Ok(());
    }
    lane.run(&mut command("mdbook", "build"))
}

fn pages(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(pages(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        }
    }
    Ok(found)
}

/// The lines outside of blocks of code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(str::lines)
}

fn links(page: &str) -> impl Iterator<Item = &str> {
    let targets = prose(page).flat_map(|line| line.split("](").skip(1));
    targets.filter_map(|rest| Some(rest.split_once(')')?.0))
}

fn anchors(page: &str) -> impl Iterator<Item = String> {
    prose(page).filter(|line| line.starts_with('#')).map(|heading| {
        let mut anchor = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
        anchor
    })
}

fn broken_links(page: &Path) -> Result<Vec<String>> {
    let text = fs::read_to_string(page).with_context(|| page.display().to_string())?;
    let has = |text: &str, anchor: &str| anchors(text).any(|found| found == anchor);
    let works = |link: &str| match link.split_once('#') {
        _ if link.contains("://") => true,
        None => page.with_file_name(link).exists(),
        Some(("", anchor)) => has(&text, anchor),
        Some((file, anchor)) => fs::read_to_string(page.with_file_name(file)).is_ok_and(|text| has(&text, anchor)),
    };
    let broken = links(&text).filter(|link| !works(link));
    Ok(broken
        .map(|link| format!("{} has a broken link: {link}", page.display()))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_and_headings_count_only_outside_of_code() {
        let page = "## Going back, with `dfs`\n[a](b.md#c) and [d](#e)\n```sh\n# [f](g)\n```\n";
        assert_eq!(links(page).collect::<Vec<_>>(), ["b.md#c", "#e"]);
        assert_eq!(anchors(page).collect::<Vec<_>>(), ["going-back-with-dfs"]);
    }
}
