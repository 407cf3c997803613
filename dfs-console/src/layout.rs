//! What a page is made of. `pages` has the pages themselves.

use dfs_api::callers::Standing;
use serde_json::Value;

/// How a value is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Text,
    Count,
    Bytes,
    Nanoseconds,
    Microseconds,
    Seconds,
    /// A word such as `ok` or `down`, with a colour.
    State,
    /// Bytes, as a share of the limit with this key.
    ShareOf(&'static str),
    /// The same for a number of things.
    CountOf(&'static str),
    /// Bytes, as a share of a whole that should be reached.
    ProgressTo(&'static str),
    /// A list of chain members.
    Members,
    /// A link to this address, with the value at its end.
    Link(&'static str),
}

/// Heading, JSON pointer without the first slash, and form.
pub(crate) type Column = (&'static str, &'static str, Form);

/// Label, key, and an example.
pub(crate) type Input = (&'static str, &'static str, &'static str);

/// A button.
#[derive(Debug)]
pub(crate) struct Action {
    pub(crate) label: &'static str,
    /// See `template`. A value comes from the inputs, the row or the page's own inputs.
    pub(crate) command: &'static str,
    pub(crate) inputs: &'static [Input],
    /// What cannot be undone. The button asks first.
    pub(crate) warning: &'static str,
    pub(crate) applies: fn(&Value) -> bool,
}

impl Action {
    pub(crate) const fn new(label: &'static str, command: &'static str) -> Self {
        Self {
            label,
            command,
            inputs: &[],
            warning: "",
            applies: |_| true,
        }
    }

    pub(crate) const fn with(self, inputs: &'static [Input]) -> Self {
        Self { inputs, ..self }
    }

    pub(crate) const fn warns(self, warning: &'static str) -> Self {
        Self { warning, ..self }
    }

    pub(crate) const fn when(self, applies: fn(&Value) -> bool) -> Self {
        Self { applies, ..self }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Body {
    Table(&'static [Column]),

    /// Health, capacity and load, from `status` and `history`.
    Summary,
    Charts,
    Picture,
}

#[derive(Debug)]
pub(crate) struct Section {
    pub(crate) title: &'static str,
    /// See `template`. The section is left out while a value is missing.
    pub(crate) command: &'static str,
    /// JSON pointer to a list of rows, or to one row.
    pub(crate) at: &'static str,
    pub(crate) body: Body,
    pub(crate) arrange: fn(Vec<Value>) -> Vec<Value>,
    /// In place of an empty table.
    pub(crate) if_empty: &'static str,
    pub(crate) of_rows: &'static [Action],
    /// These see the whole answer.
    pub(crate) of_all: &'static [Action],
}

impl Section {
    pub(crate) const fn new(title: &'static str, command: &'static str, body: Body) -> Self {
        Self {
            title,
            command,
            at: "",
            body,
            arrange: |rows| rows,
            if_empty: "None.",
            of_rows: &[],
            of_all: &[],
        }
    }

    pub(crate) const fn table(
        title: &'static str,
        command: &'static str,
        at: &'static str,
        columns: &'static [Column],
    ) -> Self {
        Self {
            at,
            ..Self::new(title, command, Body::Table(columns))
        }
    }

    pub(crate) const fn arranged(self, arrange: fn(Vec<Value>) -> Vec<Value>) -> Self {
        Self { arrange, ..self }
    }

    pub(crate) const fn or(self, if_empty: &'static str) -> Self {
        Self { if_empty, ..self }
    }

    pub(crate) const fn each(self, of_rows: &'static [Action]) -> Self {
        Self { of_rows, ..self }
    }

    pub(crate) const fn all(self, of_all: &'static [Action]) -> Self {
        Self { of_all, ..self }
    }
}

#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    /// Its heading in the navigation.
    pub(crate) group: &'static str,
    pub(crate) inputs: &'static [Input],
    /// It follows the cluster while it is open.
    pub(crate) is_live: bool,
    pub(crate) seen_from: Standing,
    pub(crate) sections: &'static [Section],
}

impl Page {
    pub(crate) const fn new(
        group: &'static str,
        name: &'static str,
        title: &'static str,
        sections: &'static [Section],
    ) -> Self {
        Self {
            name,
            title,
            group,
            inputs: &[],
            is_live: false,
            seen_from: Standing::Viewer,
            sections,
        }
    }

    pub(crate) const fn live(self) -> Self {
        Self { is_live: true, ..self }
    }

    pub(crate) const fn asks(self, inputs: &'static [Input]) -> Self {
        Self { inputs, ..self }
    }

    pub(crate) const fn for_users(self) -> Self {
        Self {
            seen_from: Standing::User,
            ..self
        }
    }

    pub(crate) fn actions(&self) -> impl Iterator<Item = &'static Action> {
        self.sections.iter().flat_map(|it| it.of_rows.iter().chain(it.of_all))
    }
}
