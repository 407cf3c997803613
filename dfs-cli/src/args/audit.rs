//! Arguments of `dfs audit`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Subcommand;
use dfs_admin::audit::settings::AuditSettingsRequest;
use dfs_admin::audit::show::AuditSearch;
use dfs_command::args::{seconds, seconds_in};
use dfs_command::{ClusterArgs, ShowArgs};

use crate::calling::Query;

#[derive(Debug, Subcommand)]
pub(crate) enum AuditVerb {
    /// Print the last records
    Tail {
        /// How many
        #[arg(short = 'n', long, default_value_t = 20, value_name = "COUNT")]
        lines: usize,
        /// Then print new ones as they come, until interrupted
        #[arg(short, long)]
        follow: bool,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Print the records that match all conditions
    Search(Query<AuditSearch>),
    /// Write all records to a file that can be checked on any machine
    Export {
        /// The file to write
        file: PathBuf,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Write the records that are new since the last run to a file in a directory, and remove old
    /// files there (exit code 3 if records were lost in between)
    Archive {
        /// On a mount, the files are sealed and replicated like all others
        directory: PathBuf,
        /// How long a file is kept, such as 400d [default: for ever]
        #[arg(long, value_name = "TIME", value_parser = seconds)]
        keep: Option<u32>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Check an exported file; this needs no cluster (exit code 1 if it was changed)
    Verify {
        /// The file that `dfs audit export` wrote
        file: PathBuf,
        /// The cluster's ca.pem, if you have it from another source than the file
        #[arg(long, value_name = "FILE")]
        ca: Option<PathBuf>,
        /// Checkpoints that somebody has kept: a file of `dfs audit witness`, a system log, a
        /// report of `dfs compliance`, or a copy of the file `checkpoints` in the data directory of
        /// a metadata server; may be given several times
        #[arg(long, value_name = "FILE")]
        witness: Vec<PathBuf>,
        /// Fail if the file ends before the last checkpoint of the witness. Copy the witness's file
        /// before you ask for an export, and use the copy
        #[arg(long, requires = "witness")]
        complete: bool,
    },
    /// Keep signed checkpoints outside the cluster, until interrupted (exit code 1 if the trail
    /// does not continue what was seen)
    Witness {
        /// A file, to which it appends; or syslog for the log of this machine; or
        /// syslog:ADDRESS:PORT for a log server (UDP)
        #[arg(long, value_name = "FILE|syslog", value_parser = witness_to)]
        to: WitnessTo,
        /// Seconds between two looks at the trail
        #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = seconds_in(1..=86_400))]
        every: u32,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Print or change what is recorded, and how much is kept
    Settings(Query<AuditSettingsRequest>),
}

/// Where a witness keeps checkpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WitnessTo {
    File(PathBuf),
    /// The log of this machine.
    SystemLog,
    LogServer(SocketAddr),
}

fn witness_to(text: &str) -> Result<WitnessTo, String> {
    if text == "syslog" {
        return Ok(WitnessTo::SystemLog);
    }
    let Some(address) = text.strip_prefix("syslog:") else {
        return Ok(WitnessTo::File(dfs_command::files::expand(text.into())));
    };
    let address = address.parse().map(WitnessTo::LogServer);
    address.map_err(|_| "not syslog:ADDRESS:PORT, such as syslog:10.0.0.5:514".to_owned())
}
