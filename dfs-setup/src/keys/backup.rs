//! `dfs keys backup`. The key servers get only a public key, never the passphrase or the root key.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use dfs_admin::Place;
use dfs_admin::keys::snapshot::Snapshot;
use dfs_client::AdminClient;
use dfs_command::prompt::read_new_passphrase;
use dfs_command::{ClusterFile, Code, Failure, Outcome, Table, config, output};
use dfs_common::VolumeId;
use dfs_common::wire::backup::{BackupLock, BackupPlan, BackupRecord};
use dfs_crypto::RootKey;
use dfs_crypto::passphrase::{self, PASSPHRASE_CHARS};
use dfs_keys::backup::Backup;
use serde::Serialize;

use crate::args::keys::BackupArgs;
use crate::writer;

#[derive(Debug, Serialize)]
struct ListView {
    /// The directory on each key server.
    automatic: Option<String>,
    files: Vec<FileView>,
}

#[derive(Debug, Serialize)]
struct FileView {
    place: String,
    made: String,
}

/// How the key servers name a file on this machine.
pub(crate) fn place_of(file: &Path) -> Outcome<String> {
    Ok(format!(
        "{}:{}",
        dfs_net::machine::host_name(),
        std::path::absolute(file)?.display()
    ))
}

pub async fn run(arguments: &BackupArgs) -> Outcome {
    let loaded = config::find(&arguments.show.cluster)?;
    if let Some(path) = arguments
        .file
        .as_ref()
        .or(arguments.automatic.as_ref())
        .filter(|path| *path != "off")
        && let Ok(place) = Place::planned(path)
        && place.cluster()? == loaded.config.cluster_id()?
    {
        return Err(Failure::usage(format!(
            "{} is in the cluster, where nobody could read it without the keys",
            path.display()
        )));
    }
    let client = loaded.connect_admin().await?;
    if let Some(file) = &arguments.file {
        write(&client, &loaded, file, arguments).await?;
    } else if let Some(directory) = &arguments.automatic {
        automate(&client, &loaded, directory, arguments).await?;
    } else if let Some(place) = &arguments.forget {
        let place = if place.contains(":/") {
            place.clone()
        } else {
            place_of(&dfs_command::files::expand(place.into()))?
        };
        client.forget_key_backup(place.clone()).await.map_err(Failure::plain)?;
        output::line(&format!("the backup at {place} is forgotten"));
    } else {
        list(&client, arguments).await?;
    }
    client.close().await;
    Ok(Code::Ok)
}

async fn lock(client: &AdminClient, loaded: &ClusterFile, arguments: &BackupArgs) -> Outcome<BackupLock> {
    let master = Snapshot::take(client).await?.newest()?.master;
    let root = match &arguments.root_key {
        Some(file) => Some(RootKey::load(file)?),
        None => writer::root_key(loaded.path.parent().unwrap_or(Path::new("/"))).ok(),
    };
    let (to, salt) = if arguments.custodians {
        let custodians = master.and_then(|master| master.custodians);
        (
            custodians
                .ok_or_else(|| Failure::usage("there are no custodians; see: dfs keys custodians init --help"))?,
            None,
        )
    } else {
        let typed = read_new_passphrase("Passphrase of the backup: ")?;
        if !PASSPHRASE_CHARS.contains(&typed.0.chars().count()) {
            return Err(Failure::usage("a passphrase needs 10 to 1,024 characters"));
        }
        let random = dfs_crypto::key::fresh_secret()?;
        let salt = std::array::from_fn(|at| random[at]);
        (passphrase::recipient(&typed.0, &salt)?.public_key(), Some(salt))
    };
    if root.is_none() {
        output::complain(
            "warning: the backup lacks the root key, which dfs meta replace needs; name it with --root-key",
        );
    }
    Ok(BackupLock {
        to,
        salt,
        root: root.map(|root| root.seal_to(to)).transpose()?,
    })
}

async fn write(client: &AdminClient, loaded: &ClusterFile, file: &Path, arguments: &BackupArgs) -> Outcome<()> {
    let cluster = loaded.config.cluster_id()?;
    let is_empty = file
        .metadata()
        .map_or(true, |found| found.is_file() && found.len() == 0);
    let old = Backup::read(file).ok().map(|old| old.header);
    if !is_empty && old.as_ref().is_none_or(|old| old.cluster != cluster) {
        return Err(Failure::usage(format!(
            "{} exists, and is no backup of this cluster; name a new file",
            file.display()
        )));
    }
    let bytes = client
        .key_backup(&lock(client, loaded, arguments).await?)
        .await
        .map_err(Failure::plain)?;
    let header = Backup::parse(&bytes).map_err(Failure::plain)?.header;
    // Only dropped keys may be missing, and no volume that exists has such keys.
    let existing: Option<BTreeSet<VolumeId>> = match &old {
        Some(old) if old.ended_volumes < header.ended_volumes => {
            Some(client.volumes().await?.iter().map(|it| it.id).collect())
        }
        _ => None,
    };
    let is_removed = |id| id != VolumeId::DEFAULT && existing.as_ref().is_some_and(|all| !all.contains(&id));
    if old.as_ref().is_some_and(|old| old.lock.root.is_some()) && header.lock.root.is_none() {
        return Err(Failure::usage(format!(
            "{} has the root key, and the new backup would not; name it with --root-key, or a new file",
            file.display()
        )));
    } else if old.is_some_and(|old| old.has_more_than(&header, is_removed)) {
        return Err(Failure::usage(format!(
            "{} has keys that the key servers have lost; keep it, and name a new file",
            file.display()
        )));
    }
    dfs_crypto::file::replace(file, &bytes).with_context(|| format!("cannot write {}", file.display()))?;
    let (volumes, at) = (header.covers.len(), header.at);
    let record = BackupRecord {
        place: place_of(file)?,
        at,
        covers: header.covers,
    };
    let noted = client.key_backup_stored(record).await;
    noted.map_err(|error| {
        Failure::plain(error.context("the backup is written, but does not count; repeat the command"))
    })?;
    let file = file.display();
    output::line(&format!(
        "{file} has the keys of {volumes} volumes. Keep it outside the cluster, and try it: dfs keys restore --rehearse {file}"
    ));
    Ok(())
}

async fn automate(client: &AdminClient, loaded: &ClusterFile, directory: &Path, arguments: &BackupArgs) -> Outcome<()> {
    if directory == "off" {
        client.automate_key_backups(None).await.map_err(Failure::plain)?;
        output::line(
            "Backups are no longer automatic. The files count until you forget them; see: dfs keys backup --list",
        );
        return Ok(());
    }
    let directory = std::path::absolute(directory)?.into_os_string().into_string();
    let directory = directory.map_err(|_| Failure::usage("the directory's name is not UTF-8"))?;
    let plan = BackupPlan {
        directory: directory.clone(),
        lock: lock(client, loaded, arguments).await?,
    };
    client.automate_key_backups(Some(plan)).await.map_err(Failure::plain)?;
    output::line(&format!(
        "Each key server keeps keys-N.backup current in {directory}, which must outlast its machine."
    ));
    Ok(())
}

async fn list(client: &AdminClient, arguments: &BackupArgs) -> Outcome {
    let mut known = client.key_backups(VolumeId::DEFAULT).await.map_err(Failure::plain)?;
    known.files.sort_by_key(|file| file.at);
    let files = known.files.into_iter().map(|file| FileView {
        place: file.place,
        made: output::utc(file.at),
    });
    let view = ListView {
        automatic: known.automatic,
        files: files.collect(),
    };
    output::print(arguments.show.output, &view, || {
        if view.automatic.is_none() && view.files.is_empty() {
            return output::line("no backup is known; see: dfs keys backup --help");
        }
        let mut table = Table::new(&["MADE", "PLACE"]);
        for file in &view.files {
            table.row([file.made.clone(), file.place.clone()]);
        }
        if let Some(directory) = &view.automatic {
            table.row(["automatically".to_owned(), format!("keys:{directory}")]);
        }
        table.print();
    })
}
