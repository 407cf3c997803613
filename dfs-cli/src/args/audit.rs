//! Arguments of `dfs audit`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{ArgAction, Subcommand};

use super::show::{ClusterArgs, ShowArgs};
use super::show::{seconds, seconds_in};
use crate::moment::Moment;
use dfs_common::quantity::{read_duration, read_size};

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
    Search {
        /// A user of the cluster, a certificate such as client-3 or admin-1, or a local user of a
        /// host such as client-3/1000
        #[arg(long, value_name = "WHO")]
        user: Option<String>,
        /// A file or directory on a mount, or a path where one was; with everything below it
        #[arg(long)]
        path: Option<PathBuf>,
        /// From when on: how long ago, such as 12h, or a date such as 2026-10-01 or
        /// "2026-10-01 18:00", in UTC unless it ends like +02:00 [default: from the oldest record]
        #[arg(long, value_name = "TIME")]
        since: Option<Moment>,
        /// Only what happened before this; written like --since [default: now]
        #[arg(long, value_name = "TIME")]
        until: Option<Moment>,
        /// Only what was refused
        #[arg(long)]
        denied: bool,
        #[command(flatten)]
        show: ShowArgs,
    },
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
    Settings {
        /// Size of the records that are kept, from 1M to 1G; a bare number counts MiB
        #[arg(long, value_name = "SIZE", value_parser = kept_bytes)]
        keep: Option<u64>,
        /// Health warns when the trail is full and holds fewer days than this; 0: never
        #[arg(long, value_name = "DAYS", value_parser = days)]
        days: Option<u32>,
        /// Whether changes of names and attributes by hosts are recorded; those by users always are
        #[arg(long, value_name = "BOOL", action = ArgAction::Set)]
        hosts: Option<bool>,
        /// Whether finished writes are recorded, which `dfs watch` and `dfs feed` then show
        #[arg(long, value_name = "BOOL", action = ArgAction::Set)]
        writes: Option<bool>,
        #[command(flatten)]
        show: ShowArgs,
    },
}

/// Where a witness keeps checkpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WitnessTo {
    File(PathBuf),
    /// The log of this machine.
    SystemLog,
    LogServer(SocketAddr),
}

fn kept_bytes(text: &str) -> Result<u64, String> {
    let bytes = text
        .trim()
        .parse::<u64>()
        .map_or_else(|_| read_size(text), |mib| mib.checked_mul(1 << 20));
    bytes
        .filter(|bytes| (1 << 20..=1 << 30).contains(bytes))
        .ok_or_else(|| "not a size from 1M to 1G".to_owned())
}

fn days(text: &str) -> Result<u32, String> {
    let of_duration = || read_duration(text)?.as_secs().div_ceil(24 * 60 * 60).try_into().ok();
    text.trim()
        .parse()
        .ok()
        .or_else(of_duration)
        .ok_or_else(|| "not a number of days such as 30, 90d or 1y".to_owned())
}

fn witness_to(text: &str) -> Result<WitnessTo, String> {
    if text == "syslog" {
        return Ok(WitnessTo::SystemLog);
    }
    let Some(address) = text.strip_prefix("syslog:") else {
        return Ok(WitnessTo::File(crate::files::expand(text.into())));
    };
    let address = address.parse().map(WitnessTo::LogServer);
    address.map_err(|_| "not syslog:ADDRESS:PORT, such as syslog:10.0.0.5:514".to_owned())
}
