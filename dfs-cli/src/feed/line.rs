//! An event as one line of JSON. Programs rely on its fields.

use dfs_command::{Outcome, output};
use dfs_common::Timestamp;
use dfs_common::wire::feed::{EventKind, FileEvent};
use serde::Serialize;

/// An event that is ready to be delivered.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) id: u64,
    pub(super) time: Timestamp,
    /// Without a line break.
    pub(super) json: String,
}

#[derive(Debug, Default, Serialize)]
struct Fields<'a> {
    id: u64,
    time: String,
    event: &'static str,
    path: Option<String>,
    /// The exact bytes of a path that is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    path_hex: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from_hex: Option<String>,
    directory: bool,
    inode: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    missed_records: Option<u64>,
}

fn text_and_hex(prefix: &[u8], path: Option<&[u8]>) -> (Option<String>, Option<String>) {
    match path.map(|path| String::from_utf8([prefix, path].concat())) {
        None => (None, None),
        Some(Ok(text)) => (Some(text), None),
        Some(Err(other)) => (
            Some(String::from_utf8_lossy(other.as_bytes()).into_owned()),
            Some(hex::encode(other.as_bytes())),
        ),
    }
}

impl Line {
    /// `prefix` comes before each path.
    pub(super) fn of(event: &FileEvent, prefix: &[u8]) -> Outcome<Self> {
        let micros = event.time.to_parts().1 / 1_000;
        let mut fields = Fields {
            id: event.id,
            time: output::utc(event.time).replace('Z', &format!(".{micros:06}Z")),
            directory: event.is_directory,
            inode: event.inode.map(|inode| inode.0),
            by: event.by.as_deref(),
            ..Fields::default()
        };
        (fields.path, fields.path_hex) = text_and_hex(prefix, event.path.as_deref());
        (fields.from, fields.from_hex) = text_and_hex(prefix, event.kind.earlier_path());
        match event.kind {
            EventKind::Create => fields.event = "create",
            EventKind::Write { length_bytes } => (fields.event, fields.bytes) = ("write", Some(length_bytes)),
            EventKind::Rename { .. } => fields.event = "rename",
            EventKind::Exchange { .. } => fields.event = "exchange",
            EventKind::Moved => fields.event = "moved",
            EventKind::Remove => fields.event = "remove",
            EventKind::Gap { records } => (fields.event, fields.missed_records) = ("gap", records),
        }
        Ok(Self {
            id: event.id,
            time: event.time,
            json: output::escaped(&serde_json::to_string(&fields)?),
        })
    }
}

/// The lines as one text.
pub(super) fn joined(lines: &[Line]) -> String {
    lines.iter().flat_map(|line| [line.json.as_str(), "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use dfs_common::InodeId;

    use super::*;

    #[test]
    fn any_name_is_one_line_and_can_be_read_back() {
        let event = FileEvent {
            id: 7,
            time: Timestamp::from_nanos(1_500_000_123),
            kind: EventKind::Rename {
                from: "/a\n\"\u{202e}".into(),
            },
            inode: Some(InodeId(5)),
            is_directory: false,
            path: Some(b"/\xff".to_vec()),
            by: None,
        };
        let expected = r#"{"id":7,"time":"1970-01-01T00:00:01.500000Z","event":"rename","path":"/m/?","path_hex":"2f6d2fff","from":"/m/a\n\"\u202e","directory":false,"inode":5}"#;
        assert_eq!(Line::of(&event, b"/m").unwrap().json, expected.replace('?', "\u{fffd}"));
    }
}
