//! A cluster with a volume, a mount of one kind, and a host's mount that looks on.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, Reply, Transport};
use dfs_common::policy::PolicyChange;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{Caller, XattrMode};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{
    Account, ErrorCode, HostMap, IdMap, InodeId, MetaId, Permissions, PrincipalChange, PrincipalKind, StorageId,
    TokenRequest, User, VolumeChange, VolumeLimits,
};
use dfs_namespace::command::{CommandKind, Outcome};
use parking_lot::Mutex;

use crate::harness::cluster::{Cluster, Servers};
use crate::harness::dice::Dice;
use crate::harness::tenant::{OWN_UID, Tenant};
use crate::harness::wire::{End, Wire};

pub(super) const UID: u32 = 1_000;
pub(super) const OTHER_UID: u32 = 1_001;
pub(super) const GID: u32 = 100;
pub(super) const OTHER_GID: u32 = 101;
pub(super) const ME: Caller = Caller { uid: UID, gid: GID };
pub(super) const ROOT: Caller = Caller { uid: 0, gid: 0 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Host,
    MappedHost,
    User,
    Token,
}

pub(super) const KINDS: [Kind; 4] = [Kind::Host, Kind::MappedHost, Kind::User, Kind::Token];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holds {
    Granted,
    Refused,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Setting {
    pub(super) seed: u64,
    pub(super) kind: Kind,
    pub(super) protocol: u32,
    pub(super) volume: VolumeLimits,
    pub(super) of_user: VolumeLimits,
    pub(super) of_other_group: VolumeLimits,
    pub(super) list: Option<&'static str>,
    pub(super) has_trash: bool,
}

impl Setting {
    pub(super) fn unlimited(kind: Kind) -> Self {
        let none = VolumeLimits::default();
        let list = Some("everyone=all");
        Self {
            seed: 1,
            kind,
            protocol: 37,
            volume: none,
            of_user: none,
            of_other_group: none,
            list,
            has_trash: false,
        }
    }

    pub(super) fn of(seed: u64) -> Self {
        let mut dice = Dice::new(!seed);
        let mut limits = |bytes, inodes| VolumeLimits {
            bytes: (!dice.one_in(3)).then(|| dice.between(bytes / 8, bytes)),
            inodes: dice.one_in(3).then(|| dice.between(inodes / 4, inodes)),
        };
        Self {
            seed,
            volume: limits(40_000, 24),
            of_user: limits(40_000, 24),
            of_other_group: limits(6_000, 6),
            list: *dice.pick(&[None, Some("everyone=all"), Some("everyone=read,write,delete")]),
            has_trash: dice.one_in(5),
            ..Self::unlimited(KINDS[seed as usize % KINDS.len()])
        }
    }
}

pub(super) struct Link {
    pub(super) end: End,
    holds: Holds,
    /// The last loss that the mount has reported.
    pub(super) lost: Mutex<Option<String>>,
}

impl Transport for Link {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        match request {
            MetaRequest::Reserve { .. } if self.holds == Holds::Refused => {
                return Box::pin(async { Err(ErrorCode::NotSupported.into()) });
            }
            MetaRequest::Lost { what, .. } => *self.lost.lock() = Some(what.clone()),
            _ => {}
        }
        self.end.meta(server, request)
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        self.end.storage(node, request, payload)
    }
}

pub(super) struct Site {
    pub(super) kind: Kind,
    pub(super) cluster: Arc<Cluster>,
    pub(super) top: InodeId,
    pub(super) near: Client,
    pub(super) link: Arc<Link>,
    pub(super) far: Client,
}

fn add_principal(cluster: &Cluster, kind: Kind) {
    let map = |range: &str| IdMap(vec![range.parse().unwrap()]);
    let (uid, gid, kind) = if kind == Kind::MappedHost {
        (
            OWN_UID,
            OWN_UID,
            PrincipalKind::Host(HostMap {
                uids: map("1000-1001"),
                gids: map("100-101"),
            }),
        )
    } else {
        (UID, GID, PrincipalKind::Person)
    };
    let name = "tenant".parse().unwrap();
    let user = User {
        name,
        roles: [].into(),
        uid,
        gid,
        groups: vec![OTHER_GID],
        disabled: false,
    };
    let added = cluster.submit(CommandKind::ChangePrincipals {
        change: PrincipalChange::Add(user, kind),
        secret: [1; 32],
    });
    assert!(matches!(added, Outcome::UserAdded(Ok(_))), "{added:?}");
}

async fn token(cluster: &Cluster, inode: InodeId) -> String {
    let permissions = Permissions::READ.union(Permissions::WRITE).union(Permissions::DELETE);
    let request = TokenRequest {
        inode,
        permissions,
        seconds: 3_600,
        holder: None,
        user: None,
    };
    match cluster
        .meta(Tenant::User.name(), Update::IssueToken { request, within: None }.once())
        .await
    {
        Ok(MetaResponse::TokenIssued(token)) => token,
        other => panic!("{other:?}"),
    }
}

impl Site {
    /// The oldest inodes go first, so directories leave before what was in them.
    pub(super) async fn empty_trash(&self) {
        // By then the removals are reported.
        tokio::time::sleep(Duration::from_millis(100)).await;
        let (all, _) = self
            .cluster
            .state
            .trash((dfs_common::SessionId::SYSTEM, self.top), None, 100)
            .unwrap();
        let mut ids: Vec<_> = all.iter().map(|entry| entry.id).collect();
        ids.sort_by_key(|id| id.inode);
        self.cluster.submit(CommandKind::EmptyTrash(ids));
    }

    pub(super) async fn start(setting: Setting, holds: Holds) -> Self {
        let cluster = Cluster::start(setting.seed, Servers::NEW, false);
        cluster.submit(CommandKind::BeginWith(setting.protocol));
        let top = Tenant::HostInVolume.set_up(&cluster, setting.volume);
        add_principal(&cluster, setting.kind);
        for (account, limits) in [
            (Account::User(UID), setting.of_user),
            (Account::Group(OTHER_GID), setting.of_other_group),
        ] {
            cluster.submit(CommandKind::ChangeVolume {
                directory: top,
                change: VolumeChange::Quota(account, limits),
            });
        }
        // These nodes send no heartbeats, so nothing is purged until their first leases are over.
        tokio::time::sleep(Duration::from_millis(900)).await;
        let mount = async |tenant: Tenant, holds, token| {
            let end = End(Wire::of(tenant.name(), &cluster, setting.seed));
            let link = Arc::new(Link {
                end,
                holds,
                lost: Mutex::default(),
            });
            let mut options = tenant.options("mount".into());
            options.token = token;
            (
                Client::connect_over(options, Arc::clone(&link) as _).await.unwrap(),
                link,
            )
        };
        let (far, _) = mount(Tenant::Host, Holds::Refused, None).await;
        if let Some(list) = setting.list {
            far.set_xattr(ROOT, top, b"user.dfs.access", list.as_bytes(), XattrMode::Either)
                .await
                .unwrap();
        }
        if setting.has_trash {
            let trash = Some(dfs_common::TrashTime { seconds: 86_400 });
            far.set_policy(
                ROOT,
                top,
                PolicyChange {
                    trash,
                    ..PolicyChange::default()
                },
            )
            .await
            .unwrap();
        }
        let (near, link) = match setting.kind {
            Kind::Host => mount(Tenant::Host, holds, None).await,
            Kind::MappedHost | Kind::User => mount(Tenant::User, holds, None).await,
            Kind::Token => mount(Tenant::User, holds, Some(token(&cluster, top).await)).await,
        };
        tokio::time::sleep(Duration::from_millis(100)).await;
        Self {
            kind: setting.kind,
            cluster,
            top,
            near,
            link,
            far,
        }
    }
}
