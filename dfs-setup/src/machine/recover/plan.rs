//! Finds out what is lost, and says what a recovery would do.

use std::collections::BTreeSet;

use dfs_chain::{Remains, remains};
use dfs_command::{Outcome, output};
use dfs_common::{ChainId, NodeName, Role, RoutingTable, StorageId};
use dfs_meta::service::Salvage;

use super::sources::{KeySource, Keys, Survivor, needless};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    /// They had a metadata or key server, and none of their servers answers.
    pub(crate) lost_machines: BTreeSet<String>,
    pub(crate) lost_nodes: BTreeSet<StorageId>,
    /// The servers that are on this machine, or answer.
    pub(crate) present: BTreeSet<NodeName>,
}

pub(crate) fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<_> = items.into_iter().map(|it| it.to_string()).collect();
    if items.is_empty() {
        "none".to_owned()
    } else {
        items.join(", ")
    }
}

fn item(text: &str) {
    output::line(&format!("  {text}"));
}

impl Plan {
    pub(crate) fn make(survivor: &Survivor, salvage: &Salvage) -> Outcome<Self> {
        let (present, routing) = (survivor.present(salvage.servers()?.into_iter())?, salvage.routing());
        if survivor.is_majority(&present) {
            return Err(needless());
        }
        let machine_of = |server: &NodeName| Some(routing.locations.get(server)?.machine.clone());
        let in_groups = routing.locations.keys().filter(|it| it.role != Role::Storage);
        let in_groups: BTreeSet<_> = in_groups.filter_map(machine_of).collect();
        let lost_machines = &in_groups - &present.iter().filter_map(machine_of).collect();
        let is_lost = |node: &StorageId| machine_of(&(*node).into()).is_some_and(|it| lost_machines.contains(&it));
        Ok(Self {
            lost_nodes: routing.nodes.keys().copied().filter(is_lost).collect(),
            lost_machines,
            present,
        })
    }

    pub(crate) fn chains_with(&self, routing: &RoutingTable, left: Remains) -> BTreeSet<ChainId> {
        // A lost shard is rebuilt, if four of its set are left.
        let is_kept = |chain: &&dfs_common::ChainInfo| remains(chain, &self.lost_nodes) == Remains::InSync;
        let can_be_rebuilt = |chain: ChainId| {
            chain
                .shard()
                .is_some_and(|(set, _)| set.infos(routing).filter(is_kept).count() >= dfs_common::erasure::DATA_SHARDS)
        };
        let chains = routing.chains.values().filter(|it| !can_be_rebuilt(it.id));
        chains
            .filter(|it| remains(it, &self.lost_nodes) == left)
            .map(|it| it.id)
            .collect()
    }

    pub(crate) fn show(&self, survivor: &Survivor, salvage: &Salvage, keys: &Keys) {
        let routing = salvage.routing();
        let [in_sync, behind, gone] =
            [Remains::InSync, Remains::Behind, Remains::Nothing].map(|it| self.chains_with(&routing, it).len());
        let kept = routing.nodes.keys().filter(|it| !self.lost_nodes.contains(it));
        let (there, silent): (Vec<_>, Vec<_>) = kept
            .map(|&it| NodeName::from(it))
            .partition(|it| self.present.contains(it));
        output::line("Found");
        item(&format!(
            "metadata: {}, with {} inodes, up to log index {}",
            survivor.name,
            salvage.inodes(),
            salvage.log_index()
        ));
        item(&match &keys.source {
            KeySource::Clients => "keys: the clients have them".to_owned(),
            KeySource::Server(name) => format!("keys: {name}"),
            KeySource::Backup(it) => format!("keys: {} of {}", it.file.display(), output::utc(it.backup.header.at)),
        });
        item(&format!("storage nodes: {}", listed(there)));
        if !silent.is_empty() {
            item(&format!(
                "storage nodes that do not answer, and for which chains may wait: {}",
                listed(silent)
            ));
        }
        item(&format!(
            "chains: {in_sync} with a copy in sync, {behind} with only an old copy, {gone} with none"
        ));
        item(&format!("lost machines: {}", listed(&self.lost_machines)));

        output::paragraph("May be lost");
        let since = salvage
            .last_change()
            .map_or_else(|| "the cluster began".to_owned(), output::utc);
        item(&format!(
            "changes of metadata after {since}, the last change of a file that {} has:",
            survivor.name
        ));
        item("  names, lengths, permissions, snapshots, users, revocations and audit records");
        item("  new events get the ids of lost ones again, so readers of feeds must start anew");
        item("the last writes below level ALL");
        item("the data of chains that have moved after that time; if it is long before the loss, copy the disks first");
        if behind + gone > 0 {
            item(&format!(
                "writes of any age and level in the {} chains without a copy in sync",
                behind + gone
            ));
        }
        if matches!(keys.source, KeySource::Backup(_)) {
            item("files with keys that are later than the backup");
        }

        output::paragraph("Will be done");
        item("stop this machine's servers, and run all metadata and key servers here until other machines join");
        let working = self
            .present
            .difference(&survivor.local)
            .filter(|it| it.role != Role::Storage);
        if working.clone().next().is_some() {
            item(&format!(
                "replace {} too, which work; they may know more, so compare with --dry-run there",
                listed(working)
            ));
        }
        let nodes = listed(self.lost_nodes.iter().map(|&it| NodeName::from(it)));
        item(&format!(
            "shut out the lost machines for good, and give up their storage nodes: {nodes}"
        ));
        item("end the sessions of all mounts, and list the files that are damaged or may be old");
    }
}
