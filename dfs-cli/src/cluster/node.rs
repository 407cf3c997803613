//! `dfs node`: adds, inspects, maintains and removes storage nodes.

use std::path::Path;

use dfs_admin::Admin;
use dfs_admin::cluster::node::NodeView;
use dfs_command::{Code, Outcome, output};
use dfs_common::ChainId;
use dfs_health::chain_list;
use dfs_setup::init;

use crate::args::servers::NodeVerb;
use crate::calling;

pub(crate) fn run(verb: &NodeVerb) -> Outcome {
    match verb {
        NodeVerb::Add { directory, node, data } => add(directory, node, data.as_deref()),
        NodeVerb::Token(it) => it.token(Admin::node_token),
        NodeVerb::List(show) => calling::list(show, Admin::node_list, |all| super::tables::print_storage(all)),
        NodeVerb::Show(it) => it.print(Admin::node_show, print),
        NodeVerb::Drain(it) => it.send(Admin::node_drain),
        NodeVerb::Undrain(it) => it.send(Admin::node_undrain),
        NodeVerb::Maintenance(it) => it.send(Admin::node_maintenance),
        NodeVerb::Remove(it) => it.send(Admin::node_remove),
        NodeVerb::Trust(it) => it.send(Admin::node_trust),
        NodeVerb::AcceptDataLoss(it) => it.send(Admin::node_accept_data_loss),
        NodeVerb::OkToStop(it) => super::stopping::show(it, Admin::node_ok_to_stop),
    }
}

fn print(view: &NodeView) {
    let (name, chains) = (&view.name, view.chains.iter().copied().map(ChainId).collect::<Vec<_>>());
    output::line(&format!(
        "{name}   {}   {}   {} of {}",
        view.duty,
        if view.alive { "up" } else { "down" },
        output::bytes(view.used_bytes),
        output::bytes(view.total_bytes)
    ));
    if chains.is_empty() {
        output::line("in no chain");
    } else {
        output::line(&format!("in {}", chain_list(&chains)));
    }
}

fn add(directory: &Path, node: &str, data: Option<&str>) -> Outcome {
    let directory = std::path::absolute(directory)?;
    let member = dfs_command::addresses::parse_member(node)?;
    let home = init::add_storage(&directory, &member, data)?;
    output::line(&format!("{} is ready. Next:", home.display()));
    output::line("  1. copy it to its machine, keep its files readable by the server alone");
    output::line("  2. there: dfs storage --config node.toml");
    output::line("It joins, and chains move to it by themselves: dfs chain watch");
    Ok(Code::Ok)
}
