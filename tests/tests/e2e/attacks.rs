//! Strangers and single clients must not get in the way of others. For attacks at full size, see
//! `attack --help`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::{ClusterId, Error, NodeName, Role, codec};
use dfs_crypto::CertificateAuthority;
use dfs_net::{CancellationToken, Endpoint, Incoming, Outgoing, Service};
use dfs_tests::DevCluster;
use dfs_tests::attack::{Attack, Target, handshakes, wage};

/// Nobody may wait longer than this for anything, however busy two cores are with the attack
/// itself.
const LONGEST: Duration = Duration::from_secs(2);

#[test]
fn others_work_on_while_the_cluster_is_attacked() {
    let cluster = DevCluster::up();
    let target = Target::new(&cluster.data).unwrap();
    let attacks = [
        (Attack::Strangers, 300),
        (Attack::ForgedDeath, 1),
        (Attack::Handshakes, 1_000),
        (Attack::Waits, 2_000),
        (Attack::Payloads, 4),
        (Attack::DeepTree, 2),
        (Attack::Setuid, 1),
    ];
    for attack in attacks {
        let outcome = wage(&target, &[attack], Duration::from_secs(1), Duration::from_secs(4)).unwrap();
        println!("{attack:?}: {outcome:#?}");
        assert_eq!(outcome.during.errors, Vec::<String>::new(), "{attack:?}");
        assert!(outcome.during.longest < LONGEST, "{attack:?}: {}", outcome.during);
        assert!(outcome.told.iter().all(|(_, told)| told.is_ok()), "{:?}", outcome.told);
        assert!(outcome.healthy_after.is_some(), "{attack:?}: {}", cluster.logs());
    }
}

struct Echo;

impl Service for Echo {
    type Request = u32;

    async fn call(&self, request: Incoming<u32>) -> Result<Outgoing, Error> {
        Ok(Outgoing {
            header: codec::encode(&request.request)?,
            payload: Vec::new(),
        })
    }
}

/// A packet that begins a handshake keeps a server busy for two seconds if its sender never
/// answers. So a few hundred of them could keep everybody else out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handshakes_from_forged_addresses_keep_nobody_out() {
    let authority = CertificateAuthority::generate(ClusterId([1; 16])).unwrap();
    let local: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let name = NodeName::new(Role::Storage, 1);
    let server = Endpoint::bind(&authority.issue(name).unwrap(), local).await.unwrap();
    let address = server.local_address();
    tokio::spawn(async move { server.serve(Arc::new(Echo), CancellationToken::new()).await });
    let forged = tokio::net::UdpSocket::bind(local).await.unwrap();
    for packet in handshakes::beginnings(2_000).await.unwrap() {
        forged.send_to(&packet, address).await.unwrap();
    }
    let honest = authority.issue(NodeName::new(Role::Client, 1)).unwrap();
    let honest = Endpoint::bind(&honest, local).await.unwrap();
    let answer = honest
        .peer(name, address)
        .call::<_, u32>(Lane::Bulk, &7_u32, &[], Duration::from_secs(1))
        .await;
    assert_eq!(answer.unwrap().0, 7);
}
