//! `dfs keys` and `dfs shred`: the key service, for administrators.

mod backup;
mod custodians;
mod restore;
mod retire;
mod setup;
mod show;
mod snapshot;

pub(crate) use restore::Unsealed;
pub(crate) use retire::shred;

use crate::args::KeysVerb;
use crate::failure::Outcome;
use crate::system::runtime::block_on;

pub(crate) fn run(verb: &KeysVerb) -> Outcome {
    match verb {
        KeysVerb::Status(arguments) => block_on(show::status(arguments)),
        KeysVerb::List(arguments) => block_on(show::list(arguments)),
        KeysVerb::Rotate {
            volume, wait, cluster, ..
        } => {
            let until = if *wait {
                retire::Until::Destroyed
            } else {
                retire::Until::Begun
            };
            block_on(retire::rotate(volume.as_deref(), until, cluster))
        }
        KeysVerb::Backup(arguments) => block_on(backup::run(arguments)),
        KeysVerb::Restore(arguments) => restore::run(arguments),
        KeysVerb::Server(verb) => crate::cluster::servers::run(dfs_common::Role::Keys, verb),
        KeysVerb::Custodians(verb) => custodians::run(verb),
        KeysVerb::Setup {
            directory,
            servers,
            data,
        } => setup::run(directory, servers, data.as_deref()),
    }
}
