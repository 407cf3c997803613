//! `dfs watch`: prints events, with the paths that this machine uses.

use std::io::{ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use dfs_admin::{Admin, Place, Target, Use};
use dfs_command::{Code, Failure, Outcome, output};
use dfs_common::InodeId;
use dfs_common::wire::feed::{EventKind, EventQuery, EventStart, FileEvent, PathOrigin};

use super::line::{Line, joined};
use super::source::Source;
use crate::args::feed::WatchArgs;
use crate::calling;

pub(crate) fn watch(arguments: &WatchArgs) -> Outcome {
    calling::with_admin(&arguments.cluster, async |admin| print_events(admin, arguments).await)
}

/// The directory to watch, and the only path in it that matters, if a file was named.
async fn directory_of(named: Target<'_>) -> Outcome<(Target<'_>, Option<Vec<u8>>)> {
    match (named.path.parent(), named.path.file_name()) {
        (Some(parent), Some(name)) if !named.is_directory().await? => {
            Ok((named.join(parent), Some([b"/", name.as_bytes()].concat())))
        }
        _ => Ok((named, None)),
    }
}

/// An event without a path is matched by the inode that the file had at the start.
fn concerns(event: &FileEvent, (only, inode): (Option<&[u8]>, InodeId)) -> bool {
    let is_named = event.path.as_deref() == only || event.kind.earlier_path() == only;
    only.is_none() || is_named || (event.path.is_none() && event.inode.is_none_or(|it| it == inode))
}

/// The event of a rename can overtake its answer to the mount, and until that arrives the kernel
/// still resolves the old name. So this looks for two seconds.
async fn has_left(mut is_there: impl AsyncFnMut() -> bool) -> bool {
    for _ in 0..40 {
        if !is_there().await {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    false
}

async fn print_events(admin: &Admin, arguments: &WatchArgs) -> Outcome {
    let named = Target::new(admin, &arguments.path, Place::of_directory)?;
    let inode = named.inode().await?;
    let (place, only) = directory_of(named).await?;
    let cluster = place.connect(Use::Read).await?;
    let query = EventQuery {
        directory: place.inode().await?,
        start: arguments
            .after
            .map_or(EventStart::Now, |id| EventStart::At(id.saturating_add(1))),
        paths: PathOrigin::Watched,
    };
    let mut source = Source::new(
        place.path.display().to_string(),
        (cluster.client, cluster.loaded, cluster.token),
        query,
    );
    let mut page = source.first().await?;
    if arguments.after.is_none() {
        let (named, last) = (arguments.path.display(), page.next.saturating_sub(1));
        output::complain(&format!("watching {named} after id {last}"));
    }
    let prefix = place.path.as_os_str().as_bytes();
    let prefix = prefix.strip_suffix(b"/").unwrap_or(prefix);
    loop {
        let is_move = |event: &FileEvent| event.kind == EventKind::Moved;
        // An earlier move may be the one that brought the directory here.
        let moved_away = match page.events.iter().position(is_move) {
            Some(at) if has_left(async || place.inode().await.ok() == Some(query.directory)).await => Some(at),
            _ => None,
        };
        let events = page.events[..moved_away.unwrap_or(page.events.len())].iter();
        let events = events.filter(|event| !is_move(event) && concerns(event, (only.as_deref(), inode)));
        let lines = events
            .map(|event| Line::of(event, prefix))
            .collect::<Outcome<Vec<_>>>()?;
        match std::io::stdout().write_all(joined(&lines).as_bytes()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => break,
            written => written?,
        }
        if moved_away.is_some() {
            return Err(Failure::new(format!(
                "{}: the directory was moved",
                place.path.display()
            )));
        }
        if arguments.once && !page.has_more {
            break;
        }
        page = source.next().await?;
    }
    source.client.close().await;
    Ok(Code::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_move_counts_although_the_kernel_learns_of_it_later() {
        let answered = tokio::time::Instant::now() + Duration::from_millis(300);
        assert!(has_left(async || tokio::time::Instant::now() < answered).await);
        assert!(!has_left(async || true).await);
    }
}
