//! Finds the conflict that a command names.

use dfs_command::{Failure, Outcome};
use dfs_common::ConflictId;
use dfs_common::conflict::ConflictEntry;

pub(super) fn number(text: &str) -> Outcome<ConflictId> {
    text.parse()
        .map_err(|error: dfs_common::Error| Failure::usage(error.detail))
}

/// Finds the conflict with this number.
pub(super) fn find(conflicts: Vec<ConflictEntry>, id: ConflictId) -> Outcome<ConflictEntry> {
    let found = conflicts.into_iter().find(|entry| entry.conflict.id == id);
    found.ok_or_else(|| {
        Failure::new(format!(
            "there is no conflict {id}; conflicts of removed files, and old resolved ones, are forgotten; see: dfs conflicts list --all"
        ))
    })
}
