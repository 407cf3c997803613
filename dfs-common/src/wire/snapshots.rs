//! Messages about snapshots, their schedules, and what the group records of backups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::id::{ChainId, ChunkId, InodeId, SessionId, SnapshotId};
use crate::retention::Retention;
use crate::snapshot::{MadeBy, Snapshot, SnapshotName};
use crate::time::Timestamp;
use crate::volume::VolumeId;

/// A mount that was told to pause goes on by itself after this time.
pub const PAUSE_MAX_MS: u64 = 12_000;
pub const CLONES_LISTED_MAX: usize = 10_000;
/// Backups that the group keeps track of.
pub const BACKUPS_MAX: usize = 1_024;
/// Longest URL or path in a [`BackupStatus`].
pub const BACKUP_TEXT_MAX_BYTES: usize = 256;

/// Snapshots of one instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewSnapshots {
    pub volumes: Vec<VolumeId>,
    pub name: SnapshotName,
    pub made_by: MadeBy,
    pub held_until: Option<Timestamp>,
}

/// What becomes of a snapshot if a mount that writes does not pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unpaused {
    Fail,
    /// The snapshot may lack that mount's last writes.
    Ignore,
}

/// Tells the pauses of all leaders apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseId {
    pub term: u64,
    pub number: u64,
}

/// A mount begins no change until the pause ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paused {
    pub session: SessionId,
    pub pause: PauseId,
    /// All its earlier changes are durable and reported.
    pub is_synced: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotChange {
    Remove(SnapshotId),
    /// A hold can only become longer.
    Hold(SnapshotId, Timestamp),
    Schedule(VolumeId, Option<Retention>),
    NoteBackup(BackupKey, Option<BackupStatus>),
    BeginStandby(Standby),
    /// Refused after a promotion.
    UpdateStandby(Standby),
    Promote(Promotion),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Promotion {
    /// Only if the files equal a backup.
    IfRestored,
    Forced,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BackupKey {
    pub url: String,
    pub path: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupStatus {
    /// The time of the last complete backup, or of the first attempt.
    pub since: Timestamp,
    pub is_complete: bool,
    /// Health has a finding when it is older. `None`: never.
    pub max_age_seconds: Option<u32>,
}

/// The cluster follows a repository, and only administrators' programs change files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    pub url: String,
    pub target: InodeId,
    /// The backup that the files equal, with its time.
    pub restored: Option<(String, Timestamp)>,
    /// The backup whose restore has begun. Until it ends, the files are a mixture of both. It stays
    /// after the restore of a backup that lacks files.
    pub restoring: Option<String>,
    /// Health has a finding when the restored backup is older.
    pub max_age_seconds: u32,
}

impl Standby {
    /// Whether the backup that it has restored last lacks files.
    #[must_use]
    pub fn is_incomplete(&self) -> bool {
        self.restored
            .as_ref()
            .is_some_and(|(id, _)| self.restoring.as_ref() == Some(id))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub retention: Retention,
    pub since: Timestamp,
}

/// Everything but the snapshots themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protection {
    pub schedules: BTreeMap<VolumeId, Schedule>,
    pub backups: BTreeMap<BackupKey, BackupStatus>,
    pub standby: Option<Standby>,
}

/// Where a search for changes goes on. Only the group reads it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeCursor {
    pub snapshot: SnapshotId,
    pub key: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotQuery {
    /// An empty page ends the list.
    List {
        after: SnapshotId,
    },
    Protection,
    /// What has changed between two snapshots of a volume. `to` is `None` for the present.
    Changes {
        from: SnapshotId,
        to: Option<SnapshotId>,
        cursor: Option<ChangeCursor>,
    },
    /// The way from the volume's root to an inode in a snapshot.
    Path(InodeId),
    /// The other files that can decrypt data of this one: its clones, its sources, and theirs.
    Clones(InodeId),
}

/// Inodes of the earlier snapshot that may have changed, and the directories above them at both
/// times. Inodes that were created since are not listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePage {
    pub inodes: Vec<InodeId>,
    /// Other inodes may look different too: an access list has changed, or a file whose directories
    /// are unknown because it has had several names.
    pub needs_scan: bool,
    pub next: Option<ChangeCursor>,
}

/// One entry of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub directory: InodeId,
    pub cookie: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotAnswer {
    List(Vec<Snapshot>),
    Protection(Protection),
    Changes(ChangePage),
    /// `None`: the inode is not in the snapshot, or its place is unknown.
    Path(Option<Vec<Step>>),
    /// At most [`CLONES_LISTED_MAX`].
    Clones(Vec<InodeId>),
}

/// Bytes of one replica that only snapshots have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotSpace {
    /// What the removal of one snapshot would free.
    pub exclusive: BTreeMap<SnapshotId, u64>,
    /// What the removal of all snapshots of a volume would free.
    pub volumes: BTreeMap<VolumeId, u64>,
}

/// Asks the head of a chain which files were written between two snapshots of a volume. Metadata
/// does not know of the last writes of a mount that has died.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenQuery {
    pub chain: ChainId,
    pub volume: VolumeId,
    pub since: SnapshotId,
    pub until: SnapshotId,
    pub after: Option<ChunkId>,
}

impl WrittenQuery {
    /// For `until`. A node of protocol 36 takes it for a removed snapshot.
    pub const PRESENT: SnapshotId = SnapshotId(u32::MAX);
}

/// Something that should have happened by now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overdue {
    Snapshot(VolumeId),
    /// `seconds` is the age of the last one, or of the first attempt.
    Backup {
        key: BackupKey,
        seconds: u32,
        is_complete: bool,
    },
    /// `None`: its files equal no complete backup.
    Standby {
        seconds: Option<u32>,
    },
}

/// A scheduled snapshot is overdue after this time, which covers the end of a dead mount's session.
const SNAPSHOT_GRACE_NANOS: i64 = 180_000_000_000;
/// So that the cluster's status stays small.
const OVERDUE_MAX: usize = 64;

impl Protection {
    #[must_use]
    pub fn overdue(&self, snapshots: &[Snapshot], now: Timestamp) -> Vec<Overdue> {
        let age = |time: Timestamp| u32::try_from((now.to_parts().0 - time.to_parts().0).max(0)).unwrap_or(u32::MAX);
        let standby = self.standby.iter().filter_map(|standby| {
            let whole = standby.restored.as_ref().filter(|_| !standby.is_incomplete());
            let seconds = whole.map(|(_, time)| age(*time));
            seconds
                .is_none_or(|seconds| seconds > standby.max_age_seconds)
                .then_some(Overdue::Standby { seconds })
        });
        let backups = self.backups.iter().filter_map(|(key, status)| {
            let (seconds, is_complete) = (age(status.since), status.is_complete);
            (seconds > status.max_age_seconds?).then(|| Overdue::Backup {
                key: key.clone(),
                seconds,
                is_complete,
            })
        });
        let scheduled = snapshots.iter().filter(|it| it.made_by == MadeBy::Schedule);
        let last: BTreeMap<VolumeId, Timestamp> = scheduled.map(|it| (it.volume, it.created_at)).collect();
        let due_by = Timestamp::from_nanos(now.nanos - SNAPSHOT_GRACE_NANOS);
        let late = self.schedules.iter().filter(|(volume, schedule)| {
            schedule.since < due_by && schedule.retention.is_due(last.get(volume).copied(), due_by)
        });
        standby
            .chain(backups)
            .chain(late.map(|(&volume, _)| Overdue::Snapshot(volume)))
            .take(OVERDUE_MAX)
            .collect()
    }
}
