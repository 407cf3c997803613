//! The verbs, flags, exit codes and configuration keys of every release are still there.

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory};
use dfs_common::config::{CipherLibrary, ClusterConfig, MetaServer, NodeSection, Pacing, WrapperConfig};

use crate::args::Cli;
use crate::failure::Code;

/// Every way to write an argument, and every value that is named for it.
fn forms(argument: &Arg) -> Vec<String> {
    let longs = argument
        .get_long()
        .into_iter()
        .chain(argument.get_all_aliases().unwrap_or_default());
    let shorts = argument
        .get_short()
        .into_iter()
        .chain(argument.get_all_short_aliases().unwrap_or_default());
    let mut names: Vec<String> = longs.map(|long| format!("--{long}")).collect();
    names.extend(shorts.map(|short| format!("-{short}")));
    names.extend(argument.get_index().map(|index| format!("argument {index}")));
    let takes_value = argument.get_action().takes_values();
    let suffix = if takes_value && !argument.is_positional() {
        " VALUE"
    } else {
        ""
    };
    let mut forms: Vec<String> = names.iter().map(|name| format!("{name}{suffix}")).collect();
    forms.extend(argument.get_env().map(|variable| format!("${}", variable.display())));
    for value in argument.get_possible_values().iter().filter(|_| takes_value) {
        forms.extend(
            value
                .get_name_and_aliases()
                .map(|value| format!("{} {value}", names[0])),
        );
    }
    forms
}

fn collect(command: &Command, path: &str, verbs: &mut BTreeSet<String>, flags: &mut BTreeSet<String>) {
    verbs.insert(path.to_owned());
    // Global flags are listed once.
    let is_own = |argument: &&Arg| path == "dfs" || !(argument.is_global_set() || argument.get_id() == "help");
    let arguments = command.get_arguments().filter(is_own).flat_map(forms);
    flags.extend(arguments.map(|form| format!("{path} {form}")));
    // Hidden verbs are those with which dfs calls itself.
    for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
        for name in [verb.get_name()].into_iter().chain(verb.get_all_aliases()) {
            collect(verb, &format!("{path} {name}"), verbs, flags);
        }
    }
}

#[test]
fn verbs_and_flags_are_those_of_the_list() {
    let (mut command, mut verbs, mut flags) = (Cli::command(), BTreeSet::new(), BTreeSet::new());
    command.build();
    collect(&command, "dfs", &mut verbs, &mut flags);
    dfs_interface::check("verb", &verbs);
    dfs_interface::check("flag", &flags);
}

#[test]
fn exit_codes_are_those_of_the_list() {
    let codes = [Code::Ok, Code::Failed, Code::Usage, Code::Degraded, Code::Unreachable];
    dfs_interface::check(
        "exit code",
        &codes.map(|code| format!("{} {code:?}", code as u8)).into(),
    );
}

/// The path of every key, with the values that select something.
fn keys(path: &str, value: &toml::Value, found: &mut BTreeSet<String>) {
    match value {
        toml::Value::Table(table) => {
            for (key, value) in table {
                keys(format!("{path}.{key}").trim_start_matches('.'), value, found);
            }
        }
        toml::Value::Array(items) => items.iter().for_each(|item| keys(path, item, found)),
        toml::Value::String(word) if word.starts_with(char::is_alphabetic) => {
            found.insert(format!("{path} = {word}"));
        }
        _ => {
            found.insert(path.to_owned());
        }
    }
}

/// The literals name every field, so a new key does not compile until it is here too.
#[test]
fn configuration_keys_are_those_of_the_list() {
    let address = "127.0.0.1:1".parse().unwrap();
    let pkcs11 = WrapperConfig::Pkcs11 {
        module: "/".into(),
        token: String::new(),
        pin_file: "/".into(),
    };
    let open_bao = WrapperConfig::OpenBao {
        url: String::new(),
        token_file: "/".into(),
        ca_file: Some("/".into()),
    };
    let mut found = BTreeSet::new();
    for (wrapper, pacing) in [(pkcs11, Pacing::On), (open_bao, Pacing::Off)] {
        let config = ClusterConfig {
            cluster: String::new(),
            credentials: "/".into(),
            cipher_library: CipherLibrary::AesGcm,
            node: Some(NodeSection {
                name: String::new(),
                listen: address,
                advertise: Some(address),
                host: Some(String::new()),
                machine: Some(String::new()),
                rack: Some(String::new()),
                site: Some(String::new()),
                data_must_exist: true,
                stand_in: true,
                data: "/".into(),
                metrics: Some(address),
                capacity_bytes: Some(1),
                scrub_mib_per_s: Some(1),
                snapshot_every: Some(1),
                pacing: Some(pacing),
                wrapper: Some(wrapper),
            }),
            meta: vec![MetaServer { id: 1, address }],
            keys: vec![MetaServer { id: 1, address }],
            names: [].into(),
            follow_moves: true,
            byzantine: false,
            confirm_reads: false,
            sign_writes: false,
        };
        let written = toml::Value::try_from(&config).unwrap();
        keys("", &written, &mut found);
        assert_eq!(written.try_into::<ClusterConfig>().unwrap(), config);
    }
    for library in CipherLibrary::ALL {
        keys("cipher_library", &toml::Value::try_from(library).unwrap(), &mut found);
    }
    dfs_interface::check("configuration key", &found);
    let manual = include_str!("../../docs/reference/configuration.md");
    for key in found.iter().filter_map(|line| line.split(' ').next()) {
        assert!(
            manual.contains(&format!("`{key}`")),
            "docs/reference/configuration.md lacks {key}"
        );
    }
}
