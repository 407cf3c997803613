//! Whose mounts use a cluster, and where. Each kind takes other paths through the client.

use std::sync::OnceLock;

use dfs_client::ClientOptions;
use dfs_common::access::FIRST_USER;
use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{Caller, NamespaceChange, NamespaceOp};
use dfs_common::{
    HostMap, InodeId, NodeName, PrincipalChange, PrincipalKind, Role, SequenceNumber, User, ValidName, VolumeChange,
    VolumeLimits,
};
use dfs_crypto::certificate::{CertificateAuthority, Credentials};
use dfs_namespace::command::{CommandKind, Outcome};

use super::cluster::{CLUSTER, Cluster};
use super::group::HOST;
use super::run::options;

/// Owns what a mapped host creates for a caller outside its map.
pub const OWN_UID: u32 = 70_000;

const USER: NodeName = NodeName::new(Role::Client, FIRST_USER);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tenant {
    Host,
    HostInVolume,
    /// A mapped host in a volume. The group checks it like a user, and it may change owners.
    User,
}

impl Tenant {
    pub const fn of(seed: u64) -> Self {
        [Self::Host, Self::HostInVolume, Self::Host, Self::User][seed as usize % 4]
    }

    pub const fn name(self) -> NodeName {
        match self {
            Self::Host | Self::HostInVolume => HOST,
            Self::User => USER,
        }
    }

    pub fn options(self, label: String) -> ClientOptions {
        static OF_USER: OnceLock<Credentials> = OnceLock::new();
        let mut options = options(label);
        if self == Self::User {
            let issue = || CertificateAuthority::generate(CLUSTER).unwrap().issue(USER).unwrap();
            options.credentials = OF_USER.get_or_init(issue).clone();
        }
        options
    }

    /// Returns the directory in which its mounts work.
    pub fn set_up(self, cluster: &Cluster, limits: VolumeLimits) -> InodeId {
        if self == Self::Host {
            return InodeId::ROOT;
        }
        if self == Self::User {
            let user = User {
                name: "tenant".parse().unwrap(),
                roles: [].into(),
                uid: OWN_UID,
                gid: OWN_UID,
                groups: Vec::new(),
                disabled: false,
            };
            let uids = dfs_common::IdMap(vec!["0:60000".parse().unwrap(), "1-50000".parse().unwrap()]);
            let map = HostMap {
                uids,
                ..HostMap::default()
            };
            let change = PrincipalChange::Add(user, PrincipalKind::Host(map));
            let added = cluster.submit(CommandKind::ChangePrincipals {
                change,
                secret: [1; 32],
            });
            assert!(matches!(added, Outcome::UserAdded(Ok(_))), "{added:?}");
        }
        let Outcome::SessionOpened(session) = cluster.submit(CommandKind::OpenSession { label: String::new() }) else {
            panic!("no session");
        };
        let made = cluster.submit(CommandKind::CheckedChange(ChangeRequest {
            session,
            sequence: SequenceNumber(1),
            answered_below: SequenceNumber(1),
            caller: Caller { uid: 0, gid: 0 },
            op: NamespaceOp::Mkdir {
                parent: InodeId::ROOT,
                name: ValidName::new("volume").unwrap(),
                mode: 0o777.into(),
            },
            hold: None,
            shown: None,
        }));
        let Outcome::Change(Ok(NamespaceChange::Entry { attributes, .. })) = made else {
            panic!("{made:?}");
        };
        let (directory, change) = (attributes.inode, VolumeChange::Limits(limits));
        cluster.submit(CommandKind::ChangeVolume { directory, change });
        cluster.submit(CommandKind::EndSessions {
            sessions: vec![session],
        });
        directory
    }
}
