//! How long a command waits for mounts that do not pause.

use std::time::Duration;

use clap::Args;
use dfs_backup::Patience;
use dfs_command::args::seconds_in;
use dfs_common::wire::snapshots::Unpaused;

use crate::report;

#[derive(Clone, Copy, Debug, Args)]
pub struct PatienceArgs {
    /// How long to wait for a mount that writes and does not answer
    #[arg(long, value_name = "TIME", default_value = "90s", value_parser = seconds_in(0..=86_400))]
    pub wait: u32,
    /// Then go on without that mount's last writes, instead of failing
    #[arg(long)]
    pub force: bool,
}

pub(crate) fn patience(arguments: PatienceArgs) -> Patience {
    Patience {
        wait: Duration::from_secs(arguments.wait.into()),
        then: if arguments.force {
            Unpaused::Ignore
        } else {
            Unpaused::Fail
        },
        notice: report::note,
    }
}
