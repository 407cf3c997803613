//! The metrics of one process as text, and those of several processes in one text.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_client::registry::Registry;

use crate::catalogue::{Process, Reading};
use crate::encode::{Format, Metrics, encode, registry};
use crate::readings::Readings;

#[derive(Debug)]
pub struct Page(Registry);

impl Page {
    /// `read` is called whenever the page is made.
    pub fn new(process: impl Into<Process>, read: impl Fn(&mut Readings) + Send + Sync + 'static) -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let read = move |readings: &mut Readings| {
            readings.set(Reading::StartTime, since.as_secs_f64());
            readings.set(Reading::Protocol, dfs_common::wire::PROTOCOL_VERSION.into());
            read(readings);
        };
        let process = process.into();
        Self(registry(Metrics { process, read }))
    }

    pub(crate) fn encode(&self, format: Format) -> Result<String, fmt::Error> {
        encode(&self.0, format)
    }

    /// In the classic format of Prometheus.
    #[must_use]
    pub fn text(&self) -> String {
        self.encode(Format::Classic).unwrap_or_default()
    }
}

/// Joins pages in the classic format, which wants each family in one place. The samples of each
/// page get `label` with its value, which must need no escaping.
pub(crate) fn merge(label: &str, pages: &[(String, String)]) -> String {
    let mut families: BTreeMap<&str, (Vec<&str>, String)> = BTreeMap::new();
    for (value, page) in pages {
        let mut family = "";
        for line in page.lines() {
            if let Some(comment) = line.strip_prefix("# ") {
                let mut words = comment.split(' ');
                let kind = words.next();
                family = words.next().unwrap_or(family);
                let (head, _) = families.entry(family).or_default();
                // Programs of two releases may word it differently.
                if !head.iter().any(|known| known.split(' ').nth(1) == kind) {
                    head.push(line);
                }
            } else if let Some((name, rest)) = line.find(['{', ' ']).map(|at| line.split_at(at)) {
                let (_, samples) = families.entry(family).or_default();
                let _ = match rest.strip_prefix('{') {
                    Some(labels) => writeln!(samples, "{name}{{{label}=\"{value}\",{labels}"),
                    None => writeln!(samples, "{name}{{{label}=\"{value}\"}}{rest}"),
                };
            }
        }
    }
    let parts = families.values().flat_map(|(head, samples)| {
        let head = head.iter().flat_map(|&line| [line, "\n"]);
        head.chain([samples.as_str()])
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_family_stands_once_with_the_samples_of_all_pages() {
        let page = |help: &str, n: u32| {
            format!("# HELP a {help}\n# TYPE a gauge\na {n}\n# TYPE b counter\nb{{x=\"y\"}} {n}\n")
        };
        let pages = [("one".to_owned(), page("Old.", 1)), ("two".to_owned(), page("New.", 2))];
        assert_eq!(
            merge("v", &pages),
            "# HELP a Old.\n# TYPE a gauge\na{v=\"one\"} 1\na{v=\"two\"} 2\n\
             # TYPE b counter\nb{v=\"one\",x=\"y\"} 1\nb{v=\"two\",x=\"y\"} 2\n"
        );
    }
}
