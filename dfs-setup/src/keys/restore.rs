//! `dfs keys restore`: writes the directories of new key servers, and whatever else of `dfs init`
//! is missing. It talks to no server.

use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::config::{self, ADMIN_CREDENTIALS};
use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::prompt::read_passphrase;
use dfs_command::{Code, Failure, Outcome, addresses, moment, output};
use dfs_common::config::ClusterConfig;
use dfs_common::{CertificateIssue, NodeName, Role};
use dfs_crypto::{CertificateAuthority, Recipient, RootKey, passphrase};
use dfs_keys::backup::{Backup, Contents};
use itertools::Itertools;

use crate::args::keys::RestoreArgs;
use crate::description;
use crate::writer::{self, Writer};

/// A key backup that is ready to be restored.
pub(crate) struct OpenBackup {
    pub(crate) file: PathBuf,
    pub(crate) backup: Backup,
    pub(crate) contents: Contents,
    root: Option<RootKey>,
}

impl OpenBackup {
    /// `path` is a backup, or a directory of automatic ones.
    pub(crate) fn read(path: &Path, shares: &[PathBuf]) -> Outcome<Self> {
        Self::new(latest(path)?, shares)
    }

    fn new((file, backup): (PathBuf, Backup), shares: &[PathBuf]) -> Outcome<Self> {
        let key = key_of(&backup, shares)?;
        let contents = backup.open(&key).map_err(Failure::plain)?;
        let root = backup
            .header
            .lock
            .root
            .as_ref()
            .map(|root| RootKey::receive(&key, root));
        Ok(Self {
            file,
            root: root.transpose()?,
            backup,
            contents,
        })
    }

    /// Gives the keys to a new key server.
    pub(crate) fn plant(&self, credentials: &Path) -> Outcome<()> {
        if let Some(root) = self.root.as_ref().filter(|_| self.contents.has_files_key) {
            writer::save_files_key(credentials, root)?;
        }
        let place = (!is_automatic(&self.file, &self.contents)).then(|| super::backup::place_of(&self.file));
        Ok(self
            .contents
            .plant(&self.backup.header, place.transpose()?.as_deref(), credentials)?)
    }
}

pub fn run(arguments: &RestoreArgs) -> Outcome {
    let moves = description::parse_servers(Role::Keys, &arguments.keys, addresses::parse)?;
    let (file, backup) = latest(&arguments.file)?;
    let (directory, known) = match &arguments.directory {
        Some(directory) if !arguments.rehearse => {
            let directory = std::path::absolute(directory)?;
            let known = existing(&directory, &backup)?;
            (Some(directory), known)
        }
        _ => (None, None),
    };
    let mut unsealed = OpenBackup::new((file, backup), &arguments.shares)?;
    let has_root = unsealed.root.is_some();
    unsealed.root = unsealed.root.or_else(|| writer::root_key(directory.as_ref()?).ok());
    let OpenBackup {
        file,
        backup,
        contents,
        root,
    } = &unsealed;
    output::line(&format!(
        "{} of {} has the keys of {} volumes of cluster {}, its authority, and {} root key.",
        file.display(),
        output::utc(backup.header.at),
        backup.header.covers.len(),
        backup.header.cluster,
        if has_root { "its" } else { "no" }
    ));
    let Some(directory) = directory else {
        return Ok(Code::Ok);
    };

    check_authority(&directory, contents)?;
    let mut cluster = known.clone().unwrap_or_else(|| cluster_file(backup, contents));
    for (name, at) in &moves {
        if !cluster.keys.iter().any(|server| server.id == name.number) {
            return Err(Failure::usage(format!("the cluster has no {name}")));
        }
        cluster.set_address(*name, at.clone());
    }
    if known.is_some() {
        for (name, at) in &moves {
            writer::change_files(&directory.join(CLUSTER_FILE), *name, at)?;
        }
    }
    let authority = write_administration(&directory, &cluster, contents, root.as_ref())?;
    let writer = Writer::new(&cluster, &authority, None);
    let key_servers = cluster.servers().filter(|(name, _)| name.role == Role::Keys);
    for (name, at) in key_servers.filter(|_| !arguments.no_servers) {
        let member = (name, issue_of(contents, name), &at);
        let data = Some(arguments.data.as_deref().unwrap_or("data"));
        writer.replace_server(&directory, member, data, |credentials| unsealed.plant(credentials))?;
    }
    if known.is_none() {
        config::write(&directory.join(CLUSTER_FILE), &cluster)?;
    }
    if arguments.no_servers {
        output::line(&format!("{} administers the cluster again.", directory.display()));
    } else {
        print_steps(&directory, contents);
    }
    Ok(Code::Ok)
}

/// Whether the servers will replace this file by themselves.
fn is_automatic(file: &Path, contents: &Contents) -> bool {
    let name = file.file_name().unwrap_or_default().as_encoded_bytes();
    contents.automatic().is_some() && name.starts_with(b"keys-") && name.ends_with(b".backup")
}

/// Anybody can seal a backup, but only a key server can put the authority's key into it. The
/// directory's authority would certify servers with whatever keys a forged backup has.
fn check_authority(directory: &Path, contents: &Contents) -> Outcome<()> {
    if writer::authority(directory).is_err() {
        return Ok(());
    }
    let key = contents.authority()?.expose_key();
    let entries = std::fs::read_dir(directory)?.flatten();
    let mut authorities = entries
        .filter(|entry| entry.file_name() == "ca" || entry.file_name().as_encoded_bytes().starts_with(b"ca.replaced-"))
        .filter_map(|entry| CertificateAuthority::load(&entry.path()).ok());
    if authorities.any(|authority| authority.expose_key() == key) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the backup has an authority that {} has never had: it is forged, or later than that directory; if it is \
         later, restore it into a new directory",
        directory.display()
    )))
}

fn print_steps(directory: &Path, contents: &Contents) {
    let (has_old, directory) = (directory.join("replaced").exists(), directory.display());
    output::line(&format!(
        "{directory}/nodes has new key servers, with the keys unsealed. Next:"
    ));
    output::line("  1. move nodes/keys-N to each machine, keep no copy, and add its [node.wrapper] if it has an HSM");
    output::line("  2. on all of them, with an empty data directory: dfs keys --config node.toml");
    output::line(&format!(
        "  3. dfs health detail --cluster {directory}/cluster.toml, which counts files that are newer than the backup's keys"
    ));
    if has_old {
        output::line(&format!(
            "  4. then destroy {directory}/replaced: the old servers there keep keys that are shredded later"
        ));
    }
    if let Some(automatic) = contents.automatic() {
        output::line(&format!("Automatic backups go on in {automatic}."));
    }
}

/// The file, or the latest of a directory's automatic backups.
fn latest(path: &Path) -> Outcome<(PathBuf, Backup)> {
    let Ok(entries) = std::fs::read_dir(path) else {
        return Ok((path.to_owned(), Backup::read(path).map_err(Failure::plain)?));
    };
    let files = entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|file| file.extension().is_some_and(|it| it == "backup"));
    let read = files.filter_map(|file| {
        let backup = Backup::read(&file)
            .inspect_err(|error| output::complain(&error.detail))
            .ok()?;
        Some((file, backup))
    });
    let all: Vec<_> = read.collect();
    if !all.iter().map(|(_, backup)| backup.header.cluster).all_equal() {
        return Err(Failure::usage(format!(
            "{} has backups of several clusters; name a file",
            path.display()
        )));
    }
    // A server that was cut off has written its older keys later.
    let versions = |backup: &Backup| backup.header.covers.values().map(|last| u64::from(last.0)).sum::<u64>();
    let found = all
        .into_iter()
        .max_by_key(|(_, backup)| (backup.header.ended_volumes, versions(backup), backup.header.at));
    found.ok_or_else(|| Failure::new(format!("{} has no backup of keys", path.display())))
}

/// The configuration in the directory, if `dfs init` made it. `None`: the directory is new.
fn existing(directory: &Path, backup: &Backup) -> Outcome<Option<ClusterConfig>> {
    if files::is_empty(directory).unwrap_or(true) {
        return Ok(None);
    }
    let refused = || {
        Failure::usage(format!(
            "{} is neither empty nor the directory of the backup's cluster",
            directory.display()
        ))
    };
    let found = config::read(&directory.join(CLUSTER_FILE))
        .map_err(|_| refused())?
        .config;
    if found.cluster_id()? != backup.header.cluster || found.keys.is_empty() {
        return Err(refused());
    }
    Ok(Some(found))
}

fn key_of(backup: &Backup, shares: &[PathBuf]) -> Outcome<Recipient> {
    match (&backup.header.lock.salt, shares) {
        (Some(salt), []) => Ok(passphrase::recipient(
            &read_passphrase("Passphrase of the backup: ")?.0,
            salt,
        )?),
        (Some(_), _) => Err(Failure::usage(
            "this backup is sealed with a passphrase, not for the custodians",
        )),
        (None, [_, _]) => super::custodians::combine(shares),
        (None, _) => Err(Failure::usage(
            "this backup is sealed for the custodians; give --share twice",
        )),
    }
}

fn cluster_file(backup: &Backup, contents: &Contents) -> ClusterConfig {
    let groups = [(Role::Meta, &contents.meta), (Role::Keys, &contents.key_servers)];
    let servers = groups
        .into_iter()
        .flat_map(|(role, all)| all.iter().map(move |(id, &at)| (NodeName::new(role, id.0), at.into())));
    ClusterConfig::new(backup.header.cluster, servers)
}

/// The server may have been replaced any number of times since the backup. The clock's count of
/// seconds is above that, and above the issue of an earlier restore.
fn issue_of(contents: &Contents, server: NodeName) -> CertificateIssue {
    let known = contents.revoked.get(&server).copied().unwrap_or_default();
    known
        .next()
        .max(CertificateIssue(u32::try_from(moment::now().to_parts().0).unwrap_or(0)))
}

/// Writes what the directory lacks: authority, root key, and credentials of host and administrator.
fn write_administration(
    directory: &Path,
    cluster: &ClusterConfig,
    contents: &Contents,
    root: Option<&RootKey>,
) -> Outcome<CertificateAuthority> {
    if writer::authority(directory).is_err() {
        writer::save_authority(&directory.join("ca"), &contents.authority()?)?;
    }
    if let Some(root) = root.filter(|_| writer::root_key(directory).is_err()) {
        root.save(&directory.join("root.key")).context("root key")?;
    }
    let authority = writer::authority(directory)?;
    for (role, at) in [
        (Role::Client, directory.join(&cluster.credentials)),
        (Role::Admin, directory.join(ADMIN_CREDENTIALS)),
    ] {
        if !at.join("cert.pem").exists() {
            let name = NodeName::new(role, 1);
            let issue = contents.revoked.get(&name).copied().unwrap_or_default();
            Writer::new(cluster, &authority, None).issue(&at, name, issue)?;
        }
    }
    Ok(authority)
}
