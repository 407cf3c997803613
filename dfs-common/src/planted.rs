//! Known bugs that can be planted on purpose, to check that the tests find them: the simulator
//! finds those in the cores, the client's model test those in the client, and the simulator of
//! mounts those in leases.
//!
//! Only the builds of these tests enable the feature `planted`. Without it [`is`] is a constant
//! `false` and the compiler removes every planted bug, so no shipped program contains one.

macro_rules! bugs {
    ($($(#[$about:meta])* $group:ident { $($bug:ident = $name:literal;)* })*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Bug {
            $($($bug,)*)*
        }

        impl Bug {
            $($(#[$about])* pub const $group: &'static [Self] = &[$(Self::$bug),*];)*

            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $($(Self::$bug => $name,)*)*
                }
            }
        }
    };
}

bugs! {
    /// Bugs in the cores of the servers.
    EVERY {
        SkipFsync = "an fsync is skipped";
        ForwardLacksGeneration = "only the head keeps what a snapshot needs";
        CopyWithoutPins = "a resync leaves out the blocks that only snapshots have";
        UnpinDropsShared = "the removal of a snapshot drops blocks that an earlier one has";
        FsyncRetried = "fsync is retried after EIO, and its success is believed";
        PoisonIgnored = "a poisoned store continues";
        EmptiesTheLastCopy = "a condemned store is emptied even if it has the only copy";
        TornTailAccepted = "records are not checked when the log is read back";
        ChecksumIgnored = "blocks are not checked when they are read";
        StaleEpochServed = "a request of an old epoch is served";
        EpochNotRaised = "the death of a member does not raise the epoch";
        EarlyAck = "a write is acknowledged before every member has it";
        QuorumOffByOne = "the quorum is one member too small";
        StaleTailServes = "a read is answered without checking the lease";
        ReadUncommitted = "a read does not wait for the commit";
        AnswerWithoutLease = "the lease is not checked again before the answer";
        FenceTooLate = "a node trusts its lease for too long";
        ConditionIgnored = "the condition of a write is not checked";
        ChunkDedupeForgets = "a chunk ignores its remembered requests";
        CopyWithoutMemory = "a copy lacks the remembered requests";
        ResyncMissesPunch = "a hole that is punched during a resync is not forwarded";
        ResyncMissesRemove = "a remove during a resync is not forwarded";
        ResyncSkipsChunk = "the chunk list of a resync lacks a chunk";
        CopyNotHeld = "a chunk changes while it is copied";
        OlderCopyAccepted = "a late copy replaces a newer chunk";
        StaleServerServes = "any returning member may bring a chain back";
        StaleResyncAccepted = "the end of a resync is accepted in a later epoch";
        UnsettledServes = "a second member counts as complete too early";
        SettledUnheard = "a chain is settled before its second member has caught up";
        SettledUnflushed = "a chain is settled before its second member's disk has caught up";
        VouchIgnored = "a sync does not check whether the data that it covers was lost";
        BehindServed = "a read at ONE may be older than what its client has seen";
        PendingAllShown = "a read at ONE returns a write at ALL before every member has it";
        StableEarly = "a member drops mutations that a later member does not have yet";
        SyncAlone = "a sync at QUORUM reaches only one disk";
        RestUnheeded = "a head forgets that its chain rests";
        RestUnflushed = "a chain rests before its disks have everything";
        CutUnchecked = "a chunk accepts mutations from before its newest cut";
        LateRangeTakesAll = "a late removal of a range deletes newer data";
        CopyWithoutCut = "a copy lacks the truncation epoch";
        RecoveryForgetsCut = "recovery does not read the truncation epoch from the log";
        DeadlineForgotten = "a message to a neighbour has no deadline";
        RefusalIsDone = "a neighbour's refusal counts as success";
        ConfigurationSendsNothing = "after a new configuration, pending mutations are not sent";
        RetiredServes = "a member that has promised to stop continues to serve";
        StoreErrorIsDone = "a store's refusal counts as success";
        LeaseFromAnswer = "a lease starts when the answer to a heartbeat arrives";
        EarlierRoleTaken = "a process takes the roles of its node's earlier process";
        TicksForgotten = "members are not told that time passes";
        ResyncReportedOnce = "the end of a resync is reported only once";
        AbsentMemberDeletes = "a member that does not serve deletes its chunks as if it had left";
        NameDedupeForgets = "the answer to a metadata change is not remembered";
        SnapshotWithoutDedupe = "a snapshot lacks the remembered answers";
    }
    /// Bugs in the client.
    CLIENT {
        LaterLengthDropped = "a commit also clears lengths that were written after it began";
        LengthUnreported = "the length after a write is not reported";
        OldestWins = "when writes are sent again, the oldest ends up on top";
        ReplayUnsynced = "writes that are sent again are not synced";
        SyncSkipped = "fsync skips a chain";
        ForeignSyncSkipped = "fsync does not sync other mounts' writes";
        StaleAheadKept = "data that was read ahead survives the close of another mount";
        PagesKept = "the kernel may always keep its pages";
        ErrorForgotten = "the error of a late write is not reported";
        GapNotCleared = "a file grows over the garbage of a dead mount";
        StaleCutIgnored = "a write that was refused after another mount's truncation counts as written";
        ConditionDropped = "a partly written block is sent without its condition";
        LeaseUnheeded = "an evicted mount continues";
        ArrivalUnwaited = "fsync does not wait for writes in flight";
        HoleRefilled = "what was written before a hole was punched is sent again over it";
    }
    /// Bugs in leases, at the leader or in a mount.
    LEASES {
        RecallIgnored = "a mount confirms a recall and keeps what it has cached";
        RecallUnwaited = "a change does not wait for its recalls";
        CrossedAnswerCached = "an answer that crossed a recall is cached";
        ExceptionIgnored = "an inode that was not leased is cached";
        GrantDuringChange = "an inode is leased while a change of it waits";
        CacheOutlivesRun = "the cache is kept under a new leader";
        ExpiredCacheAnswers = "the cache answers after its leases have expired";
        RenewedByAnswer = "leases count from the answer, not from the request";
        OwnNameKept = "a mount keeps a name that it has changed itself";
        OwnListingKept = "a mount keeps the listing of a directory that it has changed";
        PauseUnawaited = "a snapshot does not wait for the mounts that write";
        PauseUnflushed = "a mount pauses for a snapshot without sending its writes";
        NewLeaderHurries = "a new leader does not wait for the mounts";
        SilenceTooShort = "the leader ignores leases before they have expired";
        SilenceEndless = "a silent mount keeps others waiting until its session ends";
        ReadPassesWriter = "a read does not wait for buffered writes";
        TwoWriters = "a write lease is granted while another mount has it";
        HoldTakenEarly = "a hold is taken while its mount may still rely on it";
        ReturnedUnflushed = "a write lease is returned before the buffer is sent";
        LeasesUnnamed = "a mount does not name its write leases to a new leader";
        OvertakenSent = "appends are sent although another mount has extended the file";
        PlaceCheckedOnce = "an append in progress is not checked again when its lease expires";
    }
    /// Bugs in what a mount answers without the metadata group.
    PREDICTIONS {
        ChownLeavesBuffer = "a file gets another owner while its bytes are not counted yet";
        TokenLinksAlone = "a token's mount makes a link without asking";
    }
    /// Bugs in the move of an inline file to its chain.
    INLINE {
        MoveUnsynced = "the row is dropped before the chain's disks have the block";
        MoveUnconditional = "a late copy of the block replaces what was written after the move";
        MoveUnannounced = "a purge skips the chain of a file that has begun to move";
        MovedRowKept = "a reader that opened the file before its move still gets the row";
    }
    /// Bugs in moves between tiers, and in erasure coding.
    TIERING {
        SwappedEarly = "a file is swapped before its copy is durable and read back";
        ShardsMisordered = "the two parity shards are stored in each other's place";
        MissingShardIsHole = "a missing shard is read as zeros";
        RebuiltEarly = "a new member of a shard chain serves before it has its shards";
    }
    /// In the client. Its tests of moves find them.
    MOVER {
        WritersUnasked = "a file is swapped while a mount has it open for writing";
        LeavingUnnoticed = "a file is opened for writing without ending its move";
    }

    /// Bugs in backups, restores and standbys.
    COPIES {
        BaseOfOtherCluster = "a standby compares the inode numbers of two clusters";
        VolumeKept = "a standby keeps a volume where the backup has a plain directory";
        AttributesTrusted = "a file whose attributes are unchanged counts as unwritten";
        FinishedRunResumed = "snapshots without a manifest count as an interrupted backup";
        LinksUnvisited = "a name in an unchanged directory is not counted among its file's links";
    }
    /// Bugs in Byzantine mode.
    BYZANTINE {
        QuorumOfTwo = "two votes of four are a quorum";
        VoteForgotten = "a restarted replica forgets its votes";
        WipedVotes = "a replica that has lost its disk votes at once";
        TwoAnswersTrusted = "a client believes two equal answers";
        OneEndorsement = "a command needs only the primary's endorsement";
        EndorsementReused = "an endorsement counts again after its command was decided";
        TimeUnchecked = "the time of a proposal is not checked";
        DecisionUnproven = "one server's word is enough for a decision";
        SignatureUnchecked = "signatures are not checked";
        CensorshipIgnored = "a primary may leave a command out forever";
    }
}

#[cfg(feature = "planted")]
mod active {
    use std::sync::atomic::{AtomicU8, Ordering};

    use crate::planted::Bug;

    const NONE: u8 = u8::MAX;
    static PLANTED: AtomicU8 = AtomicU8::new(NONE);

    /// Plants a bug, or none, for the whole process.
    pub fn plant(bug: Option<Bug>) {
        PLANTED.store(bug.map_or(NONE, |bug| bug as u8), Ordering::SeqCst);
    }

    /// Whether this bug is planted.
    pub fn is(bug: Bug) -> bool {
        PLANTED.load(Ordering::Relaxed) == bug as u8
    }
}

#[cfg(feature = "planted")]
pub use active::{is, plant};

/// Whether this bug is planted. Always `false` in this build.
#[cfg(not(feature = "planted"))]
#[must_use]
pub const fn is(_: Bug) -> bool {
    false
}

#[cfg(not(feature = "planted"))]
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_planted_in_a_shipped_build() {
        const { assert!(!is(Bug::SkipFsync)) };
        assert!(Bug::EVERY.iter().chain(Bug::CLIENT).all(|&bug| !is(bug)));
    }
}
