//! The changes that administrators ask for. Each is committed together with its answer, so it takes
//! effect once. The audit trail has its record before that.

use std::collections::BTreeSet;

use dfs_common::wire::keys::{
    KeyEvent, KeyReplacement, KeyResponse, KeyServerRequest, KeyUpdate, PublicKey, VOLUMES_TOGETHER,
};
use dfs_common::wire::meta::{Once, UpdateId};
use dfs_common::{InodeId, KekVersion, NodeName, Result, RetryClass, VolumeId};
use dfs_crypto::PeerIdentity;
use futures_util::future::try_join_all;

use crate::error::KeyError;
use crate::service::KeyService;
use crate::vault::{Change, Vault};
use crate::volume::{Fate, Volume};

/// The sender of a request, and the id that all its copies have.
pub(crate) type Requester = (NodeName, UpdateId);

/// Volumes that one command rotates for a member.
const ROTATED_TOGETHER: usize = 32;

fn all_versions(volume: &Volume) -> BTreeSet<KekVersion> {
    &volume.versions() | &[KekVersion::FILES_KEY].into()
}

impl KeyService {
    pub(crate) async fn update(&self, peer: PeerIdentity, Once { id, what }: Once<KeyUpdate>) -> Result<KeyResponse> {
        if let Some(answer) = self.current().await?.answer(id) {
            return Ok(answer);
        }
        let by = (peer.name, id);
        let outcome = match what {
            KeyUpdate::Rotate(volume) => self.retire_all(by, volume, Fate::Rewrap).await,
            KeyUpdate::ShredVolume(volume) => self.retire_all(by, volume, Fate::Erase).await,
            KeyUpdate::Shred(inode) => self.shred(by, inode).await,
            KeyUpdate::SetCustodians(key) => self.set_custodians(by, key).await,
            KeyUpdate::RotateHeld(name) => self.rotate_held(by, name).await,
            KeyUpdate::Invite(invitation) => self.invite(by, peer.issue, invitation).await,
            KeyUpdate::InviteMachines(invitation) => self.invite_machines(by, peer.issue, invitation).await,
            KeyUpdate::RevokeJoinToken(hash) => self.revoke_join_token(by, hash).await,
            KeyUpdate::NoteFounder(machine) => self.note_founder(by, machine).await,
            KeyUpdate::Dismiss(machine, before) => self.dismiss(Some(peer.name), &machine, before).await,
            KeyUpdate::SetLogin { user, name, change } => self.set_login(by, (user, name), change).await,
            KeyUpdate::SetProvider(provider, options) => self.set_provider(by, provider, options).await,
            KeyUpdate::SetUserClaim(claim) => self.set_user_claim(by, claim).await,
            KeyUpdate::BackupStored(record) => self.note_backup(by, record).await,
            KeyUpdate::ForgetBackup(place) => self.forget_backup(by, place).await,
            KeyUpdate::AutomateBackups(plan) => self.automate_backups(by, plan).await,
        };
        match outcome {
            // Otherwise a late copy could do what its sender was told has failed.
            Err(error) if error.retry_class() == RetryClass::Fatal => {
                self.once(id, |_| Ok((Vec::new(), KeyResponse::Failed(error.clone()))))
                    .await
            }
            outcome => outcome,
        }
    }

    async fn catch_up_with_metadata(&self, id: VolumeId) -> Result<()> {
        match self.metadata.ranges(id, 1).await?.get(&id) {
            Some(&range) => self.catch_up(id, range).await,
            None => Ok(()),
        }
    }

    /// Marks the versions that `choose` names for destruction. It also names those in the answer.
    async fn retire(
        &self,
        (by, request): Requester,
        (id, fate): (VolumeId, Fate),
        choose: impl Fn(&Volume) -> (BTreeSet<KekVersion>, BTreeSet<KekVersion>),
    ) -> Result<KeyResponse> {
        self.catch_up_with_metadata(id).await?;
        let retire = |vault: &Vault| {
            let master = self.master_of(vault).ok_or(KeyError::NoMaster)?;
            let mut volume = vault.volume(id, &master, self.now())?;
            let (versions, named) = choose(&volume);
            volume.retire((id, &master), (&versions, fate), (by, self.now()))?;
            Ok((vec![Change::Volume(id, volume)], KeyResponse::Retiring(id, named)))
        };
        let answer = self.once(request, retire).await?;
        // Now, because the task that destroys versions may be busy with another volume for hours.
        // If this fails, that task still announces it.
        let _ = self.metadata.announce().await;
        Ok(answer)
    }

    async fn retire_all(&self, by: Requester, id: VolumeId, fate: Fate) -> Result<KeyResponse> {
        self.opened().await?;
        let event = match fate {
            Fate::Rewrap => KeyEvent::Rotate(id),
            Fate::Erase => KeyEvent::ShredVolume(id),
        };
        self.metadata.record(by, event).await?;
        self.retire(by, (id, fate), |volume| (all_versions(volume), volume.versions()))
            .await
    }

    /// A volume leaves the member's list in the command that rotates it. So a request that is
    /// repeated, because a gateway has had too many for one, goes on where this one stops.
    async fn rotate_held(&self, (by, request): Requester, name: NodeName) -> Result<KeyResponse> {
        let all = Vec::from_iter(self.current().await?.fetched_by(name));
        let answer = KeyResponse::Rotating(all.iter().copied().take(VOLUMES_TOGETHER).collect());
        let mut left = &all[..];
        loop {
            let (now, later) = left.split_at(self.known().fitting(left, ROTATED_TOGETHER));
            let prepare = |id: VolumeId| async move {
                self.metadata
                    .record((by, request.step(id.0)), KeyEvent::Rotate(id))
                    .await?;
                self.catch_up_with_metadata(id).await
            };
            try_join_all(now.iter().copied().map(prepare).collect::<Vec<_>>()).await?;
            let rotate = |vault: &Vault| {
                let mut changes: Vec<_> = vault.withdraw(name, now).collect();
                for &id in now
                    .iter()
                    .filter(|&&id| vault.has_fetched(name, id) && !vault.has_ended(id))
                {
                    let master = self.master_of(vault).ok_or(KeyError::NoMaster)?;
                    let mut volume = vault.volume(id, &master, self.now())?;
                    volume.retire((id, &master), (&all_versions(&volume), Fate::Rewrap), (by, self.now()))?;
                    changes.push(Change::Volume(id, volume));
                }
                Ok(changes)
            };
            if later.is_empty() {
                let answer = self.once(request, |vault| Ok((rotate(vault)?, answer.clone()))).await?;
                if !all.is_empty() {
                    let _ = self.metadata.announce().await;
                }
                return Ok(answer);
            }
            self.commit(rotate).await?;
            left = later;
        }
    }

    /// The key is erased first, so that no later version ever wraps it. If this is interrupted, the
    /// inode still names its version, and the request can be repeated.
    async fn shred(&self, by: Requester, inode: InodeId) -> Result<KeyResponse> {
        let mut file = self.metadata.key_of(inode).await?;
        let (vault, _) = self.opened().await?;
        let version = file.key.version();
        if version == KekVersion::FILES_KEY {
            return Err(KeyError::Unshreddable(inode).into());
        }
        let is_lost = vault.lost.get(&file.volume).is_some_and(|lost| lost.contains(&version));
        let is_known = |volume: &Volume| {
            volume.versions().contains(&version) || (version < volume.current() && volume.destroyed.is_some())
        };
        if is_lost || !vault.volumes.get(&file.volume).is_some_and(is_known) {
            return Err(KeyError::ForeignKey(inode).into());
        }
        // The request may name the file in a snapshot, where alone it may still exist.
        self.metadata.record(by, KeyEvent::Shred(file.inode)).await?;
        while !file.key.bytes.is_empty() {
            let erase = KeyServerRequest::Replace(vec![KeyReplacement {
                inode: file.inode,
                old: file.key,
                new: None,
            }]);
            self.metadata.ask(erase).await?;
            file = self.metadata.key_of(inode).await?;
        }
        let version = BTreeSet::from([file.key.version()]);
        let existing = |volume: &Volume| (&volume.versions() & &version, version.clone());
        self.retire(by, (file.volume, Fate::Rewrap), existing).await
    }

    async fn set_custodians(&self, by: Requester, key: PublicKey) -> Result<KeyResponse> {
        let (vault, _) = self.opened().await?;
        if vault.master.is_none_or(|master| master.custodians != Some(key)) {
            self.metadata.record(by, KeyEvent::SetCustodians).await?;
            self.rekey(Some(key), by.1).await?;
        }
        self.apply_once(by.1, Vec::new()).await
    }
}
