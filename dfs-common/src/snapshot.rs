//! Snapshots of volumes: their names, the inode numbers inside them, and what storage nodes know
//! of them (docs/internals/snapshots.md).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::clone::BaseId;
use crate::error::Error;
use crate::id::{DataId, InodeId, SnapshotId};
use crate::name::ValidName;
use crate::time::Timestamp;
use crate::volume::VolumeId;

/// The name under which the root of a volume shows its snapshots.
pub const SNAPSHOTS_DIRECTORY: &str = ".snapshots";
pub const SNAPSHOT_NAME_MAX_BYTES: usize = 100;
/// A record of the block log must hold every version of a chunk's blocks.
pub const VOLUME_SNAPSHOTS_MAX: usize = 512;
/// Their list must fit into the answer to a heartbeat.
pub const SNAPSHOTS_MAX: usize = 16_384;
/// A schedule needs room for a snapshot and for the next one.
pub const SCHEDULES_MAX: usize = SNAPSHOTS_MAX / 2;
/// The volumes of which one command makes snapshots. Its outcome lists them all in one message.
pub const SNAPSHOTS_AT_ONCE: usize = 6_000;

/// An inode number with this bit is `1, slot, original inode`.
const IN_SNAPSHOT: u64 = 1 << 62;
const INODE_BITS: u32 = 44;
const SLOTS: u32 = 1 << 18;

/// The low bits of a snapshot's number. No two existing snapshots have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SnapshotSlot(pub u32);

impl SnapshotSlot {
    /// The slot of `.snapshots` itself.
    pub const LIST: Self = Self(0);

    /// The numbers below `next` that have this slot, the highest first.
    pub fn candidates(self, next: SnapshotId) -> impl Iterator<Item = SnapshotId> {
        (self.0..next.0).step_by(SLOTS as usize).rev().map(SnapshotId)
    }
}

impl SnapshotId {
    #[must_use]
    pub const fn slot(self) -> SnapshotSlot {
        SnapshotSlot(self.0 % SLOTS)
    }
}

impl InodeId {
    /// Inodes from this number on cannot be shown in a snapshot.
    pub const SNAPSHOT_LIMIT: Self = Self(1 << INODE_BITS);

    /// The number of this inode inside a snapshot.
    #[must_use]
    pub const fn in_snapshot(self, slot: SnapshotSlot) -> Self {
        Self(IN_SNAPSHOT | (slot.0 as u64) << INODE_BITS | self.original().0)
    }

    /// The snapshot that this inode is in.
    #[must_use]
    pub const fn snapshot(self) -> Option<SnapshotSlot> {
        if self.0 >> 62 == 1 {
            Some(SnapshotSlot((self.0 >> INODE_BITS) as u32 % SLOTS))
        } else {
            None
        }
    }

    /// The number that the inode has outside snapshots.
    #[must_use]
    pub const fn original(self) -> Self {
        match self.snapshot() {
            Some(_) => Self(self.0 % Self::SNAPSHOT_LIMIT.0),
            None => self,
        }
    }
}

/// Whether this name stands for the list of snapshots, unless the directory has such an entry.
#[must_use]
pub fn may_list_snapshots(directory: InodeId, name: &ValidName) -> bool {
    name.as_bytes() == SNAPSHOTS_DIRECTORY.as_bytes() && directory.snapshot().is_none()
}

/// A file name of printable characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SnapshotName(String);

#[derive(Debug, thiserror::Error)]
#[error(
    "{0:?} is not a name for a snapshot: use 1 to {SNAPSHOT_NAME_MAX_BYTES} bytes without / and control characters, \
     and neither . nor .."
)]
struct NotAName(String);

crate::error::error_code!(NotAName => InvalidArgument);

impl SnapshotName {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// `PREFIX-2031-01-31-235959`, in UTC.
    pub fn dated(prefix: &str, time: Timestamp) -> Result<Self, Error> {
        let at = crate::retention::civil(time);
        let (hour, minute, second) = at.to_hms();
        format!("{prefix}-{}-{hour:02}{minute:02}{second:02}", at.date()).try_into()
    }
}

impl TryFrom<String> for SnapshotName {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        let is_name = !matches!(text.as_str(), "" | "." | "..") && !text.contains(|c: char| c == '/' || c.is_control());
        if is_name && text.len() <= SNAPSHOT_NAME_MAX_BYTES {
            return Ok(Self(text));
        }
        Err(NotAName(text).into())
    }
}

impl FromStr for SnapshotName {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        text.to_owned().try_into()
    }
}

impl From<SnapshotName> for String {
    fn from(name: SnapshotName) -> Self {
        name.0
    }
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Who has made a snapshot, and therefore removes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MadeBy {
    Administrator,
    Schedule,
    Backup,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    pub id: SnapshotId,
    pub volume: VolumeId,
    /// The volume's directory.
    pub root: InodeId,
    pub name: SnapshotName,
    pub created_at: Timestamp,
    pub made_by: MadeBy,
    /// Nobody can remove it before this time.
    pub held_until: Option<Timestamp>,
    /// No inode in it has this number or a higher one.
    pub next_inode: InodeId,
}

impl Snapshot {
    /// The number that an inode has in this snapshot.
    #[must_use]
    pub const fn inode(&self, original: InodeId) -> InodeId {
        original.in_snapshot(self.id.slot())
    }

    #[must_use]
    pub fn is_held(&self, now: Timestamp) -> bool {
        self.held_until.is_some_and(|until| until > now)
    }
}

/// The newest snapshot of a chunk's volume or data when the head accepted a mutation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// 0: there is none.
    pub after: SnapshotId,
    pub volume: VolumeId,
}

impl Generation {
    pub const NONE: Self = Self {
        after: SnapshotId(0),
        volume: VolumeId::DEFAULT,
    };
}

/// The snapshots whose data storage nodes must keep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveSnapshots {
    /// Rises with every change of the list.
    pub revision: u64,
    /// Snapshots from this number on were begun after the list was made.
    next: SnapshotId,
    all: BTreeMap<SnapshotId, VolumeId>,
    newest: BTreeMap<VolumeId, SnapshotId>,
    /// Snapshots of single files, which clones show.
    bases: BTreeSet<BaseId>,
}

impl LiveSnapshots {
    #[must_use]
    pub fn new(revision: u64, next: SnapshotId, all: BTreeMap<SnapshotId, VolumeId>) -> Self {
        let mut newest = BTreeMap::new();
        for (&id, &volume) in &all {
            newest.extend([(volume, id), (VolumeId::UNKNOWN, id)]);
        }
        Self {
            revision,
            next,
            all,
            newest,
            bases: BTreeSet::new(),
        }
    }

    #[must_use]
    pub fn with_bases(self, bases: BTreeSet<BaseId>) -> Self {
        Self { bases, ..self }
    }

    /// The bases of this data that are later than `after`, up to `until`.
    pub fn bases_between(
        &self,
        data: DataId,
        after: SnapshotId,
        until: SnapshotId,
    ) -> impl DoubleEndedIterator<Item = SnapshotId> {
        let [after, until] = [after.min(until), until].map(|snapshot| BaseId { data, snapshot });
        self.bases
            .range((Bound::Excluded(after), Bound::Included(until)))
            .map(|base| base.snapshot)
    }

    /// The snapshot of a volume or the base that a read of this data means.
    #[must_use]
    pub fn of_data(&self, data: DataId, slot: SnapshotSlot) -> Option<SnapshotId> {
        slot.candidates(self.next)
            .find(|&snapshot| self.all.contains_key(&snapshot) || self.bases.contains(&BaseId { data, snapshot }))
    }

    /// The generation of a mutation that is accepted now.
    #[must_use]
    pub fn generation(&self, volume: VolumeId, data: DataId) -> Generation {
        let base = self.bases_between(data, SnapshotId(0), self.next).next_back();
        let newest = self.newest.get(&volume).copied().max(base);
        newest.map_or(Generation::NONE, |after| Generation { after, volume })
    }

    #[must_use]
    pub fn in_slot(&self, slot: SnapshotSlot) -> Option<SnapshotId> {
        slot.candidates(self.next).find(|id| self.all.contains_key(id))
    }

    /// The snapshots of the generation's volume that are later than `after`, up to its own.
    pub fn between(&self, after: SnapshotId, until: Generation) -> impl Iterator<Item = SnapshotId> {
        let range = (Bound::Excluded(after.min(until.after)), Bound::Included(until.after));
        let is_of_volume = move |volume: VolumeId| until.volume == volume || until.volume == VolumeId::UNKNOWN;
        self.all
            .range(range)
            .filter_map(move |(&id, &volume)| is_of_volume(volume).then_some(id))
    }

    /// Whether such a snapshot or base may exist. A head may know a newer list than this one.
    #[must_use]
    pub fn may_have(&self, data: DataId, after: SnapshotId, until: Generation) -> bool {
        until.after >= self.next
            || self
                .between(after, until)
                .chain(self.bases_between(data, after, until.after))
                .next()
                .is_some()
    }
}

impl BaseId {
    /// How reads and capabilities name its blocks. Shards never change, so they need no snapshot.
    pub const fn slot(self) -> Option<SnapshotSlot> {
        if self.is_cold() {
            None
        } else {
            Some(self.snapshot.slot())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inode_number_gives_back_its_snapshot_and_its_original() {
        let last = InodeId(InodeId::SNAPSHOT_LIMIT.0 - 1);
        for (inode, id) in [(InodeId::ROOT, 1), (last, SLOTS - 1), (last, SLOTS + 5)] {
            let slot = SnapshotId(id).slot();
            let shown = inode.in_snapshot(slot);
            assert_eq!((shown.snapshot(), shown.original()), (Some(slot), inode));
            assert!(i64::try_from(shown.0).is_ok() && inode.snapshot().is_none());
        }
    }

    #[test]
    fn a_list_keeps_what_it_cannot_judge() {
        let (one, other) = (VolumeId(1), VolumeId(2));
        let all = [(SnapshotId(2), one), (SnapshotId(SLOTS + 3), other)];
        let list = LiveSnapshots::new(1, SnapshotId(SLOTS + 4), all.into());
        let until = |after, volume| Generation {
            after: SnapshotId(after),
            volume,
        };
        assert_eq!(list.in_slot(SnapshotSlot(3)), Some(SnapshotId(SLOTS + 3)));
        assert_eq!(list.generation(VolumeId(3), DataId::default()), Generation::NONE);
        assert!(list.may_have(DataId::default(), SnapshotId(1), until(9, one)));
        assert!(!list.may_have(DataId::default(), SnapshotId(2), until(9, one)));
        assert!(!list.may_have(DataId::default(), SnapshotId(0), until(9, other)));
        assert!(list.may_have(DataId::default(), SnapshotId(0), until(9, VolumeId::UNKNOWN)));
        assert!(list.may_have(DataId::default(), SnapshotId(5), until(SLOTS + 4, one)));
    }

    #[test]
    fn a_base_concerns_only_its_own_data() {
        let (data, other, snapshot, volume) = (DataId::numbered(7), DataId::numbered(8), SnapshotId(3), VolumeId(1));
        let list = LiveSnapshots::new(1, SnapshotId(4), [(SnapshotId(1), volume)].into())
            .with_bases([BaseId { data, snapshot }].into());
        let generation = list.generation(volume, data);
        assert_eq!(
            (generation.after, list.generation(volume, other).after),
            (snapshot, SnapshotId(1))
        );
        assert!(list.may_have(data, SnapshotId(1), generation) && !list.may_have(other, SnapshotId(1), generation));
        assert_eq!(
            [data, other].map(|data| list.of_data(data, snapshot.slot())),
            [Some(snapshot), None]
        );
    }
}
