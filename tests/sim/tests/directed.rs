//! Hand-written schedules, for cases that seeds rarely reach.

use dfs_common::Level;
use dfs_sim::schedule::{Character, Fault, Kind, NODES, Op, Schedule, Step, What};
use dfs_sim::{Log, run};

fn at(at_ms: u64, what: What) -> Step {
    Step { at_ms, what }
}

fn write(client: usize, level: Level) -> What {
    let op = Op::Write {
        chunk: 0,
        first: 0,
        blocks: 1,
        conditional: false,
        sync: false,
        small: true,
        level,
    };
    What::Client { client, op }
}

fn read(client: usize, pick: u64, level: Level) -> What {
    let op = Op::Read { chunk: 0, pick, level };
    What::Client { client, op }
}

fn holds(steps: Vec<Step>, which: &str) {
    let schedule = Schedule {
        seed: 1,
        character: Character::default(),
        steps,
    };
    let outcome = run(&schedule, Log::On);
    let violation = outcome
        .violation
        .map(|violation| format!("{}: {}", violation.invariant, violation.detail));
    assert_eq!(violation, None, "{which}\n{}", outcome.log.join("\n"));
}

/// Data that was read at this level survives even if every process is killed before the head has
/// the data in its store.
#[test]
fn what_was_read_outlives_everybody_being_killed() {
    for (write_level, read_level) in [
        (Level::Quorum, Level::Quorum),
        (Level::One, Level::Quorum),
        (Level::All, Level::One),
    ] {
        for slow in 0..NODES {
            for pick in 0..3 {
                let steps = vec![
                    at(500, write(0, write_level)),
                    at(
                        1_000,
                        What::Fault(Fault::Slow {
                            node: slow,
                            ms: 400,
                            until_ms: 2_000,
                        }),
                    ),
                    at(1_100, write(0, write_level)),
                    at(1_150, read(1, pick, read_level)),
                    at(
                        1_300,
                        What::Fault(Fault::AllKilled {
                            first: slow,
                            apart_ms: 401,
                        }),
                    ),
                    at(1_900, read(2, 0, read_level)),
                    at(3_500, read(3, 0, read_level)),
                ];
                holds(
                    steps,
                    &format!("{write_level}/{read_level}, storage-{} slow, pick {pick}", slow + 1),
                );
            }
        }
    }
}

/// A write ends the rest of a chain but does not reach the last member. Then the other members
/// fail.
#[test]
fn the_first_write_after_a_rest_is_safe() {
    for first in 0..NODES {
        for after in (6..130).step_by(4) {
            for (apart_ms, power) in [(0, 0), (8, 0), (30, 7)] {
                let last = (first + NODES - 1) % NODES;
                let mut steps = vec![at(500, write(0, Level::Quorum))];
                for turn in 0..NODES - 1 {
                    let b = (first + turn) % NODES;
                    let (kind, ms) = (Kind::PartialPartition, 400);
                    steps.push(at(2_990, What::Fault(Fault::Cut { kind, a: last, b, ms })));
                }
                steps.push(at(3_000, write(1, Level::Quorum)));
                let cascade = Fault::Cascade {
                    first,
                    count: NODES - 1,
                    apart_ms,
                    power,
                    back_ms: 2_500,
                };
                steps.push(at(3_000 + after, What::Fault(cascade)));
                steps.push(at(4_500, read(2, 0, Level::Quorum)));
                holds(steps, &format!("first {first}, after {after} ms, {apart_ms} ms apart"));
            }
        }
    }
}

/// All storage nodes pause, one after the other, until their leases have expired. They keep their
/// memory, so the chain must not report that it lost unsynced data.
#[test]
fn nothing_is_lost_when_everybody_stands_still() {
    const EVERYBODY_PAUSES: u64 = 0b11_1111 << 16;
    for first in 0..NODES {
        for apart_ms in [0, 10, 150, 400, 900] {
            for back_ms in [600, 1_300, 2_500] {
                let cascade = Fault::Cascade {
                    first,
                    count: NODES,
                    apart_ms,
                    power: EVERYBODY_PAUSES,
                    back_ms,
                };
                let sync = Op::Sync {
                    chunk: 0,
                    level: Level::Quorum,
                };
                let steps = vec![
                    at(500, write(0, Level::Quorum)),
                    at(505, What::Fault(cascade)),
                    at(510, What::Client { client: 0, op: sync }),
                ];
                holds(steps, &format!("first {first}, {apart_ms} ms apart, {back_ms} ms"));
            }
        }
    }
}
