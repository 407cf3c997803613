//! Lints every shell and Python file, and checks the types of the Python that is no test.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::run::{command, root, target, tools};
use crate::steps::Lane;

/// Scripts below tests/suites that are older than these checks. The list only gets shorter.
const UNCHECKED: [&str; 17] = [
    "cpython.sh",
    "git-and-sqlite.sh",
    "large-directory.sh",
    "many-mounts.sh",
    "observe/alerts.py",
    "observe/cluster.py",
    "observe/collector.py",
    "observe/console.py",
    "observe/load.py",
    "observe/recompute.py",
    "observe/shipping.py",
    "observe/sla.py",
    "observe/top.py",
    "observe/why.py",
    "pgbench.sh",
    "stress-ng.sh",
    "two-mounts.sh",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Language {
    Shell,
    Python,
}

pub(crate) fn check(lane: Lane) -> Result<()> {
    let scripts = find()?;
    let written_in = |wanted| {
        scripts
            .iter()
            .filter(move |(_, language)| *language == wanted)
            .map(|(path, _)| path)
    };
    let python =
        |program: &str, arguments: &str| -> Command { command(tools().join("python/bin").join(program), arguments) };
    lane.run(command("shellcheck", "--external-sources").args(written_in(Language::Shell)))?;
    for arguments in ["check --no-cache", "format --no-cache --check"] {
        lane.run(python("ruff", arguments).args(written_in(Language::Python)))?;
    }
    let typed = written_in(Language::Python).filter(|path| !path.starts_with("tests"));
    lane.run(
        python("mypy", "--strict --scripts-are-modules --cache-dir")
            .arg(target().join("mypy"))
            .args(typed),
    )
}

/// All scripts, by their paths from the root.
fn find() -> Result<Vec<(PathBuf, Language)>> {
    let (mut found, mut directories) = (Vec::new(), vec![root().to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            let (kind, path) = entry.and_then(|entry| Ok((entry.file_type()?, entry.path())))?;
            let within = path.strip_prefix(root())?.to_owned();
            let is_foreign = path == target() || within == Path::new("target") || within == Path::new(".git");
            let is_unchecked = UNCHECKED
                .iter()
                .any(|name| within == Path::new("tests/suites").join(name));
            if kind.is_dir() && !is_foreign {
                directories.push(path);
            } else if kind.is_file() && !is_unchecked {
                let mut head = Vec::new();
                File::open(&path)?.take(100).read_to_end(&mut head)?;
                found.extend(language(&path, &String::from_utf8_lossy(&head)).map(|language| (within, language)));
            }
        }
    }
    found.sort_by(|one, other| one.0.cmp(&other.0));
    Ok(found)
}

fn language(path: &Path, head: &str) -> Option<Language> {
    let extension = path.extension().and_then(|extension| extension.to_str());
    let interpreter = head.lines().next().and_then(|line| line.strip_prefix("#!"));
    let words = interpreter.into_iter().flat_map(|line| line.split(['/', ' ']));
    words.chain(extension).find_map(|word| match word {
        "sh" | "bash" | "dash" => Some(Language::Shell),
        "py" | "python" | "python3" => Some(Language::Python),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_found_by_their_first_line_or_their_name() {
        let found = find().unwrap();
        for script in [(".ci/run", Language::Shell), ("bench/fsbench", Language::Python)] {
            assert!(found.contains(&(script.0.into(), script.1)), "{found:?}");
        }
        assert_eq!(language("a.py".as_ref(), "import os"), Some(Language::Python));
        assert_eq!(language("a.rs".as_ref(), "#![allow(unused)]"), None);
        for name in UNCHECKED {
            assert!(root().join("tests/suites").join(name).exists(), "{name} is gone");
        }
    }
}
