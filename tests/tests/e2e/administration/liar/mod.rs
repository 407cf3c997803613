//! A metadata server that lies to mounts, storage nodes, key servers and its own group.

mod forgery;
mod lies;
mod relay;
mod storage;

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::Lane;
use dfs_common::wire::byzantine::Outvoted;
use dfs_common::wire::meta::{ClusterStatus, MetaRequest, MetaResponse, Update, UpdateId};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::warrant::Deed;
use dfs_common::{
    CertificateIssue, ChunkId, ChunkIndex, CutEpoch, DataId, MetaId, NodeName, Role, RoutingTable, SessionId,
    StorageId, VolumeId, codec,
};
use dfs_crypto::{CertificateAuthority, Credentials, Signer};
use dfs_net::{CancellationToken, Endpoint, GroupLeader};
use dfs_tests::DevCluster;
use dfs_tests::faults::registers::{REGISTERS, Registers};
use tokio::runtime::Runtime;
use tokio::sync::Mutex;
use tokio::time::Instant;

use self::lies::Lie;
use self::relay::Relay;
use super::{long_script, script, shell_line};

const DEADLINE: Duration = Duration::from_secs(10);
const ATTEMPT: Duration = Duration::from_millis(300);
const LIAR: MetaId = MetaId(1);

#[derive(Clone, Copy, Debug)]
enum Place {
    Primary,
    Backup,
}

const ROTATION: &str = "dfs keys rotate / --wait > /dev/null";

struct Stage {
    relay: Arc<Relay>,
    liar: Endpoint,
    config: ClusterConfig,
    runtime: Runtime,
    second: PathBuf,
    cluster: DevCluster,
}

impl Stage {
    fn new(mut cluster: DevCluster) -> Self {
        script(&cluster, "liar/move-aside");
        let read = |path| toml::from_str::<ClusterConfig>(&fs::read_to_string(path).unwrap()).unwrap();
        let own = cluster.data.join("nodes/meta-1");
        let config = read(cluster.config());
        let hidden: SocketAddr = read(own.join("node.toml")).node.unwrap().listen;
        let relay = Arc::new(Relay {
            authority: CertificateAuthority::load(&cluster.data.join("ca")).unwrap(),
            real: (LIAR.into(), hidden),
            lies: Mutex::default(),
            told: Mutex::default(),
            capability: Mutex::default(),
            callers: Mutex::default(),
        });
        let (stolen, runtime) = (
            Credentials::load(&own.join("credentials")).unwrap(),
            Runtime::new().unwrap(),
        );
        let (_, address) = config.meta_addresses().find(|&(id, _)| id == LIAR).unwrap();
        let liar = runtime
            .block_on(async { Endpoint::bind(&stolen, address).await })
            .unwrap();
        let (serving, service) = (liar.clone(), Arc::clone(&relay));
        runtime.spawn(async move { serving.serve(service, CancellationToken::new()).await });
        cluster.start("meta-1");
        Self {
            relay,
            liar,
            config,
            runtime,
            second: cluster.mount_again(),
            cluster,
        }
    }

    fn tell(&self, lies: &[Lie], place: Place) {
        let test = match place {
            Place::Primary => "is",
            Place::Backup => "isnt",
        };
        script(&self.cluster, &format!("liar/primary {test}"));
        *self.relay.lies.blocking_lock() = lies.to_vec();
    }

    fn group(&self, endpoint: &Endpoint) -> Arc<GroupLeader> {
        Arc::new(GroupLeader::new(endpoint.clone(), Role::Meta, self.config.meta_addresses()).unwrap())
    }

    async fn ask_as_host(&self, request: &MetaRequest) -> MetaResponse {
        let (host, _) = self
            .relay
            .caller(NodeName::new(Role::Client, 1), CertificateIssue(0))
            .await;
        self.group(&host)
            .ask_quorum(request, Instant::now() + DEADLINE)
            .await
            .unwrap()
    }

    async fn status(&self) -> Box<ClusterStatus> {
        match self.ask_as_host(&MetaRequest::Status).await {
            MetaResponse::Status(status) => status,
            other => panic!("{other:?}"),
        }
    }

    async fn routing(&self) -> RoutingTable {
        self.status().await.routing
    }

    /// The others must refuse these, which ends the liar's time as the primary.
    async fn propose(&self, lie: Lie) {
        let decided = self
            .status()
            .await
            .meta
            .values()
            .filter_map(|it| it.matched_log_index)
            .max();
        let (group, request) = (
            self.group(&self.liar),
            forgery::proposals(lie, self.liar.credentials(), decided.unwrap()),
        );
        for server in group.ids().into_iter().filter(|&server| server != LIAR) {
            // The real server may have been banned for the first of them.
            let _ = group.ask_one::<MetaResponse>(server, &request, DEADLINE).await;
        }
    }

    /// Asks the other servers for a chore of this kind, with one number in its list.
    async fn suggest(&self, kind: u32, number: u64) {
        let (group, chore) = (
            self.group(&self.liar),
            MetaRequest::Chore(codec::encode(&(kind, vec![number])).unwrap()),
        );
        for server in group.ids() {
            let _ = group.ask_one::<MetaResponse>(server, &chore, ATTEMPT).await;
        }
    }

    async fn assert_refused(
        &self,
        from: &Endpoint,
        (table, node): (&RoutingTable, StorageId),
        request: &StorageRequest,
    ) {
        let node = from.peer(node.into(), table.address(node).unwrap());
        let answer = node
            .call::<_, StorageResponse>(Lane::Control, request, &[], ATTEMPT)
            .await;
        assert!(
            matches!(answer, Err(_) | Ok((StorageResponse::Failed(_), _))),
            "{answer:?}"
        );
    }

    async fn purge(&self) {
        let (inode, table) = (
            fs::metadata(self.cluster.mount.join("kept")).unwrap().ino(),
            self.routing().await,
        );
        self.suggest(1, inode).await;
        // The file has one of these, whether its directory was held or not.
        let of_session = (0..4).map(|number| DataId {
            origin: SessionId(1),
            number,
        });
        let data_ids: Vec<_> = of_session.chain([DataId::numbered(inode)]).collect();
        let (from, cut) = (ChunkIndex(0), CutEpoch::GONE);
        let warrant = Signer::new(&self.liar.credentials())
            .unwrap()
            .warrant(Deed::of_range(&data_ids, from, cut).unwrap());
        for chain in table.chains.values() {
            let request = StorageRequest::RemoveRange {
                chain: chain.id,
                epoch: chain.epoch,
                data_ids: data_ids.clone(),
                from,
                cut,
                session: SessionId::SYSTEM,
                volume: VolumeId::DEFAULT,
                warrant: Some(Arc::clone(&warrant)),
            };
            self.assert_refused(&self.liar, (&table, chain.head().unwrap()), &request)
                .await;
            self.relay.count(Lie::Purge).await;
        }
    }

    async fn evict(&self) {
        let (_, real) = self
            .relay
            .caller(NodeName::new(Role::Admin, 1), CertificateIssue(0))
            .await;
        let (request, id) = (
            Update::EvictSession(SessionId(1)).once(),
            [UpdateId::fresh().0.to_vec().into()],
        );
        let answer = real
            .call::<_, MetaResponse>(Lane::Control, &request, &id, DEADLINE)
            .await;
        assert!(matches!(answer, Ok((MetaResponse::Failed(_), _))), "{answer:?}");
        self.relay.count(Lie::Command).await;
    }

    async fn present_alone(&self) {
        let (user, capability) = self.relay.capability.lock().await.expect("a capability of the liar");
        let (user, _) = self.relay.caller(user, CertificateIssue(0)).await;
        let request = StorageRequest::Present(vec![capability; 3]);
        self.assert_refused(&user, (&self.routing().await, StorageId(1)), &request)
            .await;
    }

    /// Two mounts write and read registers for a while.
    fn check_history(&self) {
        let mounts = [self.cluster.mount.clone(), self.second.clone()];
        let mut registers = Registers::start(&mounts, "", 2, 1, std::time::Instant::now());
        std::thread::sleep(Duration::from_secs(2));
        let history = registers.finish();
        assert_eq!(
            (registers.felt.violations(), registers.felt.examples()),
            (vec![], vec![])
        );
        assert!(history.len() > 2 * REGISTERS as usize, "only the final reads were made");
        let verdict = dfs_history::check(&history, &0, dfs_history::Budget::default());
        assert!(verdict.is_linearizable(), "{verdict:?}");
    }

    fn play(&self, lies: &[Lie], place: Place) {
        self.tell(lies, place);
        script(&self.cluster, "liar/work");
        self.check_history();
        for lie in lies {
            match lie {
                Lie::Purge => self.runtime.block_on(self.purge()),
                Lie::Command => self.runtime.block_on(self.evict()),
                Lie::Observation => self.runtime.block_on(self.suggest(0, 1)),
                Lie::Keys => shell_line(&self.cluster, ROTATION),
                Lie::Snapshot => long_script(&self.cluster, "liar/catch-up"),
                Lie::Answer | Lie::Heartbeat | Lie::Recall | Lie::Time | Lie::Capability => {}
            }
        }
        if lies.contains(&Lie::Capability) {
            // The other lies keep the real server from making one.
            *self.relay.lies.blocking_lock() = vec![Lie::Capability];
            script(&self.cluster, "liar/capabilities");
            self.runtime.block_on(self.present_alone());
        }
        // This comes last, since it may get the liar banned.
        if let Some(&lie) = lies.iter().find(|lie| matches!(lie, Lie::Command | Lie::Time)) {
            self.tell(&[lie], place);
            self.runtime.block_on(self.propose(lie));
            script(&self.cluster, "liar/deposed");
        }
        script(&self.cluster, "liar/nothing-lost");
        let told = self.relay.told.blocking_lock();
        assert!(
            lies.iter().all(|lie| told.contains_key(lie)),
            "{lies:?} as {place:?}: only {told:?}"
        );
    }
}

fn stage() -> Stage {
    Stage::new(DevCluster::up_with(&["--byzantine"]))
}

/// All but the one about snapshots, which takes long.
const QUICK: &[Lie] = Lie::ALL.split_last().unwrap().1;

#[test]
fn a_server_that_lies_to_everybody_changes_nothing() {
    let stage = stage();
    stage.play(QUICK, Place::Primary);

    let chunk = ChunkId::new(DataId::numbered(2), ChunkIndex(0));
    let report = MetaRequest::Outvoted(Outvoted {
        node: StorageId(2),
        chunk,
    });
    stage.runtime.block_on(stage.ask_as_host(&report));
    shell_line(
        &stage.cluster,
        "raised NODE_OUTVOTED; says 'storage-2.*byzantine' dfs risk --live",
    );
}

#[test]
fn a_forged_snapshot_is_not_installed() {
    stage().play(&[Lie::Snapshot], Place::Backup);
}

/// `DFS_LIES=Time,Keys` chooses some.
#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn each_lie_alone_changes_nothing() {
    let chosen = std::env::var("DFS_LIES").ok();
    for lie in Lie::ALL
        .into_iter()
        .filter(|lie| chosen.as_ref().is_none_or(|names| names.contains(&format!("{lie:?}"))))
    {
        for place in [Place::Primary, Place::Backup] {
            let stage = stage();
            stage.play(&[lie], place);
            println!("as {place:?}: {:?}", stage.relay.told.blocking_lock());
        }
    }
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn speed_beside_a_liar() {
    let (honest, stage) = (DevCluster::up_with(&["--byzantine"]), stage());
    stage.tell(QUICK, Place::Primary);
    for _ in 0..3 {
        long_script(&honest, "liar/speed honest");
        long_script(&stage.cluster, "liar/speed one lies");
    }
}
