//! The ids, times and errors of dfs-common.

use super::*;

implements!(Cause: Clone + Debug + Display + PartialEq + Eq);

fn use_cause(context: &str, source: std::io::Error, text: String, source_error: std::io::Error) {
    let _: Cause = Cause::context(context, source);
    let _: Cause = Cause::described(text, source_error);
}

implements!(Scarce: Clone + Copy + Debug + Eq + Display);

fn read_scarce(value: Scarce) {
    match value {
        Scarce::Space | Scarce::Descriptors | Scarce::Memory | Scarce::Turn | Scarce::Permission => {}
        _ => {}
    }
}

implements!(RetryClass: Clone + Copy + Debug + Eq);

fn read_retry_class(value: RetryClass) {
    match value {
        RetryClass::Retry | RetryClass::Refresh | RetryClass::Fatal => {}
        _ => {}
    }
}

implements!(Error: Clone + Debug + Eq + std::error::Error + Display + Send + Sync);

fn read_error(value: Error) {
    let _code: ErrorCode = value.code;
    let _detail: String = value.detail;
}

fn use_error(error: &Error, code: ErrorCode, detail: String, doing: &str) {
    let _: Error = Error::new(code, detail);
    let _: i32 = error.errno();
    let _: RetryClass = error.retry_class();
    let _: Error = error.clone().context(doing);
}

implements!(ErrorCode: Clone + Copy + Debug + Eq + Hash + Display + From<u16> + Into<u16> + Into<Error>);

fn read_error_code(value: ErrorCode) {
    match value {
        ErrorCode::NotFound
        | ErrorCode::Exists
        | ErrorCode::NotDirectory
        | ErrorCode::IsDirectory
        | ErrorCode::NotEmpty
        | ErrorCode::NameTooLong
        | ErrorCode::InvalidArgument
        | ErrorCode::AccessDenied
        | ErrorCode::NotPermitted
        | ErrorCode::NoSpace
        | ErrorCode::TooManyLinks
        | ErrorCode::FileTooBig
        | ErrorCode::NoAttribute
        | ErrorCode::RangeTooSmall
        | ErrorCode::StaleInode
        | ErrorCode::Busy
        | ErrorCode::NotSupported
        | ErrorCode::ArgumentTooBig
        | ErrorCode::Interrupted
        | ErrorCode::BadHandle
        | ErrorCode::Overflow
        | ErrorCode::LockConflict
        | ErrorCode::Deadlock
        | ErrorCode::NoLocks
        | ErrorCode::LocksUnknown
        | ErrorCode::TooDeep
        | ErrorCode::TextBusy
        | ErrorCode::NotLeader
        | ErrorCode::StaleEpoch
        | ErrorCode::NotInChain
        | ErrorCode::LeaseLost
        | ErrorCode::TooFewReplicas
        | ErrorCode::Unreachable
        | ErrorCode::Timeout
        | ErrorCode::Overloaded
        | ErrorCode::OutOfOrder
        | ErrorCode::UnsyncedLost
        | ErrorCode::Behind
        | ErrorCode::NeedsResync
        | ErrorCode::Cancelled
        | ErrorCode::ConditionFailed
        | ErrorCode::SessionExpired
        | ErrorCode::Corrupt
        | ErrorCode::Poisoned
        | ErrorCode::Unauthorized
        | ErrorCode::Incompatible
        | ErrorCode::BadMessage
        | ErrorCode::HoldLost
        | ErrorCode::StaleCut
        | ErrorCode::NoCapability
        | ErrorCode::QuotaExceeded
        | ErrorCode::OtherVolume
        | ErrorCode::KeyMisbound
        | ErrorCode::NoKey
        | ErrorCode::Internal => {}
        _ => {}
    }
}

fn use_error_code(error_code: &ErrorCode) {
    let _: &[ErrorCode] = ErrorCode::EVERY;
    let _: i32 = error_code.errno();
    let _: RetryClass = error_code.retry_class();
}

implements!(Problem: Clone + Debug + Eq);

fn read_problem(value: Problem) {
    let _code: HealthCode = value.code;
    let _subject: String = value.subject;
    let _detail: String = value.detail;
}

implements!(HealthChange: Clone + Copy + Debug + Eq);

fn read_health_change(value: HealthChange) {
    match value {
        HealthChange::Raised | HealthChange::Cleared => {}
        _ => {}
    }
}

implements!(HealthEvent: Clone + Debug + Eq);

fn read_health_event(value: HealthEvent) {
    let _number: u64 = value.number;
    let _at: Timestamp = value.at;
    let _change: HealthChange = value.change;
    let _problem: Problem = value.problem;
}

implements!(HealthCode: Clone + Copy + Debug + Eq + Ord + Hash + Display + FromStr);

fn read_health_code(value: HealthCode) {
    match value {
        HealthCode::NoLeader
        | HealthCode::NoChains
        | HealthCode::ChainFailed
        | HealthCode::DataLost
        | HealthCode::DiskReplaced
        | HealthCode::ChainDegraded
        | HealthCode::NodeDown
        | HealthCode::NodeMaintenance
        | HealthCode::NodeUnheard
        | HealthCode::MetaDown
        | HealthCode::DiskSlow
        | HealthCode::DiskCondemned
        | HealthCode::DataDamaged
        | HealthCode::StorageFull
        | HealthCode::MetaNearlyFull
        | HealthCode::ResourcesShort
        | HealthCode::ClockSkew
        | HealthCode::PortTaken
        | HealthCode::ResyncsPaused
        | HealthCode::Panicked
        | HealthCode::OldAddress
        | HealthCode::RemovedFilesOpen
        | HealthCode::KeysUnavailable
        | HealthCode::KeyServerDown
        | HealthCode::KeyWrapperFailed
        | HealthCode::KeyServiceSoft
        | HealthCode::NoCustodians
        | HealthCode::CertExpires => {}
        _ => {}
    }
}

fn use_health_code(health_code: &HealthCode) {
    let _: &[HealthCode] = HealthCode::ALL;
    let _: &str = health_code.name();
}

implements!(DataId: Clone + Copy + Eq + Ord + Hash + Default + Display + Debug);

fn read_data_id(value: DataId) {
    let _origin: SessionId = value.origin;
    let _number: u64 = value.number;
}

fn use_data_id(data_id: &DataId, number: u64) {
    let _: DataId = DataId::numbered(number);
    let _: u32 = data_id.spread();
    let _: [u8; 16] = data_id.to_bytes();
}

implements!(ChunkId: Clone + Copy + Eq + Ord + Hash + Default + Display + Debug);

fn read_chunk_id(value: ChunkId) {
    let _data: DataId = value.data;
    let _index: ChunkIndex = value.index;
}

fn use_chunk_id(data: DataId, index: ChunkIndex) {
    let _: ChunkId = ChunkId::new(data, index);
}

implements!(ClusterId: Clone + Copy + Eq + Ord + Hash + Display + Debug + FromStr);

fn read_cluster_id(value: ClusterId) {
    let _inner: [u8; 16] = value.0;
}

implements!(StoreId: Clone + Copy + Eq + Ord + Hash + Default + Display + Debug);

fn read_store_id(value: StoreId) {
    let _inner: [u8; 16] = value.0;
}

implements!(Role: Clone + Copy + Debug + Eq + Ord + Hash + Display + FromStr);

fn read_role(value: Role) {
    match value {
        Role::Meta | Role::Storage | Role::Client | Role::Admin | Role::Keys => {}
        _ => {}
    }
}

fn use_role(role: &Role) {
    let _: &str = role.as_str();
}

implements!(NodeName: Clone + Copy + Eq + Ord + Hash + From<UserId> + From<StorageId> + From<MetaId> + Display + Debug + FromStr);

fn read_node_name(value: NodeName) {
    let _role: Role = value.role;
    let _number: u64 = value.number;
}

fn use_node_name(role: Role, number: u64) {
    let _: NodeName = NodeName::new(role, number);
}

implements!(InodeId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_inode_id(value: InodeId) {
    let _inner: u64 = value.0;
}

fn use_inode_id(inode_id: &InodeId) {
    let _: InodeId = InodeId::ROOT;
    let _: u64 = inode_id.get();
    let _: InodeId = inode_id.next();
}

implements!(ChunkIndex: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_chunk_index(value: ChunkIndex) {
    let _inner: u32 = value.0;
}

fn use_chunk_index(chunk_index: &ChunkIndex) {
    let _: u32 = chunk_index.get();
    let _: ChunkIndex = chunk_index.next();
}

implements!(BlockIndex: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_block_index(value: BlockIndex) {
    let _inner: u32 = value.0;
}

fn use_block_index(block_index: &BlockIndex) {
    let _: u32 = block_index.get();
    let _: BlockIndex = block_index.next();
}

implements!(ChainId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_chain_id(value: ChainId) {
    let _inner: u32 = value.0;
}

fn use_chain_id(chain_id: &ChainId) {
    let _: u32 = chain_id.get();
    let _: ChainId = chain_id.next();
}

implements!(ChainTableId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_chain_table_id(value: ChainTableId) {
    let _inner: u32 = value.0;
}

fn use_chain_table_id(chain_table_id: &ChainTableId) {
    let _: u32 = chain_table_id.get();
    let _: ChainTableId = chain_table_id.next();
}

implements!(Epoch: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_epoch(value: Epoch) {
    let _inner: u64 = value.0;
}

fn use_epoch(epoch: &Epoch) {
    let _: u64 = epoch.get();
    let _: Epoch = epoch.next();
}

implements!(StorageId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_storage_id(value: StorageId) {
    let _inner: u32 = value.0;
}

fn use_storage_id(storage_id: &StorageId) {
    let _: u32 = storage_id.get();
    let _: StorageId = storage_id.next();
}

implements!(MetaId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_meta_id(value: MetaId) {
    let _inner: u64 = value.0;
}

fn use_meta_id(meta_id: &MetaId) {
    let _: u64 = meta_id.get();
    let _: MetaId = meta_id.next();
}

implements!(CertificateIssue: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_certificate_issue(value: CertificateIssue) {
    let _inner: u32 = value.0;
}

fn use_certificate_issue(certificate_issue: &CertificateIssue) {
    let _: u32 = certificate_issue.get();
    let _: CertificateIssue = certificate_issue.next();
}

implements!(SessionId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_session_id(value: SessionId) {
    let _inner: u64 = value.0;
}

fn use_session_id(session_id: &SessionId) {
    let _: SessionId = SessionId::SYSTEM;
    let _: u64 = session_id.get();
    let _: SessionId = session_id.next();
}

implements!(RoutingVersion: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_routing_version(value: RoutingVersion) {
    let _inner: u64 = value.0;
}

fn use_routing_version(routing_version: &RoutingVersion) {
    let _: u64 = routing_version.get();
    let _: RoutingVersion = routing_version.next();
}

implements!(Incarnation: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_incarnation(value: Incarnation) {
    let _inner: u64 = value.0;
}

fn use_incarnation(incarnation: &Incarnation) {
    let _: u64 = incarnation.get();
    let _: Incarnation = incarnation.next();
}

implements!(ActorId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_actor_id(value: ActorId) {
    let _inner: u64 = value.0;
}

fn use_actor_id(actor_id: &ActorId) {
    let _: u64 = actor_id.get();
    let _: ActorId = actor_id.next();
}

implements!(FileHandleId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_file_handle_id(value: FileHandleId) {
    let _inner: u64 = value.0;
}

fn use_file_handle_id(file_handle_id: &FileHandleId) {
    let _: u64 = file_handle_id.get();
    let _: FileHandleId = file_handle_id.next();
}

implements!(KekVersion: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_kek_version(value: KekVersion) {
    let _inner: u32 = value.0;
}

fn use_kek_version(kek_version: &KekVersion) {
    let _: KekVersion = KekVersion::FILES_KEY;
    let _: u32 = kek_version.get();
    let _: KekVersion = kek_version.next();
}

implements!(Timestamp: Clone + Copy + Debug + Eq + Ord + Hash + Default);

fn read_timestamp(value: Timestamp) {
    let _nanos: i64 = value.nanos;
}

fn use_timestamp(
    timestamp: &Timestamp,
    before: Timestamp,
    mtime: Option<Timestamp>,
    now: Timestamp,
    nanos: i64,
    seconds: i64,
    nanos_u32: u32,
    other: Timestamp,
    within: Duration,
) {
    let _: Timestamp = Timestamp::ctime_of_write(before, mtime, now);
    let _: Timestamp = Timestamp::from_nanos(nanos);
    let _: Timestamp = Timestamp::from_parts(seconds, nanos_u32);
    let _: Timestamp = timestamp.near(other, within);
    let _: (i64, u32) = timestamp.to_parts();
}

implements!(TraceId: Clone + Copy + Eq + Ord + Hash + Display + Debug + FromStr);

fn read_trace_id(value: TraceId) {
    let _inner: [u8; 16] = value.0;
}

implements!(SpanId: Clone + Copy + Debug + Eq + Ord + Hash + Display);

fn read_span_id(value: SpanId) {
    let _inner: u64 = value.0;
}

fn use_span_id() {
    let _: SpanId = SpanId::NONE;
}

implements!(Trace: Clone + Copy + Debug + Eq + Display + FromStr);

fn read_trace(value: Trace) {
    let _id: TraceId = value.id;
    let _span: SpanId = value.span;
    let _sampled: bool = value.sampled;
}
