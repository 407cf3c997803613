//! Every public item of this release. xtask/library.py has printed it.

macro_rules! implements {
    ($type:ty: $($bounds:tt)+) => {
        const _: fn() = || {
            fn check<T: $($bounds)+>() {}
            check::<$type>();
        };
    };
}

fn sendable<T: Send>(future: T) -> T {
    future
}

use dfs_client::admin::AdminClient as _;
use dfs_client::AdminClient as _;
const _: () = { fn read(it: &dfs_client::AdminClient) { if let dfs_client::AdminClient { .. } = it { } } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: std::option::Option<u64>) { let _: dfs_common::Result<(u64, std::vec::Vec<std::vec::Vec<u8>>,)> = sendable(<dfs_client::AdminClient>::audit_segments(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: std::vec::Vec<dfs_common::InodeId>) { let _: dfs_common::Result<std::vec::Vec<std::option::Option<std::vec::Vec<u8>>>> = sendable(<dfs_client::AdminClient>::paths_of(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::wire::audit::AuditSettings> = sendable(<dfs_client::AdminClient>::audit_settings(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::audit::AuditSettings) { let _: dfs_common::Result<dfs_common::wire::audit::AuditSettings> = sendable(<dfs_client::AdminClient>::set_audit(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<u32> = sendable(<dfs_client::AdminClient>::audit_days(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: u32) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_audit_days(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: _ = sendable(<dfs_client::AdminClient>::audit_checkpoint(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &dfs_common::wire::backup::BackupLock) { let _: dfs_common::Result<std::vec::Vec<u8>> = sendable(<dfs_client::AdminClient>::key_backup(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::backup::BackupRecord) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::key_backup_stored(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: std::string::String) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::forget_key_backup(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: std::option::Option<dfs_common::wire::backup::BackupPlan>) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::automate_key_backups(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::VolumeId) { let _: dfs_common::Result<dfs_common::wire::backup::KnownBackups> = sendable(<dfs_client::AdminClient>::key_backups(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::feed::EventQuery, a2: std::time::Duration) { let _: dfs_common::Result<dfs_common::wire::feed::EventPage> = sendable(<dfs_client::AdminClient>::file_events(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::wire::feed::Feeds> = sendable(<dfs_client::AdminClient>::feeds(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::feed::FeedChange) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::change_feed(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::InodeId) { let _: dfs_common::Result<dfs_common::wire::usage::TreeUsage> = sendable(<dfs_client::AdminClient>::usage_below(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::PrincipalName, a2: dfs_common::Permissions, a3: std::option::Option<u32>) { let _: dfs_common::Result<(dfs_common::TokenId, std::string::String,)> = sendable(<dfs_client::AdminClient>::add_s3_key(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: std::option::Option<dfs_common::PrincipalName>, a2: dfs_common::Permissions, a3: u32) { let _: dfs_common::Result<std::string::String> = sendable(<dfs_client::AdminClient>::issue_bearer_token(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::wire::gateway::Identity>> = sendable(<dfs_client::AdminClient>::s3_keys(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::wire::gateway::RateLimits> = sendable(<dfs_client::AdminClient>::rate_limits(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::gateway::Limited, a2: std::option::Option<dfs_common::wire::gateway::Rate>) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_rate(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::wire::transaction::TransactionStatus>> = sendable(<dfs_client::AdminClient>::transactions(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: u32) { let _: dfs_common::Result<std::vec::Vec<dfs_common::HealthEvent>> = sendable(<dfs_client::AdminClient>::health_events(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::HealthCode, a2: u32) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::mute(a0, a1, a2)).await; } };
const _: () = { fn call(a0: &dfs_client::AdminClient, a1: dfs_crypto::Keyring) { let _: dfs_client::Keys = <dfs_client::AdminClient>::keys(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::collections::BTreeMap<dfs_common::MetaId, dfs_common::Result<dfs_common::wire::keys::KeyServerStatus>>> = sendable(<dfs_client::AdminClient>::key_servers(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_client::admin::Retirement) { let _: dfs_common::Result<(dfs_common::VolumeId, std::collections::BTreeSet<dfs_common::KekVersion>,)> = sendable(<dfs_client::AdminClient>::retire_keys(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::keys::PublicKey) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_custodians(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: (dfs_common::MetaId, dfs_common::wire::keys::PublicKey,), a2: dfs_common::wire::keys::Master, a3: &dfs_crypto::MasterKey) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::provide_master(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::NodeName) { let _: dfs_common::Result<std::collections::BTreeSet<dfs_common::VolumeId>> = sendable(<dfs_client::AdminClient>::rotate_held(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::members::Invitation) { let _: dfs_common::Result<dfs_common::NodeName> = sendable(<dfs_client::AdminClient>::invite(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::machines::MachineInvitation) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::invite_machines(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::UserId, a2: dfs_common::PrincipalName, a3: dfs_common::wire::members::LoginChange) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_login(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: std::option::Option<dfs_common::wire::members::Provider>) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_provider(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: std::option::Option<dfs_common::wire::members::Provider>, a2: dfs_common::wire::members::ProviderOptions) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_provider_with(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::MetaId, a2: dfs_common::MetaPlace) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::move_key_server(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<(dfs_common::MetaId, std::net::SocketAddr,)>> = sendable(<dfs_client::AdminClient>::key_server_addresses(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: std::vec::Vec<(dfs_common::NodeName, std::net::SocketAddr,)> = sendable(<dfs_client::AdminClient>::servers(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: (dfs_common::NodeName, std::net::SocketAddr,), a2: dfs_common::wire::observe::Question) { let _: dfs_common::Result<dfs_common::wire::observe::Answer> = sendable(<dfs_client::AdminClient>::observe(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::StorageId, a2: dfs_common::ChainId, a3: std::option::Option<dfs_common::ChunkId>, a4: u32, a5: impl std::convert::Into<dfs_client::admin::Depth>) { let _: dfs_common::Result<(std::vec::Vec<dfs_common::wire::storage::ChunkSummary>, bool,)> = <dfs_client::AdminClient>::list_chunks(a0, a1, a2, a3, a4, a5).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::ChainId, a2: impl std::convert::Into<dfs_client::admin::Depth>) { let _: dfs_common::Result<dfs_client::admin::ChainReport> = <dfs_client::AdminClient>::verify_chain(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::InodeId) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::AdminClient>::attributes_of(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::Snapshot>> = sendable(<dfs_client::AdminClient>::snapshots(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::wire::snapshots::Protection> = sendable(<dfs_client::AdminClient>::protection(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::snapshots::NewSnapshots, a2: dfs_common::wire::snapshots::Unpaused) { let _: dfs_common::Result<std::vec::Vec<dfs_common::Snapshot>> = sendable(<dfs_client::AdminClient>::create_snapshots(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::snapshots::SnapshotChange) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::change_snapshots(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::SnapshotId, a2: std::option::Option<dfs_common::SnapshotId>) { let _: dfs_common::Result<std::option::Option<std::collections::BTreeSet<dfs_common::InodeId>>> = sendable(<dfs_client::AdminClient>::changed_inodes(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::InodeId) { let _: dfs_common::Result<std::option::Option<std::vec::Vec<dfs_common::wire::snapshots::Step>>> = sendable(<dfs_client::AdminClient>::steps_to(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::InodeId) { let _: dfs_common::Result<std::vec::Vec<dfs_common::InodeId>> = sendable(<dfs_client::AdminClient>::clones_of(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &dfs_common::Snapshot, a2: &dfs_common::Snapshot) { let _: dfs_common::Result<std::collections::BTreeSet<dfs_common::DataId>> = sendable(<dfs_client::AdminClient>::written_data(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::wire::snapshots::SnapshotSpace> = sendable(<dfs_client::AdminClient>::snapshot_space(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::TokenRequest, a2: std::option::Option<std::string::String>) { let _: dfs_common::Result<std::string::String> = sendable(<dfs_client::AdminClient>::issue_token(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::TokenId) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::revoke_token(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::TokenInfo>> = sendable(<dfs_client::AdminClient>::tokens(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::string::String> = sendable(<dfs_client::AdminClient>::token_keys(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::wire::trash::TrashEntry>> = sendable(<dfs_client::AdminClient>::trash(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[(dfs_common::TrashId, dfs_common::InodeId, dfs_common::ValidName,)], a2: &dfs_client::Keys) { let _: dfs_common::Result<std::vec::Vec<dfs_common::Result<dfs_common::wire::namespace::Attributes>>> = sendable(<dfs_client::AdminClient>::restore(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[dfs_common::TrashId]) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::empty_trash(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::wire::upgrade::UpgradeStatus> = sendable(<dfs_client::AdminClient>::upgrade_status(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::wire::upgrade::Finalize) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::finalize_upgrade(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::Principals> = sendable(<dfs_client::AdminClient>::principals(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::PrincipalChange) { let _: dfs_common::Result<std::option::Option<dfs_common::UserId>> = sendable(<dfs_client::AdminClient>::change_principals(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::NodeName) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::revoke(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<dfs_common::wire::members::Revoked> = sendable(<dfs_client::AdminClient>::revoked(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[u8], a2: std::option::Option<&dfs_common::PrincipalName>) { let _: dfs_common::Result<dfs_common::wire::namespace::AccessAnswer> = sendable(<dfs_client::AdminClient>::access(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::VolumeInfo>> = sendable(<dfs_client::AdminClient>::volumes(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::VolumeId) { let _: dfs_common::Result<std::collections::BTreeMap<dfs_common::Account, dfs_common::Quota>> = sendable(<dfs_client::AdminClient>::quotas(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::InodeId, a2: dfs_common::VolumeChange) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_volume(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: dfs_common::config::ClusterConfig, a1: dfs_crypto::Credentials, a2: std::time::Duration) { let _: dfs_common::Result<dfs_client::AdminClient> = sendable(<dfs_client::AdminClient>::connect(a0, a1, a2)).await; } };
const _: () = { fn call(a0: dfs_client::AdminClient, a1: dfs_common::InodeId, a2: std::option::Option<std::string::String>) { let _: dfs_client::AdminClient = <dfs_client::AdminClient>::below(a0, a1, a2); } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: _ = sendable(<dfs_client::AdminClient>::status(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::StorageId, a2: dfs_common::wire::meta::NodeAction) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::administer(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::wire::meta::SessionStatus>> = sendable(<dfs_client::AdminClient>::sessions(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[u8]) { let _: dfs_common::Result<std::vec::Vec<(dfs_common::SessionId, dfs_common::wire::lease::LeaseKind,)>> = sendable(<dfs_client::AdminClient>::leases(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::SessionId) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::evict_session(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::pause_resyncs(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::resume_resyncs(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::Level) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::set_write_floor(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::MetaId, a2: dfs_common::MetaPlace) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::move_meta(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<()> = sendable(<dfs_client::AdminClient>::convert_meta(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: dfs_common::Result<std::vec::Vec<dfs_common::conflict::ConflictEntry>> = sendable(<dfs_client::AdminClient>::conflicts(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::RoutingVersion, a2: std::time::Duration) { let _: dfs_common::Result<std::option::Option<dfs_common::RoutingTable>> = sendable(<dfs_client::AdminClient>::routing(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::StorageId) { let _: dfs_common::Result<dfs_common::wire::storage::NodeStatus> = sendable(<dfs_client::AdminClient>::node_status(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: std::vec::Vec<(dfs_common::MetaId, dfs_common::Result<std::vec::Vec<dfs_common::wire::meta::MetaDamage>>,)> = sendable(<dfs_client::AdminClient>::meta_damage(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::StorageId) { let _: dfs_common::Result<dfs_common::wire::storage::ScrubReport> = sendable(<dfs_client::AdminClient>::scrub_report(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::StorageId) { let _: dfs_common::Result<dfs_common::wire::storage::ScrubReport> = sendable(<dfs_client::AdminClient>::start_scrub(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[u8]) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::AdminClient>::resolve(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[u8]) { let _: dfs_common::Result<std::vec::Vec<dfs_common::FileLock>> = sendable(<dfs_client::AdminClient>::locks(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[dfs_common::wire::namespace::NamespaceRead]) { let _: dfs_common::Result<std::vec::Vec<dfs_common::Result<dfs_common::wire::namespace::NamespaceAnswer>>> = sendable(<dfs_client::AdminClient>::read_all(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &[dfs_common::DataId]) { let _: dfs_common::Result<std::collections::BTreeMap<dfs_common::DataId, dfs_common::InodeId>> = sendable(<dfs_client::AdminClient>::data_owners(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &dfs_common::wire::namespace::Attributes) { let _: dfs_common::Result<std::vec::Vec<dfs_client::admin::ChunkPlace>> = sendable(<dfs_client::AdminClient>::locate(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient) { let _: () = sendable(<dfs_client::AdminClient>::close(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: dfs_common::StorageId, a2: bool) { let _: dfs_common::Result<dfs_common::wire::storage::ScrubReport> = sendable(<dfs_client::AdminClient>::scrub(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::AdminClient, a1: &dfs_common::wire::namespace::Attributes, a2: impl std::convert::Into<dfs_client::verify::KeySource<'_>>) { let _: dfs_common::Result<dfs_client::verify::FileReport> = <dfs_client::AdminClient>::verify_file(a0, a1, a2).await; } };
implements!(dfs_client::AdminClient: Clone + Send + Sync + std::fmt::Debug);

use dfs_client::admin::ChainReport as _;
const _: () = { fn read(it: &dfs_client::admin::ChainReport) { if let dfs_client::admin::ChainReport { chain: f0, compared: f1, chunks: f2, differing: f3, unreachable: f4, .. } = it { let _: *const dfs_common::ChainInfo = f0; let _: *const std::vec::Vec<dfs_common::StorageId> = f1; let _: *const u64 = f2; let _: *const std::vec::Vec<dfs_client::admin::ChunkComparison> = f3; let _: *const std::vec::Vec<(dfs_common::StorageId, dfs_common::Error,)> = f4; } } };
implements!(dfs_client::admin::ChainReport: Clone + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::admin::ChunkComparison as _;
const _: () = { fn read(it: &dfs_client::admin::ChunkComparison) { if let dfs_client::admin::ChunkComparison { chunk: f0, replicas: f1, equal: f2, .. } = it { let _: *const dfs_common::ChunkId = f0; let _: *const std::vec::Vec<(dfs_common::StorageId, std::option::Option<dfs_common::wire::storage::ChunkSummary>,)> = f1; let _: *const bool = f2; } } };
implements!(dfs_client::admin::ChunkComparison: Clone + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::admin::ChunkPlace as _;
const _: () = { fn read(it: &dfs_client::admin::ChunkPlace) { if let dfs_client::admin::ChunkPlace { index: f0, chain: f1, .. } = it { let _: *const dfs_common::ChunkIndex = f0; let _: *const dfs_common::ChainInfo = f1; } } };
implements!(dfs_client::admin::ChunkPlace: Clone + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::admin::Depth as _;
const _: () = { fn read(it: &dfs_client::admin::Depth) { if let dfs_client::admin::Depth::Seals { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::admin::Depth) { if let dfs_client::admin::Depth::Data { .. } = it { } } };
implements!(dfs_client::admin::Depth: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::admin::Retirement as _;
const _: () = { fn read(it: &dfs_client::admin::Retirement) { if let dfs_client::admin::Retirement::Rotate { 0: f0, .. } = it { let _: *const dfs_common::VolumeId = f0; } } };
const _: () = { fn read(it: &dfs_client::admin::Retirement) { if let dfs_client::admin::Retirement::Shred { 0: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_client::admin::Retirement) { if let dfs_client::admin::Retirement::ShredVolume { 0: f0, .. } = it { let _: *const dfs_common::VolumeId = f0; } } };
implements!(dfs_client::admin::Retirement: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::Client as _;
const _: () = { fn read(it: &dfs_client::Client) { if let dfs_client::Client { .. } = it { } } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::Client>::attributes(a0, a1)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: std::option::Option<dfs_common::wire::namespace::Attributes> = <dfs_client::Client>::known_attributes(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: bool = <dfs_client::Client>::is_being_written(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: dfs_common::wire::namespace::SetAttributes, a4: std::option::Option<u64>, a5: std::option::Option<dfs_common::FileHandleId>) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::Client>::set_attributes(a0, a1, a2, a3, a4, a5)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: dfs_common::Result<dfs_common::wire::namespace::StatFs> = sendable(<dfs_client::Client>::stat_fs(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: u32) { let _: dfs_common::Result<bytes::Bytes> = sendable(<dfs_client::Client>::read(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: u32) { let _: dfs_common::Result<bytes::Bytes> = sendable(<dfs_client::Client>::read_pages(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: bytes::Bytes) { let _: dfs_common::Result<u32> = sendable(<dfs_client::Client>::write(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: bytes::Bytes) { let _: dfs_common::Result<u32> = sendable(<dfs_client::Client>::write_at(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: bytes::Bytes) { let _: dfs_common::Result<u32> = sendable(<dfs_client::Client>::write_at_end(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: bytes::Bytes) { let _: dfs_common::Result<u32> = sendable(<dfs_client::Client>::write_mapped(a0, a1, a2, a3)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId) { let _: () = <dfs_client::Client>::write_drops_privileges(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_common::wire::namespace::Attributes) { let _: dfs_common::Result<u64> = sendable(<dfs_client::Client>::allocated_bytes(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: dfs_client::Seek) { let _: dfs_common::Result<std::option::Option<u64>> = sendable(<dfs_client::Client>::seek(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::FileHandleId, a3: (u64, u64,), a4: dfs_client::Allocation) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::allocate(a0, a1, a2, a3, a4)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::FileHandleId, a3: (u64, u64,)) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::punch(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: (dfs_common::FileHandleId, dfs_common::FileHandleId,), a3: std::ops::Range<u64>, a4: dfs_client::Sharing) { let _: dfs_common::Result<std::option::Option<u64>> = sendable(<dfs_client::Client>::share(a0, a1, a2, a3, a4)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: () = sendable(<dfs_client::Client>::forgotten_by_kernel(a0, a1)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: std::sync::Arc<dyn dfs_client::KernelCache>) { let _: () = <dfs_client::Client>::connect_kernel(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::Client) { let _: dfs_client::Showing<'_> = <dfs_client::Client>::showing(a0); } };
const _: () = { fn call(a0: &dfs_client::Client, a1: &dfs_common::wire::namespace::Attributes) { let _: () = <dfs_client::Client>::shows(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::Client, a1: &dfs_common::wire::namespace::Attributes) { let _: bool = <dfs_client::Client>::has_outdated_pages(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_common::wire::namespace::Attributes) { let _: () = sendable(<dfs_client::Client>::drop_outdated_pages(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: std::option::Option<&dfs_common::wire::namespace::Attributes>) { let _: () = sendable(<dfs_client::Client>::watch(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: () = sendable(<dfs_client::Client>::refresh_kernel(a0, a1)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: &mut dfs_common::wire::namespace::Attributes) { let _: bool = <dfs_client::Client>::answers_for_pages(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: u64, a3: u32) { let _: dfs_common::Result<(std::vec::Vec<dfs_common::wire::namespace::DirectoryEntry>, bool,)> = sendable(<dfs_client::Client>::read_directory(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: u64, a3: u32) { let _: dfs_common::Result<(std::vec::Vec<dfs_common::wire::namespace::ListedName>, bool,)> = sendable(<dfs_client::Client>::read_names(a0, a1, a2, a3)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: std::option::Option<std::vec::Vec<dfs_common::wire::namespace::ListedName>> = <dfs_client::Client>::own_names(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: &[dfs_common::wire::namespace::ListedName]) { let _: dfs_common::Result<std::vec::Vec<dfs_common::wire::namespace::DirectoryEntry>> = sendable(<dfs_client::Client>::read_again(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &[dfs_common::wire::namespace::NamespaceRead]) { let _: dfs_common::Result<std::vec::Vec<dfs_common::Result<dfs_common::wire::namespace::NamespaceAnswer>>> = sendable(<dfs_client::Client>::read_uncached(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: (dfs_common::LockFamily, u64, u32,), a3: (dfs_common::LockRange, dfs_common::LockKind,), a4: dfs_client::LockWait, a5: &tokio_util::sync::CancellationToken) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::lock(a0, a1, a2, a3, a4, a5)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: (dfs_common::LockFamily, u64,), a3: dfs_common::LockRange) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::unlock(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64, a3: (dfs_common::LockRange, dfs_common::LockKind,)) { let _: dfs_common::Result<std::option::Option<dfs_common::FileLock>> = sendable(<dfs_client::Client>::test_lock(a0, a1, a2, a3)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64) { let _: bool = <dfs_client::Client>::unlock_closing(a0, a1, a2); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: u64) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::unlock_closed(a0, a1, a2)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: &dfs_common::FileLock) { let _: bool = <dfs_client::Client>::is_foreign(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: bool = <dfs_client::Client>::knows_locks(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: &dfs_common::ValidName) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::Client>::lookup(a0, a1, a2)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: &dfs_common::ValidName) { let _: std::option::Option<dfs_common::Result<dfs_common::wire::namespace::Attributes>> = <dfs_client::Client>::known_entry(a0, a1, a2); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &dfs_common::ValidName, a4: impl std::convert::Into<dfs_common::wire::namespace::NewMode>) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = <dfs_client::Client>::mkdir(a0, a1, a2, a3, a4).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &dfs_common::ValidName, a4: dfs_common::wire::namespace::FileKind, a5: impl std::convert::Into<dfs_common::wire::namespace::NewMode>, a6: u32) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = <dfs_client::Client>::mknod(a0, a1, a2, a3, a4, a5, a6).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &dfs_common::ValidName, a4: &[u8]) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::Client>::symlink(a0, a1, a2, a3, a4)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: dfs_common::InodeId, a4: &dfs_common::ValidName) { let _: dfs_common::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::Client>::link(a0, a1, a2, a3, a4)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &dfs_common::ValidName) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::unlink(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &dfs_common::ValidName) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::rmdir(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &dfs_common::ValidName, a4: dfs_common::InodeId, a5: &dfs_common::ValidName, a6: dfs_common::wire::namespace::RenameMode) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::rename(a0, a1, a2, a3, a4, a5, a6)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: dfs_common::Result<std::vec::Vec<u8>> = sendable(<dfs_client::Client>::readlink(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: dfs_common::Result<dfs_common::InodeId> = sendable(<dfs_client::Client>::parent(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: dfs_client::OpenMode) { let _: dfs_common::Result<(dfs_common::wire::namespace::Attributes, dfs_common::FileHandleId, bool,)> = sendable(<dfs_client::Client>::open(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: &dfs_common::wire::namespace::Attributes) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::report_open(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &dfs_common::ValidName, a4: impl std::convert::Into<dfs_common::wire::namespace::NewMode>, a5: impl std::convert::Into<dfs_client::IfExists>) { let _: dfs_common::Result<(dfs_common::wire::namespace::Attributes, dfs_common::FileHandleId,)> = <dfs_client::Client>::create(a0, a1, a2, a3, a4, a5).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: impl std::convert::Into<dfs_common::wire::namespace::NewMode>) { let _: dfs_common::Result<(dfs_common::wire::namespace::Attributes, dfs_common::FileHandleId,)> = <dfs_client::Client>::create_unnamed(a0, a1, a2, a3).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId) { let _: dfs_common::Result<()> = <dfs_client::Client>::release(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::Client) { let _: _ = <dfs_client::Client>::readings(a0); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_common::wire::namespace::Attributes, a2: u64) { let _: dfs_common::Result<std::vec::Vec<u8>> = sendable(<dfs_client::Client>::read_mebibyte(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_common::wire::namespace::Attributes, a2: std::option::Option<dfs_common::SnapshotId>, a3: impl std::ops::FnMut(std::ops::Range<u64>) -> ()) { let _: dfs_common::Result<()> = <dfs_client::Client>::find_ranges(a0, a1, a2, a3).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::flush(a0, a1)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId) { let _: std::option::Option<dfs_common::Result<()>> = <dfs_client::Client>::flush_now(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::FileHandleId, a2: impl std::convert::Into<dfs_client::SyncScope>) { let _: dfs_common::Result<()> = <dfs_client::Client>::fsync(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &dfs_client::Client) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::sync_all(a0)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: dfs_client::OpenDirectory = <dfs_client::Client>::open_directory(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_client::OpenDirectory) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::fsync_directory(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: &[u8]) { let _: dfs_common::Result<std::vec::Vec<u8>> = sendable(<dfs_client::Client>::get_xattr(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &[u8], a4: &[u8], a5: dfs_common::wire::namespace::XattrMode) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::set_xattr(a0, a1, a2, a3, a4, a5)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: dfs_common::Result<std::vec::Vec<std::vec::Vec<u8>>> = sendable(<dfs_client::Client>::list_xattr(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: &[u8]) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::remove_xattr(a0, a1, a2, a3)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::namespace::Caller, a2: dfs_common::InodeId, a3: dfs_common::PolicyChange) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::set_policy(a0, a1, a2, a3)).await; } };
const _: () = { fn call(a0: &dfs_client::Client) { let _: dfs_common::InodeId = <dfs_client::Client>::root(a0); } };
const _: () = { fn call(a0: &dfs_client::Client) { let _: std::option::Option<dfs_common::MappedHost> = <dfs_client::Client>::mapped_host(a0); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::wire::observe::MountReport, a2: tokio::time::Instant) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::report_work(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::announce_program(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client) { let _: _ = sendable(<dfs_client::Client>::status(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::close(a0)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: std::sync::Arc<dfs_client::disk_cache::DiskCache>) { let _: () = <dfs_client::Client>::use_cache(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::Client, a1: std::option::Option<std::string::String>, a2: std::option::Option<std::string::String>) { let _: () = <dfs_client::Client>::set_domains(a0, a1, a2); } };
const _: () = { async fn call(a0: &dfs_client::Client) { let _: dfs_common::Result<std::vec::Vec<dfs_common::conflict::ConflictEntry>> = sendable(<dfs_client::Client>::conflicts(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: dfs_common::ConflictId) { let _: dfs_common::Result<dfs_common::conflict::ConflictEntry> = sendable(<dfs_client::Client>::conflict(a0, a1, a2)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: dfs_common::ConflictId, a3: dfs_common::Resolution, a4: &str) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::record_resolution(a0, a1, a2, a3, a4)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_common::conflict::ConflictEntry, a2: dfs_client::conflicts::Choice, a3: &str) { let _: dfs_common::Result<std::option::Option<std::vec::Vec<u8>>> = sendable(<dfs_client::Client>::resolve(a0, a1, a2, a3)).await; } };
const _: () = { async fn call<R: tokio::io::AsyncRead + std::marker::Unpin>(a0: &dfs_client::Client, a1: &dfs_client::conflicts::Versions, a2: &mut R, a3: &str) { let _: dfs_common::Result<()> = <dfs_client::Client>::resolve_merged(a0, a1, a2, a3).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_common::conflict::ConflictEntry) { let _: dfs_common::Result<dfs_client::conflicts::Versions> = sendable(<dfs_client::Client>::versions(a0, a1)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: &dfs_common::Conflict, a2: &dfs_common::wire::namespace::Attributes) { let _: dfs_common::Result<std::vec::Vec<(u64, bytes::Bytes,)>> = sendable(<dfs_client::Client>::other_version(a0, a1, a2)).await; } };
const _: () = { async fn call<W: tokio::io::AsyncWrite + std::marker::Unpin>(a0: &dfs_client::Client, a1: &dfs_client::conflicts::Versions, a2: dfs_client::conflicts::Version, a3: &mut W) { let _: dfs_common::Result<()> = <dfs_client::Client>::copy_version(a0, a1, a2, a3).await; } };
const _: () = { async fn call(a0: dfs_client::ClientOptions) { let _: dfs_common::Result<dfs_client::Client> = sendable(<dfs_client::Client>::connect(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId, a2: dfs_common::ConflictId, a3: dfs_common::Resolution, a4: &str) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::settle(a0, a1, a2, a3, a4)).await; } };
const _: () = { fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: std::option::Option<(dfs_common::wire::namespace::Attributes, std::time::Duration,)> = <dfs_client::Client>::recent_directory(a0, a1); } };
const _: () = { async fn call(a0: &dfs_client::Client, a1: dfs_common::InodeId) { let _: dfs_common::Result<()> = sendable(<dfs_client::Client>::check_not_running_here(a0, a1)).await; } };
implements!(dfs_client::Client: Clone + Send + Sync + std::fmt::Debug);

use dfs_client::OpenDirectory as _;
const _: () = { fn read(it: &dfs_client::OpenDirectory) { if let dfs_client::OpenDirectory { .. } = it { } } };
implements!(dfs_client::OpenDirectory: Send + Sync + std::fmt::Debug);

use dfs_client::conflicts::OtherVersion as _;
const _: () = { fn read(it: &dfs_client::conflicts::OtherVersion) { if let dfs_client::conflicts::OtherVersion { .. } = it { } } };
const _: () = { fn call(a0: std::vec::Vec<(u64, bytes::Bytes,)>) { let _: dfs_client::conflicts::OtherVersion = <dfs_client::conflicts::OtherVersion>::new(a0); } };
const _: () = { fn call(a0: &dfs_client::conflicts::OtherVersion) { let _: &[(u64, bytes::Bytes,)] = <dfs_client::conflicts::OtherVersion>::pieces(a0); } };
const _: () = { fn call(a0: &dfs_client::conflicts::OtherVersion, a1: u64) { let _: u64 = <dfs_client::conflicts::OtherVersion>::length(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::conflicts::OtherVersion, a1: u64) { let _: std::option::Option<u64> = <dfs_client::conflicts::OtherVersion>::end(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::conflicts::OtherVersion, a1: u64) { let _: _ = <dfs_client::conflicts::OtherVersion>::filled(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::conflicts::OtherVersion, a1: u64, a2: &mut [u8]) { let _: () = <dfs_client::conflicts::OtherVersion>::lay_over(a0, a1, a2); } };
implements!(dfs_client::conflicts::OtherVersion: Clone + Default + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::conflicts::Choice as _;
const _: () = { fn read(it: &dfs_client::conflicts::Choice) { if let dfs_client::conflicts::Choice::Current { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::conflicts::Choice) { if let dfs_client::conflicts::Choice::Other { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::conflicts::Choice) { if let dfs_client::conflicts::Choice::Both { .. } = it { } } };
implements!(dfs_client::conflicts::Choice: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::conflicts::Version as _;
const _: () = { fn read(it: &dfs_client::conflicts::Version) { if let dfs_client::conflicts::Version::Current { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::conflicts::Version) { if let dfs_client::conflicts::Version::Other { .. } = it { } } };
implements!(dfs_client::conflicts::Version: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::conflicts::Versions as _;
const _: () = { fn read(it: &dfs_client::conflicts::Versions) { if let dfs_client::conflicts::Versions { .. } = it { } } };
const _: () = { fn call(a0: &dfs_client::conflicts::Versions) { let _: dfs_common::ConflictId = <dfs_client::conflicts::Versions>::id(a0); } };
const _: () = { fn call(a0: &dfs_client::conflicts::Versions) { let _: dfs_common::InodeId = <dfs_client::conflicts::Versions>::inode(a0); } };
const _: () = { fn call(a0: &dfs_client::conflicts::Versions) { let _: &[u8] = <dfs_client::conflicts::Versions>::path(a0); } };
const _: () = { fn call(a0: &dfs_client::conflicts::Versions) { let _: &dfs_client::conflicts::OtherVersion = <dfs_client::conflicts::Versions>::other(a0); } };
implements!(dfs_client::conflicts::Versions: Send + Sync + std::fmt::Debug);

use dfs_client::Allocation as _;
const _: () = { fn read(it: &dfs_client::Allocation) { if let dfs_client::Allocation::Grow { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::Allocation) { if let dfs_client::Allocation::KeepSize { .. } = it { } } };
implements!(dfs_client::Allocation: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::Seek as _;
const _: () = { fn read(it: &dfs_client::Seek) { if let dfs_client::Seek::Data { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::Seek) { if let dfs_client::Seek::Hole { .. } = it { } } };
implements!(dfs_client::Seek: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::Sharing as _;
const _: () = { fn read(it: &dfs_client::Sharing) { if let dfs_client::Sharing::IfLarge { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::Sharing) { if let dfs_client::Sharing::Always { .. } = it { } } };
implements!(dfs_client::Sharing: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::disk_cache::DiskCache as _;
const _: () = { fn read(it: &dfs_client::disk_cache::DiskCache) { if let dfs_client::disk_cache::DiskCache { .. } = it { } } };
const _: () = { fn call(a0: &std::path::Path, a1: u64) { let _: std::io::Result<std::sync::Arc<dfs_client::disk_cache::DiskCache>> = <dfs_client::disk_cache::DiskCache>::open(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::disk_cache::DiskCache) { let _: (u64, u64,) = <dfs_client::disk_cache::DiskCache>::usage(a0); } };
implements!(dfs_client::disk_cache::DiskCache: Send + Sync + std::fmt::Debug);

use dfs_client::fs::DirEntry as _;
const _: () = { fn read(it: &dfs_client::fs::DirEntry) { if let dfs_client::fs::DirEntry { name: f0, attributes: f1, .. } = it { let _: *const std::ffi::OsString = f0; let _: *const dfs_common::wire::namespace::Attributes = f1; } } };
implements!(dfs_client::fs::DirEntry: Clone + Send + Sync + std::fmt::Debug);

use dfs_client::fs::FileSystem as _;
const _: () = { fn read(it: &dfs_client::fs::FileSystem) { if let dfs_client::fs::FileSystem { .. } = it { } } };
const _: () = { async fn call(a0: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<dfs_client::fs::FileSystem> = <dfs_client::fs::FileSystem>::connect(a0).await; } };
const _: () = { fn call(a0: &dfs_client::fs::FileSystem) { let _: &dfs_client::Client = <dfs_client::fs::FileSystem>::client(a0); } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<dfs_client::fs::File> = <dfs_client::fs::FileSystem>::open(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<dfs_client::fs::File> = <dfs_client::fs::FileSystem>::create(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>, a2: dfs_client::fs::OpenOptions) { let _: std::io::Result<dfs_client::fs::File> = <dfs_client::fs::FileSystem>::open_with(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::vec::Vec<u8>> = <dfs_client::fs::FileSystem>::read(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::string::String> = <dfs_client::fs::FileSystem>::read_to_string(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>, a2: impl std::convert::AsRef<[u8]>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::write(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<dfs_common::wire::namespace::Attributes> = <dfs_client::fs::FileSystem>::metadata(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<dfs_common::wire::namespace::Attributes> = <dfs_client::fs::FileSystem>::symlink_metadata(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<bool> = <dfs_client::fs::FileSystem>::try_exists(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::vec::Vec<dfs_client::fs::DirEntry>> = <dfs_client::fs::FileSystem>::read_dir(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::create_dir(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::create_dir_all(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::remove_file(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::remove_dir(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::remove_dir_all(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>, a2: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::rename(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>, a2: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::symlink(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::path::PathBuf> = <dfs_client::fs::FileSystem>::read_link(a0, a1).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem, a1: impl std::convert::AsRef<std::path::Path>, a2: u32) { let _: std::io::Result<()> = <dfs_client::fs::FileSystem>::set_mode(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem) { let _: std::io::Result<()> = sendable(<dfs_client::fs::FileSystem>::sync(a0)).await; } };
const _: () = { async fn call(a0: &dfs_client::fs::FileSystem) { let _: std::io::Result<()> = sendable(<dfs_client::fs::FileSystem>::close(a0)).await; } };
const _: () = { fn call(a0: &dfs_client::fs::FileSystem, a1: &str) { let _: dfs_client::fs::Transaction = <dfs_client::fs::FileSystem>::begin(a0, a1); } };
const _: () = { fn call(a0: &dfs_client::fs::FileSystem, a1: dfs_common::InodeId, a2: &str) { let _: dfs_client::fs::Transaction = <dfs_client::fs::FileSystem>::begin_at(a0, a1, a2); } };
const _: () = { async fn call<T: >(a0: &dfs_client::fs::FileSystem, a1: &str, a2: impl std::ops::AsyncFnMut(&mut dfs_client::fs::Transaction) -> std::io::Result<T>) { let _: std::io::Result<T> = <dfs_client::fs::FileSystem>::transaction(a0, a1, a2).await; } };
implements!(dfs_client::fs::FileSystem: Clone + Send + Sync + std::fmt::Debug);

use dfs_client::fs::File as _;
const _: () = { fn read(it: &dfs_client::fs::File) { if let dfs_client::fs::File { .. } = it { } } };
const _: () = { async fn call(a0: &mut dfs_client::fs::File) { let _: std::io::Result<dfs_common::wire::namespace::Attributes> = sendable(<dfs_client::fs::File>::metadata(a0)).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::File, a1: u64) { let _: std::io::Result<()> = sendable(<dfs_client::fs::File>::set_len(a0, a1)).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::File) { let _: std::io::Result<()> = sendable(<dfs_client::fs::File>::sync_all(a0)).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::File) { let _: std::io::Result<()> = sendable(<dfs_client::fs::File>::sync_data(a0)).await; } };
const _: () = { async fn call(a0: dfs_client::fs::File) { let _: std::io::Result<()> = sendable(<dfs_client::fs::File>::close(a0)).await; } };
implements!(dfs_client::fs::File: Send + Sync + std::fmt::Debug + tokio::io::AsyncRead + tokio::io::AsyncSeek + tokio::io::AsyncWrite);

use dfs_client::fs::OpenOptions as _;
const _: () = { fn read(it: &dfs_client::fs::OpenOptions) { if let dfs_client::fs::OpenOptions { .. } = it { } } };
const _: () = { fn call() { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::new(); } };
const _: () = { fn call(a0: dfs_client::fs::OpenOptions, a1: bool) { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::read(a0, a1); } };
const _: () = { fn call(a0: dfs_client::fs::OpenOptions, a1: bool) { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::write(a0, a1); } };
const _: () = { fn call(a0: dfs_client::fs::OpenOptions, a1: bool) { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::append(a0, a1); } };
const _: () = { fn call(a0: dfs_client::fs::OpenOptions, a1: bool) { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::truncate(a0, a1); } };
const _: () = { fn call(a0: dfs_client::fs::OpenOptions, a1: bool) { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::create(a0, a1); } };
const _: () = { fn call(a0: dfs_client::fs::OpenOptions, a1: bool) { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::create_new(a0, a1); } };
const _: () = { fn call(a0: dfs_client::fs::OpenOptions, a1: u32) { let _: dfs_client::fs::OpenOptions = <dfs_client::fs::OpenOptions>::mode(a0, a1); } };
implements!(dfs_client::fs::OpenOptions: Clone + Copy + Default + Send + Sync + std::fmt::Debug);

use dfs_client::fs::load_options as _;
const _: () = { fn call(a0: &std::path::Path) { let _: std::io::Result<dfs_client::ClientOptions> = dfs_client::fs::load_options(a0); } };

use dfs_client::fs::Transaction as _;
const _: () = { fn read(it: &dfs_client::fs::Transaction) { if let dfs_client::fs::Transaction { .. } = it { } } };
const _: () = { fn call(a0: &std::io::Error) { let _: bool = <dfs_client::fs::Transaction>::is_conflict(a0); } };
const _: () = { fn call(a0: u32) { let _: std::time::Duration = <dfs_client::fs::Transaction>::pause(a0); } };
const _: () = { async fn call<P: std::convert::AsRef<std::path::Path>>(a0: &mut dfs_client::fs::Transaction, a1: &[P]) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::lock(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::vec::Vec<u8>> = <dfs_client::fs::Transaction>::read(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::string::String> = <dfs_client::fs::Transaction>::read_to_string(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::option::Option<dfs_common::wire::namespace::FileKind>> = <dfs_client::fs::Transaction>::kind(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<bool> = <dfs_client::fs::Transaction>::try_exists(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<dfs_common::wire::namespace::Attributes> = <dfs_client::fs::Transaction>::metadata(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<std::vec::Vec<(std::ffi::OsString, dfs_common::wire::namespace::FileKind,)>> = <dfs_client::fs::Transaction>::read_dir(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::watch_tree(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>, a2: impl std::convert::Into<bytes::Bytes>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::write(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>, a2: impl tokio::io::AsyncRead + std::marker::Unpin, a3: u32) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::write_from(a0, a1, a2, a3).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::create_dir(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>, a2: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::symlink(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::remove_file(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::remove_dir(a0, a1).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>, a2: impl std::convert::AsRef<std::path::Path>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::rename(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>, a2: dfs_common::wire::namespace::SetAttributes) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::set_attributes(a0, a1, a2).await; } };
const _: () = { async fn call(a0: &mut dfs_client::fs::Transaction, a1: impl std::convert::AsRef<std::path::Path>, a2: &[u8], a3: std::option::Option<&[u8]>) { let _: std::io::Result<()> = <dfs_client::fs::Transaction>::set_xattr(a0, a1, a2, a3).await; } };
const _: () = { async fn call(a0: dfs_client::fs::Transaction) { let _: std::io::Result<()> = sendable(<dfs_client::fs::Transaction>::validate(a0)).await; } };
const _: () = { async fn call(a0: dfs_client::fs::Transaction) { let _: std::io::Result<()> = sendable(<dfs_client::fs::Transaction>::commit(a0)).await; } };
implements!(dfs_client::fs::Transaction: Send + Sync + std::fmt::Debug);

use dfs_client::KernelCache as _;
const _: () = { #[derive(Debug)] struct Own; impl dfs_client::KernelCache for Own { fn drop_attributes(self: &Self, inode: dfs_common::InodeId) -> bool { loop {} } fn can_expire_names(self: &Self) -> bool { loop {} } fn expire_names(self: std::sync::Arc<Self>, _names: std::vec::Vec<(dfs_common::InodeId, dfs_common::ValidName,)>) -> dfs_net::BoxFuture<'static, bool> { loop {} } fn drop_pages(self: &Self, inode: dfs_common::InodeId) -> () { loop {} } fn is_watched(self: &Self, _inode: dfs_common::InodeId) -> bool { loop {} } fn refresh(self: std::sync::Arc<Self>, inode: dfs_common::InodeId, what: dfs_client::Refresh) -> dfs_net::BoxFuture<'static, ()> { loop {} } fn closes_arrived(self: &Self, _inode: dfs_common::InodeId) -> dfs_net::BoxFuture<'_, ()> { loop {} } fn mapped_by(self: &Self, _process: u32) -> std::vec::Vec<dfs_common::InodeId> { loop {} } } };

use dfs_client::Refresh as _;
const _: () = { fn read(it: &dfs_client::Refresh) { if let dfs_client::Refresh { drops_pages: f0, length_bytes: f1, .. } = it { let _: *const bool = f0; let _: *const std::option::Option<u64> = f1; } } };
implements!(dfs_client::Refresh: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::Showing as _;
const _: () = { fn read<'a>(it: &dfs_client::Showing<'a>) { if let dfs_client::Showing { .. } = it { } } };
const _: () = { fn call(a0: &mut dfs_client::Showing<'_>, a1: std::option::Option<(dfs_common::InodeId, &dfs_common::ValidName,)>, a2: &dfs_common::wire::namespace::Attributes) { let _: std::time::Duration = <dfs_client::Showing<'_>>::may_keep(a0, a1, a2); } };
const _: () = { fn call(a0: &mut dfs_client::Showing<'_>, a1: dfs_common::InodeId, a2: &dfs_common::ValidName) { let _: std::time::Duration = <dfs_client::Showing<'_>>::may_keep_missing(a0, a1, a2); } };

use dfs_client::Keys as _;
const _: () = { fn read(it: &dfs_client::Keys) { if let dfs_client::Keys { .. } = it { } } };
implements!(dfs_client::Keys: Send + Sync + std::fmt::Debug);

use dfs_client::LockWait as _;
const _: () = { fn read(it: &dfs_client::LockWait) { if let dfs_client::LockWait::Never { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::LockWait) { if let dfs_client::LockWait::Always { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::LockWait) { if let dfs_client::LockWait::UnlessDeadlocked { .. } = it { } } };
implements!(dfs_client::LockWait: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_client::members::moved_servers as _;
const _: () = { async fn call(a0: &dfs_common::config::ClusterConfig, a1: &dfs_crypto::Credentials) { let _: dfs_common::Result<dfs_common::wire::machines::ServerAddresses> = sendable(dfs_client::members::moved_servers(a0, a1)).await; } };

use dfs_client::members::renew as _;
const _: () = { async fn call(a0: &dfs_common::config::ClusterConfig, a1: &dfs_crypto::Credentials) { let _: dfs_common::Result<dfs_crypto::Credentials> = sendable(dfs_client::members::renew(a0, a1)).await; } };

use dfs_client::members::take_turn as _;
const _: () = { async fn call(a0: &dfs_common::config::ClusterConfig, a1: &dfs_crypto::Credentials) { let _: dfs_common::Result<()> = sendable(dfs_client::members::take_turn(a0, a1)).await; } };

use dfs_client::options::ClientOptions as _;
use dfs_client::ClientOptions as _;
const _: () = { fn read(it: &dfs_client::ClientOptions) { if let dfs_client::ClientOptions { config: f0, credentials: f1, keyring: f2, label: f3, token: f4, listen: f5, deadline: f6, in_flight_bytes: f7, file_in_flight_bytes: f8, dirty_bytes: f9, file_dirty_bytes: f10, read_ahead_bytes: f11, kept_bytes: f12, read_level: f13, write_level: f14, keeps_both: f15, syncs_names: f16, .. } = it { let _: *const dfs_common::config::ClusterConfig = f0; let _: *const dfs_crypto::Credentials = f1; let _: *const dfs_crypto::Keyring = f2; let _: *const std::string::String = f3; let _: *const std::option::Option<std::string::String> = f4; let _: *const std::option::Option<std::net::SocketAddr> = f5; let _: *const std::time::Duration = f6; let _: *const usize = f7; let _: *const usize = f8; let _: *const usize = f9; let _: *const usize = f10; let _: *const usize = f11; let _: *const usize = f12; let _: *const std::option::Option<dfs_common::Level> = f13; let _: *const std::option::Option<dfs_common::Level> = f14; let _: *const bool = f15; let _: *const bool = f16; } } };
const _: () = { fn call(a0: dfs_common::config::ClusterConfig, a1: dfs_crypto::Credentials, a2: impl std::convert::Into<dfs_crypto::Keyring>, a3: impl std::convert::Into<std::string::String>) { let _: dfs_client::ClientOptions = <dfs_client::ClientOptions>::new(a0, a1, a2, a3); } };
implements!(dfs_client::ClientOptions: Send + Sync + std::fmt::Debug);
const _: fn(dfs_client::ClientOptions) = |it| { dfs_client::ClientOptions { config: it.config, credentials: it.credentials, keyring: it.keyring, label: it.label, token: it.token, listen: it.listen, deadline: it.deadline, in_flight_bytes: it.in_flight_bytes, file_in_flight_bytes: it.file_in_flight_bytes, dirty_bytes: it.dirty_bytes, file_dirty_bytes: it.file_dirty_bytes, read_ahead_bytes: it.read_ahead_bytes, kept_bytes: it.kept_bytes, read_level: it.read_level, write_level: it.write_level, keeps_both: it.keeps_both, syncs_names: it.syncs_names }; };

use dfs_client::options::DEFAULT_DEADLINE as _;
const _: std::time::Duration = dfs_client::options::DEFAULT_DEADLINE;

use dfs_client::options::DEFAULT_DIRTY_BYTES as _;
const _: usize = dfs_client::options::DEFAULT_DIRTY_BYTES;

use dfs_client::options::DEFAULT_FILE_DIRTY_BYTES as _;
const _: usize = dfs_client::options::DEFAULT_FILE_DIRTY_BYTES;

use dfs_client::options::DEFAULT_FILE_IN_FLIGHT_BYTES as _;
const _: usize = dfs_client::options::DEFAULT_FILE_IN_FLIGHT_BYTES;

use dfs_client::options::DEFAULT_IN_FLIGHT_BYTES as _;
const _: usize = dfs_client::options::DEFAULT_IN_FLIGHT_BYTES;

use dfs_client::options::DEFAULT_KEPT_BYTES as _;
const _: usize = dfs_client::options::DEFAULT_KEPT_BYTES;

use dfs_client::options::DEFAULT_READ_AHEAD_BYTES as _;
const _: usize = dfs_client::options::DEFAULT_READ_AHEAD_BYTES;

use dfs_client::options::IfExists as _;
use dfs_client::IfExists as _;
const _: () = { fn read(it: &dfs_client::IfExists) { if let dfs_client::IfExists::Open { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::IfExists) { if let dfs_client::IfExists::Fail { .. } = it { } } };
implements!(dfs_client::IfExists: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::options::OpenMode as _;
use dfs_client::OpenMode as _;
const _: () = { fn read(it: &dfs_client::OpenMode) { if let dfs_client::OpenMode { read: f0, write: f1, append: f2, truncate: f3, direct: f4, execute: f5, .. } = it { let _: *const bool = f0; let _: *const bool = f1; let _: *const bool = f2; let _: *const bool = f3; let _: *const bool = f4; let _: *const bool = f5; } } };
implements!(dfs_client::OpenMode: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_client::OpenMode) = |it| { dfs_client::OpenMode { read: it.read, write: it.write, append: it.append, truncate: it.truncate, direct: it.direct, execute: it.execute }; };

use dfs_client::options::SyncScope as _;
use dfs_client::SyncScope as _;
const _: () = { fn read(it: &dfs_client::SyncScope) { if let dfs_client::SyncScope::All { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::SyncScope) { if let dfs_client::SyncScope::Data { .. } = it { } } };
implements!(dfs_client::SyncScope: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::verify::FileReport as _;
const _: () = { fn read(it: &dfs_client::verify::FileReport) { if let dfs_client::verify::FileReport { replicas: f0, missing: f1, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::StorageId, dfs_client::verify::ReplicaReport> = f0; let _: *const std::vec::Vec<std::string::String> = f1; } } };
const _: () = { fn call(a0: &dfs_client::verify::FileReport) { let _: bool = <dfs_client::verify::FileReport>::is_sound(a0); } };
implements!(dfs_client::verify::FileReport: Clone + Default + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::verify::KeySource as _;
const _: () = { fn read<'a>(it: &dfs_client::verify::KeySource<'a>) { if let dfs_client::verify::KeySource::Keys { 0: f0, .. } = it { let _: *const &'a dfs_client::Keys = f0; } } };
const _: () = { fn read<'a>(it: &dfs_client::verify::KeySource<'a>) { if let dfs_client::verify::KeySource::Root { 0: f0, .. } = it { let _: *const &'a dfs_crypto::RootKey = f0; } } };

use dfs_client::verify::ReplicaReport as _;
const _: () = { fn read(it: &dfs_client::verify::ReplicaReport) { if let dfs_client::verify::ReplicaReport { chunks: f0, blocks: f1, bad: f2, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; let _: *const std::vec::Vec<std::string::String> = f2; } } };
implements!(dfs_client::verify::ReplicaReport: Clone + Default + Eq + Send + Sync + std::fmt::Debug);

use dfs_common::access::AccessList as _;
use dfs_common::AccessList as _;
const _: () = { fn read(it: &dfs_common::AccessList) { if let dfs_common::AccessList { entries: f0, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::access::Subject, dfs_common::Permissions> = f0; } } };
const _: () = { fn call(a0: &dfs_common::AccessList) { let _: std::result::Result<(), dfs_common::Error> = <dfs_common::AccessList>::check(a0); } };
const _: () = { fn call(a0: &dfs_common::AccessList, a1: &dfs_common::User) { let _: (dfs_common::Permissions, dfs_common::access::Reason,) = <dfs_common::AccessList>::decide(a0, a1); } };
implements!(dfs_common::AccessList: Clone + Default + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::access::Permissions as _;
use dfs_common::Permissions as _;
const _: () = { fn read(it: &dfs_common::Permissions) { if let dfs_common::Permissions { .. } = it { } } };
const _: fn() = || { let _: dfs_common::Permissions = <dfs_common::Permissions>::NONE; };
const _: fn() = || { let _: dfs_common::Permissions = <dfs_common::Permissions>::READ; };
const _: fn() = || { let _: dfs_common::Permissions = <dfs_common::Permissions>::WRITE; };
const _: fn() = || { let _: dfs_common::Permissions = <dfs_common::Permissions>::DELETE; };
const _: fn() = || { let _: dfs_common::Permissions = <dfs_common::Permissions>::SHARE; };
const _: fn() = || { let _: dfs_common::Permissions = <dfs_common::Permissions>::ALL; };
const _: () = { fn call(a0: dfs_common::Permissions, a1: dfs_common::Permissions) { let _: dfs_common::Permissions = <dfs_common::Permissions>::union(a0, a1); } };
const _: () = { fn call(a0: dfs_common::Permissions, a1: dfs_common::Permissions) { let _: dfs_common::Permissions = <dfs_common::Permissions>::intersection(a0, a1); } };
const _: () = { fn call(a0: dfs_common::Permissions, a1: dfs_common::Permissions) { let _: bool = <dfs_common::Permissions>::contains(a0, a1); } };
implements!(dfs_common::Permissions: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::access::PrincipalName as _;
use dfs_common::PrincipalName as _;
const _: () = { fn read(it: &dfs_common::PrincipalName) { if let dfs_common::PrincipalName { .. } = it { } } };
const _: () = { fn call(a0: &dfs_common::PrincipalName) { let _: &str = <dfs_common::PrincipalName>::as_str(a0); } };
implements!(dfs_common::PrincipalName: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::access::Reason as _;
const _: () = { fn read(it: &dfs_common::access::Reason) { if let dfs_common::access::Reason::NoList { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::access::Reason) { if let dfs_common::access::Reason::Admin { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::access::Reason) { if let dfs_common::access::Reason::User { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::access::Reason) { if let dfs_common::access::Reason::Roles { 0: f0, .. } = it { let _: *const std::vec::Vec<dfs_common::PrincipalName> = f0; } } };
const _: () = { fn read(it: &dfs_common::access::Reason) { if let dfs_common::access::Reason::Everyone { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::access::Reason) { if let dfs_common::access::Reason::NoEntry { .. } = it { } } };
implements!(dfs_common::access::Reason: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::access::Rights as _;
use dfs_common::Rights as _;
const _: () = { fn read(it: &dfs_common::Rights) { if let dfs_common::Rights { read: f0, write: f1, execute: f2, uid: f3, gid: f4, .. } = it { let _: *const bool = f0; let _: *const bool = f1; let _: *const bool = f2; let _: *const u32 = f3; let _: *const u32 = f4; } } };
implements!(dfs_common::Rights: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::access::Subject as _;
const _: () = { fn read(it: &dfs_common::access::Subject) { if let dfs_common::access::Subject::User { 0: f0, .. } = it { let _: *const dfs_common::PrincipalName = f0; } } };
const _: () = { fn read(it: &dfs_common::access::Subject) { if let dfs_common::access::Subject::Role { 0: f0, .. } = it { let _: *const dfs_common::PrincipalName = f0; } } };
const _: () = { fn read(it: &dfs_common::access::Subject) { if let dfs_common::access::Subject::Everyone { .. } = it { } } };
implements!(dfs_common::access::Subject: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::access::User as _;
use dfs_common::User as _;
const _: () = { fn read(it: &dfs_common::User) { if let dfs_common::User { name: f0, roles: f1, uid: f2, gid: f3, groups: f4, disabled: f5, .. } = it { let _: *const dfs_common::PrincipalName = f0; let _: *const std::collections::BTreeSet<dfs_common::PrincipalName> = f1; let _: *const u32 = f2; let _: *const u32 = f3; let _: *const std::vec::Vec<u32> = f4; let _: *const bool = f5; } } };
const _: () = { fn call(a0: &dfs_common::User) { let _: std::result::Result<(), dfs_common::Error> = <dfs_common::User>::check(a0); } };
const _: () = { fn call(a0: &dfs_common::User) { let _: bool = <dfs_common::User>::is_admin(a0); } };
const _: () = { fn call(a0: &dfs_common::User, a1: u32) { let _: bool = <dfs_common::User>::is_in(a0, a1); } };
implements!(dfs_common::User: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::access::UserId as _;
use dfs_common::UserId as _;
const _: () = { fn read(it: &dfs_common::UserId) { if let dfs_common::UserId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::NodeName) { let _: std::option::Option<dfs_common::UserId> = <dfs_common::UserId>::of(a0); } };
implements!(dfs_common::UserId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::UserId) = |it| { dfs_common::UserId { 0: it.0 }; };

use dfs_common::cause::Cause as _;
use dfs_common::Cause as _;
const _: () = { fn read(it: &dfs_common::Cause) { if let dfs_common::Cause { .. } = it { } } };
const _: () = { fn call(a0: &str, a1: impl std::convert::Into<std::boxed::Box<dyn std::error::Error + std::marker::Send + std::marker::Sync>>) { let _: dfs_common::Cause = <dfs_common::Cause>::context(a0, a1); } };
const _: () = { fn call(a0: impl std::convert::Into<std::string::String>, a1: impl std::convert::Into<std::boxed::Box<dyn std::error::Error + std::marker::Send + std::marker::Sync>>) { let _: dfs_common::Cause = <dfs_common::Cause>::described(a0, a1); } };
implements!(dfs_common::Cause: Clone + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display);

use dfs_common::chain::ChainCondition as _;
use dfs_common::ChainCondition as _;
const _: () = { fn read(it: &dfs_common::ChainCondition) { if let dfs_common::ChainCondition::Full { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ChainCondition) { if let dfs_common::ChainCondition::Degraded { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ChainCondition) { if let dfs_common::ChainCondition::Failed { .. } = it { } } };
implements!(dfs_common::ChainCondition: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_common::chain::ChainInfo as _;
use dfs_common::ChainInfo as _;
const _: () = { fn read(it: &dfs_common::ChainInfo) { if let dfs_common::ChainInfo { id: f0, epoch: f1, settled: f2, rest: f3, headed: f4, revived: f5, members: f6, .. } = it { let _: *const dfs_common::ChainId = f0; let _: *const dfs_common::Epoch = f1; let _: *const bool = f2; let _: *const dfs_common::Rest = f3; let _: *const dfs_common::Epoch = f4; let _: *const dfs_common::Epoch = f5; let _: *const std::vec::Vec<dfs_common::ChainMember> = f6; } } };
const _: () = { fn call(a0: &dfs_common::ChainInfo) { let _: _ = <dfs_common::ChainInfo>::serving(a0); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo) { let _: dfs_common::ChainCondition = <dfs_common::ChainInfo>::condition(a0); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo) { let _: _ = <dfs_common::ChainInfo>::writers(a0); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo) { let _: _ = <dfs_common::ChainInfo>::complete(a0); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo) { let _: _ = <dfs_common::ChainInfo>::quorum_readers(a0); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo, a1: dfs_common::Level) { let _: dfs_common::Epoch = <dfs_common::ChainInfo>::answers_since(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo) { let _: std::option::Option<dfs_common::StorageId> = <dfs_common::ChainInfo>::head(a0); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo) { let _: std::option::Option<dfs_common::StorageId> = <dfs_common::ChainInfo>::tail(a0); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo, a1: dfs_common::StorageId) { let _: std::option::Option<dfs_common::MemberState> = <dfs_common::ChainInfo>::state_of(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo, a1: dfs_common::StorageId) { let _: std::option::Option<dfs_common::StorageId> = <dfs_common::ChainInfo>::successor(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::ChainInfo, a1: dfs_common::StorageId) { let _: std::option::Option<dfs_common::StorageId> = <dfs_common::ChainInfo>::predecessor(a0, a1); } };
implements!(dfs_common::ChainInfo: Clone + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::chain::ChainMember as _;
use dfs_common::ChainMember as _;
const _: () = { fn read(it: &dfs_common::ChainMember) { if let dfs_common::ChainMember { node: f0, state: f1, complete_until: f2, .. } = it { let _: *const dfs_common::StorageId = f0; let _: *const dfs_common::MemberState = f1; let _: *const dfs_common::Epoch = f2; } } };
const _: () = { fn call(a0: dfs_common::StorageId, a1: dfs_common::MemberState) { let _: dfs_common::ChainMember = <dfs_common::ChainMember>::new(a0, a1); } };
implements!(dfs_common::ChainMember: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::chain::ChainTable as _;
use dfs_common::ChainTable as _;
const _: () = { fn read(it: &dfs_common::ChainTable) { if let dfs_common::ChainTable { id: f0, chains: f1, .. } = it { let _: *const dfs_common::ChainTableId = f0; let _: *const std::vec::Vec<dfs_common::ChainId> = f1; } } };
implements!(dfs_common::ChainTable: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::chain::Duty as _;
use dfs_common::Duty as _;
const _: () = { fn read(it: &dfs_common::Duty) { if let dfs_common::Duty::Active { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Duty) { if let dfs_common::Duty::Draining { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Duty) { if let dfs_common::Duty::Maintenance { .. } = it { } } };
implements!(dfs_common::Duty: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::chain::MemberState as _;
use dfs_common::MemberState as _;
const _: () = { fn read(it: &dfs_common::MemberState) { if let dfs_common::MemberState::Serving { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::MemberState) { if let dfs_common::MemberState::Syncing { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::MemberState) { if let dfs_common::MemberState::Waiting { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::MemberState) { if let dfs_common::MemberState::LastServer { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::MemberState) { if let dfs_common::MemberState::Offline { .. } = it { } } };
implements!(dfs_common::MemberState: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::chain::MetaPlace as _;
use dfs_common::MetaPlace as _;
const _: () = { fn read(it: &dfs_common::MetaPlace) { if let dfs_common::MetaPlace { address: f0, issue: f1, .. } = it { let _: *const std::net::SocketAddr = f0; let _: *const dfs_common::CertificateIssue = f1; } } };
implements!(dfs_common::MetaPlace: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::MetaPlace) = |it| { dfs_common::MetaPlace { address: it.address, issue: it.issue }; };

use dfs_common::chain::NodeInfo as _;
use dfs_common::NodeInfo as _;
const _: () = { fn read(it: &dfs_common::NodeInfo) { if let dfs_common::NodeInfo { id: f0, address: f1, incarnation: f2, store: f3, alive: f4, duty: f5, weight: f6, is_retiring: f7, .. } = it { let _: *const dfs_common::StorageId = f0; let _: *const std::net::SocketAddr = f1; let _: *const dfs_common::Incarnation = f2; let _: *const dfs_common::StoreId = f3; let _: *const bool = f4; let _: *const dfs_common::Duty = f5; let _: *const u64 = f6; let _: *const bool = f7; } } };
implements!(dfs_common::NodeInfo: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::chain::Rest as _;
use dfs_common::Rest as _;
const _: () = { fn read(it: &dfs_common::Rest) { if let dfs_common::Rest { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::Rest) { let _: bool = <dfs_common::Rest>::is_resting(a0); } };
const _: () = { fn call(a0: dfs_common::Rest) { let _: dfs_common::Rest = <dfs_common::Rest>::next(a0); } };
implements!(dfs_common::Rest: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::chain::RoutingTable as _;
use dfs_common::RoutingTable as _;
const _: () = { fn read(it: &dfs_common::RoutingTable) { if let dfs_common::RoutingTable { version: f0, nodes: f1, chains: f2, tables: f3, default_table: f4, meta: f5, moved: f6, resyncs_paused: f7, write_floor: f8, locations: f9, timing: f10, .. } = it { let _: *const dfs_common::RoutingVersion = f0; let _: *const std::collections::BTreeMap<dfs_common::StorageId, dfs_common::NodeInfo> = f1; let _: *const std::collections::BTreeMap<dfs_common::ChainId, dfs_common::ChainInfo> = f2; let _: *const std::collections::BTreeMap<dfs_common::ChainTableId, dfs_common::ChainTable> = f3; let _: *const std::option::Option<dfs_common::ChainTableId> = f4; let _: *const std::collections::BTreeMap<dfs_common::MetaId, std::net::SocketAddr> = f5; let _: *const std::collections::BTreeMap<dfs_common::MetaId, dfs_common::MetaPlace> = f6; let _: *const bool = f7; let _: *const std::option::Option<dfs_common::Level> = f8; let _: *const std::collections::BTreeMap<dfs_common::NodeName, dfs_common::Location> = f9; let _: *const dfs_common::Timing = f10; } } };
const _: () = { fn call(a0: &dfs_common::RoutingTable, a1: dfs_common::ChainId) { let _: std::option::Option<&dfs_common::ChainInfo> = <dfs_common::RoutingTable>::chain(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::RoutingTable, a1: dfs_common::StorageId) { let _: std::option::Option<std::net::SocketAddr> = <dfs_common::RoutingTable>::address(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::RoutingTable, a1: dfs_common::ChainId) { let _: std::option::Option<&dfs_common::ChainTable> = <dfs_common::RoutingTable>::table_of(a0, a1); } };
implements!(dfs_common::RoutingTable: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::clone::BaseId as _;
const _: () = { fn read(it: &dfs_common::clone::BaseId) { if let dfs_common::clone::BaseId { data: f0, snapshot: f1, .. } = it { let _: *const dfs_common::DataId = f0; let _: *const dfs_common::SnapshotId = f1; } } };
implements!(dfs_common::clone::BaseId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::clone::Holes as _;
const _: () = { fn read(it: &dfs_common::clone::Holes) { if let dfs_common::clone::Holes::None { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::clone::Holes) { if let dfs_common::clone::Holes::Possible { .. } = it { } } };
implements!(dfs_common::clone::Holes: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::clone::Layer as _;
const _: () = { fn read(it: &dfs_common::clone::Layer) { if let dfs_common::clone::Layer { base: f0, layout: f1, length_bytes: f2, holes: f3, key: f4, ranges: f5, .. } = it { let _: *const dfs_common::clone::BaseId = f0; let _: *const dfs_common::Layout = f1; let _: *const u64 = f2; let _: *const dfs_common::clone::Holes = f3; let _: *const dfs_common::wire::namespace::WrappedKey = f4; let _: *const dfs_common::ranges::ByteRanges = f5; } } };
implements!(dfs_common::clone::Layer: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::clone::Layers as _;
const _: () = { fn read(it: &dfs_common::clone::Layers) { if let dfs_common::clone::Layers { 0: f0, .. } = it { let _: *const std::vec::Vec<dfs_common::clone::Layer> = f0; } } };
const _: () = { fn call(a0: &dfs_common::clone::Layers) { let _: bool = <dfs_common::clone::Layers>::is_empty(a0); } };
const _: () = { fn call(a0: &dfs_common::clone::Layers) { let _: std::option::Option<&dfs_common::clone::Layer> = <dfs_common::clone::Layers>::top(a0); } };
const _: () = { fn call(a0: &dfs_common::clone::Layers) { let _: _ = <dfs_common::clone::Layers>::bases(a0); } };
const _: () = { fn call(a0: &dfs_common::clone::Layers) { let _: _ = <dfs_common::clone::Layers>::visible(a0); } };
const _: () = { fn call(a0: &dfs_common::clone::Layers) { let _: u64 = <dfs_common::clone::Layers>::kept_bytes(a0); } };
const _: () = { fn call(a0: &mut dfs_common::clone::Layers, a1: dfs_common::CutKind) { let _: () = <dfs_common::clone::Layers>::cut(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::clone::Layers) { let _: bool = <dfs_common::clone::Layers>::has_too_many_ranges(a0); } };
const _: () = { fn call(a0: &dfs_common::clone::Layers, a1: &dfs_common::clone::Layers) { let _: dfs_common::ranges::ByteRanges = <dfs_common::clone::Layers>::differences(a0, a1); } };
implements!(dfs_common::clone::Layers: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::config::CipherLibrary as _;
const _: () = { fn read(it: &dfs_common::config::CipherLibrary) { if let dfs_common::config::CipherLibrary::AwsLc { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::config::CipherLibrary) { if let dfs_common::config::CipherLibrary::AesGcm { .. } = it { } } };
const _: fn() = || { let _: [dfs_common::config::CipherLibrary; 2] = <dfs_common::config::CipherLibrary>::ALL; };
implements!(dfs_common::config::CipherLibrary: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::config::ClusterConfig as _;
const _: () = { fn read(it: &dfs_common::config::ClusterConfig) { if let dfs_common::config::ClusterConfig { cluster: f0, credentials: f1, cipher_library: f2, node: f3, meta: f4, keys: f5, names: f6, follow_moves: f7, byzantine: f8, confirm_reads: f9, sign_writes: f10, .. } = it { let _: *const std::string::String = f0; let _: *const std::path::PathBuf = f1; let _: *const dfs_common::config::CipherLibrary = f2; let _: *const std::option::Option<dfs_common::config::NodeSection> = f3; let _: *const std::vec::Vec<dfs_common::config::MetaServer> = f4; let _: *const std::vec::Vec<dfs_common::config::MetaServer> = f5; let _: *const std::collections::BTreeMap<dfs_common::NodeName, std::string::String> = f6; let _: *const bool = f7; let _: *const bool = f8; let _: *const bool = f9; let _: *const bool = f10; } } };
const _: () = { fn call(a0: dfs_common::ClusterId, a1: impl std::iter::IntoIterator<Item = (dfs_common::NodeName, dfs_common::config::HostPort,)>) { let _: dfs_common::config::ClusterConfig = <dfs_common::config::ClusterConfig>::new(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::config::ClusterConfig) { let _: _ = <dfs_common::config::ClusterConfig>::servers(a0); } };
const _: () = { fn call(a0: &mut dfs_common::config::ClusterConfig, a1: dfs_common::NodeName, a2: dfs_common::config::HostPort) { let _: () = <dfs_common::config::ClusterConfig>::set_address(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_common::config::ClusterConfig) { let _: dfs_common::Result<dfs_common::ClusterId> = <dfs_common::config::ClusterConfig>::cluster_id(a0); } };
const _: () = { fn call(a0: &dfs_common::config::ClusterConfig) { let _: dfs_common::config::Pacing = <dfs_common::config::ClusterConfig>::pacing(a0); } };
const _: () = { fn call(a0: &dfs_common::config::ClusterConfig) { let _: _ = <dfs_common::config::ClusterConfig>::meta_addresses(a0); } };
const _: () = { fn call(a0: &dfs_common::config::ClusterConfig) { let _: _ = <dfs_common::config::ClusterConfig>::key_addresses(a0); } };
const _: () = { fn call(a0: &dfs_common::config::ClusterConfig) { let _: bool = <dfs_common::config::ClusterConfig>::signs_writes(a0); } };
implements!(dfs_common::config::ClusterConfig: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::config::MetaServer as _;
const _: () = { fn read(it: &dfs_common::config::MetaServer) { if let dfs_common::config::MetaServer { id: f0, address: f1, .. } = it { let _: *const u64 = f0; let _: *const std::net::SocketAddr = f1; } } };
implements!(dfs_common::config::MetaServer: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::config::NodeSection as _;
const _: () = { fn read(it: &dfs_common::config::NodeSection) { if let dfs_common::config::NodeSection { name: f0, listen: f1, advertise: f2, host: f3, machine: f4, rack: f5, site: f6, data: f7, data_must_exist: f8, stand_in: f9, metrics: f10, capacity_bytes: f11, scrub_mib_per_s: f12, snapshot_every: f13, pacing: f14, wrapper: f15, .. } = it { let _: *const std::string::String = f0; let _: *const std::net::SocketAddr = f1; let _: *const std::option::Option<std::net::SocketAddr> = f2; let _: *const std::option::Option<std::string::String> = f3; let _: *const std::option::Option<std::string::String> = f4; let _: *const std::option::Option<std::string::String> = f5; let _: *const std::option::Option<std::string::String> = f6; let _: *const std::path::PathBuf = f7; let _: *const bool = f8; let _: *const bool = f9; let _: *const std::option::Option<std::net::SocketAddr> = f10; let _: *const std::option::Option<u64> = f11; let _: *const std::option::Option<u64> = f12; let _: *const std::option::Option<u64> = f13; let _: *const std::option::Option<dfs_common::config::Pacing> = f14; let _: *const std::option::Option<dfs_common::config::WrapperConfig> = f15; } } };
const _: () = { fn call(a0: dfs_common::NodeName, a1: &dfs_common::config::HostPort, a2: std::path::PathBuf) { let _: dfs_common::config::NodeSection = <dfs_common::config::NodeSection>::new(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_common::config::NodeSection) { let _: dfs_common::Result<dfs_common::NodeName> = <dfs_common::config::NodeSection>::node_name(a0); } };
const _: () = { fn call(a0: &dfs_common::config::NodeSection) { let _: std::net::SocketAddr = <dfs_common::config::NodeSection>::advertised(a0); } };
implements!(dfs_common::config::NodeSection: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::config::Pacing as _;
const _: () = { fn read(it: &dfs_common::config::Pacing) { if let dfs_common::config::Pacing::On { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::config::Pacing) { if let dfs_common::config::Pacing::Off { .. } = it { } } };
implements!(dfs_common::config::Pacing: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::config::WrapperConfig as _;
const _: () = { fn read(it: &dfs_common::config::WrapperConfig) { if let dfs_common::config::WrapperConfig::Pkcs11 { module: f0, token: f1, pin_file: f2, .. } = it { let _: *const std::path::PathBuf = f0; let _: *const std::string::String = f1; let _: *const std::path::PathBuf = f2; } } };
const _: () = { fn read(it: &dfs_common::config::WrapperConfig) { if let dfs_common::config::WrapperConfig::OpenBao { url: f0, token_file: f1, ca_file: f2, .. } = it { let _: *const std::string::String = f0; let _: *const std::path::PathBuf = f1; let _: *const std::option::Option<std::path::PathBuf> = f2; } } };
implements!(dfs_common::config::WrapperConfig: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::config::HostPort as _;
const _: () = { fn read(it: &dfs_common::config::HostPort) { if let dfs_common::config::HostPort { address: f0, host: f1, .. } = it { let _: *const std::net::SocketAddr = f0; let _: *const std::option::Option<std::string::String> = f1; } } };
const _: () = { fn call(a0: std::net::SocketAddr, a1: std::option::Option<std::string::String>) { let _: dfs_common::config::HostPort = <dfs_common::config::HostPort>::new(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::config::HostPort, a1: u16) { let _: dfs_common::config::HostPort = <dfs_common::config::HostPort>::with_port(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::config::HostPort) { let _: std::net::SocketAddr = <dfs_common::config::HostPort>::to_bind(a0); } };
implements!(dfs_common::config::HostPort: Clone + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::conflict::Conflict as _;
use dfs_common::Conflict as _;
const _: () = { fn read(it: &dfs_common::Conflict) { if let dfs_common::Conflict { id: f0, inode: f1, found_at: f2, policy: f3, divergence: f4, state: f5, .. } = it { let _: *const dfs_common::ConflictId = f0; let _: *const dfs_common::InodeId = f1; let _: *const dfs_common::Timestamp = f2; let _: *const dfs_common::ConflictPolicy = f3; let _: *const dfs_common::Divergence = f4; let _: *const dfs_common::ConflictState = f5; } } };
implements!(dfs_common::Conflict: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::Conflict) = |it| { dfs_common::Conflict { id: it.id, inode: it.inode, found_at: it.found_at, policy: it.policy, divergence: it.divergence, state: it.state }; };

use dfs_common::conflict::ConflictEntry as _;
const _: () = { fn read(it: &dfs_common::conflict::ConflictEntry) { if let dfs_common::conflict::ConflictEntry { conflict: f0, path: f1, .. } = it { let _: *const dfs_common::Conflict = f0; let _: *const std::option::Option<std::vec::Vec<u8>> = f1; } } };
implements!(dfs_common::conflict::ConflictEntry: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::conflict::ConflictEntry) = |it| { dfs_common::conflict::ConflictEntry { conflict: it.conflict, path: it.path }; };

use dfs_common::conflict::ConflictId as _;
use dfs_common::ConflictId as _;
const _: () = { fn read(it: &dfs_common::ConflictId) { if let dfs_common::ConflictId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::ConflictId) { let _: dfs_common::DataId = <dfs_common::ConflictId>::keeper(a0); } };
implements!(dfs_common::ConflictId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::ConflictId) = |it| { dfs_common::ConflictId { 0: it.0 }; };

use dfs_common::conflict::ConflictState as _;
use dfs_common::ConflictState as _;
const _: () = { fn read(it: &dfs_common::ConflictState) { if let dfs_common::ConflictState::Found { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ConflictState) { if let dfs_common::ConflictState::Open { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ConflictState) { if let dfs_common::ConflictState::Resolved { at: f0, how: f1, by: f2, .. } = it { let _: *const dfs_common::Timestamp = f0; let _: *const dfs_common::Resolution = f1; let _: *const std::string::String = f2; } } };
const _: () = { fn call(a0: &dfs_common::ConflictState) { let _: bool = <dfs_common::ConflictState>::is_resolved(a0); } };
const _: () = { fn call(a0: &dfs_common::ConflictState) { let _: bool = <dfs_common::ConflictState>::is_settled(a0); } };
implements!(dfs_common::ConflictState: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::conflict::Divergence as _;
use dfs_common::Divergence as _;
const _: () = { fn read(it: &dfs_common::Divergence) { if let dfs_common::Divergence { node: f0, chain: f1, chunk: f2, theirs: f3, chains: f4, theirs_at: f5, chains_at: f6, blocks: f7, .. } = it { let _: *const dfs_common::StorageId = f0; let _: *const dfs_common::ChainId = f1; let _: *const dfs_common::ChunkId = f2; let _: *const dfs_common::ChunkVector = f3; let _: *const dfs_common::ChunkVector = f4; let _: *const dfs_common::HybridClock = f5; let _: *const dfs_common::HybridClock = f6; let _: *const std::vec::Vec<(dfs_common::BlockIndex, u32,)> = f7; } } };
implements!(dfs_common::Divergence: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::conflict::Resolution as _;
use dfs_common::conflict::Settlement as _;
use dfs_common::Resolution as _;
use dfs_common::Settlement as _;
const _: () = { fn read(it: &dfs_common::Resolution) { if let dfs_common::Resolution::Current { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Resolution) { if let dfs_common::Resolution::Other { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Resolution) { if let dfs_common::Resolution::Both { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Resolution) { if let dfs_common::Resolution::Application { .. } = it { } } };
implements!(dfs_common::Resolution: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::cut::CutEpoch as _;
use dfs_common::CutEpoch as _;
const _: () = { fn read(it: &dfs_common::CutEpoch) { if let dfs_common::CutEpoch { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: fn() = || { let _: dfs_common::CutEpoch = <dfs_common::CutEpoch>::NONE; };
const _: fn() = || { let _: dfs_common::CutEpoch = <dfs_common::CutEpoch>::GONE; };
const _: () = { fn call(a0: dfs_common::CutEpoch) { let _: bool = <dfs_common::CutEpoch>::is_cutting(a0); } };
const _: () = { fn call(a0: dfs_common::CutEpoch) { let _: dfs_common::CutEpoch = <dfs_common::CutEpoch>::begin(a0); } };
const _: () = { fn call(a0: dfs_common::CutEpoch) { let _: dfs_common::CutEpoch = <dfs_common::CutEpoch>::end(a0); } };
implements!(dfs_common::CutEpoch: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::cut::CutKind as _;
use dfs_common::CutKind as _;
const _: () = { fn read(it: &dfs_common::CutKind) { if let dfs_common::CutKind::Truncation { length_bytes: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn read(it: &dfs_common::CutKind) { if let dfs_common::CutKind::Garbage { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::CutKind) { if let dfs_common::CutKind::Hole { start: f0, end: f1, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; } } };
implements!(dfs_common::CutKind: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::cut::CutsSince as _;
use dfs_common::CutsSince as _;
const _: () = { fn read(it: &dfs_common::CutsSince) { if let dfs_common::CutsSince { left_bytes: f0, truncated_to: f1, last_left_bytes: f2, .. } = it { let _: *const u64 = f0; let _: *const std::option::Option<u64> = f1; let _: *const u64 = f2; } } };
implements!(dfs_common::CutsSince: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_common::cut::LastCuts as _;
use dfs_common::LastCuts as _;
const _: () = { fn read(it: &dfs_common::LastCuts) { if let dfs_common::LastCuts { .. } = it { } } };
const _: () = { fn call(a0: &mut dfs_common::LastCuts, a1: dfs_common::CutEpoch, a2: dfs_common::CutKind, a3: u64) { let _: () = <dfs_common::LastCuts>::note(a0, a1, a2, a3); } };
const _: () = { fn call(a0: &dfs_common::LastCuts, a1: dfs_common::CutEpoch) { let _: std::option::Option<dfs_common::CutsSince> = <dfs_common::LastCuts>::since(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::LastCuts, a1: dfs_common::CutEpoch) { let _: _ = <dfs_common::LastCuts>::holes_since(a0, a1); } };
implements!(dfs_common::LastCuts: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::error::Error as _;
use dfs_common::Error as _;
const _: () = { fn read(it: &dfs_common::Error) { if let dfs_common::Error { code: f0, detail: f1, .. } = it { let _: *const dfs_common::ErrorCode = f0; let _: *const std::string::String = f1; } } };
const _: () = { fn call(a0: dfs_common::ErrorCode, a1: impl std::convert::Into<std::string::String>) { let _: dfs_common::Error = <dfs_common::Error>::new(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Error) { let _: i32 = <dfs_common::Error>::errno(a0); } };
const _: () = { fn call(a0: &dfs_common::Error) { let _: dfs_common::RetryClass = <dfs_common::Error>::retry_class(a0); } };
const _: () = { fn call(a0: dfs_common::Error, a1: impl std::fmt::Display) { let _: dfs_common::Error = <dfs_common::Error>::context(a0, a1); } };
implements!(dfs_common::Error: Clone + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::error::Error + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::error::ErrorCode as _;
use dfs_common::ErrorCode as _;
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NotFound { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Exists { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NotDirectory { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::IsDirectory { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NotEmpty { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NameTooLong { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::InvalidArgument { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::AccessDenied { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NotPermitted { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NoSpace { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::TooManyLinks { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::FileTooBig { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NoAttribute { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::RangeTooSmall { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::StaleInode { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Busy { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NotSupported { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::ArgumentTooBig { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Interrupted { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::BadHandle { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Overflow { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::LockConflict { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Deadlock { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NoLocks { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::LocksUnknown { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::TooDeep { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::TextBusy { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::ReadOnly { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NotLeader { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::StaleEpoch { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NotInChain { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::LeaseLost { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::TooFewReplicas { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Unreachable { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Timeout { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Overloaded { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::OutOfOrder { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::UnsyncedLost { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Behind { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NeedsResync { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Cancelled { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::ConditionFailed { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::SessionExpired { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Corrupt { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Poisoned { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Unauthorized { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Incompatible { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::BadMessage { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::HoldLost { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::StaleCut { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NoCapability { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::QuotaExceeded { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::OtherVolume { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::KeyMisbound { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::NoKey { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ErrorCode) { if let dfs_common::ErrorCode::Internal { .. } = it { } } };
const _: fn() = || { let _: &'static [dfs_common::ErrorCode] = <dfs_common::ErrorCode>::EVERY; };
const _: () = { fn call(a0: dfs_common::ErrorCode) { let _: i32 = <dfs_common::ErrorCode>::errno(a0); } };
const _: () = { fn call(a0: dfs_common::ErrorCode) { let _: dfs_common::RetryClass = <dfs_common::ErrorCode>::retry_class(a0); } };
implements!(dfs_common::ErrorCode: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::error::Result as _;
use dfs_common::Result as _;

use dfs_common::error::RetryClass as _;
use dfs_common::RetryClass as _;
const _: () = { fn read(it: &dfs_common::RetryClass) { if let dfs_common::RetryClass::Retry { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::RetryClass) { if let dfs_common::RetryClass::Refresh { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::RetryClass) { if let dfs_common::RetryClass::Fatal { .. } = it { } } };
implements!(dfs_common::RetryClass: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_common::health::HealthChange as _;
use dfs_common::HealthChange as _;
const _: () = { fn read(it: &dfs_common::HealthChange) { if let dfs_common::HealthChange::Raised { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthChange) { if let dfs_common::HealthChange::Cleared { .. } = it { } } };
implements!(dfs_common::HealthChange: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::health::HealthCode as _;
use dfs_common::HealthCode as _;
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NoLeader { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NoChains { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::ChainFailed { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::DataLost { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::DiskReplaced { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::ChainDegraded { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NodeDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NodeMaintenance { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NodeUnheard { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::MetaDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::DiskSlow { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::DiskCondemned { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::DataDamaged { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::StorageFull { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::MetaNearlyFull { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::ResourcesShort { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::ClockSkew { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::PortTaken { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::ResyncsPaused { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::Panicked { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::OldAddress { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::RemovedFilesOpen { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::KeysUnavailable { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::KeyServerDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::KeyWrapperFailed { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::KeyServiceSoft { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NoCustodians { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::CertExpires { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::KeysLost { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::KeyBackupStale { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NoKeyBackup { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NodeLockedOut { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NotReported { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::AuditShort { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::ChainsNotSpread { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::FewMachines { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::MachineDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::MachineNameShared { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::LinkSlow { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::FeedBehind { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::SnapshotLate { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::BackupOld { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::StandbyBehind { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::GatewayDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::MetaBanned { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::HealthCode) { if let dfs_common::HealthCode::NodeOutvoted { .. } = it { } } };
const _: fn() = || { let _: &[dfs_common::HealthCode] = <dfs_common::HealthCode>::ALL; };
const _: () = { fn call(a0: dfs_common::HealthCode) { let _: &'static str = <dfs_common::HealthCode>::name(a0); } };
implements!(dfs_common::HealthCode: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::health::HealthEvent as _;
use dfs_common::HealthEvent as _;
const _: () = { fn read(it: &dfs_common::HealthEvent) { if let dfs_common::HealthEvent { number: f0, at: f1, change: f2, problem: f3, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::Timestamp = f1; let _: *const dfs_common::HealthChange = f2; let _: *const dfs_common::Problem = f3; } } };
implements!(dfs_common::HealthEvent: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::health::Problem as _;
use dfs_common::Problem as _;
const _: () = { fn read(it: &dfs_common::Problem) { if let dfs_common::Problem { code: f0, subject: f1, detail: f2, .. } = it { let _: *const dfs_common::HealthCode = f0; let _: *const std::string::String = f1; let _: *const std::string::String = f2; } } };
implements!(dfs_common::Problem: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::ActorId as _;
use dfs_common::ActorId as _;
const _: () = { fn read(it: &dfs_common::ActorId) { if let dfs_common::ActorId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::ActorId) { let _: u64 = <dfs_common::ActorId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::ActorId) { let _: dfs_common::ActorId = <dfs_common::ActorId>::next(a0); } };
implements!(dfs_common::ActorId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::BlockIndex as _;
use dfs_common::BlockIndex as _;
const _: () = { fn read(it: &dfs_common::BlockIndex) { if let dfs_common::BlockIndex { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::BlockIndex) { let _: u32 = <dfs_common::BlockIndex>::get(a0); } };
const _: () = { fn call(a0: dfs_common::BlockIndex) { let _: dfs_common::BlockIndex = <dfs_common::BlockIndex>::next(a0); } };
implements!(dfs_common::BlockIndex: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::CertificateIssue as _;
use dfs_common::CertificateIssue as _;
const _: () = { fn read(it: &dfs_common::CertificateIssue) { if let dfs_common::CertificateIssue { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::CertificateIssue) { let _: u32 = <dfs_common::CertificateIssue>::get(a0); } };
const _: () = { fn call(a0: dfs_common::CertificateIssue) { let _: dfs_common::CertificateIssue = <dfs_common::CertificateIssue>::next(a0); } };
implements!(dfs_common::CertificateIssue: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::ChainId as _;
use dfs_common::ChainId as _;
const _: () = { fn read(it: &dfs_common::ChainId) { if let dfs_common::ChainId { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::ChainId) { let _: u32 = <dfs_common::ChainId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::ChainId) { let _: dfs_common::ChainId = <dfs_common::ChainId>::next(a0); } };
implements!(dfs_common::ChainId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::ChainId) = |it| { dfs_common::ChainId { 0: it.0 }; };

use dfs_common::id::ChainTableId as _;
use dfs_common::ChainTableId as _;
const _: () = { fn read(it: &dfs_common::ChainTableId) { if let dfs_common::ChainTableId { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::ChainTableId) { let _: u32 = <dfs_common::ChainTableId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::ChainTableId) { let _: dfs_common::ChainTableId = <dfs_common::ChainTableId>::next(a0); } };
implements!(dfs_common::ChainTableId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::ChunkId as _;
use dfs_common::ChunkId as _;
const _: () = { fn read(it: &dfs_common::ChunkId) { if let dfs_common::ChunkId { data: f0, index: f1, .. } = it { let _: *const dfs_common::DataId = f0; let _: *const dfs_common::ChunkIndex = f1; } } };
const _: () = { fn call(a0: dfs_common::DataId, a1: dfs_common::ChunkIndex) { let _: dfs_common::ChunkId = <dfs_common::ChunkId>::new(a0, a1); } };
implements!(dfs_common::ChunkId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::ChunkId) = |it| { dfs_common::ChunkId { data: it.data, index: it.index }; };

use dfs_common::id::ChunkIndex as _;
use dfs_common::ChunkIndex as _;
const _: () = { fn read(it: &dfs_common::ChunkIndex) { if let dfs_common::ChunkIndex { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::ChunkIndex) { let _: u32 = <dfs_common::ChunkIndex>::get(a0); } };
const _: () = { fn call(a0: dfs_common::ChunkIndex) { let _: dfs_common::ChunkIndex = <dfs_common::ChunkIndex>::next(a0); } };
implements!(dfs_common::ChunkIndex: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::ClusterId as _;
use dfs_common::ClusterId as _;
const _: () = { fn read(it: &dfs_common::ClusterId) { if let dfs_common::ClusterId { 0: f0, .. } = it { let _: *const [u8; 16] = f0; } } };
implements!(dfs_common::ClusterId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::DataId as _;
use dfs_common::DataId as _;
const _: () = { fn read(it: &dfs_common::DataId) { if let dfs_common::DataId { origin: f0, number: f1, .. } = it { let _: *const dfs_common::SessionId = f0; let _: *const u64 = f1; } } };
const _: () = { fn call(a0: u64) { let _: dfs_common::DataId = <dfs_common::DataId>::numbered(a0); } };
const _: () = { fn call(a0: dfs_common::DataId) { let _: u32 = <dfs_common::DataId>::spread(a0); } };
const _: () = { fn call(a0: dfs_common::DataId) { let _: [u8; 16] = <dfs_common::DataId>::to_bytes(a0); } };
implements!(dfs_common::DataId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::DataId) = |it| { dfs_common::DataId { origin: it.origin, number: it.number }; };

use dfs_common::id::Epoch as _;
use dfs_common::Epoch as _;
const _: () = { fn read(it: &dfs_common::Epoch) { if let dfs_common::Epoch { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::Epoch) { let _: u64 = <dfs_common::Epoch>::get(a0); } };
const _: () = { fn call(a0: dfs_common::Epoch) { let _: dfs_common::Epoch = <dfs_common::Epoch>::next(a0); } };
implements!(dfs_common::Epoch: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::FileHandleId as _;
use dfs_common::FileHandleId as _;
const _: () = { fn read(it: &dfs_common::FileHandleId) { if let dfs_common::FileHandleId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::FileHandleId) { let _: u64 = <dfs_common::FileHandleId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::FileHandleId) { let _: dfs_common::FileHandleId = <dfs_common::FileHandleId>::next(a0); } };
implements!(dfs_common::FileHandleId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::FileHandleId) = |it| { dfs_common::FileHandleId { 0: it.0 }; };

use dfs_common::id::Incarnation as _;
use dfs_common::Incarnation as _;
const _: () = { fn read(it: &dfs_common::Incarnation) { if let dfs_common::Incarnation { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::Incarnation) { let _: u64 = <dfs_common::Incarnation>::get(a0); } };
const _: () = { fn call(a0: dfs_common::Incarnation) { let _: dfs_common::Incarnation = <dfs_common::Incarnation>::next(a0); } };
implements!(dfs_common::Incarnation: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::InodeId as _;
use dfs_common::InodeId as _;
const _: () = { fn read(it: &dfs_common::InodeId) { if let dfs_common::InodeId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::InodeId) { let _: u64 = <dfs_common::InodeId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::InodeId) { let _: dfs_common::InodeId = <dfs_common::InodeId>::next(a0); } };
const _: fn() = || { let _: dfs_common::InodeId = <dfs_common::InodeId>::ROOT; };
const _: fn() = || { let _: dfs_common::InodeId = <dfs_common::InodeId>::SNAPSHOT_LIMIT; };
const _: () = { fn call(a0: dfs_common::InodeId, a1: dfs_common::SnapshotSlot) { let _: dfs_common::InodeId = <dfs_common::InodeId>::in_snapshot(a0, a1); } };
const _: () = { fn call(a0: dfs_common::InodeId) { let _: std::option::Option<dfs_common::SnapshotSlot> = <dfs_common::InodeId>::snapshot(a0); } };
const _: () = { fn call(a0: dfs_common::InodeId) { let _: dfs_common::InodeId = <dfs_common::InodeId>::original(a0); } };
implements!(dfs_common::InodeId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::InodeId) = |it| { dfs_common::InodeId { 0: it.0 }; };

use dfs_common::id::KekVersion as _;
use dfs_common::KekVersion as _;
const _: () = { fn read(it: &dfs_common::KekVersion) { if let dfs_common::KekVersion { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::KekVersion) { let _: u32 = <dfs_common::KekVersion>::get(a0); } };
const _: () = { fn call(a0: dfs_common::KekVersion) { let _: dfs_common::KekVersion = <dfs_common::KekVersion>::next(a0); } };
const _: fn() = || { let _: dfs_common::KekVersion = <dfs_common::KekVersion>::FILES_KEY; };
implements!(dfs_common::KekVersion: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::MetaId as _;
use dfs_common::MetaId as _;
const _: () = { fn read(it: &dfs_common::MetaId) { if let dfs_common::MetaId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::MetaId) { let _: u64 = <dfs_common::MetaId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::MetaId) { let _: dfs_common::MetaId = <dfs_common::MetaId>::next(a0); } };
implements!(dfs_common::MetaId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::MetaId) = |it| { dfs_common::MetaId { 0: it.0 }; };

use dfs_common::id::NodeName as _;
use dfs_common::NodeName as _;
const _: () = { fn read(it: &dfs_common::NodeName) { if let dfs_common::NodeName { role: f0, number: f1, .. } = it { let _: *const dfs_common::Role = f0; let _: *const u64 = f1; } } };
const _: () = { fn call(a0: dfs_common::Role, a1: u64) { let _: dfs_common::NodeName = <dfs_common::NodeName>::new(a0, a1); } };
implements!(dfs_common::NodeName: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::NodeName) = |it| { dfs_common::NodeName { role: it.role, number: it.number }; };

use dfs_common::id::Role as _;
use dfs_common::Role as _;
const _: () = { fn read(it: &dfs_common::Role) { if let dfs_common::Role::Meta { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Role) { if let dfs_common::Role::Storage { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Role) { if let dfs_common::Role::Client { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Role) { if let dfs_common::Role::Admin { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Role) { if let dfs_common::Role::Keys { .. } = it { } } };
const _: () = { fn call(a0: dfs_common::Role) { let _: &'static str = <dfs_common::Role>::as_str(a0); } };
implements!(dfs_common::Role: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id::RoutingVersion as _;
use dfs_common::RoutingVersion as _;
const _: () = { fn read(it: &dfs_common::RoutingVersion) { if let dfs_common::RoutingVersion { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::RoutingVersion) { let _: u64 = <dfs_common::RoutingVersion>::get(a0); } };
const _: () = { fn call(a0: dfs_common::RoutingVersion) { let _: dfs_common::RoutingVersion = <dfs_common::RoutingVersion>::next(a0); } };
implements!(dfs_common::RoutingVersion: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::RoutingVersion) = |it| { dfs_common::RoutingVersion { 0: it.0 }; };

use dfs_common::id::SessionId as _;
use dfs_common::SessionId as _;
const _: () = { fn read(it: &dfs_common::SessionId) { if let dfs_common::SessionId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn call(a0: dfs_common::SessionId) { let _: u64 = <dfs_common::SessionId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::SessionId) { let _: dfs_common::SessionId = <dfs_common::SessionId>::next(a0); } };
const _: fn() = || { let _: dfs_common::SessionId = <dfs_common::SessionId>::SYSTEM; };
implements!(dfs_common::SessionId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::SessionId) = |it| { dfs_common::SessionId { 0: it.0 }; };

use dfs_common::id::SnapshotId as _;
use dfs_common::SnapshotId as _;
const _: () = { fn read(it: &dfs_common::SnapshotId) { if let dfs_common::SnapshotId { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::SnapshotId) { let _: u32 = <dfs_common::SnapshotId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::SnapshotId) { let _: dfs_common::SnapshotId = <dfs_common::SnapshotId>::next(a0); } };
const _: () = { fn call(a0: dfs_common::SnapshotId) { let _: dfs_common::SnapshotSlot = <dfs_common::SnapshotId>::slot(a0); } };
implements!(dfs_common::SnapshotId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::SnapshotId) = |it| { dfs_common::SnapshotId { 0: it.0 }; };

use dfs_common::id::StorageId as _;
use dfs_common::StorageId as _;
const _: () = { fn read(it: &dfs_common::StorageId) { if let dfs_common::StorageId { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::StorageId) { let _: u32 = <dfs_common::StorageId>::get(a0); } };
const _: () = { fn call(a0: dfs_common::StorageId) { let _: dfs_common::StorageId = <dfs_common::StorageId>::next(a0); } };
implements!(dfs_common::StorageId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::StorageId) = |it| { dfs_common::StorageId { 0: it.0 }; };

use dfs_common::id::StoreId as _;
use dfs_common::StoreId as _;
const _: () = { fn read(it: &dfs_common::StoreId) { if let dfs_common::StoreId { 0: f0, .. } = it { let _: *const [u8; 16] = f0; } } };
implements!(dfs_common::StoreId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id_map::HostMap as _;
use dfs_common::HostMap as _;
const _: () = { fn read(it: &dfs_common::HostMap) { if let dfs_common::HostMap { uids: f0, gids: f1, .. } = it { let _: *const dfs_common::IdMap = f0; let _: *const dfs_common::IdMap = f1; } } };
const _: () = { fn call(a0: &dfs_common::HostMap, a1: (u32, u32,)) { let _: std::result::Result<(), dfs_common::Error> = <dfs_common::HostMap>::check(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::HostMap) { let _: bool = <dfs_common::HostMap>::has_root(a0); } };
implements!(dfs_common::HostMap: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id_map::IdMap as _;
use dfs_common::IdMap as _;
const _: () = { fn read(it: &dfs_common::IdMap) { if let dfs_common::IdMap { 0: f0, .. } = it { let _: *const std::vec::Vec<dfs_common::IdRange> = f0; } } };
const _: () = { fn call(a0: &dfs_common::IdMap, a1: u32) { let _: std::option::Option<u32> = <dfs_common::IdMap>::to_cluster(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::IdMap, a1: u32) { let _: std::option::Option<u32> = <dfs_common::IdMap>::to_local(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::IdMap, a1: u32) { let _: bool = <dfs_common::IdMap>::covers(a0, a1); } };
implements!(dfs_common::IdMap: Clone + Default + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id_map::IdRange as _;
use dfs_common::IdRange as _;
const _: () = { fn read(it: &dfs_common::IdRange) { if let dfs_common::IdRange { .. } = it { } } };
implements!(dfs_common::IdRange: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::id_map::MappedHost as _;
use dfs_common::MappedHost as _;
const _: () = { fn read(it: &dfs_common::MappedHost) { if let dfs_common::MappedHost { uid: f0, gid: f1, map: f2, .. } = it { let _: *const u32 = f0; let _: *const u32 = f1; let _: *const dfs_common::HostMap = f2; } } };
implements!(dfs_common::MappedHost: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::layout::ChunkSpan as _;
const _: () = { fn read(it: &dfs_common::layout::ChunkSpan) { if let dfs_common::layout::ChunkSpan { index: f0, offset_bytes: f1, length_bytes: f2, .. } = it { let _: *const dfs_common::ChunkIndex = f0; let _: *const u32 = f1; let _: *const u32 = f2; } } };
implements!(dfs_common::layout::ChunkSpan: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_common::layout::Layout as _;
use dfs_common::Layout as _;
const _: () = { fn read(it: &dfs_common::Layout) { if let dfs_common::Layout { chunk_size_bytes: f0, table: f1, seed: f2, .. } = it { let _: *const u32 = f0; let _: *const dfs_common::ChainTableId = f1; let _: *const u32 = f2; } } };
const _: () = { fn call(a0: dfs_common::ChainTableId, a1: dfs_common::DataId) { let _: dfs_common::Layout = <dfs_common::Layout>::of(a0, a1); } };
const _: () = { fn call(a0: dfs_common::ChainTableId, a1: u32) { let _: dfs_common::Layout = <dfs_common::Layout>::new(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Layout) { let _: std::result::Result<(), dfs_common::Error> = <dfs_common::Layout>::check(a0); } };
const _: () = { fn call(a0: &dfs_common::Layout) { let _: u32 = <dfs_common::Layout>::blocks_per_chunk(a0); } };
const _: () = { fn call(a0: &dfs_common::Layout) { let _: u64 = <dfs_common::Layout>::max_length_bytes(a0); } };
const _: () = { fn call(a0: &dfs_common::Layout, a1: u64) { let _: dfs_common::ChunkIndex = <dfs_common::Layout>::chunk_of(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Layout, a1: dfs_common::ChunkIndex) { let _: u64 = <dfs_common::Layout>::chunk_start(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Layout, a1: dfs_common::ChunkIndex, a2: dfs_common::BlockIndex) { let _: u64 = <dfs_common::Layout>::block_start(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_common::Layout, a1: u64) { let _: dfs_common::BlockIndex = <dfs_common::Layout>::block_of(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Layout, a1: &dfs_common::ChainTable, a2: dfs_common::ChunkIndex) { let _: std::option::Option<dfs_common::ChainId> = <dfs_common::Layout>::chain_of(a0, a1, a2); } };
const _: () = { fn call<'a>(a0: &dfs_common::Layout, a1: &'a dfs_common::ChainTable) { let _: _ = <dfs_common::Layout>::chains(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Layout, a1: u64, a2: u64) { let _: _ = <dfs_common::Layout>::spans(a0, a1, a2); } };
implements!(dfs_common::Layout: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::level::Level as _;
use dfs_common::Level as _;
const _: () = { fn read(it: &dfs_common::Level) { if let dfs_common::Level::One { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Level) { if let dfs_common::Level::Quorum { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Level) { if let dfs_common::Level::All { .. } = it { } } };
const _: () = { fn call(a0: dfs_common::Level) { let _: usize = <dfs_common::Level>::min_in_sync(a0); } };
const _: () = { fn call(a0: dfs_common::Level) { let _: usize = <dfs_common::Level>::min_for_read(a0); } };
implements!(dfs_common::Level: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::location::Location as _;
use dfs_common::Location as _;
const _: () = { fn read(it: &dfs_common::Location) { if let dfs_common::Location { machine: f0, rack: f1, site: f2, host: f3, .. } = it { let _: *const std::string::String = f0; let _: *const std::option::Option<std::string::String> = f1; let _: *const std::option::Option<std::string::String> = f2; let _: *const std::option::Option<std::string::String> = f3; } } };
implements!(dfs_common::Location: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::lock::FileLock as _;
use dfs_common::FileLock as _;
const _: () = { fn read(it: &dfs_common::FileLock) { if let dfs_common::FileLock { owner: f0, range: f1, kind: f2, process: f3, .. } = it { let _: *const dfs_common::LockOwner = f0; let _: *const dfs_common::LockRange = f1; let _: *const dfs_common::LockKind = f2; let _: *const u32 = f3; } } };
const _: () = { fn call(a0: &dfs_common::FileLock, a1: &dfs_common::FileLock) { let _: bool = <dfs_common::FileLock>::conflicts(a0, a1); } };
implements!(dfs_common::FileLock: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::FileLock) = |it| { dfs_common::FileLock { owner: it.owner, range: it.range, kind: it.kind, process: it.process }; };

use dfs_common::lock::LockFamily as _;
use dfs_common::LockFamily as _;
const _: () = { fn read(it: &dfs_common::LockFamily) { if let dfs_common::LockFamily::Record { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::LockFamily) { if let dfs_common::LockFamily::Flock { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::LockFamily) { if let dfs_common::LockFamily::Unknown { .. } = it { } } };
implements!(dfs_common::LockFamily: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::lock::LockKind as _;
use dfs_common::LockKind as _;
const _: () = { fn read(it: &dfs_common::LockKind) { if let dfs_common::LockKind::Shared { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::LockKind) { if let dfs_common::LockKind::Exclusive { .. } = it { } } };
implements!(dfs_common::LockKind: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::lock::LockOwner as _;
use dfs_common::LockOwner as _;
const _: () = { fn read(it: &dfs_common::LockOwner) { if let dfs_common::LockOwner { session: f0, family: f1, number: f2, .. } = it { let _: *const dfs_common::SessionId = f0; let _: *const dfs_common::LockFamily = f1; let _: *const u64 = f2; } } };
implements!(dfs_common::LockOwner: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::lock::LockRange as _;
use dfs_common::LockRange as _;
const _: () = { fn read(it: &dfs_common::LockRange) { if let dfs_common::LockRange { first: f0, last: f1, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; } } };
const _: fn() = || { let _: dfs_common::LockRange = <dfs_common::LockRange>::WHOLE; };
const _: () = { fn call(a0: dfs_common::LockRange, a1: dfs_common::LockRange) { let _: bool = <dfs_common::LockRange>::overlaps(a0, a1); } };
implements!(dfs_common::LockRange: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::LockRange) = |it| { dfs_common::LockRange { first: it.first, last: it.last }; };

use dfs_common::name::ValidName as _;
use dfs_common::ValidName as _;
const _: () = { fn read(it: &dfs_common::ValidName) { if let dfs_common::ValidName { .. } = it { } } };
const _: () = { fn call(a0: impl std::convert::Into<std::vec::Vec<u8>>) { let _: std::result::Result<dfs_common::ValidName, dfs_common::Error> = <dfs_common::ValidName>::new(a0); } };
const _: () = { fn call(a0: &dfs_common::ValidName) { let _: &[u8] = <dfs_common::ValidName>::as_bytes(a0); } };
implements!(dfs_common::ValidName: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::policy::ConflictPolicy as _;
use dfs_common::ConflictPolicy as _;
const _: () = { fn read(it: &dfs_common::ConflictPolicy) { if let dfs_common::ConflictPolicy::LastWriteWins { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ConflictPolicy) { if let dfs_common::ConflictPolicy::KeepBoth { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::ConflictPolicy) { if let dfs_common::ConflictPolicy::Application { .. } = it { } } };
implements!(dfs_common::ConflictPolicy: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::policy::Policy as _;
use dfs_common::Policy as _;
const _: () = { fn read(it: &dfs_common::Policy) { if let dfs_common::Policy { read: f0, write: f1, conflict: f2, trash: f3, .. } = it { let _: *const dfs_common::Level = f0; let _: *const dfs_common::Level = f1; let _: *const dfs_common::ConflictPolicy = f2; let _: *const dfs_common::TrashTime = f3; } } };
const _: () = { fn call(a0: dfs_common::Policy, a1: dfs_common::PolicyChange) { let _: dfs_common::Policy = <dfs_common::Policy>::with(a0, a1); } };
const _: () = { fn call(a0: dfs_common::Policy) { let _: std::option::Option<dfs_common::Profile> = <dfs_common::Policy>::profile(a0); } };
const _: () = { fn call(a0: dfs_common::Policy, a1: &[u8]) { let _: std::result::Result<std::string::String, dfs_common::Error> = <dfs_common::Policy>::attribute(a0, a1); } };
implements!(dfs_common::Policy: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::policy::PolicyChange as _;
use dfs_common::PolicyChange as _;
const _: () = { fn read(it: &dfs_common::PolicyChange) { if let dfs_common::PolicyChange { read: f0, write: f1, conflict: f2, trash: f3, .. } = it { let _: *const std::option::Option<dfs_common::Level> = f0; let _: *const std::option::Option<dfs_common::Level> = f1; let _: *const std::option::Option<dfs_common::ConflictPolicy> = f2; let _: *const std::option::Option<dfs_common::TrashTime> = f3; } } };
const _: () = { fn call(a0: dfs_common::PolicyChange) { let _: bool = <dfs_common::PolicyChange>::is_empty(a0); } };
const _: () = { fn call(a0: &[u8], a1: &[u8]) { let _: std::result::Result<dfs_common::PolicyChange, dfs_common::Error> = <dfs_common::PolicyChange>::of_attribute(a0, a1); } };
const _: () = { fn call(a0: &[u8]) { let _: std::result::Result<dfs_common::PolicyChange, dfs_common::Error> = <dfs_common::PolicyChange>::of_removal(a0); } };
implements!(dfs_common::PolicyChange: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::PolicyChange) = |it| { dfs_common::PolicyChange { read: it.read, write: it.write, conflict: it.conflict, trash: it.trash }; };

use dfs_common::policy::Profile as _;
use dfs_common::Profile as _;
const _: () = { fn read(it: &dfs_common::Profile) { if let dfs_common::Profile::Billing { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Profile) { if let dfs_common::Profile::CallRecords { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Profile) { if let dfs_common::Profile::Analytics { .. } = it { } } };
const _: fn() = || { let _: [dfs_common::Profile; 3] = <dfs_common::Profile>::EVERY; };
const _: () = { fn call(a0: dfs_common::Profile) { let _: (dfs_common::Level, dfs_common::Level,) = <dfs_common::Profile>::levels(a0); } };
const _: () = { fn call(a0: dfs_common::Profile) { let _: &'static str = <dfs_common::Profile>::name(a0); } };
implements!(dfs_common::Profile: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::str::FromStr);

use dfs_common::principal::Group as _;
const _: () = { fn read(it: &dfs_common::principal::Group) { if let dfs_common::principal::Group { gid: f0, standing: f1, .. } = it { let _: *const u32 = f0; let _: *const dfs_common::Standing = f1; } } };
implements!(dfs_common::principal::Group: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::principal::Principal as _;
use dfs_common::Principal as _;
const _: () = { fn read(it: &dfs_common::Principal) { if let dfs_common::Principal { id: f0, user: f1, kind: f2, standing: f3, .. } = it { let _: *const dfs_common::UserId = f0; let _: *const dfs_common::User = f1; let _: *const dfs_common::PrincipalKind = f2; let _: *const dfs_common::Standing = f3; } } };
implements!(dfs_common::Principal: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::principal::PrincipalChange as _;
use dfs_common::PrincipalChange as _;
const _: () = { fn read(it: &dfs_common::PrincipalChange) { if let dfs_common::PrincipalChange::Add { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::User = f0; let _: *const dfs_common::PrincipalKind = f1; } } };
const _: () = { fn read(it: &dfs_common::PrincipalChange) { if let dfs_common::PrincipalChange::Set { 0: f0, 1: f1, 2: f2, .. } = it { let _: *const dfs_common::UserId = f0; let _: *const dfs_common::User = f1; let _: *const dfs_common::PrincipalKind = f2; } } };
const _: () = { fn read(it: &dfs_common::PrincipalChange) { if let dfs_common::PrincipalChange::Remove { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::UserId = f0; let _: *const dfs_common::PrincipalName = f1; } } };
const _: () = { fn read(it: &dfs_common::PrincipalChange) { if let dfs_common::PrincipalChange::AddRole { 0: f0, .. } = it { let _: *const dfs_common::PrincipalName = f0; } } };
const _: () = { fn read(it: &dfs_common::PrincipalChange) { if let dfs_common::PrincipalChange::SetRole { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::PrincipalName = f0; let _: *const dfs_common::Standing = f1; } } };
const _: () = { fn read(it: &dfs_common::PrincipalChange) { if let dfs_common::PrincipalChange::AddGroup { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::PrincipalName = f0; let _: *const u32 = f1; } } };
const _: () = { fn read(it: &dfs_common::PrincipalChange) { if let dfs_common::PrincipalChange::SetGroup { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::PrincipalName = f0; let _: *const dfs_common::Standing = f1; } } };
implements!(dfs_common::PrincipalChange: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::principal::PrincipalKind as _;
use dfs_common::PrincipalKind as _;
const _: () = { fn read(it: &dfs_common::PrincipalKind) { if let dfs_common::PrincipalKind::Person { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::PrincipalKind) { if let dfs_common::PrincipalKind::Service { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::PrincipalKind) { if let dfs_common::PrincipalKind::Host { 0: f0, .. } = it { let _: *const dfs_common::HostMap = f0; } } };
const _: () = { fn call(a0: &dfs_common::PrincipalKind) { let _: &'static str = <dfs_common::PrincipalKind>::noun(a0); } };
const _: () = { fn call(a0: &dfs_common::PrincipalKind) { let _: std::option::Option<&dfs_common::HostMap> = <dfs_common::PrincipalKind>::map(a0); } };
implements!(dfs_common::PrincipalKind: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::principal::Principals as _;
use dfs_common::Principals as _;
const _: () = { fn read(it: &dfs_common::Principals) { if let dfs_common::Principals { all: f0, roster: f1, .. } = it { let _: *const std::vec::Vec<dfs_common::Principal> = f0; let _: *const dfs_common::Roster = f1; } } };
const _: () = { fn call(a0: &dfs_common::Principals) { let _: _ = <dfs_common::Principals>::present(a0); } };
implements!(dfs_common::Principals: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::principal::Roster as _;
use dfs_common::Roster as _;
const _: () = { fn read(it: &dfs_common::Roster) { if let dfs_common::Roster { roles: f0, groups: f1, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::PrincipalName, dfs_common::Standing> = f0; let _: *const std::collections::BTreeMap<dfs_common::PrincipalName, dfs_common::principal::Group> = f1; } } };
const _: () = { fn call(a0: &dfs_common::Roster, a1: &dfs_common::PrincipalName) { let _: bool = <dfs_common::Roster>::has_role(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Roster) { let _: _ = <dfs_common::Roster>::present_groups(a0); } };
implements!(dfs_common::Roster: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::principal::Standing as _;
use dfs_common::Standing as _;
const _: () = { fn read(it: &dfs_common::Standing) { if let dfs_common::Standing::Enabled { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Standing) { if let dfs_common::Standing::Disabled { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Standing) { if let dfs_common::Standing::Removed { .. } = it { } } };
const _: () = { fn call(a0: dfs_common::Standing) { let _: &'static str = <dfs_common::Standing>::name(a0); } };
implements!(dfs_common::Standing: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::ranges::ByteRanges as _;
const _: () = { fn read(it: &dfs_common::ranges::ByteRanges) { if let dfs_common::ranges::ByteRanges { .. } = it { } } };
const _: () = { fn call(a0: &dfs_common::ranges::ByteRanges) { let _: &[std::ops::Range<u64>] = <dfs_common::ranges::ByteRanges>::as_slice(a0); } };
const _: () = { fn call(a0: &dfs_common::ranges::ByteRanges) { let _: bool = <dfs_common::ranges::ByteRanges>::is_empty(a0); } };
const _: () = { fn call(a0: &dfs_common::ranges::ByteRanges) { let _: u64 = <dfs_common::ranges::ByteRanges>::bytes(a0); } };
const _: () = { fn call(a0: &dfs_common::ranges::ByteRanges) { let _: std::option::Option<std::ops::Range<u64>> = <dfs_common::ranges::ByteRanges>::span(a0); } };
const _: () = { fn call(a0: &dfs_common::ranges::ByteRanges, a1: u64) { let _: std::option::Option<std::ops::Range<u64>> = <dfs_common::ranges::ByteRanges>::first_from(a0, a1); } };
const _: () = { fn call(a0: &mut dfs_common::ranges::ByteRanges, a1: std::ops::Range<u64>) { let _: () = <dfs_common::ranges::ByteRanges>::insert(a0, a1); } };
const _: () = { fn call(a0: &mut dfs_common::ranges::ByteRanges, a1: &std::ops::Range<u64>) { let _: () = <dfs_common::ranges::ByteRanges>::remove(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::ranges::ByteRanges, a1: &dfs_common::ranges::ByteRanges) { let _: dfs_common::ranges::ByteRanges = <dfs_common::ranges::ByteRanges>::intersection(a0, a1); } };
implements!(dfs_common::ranges::ByteRanges: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::retention::Retention as _;
use dfs_common::Retention as _;
const _: () = { fn read(it: &dfs_common::Retention) { if let dfs_common::Retention { .. } = it { } } };
const _: () = { fn call(a0: &dfs_common::Retention, a1: &std::collections::BTreeSet<dfs_common::Timestamp>) { let _: std::collections::BTreeSet<dfs_common::Timestamp> = <dfs_common::Retention>::kept(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Retention) { let _: u64 = <dfs_common::Retention>::total(a0); } };
const _: () = { fn call(a0: &dfs_common::Retention, a1: std::option::Option<dfs_common::Timestamp>, a2: dfs_common::Timestamp) { let _: bool = <dfs_common::Retention>::is_due(a0, a1, a2); } };
implements!(dfs_common::Retention: Clone + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::snapshot::MadeBy as _;
const _: () = { fn read(it: &dfs_common::snapshot::MadeBy) { if let dfs_common::snapshot::MadeBy::Administrator { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::snapshot::MadeBy) { if let dfs_common::snapshot::MadeBy::Schedule { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::snapshot::MadeBy) { if let dfs_common::snapshot::MadeBy::Backup { .. } = it { } } };
implements!(dfs_common::snapshot::MadeBy: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::snapshot::Snapshot as _;
use dfs_common::Snapshot as _;
const _: () = { fn read(it: &dfs_common::Snapshot) { if let dfs_common::Snapshot { id: f0, volume: f1, root: f2, name: f3, created_at: f4, made_by: f5, held_until: f6, next_inode: f7, .. } = it { let _: *const dfs_common::SnapshotId = f0; let _: *const dfs_common::VolumeId = f1; let _: *const dfs_common::InodeId = f2; let _: *const dfs_common::SnapshotName = f3; let _: *const dfs_common::Timestamp = f4; let _: *const dfs_common::snapshot::MadeBy = f5; let _: *const std::option::Option<dfs_common::Timestamp> = f6; let _: *const dfs_common::InodeId = f7; } } };
const _: () = { fn call(a0: &dfs_common::Snapshot, a1: dfs_common::InodeId) { let _: dfs_common::InodeId = <dfs_common::Snapshot>::inode(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::Snapshot, a1: dfs_common::Timestamp) { let _: bool = <dfs_common::Snapshot>::is_held(a0, a1); } };
implements!(dfs_common::Snapshot: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::Snapshot) = |it| { dfs_common::Snapshot { id: it.id, volume: it.volume, root: it.root, name: it.name, created_at: it.created_at, made_by: it.made_by, held_until: it.held_until, next_inode: it.next_inode }; };

use dfs_common::snapshot::SnapshotName as _;
use dfs_common::SnapshotName as _;
const _: () = { fn read(it: &dfs_common::SnapshotName) { if let dfs_common::SnapshotName { .. } = it { } } };
const _: () = { fn call(a0: &dfs_common::SnapshotName) { let _: &str = <dfs_common::SnapshotName>::as_str(a0); } };
const _: () = { fn call(a0: &str, a1: dfs_common::Timestamp) { let _: std::result::Result<dfs_common::SnapshotName, dfs_common::Error> = <dfs_common::SnapshotName>::dated(a0, a1); } };
implements!(dfs_common::SnapshotName: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::snapshot::SnapshotSlot as _;
use dfs_common::SnapshotSlot as _;
const _: () = { fn read(it: &dfs_common::SnapshotSlot) { if let dfs_common::SnapshotSlot { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: fn() = || { let _: dfs_common::SnapshotSlot = <dfs_common::SnapshotSlot>::LIST; };
const _: () = { fn call(a0: dfs_common::SnapshotSlot, a1: dfs_common::SnapshotId) { let _: _ = <dfs_common::SnapshotSlot>::candidates(a0, a1); } };
implements!(dfs_common::SnapshotSlot: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::time::Timestamp as _;
use dfs_common::Timestamp as _;
const _: () = { fn read(it: &dfs_common::Timestamp) { if let dfs_common::Timestamp { nanos: f0, .. } = it { let _: *const i64 = f0; } } };
const _: () = { fn call(a0: dfs_common::Timestamp, a1: std::option::Option<dfs_common::Timestamp>, a2: dfs_common::Timestamp) { let _: dfs_common::Timestamp = <dfs_common::Timestamp>::ctime_of_write(a0, a1, a2); } };
const _: () = { fn call(a0: i64) { let _: dfs_common::Timestamp = <dfs_common::Timestamp>::from_nanos(a0); } };
const _: () = { fn call(a0: i64, a1: u32) { let _: dfs_common::Timestamp = <dfs_common::Timestamp>::from_parts(a0, a1); } };
const _: () = { fn call(a0: dfs_common::Timestamp, a1: dfs_common::Timestamp, a2: std::time::Duration) { let _: dfs_common::Timestamp = <dfs_common::Timestamp>::near(a0, a1, a2); } };
const _: () = { fn call(a0: dfs_common::Timestamp) { let _: (i64, u32,) = <dfs_common::Timestamp>::to_parts(a0); } };
implements!(dfs_common::Timestamp: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::timing::Timing as _;
use dfs_common::Timing as _;
const _: () = { fn read(it: &dfs_common::Timing) { if let dfs_common::Timing { granted_ms: f0, awaited_ms: f1, .. } = it { let _: *const u32 = f0; let _: *const u32 = f1; } } };
const _: () = { fn call(a0: dfs_common::Timing) { let _: u64 = <dfs_common::Timing>::self_fence_ms(a0); } };
const _: () = { fn call(a0: dfs_common::Timing) { let _: u64 = <dfs_common::Timing>::heard_within_ms(a0); } };
const _: () = { fn call(a0: dfs_common::Timing) { let _: u64 = <dfs_common::Timing>::leader_confirmed_ms(a0); } };
const _: () = { fn call(a0: dfs_common::Timing) { let _: u64 = <dfs_common::Timing>::node_lease_ms(a0); } };
implements!(dfs_common::Timing: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::token::Token as _;
use dfs_common::Token as _;
const _: () = { fn read(it: &dfs_common::Token) { if let dfs_common::Token { user: f0, holder: f1, inode: f2, permissions: f3, issued: f4, until: f5, within: f6, .. } = it { let _: *const dfs_common::UserId = f0; let _: *const dfs_common::UserId = f1; let _: *const dfs_common::InodeId = f2; let _: *const dfs_common::Permissions = f3; let _: *const dfs_common::Timestamp = f4; let _: *const dfs_common::Timestamp = f5; let _: *const std::option::Option<dfs_common::TokenId> = f6; } } };
implements!(dfs_common::Token: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::token::TokenId as _;
use dfs_common::TokenId as _;
const _: () = { fn read(it: &dfs_common::TokenId) { if let dfs_common::TokenId { 0: f0, .. } = it { let _: *const [u8; 16] = f0; } } };
implements!(dfs_common::TokenId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::TokenId) = |it| { dfs_common::TokenId { 0: it.0 }; };

use dfs_common::token::TokenInfo as _;
use dfs_common::TokenInfo as _;
const _: () = { fn read(it: &dfs_common::TokenInfo) { if let dfs_common::TokenInfo { id: f0, token: f1, user: f2, holder: f3, path: f4, .. } = it { let _: *const dfs_common::TokenId = f0; let _: *const dfs_common::Token = f1; let _: *const dfs_common::PrincipalName = f2; let _: *const dfs_common::PrincipalName = f3; let _: *const std::string::String = f4; } } };
implements!(dfs_common::TokenInfo: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::token::TokenRequest as _;
use dfs_common::TokenRequest as _;
const _: () = { fn read(it: &dfs_common::TokenRequest) { if let dfs_common::TokenRequest { inode: f0, permissions: f1, seconds: f2, holder: f3, user: f4, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const dfs_common::Permissions = f1; let _: *const u32 = f2; let _: *const std::option::Option<dfs_common::PrincipalName> = f3; let _: *const std::option::Option<dfs_common::PrincipalName> = f4; } } };
implements!(dfs_common::TokenRequest: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::TokenRequest) = |it| { dfs_common::TokenRequest { inode: it.inode, permissions: it.permissions, seconds: it.seconds, holder: it.holder, user: it.user }; };

use dfs_common::trace::SpanId as _;
use dfs_common::SpanId as _;
const _: () = { fn read(it: &dfs_common::SpanId) { if let dfs_common::SpanId { 0: f0, .. } = it { let _: *const u64 = f0; } } };
const _: fn() = || { let _: dfs_common::SpanId = <dfs_common::SpanId>::NONE; };
implements!(dfs_common::SpanId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::trace::Trace as _;
use dfs_common::Trace as _;
const _: () = { fn read(it: &dfs_common::Trace) { if let dfs_common::Trace { id: f0, span: f1, sampled: f2, .. } = it { let _: *const dfs_common::TraceId = f0; let _: *const dfs_common::SpanId = f1; let _: *const bool = f2; } } };
implements!(dfs_common::Trace: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::trace::TraceId as _;
use dfs_common::TraceId as _;
const _: () = { fn read(it: &dfs_common::TraceId) { if let dfs_common::TraceId { 0: f0, .. } = it { let _: *const [u8; 16] = f0; } } };
implements!(dfs_common::TraceId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::trash::TrashId as _;
use dfs_common::TrashId as _;
const _: () = { fn read(it: &dfs_common::TrashId) { if let dfs_common::TrashId { until: f0, inode: f1, .. } = it { let _: *const dfs_common::Timestamp = f0; let _: *const dfs_common::InodeId = f1; } } };
implements!(dfs_common::TrashId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::TrashId) = |it| { dfs_common::TrashId { until: it.until, inode: it.inode }; };

use dfs_common::trash::TrashTime as _;
use dfs_common::TrashTime as _;
const _: () = { fn read(it: &dfs_common::TrashTime) { if let dfs_common::TrashTime { seconds: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn call(a0: dfs_common::TrashTime) { let _: bool = <dfs_common::TrashTime>::is_off(a0); } };
implements!(dfs_common::TrashTime: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::version::Causality as _;
use dfs_common::Causality as _;
const _: () = { fn read(it: &dfs_common::Causality) { if let dfs_common::Causality::Equal { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Causality) { if let dfs_common::Causality::Before { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Causality) { if let dfs_common::Causality::After { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::Causality) { if let dfs_common::Causality::Concurrent { .. } = it { } } };
implements!(dfs_common::Causality: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_common::version::ChunkVector as _;
use dfs_common::ChunkVector as _;
const _: () = { fn read(it: &dfs_common::ChunkVector) { if let dfs_common::ChunkVector { .. } = it { } } };
const _: () = { fn call(a0: &[dfs_common::ChunkVersion], a1: dfs_common::ChunkVersion) { let _: dfs_common::ChunkVector = <dfs_common::ChunkVector>::new(a0, a1); } };
const _: () = { fn call(a0: &mut std::vec::Vec<dfs_common::ChunkVersion>, a1: dfs_common::ChunkVersion, a2: dfs_common::ChunkVersion) { let _: () = <dfs_common::ChunkVector>::advance(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_common::ChunkVector, a1: dfs_common::ChunkVersion) { let _: bool = <dfs_common::ChunkVector>::has(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::ChunkVector) { let _: usize = <dfs_common::ChunkVector>::len(a0); } };
const _: () = { fn call(a0: &dfs_common::ChunkVector) { let _: bool = <dfs_common::ChunkVector>::is_empty(a0); } };
const _: () = { fn call(a0: &dfs_common::ChunkVector) { let _: dfs_common::ChunkVersion = <dfs_common::ChunkVector>::last(a0); } };
const _: () = { fn call(a0: &dfs_common::ChunkVector, a1: &dfs_common::ChunkVector) { let _: dfs_common::Causality = <dfs_common::ChunkVector>::causality(a0, a1); } };
implements!(dfs_common::ChunkVector: Clone + Default + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::version::ChunkVersion as _;
use dfs_common::ChunkVersion as _;
const _: () = { fn read(it: &dfs_common::ChunkVersion) { if let dfs_common::ChunkVersion { epoch: f0, counter: f1, .. } = it { let _: *const dfs_common::Epoch = f0; let _: *const u64 = f1; } } };
const _: fn() = || { let _: dfs_common::ChunkVersion = <dfs_common::ChunkVersion>::NONE; };
const _: () = { fn call(a0: dfs_common::ChunkVersion, a1: dfs_common::Epoch) { let _: dfs_common::ChunkVersion = <dfs_common::ChunkVersion>::successor(a0, a1); } };
const _: () = { fn call(a0: dfs_common::ChunkVersion) { let _: bool = <dfs_common::ChunkVersion>::is_none(a0); } };
implements!(dfs_common::ChunkVersion: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::version::HybridClock as _;
use dfs_common::HybridClock as _;
const _: () = { fn read(it: &dfs_common::HybridClock) { if let dfs_common::HybridClock { wall: f0, logical: f1, .. } = it { let _: *const dfs_common::Timestamp = f0; let _: *const u32 = f1; } } };
const _: () = { fn call(a0: dfs_common::HybridClock, a1: dfs_common::Timestamp) { let _: dfs_common::HybridClock = <dfs_common::HybridClock>::tick(a0, a1); } };
implements!(dfs_common::HybridClock: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::version::VersionVector as _;
use dfs_common::VersionVector as _;
const _: () = { fn read(it: &dfs_common::VersionVector) { if let dfs_common::VersionVector { .. } = it { } } };
const _: () = { fn call(a0: &mut dfs_common::VersionVector, a1: dfs_common::ActorId) { let _: () = <dfs_common::VersionVector>::bump(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::VersionVector, a1: dfs_common::ActorId) { let _: u64 = <dfs_common::VersionVector>::get(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::VersionVector) { let _: u64 = <dfs_common::VersionVector>::sum(a0); } };
const _: () = { fn call(a0: &dfs_common::VersionVector, a1: &dfs_common::VersionVector) { let _: dfs_common::Causality = <dfs_common::VersionVector>::causality(a0, a1); } };
implements!(dfs_common::VersionVector: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::volume::Account as _;
use dfs_common::Account as _;
const _: () = { fn read(it: &dfs_common::Account) { if let dfs_common::Account::User { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: () = { fn read(it: &dfs_common::Account) { if let dfs_common::Account::Group { 0: f0, .. } = it { let _: *const u32 = f0; } } };
implements!(dfs_common::Account: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::volume::Quota as _;
use dfs_common::Quota as _;
const _: () = { fn read(it: &dfs_common::Quota) { if let dfs_common::Quota { limits: f0, usage: f1, .. } = it { let _: *const dfs_common::VolumeLimits = f0; let _: *const dfs_common::VolumeUsage = f1; } } };
implements!(dfs_common::Quota: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::volume::VolumeChange as _;
use dfs_common::VolumeChange as _;
const _: () = { fn read(it: &dfs_common::VolumeChange) { if let dfs_common::VolumeChange::Limits { 0: f0, .. } = it { let _: *const dfs_common::VolumeLimits = f0; } } };
const _: () = { fn read(it: &dfs_common::VolumeChange) { if let dfs_common::VolumeChange::Quota { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::Account = f0; let _: *const dfs_common::VolumeLimits = f1; } } };
const _: () = { fn read(it: &dfs_common::VolumeChange) { if let dfs_common::VolumeChange::RecordOpens { 0: f0, .. } = it { let _: *const bool = f0; } } };
implements!(dfs_common::VolumeChange: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::volume::VolumeId as _;
use dfs_common::VolumeId as _;
const _: () = { fn read(it: &dfs_common::VolumeId) { if let dfs_common::VolumeId { 0: f0, .. } = it { let _: *const u32 = f0; } } };
const _: fn() = || { let _: dfs_common::VolumeId = <dfs_common::VolumeId>::DEFAULT; };
const _: fn() = || { let _: dfs_common::VolumeId = <dfs_common::VolumeId>::FIRST; };
const _: fn() = || { let _: dfs_common::VolumeId = <dfs_common::VolumeId>::UNKNOWN; };
implements!(dfs_common::VolumeId: Clone + Copy + Default + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::VolumeId) = |it| { dfs_common::VolumeId { 0: it.0 }; };

use dfs_common::volume::VolumeInfo as _;
use dfs_common::VolumeInfo as _;
const _: () = { fn read(it: &dfs_common::VolumeInfo) { if let dfs_common::VolumeInfo { id: f0, root: f1, path: f2, limits: f3, usage: f4, records_opens: f5, .. } = it { let _: *const dfs_common::VolumeId = f0; let _: *const dfs_common::InodeId = f1; let _: *const std::string::String = f2; let _: *const dfs_common::VolumeLimits = f3; let _: *const dfs_common::VolumeUsage = f4; let _: *const bool = f5; } } };
implements!(dfs_common::VolumeInfo: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::volume::VolumeLimits as _;
use dfs_common::VolumeLimits as _;
const _: () = { fn read(it: &dfs_common::VolumeLimits) { if let dfs_common::VolumeLimits { bytes: f0, inodes: f1, .. } = it { let _: *const std::option::Option<u64> = f0; let _: *const std::option::Option<u64> = f1; } } };
implements!(dfs_common::VolumeLimits: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::volume::VolumeUsage as _;
use dfs_common::VolumeUsage as _;
const _: () = { fn read(it: &dfs_common::VolumeUsage) { if let dfs_common::VolumeUsage { bytes: f0, inodes: f1, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; } } };
implements!(dfs_common::VolumeUsage: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::AccessAnswer as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::AccessAnswer) { if let dfs_common::wire::namespace::AccessAnswer { list: f0, user: f1, .. } = it { let _: *const std::option::Option<(dfs_common::InodeId, dfs_common::AccessList,)> = f0; let _: *const std::option::Option<dfs_common::wire::namespace::AccessExplained> = f1; } } };
implements!(dfs_common::wire::namespace::AccessAnswer: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::AccessExplained as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::AccessExplained) { if let dfs_common::wire::namespace::AccessExplained { granted: f0, reason: f1, posix: f2, rights: f3, barrier: f4, disabled: f5, .. } = it { let _: *const dfs_common::Permissions = f0; let _: *const dfs_common::access::Reason = f1; let _: *const dfs_common::Rights = f2; let _: *const dfs_common::Rights = f3; let _: *const std::option::Option<dfs_common::InodeId> = f4; let _: *const bool = f5; } } };
implements!(dfs_common::wire::namespace::AccessExplained: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::Attributes as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::Attributes) { if let dfs_common::wire::namespace::Attributes { inode: f0, kind: f1, mode: f2, nlink: f3, uid: f4, gid: f5, rdev: f6, length_bytes: f7, atime: f8, mtime: f9, ctime: f10, crtime: f11, change: f12, file: f13, policy: f14, has_xattrs: f15, volume: f16, rights: f17, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const dfs_common::wire::namespace::FileKind = f1; let _: *const u32 = f2; let _: *const u32 = f3; let _: *const u32 = f4; let _: *const u32 = f5; let _: *const u32 = f6; let _: *const u64 = f7; let _: *const dfs_common::Timestamp = f8; let _: *const dfs_common::Timestamp = f9; let _: *const dfs_common::Timestamp = f10; let _: *const dfs_common::Timestamp = f11; let _: *const u64 = f12; let _: *const std::option::Option<dfs_common::wire::namespace::FileAttributes> = f13; let _: *const dfs_common::Policy = f14; let _: *const bool = f15; let _: *const dfs_common::VolumeId = f16; let _: *const std::option::Option<dfs_common::Rights> = f17; } } };
implements!(dfs_common::wire::namespace::Attributes: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::FileKind as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::FileKind) { if let dfs_common::wire::namespace::FileKind::Regular { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::FileKind) { if let dfs_common::wire::namespace::FileKind::Directory { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::FileKind) { if let dfs_common::wire::namespace::FileKind::Symlink { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::FileKind) { if let dfs_common::wire::namespace::FileKind::Fifo { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::FileKind) { if let dfs_common::wire::namespace::FileKind::Socket { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::FileKind) { if let dfs_common::wire::namespace::FileKind::BlockDevice { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::FileKind) { if let dfs_common::wire::namespace::FileKind::CharDevice { .. } = it { } } };
implements!(dfs_common::wire::namespace::FileKind: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::NewMode as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::NewMode) { if let dfs_common::wire::namespace::NewMode { mode: f0, umask: f1, .. } = it { let _: *const u32 = f0; let _: *const u32 = f1; } } };
const _: () = { fn call(a0: dfs_common::wire::namespace::NewMode) { let _: u32 = <dfs_common::wire::namespace::NewMode>::masked(a0); } };
implements!(dfs_common::wire::namespace::NewMode: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::namespace::NewMode) = |it| { dfs_common::wire::namespace::NewMode { mode: it.mode, umask: it.umask }; };

use dfs_common::wire::namespace::SetAttributes as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::SetAttributes) { if let dfs_common::wire::namespace::SetAttributes { mode: f0, uid: f1, gid: f2, atime: f3, mtime: f4, ctime: f5, .. } = it { let _: *const std::option::Option<u32> = f0; let _: *const std::option::Option<u32> = f1; let _: *const std::option::Option<u32> = f2; let _: *const std::option::Option<dfs_common::wire::namespace::SetTime> = f3; let _: *const std::option::Option<dfs_common::wire::namespace::SetTime> = f4; let _: *const std::option::Option<dfs_common::Timestamp> = f5; } } };
implements!(dfs_common::wire::namespace::SetAttributes: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::namespace::SetAttributes) = |it| { dfs_common::wire::namespace::SetAttributes { mode: it.mode, uid: it.uid, gid: it.gid, atime: it.atime, mtime: it.mtime, ctime: it.ctime }; };

use dfs_common::wire::namespace::SetTime as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::SetTime) { if let dfs_common::wire::namespace::SetTime::Now { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::SetTime) { if let dfs_common::wire::namespace::SetTime::To { 0: f0, .. } = it { let _: *const dfs_common::Timestamp = f0; } } };
implements!(dfs_common::wire::namespace::SetTime: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::audit::AuditSettings as _;
const _: () = { fn read(it: &dfs_common::wire::audit::AuditSettings) { if let dfs_common::wire::audit::AuditSettings { keep_bytes: f0, hosts: f1, .. } = it { let _: *const u64 = f0; let _: *const bool = f1; } } };
implements!(dfs_common::wire::audit::AuditSettings: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::audit::AuditSettings) = |it| { dfs_common::wire::audit::AuditSettings { keep_bytes: it.keep_bytes, hosts: it.hosts }; };

use dfs_common::wire::backup::BackupLock as _;
const _: () = { fn read(it: &dfs_common::wire::backup::BackupLock) { if let dfs_common::wire::backup::BackupLock { to: f0, salt: f1, root: f2, .. } = it { let _: *const dfs_common::wire::keys::PublicKey = f0; let _: *const std::option::Option<[u8; 16]> = f1; let _: *const std::option::Option<dfs_common::wire::keys::Envelope> = f2; } } };
implements!(dfs_common::wire::backup::BackupLock: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::backup::BackupLock) = |it| { dfs_common::wire::backup::BackupLock { to: it.to, salt: it.salt, root: it.root }; };

use dfs_common::wire::backup::BackupPlan as _;
const _: () = { fn read(it: &dfs_common::wire::backup::BackupPlan) { if let dfs_common::wire::backup::BackupPlan { directory: f0, lock: f1, .. } = it { let _: *const std::string::String = f0; let _: *const dfs_common::wire::backup::BackupLock = f1; } } };
implements!(dfs_common::wire::backup::BackupPlan: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::backup::BackupPlan) = |it| { dfs_common::wire::backup::BackupPlan { directory: it.directory, lock: it.lock }; };

use dfs_common::wire::backup::BackupRecord as _;
const _: () = { fn read(it: &dfs_common::wire::backup::BackupRecord) { if let dfs_common::wire::backup::BackupRecord { place: f0, at: f1, covers: f2, .. } = it { let _: *const std::string::String = f0; let _: *const dfs_common::Timestamp = f1; let _: *const dfs_common::wire::backup::Coverage = f2; } } };
implements!(dfs_common::wire::backup::BackupRecord: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::backup::BackupRecord) = |it| { dfs_common::wire::backup::BackupRecord { place: it.place, at: it.at, covers: it.covers }; };

use dfs_common::wire::backup::BackupState as _;
const _: () = { fn read(it: &dfs_common::wire::backup::BackupState) { if let dfs_common::wire::backup::BackupState { last: f0, is_automatic: f1, uncovered: f2, fault: f3, .. } = it { let _: *const std::option::Option<dfs_common::Timestamp> = f0; let _: *const bool = f1; let _: *const std::collections::BTreeSet<dfs_common::VolumeId> = f2; let _: *const std::option::Option<std::string::String> = f3; } } };
implements!(dfs_common::wire::backup::BackupState: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::backup::Coverage as _;

use dfs_common::wire::backup::KnownBackups as _;
const _: () = { fn read(it: &dfs_common::wire::backup::KnownBackups) { if let dfs_common::wire::backup::KnownBackups { files: f0, automatic: f1, .. } = it { let _: *const std::vec::Vec<dfs_common::wire::backup::BackupRecord> = f0; let _: *const std::option::Option<std::string::String> = f1; } } };
implements!(dfs_common::wire::backup::KnownBackups: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::EventKind as _;
const _: () = { fn read(it: &dfs_common::wire::feed::EventKind) { if let dfs_common::wire::feed::EventKind::Create { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventKind) { if let dfs_common::wire::feed::EventKind::Write { length_bytes: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventKind) { if let dfs_common::wire::feed::EventKind::Rename { from: f0, .. } = it { let _: *const std::vec::Vec<u8> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventKind) { if let dfs_common::wire::feed::EventKind::Exchange { from: f0, .. } = it { let _: *const std::vec::Vec<u8> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventKind) { if let dfs_common::wire::feed::EventKind::Remove { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventKind) { if let dfs_common::wire::feed::EventKind::Moved { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventKind) { if let dfs_common::wire::feed::EventKind::Gap { records: f0, .. } = it { let _: *const std::option::Option<u64> = f0; } } };
const _: () = { fn call(a0: &dfs_common::wire::feed::EventKind) { let _: std::option::Option<&[u8]> = <dfs_common::wire::feed::EventKind>::earlier_path(a0); } };
implements!(dfs_common::wire::feed::EventKind: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::EventPage as _;
const _: () = { fn read(it: &dfs_common::wire::feed::EventPage) { if let dfs_common::wire::feed::EventPage { events: f0, next: f1, has_more: f2, .. } = it { let _: *const std::vec::Vec<dfs_common::wire::feed::FileEvent> = f0; let _: *const u64 = f1; let _: *const bool = f2; } } };
implements!(dfs_common::wire::feed::EventPage: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::EventQuery as _;
const _: () = { fn read(it: &dfs_common::wire::feed::EventQuery) { if let dfs_common::wire::feed::EventQuery { directory: f0, start: f1, paths: f2, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const dfs_common::wire::feed::EventStart = f1; let _: *const dfs_common::wire::feed::PathOrigin = f2; } } };
implements!(dfs_common::wire::feed::EventQuery: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::feed::EventQuery) = |it| { dfs_common::wire::feed::EventQuery { directory: it.directory, start: it.start, paths: it.paths }; };

use dfs_common::wire::feed::EventStart as _;
const _: () = { fn read(it: &dfs_common::wire::feed::EventStart) { if let dfs_common::wire::feed::EventStart::Now { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventStart) { if let dfs_common::wire::feed::EventStart::Oldest { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::feed::EventStart) { if let dfs_common::wire::feed::EventStart::At { 0: f0, .. } = it { let _: *const u64 = f0; } } };
implements!(dfs_common::wire::feed::EventStart: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::Feed as _;
const _: () = { fn read(it: &dfs_common::wire::feed::Feed) { if let dfs_common::wire::feed::Feed { number: f0, directory: f1, next: f2, max_lag_seconds: f3, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::InodeId = f1; let _: *const u64 = f2; let _: *const u32 = f3; } } };
implements!(dfs_common::wire::feed::Feed: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::FeedChange as _;
const _: () = { fn read(it: &dfs_common::wire::feed::FeedChange) { if let dfs_common::wire::feed::FeedChange::Add { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::wire::feed::FeedName = f0; let _: *const dfs_common::wire::feed::Feed = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::feed::FeedChange) { if let dfs_common::wire::feed::FeedChange::Advance { name: f0, number: f1, next: f2, .. } = it { let _: *const dfs_common::wire::feed::FeedName = f0; let _: *const u64 = f1; let _: *const u64 = f2; } } };
const _: () = { fn read(it: &dfs_common::wire::feed::FeedChange) { if let dfs_common::wire::feed::FeedChange::SetMaxLag { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::wire::feed::FeedName = f0; let _: *const u32 = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::feed::FeedChange) { if let dfs_common::wire::feed::FeedChange::Remove { 0: f0, .. } = it { let _: *const dfs_common::wire::feed::FeedName = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::feed::FeedChange) { if let dfs_common::wire::feed::FeedChange::RecordWrites { 0: f0, .. } = it { let _: *const bool = f0; } } };
implements!(dfs_common::wire::feed::FeedChange: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::FeedName as _;
const _: () = { fn read(it: &dfs_common::wire::feed::FeedName) { if let dfs_common::wire::feed::FeedName { .. } = it { } } };
implements!(dfs_common::wire::feed::FeedName: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + std::str::FromStr + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::FeedStatus as _;
const _: () = { fn read(it: &dfs_common::wire::feed::FeedStatus) { if let dfs_common::wire::feed::FeedStatus { feed: f0, unread_records: f1, lag_seconds: f2, has_gap: f3, .. } = it { let _: *const dfs_common::wire::feed::Feed = f0; let _: *const u64 = f1; let _: *const u32 = f2; let _: *const bool = f3; } } };
const _: () = { fn call(a0: &dfs_common::wire::feed::FeedStatus) { let _: bool = <dfs_common::wire::feed::FeedStatus>::is_behind(a0); } };
implements!(dfs_common::wire::feed::FeedStatus: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::Feeds as _;
const _: () = { fn read(it: &dfs_common::wire::feed::Feeds) { if let dfs_common::wire::feed::Feeds { feeds: f0, records_writes: f1, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::wire::feed::FeedName, dfs_common::wire::feed::FeedStatus> = f0; let _: *const bool = f1; } } };
implements!(dfs_common::wire::feed::Feeds: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::FileEvent as _;
const _: () = { fn read(it: &dfs_common::wire::feed::FileEvent) { if let dfs_common::wire::feed::FileEvent { id: f0, time: f1, kind: f2, inode: f3, is_directory: f4, path: f5, by: f6, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::Timestamp = f1; let _: *const dfs_common::wire::feed::EventKind = f2; let _: *const std::option::Option<dfs_common::InodeId> = f3; let _: *const bool = f4; let _: *const std::option::Option<std::vec::Vec<u8>> = f5; let _: *const std::option::Option<std::string::String> = f6; } } };
implements!(dfs_common::wire::feed::FileEvent: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::feed::PathOrigin as _;
const _: () = { fn read(it: &dfs_common::wire::feed::PathOrigin) { if let dfs_common::wire::feed::PathOrigin::Watched { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::feed::PathOrigin) { if let dfs_common::wire::feed::PathOrigin::Root { .. } = it { } } };
implements!(dfs_common::wire::feed::PathOrigin: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::FileAttributes as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::FileAttributes) { if let dfs_common::wire::namespace::FileAttributes { data: f0, layout: f1, key: f2, versions: f3, cut: f4, cuts: f5, sparse: f6, layers: f7, .. } = it { let _: *const dfs_common::DataId = f0; let _: *const dfs_common::Layout = f1; let _: *const dfs_common::wire::namespace::WrappedKey = f2; let _: *const dfs_common::VersionVector = f3; let _: *const dfs_common::CutEpoch = f4; let _: *const dfs_common::LastCuts = f5; let _: *const bool = f6; let _: *const dfs_common::clone::Layers = f7; } } };
const _: () = { fn call(a0: &dfs_common::wire::namespace::FileAttributes) { let _: dfs_common::clone::Holes = <dfs_common::wire::namespace::FileAttributes>::holes(a0); } };
implements!(dfs_common::wire::namespace::FileAttributes: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::WrappedKey as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::WrappedKey) { if let dfs_common::wire::namespace::WrappedKey { kek_version: f0, bytes: f1, .. } = it { let _: *const u32 = f0; let _: *const std::vec::Vec<u8> = f1; } } };
const _: () = { fn call(a0: &dfs_common::wire::namespace::WrappedKey) { let _: dfs_common::KekVersion = <dfs_common::wire::namespace::WrappedKey>::version(a0); } };
implements!(dfs_common::wire::namespace::WrappedKey: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::gateway::Identity as _;
const _: () = { fn read(it: &dfs_common::wire::gateway::Identity) { if let dfs_common::wire::gateway::Identity { token: f0, id: f1, name: f2, uid: f3, permissions: f4, issued: f5, until: f6, .. } = it { let _: *const dfs_common::TokenId = f0; let _: *const dfs_common::UserId = f1; let _: *const dfs_common::PrincipalName = f2; let _: *const u32 = f3; let _: *const dfs_common::Permissions = f4; let _: *const dfs_common::Timestamp = f5; let _: *const std::option::Option<dfs_common::Timestamp> = f6; } } };
implements!(dfs_common::wire::gateway::Identity: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::gateway::Limited as _;
const _: () = { fn read(it: &dfs_common::wire::gateway::Limited) { if let dfs_common::wire::gateway::Limited::Everybody { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::gateway::Limited) { if let dfs_common::wire::gateway::Limited::Role { 0: f0, .. } = it { let _: *const dfs_common::PrincipalName = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::gateway::Limited) { if let dfs_common::wire::gateway::Limited::User { 0: f0, .. } = it { let _: *const dfs_common::PrincipalName = f0; } } };
implements!(dfs_common::wire::gateway::Limited: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::gateway::Rate as _;
const _: () = { fn read(it: &dfs_common::wire::gateway::Rate) { if let dfs_common::wire::gateway::Rate::Limited { per_second: f0, burst: f1, .. } = it { let _: *const u32 = f0; let _: *const u32 = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::gateway::Rate) { if let dfs_common::wire::gateway::Rate::Unlimited { .. } = it { } } };
implements!(dfs_common::wire::gateway::Rate: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::gateway::RateLimits as _;
const _: () = { fn read(it: &dfs_common::wire::gateway::RateLimits) { if let dfs_common::wire::gateway::RateLimits { 0: f0, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::wire::gateway::Limited, dfs_common::wire::gateway::Rate> = f0; } } };
const _: () = { fn call(a0: &dfs_common::wire::gateway::RateLimits, a1: &dfs_common::User) { let _: dfs_common::wire::gateway::Rate = <dfs_common::wire::gateway::RateLimits>::of(a0, a1); } };
implements!(dfs_common::wire::gateway::RateLimits: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::history::History as _;
const _: () = { fn read(it: &dfs_common::wire::history::History) { if let dfs_common::wire::history::History { .. } = it { } } };
const _: () = { fn call(a0: &mut dfs_common::wire::history::History, a1: dfs_common::MetaId, a2: u64, a3: &dfs_common::wire::history::Sample) { let _: () = <dfs_common::wire::history::History>::add(a0, a1, a2, a3); } };
const _: () = { fn call(a0: &mut dfs_common::wire::history::History, a1: &dfs_common::wire::history::History) { let _: () = <dfs_common::wire::history::History>::merge(a0, a1); } };
const _: () = { fn call(a0: &mut dfs_common::wire::history::History, a1: u64, a2: impl std::ops::Fn(dfs_common::MetaId) -> bool) { let _: () = <dfs_common::wire::history::History>::prune(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_common::wire::history::History, a1: u64) { let _: dfs_common::wire::history::History = <dfs_common::wire::history::History>::since(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::wire::history::History, a1: dfs_common::wire::history::Period) { let _: std::collections::BTreeMap<u64, dfs_common::wire::history::Sample> = <dfs_common::wire::history::History>::of(a0, a1); } };
implements!(dfs_common::wire::history::History: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::history::Period as _;
const _: () = { fn read(it: &dfs_common::wire::history::Period) { if let dfs_common::wire::history::Period::Hour { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::history::Period) { if let dfs_common::wire::history::Period::Day { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::history::Period) { if let dfs_common::wire::history::Period::Month { .. } = it { } } };
const _: fn() = || { let _: [dfs_common::wire::history::Period; 3] = <dfs_common::wire::history::Period>::EVERY; };
const _: () = { fn call(a0: dfs_common::wire::history::Period) { let _: u64 = <dfs_common::wire::history::Period>::step_s(a0); } };
const _: () = { fn call(a0: dfs_common::wire::history::Period) { let _: u64 = <dfs_common::wire::history::Period>::length_s(a0); } };
implements!(dfs_common::wire::history::Period: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::history::Sample as _;
const _: () = { fn read(it: &dfs_common::wire::history::Sample) { if let dfs_common::wire::history::Sample { requests: f0, failed: f1, read_bytes: f2, written_bytes: f3, used_bytes: f4, total_bytes: f5, .. } = it { let _: *const std::collections::BTreeMap<u32, u64> = f0; let _: *const u64 = f1; let _: *const u64 = f2; let _: *const u64 = f3; let _: *const u64 = f4; let _: *const u64 = f5; } } };
const _: () = { fn call(a0: &dfs_common::wire::history::Sample) { let _: u64 = <dfs_common::wire::history::Sample>::count(a0); } };
const _: () = { fn call(a0: &dfs_common::wire::history::Sample, a1: u8) { let _: std::option::Option<u32> = <dfs_common::wire::history::Sample>::percentile_us(a0, a1); } };
const _: () = { fn call(a0: &mut dfs_common::wire::history::Sample, a1: &dfs_common::wire::history::Sample) { let _: () = <dfs_common::wire::history::Sample>::add(a0, a1); } };
implements!(dfs_common::wire::history::Sample: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::meta::Panics as _;
const _: () = { fn read(it: &dfs_common::wire::meta::Panics) { if let dfs_common::wire::meta::Panics { count: f0, last: f1, .. } = it { let _: *const u32 = f0; let _: *const std::string::String = f1; } } };
const _: () = { fn call(a0: u32, a1: &str) { let _: dfs_common::wire::meta::Panics = <dfs_common::wire::meta::Panics>::new(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::wire::meta::Panics) { let _: dfs_common::wire::meta::Panics = <dfs_common::wire::meta::Panics>::checked(a0); } };
implements!(dfs_common::wire::meta::Panics: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::members::Confidential as _;
const _: () = { fn read(it: &dfs_common::wire::members::Confidential) { if let dfs_common::wire::members::Confidential { 0: f0, .. } = it { let _: *const std::string::String = f0; } } };
implements!(dfs_common::wire::members::Confidential: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::Envelope as _;
const _: () = { fn read(it: &dfs_common::wire::keys::Envelope) { if let dfs_common::wire::keys::Envelope { encapsulated: f0, ciphertext: f1, .. } = it { let _: *const std::vec::Vec<u8> = f0; let _: *const std::vec::Vec<u8> = f1; } } };
implements!(dfs_common::wire::keys::Envelope: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::members::MemberKey as _;
const _: () = { fn read(it: &dfs_common::wire::members::MemberKey) { if let dfs_common::wire::members::MemberKey { 0: f0, .. } = it { let _: *const [u8; 32] = f0; } } };
implements!(dfs_common::wire::members::MemberKey: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::PublicKey as _;
const _: () = { fn read(it: &dfs_common::wire::keys::PublicKey) { if let dfs_common::wire::keys::PublicKey { 0: f0, .. } = it { let _: *const [u8; 32] = f0; } } };
implements!(dfs_common::wire::keys::PublicKey: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::keys::PublicKey) = |it| { dfs_common::wire::keys::PublicKey { 0: it.0 }; };

use dfs_common::wire::keys::WrapperKind as _;
const _: () = { fn read(it: &dfs_common::wire::keys::WrapperKind) { if let dfs_common::wire::keys::WrapperKind::File { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::keys::WrapperKind) { if let dfs_common::wire::keys::WrapperKind::Pkcs11 { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::keys::WrapperKind) { if let dfs_common::wire::keys::WrapperKind::OpenBao { .. } = it { } } };
implements!(dfs_common::wire::keys::WrapperKind: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::KeyReport as _;
const _: () = { fn read(it: &dfs_common::wire::keys::KeyReport) { if let dfs_common::wire::keys::KeyReport { wrapper: f0, wrapper_fault: f1, serves: f2, has_custodians: f3, leads: f4, address: f5, log_index: f6, is_behind: f7, unreached: f8, room: f9, port_taken: f10, panics: f11, backups: f12, lost: f13, .. } = it { let _: *const dfs_common::wire::keys::WrapperKind = f0; let _: *const std::option::Option<std::string::String> = f1; let _: *const bool = f2; let _: *const bool = f3; let _: *const bool = f4; let _: *const std::net::SocketAddr = f5; let _: *const std::option::Option<u64> = f6; let _: *const bool = f7; let _: *const std::collections::BTreeSet<dfs_common::MetaId> = f8; let _: *const _ = f9; let _: *const bool = f10; let _: *const std::option::Option<dfs_common::wire::meta::Panics> = f11; let _: *const dfs_common::wire::backup::BackupState = f12; let _: *const std::option::Option<std::collections::BTreeMap<dfs_common::VolumeId, std::option::Option<u64>>> = f13; } } };
implements!(dfs_common::wire::keys::KeyReport: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::Destruction as _;
const _: () = { fn read(it: &dfs_common::wire::keys::Destruction) { if let dfs_common::wire::keys::Destruction { versions: f0, at: f1, by: f2, generation: f3, files: f4, skipped: f5, is_announced: f6, .. } = it { let _: *const std::collections::BTreeSet<dfs_common::KekVersion> = f0; let _: *const dfs_common::Timestamp = f1; let _: *const dfs_common::NodeName = f2; let _: *const u64 = f3; let _: *const u64 = f4; let _: *const u64 = f5; let _: *const bool = f6; } } };
implements!(dfs_common::wire::keys::Destruction: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::KeyServerStatus as _;
const _: () = { fn read(it: &dfs_common::wire::keys::KeyServerStatus) { if let dfs_common::wire::keys::KeyServerStatus { report: f0, leads: f1, recipient: f2, master: f3, has_master: f4, for_custodians: f5, generations: f6, has_files_key: f7, volumes: f8, .. } = it { let _: *const dfs_common::wire::keys::KeyReport = f0; let _: *const bool = f1; let _: *const dfs_common::wire::keys::PublicKey = f2; let _: *const std::option::Option<dfs_common::wire::keys::Master> = f3; let _: *const bool = f4; let _: *const std::option::Option<dfs_common::wire::keys::Envelope> = f5; let _: *const std::collections::BTreeSet<u64> = f6; let _: *const bool = f7; let _: *const std::collections::BTreeMap<dfs_common::VolumeId, dfs_common::wire::keys::VolumeKeyStatus> = f8; } } };
implements!(dfs_common::wire::keys::KeyServerStatus: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::Master as _;
const _: () = { fn read(it: &dfs_common::wire::keys::Master) { if let dfs_common::wire::keys::Master { id: f0, custodians: f1, .. } = it { let _: *const dfs_common::wire::keys::MasterId = f0; let _: *const std::option::Option<dfs_common::wire::keys::PublicKey> = f1; } } };
implements!(dfs_common::wire::keys::Master: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::keys::Master) = |it| { dfs_common::wire::keys::Master { id: it.id, custodians: it.custodians }; };

use dfs_common::wire::keys::MasterId as _;
const _: () = { fn read(it: &dfs_common::wire::keys::MasterId) { if let dfs_common::wire::keys::MasterId { generation: f0, fingerprint: f1, .. } = it { let _: *const u64 = f0; let _: *const [u8; 16] = f1; } } };
implements!(dfs_common::wire::keys::MasterId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::Progress as _;
const _: () = { fn read(it: &dfs_common::wire::keys::Progress) { if let dfs_common::wire::keys::Progress { files: f0, skipped: f1, waits_for: f2, needs_backup: f3, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; let _: *const std::option::Option<std::string::String> = f2; let _: *const bool = f3; } } };
implements!(dfs_common::wire::keys::Progress: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::keys::VolumeKeyStatus as _;
const _: () = { fn read(it: &dfs_common::wire::keys::VolumeKeyStatus) { if let dfs_common::wire::keys::VolumeKeyStatus { current: f0, current_since: f1, versions: f2, retiring: f3, destroyed: f4, progress: f5, .. } = it { let _: *const dfs_common::KekVersion = f0; let _: *const dfs_common::Timestamp = f1; let _: *const u32 = f2; let _: *const std::collections::BTreeSet<dfs_common::KekVersion> = f3; let _: *const std::option::Option<dfs_common::wire::keys::Destruction> = f4; let _: *const std::option::Option<dfs_common::wire::keys::Progress> = f5; } } };
implements!(dfs_common::wire::keys::VolumeKeyStatus: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::lease::LeaseKind as _;
const _: () = { fn read(it: &dfs_common::wire::lease::LeaseKind) { if let dfs_common::wire::lease::LeaseKind::Cache { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::lease::LeaseKind) { if let dfs_common::wire::lease::LeaseKind::Write { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::lease::LeaseKind) { if let dfs_common::wire::lease::LeaseKind::Hold { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::lease::LeaseKind) { if let dfs_common::wire::lease::LeaseKind::Program { .. } = it { } } };
implements!(dfs_common::wire::lease::LeaseKind: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::machines::Candidate as _;
const _: () = { fn read(it: &dfs_common::wire::machines::Candidate) { if let dfs_common::wire::machines::Candidate { keys: f0, name: f1, address: f2, meta_port: f3, keys_port: f4, storage_ports: f5, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::Role, dfs_common::wire::members::MemberKey> = f0; let _: *const std::string::String = f1; let _: *const std::net::IpAddr = f2; let _: *const u16 = f3; let _: *const u16 = f4; let _: *const std::vec::Vec<u16> = f5; } } };
implements!(dfs_common::wire::machines::Candidate: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::machines::KeyFile as _;
const _: () = { fn read(it: &dfs_common::wire::machines::KeyFile) { if let dfs_common::wire::machines::KeyFile::Authority { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::machines::KeyFile) { if let dfs_common::wire::machines::KeyFile::Metadata { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::machines::KeyFile) { if let dfs_common::wire::machines::KeyFile::Files { .. } = it { } } };
const _: () = { fn call(a0: dfs_common::wire::machines::KeyFile) { let _: &'static str = <dfs_common::wire::machines::KeyFile>::name(a0); } };
implements!(dfs_common::wire::machines::KeyFile: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::machines::MachineAdmission as _;
const _: () = { fn read(it: &dfs_common::wire::machines::MachineAdmission) { if let dfs_common::wire::machines::MachineAdmission { authority: f0, members: f1, servers: f2, keys: f3, byzantine: f4, .. } = it { let _: *const std::string::String = f0; let _: *const std::vec::Vec<(dfs_common::NodeName, std::string::String,)> = f1; let _: *const dfs_common::wire::machines::ServerAddresses = f2; let _: *const std::vec::Vec<(dfs_common::wire::machines::KeyFile, dfs_common::wire::keys::Envelope,)> = f3; let _: *const bool = f4; } } };
implements!(dfs_common::wire::machines::MachineAdmission: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::machines::MachineApplication as _;
const _: () = { fn read(it: &dfs_common::wire::machines::MachineApplication) { if let dfs_common::wire::machines::MachineApplication { secret: f0, candidate: f1, to: f2, .. } = it { let _: *const dfs_common::wire::members::Confidential = f0; let _: *const dfs_common::wire::machines::Candidate = f1; let _: *const dfs_common::wire::keys::PublicKey = f2; } } };
implements!(dfs_common::wire::machines::MachineApplication: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::machines::MachineInvitation as _;
const _: () = { fn read(it: &dfs_common::wire::machines::MachineInvitation) { if let dfs_common::wire::machines::MachineInvitation { hash: f0, seconds: f1, seats: f2, .. } = it { let _: *const [u8; 32] = f0; let _: *const u32 = f1; let _: *const std::vec::Vec<dfs_common::wire::machines::Seat> = f2; } } };
implements!(dfs_common::wire::machines::MachineInvitation: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::machines::MachineInvitation) = |it| { dfs_common::wire::machines::MachineInvitation { hash: it.hash, seconds: it.seconds, seats: it.seats }; };

use dfs_common::wire::machines::Seat as _;
const _: () = { fn read(it: &dfs_common::wire::machines::Seat) { if let dfs_common::wire::machines::Seat { servers: f0, spreads_groups: f1, retires: f2, replaces: f3, .. } = it { let _: *const std::collections::BTreeSet<dfs_common::NodeName> = f0; let _: *const bool = f1; let _: *const std::collections::BTreeSet<dfs_common::StorageId> = f2; let _: *const std::option::Option<std::string::String> = f3; } } };
implements!(dfs_common::wire::machines::Seat: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::machines::ServerAddresses as _;

use dfs_common::wire::members::Addresses as _;

use dfs_common::wire::members::Admission as _;
const _: () = { fn read(it: &dfs_common::wire::members::Admission) { if let dfs_common::wire::members::Admission { certificate: f0, authority: f1, meta: f2, address: f3, user: f4, key_servers: f5, names: f6, byzantine: f7, .. } = it { let _: *const std::string::String = f0; let _: *const std::string::String = f1; let _: *const std::vec::Vec<(dfs_common::MetaId, std::net::SocketAddr,)> = f2; let _: *const std::option::Option<std::net::SocketAddr> = f3; let _: *const std::option::Option<dfs_common::PrincipalName> = f4; let _: *const dfs_common::wire::members::Addresses = f5; let _: *const std::collections::BTreeMap<dfs_common::NodeName, std::string::String> = f6; let _: *const bool = f7; } } };
implements!(dfs_common::wire::members::Admission: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::members::GuestRequest as _;
const _: () = { fn read(it: &dfs_common::wire::members::GuestRequest) { if let dfs_common::wire::members::GuestRequest::Join { secret: f0, key: f1, .. } = it { let _: *const dfs_common::wire::members::Confidential = f0; let _: *const dfs_common::wire::members::MemberKey = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestRequest) { if let dfs_common::wire::members::GuestRequest::LogIn { user: f0, passphrase: f1, key: f2, .. } = it { let _: *const dfs_common::PrincipalName = f0; let _: *const dfs_common::wire::members::Confidential = f1; let _: *const dfs_common::wire::members::MemberKey = f2; } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestRequest) { if let dfs_common::wire::members::GuestRequest::BeginAtProvider { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestRequest) { if let dfs_common::wire::members::GuestRequest::LogInByProvider { device_code: f0, key: f1, .. } = it { let _: *const dfs_common::wire::members::Confidential = f0; let _: *const dfs_common::wire::members::MemberKey = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestRequest) { if let dfs_common::wire::members::GuestRequest::JoinMachine { 0: f0, .. } = it { let _: *const std::boxed::Box<dfs_common::wire::machines::MachineApplication> = f0; } } };
implements!(dfs_common::wire::members::GuestRequest: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::members::GuestResponse as _;
const _: () = { fn read(it: &dfs_common::wire::members::GuestResponse) { if let dfs_common::wire::members::GuestResponse::Admitted { 0: f0, .. } = it { let _: *const std::boxed::Box<dfs_common::wire::members::Admission> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestResponse) { if let dfs_common::wire::members::GuestResponse::Prompt { 0: f0, .. } = it { let _: *const dfs_common::wire::members::Prompt = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestResponse) { if let dfs_common::wire::members::GuestResponse::Pending { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestResponse) { if let dfs_common::wire::members::GuestResponse::Failed { 0: f0, .. } = it { let _: *const dfs_common::Error = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestResponse) { if let dfs_common::wire::members::GuestResponse::SlowDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestResponse) { if let dfs_common::wire::members::GuestResponse::MachineAdmitted { 0: f0, .. } = it { let _: *const std::boxed::Box<dfs_common::wire::machines::MachineAdmission> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::members::GuestResponse) { if let dfs_common::wire::members::GuestResponse::Elsewhere { 0: f0, .. } = it { let _: *const dfs_common::wire::members::Addresses = f0; } } };
implements!(dfs_common::wire::members::GuestResponse: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::members::Invitation as _;
const _: () = { fn read(it: &dfs_common::wire::members::Invitation) { if let dfs_common::wire::members::Invitation { role: f0, number: f1, address: f2, hash: f3, seconds: f4, .. } = it { let _: *const dfs_common::Role = f0; let _: *const std::option::Option<u64> = f1; let _: *const std::option::Option<std::net::SocketAddr> = f2; let _: *const [u8; 32] = f3; let _: *const u32 = f4; } } };
implements!(dfs_common::wire::members::Invitation: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::members::Invitation) = |it| { dfs_common::wire::members::Invitation { role: it.role, number: it.number, address: it.address, hash: it.hash, seconds: it.seconds }; };

use dfs_common::wire::members::LoginChange as _;
const _: () = { fn read(it: &dfs_common::wire::members::LoginChange) { if let dfs_common::wire::members::LoginChange::Passphrase { 0: f0, .. } = it { let _: *const std::option::Option<dfs_common::wire::members::Confidential> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::members::LoginChange) { if let dfs_common::wire::members::LoginChange::Subject { 0: f0, .. } = it { let _: *const std::option::Option<std::string::String> = f0; } } };
implements!(dfs_common::wire::members::LoginChange: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::members::Prompt as _;
const _: () = { fn read(it: &dfs_common::wire::members::Prompt) { if let dfs_common::wire::members::Prompt { url: f0, user_code: f1, device_code: f2, interval_s: f3, expires_s: f4, .. } = it { let _: *const std::string::String = f0; let _: *const std::string::String = f1; let _: *const dfs_common::wire::members::Confidential = f2; let _: *const u32 = f3; let _: *const u32 = f4; } } };
implements!(dfs_common::wire::members::Prompt: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::members::Provider as _;
const _: () = { fn read(it: &dfs_common::wire::members::Provider) { if let dfs_common::wire::members::Provider { issuer: f0, client_id: f1, authorities: f2, .. } = it { let _: *const std::string::String = f0; let _: *const std::string::String = f1; let _: *const std::option::Option<std::string::String> = f2; } } };
implements!(dfs_common::wire::members::Provider: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::members::Provider) = |it| { dfs_common::wire::members::Provider { issuer: it.issuer, client_id: it.client_id, authorities: it.authorities }; };

use dfs_common::wire::members::ProviderOptions as _;
const _: () = { fn read(it: &dfs_common::wire::members::ProviderOptions) { if let dfs_common::wire::members::ProviderOptions { client_secret: f0, proxy: f1, .. } = it { let _: *const std::option::Option<dfs_common::wire::members::Confidential> = f0; let _: *const std::option::Option<dfs_common::wire::members::Confidential> = f1; } } };
implements!(dfs_common::wire::members::ProviderOptions: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::members::ProviderOptions) = |it| { dfs_common::wire::members::ProviderOptions { client_secret: it.client_secret, proxy: it.proxy }; };

use dfs_common::wire::members::Revoked as _;

use dfs_common::wire::meta::MetaDamage as _;
const _: () = { fn read(it: &dfs_common::wire::meta::MetaDamage) { if let dfs_common::wire::meta::MetaDamage { at: f0, what: f1, .. } = it { let _: *const dfs_common::Timestamp = f0; let _: *const std::string::String = f1; } } };
implements!(dfs_common::wire::meta::MetaDamage: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::meta::SessionStatus as _;
const _: () = { fn read(it: &dfs_common::wire::meta::SessionStatus) { if let dfs_common::wire::meta::SessionStatus { session: f0, label: f1, client: f2, opened_at: f3, silent_ms: f4, open_files: f5, locked_files: f6, cached_inodes: f7, .. } = it { let _: *const dfs_common::SessionId = f0; let _: *const std::string::String = f1; let _: *const std::option::Option<dfs_common::NodeName> = f2; let _: *const dfs_common::Timestamp = f3; let _: *const u64 = f4; let _: *const u64 = f5; let _: *const u64 = f6; let _: *const u64 = f7; } } };
implements!(dfs_common::wire::meta::SessionStatus: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::Caller as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::Caller) { if let dfs_common::wire::namespace::Caller { uid: f0, gid: f1, .. } = it { let _: *const u32 = f0; let _: *const u32 = f1; } } };
const _: () = { fn call(a0: dfs_common::wire::namespace::Caller, a1: &dfs_common::MappedHost) { let _: dfs_common::wire::namespace::Caller = <dfs_common::wire::namespace::Caller>::on(a0, a1); } };
implements!(dfs_common::wire::namespace::Caller: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::namespace::Caller) = |it| { dfs_common::wire::namespace::Caller { uid: it.uid, gid: it.gid }; };

use dfs_common::wire::namespace::RenameMode as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::RenameMode) { if let dfs_common::wire::namespace::RenameMode::Replace { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::RenameMode) { if let dfs_common::wire::namespace::RenameMode::NoReplace { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::RenameMode) { if let dfs_common::wire::namespace::RenameMode::Exchange { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::RenameMode) { if let dfs_common::wire::namespace::RenameMode::Whiteout { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::RenameMode) { if let dfs_common::wire::namespace::RenameMode::WhiteoutNoReplace { .. } = it { } } };
const _: () = { fn call(a0: dfs_common::wire::namespace::RenameMode) { let _: bool = <dfs_common::wire::namespace::RenameMode>::replaces(a0); } };
const _: () = { fn call(a0: dfs_common::wire::namespace::RenameMode) { let _: bool = <dfs_common::wire::namespace::RenameMode>::leaves_whiteout(a0); } };
implements!(dfs_common::wire::namespace::RenameMode: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::XattrMode as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::XattrMode) { if let dfs_common::wire::namespace::XattrMode::Either { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::XattrMode) { if let dfs_common::wire::namespace::XattrMode::Create { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::XattrMode) { if let dfs_common::wire::namespace::XattrMode::Replace { .. } = it { } } };
implements!(dfs_common::wire::namespace::XattrMode: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::About as _;
const _: () = { fn read(it: &dfs_common::wire::observe::About) { if let dfs_common::wire::observe::About { peer: f0, chain: f1, inode: f2, uid: f3, .. } = it { let _: *const std::option::Option<dfs_common::NodeName> = f0; let _: *const std::option::Option<dfs_common::ChainId> = f1; let _: *const std::option::Option<dfs_common::InodeId> = f2; let _: *const std::option::Option<u32> = f3; } } };
implements!(dfs_common::wire::observe::About: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::Activity as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Activity) { if let dfs_common::wire::observe::Activity { uid: f0, operation: f1, inode: f2, .. } = it { let _: *const u32 = f0; let _: *const std::string::String = f1; let _: *const std::option::Option<dfs_common::InodeId> = f2; } } };
implements!(dfs_common::wire::observe::Activity: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::Answer as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Answer) { if let dfs_common::wire::observe::Answer::Spans { 0: f0, .. } = it { let _: *const std::vec::Vec<dfs_common::wire::observe::Span> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Answer) { if let dfs_common::wire::observe::Answer::Logs { 0: f0, .. } = it { let _: *const std::vec::Vec<dfs_common::wire::observe::LogLine> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Answer) { if let dfs_common::wire::observe::Answer::Reports { 0: f0, .. } = it { let _: *const std::vec::Vec<dfs_common::wire::observe::Relayed> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Answer) { if let dfs_common::wire::observe::Answer::Nothing { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Answer) { if let dfs_common::wire::observe::Answer::Cpu { ns_per_core: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Answer) { if let dfs_common::wire::observe::Answer::Program { 0: f0, .. } = it { let _: *const dfs_common::wire::upgrade::Program = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Answer) { if let dfs_common::wire::observe::Answer::History { 0: f0, .. } = it { let _: *const dfs_common::wire::history::History = f0; } } };
implements!(dfs_common::wire::observe::Answer: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::Interval as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Interval) { if let dfs_common::wire::observe::Interval { sequence: f0, ended: f1, outcomes: f2, activity: f3, traffic: f4, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::Timestamp = f1; let _: *const std::vec::Vec<dfs_common::wire::observe::Outcomes> = f2; let _: *const std::vec::Vec<(dfs_common::wire::observe::Activity, dfs_common::wire::observe::Tally,)> = f3; let _: *const std::vec::Vec<((dfs_common::ChainId, dfs_common::StorageId,), dfs_common::wire::observe::Tally,)> = f4; } } };
const _: () = { fn call(a0: &dfs_common::wire::observe::Interval) { let _: dfs_common::wire::history::Sample = <dfs_common::wire::observe::Interval>::sample(a0); } };
implements!(dfs_common::wire::observe::Interval: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::LogLine as _;
const _: () = { fn read(it: &dfs_common::wire::observe::LogLine) { if let dfs_common::wire::observe::LogLine { number: f0, is_grave: f1, json: f2, .. } = it { let _: *const u64 = f0; let _: *const bool = f1; let _: *const std::string::String = f2; } } };
implements!(dfs_common::wire::observe::LogLine: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::MountReport as _;
const _: () = { fn read(it: &dfs_common::wire::observe::MountReport) { if let dfs_common::wire::observe::MountReport { label: f0, process: f1, intervals: f2, spans: f3, logs: f4, .. } = it { let _: *const std::string::String = f0; let _: *const u64 = f1; let _: *const std::vec::Vec<dfs_common::wire::observe::Interval> = f2; let _: *const std::vec::Vec<dfs_common::wire::observe::Span> = f3; let _: *const std::vec::Vec<dfs_common::wire::observe::LogLine> = f4; } } };
implements!(dfs_common::wire::observe::MountReport: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::observe::MountReport) = |it| { dfs_common::wire::observe::MountReport { label: it.label, process: it.process, intervals: it.intervals, spans: it.spans, logs: it.logs }; };

use dfs_common::wire::observe::Outcomes as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Outcomes) { if let dfs_common::wire::observe::Outcomes { operation: f0, failed: f1, buckets: f2, .. } = it { let _: *const std::string::String = f0; let _: *const u64 = f1; let _: *const std::vec::Vec<(u32, u64,)> = f2; } } };
implements!(dfs_common::wire::observe::Outcomes: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::Question as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::Spans { trace: f0, after: f1, .. } = it { let _: *const std::option::Option<dfs_common::TraceId> = f0; let _: *const u64 = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::Logs { after: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::Intervals { after: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::Notes { after: f0, .. } = it { let _: *const u64 = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::Follow { 0: f0, .. } = it { let _: *const dfs_common::Trace = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::Cpu { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::Program { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::observe::Question) { if let dfs_common::wire::observe::Question::History { since_s: f0, .. } = it { let _: *const u64 = f0; } } };
implements!(dfs_common::wire::observe::Question: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::Relayed as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Relayed) { if let dfs_common::wire::observe::Relayed { number: f0, from: f1, session: f2, report: f3, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::NodeName = f1; let _: *const dfs_common::SessionId = f2; let _: *const dfs_common::wire::observe::MountReport = f3; } } };
implements!(dfs_common::wire::observe::Relayed: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::Span as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Span) { if let dfs_common::wire::observe::Span { number: f0, trace: f1, id: f2, parent: f3, kind: f4, name: f5, start: f6, took_ns: f7, about: f8, error: f9, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::TraceId = f1; let _: *const dfs_common::SpanId = f2; let _: *const dfs_common::SpanId = f3; let _: *const dfs_common::wire::observe::SpanKind = f4; let _: *const std::string::String = f5; let _: *const dfs_common::Timestamp = f6; let _: *const u64 = f7; let _: *const dfs_common::wire::observe::About = f8; let _: *const std::option::Option<(dfs_common::ErrorCode, std::string::String,)> = f9; } } };
implements!(dfs_common::wire::observe::Span: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::SpanKind as _;
const _: () = { fn read(it: &dfs_common::wire::observe::SpanKind) { if let dfs_common::wire::observe::SpanKind::Request { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::observe::SpanKind) { if let dfs_common::wire::observe::SpanKind::Call { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::observe::SpanKind) { if let dfs_common::wire::observe::SpanKind::Serve { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::observe::SpanKind) { if let dfs_common::wire::observe::SpanKind::Step { .. } = it { } } };
implements!(dfs_common::wire::observe::SpanKind: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::observe::Tally as _;
const _: () = { fn read(it: &dfs_common::wire::observe::Tally) { if let dfs_common::wire::observe::Tally { count: f0, errors: f1, read_bytes: f2, written_bytes: f3, waited_ns: f4, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; let _: *const u64 = f2; let _: *const u64 = f3; let _: *const u64 = f4; } } };
const _: () = { fn call(a0: &mut dfs_common::wire::observe::Tally, a1: dfs_common::wire::observe::Tally) { let _: () = <dfs_common::wire::observe::Tally>::add(a0, a1); } };
implements!(dfs_common::wire::observe::Tally: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::DirectoryEntry as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::DirectoryEntry) { if let dfs_common::wire::namespace::DirectoryEntry { cookie: f0, name: f1, attributes: f2, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::ValidName = f1; let _: *const dfs_common::wire::namespace::Attributes = f2; } } };
implements!(dfs_common::wire::namespace::DirectoryEntry: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::ListedName as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::ListedName) { if let dfs_common::wire::namespace::ListedName { cookie: f0, name: f1, inode: f2, kind: f3, .. } = it { let _: *const u64 = f0; let _: *const dfs_common::ValidName = f1; let _: *const dfs_common::InodeId = f2; let _: *const dfs_common::wire::namespace::FileKind = f3; } } };
implements!(dfs_common::wire::namespace::ListedName: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::namespace::ListedName) = |it| { dfs_common::wire::namespace::ListedName { cookie: it.cookie, name: it.name, inode: it.inode, kind: it.kind }; };

use dfs_common::wire::namespace::NamespaceAnswer as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Attributes { 0: f0, .. } = it { let _: *const dfs_common::wire::namespace::Attributes = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Link { 0: f0, .. } = it { let _: *const std::vec::Vec<u8> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Directory { entries: f0, end: f1, .. } = it { let _: *const std::vec::Vec<dfs_common::wire::namespace::DirectoryEntry> = f0; let _: *const bool = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Names { names: f0, end: f1, .. } = it { let _: *const std::vec::Vec<dfs_common::wire::namespace::ListedName> = f0; let _: *const bool = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Parent { 0: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Xattr { 0: f0, .. } = it { let _: *const std::vec::Vec<u8> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::XattrNames { 0: f0, .. } = it { let _: *const std::vec::Vec<std::vec::Vec<u8>> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Lock { 0: f0, .. } = it { let _: *const std::option::Option<dfs_common::FileLock> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::StatFs { 0: f0, .. } = it { let _: *const dfs_common::wire::namespace::StatFs = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Locks { 0: f0, .. } = it { let _: *const std::vec::Vec<dfs_common::FileLock> = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceAnswer) { if let dfs_common::wire::namespace::NamespaceAnswer::Access { 0: f0, .. } = it { let _: *const dfs_common::wire::namespace::AccessAnswer = f0; } } };
implements!(dfs_common::wire::namespace::NamespaceAnswer: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::NamespaceRead as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::Lookup { parent: f0, name: f1, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const dfs_common::ValidName = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::GetAttributes { inode: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::ReadLink { inode: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::ReadDirectory { inode: f0, cookie: f1, limit: f2, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const u64 = f1; let _: *const u32 = f2; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::ReadNames { inode: f0, cookie: f1, limit: f2, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const u64 = f1; let _: *const u32 = f2; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::ReadEntries { inode: f0, names: f1, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const std::vec::Vec<dfs_common::ValidName> = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::Parent { inode: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::GetXattr { inode: f0, name: f1, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const std::vec::Vec<u8> = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::ListXattr { inode: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::TestLock { inode: f0, lock: f1, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const dfs_common::FileLock = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::StatFs { inode: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::Locks { inode: f0, .. } = it { let _: *const dfs_common::InodeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::namespace::NamespaceRead) { if let dfs_common::wire::namespace::NamespaceRead::Access { inode: f0, user: f1, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const std::option::Option<dfs_common::PrincipalName> = f1; } } };
const _: () = { fn call(a0: &dfs_common::wire::namespace::NamespaceRead) { let _: dfs_common::InodeId = <dfs_common::wire::namespace::NamespaceRead>::subject(a0); } };
const _: () = { fn call(a0: &dfs_common::wire::namespace::NamespaceRead, a1: dfs_common::InodeId) { let _: dfs_common::wire::namespace::NamespaceRead = <dfs_common::wire::namespace::NamespaceRead>::about(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::wire::namespace::NamespaceRead) { let _: bool = <dfs_common::wire::namespace::NamespaceRead>::is_long(a0); } };
implements!(dfs_common::wire::namespace::NamespaceRead: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::namespace::StatFs as _;
const _: () = { fn read(it: &dfs_common::wire::namespace::StatFs) { if let dfs_common::wire::namespace::StatFs { total_bytes: f0, free_bytes: f1, inodes: f2, free_inodes: f3, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; let _: *const u64 = f2; let _: *const std::option::Option<u64> = f3; } } };
implements!(dfs_common::wire::namespace::StatFs: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::BackupKey as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::BackupKey) { if let dfs_common::wire::snapshots::BackupKey { url: f0, path: f1, .. } = it { let _: *const std::string::String = f0; let _: *const std::string::String = f1; } } };
implements!(dfs_common::wire::snapshots::BackupKey: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::BackupStatus as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::BackupStatus) { if let dfs_common::wire::snapshots::BackupStatus { since: f0, is_complete: f1, max_age_seconds: f2, .. } = it { let _: *const dfs_common::Timestamp = f0; let _: *const bool = f1; let _: *const std::option::Option<u32> = f2; } } };
implements!(dfs_common::wire::snapshots::BackupStatus: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::NewSnapshots as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::NewSnapshots) { if let dfs_common::wire::snapshots::NewSnapshots { volumes: f0, name: f1, made_by: f2, held_until: f3, .. } = it { let _: *const std::vec::Vec<dfs_common::VolumeId> = f0; let _: *const dfs_common::SnapshotName = f1; let _: *const dfs_common::snapshot::MadeBy = f2; let _: *const std::option::Option<dfs_common::Timestamp> = f3; } } };
implements!(dfs_common::wire::snapshots::NewSnapshots: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::snapshots::NewSnapshots) = |it| { dfs_common::wire::snapshots::NewSnapshots { volumes: it.volumes, name: it.name, made_by: it.made_by, held_until: it.held_until }; };

use dfs_common::wire::snapshots::Overdue as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::Overdue) { if let dfs_common::wire::snapshots::Overdue::Snapshot { 0: f0, .. } = it { let _: *const dfs_common::VolumeId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::Overdue) { if let dfs_common::wire::snapshots::Overdue::Backup { key: f0, seconds: f1, is_complete: f2, .. } = it { let _: *const dfs_common::wire::snapshots::BackupKey = f0; let _: *const u32 = f1; let _: *const bool = f2; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::Overdue) { if let dfs_common::wire::snapshots::Overdue::Standby { seconds: f0, .. } = it { let _: *const std::option::Option<u32> = f0; } } };
implements!(dfs_common::wire::snapshots::Overdue: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::Promotion as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::Promotion) { if let dfs_common::wire::snapshots::Promotion::IfRestored { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::Promotion) { if let dfs_common::wire::snapshots::Promotion::Forced { .. } = it { } } };
implements!(dfs_common::wire::snapshots::Promotion: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::Protection as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::Protection) { if let dfs_common::wire::snapshots::Protection { schedules: f0, backups: f1, standby: f2, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::VolumeId, dfs_common::wire::snapshots::Schedule> = f0; let _: *const std::collections::BTreeMap<dfs_common::wire::snapshots::BackupKey, dfs_common::wire::snapshots::BackupStatus> = f1; let _: *const std::option::Option<dfs_common::wire::snapshots::Standby> = f2; } } };
const _: () = { fn call(a0: &dfs_common::wire::snapshots::Protection, a1: &[dfs_common::Snapshot], a2: dfs_common::Timestamp) { let _: std::vec::Vec<dfs_common::wire::snapshots::Overdue> = <dfs_common::wire::snapshots::Protection>::overdue(a0, a1, a2); } };
implements!(dfs_common::wire::snapshots::Protection: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::Schedule as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::Schedule) { if let dfs_common::wire::snapshots::Schedule { retention: f0, since: f1, .. } = it { let _: *const dfs_common::Retention = f0; let _: *const dfs_common::Timestamp = f1; } } };
implements!(dfs_common::wire::snapshots::Schedule: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::SnapshotChange as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotChange) { if let dfs_common::wire::snapshots::SnapshotChange::Remove { 0: f0, .. } = it { let _: *const dfs_common::SnapshotId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotChange) { if let dfs_common::wire::snapshots::SnapshotChange::Hold { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::SnapshotId = f0; let _: *const dfs_common::Timestamp = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotChange) { if let dfs_common::wire::snapshots::SnapshotChange::Schedule { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::VolumeId = f0; let _: *const std::option::Option<dfs_common::Retention> = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotChange) { if let dfs_common::wire::snapshots::SnapshotChange::NoteBackup { 0: f0, 1: f1, .. } = it { let _: *const dfs_common::wire::snapshots::BackupKey = f0; let _: *const std::option::Option<dfs_common::wire::snapshots::BackupStatus> = f1; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotChange) { if let dfs_common::wire::snapshots::SnapshotChange::BeginStandby { 0: f0, .. } = it { let _: *const dfs_common::wire::snapshots::Standby = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotChange) { if let dfs_common::wire::snapshots::SnapshotChange::UpdateStandby { 0: f0, .. } = it { let _: *const dfs_common::wire::snapshots::Standby = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotChange) { if let dfs_common::wire::snapshots::SnapshotChange::Promote { 0: f0, .. } = it { let _: *const dfs_common::wire::snapshots::Promotion = f0; } } };
implements!(dfs_common::wire::snapshots::SnapshotChange: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::SnapshotSpace as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::SnapshotSpace) { if let dfs_common::wire::snapshots::SnapshotSpace { exclusive: f0, volumes: f1, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::SnapshotId, u64> = f0; let _: *const std::collections::BTreeMap<dfs_common::VolumeId, u64> = f1; } } };
implements!(dfs_common::wire::snapshots::SnapshotSpace: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::Standby as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::Standby) { if let dfs_common::wire::snapshots::Standby { url: f0, target: f1, restored: f2, restoring: f3, max_age_seconds: f4, .. } = it { let _: *const std::string::String = f0; let _: *const dfs_common::InodeId = f1; let _: *const std::option::Option<(std::string::String, dfs_common::Timestamp,)> = f2; let _: *const std::option::Option<std::string::String> = f3; let _: *const u32 = f4; } } };
implements!(dfs_common::wire::snapshots::Standby: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::Step as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::Step) { if let dfs_common::wire::snapshots::Step { directory: f0, cookie: f1, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const u64 = f1; } } };
implements!(dfs_common::wire::snapshots::Step: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::snapshots::Unpaused as _;
const _: () = { fn read(it: &dfs_common::wire::snapshots::Unpaused) { if let dfs_common::wire::snapshots::Unpaused::Fail { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::snapshots::Unpaused) { if let dfs_common::wire::snapshots::Unpaused::Ignore { .. } = it { } } };
implements!(dfs_common::wire::snapshots::Unpaused: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::storage::ChunkSummary as _;
const _: () = { fn read(it: &dfs_common::wire::storage::ChunkSummary) { if let dfs_common::wire::storage::ChunkSummary { chunk: f0, version: f1, blocks: f2, data_size_bytes: f3, digest: f4, rotten: f5, .. } = it { let _: *const dfs_common::ChunkId = f0; let _: *const dfs_common::ChunkVersion = f1; let _: *const u32 = f2; let _: *const u64 = f3; let _: *const [u8; 16] = f4; let _: *const std::option::Option<dfs_common::BlockIndex> = f5; } } };
implements!(dfs_common::wire::storage::ChunkSummary: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::storage::Damage as _;
const _: () = { fn read(it: &dfs_common::wire::storage::Damage) { if let dfs_common::wire::storage::Damage { at: f0, chain: f1, chunk: f2, found_by: f3, what: f4, outcome: f5, .. } = it { let _: *const dfs_common::Timestamp = f0; let _: *const std::option::Option<dfs_common::ChainId> = f1; let _: *const std::option::Option<dfs_common::ChunkId> = f2; let _: *const dfs_common::wire::storage::FoundBy = f3; let _: *const std::string::String = f4; let _: *const dfs_common::wire::storage::DamageOutcome = f5; } } };
implements!(dfs_common::wire::storage::Damage: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::storage::DamageOutcome as _;
const _: () = { fn read(it: &dfs_common::wire::storage::DamageOutcome) { if let dfs_common::wire::storage::DamageOutcome::Open { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::storage::DamageOutcome) { if let dfs_common::wire::storage::DamageOutcome::Mended { from: f0, .. } = it { let _: *const dfs_common::StorageId = f0; } } };
const _: () = { fn read(it: &dfs_common::wire::storage::DamageOutcome) { if let dfs_common::wire::storage::DamageOutcome::Replaced { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::storage::DamageOutcome) { if let dfs_common::wire::storage::DamageOutcome::Rebuilt { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::storage::DamageOutcome) { if let dfs_common::wire::storage::DamageOutcome::Lost { .. } = it { } } };
implements!(dfs_common::wire::storage::DamageOutcome: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::storage::FoundBy as _;
const _: () = { fn read(it: &dfs_common::wire::storage::FoundBy) { if let dfs_common::wire::storage::FoundBy::Start { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::storage::FoundBy) { if let dfs_common::wire::storage::FoundBy::Read { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::storage::FoundBy) { if let dfs_common::wire::storage::FoundBy::Scrub { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::storage::FoundBy) { if let dfs_common::wire::storage::FoundBy::Compaction { .. } = it { } } };
implements!(dfs_common::wire::storage::FoundBy: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::storage::NodeStatus as _;
const _: () = { fn read(it: &dfs_common::wire::storage::NodeStatus) { if let dfs_common::wire::storage::NodeStatus { node: f0, lease: f1, chunks: f2, total_bytes: f3, used_bytes: f4, fault: f5, .. } = it { let _: *const dfs_common::StorageId = f0; let _: *const bool = f1; let _: *const u64 = f2; let _: *const u64 = f3; let _: *const u64 = f4; let _: *const std::option::Option<std::string::String> = f5; } } };
implements!(dfs_common::wire::storage::NodeStatus: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::storage::ScrubReport as _;
const _: () = { fn read(it: &dfs_common::wire::storage::ScrubReport) { if let dfs_common::wire::storage::ScrubReport { running: f0, began: f1, ended: f2, rounds: f3, checked_bytes: f4, total_bytes: f5, rate_bytes: f6, found: f7, mended: f8, open: f9, lost: f10, damage: f11, .. } = it { let _: *const bool = f0; let _: *const std::option::Option<dfs_common::Timestamp> = f1; let _: *const std::option::Option<dfs_common::Timestamp> = f2; let _: *const u64 = f3; let _: *const u64 = f4; let _: *const u64 = f5; let _: *const u64 = f6; let _: *const u64 = f7; let _: *const u64 = f8; let _: *const u64 = f9; let _: *const u64 = f10; let _: *const std::vec::Vec<dfs_common::wire::storage::Damage> = f11; } } };
implements!(dfs_common::wire::storage::ScrubReport: Clone + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::transaction::LockName as _;
const _: () = { fn read(it: &dfs_common::wire::transaction::LockName) { if let dfs_common::wire::transaction::LockName { directory: f0, name: f1, .. } = it { let _: *const dfs_common::InodeId = f0; let _: *const std::option::Option<dfs_common::ValidName> = f1; } } };
implements!(dfs_common::wire::transaction::LockName: Clone + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::transaction::TransactionId as _;
const _: () = { fn read(it: &dfs_common::wire::transaction::TransactionId) { if let dfs_common::wire::transaction::TransactionId { session: f0, number: f1, .. } = it { let _: *const dfs_common::SessionId = f0; let _: *const u64 = f1; } } };
implements!(dfs_common::wire::transaction::TransactionId: Clone + Copy + Eq + Ord + Send + Sync + std::fmt::Debug + std::fmt::Display + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::transaction::TransactionStatus as _;
const _: () = { fn read(it: &dfs_common::wire::transaction::TransactionStatus) { if let dfs_common::wire::transaction::TransactionStatus { id: f0, label: f1, age_ms: f2, holds: f3, waits_for: f4, .. } = it { let _: *const dfs_common::wire::transaction::TransactionId = f0; let _: *const std::string::String = f1; let _: *const u64 = f2; let _: *const std::vec::Vec<dfs_common::wire::transaction::LockName> = f3; let _: *const std::option::Option<(dfs_common::wire::transaction::LockName, dfs_common::wire::transaction::TransactionId,)> = f4; } } };
implements!(dfs_common::wire::transaction::TransactionStatus: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::trash::TrashEntry as _;
const _: () = { fn read(it: &dfs_common::wire::trash::TrashEntry) { if let dfs_common::wire::trash::TrashEntry { id: f0, directory: f1, directory_path: f2, name: f3, kind: f4, length_bytes: f5, uid: f6, removed_at: f7, removed_by_uid: f8, relative_path: f9, .. } = it { let _: *const dfs_common::TrashId = f0; let _: *const dfs_common::InodeId = f1; let _: *const std::option::Option<std::vec::Vec<u8>> = f2; let _: *const dfs_common::ValidName = f3; let _: *const dfs_common::wire::namespace::FileKind = f4; let _: *const u64 = f5; let _: *const u32 = f6; let _: *const dfs_common::Timestamp = f7; let _: *const u32 = f8; let _: *const std::option::Option<std::vec::Vec<u8>> = f9; } } };
implements!(dfs_common::wire::trash::TrashEntry: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::meta::NodeAction as _;
use dfs_common::wire::update::NodeAction as _;
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::Drain { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::Undrain { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::BeginMaintenance { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::EndMaintenance { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::Remove { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::AcceptDataLoss { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::Trust { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::meta::NodeAction) { if let dfs_common::wire::meta::NodeAction::Retire { .. } = it { } } };
implements!(dfs_common::wire::meta::NodeAction: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::upgrade::Finalize as _;
const _: () = { fn read(it: &dfs_common::wire::upgrade::Finalize) { if let dfs_common::wire::upgrade::Finalize { protocol: f0, silent: f1, .. } = it { let _: *const u32 = f0; let _: *const dfs_common::wire::upgrade::Silent = f1; } } };
implements!(dfs_common::wire::upgrade::Finalize: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);
const _: fn(dfs_common::wire::upgrade::Finalize) = |it| { dfs_common::wire::upgrade::Finalize { protocol: it.protocol, silent: it.silent }; };

use dfs_common::wire::upgrade::Program as _;
const _: () = { fn read(it: &dfs_common::wire::upgrade::Program) { if let dfs_common::wire::upgrade::Program { version: f0, build: f1, protocol: f2, .. } = it { let _: *const std::string::String = f0; let _: *const std::string::String = f1; let _: *const u32 = f2; } } };
const _: () = { fn call(a0: &dfs_common::wire::upgrade::Program) { let _: bool = <dfs_common::wire::upgrade::Program>::is_plausible(a0); } };
implements!(dfs_common::wire::upgrade::Program: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::upgrade::Silent as _;
const _: () = { fn read(it: &dfs_common::wire::upgrade::Silent) { if let dfs_common::wire::upgrade::Silent::Awaited { .. } = it { } } };
const _: () = { fn read(it: &dfs_common::wire::upgrade::Silent) { if let dfs_common::wire::upgrade::Silent::Ignored { .. } = it { } } };
implements!(dfs_common::wire::upgrade::Silent: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::upgrade::Speaker as _;
const _: () = { fn read(it: &dfs_common::wire::upgrade::Speaker) { if let dfs_common::wire::upgrade::Speaker { protocol: f0, program: f1, .. } = it { let _: *const u32 = f0; let _: *const std::option::Option<dfs_common::wire::upgrade::Program> = f1; } } };
implements!(dfs_common::wire::upgrade::Speaker: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::upgrade::UpgradeStatus as _;
const _: () = { fn read(it: &dfs_common::wire::upgrade::UpgradeStatus) { if let dfs_common::wire::upgrade::UpgradeStatus { protocol: f0, sessions: f1, .. } = it { let _: *const u32 = f0; let _: *const std::collections::BTreeMap<dfs_common::SessionId, dfs_common::wire::upgrade::Speaker> = f1; } } };
implements!(dfs_common::wire::upgrade::UpgradeStatus: Clone + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_common::wire::usage::TreeUsage as _;
const _: () = { fn read(it: &dfs_common::wire::usage::TreeUsage) { if let dfs_common::wire::usage::TreeUsage { bytes: f0, files: f1, directories: f2, unreadable: f3, .. } = it { let _: *const u64 = f0; let _: *const u64 = f1; let _: *const u64 = f2; let _: *const u64 = f3; } } };
const _: () = { fn call(a0: &mut dfs_common::wire::usage::TreeUsage, a1: dfs_common::wire::usage::TreeUsage) { let _: () = <dfs_common::wire::usage::TreeUsage>::add(a0, a1); } };
const _: () = { fn call(a0: &mut dfs_common::wire::usage::TreeUsage, a1: u64) { let _: () = <dfs_common::wire::usage::TreeUsage>::add_file(a0, a1); } };
implements!(dfs_common::wire::usage::TreeUsage: Clone + Copy + Default + Eq + Send + Sync + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned);

use dfs_crypto::block::BlockCipher as _;
use dfs_crypto::BlockCipher as _;
const _: () = { fn read(it: &dfs_crypto::BlockCipher) { if let dfs_crypto::BlockCipher { .. } = it { } } };
const _: () = { fn call(a0: dfs_common::config::CipherLibrary, a1: dfs_common::ClusterId, a2: dfs_common::DataId, a3: &dfs_crypto::FileKey, a4: u32) { let _: dfs_crypto::Result<dfs_crypto::BlockCipher> = <dfs_crypto::BlockCipher>::new(a0, a1, a2, a3, a4); } };
const _: () = { fn call(a0: &dfs_crypto::BlockCipher, a1: &dfs_crypto::BlockCipher) { let _: dfs_crypto::Result<dfs_common::wire::namespace::WrappedKey> = <dfs_crypto::BlockCipher>::wrap_base(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::BlockCipher, a1: dfs_common::DataId, a2: &dfs_common::wire::namespace::WrappedKey) { let _: dfs_crypto::Result<dfs_crypto::BlockCipher> = <dfs_crypto::BlockCipher>::open_base(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::BlockCipher, a1: dfs_common::ChunkIndex, a2: dfs_common::BlockIndex, a3: &[u8], a4: &dfs_crypto::NonceSource, a5: &mut std::vec::Vec<u8>) { let _: dfs_crypto::Result<()> = <dfs_crypto::BlockCipher>::seal(a0, a1, a2, a3, a4, a5); } };
const _: () = { fn call(a0: &dfs_crypto::BlockCipher, a1: dfs_common::ChunkIndex, a2: dfs_common::BlockIndex, a3: u32, a4: u32, a5: &[u8], a6: &mut [u8]) { let _: dfs_crypto::Result<()> = <dfs_crypto::BlockCipher>::open(a0, a1, a2, a3, a4, a5, a6); } };
implements!(dfs_crypto::BlockCipher: Send + Sync + std::fmt::Debug);

use dfs_crypto::certificate::Credentials as _;
use dfs_crypto::Credentials as _;
const _: () = { fn read(it: &dfs_crypto::Credentials) { if let dfs_crypto::Credentials { .. } = it { } } };
const _: () = { fn call(a0: &std::path::Path) { let _: dfs_crypto::Result<dfs_crypto::Credentials> = <dfs_crypto::Credentials>::load(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials, a1: std::string::String) { let _: dfs_crypto::Result<dfs_crypto::Credentials> = <dfs_crypto::Credentials>::with_certificate(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials, a1: &dfs_crypto::Credentials) { let _: bool = <dfs_crypto::Credentials>::succeeds(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials, a1: &std::path::Path) { let _: dfs_crypto::Result<()> = <dfs_crypto::Credentials>::save_certificate(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials) { let _: dfs_crypto::Result<dfs_common::wire::members::MemberKey> = <dfs_crypto::Credentials>::member_key(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials) { let _: dfs_crypto::PeerIdentity = <dfs_crypto::Credentials>::identity(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials, a1: &std::path::Path) { let _: dfs_crypto::Result<()> = <dfs_crypto::Credentials>::save(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials) { let _: dfs_common::ClusterId = <dfs_crypto::Credentials>::cluster(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials) { let _: dfs_common::NodeName = <dfs_crypto::Credentials>::name(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials) { let _: dfs_common::CertificateIssue = <dfs_crypto::Credentials>::issue(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Credentials) { let _: _ = <dfs_crypto::Credentials>::ca(a0); } };
implements!(dfs_crypto::Credentials: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::certificate::Fingerprint as _;
const _: () = { fn read(it: &dfs_crypto::certificate::Fingerprint) { if let dfs_crypto::certificate::Fingerprint { 0: f0, .. } = it { let _: *const [u8; 32] = f0; } } };
const _: () = { fn call(a0: &[u8]) { let _: dfs_crypto::certificate::Fingerprint = <dfs_crypto::certificate::Fingerprint>::of(a0); } };
implements!(dfs_crypto::certificate::Fingerprint: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_crypto::certificate::PeerIdentity as _;
use dfs_crypto::PeerIdentity as _;
const _: () = { fn read(it: &dfs_crypto::PeerIdentity) { if let dfs_crypto::PeerIdentity { cluster: f0, name: f1, issue: f2, term: f3, .. } = it { let _: *const dfs_common::ClusterId = f0; let _: *const dfs_common::NodeName = f1; let _: *const dfs_common::CertificateIssue = f2; let _: *const dfs_crypto::term::Term = f3; } } };
implements!(dfs_crypto::PeerIdentity: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash);

use dfs_crypto::envelope::Recipient as _;
use dfs_crypto::Recipient as _;
const _: () = { fn read(it: &dfs_crypto::Recipient) { if let dfs_crypto::Recipient { .. } = it { } } };
const _: () = { fn call() { let _: dfs_crypto::Result<dfs_crypto::Recipient> = <dfs_crypto::Recipient>::generate(); } };
const _: () = { fn call(a0: &dfs_crypto::Recipient) { let _: dfs_common::wire::keys::PublicKey = <dfs_crypto::Recipient>::public_key(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Recipient, a1: &[u8], a2: &dfs_common::wire::keys::Envelope) { let _: _ = <dfs_crypto::Recipient>::open(a0, a1, a2); } };
implements!(dfs_crypto::Recipient: Send + Sync + std::fmt::Debug);

use dfs_crypto::error::Result as _;
use dfs_crypto::Result as _;

use dfs_crypto::key::FileKey as _;
use dfs_crypto::FileKey as _;
const _: () = { fn read(it: &dfs_crypto::FileKey) { if let dfs_crypto::FileKey { .. } = it { } } };
const _: () = { fn call(a0: [u8; 32]) { let _: dfs_crypto::FileKey = <dfs_crypto::FileKey>::from_bytes(a0); } };
const _: () = { fn call() { let _: dfs_crypto::Result<dfs_crypto::FileKey> = <dfs_crypto::FileKey>::generate(); } };
implements!(dfs_crypto::FileKey: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::key::Kek as _;
use dfs_crypto::Kek as _;
const _: () = { fn read(it: &dfs_crypto::Kek) { if let dfs_crypto::Kek { .. } = it { } } };
const _: () = { fn call(a0: &dfs_crypto::Kek, a1: &dfs_crypto::MasterKey) { let _: dfs_crypto::Result<std::vec::Vec<u8>> = <dfs_crypto::Kek>::seal_master(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Kek, a1: &[u8]) { let _: dfs_crypto::Result<dfs_crypto::MasterKey> = <dfs_crypto::Kek>::open_master(a0, a1); } };
const _: () = { fn call(a0: [u8; 32]) { let _: dfs_crypto::Kek = <dfs_crypto::Kek>::from_bytes(a0); } };
const _: () = { fn call() { let _: dfs_crypto::Result<dfs_crypto::Kek> = <dfs_crypto::Kek>::generate(); } };
const _: () = { fn call(a0: &std::path::Path) { let _: dfs_crypto::Result<dfs_crypto::Kek> = <dfs_crypto::Kek>::load(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Kek, a1: &std::path::Path) { let _: dfs_crypto::Result<()> = <dfs_crypto::Kek>::save(a0, a1); } };
implements!(dfs_crypto::Kek: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::key::KeyBinding as _;
use dfs_crypto::KeyBinding as _;
const _: () = { fn read(it: &dfs_crypto::KeyBinding) { if let dfs_crypto::KeyBinding { cluster: f0, volume: f1, data: f2, .. } = it { let _: *const dfs_common::ClusterId = f0; let _: *const dfs_common::VolumeId = f1; let _: *const dfs_common::DataId = f2; } } };
implements!(dfs_crypto::KeyBinding: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_crypto::key::MasterKey as _;
use dfs_crypto::MasterKey as _;
const _: () = { fn read(it: &dfs_crypto::MasterKey) { if let dfs_crypto::MasterKey { .. } = it { } } };
const _: () = { fn call(a0: &[u8]) { let _: std::option::Option<dfs_crypto::MasterKey> = <dfs_crypto::MasterKey>::from_slice(a0); } };
const _: () = { fn call(a0: &dfs_crypto::MasterKey) { let _: &[u8; 32] = <dfs_crypto::MasterKey>::expose(a0); } };
const _: () = { fn call(a0: &dfs_crypto::MasterKey, a1: u64) { let _: dfs_common::wire::keys::MasterId = <dfs_crypto::MasterKey>::id(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::MasterKey, a1: dfs_common::wire::keys::PublicKey) { let _: dfs_crypto::Result<dfs_common::wire::keys::Envelope> = <dfs_crypto::MasterKey>::seal_to(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Recipient, a1: dfs_common::wire::keys::MasterId, a2: &dfs_common::wire::keys::Envelope) { let _: dfs_crypto::Result<dfs_crypto::MasterKey> = <dfs_crypto::MasterKey>::receive(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::MasterKey, a1: dfs_common::VolumeId, a2: &dfs_crypto::VolumeKey) { let _: dfs_crypto::Result<std::vec::Vec<u8>> = <dfs_crypto::MasterKey>::seal(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::MasterKey, a1: dfs_common::VolumeId, a2: &[u8]) { let _: dfs_crypto::Result<dfs_crypto::VolumeKey> = <dfs_crypto::MasterKey>::open(a0, a1, a2); } };
const _: () = { fn call(a0: [u8; 32]) { let _: dfs_crypto::MasterKey = <dfs_crypto::MasterKey>::from_bytes(a0); } };
const _: () = { fn call() { let _: dfs_crypto::Result<dfs_crypto::MasterKey> = <dfs_crypto::MasterKey>::generate(); } };
implements!(dfs_crypto::MasterKey: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::key::MetaKey as _;
use dfs_crypto::MetaKey as _;
const _: () = { fn read(it: &dfs_crypto::MetaKey) { if let dfs_crypto::MetaKey { .. } = it { } } };
const _: () = { fn call(a0: [u8; 32]) { let _: dfs_crypto::MetaKey = <dfs_crypto::MetaKey>::from_bytes(a0); } };
const _: () = { fn call() { let _: dfs_crypto::Result<dfs_crypto::MetaKey> = <dfs_crypto::MetaKey>::generate(); } };
const _: () = { fn call(a0: &std::path::Path) { let _: dfs_crypto::Result<dfs_crypto::MetaKey> = <dfs_crypto::MetaKey>::load(a0); } };
const _: () = { fn call(a0: &dfs_crypto::MetaKey, a1: &std::path::Path) { let _: dfs_crypto::Result<()> = <dfs_crypto::MetaKey>::save(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::MetaKey, a1: dfs_common::config::CipherLibrary) { let _: dfs_crypto::Result<dfs_crypto::RecordSealer> = <dfs_crypto::MetaKey>::sealer(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::MetaKey) { let _: _ = <dfs_crypto::MetaKey>::seed(a0); } };
const _: () = { fn call(a0: &dfs_crypto::MetaKey) { let _: dfs_crypto::NameHasher = <dfs_crypto::MetaKey>::name_hasher(a0); } };
implements!(dfs_crypto::MetaKey: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::key::RootKey as _;
use dfs_crypto::RootKey as _;
const _: () = { fn read(it: &dfs_crypto::RootKey) { if let dfs_crypto::RootKey { .. } = it { } } };
const _: () = { fn call(a0: &dfs_crypto::RootKey, a1: dfs_common::wire::keys::PublicKey) { let _: dfs_crypto::Result<dfs_common::wire::keys::Envelope> = <dfs_crypto::RootKey>::seal_to(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Recipient, a1: &dfs_common::wire::keys::Envelope) { let _: dfs_crypto::Result<dfs_crypto::RootKey> = <dfs_crypto::RootKey>::receive(a0, a1); } };
const _: () = { fn call(a0: [u8; 32]) { let _: dfs_crypto::RootKey = <dfs_crypto::RootKey>::from_bytes(a0); } };
const _: () = { fn call() { let _: dfs_crypto::Result<dfs_crypto::RootKey> = <dfs_crypto::RootKey>::generate(); } };
const _: () = { fn call(a0: &std::path::Path) { let _: dfs_crypto::Result<dfs_crypto::RootKey> = <dfs_crypto::RootKey>::load(a0); } };
const _: () = { fn call(a0: &dfs_crypto::RootKey, a1: &std::path::Path) { let _: dfs_crypto::Result<()> = <dfs_crypto::RootKey>::save(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::RootKey, a1: u32) { let _: dfs_crypto::Kek = <dfs_crypto::RootKey>::kek(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::RootKey) { let _: dfs_crypto::MetaKey = <dfs_crypto::RootKey>::meta_key(a0); } };
implements!(dfs_crypto::RootKey: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::key::VolumeKey as _;
use dfs_crypto::VolumeKey as _;
const _: () = { fn read(it: &dfs_crypto::VolumeKey) { if let dfs_crypto::VolumeKey { .. } = it { } } };
const _: () = { fn call(a0: &dfs_crypto::VolumeKey, a1: dfs_common::KekVersion, a2: &dfs_crypto::Kek) { let _: dfs_crypto::Result<std::vec::Vec<u8>> = <dfs_crypto::VolumeKey>::seal(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::VolumeKey, a1: dfs_common::KekVersion, a2: &[u8]) { let _: dfs_crypto::Result<dfs_crypto::Kek> = <dfs_crypto::VolumeKey>::open(a0, a1, a2); } };
const _: () = { fn call(a0: [u8; 32]) { let _: dfs_crypto::VolumeKey = <dfs_crypto::VolumeKey>::from_bytes(a0); } };
const _: () = { fn call() { let _: dfs_crypto::Result<dfs_crypto::VolumeKey> = <dfs_crypto::VolumeKey>::generate(); } };
implements!(dfs_crypto::VolumeKey: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::keyring::Keks as _;
use dfs_crypto::Keks as _;
const _: () = { fn read(it: &dfs_crypto::Keks) { if let dfs_crypto::Keks { 0: f0, .. } = it { let _: *const std::collections::BTreeMap<dfs_common::KekVersion, dfs_crypto::Kek> = f0; } } };
const _: () = { fn call(a0: &dfs_crypto::Keks, a1: dfs_common::wire::keys::PublicKey, a2: dfs_common::VolumeId) { let _: dfs_crypto::Result<dfs_common::wire::keys::Envelope> = <dfs_crypto::Keks>::seal_to(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::Recipient, a1: dfs_common::VolumeId, a2: &dfs_common::wire::keys::Envelope) { let _: dfs_crypto::Result<dfs_crypto::Keks> = <dfs_crypto::Keks>::receive(a0, a1, a2); } };
implements!(dfs_crypto::Keks: Clone + Default + Send + Sync + std::fmt::Debug);

use dfs_crypto::keyring::Keyring as _;
use dfs_crypto::Keyring as _;
const _: () = { fn read(it: &dfs_crypto::Keyring) { if let dfs_crypto::Keyring { .. } = it { } } };
const _: () = { fn call(a0: &std::path::Path, a1: dfs_common::config::CipherLibrary) { let _: dfs_crypto::Result<dfs_crypto::Keyring> = <dfs_crypto::Keyring>::load(a0, a1); } };
const _: () = { fn call(a0: &dfs_common::config::ClusterConfig) { let _: dfs_crypto::Result<dfs_crypto::Keyring> = <dfs_crypto::Keyring>::of_member(a0); } };
const _: () = { fn call(a0: &dfs_crypto::Keyring, a1: &std::path::Path) { let _: dfs_crypto::Result<()> = <dfs_crypto::Keyring>::save(a0, a1); } };
const _: () = { fn call(a0: &mut dfs_crypto::Keyring, a1: dfs_common::VolumeId, a2: dfs_crypto::Keks) { let _: bool = <dfs_crypto::Keyring>::set(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::Keyring, a1: dfs_common::VolumeId, a2: dfs_common::KekVersion) { let _: bool = <dfs_crypto::Keyring>::has(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::Keyring, a1: dfs_common::VolumeId) { let _: dfs_common::KekVersion = <dfs_crypto::Keyring>::current(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Keyring, a1: dfs_crypto::KeyBinding) { let _: dfs_crypto::Result<dfs_common::wire::namespace::WrappedKey> = <dfs_crypto::Keyring>::new_file_key(a0, a1); } };
const _: () = { fn call(a0: &dfs_crypto::Keyring, a1: dfs_crypto::KeyBinding, a2: &dfs_common::wire::namespace::WrappedKey) { let _: dfs_crypto::Result<dfs_crypto::BlockCipher> = <dfs_crypto::Keyring>::file_cipher(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::Keyring, a1: dfs_crypto::KeyBinding, a2: &dfs_common::wire::namespace::WrappedKey, a3: dfs_common::VolumeId) { let _: dfs_crypto::Result<dfs_common::wire::namespace::WrappedKey> = <dfs_crypto::Keyring>::rewrap(a0, a1, a2, a3); } };
implements!(dfs_crypto::Keyring: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::nonce::NonceRange as _;
const _: () = { fn read(it: &dfs_crypto::nonce::NonceRange) { if let dfs_crypto::nonce::NonceRange { .. } = it { } } };
const _: () = { fn call(a0: dfs_crypto::nonce::NonceRange) { let _: _ = <dfs_crypto::nonce::NonceRange>::iter(a0); } };
implements!(dfs_crypto::nonce::NonceRange: Clone + Copy + Send + Sync + std::fmt::Debug);

use dfs_crypto::nonce::NonceSource as _;
use dfs_crypto::NonceSource as _;
const _: () = { fn read(it: &dfs_crypto::NonceSource) { if let dfs_crypto::NonceSource { .. } = it { } } };
const _: () = { fn call(a0: &dfs_crypto::NonceSource, a1: u32) { let _: dfs_crypto::Result<dfs_crypto::nonce::NonceRange> = <dfs_crypto::NonceSource>::take(a0, a1); } };
implements!(dfs_crypto::NonceSource: Default + Send + Sync + std::fmt::Debug);

use dfs_crypto::record::NameHasher as _;
use dfs_crypto::NameHasher as _;
const _: () = { fn read(it: &dfs_crypto::NameHasher) { if let dfs_crypto::NameHasher { .. } = it { } } };
const _: () = { fn call(a0: [u8; 32]) { let _: dfs_crypto::NameHasher = <dfs_crypto::NameHasher>::new(a0); } };
const _: () = { fn call(a0: &dfs_crypto::NameHasher, a1: dfs_common::InodeId, a2: &[u8]) { let _: [u8; 16] = <dfs_crypto::NameHasher>::hash(a0, a1, a2); } };
implements!(dfs_crypto::NameHasher: Clone + Send + Sync + std::fmt::Debug);

use dfs_crypto::record::RecordSealer as _;
use dfs_crypto::RecordSealer as _;
const _: () = { fn read(it: &dfs_crypto::RecordSealer) { if let dfs_crypto::RecordSealer { .. } = it { } } };
const _: () = { fn call(a0: &[u8; 32]) { let _: dfs_crypto::Result<dfs_crypto::RecordSealer> = <dfs_crypto::RecordSealer>::for_backups(a0); } };
const _: () = { fn call(a0: &dfs_crypto::RecordSealer, a1: &[u8], a2: &[u8]) { let _: dfs_crypto::Result<std::vec::Vec<u8>> = <dfs_crypto::RecordSealer>::seal(a0, a1, a2); } };
const _: () = { fn call(a0: &dfs_crypto::RecordSealer, a1: &[u8], a2: &[u8]) { let _: dfs_crypto::Result<std::vec::Vec<u8>> = <dfs_crypto::RecordSealer>::open(a0, a1, a2); } };
implements!(dfs_crypto::RecordSealer: Send + Sync + std::fmt::Debug);

use dfs_crypto::term::Renewal as _;
const _: () = { fn read(it: &dfs_crypto::term::Renewal) { if let dfs_crypto::term::Renewal::Automatic { .. } = it { } } };
const _: () = { fn read(it: &dfs_crypto::term::Renewal) { if let dfs_crypto::term::Renewal::ByLogin { .. } = it { } } };
implements!(dfs_crypto::term::Renewal: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash);

use dfs_crypto::term::Term as _;
const _: () = { fn read(it: &dfs_crypto::term::Term) { if let dfs_crypto::term::Term { from: f0, until: f1, renewal: f2, .. } = it { let _: *const dfs_common::Timestamp = f0; let _: *const dfs_common::Timestamp = f1; let _: *const dfs_crypto::term::Renewal = f2; } } };
const _: fn() = || { let _: std::time::Duration = <dfs_crypto::term::Term>::USUAL; };
const _: fn() = || { let _: std::time::Duration = <dfs_crypto::term::Term>::OF_LOGIN; };
const _: fn() = || { let _: dfs_crypto::term::Term = <dfs_crypto::term::Term>::LASTING; };
const _: () = { fn call(a0: dfs_common::Timestamp, a1: std::time::Duration, a2: dfs_crypto::term::Renewal) { let _: dfs_crypto::term::Term = <dfs_crypto::term::Term>::new(a0, a1, a2); } };
const _: () = { fn call(a0: dfs_crypto::term::Term, a1: dfs_common::Timestamp) { let _: std::time::Duration = <dfs_crypto::term::Term>::left(a0, a1); } };
const _: () = { fn call(a0: dfs_crypto::term::Term) { let _: std::time::Duration = <dfs_crypto::term::Term>::length(a0); } };
const _: () = { fn call(a0: dfs_crypto::term::Term, a1: dfs_common::Timestamp) { let _: bool = <dfs_crypto::term::Term>::is_overdue(a0, a1); } };
const _: () = { fn call(a0: dfs_crypto::term::Term, a1: dfs_common::Timestamp) { let _: bool = <dfs_crypto::term::Term>::is_due(a0, a1); } };
implements!(dfs_crypto::term::Term: Clone + Copy + Eq + Send + Sync + std::fmt::Debug + std::hash::Hash);

use dfs_client::retry::Step as _;
const _: () = { fn read(it: &dfs_client::retry::Step) { if let dfs_client::retry::Step::Fail { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::retry::Step) { if let dfs_client::retry::Step::NextMember { .. } = it { } } };
const _: () = { fn read(it: &dfs_client::retry::Step) { if let dfs_client::retry::Step::Refresh { 0: f0, .. } = it { let _: *const std::time::Duration = f0; } } };
const _: () = { fn read(it: &dfs_client::retry::Step) { if let dfs_client::retry::Step::Again { 0: f0, .. } = it { let _: *const std::time::Duration = f0; } } };
implements!(dfs_client::retry::Step: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

use dfs_client::retry::after_replica as _;
const _: () = { fn call(a0: dfs_common::ErrorCode, a1: u32, a2: usize) { let _: dfs_client::retry::Step = dfs_client::retry::after_replica(a0, a1, a2); } };

use dfs_client::retry::pause as _;
const _: () = { fn call(a0: u32) { let _: std::time::Duration = dfs_client::retry::pause(a0); } };

const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::CpuSeconds { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ResidentBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::OpenDescriptors { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::MaxDescriptors { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::StartTime { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::RecentPanics { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Protocol { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Ready { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ClusterProtocol { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Leads { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::BannedServers { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::OutvotedNodes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::KnowsLeader { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Term { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::UnappliedEntries { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::MetadataDiskBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::MetadataDiskFreeBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::MetadataDiskReservedBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Servers { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ServersDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ClockErrorSeconds { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Nodes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::NodesDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Chains { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ChainsDegraded { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ChainsFailed { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ChainsSyncing { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ExpiringCertificates { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ChainsNotSpread { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Machines { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::RoundTripAllowed { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::FeedsBehind { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Snapshots { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::SnapshotsLate { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::BackupsOld { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::FeedLagSeconds { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Gateways { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::GatewaysDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::KeyServers { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::KeyServersDown { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::KeysAvailable { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::KeyWrappersFailed { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::KeysBackedUp { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::VolumesWithoutKeyBackup { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::FilesWithoutKey { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Sessions { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::LeasedInodes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Inodes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Orphans { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::StorageDiskBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::StorageDiskUsedBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::Chunks { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::UnsyncedBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::HasLease { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::HasFault { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::MemberChains { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ServingChains { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ResyncLeftBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::SilentNeighbours { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::DamageFound { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::DamageMended { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::DamageLost { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ScrubbedBytes { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::ScrubRounds { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::HasSession { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::OpenFiles { .. } = it { } } };
const _: () = { fn read(it: &dfs_metrics::Reading) { if let dfs_metrics::Reading::BufferedBytes { .. } = it { } } };
implements!(dfs_metrics::Reading: Clone + Copy + Eq + Send + Sync + std::fmt::Debug);

const _: () = { fn read(it: &dfs_metrics::Readings) { if let dfs_metrics::Readings { .. } = it { } } };
const _: () = { fn call(a0: &mut dfs_metrics::Readings, a1: dfs_metrics::Reading, a2: f64) { let _: () = <dfs_metrics::Readings>::set(a0, a1, a2); } };
implements!(dfs_metrics::Readings: Clone + Send + Sync + std::fmt::Debug);



use dfs_client::members::NetError as _;
const _: () = { fn read(it: &dfs_client::members::NetError) { if let dfs_client::members::NetError::Bind { address: f0, reason: f1, .. } = it { let _: *const std::net::SocketAddr = f0; let _: *const dfs_common::Cause = f1; } } };
const _: () = { fn read(it: &dfs_client::members::NetError) { if let dfs_client::members::NetError::Timeout { peer: f0, address: f1, deadline: f2, .. } = it { let _: *const dfs_common::NodeName = f0; let _: *const std::net::SocketAddr = f1; let _: *const std::time::Duration = f2; } } };
const _: () = { fn read(it: &dfs_client::members::NetError) { if let dfs_client::members::NetError::Unreachable { peer: f0, address: f1, reason: f2, .. } = it { let _: *const dfs_common::NodeName = f0; let _: *const std::net::SocketAddr = f1; let _: *const dfs_common::Cause = f2; } } };
const _: () = { fn read(it: &dfs_client::members::NetError) { if let dfs_client::members::NetError::NobodyListens { peer: f0, address: f1, .. } = it { let _: *const dfs_common::NodeName = f0; let _: *const std::net::SocketAddr = f1; } } };
const _: () = { fn read(it: &dfs_client::members::NetError) { if let dfs_client::members::NetError::Refused { peer: f0, address: f1, reason: f2, .. } = it { let _: *const dfs_common::NodeName = f0; let _: *const std::net::SocketAddr = f1; let _: *const dfs_common::Cause = f2; } } };
const _: () = { fn read(it: &dfs_client::members::NetError) { if let dfs_client::members::NetError::Remote { 0: f0, .. } = it { let _: *const dfs_common::Error = f0; } } };
const _: () = { fn read(it: &dfs_client::members::NetError) { if let dfs_client::members::NetError::Credentials { 0: f0, .. } = it { let _: *const dfs_common::Cause = f0; } } };
implements!(dfs_client::members::NetError: Clone + Send + Sync + std::fmt::Debug + std::fmt::Display + std::error::Error);

use dfs_client::members::ask_as_guest as _;
const _: () = { async fn call(a0: dfs_crypto::certificate::Fingerprint, a1: (dfs_common::NodeName, std::net::SocketAddr,), a2: &dfs_common::wire::members::GuestRequest) { let _: std::result::Result<dfs_common::wire::members::GuestResponse, dfs_client::members::NetError> = sendable(dfs_client::members::ask_as_guest(a0, a1, a2)).await; } };

use dfs_client::members::check_expiry as _;
const _: () = { fn call(a0: &dfs_crypto::PeerIdentity, a1: dfs_common::Timestamp) { let _: std::result::Result<(), std::string::String> = dfs_client::members::check_expiry(a0, a1); } };
