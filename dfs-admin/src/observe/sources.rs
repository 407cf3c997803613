//! Asks all servers of a cluster, and its mounts on this machine. Those that do not answer are
//! named, and the others are shown anyway.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use dfs_client::AdminClient;
use dfs_command::{Outcome, mount_socket};
use dfs_common::wire::observe::{Answer, Question, Relayed, Span};
use dfs_common::{ErrorCode, NodeName, Role, TraceId};
use tokio::task::JoinSet;

use crate::admin::Admin;
use crate::report;

/// Pages of one answer. No honest process has that many.
const PAGES_MAX: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Server(NodeName, SocketAddr),
    Mount(u32, String),
}

impl Source {
    fn name(&self) -> String {
        match self {
            Self::Server(name, _) => name.to_string(),
            Self::Mount(_, label) => label.clone(),
        }
    }
}

/// A span, and the server or mount that it is from.
pub type SourcedSpan = (String, Span);

#[derive(Debug, Default)]
pub struct Sources {
    /// `None`: there are no credentials of an administrator.
    pub admin: Option<AdminClient>,
    all: Vec<Source>,
    /// Those that did not answer last time, and why.
    pub silent: BTreeMap<String, String>,
}

impl Sources {
    /// Servers are asked only with the credentials of an administrator.
    pub async fn find(admin: &Admin) -> Outcome<Self> {
        let mounts = admin.local_mounts().to_vec();
        let mut found = match Self::of_cluster(admin).await {
            Err(_) if !mounts.is_empty() => Self::default(),
            found => found?,
        };
        found
            .all
            .extend(mounts.into_iter().map(|(pid, label)| Source::Mount(pid, label)));
        Ok(found)
    }

    /// Only the servers.
    pub async fn of_cluster(admin: &Admin) -> Outcome<Self> {
        let loaded = admin.loaded()?;
        let own = loaded.strongest_credentials()?.name();
        if own.role != Role::Admin {
            return Err(dfs_command::Failure::new(format!(
                "{own} is no administrator, so it may not see the work of others; see: dfs client token --admin"
            ))
            .because(ErrorCode::Unauthorized));
        }
        let admin = admin.client().await?;
        let all = admin
            .servers()
            .await
            .into_iter()
            .map(|(name, address)| Source::Server(name, address));
        Ok(Self {
            all: all.collect(),
            admin: Some(admin),
            silent: BTreeMap::new(),
        })
    }

    pub async fn close(self) {
        if let Some(admin) = self.admin {
            admin.close().await;
        }
    }

    pub fn name_silent(&self) {
        for (name, why) in &self.silent {
            report::note(&format!("{name} is left out: {why}"));
        }
    }

    /// All pages of all answers. `after` has the last number of each source, and is advanced.
    pub async fn ask(
        &mut self,
        question: impl Fn(u64) -> Question + Copy + Send + 'static,
        after: &mut Cursor,
    ) -> Vec<(String, Answer)> {
        let is_relayed = matches!(question(0), Question::Intervals { .. } | Question::Notes { .. });
        let is_asked =
            |source: &&Source| !is_relayed || matches!(source, Source::Server(name, _) if name.role == Role::Meta);
        let mut asking = JoinSet::new();
        for source in self.all.iter().filter(is_asked) {
            let admin = self.admin.clone();
            let mut last = after.of.get(&source.name()).copied().unwrap_or(after.first);
            let source = source.clone();
            asking.spawn(async move {
                let mut pages = Vec::new();
                let failure = loop {
                    match ask_one(admin.as_ref(), &source, question(last))
                        .await
                        .map(|page| (last_number(&page), page))
                    {
                        Ok((Some(number), page)) if number > last && pages.len() < PAGES_MAX => {
                            last = number;
                            pages.push(page);
                        }
                        other => break other.err(),
                    }
                };
                (source.name(), last, pages, failure)
            });
        }
        let mut answers = Vec::new();
        for (name, last, pages, failure) in asking.join_all().await {
            answers.extend(pages.into_iter().map(|page| (name.clone(), page)));
            after.of.insert(name.clone(), last);
            self.silent.remove(&name);
            self.silent.extend(failure.map(|why| (name, why)));
        }
        answers
    }

    /// What mounts have reported to the metadata servers.
    pub async fn relayed(&mut self, question: fn(u64) -> Question, after: &mut Cursor) -> Vec<Relayed> {
        let answers = self.ask(question, after).await.into_iter();
        let reports = answers.flat_map(|(_, answer)| match answer {
            Answer::Reports(reports) => reports,
            _ => Vec::new(),
        });
        reports.collect()
    }

    /// The spans of one trace, or all, each once.
    pub async fn spans(&mut self, trace: Option<TraceId>) -> Vec<SourcedSpan> {
        let mut all = Vec::new();
        for (name, answer) in self
            .ask(move |after| Question::Spans { trace, after }, &mut Cursor::default())
            .await
        {
            if let Answer::Spans(spans) = answer {
                all.extend(spans.into_iter().map(|span| (name.clone(), span)));
            }
        }
        // A metadata server that has just been silent would only be waited for again.
        self.all.retain(|source| !self.silent.contains_key(&source.name()));
        let mut cursor = Cursor::default();
        for Relayed { report, .. } in self.relayed(|after| Question::Notes { after }, &mut cursor).await {
            all.extend(report.spans.into_iter().map(|span| (report.label.clone(), span)));
        }
        let mut seen = BTreeSet::new();
        all.retain(|(_, span)| trace.is_none_or(|id| span.trace == id) && seen.insert((span.trace, span.id)));
        all
    }
}

/// Where a reader continues at each source. By default, it begins with the oldest entry.
#[derive(Debug, Default)]
pub struct Cursor {
    first: u64,
    of: BTreeMap<String, u64>,
}

impl Cursor {
    /// It begins that many seconds ago.
    pub fn since(seconds: u32) -> Self {
        let first = dfs_command::now().nanos - i64::from(seconds) * 1_000_000_000;
        Self {
            first: u64::try_from(first).unwrap_or(0),
            of: BTreeMap::new(),
        }
    }
}

async fn ask_one(admin: Option<&AdminClient>, source: &Source, question: Question) -> Result<Answer, String> {
    match (source, admin) {
        (Source::Mount(pid, _), _) => mount_socket::ask(*pid, question)
            .await
            .map(|(answer, _)| answer)
            .map_err(|error| error.to_string()),
        (Source::Server(name, address), Some(admin)) => admin
            .observe((*name, *address), question)
            .await
            .map_err(|error| error.detail),
        (Source::Server(..), None) => Ok(Answer::Nothing),
    }
}

fn last_number(answer: &Answer) -> Option<u64> {
    match answer {
        Answer::Spans(spans) => spans.last().map(|it| it.number),
        Answer::Logs(lines) => lines.last().map(|it| it.number),
        Answer::Reports(reports) => reports.last().map(|it| it.number),
        Answer::Nothing | Answer::Cpu { .. } | Answer::Program(_) | Answer::History(_) => None,
    }
}
