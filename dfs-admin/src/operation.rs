//! An operation for callers that know it only by its name.

use clap::{ArgMatches, Command};
use dfs_command::{Failure, Outcome};
use futures_util::future::LocalBoxFuture;
use serde_json::Value;

use crate::admin::Admin;
use crate::report;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Read,
    /// It changes something, or takes a secret.
    Change,
    /// Its time grows with the amount of data.
    Job,
}

/// Whom the cluster lets do it, besides administrators. This only describes; the servers decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Admins,
    Hosts,
    /// For their own tokens.
    Users,
    /// Hosts, and users as far as their permissions on the path go.
    Members,
}

#[derive(Debug)]
pub struct Operation {
    /// The words of its verb.
    pub name: &'static str,
    pub kind: Kind,
    pub audience: Audience,
    /// If the answer has a list: the fields that order its entries. A JSON pointer comes first,
    /// unless the list is the whole answer.
    pub order: &'static [&'static str],
    pub fields: fn(Command) -> Command,
    pub call: for<'a> fn(&'a Admin, &'a ArgMatches) -> LocalBoxFuture<'a, Outcome<Value>>,
}

impl Operation {
    pub fn parser(&self) -> Command {
        (self.fields)(Command::new(self.name))
            .no_binary_name(true)
            .disable_help_flag(true)
    }

    pub fn parse(&self, arguments: &[String]) -> Outcome<ArgMatches> {
        self.parser().try_get_matches_from(arguments).map_err(|error| {
            let text = error.to_string();
            let cause = text.split("\n\n").next().unwrap_or_default();
            Failure::usage(cause.trim_start_matches("error: ").replace(":\n ", ":"))
        })
    }
}

/// A copy that has left files out is a failure, because success must mean whole.
pub(crate) fn to_json(text: &str) -> Outcome<Value> {
    let answer: Value = serde_json::from_str(text)?;
    let Some(count @ 1..) = answer["written_bytes"].as_u64().and(answer["problem_count"].as_u64()) else {
        return Ok(answer);
    };
    for it in answer["problems"].as_array().into_iter().flatten() {
        report::note(&format!("{}: {}", it["path"], it["problem"]));
    }
    Err(Failure::new(format!("the restore is incomplete (problems: {count})")))
}
