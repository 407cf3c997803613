//! Moves a file to another tier (docs/internals/tiering.md).
//!
//! The copy is written under the data id of a *detached* inode, which has no name and no key. The
//! swap gives that inode the file's old data. So whatever happens to the mover, the purge of that
//! inode removes exactly what nobody needs.
//!
//! Invariant: a swap succeeds only if nothing has changed the file since it was marked as leaving.
//! A mount that wants to write removes the mark first.

use dfs_common::clone::{Backing, BaseId, Holes, Layer, Layers, RANGES_MAX};
use dfs_common::conflict::{Conflict, ConflictState};
use dfs_common::inline::Placement;
use dfs_common::ranges::ByteRanges;
use dfs_common::wire::namespace::{NamespaceChange, WrappedKey};
use dfs_common::wire::tiering::MoveStep;
use dfs_common::{
    ChainTableId, CutEpoch, CutKind, DataId, InodeId, LastCuts, Layout, Policy, Scheme, Tier, Timestamp, VersionVector,
    VolumeId,
};

use crate::data_ids::has_owner_row;
use crate::home::Home;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::rows::{BaseRow, Body, CloneRow, Counters, Growth, InodeRow, OrphanRow};
use crate::store::{self, Overlay, Rows, StoreError, keys};
use crate::transaction::Transaction;

pub(super) fn take_step<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, change): (InodeId, u64),
    step: &MoveStep,
) -> OpResult<NamespaceChange> {
    let row = tx.inode(inode)?;
    let refused = |why| Err(Refusal::NotMoved(inode, why).into());
    let Body::Regular { cut, key, backing, .. } = &row.body else {
        return Err(Refusal::NotRegular(inode).into());
    };
    if row.is_growing() {
        return refused("it is open for writing");
    } else if row.change != change || cut.is_cutting() {
        return refused("it has changed");
    } else if backing.placement.is_in_metadata() || row.nlink == 0 || key.bytes.is_empty() {
        return refused("it is inline, removed or shredded");
    } else if has_open_conflict(tx.rows, inode)? {
        // Their other versions lie in the chains of the present data id.
        return refused("it has conflicts; see: dfs conflicts");
    }
    match step {
        MoveStep::Begin(table) => begin(tx, (inode, row), *table),
        MoveStep::Swap { copy, ranges } => swap(tx, (inode, row), *copy, ranges),
        MoveStep::Stay => stay(tx, (inode, row)),
    }
}

fn stay<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, mut row): (InodeId, InodeRow),
) -> OpResult<NamespaceChange> {
    match &mut row.body {
        Body::Regular {
            length_bytes, backing, ..
        } if backing.placement == Placement::Leaving && backing.layers.is_whole_cold(*length_bytes) => {
            backing.placement = Placement::Cold;
        }
        _ => return Err(Refusal::NotMoved(inode, "it has changed").into()),
    }
    row.change += 1;
    tx.put_changed(inode, &row)
}

fn has_open_conflict<R: Rows + ?Sized>(rows: &R, inode: InodeId) -> Result<bool, StoreError> {
    let (first, end) = keys::conflicts(inode);
    for (key, value) in rows.scan(&first, &end, usize::MAX)? {
        if !matches!(
            store::decode::<Conflict>(&key, &value)?.state,
            ConflictState::Resolved { .. }
        ) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Adds an inode whose purge removes this data. Without a data id, it takes that of its number.
pub(crate) fn add_detached<S: Rows + ?Sized>(
    (rows, counters): (&mut Overlay<'_, S>, &mut Counters),
    (data, table): (Option<DataId>, ChainTableId),
    volume: VolumeId,
    now: Timestamp,
) -> Result<(InodeId, InodeRow), StoreError> {
    let inode = take_number(counters);
    let data = data.unwrap_or(DataId::numbered(inode.0));
    let row = InodeRow {
        mode: 0,
        nlink: 0,
        uid: 0,
        gid: 0,
        atime: now,
        mtime: now,
        ctime: now,
        crtime: now,
        change: 1,
        policy: Policy::default(),
        xattr_bytes: 0,
        hold: None,
        growth: Growth::Reported,
        guard: None,
        home: Home::Unknown,
        volume,
        body: Body::Regular {
            length_bytes: 0,
            data,
            layout: Layout::of(table, data),
            key: WrappedKey::default(),
            versions: VersionVector::default(),
            cut: CutEpoch::NONE,
            cuts: LastCuts::default(),
            backing: Backing {
                placement: Placement::Detached,
                ..Backing::default()
            },
        },
    };
    let orphan = OrphanRow {
        unlinked_at: now,
        linkable: false,
    };
    rows.put(keys::inode(inode), row.encode()?);
    rows.put(keys::orphan(inode), store::encode(&orphan)?);
    counters.orphans += 1;
    set_owner(rows, data, inode)?;
    Ok((inode, row))
}

/// Only the session that has a copy open may swap it in. When that ends, the purge removes the
/// copy's chunks before its row.
fn made_by(session: dfs_common::SessionId) -> VersionVector {
    let mut versions = VersionVector::default();
    versions.bump(dfs_common::ActorId(session.0));
    versions
}

const fn take_number(counters: &mut Counters) -> InodeId {
    let number = counters.next_inode;
    counters.next_inode = number.next();
    number
}

fn set_owner<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, data: DataId, inode: InodeId) -> Result<(), StoreError> {
    if has_owner_row(data, inode) {
        rows.put(keys::data_owner(data), store::encode(&inode)?);
    }
    Ok(())
}

fn begin<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, mut row): (InodeId, InodeRow),
    table: ChainTableId,
) -> OpResult<NamespaceChange> {
    if !tx.context.routing.tables.contains_key(&table) {
        return Err(Refusal::NoStorage.into());
    }
    if let Body::Regular { backing, .. } = &mut row.body {
        backing.placement = Placement::Leaving;
    }
    row.change += 1;
    tx.put_inode(inode, &row)?;
    let now = tx.now();
    let (copy, mut row) = add_detached((tx.rows, tx.counters), (None, table), row.volume, now)?;
    if let Body::Regular { versions, .. } = &mut row.body {
        *versions = made_by(tx.session());
    }
    tx.put_created(copy, &row)
}

fn swap<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, mut row): (InodeId, InodeRow),
    copy: InodeId,
    ranges: &ByteRanges,
) -> OpResult<NamespaceChange> {
    let refused = |why| Refusal::NotMoved(inode, why);
    let is_copy = |it: &InodeRow| {
        let is_own = matches!(&it.body, Body::Regular { versions, .. } if *versions == made_by(tx.session()));
        let is_unswapped = it.placement() == Placement::Detached && it.data() == Some(DataId::numbered(copy.0));
        is_own && is_unswapped && it.volume == row.volume
    };
    let mut detached = InodeRow::get(tx.rows, copy)?
        .filter(is_copy)
        .ok_or(refused("its copy is gone"))?;
    let (
        Body::Regular {
            length_bytes,
            data,
            layout,
            cut,
            cuts,
            backing,
            ..
        },
        Body::Regular {
            data: spare_data,
            layout: spare_layout,
            ..
        },
    ) = (&mut row.body, &mut detached.body)
    else {
        return Err(Refusal::NotRegular(inode).into());
    };
    if backing.placement != Placement::Leaving {
        return Err(refused("it has changed").into());
    }
    crate::data_ids::note_former(tx.rows, *data, inode)?;
    backing.origin = backing.origin.or(Some(*data));
    std::mem::swap(data, spare_data);
    std::mem::swap(layout, spare_layout);
    (backing.placement, backing.layers) = (Placement::Chains, Layers::default());
    let tier = tx.context.routing.classes.tier_of(layout.table);
    if tier.scheme == Scheme::Coded {
        let mut shown = ByteRanges::default();
        ranges
            .as_slice()
            .iter()
            .take(RANGES_MAX)
            .for_each(|it| shown.insert(it.clone()));
        if shown != *ranges || shown.span().is_none_or(|span| span.end > *length_bytes) {
            return Err(refused("its copy has no valid ranges").into());
        }
        let layer = Layer {
            base: BaseId::cold(*data),
            layout: *layout,
            length_bytes: *length_bytes,
            holes: Holes::None,
            key: WrappedKey::default(),
            ranges: shown,
        };
        keep_cold(tx, (inode, row.volume), &layer)?;
        (backing.placement, backing.layers) = (Placement::Cold, Layers(vec![layer]));
        // Later writes go to replicas of the same class.
        let table = tx.context.routing.table_for(Tier::replicas(tier.class));
        *data = DataId::numbered(take_number(tx.counters).0);
        *layout = Layout::of(table.ok_or(Refusal::NoStorage)?, *data);
    }
    // No report of a write to the old data may extend the file.
    cuts.note(cut.begin(), CutKind::Garbage, *length_bytes);
    *cut = cut.begin().end();
    set_owner(tx.rows, *data, inode)?;
    set_owner(tx.rows, *spare_data, copy)?;
    tx.put_inode(copy, &detached)?;
    row.change += 1;
    tx.put_changed(inode, &row)
}

/// Makes the base, and the file's claim on it.
fn keep_cold<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    (inode, volume): (InodeId, VolumeId),
    layer: &Layer,
) -> OpResult<()> {
    let since = tx.now();
    let base = BaseRow {
        layer: Layer {
            ranges: ByteRanges::default(),
            ..layer.clone()
        },
        below: Layers::default(),
        stamp: (since, 0, CutEpoch::NONE),
    };
    tx.rows.put(keys::base(layer.base), store::encode(&base)?);
    tx.rows.put(
        keys::clone(layer.base, inode),
        store::encode(&CloneRow { volume, since })?,
    );
    Ok(())
}
