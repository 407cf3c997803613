//! `dfs user`, `dfs service` and `dfs host`.

use std::path::Path;

use clap::Args;
use dfs_admin::principals::manage::{HostRequest, PrincipalRequest, PrincipalToken};
use dfs_admin::principals::view::{self, NameRequest, PrincipalDetail, PrincipalFilter, PrincipalView};
use dfs_admin::{Admin, Method, NewToken, Receipt};
use dfs_command::output::{self, or_dash};
use dfs_command::{Code, Failure, Outcome, block_on, config};
use dfs_common::{CertificateIssue, NodeName, UserId};
use dfs_setup::members::issuing::{check_target, issue};

use crate::args::principals::PrincipalVerb;
use crate::calling::{self, Action};

/// The operations for one kind of principal.
pub(crate) struct Methods<R> {
    noun: &'static str,
    add: Method<R, PrincipalView>,
    list: Method<PrincipalFilter, Vec<PrincipalView>>,
    show: Method<NameRequest, PrincipalDetail>,
    set: Method<R, Receipt>,
    disable: Method<NameRequest, Receipt>,
    enable: Method<NameRequest, Receipt>,
    remove: Method<NameRequest, Receipt>,
    token: Method<PrincipalToken, NewToken>,
}

pub(crate) const USERS: Methods<PrincipalRequest> = Methods {
    noun: "user",
    add: Admin::user_add,
    list: Admin::user_list,
    show: Admin::user_show,
    set: Admin::user_set,
    disable: Admin::user_disable,
    enable: Admin::user_enable,
    remove: Admin::user_remove,
    token: Admin::user_token,
};

pub(crate) const SERVICES: Methods<PrincipalRequest> = Methods {
    noun: "service",
    add: Admin::service_add,
    list: Admin::service_list,
    show: Admin::service_show,
    set: Admin::service_set,
    disable: Admin::service_disable,
    enable: Admin::service_enable,
    remove: Admin::service_remove,
    token: Admin::service_token,
};

pub(crate) const HOSTS: Methods<HostRequest> = Methods {
    noun: "host",
    add: Admin::host_add,
    list: Admin::host_list,
    show: Admin::host_show,
    set: Admin::host_set,
    disable: Admin::host_disable,
    enable: Admin::host_enable,
    remove: Admin::host_remove,
    token: Admin::host_token,
};

pub(crate) fn run<R: Args>(verb: &PrincipalVerb<R>, methods: &Methods<R>) -> Outcome {
    let noun = methods.noun;
    match verb {
        PrincipalVerb::Add { described, to } => add(described, to.as_deref(), methods),
        PrincipalVerb::List(it) => it.print(methods.list, |all| super::roster::print(noun, all, cells)),
        PrincipalVerb::Show(it) => it.print(methods.show, |PrincipalDetail { view, mounts }| {
            let certificate = NodeName::from(UserId(view.number)).to_string();
            let more = [("CERTIFICATE", certificate), ("MOUNTS", or_dash(mounts))];
            output::fields(cells(view).into_iter().chain(more));
        }),
        PrincipalVerb::Set(it) => it.send(methods.set),
        PrincipalVerb::Disable(it) => it.send(methods.disable),
        PrincipalVerb::Enable(it) => it.send(methods.enable),
        PrincipalVerb::Remove(it) => it.send(methods.remove),
        PrincipalVerb::Token(it) => it.token(methods.token),
        PrincipalVerb::Credentials { name, to, cluster } => block_on(async {
            let loaded = config::find(cluster)?;
            check_target(&loaded, to)?;
            let client = loaded.connect_admin().await?;
            let id = view::find(&client.principal_named(name).await?, noun, name)?.id;
            let required = client.revoked().await?.remove(&id.into()).unwrap_or_default();
            client.close().await;
            issue(&loaded, (id, name, required), to)?;
            output::line("Its earlier credentials stay valid, unless dfs cert revoke has run before this.");
            Ok(Code::Ok)
        }),
    }
}

fn add<R: Args>(described: &Action<R>, to: Option<&Path>, methods: &Methods<R>) -> Outcome {
    let loaded = config::find(&described.cluster)?;
    match to {
        Some(to) => check_target(&loaded, to)?,
        None if loaded.config.keys.is_empty() => {
            return Err(Failure::usage(
                "without key servers nobody can log in; name a directory with --to",
            ));
        }
        None => {}
    }
    let PrincipalView { name, number, .. } = calling::call(&described.cluster, methods.add, &described.request)?;
    match (to, methods.noun) {
        (Some(to), _) => issue(
            &loaded,
            (UserId(number), &name.parse()?, CertificateIssue::default()),
            to,
        )?,
        (None, "user") => output::line(&format!(
            "{name} is added. Next: dfs user passphrase {name}, or dfs user subject"
        )),
        (None, noun) => output::line(&format!("{name} is added. Next: dfs {noun} token {name}")),
    }
    Ok(Code::Ok)
}

/// The headings and cells of one row.
fn cells(view: &PrincipalView) -> Vec<(&'static str, String)> {
    let (group, groups) = &view.group_names;
    let mut cells = vec![
        ("NAME", view.name.clone()),
        ("ROLES", or_dash(&view.roles)),
        ("UID", view.uid.to_string()),
        ("GID", group.clone()),
        ("GROUPS", or_dash(groups)),
        ("STATE", if view.disabled { "disabled" } else { "enabled" }.to_owned()),
    ];
    if let Some(map) = &view.map {
        cells.extend([
            ("UIDS", map.uids.clone()),
            ("GIDS", map.gids.clone()),
            ("ROOT", map.root.to_owned()),
        ]);
    }
    cells
}
