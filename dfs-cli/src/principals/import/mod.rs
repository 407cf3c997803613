//! `dfs user import`. It reads its file as a stream, and sends many users with each request.

mod columns;
mod rows;
mod text;

use std::collections::VecDeque;
use std::fs::File;
use std::io::Read;

use anyhow::Context;
use dfs_admin::report::Progress;
use dfs_client::AdminClient;
use dfs_command::{Code, Failure, Outcome, output};
use dfs_common::ErrorCode;
use dfs_common::wire::import::{IMPORTED_MAX, ImportedUser};
use serde::Serialize;

use self::columns::Choice;
use self::rows::Rows;
use crate::args::principals::ImportUsersArgs;
use crate::calling;

/// Bad rows in the answer of `-o json`. Standard error gets all of them.
const LISTED_MAX: usize = 1_000;

/// So many rows without a uid wait for those with one. They would otherwise get numbers that later
/// rows ask for, and own those users' files.
const DEFERRED_MAX: usize = 100_000;

#[derive(Debug, Default, Serialize)]
struct Report {
    added: u64,
    /// Users who were there already.
    unchanged: u64,
    refused: u64,
    /// The first of the refused rows.
    problems: Vec<Problem>,
}

#[derive(Debug, Serialize)]
struct Problem {
    /// Where its row begins. The first line is 1.
    line: u64,
    problem: String,
}

/// Rows that wait for one request, with their lines.
#[derive(Debug, Default)]
struct Batch {
    users: Vec<(u64, ImportedUser)>,
    problems: Vec<Problem>,
}

impl Report {
    async fn send_if_full(&mut self, client: &AdminClient, batch: &mut Batch, progress: &Progress) -> Outcome<()> {
        if batch.users.len() + batch.problems.len() >= IMPORTED_MAX {
            self.send(client, std::mem::take(batch)).await?;
            progress.show(self.added + self.unchanged + self.refused, 0);
        }
        Ok(())
    }

    async fn send(&mut self, client: &AdminClient, Batch { users, mut problems }: Batch) -> Outcome<()> {
        if let Some(&(first, _)) = users.first() {
            let outcome = client
                .import_users(users.iter().map(|(_, user)| user.clone()).collect())
                .await;
            let outcome = outcome.map_err(|error| match error.code {
                ErrorCode::BadMessage => Failure::new("users can be imported only after: dfs upgrade finalize"),
                _ => {
                    Failure::plain(error.context(format!("the import stops at line {first}; repeat it with all rows")))
                }
            })?;
            self.added += u64::from(outcome.added);
            self.unchanged += users
                .len()
                .saturating_sub(outcome.added as usize + outcome.refused.len()) as u64;
            for (place, refusal) in outcome.refused {
                problems.extend(users.get(place as usize).map(|(line, user)| Problem {
                    line: *line,
                    problem: format!("{}: {refusal}", user.name),
                }));
            }
        }
        problems.sort_by_key(|it| it.line);
        for it in problems {
            output::complain(&format!("line {}: {}", it.line, it.problem));
            self.refused += 1;
            if self.problems.len() < LISTED_MAX {
                self.problems.push(it);
            }
        }
        Ok(())
    }
}

pub(crate) fn run(arguments: &ImportUsersArgs) -> Outcome {
    let (path, show) = (&arguments.file, &arguments.show);
    let input: Box<dyn Read> = if path.as_os_str() == "-" {
        Box::new(std::io::stdin())
    } else {
        let path = dfs_command::files::expand(path.clone());
        Box::new(File::open(&path).with_context(|| format!("cannot read {}", path.display()))?)
    };
    let choice = Choice::new(arguments.name_column.as_deref(), arguments.only.as_deref()).map_err(Failure::usage)?;
    let unreadable = |why: String| Failure::usage(format!("{}: {why}", path.display()));
    let mut rows = Rows::open(input, choice).map_err(unreadable)?;
    if !rows.ignored.is_empty() {
        output::complain(&format!("these columns are ignored: {}", rows.ignored.join(", ")));
    }
    calling::with_admin(&show.cluster, async |admin| {
        let client = admin.client().await?;
        let (roster, progress) = (client.roster().await?, Progress::new("rows"));
        let (mut report, mut batch) = (Report::default(), Batch::default());
        let mut deferred = VecDeque::new();
        let ended = loop {
            match rows.next(&roster) {
                Ok(Some((line, Ok(user)))) if user.uid.is_none() => deferred.push_back((line, user)),
                Ok(Some((line, Ok(user)))) => batch.users.push((line, user)),
                Ok(Some((line, Err(problem)))) => batch.problems.push(Problem { line, problem }),
                Ok(None) => break Ok(()),
                Err(why) => break Err(unreadable(why)),
            }
            if deferred.len() > DEFERRED_MAX {
                batch.users.extend(deferred.pop_front());
            }
            report.send_if_full(&client, &mut batch, &progress).await?;
        };
        for row in deferred {
            batch.users.push(row);
            report.send_if_full(&client, &mut batch, &progress).await?;
        }
        report.send(&client, batch).await?;
        report.problems.sort_by_key(|it| it.line);
        drop(progress);
        let Report {
            added,
            unchanged,
            refused,
            ..
        } = report;
        output::print(show.output, &report, || {
            output::line(&format!(
                "added: {added}, there already: {unchanged}, refused: {refused}"
            ));
        })?;
        ended?;
        match refused {
            0 => Ok(Code::Ok),
            _ => Err(Failure::new(
                "some rows are refused; correct them, and repeat the command",
            )),
        }
    })
}
