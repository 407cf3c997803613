//! Whether a whole history is linearizable.

use std::collections::BTreeMap;

use crate::counterexample::Counterexample;
use crate::operation::{Key, Operation, Value};
use crate::register::judge;
use crate::search::{Budget, Search};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<V> {
    /// Every register has an order that explains its history.
    Linearizable,
    /// One register has no such order.
    Violation(Counterexample<V>),
    /// The budget was used up first. This is neither a pass nor a failure.
    Undecided { key: Key, operations: usize, steps: u64 },
}

impl<V> Verdict<V> {
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Self::Linearizable)
    }

    pub fn is_violation(&self) -> bool {
        matches!(self, Self::Violation(_))
    }
}

impl<V: Value> std::fmt::Display for Verdict<V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Linearizable => write!(f, "linearizable"),
            Self::Violation(counterexample) => write!(f, "NOT linearizable\n{counterexample}"),
            Self::Undecided { key, operations, steps } => write!(
                f,
                "undecided: {operations} operations on register {} took more than {steps} steps; give a larger budget, or make \
                 fewer operations run at once",
                key.0
            ),
        }
    }
}

/// Checks a history of registers that all held `initial` at the beginning. Registers are checked
/// one by one, which gives the same result because linearizability composes. A violation takes
/// precedence over an undecided register.
pub fn check<V: Value>(history: &[Operation<V>], initial: &V, budget: Budget) -> Verdict<V> {
    let mut registers: BTreeMap<Key, Vec<Operation<V>>> = BTreeMap::new();
    for operation in history {
        registers.entry(operation.key).or_default().push(operation.clone());
    }
    let mut undecided = None;
    for (key, operations) in registers {
        match judge(&operations, initial, budget) {
            Search::Order => {}
            Search::None => return Verdict::Violation(Counterexample::of(key, &operations, initial, budget)),
            Search::Undecided => {
                undecided = undecided.or(Some(Verdict::Undecided {
                    key,
                    operations: operations.len(),
                    steps: budget.steps,
                }));
            }
        }
    }
    undecided.unwrap_or(Verdict::Linearizable)
}
