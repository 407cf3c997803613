//! What a checkpoint says about the shards. Pure.

use std::collections::HashMap;

use super::file::ShardId;
use crate::store::entry::Entry;
use crate::store::format::{Reader, Sequence, Writer};

/// What some entries keep alive, or a difference of that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::store) struct Tally {
    /// By segment.
    pub(in crate::store) bytes: HashMap<Sequence, i64>,
    /// Those that are no tombstones.
    pub(in crate::store) chunks: i64,
}

impl Tally {
    pub(in crate::store) fn count(&mut self, entry: &Entry, sign: i64) {
        self.chunks += sign * i64::from(!entry.removed);
        for (sequence, bytes) in entry.costs() {
            *self.bytes.entry(sequence).or_default() += sign * bytes.cast_signed();
        }
    }

    pub(in crate::store) fn add(&mut self, other: Self) {
        self.chunks += other.chunks;
        for (sequence, bytes) in other.bytes {
            *self.bytes.entry(sequence).or_default() += bytes;
        }
        self.bytes.retain(|_, bytes| *bytes != 0);
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::store) struct Manifest {
    /// In the order of their chunks.
    pub(in crate::store) shards: Vec<ShardId>,
    /// Of all their entries, so that a start need not read them.
    pub(in crate::store) tally: Tally,
    /// The segments that they need besides those that the checkpoint lists.
    pub(in crate::store) later_slots: Vec<(Sequence, u32)>,
}

impl Manifest {
    pub(in crate::store) fn encode(&self, out: &mut Writer) {
        out.number(self.shards.len() as u64);
        for id in &self.shards {
            out.u64(id.number);
            for number in [id.footer_at, id.footer_bytes, id.footer_sum] {
                out.u32(number);
            }
        }
        let mut segments: Vec<_> = self.tally.bytes.iter().collect();
        segments.sort_unstable();
        out.number(self.tally.chunks.cast_unsigned());
        out.number(segments.len() as u64);
        for (sequence, bytes) in segments {
            out.number(sequence.0);
            out.number(bytes.cast_unsigned());
        }
        out.number(self.later_slots.len() as u64);
        for &(sequence, slot) in &self.later_slots {
            out.number(sequence.0);
            out.number(slot);
        }
    }

    pub(in crate::store) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let shards = (0..reader.number::<u32>()?).map(|_| {
            Some(ShardId {
                number: reader.u64()?,
                footer_at: reader.u32()?,
                footer_bytes: reader.u32()?,
                footer_sum: reader.u32()?,
            })
        });
        let (shards, chunks) = (shards.collect::<Option<_>>()?, reader.number()?);
        let bytes = (0..reader.number::<u32>()?).map(|_| Some((Sequence(reader.number()?), reader.number()?)));
        let bytes = bytes.collect::<Option<_>>()?;
        let tally = Tally { bytes, chunks };
        let later_slots = (0..reader.number::<u32>()?).map(|_| Some((Sequence(reader.number()?), reader.number()?)));
        let later_slots = later_slots.collect::<Option<_>>()?;
        Some(Self {
            shards,
            tally,
            later_slots,
        })
    }
}
