//! Reads topology files.

use std::path::Path;

use dfs_client::config_file::explain;
use dfs_command::{Failure, Outcome};
use dfs_planner::Topology;

/// Largest topology file. Ten thousand nodes take 2 MiB; the planner refuses that many, and its
/// message names their number.
const MAX_BYTES: u64 = 4 << 20;

pub(crate) fn read(path: &Path) -> Outcome<Topology> {
    let failed = |why: String| Failure::usage(format!("{}: {why}", path.display()));
    let text = dfs_crypto::file::read_text(path, MAX_BYTES).map_err(|error| match error.kind() {
        std::io::ErrorKind::FileTooLarge => failed("is larger than 4 MiB: describe a part of the system".to_owned()),
        _ => failed(error.to_string()),
    })?;
    toml::from_str(&text).map_err(|error| failed(explain(&error, &text)))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;
    use std::time::{Duration, Instant};

    use super::*;

    fn refusal(text: &str) -> String {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("system.toml");
        std::fs::write(&path, text).unwrap();
        let line = read(&path).unwrap_err().line();
        assert!(!line.contains('\n') && line.len() < 300, "{line}");
        line.rsplit_once("system.toml: ").unwrap().1.to_owned()
    }

    fn node(name: &str, more: &str) -> String {
        format!("[[node]]\nname = \"{name}\"\nfailure = \"crash\"\ncpu_load = 0.5\n{more}\n")
    }

    #[test]
    fn each_mistake_is_one_clear_line() {
        let a = node("a", "services = [\"A\", \"B\", \"C\"]");
        let circle = "[service.A]\nneeds = [\"B\"]\n[service.B]\nneeds = [\"C\"]\n[service.C]\nneeds = [\"B\"]";
        for (text, expected) in [
            (String::new(), "it describes no node"),
            (a.replace("0.5", "-0.5"), "line 4: -0.5 is not between 0 and 1"),
            (a.replace("0.5", "nan"), "line 4: NaN is not between 0 and 1"),
            (
                a.replace("crash", "flaky"),
                "line 3: unknown variant `flaky`, expected one of `byzantine`, `crash`, `omission`",
            ),
            (node("a", "colour = 1"), "line 5: unknown field `colour`"),
            (node("a", "redundancy = 0"), "line 5: invalid value: integer `0`"),
            (
                node("a", "criticality = -1"),
                "criticality -1 of a is not a number above 0",
            ),
            (node("a\\u001b[2J", ""), "\"a\\u{1b}[2J\" is no name"),
            (a.repeat(2), "two nodes have the name a"),
            (
                format!("{a}{circle}"),
                "services need each other in a circle: B -> C -> B",
            ),
            (
                format!("{a}[service.A]\nneeds = [\"D\"]"),
                "A needs D, which no node offers",
            ),
            (
                format!("{a}[service.D]"),
                "[service.D] describes a service that no node offers",
            ),
            (
                format!("{a}[service.A]\nnodes_needed = 2"),
                "A needs 2 nodes, and 1 offer it",
            ),
            (
                node("a", "services = [\"dfs-storage\"]"),
                "dfs-storage needs 3 nodes, and 1 offer it",
            ),
            ("x".to_owned(), "line 1: "),
        ] {
            let line = refusal(&text);
            assert!(line.starts_with(expected), "{line}\ninstead of {expected}");
        }
    }

    #[test]
    fn ten_thousand_nodes_are_refused_at_once() {
        let mut text = String::new();
        for number in 0..10_000 {
            write!(text, "{}", node(&format!("node-{number}"), "services = [\"A\"]")).unwrap();
        }
        let start = Instant::now();
        let line = refusal(&text);
        assert!(line.starts_with("it describes 10000 nodes, and at most 1000"), "{line}");
        assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
        assert!(refusal(&" ".repeat(5 << 20)).contains("4 MiB"));
    }
}
