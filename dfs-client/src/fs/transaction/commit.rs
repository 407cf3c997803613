//! Turns the plan of a transaction into one command. Small contents travel in it, and the others
//! are staged first.

use bytes::Bytes;
use dfs_common::wire::namespace::{Caller, NewMode};
use dfs_common::wire::transaction::{Action, Atomic, COMMIT_MAX_BYTES, Content, Step};
use dfs_common::{InodeId, Result, codec};
use dfs_net::BoxFuture;
use dfs_tasks::Span;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::view::Names;
use crate::client::Client;
use crate::staged::Staged;

/// Files that a commit stages at a time.
const STAGED_TOGETHER: usize = 32;
/// The inline contents of one commit leave most of it to names and guards.
const INLINE_TOGETHER_BYTES: usize = COMMIT_MAX_BYTES / 4;

#[derive(Debug)]
pub(super) enum PlannedStep {
    Step(Action),
    /// With the stored directory that is nearest to it.
    Write(InodeId, Bytes, NewMode),
    Streamed(Box<Staged>, NewMode),
}

/// Commits `atomic` with the planned steps.
pub(super) fn commit(
    client: &Client,
    caller: Caller,
    atomic: Atomic,
    mut planned: Vec<(Names, PlannedStep)>,
) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let mut inline_bytes = INLINE_TOGETHER_BYTES;
        loop {
            let span = Span::step("prepare");
            let steps = span.around(prepare(client, caller, &mut planned, inline_bytes)).await;
            span.end(steps.as_ref().err());
            let atomic = Atomic {
                steps: steps?,
                ..atomic.clone()
            };
            let (mut staged, mut inline) = (Vec::new(), Vec::new());
            for (_, step) in &planned {
                match step {
                    PlannedStep::Step(_) => {}
                    PlannedStep::Write(directory, ..) => inline.push(*directory),
                    PlannedStep::Streamed(file, _) => staged.push(&**file),
                }
            }
            if inline.is_empty() || codec::encode_within::<COMMIT_MAX_BYTES, _>(&atomic).is_ok() {
                match client.commit(caller, atomic, &staged).await {
                    Err(error) if !inline.is_empty() && client.note_inline_refusal(&inline, &error) => {}
                    done => return done,
                }
            }
            inline_bytes = 0;
        }
    })
}

/// Afterwards, the writes that are left in the plan are the inline ones.
async fn prepare(
    client: &Client,
    caller: Caller,
    planned: &mut [(Names, PlannedStep)],
    mut inline_bytes: usize,
) -> Result<Vec<Step>> {
    let mut preparing = Vec::new();
    for (path, step) in planned {
        let mut inline = None;
        if let PlannedStep::Write(directory, bytes, _) = step
            && bytes.len() <= inline_bytes
            && let Some(content) = client.seal_inline(*directory, bytes).await?
        {
            inline_bytes -= bytes.len();
            inline = Some(Content::Inline(Box::new(content)));
        }
        preparing.push(prepare_step(client, caller, (path.clone(), step), inline));
    }
    stream::iter(preparing).buffered(STAGED_TOGETHER).try_collect().await
}

async fn prepare_step(
    client: &Client,
    caller: Caller,
    (path, step): (Names, &mut PlannedStep),
    inline: Option<Content>,
) -> Result<Step> {
    let (content, length_bytes, mode) = match (&*step, inline) {
        (PlannedStep::Step(action), _) => {
            let action = action.clone();
            return Ok(Step { path, action });
        }
        (PlannedStep::Streamed(staged, mode), _) => (Content::Staged(staged.inode()), staged.end(), *mode),
        (PlannedStep::Write(_, bytes, mode), Some(content)) => (content, bytes.len() as u64, *mode),
        (PlannedStep::Write(directory, bytes, mode), None) => {
            let staged = Box::pin(client.stage_whole(caller, *directory, bytes)).await?;
            let put = (Content::Staged(staged.inode()), staged.end(), *mode);
            *step = PlannedStep::Streamed(Box::new(staged), *mode);
            put
        }
    };
    let action = Action::Put {
        content,
        length_bytes,
        mode,
    };
    Ok(Step { path, action })
}
