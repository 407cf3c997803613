//! Brings the names of one file together, whichever threads meet them.

use std::collections::HashMap;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use parking_lot::Mutex;

use super::directory::identity;
use super::walk::Entry;

/// What a pass has learned at the first name of each file that has several. A file is forgotten at
/// its last name.
#[derive(Debug)]
pub(super) struct Links<T>(Mutex<HashMap<(u64, u64), Names<T>>>);

#[derive(Debug)]
struct Names<T> {
    left: u64,
    first: Arc<Mutex<Option<T>>>,
}

impl<T> Links<T> {
    pub(super) fn new() -> Self {
        Self(Mutex::default())
    }

    /// Calls `work` with what earlier names of the file have left, one name at a time.
    pub(super) fn with<R>(&self, entry: &Entry, work: impl FnOnce(&mut Option<T>) -> R) -> R {
        if !entry.has_other_names() {
            return work(&mut None);
        }
        let first = {
            let (mut files, file) = (self.0.lock(), identity(&entry.metadata));
            let names = files.entry(file).or_insert_with(|| Names {
                left: entry.metadata.nlink(),
                first: Arc::default(),
            });
            names.left -= 1;
            let first = Arc::clone(&names.first);
            if names.left == 0 {
                files.remove(&file);
            }
            first
        };
        work(&mut first.lock())
    }
}
