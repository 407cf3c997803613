//! `dfs history`: the work of all mounts and the cluster's capacity over time.

use dfs_admin::observe::history::HistoryView;
use dfs_command::output;
use dfs_common::Timestamp;
use dfs_common::units::readable_size;

use crate::columns::Columns;

#[expect(clippy::cast_sign_loss, reason = "no rate is negative")]
pub(crate) fn print(view: &HistoryView) {
    let time = |seconds: u64| Timestamp::from_nanos(seconds.cast_signed().saturating_mul(1_000_000_000));
    Columns::of(&view.samples)
        .column("TIME", |it| output::utc(time(it.start)))
        .column("REQUESTS/S", |it| format!("{:.1}", it.requests_per_second))
        .column("FAILED/S", |it| format!("{:.1}", it.failed_per_second))
        .column("READ/S", |it| readable_size(it.read_bytes_per_second as u64))
        .column("WRITTEN/S", |it| readable_size(it.written_bytes_per_second as u64))
        .optional("P50", |it| it.p50_us.map(f64::from).map(output::duration))
        .optional("P99", |it| it.p99_us.map(f64::from).map(output::duration))
        .optional("USED", |it| it.used_bytes.map(readable_size))
        .print();
    if let Some(it) = &view.capacity {
        let full = it
            .full_in_seconds
            .map(|left| format!("; full in {:.1} days at this rate", left as f64 / 86_400.0));
        let (used, total) = (readable_size(it.used_bytes), readable_size(it.total_bytes));
        output::paragraph(&format!("{used} of {total} are used{}", full.unwrap_or_default()));
    }
}
