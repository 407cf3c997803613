//! Whole machines: `dfs bootstrap`, `dfs join` with a machine's token, `dfs machine` and
//! `dfs recover`.

mod bootstrap;
mod consent;
mod departed;
mod disks;
mod home;
mod join;
mod list;
mod manage;
mod recover;
mod restart;
mod services;
mod setup;
mod tokens;

use std::io::IsTerminal;

pub(crate) use self::bootstrap::bootstrap;
use self::consent::Consent;
use self::home::Home;
pub(crate) use self::join::join;
pub(crate) use self::recover::recover;
pub(crate) use self::restart::restart_in_turn;
use crate::args::MachineVerb;
use crate::cluster::stopping;
use crate::failure::{Code, Outcome};
use crate::system::runtime::block_on;

pub(crate) fn run(verb: &MachineVerb) -> Outcome {
    match verb {
        MachineVerb::List(show) => block_on(list::show(show)),
        MachineVerb::Add {
            count,
            disks_only,
            token,
        } => {
            let seat = dfs_common::wire::machines::Seat {
                spreads_groups: !disks_only,
                ..Default::default()
            };
            block_on(tokens::add(vec![seat; usize::from(*count)], token))
        }
        MachineVerb::Replace { name, yes, token } => {
            // Scripts were never asked.
            let consent = if *yes || !std::io::stdin().is_terminal() {
                Consent::Given
            } else {
                Consent::Ask
            };
            block_on(tokens::replace(name, consent, token))
        }
        MachineVerb::Tokens(show) => block_on(tokens::list(show)),
        MachineVerb::Revoke { token, cluster } => block_on(tokens::revoke(token, cluster)),
        MachineVerb::Drain(arguments) => block_on(manage::empty(manage::Goal::Drained, arguments)),
        MachineVerb::Remove(arguments) => block_on(manage::empty(manage::Goal::Removed, arguments)),
        MachineVerb::Undrain { which, cluster } => block_on(manage::change(manage::UNDRAIN, which, cluster)),
        MachineVerb::Maintenance { which, end, cluster } => {
            let change = if *end {
                manage::END_MAINTENANCE
            } else {
                manage::BEGIN_MAINTENANCE
            };
            block_on(manage::change(change, which, cluster))
        }
        MachineVerb::OkToStop { which, show } => {
            block_on(stopping::check(|status| list::servers_in(status, &which.names), show))
        }
        MachineVerb::Start(local) => departed::start_the_rest(&Home::existing(local.directory.as_deref())?),
        MachineVerb::Stop(local) => services::stop(&Home::existing(local.directory.as_deref())?).map(|()| Code::Ok),
    }
}
