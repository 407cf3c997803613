//! A restore leaves the opened backup among the credentials of each new server. The first leader
//! commits it under a new master key, and each server erases its copy once it has wrapped that.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read};
use std::path::Path;

use dfs_common::wire::backup::BackupRecord;
use dfs_common::wire::keys::Master;
use dfs_common::{Result, codec};
use dfs_crypto::MasterKey;
use tracing::info;
use zeroize::Zeroizing;

use super::file::{BACKUP_MAX_BYTES, Contents, Header, frame, unframe};
use super::known::Backups;
use crate::error::KeyError;
use crate::service::KeyService;
use crate::vault::Change;

const SEED: &str = "restored.keys";
const MAGIC: &[u8] = b"dfs restored keys ";

/// A command takes changes until it has this many bytes. The largest has about 150 KiB.
const TOGETHER_BYTES: usize = 256 << 10;

impl Contents {
    /// Writes the seed into the credentials of a new key server. `place` is where the backup is,
    /// unless the servers will replace it by themselves.
    pub fn plant(&self, header: &Header, place: Option<&str>, credentials: &Path) -> Result<()> {
        let mut changes = self.vault.clone();
        for change in &mut changes {
            // A join token may have been used since.
            match change {
                Change::Member(_, member) => member.ticket = None,
                Change::MachineTicket(_, ticket) => *ticket = ticket.take().and_then(|it| it.archived()),
                _ => {}
            }
        }
        changes.extend(place.into_iter().flat_map(|place| {
            Change::of_backup(BackupRecord {
                place: place.to_owned(),
                at: header.at,
                covers: header.covers.clone(),
            })
        }));
        let bytes = Zeroizing::new(frame(MAGIC, &(header.master, &self.master_key, changes))?);
        let path = credentials.join(SEED);
        Ok(dfs_crypto::file::replace(&path, &bytes).map_err(KeyError::file(path))?)
    }
}

impl Backups {
    pub(crate) fn erase_seed(&self) -> Result<()> {
        let path = self.credentials.join(SEED);
        Ok(crate::wrapper::erase(&path).map_err(KeyError::file(path))?)
    }
}

impl KeyService {
    /// Returns whether there is a seed. The next leader repeats an import that was interrupted.
    pub(crate) async fn import_seed(&self) -> Result<bool> {
        let (path, mut bytes) = (self.backups.credentials.join(SEED), Zeroizing::new(Vec::new()));
        match dfs_crypto::file::open(&path, BACKUP_MAX_BYTES).and_then(|mut file| file.read_to_end(&mut bytes)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            read => read.map_err(KeyError::file(&path))?,
        };
        let (before, mut key, changes): (Master, [u8; 32], Vec<Change>) =
            unframe(MAGIC, &bytes).map_err(|error| error.context(path.display()))?;
        let old = MasterKey::from_slice(&key).filter(|old| old.id(before.id.generation) == before.id);
        zeroize::Zeroize::zeroize(&mut key);
        let old = old.ok_or(KeyError::OtherMaster)?;
        let (master, key) = self.next_master(Some(before), before.custodians).await?;
        let mut changes = changes.into_iter().peekable();
        while changes.peek().is_some() {
            let (mut some, mut bytes) = (Vec::new(), 0);
            while let Some(change) = changes.next_if(|_| bytes < TOGETHER_BYTES) {
                bytes += codec::encode(&change)?.len();
                some.push(change);
            }
            let vault = self.current().await?;
            if vault.master.is_some() || !self.propose(&vault.command(Change::Several(some))).await? {
                return Err(KeyError::Changed.into());
            }
        }
        self.switch_master(|vault| match vault.master {
            Some(_) => Err(KeyError::Changed.into()),
            None => vault.rekey(Some(&old), (master, &key), &BTreeMap::new()),
        })
        .await?;
        info!(
            volumes = self.known().volumes.size(),
            "the keys are restored from a backup"
        );
        Ok(true)
    }
}
