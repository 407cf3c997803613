//! Old values that an export keeps outside memory until it reaches their rows.
//!
//! This is an external merge sort. Each time that the shadow is full, it becomes a sorted run of
//! pages. Memory has the first key of every page, and about one page of each run.

use std::collections::{BTreeMap, BTreeSet};

use super::shadow::{OldValues, split_before};
use crate::store::{Batch, Key, Spill, StoreError, Value};

#[derive(Debug)]
pub(super) struct Spilled<'a> {
    spill: Box<dyn Spill + 'a>,
    page_bytes: usize,
    written: usize,
    /// First key and number of each page that has not been read back.
    pages: BTreeSet<(Vec<u8>, usize)>,
    /// Values that have been read back, with the numbers of their pages.
    loaded: BTreeMap<Vec<u8>, (usize, Option<Vec<u8>>)>,
}

impl<'a> Spilled<'a> {
    pub(super) fn new(spill: Box<dyn Spill + 'a>, page_bytes: usize) -> Self {
        Self {
            spill,
            page_bytes,
            written: 0,
            pages: BTreeSet::new(),
            loaded: BTreeMap::new(),
        }
    }

    /// Adds values, which count only for rows that no earlier call had.
    pub(super) fn add(&mut self, run: OldValues) -> Result<(), StoreError> {
        let mut rows = run.into_iter().peekable();
        while let Some(first) = rows.peek().map(|(key, _)| key.clone()) {
            let mut page = Batch::default();
            while let Some((key, value)) = rows.next_if(|_| page.bytes() < self.page_bytes) {
                page.set(Key::new(&key), value.map(Value::from));
            }
            self.spill.push(page)?;
            self.pages.insert((first, self.written));
            self.written += 1;
        }
        Ok(())
    }

    /// Removes all values before some key up to `end`, and returns them with that key. A call
    /// reads at most one page, so it may take many to reach `end`.
    pub(super) fn take_toward(&mut self, end: &[u8]) -> Result<(OldValues, Vec<u8>), StoreError> {
        if self.reach(end) < end
            && let Some((_, number)) = self.pages.pop_first()
        {
            for (key, value) in self.spill.take(number)?.iter() {
                if self.loaded.get(key).is_none_or(|(known, _)| number < *known) {
                    self.loaded.insert(key.to_vec(), (number, value.map(<[u8]>::to_vec)));
                }
            }
        }
        let reached = self.reach(end).to_vec();
        let taken = split_before(&mut self.loaded, &reached).into_iter();
        Ok((taken.map(|(key, (_, value))| (key, value)).collect(), reached))
    }

    /// The key before which all values are in memory, or `end` if that comes first.
    fn reach<'k>(&'k self, end: &'k [u8]) -> &'k [u8] {
        self.pages.first().map_or(end, |(first, _)| end.min(first.as_slice()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn run() -> impl Strategy<Value = OldValues> {
        let value = proptest::option::of(vec(any::<u8>(), 0..4));
        btree_map(vec(0..16_u8, 1..3), value, 0..40)
    }

    proptest! {
        #[test]
        fn each_row_comes_back_once_and_in_order_with_its_first_value(
            runs in vec((run(), 0..16_u8), 0..8),
            page_bytes in 1..30_usize,
        ) {
            let mut spilled = Spilled::new(Box::new(Vec::<Batch>::new()), page_bytes);
            let (mut expected, mut found, mut end) = (OldValues::new(), Vec::new(), Vec::new());
            for (mut run, next) in runs.into_iter().chain([(OldValues::new(), 16)]) {
                run.retain(|key, _| *key >= end);
                expected = run.clone().into_iter().chain(expected).collect();
                spilled.add(run).unwrap();
                end = end.max(vec![next]);
                loop {
                    let (taken, reached) = spilled.take_toward(&end).unwrap();
                    prop_assert!(taken.keys().all(|key| *key < reached));
                    found.extend(taken);
                    if reached == end {
                        break;
                    }
                }
            }
            prop_assert_eq!(found, expected.into_iter().collect::<Vec<_>>());
        }
    }
}
