//! Reads `multipart/form-data`: the fields into memory, and the file after them as a stream.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use memchr::memmem;
use s3s::{Body, S3Result};

use super::decoder::{Decoder, decode};
use super::error::{BodyError, refusal};

/// Before the file, and again after it. Anybody can send them, since they hold the signature.
const FIELDS_MAX_BYTES: usize = 32 << 10;
/// As in RFC 2046.
const BOUNDARY_MAX_BYTES: usize = 70;

/// By their names in lower case.
pub(crate) type Fields = BTreeMap<String, String>;

/// A parameter of a header such as `form-data; name="a;b"`.
fn parameter<'a>(header: &'a str, wanted: &str) -> Option<&'a str> {
    let (mut is_quoted, mut previous) = (false, ' ');
    let parts = header.split(move |it: char| {
        is_quoted ^= it == '"' && previous != '\\';
        previous = it;
        it == ';' && !is_quoted
    });
    let mut pairs = parts.filter_map(|part| part.split_once('='));
    let value = pairs
        .find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted))?
        .1
        .trim();
    Some(
        value
            .strip_prefix('"')
            .and_then(|it| it.strip_suffix('"'))
            .unwrap_or(value),
    )
}

/// A form that has been read up to the content of its file.
pub(crate) struct Form {
    pub(crate) fields: Fields,
    /// Without the directories that some browsers send.
    pub(crate) filename: String,
    delimiter: Bytes,
    source: Body,
    buffer: Vec<u8>,
    offset: usize,
}

impl Form {
    pub(crate) async fn read(content_type: &str, source: Body) -> S3Result<Self> {
        let boundary = parameter(content_type, "boundary").filter(|it| (1..=BOUNDARY_MAX_BYTES).contains(&it.len()));
        let delimiter = Bytes::from(format!("\r\n--{}", boundary.ok_or(BodyError::Form)?));
        let mut form = Self {
            fields: Fields::new(),
            filename: String::new(),
            delimiter: delimiter.clone(),
            source,
            // The first delimiter has no line break before it.
            buffer: b"\r\n".to_vec(),
            offset: 0,
        };
        form.read_until(&delimiter).await?;
        loop {
            let head = form.read_until(b"\r\n\r\n").await?;
            let line = head
                .lines()
                .find(|it| it.to_ascii_lowercase().starts_with("content-disposition:"))
                .unwrap_or_default();
            let name = parameter(line, "name").ok_or(BodyError::Form)?.to_ascii_lowercase();
            if name == "file" {
                let path = parameter(line, "filename").unwrap_or_default().replace("\\\"", "\"");
                form.filename.extend(path.rsplit(['/', '\\']).next());
                return Ok(form);
            }
            let value = form.read_until(&delimiter).await?;
            if form.fields.insert(name, value).is_some() {
                return Err(BodyError::Form.into());
            }
        }
    }

    async fn read_until(&mut self, end: &[u8]) -> S3Result<String> {
        let mut from = self.offset;
        loop {
            let found = memmem::find(&self.buffer[from..], end).map(|at| from + at);
            if found.unwrap_or(self.buffer.len()) > FIELDS_MAX_BYTES {
                return Err(BodyError::FieldsTooLarge.into());
            }
            if let Some(at) = found {
                let text = str::from_utf8(&self.buffer[self.offset..at]).map_err(|_| BodyError::Form)?;
                self.offset = at + end.len();
                return Ok(text.to_owned());
            }
            from = from.max(self.buffer.len().saturating_sub(end.len()));
            let piece = self.source.next().await.ok_or(BodyError::Form)?.map_err(refusal)?;
            self.buffer.extend_from_slice(&piece);
        }
    }

    /// The content fails unless its length is one of `lengths`.
    pub(crate) fn into_file(self, lengths: RangeInclusive<u64>) -> Body {
        let file = FileDecoder {
            delimiter: self.delimiter,
            matched: 0,
            length: 0,
            lengths,
            tail: Vec::new(),
        };
        decode(
            Bytes::from(self.buffer).slice(self.offset..),
            self.source,
            Box::new(file),
        )
    }
}

struct FileDecoder {
    /// Only its first byte is `\r`, so no match can begin inside a failed one.
    delimiter: Bytes,
    /// How much of the delimiter has been consumed.
    matched: usize,
    length: u64,
    lengths: RangeInclusive<u64>,
    /// What follows the file. As in S3, fields there have no meaning.
    tail: Vec<u8>,
}

impl Decoder for FileDecoder {
    fn step(&mut self, input: &mut Bytes) -> Result<Bytes, BodyError> {
        let missing = &self.delimiter[self.matched..];
        if missing.is_empty() {
            self.tail.extend_from_slice(&std::mem::take(input));
            return (self.tail.len() <= FIELDS_MAX_BYTES)
                .then(Bytes::new)
                .ok_or(BodyError::FieldsTooLarge);
        }
        let common = missing.len().min(input.len());
        let content = if input[..common] == missing[..common] {
            input.advance(common);
            self.matched += common;
            Bytes::new()
        } else if self.matched > 0 {
            self.delimiter.slice(..std::mem::take(&mut self.matched))
        } else {
            let partial = (input.len() - common..input.len()).find(|&at| missing.starts_with(&input[at..]));
            let end = memmem::find(input, missing).or(partial).unwrap_or(input.len());
            input.split_to(end)
        };
        self.length += content.len() as u64;
        (self.length <= *self.lengths.end())
            .then_some(content)
            .ok_or(BodyError::FileTooLarge)
    }

    fn finish(&mut self) -> Result<(), BodyError> {
        let has = |text: &[u8]| memmem::find(&self.tail, text).is_some();
        let closing = [&self.delimiter[..], b"--".as_slice()].concat();
        let is_closed = self.tail.starts_with(b"--") || (self.tail.starts_with(b"\r\n") && has(&closing));
        if !is_closed || has(b" name=\"file\"") {
            return Err(BodyError::Form);
        }
        self.lengths
            .contains(&self.length)
            .then_some(())
            .ok_or(BodyError::FileTooSmall)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::body::decoder::tests::{outcome, pieces};

    const TEXT: &str = "--xy\r\nContent-Disposition: form-data; name=\"Key\"\r\n\r\nk\r\n--xy\r\n\
        content-disposition: form-data; filename=\"C:\\a;b\"; name=file\r\n\r\n1\r\n--x\r\r\n--xy--\r\n";

    fn form(text: &str, size: usize) -> Form {
        Form::read("multipart/form-data; boundary=xy", pieces(text, size))
            .now_or_never()
            .unwrap()
            .unwrap()
    }

    #[test]
    fn a_form_may_arrive_in_any_pieces() {
        for size in 1..=TEXT.len() {
            let form = form(TEXT, size);
            assert_eq!((form.fields["key"].as_str(), form.filename.as_str()), ("k", "a;b"));
            assert_eq!(outcome(form.into_file(7..=7)), "1\r\n--x\r");
        }
    }

    #[test]
    fn a_file_must_be_complete_and_of_an_allowed_length() {
        assert_eq!(outcome(form(TEXT, 9).into_file(0..=6)), "EntityTooLarge");
        assert_eq!(outcome(form(TEXT, 9).into_file(8..=9)), "EntityTooSmall");
        assert_eq!(
            outcome(form(&TEXT[..TEXT.len() - 5], 9).into_file(0..=9)),
            "MalformedPOSTRequest"
        );
    }
}
