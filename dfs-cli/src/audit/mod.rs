//! `dfs audit`: shows the audit trail, exports it, checks an exported one, and keeps checkpoints
//! outside the cluster.

mod archive;
mod destination;
pub(crate) mod export;
mod show;
mod witness;

use std::time::Duration;

use dfs_admin::Admin;
use dfs_command::{Outcome, block_on, output};

use self::export::End;
use self::show::TailMode;
use crate::args::audit::AuditVerb;

pub(crate) fn run(verb: &AuditVerb) -> Outcome {
    match verb {
        AuditVerb::Tail { lines, follow, show } => {
            let mode = if *follow { TailMode::Follow } else { TailMode::Return };
            block_on(show::tail(*lines, mode, show))
        }
        AuditVerb::Search(it) => show::search(it),
        AuditVerb::Export { file, cluster } => block_on(export::export(file, cluster)),
        AuditVerb::Archive {
            directory,
            keep,
            cluster,
        } => block_on(archive::run(directory, *keep, cluster)),
        AuditVerb::Verify {
            file,
            ca,
            witness,
            complete,
        } => {
            let end = if *complete { End::Witnessed } else { End::Anywhere };
            export::verify(file, ca.as_deref(), witness, end)
        }
        AuditVerb::Witness { to, every, cluster } => {
            block_on(witness::run(to, Duration::from_secs(u64::from(*every)), cluster))
        }
        AuditVerb::Settings(it) => it.print(Admin::audit_settings, |view| {
            let days = view.days;
            let [hosts, writes] = [view.hosts, view.writes].map(|is| if is { "recorded" } else { "not recorded" });
            output::line(&format!(
                "records up to {} are kept, and should reach back {days} days; changes by hosts are {hosts}; \
             finished writes are {writes}",
                output::bytes(view.keep_bytes)
            ));
        }),
    }
}
