//! A payment service on dfs, and a load for it. `examples/payments/run` starts both.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "it reports to a terminal")]

mod edge;
mod ledger;
mod load;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Parser;

/// The allocator that `dfs` uses too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Debug, Parser)]
enum Command {
    /// Take payments at PUT /payments/ID. Put a proxy with TLS in front of it
    Serve {
        /// The cluster's file, with the credentials of a host
        #[arg(long, env = "DFS_CLUSTER")]
        cluster: PathBuf,
        /// The directory with accounts/ and receipts/, from the root of the cluster
        #[arg(long, default_value = "/bank")]
        bank: PathBuf,
        #[arg(long, default_value = "127.0.0.1:0")]
        listen: SocketAddr,
    },
    /// Send payments at a steady rate, and print the time of each stage
    Load(load::Load),
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    match Command::parse() {
        Command::Serve { cluster, bank, listen } => edge::serve(cluster, &bank, listen).await,
        Command::Load(load) => load.run().await,
    }
}
