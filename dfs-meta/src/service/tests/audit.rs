//! Refused requests get into the audit trail, and a flood of them does not fill it.

use std::time::Duration;

use dfs_audit::{Checkpoint, Note, Segment};
use dfs_common::wire::audit::{AuditAnswer, AuditRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{ClusterId, ErrorCode, InodeId, NodeName, Role, UserId};
use dfs_crypto::CertificateAuthority;

use super::{CLIENT, World};
use crate::service::audit::witness::Witness;

const ADMIN: NodeName = NodeName::new(Role::Admin, 1);

impl World {
    async fn audit(&self, peer: NodeName, request: AuditRequest) -> AuditAnswer {
        match self.call(peer, MetaRequest::Audit(request)).await {
            MetaResponse::Audit(answer) => answer,
            other => panic!("{other:?}"),
        }
    }

    /// Records without their times, once the last one has these words.
    async fn records_until(&self, words: &str) -> Vec<String> {
        for _ in 0..200 {
            let request = AuditRequest::Read { from: Some(0) };
            let AuditAnswer::Segments { segments, .. } = self.audit(ADMIN, request).await else {
                panic!("no segments")
            };
            let segments: Vec<_> = segments.iter().map(|bytes| Segment::read(bytes).unwrap()).collect();
            let records = segments.iter().flat_map(Segment::records);
            let records: Vec<String> = records.map(|it| it.split_once(' ').unwrap().1.to_owned()).collect();
            if records.last().is_some_and(|last| last.contains(words)) {
                return records;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("no record with {words}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_recorded_and_a_flood_is_counted() {
    let world = World::start();
    let refused = world.call(CLIENT, MetaRequest::Principals).await;
    assert!(matches!(refused, MetaResponse::Failed(error) if error.code == ErrorCode::Unauthorized));
    let records = world.records_until("client-7 may not administer").await;
    assert_eq!(records.len(), 1);
    assert!(
        records[0].starts_with("client-7 0 request denied=Unauthorized"),
        "{records:?}"
    );

    let user = NodeName::from(UserId(1_000));
    for n in 0..10_000 {
        let inode = InodeId(n);
        world.audit(user, AuditRequest::Refused { inode, writes: false }).await;
    }
    let records = world.records_until("more refusals").await;
    assert!(records.len() < 400, "{} records", records.len());
    assert!(
        records[1].starts_with("client-1000 0 open inode=0 denied=AccessDenied"),
        "{}",
        records[1]
    );
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_signs_each_checkpoint_once_and_remembers_it() {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("checkpoints");
    let credentials = CertificateAuthority::generate(ClusterId([3; 16])).unwrap();
    let credentials = credentials.issue(NodeName::new(Role::Meta, 1)).unwrap();
    let open = || Witness::open(&credentials, file.clone()).unwrap();
    let (world, mut witness) = (World::start(), open());
    let sign = |witness: &Witness, world: &World| {
        let state = &world.shared.state;
        let next = state.audit_checkpoint().unwrap().unwrap();
        witness.sign(&next, |signed| Ok(state.audit_continues(signed, &next)?))
    };
    for round in 1..=3 {
        world.session().await;
        let AuditAnswer::Checkpoint(records) = world.audit(ADMIN, AuditRequest::Checkpoint).await else {
            panic!("no checkpoint")
        };
        assert_eq!(records, round);
        let note = sign(&witness, &world).unwrap();
        assert_eq!(sign(&witness, &world).as_ref(), Ok(&note));
        assert_eq!(note.text.parse::<Checkpoint>().unwrap().records, records);
        let kept = Note::parse_all(&std::fs::read_to_string(&file).unwrap());
        assert_eq!((kept.len() as u64, kept.last()), (round, Some(&note)));
        witness = open();
    }
    // It has signed another history than this one.
    let other = World::start();
    for _ in 0..4 {
        other.session().await;
    }
    other.audit(ADMIN, AuditRequest::Checkpoint).await;
    assert_eq!(sign(&witness, &other).unwrap_err().code, ErrorCode::Corrupt);
    world.stop().await;
    other.stop().await;
}
