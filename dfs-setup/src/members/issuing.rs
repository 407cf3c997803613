//! Writes the credentials of a principal to a directory, where the authority's key is.

use std::path::Path;

use anyhow::Context;
use dfs_command::files::{self, CLUSTER_FILE, USER_FILE};
use dfs_command::{ClusterFile, Failure, Outcome, config, output};
use dfs_common::config::ClusterConfig;
use dfs_common::{CertificateIssue, PrincipalName, UserId};
use dfs_crypto::Keyring;
use dfs_crypto::certificate::CertificateAuthority;

use crate::init;

fn print_credentials(name: &PrincipalName, to: &Path) {
    output::line(&format!("{} has the credentials of {name}. Next:", to.display()));
    output::line("  1. copy it to the machine that mounts, and let nobody else read its files");
    output::line("  2. there: dfs mount --cluster cluster.toml MOUNTPOINT");
}

/// Checks what can be checked before anything changes.
pub fn check_target(loaded: &ClusterFile, to: &Path) -> Outcome<()> {
    authority(home(loaded))?;
    match files::is_empty(to) {
        Ok(false) => Err(Failure::new(format!(
            "{} is not empty; name a new directory",
            to.display()
        ))),
        _ => Ok(()),
    }
}

fn home(loaded: &ClusterFile) -> &Path {
    loaded.path.parent().unwrap_or(Path::new("/"))
}

/// The one of `dfs init`, or that of this machine's key server.
fn authority(directory: &Path) -> Outcome<CertificateAuthority> {
    let servers = std::fs::read_dir(directory.join("nodes"))
        .into_iter()
        .flatten()
        .flatten();
    let mut places = std::iter::once(directory.join("ca")).chain(servers.map(|it| it.path().join("credentials")));
    let Some(place) = places.find(|it| it.join("ca.key").exists()) else {
        return Err(Failure::new(format!(
            "{} has no ca/ and no key server: run this on a machine with a key server, or where dfs init ran",
            directory.display()
        )));
    };
    let loaded = CertificateAuthority::load(&place);
    Ok(loaded.with_context(|| format!("the certificate authority in {}", place.display()))?)
}

/// Writes everything that a mount of the user needs. `cluster.toml` comes last.
pub fn issue(
    loaded: &ClusterFile,
    (id, name, issue): (UserId, &PrincipalName, CertificateIssue),
    to: &Path,
) -> Outcome<()> {
    let directory = home(loaded);
    let credentials = to.join("credentials");
    dfs_command::files::make_private(to)?;
    dfs_command::files::make_private(&credentials)?;
    let certificate = init::certify(&authority(directory)?, (id.into(), issue), &loaded.config)?;
    files::replace(&credentials.join(USER_FILE), name.as_str())?;
    certificate.save(&credentials).context("certificate")?;
    if loaded.config.keys.is_empty() {
        Keyring::from(&init::root_key(directory)?)
            .save(&credentials)
            .context("files.key")?;
    }
    let file = ClusterConfig {
        credentials: "credentials".into(),
        node: None,
        ..loaded.config.clone()
    };
    config::write(&to.join(CLUSTER_FILE), &file)?;
    print_credentials(name, to);
    Ok(())
}
