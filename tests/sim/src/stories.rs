//! Seeds in which little happens, but in the worst order: a few writes and syncs of one chunk,
//! silence, and then the nodes fail one after the other. In a busy cluster, a later request would
//! soon sync or forward the data that a bug has missed.

use dfs_common::Level;

use crate::random::Random;
use crate::schedule::{BLOCKS, CHUNKS, CLIENTS, Fault, Kind, NODES, Op, Step, What};

/// Draws a last write, which may not reach the node that fails last, and then the failures. Returns
/// the time of the first failure.
pub(crate) fn cascade(random: &mut Random, (chunk, nodes): (u64, usize), at_ms: u64, steps: &mut Vec<Step>) -> u64 {
    let first = random.below(nodes as u64) as usize;
    let last = (first + nodes - 1) % nodes;
    if random.chance(40) {
        let (kind, ms) = (Kind::PartialPartition, random.between(150, 600));
        for turn in 0..nodes - 1 {
            let b = (first + turn) % nodes;
            let what = What::Fault(Fault::Cut { kind, a: last, b, ms });
            steps.push(Step { at_ms, what });
        }
    }
    let written_ms = at_ms + random.below(50);
    write_and_sync(random, chunk, written_ms, steps);
    let begins_ms = written_ms + random.between(5, 150);
    let fault = Fault::Cascade {
        first,
        count: random.between(2, nodes as u64) as usize,
        apart_ms: if random.chance(50) {
            random.below(30)
        } else {
            random.between(30, 900)
        },
        power: random.next(),
        back_ms: random.between(100, 2_500),
    };
    steps.push(Step {
        at_ms: begins_ms,
        what: What::Fault(fault),
    });
    begins_ms
}

/// Draws a write and often a separate sync, which reaches fewer disks than a sync within the write.
fn write_and_sync(random: &mut Random, chunk: u64, at_ms: u64, steps: &mut Vec<Step>) {
    let client = random.below(CLIENTS as u64) as usize;
    let level = Level::Quorum;
    let write = Op::Write {
        chunk,
        first: random.below(u64::from(BLOCKS)) as u32,
        blocks: 1,
        conditional: false,
        sync: random.chance(25),
        small: true,
        level,
    };
    let sync = random.chance(60).then_some(Op::Sync { chunk, level });
    for op in [Some(write), sync].into_iter().flatten() {
        let what = What::Client { client, op };
        steps.push(Step { at_ms, what });
    }
}

/// Draws failing syncs on one disk after the other while a client keeps writing. Each store is
/// condemned, and the last one must wait.
pub(crate) fn condemned(random: &mut Random, (chunk, nodes): (u64, usize), steps: &mut Vec<Step>) {
    let first = random.below(nodes as u64) as usize;
    let mut at = random.between(300, 900);
    let apart_ms = random.between(50, 1_500);
    for turn in 0..random.between(2, nodes as u64) as usize {
        let fault = Fault::Media {
            node: (first + turn) % nodes,
            kind: Kind::FsyncEio,
            draw: random.next(),
        };
        let what = What::Fault(fault);
        steps.push(Step { at_ms: at, what });
        let until = at + apart_ms;
        while at < until {
            write_and_sync(random, chunk, at, steps);
            at += random.between(20, 200);
        }
    }
    for _ in 0..random.between(5, 20) {
        at += random.between(50, 600);
        write_and_sync(random, chunk, at, steps);
    }
}

pub(crate) fn draw(random: &mut Random, steps: &mut Vec<Step>) {
    let chunk = random.below(CHUNKS);
    if random.chance(25) {
        return condemned(random, (chunk, NODES), steps);
    }
    let mut at = random.between(300, 900);
    for _ in 0..random.between(1, 3) {
        for _ in 0..random.between(1, 4) {
            write_and_sync(random, chunk, at, steps);
            at += random.between(20, 400);
        }
        // Sometimes long enough for the chain to rest.
        at += random.below(2_200);
        at = cascade(random, (chunk, NODES), at, steps) + random.between(100, 2_500);
        let read = Op::Read {
            chunk,
            pick: random.next(),
            level: Level::Quorum,
        };
        let client = random.below(CLIENTS as u64) as usize;
        let what = What::Client { client, op: read };
        steps.push(Step { at_ms: at, what });
    }
}
