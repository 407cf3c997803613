//! Exports the metrics and spans of this server or mount.

use std::net::SocketAddr;

use dfs_metrics::{Process, Reading, Readings};

use crate::args::TraceArgs;

const TRACE_SHARE: f64 = 0.01;

/// Names this process in its log and its spans, and sends those to a collector if there is one.
pub(crate) fn begin_tracing(arguments: &TraceArgs, role: &str, node: &str) {
    crate::logging::line::introduce(role, node);
    dfs_tasks::Span::sample(
        arguments
            .trace_share
            .or_else(dfs_otlp::sampled_share)
            .unwrap_or(TRACE_SHARE),
    );
    // The variable may be meant for other programs, so a wrong one stops nothing.
    if let Err(error) = dfs_otlp::export(arguments.otlp.as_deref(), role, node) {
        tracing::warn!(%error, "spans are not sent to the OTLP collector");
    }
}

/// Does nothing without an address. `read` adds the readings of this server or mount.
pub(crate) fn export(
    process: impl Into<Process>,
    address: Option<SocketAddr>,
    read: impl Fn(&mut Readings) + Send + Sync + 'static,
) {
    let Some(address) = address else { return };
    if let Err(error) = dfs_metrics::export(process, address, with_panics(read)) {
        tracing::warn!(%error, "metrics are not exported");
    }
}

pub(crate) fn with_panics(read: impl Fn(&mut Readings) + Send + Sync) -> impl Fn(&mut Readings) + Send + Sync {
    move |readings| {
        let panics = dfs_tasks::recent().map_or(0, |panics| panics.count);
        readings.set(Reading::RecentPanics, f64::from(panics));
        read(readings);
    }
}
