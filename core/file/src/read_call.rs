//! A program's read as one decision: what to fetch and what to lay over it, or what to ask first.

use dfs_common::CutEpoch;
use dfs_common::clone::Layers;

use super::state::FileCore;

/// One read, over all its attempts.
#[derive(Clone, Copy, Debug)]
pub struct ReadCall {
    pub offset: u64,
    pub size_bytes: u64,
    /// It returns nothing from the buffer, but waits until that is sent.
    pub is_direct: bool,
    /// The cut for which it has confirmed this mount's writes. No step is needed twice.
    pub confirmed: Option<CutEpoch>,
    pub has_asked_length: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ReadStep {
    /// Another mount has cut the file, so this mount's own writes may be gone.
    ConfirmWrites(CutEpoch),
    /// It begins beyond the end, but another mount may have extended the file.
    AskLength,
    End,
    Fetch(ReadPlan),
}

/// The state of a file when a read begins.
#[derive(Debug, PartialEq, Eq)]
pub struct ReadPlan {
    /// The read's size within the file.
    pub size_bytes: u64,
    pub length_bytes: u64,
    /// Bytes that the chains may lack, by offset. Later ones lie on top.
    pub pieces: Vec<(u64, Vec<u8>)>,
    /// After any later cut, zeros may stand for bytes that it has removed.
    pub cut: CutEpoch,
    pub layers: Layers,
    pub generation: u64,
    pub foreign: u64,
}

impl FileCore {
    /// Others may have removed a write that was sent before `overdue_ms` and is not committed.
    pub fn read(&self, call: ReadCall, overdue_ms: u64) -> ReadStep {
        let (length_bytes, cut) = (self.length(), self.cut());
        if call.confirmed.is_none() && !self.kept.uncommitted_before(cut).is_empty() {
            return ReadStep::ConfirmWrites(cut);
        }
        let size_bytes = call.size_bytes.min(length_bytes.saturating_sub(call.offset));
        match size_bytes {
            0 if call.has_asked_length => return ReadStep::End,
            0 => return ReadStep::AskLength,
            _ => {}
        }
        let mut pieces = Vec::new();
        if !call.is_direct {
            pieces = self.kept.overdue_pieces(call.offset, size_bytes, overdue_ms);
            pieces.extend(self.dirty.pieces(call.offset, size_bytes));
        }
        let file = self.attributes.file.as_ref();
        ReadStep::Fetch(ReadPlan {
            size_bytes,
            length_bytes,
            pieces,
            cut: call.confirmed.unwrap_or(cut),
            layers: file.map_or_default(|file| file.layers.clone()),
            generation: self.generation,
            foreign: self.foreign,
        })
    }
}
