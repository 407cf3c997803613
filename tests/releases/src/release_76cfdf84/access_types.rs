//! The types of dfs-common for configuration, users and volumes.

use super::*;

implements!(UserId: Clone + Copy + Debug + Eq + Ord + Hash);

fn read_user_id(value: UserId) {
    let _inner: u64 = value.0;
}

fn use_user_id(name: NodeName) {
    let _: Option<UserId> = UserId::of(name);
}

implements!(PrincipalName: Clone + Debug + Eq + Ord + Hash + FromStr + TryFrom<String> + Display);

fn use_principal_name(principal_name: &PrincipalName) {
    let _: &str = principal_name.as_str();
}

implements!(Permissions: Clone + Copy + Eq + Ord + Hash + Default + Display + Debug + FromStr);

fn use_permissions(permissions: &Permissions, other: Permissions) {
    let _: Permissions = Permissions::NONE;
    let _: Permissions = Permissions::READ;
    let _: Permissions = Permissions::WRITE;
    let _: Permissions = Permissions::DELETE;
    let _: Permissions = Permissions::SHARE;
    let _: Permissions = Permissions::ALL;
    let _: Permissions = permissions.union(other);
    let _: Permissions = permissions.intersection(other);
    let _: bool = permissions.contains(other);
}

implements!(Rights: Clone + Copy + Debug + Eq + Hash + Default);

fn read_rights(value: Rights) {
    let _read: bool = value.read;
    let _write: bool = value.write;
    let _execute: bool = value.execute;
    let _uid: u32 = value.uid;
    let _gid: u32 = value.gid;
}

implements!(User: Clone + Debug + Eq);

fn read_user(value: User) {
    let _name: PrincipalName = value.name;
    let _roles: BTreeSet<PrincipalName> = value.roles;
    let _uid: u32 = value.uid;
    let _gid: u32 = value.gid;
    let _groups: Vec<u32> = value.groups;
    let _disabled: bool = value.disabled;
}

fn use_user(user: &User, gid: u32) {
    let _: Result<(), Error> = user.check();
    let _: bool = user.is_admin();
    let _: bool = user.is_in(gid);
}

implements!(Subject: Clone + Debug + Eq + Ord + Hash + Display + FromStr);

fn read_subject(value: Subject) {
    match value {
        Subject::Everyone => {}
        Subject::User(inner) => {
            let _: PrincipalName = inner;
        }
        Subject::Role(inner) => {
            let _: PrincipalName = inner;
        }
        _ => {}
    }
}

implements!(AccessList: Clone + Debug + Eq + Default + Display + FromStr);

fn read_access_list(value: AccessList) {
    let _entries: BTreeMap<Subject, Permissions> = value.entries;
}

fn use_access_list(access_list: &AccessList, user: &User) {
    let _: Result<(), Error> = access_list.check();
    let _: (Permissions, Reason) = access_list.decide(user);
}

implements!(Reason: Clone + Debug + Eq);

fn read_reason(value: Reason) {
    match value {
        Reason::NoList | Reason::Admin | Reason::User | Reason::Everyone | Reason::NoEntry => {}
        Reason::Roles(inner) => {
            let _: Vec<PrincipalName> = inner;
        }
        _ => {}
    }
}

implements!(ClusterConfig: Clone + Debug + Eq);

fn read_cluster_config(value: ClusterConfig) {
    let _cluster: String = value.cluster;
    let _credentials: PathBuf = value.credentials;
    let _cipher_library: CipherLibrary = value.cipher_library;
    let _node: Option<NodeSection> = value.node;
    let _meta: Vec<MetaServer> = value.meta;
    let _keys: Vec<MetaServer> = value.keys;
}

fn use_cluster_config(cluster_config: &ClusterConfig) {
    let _: Result<ClusterId> = cluster_config.cluster_id();
    let _: Pacing = cluster_config.pacing();
    let _: Option<(MetaId, SocketAddr)> = cluster_config.meta_addresses().next();
    let _: Option<(MetaId, SocketAddr)> = cluster_config.key_addresses().next();
}

implements!(CipherLibrary: Clone + Copy + Debug + Default + Eq);

fn read_cipher_library(value: CipherLibrary) {
    match value {
        CipherLibrary::AwsLc | CipherLibrary::AesGcm => {}
        _ => {}
    }
}

fn use_cipher_library() {
    let _: [CipherLibrary; 2] = CipherLibrary::ALL;
}

implements!(MetaServer: Clone + Debug + Eq);

fn read_meta_server(value: MetaServer) {
    let _id: u64 = value.id;
    let _address: SocketAddr = value.address;
}

fn make_meta_server(id: u64, address: SocketAddr) -> MetaServer {
    MetaServer { id, address }
}

implements!(NodeSection: Clone + Debug + Eq);

fn read_node_section(value: NodeSection) {
    let _name: String = value.name;
    let _listen: SocketAddr = value.listen;
    let _advertise: Option<SocketAddr> = value.advertise;
    let _data: PathBuf = value.data;
    let _metrics: Option<SocketAddr> = value.metrics;
    let _capacity_bytes: Option<u64> = value.capacity_bytes;
    let _scrub_mib_per_s: Option<u64> = value.scrub_mib_per_s;
    let _snapshot_every: Option<u64> = value.snapshot_every;
    let _pacing: Option<Pacing> = value.pacing;
    let _wrapper: Option<WrapperConfig> = value.wrapper;
}

fn use_node_section(node_section: &NodeSection) {
    let _: Result<NodeName> = node_section.node_name();
    let _: SocketAddr = node_section.advertised();
}

implements!(WrapperConfig: Clone + Debug + Eq);

fn read_wrapper_config(value: WrapperConfig) {
    match value {
        WrapperConfig::Pkcs11 {
            module,
            token,
            pin_file,
        } => {
            let _: PathBuf = module;
            let _: String = token;
            let _: PathBuf = pin_file;
        }
        WrapperConfig::OpenBao {
            url,
            token_file,
            ca_file,
        } => {
            let _: String = url;
            let _: PathBuf = token_file;
            let _: Option<PathBuf> = ca_file;
        }
        _ => {}
    }
}

implements!(Pacing: Clone + Copy + Debug + Default + Eq);

fn read_pacing(value: Pacing) {
    match value {
        Pacing::On | Pacing::Off => {}
        _ => {}
    }
}

implements!(IdRange: Clone + Copy + Debug + Eq + FromStr + Display);

implements!(IdMap: Clone + Debug + Default + Eq + Display);

fn read_id_map(value: IdMap) {
    let _inner: Vec<IdRange> = value.0;
}

fn use_id_map(id_map: &IdMap, local: u32, cluster: u32) {
    let _: Option<u32> = id_map.to_cluster(local);
    let _: Option<u32> = id_map.to_local(cluster);
    let _: bool = id_map.covers(cluster);
}

implements!(HostMap: Clone + Debug + Default + Eq);

fn read_host_map(value: HostMap) {
    let _uids: IdMap = value.uids;
    let _gids: IdMap = value.gids;
}

fn use_host_map(host_map: &HostMap, uid_and_gid: (u32, u32)) {
    let _: Result<(), Error> = host_map.check(uid_and_gid);
    let _: bool = host_map.has_root();
}

implements!(MappedHost: Clone + Debug + Eq);

fn read_mapped_host(value: MappedHost) {
    let _uid: u32 = value.uid;
    let _gid: u32 = value.gid;
    let _map: HostMap = value.map;
}

implements!(PrincipalKind: Clone + Debug + Default + Eq);

fn read_principal_kind(value: PrincipalKind) {
    match value {
        PrincipalKind::Person | PrincipalKind::Service => {}
        PrincipalKind::Host(inner) => {
            let _: HostMap = inner;
        }
        _ => {}
    }
}

fn use_principal_kind(principal_kind: &PrincipalKind) {
    let _: &str = principal_kind.noun();
    let _: Option<&HostMap> = principal_kind.map();
}

implements!(Standing: Clone + Copy + Debug + Eq);

fn read_standing(value: Standing) {
    match value {
        Standing::Enabled | Standing::Disabled | Standing::Removed => {}
        _ => {}
    }
}

fn use_standing(standing: &Standing) {
    let _: &str = standing.name();
}

implements!(Principal: Clone + Debug + Eq);

fn read_principal(value: Principal) {
    let _id: UserId = value.id;
    let _user: User = value.user;
    let _kind: PrincipalKind = value.kind;
    let _standing: Standing = value.standing;
}

implements!(Group: Clone + Copy + Debug + Eq);

fn read_group(value: Group) {
    let _gid: u32 = value.gid;
    let _standing: Standing = value.standing;
}

implements!(Roster: Clone + Debug + Eq + Default);

fn read_roster(value: Roster) {
    let _roles: BTreeMap<PrincipalName, Standing> = value.roles;
    let _groups: BTreeMap<PrincipalName, Group> = value.groups;
}

fn use_roster(roster: &Roster, role: &PrincipalName) {
    let _: bool = roster.has_role(role);
    let _: Option<(&PrincipalName, &Group)> = roster.present_groups().next();
}

implements!(Principals: Clone + Debug + Eq);

fn read_principals(value: Principals) {
    let _all: Vec<Principal> = value.all;
    let _roster: Roster = value.roster;
}

fn use_principals(principals: &Principals) {
    let _: Option<&Principal> = principals.present().next();
}

implements!(PrincipalChange: Clone + Debug + Eq);

fn read_principal_change(value: PrincipalChange) {
    match value {
        PrincipalChange::Add(first, second) => {
            let _: User = first;
            let _: PrincipalKind = second;
        }
        PrincipalChange::Set(first, second, third) => {
            let _: UserId = first;
            let _: User = second;
            let _: PrincipalKind = third;
        }
        PrincipalChange::Remove(first, second) => {
            let _: UserId = first;
            let _: PrincipalName = second;
        }
        PrincipalChange::AddRole(inner) => {
            let _: PrincipalName = inner;
        }
        PrincipalChange::SetRole(first, second) => {
            let _: PrincipalName = first;
            let _: Standing = second;
        }
        PrincipalChange::AddGroup(first, second) => {
            let _: PrincipalName = first;
            let _: u32 = second;
        }
        PrincipalChange::SetGroup(first, second) => {
            let _: PrincipalName = first;
            let _: Standing = second;
        }
        _ => {}
    }
}

implements!(TokenId: Clone + Copy + Eq + Ord + Hash + Display + Debug + FromStr);

fn read_token_id(value: TokenId) {
    let _inner: [u8; 16] = value.0;
}

implements!(Token: Clone + Copy + Debug + Eq);

fn read_token(value: Token) {
    let _user: UserId = value.user;
    let _holder: UserId = value.holder;
    let _inode: InodeId = value.inode;
    let _permissions: Permissions = value.permissions;
    let _issued: Timestamp = value.issued;
    let _until: Timestamp = value.until;
    let _within: Option<TokenId> = value.within;
}

implements!(TokenInfo: Clone + Debug + Eq);

fn read_token_info(value: TokenInfo) {
    let _id: TokenId = value.id;
    let _token: Token = value.token;
    let _user: PrincipalName = value.user;
    let _holder: PrincipalName = value.holder;
    let _path: String = value.path;
}

implements!(TokenRequest: Clone + Debug + Eq);

fn read_token_request(value: TokenRequest) {
    let _inode: InodeId = value.inode;
    let _permissions: Permissions = value.permissions;
    let _seconds: u32 = value.seconds;
    let _holder: Option<PrincipalName> = value.holder;
    let _user: Option<PrincipalName> = value.user;
}

implements!(VolumeId: Clone + Copy + Debug + Eq + Ord + Hash + Default + Display);

fn read_volume_id(value: VolumeId) {
    let _inner: u32 = value.0;
}

fn use_volume_id() {
    let _: VolumeId = VolumeId::DEFAULT;
    let _: VolumeId = VolumeId::FIRST;
}

implements!(VolumeLimits: Clone + Copy + Debug + Eq + Default);

fn read_volume_limits(value: VolumeLimits) {
    let _bytes: Option<u64> = value.bytes;
    let _inodes: Option<u64> = value.inodes;
}

fn make_volume_limits(bytes: Option<u64>, inodes: Option<u64>) -> VolumeLimits {
    VolumeLimits { bytes, inodes }
}

implements!(VolumeUsage: Clone + Copy + Debug + Eq + Default);

fn read_volume_usage(value: VolumeUsage) {
    let _bytes: u64 = value.bytes;
    let _inodes: u64 = value.inodes;
}

implements!(VolumeInfo: Clone + Debug + Eq);

fn read_volume_info(value: VolumeInfo) {
    let _id: VolumeId = value.id;
    let _root: InodeId = value.root;
    let _path: String = value.path;
    let _limits: VolumeLimits = value.limits;
    let _usage: VolumeUsage = value.usage;
    let _records_opens: bool = value.records_opens;
}

implements!(Account: Clone + Copy + Debug + Eq + Ord + Hash + Display);

fn read_account(value: Account) {
    match value {
        Account::User(inner) => {
            let _: u32 = inner;
        }
        Account::Group(inner) => {
            let _: u32 = inner;
        }
        _ => {}
    }
}

implements!(Quota: Clone + Copy + Debug + Eq + Default);

fn read_quota(value: Quota) {
    let _limits: VolumeLimits = value.limits;
    let _usage: VolumeUsage = value.usage;
}

implements!(VolumeChange: Clone + Copy + Debug + Eq);

fn read_volume_change(value: VolumeChange) {
    match value {
        VolumeChange::Limits(inner) => {
            let _: VolumeLimits = inner;
        }
        VolumeChange::Quota(first, second) => {
            let _: Account = first;
            let _: VolumeLimits = second;
        }
        VolumeChange::RecordOpens(inner) => {
            let _: bool = inner;
        }
        _ => {}
    }
}
