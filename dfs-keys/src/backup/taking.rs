//! Makes backups, and knows which versions they have.

use std::collections::VecDeque;

use dfs_common::wire::backup::{BackupLock, BackupRecord, Coverage, KnownBackups};
use dfs_common::wire::keys::{KeyEvent, KeyResponse};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{KekVersion, Result, VolumeId};

use super::file::{Backup, Contents, Header};
use crate::error::KeyError;
use crate::service::KeyService;
use crate::updates::Requester;
use crate::vault::{Change, Vault};

pub(crate) const PIECE_BYTES: usize = 256 << 10;

/// Backups that are being fetched at a time.
const FETCHED_MAX: usize = 4;

/// Places that are remembered. `dfs shred` could not name a backup that is forgotten.
const PLACES_MAX: usize = 1_024;
const PLACE_MAX_BYTES: usize = 1_024;

impl KeyService {
    pub(super) async fn make_backup(&self, vault: &Vault, lock: BackupLock) -> Result<(Header, Vec<u8>)> {
        let (master, key) = vault.master.zip(self.master_of(vault)).ok_or(KeyError::NoMaster)?;
        let mut header = Header {
            cluster: self.cluster,
            at: self.now(),
            master,
            covers: Coverage::new(),
            lost: vault.lost.clone(),
            lock,
            ended_volumes: vault.ended_count(),
        };
        let (meta, key_servers) = self.reporter.addresses();
        let mut contents = Contents {
            meta,
            key_servers,
            revoked: self.reporter.revoked().unwrap_or_default(),
            has_files_key: self.ring.has(VolumeId::DEFAULT, KekVersion::FILES_KEY),
            authority: self.authority.certificate_pem().to_owned(),
            authority_key: self.authority.expose_key().to_string(),
            master_key: *key.expose(),
            vault: Vec::new(),
        };
        let vault = vault.clone();
        let seal = move || {
            (header.covers, contents.vault) = (vault.coverage(), vault.as_changes().collect());
            Ok((header.clone(), Backup::seal(header, &contents)?))
        };
        dfs_tasks::spawn_blocking(seal)
            .await
            .map_err(|_| KeyError::Unexpected)?
    }

    pub(crate) async fn backup_piece(&self, by: Requester, lock: BackupLock, offset: u64) -> Result<KeyResponse> {
        let piece = |fetched: &VecDeque<(UpdateId, Vec<u8>)>| {
            let (_, bytes) = fetched.iter().find(|(id, _)| *id == by.1)?;
            let rest = bytes.get(usize::try_from(offset).ok()?..)?;
            Some(KeyResponse::Backup(rest[..rest.len().min(PIECE_BYTES)].to_vec()))
        };
        if offset == 0 && piece(&self.backups.fetched.lock()).is_none() {
            let (vault, _) = self.opened().await?;
            self.metadata.record(by, KeyEvent::Backup("fetched".to_owned())).await?;
            let (_, bytes) = self.make_backup(&vault, lock).await?;
            let mut fetched = self.backups.fetched.lock();
            // A copy of the request may have been quicker, and its pieces must come from one file.
            if let Some(first) = piece(&fetched) {
                return Ok(first);
            }
            if fetched.len() >= FETCHED_MAX {
                fetched.pop_front();
            }
            fetched.push_back((by.1, bytes));
        }
        let interrupted = KeyError::BadBackup("the backup was interrupted by an election; try again");
        Ok(piece(&self.backups.fetched.lock()).ok_or(interrupted)?)
    }

    pub(crate) async fn known_backups(&self, volume: VolumeId) -> Result<KeyResponse> {
        let vault = self.current().await?;
        let of_volume = |record: &BackupRecord| BackupRecord {
            place: record.place.clone(),
            at: record.at,
            covers: record
                .covers
                .range(volume..=volume)
                .map(|(&id, &last)| (id, last))
                .collect(),
        };
        let files = vault.backups.values().map(of_volume).collect();
        let automatic = vault.backup_plan.as_ref().map(|plan| plan.directory.clone());
        Ok(KeyResponse::Backups(KnownBackups { files, automatic }))
    }

    pub(crate) async fn note_backup(&self, by: Requester, record: BackupRecord) -> Result<KeyResponse> {
        if record.place.len() > PLACE_MAX_BYTES {
            return Err(KeyError::BadBackup("the path of a backup may have 1,024 bytes").into());
        }
        // The record of a backup of many volumes comes in pieces.
        let vault = self.current().await?;
        if vault.is_finalized && vault.backups.get(&record.place).is_some_and(|it| it.at == record.at) {
            return self
                .apply_once(by.1, vec![Change::Covered(record.place, record.covers)])
                .await;
        }
        self.metadata
            .record(by, KeyEvent::Backup(format!("stored at {}", record.place)))
            .await?;
        let note = |vault: &Vault| {
            if vault.backups.size() >= PLACES_MAX && !vault.backups.contains_key(&record.place) {
                return Err(
                    KeyError::BadBackup("1,024 backups are known; remove some: dfs keys backup --forget").into(),
                );
            }
            Ok((
                vec![Change::Backup(record.place.clone(), Some(record.clone()))],
                KeyResponse::Done,
            ))
        };
        self.once(by.1, note).await
    }

    pub(crate) async fn forget_backup(&self, by: Requester, place: String) -> Result<KeyResponse> {
        if !self.current().await?.backups.contains_key(&place) {
            return Err(KeyError::NoSuchBackup(place).into());
        }
        self.metadata
            .record(by, KeyEvent::Backup(format!("forgotten at {place}")))
            .await?;
        self.apply_once(by.1, vec![Change::Backup(place, None)]).await
    }
}
