//! No command may make the replicated state panic or fail. Every metadata server applies the same
//! commands, so such a command would stop them all. None may exceed the bound on rows either.
#![allow(clippy::disallowed_methods, reason = "rules for the product")]
#![allow(
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "a test fails by panicking, and says why"
)]

use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{NamespaceRead, StatFs};
use dfs_common::{InodeId, SequenceNumber, SessionId, Timestamp};
use dfs_fuzz::Fuzzer;
use dfs_namespace::command::{Command, CommandKind, Outcome};
use dfs_namespace::state::State;
use dfs_namespace::testing::{Bench, CLUSTER, Counting, ROWS_MAX, TestHash, script};

/// `FUZZ_SEEDS` sets another number.
const SEEDS: u64 = 200;
const COMMANDS: u64 = 500;

/// The command that was being applied, printed if the test fails.
struct LastCommand(String);

impl Drop for LastCommand {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.0);
        }
    }
}

/// A random command. Most are changes of an existing session, in order, so that they are not
/// refused at once.
fn command(fuzzer: &mut Fuzzer, session: SessionId, number: u64) -> Command {
    let kind = if fuzzer.below(4) == 0 {
        fuzzer.make()
    } else {
        let change: ChangeRequest = fuzzer.make();
        // Most changes were not shown before: a shown change that does not fit is refused at once.
        let plain = fuzzer.below(8) != 0;
        CommandKind::Change(ChangeRequest {
            session,
            sequence: SequenceNumber(1_000 + number),
            answered_below: SequenceNumber(1_000 + number),
            hold: change.hold.filter(|_| !plain),
            shown: change.shown.filter(|_| !plain),
            ..change
        })
    };
    let time = if fuzzer.below(8) == 0 {
        fuzzer.make()
    } else {
        Timestamp::from_nanos(1_000_000 + i64::try_from(number).unwrap())
    };
    Command { time, kind }
}

/// Applies random commands, at first in `session`.
fn run(state: &State<Counting>, mut session: SessionId, seed: u64, commands: u64) {
    let mut fuzzer = Fuzzer::new(seed);
    for number in 0..commands {
        let command = command(&mut fuzzer, session, number);
        let last_command = LastCommand(format!("seed {seed}, command {number}: {command:?}"));
        state.store().take_rows();
        let outcomes = state.apply(&[command], b"there").unwrap();
        let rows = state.store().take_rows();
        assert!(rows <= ROWS_MAX, "{rows} rows");
        if let [Outcome::SessionOpened(opened)] = outcomes[..] {
            session = opened;
        }
        let reads: Vec<NamespaceRead> = vec![fuzzer.make(), fuzzer.make()];
        let _ = state.read(SessionId(fuzzer.below(3)), &reads, StatFs::default());
        drop(last_command);
    }
}

#[test]
fn whatever_a_command_says_the_state_goes_on() {
    let seeds = std::env::var("FUZZ_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let state = State::open(Counting::default(), TestHash, CLUSTER).unwrap();
        state.apply(&script(), b"begun").unwrap();
        run(&state, SessionId(1), seed, COMMANDS);
    }
}

/// A command that visited all entries of the directory, or all names of the file, would exceed the
/// bound.
#[test]
fn no_command_walks_through_a_large_directory_or_the_links_of_a_file() {
    let mut bench = Bench::over(Counting::default());
    let directory = bench.mkdir(InodeId::ROOT, "d").unwrap().inode;
    let file = bench.create(directory, "file").unwrap().inode;
    for number in 0..ROWS_MAX {
        bench.link(file, directory, &number.to_string()).unwrap();
    }
    bench.state.store().take_rows();
    assert!(bench.rmdir(InodeId::ROOT, "d").is_err());
    bench.link(file, directory, "another").unwrap();
    bench.unlink(directory, "file").unwrap();
    assert!(bench.state.store().take_rows() < 100);
    // The random changes number their requests from the start.
    let Outcome::SessionOpened(session) = bench.submit(CommandKind::OpenSession { label: String::new() }) else {
        panic!("no session");
    };
    run(&bench.state, session, 0, 10 * COMMANDS);
}
