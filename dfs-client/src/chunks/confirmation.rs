//! Has a second member of the chain confirm each read.
//!
//! A seal shows that a block is genuine, but not that it is the latest, and a hole has no seal. So
//! another member sends a digest of the same blocks. If the two differ, all members are read, and
//! two that agree outvote the third.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::Lane;
use dfs_common::wire::byzantine::Outvoted;
use dfs_common::wire::read_digest::digest_of_blocks;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ChainId, ChainInfo, ChunkId, Level, Result, RetryClass, StorageId};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::members::{Ask, Target, members, prefer_near};
use super::{Chunks, Distrust, MemberBlocks, ReadRequest};

/// For one member, before the others decide without it.
const ATTEMPT: Duration = Duration::from_secs(1);
/// Members differ while a write is on its way through the chain.
const PAUSE: Duration = Duration::from_millis(10);
/// How long a node that was outvoted is asked only if two others do not agree.
const DISTRUSTED_FOR: Duration = Duration::from_mins(10);
/// Rounds with the same answers after which no write can explain a difference.
const STEADY_ROUNDS: u32 = 5;

#[derive(Debug, thiserror::Error)]
#[error("no two members of its chain agree about chunk {0}")]
struct Dispute(ChunkId);

dfs_common::error_code!(Dispute => Corrupt);

type Digest = [u8; 32];

fn digest(found: &MemberBlocks) -> Digest {
    digest_of_blocks(&found.runs, &found.payload)
}

/// Whether this member has every write that a read at this level must see.
fn is_complete(chain: &ChainInfo, node: StorageId, level: Level) -> bool {
    level != Level::One && chain.quorum_readers().any(|reader| reader == node)
}

impl Chunks {
    async fn read_member(
        &self,
        chain: &ChainInfo,
        node: StorageId,
        read: ReadRequest,
        deadline: Instant,
    ) -> Result<MemberBlocks> {
        let level = if is_complete(chain, node, read.level) {
            Level::Quorum
        } else {
            Level::One
        };
        let deadline = deadline.min(Instant::now() + ATTEMPT);
        let read = ReadRequest { level, ..read };
        self.read_once(Target::Member(node), level, read, &[], deadline).await
    }

    pub(super) async fn read_confirmed(
        &self,
        distrust: &Mutex<Distrust>,
        (target, level, read): (Target, Level, ReadRequest),
        avoid: &[StorageId],
        deadline: Instant,
    ) -> Result<MemberBlocks> {
        let mut avoid = avoid.to_vec();
        avoid.extend(
            distrust
                .lock()
                .iter()
                .filter(|(_, at)| at.elapsed() < DISTRUSTED_FOR)
                .map(|(&node, _)| node),
        );
        let table = self.routing.current();
        let ask = Ask {
            target,
            level,
            avoid: &avoid,
            ..super::members::of_head((read.chain, read.inode), deadline, &String::new)
        };
        let mut order = members(&table, &ask).map_or_default(|(_, order)| order);
        prefer_near(&table, &self.location.read(), &mut order);
        order.sort_by_key(|&member| !self.network.is_connected(member));

        let first = order.first().map(|member| member.0);
        let chain = table.chain(read.chain);
        let others = order
            .iter()
            .map(|member| member.0)
            .chain(chain.into_iter().flat_map(ChainInfo::serving));
        let second = others
            .filter(|&node| Some(node) != first)
            .min_by_key(|node| avoid.contains(node));
        let confirmation = async {
            let (chain, node) = chain.zip(second)?;
            let for_digest = ReadRequest {
                only_digest: true,
                ..read
            };
            let found = self.read_member(chain, node, for_digest, deadline).await.ok()?;
            // A member that lags could confirm what a liar has kept from before.
            (read.level == Level::One || is_complete(chain, node, read.level) || !avoid.is_empty()).then_some(found)
        };
        let (found, confirmation) = tokio::join!(self.read_once(target, level, read, &avoid, deadline), confirmation);
        let mut found = found?;
        match confirmation.filter(|other| other.node != found.node && other.payload[..] == digest(&found)) {
            Some(other) => {
                found.version = found.version.min(other.version);
                Ok(found)
            }
            None => self.settle_dispute(distrust, read, found, deadline).await,
        }
    }

    /// Reads all members until two agree. A member that nobody can confirm or contradict is
    /// believed.
    async fn settle_dispute(
        &self,
        distrust: &Mutex<Distrust>,
        read: ReadRequest,
        first: MemberBlocks,
        deadline: Instant,
    ) -> Result<MemberBlocks> {
        let (mut before, mut steady): (Vec<(StorageId, Digest)>, u32) = (Vec::new(), 0);
        while Instant::now() < deadline && steady < STEADY_ROUNDS {
            let table = self.routing.current();
            let Some(chain) = table.chain(read.chain) else { break };
            if chain.serving().eq([first.node]) {
                return Ok(first);
            }
            let (mut answers, mut may_answer) = (Vec::new(), false);
            for node in chain.serving() {
                match self.read_member(chain, node, read, deadline).await {
                    Ok(found) => answers.push((digest(&found), found)),
                    Err(error) => may_answer |= error.retry_class() != RetryClass::Fatal,
                }
            }
            let digests: Vec<_> = answers.iter().map(|(digest, found)| (found.node, *digest)).collect();
            steady = if digests == before && !may_answer {
                steady + 1
            } else {
                0
            };
            before = digests;

            let support = |digest: &Digest| before.iter().filter(|it| it.1 == *digest).count();
            let (mut agreeing, odd): (Vec<_>, Vec<_>) =
                answers.into_iter().partition(|(digest, _)| support(digest) > 1);
            // The caller has chosen the first member, perhaps because another's ciphertext was
            // damaged.
            agreeing.sort_by_key(|(_, found)| found.node == first.node);
            // Either of the two may lie about its version.
            let versions = || agreeing.iter().map(|(_, found)| found.version);
            let (version, newest) = (versions().min(), versions().max());
            match (agreeing.pop().zip(version), odd.into_iter().next()) {
                (Some(((_, found), version)), None) => return Ok(MemberBlocks { version, ..found }),
                (Some(((_, found), version)), Some((_, odd))) => {
                    // The tail has only what the second member has sent it. So those two may agree
                    // because the second one keeps a write from the tail and from this reader.
                    let is_ahead = chain.head() == Some(odd.node) && odd.version > version;
                    let only_lags = if is_ahead {
                        read.level == Level::One
                    } else {
                        Some(odd.version) < newest && !is_complete(chain, odd.node, read.level)
                    };
                    let is_steady = steady > 0 && !is_ahead;
                    if is_steady && !only_lags {
                        let (node, chunk) = (odd.node, read.chunk);
                        self.outvote(distrust, read.chain, Outvoted { node, chunk });
                    }
                    if is_steady || only_lags {
                        return Ok(MemberBlocks { version, ..found });
                    }
                }
                (None, Some((_, only))) if before.len() == 1 && steady > 0 => return Ok(only),
                (None, _) => {}
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(Dispute(read.chunk).into())
    }

    /// Names the node to the group, and asks it to compare its copy with the others.
    fn outvote(&self, distrust: &Mutex<Distrust>, chain: ChainId, what: Outvoted) {
        if let Some(address) = self.routing.current().address(what.node) {
            let network = self.network.clone();
            let request = StorageRequest::Recheck {
                chain,
                chunk: what.chunk,
            };
            dfs_tasks::spawn(async move {
                network
                    .storage((what.node, address), Lane::Control, &request, &[], 5 * ATTEMPT)
                    .await
            });
        }
        let before = distrust.lock().get(&what.node).copied();
        if before.is_some_and(|at| at.elapsed() < DISTRUSTED_FOR) {
            return;
        }
        distrust.lock().insert(what.node, Instant::now());
        tracing::error!(node = %what.node, chunk = %what.chunk, "a storage node has returned other blocks than the rest of its chain has");
        let session = Arc::clone(&self.session);
        dfs_tasks::spawn(async move { session.report_outvoted(what, Instant::now() + 5 * ATTEMPT).await });
    }
}
