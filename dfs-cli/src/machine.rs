//! `dfs machine`.

use dfs_admin::Admin;
use dfs_admin::machine::list::MachineView;
use dfs_admin::machine::tokens::JoinTokenView;
use dfs_command::{Code, Outcome, Table, output};
use dfs_setup::machine::home::Home;
use dfs_setup::machine::{departed, services};

use crate::args::machines::MachineVerb;
use crate::calling;
use crate::cluster::stopping;

pub(crate) fn run(verb: &MachineVerb) -> Outcome {
    match verb {
        MachineVerb::List(show) => calling::list(show, Admin::machine_list, |all| print(all)),
        MachineVerb::Add(it) => it.token(Admin::machine_add),
        MachineVerb::Replace(it) => it.token(Admin::machine_replace),
        MachineVerb::Tokens(show) => calling::list(show, Admin::machine_tokens, |all| print_tokens(all)),
        MachineVerb::Revoke(it) => it.send(Admin::machine_revoke),
        MachineVerb::Drain(it) => it.send(Admin::machine_drain),
        MachineVerb::Remove(it) => it.send(Admin::machine_remove),
        MachineVerb::Undrain(it) => it.send(Admin::machine_undrain),
        MachineVerb::Maintenance(it) => it.send(Admin::machine_maintenance),
        MachineVerb::OkToStop(it) => stopping::show(it, Admin::machine_ok_to_stop),
        MachineVerb::Start(local) => departed::start_the_rest(&Home::existing(local.directory.as_deref())?),
        MachineVerb::Stop(local) => services::stop(&Home::existing(local.directory.as_deref())?).map(|()| Code::Ok),
    }
}

fn print(views: &[MachineView]) {
    output::table(
        ["MACHINE", "STATE", "DUTY", "RACK", "SITE", "USED", "TOTAL", "SERVERS"],
        views,
        |it| {
            [
                it.name.clone(),
                output::coloured(it.state),
                output::or_dash(&it.duties.iter().map(ToString::to_string).collect::<Vec<_>>()),
                output::or_dash(it.rack.as_slice()),
                output::or_dash(it.site.as_slice()),
                output::bytes(it.used_bytes),
                output::bytes(it.total_bytes),
                it.servers.join(" "),
            ]
        },
    );
}

fn print_tokens(views: &[JoinTokenView]) {
    let mut table = Table::new(&["ID", "ADMITS", "USES LEFT", "UNTIL", "BY"]);
    for it in views {
        table.row([&it.id, &it.admits, &it.uses_left.to_string(), &it.until, &it.by].map(String::clone));
    }
    table.print();
}
