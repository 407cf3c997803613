//! I12: a rename that took effect has one record in the audit trail, also if its mount had applied
//! it ahead of the group or had to send it again.

use std::collections::BTreeMap;

use dfs_audit::{Record, Segment};

use crate::harness::cluster::Cluster;
use crate::sharing::history::{History, NOTHING};
use crate::sharing::plan::{Action, NAMES, Object};
use crate::sharing::process::draft;

pub fn judge(history: &History, cluster: &Cluster) -> Result<(), String> {
    let (_, segments) = cluster.state.audit_segments(Some(0)).unwrap();
    let lines = segments
        .iter()
        .flat_map(|bytes| Segment::read(bytes).unwrap().records());
    let mut renamed: BTreeMap<Vec<u8>, usize> = BTreeMap::new();
    for record in lines.map(|line| Record::parse(line).unwrap()) {
        if record.action == "rename" && record.denied.is_none() {
            *renamed.entry(record.at.unwrap().name.into_owned()).or_default() += 1;
        }
    }
    for change in (0..NAMES).flat_map(|name| history.changes(Object::Name(name))) {
        let is_seen = history.calls.iter().any(|call| {
            let is_read = call.action == Action::Read && call.object == change.object && call.has_succeeded();
            is_read && call.value == change.value && call.mount != change.mount
        });
        let least = usize::from(is_seen || history.is_certain(change));
        let records = renamed.get(draft(change.value).as_bytes()).copied().unwrap_or(0);
        if change.value != NOTHING && !(least..=1).contains(&records) {
            return Err(format!("{records} records for {change:?}"));
        }
    }
    Ok(())
}
