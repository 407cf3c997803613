//! `dfs logs`: the recent log lines of all processes, in the order of their times.

use std::collections::BTreeSet;
use std::time::Duration;

use dfs_admin::observe::sources::{Cursor, Sources};
use dfs_command::{Code, Format, Outcome, block_on, output};
use dfs_common::wire::observe::{Answer, Question};
use dfs_daemon::running::local_mounts;
use serde_json::Value;

use crate::args::traces::{Level as LogLevel, LogsArgs};
use crate::calling;

const FOLLOW_EVERY: Duration = Duration::from_millis(500);

pub(crate) fn run(arguments: &LogsArgs) -> Outcome {
    block_on(async {
        let mut sources = Sources::find(&calling::observer(&arguments.show.cluster)).await?;
        let here: BTreeSet<_> = local_mounts(&arguments.show.cluster)
            .into_iter()
            .map(|(_, label)| label)
            .collect();
        let cursor = || match arguments.since {
            Some(since) => Cursor::since(since.seconds_ago()),
            None => Cursor::default(),
        };
        let (mut own, mut relayed, mut silent) = (cursor(), cursor(), BTreeSet::new());
        loop {
            let mut lines = Vec::new();
            for (_, answer) in sources.ask(|after| Question::Logs { after }, &mut own).await {
                if let Answer::Logs(page) = answer {
                    lines.extend(page.into_iter().map(|line| (line, None)));
                }
            }
            for it in sources.relayed(|after| Question::Notes { after }, &mut relayed).await {
                if !here.contains(&it.report.label) {
                    lines.extend(it.report.logs.into_iter().map(|line| (line, Some(it.from))));
                }
            }
            lines.retain(|(line, _)| line.is_grave || arguments.level == LogLevel::Info);
            lines.sort_by_key(|(line, _)| line.number);
            for (line, from) in lines {
                let Ok(Value::Object(mut line)) = serde_json::from_str(&line.json) else {
                    continue;
                };
                // A mount can claim any name, but not another certificate.
                line.extend(from.map(|from| ("principal".to_owned(), from.to_string().into())));
                print(arguments, &line.into());
            }
            let now: BTreeSet<_> = sources.silent.keys().cloned().collect();
            if std::mem::replace(&mut silent, now) != silent {
                sources.name_silent();
            }
            if !arguments.follow {
                sources.close().await;
                return Ok(Code::Ok);
            }
            tokio::time::sleep(FOLLOW_EVERY).await;
        }
    })
}

fn print(arguments: &LogsArgs, line: &Value) {
    let is_wanted = arguments.id.is_none_or(|id| line["trace"] == id.to_string())
        && arguments.node.as_ref().is_none_or(|node| line["node"] == *node);
    match arguments.show.output {
        _ if !is_wanted => {}
        Format::Json => output::line(&line.to_string()),
        Format::Table => output::line(&dfs_daemon::logging::line::readable(line)),
    }
}
