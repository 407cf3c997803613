//! Writes the credentials of a principal to a directory, where the authority's key is.

use std::path::Path;

use anyhow::Context;
use dfs_command::files::{self, CLUSTER_FILE, USER_FILE};
use dfs_command::{ClusterFile, Failure, Outcome, config, output};
use dfs_common::{CertificateIssue, PrincipalName, UserId};
use dfs_crypto::certificate::CertificateAuthority;

use crate::description;
use crate::writer::{self, Writer};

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
    let servers = files::entries(&directory.join("nodes"));
    let mut places = std::iter::once(directory.join("ca")).chain(servers.map(|it| it.join("credentials")));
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
    files::make_private(to)?;
    files::make_private(&credentials)?;
    let authority = authority(directory)?;
    files::replace(&credentials.join(USER_FILE), name.as_str())?;
    Writer::new(&loaded.config, &authority, None).issue(&credentials, id.into(), issue)?;
    if loaded.config.keys.is_empty() {
        writer::save_files_key(&credentials, &writer::root_key(directory)?)?;
    }
    config::write(&to.join(CLUSTER_FILE), &description::member_file(&loaded.config, None))?;
    output::line(&format!("{} has the credentials of {name}. Next:", to.display()));
    output::line("  1. copy it to the machine that mounts, and let nobody else read its files");
    output::line("  2. there: dfs mount --cluster cluster.toml MOUNTPOINT");
    Ok(())
}
