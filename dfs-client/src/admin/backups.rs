//! Calls about backups of the key service.

use dfs_common::wire::backup::{BackupLock, BackupPlan, BackupRecord, KnownBackups};
use dfs_common::wire::keys::{KeyRequest, KeyResponse, KeyUpdate};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{Result, VolumeId};

use super::{AdminClient, mismatch};

impl AdminClient {
    /// The bytes of a new backup. It counts after [`Self::key_backup_stored`].
    pub async fn key_backup(&self, lock: &BackupLock) -> Result<Vec<u8>> {
        let (id, mut bytes) = (UpdateId::fresh(), Vec::new());
        loop {
            let request = KeyRequest::Backup {
                id,
                lock: lock.clone(),
                offset: bytes.len() as u64,
            };
            match self.ask_key_service(&request).await? {
                KeyResponse::Backup(piece) if piece.is_empty() => return Ok(bytes),
                KeyResponse::Backup(piece) => bytes.extend(piece),
                _ => return Err(mismatch("key server")),
            }
        }
    }

    /// From the first backup on, versions are destroyed only when a backup has their successor.
    pub async fn key_backup_stored(&self, record: BackupRecord) -> Result<()> {
        for piece in record.into_pieces() {
            self.update_keys(KeyUpdate::BackupStored(piece)).await?;
        }
        Ok(())
    }

    pub async fn forget_key_backup(&self, place: String) -> Result<()> {
        self.update_keys(KeyUpdate::ForgetBackup(place)).await.map(drop)
    }

    /// `None` ends the automatic backups.
    pub async fn automate_key_backups(&self, plan: Option<BackupPlan>) -> Result<()> {
        self.update_keys(KeyUpdate::AutomateBackups(plan)).await.map(drop)
    }

    /// The known backups, with the last version of this volume that each has.
    pub async fn key_backups(&self, volume: VolumeId) -> Result<KnownBackups> {
        match self.ask_key_service(&KeyRequest::Backups(volume)).await? {
            KeyResponse::Backups(known) => Ok(known),
            _ => Err(mismatch("key server")),
        }
    }
}
