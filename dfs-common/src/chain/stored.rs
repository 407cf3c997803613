//! The routing table as bytes and as text. Without classes, both are those of protocol 36.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{ChainInfo, ChainTable, MetaPlace, NodeInfo, RoutingTable};
use crate::class::Classes;
use crate::id::{ChainId, ChainTableId, MetaId, NodeName, RoutingVersion, StorageId};
use crate::level::Level;
use crate::location::Location;
use crate::timing::Timing;

/// The variants of [`Level`], and one that also carries the classes.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Floor<'a> {
    One,
    Quorum,
    All,
    Classed(Option<Level>, Cow<'a, Classes>),
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "RoutingTable")]
struct Stored<'a> {
    version: RoutingVersion,
    nodes: Cow<'a, BTreeMap<StorageId, NodeInfo>>,
    chains: Cow<'a, BTreeMap<ChainId, ChainInfo>>,
    tables: Cow<'a, BTreeMap<ChainTableId, ChainTable>>,
    default_table: Option<ChainTableId>,
    meta: Cow<'a, BTreeMap<MetaId, SocketAddr>>,
    moved: Cow<'a, BTreeMap<MetaId, MetaPlace>>,
    resyncs_paused: bool,
    write_floor: Option<Floor<'a>>,
    locations: Cow<'a, BTreeMap<NodeName, Location>>,
    timing: Timing,
}

impl Serialize for RoutingTable {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let write_floor = match self.write_floor {
            floor if !self.classes.is_empty() => Some(Floor::Classed(floor, Cow::Borrowed(&self.classes))),
            None => None,
            Some(Level::One) => Some(Floor::One),
            Some(Level::Quorum) => Some(Floor::Quorum),
            Some(Level::All) => Some(Floor::All),
        };
        let stored = Stored {
            version: self.version,
            nodes: Cow::Borrowed(&self.nodes),
            chains: Cow::Borrowed(&self.chains),
            tables: Cow::Borrowed(&self.tables),
            default_table: self.default_table,
            meta: Cow::Borrowed(&self.meta),
            moved: Cow::Borrowed(&self.moved),
            resyncs_paused: self.resyncs_paused,
            write_floor,
            locations: Cow::Borrowed(&self.locations),
            timing: self.timing,
        };
        stored.serialize(to)
    }
}

impl<'de> Deserialize<'de> for RoutingTable {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let stored = Stored::deserialize(from)?;
        let (write_floor, classes) = match stored.write_floor {
            None => (None, Classes::default()),
            Some(Floor::One) => (Some(Level::One), Classes::default()),
            Some(Floor::Quorum) => (Some(Level::Quorum), Classes::default()),
            Some(Floor::All) => (Some(Level::All), Classes::default()),
            Some(Floor::Classed(_, classes)) if classes.is_empty() => return Err(de::Error::custom("no classes")),
            Some(Floor::Classed(floor, classes)) => (floor, classes.into_owned()),
        };
        Ok(Self {
            version: stored.version,
            nodes: stored.nodes.into_owned(),
            chains: stored.chains.into_owned(),
            tables: stored.tables.into_owned(),
            default_table: stored.default_table,
            meta: stored.meta.into_owned(),
            moved: stored.moved.into_owned(),
            resyncs_paused: stored.resyncs_paused,
            write_floor,
            locations: stored.locations.into_owned(),
            timing: stored.timing,
            classes,
        })
    }
}

impl fmt::Debug for RoutingTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("RoutingTable");
        fields
            .field("version", &self.version)
            .field("nodes", &self.nodes)
            .field("chains", &self.chains)
            .field("tables", &self.tables)
            .field("default_table", &self.default_table)
            .field("meta", &self.meta)
            .field("moved", &self.moved)
            .field("resyncs_paused", &self.resyncs_paused)
            .field("write_floor", &self.write_floor)
            .field("locations", &self.locations)
            .field("timing", &self.timing);
        if !self.classes.is_empty() {
            fields.field("classes", &self.classes);
        }
        fields.finish()
    }
}
