//! Regression tests: programs that found bugs in the client, in their smallest form.
//!
//! Each comment states what must hold, or the situation in which the client was wrong. Seeds are
//! those of the random programs from which a test was reduced.

use crate::harness::cluster::Servers;
use crate::harness::program::{How, Nodes, Program, Step};
use crate::harness::run::{FORGETFUL, run};
use crate::harness::wire::{Cable, Loss};

const ALL: Nodes = Nodes::All;

const BLOCK: u64 = 4096;

const MIB: u64 = 1 << 20;

/// Runs the steps under several seeds, which differ in the order in which requests arrive.
fn must_hold(servers: Servers, steps: &[Step]) {
    must_hold_under(0..crate::harness::seeds(8), servers, steps);
}

fn must_hold_under(seeds: impl IntoIterator<Item = u64>, servers: Servers, steps: &[Step]) {
    for seed in seeds {
        let program = Program {
            seed,
            steps: steps.to_vec(),
        };
        let report = run(&program, servers, true);
        if let Err(wrong) = report.verdict {
            panic!("seed {seed}: {wrong}\n{}", report.log.join("\n"));
        }
    }
}

fn create(m: u8) -> Step {
    Step::Create { m, f: 0 }
}

fn open(m: u8) -> Step {
    Step::Open {
        m,
        f: 0,
        how: How::Write,
    }
}

fn write(m: u8, at: u64, len: u32) -> Step {
    Step::Write { m, h: 0, at, len }
}

fn flush(m: u8) -> Step {
    Step::Flush { m, h: 0 }
}

fn fsync(m: u8) -> Step {
    Step::Fsync {
        m,
        h: 0,
        data_only: false,
    }
}

fn fdatasync(m: u8) -> Step {
    Step::Fsync {
        m,
        h: 0,
        data_only: true,
    }
}

fn cut_to(m: u8, len: u64) -> Step {
    Step::SetLength { m, h: 0, len }
}

fn wait(ms: u32) -> Step {
    Step::Wait { ms }
}

const fn power() -> Step {
    Step::Power {
        nodes: ALL,
        back_ms: 100,
    }
}

const fn crash() -> Step {
    Step::Crash {
        nodes: ALL,
        back_ms: 100,
    }
}

/// If two overwrites of a block are lost, the newer one must be there after they are sent again.
#[test]
fn the_newest_of_two_lost_overwrites_is_written_again() {
    let two = [create(0), write(0, 0, 4096), flush(0), write(0, 0, 4096), flush(0)];
    must_hold(Servers::NEW, &[&two[..], &[power(), fsync(0)]].concat());
    must_hold(Servers::NEW, &[&two[..], &[power(), fdatasync(0), power()]].concat());
}

/// Small appends to one block, all of them kept, must be sent again and not fail with EIO.
#[test]
fn small_writes_of_one_block_are_written_again() {
    let mut steps = vec![create(0)];
    for at in 0..5 {
        steps.extend([write(0, at * 10, 10), flush(0)]);
    }
    steps.extend([power(), fsync(0), power()]);
    must_hold(Servers::NEW, &steps);
}

/// If another mount has overwritten a lost write, nothing is sent again, but the chain must still
/// be synced.
#[test]
fn what_others_wrote_over_a_lost_write_is_synced_with_it() {
    let steps = [
        create(0),
        write(0, 0, 4096),
        flush(0),
        crash(),
        open(1),
        write(1, 0, 4096),
        flush(1),
        fsync(0),
        power(),
    ];
    must_hold(Servers::NEW, &steps);
}

/// The length of a write after another mount's truncation must be committed.
#[test]
fn a_write_after_anothers_truncation_keeps_its_length() {
    for sync in [fsync(1), fdatasync(1), flush(1)] {
        let steps = [
            create(0),
            cut_to(0, 8 * MIB),
            open(1),
            cut_to(0, 0),
            write(1, MIB, 4096),
            sync,
        ];
        must_hold(Servers::NEW, &steps);
    }
}

/// An fsync by a mount that did not write must sync what others wrote.
#[test]
fn fsync_covers_what_another_mount_closed() {
    let closed = [create(0), write(0, 0, 4096), flush(0), open(1)];
    let read = Step::Read {
        m: 1,
        h: 0,
        at: 0,
        len: 4096,
    };
    must_hold(Servers::NEW, &[&closed[..], &[read, fsync(1), power()]].concat());
    must_hold(Servers::NEW, &[&closed[..], &[fdatasync(1), power()]].concat());
    must_hold(
        Servers::NEW,
        &[&closed[..], &[Step::Kill { m: 0 }, fsync(1), power()]].concat(),
    );
}

/// A mount whose session the group has ended must not read zeros where an unlinked file was.
#[test]
fn a_mount_that_was_given_up_reads_no_zeros() {
    for cable in [Cable::Group, Cable::Both] {
        let steps = [
            create(1),
            write(1, 0, 4096),
            fsync(1),
            open(0),
            Step::Cut {
                m: 0,
                cable,
                ms: 75_000,
            },
            Step::Unlink { m: 1, f: 0 },
            Step::Close { m: 1, h: 0 },
            wait(68_000),
            Step::Read {
                m: 0,
                h: 0,
                at: 0,
                len: 4096,
            },
        ];
        must_hold(Servers::OLD, &steps);
        must_hold(Servers::NEW, &steps);
    }
}

/// What a handle has read ahead must not survive another mount's close and this mount's next open.
#[test]
fn an_open_ends_what_older_handles_read_ahead() {
    let on = |times| Step::ReadOn { m: 1, h: 0, times };
    let steps = [
        create(0),
        cut_to(0, 8 * MIB),
        open(1),
        on(12),
        write(0, 2 * MIB, 4096),
        flush(0),
        open(1),
        on(20),
    ];
    must_hold(Servers::NEW, &steps);
    let stat = Step::Stat { m: 1, f: 0 };
    let steps = [
        create(0),
        cut_to(0, 8 * MIB),
        open(1),
        on(12),
        write(0, 2 * MIB, 4096),
        flush(0),
        stat,
        open(1),
        on(20),
    ];
    must_hold(Servers::NEW, &steps);
}

/// Blocks that a dead mount left beyond the end must not appear when the file grows over them.
#[test]
fn a_dead_writers_bytes_never_show_beyond_the_end() {
    let died = |after_ms| {
        [
            create(0),
            fsync(0),
            open(1),
            write(0, 0, 70_000),
            wait(after_ms),
            Step::Kill { m: 0 },
        ]
    };
    for after_ms in [550, 700, 900] {
        let grown = [cut_to(1, 100_000)];
        must_hold(Servers::NEW, &[&died(after_ms)[..], &grown].concat());
        let written = [write(1, 100_000, 10), flush(1)];
        must_hold(Servers::NEW, &[&died(after_ms)[..], &written].concat());
        let again = Step::Open {
            m: 1,
            f: 0,
            how: How::Truncate,
        };
        must_hold(
            Servers::NEW,
            &[&died(after_ms)[..], &[again, cut_to(1, 100_000)]].concat(),
        );
    }
}

/// If a create in a directory was refused, the directory's fsync must report it, even if the fsync
/// of another directory has already reported a refusal.
#[test]
fn every_directory_tells_of_its_own_refused_creates() {
    let make = |m, d| Step::Make { m, d, n: 0 };
    let sync = |m, d| Step::SyncDirectory { m, d };
    let steps = [
        create(0),
        // From now on the mount holds what it creates.
        wait(100),
        Step::MakeDirectory { m: 0, d: 0 },
        Step::MakeDirectory { m: 0, d: 1 },
        wait(3),
        Step::Cut {
            m: 0,
            cable: Cable::Group,
            ms: 4_000,
        },
        make(0, 0),
        make(0, 1),
        make(1, 0),
        make(1, 1),
        wait(5_000),
        sync(0, 0),
        sync(0, 1),
    ];
    must_hold(Servers::NEW, &steps);
}

/// What a mount sends again must not reappear where another mount has cut the file in the meantime.
#[test]
fn what_is_written_again_does_not_undo_a_truncation() {
    let steps = [
        create(0),
        write(0, 0, 8192),
        flush(0),
        power(),
        open(1),
        cut_to(1, BLOCK),
        fsync(0),
        cut_to(1, 8192),
    ];
    must_hold(Servers::NEW, &steps);
}

/// A write or truncation that meets another mount's truncation takes effect after it.
#[test]
fn truncations_and_writes_of_two_mounts_all_succeed() {
    let cut = |m, len| Box::new(Step::SetLength { m, h: 0, len });
    let both = [create(0), open(1), Step::Together(cut(0, 5 * MIB), cut(1, 69))];
    must_hold(Servers::NEW, &both);
    let write = Box::new(write(0, 0, 20_000));
    let one = [create(0), open(1), Step::Together(write, cut(1, 10_000)), flush(0)];
    must_hold(Servers::NEW, &one);
    let behind = [
        create(0),
        cut_to(0, 4 * MIB),
        open(1),
        cut_to(0, 12_288),
        Step::Write {
            m: 1,
            h: 0,
            at: 0,
            len: 10,
        },
        wait(1_000),
    ];
    must_hold(Servers::NEW, &behind);
}

fn opens(m: u8, how: How) -> Step {
    Step::Open { m, f: 0, how }
}

fn append(m: u8, len: u32) -> Step {
    Step::Append { m, h: 0, len }
}

#[test]
fn a_lost_write_is_not_put_over_what_another_wrote_before_the_next_own_one() {
    let whole = |m| write(m, 0, 4_096);
    must_hold(
        Servers::NEW,
        &[
            create(2),
            whole(2),
            flush(2),
            open(1),
            whole(1),
            power(),
            write(2, 0, 10),
            fsync(1),
            fsync(2),
        ],
    );
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(1),
            whole(1),
            power(),
            flush(1),
            whole(0),
            write(1, 0, 10),
            fsync(0),
            power(),
        ],
    );
    let far = 9 * MIB;
    let part = |m| write(m, far, 10);
    must_hold(
        Servers::NEW,
        &[
            create(1),
            create(0),
            part(0),
            wait(1_000),
            part(1),
            Step::Together(Box::new(write(0, far + 14, 4_096)), Box::new(flush(0))),
            part(1),
            fsync(1),
            power(),
        ],
    );
}

#[test]
fn what_a_truncation_removed_is_not_sent_again_with_a_later_write_to_its_block() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            opens(1, How::Truncate),
            append(1, 10),
            flush(1),
            write(1, 1_809, 10),
            cut_to(0, 0),
            wait(1_000),
            fsync(0),
            power(),
        ],
    );
    // The same holds if everything that covered it was removed as well.
    must_hold(
        Servers::NEW,
        &[
            create(0),
            write(0, MIB, 10),
            power(),
            power(),
            power(),
            write(0, MIB, 4_096),
            write(0, MIB + 8_192, 4_096),
            opens(1, How::Truncate),
            fsync(0),
        ],
    );
}

#[test]
fn a_truncation_is_remembered_after_the_next_one() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            write(1, 0, 10),
            open(2),
            Step::Power {
                nodes: Nodes::Chain(1),
                back_ms: 283,
            },
            cut_to(1, 4_096),
            Step::Power {
                nodes: Nodes::Chain(4),
                back_ms: 423,
            },
            cut_to(2, 0),
            write(2, 4 * MIB, 4_096),
            append(2, 10),
            cut_to(2, 4_198_400),
            fsync(1),
        ],
    );
}

#[test]
fn opening_with_truncation_removes_what_was_sent_and_not_told() {
    must_hold(
        Servers::NEW,
        &[
            create(2),
            open(0),
            open(1),
            write(0, 0, 10),
            Step::Kill { m: 2 },
            write(1, 0, 4_096),
            wait(1_000),
            Step::Kill { m: 1 },
            opens(2, How::Truncate),
            fsync(2),
        ],
    );
    // If the writer is alive, it reports no loss.
    must_hold(
        Servers::NEW,
        &[
            create(2),
            write(2, 4_190_208, 4_096),
            wait(1_000),
            opens(0, How::Truncate),
            write(0, 4_190_208, 10),
            flush(0),
            flush(2),
        ],
    );
}

#[test]
fn a_truncation_to_less_than_was_known_and_more_than_there_is_removes_nothing() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            open(0),
            write(1, 4_198_400, 4_096),
            flush(1),
            cut_to(0, 0),
            write(0, 0, 4_096),
            wait(1_000),
            cut_to(1, 8_192),
        ],
    );
}

#[test]
fn what_others_wrote_over_is_no_loss() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            cut_to(1, 6 * MIB),
            open(0),
            write(1, 0, 4_096),
            cut_to(0, 8),
            write(0, 0, 10),
            write(1, 446, 4_096),
            flush(0),
            fsync(1),
        ],
    );
}

#[test]
fn who_read_a_file_without_what_was_lost_reads_it_again() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(0),
            write(0, 2_359_296, 4_096),
            Step::Close { m: 0, h: 0 },
            power(),
            opens(1, How::Read),
            Step::ReadOn { m: 1, h: 0, times: 3 },
            fsync(0),
        ],
    );
}

#[test]
fn what_is_still_there_while_a_truncation_is_under_way_is_not_taken_for_what_outlived_it() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            cut_to(1, 1_044_480),
            opens(0, How::Truncate),
            write(1, 0, 4_096),
            cut_to(1, 12_288),
            write(1, 0, 10),
            write(1, 16_384, 10),
            Step::Lose {
                m: 0,
                cable: Cable::Nodes,
                loss: Loss::Late,
                count: 1,
            },
            opens(0, How::Truncate),
            flush(1),
            fsync(0),
        ],
    );
}

#[test]
fn a_sync_of_the_mount_says_what_no_handle_was_told_of() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            opens(0, How::Truncate),
            write(0, 4 * MIB, 10),
            cut_to(0, 5 * MIB),
            power(),
            write(1, 4 * MIB, 4_096),
            wait(3_000),
            Step::SyncAll { m: 0 },
            fsync(0),
        ],
    );
}

#[test]
fn an_fsync_covers_what_was_read_and_an_open_what_was_cut() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            open(2),
            fsync(2),
            write(1, 1_044_480, 4_096),
            write(2, 4_202_496, 10),
            wait(1_000),
            Step::Read {
                m: 2,
                h: 0,
                at: 1_044_932,
                len: 70_000,
            },
            fsync(2),
            power(),
        ],
    );
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(1),
            open(2),
            write(2, 0, 10),
            power(),
            write(1, 0, 4_096),
            fsync(2),
            Step::Read {
                m: 0,
                h: 0,
                at: 0,
                len: 4_096,
            },
            fsync(0),
            opens(2, How::Truncate),
        ],
    );
}

#[test]
fn an_fsync_that_failed_vouches_for_nobody_elses_write() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            open(1),
            write(1, 0, 4_096),
            Step::Close { m: 1, h: 0 },
            power(),
            open(0),
            write(0, 0, 4_096),
            Step::Close { m: 0, h: 0 },
            opens(1, How::Read),
            fsync(1),
            Step::Fsync {
                m: 1,
                h: 1,
                data_only: false,
            },
            power(),
        ],
    );
}

#[test]
fn who_ends_the_cut_of_a_dead_mount_keeps_its_own_writes() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            write(0, 0, 8_192),
            fsync(0),
            open(2),
            Step::Cut {
                m: 2,
                cable: Cable::Nodes,
                ms: 30_000,
            },
            // The mount dies after it has begun the cut, or before.
            Step::Together(Box::new(cut_to(2, 0)), Box::new(Step::Kill { m: 2 })),
            open(1),
            write(1, 0, 8_192),
            fsync(1),
            power(),
        ],
    );
}

#[test]
fn what_was_lost_before_the_last_own_write_is_missed_under_anothers_too() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(1),
            write(1, 0, 10),
            flush(1),
            power(),
            write(1, 20, 10),
            flush(1),
            write(0, 40, 10),
            flush(0),
            write(1, 60, 10),
            fsync(1),
        ],
    );
}

/// A mount that does not know of a truncation writes to a chunk that did not exist during the
/// truncation, so the write is not refused. If a power cut then loses the write, the mount must not
/// take it for truncated, because fsync would report no error. The model allows either order of
/// what two mounts do unless one knew of the other, so this test checks the answers themselves.
#[test]
fn a_lost_write_to_a_new_chunk_is_not_taken_for_a_truncated_one() {
    for at in [8 * MIB, 600 * MIB] {
        // In the second case, a write to the chunk after the loss hides the chunk's age.
        for after in [&[][..], &[write(1, at + 5 * BLOCK, 4096), wait(2_000)]] {
            let before = [
                create(0),
                write(0, 0, 4096),
                fsync(0),
                open(1),
                write(1, at, 4096),
                wait(250),
                // The mount does not hear of the truncation. Its data can be sent.
                Step::Cut {
                    m: 1,
                    cable: Cable::Group,
                    ms: 5_000,
                },
                cut_to(0, 0),
                write(1, at, 4096),
                wait(420),
                power(),
            ];
            let steps = [&before[..], after, &[fsync(1)]].concat();
            let report = run(&Program { seed: 1, steps }, Servers::NEW, true);
            report.verdict.unwrap();
            let fsyncs: Vec<&String> = report.log.iter().filter(|line| line.contains(" fsync: ")).collect();
            assert!(fsyncs[0].ends_with("fsync: 0"), "{fsyncs:?}");
            assert!(fsyncs[1].ends_with("(UnsyncedLost)"), "{fsyncs:?}");
        }
    }
}

/// A cut of garbage ends in a block that others wrote to before, or just in front of one (seeds
/// 1166376 and 1434905).
#[test]
fn what_lies_before_a_cut_of_garbage_is_not_taken_for_cut() {
    let (mib, far) = (MIB, 9 * MIB);
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(1),
            open(2),
            write(0, mib + 8_197, 4_096),
            write(2, mib, 10),
            write(1, mib + 8_192, 6_000),
            write(1, mib, 4_096),
            wait(1_000),
            write(2, mib + 4_096, 4_096),
            fsync(1),
        ],
    );
    must_hold(
        Servers::NEW,
        &[
            create(1),
            open(0),
            write(0, far, 10),
            append(0, 10),
            write(1, far, 10),
            wait(600),
            open(2),
            write(2, far + 4_096, 10),
            wait(2_050),
            open(0),
            fsync(0),
        ],
    );
}

/// Data that is sent during another mount's truncation must not be lost to it while others write
/// there (seeds 1031884 and 1372277).
#[test]
fn a_write_waits_for_a_truncation_that_is_under_way() {
    let far = 9 * MIB;
    must_hold(
        Servers::NEW,
        &[
            create(2),
            open(0),
            open(1),
            write(2, 12_288, 4_096),
            cut_to(0, 0),
            cut_to(1, MIB),
            write(1, 12_288, 10),
            cut_to(0, 15_872),
            fsync(0),
            Step::Lose {
                m: 0,
                cable: Cable::Both,
                loss: Loss::Request,
                count: 2,
            },
            cut_to(0, 12_288),
            fsync(2),
        ],
    );
    must_hold(
        Servers::NEW,
        &[
            create(1),
            open(2),
            cut_to(1, far + 69_632),
            opens(0, How::Truncate),
            write(1, far + 2_502, 10),
            cut_to(0, far + 73_728),
            append(0, 10),
            cut_to(2, far),
            Step::Close { m: 0, h: 0 },
            Step::Together(Box::new(fdatasync(1)), Box::new(cut_to(2, far + 1_407))),
        ],
    );
}

/// The truncation rewrites the block in which it ends, with the content from before the lost write
/// (seeds 1046080 and 1345723).
#[test]
fn a_truncation_within_a_lost_write_does_not_hide_the_loss() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            write(0, 0, 8_192),
            fsync(0),
            write(0, 0, 8_192),
            wait(700),
            power(),
            cut_to(0, 4_277),
            fsync(0),
        ],
    );
}

/// The background sync finds the loss while the truncation is in progress (seeds 1080009, 1556775,
/// 1590295 and 1096220).
#[test]
fn what_an_own_truncation_removes_is_no_loss() {
    for (wait_ms, at, length) in [
        (1_450, 4 * MIB - BLOCK, 4 * MIB - BLOCK),
        (1_000, MIB, 0),
        (1_480, 0, 10),
    ] {
        must_hold(
            Servers::NEW,
            &[
                create(0),
                open(1),
                flush(0),
                write(0, at, 4_096),
                wait(600),
                write(0, 0, 10),
                wait(wait_ms),
                power(),
                cut_to(0, length),
                fsync(0),
            ],
        );
    }
}

/// If what another mount wrote in between is left out, part of the block has the bytes of neither
/// mount (seed 1062042).
#[test]
fn what_others_wrote_in_between_is_written_again_with_the_rest_of_the_block() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            opens(1, How::Truncate),
            append(1, 8_192),
            write(0, 0, 70_000),
            wait(727),
            write(0, 0, 10),
            cut_to(1, MIB + BLOCK),
            power(),
            wait(500),
            Step::SyncAll { m: 0 },
            Step::Read {
                m: 0,
                h: 0,
                at: 0,
                len: 8_192,
            },
        ],
    );
}

/// The block in which a truncation ends has another mount's bytes on top of this one's. The
/// truncation's own rewrite of the block must not count as a later write of what this mount had
/// written there (seeds 1152902, 1775343 and 1591057).
#[test]
fn a_truncation_does_not_bring_back_what_others_wrote_over() {
    for lost in [power(), crash()] {
        must_hold(
            Servers::NEW,
            &[
                create(0),
                open(1),
                write(1, 4_096, 10),
                cut_to(1, 8_192),
                write(0, 0, 8_192),
                fsync(0),
                cut_to(1, 7_091),
                lost,
                fsync(1),
                fsync(0),
                Step::Read {
                    m: 0,
                    h: 0,
                    at: 0,
                    len: 8_192,
                },
            ],
        );
    }
}

/// What two syncs return after a mount has extended a file that it held, and has lost the hold to
/// these steps of another mount (seeds 1916582 and 1973520).
fn syncs_after_a_late_extension(others: &[Step]) -> Vec<String> {
    let before = [
        create(2),
        cut_to(2, 5 * MIB),
        // From the second create on, the mount answers by itself.
        Step::Create { m: 2, f: 1 },
        Step::Cut {
            m: 2,
            cable: Cable::Both,
            ms: 1_465,
        },
        Step::SetLength {
            m: 2,
            h: 1,
            len: 4 * MIB,
        },
    ];
    let steps = [&before, others, &[Step::SyncAll { m: 2 }, Step::SyncAll { m: 2 }]].concat();
    let report = run(&Program { seed: 1, steps }, Servers::NEW, true);
    report.verdict.unwrap();
    report.log.into_iter().filter(|line| line.contains(" sync")).collect()
}

#[test]
fn a_sync_of_the_mount_tells_of_refused_changes() {
    let how = How::Write;
    let syncs = syncs_after_a_late_extension(&[Step::Open { m: 0, f: 1, how }, cut_to(0, 10)]);
    assert!(
        syncs[0].contains("HoldLost") && syncs.last().unwrap().ends_with("sync: 0"),
        "{syncs:?}"
    );
}

#[test]
fn a_late_extension_of_a_file_that_was_only_renamed_is_accepted() {
    let syncs = syncs_after_a_late_extension(&[Step::Rename { m: 0, f: 1, to: 0 }]);
    assert!(
        syncs.len() == 2 && syncs.iter().all(|sync| sync.ends_with("sync: 0")),
        "{syncs:?}"
    );
}

/// The session has expired, and only a handle of that session is left that could report the loss
/// (seed 1991857).
#[test]
fn an_error_that_nobody_was_told_of_outlives_the_session() {
    let steps = [
        create(1),
        write(1, 0, 10),
        Step::Cut {
            m: 1,
            cable: Cable::Both,
            ms: 65_000,
        },
        wait(70_000),
        open(1),
        Step::Fsync {
            m: 1,
            h: 1,
            data_only: false,
        },
    ];
    let report = run(
        &Program {
            seed: 1,
            steps: steps.to_vec(),
        },
        Servers::NEW,
        true,
    );
    report.verdict.unwrap();
    assert!(
        !report.log.iter().any(|line| line.ends_with(" fsync: 0")),
        "{:?}",
        report.log
    );
}

/// A loss that fsync has reported is also reported by `sync`, once (seed 3358361).
#[test]
fn a_sync_tells_once_of_the_loss_that_an_fsync_told_of() {
    must_hold(
        Servers::NEW,
        &[
            create(1),
            write(1, 0, 4096),
            Step::Close { m: 1, h: 0 },
            Step::Power {
                nodes: ALL,
                back_ms: 199,
            },
            wait(3000),
            open(1),
            fsync(1),
            Step::SyncAll { m: 1 },
            Step::SyncAll { m: 1 },
            fsync(1),
        ],
    );
}

/// A mount's own truncation rewrites the end of what another mount truncated before. A later fsync
/// must not take that for the write itself and send the truncated bytes again (seed 3120054).
#[test]
fn what_others_truncated_stays_away_when_the_mount_truncates_after_it() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(1),
            write(1, MIB, 4096),
            Step::SetLength {
                m: 1,
                h: 0,
                len: MIB + 12288,
            },
            Step::Open {
                m: 0,
                f: 0,
                how: How::Truncate,
            },
            Step::SetLength {
                m: 1,
                h: 0,
                len: MIB + 1444,
            },
            Step::Crash {
                nodes: ALL,
                back_ms: 290,
            },
            Step::Append { m: 1, h: 0, len: 4096 },
            Step::SetLength {
                m: 1,
                h: 0,
                len: MIB + 2742,
            },
            fsync(1),
        ],
    );
}

/// When `sync` sends again what a power cut has lost, other mounts must notice that the file has
/// changed (seed 3977761).
#[test]
fn who_read_a_file_that_lacked_a_write_hears_of_it_when_a_sync_has_written_it_again() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            write(0, 0, 46),
            Step::Power {
                nodes: Nodes::Chain(2),
                back_ms: 299,
            },
            Step::Power {
                nodes: ALL,
                back_ms: 245,
            },
            Step::Open {
                m: 1,
                f: 0,
                how: How::Read,
            },
            Step::ReadOn { m: 1, h: 0, times: 2 },
            Step::SyncAll { m: 0 },
            Step::Open {
                m: 1,
                f: 0,
                how: How::Read,
            },
        ],
    );
}

/// What the other mount wrote and synced has survived the power cut, and so has the write beneath
/// it (seeds 3090660 and 3709382).
#[test]
fn who_was_written_over_before_the_power_went_has_lost_nothing() {
    let power = |back_ms| Step::Power { nodes: ALL, back_ms };
    must_hold(
        Servers::NEW,
        &[
            create(2),
            power(214),
            write(2, 2 * MIB, 10),
            open(1),
            write(1, 2 * MIB, 4096),
            flush(1),
            fsync(2),
            power(428),
            fsync(1),
        ],
    );
    must_hold(
        Servers::NEW,
        &[
            create(0),
            create(1),
            power(227),
            Step::Append { m: 0, h: 0, len: 10 },
            write(1, 0, 10),
            write(1, 3645, 10),
            fsync(0),
            power(62),
            fsync(1),
        ],
    );
}

/// A write whose bytes are not kept must not count as present just because its block is newer:
/// another mount may have cut it. Otherwise the file gets the write's length, and zeros.
#[test]
fn a_write_that_was_cut_and_is_not_kept_is_told() {
    let steps = [
        create(0),
        write(0, 0, 3900),
        fsync(0),
        open(FORGETFUL),
        open(1),
        // The data can be sent, but its length cannot be committed.
        write(FORGETFUL, 3900, 100),
        Step::Cut {
            m: FORGETFUL,
            cable: Cable::Group,
            ms: 2_000,
        },
        wait(420),
        cut_to(1, 3800),
        wait(1500),
        fsync(FORGETFUL),
        open(0),
        Step::ReadOn { m: 0, h: 1, times: 2 },
    ];
    for seed in 0..crate::harness::seeds(8) {
        let program = Program {
            seed,
            steps: steps.to_vec(),
        };
        let report = run(&program, Servers::NEW, true);
        let reported = |what: &str| report.log.iter().any(|line| line.contains(what));
        assert!(!reported("length 4000"), "seed {seed}: {}", report.log.join("\n"));
        // The mount cannot tell what is left of the write.
        if let Err(wrong) = report.verdict {
            assert!(
                wrong.to_string().contains("others have cut it"),
                "seed {seed}: {wrong}\n{}",
                report.log.join("\n")
            );
        }
    }
}

/// A truncation that a mount does not know of comes before its write. Then another mount overwrites
/// a part of that write. The first mount must not take the rest for lost.
#[test]
fn what_others_wrote_over_after_an_unknown_truncation_is_no_loss() {
    let length = |m, h, len| Step::SetLength { m, h, len };
    must_hold(
        Servers::NEW,
        &[
            create(0),
            length(0, 0, 4 * MIB),
            open(1),
            wait(3000),
            opens(1, How::Truncate),
            write(1, 4 * MIB, 4096),
            write(0, 4 * MIB, 8192),
            Step::Together(Box::new(flush(0)), Box::new(length(1, 1, 4 * MIB + 428))),
        ],
    );
}

/// A mount that is cut off has left bytes beyond the end of a file. Two others wait for it, and
/// then remove them. The second one must not remove what the first has written since.
#[test]
fn who_has_waited_for_a_dead_mount_does_not_remove_what_others_wrote_meanwhile() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(2),
            write(0, 4096, 4096),
            open(1),
            write(2, 0, 6000),
            Step::Unlink { m: 2, f: 0 },
            Step::Cut {
                m: 0,
                cable: Cable::Group,
                ms: 66_968,
            },
            write(1, 532, 4096),
            fsync(0),
            fsync(2),
        ],
    );
}

/// A mount has committed the length of a write, then the power fails, and another mount truncates
/// the file. Whether the write was lost does not matter, because the truncation would have removed
/// it.
#[test]
fn what_was_committed_before_a_truncation_is_no_loss() {
    must_hold(
        Servers::NEW,
        &[
            create(0),
            Step::Create { m: 2, f: 1 },
            write(0, 0, 10),
            wait(1000),
            Step::Cut {
                m: 2,
                cable: Cable::Nodes,
                ms: 32_538,
            },
            Step::Power {
                nodes: ALL,
                back_ms: 372,
            },
            opens(2, How::Truncate),
            fsync(0),
        ],
    );
}

/// Two runs of one slab are acknowledged before and after another mount removes what it takes for
/// garbage. That the second one is still as written says nothing about the first.
#[test]
fn runs_of_a_slab_that_a_cut_came_between_are_looked_at_one_by_one() {
    must_hold_under(
        (0..8).chain([20_025_567]),
        Servers::NEW,
        &[
            create(1),
            open(1),
            open(2),
            Step::Write {
                m: 1,
                h: 1,
                at: MIB + 8192,
                len: 10,
            },
            Step::Write {
                m: 2,
                h: 1,
                at: 0,
                len: 4096,
            },
            opens(2, How::Truncate),
            create(0),
            Step::Lose {
                m: 1,
                cable: Cable::Both,
                loss: Loss::Answer,
                count: 2,
            },
            write(1, MIB, 4096),
            wait(1000),
            write(0, MIB, 10),
            Step::Fsync {
                m: 1,
                h: 3,
                data_only: false,
            },
        ],
    );
}

/// A sync of the whole mount makes a closed file durable. After that, neither a new open of the
/// file nor the mount may count those writes as unsynced: a power cut would cause an error although
/// nothing is lost.
#[test]
fn a_closed_file_owes_nothing_after_a_sync_of_the_mount() {
    let closed = [
        create(0),
        write(0, 0, 10),
        Step::Close { m: 0, h: 0 },
        Step::SyncAll { m: 0 },
    ];
    let again = [open(0), write(0, 0, 10), flush(0), power()];
    for last in [fsync(0), Step::SyncAll { m: 0 }] {
        must_hold(Servers::NEW, &[&closed[..], &again, &[last]].concat());
    }
    let meanwhile = [power(), open(0), write(0, 0, 10), power(), fsync(0)];
    must_hold(Servers::NEW, &[&closed[..], &meanwhile].concat());
}

/// Another mount overwrites all of a kept write, and this mount's next write uses that as its base.
/// An older kept write, which a truncation has removed, must not make the content of the block
/// count as unknown. It may already be dropped when the block is sent again.
#[test]
fn what_others_wrote_over_is_kept_beside_what_a_truncation_removed() {
    let removed = [
        // In another block, and in the same.
        write(1, 0, 10),
        write(1, 12288, 10),
    ];
    for first in removed {
        must_hold_under(
            (0..8).chain([40_234_911]),
            Servers::NEW,
            &[
                create(1),
                first,
                write(1, 12288, 4096),
                opens(0, How::Truncate),
                cut_to(1, 13343),
                write(0, 12288, 4096),
                Step::SyncAll { m: 0 },
                crash(),
                write(1, 12288, 10),
                fsync(1),
            ],
        );
    }
}

/// A write to a closed file is lost before the mount has synced it. The mount's later syncs
/// guarantee only what came after the loss, and must not count as covering the lost write.
#[test]
fn what_a_closed_file_lost_is_told_also_after_a_later_sync_of_the_mount() {
    must_hold_under(
        (0..8).chain([70_354_133]),
        Servers::NEW,
        &[
            create(0),
            write(0, 9 * MIB, 4096),
            fsync(0),
            write(0, 9 * MIB, 4096),
            wait(700),
            power(),
            Step::Close { m: 0, h: 0 },
            wait(3000),
            open(0),
            write(0, 9 * MIB, 10),
            wait(3000),
            fsync(0),
        ],
    );
}

/// Like `what_others_wrote_over_is_kept_beside_what_a_truncation_removed`, but the older write was
/// lost in a power cut before the truncation.
#[test]
fn what_others_wrote_over_is_kept_beside_what_was_lost_and_truncated() {
    must_hold_under(
        (0..8).chain([100_409_008]),
        Servers::NEW,
        &[
            create(0),
            open(1),
            write(1, 0, 4096),
            cut_to(1, 2 * BLOCK),
            power(),
            opens(0, How::Truncate),
            write(1, 2671, 6000),
            flush(1),
            write(0, 0, 4096),
            write(1, 0, 10),
            Step::Close { m: 0, h: 1 },
            fsync(1),
        ],
    );
}

/// A close and an fsync are in progress at once. A loss that the close reports must not count as
/// reported by the fsync.
#[test]
fn a_close_that_fails_takes_no_error_from_an_fsync() {
    let lost = Step::Lose {
        m: 2,
        cable: Cable::Both,
        loss: Loss::Answer,
        count: 2,
    };
    let sync = Step::Together(Box::new(write(2, 0, 70_000)), Box::new(fdatasync(2)));
    must_hold_under(
        (0..8).chain([100_101_621]),
        Servers::NEW,
        &[
            create(1),
            open(2),
            write(1, 0, 10),
            lost,
            write(2, 0, 10),
            Step::Together(Box::new(flush(2)), Box::new(sync)),
            write(2, 1_052_672, 10),
        ],
    );
}

/// A sync of the mount is refused because the chain has lost data, and then finds that a closed
/// file has lost nothing. The mount must remember that this file is durable.
#[test]
fn what_a_sync_of_the_mount_found_whole_of_a_closed_file_is_durable() {
    for seed in [90_126_491, 100_420_607] {
        must_hold_under(
            (0..4).chain([seed]),
            Servers::NEW,
            &[
                create(0),
                write(0, 0, 10),
                fsync(0),
                power(),
                write(0, 0, 10),
                Step::Close { m: 0, h: 0 },
                Step::SyncAll { m: 0 },
                power(),
                open(0),
                fsync(0),
            ],
        );
    }
}

/// Another mount has overwritten part of a write. The rest is as it was written, beyond what the
/// last truncation left, so nothing is lost.
#[test]
fn a_write_that_came_after_a_truncation_is_whole_under_anothers() {
    must_hold_under(
        (0..8).chain([90_450_894]),
        Servers::NEW,
        &[
            create(2),
            open(1),
            write(2, 4_190_208, 4096),
            write(2, 9 * MIB, 6000),
            opens(1, How::Truncate),
            write(1, 9 * MIB + BLOCK, 4096),
            wait(1000),
            flush(2),
        ],
    );
}

/// A hole that one mount has punched is not filled with what another mount had written there and
/// not synced, when all nodes lose power.
#[test]
fn a_hole_is_not_filled_with_unsynced_writes_of_another_mount() {
    let punch = |at, len| Step::Punch { m: 0, h: 0, at, len };
    for (written, at, len) in [(10, 0, 10), (6000, 0, 4096), (6000, 100, 5000), (70_000, 5000, 60_000)] {
        for sync in [fsync(0), wait(10)] {
            must_hold_under(
                (0..8).chain([14_963]),
                Servers::NEW,
                &[
                    create(0),
                    open(1),
                    write(1, 0, written),
                    flush(1),
                    punch(at, len),
                    sync,
                    power(),
                    fsync(1),
                ],
            );
        }
    }
}

/// A mount that cannot reach the storage nodes does not keep others from truncating a file for
/// longer than they wait for what it has buffered.
#[test]
fn a_truncation_that_cannot_end_keeps_nobody_waiting() {
    let length = |m, len| Step::SetLength { m, h: 0, len };
    must_hold_under(
        (0..8).chain([36_974]),
        Servers::NEW,
        &[
            create(1),
            open(0),
            Step::Cut {
                m: 1,
                cable: Cable::Nodes,
                ms: 47_061,
            },
            Step::Together(Box::new(length(1, 1_069_081)), Box::new(length(0, 1_055_105))),
        ],
    );
}

/// The same, when the other mount has written to a part of the hole since.
#[test]
fn a_hole_is_not_filled_because_somebody_wrote_to_a_part_of_it() {
    let punch = |m, at, len| Step::Punch { m, h: 0, at, len };
    must_hold(
        Servers::NEW,
        &[
            create(0),
            open(1),
            write(1, 0, 4096),
            flush(1),
            punch(0, 0, 4096),
            write(1, 100, 10),
            flush(1),
            fsync(0),
            power(),
            fsync(1),
        ],
    );
}

/// A truncation fails halfway, and a shorter one succeeds. Nothing that lay beyond the end of the
/// first one comes back when the file grows again.
#[test]
fn what_a_failed_truncation_left_is_gone_after_the_next_one() {
    let length = |len| Step::SetLength { m: 0, h: 0, len };
    must_hold(
        Servers::NEW,
        &[
            create(0),
            write(0, 0, 10),
            write(0, 12 * MIB, 10),
            write(0, 18 * MIB, 10),
            fsync(0),
            Step::Cut {
                m: 0,
                cable: Cable::Nodes,
                ms: 35_000,
            },
            length(10 * MIB),
            wait(10_000),
            length(MIB),
            length(20 * MIB),
            Step::Read {
                m: 0,
                h: 0,
                at: 12 * MIB,
                len: 4096,
            },
            Step::Read {
                m: 0,
                h: 0,
                at: 18 * MIB,
                len: 4096,
            },
        ],
    );
}

/// A mount that was cut off for longer than its session lasts does not answer from what it had
/// cached before.
#[test]
fn caches_of_an_expired_session_are_not_used() {
    must_hold_under(
        [5_092_595],
        Servers::NEW,
        &[
            create(1),
            open(0),
            Step::Crash {
                nodes: Nodes::Chain(3),
                back_ms: 572,
            },
            Step::Fsync {
                m: 0,
                h: 3,
                data_only: false,
            },
            Step::ReadOn { m: 1, h: 0, times: 4 },
            Step::Cut {
                m: 1,
                cable: Cable::Both,
                ms: 65_202,
            },
            write(0, 0, 10),
            Step::SyncAll { m: 0 },
            Step::Close { m: 1, h: 0 },
        ],
    );
}

/// One request is lost while another mount waits for the file. It was repeated only when the other
/// mount had stopped waiting, which then removed the data as garbage.
#[test]
fn a_lost_request_is_repeated_while_another_mount_still_waits_for_it() {
    let cut = Step::Cut {
        m: 0,
        cable: Cable::Nodes,
        ms: 400,
    };
    let append = Step::Append {
        m: 0,
        h: 0,
        len: 70_000,
    };
    must_hold(
        Servers::NEW,
        &[create(1), open(0), cut, append, write(1, 3 * BLOCK, 70_000), fsync(0)],
    );
    for seed in [73_782, 387_297, 620_299] {
        must_hold_under([seed], Servers::of(seed), &crate::harness::program::random(seed).steps);
    }
}

fn random_program_must_hold(seed: u64) {
    must_hold_under([seed], Servers::of(seed), &crate::harness::program::random(seed).steps);
}

/// A read of a removed file waits until the session has expired and the file is purged. It must
/// not return zeros.
#[test]
fn a_read_that_outlasts_its_session_fails() {
    random_program_must_hold(706_172);
}

/// The holder of the lease is slow to return it. If another mount then writes beyond the end
/// without the lease, the holder removes that as garbage.
#[test]
fn a_write_waits_for_a_slow_holder_of_the_lease() {
    random_program_must_hold(279_263);
}

/// A mount gets the lease and has to send a write again, but cannot reach the storage nodes. The
/// other mount must get the lease all the same.
#[test]
fn a_mount_that_cannot_write_again_returns_the_lease() {
    let cut = |cable, ms| Step::Cut { m: 1, cable, ms };
    let truncations = Step::Together(Box::new(cut_to(1, 5 * MIB)), Box::new(cut_to(0, 9 * MIB + 100)));
    let start = [create(2), open(0), open(1), write(1, 9 * MIB + BLOCK, 4096)];
    // The write is sent and not committed, so the other mount removes it as garbage.
    let removed = [cut(Cable::Group, 3_000), write(0, 4 * MIB, 4096), flush(0)];
    for pause_ms in [0, 2_000, 5_000] {
        let end = [cut(Cable::Nodes, 50_000), wait(pause_ms), truncations.clone()];
        must_hold(Servers::NEW, &[&start[..], &removed, &end].concat());
    }
}
