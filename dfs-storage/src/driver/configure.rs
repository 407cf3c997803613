//! Puts routing tables into effect: gives this node its part in each chain, and deletes the chunks
//! of chains that it has left.

use std::sync::Arc;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::routing::RoutingUpdate;
use dfs_common::{ChainId, ChainInfo, MemberState, RoutingTable};
use dfs_replica::{Input, Member};

use super::chain::Chain;
use super::shell::Shell;
use super::state::Driver;

/// Chunks deleted under one lock. A new routing table waits for no more than these.
const FORGET_STEP: usize = 64;

impl<C> Driver<C> {
    /// [`Self::learn`] for the differences that the leader sends.
    pub fn update<S: Shell<Caller = C>>(&self, shell: &S, update: &RoutingUpdate) {
        if let Some(table) = update.applied_to(&self.routing()) {
            self.learn(shell, &table);
        }
    }

    /// Puts a routing table into effect.
    ///
    /// Only a table that lists this start of the process gives it a role. An older table may list
    /// an earlier process as a serving member, which still had its mutations in flight in memory.
    pub fn learn<S: Shell<Caller = C>>(&self, shell: &S, table: &Arc<RoutingTable>) {
        let _in_order = self.configuring.lock();
        if table.version <= self.table.read().version {
            return;
        }
        let listed = table.nodes.get(&self.id).map(|info| info.incarnation);
        let known = listed == Some(self.incarnation) || planted::is(Bug::EarlierRoleTaken);
        if listed > Some(self.incarnation) {
            tracing::error!(
                "the metadata group knows a later start of storage-{}, so this process gets no role: stop the other process with this name; \
                 or, if the disk is new, correct this machine's clock, which is behind, and restart",
                self.id
            );
        }
        // Addresses come first: a new configuration may send messages at once.
        *self.table.write() = Arc::clone(table);
        shell.table_changed(table);
        if !known {
            return;
        }
        for (&id, config) in &table.chains {
            let member = config.state_of(self.id);
            let chain = match self.chain(id) {
                Some(chain) => chain,
                None if member.is_none() => continue,
                None => self.join(id, S::FORGET_EVERY_MS),
            };
            if chain.epoch() < config.epoch {
                let state = member.map_or_else(|| "not a member".to_owned(), |state: MemberState| state.to_string());
                tracing::info!(chain = %id, epoch = %config.epoch, state, "new configuration");
            }
            if Member::concerns(chain.epoch(), config) {
                self.drive(shell, &chain, Input::Configure(config.clone()));
            }
        }
        shell.chains_configured();
        for (&id, config) in &table.chains {
            if self.has_left(config) && self.store.may_have_chunks(id) {
                shell.start_forgetting(id);
            }
        }
    }

    /// Creates this process's member of a chain.
    fn join(&self, id: ChainId, forget_every_ms: Option<u64>) -> Arc<Chain<C>> {
        let mut member = Member::new(id, self.id);
        if let Some(ms) = forget_every_ms {
            member = member.forgetting_every(ms);
        }
        let chain = Arc::new(Chain::new(id, member));
        self.chains.write().insert(id, Arc::clone(&chain));
        chain
    }

    /// Whether the chain does without this node. A member that is only away may have the last copy.
    fn has_left(&self, config: &ChainInfo) -> bool {
        config
            .state_of(self.id)
            .is_none_or(|state| planted::is(Bug::AbsentMemberDeletes) && state != MemberState::Serving)
    }

    /// Deletes the chunks of a chain that this node has left. It works in steps, and during each
    /// step no table can make the node a member again. Only a table that lists this start of the
    /// process counts: an older one may be from before the node joined.
    pub fn forget(&self, shell: &impl Shell, id: ChainId) {
        let (mut forgotten, mut after) = (0, None);
        loop {
            let chunks = self.store.list(id, after, FORGET_STEP);
            // The node may have been a member again meanwhile, so the last list is from the start.
            if chunks.is_empty() && after.take().is_some() {
                continue;
            }
            after = chunks.last().map(|&(chunk, _)| chunk);
            let _in_order = self.configuring.lock();
            let table = self.routing();
            let knows_us = table
                .nodes
                .get(&self.id)
                .is_some_and(|info| info.incarnation == self.incarnation);
            // A recovered table may not know that the only copy has moved here.
            let left = table
                .chain(id)
                .filter(|config| config.head().is_some())
                .is_some_and(|config| self.has_left(config));
            if !knows_us || !left || chunks.is_empty() || shell.is_stopping() {
                break;
            }
            for (chunk, _) in chunks {
                if let Err(error) = self.store.drop_chunk(id, chunk) {
                    tracing::warn!(chain = %id, %chunk, %error, "the chunks of a chain that this node has left cannot be deleted yet; retried later");
                    return;
                }
                forgotten += 1;
            }
        }
        if forgotten > 0 {
            tracing::info!(chain = %id, chunks = forgotten, "left the chain; its chunks here are deleted");
        }
    }
}
