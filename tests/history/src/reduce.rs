//! Simplifies operations with an unknown result before the search.
//!
//! Each write without an answer doubles the search. If values are unique, most of these writes need
//! no search at all:
//! - if no operation saw the value, any order with the write is also an order without it, so the
//!   write is left out;
//! - if an operation saw the value and no other write has the same value, the write took effect
//!   before the first such operation returned.

use std::collections::BTreeMap;

use crate::operation::{Action, Operation, Value};

/// How often a value is written, and the earliest end of an operation that certainly found it.
#[derive(Default)]
struct Seen {
    puts: usize,
    is_observed: bool,
    found_by: Option<u64>,
}

/// Returns the operations of one register that the search needs, with the earliest ends that can be
/// inferred.
pub(crate) fn reduce<V: Value>(operations: &[Operation<V>], initial: &V) -> Vec<Operation<V>> {
    let mut seen: BTreeMap<&V, Seen> = BTreeMap::new();
    seen.entry(initial).or_default().puts += 1;
    for operation in operations {
        if let Some(value) = operation.puts() {
            seen.entry(value).or_default().puts += 1;
        }
        if let Some(value) = operation.observes() {
            let entry = seen.entry(value).or_default();
            entry.is_observed = true;
            if operation.finds().is_some()
                && let Some(returned) = operation.returned
            {
                entry.found_by = Some(entry.found_by.map_or(returned, |earliest| earliest.min(returned)));
            }
        }
    }
    // A refused CAS shows that another value was there, and any write may be the reason.
    let absence_matters = operations.iter().any(Operation::is_refused_cas);
    let needed = |operation: &Operation<V>| match (&operation.action, operation.returned) {
        (
            Action::Read(_)
            | Action::Cas {
                swapped: Some(false), ..
            },
            None,
        ) => false,
        (Action::Write(value) | Action::Cas { new: value, .. }, None) => absence_matters || seen[value].is_observed,
        (_, Some(_)) => true,
    };
    let bounded = |operation: &Operation<V>| {
        let mut operation = operation.clone();
        let found = operation.puts().map(|value| &seen[value]).filter(|seen| seen.puts == 1);
        if let (None, Some(found)) = (operation.returned, found.and_then(|seen| seen.found_by)) {
            // The end is never before the operation's own call. If another operation found the
            // value even earlier, the search decides what that means.
            operation.returned = Some(found.max(operation.called));
            if let Action::Cas { swapped, .. } = &mut operation.action {
                *swapped = Some(true);
            }
        }
        operation
    };
    operations
        .iter()
        .filter(|operation| needed(operation))
        .map(bounded)
        .collect()
}
