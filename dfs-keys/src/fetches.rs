//! Notes who fetches the keys of which volume, and gives a volume its first key.
//!
//! A gateway may meet hundreds of new volumes in a second. Their fetches share commands.

use dfs_common::{NodeName, Result, VolumeId};

use crate::error::KeyError;
use crate::service::KeyService;
use crate::vault::{Change, Vault};

/// Fetches in one command. Each takes at most 250 bytes.
const TOGETHER: usize = 1_024;

impl KeyService {
    /// Returns when the volume has keys, and the vault knows that `asker` may have them.
    pub(crate) async fn note_fetch(&self, asker: NodeName, id: VolumeId) -> Result<()> {
        let is_noted = |vault: &Vault| vault.volumes.contains_key(&id) && vault.has_fetched(asker, id);
        let vault = self.current().await?;
        if is_noted(&vault) {
            return Ok(());
        }
        self.fetches.lock().insert((id, asker));
        self.commit(|vault| {
            if is_noted(vault) {
                return Ok(Vec::new());
            }
            let (mut next, mut changes) = (vault.clone(), Vec::new());
            self.add_fetch(&mut next, &mut changes, (id, asker))?;
            // Under protocol 36 a fetch rewrites all of its member, so many would not fit.
            for _ in (0..TOGETHER).take_while(|_| vault.is_finalized) {
                let Some(other) = self.fetches.lock().pop_first() else {
                    break;
                };
                // Its own caller tries again, and gets the error.
                let _ = self.add_fetch(&mut next, &mut changes, other);
            }
            self.fetches.lock().remove(&(id, asker));
            Ok(changes)
        })
        .await
    }

    fn add_fetch(&self, vault: &mut Vault, changes: &mut Vec<Change>, (id, asker): (VolumeId, NodeName)) -> Result<()> {
        let mut new = Vec::new();
        if !vault.volumes.contains_key(&id) {
            let master = self.master_of(vault).ok_or(KeyError::NoMaster)?;
            new.push(Change::Volume(id, vault.volume(id, &master, self.now())?));
        }
        new.extend((!vault.has_fetched(asker, id)).then(|| vault.fetch(asker, id)));
        for change in &new {
            vault.carry_out(change.clone());
        }
        changes.append(&mut new);
        Ok(())
    }
}
