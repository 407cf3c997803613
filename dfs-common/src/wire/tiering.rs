//! Messages about classes, tiering rules and moves of files (docs/internals/tiering.md). All of
//! them need protocol 37.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::class::{ClassName, Tier};
use crate::ranges::ByteRanges;
use crate::{ChainTableId, InodeId, SessionId, StorageId, Timestamp};

/// Directories with rules. All rules are one row.
pub const RULE_DIRECTORIES_MAX: usize = 4_096;

/// Rules of one directory.
pub const RULES_MAX: usize = 8;

/// Files in one [`TierRequest::Writers`].
pub const WRITERS_ASKED_MAX: usize = 256;

/// What the mover copies in a second, unless an administrator sets another limit.
pub const DEFAULT_RATE_BYTES: u64 = 100 << 20;

/// The mover reports at least this often.
pub const MOVER_REPORT_S: u64 = 10;

/// After this long without a report, another mover may take over.
pub const MOVER_SILENT_S: u64 = 6 * MOVER_REPORT_S;

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("classes and tiering need the new release everywhere: dfs upgrade finalize")]
pub struct NotFinalized;

crate::error::error_code!(NotFinalized => NotSupported);

/// Files whose mtime is this old belong in this tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub after_s: u64,
    pub to: Tier,
}

/// The last of a directory's rules that applies to a file of this age.
pub fn due_tier(rules: &[Rule], age_s: u64) -> Option<Tier> {
    rules.iter().rfind(|rule| rule.after_s <= age_s).map(|rule| rule.to)
}

/// What a pass over files has done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassTotals {
    pub examined: u64,
    pub moved: u64,
    pub moved_bytes: u64,
    /// Files that were in use. The next pass tries them again.
    pub busy: u64,
    pub failed: u64,
    pub last_error: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoverReport {
    pub session: SessionId,
    pub host: String,
    /// `None`: it waits for the next pass.
    pub running: Option<PassTotals>,
    /// The last whole pass, and its end.
    pub last: Option<(Timestamp, PassTotals)>,
}

/// The replicated state of tiering.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tiering {
    /// Each list is in the order of `after_s`.
    pub rules: BTreeMap<InodeId, Vec<Rule>>,
    /// Bytes a second. `None`: the default. 0: no limit.
    pub rate_bytes: Option<u64>,
    /// When the rules last changed.
    pub changed: Timestamp,
    /// The last report, and its time.
    pub mover: Option<(Timestamp, MoverReport)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TierChange {
    SetClass(StorageId, ClassName),
    /// From the node itself. It has no effect if the node has a class.
    GuessClass(StorageId, ClassName),
    /// Gives the tier its tables, unless it has them.
    Use(Tier),
    /// Replaces the directory's rule for this age.
    AddRule(InodeId, Rule),
    /// Removes the directory's rule for this age, or all of them.
    RemoveRules(InodeId, Option<u64>),
    SetRate(u64),
    /// It is refused with `Busy` while another mover reports.
    Report(Box<MoverReport>),
    /// Makes the tables of the class those of all disks.
    Release(ClassName),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TierRequest {
    Status,
    /// Which of these files a mount may write to without asking the group first. The answer waits
    /// until all sessions have reported what they had open when the request came.
    Writers(SessionId, Vec<InodeId>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TierAnswer {
    /// With the paths of the directories that have rules.
    Status(Box<Tiering>, BTreeMap<InodeId, String>),
    Writers(Vec<InodeId>),
}

/// A step in the move of a file. Each is refused with `ConditionFailed` unless the file's `change`
/// is the one that the request names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStep {
    /// Marks the file as leaving, and answers with a new unnamed inode for its copy in this table.
    Begin(ChainTableId),
    /// The file takes the data of its copy, which gets the file's old data and is purged.
    Swap {
        copy: InodeId,
        /// The bytes that the copy has. The rest are holes.
        ranges: ByteRanges,
    },
    /// The file has no blocks besides those of its cold base, so it is cold again without a copy.
    Stay,
}
