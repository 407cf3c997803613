//! Reads that need no session: events of files, feeds, and the size of a tree.

use std::time::Duration;

use dfs_common::wire::feed::{EventQuery, EventStart};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::usage::{UNREAD_MAX, Unread};
use dfs_common::{NodeName, Result, Role, UserId};
use dfs_namespace::state::Reader;
use tokio::time::Instant;

use crate::service::access::tokens;
use crate::service::request_error::check_items;
use crate::service::shared::Shared;

/// Between two looks for a new record. Waking readers from `apply` would make each command pay for
/// them.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Longest wait for a new record. Readers ask again.
const WAIT_MAX: Duration = Duration::from_secs(5);

async fn reader(shared: &Shared, peer: NodeName, token: Option<&str>) -> Result<Reader> {
    let token = match token {
        Some(text) => Some(tokens::shown(shared, peer, text).await?.0),
        None => None,
    };
    shared.consensus.read_barrier().await?;
    Ok(Reader {
        user: UserId::of(peer),
        token,
    })
}

pub(crate) async fn read(
    shared: &Shared,
    (peer, token): (NodeName, Option<&str>),
    query: EventQuery,
    (wait, time): (Duration, Duration),
) -> Result<MetaResponse> {
    shared.begin_events(time).await?;
    let until = Instant::now() + wait.min(WAIT_MAX);
    while query.start == EventStart::At(shared.state.audit_records()) && Instant::now() < until && shared.leads() {
        tokio::time::sleep(LOOK_EVERY).await;
    }
    let reader = reader(shared, peer, token).await?;
    let read = shared.blocking(move |state| state.events(reader, query)).await;
    let mut page = read.inspect_err(|error| shared.denials.watch(peer, query.directory, error))?;
    if peer.role != Role::Admin {
        page.events.iter_mut().for_each(|event| event.by = None);
    }
    Ok(MetaResponse::FileEvents(page))
}

pub(crate) async fn feeds(shared: &Shared) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    let now = shared.clock.command_time();
    shared
        .blocking(move |state| state.feeds(now))
        .await
        .map(MetaResponse::Feeds)
}

pub(crate) async fn usage(
    shared: &Shared,
    (peer, token): (NodeName, Option<&str>),
    unread: Vec<Unread>,
) -> Result<MetaResponse> {
    check_items("directories", unread.len(), UNREAD_MAX)?;
    let reader = reader(shared, peer, token).await?;
    shared
        .blocking(move |state| state.usage_below(reader, unread))
        .await
        .map(MetaResponse::Usage)
}
