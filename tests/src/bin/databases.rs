//! `cargo xtask long databases`: runs databases on a mount through power cuts of all servers.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgAction, Parser};
use dfs_tests::databases::kind::Kind;
use dfs_tests::databases::packages;
use dfs_tests::databases::run::{Options, Order, run};
use dfs_tests::interrupt;

/// Runs databases on a mount through power cuts of all servers
///
/// In each round clients commit, then all servers lose power, and database and mount are killed.
/// Variants: a second power cut right after recovery; database and mount are killed before the
/// power cut; they survive a first power cut.
///
/// Needs root, and installs the Debian packages postgresql, sqlite3, etcd-server, etcd-client and
/// redis-server if they are missing. All data is below /var/tmp during the run. DFS_BINARY=PATH in
/// the environment selects another dfs than the one just built.
#[derive(Parser)]
#[command(args_override_self = true)]
struct Arguments {
    /// Rounds for each database
    #[arg(long, default_value_t = 10)]
    rounds: u64,
    /// postgres, sqlite-wal, sqlite-rollback (sqlite: both), etcd, redis (default: all)
    #[arg(long, value_delimiter = ',', value_parser = Kind::parse, action = ArgAction::Set)]
    only: Option<Vec<Named>>,
    /// Run all databases at the same time, not one after the other
    #[arg(long)]
    at_once: bool,
    /// Determines when power is cut
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Where the logs of a failed run go
    #[arg(long, default_value = "target/databases")]
    keep: PathBuf,
}

/// The databases that one name selects.
type Named = Vec<Kind>;

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let options = Options {
        kinds: arguments
            .only
            .map_or_else(|| Kind::ALL.to_vec(), |named| named.concat()),
        order: if arguments.at_once {
            Order::AtOnce
        } else {
            Order::OneAfterTheOther
        },
        rounds: arguments.rounds,
        seed: arguments.seed,
        keep: arguments.keep,
    };
    if let Err(why) = packages::ensure(&options.kinds) {
        eprintln!("databases: {why}");
        return ExitCode::FAILURE;
    }
    interrupt::watch();
    let report = run(&options);
    println!("{report}");
    if report.passed() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
