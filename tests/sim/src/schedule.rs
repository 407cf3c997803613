//! The steps of a run: faults, and the operations of clients. `draw` makes them from a seed before
//! the run starts, so that a failing schedule can be reduced step by step.

use dfs_common::Level;
use dfs_disk::sim::Operation;

/// How long faults keep occurring.
pub const STORM_MS: u64 = 9_000;

pub const NODES: usize = 3;
/// With tiering: the six of an erasure set, and a spare.
pub const TIERING_NODES: usize = 7;
/// The files of a seed with tiering.
pub const FILES: usize = 4;
pub const CLIENTS: usize = 4;
/// Blocks of a chunk that are used.
pub const BLOCKS: u32 = 3;
pub const CHUNKS: u64 = 6;
/// Further chunks, numbered after the others. Their files are cut to nothing by range removals, and
/// sometimes removed. A range removal has no request id, so the histories do not include these
/// chunks; only their replicas and epochs are checked.
pub const DOOMED: u64 = 2;
/// Mounts that only change names.
pub const NAMERS: usize = 2;

/// Faults and rare events. Each is counted when it happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Kill,
    PowerLoss,
    TornWrite,
    RotData,
    RotHeader,
    LostWrite,
    MisdirectedWrite,
    ReadEio,
    FsyncEio,
    DiskFull,
    SlowDisk,
    QuickRestart,
    LateRestart,
    Pause,
    FullPartition,
    PartialPartition,
    OneWayPartition,
    Loss,
    Duplication,
    LateDuplicate,
    Reordering,
    LongDelay,
    ClockJump,
    ClockDrift,
    AllKilled,
    AllPowerCut,
    StaleFirst,
    ChangeInResync,
    LeaderChange,
    MetaRestart,
    LostDisk,
    ClientCrash,
    OldRetry,
    StaleCut,
    RemovedFile,
    ConcurrentConditions,
    EverybodyStoodStill,
    LeaderDeaf,
    SlowConsensus,
    UnsyncedLost,
    Cascade,
    DeathsAtRest,
    Forgotten,
    /// A node was told to stop serving in its position of a chain.
    Retired,
    DescriptorsOut,
    MemoryOut,
    CondemnedInARow,
    /// The rest occur only with tiering.
    Drain,
    MoverCrash,
    LostShard,
    Encoded,
    Replicated,
    SwapRefused,
    ColdFileWritten,
    DecodedRead,
    ShardRebuilt,
    ShardMended,
    StrayShardRemoved,
    /// An administrator has given up a lost disk for which a replicated chain waited.
    LossAccepted,
    SpoiledLastServer,
}

impl Kind {
    pub const EVERY: &'static [Self] = &[
        Self::Kill,
        Self::PowerLoss,
        Self::TornWrite,
        Self::RotData,
        Self::RotHeader,
        Self::LostWrite,
        Self::MisdirectedWrite,
        Self::ReadEio,
        Self::FsyncEio,
        Self::DiskFull,
        Self::SlowDisk,
        Self::QuickRestart,
        Self::LateRestart,
        Self::Pause,
        Self::FullPartition,
        Self::PartialPartition,
        Self::OneWayPartition,
        Self::Loss,
        Self::Duplication,
        Self::LateDuplicate,
        Self::Reordering,
        Self::LongDelay,
        Self::ClockJump,
        Self::ClockDrift,
        Self::AllKilled,
        Self::AllPowerCut,
        Self::StaleFirst,
        Self::ChangeInResync,
        Self::LeaderChange,
        Self::MetaRestart,
        Self::LostDisk,
        Self::ClientCrash,
        Self::OldRetry,
        Self::StaleCut,
        Self::RemovedFile,
        Self::ConcurrentConditions,
        Self::EverybodyStoodStill,
        Self::LeaderDeaf,
        Self::SlowConsensus,
        Self::UnsyncedLost,
        Self::Cascade,
        Self::DeathsAtRest,
        Self::Forgotten,
        Self::Retired,
        Self::DescriptorsOut,
        Self::MemoryOut,
        Self::CondemnedInARow,
        Self::Drain,
        Self::MoverCrash,
        Self::LostShard,
        Self::Encoded,
        Self::Replicated,
        Self::SwapRefused,
        Self::ColdFileWritten,
        Self::DecodedRead,
        Self::ShardRebuilt,
        Self::ShardMended,
        Self::StrayShardRemoved,
        Self::LossAccepted,
        Self::SpoiledLastServer,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process dies, and starts again after `down_ms`.
    Kill {
        node: usize,
        down_ms: u64,
    },
    Power {
        node: usize,
        down_ms: u64,
        torn: Option<u64>,
    },
    /// All processes die at once. They start again in order from `first`, `apart_ms` apart.
    AllKilled {
        first: usize,
        apart_ms: u64,
    },
    AllPower {
        first: usize,
        apart_ms: u64,
        torn: Option<u64>,
    },
    /// One node fails, and later the others. The first one is stale, and returns first.
    StaleFirst {
        node: usize,
        apart_ms: u64,
    },
    /// Two or more nodes fail one after the other, `apart_ms` apart. The last one to fail returns
    /// first.
    Cascade {
        first: usize,
        count: usize,
        apart_ms: u64,
        /// For each turn, whether the node loses power, loses only its process, or only pauses.
        power: u64,
        back_ms: u64,
    },
    Media {
        node: usize,
        kind: Kind,
        draw: u64,
    },
    /// These nodes (one bit each) lack descriptors or memory for a while. Their disks are sound.
    Scarce {
        nodes: u64,
        kind: Kind,
        operation: Operation,
        ms: u64,
    },
    Slow {
        node: usize,
        ms: u64,
        until_ms: u64,
    },
    Pause {
        node: usize,
        ms: u64,
    },
    /// Messages from `a` to `b` are lost (and from `b` to `a`, unless `kind` is one-way). Place 9
    /// is the metadata group, and place 8 is everybody except `a`.
    Cut {
        kind: Kind,
        a: usize,
        b: usize,
        ms: u64,
    },
    ClockJump {
        node: usize,
        ms: u64,
    },
    ClockDrift {
        node: usize,
        per_mille: i64,
    },
    LeaderChange {
        gap_ms: u64,
    },
    MetaRestart {
        server: usize,
    },
    LeaderDeaf {
        ms: u64,
    },
    ClientCrash {
        client: usize,
    },
    /// No machine runs for this long, which may be hours.
    StandStill {
        ms: u64,
    },
}

/// What becomes of a file whose chunks are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It is cut to nothing.
    Cut,
    /// It is removed.
    Gone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    Write {
        chunk: u64,
        first: u32,
        blocks: u32,
        conditional: bool,
        sync: bool,
        small: bool,
        level: Level,
    },
    /// The blocks from `first` to before `end` become holes. With the last one it is a truncation.
    Punch {
        chunk: u64,
        first: u32,
        end: u32,
        level: Level,
    },
    Remove {
        chunk: u64,
        level: Level,
    },
    Read {
        chunk: u64,
        pick: u64,
        level: Level,
    },
    Sync {
        chunk: u64,
        level: Level,
    },
    RemoveRange {
        chunk: u64,
        end: End,
    },
    /// Asks where the chunk's file ends.
    FileEnd {
        chunk: u64,
    },
    /// Repeats the client's last acknowledged mutation.
    OldRetry,
}

impl Op {
    /// Whether the file's data ends where this begins.
    pub(crate) const fn cuts(&self) -> bool {
        matches!(
            self,
            Self::Punch { end: BLOCKS, .. } | Self::Remove { .. } | Self::RemoveRange { .. }
        )
    }

    /// Whether it is a write that must be on disks before it is acknowledged.
    pub(crate) const fn syncs(&self) -> bool {
        matches!(self, Self::Write { sync: true, .. })
    }

    /// The chunk that it is about, if it names one.
    pub(crate) const fn chunk(&self) -> Option<u64> {
        match *self {
            Self::Write { chunk, .. }
            | Self::Punch { chunk, .. }
            | Self::Remove { chunk, .. }
            | Self::Read { chunk, .. }
            | Self::Sync { chunk, .. }
            | Self::RemoveRange { chunk, .. }
            | Self::FileEnd { chunk } => Some(chunk),
            Self::OldRetry => None,
        }
    }

    pub(crate) const fn level(&self) -> Level {
        match *self {
            Self::Write { level, .. }
            | Self::Punch { level, .. }
            | Self::Remove { level, .. }
            | Self::Read { level, .. }
            | Self::Sync { level, .. } => level,
            Self::RemoveRange { .. } | Self::FileEnd { .. } | Self::OldRetry => Level::Quorum,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    Synced,
    /// The sync is a request of its own.
    Buffered,
    Conditional,
    /// Two writes, and then the first request again.
    Retried,
    /// The file is cut to nothing first.
    Truncating,
}

/// What is done to a file in a seed with tiering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deed {
    /// The first synced one creates the file.
    Write(Manner),
    /// The reader waits so long between the file's attributes and its data.
    Read {
        after_ms: u64,
    },
    Encode,
    /// To replicas of the second class, or else of any.
    Replicate {
        is_classed: bool,
    },
    Remove,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    File {
        file: usize,
        deed: Deed,
    },
    /// The victim's disk loses one of its shards unnoticed.
    LoseShard {
        pick: usize,
    },
    /// The drain is cancelled after this time.
    Drain {
        node: usize,
        ms: u64,
    },
    Fault(Fault),
    Client {
        client: usize,
        op: Op,
    },
    Name {
        namer: usize,
    },
    /// A snapshot is made, or else the one at this place among the present ones is removed.
    Snapshot {
        removed: Option<usize>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    pub at_ms: u64,
    pub what: What,
}

/// Properties of a seed that apply to its whole run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Character {
    pub loss_percent: u64,
    pub duplicate_percent: u64,
    pub late_percent: u64,
    pub reorder_ms: u64,
    /// Upper bound of the extra delay of each part of a copy.
    pub copy_ms: u64,
    /// Upper bound of the extra time that a store takes for a mutation.
    pub apply_ms: u64,
    /// In a seed with media faults: the only node whose disk or process may fail or lack resources.
    pub victim: Option<usize>,
    /// Files are moved and erasure-coded, in place of the work of clients and namers.
    pub tiering: bool,
}

impl Character {
    pub const fn nodes(&self) -> usize {
        if self.tiering { TIERING_NODES } else { NODES }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub seed: u64,
    pub character: Character,
    pub steps: Vec<Step>,
}

impl Schedule {
    /// The same schedule with only the steps at these places.
    #[must_use]
    pub fn only(&self, keep: &[usize]) -> Self {
        let steps = keep.iter().filter_map(|&at| self.steps.get(at).copied()).collect();
        Self { steps, ..self.clone() }
    }
}
