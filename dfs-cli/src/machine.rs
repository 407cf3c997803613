//! `dfs machine`.

use dfs_admin::Admin;
use dfs_admin::machine::list::MachineView;
use dfs_admin::machine::tokens::JoinTokenView;
use dfs_command::{Code, Outcome, output};
use dfs_setup::machine::home::Home;
use dfs_setup::machine::{departed, services};
use itertools::Itertools;

use crate::args::machines::MachineVerb;
use crate::calling;
use crate::cluster::stopping;
use crate::columns::Columns;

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
    Columns::of(views)
        .column("MACHINE", |it| &it.name)
        .column("STATE", |it| output::coloured(it.state))
        .optional("DUTY", |it| (!it.duties.is_empty()).then(|| it.duties.iter().join(",")))
        .optional("RACK", |it| it.rack.as_ref())
        .optional("SITE", |it| it.site.as_ref())
        .column("USED", |it| output::bytes(it.used_bytes))
        .column("TOTAL", |it| output::bytes(it.total_bytes))
        .column("SERVERS", |it| it.servers.join(" "))
        .print();
}

fn print_tokens(views: &[JoinTokenView]) {
    Columns::of(views)
        .column("ID", |it| &it.id)
        .column("ADMITS", |it| &it.admits)
        .column("USES LEFT", |it| it.uses_left)
        .column("UNTIL", |it| &it.until)
        .column("BY", |it| &it.by)
        .print();
}
