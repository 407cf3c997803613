//! Generates the manual's page for each verb from its `--help`.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;

use clap::{Command, CommandFactory};

use crate::args::Cli;

const BOOK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs");
const PAGES: &str = "reference/commands";
const NOTICE: &str = "<!-- A test in dfs-cli/src/reference.rs prints this file; do not edit it. -->\n";

fn verbs(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|verb| !verb.is_hide_set())
}

/// Appends the help of a verb, and of those below it. The index has the global flags.
fn describe(verb: &Command, path: &str, page: &mut String) {
    let mut shown = verb.clone().mut_args(|argument| {
        let is_hidden = argument.is_hide_set() || argument.is_global_set() || argument.get_id() == "help";
        let has_value = argument.get_action().takes_values();
        argument.hide(is_hidden).hide_env_values(has_value)
    });
    let level = "#".repeat(path.matches(' ').count());
    write!(page, "\n{level} {path}\n\n{}", fenced(&mut shown)).unwrap();
    for below in verbs(verb) {
        describe(below, &format!("{path} {}", below.get_name()), page);
    }
}

fn fenced(command: &mut Command) -> String {
    let help = command.render_long_help().to_string();
    let lines: Vec<&str> = help.trim().lines().map(str::trim_end).collect();
    format!("```text\n{}\n```\n", lines.join("\n"))
}

/// The pages by their paths in the book, and the table of contents with an entry for each.
fn pages() -> BTreeMap<String, String> {
    let mut dfs = Cli::command().term_width(100);
    dfs.build();
    let mut index = format!("{NOTICE}\n# Commands\n\n| command | purpose |\n|---|---|\n");
    let (mut pages, mut entries) = (BTreeMap::new(), String::new());
    for (name, verb) in verbs(&dfs)
        .map(|verb| (verb.get_name(), verb))
        .collect::<BTreeMap<_, _>>()
    {
        let mut page = NOTICE.to_owned();
        describe(verb, &format!("dfs {name}"), &mut page);
        pages.insert(format!("{PAGES}/{name}.md"), page);
        writeln!(index, "| [dfs {name}]({name}.md) | {} |", verb.get_about().unwrap()).unwrap();
        writeln!(entries, "  - [dfs {name}]({PAGES}/{name}.md)").unwrap();
    }
    let global = dfs.mut_args(|argument| {
        let has_value = argument.get_action().takes_values();
        argument.hide_env_values(has_value)
    });
    let global = fenced(&mut global.help_template("Options:\n{options}{after-help}"));
    write!(index, "\n## For every command\n\n{global}").unwrap();
    pages.insert(format!("{PAGES}/README.md"), index);

    let summary = fs::read_to_string(Path::new(BOOK).join("SUMMARY.md")).unwrap();
    let others = summary
        .split_inclusive('\n')
        .filter(|line| !line.starts_with("  - [dfs "));
    let head = format!("({PAGES}/README.md)\n");
    let summary = others.collect::<String>().replace(&head, &format!("{head}{entries}"));
    pages.insert("SUMMARY.md".to_owned(), summary);
    pages
}

#[test]
fn the_page_of_each_verb_is_up_to_date() {
    for (name, text) in pages() {
        let path = Path::new(BOOK).join(&name);
        if std::env::var_os("UPDATE_DOCS").is_some() {
            fs::write(&path, &text).unwrap();
        }
        assert!(
            fs::read_to_string(path).is_ok_and(|found| found == text),
            "docs/{name} is out of date: run this test with UPDATE_DOCS=1"
        );
    }
}
