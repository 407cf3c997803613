//! `dfs cert`: shows, renews and revokes certificates.

use dfs_admin::Admin;
use dfs_admin::members::entrance::Entrance;
use dfs_client::members::check_expiry;
use dfs_command::{Code, Outcome, ShowArgs, block_on, config, now, output};
use dfs_common::Role;
use dfs_crypto::Credentials;
use dfs_crypto::term::Renewal;
use serde::Serialize;

use crate::args::members::CertVerb;
use crate::columns::Columns;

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
        CertVerb::Revoke(it) => it.send(Admin::cert_revoke),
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
    Columns::of(&status.certificates)
        .column("NAME", |it| &it.name)
        .column("STATE", |it| it.state)
        .column("UNTIL", |it| &it.until)
        .column("RENEWAL", |it| it.renewal)
        .print();
    if let Some(revoked) = status.revoked.as_ref().filter(|names| !names.is_empty()) {
        output::paragraph(&format!("Earlier certificates are revoked for: {}", revoked.join(", ")));
    }
    if let Some(address) = &status.address {
        output::paragraph(&format!("The address for dfs login: {address}"));
    }
}
