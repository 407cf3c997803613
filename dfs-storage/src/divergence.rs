//! Compares a returning member's chunk with the chain's, to find acknowledged writes that only the
//! member has.
//!
//! A write at ONE is acknowledged by the head alone. If the head fails before another member has
//! the write, its successor continues without it. Version vectors (Parker et al., 1983) show for
//! each block which of the two histories includes the other's version of it. A block that only the
//! failed head wrote is merely ahead and goes into the chain; a block that both sides wrote is a
//! conflict.
//!
//! Only acknowledged writes count. At QUORUM and ALL, a mutation that only the head had was never
//! acknowledged. If the chain has a mutation's request under another version, its client has sent
//! it again.

use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::{BlockCondition, BlockRun, ChunkState, Remembered};
use dfs_common::{BlockIndex, ChunkVersion, Level, Uncut};

/// Blocks in one write to the chain; with their seals they fit into 1 MiB.
pub(crate) const MAX_BLOCKS: u32 = 128;

/// Consecutive blocks of one of the member's mutations that have to be written to the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The blocks as the member has them.
    pub run: BlockRun,
    /// Versions that the chain had of these blocks at the comparison. If they have changed, the
    /// write is refused.
    pub conditions: Vec<BlockCondition>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Blocks that the chain has not written since the two histories diverged.
    pub ahead: Vec<Piece>,
    /// Blocks that both sides have written since.
    pub both: Vec<BlockRun>,
}

/// Compares a returning member's state of a chunk with the chain's.
#[must_use]
pub fn compare(member: &ChunkState, chain: &ChunkState, uncut: &Uncut) -> Findings {
    compare_where(member, chain, uncut, |_| true)
}

/// The same for a member that is not believed: whatever would replace a block is a conflict.
#[must_use]
pub fn compare_unproven(member: &ChunkState, chain: &ChunkState, uncut: &Uncut) -> Findings {
    compare_where(member, chain, uncut, ChunkVersion::is_none)
}

fn compare_where(
    member: &ChunkState,
    chain: &ChunkState,
    uncut: &Uncut,
    may_replace: fn(ChunkVersion) -> bool,
) -> Findings {
    let mut findings = Findings::default();
    let (its, chains) = (member.vector(), chain.vector());
    for run in &member.runs {
        if chains.has(run.version) || !was_acknowledged(member, chain, run.version) {
            continue;
        }
        for one in run.each_block() {
            let block = one.first.0;
            let there = version_at(&chain.runs, block);
            if there == run.version {
                // The same version, from an epoch that the chain's vector no longer contains.
                continue;
            }
            // A hole has no version; the last mutation that cut the chunk stands in for it.
            let last = if there.is_none() { chain.memory.trimmed } else { there };
            // That may have been elsewhere in the chunk, or a fence that removed nothing.
            let bytes = u64::from(block) * BLOCK_SIZE_BYTES as u64..u64::from(one.end_bytes());
            let is_spared = there.is_none() && uncut.covers(&bytes);
            if (its.has(last) || is_spared) && may_replace(there) {
                let condition = BlockCondition {
                    block: BlockIndex(block),
                    version: there,
                };
                match findings.ahead.last_mut() {
                    Some(piece) if piece.run.blocks < MAX_BLOCKS && piece.run.joins(&one) => {
                        piece.run.extend(&one);
                        piece.conditions.push(condition);
                    }
                    _ => findings.ahead.push(Piece {
                        run: one,
                        conditions: vec![condition],
                    }),
                }
            } else {
                match findings.both.last_mut() {
                    Some(run) if run.blocks < MAX_BLOCKS && run.joins(&one) => run.extend(&one),
                    _ => findings.both.push(one),
                }
            }
        }
    }
    findings
}

/// Whether the member may have acknowledged the mutation while no other member had it. A mutation
/// that it no longer remembers became stable long ago.
fn was_acknowledged(member: &ChunkState, chain: &ChunkState, version: ChunkVersion) -> bool {
    let remembered = member.memory.requests.iter().find(|known| known.version == version);
    let sent_again = |request: &Remembered| chain.memory.requests.iter().any(|known| known.id == request.id);
    remembered.is_some_and(|request| request.level == Level::One && !sent_again(request))
}

/// Version of a block; [`ChunkVersion::NONE`] for a hole.
fn version_at(runs: &[BlockRun], block: u32) -> ChunkVersion {
    let after = runs.partition_point(|run| run.first.0 <= block);
    runs[..after]
        .last()
        .filter(|run| block - run.first.0 < run.blocks)
        .map_or(ChunkVersion::NONE, |run| run.version)
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::storage::ChunkMemory;
    use dfs_common::{ChunkId, CutEpoch, Epoch, HybridClock, RequestId, SequenceNumber, SessionId};

    use super::*;

    fn v(epoch: u64, counter: u64) -> ChunkVersion {
        ChunkVersion {
            epoch: Epoch(epoch),
            counter,
        }
    }

    fn run(first: u32, blocks: u32, version: ChunkVersion) -> BlockRun {
        BlockRun {
            first: BlockIndex(first),
            blocks,
            last_length_bytes: 100,
            version,
        }
    }

    fn request(number: u64, version: ChunkVersion, level: Level) -> Remembered {
        let id = RequestId {
            sequence: SequenceNumber(number),
            session: SessionId(1),
            ..RequestId::SYSTEM
        };
        Remembered { id, version, level }
    }

    fn state(
        earlier: &[ChunkVersion],
        version: ChunkVersion,
        runs: &[BlockRun],
        requests: &[Remembered],
    ) -> ChunkState {
        ChunkState {
            chunk: ChunkId::default(),
            version,
            memory: ChunkMemory {
                earlier: earlier.to_vec(),
                trimmed: ChunkVersion::NONE,
                cut: CutEpoch::NONE,
                stamp: HybridClock::default(),
                requests: requests.to_vec(),
                pins: Vec::new(),
            },
            runs: runs.to_vec(),
        }
    }

    #[test]
    fn what_only_the_member_wrote_is_ahead() {
        let member = state(
            &[],
            v(1, 3),
            &[run(0, 1, v(1, 1)), run(1, 1, v(1, 2)), run(2, 2, v(1, 3))],
            &[
                request(1, v(1, 1), Level::One),
                request(2, v(1, 2), Level::One),
                request(3, v(1, 3), Level::One),
            ],
        );
        // The chain continued from 1.1 and has written block 7 since.
        let chain = state(&[v(1, 1)], v(2, 2), &[run(0, 1, v(1, 1)), run(7, 1, v(2, 2))], &[]);
        let findings = compare(&member, &chain, &Uncut::default());
        assert_eq!(findings.both, []);
        let found: Vec<_> = findings
            .ahead
            .iter()
            .map(|piece| (piece.run, piece.conditions.len(), piece.conditions[0].version))
            .collect();
        assert_eq!(
            found,
            [
                (run(1, 1, v(1, 2)), 1, ChunkVersion::NONE),
                (run(2, 2, v(1, 3)), 2, ChunkVersion::NONE)
            ]
        );
    }

    #[test]
    fn only_a_cut_of_its_own_bytes_conflicts_with_an_appended_block() {
        use dfs_common::{CutKind, LastCuts};

        let member = state(&[], v(1, 2), &[run(8, 1, v(1, 2))], &[request(2, v(1, 2), Level::One)]);
        let mut chain = state(&[v(1, 1)], v(2, 2), &[], &[]);
        chain.memory.trimmed = v(2, 2);
        let hole = |start| CutKind::Hole { start, end: start + 9 };
        let truncation = CutKind::Truncation {
            length_bytes: 8 * 4096 + 99,
        };
        for (kind, ahead) in [
            (CutKind::Garbage, 1),
            (hole(0), 1),
            (hole(8 * 4096), 0),
            (truncation, 0),
        ] {
            let mut cuts = LastCuts::default();
            cuts.note(CutEpoch(1), kind, 8 * 4096 + 100);
            let found = compare(&member, &chain, &cuts.uncut(CutEpoch::NONE, 0));
            assert_eq!((found.ahead.len(), found.both.len()), (ahead, 1 - ahead), "{kind:?}");
        }
    }

    #[test]
    fn what_both_wrote_is_a_conflict_and_an_overwrite_of_what_both_knew_is_not() {
        let member = state(&[], v(1, 3), &[run(0, 4, v(1, 3))], &[request(3, v(1, 3), Level::One)]);
        // In the chain, blocks 0 and 3 are as both sides knew them, block 1 was rewritten, and
        // block 2 was never written.
        let chain = state(
            &[v(1, 2)],
            v(2, 3),
            &[run(0, 1, v(1, 2)), run(1, 1, v(2, 3)), run(3, 1, v(1, 1))],
            &[],
        );
        let findings = compare(&member, &chain, &Uncut::default());
        let full = |first, blocks| BlockRun {
            last_length_bytes: 4096,
            ..run(first, blocks, v(1, 3))
        };
        assert_eq!(findings.both, [full(1, 1)]);
        let ahead: Vec<_> = findings.ahead.iter().map(|piece| piece.run).collect();
        assert_eq!(ahead, [full(0, 1), run(2, 2, v(1, 3))]);
        let conditions: Vec<_> = findings.ahead[1].conditions.iter().map(|c| c.version).collect();
        assert_eq!(conditions, [ChunkVersion::NONE, v(1, 1)]);
    }

    #[test]
    fn what_was_cut_off_meanwhile_is_a_conflict() {
        let member = state(&[], v(1, 2), &[run(0, 1, v(1, 2))], &[request(2, v(1, 2), Level::One)]);
        let mut chain = state(&[v(1, 1)], v(2, 2), &[], &[]);
        chain.memory.trimmed = v(2, 2);
        assert_eq!(compare(&member, &chain, &Uncut::default()).both.len(), 1);
        chain.memory.trimmed = v(1, 1);
        assert_eq!(compare(&member, &chain, &Uncut::default()).ahead.len(), 1);
    }

    #[test]
    fn what_was_never_acknowledged_or_was_sent_again_is_nothing() {
        for (level, again, found) in [
            (Level::One, false, 1),
            (Level::Quorum, false, 0),
            (Level::All, false, 0),
            (Level::One, true, 0),
        ] {
            let member = state(&[], v(1, 2), &[run(0, 1, v(1, 2))], &[request(2, v(1, 2), level)]);
            let requests = [request(2, v(2, 5), Level::One)];
            let chain = state(&[v(1, 1)], v(2, 5), &[], if again { &requests } else { &[] });
            let findings = compare(&member, &chain, &Uncut::default());
            assert_eq!(findings.ahead.len() + findings.both.len(), found, "{level} {again}");
        }
        let member = state(&[], v(1, 2), &[run(0, 1, v(1, 2))], &[]);
        let chain = state(&[v(1, 1)], v(2, 5), &[], &[]);
        assert_eq!(
            compare(&member, &chain, &Uncut::default()),
            Findings::default(),
            "forgotten, so stable for long"
        );
    }

    #[test]
    fn long_runs_are_brought_in_in_parts() {
        let member = state(
            &[],
            v(1, 2),
            &[run(0, 300, v(1, 2))],
            &[request(2, v(1, 2), Level::One)],
        );
        let chain = state(&[v(1, 1)], v(2, 2), &[], &[]);
        let sizes: Vec<_> = compare(&member, &chain, &Uncut::default())
            .ahead
            .iter()
            .map(|piece| (piece.run.blocks, piece.run.last_length_bytes))
            .collect();
        assert_eq!(sizes, [(128, 4096), (128, 4096), (44, 100)]);
    }
}
