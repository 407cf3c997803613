//! Invariants that must hold whatever happens, one per file. Some are checked at every step, the
//! others after all faults have ended.

mod i13_cuts;
mod i13_once;
mod i14_snapshots;
mod i15_decodable;
mod i1_durability;
mod i2_linearizable;
mod i3_no_foreign_bytes;
mod i4_replicas_identical;
mod i5_one_value;
mod i6_no_stale_epoch;
mod i7_no_word_after_a_fault;

use crate::world::World;

impl World {
    pub(crate) fn judge_with_tiering(&mut self) {
        self.judge_files();
        self.judge_replicas();
        self.judge_group();
    }

    /// Runs the checks that are only possible at the end.
    pub(crate) fn judge(&mut self) {
        self.judge_once();
        self.judge_snapshots();
        self.judge_replicas();
        self.judge_names();
        self.judge_group();
        self.judge_durability();
        self.judge_histories();
    }
}
