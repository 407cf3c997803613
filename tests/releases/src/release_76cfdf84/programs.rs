//! Whole programs, constants, traits and `members`.

use super::*;

/// The example of the crate's documentation. Its literals and `.into()` depend on type inference.
async fn example(config: ClusterConfig) -> std::result::Result<(), Box<dyn std::error::Error>> {
    let credentials: Credentials = Credentials::load(&config.credentials)?;
    let keyring: Keyring = Keyring::of_member(&config)?;
    let client: Client = Client::connect(ClientOptions::new(config, credentials, keyring, "an example")).await?;
    let me = Caller { uid: 0, gid: 0 };
    let name: ValidName = ValidName::new("greeting")?;
    let (file, handle): (Attributes, FileHandleId) =
        client.create(me, InodeId::ROOT, &name, 0o644, IfExists::Open).await?;
    let _: u32 = client.write(handle, 0, "hello".into()).await?;
    client.fsync(handle, SyncScope::All).await?;
    client.release(handle)?;
    let _: Attributes = client.mkdir(me, InodeId::ROOT, &name, 0o755).await?;
    let _: Attributes = client.mknod(me, InodeId::ROOT, &name, FileKind::Fifo, 0o644, 0).await?;
    let _: (Attributes, FileHandleId) = client.create_unnamed(me, InodeId::ROOT, 0o600).await?;
    let to_read = OpenMode {
        read: true,
        ..OpenMode::default()
    };
    let _: (Attributes, FileHandleId, bool) = client.open(file.inode, to_read).await?;
    client.close().await?;
    Ok(())
}

/// These calls depend on inference and on coercion.
async fn inferred_keys(
    config: ClusterConfig,
    credentials: Credentials,
    root: &RootKey,
    admin: &AdminClient,
    file: &Attributes,
) {
    let _: ClientOptions = ClientOptions::new(config, credentials, Keyring::from(root), "inferred");
    let keys: Arc<Keys> = Arc::new(admin.keys(root.into()));
    let _: Result<FileReport> = admin.verify_file(file, &keys).await;
}

fn defaults() {
    let _: Duration = dfs_client::options::DEFAULT_DEADLINE;
    let _: usize = dfs_client::options::DEFAULT_IN_FLIGHT_BYTES;
    let _: usize = dfs_client::options::DEFAULT_FILE_IN_FLIGHT_BYTES;
    let _: usize = dfs_client::options::DEFAULT_DIRTY_BYTES;
    let _: usize = dfs_client::options::DEFAULT_FILE_DIRTY_BYTES;
    let _: usize = dfs_client::options::DEFAULT_READ_AHEAD_BYTES;
    let _: usize = dfs_client::options::DEFAULT_KEPT_BYTES;
}

/// Some types have a second path.
fn second_paths(admin: AdminClient, options: ClientOptions, mode: OpenMode, if_exists: IfExists, scope: SyncScope) {
    let _: dfs_client::admin::AdminClient = admin;
    let _: dfs_client::options::ClientOptions = options;
    let _: dfs_client::options::OpenMode = mode;
    let _: dfs_client::options::IfExists = if_exists;
    let _: dfs_client::options::SyncScope = scope;
}

struct NoCache;

impl KernelCache for NoCache {
    fn drop_attributes(&self, _: InodeId) -> bool {
        true
    }

    fn drop_pages(&self, _: InodeId) {}
}

async fn members(
    config: &ClusterConfig,
    credentials: &Credentials,
    authority: Fingerprint,
    server: (NodeName, SocketAddr),
    request: &GuestRequest,
    now: Timestamp,
) {
    let _: Result<Credentials> = dfs_client::members::renew(config, credentials).await;
    let _: std::result::Result<GuestResponse, NetError> =
        dfs_client::members::ask_as_guest(authority, server, request).await;
    let identity: PeerIdentity = credentials.identity();
    let _: std::result::Result<(), String> = dfs_client::members::check_expiry(&identity, now);
}

implements!(NetError: Clone + Debug + std::error::Error + From<Error> + Into<Error>);

fn read_net_error(error: NetError) {
    match error {
        NetError::Bind { address, reason } => {
            let _: (SocketAddr, Cause) = (address, reason);
        }
        NetError::Timeout {
            peer,
            address,
            deadline,
        } => {
            let _: (NodeName, SocketAddr, Duration) = (peer, address, deadline);
        }
        NetError::Unreachable { peer, address, reason } | NetError::Refused { peer, address, reason } => {
            let _: (NodeName, SocketAddr, Cause) = (peer, address, reason);
        }
        NetError::NobodyListens { peer, address } => {
            let _: (NodeName, SocketAddr) = (peer, address);
        }
        NetError::Remote(error) => {
            let _: Error = error;
        }
        NetError::Credentials(cause) => {
            let _: Cause = cause;
        }
        _ => {}
    }
}

/// How a program gets the values of dfs-crypto that the calls take.
fn secrets(
    config: &ClusterConfig,
    path: &Path,
    library: CipherLibrary,
    credentials: &Credentials,
    root: &RootKey,
    bytes: &[u8],
) {
    let _: dfs_crypto::Result<Credentials> = Credentials::load(path);
    let _: dfs_crypto::Result<()> = credentials.save(path);
    let _: dfs_crypto::Result<()> = credentials.save_certificate(path);
    let _: dfs_crypto::Result<MemberKey> = credentials.member_key();
    let _: ClusterId = credentials.cluster();
    let _: NodeName = credentials.name();
    let _: CertificateIssue = credentials.issue();
    let _: dfs_crypto::Result<RootKey> = RootKey::load(path);
    let _: dfs_crypto::Result<Keyring> = Keyring::load(path, library);
    let _: dfs_crypto::Result<Keyring> = Keyring::of_member(config);
    let _: Keyring = Keyring::from(root);
    let _: Option<MasterKey> = MasterKey::from_slice(bytes);
    let _: [u8; 32] = Fingerprint::of(bytes).0;
    let identity: PeerIdentity = credentials.identity();
    let _: (ClusterId, NodeName, CertificateIssue) = (identity.cluster, identity.name, identity.issue);
    let _: (Timestamp, Timestamp) = (identity.term.from, identity.term.until);
}
