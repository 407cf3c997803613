//! A program's write as one decision: it enters the buffer, or learns what it has to wait for.
//!
//! Invariant: a write that has to wait has changed no byte and drawn no room. So the caller can
//! remove the obstacle and try again, or give up.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::callback::FileUse;
use dfs_common::{Level, Owner, SessionId, Timestamp, VolumeId};

use super::dirty::{Slab, SlabIndex};
use super::kernel_pages::{Contents, KernelPages};
use super::state::{FileCore, Streak};
use super::writes::BufferedWrite;

/// Where the bytes of a write go, and who has sent them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteKind {
    AtOffset,
    /// The offset is where the kernel assumes the end of the file.
    Append,
    /// The kernel writes back pages that a program has changed through a mapping.
    Mapping,
}

/// One write, over all its attempts.
#[derive(Debug)]
pub struct WriteCall<'a> {
    pub offset: u64,
    pub data: &'a Bytes,
    pub kind: WriteKind,
    /// Its handle uses the kernel's pages.
    pub is_cached: bool,
    /// `None` before the first attempt.
    pub begun: Option<Begun>,
    /// Other mounts have written back their stores since it began.
    pub has_called: bool,
}

/// What the first attempt of a write has found.
#[derive(Clone, Copy, Debug)]
pub struct Begun {
    /// The last drop of the kernel's pages.
    drops: Option<u64>,
}

/// Whether this mount may buffer a write now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// A truncation is in progress, or the mount has neither a hold nor the write lease.
    Missing,
    Granted,
    /// The lease was not granted in time.
    Waived,
}

/// What the mount has and knows at one attempt.
#[expect(missing_debug_implementations, reason = "the pages are contents of files")]
#[derive(Clone, Copy)]
pub struct Circumstances<'a> {
    pub right: Right,
    pub has_buffer_room: bool,
    /// Nobody else can have left anything beyond the end of the file.
    pub is_held: bool,
    pub session: SessionId,
    pub volume: VolumeId,
    pub max_length_bytes: u64,
    pub read_level: Level,
    pub pages: &'a KernelPages,
    pub now_ms: u64,
    pub time: Timestamp,
}

/// Why a write was not buffered. Of several, this is the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It would end here, beyond the largest length.
    TooBig(u64),
    /// Room in its volume must be drawn.
    Allowance,
    BufferRoom,
    Right,
    /// The gap between the end of the file and the write must be checked.
    Gap,
    /// Other kernels may have stores to these bytes, which must be written first.
    Stores,
}

/// What other kernels must learn of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileChange {
    Content,
    Length(u64),
    /// By the kernel, which may be writing back for another mount's callback.
    Mapping,
}

/// A write that is in the buffer, and what it needs before it is answered.
#[derive(Debug, Default)]
pub struct Buffered {
    pub grown_bytes: usize,
    /// Slabs that it has filled. They are taken, and must be sent.
    pub full: Vec<(SlabIndex, Arc<Slab>)>,
    pub callback: Option<FileChange>,
    /// It was appended elsewhere than this machine's kernel assumes, and ends here.
    pub displaced: Option<u64>,
}

impl FileCore {
    /// `draw` takes that many bytes from an owner's allowance, if it has them.
    pub fn write(
        &mut self,
        call: &mut WriteCall<'_>,
        now: &Circumstances<'_>,
        draw: impl FnOnce(Owner, u64) -> bool,
    ) -> Result<Buffered, Obstacle> {
        if call.begun.is_none() {
            if call.kind != WriteKind::Mapping && call.is_cached {
                self.watch.give();
            }
            let drops = self.watch.last_drop();
            call.begun = Some(Begun { drops });
        }
        let at = match call.kind {
            WriteKind::Append => self.length(),
            WriteKind::AtOffset | WriteKind::Mapping => call.offset,
        };
        let end = at.saturating_add(call.data.len() as u64);
        let obstacle = self.obstacle(call, now, at..end);
        if !matches!(obstacle, Some(Obstacle::TooBig(_)))
            && !self.has_room_to(now.volume, end)
            && (obstacle.is_some() || !draw(self.owner(), end - self.drawn_to()))
        {
            return Err(Obstacle::Allowance);
        }
        obstacle.map_or_else(|| Ok(self.accept(call, now, at..end)), Err)
    }

    /// The first one but the allowance.
    fn obstacle(&mut self, call: &WriteCall<'_>, now: &Circumstances<'_>, bytes: Range<u64>) -> Option<Obstacle> {
        match now.right {
            _ if !now.has_buffer_room => return Some(Obstacle::BufferRoom),
            Right::Missing => return Some(Obstacle::Right),
            Right::Granted => self.note_write_right(now.session),
            Right::Waived => self.note_no_write_right(),
        }
        let (length, knows_end) = (self.length(), now.is_held && self.has_clean_end());
        let may_replace_stores = call.kind != WriteKind::Mapping && bytes.start < length && !call.has_called;
        if bytes.end > now.max_length_bytes {
            Some(Obstacle::TooBig(bytes.end))
        } else if bytes.start > length && !self.is_gap_cleared(bytes.start) && !knows_end {
            Some(Obstacle::Gap)
        } else if now.right == Right::Granted && may_replace_stores && self.readers.may_have_pages() {
            Some(Obstacle::Stores)
        } else {
            None
        }
    }

    fn accept(&mut self, call: &WriteCall<'_>, now: &Circumstances<'_>, bytes: Range<u64>) -> Buffered {
        let is_granted = now.right == Right::Granted;
        let streak = if is_granted && !self.is_committed() && call.is_cached {
            Streak::Continues
        } else {
            Streak::Begins
        };
        let changed = self.changed_parts(call, now);
        if changed.is_empty() {
            return Buffered::default();
        }
        let callback = match call.kind {
            _ if !is_granted || self.readers.file_use() == FileUse::Closed => None,
            WriteKind::Mapping => (self.readers.may_have_pages() && self.readers.owe()).then_some(FileChange::Mapping),
            _ if bytes.end > self.length() => Some(FileChange::Length(bytes.end)),
            _ => self.readers.may_have_pages().then_some(FileChange::Content),
        };
        let write = BufferedWrite {
            offset: bytes.start,
            data: call.data,
            changed,
            streak,
            time: now.time,
        };
        Buffered {
            grown_bytes: self.buffer(write, now.now_ms),
            full: self.take_ready(now.now_ms, u64::MAX),
            callback,
            displaced: (bytes.start != call.offset).then_some(bytes.end),
        }
    }

    /// Notes what the kernel has of a write, and returns the parts that change the file.
    fn changed_parts(&mut self, call: &WriteCall<'_>, now: &Circumstances<'_>) -> Vec<Range<usize>> {
        let (inode, offset, data) = (self.attributes.inode, call.offset, call.data);
        let history = self.history(now.session);
        if call.kind != WriteKind::Mapping {
            if call.is_cached {
                self.watch.note_age(history.others);
                let drops = call.begun.and_then(|begun| begun.drops);
                if drops.is_some() && self.watch.last_drop() == drops {
                    now.pages.written(inode, offset, data, history);
                } else {
                    now.pages.written_while_dropped(inode, offset, data.len());
                }
            }
            return std::iter::once(0..data.len()).collect();
        }
        let is_granted = now.right == Right::Granted;
        // At ONE, a read may have returned older content than the last change that is known.
        let read = if is_granted && now.read_level != Level::One {
            Contents::Current
        } else {
            Contents::PerhapsOlder
        };
        let mut changed = now.pages.written_back(inode, offset, data, (history, read));
        if is_granted && history.others > 0 {
            // The kernel may not know of another mount's truncation, and a store never extends a
            // file.
            let end = usize::try_from(self.length().saturating_sub(offset)).unwrap_or(usize::MAX);
            changed.retain_mut(|part| {
                part.end = part.end.min(end);
                part.start < part.end
            });
        }
        changed
    }
}
