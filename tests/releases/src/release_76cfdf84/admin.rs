//! The calls of `AdminClient`.

use super::*;

async fn admin_cluster(
    admin: &AdminClient,
    config: ClusterConfig,
    credentials: Credentials,
    deadline: Duration,
    node: StorageId,
    action: NodeAction,
    path: &[u8],
    session: SessionId,
    level: Level,
    server: MetaId,
    place: MetaPlace,
    known: RoutingVersion,
    wait: Duration,
    chain: ChainId,
    depth: Depth,
    reads: &[NamespaceRead],
    data: &[DataId],
    attributes: &Attributes,
) {
    let _: Result<AdminClient> = AdminClient::connect(config, credentials, deadline).await;
    let _: Result<ClusterStatus> = admin.status().await;
    let _: Result<()> = admin.administer(node, action).await;
    let _: Result<Vec<SessionStatus>> = admin.sessions().await;
    let _: Result<Vec<(SessionId, LeaseKind)>> = admin.leases(path).await;
    let _: Result<()> = admin.evict_session(session).await;
    let _: Result<()> = admin.pause_resyncs().await;
    let _: Result<()> = admin.resume_resyncs().await;
    let _: Result<()> = admin.set_write_floor(level).await;
    let _: Result<()> = admin.move_meta(server, place).await;
    let _: Result<Vec<ConflictEntry>> = admin.conflicts().await;
    let _: Result<Option<RoutingTable>> = admin.routing(known, wait).await;
    let _: Result<NodeStatus> = admin.node_status(node).await;
    let _: Vec<(MetaId, Result<Vec<MetaDamage>>)> = admin.meta_damage().await;
    let _: Result<ScrubReport> = admin.scrub_report(node).await;
    let _: Result<ScrubReport> = admin.start_scrub(node).await;
    let _: Result<ChainReport> = admin.verify_chain(chain, depth).await;
    let _: Result<Attributes> = admin.resolve(path).await;
    let _: Result<Vec<FileLock>> = admin.locks(path).await;
    let _: Result<Vec<Result<NamespaceAnswer>>> = admin.read_all(reads).await;
    let _: Result<BTreeMap<DataId, InodeId>> = admin.data_owners(data).await;
    let _: Result<Vec<ChunkPlace>> = admin.locate(attributes).await;
    let _: () = admin.close().await;
}

async fn admin_verify(admin: &AdminClient, attributes: &Attributes, keys: &Keys) {
    let _: Result<FileReport> = admin.verify_file(attributes, keys).await;
}

async fn admin_audit(admin: &AdminClient, from: Option<u64>, inodes: Vec<InodeId>, settings: AuditSettings) {
    let _: Result<(u64, Vec<Vec<u8>>)> = admin.audit_segments(from).await;
    let _: Result<Vec<Option<Vec<u8>>>> = admin.paths_of(inodes).await;
    let _: Result<AuditSettings> = admin.audit_settings().await;
    let _: Result<AuditSettings> = admin.set_audit(settings).await;
    // The type of a checkpoint has no public name.
    let checkpoints: Result<Vec<(MetaId, Result<_>)>> = admin.audit_checkpoint().await;
    for (_, signed) in checkpoints.into_iter().flatten() {
        if let Ok(signed) = signed {
            let _note: String = signed.note;
            let _certificate: Vec<u8> = signed.certificate;
        }
    }
}

async fn admin_health(admin: &AdminClient, within_seconds: u32, code: HealthCode, seconds: u32) {
    let _: Result<Vec<HealthEvent>> = admin.health_events(within_seconds).await;
    let _: Result<()> = admin.mute(code, seconds).await;
}

async fn admin_keys(
    admin: &AdminClient,
    ring: Keyring,
    what: Retirement,
    key: PublicKey,
    server_and_recipient: (MetaId, PublicKey),
    master: Master,
    master_key: &MasterKey,
    name: NodeName,
    invitation: Invitation,
    user: UserId,
    user_name: PrincipalName,
    change: LoginChange,
    provider: Option<Provider>,
) {
    let _: Keys = admin.keys(ring);
    let _: Result<BTreeMap<MetaId, Result<KeyServerStatus>>> = admin.key_servers().await;
    let _: Result<(VolumeId, BTreeSet<KekVersion>)> = admin.retire_keys(what).await;
    let _: Result<()> = admin.set_custodians(key).await;
    let _: Result<()> = admin.provide_master(server_and_recipient, master, master_key).await;
    let _: Result<BTreeSet<VolumeId>> = admin.rotate_held(name).await;
    let _: Result<NodeName> = admin.invite(invitation).await;
    let _: Result<()> = admin.set_login(user, user_name, change).await;
    let _: Result<()> = admin.set_provider(provider).await;
}

async fn admin_observe(admin: &AdminClient, name_and_address: (NodeName, SocketAddr), question: Question) {
    let _: Vec<(NodeName, SocketAddr)> = admin.servers().await;
    let _: Result<Answer> = admin.observe(name_and_address, question).await;
}

async fn admin_tokens(admin: &AdminClient, request: TokenRequest, within: Option<String>, id: TokenId) {
    let _: Result<String> = admin.issue_token(request, within).await;
    let _: Result<()> = admin.revoke_token(id).await;
    let _: Result<Vec<TokenInfo>> = admin.tokens().await;
    let _: Result<String> = admin.token_keys().await;
}

async fn admin_trash(admin: &AdminClient, things: &[(TrashId, InodeId, ValidName)], keys: &Keys, entries: &[TrashId]) {
    let _: Result<Vec<TrashEntry>> = admin.trash().await;
    let _: Result<Vec<Result<Attributes>>> = admin.restore(things, keys).await;
    let _: Result<()> = admin.empty_trash(entries).await;
}

async fn admin_users(
    admin: &AdminClient,
    change: PrincipalChange,
    name: NodeName,
    path: &[u8],
    user: Option<&PrincipalName>,
) {
    let _: Result<Principals> = admin.principals().await;
    let _: Result<Option<UserId>> = admin.change_principals(change).await;
    let _: Result<()> = admin.revoke(name).await;
    let _: Result<Revoked> = admin.revoked().await;
    let _: Result<AccessAnswer> = admin.access(path, user).await;
}

async fn admin_volumes(admin: &AdminClient, volume: VolumeId, directory: InodeId, change: VolumeChange) {
    let _: Result<Vec<VolumeInfo>> = admin.volumes().await;
    let _: Result<BTreeMap<Account, Quota>> = admin.quotas(volume).await;
    let _: Result<()> = admin.set_volume(directory, change).await;
}
