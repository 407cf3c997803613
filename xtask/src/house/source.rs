//! One source file, and the measurements of it. The file is formatted by rustfmt, so its
//! indentation shows where a function ends.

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
        let is_tests_own = !path.starts_with(&source) || directory.ends_with("tests");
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

    /// The functions: the line of each, and what follows its `fn`.
    fn functions(&self) -> impl Iterator<Item = (usize, &str)> {
        self.code().iter().enumerate().filter_map(|(start, line)| {
            let (before, after) = line.split_once("fn ")?;
            let is_function = before.split_whitespace().all(|word| {
                word.starts_with("pub") || word.ends_with(')') || matches!(word, "async" | "const" | "unsafe")
            });
            is_function.then_some((start, after))
        })
    }

    pub(super) fn long_functions(&self, most: usize) -> Vec<String> {
        let code = self.code();
        let mut found = Vec::new();
        for (start, after) in self.functions() {
            // A trait can declare a function without a body.
            let last_of_signature = code[start..].iter().find(|line| line.ends_with(['{', '}', ';']));
            if last_of_signature.is_some_and(|line| line.ends_with(';')) {
                continue;
            }
            let end = format!("{}}}", " ".repeat(indent(&code[start])));
            let length = code[start..].iter().position(|line| *line == end).unwrap_or(0) + 1;
            if length > most {
                found.push(format!("{}:{} {} has {length}", self.path, start + 1, name(after)));
            }
        }
        found
    }

    /// Parameters of type `bool`. A trait's functions count where the trait is declared, not where
    /// it is implemented, so those of foreign traits do not count.
    pub(super) fn bool_parameters(&self) -> Vec<String> {
        let code = self.code();
        let mut found = Vec::new();
        for (start, after) in self.functions() {
            if implements_trait(code, start) {
                continue;
            }
            let end = code[start..]
                .iter()
                .position(|line| line.contains(['{', ';']))
                .unwrap_or(0);
            let signature = [&[after.to_owned()], &code[start + 1..=start + end]].concat().join(" ");
            for parameter in parameters(&signature) {
                if let Some(parameter) = parameter.strip_suffix(": bool") {
                    found.push(format!("{}:{} {}: {parameter}", self.path, start + 1, name(after)));
                }
            }
        }
        found
    }

    /// Places that build an error from a code and a text, instead of from a `Reason`.
    pub(super) fn errors_from_text(&self) -> Vec<String> {
        let lines = self.code().iter().enumerate();
        let with = lines.filter(|(_, line)| {
            let mut calls = line.match_indices("Error::new(");
            !line.trim_start().starts_with("//")
                && calls.any(|(at, _)| {
                    let before = &line[..at];
                    !before.ends_with(|c: char| c.is_alphanumeric() || c == '"') && !before.ends_with("io::")
                })
        });
        with.map(|(at, _)| format!("{}:{}", self.path, at + 1)).collect()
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

    pub(super) fn lines_with(&self, words: &[&str]) -> Vec<String> {
        let lines = self.code().iter().enumerate();
        let with = lines.filter(|(_, line)| {
            let is_there = |word: &&str| line.contains(*word) && !line.contains(&format!("\"{word}"));
            !line.trim_start().starts_with("//") && words.iter().any(is_there)
        });
        with.map(|(at, line)| format!("{}:{} {}", self.path, at + 1, line.trim()))
            .collect()
    }
}

/// Whether `line` has `name::` at the beginning of a path.
pub(super) fn begins_path(line: &str, name: &str) -> bool {
    line.match_indices(name).any(|(at, _)| {
        let is_inside = line[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == ':');
        !is_inside && line[at + name.len()..].starts_with("::")
    })
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// The name at the beginning of a signature.
fn name(signature: &str) -> &str {
    signature.split(['(', '<']).next().unwrap_or("")
}

/// Whether the function at line `start` belongs to an `impl Trait for Type`.
fn implements_trait(code: &[String], start: usize) -> bool {
    let outer = indent(&code[start]).checked_sub(4);
    let opens = |line: &&String| Some(indent(line)) == outer && line.trim_start().starts_with(char::is_alphabetic);
    let block = code[..start]
        .iter()
        .rev()
        .filter(opens)
        .find(|line| line.trim() != "where");
    block.is_some_and(|line| line.trim_start().starts_with("impl") && line.contains(" for "))
}

/// The parameters of a function, without its name and its generics.
fn parameters(signature: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut depth = 0;
    let mut parameter: Option<String> = None;
    // The arrow of a result is no bracket.
    for c in signature.replace("->", "").chars() {
        match c {
            '(' if depth == 0 => parameter = Some(String::new()),
            ')' if depth == 1 && parameter.is_some() => break,
            ',' if depth == 1 => found.extend(parameter.replace(String::new())),
            _ => parameter.iter_mut().for_each(|parameter| parameter.push(c)),
        }
        match c {
            '(' | '[' | '<' => depth += 1,
            ')' | ']' | '>' => depth -= 1,
            _ => {}
        }
    }
    found.extend(parameter);
    found.iter().map(|parameter| parameter.trim().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        Source {
            path: "a.rs".to_owned(),
            within: "a.rs".to_owned(),
            is_test: false,
            lines: text.lines().map(str::to_owned).collect(),
        }
    }

    #[test]
    fn a_declaration_is_not_as_long_as_the_next_function() {
        let text = "\
trait Own {
    fn declared(
        &self,
    );
    fn long(
        &self,
    ) {
        work();
    }
}";
        assert_eq!(source(text).long_functions(3), ["a.rs:5 long has 5"]);
    }

    #[test]
    fn bool_parameters_are_found_where_they_are_declared() {
        let text = "\
fn plain(a: u8, b: bool) -> bool {}
pub(super) async fn generic<F: Fn(bool) -> bool>(f: F, is_last: bool) {}
fn without(f: impl Fn(bool), pair: (u8, bool), c: Option<bool>) {}
pub trait Own {
    fn several(
        &self,
        mut d: bool,
    );
}
impl<T> Own for T
where
    T: Clone,
{
    fn several(&self, d: bool) {}
}
impl Type {
    fn method(&self, e: bool) {}
}
";
        assert_eq!(
            source(text).bool_parameters(),
            [
                "a.rs:1 plain: b",
                "a.rs:2 generic: is_last",
                "a.rs:5 several: mut d",
                "a.rs:17 method: e"
            ]
        );
    }

    #[test]
    fn errors_of_other_types_do_not_count() {
        let text = "\
Error::new(ErrorCode::Internal, text)
.map_err(|error| dfs_common::Error::new(code, error))
io::Error::new(kind, text)
AnyError::new(&error)
// Error::new(
";
        assert_eq!(source(text).errors_from_text(), ["a.rs:1", "a.rs:2"]);
    }
}
