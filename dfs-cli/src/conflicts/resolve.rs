//! `dfs conflicts resolve`: resolves one conflict as the caller chooses, or every open one
//! according to its file's policy.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_admin::cluster::conflicts::{choice, file, find, keep, number};
use dfs_client::Client;
use dfs_client::conflicts::Choice;
use dfs_command::{Code, Failure, Outcome, block_on, config, on_signal, output};
use dfs_common::conflict::ConflictEntry;
use dfs_common::{ConflictId, ConflictPolicy, ConflictState, ErrorCode};
use tokio_util::sync::CancellationToken;

use super::merge::{self, interrupted};
use crate::args::conflicts::ResolveArgs;

/// Interval between two rounds of `--watch`.
const LOOK: Duration = Duration::from_secs(5);

/// What the arguments request.
#[derive(Debug, PartialEq, Eq)]
enum Request {
    Keep(ConflictId, Choice),
    Run(ConflictId, String),
    All { run: Option<String>, watch: bool },
}

fn wanted(arguments: &ResolveArgs) -> Outcome<Request> {
    let ResolveArgs { all, watch, .. } = arguments;
    let usage = |message: &str| Err(Failure::usage(message));
    match (&arguments.id, &arguments.keep, arguments.run.clone()) {
        (_, Some(_), Some(_)) => usage("--keep chooses and --run merges: give one of them"),
        (Some(_), _, _) if *all => usage("give the number of a conflict or --all, not both"),
        (_, Some(_), _) if *all => usage("with --all, each file's policy decides what to keep: leave out --keep"),
        (None, None, run) if *all => Ok(Request::All { run, watch: *watch }),
        _ if *watch => usage("--watch needs --all"),
        (None, _, _) => usage("which conflict? give its number (dfs conflicts list), or --all"),
        (Some(id), Some(keep), None) => Ok(Request::Keep(number(id)?, choice(keep)?)),
        (Some(id), None, Some(run)) => Ok(Request::Run(number(id)?, run)),
        (Some(_), None, None) => usage("how should it be resolved? --keep current|other|both, or --run COMMAND"),
    }
}

pub(super) fn run(arguments: &ResolveArgs) -> Outcome {
    let wanted = wanted(arguments)?;
    let loaded = config::find(&arguments.cluster)?;
    let options = dfs_command::client_options::client_options(&loaded, "dfs conflicts")?;
    block_on(async {
        let client = Client::connect(options).await?;
        let stop = on_signal()?;
        let resolver = Resolver {
            client: client.clone(),
            by: who(),
            stop,
        };
        let done = resolver.run(&wanted).await;
        let closed = client.close().await;
        let code = done?;
        closed?;
        Ok(code)
    })
}

/// Who resolves the conflict: the person, even behind sudo, and the machine.
fn who() -> String {
    let named = |variable| std::env::var(variable).ok().filter(|name| !name.is_empty());
    let user = named("SUDO_USER").or_else(|| named("USER"));
    let user = user.unwrap_or_else(|| format!("uid {}", rustix::process::getuid().as_raw()));
    format!("{user}@{}", dfs_net::machine::host_name())
}

struct Resolver {
    client: Client,
    by: String,
    stop: CancellationToken,
}

impl Resolver {
    async fn run(&self, wanted: &Request) -> Outcome {
        let line = match wanted {
            Request::Keep(id, choice) => self.keep(&self.entry(*id).await?, *choice).await?,
            Request::Run(id, command) => self.merge(&self.entry(*id).await?, command).await?,
            Request::All { run, watch: false } => return self.all(run.as_deref(), &mut BTreeMap::new()).await,
            Request::All { run, watch: true } => return self.watch(run.as_deref()).await,
        };
        output::line(&line);
        Ok(Code::Ok)
    }

    /// The conflict with its file's path.
    async fn entry(&self, id: ConflictId) -> Outcome<ConflictEntry> {
        let entry = find(self.client.conflicts().await?, id)?;
        let inode = entry.conflict.inode;
        self.client.conflict(inode, id).await.map_err(Failure::plain)
    }

    async fn watch(&self, run: Option<&str>) -> Outcome {
        let mut said = BTreeMap::new();
        loop {
            // A cluster that does not answer now may answer the next time.
            if let Err(failure) = self.all(run, &mut said).await
                && !self.stop.is_cancelled()
            {
                output::complain(&failure.line());
            }
            tokio::select! {
                () = self.stop.cancelled() => return Ok(Code::Ok),
                () = tokio::time::sleep(LOOK) => {}
            }
        }
    }

    /// Resolves every open conflict. The message about one that stays open is repeated only when it
    /// changes.
    async fn all(&self, run: Option<&str>, said: &mut BTreeMap<ConflictId, String>) -> Outcome {
        let mut entries = self.client.conflicts().await?;
        entries.retain(|entry| entry.conflict.state == ConflictState::Open);
        said.retain(|&id, _| entries.iter().any(|entry| entry.conflict.id == id));
        let mut code = Code::Ok;
        for entry in &entries {
            if self.stop.is_cancelled() {
                return Err(Failure::new("interrupted; the rest stays open"));
            }
            let id = entry.conflict.id;
            // The group has to search for the path, so request it only now.
            let resolved = match self.client.conflict(entry.conflict.inode, id).await {
                Ok(entry) if entry.path.is_some() => self.by_policy(&entry, run).await,
                // The file is gone or has no name any more, and its conflict will go too.
                Ok(_) => continue,
                Err(error) if error.code == ErrorCode::NotFound => continue,
                Err(error) => Err(Failure::plain(error)),
            };
            match resolved {
                Ok(line) => output::line(&line),
                // A mount resolved it first.
                Err(_) if self.is_over(entry).await => {}
                Err(failure) => {
                    code = Code::Failed;
                    let line = failure.line();
                    if said.get(&id) != Some(&line) {
                        output::complain(&line);
                        said.insert(id, line);
                    }
                }
            }
        }
        Ok(code)
    }

    async fn is_over(&self, entry: &ConflictEntry) -> bool {
        let inode = entry.conflict.inode;
        let now = self.client.conflict(inode, entry.conflict.id).await;
        now.is_ok_and(|now| now.conflict.state.is_resolved())
    }

    async fn by_policy(&self, entry: &ConflictEntry, run: Option<&str>) -> Outcome<String> {
        let id = entry.conflict.id;
        match (entry.conflict.policy, run) {
            (ConflictPolicy::KeepBoth, _) => self.keep(entry, Choice::Both).await,
            (ConflictPolicy::Application, Some(command)) => self.merge(entry, command).await,
            (ConflictPolicy::Application, None) => Err(Failure::new(format!(
                "conflict {id}: {} is merged by a program: give it with --run COMMAND",
                file(entry)
            ))),
            (ConflictPolicy::LastWriteWins, _) => Err(Failure::new(format!(
                "conflict {id}: {}: its policy does not resolve it; choose: dfs conflicts resolve {id} --keep current|other|both",
                file(entry)
            ))),
        }
    }

    async fn keep(&self, entry: &ConflictEntry, choice: Choice) -> Outcome<String> {
        let keeping = keep(&self.client, entry, choice, &self.by);
        let kept = self.stop.run_until_cancelled(keeping).await;
        kept.ok_or_else(|| interrupted(entry.conflict.id))?
    }

    async fn merge(&self, entry: &ConflictEntry, command: &str) -> Outcome<String> {
        merge::run(&self.client, entry, command, &self.by, &self.stop).await?;
        Ok(format!(
            "conflict {}: {} is the merged version now",
            entry.conflict.id,
            file(entry)
        ))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::conflicts::ConflictsVerb;
    use crate::args::{Cli, Verb};

    fn parse(line: &str) -> Outcome<Request> {
        let line = format!("dfs conflicts resolve {line}");
        let words = line.split(' ').filter(|word| !word.is_empty());
        match Cli::try_parse_from(words).unwrap().verb {
            Verb::Conflicts(ConflictsVerb::Resolve(arguments)) => wanted(&arguments),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn arguments_say_one_thing() {
        let id = ConflictId(12);
        let every = |run: Option<&str>, watch| Request::All {
            run: run.map(str::to_owned),
            watch,
        };
        for (line, expected) in [
            ("12 --keep current", Request::Keep(id, Choice::Current)),
            ("12 --keep other", Request::Keep(id, Choice::Other)),
            ("--keep both 12", Request::Keep(id, Choice::Both)),
            ("12 --run merge", Request::Run(id, "merge".into())),
            ("--all", every(None, false)),
            ("--all --run merge --watch", every(Some("merge"), true)),
        ] {
            assert_eq!(parse(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn what_does_not_go_together_is_said_in_a_line() {
        for (line, says) in [
            ("", "which conflict?"),
            ("12", "how should it be resolved?"),
            ("x12 --keep both", "\"x12\" is not the number of a conflict"),
            ("12 --keep mine", "--keep \"mine\" is none of current, other, both"),
            ("12 --keep both --run merge", "give one of them"),
            ("12 --all", "not both"),
            ("--all --keep both", "leave out --keep"),
            ("--watch 12 --keep both", "--watch needs --all"),
            ("--keep both", "which conflict?"),
        ] {
            let failure = parse(line).unwrap_err();
            assert_eq!(failure.code, Code::Usage, "{line}");
            assert!(failure.line().contains(says), "{line}: {}", failure.line());
        }
    }
}
