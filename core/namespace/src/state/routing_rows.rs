//! The routing table as rows, so that a change writes only what has changed.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use dfs_common::wire::routing::Changes;
use dfs_common::{
    ChainId, ChainInfo, ChainTable, ChainTableId, Duty, Incarnation, Level, Location, MetaId, MetaPlace, NodeInfo,
    NodeName, Role, RoutingTable, RoutingVersion, StorageId, StoreId, Timing,
};
use serde::{Deserialize, Serialize};

use crate::store::{self, Batch, Rows, StoreError, keys};

const PAGE: usize = 1_024;

#[derive(Serialize, Deserialize)]
struct HeadRow {
    version: RoutingVersion,
    default_table: Option<ChainTableId>,
    moved: BTreeMap<MetaId, MetaPlace>,
    resyncs_paused: bool,
    write_floor: Option<Level>,
    timing: Timing,
}

#[derive(Serialize, Deserialize)]
enum EntryRow {
    Chain(ChainInfo),
    Table(ChainTable),
    Node(NodeInfo),
    Location(NodeName, Location),
    Classes(dfs_common::Classes),
}

/// Up to format 17. Snapshots have it too, so it cannot be converted once at an upgrade.
#[derive(Deserialize)]
struct WholeRow {
    version: RoutingVersion,
    nodes: BTreeMap<StorageId, (StorageId, SocketAddr, Incarnation, StoreId, bool, Duty)>,
    chains: BTreeMap<ChainId, ChainInfo>,
    tables: BTreeMap<ChainTableId, ChainTable>,
    default_table: Option<ChainTableId>,
    meta: BTreeMap<MetaId, SocketAddr>,
    moved: BTreeMap<MetaId, MetaPlace>,
    resyncs_paused: bool,
    write_floor: Option<Level>,
}

impl From<WholeRow> for RoutingTable {
    fn from(row: WholeRow) -> Self {
        let nodes = row
            .nodes
            .into_values()
            .map(|(id, address, incarnation, store, alive, duty)| {
                (
                    id,
                    NodeInfo {
                        id,
                        address,
                        incarnation,
                        store,
                        alive,
                        duty,
                        weight: 0,
                        is_retiring: false,
                    },
                )
            });
        Self {
            version: row.version,
            nodes: nodes.collect(),
            chains: row.chains,
            tables: row.tables,
            default_table: row.default_table,
            meta: row.meta,
            moved: row.moved,
            resyncs_paused: row.resyncs_paused,
            write_floor: row.write_floor,
            ..Self::default()
        }
    }
}

pub(super) fn read<R: Rows + ?Sized>(rows: &R) -> Result<Option<RoutingTable>, StoreError> {
    let Some(head): Option<HeadRow> = store::get(rows, &keys::ROUTING_HEAD)? else {
        return Ok(store::get::<WholeRow, _>(rows, &keys::WHOLE_ROUTING)?.map(RoutingTable::from));
    };
    let mut table = RoutingTable {
        version: head.version,
        default_table: head.default_table,
        moved: head.moved,
        resyncs_paused: head.resyncs_paused,
        write_floor: head.write_floor,
        timing: head.timing,
        ..RoutingTable::default()
    };
    store::for_each_row(rows, (b"R".to_vec(), b"S".to_vec()), PAGE, |(key, value)| {
        match store::decode(&key, &value)? {
            EntryRow::Chain(chain) => drop(table.chains.insert(chain.id, chain)),
            EntryRow::Table(chains) => drop(table.tables.insert(chains.id, chains)),
            EntryRow::Node(node) => drop(table.nodes.insert(node.id, node)),
            EntryRow::Location(server, location) => drop(table.locations.insert(server, location)),
            EntryRow::Classes(classes) => table.classes = classes,
        }
        Ok(())
    })?;
    Ok(Some(table))
}

/// Adds to the batch what turns the rows of `old` into those of `new`.
pub(super) fn change<R: Rows + ?Sized>(
    rows: &R,
    batch: &mut Batch,
    old: &RoutingTable,
    new: &RoutingTable,
) -> Result<(), StoreError> {
    if rows.get(&keys::ROUTING_HEAD)?.is_some() {
        return write(batch, &Changes::between(old, new), new);
    }
    batch.delete(keys::WHOLE_ROUTING);
    write(batch, &Changes::between(&RoutingTable::default(), new), new)
}

pub(super) fn write(batch: &mut Batch, changes: &Changes, table: &RoutingTable) -> Result<(), StoreError> {
    let mut set = |kind: u8, number: u64, row: Option<EntryRow>| {
        let key = keys::routing_entry(kind, number);
        match row {
            Some(row) => batch.put(key, store::encode(&row)?),
            None => batch.delete(key),
        }
        Ok::<_, StoreError>(())
    };
    for id in &changes.chains {
        set(b'c', id.0.into(), table.chains.get(id).cloned().map(EntryRow::Chain))?;
    }
    for id in &changes.tables {
        set(b't', id.0.into(), table.tables.get(id).cloned().map(EntryRow::Table))?;
    }
    for id in &changes.nodes {
        set(b'n', id.0.into(), table.nodes.get(id).cloned().map(EntryRow::Node))?;
    }
    for &server in &changes.locations {
        let kind = match server.role {
            Role::Meta => b'M',
            Role::Keys => b'K',
            _ => b'S',
        };
        let location = table.locations.get(&server).cloned();
        set(kind, server.number, location.map(|it| EntryRow::Location(server, it)))?;
    }
    if changes.classes {
        set(b'k', 0, Some(EntryRow::Classes(table.classes.clone())))?;
    }
    let head = HeadRow {
        version: table.version,
        default_table: table.default_table,
        moved: table.moved.clone(),
        resyncs_paused: table.resyncs_paused,
        write_floor: table.write_floor,
        timing: table.timing,
    };
    batch.put(keys::ROUTING_HEAD, store::encode(&head)?);
    Ok(())
}
