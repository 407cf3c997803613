//! `dfs keys` and `dfs shred`: the key service, for administrators.

pub(crate) mod show;

use dfs_admin::Admin;
use dfs_command::{Code, Outcome, block_on};
use dfs_setup::keys::{backup, custodians, restore, setup};

use crate::args::keys::KeysVerb;
use crate::calling;

pub(crate) fn run(verb: &KeysVerb) -> Outcome {
    match verb {
        KeysVerb::Status(arguments) => show::status(arguments),
        KeysVerb::List(it) => it.print(Admin::keys_list, |all| show::print_list(all)),
        KeysVerb::Rotate(it) => match calling::call(&it.cluster, Admin::keys_rotate, &it.request)?.skipped_files {
            0 => Ok(Code::Ok),
            _ => Ok(Code::Degraded),
        },
        KeysVerb::Backup(arguments) => block_on(backup::run(arguments)),
        KeysVerb::Restore(arguments) => restore::run(arguments),
        KeysVerb::Server(verb) => dfs_setup::servers::moving::run(dfs_common::Role::Keys, verb),
        KeysVerb::Custodians(verb) => custodians::run(verb),
        KeysVerb::Setup {
            directory,
            servers,
            data,
        } => setup::run(directory, servers, data.as_deref()),
    }
}
