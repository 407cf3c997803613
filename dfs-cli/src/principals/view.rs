//! Shows users, services and mapped hosts.

use dfs_common::{NodeName, Principal, PrincipalName, Principals};
use serde::Serialize;

use crate::args::{NameShowArgs, ShowArgs};
use crate::config;
use crate::failure::{Failure, Outcome};
use crate::names::group_name;
use crate::output::{self, Table, or_dash};

#[derive(Debug, Serialize)]
struct View {
    name: String,
    /// Number in the certificate.
    number: u64,
    roles: Vec<String>,
    uid: u32,
    gid: u32,
    groups: Vec<u32>,
    disabled: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    map: Option<MapView>,
}

#[derive(Debug, Serialize)]
struct MapView {
    uids: String,
    gids: String,
    /// `squashed` or `granted`.
    root: &'static str,
}

#[derive(Debug, Serialize)]
struct Detail {
    #[serde(flatten)]
    view: View,
    mounts: Vec<String>,
}

/// The principal with this name, if `dfs NOUN` manages it.
pub(super) fn find<'a>(known: &'a Principals, noun: &str, name: &PrincipalName) -> Outcome<&'a Principal> {
    match known.present().find(|it| it.user.name == *name) {
        Some(found) if found.kind.noun() == noun => Ok(found),
        Some(found) => Err(Failure::usage(format!(
            "{name} is a {0}; see: dfs {0} --help",
            found.kind.noun()
        ))),
        None => Err(Failure::usage(format!(
            "there is no {noun} {name}; see: dfs {noun} list"
        ))),
    }
}

fn view(Principal { id, user, kind, .. }: &Principal) -> View {
    View {
        name: user.name.to_string(),
        number: id.0,
        roles: user.roles.iter().map(ToString::to_string).collect(),
        uid: user.uid,
        gid: user.gid,
        groups: user.groups.clone(),
        disabled: user.disabled,
        map: kind.map().map(|map| MapView {
            uids: map.uids.to_string(),
            gids: map.gids.to_string(),
            root: if map.has_root() { "granted" } else { "squashed" },
        }),
    }
}

/// The headings and cells of one row.
fn cells(known: &Principals, view: &View) -> Vec<(&'static str, String)> {
    let group = |gid: &u32| group_name(known, *gid).unwrap_or_else(|| gid.to_string());
    let groups: Vec<String> = view.groups.iter().map(group).collect();
    let mut cells = vec![
        ("NAME", view.name.clone()),
        ("ROLES", or_dash(&view.roles)),
        ("UID", view.uid.to_string()),
        ("GID", group(&view.gid)),
        ("GROUPS", or_dash(&groups)),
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

pub(super) async fn list(noun: &str, show: &ShowArgs) -> Outcome {
    let client = config::find(&show.cluster)?.connect_admin().await?;
    let known = client.principals().await?;
    client.close().await;
    let views: Vec<_> = known.present().filter(|it| it.kind.noun() == noun).map(view).collect();
    output::print(show.output, &views, || {
        let Some(first) = views.first() else {
            return output::line(&format!("there are no {noun}s; see: dfs {noun} add --help"));
        };
        let head: Vec<_> = cells(&known, first).into_iter().map(|(head, _)| head).collect();
        let mut table = Table::new(&head);
        for view in &views {
            table.row(cells(&known, view).into_iter().map(|(_, cell)| cell));
        }
        table.print();
    })
}

pub(super) async fn show(noun: &str, NameShowArgs { name, show }: &NameShowArgs) -> Outcome {
    let client = config::find(&show.cluster)?.connect_admin().await?;
    let (known, sessions) = (client.principals().await?, client.sessions().await?);
    client.close().await;
    let principal = find(&known, noun, name)?;
    let certificate = NodeName::from(principal.id);
    let own = sessions
        .into_iter()
        .filter(|session| session.client == Some(certificate));
    let detail = Detail {
        view: view(principal),
        mounts: own.map(|session| session.label).collect(),
    };
    output::print(show.output, &detail, || {
        let more = [
            ("CERTIFICATE", certificate.to_string()),
            ("MOUNTS", or_dash(&detail.mounts)),
        ];
        output::fields(cells(&known, &detail.view).into_iter().chain(more));
    })
}
