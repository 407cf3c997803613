//! The exported trail: a text file that can be checked without the cluster.
//!
//! ```text
//! dfs/0a6643706e87140712c0a7c3c2eabe47/audit          the signed checkpoint, as a note of C2SP
//! 100000
//! CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=
//!
//! — meta-1 Az3grlgtzPIC...
//! — meta-2 ...
//!
//! dfs audit trail 1
//! servers 3                                           in the metadata group
//! authority MIIB...                                   certificates, in base64
//! certificate MIIB...                                 one for each signature
//! start AAAAAAAA...                                   the head before the first record
//! sum 5891b5b522d5df08                                of all lines above
//! 0 3f79bb7b435b0532 1764411330123456789 client-3/1000 17 create inode=4711 at=1/plan
//! ```
//!
//! A line has the number of its record, the beginning of the chain's hash after it, and the record.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufRead, Read};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::checkpoint::Checkpoint;
use crate::head::{Hash, Head};
use crate::malformed::ParseError;
use crate::note::Note;
use crate::record::DETAIL_MAX_BYTES;

/// The line of an exported file that follows its checkpoint.
pub const TITLE: &str = "dfs audit trail 1";

/// Longest line. A record has a detail and two names, of which every byte may be escaped.
const LINE_MAX_BYTES: u64 = (DETAIL_MAX_BYTES + (4 << 10)) as u64;

/// Lines of a header. There are two for each metadata server.
const HEADER_LINES_MAX: usize = 256;

/// Everything before the records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Its text is `checkpoint`.
    pub note: Note,
    pub checkpoint: Checkpoint,
    /// Metadata servers of the cluster.
    pub servers: u64,
    /// Certificates, in DER.
    pub authority: Vec<u8>,
    pub certificates: Vec<Vec<u8>>,
    /// The head before the first record in the file.
    pub start: Head,
}

/// Why a file is not what the metadata servers have signed.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    #[error("the file cannot be read")]
    Read(#[from] io::Error),
    #[error("the lines before the first record were changed: {0}")]
    Header(#[from] ParseError),
    #[error("record {0} was changed")]
    Changed(u64),
    #[error("record {missing} is missing or not in its place: record {found} is there")]
    Missing { missing: u64, found: u64 },
    #[error("the end is missing: record {next} and those after it, up to {last}, which the checkpoint has too")]
    Cut { next: u64, last: u64 },
    #[error("record {0} was added: the checkpoint ends before it")]
    Added(u64),
    #[error(
        "the first {records} records are not those that {who}: somebody has changed the file and computed its hashes anew"
    )]
    Rewritten { records: u64, who: &'static str },
}

impl Header {
    fn lines(&self) -> String {
        let certificates = self.certificates.iter();
        let certificates: Vec<String> = certificates
            .map(|certificate| format!("certificate {}\n", STANDARD.encode(certificate)))
            .collect();
        format!(
            "{}\n{TITLE}\nservers {}\nauthority {}\n{}start {}\n",
            self.note,
            self.servers,
            STANDARD.encode(&self.authority),
            certificates.concat(),
            STANDARD.encode(self.start.to_bytes())
        )
    }

    fn parse(text: &str) -> Result<Self, ParseError> {
        let bad = |what: &str| ParseError::new(format!("{what} is missing or damaged"));
        let (note, rest) = text.split_once(TITLE).ok_or_else(|| bad("the title"))?;
        let note: Note = note.strip_suffix('\n').ok_or_else(|| bad("the checkpoint"))?.parse()?;
        let checkpoint = note.text.parse()?;
        let mut lines = rest.strip_prefix('\n').unwrap_or_default().lines().peekable();
        let servers = lines
            .next()
            .and_then(|line| line.strip_prefix("servers ")?.parse().ok());
        let mut bytes_of = |key: &str| {
            let line = lines.next_if(|line| line.starts_with(key))?;
            STANDARD.decode(line[key.len()..].strip_prefix(' ')?).ok()
        };
        let authority = bytes_of("authority").ok_or_else(|| bad("the authority's certificate"))?;
        let certificates = std::iter::from_fn(|| bytes_of("certificate")).collect();
        let start = bytes_of("start").ok_or_else(|| bad("the start"))?;
        let header = Self {
            note,
            checkpoint,
            servers: servers.ok_or_else(|| bad("the number of servers"))?,
            authority,
            certificates,
            start: Head::split_from(&start)?.0,
        };
        if header.lines() == text {
            Ok(header)
        } else {
            Err(bad("a line"))
        }
    }
}

impl fmt::Display for Header {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.lines();
        write!(f, "{lines}{}", sum(&lines))
    }
}

fn sum(lines: &str) -> String {
    format!("sum {}\n", &blake3::hash(lines.as_bytes()).to_hex()[..16])
}

/// The line of a record. `after` is the head after it.
#[must_use]
pub fn line(after: &Head, record: &str) -> String {
    format!("{} {:016x} {record}\n", after.records() - 1, after.link())
}

/// Reads an exported file.
#[derive(Debug)]
pub struct Reader<R> {
    file: R,
    header: Header,
    head: Head,
}

impl<R: BufRead> Reader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// If the file is not an exported trail, or its header was changed.
    pub fn open(mut file: R) -> Result<Self, Fault> {
        let mut text = String::new();
        for _ in 0..HEADER_LINES_MAX {
            let line = read_line(&mut file)?;
            let line = std::str::from_utf8(&line).map_err(|_| ParseError::new("it is no text"))?;
            if line.starts_with("sum ") {
                if line != sum(&text) {
                    return Err(ParseError::new("they do not match their sum").into());
                }
                let header = Header::parse(&text)?;
                let head = header.start.clone();
                return Ok(Self { file, header, head });
            }
            if line.is_empty() {
                break;
            }
            text += line;
        }
        Err(ParseError::new("the file is no exported audit trail, or has no sum").into())
    }

    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// The next record, if it is the one that was exported. `None` at the end.
    ///
    /// # Errors
    /// What is wrong at this place.
    pub fn next_record(&mut self) -> Result<Option<String>, Fault> {
        let (next, last) = (self.head.records(), self.header.checkpoint.records);
        let line = read_line(&mut self.file)?;
        if line.is_empty() {
            return if next < last {
                Err(Fault::Cut { next, last: last - 1 })
            } else {
                Ok(None)
            };
        }
        let parts = std::str::from_utf8(&line).ok().and_then(|line| {
            let (number, rest) = line.strip_suffix('\n')?.split_once(' ')?;
            Some((number.parse::<u64>().ok()?, rest.split_once(' ')?.1))
        });
        let Some((found, record)) = parts else {
            return Err(Fault::Changed(next));
        };
        if found != next {
            return Err(Fault::Missing { missing: next, found });
        }
        if next >= last {
            return Err(Fault::Added(next));
        }
        self.head.push(record);
        if line != self::line(&self.head, record).as_bytes() {
            return Err(Fault::Changed(next));
        }
        Ok(Some(record.to_owned()))
    }

    /// Reads all records, and compares them with the signed checkpoint and with those that somebody
    /// else has kept. The caller checks the signatures. Returns the number of records.
    ///
    /// # Errors
    /// The first thing that is wrong.
    pub fn verify(mut self, witnessed: &[Checkpoint]) -> Result<u64, Fault> {
        let origin = &self.header.checkpoint.origin;
        let same = witnessed.iter().filter(|other| other.origin == *origin);
        // Several may disagree about the same records.
        let mut roots: BTreeMap<u64, Vec<Hash>> = BTreeMap::new();
        for other in same {
            roots.entry(other.records).or_default().push(other.root);
        }
        let first = self.head.records();
        loop {
            let records = self.head.records();
            let seen = roots.get(&records).into_iter().flatten();
            if seen.into_iter().any(|root| *root != self.head.root()) {
                let who = "the witness has seen";
                return Err(Fault::Rewritten { records, who });
            }
            if self.next_record()?.is_none() {
                break;
            }
        }
        let records = self.head.records();
        if self.head.root() != self.header.checkpoint.root || records != self.header.checkpoint.records {
            let who = "the metadata servers have signed";
            return Err(Fault::Rewritten { records, who });
        }
        Ok(records - first)
    }
}

fn read_line(file: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    file.take(LINE_MAX_BYTES).read_until(b'\n', &mut line)?;
    Ok(line)
}
