//! The types of dfs-client.

use super::*;

implements!(AdminClient: Clone + Debug + Send + Sync);

implements!(Client: Clone + Debug + Send + Sync);

implements!(OpenDirectory: Debug + Send + Sync);

implements!(Keys: Debug + Send + Sync);

implements!(ClientOptions: Debug + Send + Sync);

fn read_client_options(value: ClientOptions) {
    let _config: ClusterConfig = value.config;
    let _credentials: Credentials = value.credentials;
    let _keyring: Keyring = value.keyring;
    let _label: String = value.label;
    let _token: Option<String> = value.token;
    let _listen: Option<SocketAddr> = value.listen;
    let _deadline: Duration = value.deadline;
    let _in_flight_bytes: usize = value.in_flight_bytes;
    let _file_in_flight_bytes: usize = value.file_in_flight_bytes;
    let _dirty_bytes: usize = value.dirty_bytes;
    let _file_dirty_bytes: usize = value.file_dirty_bytes;
    let _read_ahead_bytes: usize = value.read_ahead_bytes;
    let _kept_bytes: usize = value.kept_bytes;
    let _read_level: Option<Level> = value.read_level;
    let _write_level: Option<Level> = value.write_level;
    let _keeps_both: bool = value.keeps_both;
    let _syncs_names: bool = value.syncs_names;
}

fn use_client_options(config: ClusterConfig, credentials: Credentials, keyring: Keyring, label: String) {
    let _: ClientOptions = ClientOptions::new(config, credentials, keyring, label);
}

implements!(OpenMode: Clone + Copy + Debug + Eq + Default);

fn read_open_mode(value: OpenMode) {
    let _read: bool = value.read;
    let _write: bool = value.write;
    let _append: bool = value.append;
    let _truncate: bool = value.truncate;
    let _direct: bool = value.direct;
    let _execute: bool = value.execute;
}

implements!(SyncScope: Clone + Copy + Debug + Eq);

fn read_sync_scope(value: SyncScope) {
    match value {
        SyncScope::All | SyncScope::Data => {}
        _ => {}
    }
}

implements!(IfExists: Clone + Copy + Debug + Eq);

fn read_if_exists(value: IfExists) {
    match value {
        IfExists::Open | IfExists::Fail => {}
        _ => {}
    }
}

implements!(Allocation: Clone + Copy + Debug + Eq);

fn read_allocation(value: Allocation) {
    match value {
        Allocation::Grow | Allocation::KeepSize => {}
        _ => {}
    }
}

implements!(Seek: Clone + Copy + Debug + Eq);

fn read_seek(value: Seek) {
    match value {
        Seek::Data | Seek::Hole => {}
        _ => {}
    }
}

implements!(LockWait: Clone + Copy + Debug + Eq);

fn read_lock_wait(value: LockWait) {
    match value {
        LockWait::Never | LockWait::Always | LockWait::UnlessDeadlocked => {}
        _ => {}
    }
}

implements!(Showing<'static>: Debug);

fn use_showing(
    showing: &mut Showing<'_>,
    name: Option<(InodeId, &ValidName)>,
    attributes: &Attributes,
    parent: InodeId,
    missing: &ValidName,
) {
    let _: Duration = showing.may_keep(name, attributes);
    let _: Duration = showing.may_keep_missing(parent, missing);
}

implements!(Depth: Clone + Copy + Debug + Eq);

fn read_depth(value: Depth) {
    match value {
        Depth::Seals | Depth::Data => {}
        _ => {}
    }
}

implements!(ChunkComparison: Clone + Debug + Eq);

fn read_chunk_comparison(value: ChunkComparison) {
    let _chunk: ChunkId = value.chunk;
    let _replicas: Vec<(StorageId, Option<ChunkSummary>)> = value.replicas;
    let _equal: bool = value.equal;
}

implements!(ChainReport: Clone + Debug + Eq);

fn read_chain_report(value: ChainReport) {
    let _chain: ChainInfo = value.chain;
    let _compared: Vec<StorageId> = value.compared;
    let _chunks: u64 = value.chunks;
    let _differing: Vec<ChunkComparison> = value.differing;
    let _unreachable: Vec<(StorageId, Error)> = value.unreachable;
}

implements!(ChunkPlace: Clone + Debug + Eq);

fn read_chunk_place(value: ChunkPlace) {
    let _index: ChunkIndex = value.index;
    let _chain: ChainInfo = value.chain;
}

implements!(Retirement: Clone + Copy + Debug + Eq);

fn read_retirement(value: Retirement) {
    match value {
        Retirement::Rotate(inner) => {
            let _: VolumeId = inner;
        }
        Retirement::Shred(inner) => {
            let _: InodeId = inner;
        }
        Retirement::ShredVolume(inner) => {
            let _: VolumeId = inner;
        }
        _ => {}
    }
}

implements!(OtherVersion: Clone + Debug + Default + Eq);

fn use_other_version(
    other_version: &OtherVersion,
    pieces: Vec<(u64, Bytes)>,
    current: u64,
    length: u64,
    offset: u64,
    content: &mut [u8],
) {
    let _: OtherVersion = OtherVersion::new(pieces);
    let _: &[(u64, Bytes)] = other_version.pieces();
    let _: u64 = other_version.length(current);
    let _: Option<u64> = other_version.end(current);
    let _: Option<(u64, Bytes)> = other_version.filled(length).next();
    let _: () = other_version.lay_over(offset, content);
}

implements!(Choice: Clone + Copy + Debug + Eq);

fn read_choice(value: Choice) {
    match value {
        Choice::Current | Choice::Other | Choice::Both => {}
        _ => {}
    }
}

implements!(Version: Clone + Copy + Debug + Eq);

fn read_version(value: Version) {
    match value {
        Version::Current | Version::Other => {}
        _ => {}
    }
}

implements!(Versions: Debug);

fn use_versions(versions: &Versions) {
    let _: ConflictId = versions.id();
    let _: InodeId = versions.inode();
    let _: &[u8] = versions.path();
    let _: &OtherVersion = versions.other();
}

implements!(ReplicaReport: Clone + Debug + Default + Eq);

fn read_replica_report(value: ReplicaReport) {
    let _chunks: u64 = value.chunks;
    let _blocks: u64 = value.blocks;
    let _bad: Vec<String> = value.bad;
}

implements!(FileReport: Clone + Debug + Default + Eq);

fn read_file_report(value: FileReport) {
    let _replicas: BTreeMap<StorageId, ReplicaReport> = value.replicas;
    let _missing: Vec<String> = value.missing;
}

fn use_file_report(file_report: &FileReport) {
    let _: bool = file_report.is_sound();
}
