//! Reads and changes rows that are stored as *items* of sled: single rows and [blocks](block).
//!
//! An item's key is that of its last row, so a row is in the first item at or after its key.
//! Invariant: that also holds in the middle of a commit, for every row that it does not change.
//! For this, the items of a run of neighbours are written in ascending order, and old ones are
//! removed afterwards, in descending order.

use std::iter::Peekable;

use dfs_consensus::{MachineError, Seal};
use dfs_crypto::LtHash;
use dfs_namespace::store::{Row, StoreError, keys};
use sled::IVec;

use super::checksum::CHECKSUM_KEY;
use super::database::backend;
use super::{block, digest};

/// Begins a block. A single row begins with a random nonce.
const BLOCK_MARK: &[u8] = b"dfsBLOCK";

/// The associated data of a block is this and its key. No row's key begins with it.
const BLOCK_DOMAIN: &[u8] = &[0xff, 0x02];

/// How changed rows are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// What the release before can read.
    Rows,
    Blocks,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Item {
    pub(super) key: IVec,
    pub(super) sealed: IVec,
}

impl Item {
    pub(super) fn layout(&self) -> Layout {
        if self.sealed.starts_with(BLOCK_MARK) {
            Layout::Blocks
        } else {
            Layout::Rows
        }
    }

    fn visit(&self, sealer: &dyn Seal, mut visit: impl FnMut(&[u8], &[u8])) -> Result<(), StoreError> {
        let open = |associated, sealed| {
            let opened = sealer.open(associated, sealed);
            opened.map_err(|source| StoreError::Unsealable { source })
        };
        let Some(sealed) = self.sealed.strip_prefix(BLOCK_MARK) else {
            return open(&self.key, &self.sealed).map(|value| visit(&self.key, &value));
        };
        let plain = open(&[BLOCK_DOMAIN, &self.key].concat(), sealed)?;
        block::decode(&plain, visit).ok_or_else(|| StoreError::Broken("a block of rows is cut off".into()))
    }
}

/// What a commit does to one item.
pub(super) struct ItemChange {
    pub(super) key: Vec<u8>,
    pub(super) old: Option<IVec>,
    /// Not sealed yet. `None` removes the item.
    pub(super) new: Option<(Layout, Vec<u8>)>,
}

impl ItemChange {
    /// An item with these rows, of which there is at least one.
    pub(super) fn put(rows: &[Row], layout: Layout, old: Option<IVec>) -> Option<Self> {
        let (key, value) = rows.last()?;
        let plain = match layout {
            Layout::Rows => value.clone(),
            Layout::Blocks => block::encode(rows),
        };
        let (key, new) = (key.clone(), Some((layout, plain)));
        Some(Self { key, old, new })
    }

    pub(super) fn sealed(
        &self,
        mut seal: impl FnMut(&[u8], &[u8]) -> Result<Vec<u8>, MachineError>,
    ) -> Result<Option<Vec<u8>>, MachineError> {
        Ok(match &self.new {
            None => None,
            Some((Layout::Rows, plain)) => Some(seal(&self.key, plain)?),
            Some((Layout::Blocks, plain)) => {
                Some([BLOCK_MARK, &seal(&[BLOCK_DOMAIN, &self.key].concat(), plain)?].concat())
            }
        })
    }
}

/// The items of one database.
#[derive(Clone, Copy)]
pub(super) struct Items<'a> {
    pub(super) tree: &'a sled::Tree,
    pub(super) sealer: &'a dyn Seal,
}

fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Items<'_> {
    /// The first item in `from..to`.
    pub(super) fn first(self, from: &[u8], to: &[u8]) -> Result<Option<Item>, StoreError> {
        let found = self.tree.range(from..to).next().transpose();
        Ok(found
            .map_err(backend("reading rows"))?
            .map(|(key, sealed)| Item { key, sealed }))
    }

    /// Also during a commit. One search may pass a place just before rows move there, and reach
    /// their old item just after they have left it. So unless an item has a row at or before that
    /// place, a second search must find the same.
    pub(super) fn scan(self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let (mut rows, mut from) = (Vec::new(), from.to_vec());
        while rows.len() < limit && *from < *to.min(&CHECKSUM_KEY) {
            let (mut found, settled) = (self.first(&from, &CHECKSUM_KEY)?, rows.len());
            let item = loop {
                let item = found
                    .as_ref()
                    .filter(|it| it.layout() == Layout::Blocks || *it.key < *to);
                let mut spans_start = false;
                if let Some(item) = item {
                    item.visit(self.sealer, |key, value| {
                        spans_start |= *key <= *from;
                        if rows.len() < limit && *from <= *key && key < to {
                            rows.push((key.to_vec(), value.to_vec()));
                        }
                    })?;
                }
                if spans_start {
                    break item;
                }
                match self.first(&from, &CHECKSUM_KEY)? {
                    again if again == found => break item,
                    again => found = again,
                }
                rows.truncate(settled);
            };
            let Some(item) = item else { break };
            from = after(&item.key);
        }
        Ok(rows)
    }

    /// Takes the changes that concern the next run of neighbouring items, and adds what must be
    /// written for them to `out`. Nobody else may write meanwhile.
    pub(super) fn change_run<'c>(
        self,
        changes: &mut Peekable<impl Iterator<Item = (&'c [u8], Option<&'c [u8]>)>>,
        layout: Layout,
        hash: &mut LtHash,
        out: &mut Vec<ItemChange>,
    ) -> Result<(), StoreError> {
        let mut from = changes.peek().map_or(&keys::END[..], |change| change.0).to_vec();
        let (mut old, mut rows, mut is_changed) = (Vec::new(), Vec::new(), false);
        loop {
            let (item, mut stored) = (self.first(&from, &keys::END)?, Vec::new());
            if let Some(item) = &item {
                item.visit(self.sealer, |key, value| stored.push((key.to_vec(), value.to_vec())))?;
            }
            let mut rest = stored.iter().peekable();
            while let Some((key, value)) = changes.next_if(|it| item.as_ref().is_none_or(|item| *it.0 <= *item.key)) {
                rows.extend(std::iter::from_fn(|| rest.next_if(|row| *row.0 < *key)).cloned());
                let before = rest.next_if(|row| row.0 == key).map(|row| &row.1[..]);
                // Most remembered answers are written and removed before they get here.
                if before != value {
                    digest::update(hash, key, before, value)?;
                    is_changed = true;
                }
                rows.extend(value.map(|value| (key.to_vec(), value.to_vec())));
            }
            rows.extend(rest.cloned());
            let Some(item) = item else { break };
            from = after(&item.key);
            old.push((item, stored));
            if !(is_changed && layout == Layout::Blocks && block::is_underfull(&rows)) {
                break;
            }
        }
        if is_changed {
            replace(old, &rows, layout, out);
        }
        Ok(())
    }
}

/// Replaces items, each of which comes with its rows, by new ones that have `rows`.
fn replace(mut old: Vec<(Item, Vec<Row>)>, rows: &[Row], layout: Layout, out: &mut Vec<ItemChange>) {
    let parts: Vec<&[Row]> = match layout {
        Layout::Rows => rows.chunks(1).collect(),
        Layout::Blocks => block::divide(rows).collect(),
    };
    for part in parts {
        let has_key = |it: &(Item, _)| part.last().is_some_and(|row| it.0.key == row.0);
        let before = old.iter().position(has_key).map(|at| old.remove(at));
        if before.as_ref().is_none_or(|(_, stored)| stored != part) {
            let layout = if part.len() == 1 { Layout::Rows } else { layout };
            out.extend(ItemChange::put(part, layout, before.map(|(item, _)| item.sealed)));
        }
    }
    out.extend(old.into_iter().rev().map(|(item, _)| ItemChange {
        key: item.key.to_vec(),
        old: Some(item.sealed),
        new: None,
    }));
}
