//! Draws the schedule of a seed.

use dfs_common::Level;
use dfs_disk::sim::Operation;

use crate::network::{GROUP, OTHERS};
use crate::random::Random;
use crate::schedule::{
    BLOCKS, CHUNKS, CLIENTS, Character, DOOMED, Deed, End, FILES, Fault, Kind, Manner, NAMERS, Op, STORM_MS, Schedule,
    Step, TIERING_NODES, What,
};
use crate::stories;

/// The level at which a chunk is written or read: always the same one, like the policy of a file,
/// or any (`None`), like mounts with policies of their own.
type Policy = Option<Level>;

fn draw_policy(random: &mut Random) -> (Policy, Policy) {
    let one =
        |random: &mut Random| [Some(Level::One), Some(Level::Quorum), Some(Level::All), None][random.below(4) as usize];
    if random.chance(40) {
        (Some(Level::Quorum), Some(Level::Quorum))
    } else {
        (one(random), one(random))
    }
}

fn draw_level(random: &mut Random, policy: Policy) -> Level {
    let any = [Level::One, Level::Quorum, Level::Quorum, Level::All][random.below(4) as usize];
    policy.unwrap_or(any)
}

fn draw_character(random: &mut Random, tiering: bool) -> Character {
    let media = random.chance(35);
    let mut character = Character {
        loss_percent: if random.chance(50) { random.below(8) } else { 0 },
        duplicate_percent: if random.chance(50) { random.below(8) } else { 0 },
        late_percent: if random.chance(30) { random.below(4) } else { 0 },
        reorder_ms: if random.chance(60) { random.between(1, 20) } else { 0 },
        copy_ms: if random.chance(40) { random.between(20, 400) } else { 0 },
        apply_ms: if random.chance(40) { random.between(5, 60) } else { 0 },
        victim: None,
        tiering,
    };
    character.victim = media.then(|| random.below(character.nodes() as u64) as usize);
    character
}

impl Schedule {
    /// The seeds from here on have tiering.
    pub const FIRST_WITH_TIERING: u64 = 1_000_000_000_000;

    fn draw_with_tiering(seed: u64) -> Self {
        let (mut random, mut steps) = (Random::new(seed ^ 0x5eed_0000_0000_0000), Vec::new());
        let mut character = draw_character(&mut random, true);
        if random.below(CONDEMNED_EVERY) == 0 {
            character.victim = None;
            stories::condemned(&mut random, (0, TIERING_NODES), &mut steps);
        } else {
            faults(&mut random, character, &mut steps);
        }
        steps.retain(|step| matches!(step.what, What::Fault(_)));
        // The tiers get their tables first.
        steps.iter_mut().for_each(|step| step.at_ms += 400);
        steps.retain(|step| step.at_ms < STORM_MS + 900);
        deeds(&mut random, &mut steps);
        steps.sort_by_key(|step| step.at_ms);
        Self { seed, character, steps }
    }

    #[must_use]
    pub fn draw(seed: u64) -> Self {
        if seed >= Self::FIRST_WITH_TIERING {
            return Self::draw_with_tiering(seed);
        }
        let mut random = Random::new(seed ^ 0x5eed_0000_0000_0000);
        let mut steps = Vec::new();
        if random.below(STORY_EVERY) == 0 {
            stories::draw(&mut random, &mut steps);
            steps.retain(|step| step.at_ms < STORM_MS + 500);
            steps.sort_by_key(|step| step.at_ms);
            let character = Character::default();
            return Self { seed, character, steps };
        }
        let character = draw_character(&mut random, false);
        faults(&mut random, character, &mut steps);
        ops(&mut random, &mut steps);
        if seed % SNAPSHOTS_EVERY == SNAPSHOTS_EVERY / 2 {
            snapshots(&mut random, &mut steps);
        }
        steps.sort_by_key(|step| step.at_ms);
        Self { seed, character, steps }
    }
}

fn down_ms(random: &mut Random) -> u64 {
    if random.chance(50) {
        random.between(5, 300)
    } else {
        random.between(1_000, 4_000)
    }
}

/// Number of kinds of faults: those of `draw_fault`, and the cascade, which `stories` draws.
const FAULTS: u64 = 20;
const CASCADE: u64 = 18;

/// One seed in this many is a story (`stories`).
const STORY_EVERY: u64 = 8;

/// In one seed with tiering of this many, syncs fail on one disk after the other.
const CONDEMNED_EVERY: u64 = 20;

fn faults(random: &mut Random, character: Character, steps: &mut Vec<Step>) {
    // Each seed uses only a few kinds, so that seeds differ and rare combinations come up.
    let mut allowed = random.next() | (1 << random.below(FAULTS));
    let kinds = random.between(2, 9);
    while u64::from((allowed & ((1 << FAULTS) - 1)).count_ones()) > kinds {
        allowed &= !(1 << random.below(FAULTS));
    }
    let mut at = random.between(300, 1_200);
    let lasts = random.between(3_000, STORM_MS);
    while at < lasts {
        let kind = random.below(FAULTS);
        if kind == CASCADE && allowed & (1 << kind) != 0 && character.victim.is_none() {
            let chunk = random.below(CHUNKS);
            at = stories::cascade(random, (chunk, character.nodes()), at, steps) + random.between(20, 1_500);
        } else if allowed & (1 << kind) != 0
            && let Some(fault) = draw_fault(random, kind, character)
        {
            steps.push(Step {
                at_ms: at,
                what: What::Fault(fault),
            });
            at += random.between(20, 1_500);
        }
        at += 20;
    }
}

fn draw_fault(random: &mut Random, kind: u64, character: Character) -> Option<Fault> {
    let any = random.below(character.nodes() as u64) as usize;
    // If one disk may fail for good, no other node may fail. Otherwise the last good copy could be
    // lost.
    let node = character.victim.unwrap_or(any);
    let media = character.victim.is_some();
    let torn = random.chance(50).then(|| random.next());
    let ms = random.between(100, 2_500);
    Some(match kind {
        0 | 1 => Fault::Kill {
            node,
            down_ms: down_ms(random),
        },
        2 => Fault::Power {
            node,
            down_ms: down_ms(random),
            torn,
        },
        3 if !media => Fault::AllKilled {
            first: any,
            apart_ms: random.between(1, 1_500),
        },
        4 if !media => Fault::AllPower {
            first: any,
            apart_ms: random.between(1, 1_500),
            torn,
        },
        5 if !media => Fault::StaleFirst {
            node,
            apart_ms: random.between(100, 1_500),
        },
        3..=8 if media => draw_media_fault(random, node),
        6 => Fault::Pause {
            node,
            ms: if random.chance(80) {
                ms
            } else {
                random.between(2_500, 12_000)
            },
        },
        7 => Fault::Slow {
            node,
            ms: random.between(10, 300),
            until_ms: ms,
        },
        8 => draw_cut(random, Kind::FullPartition, (node, character.nodes()), ms),
        9 => draw_cut(random, Kind::PartialPartition, (node, character.nodes()), ms),
        10 => draw_cut(random, Kind::OneWayPartition, (node, character.nodes()), ms),
        11 => Fault::ClockJump {
            node,
            ms: random.between(50, 5_000),
        },
        12 => Fault::ClockDrift {
            node,
            per_mille: random.between(0, 160) as i64 - 80,
        },
        13 => Fault::LeaderChange {
            gap_ms: random.between(50, 700),
        },
        14 => Fault::MetaRestart {
            server: random.below(3) as usize,
        },
        15 => Fault::LeaderDeaf {
            ms: random.between(200, 1_500),
        },
        16 => Fault::ClientCrash {
            client: random.below(CLIENTS as u64) as usize,
        },
        17 if random.chance(15) => Fault::StandStill {
            ms: random.between(60_000, 7_200_000),
        },
        19 => draw_scarcity(random, character, ms),
        _ => return None,
    })
}

fn draw_media_fault(random: &mut Random, node: usize) -> Fault {
    let kinds = [
        Kind::RotData,
        Kind::RotHeader,
        Kind::LostWrite,
        Kind::MisdirectedWrite,
        Kind::ReadEio,
        Kind::FsyncEio,
        Kind::DiskFull,
        Kind::LostDisk,
    ];
    Fault::Media {
        node,
        kind: kinds[random.below(8) as usize],
        draw: random.next(),
    }
}

fn draw_cut(random: &mut Random, kind: Kind, (node, nodes): (usize, usize), ms: u64) -> Fault {
    let other = if kind == Kind::FullPartition {
        OTHERS
    } else if random.chance(50) {
        GROUP
    } else {
        (node + 1) % nodes
    };
    Fault::Cut {
        kind,
        a: node,
        b: other,
        ms,
    }
}

fn draw_scarcity(random: &mut Random, character: Character, ms: u64) -> Fault {
    // Not `Sync`: a failed sync condemns the store, whatever the errno.
    let operation = [Operation::Create, Operation::Replace, Operation::Read, Operation::Write];
    let kind = if random.chance(50) {
        Kind::DescriptorsOut
    } else {
        Kind::MemoryOut
    };
    Fault::Scarce {
        nodes: character
            .victim
            .map_or_else(|| random.between(1, (1 << character.nodes()) - 1), |victim| 1 << victim),
        kind,
        operation: operation[random.below(if kind == Kind::MemoryOut { 4 } else { 2 }) as usize],
        ms,
    }
}

fn ops(random: &mut Random, steps: &mut Vec<Step>) {
    let end = STORM_MS + 500;
    // With few writes, synced data stays the last thing on a disk, and chains come to rest.
    let sparse = random.chance(30);
    let gap = if sparse {
        random.between(300, 1_500)
    } else {
        random.between(60, 220)
    };
    let few = random.chance(50);
    let policies: Vec<_> = (0..CHUNKS + DOOMED).map(|_| draw_policy(random)).collect();
    for client in 0..CLIENTS {
        let mut at = random.between(200, 400);
        while at < end {
            let chunk = if few {
                random.below(3)
            } else {
                random.below(CHUNKS + DOOMED)
            };
            let first = random.below(u64::from(BLOCKS)) as u32;
            let (write, read) = policies[chunk as usize];
            let level = draw_level(random, write);
            let op = match random.below(100) {
                // A file that is written and synced, and then left alone.
                0..=11 if sparse => Op::Sync { chunk, level },
                0..=46 => Op::Write {
                    chunk,
                    first,
                    blocks: random.between(1, u64::from(BLOCKS - first).min(2)) as u32,
                    conditional: random.chance(25),
                    sync: random.chance(35),
                    small: random.chance(80),
                    level,
                },
                47..=50 => {
                    let hole = random.below(u64::from(BLOCKS)) as u32;
                    Op::Punch {
                        chunk,
                        first: hole,
                        end: if hole <= first { first + 1 } else { BLOCKS },
                        level,
                    }
                }
                51..=52 => Op::Remove { chunk, level },
                53..=54 => Op::RemoveRange {
                    chunk: CHUNKS + random.below(DOOMED),
                    end: if random.chance(4) { End::Gone } else { End::Cut },
                },
                55..=56 => Op::Sync { chunk, level },
                57..=58 => Op::OldRetry,
                59..=60 => Op::FileEnd { chunk },
                _ => Op::Read {
                    chunk,
                    pick: random.next(),
                    level: draw_level(random, read),
                },
            };
            steps.push(Step {
                at_ms: at,
                what: What::Client { client, op },
            });
            at += random.between(1, gap);
        }
    }
    for namer in 0..NAMERS {
        let mut at = random.between(200, 400);
        while at < end {
            steps.push(Step {
                at_ms: at,
                what: What::Name { namer },
            });
            at += random.between(20, 500);
        }
    }
}

/// One seed in this many has snapshots.
const SNAPSHOTS_EVERY: u64 = 10;

fn snapshots(random: &mut Random, steps: &mut Vec<Step>) {
    let mut at_ms = random.between(300, 900);
    while at_ms < STORM_MS {
        let removed = random.chance(35).then(|| random.below(8) as usize);
        steps.push(Step {
            at_ms,
            what: What::Snapshot { removed },
        });
        at_ms += random.between(20, 900);
    }
}

fn deeds(random: &mut Random, steps: &mut Vec<Step>) {
    let mut add = |at_ms, what| steps.push(Step { at_ms, what });
    for file in 0..FILES {
        add(
            200,
            What::File {
                file,
                deed: Deed::Write(Manner::Synced),
            },
        );
    }
    let (mut at_ms, gap_ms) = (500, random.between(100, 600));
    while at_ms < STORM_MS + 500 {
        let deed = match random.below(100) {
            0..=1 => Deed::Write(Manner::Synced),
            2..=8 => Deed::Write(Manner::Buffered),
            9..=10 => Deed::Write(Manner::Conditional),
            11..=12 => Deed::Write(Manner::Retried),
            13..=15 => Deed::Write(Manner::Truncating),
            16..=46 => Deed::Encode,
            47..=61 => Deed::Replicate {
                is_classed: random.chance(50),
            },
            62..=63 => Deed::Remove,
            64..=75 => Deed::Read {
                after_ms: random.below(3_000),
            },
            _ => Deed::Read { after_ms: 0 },
        };
        let file = random.below(FILES as u64) as usize;
        add(at_ms, What::File { file, deed });
        at_ms += random.between(1, gap_ms);
    }
    for _ in 0..2 {
        let pick = random.below(100) as usize;
        add(random.between(1_000, STORM_MS), What::LoseShard { pick });
    }
    if random.chance(30) {
        let (node, ms) = (random.below(TIERING_NODES as u64) as usize, random.between(300, 4_000));
        add(random.between(1_000, STORM_MS - 2_000), What::Drain { node, ms });
    }
}
