//! A log line as a JSON object. docs/reference/logs.md is printed from here.

use std::fmt;
use std::sync::OnceLock;

use dfs_command::{moment, output};
use dfs_tasks::trace;
use serde_json::{Map, Value};
use tracing::Event;
use tracing::field::{Field, Visit};

/// Longer texts are cut off.
const TEXT_MAX_BYTES: usize = 2_000;

/// The role and the name of this process.
static OWN: OnceLock<(String, String)> = OnceLock::new();

pub(crate) fn introduce(role: &str, node: &str) {
    let _ = OWN.set((role.to_owned(), node.to_owned()));
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        let text = &value[..value.floor_char_boundary(TEXT_MAX_BYTES)];
        self.0.insert(field.name().to_owned(), text.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.0.insert(field.name().to_owned(), value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

/// `left_out`: how many lines from the same place were left out before it.
pub(crate) fn json(event: &Event<'_>, left_out: u64) -> String {
    let mut fields = Fields::default();
    event.record(&mut fields);
    let Fields(fields) = fields;
    let number = |name| {
        let value = fields.get(name)?;
        value.as_u64().or_else(|| value.as_str()?.parse().ok()).map(Value::from)
    };
    let (chain, inode, now) = (number("chain"), number("inode"), moment::now());
    let time = output::utc(now).replace('Z', &format!(".{:06}Z", now.to_parts().1 / 1_000));
    let members = [
        ("time", Some(time.as_str().into())),
        ("timestamp", Some(time.into())),
        ("level", Some(event.metadata().level().as_str().into())),
        ("role", OWN.get().map(|(role, _)| role.as_str().into())),
        ("node", OWN.get().map(|(_, node)| node.as_str().into())),
        ("target", Some(event.metadata().target().into())),
        (
            "message",
            Some(fields.get("message").cloned().unwrap_or_else(|| "".into())),
        ),
        ("trace", trace::current().map(|trace| trace.id.to_string().into())),
        ("principal", trace::asker().map(|asker| asker.to_string().into())),
        ("chain", chain),
        ("inode", inode),
        ("left_out", (left_out > 0).then(|| left_out.into())),
        ("fields", Some(fields.into())),
    ];
    let present = members
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    Value::Object(present.collect()).to_string()
}

/// A line of another process, for people. It may contain anything.
pub fn readable(line: &Value) -> String {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut parts = ["time", "level", "node", "message"]
        .map(|name| text(&line[name]))
        .to_vec();
    let known = ["principal", "chain", "inode", "left_out", "trace"].into_iter();
    let known = known.filter_map(|name| Some((name, line.get(name)?)));
    let others = line["fields"]
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| !["message", "chain", "inode"].contains(&name.as_str()) || line.get(name).is_none())
        .map(|(name, value)| (name.as_str(), value));
    parts.extend(
        others
            .chain(known)
            .map(|(name, value)| format!("{name}={}", text(value))),
    );
    parts.join(" ").replace(char::is_control, "?")
}

#[cfg(test)]
mod tests {
    /// Name, type, whether every line has it, and meaning. An end-to-end test checks real lines
    /// against the printed table.
    const SCHEMA: [(&str, &str, &str, &str); 13] = [
        (
            "time",
            "string",
            "yes",
            "RFC 3339 in UTC, with microseconds, by the clock of that machine",
        ),
        ("timestamp", "string", "yes", "the same as `time`"),
        ("level", "string", "yes", "`ERROR`, `WARN`, `INFO`, `DEBUG` or `TRACE`"),
        (
            "role",
            "string",
            "yes",
            "`meta`, `storage`, `keys`, `mount` or `gateway`; a command has none",
        ),
        (
            "node",
            "string",
            "yes",
            "such as `storage-2`; of a mount, host and mount point; a command has none",
        ),
        ("target", "string", "yes", "the module that has written it"),
        ("message", "string", "yes", "for people; its wording may change"),
        (
            "trace",
            "string",
            "no",
            "the request that it is about, for `dfs why` and `dfs logs --id`",
        ),
        (
            "principal",
            "string",
            "no",
            "the certificate that has sent that request to this server",
        ),
        ("chain", "number", "no", "the chain that it is about"),
        ("inode", "number", "no", "the inode that it is about"),
        (
            "left_out",
            "number",
            "no",
            "how many lines of the same kind were left out before it",
        ),
        (
            "fields",
            "object",
            "yes",
            "`message`, `chain`, `inode` and further values, which may change",
        ),
    ];

    const INTRODUCTION: &str = "\
# Logs

A test in `dfs-daemon/src/logging/line.rs` prints this file; do not edit it.

With `--log-json`, a server or mount writes one JSON object a line, and so does `dfs logs -o json`.
A shipper can read the file of `--log-file` as it is; it is renamed to `FILE.1` at 16 MiB. Each
place in the code may write 30 lines at once (errors: 2,000) and one a second in the long run.

| member | type | always | meaning |
|---|---|---|---|
";

    #[test]
    fn the_document_is_up_to_date() {
        let rows = SCHEMA.map(|(name, kind, always, meaning)| format!("| {name} | {kind} | {always} | {meaning} |\n"));
        let (text, path) = (
            INTRODUCTION.to_owned() + &rows.concat(),
            concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/logs.md"),
        );
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, &text).unwrap();
        }
        assert_eq!(
            std::fs::read_to_string(path).unwrap(),
            text,
            "run this with UPDATE_DOCS=1"
        );
    }
}
