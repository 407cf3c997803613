//! Every update takes effect once, whether its copies come together or late.

use dfs_common::conflict::{ConflictId, Resolution};
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::clones::{BaseAge, BaseRequest};
use dfs_common::wire::gateway::{GatewayToken, Limited, Proof, Rate};
use dfs_common::wire::keys::KeyEvent;
use dfs_common::wire::meta::{AllowanceRequest, NodeAction, Update};
use dfs_common::wire::removal::RemovalAction;
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotChange, Unpaused};
use dfs_common::{
    CertificateIssue, HealthCode, Level, MetaPlace, Owner, Permissions, PrincipalChange, PrincipalKind, TokenRequest,
    User, VolumeChange, VolumeId, VolumeLimits,
};

use super::*;

const ADMIN: NodeName = NodeName::new(Role::Admin, 1);

/// A new kind of update does not compile until it has a number, and then needs a case below.
const fn kind(update: &Update) -> usize {
    match update {
        Update::OpenSession { .. } => 0,
        Update::Allow(_) => 1,
        Update::IssueToken { .. } => 2,
        Update::RevokeToken(_) => 3,
        Update::ResolveConflict { .. } => 4,
        Update::EmptyTrash(_) => 5,
        Update::Administer { .. } => 6,
        Update::PauseResyncs(_) => 7,
        Update::SetWriteFloor(_) => 8,
        Update::MoveServer { .. } => 9,
        Update::EvictSession(_) => 10,
        Update::SetVolume { .. } => 11,
        Update::ChangePrincipals(_) => 12,
        Update::Revoke(_) => 13,
        Update::Mute { .. } => 14,
        Update::SetAudit(_) => 15,
        Update::SetAuditDays(_) => 16,
        Update::RecordKeyEvent { .. } => 17,
        Update::ChangeFeed(_) => 18,
        Update::CreateSnapshots(..) => 19,
        Update::ChangeSnapshots(_) => 20,
        Update::KeepBase(_) => 21,
        Update::IssueGatewayToken(_) => 22,
        Update::OpenGatewaySession { .. } => 23,
        Update::SetRate(..) => 24,
        Update::Finalize(_) => 25,
        Update::Removal(..) => 26,
        Update::ImportUsers(_) => 27,
        Update::Tier(_) => 28,
        // It freezes the state for good, so it has a test of its own.
        Update::Convert => 29,
    }
}

struct Sent<'a> {
    world: &'a World,
    all: Vec<(NodeName, MetaRequest, MetaResponse)>,
    kinds: BTreeSet<usize>,
}

/// Without the parts that say what is true at the time of the answer.
fn essence(answer: MetaResponse) -> String {
    match answer {
        MetaResponse::SessionOpened { session, .. } => session.to_string(),
        other => format!("{other:?}"),
    }
}

impl Sent<'_> {
    /// Sends two copies at once.
    async fn send(&mut self, peer: NodeName, update: Update) -> MetaResponse {
        self.kinds.insert(kind(&update));
        let request = update.once();
        let copy = || Box::pin(self.world.call(peer, request.clone()));
        let (first, second) = tokio::join!(copy(), copy());
        assert_eq!(essence(first.clone()), essence(second), "{request:?}");
        self.all.push((peer, request, first.clone()));
        first
    }

    async fn done(&mut self, update: Update) {
        assert_eq!(
            self.send(ADMIN, update.clone()).await,
            MetaResponse::Administered,
            "{update:?}"
        );
    }

    /// Each of these is followed by one that a late copy of it would undo.
    async fn settings(&mut self, directory: InodeId) {
        for (round, action) in [(1, NodeAction::BeginMaintenance), (2, NodeAction::EndMaintenance)] {
            let address = SocketAddr::from(([127, 0, 0, 9], 7000 + round as u16));
            let place = MetaPlace {
                address,
                issue: CertificateIssue(0),
            };
            let limits = VolumeLimits {
                bytes: Some(u64::from(round) << 30),
                inodes: None,
            };
            for update in [
                Update::Administer {
                    node: StorageId(1),
                    action,
                },
                Update::PauseResyncs(round == 1),
                Update::SetWriteFloor(if round == 1 { Level::All } else { Level::One }),
                Update::MoveServer {
                    server: MetaId(2).into(),
                    place,
                },
                Update::SetVolume {
                    directory,
                    change: VolumeChange::Limits(limits),
                },
                Update::Mute {
                    code: HealthCode::NodeDown,
                    seconds: 600 * round,
                },
                Update::SetAudit(AuditSettings {
                    keep_bytes: u64::from(round) << 20,
                    hosts: true,
                }),
                Update::SetAuditDays(round),
                Update::Finalize(dfs_common::wire::upgrade::Finalize {
                    protocol: dfs_common::wire::PROTOCOL_VERSION,
                    silent: dfs_common::wire::upgrade::Silent::Ignored,
                }),
                Update::ChangeFeed(dfs_common::wire::feed::FeedChange::RecordWrites(round == 2)),
            ] {
                self.done(update).await;
            }
        }
    }

    async fn repeat_all(self) {
        let world = self.world;
        let before = rows(world);
        for (number, (peer, request, first)) in self.all.into_iter().enumerate().rev() {
            let late = world.call(peer, request.clone()).await;
            // These two belong to the session, which has been evicted.
            if number == 0 || matches!(first, MetaResponse::Base(..)) {
                assert!(matches!(late, MetaResponse::Failed(error) if error.code == ErrorCode::SessionExpired));
            } else {
                assert_eq!(essence(late), essence(first), "{request:?}");
            }
            assert!(rows(world) == before, "{request:?} has changed something");
        }
    }

    async fn snapshots(&mut self) {
        let new = NewSnapshots {
            volumes: vec![VolumeId::DEFAULT],
            name: "once".parse().unwrap(),
            made_by: MadeBy::Administrator,
            held_until: None,
        };
        self.send(ADMIN, Update::CreateSnapshots(new, Unpaused::Ignore)).await;
        let made = self.world.shared.state.snapshots();
        assert_eq!(made.len(), 1);
        for year in [1, 2] {
            let until = dfs_common::Timestamp::from_nanos(year * 1_000_000_000_000_000_000 + 1);
            self.done(Update::ChangeSnapshots(SnapshotChange::Hold(made[0].id, until)))
                .await;
        }
    }

    async fn base(&mut self, session: SessionId) {
        let create = dfs_namespace::testing::create_op(InodeId::ROOT, "f");
        let NamespaceChange::Entry { attributes, .. } = self.world.change(session, 2, create).await else {
            panic!("no file")
        };
        let (source, target) = (attributes.inode, attributes.inode);
        let kept = self
            .send(
                CLIENT,
                Update::KeepBase(BaseRequest {
                    session,
                    source,
                    target,
                    age: BaseAge::New,
                }),
            )
            .await;
        assert!(matches!(kept, MetaResponse::Base(..)), "{kept:?}");
    }

    async fn gateways(&mut self) {
        let user = User {
            name: "bob".parse().unwrap(),
            uid: 1_600,
            gid: 1_600,
            groups: [].into(),
            roles: [].into(),
            disabled: false,
        };
        let request = GatewayToken {
            proof: Proof::S3Key,
            user: Some(user.name.clone()),
            permissions: dfs_common::Permissions::ALL,
            seconds: None,
        };
        self.send(
            ADMIN,
            Update::ChangePrincipals(PrincipalChange::Add(user, PrincipalKind::Person)),
        )
        .await;
        let MetaResponse::TokenRecorded(token) = self.send(ADMIN, Update::IssueGatewayToken(request)).await else {
            panic!("no key")
        };
        let opened = self
            .send(
                CLIENT,
                Update::OpenGatewaySession {
                    label: "gateway".into(),
                    token,
                },
            )
            .await;
        assert!(matches!(opened, MetaResponse::SessionOpened { .. }), "{opened:?}");
        self.done(Update::SetRate(Limited::Everybody, Some(Rate::Unlimited)))
            .await;
        self.done(Update::SetRate(Limited::Everybody, None)).await;
        for rate_bytes in [1 << 20, 0] {
            self.done(Update::Tier(dfs_common::wire::tiering::TierChange::SetRate(rate_bytes)))
                .await;
        }
        let carol = dfs_common::wire::import::ImportedUser::named("carol".parse().unwrap());
        let imported = self.send(ADMIN, Update::ImportUsers(vec![carol])).await;
        assert!(
            matches!(&imported, MetaResponse::Imported(it) if it.added == 1),
            "{imported:?}"
        );
    }

    async fn users(&mut self, inode: InodeId) {
        let user = User {
            name: "alice".parse().unwrap(),
            uid: 1_500,
            gid: 1_500,
            groups: [].into(),
            roles: ["admin".parse().unwrap()].into(),
            disabled: false,
        };
        let added = self
            .send(
                ADMIN,
                Update::ChangePrincipals(PrincipalChange::Add(user.clone(), PrincipalKind::Person)),
            )
            .await;
        assert!(matches!(added, MetaResponse::UserAdded(_)), "{added:?}");
        let request = TokenRequest {
            inode,
            permissions: Permissions::READ,
            seconds: 600,
            holder: None,
            user: Some(user.name),
        };
        self.send(ADMIN, Update::IssueToken { request, within: None }).await;
        let tokens = self.world.shared.state.tokens(None).unwrap();
        assert_eq!(tokens.len(), 1);
        self.done(Update::RevokeToken(tokens[0].id)).await;
    }
}

/// All rows but those of findings, which a background task changes.
fn rows(world: &World) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut rows = Vec::new();
    let mut sink = |key: &[u8], value: &[u8]| {
        if key != b"m\x10" && !key.starts_with(b"f") {
            rows.push((key.to_vec(), value.to_vec()));
        }
        Ok(())
    };
    world.engine.machine.export(&mut sink).unwrap();
    rows
}

/// With a real clock, background tasks would change rows at any time.
#[tokio::test(start_paused = true)]
async fn copies_of_every_update_change_nothing_more() {
    let world = World::start();
    world.storage().await;
    let beats = async {
        loop {
            world.beat_all().await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let work = async {
        let mut sent = Sent {
            world: &world,
            all: Vec::new(),
            kinds: BTreeSet::new(),
        };
        let open = || Update::OpenSession {
            label: String::new(),
            token: None,
        };
        let MetaResponse::SessionOpened { session, .. } = sent.send(CLIENT, open()).await else {
            panic!("no session")
        };
        assert_eq!(world.shared.state.sessions().unwrap().len(), 1);
        let mkdir = NamespaceOp::Mkdir {
            parent: InodeId::ROOT,
            name: name("d"),
            mode: 0o777.into(),
        };
        let NamespaceChange::Entry { attributes, .. } = world.change(session, 1, mkdir).await else {
            panic!("no directory")
        };
        let inode = attributes.inode;
        Box::pin(sent.settings(inode)).await;
        Box::pin(sent.users(inode)).await;
        Box::pin(sent.snapshots()).await;
        Box::pin(sent.base(session)).await;
        let (volume, owner) = (VolumeId(1), Owner { uid: 0, gid: 0 });
        sent.send(
            CLIENT,
            Update::Allow(AllowanceRequest {
                session,
                volume,
                owner,
                file: None,
                needed: 0,
                wanted: 0,
            }),
        )
        .await;
        let (conflict, how) = (ConflictId(1), Resolution::Current);
        sent.send(
            ADMIN,
            Update::ResolveConflict {
                inode,
                conflict,
                how,
                by: String::new(),
            },
        )
        .await;
        sent.done(Update::EmptyTrash(Vec::new())).await;
        sent.send(
            NodeName::new(Role::Keys, 1),
            Update::RecordKeyEvent {
                asker: ADMIN,
                event: KeyEvent::Rotate(volume),
            },
        )
        .await;
        sent.done(Update::EvictSession(session)).await;
        sent.done(Update::Revoke(CLIENT)).await;
        // As if the host had joined again.
        sent.send(CLIENT, open()).await;
        sent.gateways().await;
        sent.send(ADMIN, Update::Removal(inode, RemovalAction::Start)).await;
        assert_eq!(sent.kinds, (0..29).collect());

        Box::pin(sent.repeat_all()).await;
    };
    tokio::select! { () = Box::pin(work) => {} () = beats => {} }
    world.stop().await;
}

#[tokio::test]
async fn copies_of_a_conversion_all_succeed() {
    let world = World::start();
    world.storage().await;
    let mut sent = Sent {
        world: &world,
        all: Vec::new(),
        kinds: BTreeSet::new(),
    };
    sent.done(Update::Convert).await;
    let before = rows(&world);
    assert_eq!(
        world.call(ADMIN, sent.all.remove(0).1).await,
        MetaResponse::Administered
    );
    assert_eq!(rows(&world), before);
    world.stop().await;
}
