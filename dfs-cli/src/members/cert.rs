//! `dfs cert`: shows, renews and revokes certificates.

use dfs_client::AdminClient;
use dfs_client::members::check_expiry;
use dfs_common::{NodeName, PrincipalName, Role, UserId};
use dfs_crypto::Credentials;
use dfs_crypto::term::Renewal;
use serde::Serialize;

use super::entrance::Entrance;
use crate::args::{CertVerb, ClusterArgs, ShowArgs};
use crate::config::{self, Loaded};
use crate::failure::{Code, Failure, Outcome};
use crate::moment::now;
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct Status {
    /// For `dfs login`. `None`: there is no key service.
    address: Option<String>,
    certificates: Vec<Certificate>,
    /// `None`: the cluster was not asked, or did not answer.
    revoked: Option<Vec<String>>,
}

#[derive(Debug, Serialize)]
struct Certificate {
    name: String,
    state: &'static str,
    until: String,
    renewal: &'static str,
}

pub(crate) fn run(verb: &CertVerb) -> Outcome {
    match verb {
        CertVerb::Status(show) => block_on(status(show)),
        CertVerb::Renew(cluster) => block_on(async {
            let loaded = config::find(cluster)?;
            Entrance::of(&loaded.config)?;
            for directory in loaded.credential_directories() {
                let renewed = loaded.renew(&directory).await?.identity();
                output::line(&format!(
                    "{} is valid until {}",
                    renewed.name,
                    output::utc(renewed.term.until)
                ));
            }
            Ok(Code::Ok)
        }),
        CertVerb::Revoke { name, cluster } => block_on(revoke(name, cluster)),
    }
}

async fn status(show: &ShowArgs) -> Outcome {
    let loaded = config::find(&show.cluster)?;
    let mut revoked = None;
    if loaded.strongest_credentials()?.name().role == Role::Admin {
        let client = loaded.connect_admin().await?;
        let warn = |error: &_| output::complain(&format!("what is revoked is not known: {error}"));
        revoked = client.revoked().await.inspect_err(warn).ok();
        client.close().await;
    }
    let mut certificates = Vec::new();
    for directory in loaded.credential_directories() {
        let identity = Credentials::load(&directory)?.identity();
        let required = revoked.as_ref().and_then(|all| all.get(&identity.name));
        certificates.push(Certificate {
            name: identity.name.to_string(),
            state: match check_expiry(&identity, now()) {
                _ if required.is_some_and(|&least| identity.issue < least) => "revoked",
                Ok(()) => "valid",
                Err(_) => "expired",
            },
            until: output::utc(identity.term.until),
            renewal: match identity.term.renewal {
                _ if loaded.config.keys.is_empty() => "by hand",
                Renewal::Automatic => "automatic",
                Renewal::ByLogin => "dfs login",
            },
        });
    }
    let status = Status {
        address: Entrance::of(&loaded.config).ok().map(|entrance| entrance.to_string()),
        certificates,
        revoked: revoked.map(|all| all.keys().map(ToString::to_string).collect()),
    };
    output::print(show.output, &status, || print(&status))?;
    let is_well = status.certificates.iter().all(|it| it.state == "valid");
    Ok(if is_well { Code::Ok } else { Code::Degraded })
}

fn print(status: &Status) {
    let mut table = Table::new(&["NAME", "STATE", "UNTIL", "RENEWAL"]);
    for it in &status.certificates {
        table.row([it.name.as_str(), it.state, &it.until, it.renewal].map(str::to_owned));
    }
    table.print();
    if let Some(revoked) = status.revoked.as_ref().filter(|names| !names.is_empty()) {
        output::paragraph(&format!("Earlier certificates are revoked for: {}", revoked.join(", ")));
    }
    if let Some(address) = &status.address {
        output::paragraph(&format!("The address for dfs login: {address}"));
    }
}

async fn revoke(text: &str, cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    let client = loaded.connect_admin().await?;
    let name = match (text.parse::<NodeName>(), text.parse::<PrincipalName>()) {
        (Ok(name), _) => name,
        (_, Ok(user)) => crate::names::find_user(&client.principals().await?, &user)?.id.into(),
        _ => {
            return Err(Failure::usage(format!(
                "{text:?} is neither a user nor a name such as client-2"
            )));
        }
    };
    client.revoke(name).await.map_err(Failure::plain)?;
    output::line(&format!(
        "The certificates of {text} are revoked, and their mounts have ended."
    ));
    if UserId::of(name).is_some() && !loaded.config.keys.is_empty() {
        output::line(&format!(
            "The user can still log in; to end that: dfs user disable {text}"
        ));
    }
    rotate_held(&loaded, &client, name).await?;
    client.close().await;
    Ok(Code::Ok)
}

/// Makes the keys useless that a member may have kept.
pub(crate) async fn rotate_held(loaded: &Loaded, client: &AdminClient, name: NodeName) -> Outcome<()> {
    if loaded.config.keys.is_empty() || name.role == Role::Storage {
        return Ok(());
    }
    let volumes = client.rotate_held(name).await.map_err(|error| {
        Failure::plain(error.context("the keys that it has had are not rotated; repeat the command"))
    })?;
    if !volumes.is_empty() {
        let volumes: Vec<_> = volumes.iter().map(ToString::to_string).collect();
        output::line(&format!(
            "The keys of volume {} rotate; see: dfs keys list",
            volumes.join(", ")
        ));
    }
    Ok(())
}
