//! What the leader and an administrator do: the first tables of the tiers, drains, and the purge.

use std::collections::BTreeSet;

use bytes::Bytes;
use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::wire::meta::NodeAction;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::wire::tiering::TierChange;
use dfs_common::{
    ChainId, ChunkIndex, CutEpoch, DataId, InodeId, Result, Scheme, SessionId, StorageId, Tier, VolumeId,
};
use dfs_common::{ChainInfo, MemberState};
use dfs_disk::SimDisk;
use dfs_namespace::command::{ClusterEvent, CommandKind};
use futures_util::future::join_all;

use super::requests::{Mount, PAUSE_MS};
use crate::event::Event;
use crate::network::{CLIENT_PLACE, GROUP};
use crate::schedule::{Kind, NODES, TIERING_NODES};
use crate::tasks::Port;
use crate::world::World;

pub(super) const CODED: Tier = Tier {
    class: None,
    scheme: Scheme::Coded,
};

/// The class of the last four nodes.
pub(super) fn classed() -> Tier {
    Tier::replicas(Some("hdd".parse().unwrap()))
}

const PURGE_MS: u64 = 250;

/// Rounds of the purge after which a disk counts as lost for good.
const GIVEN_UP_AFTER: u32 = 30;

impl World {
    pub(crate) fn begin_tiering(&mut self) {
        self.spawn(GROUP, async |port| {
            // The other nodes come later, so that the first table has only two chains.
            while port.with(|world| world.group.decided().chains.is_empty()).await {
                port.sleep(PAUSE_MS / 3).await;
            }
            port.with(|world| {
                for node in NODES..TIERING_NODES {
                    world.after(0, Event::Restart { node, incarnation: 0 });
                }
            })
            .await;
            make_tables(&port).await;
            port.with(|world| world.files.is_ready = true).await;
            let (mount, mut waits) = (Mount::new(port).await, 0);
            loop {
                mount.port.sleep(PURGE_MS).await;
                end_sessions(&mount.port).await;
                let _ = purge(&mount).await;
                let awaited = mount.port.with(|world| world.awaited_victim()).await;
                waits = awaited.map_or(0, |_| waits + 1);
                if let Some(node) = awaited.filter(|_| waits > GIVEN_UP_AFTER) {
                    let action = NodeAction::AcceptDataLoss;
                    mount.port.propose(CommandKind::Administer { node, action }).await;
                    mount.port.with(|world| world.fired(Kind::LossAccepted)).await;
                }
            }
        });
    }

    pub(crate) fn drain(&mut self, at: usize, ms: u64) {
        let node = self.nodes[at].id;
        if !self.files.is_ready {
            return;
        }
        self.fired(Kind::Drain);
        let task = self.spawn(CLIENT_PLACE, async move |port| {
            for action in [NodeAction::Drain, NodeAction::Undrain] {
                while port.propose(CommandKind::Administer { node, action }).await.is_none() {}
                port.sleep(ms).await;
            }
        });
        self.files.busy.insert(task, None);
    }

    /// What keeps a seed with tiering from its checks.
    pub(crate) fn unfinished_tiering(&self) -> Option<String> {
        if !self.schedule.character.tiering {
            return None;
        }
        let orphans = self.group.witness.orphan_numbers(None, usize::MAX).unwrap();
        if let Some(chain) = self.group.decided().shard_chains().find(|it| it.members.len() > 1) {
            return Some(format!("a shard chain is still moving: {chain:?}"));
        }
        let is_busy = !self.files.is_ready || self.files.busy.keys().any(|task| self.tasks.contains_key(task));
        (is_busy || !orphans.is_empty() || self.group.witness.has_bases() || !self.files.unscrubbed.is_empty())
            .then(|| format!("files are in use, or {orphans:?} are not purged: {:?}", self.files))
    }

    /// The sessions of movers that have finished or crashed, and of writers that have crashed.
    fn idle_sessions(&self) -> Vec<SessionId> {
        let idle = self
            .files
            .busy
            .iter()
            .filter(|(task, _)| !self.tasks.contains_key(task));
        idle.filter_map(|(_, session)| *session).collect()
    }

    /// Whether a replicated chain waits for the disk that is lost. That happens if it fails just
    /// after another complete member has left (docs/reference/limits.md). I15 tells what is lost.
    fn awaited_victim(&self) -> Option<StorageId> {
        let (node, table) = (self.nodes[self.schedule.character.victim?].id, self.group.decided());
        let waits = |it: &ChainInfo| it.head().is_none() && it.state_of(node) == Some(MemberState::LastServer);
        (self.calm && table.replicated().any(waits)).then_some(node)
    }

    /// A spoiled disk with the only complete replica is lost as a whole. It would bring the chain
    /// back with gaps, and the simulator lacks the service's merge of what other members have.
    pub(crate) fn lose_spoiled_last_server(&mut self, at: usize) {
        let (node, table) = (&mut self.nodes[at], self.group.decided());
        let is_last =
            |it: &ChainInfo| it.complete().eq([node.id]) || it.state_of(node.id) == Some(MemberState::LastServer);
        if node.is_spoiled && table.replicated().any(is_last) {
            (node.disk, node.is_spoiled) = (SimDisk::new(), false);
            self.fired(Kind::SpoiledLastServer);
        }
    }

    /// The orphans that no mover may have open.
    fn purgeable(&self) -> Vec<InodeId> {
        let movers: BTreeSet<_> = self.files.busy.values().flatten().collect();
        let orphans = self.group.witness.orphan_numbers(None, usize::MAX).unwrap();
        let is_open = |inode| {
            let file = self.group.inode(inode).and_then(|it| it.file);
            file.is_some_and(|file| movers.iter().any(|it| file.versions.get(dfs_common::ActorId(it.0)) > 0))
        };
        orphans.into_iter().filter(|&inode| !is_open(inode)).collect()
    }
}

/// They are planned by the real code, and cut down to two chains and two sets.
async fn make_tables(port: &Port) {
    let class = classed().class.unwrap();
    loop {
        port.sleep(PAUSE_MS / 3).await;
        let table = port.with(|world| world.group.decided()).await;
        let mut nodes = (4..=TIERING_NODES as u32).map(StorageId);
        let missing = [(classed(), 2), (CODED, 2 * SHARDS)]
            .into_iter()
            .find(|it| table.table_for(it.0).is_none());
        let command = match (nodes.find(|it| !table.classes.nodes.contains_key(it)), missing) {
            (Some(node), _) => CommandKind::Tier(TierChange::SetClass(node, class)),
            (None, Some((tier, count))) => match dfs_chain::plan_tables(&table, tier) {
                Ok(Some(ClusterEvent::NewTierTable {
                    tier,
                    after,
                    mut chains,
                })) => {
                    chains.truncate(count);
                    CommandKind::Cluster(vec![ClusterEvent::NewTierTable { tier, after, chains }])
                }
                _ => continue,
            },
            (None, None) => return,
        };
        port.propose(command).await;
    }
}

/// A swap that is still on its way must come before the end of its session in the log, or fail.
async fn end_sessions(port: &Port) {
    let sessions = port.with(|world| world.idle_sessions()).await;
    let command = CommandKind::EndSessions {
        sessions: sessions.clone(),
    };
    if !sessions.is_empty() && port.propose(command).await.is_some() {
        port.with(move |world| {
            world
                .files
                .busy
                .retain(|_, it| it.is_none_or(|it| !sessions.contains(&it)));
            for (_, (file, _)) in world.files.writers.extract_if(.., |_, it| sessions.contains(&it.1)) {
                world.files.all[file].has_writer = false;
            }
            world.files.ended.extend(sessions);
        })
        .await;
    }
}

async fn purge(mount: &Mount) -> Result<()> {
    let look = mount.port.at_leader(|world| {
        let (inodes, now) = (world.purgeable(), world.time_of_commands());
        let state = &world.group.witness;
        (
            state.layouts_of(&inodes).unwrap(),
            inodes,
            state.unused_claims(None, now).unwrap().0,
        )
    });
    let (files, inodes, claims) = look.await?;
    if !claims.is_empty() {
        mount.port.propose(CommandKind::ReleaseBases(claims)).await;
    }
    if inodes.is_empty() {
        return Ok(());
    }
    mount.refresh().await;
    let table = mount.table();
    let places = files
        .iter()
        .flat_map(|&(data, layout, _)| layout.chains(&table.tables[&layout.table]).map(move |it| (it, data)));
    let places: Vec<_> = places.collect();
    let chains: BTreeSet<_> = places.iter().map(|it| it.0).collect();
    let remove = |chain| {
        remove_on(
            mount,
            chain,
            places.iter().filter(|it| it.0 == chain).map(|it| it.1).collect(),
        )
    };
    join_all(chains.into_iter().map(remove))
        .await
        .into_iter()
        .collect::<Result<()>>()?;
    mount.port.propose(CommandKind::Purged { inodes }).await;
    Ok(())
}

async fn remove_on(mount: &Mount, chain: ChainId, data_ids: Vec<DataId>) -> Result<()> {
    let (head, epoch) = match mount.head(chain) {
        Err(_)
            if chain
                .shard()
                .is_some_and(|(set, _)| set.serving(&mount.table()) >= DATA_SHARDS) =>
        {
            return Ok(());
        }
        head => head?,
    };
    let request = StorageRequest::RemoveRange {
        chain,
        epoch,
        data_ids,
        from: ChunkIndex(0),
        cut: CutEpoch::GONE,
        session: SessionId::SYSTEM,
        volume: VolumeId::DEFAULT,
        warrant: None,
    };
    mount.port.ask(head, request, Bytes::new()).await.map(drop)
}
