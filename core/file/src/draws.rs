//! What the writes to one file have drawn from the allowance of its volume.

use dfs_common::Owner;

/// Writes that have drawn room and are not in the file's buffer yet.
#[derive(Clone, Copy, Debug, Default)]
pub struct Draws {
    count: u32,
    /// The greatest offset that they reach.
    end: u64,
    /// Whose room that is. If the file gets another owner, they must draw again.
    owner: Option<Owner>,
    /// What a commit in flight takes for the growth of the file.
    pub for_growth: u64,
}

impl Draws {
    /// A write up to `end` has drawn room.
    pub fn begin(&mut self, owner: Owner, end: u64) {
        self.count += 1;
        self.end = self.end(owner).max(end);
        self.owner = Some(owner);
    }

    /// One of these writes is in the buffer, or was given up.
    pub const fn finish(&mut self) {
        self.count -= 1;
        if self.count == 0 {
            self.end = 0;
        }
    }

    pub fn end(&self, owner: Owner) -> u64 {
        if self.owner == Some(owner) { self.end } else { 0 }
    }
}
