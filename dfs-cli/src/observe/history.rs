//! `dfs history`: the work of all mounts and the cluster's capacity over time.

use dfs_admin::observe::history::HistoryView;
use dfs_command::output;
use dfs_common::Timestamp;
use dfs_common::units::readable_size;

#[expect(clippy::cast_sign_loss, reason = "no rate is negative")]
pub(crate) fn print(view: &HistoryView) {
    let time = |us: Option<u32>| us.map_or_else(|| "-".into(), |us| output::duration(us.into()));
    output::table(
        [
            "TIME",
            "REQUESTS/S",
            "FAILED/S",
            "READ/S",
            "WRITTEN/S",
            "P50",
            "P99",
            "USED",
        ],
        &view.samples,
        |it| {
            [
                output::utc(Timestamp::from_nanos(
                    it.start.cast_signed().saturating_mul(1_000_000_000),
                )),
                format!("{:.1}", it.requests_per_second),
                format!("{:.1}", it.failed_per_second),
                readable_size(it.read_bytes_per_second as u64),
                readable_size(it.written_bytes_per_second as u64),
                time(it.p50_us),
                time(it.p99_us),
                it.used_bytes.map_or_else(|| "-".into(), readable_size),
            ]
        },
    );
    if let Some(it) = &view.capacity {
        let full = it
            .full_in_seconds
            .map(|left| format!("; full in {:.1} days at this rate", left as f64 / 86_400.0));
        let (used, total) = (readable_size(it.used_bytes), readable_size(it.total_bytes));
        output::paragraph(&format!("{used} of {total} are used{}", full.unwrap_or_default()));
    }
}
