//! Who acts in a session of a user.

use serde::{Deserialize, Serialize};

use crate::access::PrincipalName;
use crate::access::{Permissions, User};
use crate::id::InodeId;
use crate::id_map::{HostMap, MappedHost};
use crate::token::Token;
use crate::wire::namespace::Caller;

/// In whose name a session acts, and how far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    pub user: User,
    /// Who asks: the user, or the holder of the user's token.
    pub asker: PrincipalName,
    /// Of its token, if it has one.
    pub scope: Option<Scope>,
    /// Of a mapped host. It may do what any user in the map may do; its kernel tells them apart.
    pub map: Option<HostMap>,
}

impl Actor {
    /// A caller that the host has squashed gets none of the rights of the mapped users.
    #[must_use]
    pub fn for_caller(mut self, stated: Caller) -> Self {
        if let Some(map) = self.map.as_mut().filter(|_| stated.uid == self.user.uid) {
            *map = HostMap::default();
        }
        self
    }

    /// The owner of what it creates. What the machine states counts only within the map.
    pub fn caller(&self, stated: Caller) -> Caller {
        Caller {
            uid: if self.is(stated.uid) { stated.uid } else { self.user.uid },
            gid: match &self.map {
                Some(map) if map.gids.covers(stated.gid) => stated.gid,
                _ => self.user.gid,
            },
        }
    }

    pub fn is(&self, uid: u32) -> bool {
        uid == self.user.uid || self.map.as_ref().is_some_and(|map| map.uids.covers(uid))
    }

    pub fn is_in(&self, gid: u32) -> bool {
        self.user.is_in(gid) || self.map.as_ref().is_some_and(|map| map.gids.covers(gid))
    }

    /// Whether it is a [confined host](crate::confined). Its scope is the directory of its volume.
    pub fn is_confined_host(&self) -> bool {
        self.map.as_ref().is_some_and(HostMap::is_identity)
    }

    /// Whether it speaks for more than one user.
    pub fn is_many(&self) -> bool {
        self.map.as_ref().is_some_and(|map| !map.uids.0.is_empty())
    }

    /// Whether this is the granted root of a mapped host.
    pub fn is_root(&self, uid: u32) -> bool {
        self.map.as_ref().and_then(|map| map.uids.to_cluster(0)) == Some(uid)
    }

    /// Whether this caller on a mapped host is neither that owner nor the host's granted root.
    pub fn is_neighbour(&self, caller: Caller, owner: u32) -> bool {
        self.is_many() && self.is(owner) && caller.uid != owner && !self.is_root(caller.uid)
    }

    /// Whether it has the powers of root over the files of this owner.
    pub fn is_root_for(&self, uid: u32) -> bool {
        self.is(uid) && self.map.as_ref().is_some_and(HostMap::has_root)
    }
}

impl From<User> for Actor {
    fn from(user: User) -> Self {
        Self {
            asker: user.name.clone(),
            user,
            scope: None,
            map: None,
        }
    }
}

/// What a token covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    pub directory: InodeId,
    pub permissions: Permissions,
}

impl Scope {
    /// The directory of a token that covers every file, also those whose directory is not known.
    pub const EVERYWHERE: InodeId = InodeId(0);
}

impl From<Token> for Scope {
    fn from(token: Token) -> Self {
        Self {
            directory: token.inode,
            permissions: token.permissions,
        }
    }
}

impl Caller {
    /// Who a caller on a mapped host is in the cluster. Outside the map it is the host itself.
    #[must_use]
    pub fn on(self, host: &MappedHost) -> Self {
        let uid = host.map.uids.to_cluster(self.uid);
        Self {
            uid: uid.unwrap_or(host.uid),
            gid: uid.and(host.map.gids.to_cluster(self.gid)).unwrap_or(host.gid),
        }
    }
}
