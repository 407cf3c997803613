//! Every metric of dfs: its name, unit, labels and meaning, and which processes export it.
//!
//! After a change, run the tests of this crate with `UPDATE_DOCS=1`, which updates
//! docs/reference/metrics.md.

use dfs_common::Role;

use crate::failure::Failure::{Denied, Failed, Redirected};
use crate::operations::{Names, Operation, Operations, Work};

const META: &[Role] = &[Role::Meta];
const ANY_SERVER: &[Role] = &[Role::Meta, Role::Storage, Role::Keys];
const STORAGE: &[Role] = &[Role::Storage];
const MOUNTS: &[Role] = &[Role::Client];
const APIS: &[Role] = &[Role::Admin];
const SERVERS: &[Role] = &[Role::Meta, Role::Storage];
const ALL: &[Role] = &[Role::Meta, Role::Storage, Role::Client, Role::Keys];

/// What a process is. A gateway has the role of a mount, and answers other requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Process {
    Of(Role),
    Gateway,
    /// `dfs api` or `dfs console`.
    Api,
}

impl From<Role> for Process {
    fn from(role: Role) -> Self {
        Self::Of(role)
    }
}

impl Process {
    pub(crate) const fn role(self) -> Role {
        match self {
            Self::Of(role) => role,
            Self::Gateway => Role::Client,
            Self::Api => Role::Admin,
        }
    }

    pub(crate) fn does(self, work: &Work) -> bool {
        let is_of_gateways = std::ptr::eq(work, &raw const GATEWAY.work);
        match self {
            Self::Of(role) => work.by.contains(&role) && !is_of_gateways,
            Self::Gateway => is_of_gateways,
            Self::Api => work.by == APIS,
        }
    }
}

/// Part of a metric's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    None,
    Bytes,
    Seconds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// A metric with one value. Its name lacks the unit and the suffix of counters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Single {
    pub(crate) name: &'static str,
    pub(crate) unit: Unit,
    pub(crate) kind: Kind,
    pub(crate) by: &'static [Role],
    pub(crate) help: &'static str,
}

macro_rules! operations {
    ($(#[$doc:meta])* $label:ident { $($operation:ident = $value:literal, $help:literal;)* }
     $(#[$static_doc:meta])* $name:ident = $base:literal by $by:ident, $failures:expr, $what:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $label {
            $(#[doc = $help] $operation,)*
        }

        impl Operation for $label {
            const EVERY: &'static [(&'static str, &'static str)] = &[$(($value, $help)),*];

            fn index(self) -> usize {
                self as usize
            }
        }

        #[doc = $what]
        pub static $name: Operations<$label> = Operations::new(
            Names {
                duration: concat!($base, "_duration"),
                errors: concat!($base, "_errors"),
                in_progress: concat!($base, "s_in_progress"),
            },
            $by,
            $failures,
            $what,
        );
    };
}

macro_rules! singles {
    ($(#[$doc:meta])* $enum:ident { $($metric:ident = $name:literal, $unit:ident, $kind:ident, $by:ident, $help:literal;)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $enum {
            $(#[doc = $help] $metric,)*
        }

        impl $enum {
            pub(crate) const EVERY: &'static [Self] = &[$(Self::$metric),*];

            pub(crate) const fn single(self) -> Single {
                match self {
                    $(Self::$metric => Single {
                        name: $name,
                        unit: Unit::$unit,
                        kind: Kind::$kind,
                        by: $by,
                        help: $help,
                    },)*
                }
            }
        }
    };
}

operations! {
    /// What programs ask of a mount. Waiting for a lock is not included: it takes as long as
    /// another program holds the lock.
    MountOperation {
        Lookup = "lookup", "finding a name";
        Getattr = "getattr", "attributes of an inode, the target of a link, the size of the file system";
        Readdir = "readdir", "listing a directory";
        Open = "open", "opening a file";
        Create = "create", "making a file, directory or link";
        Remove = "remove", "removing a file or directory";
        Rename = "rename", "renaming";
        Read = "read", "reading, and finding holes";
        Write = "write", "writing, and allocating or punching";
        Flush = "flush", "closing a file";
        Fsync = "fsync", "making a file or directory durable";
        Setattr = "setattr", "changing attributes, also extended ones";
        Getxattr = "getxattr", "reading extended attributes";
    }
    MOUNT = "dfs_mount_operation" by MOUNTS, &[Denied, Failed], "Requests of programs to the mount."
}

operations! {
    /// What S3 clients ask of a gateway, until the head of the answer is sent.
    GatewayOperation {
        Get = "get", "reading an object or its attributes";
        Put = "put", "writing or copying an object or a part";
        Remove = "remove", "removing objects or buckets";
        List = "list", "listings, and other questions about buckets";
        Other = "other", "everything else";
    }
    GATEWAY = "dfs_gateway_request" by MOUNTS, &[Denied, Failed], "Requests that a gateway answers."
}

operations! {
    /// What programs and the console's pages ask for.
    ApiOperation {
        Read = "read", "a `GET`";
        Change = "change", "a `POST` that answers when it is done";
        Job = "job", "a job, until its end";
    }
    API = "dfs_api_operation" by APIS, &[Denied, Failed], "Operations of the API and the console."
}

operations! {
    /// What is asked of a metadata server. Requests that wait for news are not included.
    MetadataRequest {
        Read = "read", "lookups, attributes, listings";
        Change = "change", "changes of names and attributes";
        Lease = "lease", "leases, holds, locks and callbacks";
        Session = "session", "sessions of mounts: opening, renewing, closing";
        Heartbeat = "heartbeat", "heartbeats and reports of storage nodes";
        Consensus = "consensus", "messages between metadata servers";
        Admin = "admin", "administrative commands";
    }
    METADATA = "dfs_metadata_request" by META, &[Denied, Redirected, Failed],
    "Requests that the metadata server answers."
}

operations! {
    /// What is asked of a storage node.
    ChainRequest {
        Mutate = "mutate", "a client's write at the head of a chain, until as many members have it as its level requires";
        Forward = "forward", "a write that the member before has passed on, with all members after this one";
        Read = "read", "reading blocks";
        Sync = "sync", "a client's sync at the head of a chain";
        ForwardSync = "forward-sync", "a sync that the member before has passed on";
        Copy = "copy", "copying to a member that is out of sync, and mending";
        Other = "other", "removals, holes, lists, signs of life";
    }
    CHAIN = "dfs_chain_request" by STORAGE, &[Denied, Redirected, Failed],
    "Requests that the storage node answers as a member of its chains."
}

operations! {
    /// What a server asks of its disk.
    DiskOperation {
        Read = "read", "reading, also from the kernel's memory";
        Write = "write", "writing, mostly into the kernel's memory";
        Sync = "sync", "making what was written durable";
    }
    DISK = "dfs_disk_operation" by SERVERS, &[Failed],
    "Calls on the disk: the chunks of a storage node, the log of a metadata server."
}

operations! {
    /// What a metadata server asks of its group.
    ConsensusStep {
        Propose = "propose", "a command, from its proposal until it is applied here";
        Confirm = "confirm", "confirming the leader before a read, where its lease does not do";
    }
    CONSENSUS = "dfs_consensus_step" by META, &[Redirected, Failed], "What a metadata server waits for from its group."
}

singles! {
    /// Something that is counted when it happens.
    Count {
        DroppedSpans = "dfs_spans_dropped", None, Counter, ALL, "Spans that the OTLP collector has not got, because it was down or slow.";
        ReceivedBytes = "dfs_network_received", Bytes, Counter, ALL, "Bytes of QUIC packets received.";
        SentBytes = "dfs_network_sent", Bytes, Counter, ALL, "Bytes of QUIC packets sent.";
        RefusedConnections = "dfs_connections_refused", None, Counter, SERVERS,
            "Connections refused because of a wrong certificate, cluster or version, or because there were too many.";
        PacingPauses = "dfs_pacing_pauses", None, Counter, SERVERS,
            "Pauses that heavy clients had to make, because the server was busy and light clients used it.";
        ReadBytes = "dfs_mount_read", Bytes, Counter, MOUNTS, "Bytes read by programs and not found in the kernel's memory.";
        WrittenBytes = "dfs_mount_written", Bytes, Counter, MOUNTS, "Bytes written by programs.";
        CacheHits = "dfs_mount_cache_hits", None, Counter, MOUNTS,
            "Lookups and attributes that the mount answered by itself.";
        CacheMisses = "dfs_mount_cache_misses", None, Counter, MOUNTS,
            "Lookups and attributes for which it asked a metadata server.";
        SharedBytes = "dfs_mount_shared", Bytes, Counter, MOUNTS, "Bytes that programs have cloned instead of copying them.";
        DiskCacheHits = "dfs_mount_disk_cache_hits", None, Counter, MOUNTS, "Pieces of files that were read from the cache on the local disk.";
        DiskCacheMisses = "dfs_mount_disk_cache_misses", None, Counter, MOUNTS, "Pieces that were fetched into it.";
        GatewayThrottled = "dfs_gateway_throttled", None, Counter, MOUNTS, "Requests that a gateway has refused because of a user's rate limit.";
        GatewayDelayed = "dfs_gateway_delayed", None, Counter, MOUNTS,
            "Requests that have waited at a gateway because of a user's rate limit.";
        GatewayAnonymous = "dfs_gateway_anonymous", None, Counter, MOUNTS,
            "Requests to a gateway without credentials.";
        GatewayExpired = "dfs_gateway_expired_objects", None, Counter, MOUNTS,
            "Objects that lifecycle rules have deleted.";
        GatewayAborted = "dfs_gateway_aborted_uploads", None, Counter, MOUNTS,
            "Multipart uploads that lifecycle rules have aborted.";
        GatewayLifecycleFailures = "dfs_gateway_lifecycle_failures", None, Counter, MOUNTS,
            "Scans of a bucket that could not apply all its lifecycle rules.";
        ReadAheadHits = "dfs_mount_read_ahead_hits", None, Counter, MOUNTS,
            "Pieces of files that were read ahead when a program asked for them.";
        ReadAheadMisses = "dfs_mount_read_ahead_misses", None, Counter, MOUNTS,
            "Pieces of files that were fetched when a program asked for them.";
        InlineWrites = "dfs_inline_writes", None, Counter, META,
            "Inline files that commits have written while this server led. A repeated request counts again.";
        InlineMoves = "dfs_inline_moves", None, Counter, META,
            "Moves of inline files to storage nodes that clients have finished while this server led.";
        ShardRebuiltBytes = "dfs_shard_rebuilt_bytes", None, Counter, STORAGE,
            "Bytes of shards that this node has computed from the rest of their erasure sets.";
        ShardRepairReadBytes = "dfs_shard_repair_read_bytes", None, Counter, STORAGE,
            "Bytes that this node has read from other nodes to rebuild shards.";
        ShardCheckReadBytes = "dfs_shard_check_read_bytes", None, Counter, STORAGE,
            "Bytes that this node has read from other nodes to check parity.";
        DecodedReads = "dfs_decoded_reads", None, Counter, MOUNTS,
            "Reads of erasure-coded data that had to decode a missing or damaged shard.";
    }
}

singles! {
    /// Something that the process knows anyway and that is read when somebody asks.
    Reading {
        CpuSeconds = "process_cpu", Seconds, Counter, ALL, "CPU time, user and system.";
        ResidentBytes = "process_resident_memory", Bytes, Gauge, ALL, "Memory in use.";
        OpenDescriptors = "process_open_fds", None, Gauge, ALL, "Open file descriptors.";
        MaxDescriptors = "process_max_fds", None, Gauge, ALL, "File descriptors that the process may open.";
        StartTime = "process_start_time", Seconds, Gauge, ALL, "When the program began, in seconds since 1970.";
        RecentPanics = "dfs_recent_panics", None, Gauge, ALL, "Bugs in dfs that the process met within the last hour.";
        Protocol = "dfs_protocol", None, Gauge, ALL, "The newest protocol that the program speaks.";
        Ready = "dfs_ready", None, Gauge, ANY_SERVER, "1 once the server has caught up with its group or its chains.";

        ClusterProtocol = "dfs_cluster_protocol", None, Gauge, META,
            "The protocol of the last upgrade that was finalized.";
        ApplySeconds = "dfs_metadata_apply_cpu", Seconds, Counter, META,
            "CPU time for applying commands, which only one thread at a time can do.";
        Leads = "dfs_metadata_leads", None, Gauge, META, "1 if this server leads the metadata group.";
        BannedServers = "dfs_metadata_banned_servers", None, Gauge, META,
            "Metadata servers that have contradicted themselves, and have not been replaced.";
        OutvotedNodes = "dfs_outvoted_nodes", None, Gauge, META,
            "Storage nodes whose answer to a read two others have contradicted in the last hour.";
        LosingClients = "dfs_clients_with_lost_changes", None, Gauge, META,
            "Hosts and users whose mounts have lost an acknowledged change in the last hour.";
        KnowsLeader = "dfs_metadata_knows_leader", None, Gauge, META, "1 if this server knows a leader.";
        Term = "dfs_metadata_term", None, Gauge, META, "Number of the present term. With Raft, each election raises it.";
        UnappliedEntries = "dfs_metadata_unapplied_entries", None, Gauge, META,
            "Entries of the log that this server has not applied yet.";
        MetadataDiskBytes = "dfs_metadata_disk_size", Bytes, Gauge, META, "Size of the server's disk.";
        MetadataDiskFreeBytes = "dfs_metadata_disk_free", Bytes, Gauge, META, "Free space on it.";
        MetadataDiskReservedBytes = "dfs_metadata_disk_reserved", Bytes, Gauge, META,
            "With less free space than this, the leader creates nothing new.";
        Servers = "dfs_metadata_servers", None, Gauge, META, "Metadata servers of the group. Only at the leader.";
        ServersDown = "dfs_metadata_servers_down", None, Gauge, META, "Those that do not answer. Only at the leader.";
        ClockErrorSeconds = "dfs_metadata_clock_error", Seconds, Gauge, META,
            "How wrong the worst clock of a metadata server is; 0 if all are right. Only at the leader.";
        Nodes = "dfs_storage_nodes", None, Gauge, META, "Storage nodes of the cluster. Only at the leader.";
        NodesDown = "dfs_storage_nodes_down", None, Gauge, META,
            "Storage nodes that are away or faulty, except for those in maintenance. Only at the leader.";
        Chains = "dfs_chains", None, Gauge, META, "Replication chains. Only at the leader.";
        ChainsDegraded = "dfs_chains_degraded", None, Gauge, META,
            "Chains with fewer replicas in sync than they should have. Only at the leader.";
        ChainsFailed = "dfs_chains_failed", None, Gauge, META,
            "Those of them that cannot be written at QUORUM, or whose erasure set cannot be read. Only at the leader.";
        ChainsSyncing = "dfs_chains_syncing", None, Gauge, META,
            "Chains that copy to a member that is out of sync. Only at the leader.";
        ExpiringCertificates = "dfs_expiring_certificates", None, Gauge, META, "Certificates in use that have less than a third of their term left. Only at the leader.";
        ChainsNotSpread = "dfs_chains_not_spread", None, Gauge, META,
            "Chains with two members in one machine, rack or site, although there are others. Only at the leader.";
        Machines = "dfs_storage_machines", None, Gauge, META, "Machines with storage nodes. Only at the leader.";
        MachinesDown = "dfs_machines_down", None, Gauge, META, "Machines of which no server answers. Only at the leader.";
        MachinesEssential = "dfs_machines_essential", None, Gauge, META,
            "Machines whose loss would stop a cluster of several. Only at the leader.";
        Health = "dfs_health", None, Gauge, META, "0 for ok, 1 for degraded, 2 for failed. Only at the leader.";
        RoundTripAllowed = "dfs_round_trip_allowed_seconds", None, Gauge, META,
            "The round trip between servers that leases allow for; 0 on a local network. Only at the leader.";
        FeedsBehind = "dfs_feeds_behind", None, Gauge, META,
            "Feeds of changes that are further behind than they may be, or have missed events. Only at the leader.";
        Snapshots = "dfs_snapshots", None, Gauge, META, "Snapshots of all volumes. Only at the leader.";
    SnapshotsLate = "dfs_snapshots_late", None, Gauge, META, "Volumes that lack their last scheduled snapshot. Only at the leader.";
    BackupsOld = "dfs_backups_old", None, Gauge, META, "Backups that are older than they may be, in a standby the restored one. Only at the leader.";
    FeedLagSeconds = "dfs_feed_lag_seconds", None, Gauge, META,
            "The age of the oldest record that a feed of changes has not read. Only at the leader.";
        Gateways = "dfs_gateways", None, Gauge, META, "Gateways that have reported within ten minutes, and have not stopped. Only at the leader.";
        GatewaysDown = "dfs_gateways_down", None, Gauge, META, "Those that no longer report. Only at the leader.";
        KeyServers = "dfs_key_servers", None, Gauge, META, "Key servers. Only at the leader.";
        KeyServersDown = "dfs_key_servers_down", None, Gauge, META,
            "Key servers that do not report, or run outside their group. Only at the leader.";
        KeysAvailable = "dfs_keys_available", None, Gauge, META,
            "1 if a key server hands out keys. Only at the leader.";
        KeyWrappersFailed = "dfs_key_wrappers_failed", None, Gauge, META,
            "Key servers that cannot use their HSM or other wrapper. Only at the leader.";
        KeysBackedUp = "dfs_keys_backed_up", None, Gauge, META,
            "1 if the keys have any backup. Only at the leader.";
        VolumesWithoutKeyBackup = "dfs_volumes_without_key_backup", None, Gauge, META,
            "Volumes whose present key is in no backup, although there are backups. Only at the leader.";
        FilesWithoutKey = "dfs_files_without_key", None, Gauge, META,
            "Files whose key no key server has. Only at the leader.";
        Sessions = "dfs_sessions", None, Gauge, META, "Sessions of mounts. Only at the leader.";
        LeasedInodes = "dfs_leased_inodes", None, Gauge, META, "Inodes that mounts may cache. Only at the leader.";
        Inodes = "dfs_inodes", None, Gauge, META, "Files, directories and links. Only at the leader.";
        Orphans = "dfs_orphans", None, Gauge, META, "Removed files whose data is still stored. Only at the leader.";
        InlineSuspended = "dfs_inline_suspended", None, Gauge, META,
            "1 if new small files go to storage nodes because a metadata disk is low. Only at the leader.";

        StorageDiskBytes = "dfs_storage_disk_size", Bytes, Gauge, STORAGE, "Space that the node may use.";
        StorageDiskUsedBytes = "dfs_storage_disk_used", Bytes, Gauge, STORAGE, "Space that its chunks take.";
        Chunks = "dfs_storage_chunks", None, Gauge, STORAGE, "Chunks on its disk.";
        UnsyncedBytes = "dfs_storage_unsynced", Bytes, Gauge, STORAGE, "Written data that is not durable yet.";
        HasLease = "dfs_storage_has_lease", None, Gauge, STORAGE, "1 if the node may serve.";
        HasFault = "dfs_storage_has_fault", None, Gauge, STORAGE, "1 if the node has given up its disk.";
        MemberChains = "dfs_storage_chains", None, Gauge, STORAGE, "Chains of which the node is a member.";
        ServingChains = "dfs_storage_chains_serving", None, Gauge, STORAGE, "Those in which it is in sync.";
        ResyncLeftBytes = "dfs_storage_resync_left", Bytes, Gauge, STORAGE,
            "What the node still has to copy to members that are out of sync.";
        SilentNeighbours = "dfs_storage_silent_neighbours", None, Gauge, STORAGE,
            "Nodes in its chains that do not answer it.";
        DamageFound = "dfs_storage_damage_found", None, Counter, STORAGE,
            "Chunks and files that did not match their checksums.";
        DamageMended = "dfs_storage_damage_mended", None, Counter, STORAGE, "Those of them that are sound again.";
        DamageLost = "dfs_storage_damage_lost", None, Gauge, STORAGE,
            "Damaged chunks of which no node has a sound copy.";
        ScrubbedBytes = "dfs_storage_scrubbed", Bytes, Gauge, STORAGE, "What the present round of the scrub has checked.";
        ScrubRounds = "dfs_storage_scrub_rounds", None, Counter, STORAGE, "Finished rounds of the scrub.";

        HasSession = "dfs_mount_has_session", None, Gauge, MOUNTS, "1 if the metadata group has renewed the session in time.";
        OpenFiles = "dfs_mount_open_files", None, Gauge, MOUNTS, "Files that are open or have unsent changes.";
        LostChanges = "dfs_mount_lost_changes", None, Counter, MOUNTS, "Changes and writes that were acknowledged, and then refused or given up.";
        BufferedBytes = "dfs_mount_buffered", Bytes, Gauge, MOUNTS, "Written data that no storage node has yet.";
    }
}

/// Every kind of work that is measured.
pub(crate) fn works() -> [&'static Work; 7] {
    [
        &MOUNT.work,
        &GATEWAY.work,
        &API.work,
        &METADATA.work,
        &CHAIN.work,
        &CONSENSUS.work,
        &DISK.work,
    ]
}

/// The three metrics of one kind of work: durations, errors, operations in progress.
pub(crate) fn families(work: &Work) -> [Single; 3] {
    let single = |name, unit, kind, help| Single {
        name,
        unit,
        kind,
        by: work.by,
        help,
    };
    [
        single(work.names.duration, Unit::Seconds, Kind::Histogram, work.help),
        single(
            work.names.errors,
            Unit::None,
            Kind::Counter,
            "Operations that ended with an error.",
        ),
        single(
            work.names.in_progress,
            Unit::None,
            Kind::Gauge,
            "Operations in progress.",
        ),
    ]
}
