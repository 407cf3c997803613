//! The verbs, flags, exit codes and configuration keys of every release are still there.

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory};
use dfs_command::Code;
use dfs_common::config::{CipherLibrary, ClusterConfig, MetaServer, NodeSection, Pacing, WrapperConfig};

use crate::args::Cli;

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

/// Each operation must be a verb, whose help becomes its summary.
#[test]
fn the_description_of_the_api_is_up_to_date_and_has_lost_nothing() {
    let dfs = Cli::command();
    let description = dfs_api::description::describe(&|name| {
        let verb = name
            .split(' ')
            .fold(&dfs, |above, word| above.find_subcommand(word).expect(name));
        verb.get_about()
            .unwrap()
            .to_string()
            .split(" (exit code")
            .next()
            .unwrap()
            .to_owned()
    });
    let (path, text) = (
        concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/openapi.json"),
        in_lines(&description, 3) + "\n",
    );
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &text).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == text,
        "openapi.json is out of date: run this test with UPDATE_DOCS=1"
    );
    let mut promised = BTreeSet::new();
    let names = |schema: &serde_json::Value| {
        schema["properties"]
            .as_object()
            .into_iter()
            .flat_map(|it| it.keys().cloned())
            .collect::<Vec<_>>()
    };
    for (route, methods) in description["paths"].as_object().unwrap() {
        let (method, it) = methods.as_object().unwrap().iter().next().unwrap();
        let status = it["responses"].as_object().unwrap().keys().min().unwrap();
        let mut fields = names(&it["requestBody"]["content"]["application/json"]["schema"]);
        fields.extend(
            it["parameters"]
                .as_array()
                .unwrap()
                .iter()
                .filter_map(|it| Some(it["name"].as_str()?.to_owned())),
        );
        promised.extend(
            fields
                .iter()
                .chain([status])
                .map(|field| format!("{method} {route} {field}")),
        );
    }
    let schemas = description["components"]["schemas"].as_object().unwrap();
    for (name, schema) in schemas {
        promised.extend(names(schema).iter().map(|field| format!("{name}.{field}")));
    }
    promised.extend(
        schemas["Error"]["properties"]["code"]["enum"]
            .as_array()
            .unwrap()
            .iter()
            .map(|code| format!("error {code}")),
    );
    dfs_interface::check("API", &promised);
}

/// One line for each operation and schema, since the program contains this text.
fn in_lines(value: &serde_json::Value, depth: usize) -> String {
    let Some(all) = value.as_object().filter(|_| depth > 0) else {
        return value.to_string();
    };
    let lines: Vec<_> = all
        .iter()
        .map(|(name, it)| format!("{name:?}: {}", in_lines(it, depth - 1)))
        .collect();
    format!("{{\n{}}}", lines.join(",\n"))
}
