//! The types of dfs-common for files and chains.

use super::*;

implements!(MemberState: Clone + Copy + Debug + Eq + Ord + Hash + Display);

fn read_member_state(value: MemberState) {
    match value {
        MemberState::Serving
        | MemberState::Syncing
        | MemberState::Waiting
        | MemberState::LastServer
        | MemberState::Offline => {}
        _ => {}
    }
}

implements!(ChainMember: Clone + Copy + Debug + Eq + Hash);

fn read_chain_member(value: ChainMember) {
    let _node: StorageId = value.node;
    let _state: MemberState = value.state;
    let _complete_until: Epoch = value.complete_until;
}

fn use_chain_member(node: StorageId, state: MemberState) {
    let _: ChainMember = ChainMember::new(node, state);
}

implements!(Rest: Clone + Copy + Debug + Default + Eq + Ord + Hash);

fn read_rest(value: Rest) {
    let _inner: u64 = value.0;
}

fn use_rest(rest: &Rest) {
    let _: bool = rest.is_resting();
    let _: Rest = rest.next();
}

implements!(ChainInfo: Clone + Debug + Eq + Hash);

fn read_chain_info(value: ChainInfo) {
    let _id: ChainId = value.id;
    let _epoch: Epoch = value.epoch;
    let _settled: bool = value.settled;
    let _rest: Rest = value.rest;
    let _headed: Epoch = value.headed;
    let _revived: Epoch = value.revived;
    let _members: Vec<ChainMember> = value.members;
}

fn use_chain_info(chain_info: &ChainInfo, level: Level, node: StorageId) {
    let _: Option<StorageId> = chain_info.serving().next_back();
    let _: ChainCondition = chain_info.condition();
    let _: Option<StorageId> = chain_info.writers().next_back();
    let _: Option<StorageId> = chain_info.complete().next();
    let _: Option<StorageId> = chain_info.quorum_readers().next();
    let _: Epoch = chain_info.answers_since(level);
    let _: Option<StorageId> = chain_info.head();
    let _: Option<StorageId> = chain_info.tail();
    let _: Option<MemberState> = chain_info.state_of(node);
    let _: Option<StorageId> = chain_info.successor(node);
    let _: Option<StorageId> = chain_info.predecessor(node);
}

implements!(ChainCondition: Clone + Copy + Debug + Eq);

fn read_chain_condition(value: ChainCondition) {
    match value {
        ChainCondition::Full | ChainCondition::Degraded | ChainCondition::Failed => {}
        _ => {}
    }
}

implements!(ChainTable: Clone + Debug + Eq);

fn read_chain_table(value: ChainTable) {
    let _id: ChainTableId = value.id;
    let _chains: Vec<ChainId> = value.chains;
}

implements!(Duty: Clone + Copy + Debug + Default + Eq + Hash);

fn read_duty(value: Duty) {
    match value {
        Duty::Active | Duty::Draining | Duty::Maintenance => {}
        _ => {}
    }
}

implements!(NodeInfo: Clone + Debug + Eq);

fn read_node_info(value: NodeInfo) {
    let _id: StorageId = value.id;
    let _address: SocketAddr = value.address;
    let _incarnation: Incarnation = value.incarnation;
    let _store: StoreId = value.store;
    let _alive: bool = value.alive;
    let _duty: Duty = value.duty;
}

implements!(RoutingTable: Clone + Debug + Eq + Default);

fn read_routing_table(value: RoutingTable) {
    let _version: RoutingVersion = value.version;
    let _nodes: BTreeMap<StorageId, NodeInfo> = value.nodes;
    let _chains: BTreeMap<ChainId, ChainInfo> = value.chains;
    let _tables: BTreeMap<ChainTableId, ChainTable> = value.tables;
    let _default_table: Option<ChainTableId> = value.default_table;
    let _meta: BTreeMap<MetaId, SocketAddr> = value.meta;
    let _moved: BTreeMap<MetaId, MetaPlace> = value.moved;
    let _resyncs_paused: bool = value.resyncs_paused;
    let _write_floor: Option<Level> = value.write_floor;
}

fn use_routing_table(routing_table: &RoutingTable, id: ChainId, node: StorageId) {
    let _: Option<&ChainInfo> = routing_table.chain(id);
    let _: Option<SocketAddr> = routing_table.address(node);
}

implements!(MetaPlace: Clone + Copy + Debug + Eq);

fn read_meta_place(value: MetaPlace) {
    let _address: SocketAddr = value.address;
    let _issue: CertificateIssue = value.issue;
}

fn make_meta_place(address: SocketAddr, issue: CertificateIssue) -> MetaPlace {
    MetaPlace { address, issue }
}

implements!(ConflictId: Clone + Copy + Debug + Eq + Ord + Hash + Display + FromStr);

fn read_conflict_id(value: ConflictId) {
    let _inner: u64 = value.0;
}

fn use_conflict_id(conflict_id: &ConflictId) {
    let _: DataId = conflict_id.keeper();
}

implements!(Divergence: Clone + Debug + Eq);

fn read_divergence(value: Divergence) {
    let _node: StorageId = value.node;
    let _chain: ChainId = value.chain;
    let _chunk: ChunkId = value.chunk;
    let _theirs: ChunkVector = value.theirs;
    let _chains: ChunkVector = value.chains;
    let _theirs_at: HybridClock = value.theirs_at;
    let _chains_at: HybridClock = value.chains_at;
    let _blocks: Vec<(BlockIndex, u32)> = value.blocks;
}

implements!(Conflict: Clone + Debug + Eq);

fn read_conflict(value: Conflict) {
    let _id: ConflictId = value.id;
    let _inode: InodeId = value.inode;
    let _found_at: Timestamp = value.found_at;
    let _policy: ConflictPolicy = value.policy;
    let _divergence: Divergence = value.divergence;
    let _state: ConflictState = value.state;
}

implements!(ConflictState: Clone + Debug + Eq);

fn read_conflict_state(value: ConflictState) {
    match value {
        ConflictState::Found | ConflictState::Open => {}
        ConflictState::Resolved { at, how, by } => {
            let _: Timestamp = at;
            let _: Resolution = how;
            let _: String = by;
        }
        _ => {}
    }
}

fn use_conflict_state(conflict_state: &ConflictState) {
    let _: bool = conflict_state.is_resolved();
}

implements!(Resolution: Clone + Copy + Debug + Eq + Display);

fn read_resolution(value: Resolution) {
    match value {
        Resolution::Current | Resolution::Other | Resolution::Both | Resolution::Application => {}
        _ => {}
    }
}

implements!(ConflictEntry: Clone + Debug + Eq);

fn read_conflict_entry(value: ConflictEntry) {
    let _conflict: Conflict = value.conflict;
    let _path: Option<Vec<u8>> = value.path;
}

implements!(CutEpoch: Clone + Copy + Debug + Default + Eq + Ord + Hash + Display);

fn read_cut_epoch(value: CutEpoch) {
    let _inner: u64 = value.0;
}

fn use_cut_epoch(cut_epoch: &CutEpoch) {
    let _: CutEpoch = CutEpoch::NONE;
    let _: CutEpoch = CutEpoch::GONE;
    let _: bool = cut_epoch.is_cutting();
    let _: CutEpoch = cut_epoch.begin();
    let _: CutEpoch = cut_epoch.end();
}

implements!(CutKind: Clone + Copy + Debug + Eq);

fn read_cut_kind(value: CutKind) {
    match value {
        CutKind::Garbage => {}
        CutKind::Truncation { length_bytes } => {
            let _: u64 = length_bytes;
        }
        CutKind::Hole { start, end } => {
            let _: u64 = start;
            let _: u64 = end;
        }
        _ => {}
    }
}

implements!(LastCuts: Clone + Debug + Default + Eq);

fn use_last_cuts(last_cuts: &mut LastCuts, epoch: CutEpoch, kind: CutKind, length_bytes: u64, known: CutEpoch) {
    let _: () = last_cuts.note(epoch, kind, length_bytes);
    let _: Option<CutsSince> = last_cuts.since(known);
    let _: Option<Range<u64>> = last_cuts.holes_since(known).next();
}

implements!(CutsSince: Clone + Copy + Debug + Eq);

fn read_cuts_since(value: CutsSince) {
    let _left_bytes: u64 = value.left_bytes;
    let _truncated_to: Option<u64> = value.truncated_to;
    let _last_left_bytes: u64 = value.last_left_bytes;
}

implements!(Layout: Clone + Copy + Debug + Eq + Hash);

fn read_layout(value: Layout) {
    let _chunk_size_bytes: u32 = value.chunk_size_bytes;
    let _table: ChainTableId = value.table;
    let _seed: u32 = value.seed;
}

fn use_layout(
    layout: &Layout,
    table: ChainTableId,
    data: DataId,
    seed: u32,
    offset_bytes: u64,
    index: ChunkIndex,
    block: BlockIndex,
    chains: &ChainTable,
    length_bytes: u64,
) {
    let _: Layout = Layout::of(table, data);
    let _: Layout = Layout::new(table, seed);
    let _: Result<(), Error> = layout.check();
    let _: u32 = layout.blocks_per_chunk();
    let _: u64 = layout.max_length_bytes();
    let _: ChunkIndex = layout.chunk_of(offset_bytes);
    let _: u64 = layout.chunk_start(index);
    let _: u64 = layout.block_start(index, block);
    let _: BlockIndex = layout.block_of(offset_bytes);
    let _: Option<ChainId> = layout.chain_of(chains, index);
    let _: Option<ChunkSpan> = layout.spans(offset_bytes, length_bytes).next();
}

implements!(ChunkSpan: Clone + Copy + Debug + Eq);

fn read_chunk_span(value: ChunkSpan) {
    let _index: ChunkIndex = value.index;
    let _offset_bytes: u32 = value.offset_bytes;
    let _length_bytes: u32 = value.length_bytes;
}

implements!(Level: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display + FromStr);

fn read_level(value: Level) {
    match value {
        Level::One | Level::Quorum | Level::All => {}
        _ => {}
    }
}

fn use_level(level: &Level) {
    let _: usize = level.min_in_sync();
    let _: usize = level.min_for_read();
}

implements!(LockKind: Clone + Copy + Debug + Eq + Hash);

fn read_lock_kind(value: LockKind) {
    match value {
        LockKind::Shared | LockKind::Exclusive => {}
        _ => {}
    }
}

implements!(LockFamily: Clone + Copy + Debug + Eq + Ord + Hash);

fn read_lock_family(value: LockFamily) {
    match value {
        LockFamily::Record | LockFamily::Flock | LockFamily::Unknown => {}
        _ => {}
    }
}

implements!(LockOwner: Clone + Copy + Debug + Eq + Ord + Hash);

fn read_lock_owner(value: LockOwner) {
    let _session: SessionId = value.session;
    let _family: LockFamily = value.family;
    let _number: u64 = value.number;
}

implements!(LockRange: Clone + Copy + Debug + Eq + Ord + Hash);

fn read_lock_range(value: LockRange) {
    let _first: u64 = value.first;
    let _last: u64 = value.last;
}

fn make_lock_range(first: u64, last: u64) -> LockRange {
    LockRange { first, last }
}

fn use_lock_range(lock_range: &LockRange, other: LockRange) {
    let _: LockRange = LockRange::WHOLE;
    let _: bool = lock_range.overlaps(other);
}

implements!(FileLock: Clone + Copy + Debug + Eq);

fn read_file_lock(value: FileLock) {
    let _owner: LockOwner = value.owner;
    let _range: LockRange = value.range;
    let _kind: LockKind = value.kind;
    let _process: u32 = value.process;
}

fn use_file_lock(file_lock: &FileLock, other: &FileLock) {
    let _: bool = file_lock.conflicts(other);
}

implements!(ValidName: Clone + Eq + Ord + Hash + TryFrom<Vec<u8>> + Debug);

fn use_valid_name(valid_name: &ValidName, bytes: Vec<u8>) {
    let _: Result<ValidName, Error> = ValidName::new(bytes);
    let _: &[u8] = valid_name.as_bytes();
}

implements!(ConflictPolicy: Clone + Copy + Debug + Eq + Hash + Default + Display + FromStr);

fn read_conflict_policy(value: ConflictPolicy) {
    match value {
        ConflictPolicy::LastWriteWins | ConflictPolicy::KeepBoth | ConflictPolicy::Application => {}
        _ => {}
    }
}

implements!(Policy: Clone + Copy + Debug + Eq + Hash + Default);

fn read_policy(value: Policy) {
    let _read: Level = value.read;
    let _write: Level = value.write;
    let _conflict: ConflictPolicy = value.conflict;
    let _trash: TrashTime = value.trash;
}

fn use_policy(policy: &Policy, change: PolicyChange, name: &[u8]) {
    let _: Policy = policy.with(change);
    let _: Option<Profile> = policy.profile();
    let _: Result<String, Error> = policy.attribute(name);
}

implements!(PolicyChange: Clone + Copy + Debug + Eq + Default + From<Profile>);

fn read_policy_change(value: PolicyChange) {
    let _read: Option<Level> = value.read;
    let _write: Option<Level> = value.write;
    let _conflict: Option<ConflictPolicy> = value.conflict;
    let _trash: Option<TrashTime> = value.trash;
}

fn use_policy_change(policy_change: &PolicyChange, name: &[u8], value: &[u8]) {
    let _: bool = policy_change.is_empty();
    let _: Result<PolicyChange, Error> = PolicyChange::of_attribute(name, value);
    let _: Result<PolicyChange, Error> = PolicyChange::of_removal(name);
}

implements!(Profile: Clone + Copy + Debug + Eq + FromStr);

fn read_profile(value: Profile) {
    match value {
        Profile::Billing | Profile::CallRecords | Profile::Analytics => {}
        _ => {}
    }
}

fn use_profile(profile: &Profile) {
    let _: [Profile; 3] = Profile::EVERY;
    let _: (Level, Level) = profile.levels();
    let _: &str = profile.name();
}

implements!(TrashTime: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display + FromStr);

fn read_trash_time(value: TrashTime) {
    let _seconds: u32 = value.seconds;
}

fn make_trash_time(seconds: u32) -> TrashTime {
    TrashTime { seconds }
}

fn use_trash_time(trash_time: &TrashTime) {
    let _: bool = trash_time.is_off();
}

implements!(TrashId: Clone + Copy + Debug + Eq + Ord + Hash);

fn read_trash_id(value: TrashId) {
    let _until: Timestamp = value.until;
    let _inode: InodeId = value.inode;
}

fn make_trash_id(until: Timestamp, inode: InodeId) -> TrashId {
    TrashId { until, inode }
}

implements!(ChunkVersion: Clone + Copy + Eq + Ord + Hash + Default + Display + Debug);

fn read_chunk_version(value: ChunkVersion) {
    let _epoch: Epoch = value.epoch;
    let _counter: u64 = value.counter;
}

fn use_chunk_version(chunk_version: &ChunkVersion, epoch: Epoch) {
    let _: ChunkVersion = ChunkVersion::NONE;
    let _: ChunkVersion = chunk_version.successor(epoch);
    let _: bool = chunk_version.is_none();
}

implements!(ChunkVector: Clone + Debug + Eq + Hash + Default + Display);

fn use_chunk_vector(
    chunk_vector: &ChunkVector,
    earlier: &[ChunkVersion],
    version: ChunkVersion,
    history: &mut Vec<ChunkVersion>,
    from: ChunkVersion,
    to: ChunkVersion,
    other: &ChunkVector,
) {
    let _: ChunkVector = ChunkVector::new(earlier, version);
    let _: () = ChunkVector::advance(history, from, to);
    let _: bool = chunk_vector.has(version);
    let _: usize = chunk_vector.len();
    let _: bool = chunk_vector.is_empty();
    let _: ChunkVersion = chunk_vector.last();
    let _: Causality = chunk_vector.causality(other);
}

implements!(HybridClock: Clone + Copy + Debug + Eq + Ord + Hash + Default);

fn read_hybrid_clock(value: HybridClock) {
    let _wall: Timestamp = value.wall;
    let _logical: u32 = value.logical;
}

fn use_hybrid_clock(hybrid_clock: &HybridClock, wall_now: Timestamp) {
    let _: HybridClock = hybrid_clock.tick(wall_now);
}

implements!(Causality: Clone + Copy + Debug + Eq);

fn read_causality(value: Causality) {
    match value {
        Causality::Equal | Causality::Before | Causality::After | Causality::Concurrent => {}
        _ => {}
    }
}

implements!(VersionVector: Clone + Debug + Eq + Default + PartialOrd);

fn use_version_vector(version_vector: &mut VersionVector, actor: ActorId, other: &VersionVector) {
    let _: () = version_vector.bump(actor);
    let _: u64 = version_vector.get(actor);
    let _: u64 = version_vector.sum();
    let _: Causality = version_vector.causality(other);
}
