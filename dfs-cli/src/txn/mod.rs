//! `dfs txn` (docs/guides/transactions.md).

mod changes;
mod input;
mod list;
mod marks;
mod moves;
mod overlay;
mod run;

use dfs_admin::admin::Admin;
use dfs_command::Outcome;

use crate::args::txn::TxnVerb;

pub(crate) fn run(verb: &TxnVerb) -> Outcome {
    match verb {
        TxnVerb::Run(arguments) => run::run(arguments),
        TxnVerb::List(show) => crate::calling::list(show, Admin::txn_list, |all| list::print(all)),
    }
}
