//! A storage node whose copy has become wrong under sound checksums.

use std::fs;
use std::sync::Arc;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::Lane;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::storage::{ForwardRequest, MutateRequest, Mutation, StorageRequest, StorageResponse};
use dfs_common::{BlockIndex, CutEpoch, Generation, HybridClock, Level, NodeName, RequestId, Role, VolumeId};
use dfs_crypto::CertificateAuthority;
use dfs_net::{Endpoint, GroupLeader};
use dfs_tests::DevCluster;
use tokio::time::Instant;

use super::{DEADLINE, long_script, script};

/// Makes the tail of each chain punch holes into its first chunk, in the name of the second member.
async fn punch_tails(cluster: &DevCluster) {
    let config: ClusterConfig = toml::from_str(&fs::read_to_string(cluster.config()).unwrap()).unwrap();
    let authority = CertificateAuthority::load(&cluster.data.join("ca")).unwrap();
    let endpoint = async |name| Endpoint::client(&authority.issue(name).unwrap()).await.unwrap();
    let admin = endpoint(NodeName::new(Role::Admin, 1)).await;
    let group = Arc::new(GroupLeader::new(admin.clone(), Role::Meta, config.meta_addresses()).unwrap());
    let Ok(MetaResponse::Status(status)) = group.ask(&MetaRequest::Status, Instant::now() + DEADLINE).await else {
        panic!("no status")
    };
    for chain in status.routing.chains.values() {
        let [_, second, tail] = chain.serving().collect::<Vec<_>>()[..] else {
            panic!("{chain:?}")
        };
        let ask = async |from: &Endpoint, request: StorageRequest| -> StorageResponse {
            let tail = from.peer(tail.into(), status.routing.address(tail).unwrap());
            tail.call(Lane::Bulk, &request, &[], DEADLINE).await.unwrap().0
        };
        let list = StorageRequest::ListChunks {
            chain: chain.id,
            after: None,
            limit: 1,
            deep: false,
        };
        let StorageResponse::Chunks { chunks, .. } = ask(&admin, list).await else {
            panic!("no list")
        };
        let Some(found) = chunks.first() else { continue };
        let forward = ForwardRequest {
            version: found.version.successor(chain.epoch),
            before: found.version,
            request: MutateRequest {
                chain: chain.id,
                epoch: chain.epoch,
                chunk: found.chunk,
                id: RequestId::SYSTEM,
                level: Level::All,
                sync: false,
                uncut_since: None,
                cut: CutEpoch::NONE,
                mutation: Mutation::Punch {
                    first: BlockIndex(0),
                    blocks: 2,
                },
                volume: VolumeId::DEFAULT,
                warrant: None,
            },
            stamp: HybridClock::default(),
            everywhere: true,
            generation: Generation::NONE,
        };
        let answer = ask(&endpoint(second.into()).await, StorageRequest::Forward(forward)).await;
        assert!(!matches!(answer, StorageResponse::Failed(_)), "{answer:?}");
    }
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn an_outvoted_node_is_named_and_repairs_its_copy() {
    let cluster = DevCluster::up();
    script(&cluster, "liar/fill");
    tokio::runtime::Runtime::new().unwrap().block_on(punch_tails(&cluster));
    long_script(&cluster, "liar/repair");
}
