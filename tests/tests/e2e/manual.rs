//! Runs the commands that README.md and pages of the book print, in their order.
//!
//! The commands of a page are the lines of its `console` blocks, or only those after `$ ` if the
//! block has any. One shell runs them, in namespaces that give it the addresses and directories of
//! the examples. Each must succeed, unless its comment says `exit code N` or `until Ctrl-C`.
//! Examples that cannot run here are in `sh` blocks.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use dfs_tests::process::path_with_dfs;
use dfs_tests::{Scratch, run};

/// `cargo run` is the program under test. The gate cannot run itself or an installation.
const MACHINE: &str = include_str!("../../suites/steps/manual-machine.sh");

fn commands(page: &str) -> Vec<String> {
    let blocks = page.split("```console\n").skip(1);
    let blocks = blocks.map(|block| block.split("```").next().unwrap().replace("\\\n", " "));
    let mut commands = Vec::new();
    for block in blocks {
        let prompt = if block.starts_with("$ ") { "$ " } else { "" };
        let lines = block.lines().filter_map(|line| line.strip_prefix(prompt));
        commands.extend(
            lines
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
                .map(str::to_owned),
        );
    }
    commands
}

fn script(commands: &[String]) -> String {
    let mut script = MACHINE.to_owned();
    for line in commands {
        // This machine's own /mnt may be in use.
        let moved = line.replace(" /mnt", " /srv/mnt");
        let (command, comment) = moved.split_once(" # ").unwrap_or((&moved, ""));
        let code = comment.split_once("exit code ").map_or("0", |(_, rest)| &rest[..1]);
        writeln!(script, "echo '$ {}'", line.replace('\'', r"'\''")).unwrap();
        if comment.contains("until Ctrl-C") {
            writeln!(script, "timeout -k 5 -s INT 2 {command}\nexpect $? 124")
        } else if command.trim_end().ends_with('&') {
            // A person takes longer than a server to get to the next line.
            writeln!(script, "{command}\nsleep 0.5; kill -0 $!\nexpect $? 0")
        } else {
            writeln!(script, "{command}\nexpect $? {code}")
        }
        .unwrap();
    }
    script
}

/// Each page continues with the cluster that the pages before it have left.
fn follow(pages: &[&str], at_least: usize) {
    follow_after(&[], pages, at_least);
}

fn follow_after(first: &[&str], pages: &[&str], at_least: usize) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let texts = pages.iter().map(|page| fs::read_to_string(root.join(page)).unwrap());
    let commands: Vec<String> = first
        .iter()
        .map(ToString::to_string)
        .chain(texts.flat_map(|text| commands(&text)))
        .collect();
    assert!(commands.len() >= at_least, "{commands:#?}");
    let scratch = Scratch::default();
    fs::write(scratch.path().join("script"), script(&commands)).unwrap();
    // When the shell ends, the kernel ends all processes of its namespace, and so their mounts.
    let mut shell = Command::new("unshare");
    shell.args([
        "--mount",
        "--net",
        "--pid",
        "--fork",
        "--mount-proc",
        "--kill-child",
        "bash",
        "-ec",
        "exec bash -e script 2>&1",
    ]);
    for variable in ["DFS_CLUSTER", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME"] {
        shell.env_remove(variable);
    }
    let followed = run(shell.env("PATH", path_with_dfs(scratch.path())).current_dir(&scratch));
    let said = followed.expect_ok("the page").stdout;
    assert!(said.contains(commands.last().unwrap()), "{said}");
}

#[test]
fn the_commands_of_the_readme_work() {
    follow(&["README.md"], 15);
}

#[test]
fn the_commands_of_operations_work() {
    let pages = [
        "docs/guides/by-hand.md",
        "docs/guides/users.md",
        "docs/guides/volumes.md",
        "docs/guides/monitoring.md",
        "docs/guides/audit.md",
        "docs/guides/mounting.md",
    ];
    follow(&pages, 90);
}

#[test]
fn the_commands_of_getting_started_work() {
    follow(&["docs/start/one-machine.md", "docs/start/first-user.md"], 20);
}

#[test]
fn the_gate_is_the_second_command_of_the_readme() {
    let second = &commands(include_str!("../../../README.md"))[1];
    let gate = include_str!("../../../.ci/run").lines().last().unwrap();
    assert_eq!(gate, format!("exec {second}"));
}

#[test]
fn the_commands_of_the_api_work_without_a_mount() {
    let first = ["dfs dev up /mnt --storage 4", "dfs umount /mnt"];
    follow_after(&first, &["docs/guides/api.md"], 16);
}
