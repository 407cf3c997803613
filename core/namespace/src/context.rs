//! What an operation depends on besides the rows.

use dfs_common::actor::Actor;
use dfs_common::wire::namespace::Caller;
use dfs_common::{HoldEpoch, InodeId, RoutingTable, SessionId, Timestamp};

/// What an operation needs from outside.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Context<'a> {
    /// The leader's clock when it proposed the command. If the mount has already shown the change
    /// to a process, the mount's clock at that time.
    pub time: Timestamp,
    /// The session holds what the operation creates, if this is its present epoch.
    pub hold: Option<HoldEpoch>,
    /// The change was made under a hold that has ended, and its premise is still true.
    pub(crate) is_late: bool,
    pub(crate) holds_in_volumes: bool,
    /// A removed directory stays in the trash for as long as its entries do.
    pub(crate) keeps_paths: bool,
    /// A file's row says in which slot its name is.
    pub(crate) keeps_slots: bool,
    /// The inode number that the mount has already shown for the new inode.
    pub inode: Option<InodeId>,
    pub caller: Caller,
    /// The session is this user's, so the change is checked. `None`: a host's, whose kernel has
    /// checked it.
    pub(crate) user: Option<&'a Actor>,
    /// The writer, for version vectors.
    pub session: SessionId,
    /// The highest of the session's own data numbers whose file was purged.
    pub purged_data: u64,
    pub routing: &'a RoutingTable,
}

impl<'a> Context<'a> {
    /// For a host's change under today's rules, without a hold.
    pub(crate) const fn plain(time: Timestamp, session: SessionId, caller: Caller, routing: &'a RoutingTable) -> Self {
        Self {
            time,
            hold: None,
            is_late: false,
            holds_in_volumes: true,
            keeps_paths: true,
            keeps_slots: true,
            inode: None,
            caller,
            user: None,
            session,
            purged_data: 0,
            routing,
        }
    }
}
