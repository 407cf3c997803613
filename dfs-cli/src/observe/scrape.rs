//! Fetches the metrics that a process of dfs exports, and reads them.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, anyhow};

/// An answer takes milliseconds.
const ANSWER_DEADLINE: Duration = Duration::from_secs(5);

/// A page has less than 250 samples.
const PAGE_BYTES_MAX: u64 = 1 << 20;

/// Fetches the page in the classic text format.
pub(crate) fn fetch(address: SocketAddr) -> anyhow::Result<String> {
    let ask = || -> io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&address, ANSWER_DEADLINE)?;
        stream.set_read_timeout(Some(ANSWER_DEADLINE))?;
        stream.set_write_timeout(Some(ANSWER_DEADLINE))?;
        // The answer to HTTP/1.0 comes in one piece, and the connection ends with it.
        write!(stream, "GET /metrics HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
        let mut answer = String::new();
        stream.take(PAGE_BYTES_MAX).read_to_string(&mut answer)?;
        Ok(answer)
    };
    let answer = ask().with_context(|| format!("no metrics from {address}"))?;
    let (head, page) = answer.split_once("\r\n\r\n").unwrap_or_default();
    let status = head.split_whitespace().nth(1);
    if status != Some("200") {
        return Err(anyhow!("no metrics from {address}: something else answers there"));
    }
    Ok(page.to_owned())
}

/// A line of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sample<'p> {
    pub(crate) name: &'p str,
    labels: &'p str,
    value: &'p str,
}

impl<'p> Sample<'p> {
    pub(crate) fn label(&self, name: &str) -> Option<&'p str> {
        let mut labels = self.labels.split(',').filter_map(|label| label.split_once('='));
        let (_, value) = labels.find(|(other, _)| *other == name)?;
        Some(value.trim_matches('"'))
    }

    /// 0 if it is no such number.
    pub(crate) fn value<T: FromStr + Default>(&self) -> T {
        self.value.parse().unwrap_or_default()
    }
}

/// The samples of a page. The values of dfs' labels contain neither commas nor quotation marks.
pub(crate) fn samples(page: &str) -> impl Iterator<Item = Sample<'_>> {
    page.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        Some(Sample {
            name,
            labels: labels.trim_end_matches('}'),
            value,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_a_page() {
        let page = "# HELP a_b Text 1\na_b{le=\"0.1\",operation=\"read\"} 7\nplain 0.5\n\n";
        let found: Vec<_> = samples(page).collect();
        assert_eq!(found.len(), 2);
        assert_eq!((found[0].name, found[0].value()), ("a_b", 7_u64));
        assert_eq!(
            (found[0].label("operation"), found[0].label("le")),
            (Some("read"), Some("0.1"))
        );
        assert_eq!(
            (found[1].name, found[1].label("le"), found[1].value()),
            ("plain", None, 0.5)
        );
    }

    #[test]
    fn an_address_where_nobody_listens_is_named() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = taken.local_addr().unwrap();
        drop(taken);
        let error = format!("{:#}", fetch(address).unwrap_err());
        assert!(error.contains(&address.to_string()), "{error}");
    }
}
