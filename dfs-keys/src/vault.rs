//! The replicated state of the key service, and the commands that change it. It has no key in
//! plaintext. The leader computes each change from one revision, and it applies only to that one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use dfs_common::wire::backup::{BackupPlan, BackupRecord, Coverage};
use dfs_common::wire::keys::{Destruction, KEK_VERSIONS_MAX, KeyResponse, Master, Progress, VolumeKeyStatus};
use dfs_common::wire::members::{MemberKey, Provider};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{CertificateIssue, KekVersion, NodeName, PrincipalName, Result, Timestamp, VolumeId};
use dfs_crypto::passphrase::PassphraseHash;
use dfs_crypto::{Kek, Keks, MasterKey, VolumeKey};
use serde::{Deserialize, Serialize};

use crate::error::KeyError;

/// The keys of this many volumes and all versions of one fit into a command.
pub(crate) const VOLUMES_MAX: usize = 4_096;

/// Answers that are remembered. One request may rotate every volume, and each of those has one.
const ANSWERS_MAX: usize = 2 * VOLUMES_MAX;

/// Versions that daily changes leave free for rotations.
const VERSIONS_SPARE: usize = 64;

/// How long one version wraps the keys of new files. Shredding a file wraps the keys of all others
/// of its version again.
const VERSION_S: i64 = 24 * 60 * 60;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Vault {
    pub(crate) revision: u64,
    /// `None` until the first leader has made one.
    pub(crate) master: Option<Master>,
    pub(crate) volumes: BTreeMap<VolumeId, Volume>,
    pub(crate) members: BTreeMap<NodeName, Member>,
    pub(crate) provider: Option<Provider>,
    /// Sealed, since they may contain passwords. Empty: the defaults.
    pub(crate) provider_options: Vec<u8>,
    /// Those that administrators have made, by their places.
    pub(crate) backups: BTreeMap<String, BackupRecord>,
    pub(crate) backup_plan: Option<BackupPlan>,
    /// Versions that were handed out and are gone, for as long as files may need them.
    pub(crate) lost: BTreeMap<VolumeId, BTreeSet<KekVersion>>,
    /// By the hash of the secret in the token.
    pub(crate) machine_tickets: BTreeMap<[u8; 32], crate::machine_ticket::MachineTicket>,
    /// The answers to the last updates, oldest first.
    pub(crate) answers: VecDeque<(UpdateId, KeyResponse)>,
}

/// What is known about the owner of a name in certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// The volumes whose keys it may have.
    pub(crate) fetched: BTreeSet<VolumeId>,
    pub(crate) ticket: Option<Ticket>,
    /// The name with which a user logs in, and the two ways to do that.
    pub(crate) user: Option<PrincipalName>,
    pub(crate) passphrase: Option<PassphraseHash>,
    pub(crate) subject: Option<String>,
}

/// The record of a join token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    pub(crate) hash: [u8; 32],
    pub(crate) address: Option<SocketAddr>,
    /// A revocation of either name raises its issue, and so ends the token.
    pub(crate) issue: CertificateIssue,
    pub(crate) by: (NodeName, CertificateIssue),
    pub(crate) until: Timestamp,
    pub(crate) used_for: Option<MemberKey>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Volume {
    /// Sealed by the master key.
    key: Vec<u8>,
    /// Sealed by `key`. The last one is current, and is never retiring.
    versions: BTreeMap<KekVersion, Vec<u8>>,
    current_since: Timestamp,
    pub(crate) retiring: BTreeMap<KekVersion, Fate>,
    /// Who has retired a version last.
    retired_by: Option<NodeName>,
    pub(crate) destroyed: Option<Destruction>,
}

/// What becomes of the file keys that a retiring version wraps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Fate {
    Rewrap,
    Erase,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command {
    revision: u64,
    change: Change,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    Volume(VolumeId, Volume),
    /// A new master key, and the key of each volume sealed by it.
    Rekey {
        master: Master,
        keys: BTreeMap<VolumeId, Vec<u8>>,
        changed: Option<(VolumeId, Volume)>,
    },
    Member(NodeName, Member),
    /// A subject names a user only at one issuer, so another issuer ends all subjects.
    Provider(Option<Provider>),
    Several(Vec<Change>),
    Answered(UpdateId, KeyResponse),
    ProviderOptions(Vec<u8>),
    /// `None` forgets the backup at this place.
    Backup(String, Option<BackupRecord>),
    BackupPlan(Option<BackupPlan>),
    Lost(VolumeId, BTreeSet<KekVersion>),
    MachineTicket([u8; 32], Option<crate::machine_ticket::MachineTicket>),
}

impl Command {
    /// Both take effect, or neither.
    pub(crate) fn and(self, change: Change) -> Self {
        Self {
            change: Change::Several(vec![self.change, change]),
            ..self
        }
    }
}

fn changes_of<K: Clone, V: Clone>(rows: &BTreeMap<K, V>, change: fn(K, V) -> Change) -> impl Iterator<Item = Change> {
    rows.iter().map(move |(key, value)| change(key.clone(), value.clone()))
}

impl Vault {
    /// Returns whether the command was made for this revision.
    pub(crate) fn apply(&mut self, command: Command) -> bool {
        if command.revision != self.revision {
            return false;
        }
        self.revision += 1;
        self.carry_out(command.change);
        true
    }

    pub(crate) fn carry_out(&mut self, change: Change) {
        match change {
            Change::Volume(id, volume) => drop(self.volumes.insert(id, volume)),
            Change::Rekey {
                master,
                mut keys,
                changed,
            } => {
                self.master = Some(master);
                for (id, volume) in &mut self.volumes {
                    volume.key = keys.remove(id).unwrap_or_default();
                }
                self.volumes.extend(changed);
            }
            Change::Member(name, member) => drop(self.members.insert(name, member)),
            Change::Provider(provider) => {
                let before = std::mem::replace(&mut self.provider, provider);
                if before.is_some_and(|before| self.provider.as_ref().is_none_or(|now| now.issuer != before.issuer)) {
                    self.members.values_mut().for_each(|member| member.subject = None);
                }
            }
            Change::Several(all) => all.into_iter().for_each(|change| self.carry_out(change)),
            Change::Answered(id, answer) => {
                self.answers.push_back((id, answer));
                self.answers.drain(..self.answers.len().saturating_sub(ANSWERS_MAX));
            }
            Change::ProviderOptions(options) => self.provider_options = options,
            Change::Backup(place, Some(record)) => drop(self.backups.insert(place, record)),
            Change::Backup(place, None) => drop(self.backups.remove(&place)),
            Change::BackupPlan(plan) => self.backup_plan = plan,
            Change::MachineTicket(hash, Some(ticket)) => drop(self.machine_tickets.insert(hash, ticket)),
            Change::MachineTicket(hash, None) => drop(self.machine_tickets.remove(&hash)),
            Change::Lost(id, versions) if versions.is_empty() => drop(self.lost.remove(&id)),
            Change::Lost(id, versions) => drop(self.lost.insert(id, versions)),
        }
    }

    /// The changes that build this vault from an empty one, apart from master key and answers.
    pub(crate) fn as_changes(&self) -> impl Iterator<Item = Change> {
        let volumes = changes_of(&self.volumes, Change::Volume);
        let members = changes_of(&self.members, Change::Member);
        let backups = changes_of(&self.backups, |place, it| Change::Backup(place, Some(it)));
        let lost = changes_of(&self.lost, Change::Lost);
        let tickets = changes_of(&self.machine_tickets, |hash, it| Change::MachineTicket(hash, Some(it)));
        let settings = [
            Change::Provider(self.provider.clone()),
            Change::ProviderOptions(self.provider_options.clone()),
            Change::BackupPlan(self.backup_plan.clone()),
        ];
        settings
            .into_iter()
            .chain(volumes)
            .chain(members)
            .chain(backups)
            .chain(lost)
            .chain(tickets)
    }

    pub(crate) fn answer(&self, id: UpdateId) -> Option<KeyResponse> {
        let found = self.answers.iter().rev().find(|(known, _)| *known == id);
        found.map(|(_, answer)| answer.clone())
    }

    pub(crate) fn coverage(&self) -> Coverage {
        self.volumes
            .iter()
            .map(|(&id, volume)| (id, volume.current()))
            .collect()
    }

    pub(crate) const fn command(&self, change: Change) -> Command {
        Command {
            revision: self.revision,
            change,
        }
    }

    pub(crate) fn member(&self, name: NodeName) -> Member {
        self.members.get(&name).cloned().unwrap_or_default()
    }

    pub(crate) fn ticket(&self, hash: [u8; 32]) -> Option<(NodeName, Ticket)> {
        let (name, member) = self.find(|member| member.ticket.is_some_and(|ticket| ticket.hash == hash))?;
        Some((name, member.ticket?))
    }

    pub(crate) fn by_user(&self, user: &PrincipalName) -> Option<(NodeName, &Member)> {
        self.find(|member| member.user.as_ref() == Some(user))
    }

    pub(crate) fn by_subject(&self, subject: &str) -> Option<(NodeName, &Member)> {
        self.find(|member| member.subject.as_deref() == Some(subject))
    }

    fn find(&self, fits: impl Fn(&Member) -> bool) -> Option<(NodeName, &Member)> {
        let found = self.members.iter().find(|(_, member)| fits(member));
        found.map(|(&name, member)| (name, member))
    }

    /// The volume, or a new one with its first version.
    pub(crate) fn volume(&self, id: VolumeId, master: &MasterKey, now: Timestamp) -> Result<Volume> {
        self.volume_from(KekVersion::FILES_KEY, (id, master), now)
    }

    /// The same, with a version that is at least `least`.
    pub(crate) fn volume_from(
        &self,
        least: KekVersion,
        (id, master): (VolumeId, &MasterKey),
        now: Timestamp,
    ) -> Result<Volume> {
        if let Some(mut known) = self.volumes.get(&id).cloned() {
            if known.current() < least {
                known.begin_from(least, (id, master), now)?;
            }
            return Ok(known);
        }
        if self.volumes.len() >= VOLUMES_MAX {
            return Err(KeyError::TooManyVolumes.into());
        }
        let mut volume = Volume {
            key: master.seal(id, &VolumeKey::generate()?)?,
            versions: BTreeMap::new(),
            current_since: now,
            retiring: BTreeMap::new(),
            retired_by: None,
            destroyed: None,
        };
        volume.begin_from(least, (id, master), now)?;
        Ok(volume)
    }

    pub(crate) const fn put(&self, id: VolumeId, volume: Volume) -> Command {
        self.command(Change::Volume(id, volume))
    }

    /// Changes from the master key `old` to `new`. `changed` is already sealed by `new`.
    pub(crate) fn rekey(
        &self,
        old: Option<&MasterKey>,
        (master, new): (Master, &MasterKey),
        changed: Option<(VolumeId, Volume)>,
    ) -> Result<Command> {
        let mut keys = BTreeMap::new();
        for (&id, volume) in &self.volumes {
            if changed.as_ref().is_none_or(|(changed, _)| *changed != id) {
                let key = old.ok_or(KeyError::NoMaster)?.open(id, &volume.key)?;
                keys.insert(id, new.seal(id, &key)?);
            }
        }
        Ok(self.command(Change::Rekey { master, keys, changed }))
    }
}

impl Volume {
    pub(crate) fn current(&self) -> KekVersion {
        self.versions
            .keys()
            .next_back()
            .copied()
            .unwrap_or(KekVersion::FILES_KEY)
    }

    /// Seconds until the next daily version is due.
    pub(crate) fn current_for_s(&self, now: Timestamp) -> u32 {
        let age_s = now.nanos.saturating_sub(self.current_since.nanos) / 1_000_000_000;
        let is_full = self.versions.len() + VERSIONS_SPARE >= KEK_VERSIONS_MAX;
        let left_s = if is_full { VERSION_S } else { VERSION_S - age_s };
        u32::try_from(left_s.min(VERSION_S)).unwrap_or(0)
    }

    pub(crate) fn begin_version(&mut self, id: VolumeId, master: &MasterKey, now: Timestamp) -> Result<()> {
        self.begin_from(KekVersion::FILES_KEY, (id, master), now)
    }

    /// Begins a version that is at least `least`.
    pub(crate) fn begin_from(
        &mut self,
        least: KekVersion,
        (id, master): (VolumeId, &MasterKey),
        now: Timestamp,
    ) -> Result<()> {
        if self.versions.len() >= KEK_VERSIONS_MAX {
            return Err(KeyError::TooManyVersions(id).into());
        }
        let version = self.current().next().max(least);
        let sealed = master.open(id, &self.key)?.seal(version, &Kek::generate()?)?;
        self.versions.insert(version, sealed);
        self.current_since = now;
        Ok(())
    }

    pub(crate) fn open(&self, id: VolumeId, master: &MasterKey) -> Result<Keks> {
        let key = master.open(id, &self.key)?;
        let mut keks = Keks::default();
        for (&version, sealed) in &self.versions {
            keks.0.insert(version, key.open(version, sealed)?);
        }
        Ok(keks)
    }

    pub(crate) fn versions(&self) -> BTreeSet<KekVersion> {
        self.versions.keys().copied().collect()
    }

    /// Marks versions for destruction, and begins a new one if the current one is among them.
    pub(crate) fn retire(
        &mut self,
        (id, master): (VolumeId, &MasterKey),
        (versions, fate): (&BTreeSet<KekVersion>, Fate),
        (by, now): (NodeName, Timestamp),
    ) -> Result<()> {
        if versions.contains(&self.current()) {
            self.begin_version(id, master, now)?;
        }
        for &version in versions {
            let known = self.retiring.entry(version).or_insert(fate);
            *known = fate.max(*known);
            self.retired_by = Some(by);
        }
        Ok(())
    }

    /// The volume without its retiring versions. It has a new key, because the old one would open
    /// them in the log.
    pub(crate) fn without_retiring(
        &self,
        (id, old): (VolumeId, &MasterKey),
        (master, new): (Master, &MasterKey),
        (progress, now): (&Progress, Timestamp),
    ) -> Result<Self> {
        let key = VolumeKey::generate()?;
        let mut versions = BTreeMap::new();
        for (version, kek) in self.open(id, old)?.0 {
            if !self.retiring.contains_key(&version) {
                versions.insert(version, key.seal(version, &kek)?);
            }
        }
        let gone = self.versions.keys().filter(|version| !versions.contains_key(version));
        let destroyed = Destruction {
            versions: gone.copied().collect(),
            at: now,
            by: self.retired_by.ok_or(KeyError::Changed)?,
            generation: master.id.generation,
            files: progress.files,
            skipped: progress.skipped,
            is_announced: false,
        };
        Ok(Self {
            key: new.seal(id, &key)?,
            versions,
            current_since: self.current_since,
            retiring: BTreeMap::new(),
            retired_by: None,
            destroyed: Some(destroyed),
        })
    }

    pub(crate) fn status(&self) -> VolumeKeyStatus {
        VolumeKeyStatus {
            current: self.current(),
            current_since: self.current_since,
            versions: self.versions.len() as u32,
            retiring: self.retiring.keys().copied().collect(),
            destroyed: self.destroyed.clone(),
            progress: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{Role, codec};

    use super::*;

    const ADMIN: NodeName = NodeName::new(Role::Admin, 1);
    const NOW: Timestamp = Timestamp::from_nanos(0);
    const A: VolumeId = VolumeId(0);
    const B: VolumeId = VolumeId(1);

    fn master(generation: u64) -> (Master, MasterKey) {
        let key = MasterKey::generate().unwrap();
        let (id, custodians) = (key.id(generation), None);
        (Master { id, custodians }, key)
    }

    fn vault_with(volumes: u32) -> (Vault, MasterKey) {
        let (mut vault, (first, key)) = (Vault::default(), master(1));
        assert!(vault.apply(vault.rekey(None, (first, &key), None).unwrap()));
        for id in (0..volumes).map(VolumeId) {
            assert!(vault.apply(vault.put(id, vault.volume(id, &key, NOW).unwrap())));
        }
        (vault, key)
    }

    #[test]
    fn nothing_that_remains_opens_a_destroyed_version() {
        let (mut vault, old) = vault_with(2);
        let before = vault.clone();
        let mut volume = vault.volumes[&A].clone();
        let all = volume.versions();
        volume.retire((A, &old), (&all, Fate::Erase), (ADMIN, NOW)).unwrap();
        volume.retire((A, &old), (&all, Fate::Rewrap), (ADMIN, NOW)).unwrap();
        assert_eq!(volume.retiring, [(KekVersion(2), Fate::Erase)].into());
        let (second, new) = master(2);
        let volume = volume
            .without_retiring((A, &old), (second, &new), (&Progress::default(), NOW))
            .unwrap();
        let command = vault.rekey(Some(&old), (second, &new), Some((A, volume))).unwrap();
        assert!(vault.apply(command.clone()));
        assert!(!vault.apply(command), "it was made for another revision");

        assert_eq!(vault.volumes[&A].versions(), [KekVersion(3)].into());
        assert!(vault.volumes[&A].open(A, &new).is_ok() && vault.volumes[&B].open(B, &new).is_ok());
        assert!(before.volumes[&A].open(A, &new).is_err());
        let key = new.open(A, &vault.volumes[&A].key).unwrap();
        assert!(
            key.open(KekVersion(2), &before.volumes[&A].versions[&KekVersion(2)])
                .is_err()
        );
    }

    #[test]
    fn a_version_lasts_a_day_and_the_largest_change_fits_a_command() {
        let (vault, key) = vault_with(VOLUMES_MAX as u32);
        assert!(vault.volume(VolumeId(u32::MAX), &key, NOW).is_err());
        let mut volume = vault.volumes[&A].clone();
        let at = |seconds: i64| Timestamp::from_nanos(seconds * 1_000_000_000);
        let left = [-5, 0, VERSION_S - 1, VERSION_S + 5].map(|now| volume.current_for_s(at(now)));
        assert_eq!(left, [86_400, 86_400, 1, 0]);
        while volume.current_for_s(at(VERSION_S)) == 0 {
            volume.begin_version(A, &key, NOW).unwrap();
        }
        while volume
            .retire((A, &key), (&volume.versions(), Fate::Rewrap), (ADMIN, NOW))
            .is_ok()
        {}
        let (second, new) = master(2);
        let command = vault.rekey(Some(&key), (second, &new), Some((A, volume))).unwrap();
        assert!(codec::encode(&command).unwrap().len() < dfs_consensus::MAX_COMMAND_SIZE_BYTES);
    }

    #[test]
    fn messages_of_releases_keep_their_bytes() {
        dfs_fuzz::golden::<Command>("key-command");
    }
}
