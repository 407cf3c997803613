//! Decides whether the operations of one register have an order.

use crate::operation::{Operation, Value};
use crate::reduce::reduce;
use crate::search::{Budget, Search, search};
use crate::zones;

/// Searches only if the fast check of `zones` does not apply.
pub(crate) fn judge<V: Value>(operations: &[Operation<V>], initial: &V, budget: Budget) -> Search {
    let operations = reduce(operations, initial);
    zones::judge(&operations, initial).unwrap_or_else(|| search(&operations, initial, budget))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::operation::{Action, ClientId, Key};
    use proptest::prelude::*;

    /// Reads of any value, and each value written at most once.
    fn unique_writes() -> impl Strategy<Value = Vec<Operation<u32>>> {
        let one = (
            any::<bool>(),
            0_u32..6,
            0_u64..25,
            prop::option::weighted(0.85, 0_u64..10),
        );
        prop::collection::vec(one, 0..16).prop_map(|rows| {
            let mut written = BTreeSet::from([0]);
            let operations = rows.into_iter().map(|(read, value, called, lasts)| {
                let action = if read || !written.insert(value) {
                    Action::Read(value)
                } else {
                    Action::Write(value)
                };
                Operation {
                    client: ClientId(0),
                    key: Key(0),
                    action,
                    called,
                    returned: lasts.map(|lasts| called + lasts),
                }
            });
            operations.collect()
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 20_000, ..ProptestConfig::default() })]

        #[test]
        fn the_quick_judge_agrees_with_the_search(operations in unique_writes()) {
            let reduced = reduce(&operations, &0);
            let quick = zones::judge(&reduced, &0);
            prop_assert_eq!(quick, Some(search(&reduced, &0, Budget::default())));
        }
    }
}
