//! What users of the cluster may reach on this node.
//!
//! A storage node knows neither names nor permissions. The metadata group gives a user a capability
//! for each data id that the user may read or write. The user's mount presents it here once, and
//! every request about the data id is checked against it. A capability is valid until the next
//! epoch, and heartbeats tell the node when that begins.
//!
//! A mount writes to new files before the group knows them. One capability covers the data ids that
//! it has reserved, for writing only, so that the group still learns of everything that is read.

use std::collections::VecDeque;
use std::num::NonZeroUsize;

use dfs_common::wire::storage::{PRESENTED_MAX, StorageRequest};
use dfs_common::{
    AccessKey, Capability, ChainTableId, CutEpoch, DataId, Result, SessionId, SnapshotSlot, UserId, VolumeId,
};
use lru::LruCache;
use parking_lot::Mutex;

/// Pairs of user and data id that are remembered. For any other pair, the mount presents its
/// capability again.
const DATA_IDS_MAX: NonZeroUsize = NonZeroUsize::new(1 << 16).unwrap();

/// Capabilities of one user that are remembered for one data id: one for each session and snapshot.
/// Those of one request must fit, since a clone may have its own data id among its bases.
const SESSIONS_MAX: usize = PRESENTED_MAX;

/// Users whose capabilities for reserved numbers are remembered, with up to [`SESSIONS_MAX`] each.
const CREATORS_MAX: NonZeroUsize = NonZeroUsize::new(1 << 12).unwrap();

/// Why a user's request is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum CapabilityError {
    #[error("{0} capabilities in one request; {PRESENTED_MAX} are allowed")]
    TooMany(usize),
    #[error("client-{} shows a forged capability for data {data}", .user.0)]
    Forged { user: UserId, data: DataId },
    #[error("client-{} is a user, and may not ask this of a storage node", .user.0)]
    NotForUsers { user: UserId },
    #[error("client-{} has shown no capability for this use of data {data}", .user.0)]
    Missing { user: UserId, data: DataId },
    /// The key comes with the first heartbeat after the cluster's first user was added.
    #[error("this node does not have the key of capabilities yet")]
    NoKey,
}

dfs_common::error_code!(CapabilityError {
    TooMany => BadMessage,
    Forged | NotForUsers => Unauthorized,
    Missing => NoCapability,
    NoKey => Overloaded,
});

/// In the order in which they were shown.
type OfData = VecDeque<Capability>;

struct CapabilityCache {
    files: LruCache<(UserId, DataId), OfData>,
    /// Those that cover several data ids, the newest first.
    reserved: LruCache<UserId, Vec<Capability>>,
}

/// See the module.
pub(crate) struct Capabilities(Mutex<CapabilityCache>);

impl Default for Capabilities {
    fn default() -> Self {
        Self(Mutex::new(CapabilityCache {
            files: LruCache::new(DATA_IDS_MAX),
            reserved: LruCache::new(CREATORS_MAX),
        }))
    }
}

impl std::fmt::Debug for Capabilities {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Capabilities({} data ids)", self.0.lock().files.len())
    }
}

/// What a request does with a data id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    /// A write to part of a block needs this too, to read the rest of the block.
    Read(Option<SnapshotSlot>),
    /// Under this truncation epoch.
    Write(CutEpoch),
}

/// What a request of a user needs.
enum Needs<'a> {
    Nothing,
    /// The right to use these data ids, in this session if the request names one.
    DataIds(&'a [DataId], Use, Option<SessionId>),
    Refused,
}

fn needs(request: &StorageRequest) -> Needs<'_> {
    match request {
        StorageRequest::Mutate(request) => Needs::DataIds(
            std::slice::from_ref(&request.chunk.data),
            Use::Write(request.cut),
            Some(request.id.session),
        ),
        StorageRequest::Read {
            chunk,
            session,
            snapshot,
            ..
        } => Needs::DataIds(std::slice::from_ref(&chunk.data), Use::Read(*snapshot), Some(*session)),
        StorageRequest::RemoveRange {
            data_ids, cut, session, ..
        } if *cut != CutEpoch::GONE => Needs::DataIds(data_ids, Use::Write(*cut), Some(*session)),
        StorageRequest::FileEnd { data, .. } => Needs::DataIds(std::slice::from_ref(data), Use::Read(None), None),
        StorageRequest::FileRuns { data, snapshot, .. } => {
            Needs::DataIds(std::slice::from_ref(data), Use::Read(*snapshot), None)
        }
        // A sync changes nothing: it only makes acknowledged writes durable.
        StorageRequest::Sync { session, .. } if *session != SessionId::SYSTEM => Needs::Nothing,
        // A node believes nothing in a recheck, and its answer says nothing.
        StorageRequest::NodeStatus | StorageRequest::Recheck { .. } => Needs::Nothing,
        _ => Needs::Refused,
    }
}

impl Capabilities {
    /// Remembers capabilities that a user shows.
    ///
    /// # Errors
    /// `Unauthorized` if one was not made for this user.
    pub(crate) fn present(&self, key: Option<AccessKey>, user: UserId, shown: &[Capability]) -> Result<()> {
        if shown.len() > PRESENTED_MAX {
            return Err(CapabilityError::TooMany(shown.len()).into());
        }
        let key = key.ok_or(CapabilityError::NoKey)?;
        if let Some(forged) = shown.iter().find(|it| !key.made(user, it)) {
            let data = forged.data;
            return Err(CapabilityError::Forged { user, data }.into());
        }
        let mut known = self.0.lock();
        for capability in shown {
            if capability.following > 0 {
                let of_user = known.reserved.get_or_insert_mut(user, Vec::new);
                of_user.retain(|known| known.epoch >= capability.epoch && known != capability);
                of_user.insert(0, *capability);
                of_user.truncate(SESSIONS_MAX);
                continue;
            }
            let of_data = known.files.get_or_insert_mut((user, capability.data), VecDeque::new);
            // Capabilities of earlier epochs are no longer valid.
            of_data.retain(|known| known.epoch >= capability.epoch);
            of_data.retain(|known| (known.session, known.snapshot) != (capability.session, capability.snapshot));
            if of_data.len() >= SESSIONS_MAX {
                of_data.pop_front();
            }
            of_data.push_back(*capability);
        }
        Ok(())
    }

    /// The table of the file whose capability the user has presented.
    pub(crate) fn table_of(&self, user: UserId, data: DataId) -> Option<ChainTableId> {
        Some(self.0.lock().files.peek(&(user, data))?.back()?.table)
    }

    /// Replaces the volume that a user's request names by that of the capability.
    pub(crate) fn set_volume(&self, user: UserId, request: &mut StorageRequest) {
        let (data, volume) = match request {
            StorageRequest::Mutate(request) => (Some(request.chunk.data), &mut request.volume),
            StorageRequest::RemoveRange { data_ids, volume, .. } => {
                (data_ids.first().copied().filter(|_| data_ids.len() == 1), volume)
            }
            _ => return,
        };
        let known = self.0.lock();
        // The capability for a base names the volume of its clone.
        let own = data
            .and_then(|data| known.files.peek(&(user, data)))
            .into_iter()
            .flatten();
        let capability = own.filter(|it| it.snapshot.is_none()).max_by_key(|it| it.epoch);
        *volume = capability.map_or(VolumeId::UNKNOWN, |it| it.volume);
    }

    /// Checks a user's request.
    ///
    /// # Errors
    /// `NoCapability` if the user has to present one first, `Unauthorized` if none would do.
    pub(crate) fn check(&self, key: Option<AccessKey>, user: UserId, request: &StorageRequest) -> Result<()> {
        let (data_ids, how, session) = match needs(request) {
            Needs::Nothing => return Ok(()),
            Needs::DataIds(data_ids, how, session) => (data_ids, how, session),
            Needs::Refused => return Err(CapabilityError::NotForUsers { user }.into()),
        };
        let key = key.ok_or(CapabilityError::NoKey)?;
        let fits = |capability: &Capability| {
            let is_present = capability.epoch >= key.epoch;
            let allows = match how {
                Use::Read(snapshot) => {
                    capability.following == 0
                        && capability.snapshot == snapshot
                        && (capability.read || capability.write)
                }
                Use::Write(cut) => capability.write && cut <= capability.cut,
            };
            is_present && allows && session.is_none_or(|session| session == capability.session)
        };
        let mut known = self.0.lock();
        let mut is_allowed = |data: &DataId| {
            let of_data = known.files.get(&(user, *data));
            of_data.is_some_and(|sessions| sessions.iter().any(fits))
                || known
                    .reserved
                    .get(&user)
                    .is_some_and(|all| all.iter().any(|it| it.covers(*data) && fits(it)))
        };
        match data_ids.iter().find(|data| !is_allowed(data)) {
            None => Ok(()),
            Some(&data) => Err(CapabilityError::Missing { user, data }.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::ErrorCode;

    use dfs_common::{AccessEpoch, BlockIndex, ChainId, ChunkId, ChunkIndex, ChunkVersion, Epoch, Level};

    use super::*;

    const ALICE: UserId = UserId(1_000);
    const BOB: UserId = UserId(1_001);

    fn key(epoch: u64) -> AccessKey {
        AccessKey {
            epoch: AccessEpoch(epoch),
            secret: [1; 32],
        }
    }

    fn read(data: u64, session: u64) -> StorageRequest {
        StorageRequest::Read {
            chain: ChainId(1),
            epoch: Epoch(1),
            chunk: ChunkId::new(DataId::numbered(data), ChunkIndex(0)),
            first: BlockIndex(0),
            blocks: 1,
            level: Level::One,
            not_before: ChunkVersion::NONE,
            session: SessionId(session),
            snapshot: None,
            only_digest: false,
        }
    }

    fn remove(data_ids: &[u64], cut: CutEpoch) -> StorageRequest {
        StorageRequest::RemoveRange {
            chain: ChainId(1),
            epoch: Epoch(1),
            data_ids: data_ids.iter().copied().map(DataId::numbered).collect(),
            from: ChunkIndex(0),
            cut,
            session: SessionId(5),
            volume: dfs_common::VolumeId::DEFAULT,
            warrant: None,
        }
    }

    fn place(data: u64, cut: CutEpoch) -> dfs_common::access::DataPlace {
        dfs_common::access::DataPlace {
            data: DataId::numbered(data),
            cut,
            table: ChainTableId(1),
            volume: dfs_common::VolumeId::DEFAULT,
            snapshot: None,
        }
    }

    #[test]
    fn a_user_reaches_what_the_capabilities_name_and_nothing_else() {
        let known = Capabilities::default();
        let code = |user, request: &StorageRequest| {
            let checked = known.check(Some(key(3)), user, request);
            checked.err().map(|error| error.code)
        };
        assert_eq!(code(ALICE, &read(9, 5)), Some(ErrorCode::NoCapability));
        let reads = key(3).grant(ALICE, SessionId(5), place(9, CutEpoch(1)), (true, false));
        let writes = key(3).grant(ALICE, SessionId(5), place(10, CutEpoch(1)), (false, true));
        known.present(Some(key(3)), ALICE, &[reads, writes]).unwrap();
        assert_eq!(code(ALICE, &read(9, 5)), None);
        assert_eq!(code(ALICE, &read(10, 5)), None, "to complete a block");
        for (user, request) in [
            (ALICE, read(11, 5)),
            (ALICE, read(9, 6)),
            (ALICE, read(9, 0)),
            (BOB, read(9, 5)),
            (ALICE, remove(&[9], CutEpoch(1))),
            (ALICE, remove(&[10, 9], CutEpoch(1))),
            (ALICE, remove(&[10], CutEpoch(2))),
        ] {
            assert_eq!(code(user, &request), Some(ErrorCode::NoCapability), "{request:?}");
        }
        assert_eq!(code(ALICE, &remove(&[10], CutEpoch(1))), None);
        let inventory = StorageRequest::ListChunks {
            chain: ChainId(1),
            after: None,
            limit: 1,
            deep: false,
        };
        for request in [
            remove(&[10], CutEpoch::GONE),
            inventory,
            StorageRequest::Scrub { start: true },
        ] {
            assert_eq!(code(ALICE, &request), Some(ErrorCode::Unauthorized), "{request:?}");
        }
    }

    #[test]
    fn reserved_numbers_can_be_written_and_not_read() {
        let known = Capabilities::default();
        let range = key(3).grant_reserved(ALICE, SessionId(5), 10..20).unwrap();
        let wider = Capability { following: 99, ..range };
        assert!(known.present(Some(key(3)), ALICE, &[wider]).is_err());
        known.present(Some(key(3)), ALICE, &[range]).unwrap();
        let allows = |epoch, user, request| known.check(Some(key(epoch)), user, &request).is_ok();
        let writable = [9, 10, 19, 20].map(|data| allows(3, ALICE, remove(&[data], CutEpoch::NONE)));
        assert_eq!(writable, [false, true, true, false]);
        assert!(!allows(3, ALICE, read(10, 5)));
        assert!(!allows(3, ALICE, remove(&[10], CutEpoch(1))));
        assert!(!allows(3, BOB, remove(&[10], CutEpoch::NONE)));
        assert!(!allows(4, ALICE, remove(&[10], CutEpoch::NONE)));
    }

    #[test]
    fn the_first_user_is_told_to_retry_until_the_node_has_the_key() {
        let known = Capabilities::default();
        let capability = key(1).grant(ALICE, SessionId(5), place(9, CutEpoch::NONE), (true, true));
        for early in [
            known.present(None, ALICE, &[capability]),
            known.check(None, ALICE, &read(9, 5)),
        ] {
            assert_eq!(early.unwrap_err().retry_class(), dfs_common::RetryClass::Retry);
        }
    }

    #[test]
    fn capabilities_end_with_their_epoch_and_cannot_be_made_up() {
        let known = Capabilities::default();
        let capability = key(3).grant(ALICE, SessionId(5), place(9, CutEpoch::NONE), (true, true));
        assert!(known.present(Some(key(3)), BOB, &[capability]).is_err());
        assert!(known.present(None, ALICE, &[capability]).is_err());
        known.present(Some(key(3)), ALICE, &[capability]).unwrap();
        let check = |epoch| known.check(Some(key(epoch)), ALICE, &read(9, 5));
        assert!(check(3).is_ok());
        assert!(check(2).is_ok(), "the node has not heard of the new epoch yet");
        assert_eq!(check(4).map_err(|error| error.code), Err(ErrorCode::NoCapability));
        assert!(known.present(Some(key(3)), ALICE, &[capability; 65]).is_err());
    }

    #[test]
    fn an_old_session_stays_when_many_new_ones_use_the_file() {
        let known = Capabilities::default();
        let grant = |epoch, session| {
            let of = place(9, CutEpoch::NONE);
            key(epoch).grant(ALICE, SessionId(session), of, (true, true))
        };
        for session in 5..200 {
            known.present(Some(key(3)), ALICE, &[grant(3, session)]).unwrap();
        }
        known.present(Some(key(4)), ALICE, &[grant(4, 5)]).unwrap();
        assert!(known.check(Some(key(4)), ALICE, &read(9, 5)).is_ok());
    }

    #[test]
    fn capabilities_that_are_shown_together_do_not_evict_each_other() {
        let known = Capabilities::default();
        let grant = |session, snapshot: Option<u32>| {
            let of = dfs_common::access::DataPlace {
                snapshot: snapshot.map(SnapshotSlot),
                ..place(9, CutEpoch::NONE)
            };
            key(3).grant(ALICE, SessionId(session), of, (true, false))
        };
        for slot in 1..200 {
            known.present(Some(key(3)), ALICE, &[grant(6, Some(slot))]).unwrap();
        }
        let slots = [Some(200), Some(7), None];
        known
            .present(Some(key(3)), ALICE, &slots.map(|slot| grant(5, slot)))
            .unwrap();
        for slot in slots {
            let mut request = read(9, 5);
            if let StorageRequest::Read { snapshot, .. } = &mut request {
                *snapshot = slot.map(SnapshotSlot);
            }
            assert!(known.check(Some(key(3)), ALICE, &request).is_ok(), "{slot:?}");
        }
    }
}
