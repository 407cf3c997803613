//! No command may make the replicated state panic or fail. Every metadata server applies the same
//! commands, so such a command would stop them all.
#![allow(
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "a test fails by panicking, and says why"
)]

use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{NamespaceRead, StatFs};
use dfs_common::{SequenceNumber, SessionId, Timestamp};
use dfs_fuzz::Fuzzer;
use dfs_namespace::command::{Command, CommandKind, Outcome};
use dfs_namespace::state::State;
use dfs_namespace::store::MemoryStore;
use dfs_namespace::testing::{CLUSTER, TestHash, script};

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

#[test]
fn whatever_a_command_says_the_state_goes_on() {
    let seeds = std::env::var("FUZZ_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let mut fuzzer = Fuzzer::new(seed);
        let state = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
        state.apply(&script(), b"begun").unwrap();
        let mut session = SessionId(1);
        for number in 0..COMMANDS {
            let command = command(&mut fuzzer, session, number);
            let last_command = LastCommand(format!("seed {seed}, command {number}: {command:?}"));
            let outcomes = state.apply(&[command], b"there").unwrap();
            if let [Outcome::SessionOpened(opened)] = outcomes[..] {
                session = opened;
            }
            let reads: Vec<NamespaceRead> = vec![fuzzer.make(), fuzzer.make()];
            let _ = state.read(SessionId(fuzzer.below(3)), &reads, StatFs::default());
            drop(last_command);
        }
    }
}
