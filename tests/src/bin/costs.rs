//! Prints what small operations cost. `bench/costs --small` runs it.

use anyhow::Result;
use clap::Parser;
use dfs_tests::DevCluster;
use dfs_tests::costs::{Bench, Counts, Work};

/// Counts the requests, commands and syncs of small operations. Needs root and curl.
#[derive(Parser)]
struct Options {
    /// Operations of each kind over which the processor time is averaged.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    runs: u32,
}

fn main() -> Result<()> {
    let options = Options::parse();
    let cluster = DevCluster::up_on_disk_with(&["--gateway"]);
    let runtime = tokio::runtime::Runtime::new()?;
    let bench = runtime.block_on(Bench::prepare(&cluster, options.runs))?;
    println!("{:22}{}    CPU us", "", Counts::HEADER);
    for work in Work::ALL {
        let counts = runtime.block_on(bench.count(work))?;
        let time = runtime.block_on(bench.time(work))?;
        println!("{:22}{counts}{:10}", work.name(), time.as_micros());
    }
    Ok(())
}
