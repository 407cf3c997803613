//! A host that is confined to one volume (docs/internals/access.md).
//!
//! It may do in that volume what the host may, and nothing outside. Servers treat it as a user, so
//! it needs capabilities and has its own share of them. It has no record: the number in its
//! certificate says all, so it ends with its volume and is revoked with its host.

use crate::access::{FIRST_USER, Permissions, PrincipalName, User, UserId};
use crate::actor::{Actor, Scope};
use crate::id::{InodeId, NodeName, Role};
use crate::id_map::{HostMap, MappedHost, UNMAPPED};
use crate::volume::VolumeId;

/// Far beyond the number of any user. In decimal, the volume and three digits for the host follow.
const FIRST_NUMBER: u64 = 10_000_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfinedHost {
    host: u64,
    volume: VolumeId,
}

impl ConfinedHost {
    /// `None`: that is no host, or the default volume.
    #[must_use]
    pub fn new(host: NodeName, volume: VolumeId) -> Option<Self> {
        let is_host = host.role == Role::Client && host.number < FIRST_USER;
        (is_host && volume != VolumeId::DEFAULT).then_some(Self {
            host: host.number,
            volume,
        })
    }

    /// `None`: the certificate is of somebody else.
    #[must_use]
    pub fn of(name: impl Into<NodeName>) -> Option<Self> {
        let number = UserId::of(name.into())?.0.checked_sub(FIRST_NUMBER)?;
        let volume = VolumeId((number / FIRST_USER).try_into().ok()?);
        Self::new(NodeName::new(Role::Client, number % FIRST_USER), volume)
    }

    #[must_use]
    pub const fn host(self) -> NodeName {
        NodeName::new(Role::Client, self.host)
    }

    #[must_use]
    pub const fn volume(self) -> VolumeId {
        self.volume
    }

    #[must_use]
    pub const fn id(self) -> UserId {
        UserId(FIRST_NUMBER + self.volume.0 as u64 * FIRST_USER + self.host)
    }

    /// The same on every host that is confined to this volume.
    #[must_use]
    pub const fn tenant(self) -> UserId {
        Self { host: 0, ..self }.id()
    }

    /// As the audit trail shows it, such as `volume-17@client-2`.
    #[must_use]
    pub fn name(self) -> PrincipalName {
        PrincipalName::built_in(format!("volume-{}@{}", self.volume.0, self.host()))
    }

    /// It speaks for every uid and gid, under their own numbers.
    #[must_use]
    pub fn mapped_host() -> MappedHost {
        MappedHost {
            uid: UNMAPPED,
            gid: UNMAPPED,
            map: HostMap::identity(),
        }
    }

    /// `root` is the directory of its volume.
    #[must_use]
    pub fn actor(self, root: InodeId) -> Actor {
        let MappedHost { uid, gid, map } = Self::mapped_host();
        let user = User {
            name: self.name(),
            roles: [].into(),
            uid,
            gid,
            groups: Vec::new(),
            disabled: false,
        };
        Actor {
            scope: Some(Scope {
                directory: root,
                permissions: Permissions::ALL,
            }),
            map: Some(map),
            ..Actor::from(user)
        }
    }
}

impl NodeName {
    /// The member that answers for this certificate: the host, if it is a confined one. Revoking
    /// that member ends it, and rotates the keys that it has fetched.
    #[must_use]
    pub fn member(self) -> Self {
        ConfinedHost::of(self).map_or(self, ConfinedHost::host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_names_host_and_volume_and_nobody_else_has_it() {
        let client = |number| NodeName::new(Role::Client, number);
        for (host, volume) in [(1, 1), (999, 17), (2, u32::MAX)] {
            let confined = ConfinedHost::new(client(host), VolumeId(volume)).unwrap();
            assert_eq!(ConfinedHost::of(confined.id()), Some(confined));
            assert_eq!(NodeName::from(confined.id()).member(), client(host));
            assert_eq!(
                confined.name().as_str().parse::<PrincipalName>().unwrap(),
                confined.name()
            );
            assert!(confined.actor(InodeId(5)).is_confined_host());
        }
        for other in [
            1,
            999,
            FIRST_USER,
            FIRST_NUMBER - 1,
            FIRST_NUMBER + 1,
            UserId::ANONYMOUS.0,
        ] {
            assert_eq!(
                (ConfinedHost::of(client(other)), client(other).member()),
                (None, client(other))
            );
        }
        assert_eq!(ConfinedHost::of(NodeName::new(Role::Admin, FIRST_NUMBER + 1_001)), None);
        assert_eq!(ConfinedHost::new(client(FIRST_USER), VolumeId(1)), None);
        assert_eq!(ConfinedHost::new(client(1), VolumeId::DEFAULT), None);
    }

    #[test]
    fn no_mapped_host_can_be_given_its_map() {
        assert!(HostMap::identity().check((UNMAPPED, UNMAPPED)).is_err());
    }
}
