//! `dfs audit`: shows the audit trail, exports it, checks an exported one, and keeps checkpoints
//! outside the cluster.

mod archive;
mod destination;
mod export;
mod paths;
mod show;
mod signed;
mod witness;

pub(crate) use self::export::{signed_header, write_restored};
use std::time::Duration;

use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::feed::FeedChange;
use serde::Serialize;

use self::export::End;
pub(crate) use self::paths::Paths;
pub(crate) use self::show::{Segments, View, segments, views};
pub(crate) use self::signed::{checkpoint, signers};
use crate::args::{AuditVerb, ShowArgs};
use crate::config;
use crate::failure::{Failure, Outcome};
use crate::output;
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct SettingsView {
    keep_bytes: u64,
    hosts: bool,
    days: u32,
    writes: bool,
}

pub(crate) fn run(verb: &AuditVerb) -> Outcome {
    match verb {
        AuditVerb::Tail { lines, follow, show } => {
            let then = if *follow {
                show::Then::Follow
            } else {
                show::Then::Return
            };
            block_on(show::tail(*lines, then, show))
        }
        AuditVerb::Search {
            user,
            path,
            since,
            until,
            denied,
            show,
        } => {
            let filter = show::Filter {
                user: user.as_deref(),
                path: path.as_deref(),
                since: *since,
                until: *until,
                denied: *denied,
            };
            block_on(show::search(&filter, show))
        }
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
        AuditVerb::Settings {
            keep,
            days,
            hosts,
            writes,
            show,
        } => block_on(settings((*keep, *days), (*hosts, *writes), show)),
    }
}

async fn settings(
    (keep_bytes, days): (Option<u64>, Option<u32>),
    (hosts, writes): (Option<bool>, Option<bool>),
    show: &ShowArgs,
) -> Outcome {
    let client = config::find(&show.cluster)?.connect_admin().await?;
    let mut settings = client.audit_settings().await?;
    if hosts == Some(false) && settings.hosts && !client.feeds().await?.feeds.is_empty() {
        return Err(Failure::new(
            "feeds need the changes by hosts, and would lose their events; remove them first (dfs feed list)",
        ));
    }
    if keep_bytes.is_some() || hosts.is_some() {
        settings = AuditSettings {
            keep_bytes: keep_bytes.unwrap_or(settings.keep_bytes),
            hosts: hosts.unwrap_or(settings.hosts),
        };
        settings = client.set_audit(settings).await?;
    }
    if let Some(days) = days {
        client.set_audit_days(days).await?;
    }
    if let Some(writes) = writes {
        client.change_feed(FeedChange::RecordWrites(writes)).await?;
    }
    let days = client.audit_days().await?;
    let writes = client.feeds().await?.records_writes;
    client.close().await;
    let view = SettingsView {
        keep_bytes: settings.keep_bytes,
        hosts: settings.hosts,
        days,
        writes,
    };
    output::print(show.output, &view, || {
        let [hosts, writes] = [view.hosts, view.writes].map(|is| if is { "recorded" } else { "not recorded" });
        output::line(&format!(
            "records up to {} are kept, and should reach back {days} days; changes by hosts are {hosts}; \
             finished writes are {writes}",
            output::bytes(view.keep_bytes)
        ));
    })
}
