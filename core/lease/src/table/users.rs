//! Who uses an inode.

use dfs_common::{InodeId, SessionId, VolumeId};

use super::LeaseTable;

impl LeaseTable {
    /// Whether no other mount is connected.
    #[must_use]
    pub fn is_alone(&self, session: SessionId) -> bool {
        let mut all = self.unheard.iter().chain(self.sessions.keys());
        all.all(|&other| other == session)
    }

    /// The sessions that have leases on an inode, and whether they may buffer writes to it.
    pub fn users(&mut self, inode: InodeId) -> Vec<(SessionId, bool)> {
        let Some(leased) = self.inodes.get_mut(&inode) else {
            return Vec::new();
        };
        leased.drop_over(&self.sessions);
        let writer = leased.writer.map(|writer| (writer.session, true));
        let readers = leased.leases.iter().map(|lease| (lease.session, false));
        readers.chain(writer).collect()
    }

    /// The session is told about files in these volumes, and may open them.
    pub fn note_volumes(&mut self, session: SessionId, volumes: impl IntoIterator<Item = VolumeId>) {
        self.volumes.entry(session).or_default().extend(volumes);
    }

    /// Whether the session may have opened a file in this volume, in this term.
    #[must_use]
    pub fn has_used(&self, session: SessionId, volume: VolumeId) -> bool {
        self.has_earlier_holds(session) || self.volumes.get(&session).is_some_and(|used| used.contains(&volume))
    }

    /// How many inodes sessions may cache or write to.
    #[must_use]
    pub fn leased_inodes(&self) -> usize {
        self.inodes.len()
    }

    /// How many inodes the session may cache.
    pub fn cached_by(&self, session: SessionId) -> usize {
        self.sessions.get(&session).map_or(0, |holder| holder.leases)
    }

    /// Whether several sessions use the inode at present, or somebody writes to it. Nobody should
    /// hold it then.
    pub fn is_shared(&mut self, now_ms: u64, inode: InodeId) -> bool {
        if self.sharing.is_shared(now_ms, inode) {
            return true;
        }
        let Some(leased) = self.inodes.get_mut(&inode) else {
            return false;
        };
        leased.drop_over(&self.sessions);
        leased.writer.is_some() || !leased.write_requests.is_empty()
    }

    /// Whether a change of the inode by this session would recall something.
    pub fn is_used_by_others(&mut self, than: SessionId, inode: InodeId) -> bool {
        self.users(inode).iter().any(|&(session, _)| session != than)
    }
}
