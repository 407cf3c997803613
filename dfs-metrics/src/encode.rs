//! Writes all metrics of this process as text.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit as ClientUnit};

use crate::catalogue::{Count, Kind, Process, Reading, Single, Unit, families, works};
use crate::operations::{BOUNDS_US, Work};
use crate::process;
use crate::readings::Readings;

/// The text formats that Prometheus reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Text format 0.0.4.
    Classic,
    /// OpenMetrics 1.0.
    OpenMetrics,
}

/// The metrics of this process.
#[derive(derive_more::Debug)]
pub(crate) struct Metrics<R> {
    pub(crate) process: Process,
    /// Reads what the process knows.
    #[debug(skip)]
    pub(crate) read: R,
}

impl<R: Fn(&mut Readings) + Send + Sync + 'static> Collector for Metrics<R> {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for work in works().into_iter().filter(|work| self.process.does(work)) {
            encode_work(work, &mut encoder)?;
        }
        for &count in Count::EVERY {
            let single = count.single();
            if single.by.contains(&self.process.role()) {
                describe(&mut encoder, &single)?.encode_counter::<NoLabelSet, _, f64>(&count.value(), None)?;
            }
        }
        let mut readings = Readings::new();
        process::read(&mut readings);
        (self.read)(&mut readings);
        for &reading in Reading::EVERY {
            let single = reading.single();
            let Some(value) = readings.get(reading) else { continue };
            let mut metric = describe(&mut encoder, &single)?;
            match single.kind {
                Kind::Counter => metric.encode_counter::<NoLabelSet, _, f64>(&value, None)?,
                _ => metric.encode_gauge(&value)?,
            }
        }
        Ok(())
    }
}

fn describe<'a>(encoder: &'a mut DescriptorEncoder<'_>, single: &Single) -> Result<MetricEncoder<'a>, fmt::Error> {
    let kind = match single.kind {
        Kind::Counter => MetricType::Counter,
        Kind::Gauge => MetricType::Gauge,
        Kind::Histogram => MetricType::Histogram,
    };
    let unit = match single.unit {
        Unit::None => None,
        Unit::Bytes => Some(&ClientUnit::Bytes),
        Unit::Seconds => Some(&ClientUnit::Seconds),
    };
    encoder.encode_descriptor(single.name, single.help, unit, kind)
}

fn encode_work(work: &Work, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let [duration, errors, in_progress] = families(work);
    let mut metric = describe(encoder, &duration)?;
    for (operation, &(name, _)) in work.operations.iter().enumerate() {
        let measured = work.measured(operation);
        let bounds = BOUNDS_US.iter().map(|&bound| bound as f64 / 1e6).chain([f64::INFINITY]);
        let buckets: Vec<_> = bounds.zip(measured.buckets).collect();
        let count = measured.buckets.iter().sum();
        let sum = measured.sum.as_secs_f64();
        metric
            .encode_family(&[("operation", name)])?
            .encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
    }
    let mut metric = describe(encoder, &errors)?;
    for (operation, &(name, _)) in work.operations.iter().enumerate() {
        for &failure in work.failures {
            metric
                .encode_family(&[("operation", name), ("error", failure.name())])?
                .encode_counter::<NoLabelSet, _, f64>(&work.failed(operation, failure), None)?;
        }
    }
    describe(encoder, &in_progress)?.encode_gauge(&work.in_progress())
}

pub(crate) fn registry(metrics: impl Collector) -> Registry {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(metrics));
    registry
}

pub(crate) fn encode(registry: &Registry, format: Format) -> Result<String, fmt::Error> {
    let mut page = String::new();
    match format {
        Format::Classic => prometheus_text::encode(&mut page, registry)?,
        Format::OpenMetrics => {
            text::encode(&mut page, registry)?;
            for work in works() {
                add_exemplars(&mut page, work);
            }
        }
    }
    Ok(page)
}

/// The library takes exemplars only from its own histograms, which need a lock for each operation.
fn add_exemplars(page: &mut String, work: &Work) {
    for (operation, &(name, _)) in work.operations.iter().enumerate() {
        let Some((trace, took)) = work.exemplar(operation) else {
            continue;
        };
        let (family, label) = (
            format!("{}_seconds_bucket{{", work.names.duration),
            format!("operation=\"{name}\""),
        );
        let ends = page.split_inclusive('\n').scan(0, |end, line| {
            *end += line.len();
            Some((*end - 1, line))
        });
        let mut buckets = ends.filter(|(_, line)| line.starts_with(&family) && line.contains(&label));
        let bucket = BOUNDS_US.partition_point(|&bound| u128::from(bound) < took.as_micros());
        if let Some((end, _)) = buckets.nth(bucket) {
            page.insert_str(
                end,
                &format!(" # {{trace_id=\"{trace}\"}} {}", took.as_micros() as f64 / 1e6),
            );
        }
    }
}
