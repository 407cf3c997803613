//! `dfs conflicts`: lists and resolves conflicts between two versions of a file.
//!
//! Listing needs no keys and uses the admin connection. Resolving reads and writes files, so it
//! needs a client of its own.

mod lookup;
mod merge;
mod resolve;
mod view;

use dfs_command::{ClusterArgs, Failure, Format, Outcome, ShowArgs, block_on, config, output};
use dfs_common::{ConflictId, ErrorCode};

use crate::args::conflicts::ConflictsVerb;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Selection {
    All,
    Unresolved,
}

pub(crate) fn run(verb: &ConflictsVerb) -> Outcome {
    let format = |json: bool, show: &ShowArgs| if json { Format::Json } else { show.output };
    match verb {
        ConflictsVerb::List { all, json, show } => {
            let listed = if *all { Selection::All } else { Selection::Unresolved };
            block_on(list(listed, format(*json, show), &show.cluster))
        }
        ConflictsVerb::Show { id, json, show } => {
            block_on(show_one(lookup::number(id)?, format(*json, show), &show.cluster))
        }
        ConflictsVerb::Resolve(arguments) => resolve::run(arguments),
    }
}

async fn list(which: Selection, format: Format, cluster: &ClusterArgs) -> Outcome {
    let client = config::find(cluster)?.connect_admin().await?;
    let listed = client.conflicts().await;
    client.close().await;
    let mut listed = listed?;
    listed.retain(|entry| which == Selection::All || !entry.conflict.state.is_resolved());
    let views: Vec<_> = listed.iter().map(|entry| view::view(entry, None)).collect();
    output::print(format, &views, || {
        for line in view::list_lines(&views) {
            output::line(&line);
        }
    })
}

async fn show_one(id: ConflictId, format: Format, cluster: &ClusterArgs) -> Outcome {
    let client = config::find(cluster)?.connect_admin().await?;
    let looked = async {
        let entry = lookup::find(client.conflicts().await?, id)?;
        let file = match &entry.path {
            Some(path) => client.resolve(path).await.map(Some),
            None => Ok(None),
        };
        let layout = match file {
            Ok(file) => file.and_then(|attributes| attributes.file).map(|file| file.layout),
            // The file was moved or removed meanwhile. Ranges are then given within the chunk.
            Err(error) if error.code == ErrorCode::NotFound => None,
            Err(error) => return Err(error.into()),
        };
        Ok::<_, Failure>(view::view(&entry, layout.as_ref()))
    };
    let looked = looked.await;
    client.close().await;
    let view = looked?;
    output::print(format, &view, || {
        for line in view::show_lines(&view) {
            output::line(&line);
        }
    })
}
