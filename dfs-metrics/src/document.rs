//! Generates docs/reference/metrics.md, and checks what the catalogue promises.

use std::collections::BTreeSet;
use std::fmt::Write;

use dfs_common::Role;

use crate::catalogue::{Count, Kind, Process, Reading, Single, Unit, families, works};
use crate::encode::{Format, Metrics, encode, registry};
use crate::failure::Failure;
use crate::operations::BOUNDS_US;
use crate::readings::Readings;

/// Prometheus stores every sample of every process, so each process exports fewer than this.
const SAMPLES_MAX: usize = 250;

const HEAD: &str = "\
# Metrics

The tests of `dfs-metrics` print this file from the code; do not edit it. How to collect the metrics
is described in [Monitoring](../guides/monitoring.md).

All servers and mounts export their metrics as text for Prometheus. The values that a label can have
are listed here, and there are no others, so the number of samples does not grow with the cluster.
A process exports fewer than 250.
";

const OPERATIONS: &str = "
## Operations

Three metrics describe each kind of work: `_duration_seconds` is a histogram, whose `_count` is the
number of operations; `_errors_total` counts those that failed; and `_in_progress` is how many are
waiting for an answer now. Their label `operation` names the operation. Quantiles come from the
histogram:

```promql
histogram_quantile(0.99, sum by (le, operation) (rate(dfs_mount_operation_duration_seconds_bucket[5m])))
```
";

fn full_name(single: &Single) -> String {
    let unit = match single.unit {
        Unit::None => "",
        Unit::Bytes => "_bytes",
        Unit::Seconds => "_seconds",
    };
    let suffix = if single.kind == Kind::Counter { "_total" } else { "" };
    format!("{}{unit}{suffix}", single.name)
}

fn exporters(by: &[Role]) -> String {
    let names = by.iter().map(|role| match role {
        Role::Meta => "metadata server",
        Role::Storage => "storage node",
        Role::Keys => "key server",
        Role::Client | Role::Admin => "mount",
    });
    names.collect::<Vec<_>>().join(", ")
}

fn seconds(us: u64) -> String {
    match us {
        0..1_000 => format!("{us} µs"),
        1_000..1_000_000 => format!("{} ms", us / 1_000),
        _ => format!("{} s", us / 1_000_000),
    }
}

pub(crate) fn document() -> String {
    let mut text = format!("{HEAD}{OPERATIONS}");
    let bounds: Vec<_> = BOUNDS_US.iter().map(|&us| seconds(us)).collect();
    let _ = writeln!(text, "\nThe buckets end at {}.", bounds.join(", "));
    let _ = writeln!(
        text,
        "\nThe label `error` of `_errors_total` says what went wrong. Answers that are correct, such as \"no\n\
         such file\", are no errors.\n\n| error | meaning |\n|---|---|"
    );
    for failure in Failure::EVERY {
        let help = match failure {
            Failure::Denied => "the caller may not do this",
            Failure::Redirected => "the caller has to look again or to ask another server, which is normal",
            Failure::Failed => "dfs could not do it",
        };
        let _ = writeln!(text, "| {} | {help} |", failure.name());
    }
    for work in works() {
        let [duration, errors, in_progress] = families(work);
        let (duration, errors, in_progress) = (full_name(&duration), full_name(&errors), full_name(&in_progress));
        let failures: Vec<_> = work.failures.iter().map(|failure| failure.name()).collect();
        let _ = writeln!(
            text,
            "\n### {}\n\n{}\n\nExported by: {}.\n\n- `{duration}`\n- `{errors}`: {}\n- `{in_progress}`\n\n\
             | operation | meaning |\n|---|---|",
            duration.trim_end_matches("_duration_seconds"),
            work.help,
            if Process::Gateway.does(work) {
                "gateway".to_owned()
            } else if Process::Api.does(work) {
                "API, console".to_owned()
            } else {
                exporters(work.by)
            },
            failures.join(", "),
        );
        for (operation, help) in work.operations {
            let _ = writeln!(text, "| {operation} | {help} |");
        }
    }
    let singles = Count::EVERY.iter().map(|count| count.single());
    let singles = singles.chain(Reading::EVERY.iter().map(|reading| reading.single()));
    let singles: Vec<_> = singles.collect();
    let sections: [(&str, &[Role]); 6] = [
        ("Every process", &[Role::Meta, Role::Storage, Role::Client, Role::Keys]),
        ("All servers", &[Role::Meta, Role::Storage, Role::Keys]),
        ("Metadata servers and storage nodes", &[Role::Meta, Role::Storage]),
        ("Metadata servers", &[Role::Meta]),
        ("Storage nodes", &[Role::Storage]),
        ("Mounts and gateways", &[Role::Client]),
    ];
    for (title, by) in sections {
        let _ = writeln!(text, "\n## {title}\n\n| metric | type | meaning |\n|---|---|---|");
        for single in singles.iter().filter(|single| single.by == by) {
            let kind = if single.kind == Kind::Counter {
                "counter"
            } else {
                "gauge"
            };
            let _ = writeln!(text, "| `{}` | {kind} | {} |", full_name(single), single.help);
        }
    }
    text
}

#[test]
fn the_document_is_what_the_code_says() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md");
    let text = document();
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &text).unwrap();
    }
    let known = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        known == text,
        "docs/reference/metrics.md is out of date: run this test with UPDATE_DOCS=1"
    );
}

/// The page of a process that sets every reading it can.
pub(crate) fn page(process: impl Into<Process>, format: Format) -> String {
    let process = process.into();
    let read = move |readings: &mut Readings| {
        for &reading in Reading::EVERY {
            if reading.single().by.contains(&process.role()) {
                readings.set(reading, 1.5);
            }
        }
    };
    encode(&registry(Metrics { process, read }), format).unwrap()
}

#[test]
fn every_process_exports_fewer_than_250_samples_with_known_names() {
    let known = document();
    let roles = [Role::Meta, Role::Storage, Role::Client, Role::Keys].map(Process::Of);
    for process in roles.into_iter().chain([Process::Gateway, Process::Api]) {
        for format in [Format::Classic, Format::OpenMetrics] {
            let page = page(process, format);
            let samples: Vec<_> = page.lines().filter(|line| !line.starts_with('#')).collect();
            assert!(samples.len() < SAMPLES_MAX, "{process:?} exports {}", samples.len());
            let series: BTreeSet<_> = samples.iter().map(|line| line.rsplit_once(' ').unwrap().0).collect();
            assert_eq!(series.len(), samples.len(), "{process:?} exports a series twice");
            for name in series.iter().map(|series| series.split('{').next().unwrap()) {
                let family = ["_bucket", "_sum", "_count"]
                    .iter()
                    .find_map(|suffix| name.strip_suffix(suffix))
                    .filter(|family| family.ends_with("_duration_seconds"));
                let family = family.unwrap_or(name);
                assert!(
                    known.contains(&format!("`{family}`")),
                    "{family} is not in the document"
                );
            }
        }
    }
}

#[test]
fn only_openmetrics_ends_with_a_mark() {
    assert!(page(Role::Meta, Format::OpenMetrics).ends_with("# EOF\n"));
    assert!(!page(Role::Meta, Format::Classic).contains("# EOF"));
}

#[test]
fn metrics_and_their_labels_are_those_of_the_list() {
    let mut offered = BTreeSet::new();
    let roles = [Role::Meta, Role::Storage, Role::Client, Role::Keys].map(Process::Of);
    for process in roles.into_iter().chain([Process::Gateway, Process::Api]) {
        let (role, page) = (process.role(), page(process, Format::Classic));
        let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
        offered.extend(types.map(|name_and_type| format!("{role} {name_and_type}")));
    }
    for work in works() {
        let [duration, errors, _] = families(work).map(|family| full_name(&family));
        offered.extend(
            work.operations
                .iter()
                .map(|(name, _)| format!("{duration} operation={name}")),
        );
        offered.extend(
            work.failures
                .iter()
                .map(|failure| format!("{errors} error={}", failure.name())),
        );
    }
    dfs_interface::check("metric", &offered);
}
