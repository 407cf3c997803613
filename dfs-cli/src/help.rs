//! The command line as people meet it: grouped help, completions and manual pages.

use std::any::TypeId;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Command, CommandFactory};
use dfs_command::{Code, Failure, Outcome, files, output};

use crate::args::Cli;

/// Every verb is in one group, which a test checks.
const GROUPS: &[(&str, &[&str])] = &[
    (
        "Getting started",
        &["dev", "mount", "umount", "login", "logout", "whoami", "import"],
    ),
    (
        "Servers",
        &[
            "bootstrap",
            "join",
            "machine",
            "recover",
            "init",
            "serve",
            "meta",
            "storage",
            "keys",
            "node",
            "client",
            "cert",
            "credentials",
            "csi",
            "api",
        ],
    ),
    (
        "Health and repair",
        &[
            "status", "health", "events", "chain", "resync", "scrub", "session", "upgrade", "risk", "plan",
        ],
    ),
    (
        "Files and volumes",
        &[
            "volume",
            "quota",
            "policy",
            "class",
            "tier",
            "trash",
            "removal",
            "clone",
            "txn",
            "warm",
            "du",
            "watch",
            "feed",
            "where",
            "verify",
            "sync",
            "lock",
            "lease",
            "conflicts",
            "shred",
        ],
    ),
    ("S3", &["gateway", "s3"]),
    ("Snapshots and backups", &["snapshot", "backup", "inventory"]),
    (
        "Users and access",
        &[
            "user",
            "group",
            "role",
            "service",
            "host",
            "acl",
            "token",
            "audit",
            "compliance",
        ],
    ),
    (
        "Watching and measuring",
        &[
            "console", "history", "top", "why", "logs", "trace", "sla", "profile", "bench", "debug",
        ],
    ),
    ("About dfs", &["help", "completions", "manpages", "version"]),
];

const ABOUT_COLUMNS: usize = 84;

pub(crate) fn command() -> Command {
    let command = expand_paths(Cli::command());
    let style = *command.get_styles().get_header();
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, verbs) in GROUPS {
        let _ = writeln!(template, "\n{style}{heading}:{style:#}");
        for verb in *verbs {
            let about = command
                .find_subcommand(verb)
                .and_then(Command::get_about)
                .map(ToString::to_string);
            let lines = dfs_health::wrap(&about.unwrap_or_default(), ABOUT_COLUMNS);
            let _ = writeln!(template, "  {verb:<12} {}", lines.join("\n               "));
        }
    }
    let _ = write!(template, "\n{style}Options:{style:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}

/// A shell leaves `~` alone after `=`, in quotes and in variables.
fn expand_paths(command: Command) -> Command {
    let command = command.mut_args(|argument| {
        if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            argument.value_parser(PathBufValueParser::new().map(files::expand))
        } else {
            argument
        }
    });
    command.mut_subcommands(expand_paths)
}

pub(crate) fn print(verbs: &[String]) -> Outcome {
    let mut whole = command();
    whole.build();
    let mut found = &mut whole;
    for verb in verbs {
        let above = found.get_bin_name().unwrap_or("dfs").to_owned();
        found = found
            .find_subcommand_mut(verb)
            .ok_or_else(|| Failure::usage(format!("{above} has no verb {verb:?}; see: {above} --help")))?;
    }
    // A closed pipe is no error.
    let _ = found.print_help();
    Ok(Code::Ok)
}

pub(crate) fn completions(shell: clap_complete::Shell) -> Code {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "dfs", &mut script);
    let _ = std::io::Write::write_all(&mut std::io::stdout(), &script);
    Code::Ok
}

pub(crate) fn manpages(directory: &Path) -> Outcome {
    files::make_public_directories(&std::path::absolute(directory)?)?;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    clap_mangen::generate_to(Cli::command(), directory)
        .with_context(|| format!("cannot write to {}", directory.display()))?;
    output::line(&format!("The pages are in {}; begin with dfs.1", directory.display()));
    Ok(Code::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verb_is_in_one_group() {
        let command = command();
        let mut verbs: Vec<_> = command
            .get_subcommands()
            .filter(|verb| !verb.is_hide_set())
            .map(Command::get_name)
            .collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, verbs)| verbs.iter().copied()).collect();
        verbs.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(verbs, grouped);
        command.debug_assert();
    }
}
