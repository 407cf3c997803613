//! What each page shows, and what each button does: both are commands of `dfs`.

/// How a value is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Text,
    Bytes,
    Nanoseconds,
    /// A word such as `ok` or `down`, with a colour.
    State,
    /// Its share of the value with this key.
    ShareOf(&'static str),
    /// A list of chain members.
    Members,
    /// A link to the explanation of that trace.
    Trace,
}

/// Heading, JSON pointer without the first slash, and form.
pub(crate) type Column = (&'static str, &'static str, Form);

/// A button: its label, and its command. In a row, `{KEY}` stands for that value of the row.
pub(crate) type Action = (&'static str, &'static str);

#[derive(Debug)]
pub(crate) struct Section {
    pub(crate) title: &'static str,
    pub(crate) command: &'static str,
    /// JSON pointer to a list of rows, or to one row.
    pub(crate) at: &'static str,
    /// Without any, it shows the command's text.
    pub(crate) columns: &'static [Column],
    pub(crate) of_rows: &'static [Action],
    pub(crate) of_all: &'static [Action],
}

#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    /// Inputs: the label, and the option of the last section's command (empty: its argument).
    pub(crate) inputs: &'static [(&'static str, &'static str)],
    /// It follows the cluster while it is open.
    pub(crate) is_live: bool,
    pub(crate) sections: &'static [Section],
}

use Form::{Bytes, Members, Nanoseconds, ShareOf, State, Text, Trace};

const fn table(title: &'static str, command: &'static str, at: &'static str, columns: &'static [Column]) -> Section {
    Section {
        title,
        command,
        at,
        columns,
        of_rows: &[],
        of_all: &[],
    }
}

const fn live(name: &'static str, title: &'static str, sections: &'static [Section]) -> Page {
    Page {
        name,
        title,
        inputs: &[],
        is_live: true,
        sections,
    }
}

const FINDINGS: &[Column] = &[
    ("Code", "code", Text),
    ("Severity", "severity", State),
    ("What", "detail", Text),
    ("Remedy", "remedy", Text),
    ("Muted for (s)", "muted_seconds", Text),
];

#[rustfmt::skip]
pub(crate) const PAGES: &[Page] = &[
    live("overview", "Overview", &[
        table("Cluster", "status", "", &[
            ("Health", "health", State), ("Leader", "meta/leader", Text), ("Term", "meta/term", Text),
            ("Inodes", "inodes", Text), ("Sessions", "sessions", Text),
        ]),
        table("Findings", "status", "/findings", FINDINGS),
        table("Mounts at work in the last 5 s", "top --by mount", "/rows", &[
            ("Mount", "name", Text), ("Requests", "count", Text), ("Errors", "errors", Text),
            ("Read", "read_bytes", Bytes), ("Written", "written_bytes", Bytes), ("Waited", "waited_ns", Nanoseconds),
        ]),
    ]),
    live("nodes", "Nodes", &[
        table("Metadata servers", "status", "/meta/members", &[
            ("Name", "name", Text), ("State", "state", State), ("Address", "address", Text),
            ("Log index", "log_index", Text), ("Used", "used_bytes", ShareOf("total_bytes")),
        ]),
        table("Key servers", "status", "/keys", &[
            ("Name", "name", Text), ("State", "state", State), ("Address", "address", Text),
            ("Log index", "log_index", Text), ("Wrapper", "wrapper", Text),
        ]),
        Section {
            of_rows: &[
                ("Begin maintenance", "node maintenance {name}"), ("End maintenance", "node maintenance {name} --end"),
                ("Drain", "node drain {name}"), ("Undrain", "node undrain {name}"),
            ],
            ..table("Storage nodes", "status", "/storage", &[
                ("Name", "name", Text), ("State", "state", State), ("Duty", "duty", Text),
                ("Address", "address", Text), ("Used", "used_bytes", ShareOf("total_bytes")),
            ])
        },
    ]),
    live("chains", "Chains", &[
        table("Chains", "status", "/chains", &[
            ("Chain", "id", Text), ("Epoch", "epoch", Text), ("Members, head first", "members", Members),
        ]),
        Section {
            of_all: &[("Pause resyncs", "resync pause"), ("Resume resyncs", "resync resume"), ("Start a scrub", "scrub start")],
            ..table("Copying", "resync status", "", &[
                ("Paused", "paused", Text), ("Each second", "bytes_per_second", Bytes), ("Left", "bytes_left", Bytes),
                ("Seconds left", "seconds_left", Text),
            ])
        },
        table("Resyncs", "status", "/resyncs", &[
            ("Chain", "chain", Text), ("To", "to", Text), ("Copied", "bytes_done", ShareOf("bytes_total")),
        ]),
    ]),
    live("volumes", "Volumes", &[
        table("Volumes", "volume list", "", &[
            ("Path", "path", Text), ("Used", "used_bytes", ShareOf("limit_bytes")), ("Inodes", "used_inodes", Text),
            ("Limit of inodes", "limit_inodes", Text), ("Opens are recorded", "records_opens", Text),
        ]),
    ]),
    live("sessions", "Sessions", &[
        Section {
            of_rows: &[("Evict", "session evict {session}")],
            ..table("Sessions and their leases", "session list", "", &[
                ("Session", "session", Text), ("Mount", "mount", Text), ("Certificate", "client", Text),
                ("Opened", "opened", Text), ("Open files", "open_files", Text), ("Locked files", "locked_files", Text),
                ("Leased inodes", "cached", Text),
            ])
        },
    ]),
    live("health", "Health", &[
        Section {
            of_rows: &[("Mute for 4 h", "health mute {code} --for 4h"), ("Unmute", "health unmute {code}")],
            ..table("Findings", "health detail", "/findings", FINDINGS)
        },
    ]),
    Page { inputs: &[("Since, such as 12h", "--since")], is_live: false, ..live("events", "Events", &[
        table("Events", "events", "", &[
            ("Time", "time", Text), ("Change", "change", State), ("Code", "code", Text), ("What", "detail", Text),
        ]),
    ]) },
    Page { inputs: &[("User", "--user"), ("Since, such as 12h", "--since")], is_live: false, ..live("audit", "Audit", &[
        table("Records", "audit search", "", &[
            ("Time", "time", Text), ("By", "by", Text), ("Action", "action", Text), ("Path", "path", Text),
            ("Refused", "denied", Text), ("Detail", "detail", Text),
        ]),
    ]) },
    Page { inputs: &[("Trace", "")], is_live: false, ..live("traces", "Traces", &[
        table("Slow and failed requests", "trace list", "", &[
            ("Time", "time", Text), ("Mount", "mount", Text), ("Operation", "operation", Text),
            ("Took", "took_ns", Nanoseconds), ("Error", "error", Text), ("Trace", "trace", Trace),
        ]),
        table("Why", "why", "", &[]),
    ]) },
    Page { is_live: false, ..live("planner", "Planner", &[
        table("Risk", "risk --live", "/nodes", &[
            ("Rank", "rank", Text), ("Node", "name", Text), ("Risk", "risk", Text), ("Level", "level", State),
            ("Failure", "failure", Text), ("Signs", "signs", Text),
        ]),
        table("What to change", "plan check", "/changes", &[("Why", "why", Text), ("How", "how", Text)]),
    ]) },
];

/// The arguments of an action, if `line` is one of those that a button can have.
pub(crate) fn action(line: &str) -> Option<Vec<String>> {
    let words: Vec<&str> = line.split(' ').collect();
    let is_name = |word: &str| word.starts_with(char::is_alphanumeric) && word.len() <= 64;
    let fits = |(pattern, word): (&str, &&str)| pattern == *word || (pattern.starts_with('{') && is_name(word));
    let sections = PAGES.iter().flat_map(|page| page.sections);
    let mut actions = sections.flat_map(|section| section.of_rows.iter().chain(section.of_all));
    let is_known = actions
        .any(|(_, command)| command.split(' ').count() == words.len() && command.split(' ').zip(&words).all(fits));
    is_known.then(|| words.into_iter().map(str::to_owned).collect())
}
