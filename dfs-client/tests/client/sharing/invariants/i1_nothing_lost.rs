//! I1: the log consists of whole records, each once. An append is missing only if its process got
//! an error afterwards, or if its mount was killed before it was certain. A mount that keeps its
//! session gets such an error only if another one has appended too.

use std::collections::BTreeSet;

use crate::sharing::history::{History, Recorded};
use crate::sharing::plan::Object;
use crate::sharing::process::{RECORD_BYTES, value_of};

pub fn judge(history: &History) -> Result<(), String> {
    let mut found = BTreeSet::new();
    for (at, record) in history.log.chunks(RECORD_BYTES).enumerate() {
        let was_written = |value: &u32| history.changes(Object::Log).any(|append| append.value == *value);
        if !value_of(record)
            .filter(was_written)
            .is_some_and(|value| found.insert(value))
        {
            return Err(format!(
                "record {at} of the log is torn, invented or repeated: {record:?}"
            ));
        }
    }
    for append in history
        .changes(Object::Log)
        .filter(|append| !found.contains(&append.value))
    {
        let reports = |call: &Recorded| {
            let is_own = (call.mount, call.process, call.object) == (append.mount, append.process, Object::Log);
            is_own && call.began >= append.began && call.error.is_some()
        };
        let is_excused = history.was_killed(append.mount) || history.calls.iter().any(reports);
        if history.is_certain(append) || !is_excused {
            return Err(format!("this is lost: {append:?}"));
        }
    }
    for call in history.calls.iter().filter(|call| call.object == Object::Log) {
        let is_alone = || history.changes(Object::Log).all(|append| append.mount == call.mount);
        let was_evicted = history.evictions.iter().any(|(mount, _)| *mount == call.mount);
        if call.error.is_some() && !was_evicted && is_alone() {
            return Err(format!("nothing was in the way of this: {call:?}"));
        }
    }
    Ok(())
}
