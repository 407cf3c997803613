//! Runs the operation that a command of a page names.

use std::sync::Arc;
use std::time::Duration;

use dfs_admin::operation::{Kind, Operation};
use dfs_admin::report::Transcript;
use dfs_admin::table::OPERATIONS;
use dfs_api::callers::Caller;
use dfs_api::routes::Api;
use serde_json::Value;

use crate::cells::plain;
use crate::template::Word;

/// A longer job goes on in the background.
const JOB_WAIT: Duration = Duration::from_secs(20);

/// Stands for a command in the section that lists the visitor's jobs.
pub(crate) const JOBS: &str = "jobs";

#[derive(Debug)]
pub(crate) struct Commands {
    pub(crate) api: Arc<Api>,
    pub(crate) caller: Caller,
}

fn parse(words: &[Word]) -> Result<(&'static Operation, clap::ArgMatches), String> {
    let texts = words.iter().map(|word| match word {
        Word::Text(text) | Word::Path(text) => text.clone(),
        Word::Secret(text) => format!("--passphrase={text}"),
    });
    // `dfs risk` needs it, because it can also examine a file.
    let texts: Vec<_> = texts.filter(|text| text != "--live").collect();
    let named = |count| {
        Some((
            OPERATIONS.iter().find(|it| it.name.split(' ').eq(&texts[..count]))?,
            &texts[count..],
        ))
    };
    let (operation, arguments) = (1..=texts.len())
        .rev()
        .find_map(named)
        .ok_or("there is no such operation")?;
    Ok((operation, operation.parse(arguments).map_err(|it| it.line())?))
}

impl Commands {
    /// The answer, and where its list goes on.
    pub(crate) async fn json(&self, words: &[Word]) -> Result<(Value, Option<String>), String> {
        if words == Word::of(JOBS) {
            let jobs = self.api.jobs.of(self.caller.identity.name);
            return Ok((jobs.iter().map(|it| it.view()).collect(), None));
        }
        let (operation, values) = parse(words)?;
        let transcript = Transcript::default();
        let answer = self
            .api
            .callers
            .run(self.caller.clone(), operation, values, transcript.clone());
        Ok((answer.await.map_err(|it| it.message)?, transcript.next_page()))
    }

    /// The answer for people, or else the error.
    pub(crate) async fn run(&self, words: &[Word]) -> Result<String, String> {
        let (operation, values) = parse(words)?;
        let work = |transcript| self.api.callers.run(self.caller.clone(), operation, values, transcript);
        let (ending, mut lines) = if operation.kind == Kind::Job {
            let job = self
                .api
                .jobs
                .start(self.caller.identity.name, operation.name, None, work)
                .map_err(|it| it.message)?;
            let Ok(ending) = tokio::time::timeout(JOB_WAIT, job.end()).await else {
                return Ok(format!(
                    "Begun: dfs {}\nIt goes on; the page Events lists your jobs.",
                    Word::line(words)
                ));
            };
            (ending, job.transcript.notes())
        } else {
            let transcript = Transcript::default();
            (work(transcript.clone()).await, transcript.notes())
        };
        let answer = ending.map_err(|it| [&[it.message], &lines[..]].concat().join("\n"))?;
        for (name, value) in answer.as_object().into_iter().flatten() {
            match name.as_str() {
                _ if !value.is_string() && !value.is_number() => {}
                "message" => lines.push(plain(value)),
                _ => lines.push(format!("{name}: {}", plain(value))),
            }
        }
        Ok(format!("Done: dfs {}\n{}", Word::line(words), lines.join("\n")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_section_and_button_names_an_operation_and_its_fields() {
        let example = |key: &str| {
            match key {
                "code" => "NODE_DOWN",
                "period" => "day",
                "since" | "time" => "1h",
                "keep" => "daily=3",
                "permissions" => "read",
                "session" | "bytes" | "inodes" | "rate" | "count" | "after_seconds" => "7",
                "id" | "access_key" => "0123456789abcdef0123456789abcdef",
                "role" => "",
                _ => "name",
            }
            .to_owned()
        };
        for page in crate::pages::PAGES {
            let sections = page.sections.iter().map(|it| it.command).filter(|it| *it != JOBS);
            let kind = |command| {
                parse(&crate::template::fill(command, example).unwrap())
                    .expect(command)
                    .0
                    .kind
            };
            assert!(
                sections.map(kind).all(|it| it == Kind::Read),
                "viewers see {}",
                page.name
            );
            assert!(page.actions().all(|it| kind(it.command) != Kind::Read));
        }
    }
}
