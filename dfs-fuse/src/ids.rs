//! Translates uids and gids between this machine and the cluster. Only a mapped host has others
//! than the cluster (docs/internals/access.md).
//!
//! The group holds such a host to what the users in its map may do together, and the kernel tells
//! them apart. But the kernel lets root do everything, so this module checks what a squashed root
//! opens.

use std::sync::Arc;

use dfs_common::id_map::UNMAPPED;
use dfs_common::wire::namespace::{Attributes, Caller, SetAttributes};
use dfs_common::{IdMap, InodeId, MappedHost, Result};
use fuser::{FileAttr, Request};

use crate::convert::{self, NOBODY};

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("the id {0} is not in the map of this host; see: dfs host show")]
    Unmapped(u32),
    #[error("inode {0} is closed to root and to users outside the map of this host; see: dfs host show")]
    Squashed(InodeId),
    #[error("inode {0} belongs to another user")]
    NotOwner(InodeId),
}

dfs_common::error_code!(Refusal {
    Unmapped => InvalidArgument,
    Squashed => AccessDenied,
    NotOwner => NotPermitted,
});

/// The map of uids or of gids, and the host's own id, which is `nobody` here.
#[derive(Clone, Copy)]
struct Half<'a>(&'a IdMap, u32);

impl Half<'_> {
    fn here(self, id: u32) -> u32 {
        self.0
            .to_local(id)
            .unwrap_or(if id == self.1 { NOBODY } else { UNMAPPED })
    }

    fn there(self, id: u32) -> Result<u32> {
        let found = self.0.to_cluster(id).or((id == NOBODY).then_some(self.1));
        Ok(found.ok_or(Refusal::Unmapped(id))?)
    }
}

fn halves(host: &MappedHost) -> (Half<'_>, Half<'_>) {
    (Half(&host.map.uids, host.uid), Half(&host.map.gids, host.gid))
}

#[derive(Clone, Debug)]
pub(crate) struct Ids(Option<Arc<MappedHost>>);

impl Ids {
    pub(crate) fn new(host: Option<MappedHost>) -> Self {
        Self(host.map(Arc::new))
    }

    pub(crate) fn caller(&self, request: &Request) -> Caller {
        self.in_cluster(convert::caller(request))
    }

    pub(crate) fn in_cluster(&self, local: Caller) -> Caller {
        self.0.as_ref().map_or(local, |host| local.on(host))
    }

    pub(crate) fn local_gid(&self, gid: u32) -> u32 {
        self.0.as_ref().map_or(gid, |host| halves(host).1.here(gid))
    }

    /// What `stat` shows.
    pub(crate) fn attr(&self, attributes: &Attributes) -> FileAttr {
        let mut attr = convert::file_attr(attributes);
        if let Some((uids, gids)) = self.0.as_deref().map(halves) {
            (attr.uid, attr.gid) = (uids.here(attributes.uid), gids.here(attributes.gid));
        }
        attr
    }

    /// Checks a change of mode or owner against the `present` attributes (`ownership` says why),
    /// and translates the new owner.
    pub(crate) fn prepare(
        &self,
        present: &Attributes,
        (caller, thread): (Caller, u32),
        set: &mut SetAttributes,
    ) -> Result<()> {
        let Some(host) = &self.0 else {
            // The group checks all changes of a user's mount, whose owners are not those of this
            // machine.
            if present.rights.is_none() {
                crate::ownership::check(present, (caller, thread), set)?;
            }
            (set.uid, set.gid) = convert::owner_there(present, (set.uid, set.gid));
            return Ok(());
        };
        if host.map.is_identity() {
            crate::ownership::check(present, (caller, thread), set)?;
        } else if caller.uid != present.uid && host.map.uids.to_cluster(0) != Some(caller.uid) {
            return Err(Refusal::NotOwner(present.inode).into());
        }
        let (uids, gids) = halves(host);
        set.uid = set.uid.map(|uid| uids.there(uid)).transpose()?;
        set.gid = set.gid.map(|gid| gids.there(gid)).transpose()?;
        Ok(())
    }

    /// Whether the kernel checks what local users do with this file. On a user's mount, only the
    /// cluster does.
    pub(crate) fn is_checked_here(&self, attributes: &Attributes) -> bool {
        self.0.is_some() || attributes.rights.is_none()
    }

    pub(crate) fn is_squashed(&self, caller: Caller) -> bool {
        self.0.as_ref().is_some_and(|host| host.uid == caller.uid)
    }

    /// A translated list of `system.posix_acl_*`, for the kernel.
    pub(crate) fn list_here(&self, list: Vec<u8>) -> Result<Vec<u8>> {
        self.translate(list, |half, id| Ok(half.here(id)))
    }

    pub(crate) fn list_there(&self, list: Vec<u8>) -> Result<Vec<u8>> {
        self.translate(list, Half::there)
    }

    /// A list is a version of 4 bytes, then entries of tag (2), permissions (2) and id (4).
    fn translate<'a>(&'a self, mut list: Vec<u8>, how: impl Fn(Half<'a>, u32) -> Result<u32>) -> Result<Vec<u8>> {
        const USER: u8 = 2;
        const GROUP: u8 = 8;
        let Some((uids, gids)) = self.0.as_deref().map(halves) else {
            return Ok(list);
        };
        for [tag, _, _, _, id @ ..] in list.get_mut(4..).unwrap_or_default().as_chunks_mut::<8>().0 {
            let half = match *tag {
                USER => uids,
                GROUP => gids,
                _ => continue,
            };
            *id = how(half, u32::from_le_bytes(*id))?.to_le_bytes();
        }
        Ok(list)
    }
}

/// Checks that the permission bits give a squashed caller all of `wanted`: 4 to read, 2 to write.
pub(crate) fn check_squashed(caller: Caller, attributes: &Attributes, wanted: u32) -> Result<()> {
    let shift = match (attributes.uid == caller.uid, attributes.gid == caller.gid) {
        (true, _) => 6,
        (false, true) => 3,
        (false, false) => 0,
    };
    if attributes.mode >> shift & wanted == wanted {
        return Ok(());
    }
    Err(Refusal::Squashed(attributes.inode).into())
}
