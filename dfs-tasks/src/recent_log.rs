//! The last lines of this process's log, for `dfs logs`.

use dfs_common::wire::observe::LogLine;
use parking_lot::Mutex;

use crate::shelf::Shelf;

static LINES: Mutex<Shelf<LogLine>> = Mutex::new(Shelf::new(1 << 20));

/// Its number is assigned here.
pub fn push(line: LogLine) {
    let bytes = size_of::<LogLine>() + line.json.len();
    LINES.lock().push(bytes, |number| LogLine { number, ..line });
}

/// One page of the lines after that number.
pub fn lines(after: u64, wanted: impl Fn(&LogLine) -> bool) -> Vec<LogLine> {
    LINES.lock().page(after, wanted)
}
