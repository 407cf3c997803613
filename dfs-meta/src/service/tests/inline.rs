//! A server of protocol 36 cannot decode commands about inline files, so none enters the log early.

use dfs_common::inline::{InlineContent, Placement, SealedBlock};
use dfs_common::units::SEAL_SIZE_BYTES;
use dfs_common::wire::inline::InlineRequest;
use dfs_common::wire::lease::LeasedAnswer;
use dfs_common::wire::meta::{ChangeRequest, MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{Caller, NamespaceAnswer, NamespaceOp, NewData, WrappedKey};
use dfs_common::wire::transaction::{Action, Atomic, Content, Step};
use dfs_common::{ErrorCode, InodeId, NodeName, Role, SequenceNumber, SessionId, VolumeChange, VolumeId};
use dfs_namespace::command::CommandKind;

use super::{CLIENT, World, name};

fn put(session: SessionId) -> NamespaceOp {
    let content = InlineContent {
        volume: VolumeId::DEFAULT,
        data: NewData::OfSession(1).id(session, InodeId::ROOT),
        key: WrappedKey {
            kek_version: 1,
            bytes: vec![7; 60],
        },
        block: SealedBlock(vec![1; SEAL_SIZE_BYTES + 1]),
    };
    let action = Action::Put {
        content: Content::Inline(Box::new(content)),
        length_bytes: 1,
        mode: 0o644.into(),
    };
    let path = vec![name("small")];
    NamespaceOp::Atomic(Box::new(Atomic {
        root: InodeId::ROOT,
        steps: vec![Step { path, action }],
        ..Atomic::default()
    }))
}

fn lookup(session: SessionId, file: &str) -> MetaRequest {
    let (parent, name, xattr) = (InodeId::ROOT, name(file), b"user.s3".to_vec());
    MetaRequest::Inline(session, InlineRequest::Lookup { parent, name, xattr })
}

async fn check_only_inline_files_come_with_a_block(world: &World, session: SessionId) {
    let block = Ok(NamespaceAnswer::Xattr(vec![1; SEAL_SIZE_BYTES + 1]));
    let absent = Some(ErrorCode::NoAttribute);
    for (file, xattr, wanted) in [
        ("small", absent, Some(&block)),
        ("file", absent, None),
        ("missing", None, None),
    ] {
        let MetaResponse::Leased(LeasedAnswer::Read { answers, .. }) = world.call(CLIENT, lookup(session, file)).await
        else {
            panic!("no answer about {file}");
        };
        assert_eq!(answers.get(1).map(|it| it.as_ref().unwrap_err().code), xattr, "{file}");
        assert_eq!(answers.get(2), wanted, "{file}");
    }
}

fn refusal(response: MetaResponse) -> Option<ErrorCode> {
    match response {
        MetaResponse::Failed(error) => Some(error.code),
        MetaResponse::Change(answer) => answer.outcome.err().map(|error| error.code),
        _ => None,
    }
}

#[tokio::test]
async fn nothing_about_inline_files_is_proposed_before_the_upgrade_is_finalized() {
    let world = World::start();
    world.storage().await;
    let session = world.session().await;
    let (inode, placement) = (world.create(session, 1, "file").await, Placement::Moving);
    let change = |sequence, op| {
        MetaRequest::Change(ChangeRequest {
            session,
            sequence: SequenceNumber(sequence),
            answered_below: SequenceNumber(2),
            caller: Caller { uid: 0, gid: 0 },
            op,
            hold: None,
            shown: None,
        })
    };
    let files = InlineRequest::Files {
        claim: None,
        names: vec![(InodeId::ROOT, name("file"))],
    };
    let limit = Update::SetVolume {
        directory: InodeId::ROOT,
        change: VolumeChange::InlineBytes(0),
    };
    // With the answer of the state. The root is no volume.
    let requests = [
        (CLIENT, change(2, put(session)), None),
        (CLIENT, change(3, NamespaceOp::Place { inode, placement }), None),
        (
            CLIENT,
            MetaRequest::Inline(session, InlineRequest::Limit(VolumeId::DEFAULT)),
            None,
        ),
        (CLIENT, MetaRequest::Inline(session, InlineRequest::Block(inode)), None),
        (CLIENT, MetaRequest::Inline(session, files), None),
        (CLIENT, lookup(session, "file"), None),
        (
            NodeName::new(Role::Admin, 1),
            limit.once(),
            Some(ErrorCode::InvalidArgument),
        ),
    ];
    for (peer, request, _) in &requests {
        let response = world.call(*peer, request.clone()).await;
        assert_eq!(refusal(response), Some(ErrorCode::BadMessage), "{request:?}");
    }
    for sequence in [2, 3].map(SequenceNumber) {
        assert!(!world.shared.state.is_answered(session, sequence).unwrap());
    }
    world.service.submit(CommandKind::Finalize(37)).unwrap();
    for (peer, request, wanted) in &requests {
        assert_eq!(
            refusal(world.call(*peer, request.clone()).await),
            *wanted,
            "{request:?}"
        );
    }
    check_only_inline_files_come_with_a_block(&world, session).await;
    world.stop().await;
}
