//! Searches for one order of operations that explains every answer.
//!
//! The search is depth-first. An operation may come next if no unplaced operation ended before its
//! call. Placements that lead nowhere are undone, and a pair of (operations placed, value) that has
//! failed is never tried again. Two rules keep the search small:
//! - A read that fits, or a refused CAS that fits, is placed at once and is not reconsidered: if
//!   any order exists from there, one exists that begins with it.
//! - An operation with an unknown result is *spare* if no answer shows its value. It can only
//!   explain why a CAS was refused, so it is placed only while a CAS needs it. Spares whose values
//!   no other operation mentions are interchangeable, so only the first one is tried.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{BuildHasherDefault, DefaultHasher};

use crate::operation::{Action, Operation, Value};

/// Bound on the work for one register.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Placements to try. Each costs well under a microsecond and some tens of bytes.
    pub steps: u64,
}

impl Default for Budget {
    fn default() -> Self {
        Self { steps: 5_000_000 }
    }
}

/// Whether an order exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Search {
    Order,
    None,
    Undecided,
}

/// Checks one register by search, which works for all operations and values.
pub(crate) fn search<V: Value>(operations: &[Operation<V>], initial: &V, budget: Budget) -> Search {
    let mut names = BTreeMap::new();
    let initial = name(&mut names, initial);
    let found = found(operations);
    let refusals = operations.iter().filter(|operation| operation.is_refused_cas());
    let missed: BTreeSet<&V> = refusals.filter_map(Operation::observes).collect();
    let spare = |operation: &Operation<V>| match operation.puts() {
        Some(value) if operation.returned.is_some() || found.contains(value) => None,
        Some(value) if missed.contains(value) => Some(Spare::Observed),
        Some(_) => Some(Spare::Alike),
        None => None,
    };
    let mut steps: Vec<Step> = operations
        .iter()
        .map(|operation| Step {
            spare: spare(operation),
            ..step(&mut names, operation)
        })
        .collect();
    steps.sort_by_key(|step| (step.called, step.returned));
    Searcher::new(steps, initial, budget).run()
}

/// Values that were certainly there because an answer shows them, or because a CAS needed them to
/// write such a value.
fn found<V: Value>(operations: &[Operation<V>]) -> BTreeSet<&V> {
    let answers = operations.iter().filter_map(Operation::finds);
    let mut found: BTreeSet<&V> = answers.collect();
    loop {
        let before = found.len();
        for operation in operations.iter().filter(|operation| operation.returned.is_none()) {
            if let Action::Cas { expected, new, .. } = &operation.action
                && found.contains(new)
            {
                found.insert(expected);
            }
        }
        if found.len() == before {
            return found;
        }
    }
}

/// Replaces a value by a number, which is cheap to compare and to store.
fn name<V: Value>(names: &mut BTreeMap<V, u32>, value: &V) -> u32 {
    let next = names.len() as u32;
    *names.entry(value.clone()).or_insert(next)
}

fn step<V: Value>(names: &mut BTreeMap<V, u32>, operation: &Operation<V>) -> Step {
    let effect = match &operation.action {
        Action::Read(value) => Transition::Read(name(names, value)),
        Action::Write(value) => Transition::Write(name(names, value)),
        Action::Cas { expected, new, swapped } => Transition::Cas {
            expected: name(names, expected),
            new: name(names, new),
            // Without an end there was no answer, whatever the record says.
            swapped: operation.returned.and(*swapped),
        },
    };
    Step {
        effect,
        called: operation.called,
        returned: operation.returned,
        spare: None,
    }
}

#[derive(Clone, Copy, Debug)]
enum Transition {
    Read(u32),
    Write(u32),
    Cas {
        expected: u32,
        new: u32,
        swapped: Option<bool>,
    },
}

#[derive(Clone, Copy, Debug)]
struct Step {
    effect: Transition,
    called: u64,
    returned: Option<u64>,
    spare: Option<Spare>,
}

/// An operation with an unknown result whose value no answer shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Spare {
    /// No other operation mentions the value.
    Alike,
    /// A refused CAS shows that the value was absent.
    Observed,
}

impl Step {
    /// The value after this operation, if the operation can come next.
    fn apply(&self, value: u32) -> Option<u32> {
        match self.effect {
            Transition::Read(seen) => (seen == value).then_some(value),
            Transition::Write(new) => Some(new),
            Transition::Cas { expected, new, swapped } => match (expected == value, swapped) {
                (true, Some(true) | None) => Some(new),
                (false, Some(false)) => Some(value),
                // An unanswered CAS that does not swap has no visible effect, so it is never
                // placed.
                (true, Some(false)) | (false, Some(true) | None) => None,
            },
        }
    }

    fn is_refused_cas(&self) -> bool {
        matches!(
            self.effect,
            Transition::Cas {
                swapped: Some(false),
                ..
            }
        )
    }

    /// Whether it fits now and leaves the value unchanged.
    fn is_free(&self, value: u32) -> bool {
        (matches!(self.effect, Transition::Read(_)) || self.is_refused_cas()) && self.apply(value).is_some()
    }

    /// Whether it is a refused CAS that needs another value to be there first.
    fn is_held_up(&self, value: u32) -> bool {
        self.is_refused_cas() && self.apply(value).is_none()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Placement {
    /// Another operation may have to be tried in its place.
    Choice,
    /// No alternative needs to be tried.
    Forced,
}

/// A placement that can be undone.
struct Placed {
    at: usize,
    value_before: u32,
    placement: Placement,
}

struct Searcher {
    steps: Vec<Step>,
    /// Doubly linked list of the unplaced operations, in the order of their calls. `steps.len()` is
    /// both ends.
    next: Vec<usize>,
    previous: Vec<usize>,
    value: u32,
    /// Number of unplaced operations that have an end. All of them must be placed.
    missing: usize,
    stack: Vec<Placed>,
    placed: Vec<u64>,
    tried: HashSet<Box<[u64]>, BuildHasherDefault<DefaultHasher>>,
    budget: Budget,
}

impl Searcher {
    fn new(steps: Vec<Step>, value: u32, budget: Budget) -> Self {
        let end = steps.len();
        Self {
            next: (1..=end).chain([0]).collect(),
            previous: [end].into_iter().chain(0..end).collect(),
            value,
            missing: steps.iter().filter(|step| step.returned.is_some()).count(),
            stack: Vec::new(),
            placed: vec![0; end.div_ceil(64)],
            tried: HashSet::default(),
            budget,
            steps,
        }
    }

    fn run(mut self) -> Search {
        let end = self.steps.len();
        let mut spent = 0;
        let mut at = self.first();
        // An operation that was called after the end of an unplaced one cannot come next.
        let mut horizon = self.horizon();
        while self.missing > 0 {
            spent += 1;
            if spent > self.budget.steps {
                return Search::Undecided;
            }
            if at == end || self.steps[at].called > horizon {
                let Some(back) = self.undo() else {
                    return Search::None;
                };
                at = self.next[back];
                horizon = self.horizon();
            } else if self.may_come(at, horizon) && self.place(at, Placement::Choice) {
                horizon = self.horizon();
                while let Some(free) = self.free(horizon) {
                    self.place(free, Placement::Forced);
                    horizon = self.horizon();
                }
                at = self.first();
            } else {
                at = self.next[at];
            }
        }
        Search::Order
    }

    /// Whether the operation is worth trying here.
    fn may_come(&self, at: usize, horizon: u64) -> bool {
        let Some(spare) = self.steps[at].spare else {
            return true;
        };
        let alike = |other: usize| {
            let step = &self.steps[other];
            step.spare == Some(spare) && step.apply(self.value).is_some()
        };
        let mut before = self.unplaced(horizon).take_while(|other| *other != at);
        let wanted = self
            .unplaced(horizon)
            .any(|other| self.steps[other].is_held_up(self.value));
        wanted && (spare == Spare::Observed || !before.any(alike))
    }

    fn free(&self, horizon: u64) -> Option<usize> {
        self.unplaced(horizon).find(|at| self.steps[*at].is_free(self.value))
    }

    /// Operations that can come next, in the order of their calls.
    fn unplaced(&self, horizon: u64) -> impl Iterator<Item = usize> {
        let end = self.steps.len();
        let from = Some(self.first()).filter(|at| *at < end);
        std::iter::successors(from, move |at| Some(self.next[*at]).filter(|next| *next < end))
            .take_while(move |at| self.steps[*at].called <= horizon)
    }

    fn first(&self) -> usize {
        self.next[self.steps.len()]
    }

    /// The earliest end of an unplaced operation. Only operations called before it matter, so the
    /// walk is as short as the overlap between operations.
    fn horizon(&self) -> u64 {
        let mut horizon = u64::MAX;
        let mut at = self.first();
        while at < self.steps.len() && self.steps[at].called <= horizon {
            horizon = horizon.min(self.steps[at].returned.unwrap_or(u64::MAX));
            at = self.next[at];
        }
        horizon
    }

    /// Places the operation, unless it does not fit or the same state was tried before.
    fn place(&mut self, at: usize, placement: Placement) -> bool {
        let Some(after) = self.steps[at].apply(self.value) else {
            return false;
        };
        self.placed[at / 64] |= 1 << (at % 64);
        if placement == Placement::Choice && !self.tried.insert(self.fingerprint(after)) {
            self.placed[at / 64] &= !(1 << (at % 64));
            return false;
        }
        let (before, behind) = (self.previous[at], self.next[at]);
        self.next[before] = behind;
        self.previous[behind] = before;
        self.missing -= usize::from(self.steps[at].returned.is_some());
        self.stack.push(Placed {
            at,
            value_before: self.value,
            placement,
        });
        self.value = after;
        true
    }

    /// Undoes placements back to the last choice, and returns the operation that was chosen there.
    fn undo(&mut self) -> Option<usize> {
        loop {
            let Placed {
                at,
                value_before,
                placement,
            } = self.stack.pop()?;
            let (before, behind) = (self.previous[at], self.next[at]);
            self.next[before] = at;
            self.previous[behind] = at;
            self.placed[at / 64] &= !(1 << (at % 64));
            self.missing += usize::from(self.steps[at].returned.is_some());
            self.value = value_before;
            if placement == Placement::Choice {
                return Some(at);
            }
        }
    }

    /// The pair (operations placed, value), without the leading words in which every operation is
    /// placed and the trailing words in which none is.
    fn fingerprint(&self, value: u32) -> Box<[u64]> {
        let full = self.placed.iter().take_while(|word| **word == u64::MAX).count();
        let empty = self.placed.iter().rev().take_while(|word| **word == 0).count();
        let middle = full..(self.placed.len() - empty).max(full);
        let head = [u64::from(value) << 32 | full as u64];
        head.into_iter().chain(self.placed[middle].iter().copied()).collect()
    }
}
