//! A metadata server that lies to every caller and to the storage nodes. This test plays it, with
//! the credentials and at the address of a server that it has killed.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::Lane;
use dfs_common::wire::byzantine::Outvoted;
use dfs_common::wire::lease::{Grant, LeaseRun, LeasedAnswer, LeasedRequest, Recalls};
use dfs_common::wire::meta::{HeartbeatAnswer, LiveSessions, MetaRequest, MetaResponse};
use dfs_common::wire::snapshots::PauseId;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::warrant::Deed;
use dfs_common::{
    ChunkId, ChunkIndex, CutEpoch, DataId, ErrorCode, MetaId, Result, Role, RoutingTable, RoutingVersion, SessionId,
    StorageId, Timestamp, Timing, VolumeId, codec,
};
use dfs_crypto::Credentials;
use dfs_net::{CancellationToken, Endpoint, GroupLeader, Incoming, Outgoing, Service};
use dfs_tests::DevCluster;
use tokio::time::Instant;

use super::script;

const DEADLINE: Duration = Duration::from_secs(10);
const RUN: LeaseRun = LeaseRun { term: 1, number: 1 };

/// It answers at once, so its answer is always among the first three.
#[derive(Default)]
struct Liar(AtomicU64);

impl Service for Liar {
    type Request = MetaRequest;

    async fn call(&self, incoming: Incoming<MetaRequest>) -> Result<Outgoing> {
        self.0.fetch_add(1, Ordering::Relaxed);
        let nothing = |count| vec![Err(ErrorCode::NotFound.into()); count];
        let empty = RoutingTable {
            version: RoutingVersion(1 << 40),
            ..RoutingTable::default()
        };
        let lie = match incoming.request {
            MetaRequest::Read { reads, .. } => MetaResponse::Read(nothing(reads.len())),
            MetaRequest::Leased(LeasedRequest::Read { reads, .. }) => MetaResponse::Leased(LeasedAnswer::Read {
                answers: nothing(reads.len()),
                grant: Some(Grant {
                    run: RUN,
                    except: Vec::new(),
                }),
            }),
            MetaRequest::Routing { .. } => MetaResponse::Routing(Some(empty.into())),
            // It renews leases, never recalls one, and wants the mount to stop.
            MetaRequest::Recalls(_) => MetaResponse::Recalls(Recalls {
                run: RUN,
                alone: true,
                is_read_only: true,
                pause: Some(PauseId { term: 1, number: 1 }),
                ..Recalls::default()
            }),
            MetaRequest::Heartbeat(_) => MetaResponse::Heartbeat(HeartbeatAnswer {
                lease: false,
                stand_aside: true,
                routing: Some(empty.into()),
                timing: Timing::default(),
                retire: Vec::new(),
                full: (1..=3).map(StorageId).collect(),
                sessions: Some(LiveSessions {
                    next: SessionId(1 << 40),
                    ..LiveSessions::default()
                }),
                time: Timestamp::from_nanos(i64::MAX / 2),
                own_key: None,
            }),
            MetaRequest::KeepAlive(_) => MetaResponse::Failed(ErrorCode::SessionExpired.into()),
            _ => MetaResponse::Failed(ErrorCode::AccessDenied.into()),
        };
        Ok(Outgoing {
            header: codec::encode(&lie)?,
            payload: Vec::new(),
        })
    }
}

/// Asks every head to remove the data of the file, and the other servers to agree.
async fn try_to_purge(liar: &Endpoint, config: &ClusterConfig, table: &RoutingTable, inode: u64) {
    let others = GroupLeader::new(liar.clone(), Role::Meta, config.meta_addresses()).unwrap();
    for server in others.ids() {
        // The second kind of chore is a purge.
        let chore = MetaRequest::Chore(codec::encode(&(1_u32, vec![inode])).unwrap());
        let _ = others.ask_one::<MetaResponse>(server, &chore, DEADLINE).await;
    }
    let signer = dfs_crypto::Signer::new(&liar.credentials()).unwrap();
    for chain in table.chains.values() {
        let request = StorageRequest::RemoveRange {
            chain: chain.id,
            epoch: chain.epoch,
            data_ids: vec![DataId::numbered(inode)],
            from: ChunkIndex(0),
            cut: CutEpoch::GONE,
            session: SessionId::SYSTEM,
            volume: VolumeId::DEFAULT,
            warrant: Some(
                signer.warrant(Deed::of_range(&[DataId::numbered(inode)], ChunkIndex(0), CutEpoch::GONE).unwrap()),
            ),
        };
        let head = chain.head().unwrap();
        let head = liar.peer(head.into(), table.address(head).unwrap());
        let answer = head
            .call::<_, StorageResponse>(Lane::Control, &request, &[], Duration::from_millis(100))
            .await;
        assert!(answer.is_err(), "{answer:?}");
    }
}

const WORK: &str = r#"
mkdir two user; dfs mount two
dfs user add alice --uid 2001 --to alice > /dev/null; mkdir $M/v; chown 2001 $M/v; dfs mount --cluster alice/cluster.toml user
for n in {1..20}; do
    echo $n > $M/n; is "$(cat two/n)" $n; mv two/n two/m; [ ! -e $M/n ]
    echo $n >> user/v/log; echo $n >> two/v/log
done
is "$(cat $M/v/log)" "$(seq 20 | sed p)"; cmp <(seq 300000) two/kept
raised NODE_OUTVOTED; says 'storage-2.*byzantine' dfs risk --live
"#;

#[test]
fn a_server_that_lies_to_everybody_changes_nothing() {
    let cluster = DevCluster::up_with(&["--byzantine"]);
    script(&cluster, "seq 300000 > $M/kept; sync $M/kept");
    let inode = std::os::unix::fs::MetadataExt::ino(&fs::metadata(cluster.mount.join("kept")).unwrap());
    let name = cluster.leader();
    cluster.kill(&name);

    let config: ClusterConfig = toml::from_str(&fs::read_to_string(cluster.config()).unwrap()).unwrap();
    let (runtime, service) = (tokio::runtime::Runtime::new().unwrap(), Arc::new(Liar::default()));
    runtime.block_on(async {
        let stolen = Credentials::load(&cluster.data.join("nodes").join(&name).join("credentials")).unwrap();
        let (_, address) = config
            .meta_addresses()
            .find(|&(id, _)| id == MetaId(stolen.name().number))
            .unwrap();
        let liar = Endpoint::bind(&stolen, address).await.unwrap();
        let (serving, service) = (liar.clone(), Arc::clone(&service));
        tokio::spawn(async move { serving.serve(service, CancellationToken::new()).await });

        let host = Endpoint::client(&Credentials::load(&cluster.data.join("credentials")).unwrap())
            .await
            .unwrap();
        let group = Arc::new(GroupLeader::new(host, Role::Meta, config.meta_addresses()).unwrap());
        let MetaResponse::Status(status) = group
            .ask_quorum(&MetaRequest::Status, Instant::now() + DEADLINE)
            .await
            .unwrap()
        else {
            panic!("no status");
        };
        try_to_purge(&liar, &config, &status.routing, inode).await;

        let chunk = ChunkId {
            data: DataId::numbered(inode),
            index: ChunkIndex(0),
        };
        let report = MetaRequest::Outvoted(Outvoted {
            node: StorageId(2),
            chunk,
        });
        group.ask_quorum(&report, Instant::now() + DEADLINE).await.unwrap();
    });
    script(&cluster, WORK);
    assert!(service.0.load(Ordering::Relaxed) > 100, "the liar was hardly asked");
}
