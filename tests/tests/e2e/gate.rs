//! Keeps `tests/outside-the-gate.txt` true.

use std::collections::BTreeSet;
use std::process::Command;

fn tests(options: &[&str]) -> BTreeSet<String> {
    let listed = dfs_tests::run(Command::new(std::env::current_exe().unwrap()).args(options)).stdout;
    let names = listed.lines().filter_map(|line| line.strip_suffix(": test"));
    names.map(str::to_owned).collect()
}

#[test]
fn every_test_outside_the_gate_names_what_covers_it() {
    let list = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/outside-the-gate.txt")).unwrap();
    let names = list.lines().filter(|line| line.starts_with(char::is_alphabetic));
    let (outside, all): (BTreeSet<String>, _) = (names.map(str::to_owned).collect(), tests(&["--list"]));
    for name in tests(&["--list", "--ignored"]) {
        assert!(outside.contains(&name), "the list lacks {name}");
    }
    for name in &outside {
        assert!(all.contains(name), "there is no test {name}");
        assert!(list.contains(&format!("\n{name}\n    ")), "nothing covers {name}");
    }
    let covers = list.lines().filter_map(|line| line.strip_prefix("    "));
    for cover in covers.filter(|line| !line.contains(' ')) {
        assert!(
            all.contains(cover) && !outside.contains(cover),
            "the gate does not run {cover}"
        );
    }
}
