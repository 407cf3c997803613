//! The order of the index: by chain, and then by chunk. Pure.

use std::ops::{Bound, RangeBounds};

use dfs_common::{ChainId, ChunkId, ChunkIndex, DataId, SessionId};

pub(super) type Place = (ChainId, ChunkId);

const LAST_CHUNK: ChunkId = ChunkId {
    data: DataId {
        origin: SessionId(u64::MAX),
        number: u64::MAX,
    },
    index: ChunkIndex(u32::MAX),
};

/// A range of places, which includes its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Places {
    pub(super) from: Bound<Place>,
    pub(super) to: Place,
}

impl Places {
    pub(super) const ALL: Self = Self {
        from: Bound::Unbounded,
        to: (ChainId(u32::MAX), LAST_CHUNK),
    };

    pub(super) const fn only(place: Place) -> Self {
        Self {
            from: Bound::Included(place),
            to: place,
        }
    }

    pub(super) fn of_chain(chain: ChainId) -> Self {
        Self {
            from: Bound::Included((chain, ChunkId::default())),
            to: (chain, LAST_CHUNK),
        }
    }

    pub(super) const fn of_file(chain: ChainId, data: DataId, from: ChunkIndex) -> Self {
        Self {
            from: Bound::Included((chain, ChunkId { data, index: from })),
            to: (chain, ChunkId { data, ..LAST_CHUNK }),
        }
    }

    /// The rest after a place within the range.
    pub(super) fn after(self, place: Option<Place>) -> Self {
        let from = place.map_or(self.from, Bound::Excluded);
        Self { from, ..self }
    }

    pub(super) fn up_to(self, place: Place) -> Self {
        let to = self.to.min(place);
        Self { to, ..self }
    }

    pub(super) fn begins_after(&self, place: Place) -> bool {
        !(self.from, Bound::Unbounded).contains(&place)
    }

    /// The data id that all places have, if they are in one chain.
    pub(super) fn file(&self) -> Option<DataId> {
        let (Bound::Included((chain, chunk)) | Bound::Excluded((chain, chunk))) = self.from else {
            return None;
        };
        ((chain, chunk.data) == (self.to.0, self.to.1.data)).then_some(chunk.data)
    }
}

impl RangeBounds<Place> for Places {
    fn start_bound(&self) -> Bound<&Place> {
        self.from.as_ref()
    }

    fn end_bound(&self) -> Bound<&Place> {
        Bound::Included(&self.to)
    }
}
