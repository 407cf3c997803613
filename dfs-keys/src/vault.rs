//! The replicated state of the key service, and the commands that change it. It has no key in
//! plaintext. The leader computes each change from one revision, and it applies only to that one.
//!
//! Readers keep the revision that they have begun with. The large tables are persistent trees, so
//! a change copies only the path to its entry. No command grows with the number of volumes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use dfs_common::wire::backup::{BackupPlan, BackupRecord, Coverage};
use dfs_common::wire::keys::{KEK_VERSIONS_MAX, KeyResponse, Master, MasterId, VOLUMES_TOGETHER};
use dfs_common::wire::members::{MemberKey, Provider};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{CertificateIssue, KekVersion, NodeName, PrincipalName, Result, Timestamp, VolumeId};
use dfs_crypto::MasterKey;
use dfs_crypto::passphrase::PassphraseHash;
use itertools::Itertools;
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};
use serde::{Deserialize, Serialize};

use crate::error::KeyError;
use crate::volume::Volume;

/// Answers that are remembered. Under protocol 36, one request may rotate every volume, and each
/// of those has one.
const ANSWERS_MAX: usize = 2 * VOLUMES_TOGETHER;

/// With more keys of volumes to seal again, a new master key gets them in commands of their own.
const UNSTAGED_MAX: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Vault {
    pub(crate) revision: u64,
    /// `None` until the first leader has made one.
    pub(crate) master: Option<Master>,
    pub(crate) volumes: Map<VolumeId, Volume>,
    pub(crate) members: Map<NodeName, Member>,
    pub(crate) provider: Option<Provider>,
    /// Sealed, since they may contain passwords. Empty: the defaults.
    pub(crate) provider_options: Vec<u8>,
    /// The claim of an ID token that has the name of its user.
    pub(crate) user_claim: Option<String>,
    /// Those that administrators have made, by their places.
    pub(crate) backups: Map<String, BackupRecord>,
    pub(crate) backup_plan: Option<BackupPlan>,
    /// Versions that were handed out and are gone, for as long as files may need them.
    pub(crate) lost: BTreeMap<VolumeId, BTreeSet<KekVersion>>,
    /// By the hash of the secret in the token.
    pub(crate) machine_tickets: BTreeMap<[u8; 32], crate::machine_ticket::MachineTicket>,
    /// The answers to the last updates, oldest first.
    pub(crate) answers: VecDeque<(UpdateId, KeyResponse)>,
    /// The upgrade to protocol 37 is finalized, so every server knows the changes from then on.
    pub(crate) is_finalized: bool,
    /// Who may have the keys of each volume, besides [`Member::fetched`].
    holders: Set<(VolumeId, NodeName)>,
    /// Runs of volumes whose keys are dropped for good: the first and the last one.
    ended: Map<VolumeId, VolumeId>,
    /// Keys of volumes, sealed by a master key that is not in use yet.
    staged: Option<(MasterId, Map<VolumeId, Vec<u8>>)>,

    // These follow from the rest.
    /// See [`Volume::is_unfinished`].
    pub(crate) unfinished: Set<VolumeId>,
    /// The volumes that have had a destruction, after the generation that it began.
    destructions: Set<(u64, VolumeId)>,
    subjects: Map<String, NodeName>,
}

/// What is known about the owner of a name in certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// The volumes whose keys it has fetched before the upgrade to protocol 37 was finalized.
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
pub(crate) struct Command {
    revision: u64,
    change: Change,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    Volume(VolumeId, Volume),
    /// A new master key, and the key of each volume sealed by it, unless that is staged.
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

    // From protocol 37 on.
    Finalized,
    Fetched(Vec<(VolumeId, NodeName)>),
    /// The keys that these members have had are retiring.
    Withdrawn(Vec<(VolumeId, NodeName)>),
    /// Drops the keys of the volumes from the first to the last of each pair.
    Ended(Vec<(VolumeId, VolumeId)>),
    /// Replaces what is staged for another master key.
    Staged(MasterId, BTreeMap<VolumeId, Vec<u8>>),
    /// More of what the backup at this place has.
    Covered(String, Coverage),
    UserClaim(String),
}

impl Change {
    /// The changes that record a backup. Each fits into a command.
    pub(crate) fn of_backup(record: BackupRecord) -> impl Iterator<Item = Self> {
        let pieces = record.into_pieces().into_iter().enumerate();
        pieces.map(|(number, it)| match number {
            0 => Self::Backup(it.place.clone(), Some(it)),
            _ => Self::Covered(it.place, it.covers),
        })
    }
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

fn changes_of<'a, K: Clone + 'a, V: Clone + 'a>(
    rows: impl IntoIterator<Item = (&'a K, &'a V)>,
    change: fn(K, V) -> Change,
) -> impl Iterator<Item = Change> {
    rows.into_iter()
        .map(move |(key, value)| change(key.clone(), value.clone()))
}

fn in_pieces<T, P: FromIterator<T>>(all: impl Iterator<Item = T>, change: impl Fn(P) -> Change) -> Vec<Change> {
    let pieces = all.chunks(VOLUMES_TOGETHER);
    pieces.into_iter().map(|piece| change(piece.collect())).collect()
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
            Change::Volume(id, volume) => self.set_volume(id, Some(volume)),
            Change::Rekey { master, keys, changed } => {
                self.set_master(master, keys);
                if let Some((id, volume)) = changed {
                    self.set_volume(id, Some(volume));
                }
            }
            Change::Member(name, member) => self.set_member(name, member),
            Change::Provider(provider) => self.set_provider(provider),
            Change::Several(all) => all.into_iter().for_each(|change| self.carry_out(change)),
            Change::Answered(id, answer) => {
                self.answers.push_back((id, answer));
                self.answers.drain(..self.answers.len().saturating_sub(ANSWERS_MAX));
            }
            Change::ProviderOptions(options) => self.provider_options = options,
            Change::Backup(place, Some(record)) => self.backups.insert_mut(place, record),
            Change::Backup(place, None) => drop(self.backups.remove_mut(&place)),
            Change::BackupPlan(plan) => self.backup_plan = plan,
            Change::MachineTicket(hash, Some(ticket)) => drop(self.machine_tickets.insert(hash, ticket)),
            Change::MachineTicket(hash, None) => drop(self.machine_tickets.remove(&hash)),
            Change::Lost(id, versions) if versions.is_empty() => drop(self.lost.remove(&id)),
            Change::Lost(id, versions) => drop(self.lost.insert(id, versions)),
            Change::Finalized => self.is_finalized = true,
            Change::Fetched(all) => all.into_iter().for_each(|it| self.holders.insert_mut(it)),
            Change::Withdrawn(all) => all.iter().for_each(|it| _ = self.holders.remove_mut(it)),
            Change::Ended(runs) => runs.into_iter().for_each(|(first, last)| self.end(first, last)),
            Change::Staged(master, keys) => {
                let earlier = self.staged.take().filter(|(of, _)| *of == master);
                let mut all = earlier.map_or_default(|(_, all)| all);
                for (id, key) in keys {
                    all.insert_mut(id, key);
                }
                self.staged = Some((master, all));
            }
            Change::Covered(place, more) => {
                if let Some(record) = self.backups.get_mut(&place) {
                    record.covers.extend(more);
                }
            }
            Change::UserClaim(claim) => self.user_claim = Some(claim),
        }
    }

    fn set_volume(&mut self, id: VolumeId, volume: Option<Volume>) {
        let destruction = |volume: &Volume| Some((volume.destroyed.as_ref()?.generation, id));
        if let Some(last) = self.volumes.get(&id).and_then(destruction) {
            self.destructions.remove_mut(&last);
        }
        self.unfinished.remove_mut(&id);
        let Some(volume) = volume else {
            self.volumes.remove_mut(&id);
            return;
        };
        if let Some(last) = destruction(&volume) {
            self.destructions.insert_mut(last);
        }
        if volume.is_unfinished() {
            self.unfinished.insert_mut(id);
        }
        self.volumes.insert_mut(id, volume);
    }

    fn set_master(&mut self, master: Master, mut keys: BTreeMap<VolumeId, Vec<u8>>) {
        let staged = self.staged.take().filter(|(of, _)| *of == master.id);
        self.master = Some(master);
        for id in self.volumes.keys().copied().collect::<Vec<_>>() {
            let key = keys.remove(&id).or_else(|| staged.as_ref()?.1.get(&id).cloned());
            if let Some(volume) = self.volumes.get_mut(&id) {
                volume.key = key.unwrap_or_default();
            }
        }
    }

    fn set_member(&mut self, name: NodeName, member: Member) {
        if let Some(subject) = self.members.get(&name).and_then(|before| before.subject.clone())
            && self.subjects.get(&subject) == Some(&name)
        {
            self.subjects.remove_mut(&subject);
        }
        if let Some(subject) = member.subject.clone() {
            self.subjects.insert_mut(subject, name);
        }
        self.members.insert_mut(name, member);
    }

    fn set_provider(&mut self, provider: Option<Provider>) {
        let before = std::mem::replace(&mut self.provider, provider);
        self.user_claim = None;
        if before.is_some_and(|before| self.provider.as_ref().is_none_or(|now| now.issuer != before.issuer)) {
            for name in std::mem::take(&mut self.subjects).values() {
                if let Some(member) = self.members.get_mut(name) {
                    member.subject = None;
                }
            }
        }
    }

    fn end(&mut self, mut first: VolumeId, mut last: VolumeId) {
        let ids: Vec<_> = self.volumes.range(first..=last).map(|(&id, _)| id).collect();
        for id in ids {
            self.set_volume(id, None);
            for name in self.holders_of(id).collect::<Vec<_>>() {
                self.holders.remove_mut(&(id, name));
            }
        }
        self.lost.retain(|id, _| !(first..=last).contains(id));
        // Joins the runs that touch this one.
        let touching = |ended: &Map<VolumeId, VolumeId>, first: VolumeId, last: VolumeId| {
            let (&from, &to) = ended.range(..=VolumeId(last.0.saturating_add(1))).next_back()?;
            (to.0.saturating_add(1) >= first.0).then_some((from, to))
        };
        while let Some((from, to)) = touching(&self.ended, first, last) {
            self.ended.remove_mut(&from);
            (first, last) = (first.min(from), last.max(to));
        }
        self.ended.insert_mut(first, last);
    }

    /// Whether the volume was removed, and its keys were dropped after its last file.
    pub(crate) fn has_ended(&self, id: VolumeId) -> bool {
        self.ended.range(..=id).next_back().is_some_and(|(_, &last)| id <= last)
    }

    pub(crate) fn ended_count(&self) -> u64 {
        self.ended
            .iter()
            .map(|(first, last)| u64::from(last.0 - first.0) + 1)
            .sum()
    }

    /// The generation of the master key that the last known destruction began.
    pub(crate) fn last_destruction(&self) -> u64 {
        self.destructions.last().map_or(0, |&(generation, _)| generation)
    }

    fn holders_of(&self, id: VolumeId) -> impl Iterator<Item = NodeName> {
        let from = self.holders.range((id, NodeName::new(dfs_common::Role::Meta, 0))..);
        from.take_while(move |(of, _)| *of == id).map(|&(_, name)| name)
    }

    pub(crate) fn has_fetched(&self, name: NodeName, id: VolumeId) -> bool {
        self.holders.contains(&(id, name)) || self.members.get(&name).is_some_and(|it| it.fetched.contains(&id))
    }

    /// The volumes whose keys this member may have.
    pub(crate) fn fetched_by(&self, name: NodeName) -> BTreeSet<VolumeId> {
        let own = self.holders.iter().filter(|(_, holder)| *holder == name);
        let all = own.map(|&(id, _)| id).chain(self.member(name).fetched);
        all.filter(|&id| !self.has_ended(id)).collect()
    }

    /// The change that notes a fetch.
    pub(crate) fn fetch(&self, name: NodeName, id: VolumeId) -> Change {
        if self.is_finalized {
            return Change::Fetched(vec![(id, name)]);
        }
        let mut member = self.member(name);
        member.fetched.insert(id);
        Change::Member(name, member)
    }

    /// The changes that forget some fetches.
    pub(crate) fn withdraw(&self, name: NodeName, ids: &[VolumeId]) -> impl Iterator<Item = Change> + use<> {
        let mut member = self.member(name);
        let before = member.fetched.len();
        member.fetched.retain(|id| !ids.contains(id));
        let earlier = (member.fetched.len() < before).then_some(Change::Member(name, member));
        let later = self.is_finalized && !ids.is_empty();
        let later = later.then(|| Change::Withdrawn(ids.iter().map(|&id| (id, name)).collect()));
        earlier.into_iter().chain(later)
    }

    /// The changes that build this vault from an empty one, apart from master key, staged keys and
    /// answers.
    pub(crate) fn as_changes(&self) -> impl Iterator<Item = Change> {
        let tickets = changes_of(&self.machine_tickets, |hash, it| Change::MachineTicket(hash, Some(it)));
        let settings = [
            Change::Provider(self.provider.clone()),
            Change::ProviderOptions(self.provider_options.clone()),
            Change::BackupPlan(self.backup_plan.clone()),
        ];
        settings
            .into_iter()
            .chain(self.is_finalized.then_some(Change::Finalized))
            .chain(self.user_claim.clone().map(Change::UserClaim))
            .chain(in_pieces(
                self.ended.iter().map(|(&first, &last)| (first, last)),
                Change::Ended,
            ))
            .chain(changes_of(&self.volumes, Change::Volume))
            .chain(changes_of(&self.members, Change::Member))
            .chain(in_pieces(self.holders.iter().copied(), Change::Fetched))
            .chain(self.backups.values().cloned().flat_map(Change::of_backup))
            .chain(changes_of(&self.lost, Change::Lost))
            .chain(tickets)
    }

    /// What a Raft snapshot has besides [`Self::as_changes`].
    pub(crate) fn passing_changes(&self) -> impl Iterator<Item = Change> {
        let staged = self.staged.iter().flat_map(|(master, keys)| {
            let keys = keys.iter().map(|(&id, key)| (id, key.clone()));
            in_pieces(keys, |keys| Change::Staged(*master, keys))
        });
        let answers = self.answers.iter();
        staged.chain(answers.map(|(id, answer)| Change::Answered(*id, answer.clone())))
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
        let name = self.subjects.get(subject)?;
        Some((*name, self.members.get(name)?))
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
        if self.has_ended(id) {
            return Err(KeyError::VolumeEnded(id).into());
        }
        if !self.is_finalized && self.volumes.size() >= VOLUMES_TOGETHER {
            return Err(KeyError::TooManyVolumes.into());
        }
        Volume::new(least, (id, master), now)
    }

    /// How many of these volumes one command can change, up to `most`. At least one.
    pub(crate) fn fitting(&self, ids: &[VolumeId], most: usize) -> usize {
        let size = |it: &Volume| it.versions.len() + it.destroyed.as_ref().map_or(0, |last| last.versions.len());
        let sizes = ids.iter().map(|id| self.volumes.get(id).map_or(0, size));
        let before = sizes.scan(0, |sum, size| Some(std::mem::replace(sum, *sum + size)));
        before.take(most).take_while(|&sum| sum < KEK_VERSIONS_MAX).count()
    }

    pub(crate) const fn put(&self, id: VolumeId, volume: Volume) -> Command {
        self.command(Change::Volume(id, volume))
    }

    /// The next command that changes from the master key `old` to `new`. The volumes in `changed`
    /// are already sealed by `new`, and their earlier keys never are.
    pub(crate) fn rekey(
        &self,
        old: Option<&MasterKey>,
        (master, new): (Master, &MasterKey),
        changed: &BTreeMap<VolumeId, Volume>,
    ) -> Result<RekeyStep> {
        let staged = self.staged.as_ref().filter(|(of, _)| *of == master.id);
        let is_left =
            |id: &VolumeId| !changed.contains_key(id) && staged.is_none_or(|(_, keys)| !keys.contains_key(id));
        let mut keys = BTreeMap::new();
        for (&id, volume) in self.volumes.iter().filter(|(id, _)| is_left(id)).take(VOLUMES_TOGETHER) {
            let key = old.ok_or(KeyError::NoMaster)?.open(id, &volume.key)?;
            keys.insert(id, new.seal(id, &key)?);
        }
        if self.is_finalized && keys.len() > UNSTAGED_MAX {
            return Ok(RekeyStep::Stage(self.command(Change::Staged(master.id, keys))));
        }
        let rekey = Change::Rekey {
            master,
            keys,
            changed: None,
        };
        let all = [rekey].into_iter().chain(changes_of(changed, Change::Volume));
        Ok(RekeyStep::Switch(self.command(Change::Several(all.collect()))))
    }
}

#[derive(Debug)]
pub(crate) enum RekeyStep {
    /// More steps follow.
    Stage(Command),
    Switch(Command),
}

#[cfg(test)]
mod tests;
