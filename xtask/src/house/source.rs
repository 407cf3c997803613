//! One source file, and the measurements of it.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

pub(super) struct Source {
    /// Path from the root of the workspace.
    path: String,
    /// Path from the crate's `src`, such as `service/mod.rs`.
    pub(super) within: String,
    pub(super) is_test: bool,
    lines: Vec<String>,
}

impl Source {
    /// Reads all source files of a crate.
    pub(super) fn read_all(directory: &Path, root: &Path) -> Result<Vec<Self>> {
        let mut found = Vec::new();
        let mut open = vec![directory.to_owned()];
        while let Some(at) = open.pop() {
            let entries = fs::read_dir(&at).with_context(|| at.display().to_string())?;
            for entry in entries {
                let path = entry?.path();
                let is_other_crate = path.join("Cargo.toml").exists();
                if path.is_dir() && !path.ends_with("target") && !is_other_crate {
                    open.push(path);
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    found.push(Self::read(&path, directory, root)?);
                }
            }
        }
        found.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(found)
    }

    fn read(path: &Path, directory: &Path, root: &Path) -> Result<Self> {
        let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
        let source = directory.join("src");
        let within = path.strip_prefix(&source).unwrap_or(path).display().to_string();
        let is_tests_own =
            !path.starts_with(&source) || directory.ends_with("tests") || directory.ends_with("tests/releases");
        let name = path.file_stem().unwrap_or_default();
        Ok(Self {
            path: path.strip_prefix(root).unwrap_or(path).display().to_string(),
            is_test: is_tests_own || name == "tests" || within.contains("tests/"),
            within,
            lines: text.lines().map(str::to_owned).collect(),
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.path
    }

    /// The modules that this file declares for tests only, as prefixes of their paths from the
    /// crate's `src`.
    pub(super) fn test_modules(&self) -> Vec<String> {
        let directory = match self.within.rsplit_once('/') {
            Some((directory, _)) => format!("{directory}/"),
            None => String::new(),
        };
        let pairs = self.lines.windows(2).filter(|pair| pair[0] == "#[cfg(test)]");
        let names = pairs.filter_map(|pair| pair[1].split_once("mod ")?.1.strip_suffix(';'));
        names.map(|name| format!("{directory}{name}")).collect()
    }

    /// The lines without the tests at the end of the file. Test modules in files of their own are
    /// declared anywhere.
    pub(super) fn code(&self) -> &[String] {
        let mut pairs = self.lines.windows(2);
        let tests =
            pairs.position(|pair| pair[0] == "#[cfg(test)]" && pair[1].contains("mod ") && pair[1].ends_with('{'));
        &self.lines[..tests.unwrap_or(self.lines.len())]
    }

    pub(super) fn code_lines(&self) -> usize {
        self.code().len()
    }

    /// Whether the code uses the crate `name`.
    #[cfg(test)]
    pub(super) fn names_in_code(&self, name: &str) -> bool {
        let mut code = self.code().iter().filter(|line| !line.trim_start().starts_with("//"));
        code.any(|line| begins_path(line, &name.replace('-', "_")))
    }

    /// The same with tests and comments, because the examples in comments are compiled.
    #[cfg(test)]
    pub(super) fn names(&self, name: &str) -> bool {
        let name = name.replace('-', "_");
        self.lines.iter().any(|line| begins_path(line, &name))
    }

    /// Tables and drawings may be wider.
    pub(super) fn wide_comments(&self, most: usize) -> Vec<String> {
        let lines = self.lines.iter().enumerate();
        let wide = lines.filter(|(_, line)| {
            let text = line.trim_start();
            let is_table = text.contains(" | ") || text.contains("    ");
            text.starts_with("//") && !is_table && line.chars().count() > most
        });
        wide.map(|(at, _)| format!("{}:{}", self.path, at + 1)).collect()
    }
}

/// Whether `line` has `name::` at the beginning of a path.
pub(super) fn begins_path(line: &str, name: &str) -> bool {
    line.match_indices(name).any(|(at, _)| {
        let is_inside = line[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == ':');
        !is_inside
            && ["::", " as "]
                .iter()
                .any(|next| line[at + name.len()..].starts_with(next))
    })
}
