//! The types of dfs-common that describe servers, keys and members.

use super::*;

implements!(AuditSettings: Clone + Copy + Debug + Eq + Default);

fn read_audit_settings(value: AuditSettings) {
    let _keep_bytes: u64 = value.keep_bytes;
    let _hosts: bool = value.hosts;
}

fn make_audit_settings(keep_bytes: u64, hosts: bool) -> AuditSettings {
    AuditSettings { keep_bytes, hosts }
}

implements!(Muted: Clone + Copy + Debug + Eq);

fn read_muted(value: Muted) {
    let _code: HealthCode = value.code;
    let _seconds_left: u32 = value.seconds_left;
}

implements!(StandsAside: Clone + Debug + Eq);

fn read_stands_aside(value: StandsAside) {
    let _cause: AsideCause = value.cause;
    let _reason: String = value.reason;
}

implements!(AsideCause: Clone + Copy + Debug + Eq);

fn read_aside_cause(value: AsideCause) {
    match value {
        AsideCause::Unheard | AsideCause::Slow => {}
        _ => {}
    }
}

implements!(PublicKey: Clone + Copy + Debug + Eq);

fn read_public_key(value: PublicKey) {
    let _inner: [u8; 32] = value.0;
}

implements!(Envelope: Clone + Debug + Eq);

fn read_envelope(value: Envelope) {
    let _encapsulated: Vec<u8> = value.encapsulated;
    let _ciphertext: Vec<u8> = value.ciphertext;
}

implements!(MasterId: Clone + Copy + Debug + Eq + Ord + Display);

fn read_master_id(value: MasterId) {
    let _generation: u64 = value.generation;
    let _fingerprint: [u8; 16] = value.fingerprint;
}

implements!(Master: Clone + Copy + Debug + Eq);

fn read_master(value: Master) {
    let _id: MasterId = value.id;
    let _custodians: Option<PublicKey> = value.custodians;
}

fn make_master(id: MasterId, custodians: Option<PublicKey>) -> Master {
    Master { id, custodians }
}

implements!(WrapperKind: Clone + Copy + Debug + Eq + Display);

fn read_wrapper_kind(value: WrapperKind) {
    match value {
        WrapperKind::File | WrapperKind::Pkcs11 | WrapperKind::OpenBao => {}
        _ => {}
    }
}

implements!(KeyReport: Clone + Debug + Eq);

fn read_key_report(value: KeyReport) {
    let _wrapper: WrapperKind = value.wrapper;
    let _wrapper_fault: Option<String> = value.wrapper_fault;
    let _serves: bool = value.serves;
    let _has_custodians: bool = value.has_custodians;
}

implements!(KeyServerStatus: Clone + Debug + Eq);

fn read_key_server_status(value: KeyServerStatus) {
    let _report: KeyReport = value.report;
    let _leads: bool = value.leads;
    let _recipient: PublicKey = value.recipient;
    let _master: Option<Master> = value.master;
    let _has_master: bool = value.has_master;
    let _for_custodians: Option<Envelope> = value.for_custodians;
    let _generations: BTreeSet<u64> = value.generations;
    let _has_files_key: bool = value.has_files_key;
    let _volumes: BTreeMap<VolumeId, VolumeKeyStatus> = value.volumes;
}

implements!(VolumeKeyStatus: Clone + Debug + Eq);

fn read_volume_key_status(value: VolumeKeyStatus) {
    let _current: KekVersion = value.current;
    let _current_since: Timestamp = value.current_since;
    let _versions: u32 = value.versions;
    let _retiring: BTreeSet<KekVersion> = value.retiring;
    let _destroyed: Option<Destruction> = value.destroyed;
    let _progress: Option<Progress> = value.progress;
}

implements!(Destruction: Clone + Debug + Eq);

fn read_destruction(value: Destruction) {
    let _versions: BTreeSet<KekVersion> = value.versions;
    let _at: Timestamp = value.at;
    let _by: NodeName = value.by;
    let _generation: u64 = value.generation;
    let _files: u64 = value.files;
    let _skipped: u64 = value.skipped;
    let _is_announced: bool = value.is_announced;
}

implements!(Progress: Clone + Debug + Default + Eq);

fn read_progress(value: Progress) {
    let _files: u64 = value.files;
    let _skipped: u64 = value.skipped;
    let _waits_for: Option<String> = value.waits_for;
}

fn read_revoked(value: Revoked) {
    let _: BTreeMap<NodeName, CertificateIssue> = value;
}

implements!(MemberKey: Clone + Copy + Debug + Eq);

fn read_member_key(value: MemberKey) {
    let _inner: [u8; 32] = value.0;
}

implements!(Confidential: Clone + Eq + Debug);

fn read_confidential(value: Confidential) {
    let _inner: String = value.0;
}

implements!(Invitation: Clone + Copy + Debug + Eq);

fn read_invitation(value: Invitation) {
    let _role: Role = value.role;
    let _number: Option<u64> = value.number;
    let _address: Option<SocketAddr> = value.address;
    let _hash: [u8; 32] = value.hash;
    let _seconds: u32 = value.seconds;
}

implements!(Provider: Clone + Debug + Eq);

fn read_provider(value: Provider) {
    let _issuer: String = value.issuer;
    let _client_id: String = value.client_id;
    let _authorities: Option<String> = value.authorities;
}

implements!(LoginChange: Clone + Debug + Eq);

fn read_login_change(value: LoginChange) {
    match value {
        LoginChange::Passphrase(inner) => {
            let _: Option<Confidential> = inner;
        }
        LoginChange::Subject(inner) => {
            let _: Option<String> = inner;
        }
        _ => {}
    }
}

implements!(GuestRequest: Clone + Debug + Eq);

fn read_guest_request(value: GuestRequest) {
    match value {
        GuestRequest::BeginAtProvider => {}
        GuestRequest::Join { secret, key } => {
            let _: Confidential = secret;
            let _: MemberKey = key;
        }
        GuestRequest::LogIn { user, passphrase, key } => {
            let _: PrincipalName = user;
            let _: Confidential = passphrase;
            let _: MemberKey = key;
        }
        GuestRequest::LogInByProvider { device_code, key } => {
            let _: Confidential = device_code;
            let _: MemberKey = key;
        }
        _ => {}
    }
}

implements!(GuestResponse: Clone + Debug + Eq);

fn read_guest_response(value: GuestResponse) {
    match value {
        GuestResponse::Pending => {}
        GuestResponse::Admitted(inner) => {
            let _: Box<Admission> = inner;
        }
        GuestResponse::Prompt(inner) => {
            let _: Prompt = inner;
        }
        GuestResponse::Failed(inner) => {
            let _: Error = inner;
        }
        _ => {}
    }
}

implements!(Admission: Clone + Debug + Eq);

fn read_admission(value: Admission) {
    let _certificate: String = value.certificate;
    let _authority: String = value.authority;
    let _meta: Vec<(MetaId, SocketAddr)> = value.meta;
    let _address: Option<SocketAddr> = value.address;
    let _user: Option<PrincipalName> = value.user;
}

implements!(Prompt: Clone + Debug + Eq);

fn read_prompt(value: Prompt) {
    let _url: String = value.url;
    let _user_code: String = value.user_code;
    let _device_code: Confidential = value.device_code;
    let _interval_s: u32 = value.interval_s;
}

implements!(Panics: Clone + Debug + Eq);

fn read_panics(value: Panics) {
    let _count: u32 = value.count;
    let _last: String = value.last;
}

fn use_panics(count: u32, last: &str, report: &Panics) {
    let _: Panics = Panics::new(count, last);
    let _: Panics = Panics::checked(report);
}

implements!(SessionStatus: Clone + Debug + Eq);

fn read_session_status(value: SessionStatus) {
    let _session: SessionId = value.session;
    let _label: String = value.label;
    let _client: Option<NodeName> = value.client;
    let _opened_at: Timestamp = value.opened_at;
    let _silent_ms: u64 = value.silent_ms;
    let _open_files: u64 = value.open_files;
    let _locked_files: u64 = value.locked_files;
    let _cached_inodes: u64 = value.cached_inodes;
}

implements!(NodeAction: Clone + Copy + Debug + Eq);

fn read_node_action(value: NodeAction) {
    match value {
        NodeAction::Drain
        | NodeAction::Undrain
        | NodeAction::BeginMaintenance
        | NodeAction::EndMaintenance
        | NodeAction::Remove
        | NodeAction::AcceptDataLoss
        | NodeAction::Trust => {}
        _ => {}
    }
}

implements!(MetaDamage: Clone + Debug + Eq);

fn read_meta_damage(value: MetaDamage) {
    let _at: Timestamp = value.at;
    let _what: String = value.what;
}

implements!(DamageCount: Clone + Copy + Debug + Default + Eq);

fn read_damage_count(value: DamageCount) {
    let _open: u64 = value.open;
    let _lost: u64 = value.lost;
}

implements!(ResyncProgress: Clone + Debug + Eq);

fn read_resync_progress(value: ResyncProgress) {
    let _chain: ChainId = value.chain;
    let _epoch: Epoch = value.epoch;
    let _to: StorageId = value.to;
    let _chunks_done: u64 = value.chunks_done;
    let _chunks_total: u64 = value.chunks_total;
    let _bytes_done: u64 = value.bytes_done;
    let _bytes_total: u64 = value.bytes_total;
}

implements!(ClusterStatus: Clone + Debug + Eq);

fn read_cluster_status(value: ClusterStatus) {
    let _cluster: ClusterId = value.cluster;
    let _leader: Option<MetaId> = value.leader;
    let _term: u64 = value.term;
    let _log_index: u64 = value.log_index;
    let _meta: BTreeMap<MetaId, MetaStatus> = value.meta;
    let _storage: BTreeMap<StorageId, StorageStatus> = value.storage;
    let _routing: RoutingTable = value.routing;
    let _resyncs: Vec<ResyncProgress> = value.resyncs;
    let _sessions: u64 = value.sessions;
    let _inodes: u64 = value.inodes;
    let _orphans: u64 = value.orphans;
    let _clocks: Vec<WrongClock> = value.clocks;
    let _old_addresses: Vec<OldAddress> = value.old_addresses;
    let _keepers: Vec<Keeper> = value.keepers;
    let _ports_taken: Vec<(NodeName, SocketAddr)> = value.ports_taken;
    let _panicked: Vec<Panicked> = value.panicked;
    let _muted: Vec<Muted> = value.muted;
    let _key_servers: Vec<(NodeName, Option<KeyReport>)> = value.key_servers;
    let _lacks_key_service: bool = value.lacks_key_service;
    let _expiring: Vec<NodeName> = value.expiring;
}

implements!(Panicked: Clone + Debug + Eq);

fn read_panicked(value: Panicked) {
    let _whose: String = value.whose;
    let _panics: Panics = value.panics;
}

implements!(Keeper: Clone + Debug + Eq);

fn read_keeper(value: Keeper) {
    let _whose: String = value.whose;
    let _inode: InodeId = value.inode;
}

implements!(OldAddress: Clone + Debug + Eq);

fn read_old_address(value: OldAddress) {
    let _whose: String = value.whose;
    let _server: MetaId = value.server;
}

implements!(WrongClock: Clone + Debug + Eq);

fn read_wrong_clock(value: WrongClock) {
    let _whose: String = value.whose;
    let _ahead_ms: i64 = value.ahead_ms;
}

implements!(MetaStatus: Clone + Debug + Eq);

fn read_meta_status(value: MetaStatus) {
    let _address: SocketAddr = value.address;
    let _matched_log_index: Option<u64> = value.matched_log_index;
    let _alive: bool = value.alive;
    let _room: Option<DiskRoom> = value.room;
}

implements!(DiskRoom: Clone + Copy + Debug + Eq);

fn read_disk_room(value: DiskRoom) {
    let _total_bytes: u64 = value.total_bytes;
    let _free_bytes: u64 = value.free_bytes;
    let _kept_bytes: u64 = value.kept_bytes;
}

fn use_disk_room(disk_room: &DiskRoom) {
    let _: bool = disk_room.is_short();
    let _: bool = disk_room.is_low();
}

implements!(StorageStatus: Clone + Debug + Eq);

fn read_storage_status(value: StorageStatus) {
    let _address: SocketAddr = value.address;
    let _alive: bool = value.alive;
    let _total_bytes: u64 = value.total_bytes;
    let _used_bytes: u64 = value.used_bytes;
    let _fault: Option<String> = value.fault;
    let _aside: Option<StandsAside> = value.aside;
    let _short: Option<Scarce> = value.short;
    let _damage: DamageCount = value.damage;
    let _replaced: Vec<ChainId> = value.replaced;
}

implements!(Question: Clone + Copy + Debug + Eq);

fn read_question(value: Question) {
    match value {
        Question::Cpu => {}
        Question::Spans { trace, after } => {
            let _: Option<TraceId> = trace;
            let _: u64 = after;
        }
        Question::Logs { after } => {
            let _: u64 = after;
        }
        Question::Intervals { after } => {
            let _: u64 = after;
        }
        Question::Notes { after } => {
            let _: u64 = after;
        }
        Question::Follow(inner) => {
            let _: Trace = inner;
        }
        _ => {}
    }
}

implements!(Answer: Clone + Debug + Eq);

fn read_answer(value: Answer) {
    match value {
        Answer::Nothing => {}
        Answer::Spans(inner) => {
            let _: Vec<Span> = inner;
        }
        Answer::Logs(inner) => {
            let _: Vec<LogLine> = inner;
        }
        Answer::Reports(inner) => {
            let _: Vec<Relayed> = inner;
        }
        Answer::Cpu { ns_per_core } => {
            let _: u64 = ns_per_core;
        }
        _ => {}
    }
}

implements!(SpanKind: Clone + Copy + Debug + Eq);

fn read_span_kind(value: SpanKind) {
    match value {
        SpanKind::Request | SpanKind::Call | SpanKind::Serve | SpanKind::Step => {}
        _ => {}
    }
}

implements!(Span: Clone + Debug + Eq);

fn read_span(value: Span) {
    let _number: u64 = value.number;
    let _trace: TraceId = value.trace;
    let _id: SpanId = value.id;
    let _parent: SpanId = value.parent;
    let _kind: SpanKind = value.kind;
    let _name: String = value.name;
    let _start: Timestamp = value.start;
    let _took_ns: u64 = value.took_ns;
    let _about: About = value.about;
    let _error: Option<(ErrorCode, String)> = value.error;
}

implements!(About: Clone + Copy + Debug + Default + Eq);

fn read_about(value: About) {
    let _peer: Option<NodeName> = value.peer;
    let _chain: Option<ChainId> = value.chain;
    let _inode: Option<InodeId> = value.inode;
    let _uid: Option<u32> = value.uid;
}

implements!(LogLine: Clone + Debug + Eq);

fn read_log_line(value: LogLine) {
    let _number: u64 = value.number;
    let _is_grave: bool = value.is_grave;
    let _json: String = value.json;
}

implements!(MountReport: Clone + Debug + Default + Eq);

fn read_mount_report(value: MountReport) {
    let _label: String = value.label;
    let _process: u64 = value.process;
    let _intervals: Vec<Interval> = value.intervals;
    let _spans: Vec<Span> = value.spans;
    let _logs: Vec<LogLine> = value.logs;
}

implements!(Relayed: Clone + Debug + Eq);

fn read_relayed(value: Relayed) {
    let _number: u64 = value.number;
    let _from: NodeName = value.from;
    let _session: SessionId = value.session;
    let _report: MountReport = value.report;
}

implements!(Interval: Clone + Debug + Default + Eq);

fn read_interval(value: Interval) {
    let _sequence: u64 = value.sequence;
    let _ended: Timestamp = value.ended;
    let _outcomes: Vec<Outcomes> = value.outcomes;
    let _activity: Vec<(Activity, Tally)> = value.activity;
    let _traffic: Vec<((ChainId, StorageId), Tally)> = value.traffic;
}

implements!(Outcomes: Clone + Debug + Default + Eq);

fn read_outcomes(value: Outcomes) {
    let _operation: String = value.operation;
    let _failed: u64 = value.failed;
    let _buckets: Vec<(u32, u64)> = value.buckets;
}

implements!(Activity: Clone + Debug + Eq);

fn read_activity(value: Activity) {
    let _uid: u32 = value.uid;
    let _operation: String = value.operation;
    let _inode: Option<InodeId> = value.inode;
}

implements!(Tally: Clone + Copy + Debug + Default + Eq);

fn read_tally(value: Tally) {
    let _count: u64 = value.count;
    let _errors: u64 = value.errors;
    let _read_bytes: u64 = value.read_bytes;
    let _written_bytes: u64 = value.written_bytes;
    let _waited_ns: u64 = value.waited_ns;
}

fn use_tally(tally: &mut Tally, other: Tally) {
    let _: () = tally.add(other);
}

implements!(ScrubReport: Clone + Debug + Default + Eq);

fn read_scrub_report(value: ScrubReport) {
    let _running: bool = value.running;
    let _began: Option<Timestamp> = value.began;
    let _ended: Option<Timestamp> = value.ended;
    let _rounds: u64 = value.rounds;
    let _checked_bytes: u64 = value.checked_bytes;
    let _total_bytes: u64 = value.total_bytes;
    let _rate_bytes: u64 = value.rate_bytes;
    let _found: u64 = value.found;
    let _mended: u64 = value.mended;
    let _open: u64 = value.open;
    let _lost: u64 = value.lost;
    let _damage: Vec<Damage> = value.damage;
}

implements!(Damage: Clone + Debug + Eq);

fn read_damage(value: Damage) {
    let _at: Timestamp = value.at;
    let _chain: Option<ChainId> = value.chain;
    let _chunk: Option<ChunkId> = value.chunk;
    let _found_by: FoundBy = value.found_by;
    let _what: String = value.what;
    let _outcome: DamageOutcome = value.outcome;
}

implements!(FoundBy: Clone + Copy + Debug + Eq);

fn read_found_by(value: FoundBy) {
    match value {
        FoundBy::Start | FoundBy::Read | FoundBy::Scrub | FoundBy::Compaction => {}
        _ => {}
    }
}

implements!(DamageOutcome: Clone + Copy + Debug + Eq);

fn read_damage_outcome(value: DamageOutcome) {
    match value {
        DamageOutcome::Open | DamageOutcome::Replaced | DamageOutcome::Rebuilt | DamageOutcome::Lost => {}
        DamageOutcome::Mended { from } => {
            let _: StorageId = from;
        }
        _ => {}
    }
}

implements!(ChunkSummary: Clone + Debug + Eq);

fn read_chunk_summary(value: ChunkSummary) {
    let _chunk: ChunkId = value.chunk;
    let _version: ChunkVersion = value.version;
    let _blocks: u32 = value.blocks;
    let _data_size_bytes: u64 = value.data_size_bytes;
    let _digest: [u8; 16] = value.digest;
    let _rotten: Option<BlockIndex> = value.rotten;
}

implements!(NodeStatus: Clone + Debug + Eq);

fn read_node_status(value: NodeStatus) {
    let _node: StorageId = value.node;
    let _lease: bool = value.lease;
    let _chunks: u64 = value.chunks;
    let _total_bytes: u64 = value.total_bytes;
    let _used_bytes: u64 = value.used_bytes;
    let _fault: Option<String> = value.fault;
}
