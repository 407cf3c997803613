//! How long a command waits for mounts that do not pause.

use std::time::Duration;

use dfs_backup::Patience;
use dfs_common::wire::snapshots::Unpaused;

use crate::args::PatienceArgs;
use crate::output;

pub(crate) fn patience(arguments: PatienceArgs) -> Patience {
    Patience {
        wait: Duration::from_secs(arguments.wait.into()),
        then: if arguments.force {
            Unpaused::Ignore
        } else {
            Unpaused::Fail
        },
        notice: output::complain,
    }
}
