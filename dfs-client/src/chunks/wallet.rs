//! The capabilities that a user's client has got, and the nodes that know them. Pure.
//!
//! A node may have forgotten one, or hear of a new epoch before the client does. It then refuses
//! the request, and the client presents a new capability.

use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_common::wire::storage::StorageRequest;
use dfs_common::{AccessEpoch, Capability, CutEpoch, DataId, SessionId, SnapshotSlot, StorageId};
use lru::LruCache;
use parking_lot::Mutex;

const FILES_MAX: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();
/// Files of an earlier reservation may still be written.
const RESERVATIONS_MAX: usize = 4;

/// What a request does with a data id.
#[derive(Clone, Copy, Debug)]
pub(super) enum Need {
    Read(DataId, Option<SnapshotSlot>),
    Write(DataId, CutEpoch),
}

impl Need {
    pub(super) fn of(request: &StorageRequest) -> Option<Self> {
        Some(match request {
            StorageRequest::Mutate(it) => Self::Write(it.chunk.data, it.cut),
            StorageRequest::RemoveRange { data_ids, cut, .. } => Self::Write(*data_ids.first()?, *cut),
            StorageRequest::Read { chunk, snapshot, .. } => Self::Read(chunk.data, *snapshot),
            StorageRequest::FileRuns { data, snapshot, .. } => Self::Read(*data, *snapshot),
            StorageRequest::FileEnd { data, .. } => Self::Read(*data, None),
            _ => return None,
        })
    }

    fn is_met_by(self, it: &Capability) -> bool {
        match self {
            Self::Read(data, snapshot) => (it.data, it.snapshot, it.following) == (data, snapshot, 0),
            Self::Write(data, cut) => it.write && it.covers(data) && cut <= it.cut,
        }
    }
}

/// Capabilities that are shown together: those of a file and its bases, from every server that
/// tags them.
#[derive(Debug)]
pub(super) struct Bundle {
    all: Vec<Capability>,
    known_to: Mutex<Vec<StorageId>>,
}

impl Bundle {
    pub(super) fn all(&self) -> &[Capability] {
        &self.all
    }

    pub(super) fn unknown_to(&self, node: StorageId) -> &[Capability] {
        if self.known_to.lock().contains(&node) {
            &[]
        } else {
            &self.all
        }
    }

    pub(super) fn note_shown(&self, node: StorageId) {
        let mut nodes = self.known_to.lock();
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
}

#[derive(Debug)]
pub(super) struct Wallet {
    files: LruCache<(DataId, Option<SnapshotSlot>), Arc<Bundle>>,
    /// The newest first.
    reserved: Vec<Arc<Bundle>>,
    /// The newest that was seen. Nodes refuse capabilities of earlier ones.
    epoch: AccessEpoch,
}

impl Wallet {
    pub(super) fn new() -> Self {
        Self {
            files: LruCache::new(FILES_MAX),
            reserved: Vec::new(),
            epoch: AccessEpoch(0),
        }
    }

    pub(super) fn find(&mut self, session: SessionId, need: Need) -> Option<Arc<Bundle>> {
        let key = match need {
            Need::Read(data, snapshot) => (data, snapshot),
            Need::Write(data, _) => (data, None),
        };
        let fits = |it: &Capability| (it.session, it.epoch) == (session, self.epoch) && need.is_met_by(it);
        let mut bundles = self.files.get(&key).into_iter().chain(&self.reserved);
        bundles.find(|bundle| bundle.all.iter().any(fits)).cloned()
    }

    /// Carries out a recall. The epoch is not remembered: in Byzantine mode it is the word of one
    /// server, and a false one would make all later capabilities look old.
    pub(super) fn drop_before(&mut self, epoch: AccessEpoch) {
        if self.epoch < epoch {
            self.files.clear();
            self.reserved.clear();
        }
    }

    pub(super) fn add(&mut self, all: Vec<Capability>) -> Arc<Bundle> {
        let bundle = Arc::new(Bundle {
            all,
            known_to: Mutex::default(),
        });
        for it in &bundle.all {
            self.epoch = self.epoch.max(it.epoch);
            if it.following == 0 {
                self.files.put((it.data, it.snapshot), Arc::clone(&bundle));
            }
        }
        if bundle.all.iter().any(|it| it.following > 0) {
            self.reserved.insert(0, Arc::clone(&bundle));
            self.reserved.truncate(RESERVATIONS_MAX);
        }
        bundle
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ChainTableId, VolumeId};

    use super::*;

    const SESSION: SessionId = SessionId(7);

    fn capability(number: u64, following: u64, epoch: u64) -> Capability {
        Capability {
            session: SESSION,
            data: DataId::numbered(number),
            following,
            read: following == 0,
            write: true,
            cut: CutEpoch::NONE,
            table: ChainTableId(1),
            volume: VolumeId::DEFAULT,
            snapshot: None,
            epoch: AccessEpoch(epoch),
            tag: [0; 16],
        }
    }

    #[test]
    fn a_recall_drops_only_older_capabilities_and_does_not_affect_later_ones() {
        let mut wallet = Wallet::new();
        let needs = [5, 19].map(|number| Need::Write(DataId::numbered(number), CutEpoch::NONE));
        for (epoch, is_kept) in [(3, false), (u64::MAX, false), (2, true), (0, true)] {
            wallet.add(vec![capability(5, 0, 2)]);
            wallet.add(vec![capability(10, 9, 2)]);
            wallet.drop_before(AccessEpoch(epoch));
            assert_eq!(
                needs.map(|need| wallet.find(SESSION, need).is_some()),
                [is_kept; 2],
                "{epoch}"
            );
        }
    }

    #[test]
    fn it_offers_only_what_a_node_would_accept() {
        let (mut wallet, data) = (Wallet::new(), DataId::numbered);
        wallet.add(vec![capability(5, 0, 1)]).note_shown(StorageId(1));
        wallet.add(vec![capability(10, 9, 1)]);
        let own = wallet.find(SESSION, Need::Read(data(5), None)).unwrap();
        assert_eq!([1, 2].map(|node| own.unknown_to(StorageId(node)).len()), [0, 1]);
        assert!(wallet.find(SESSION, Need::Write(data(19), CutEpoch::NONE)).is_some());
        for need in [
            Need::Read(data(10), None),
            Need::Read(data(5), Some(SnapshotSlot::LIST)),
            Need::Write(data(20), CutEpoch::NONE),
            Need::Write(data(5), CutEpoch::NONE.begin()),
        ] {
            assert!(wallet.find(SESSION, need).is_none(), "{need:?}");
        }
        assert!(wallet.find(SessionId(8), Need::Read(data(5), None)).is_none());
        wallet.add(vec![capability(6, 0, 2)]);
        assert!(wallet.find(SESSION, Need::Read(data(5), None)).is_none());
    }
}
