//! A node whose metadata group is in Byzantine mode takes no single server's word.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::byzantine::{MEMBERS, QUORUM, WITNESSES};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, UpdateId};
use dfs_common::wire::storage::StorageRequest;
use dfs_common::wire::warrant::Signature;
use dfs_common::{AccessKey, Capability, NodeName, Result, UserId, codec};
use dfs_net::GroupLeader;
use dfs_net::quorum::{Call, ask_all};
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::capabilities::CapabilityError;

/// Orders of one server that are remembered, and for how long.
const ORDERS_MAX: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();
const ORDER_HOLDS: Duration = Duration::from_secs(30);
/// Capabilities in one request, with a copy from each server.
const SHOWN_MAX: usize = 64 * MEMBERS;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} asks for this, but no three metadata servers do")]
    Alone(NodeName),
    #[error("client-{} shows no capability that two metadata servers have tagged", .0.0)]
    Unvouched(UserId),
}

dfs_common::error_code!(Refusal {
    Alone => ConditionFailed,
    Unvouched => Unauthorized,
});

/// When a server has asked, and its signature.
type Order = (Instant, Option<Signature>);

#[derive(Debug)]
pub(crate) struct Quorum {
    group: Arc<GroupLeader>,
    /// Each server's own key of capabilities.
    keys: Arc<Mutex<[Option<AccessKey>; MEMBERS]>>,
    /// For each server, its orders by their hashes.
    orders: Mutex<BTreeMap<NodeName, LruCache<blake3::Hash, Order>>>,
    ordered: Notify,
}

impl Quorum {
    pub(crate) fn new(group: GroupLeader) -> Self {
        Self {
            group: Arc::new(group),
            keys: Arc::default(),
            orders: Mutex::default(),
            ordered: Notify::new(),
        }
    }

    pub(crate) async fn ask(&self, request: &MetaRequest, time: Duration) -> Result<MetaResponse> {
        let (request, id) = (Arc::new(request.clone()), UpdateId::fresh());
        let call = |at: usize, time| -> Call {
            let call = self.group.call_copy(at, (Arc::clone(&request), id), time);
            let keys = Arc::clone(&self.keys);
            Box::pin(async move {
                let answer = call.await;
                if let MetaResponse::Heartbeat(answer) = &answer {
                    keys.lock()[at] = answer.own_key;
                }
                answer
            })
        };
        let response = ask_all(Instant::now() + time, None, &call).await?.response;
        if let Some(table) = response.routing() {
            self.group.hear(&table.meta);
        }
        Ok(response)
    }

    /// Waits until three servers have sent this very request, and returns their signatures.
    pub(crate) async fn await_order(
        &self,
        (from, signature): (NodeName, Option<Signature>),
        request: &StorageRequest,
        time: Duration,
    ) -> Result<Vec<Signature>> {
        let (hash, now) = (blake3::hash(&codec::encode(request)?), Instant::now());
        self.orders
            .lock()
            .entry(from)
            .or_insert_with(|| LruCache::new(ORDERS_MAX))
            .put(hash, (now, signature));
        self.ordered.notify_waiters();
        let order =
            |orders: &LruCache<_, Order>| orders.peek(&hash).filter(|(at, _)| at.elapsed() < ORDER_HOLDS).cloned();
        loop {
            let ordered = self.ordered.notified();
            let orders: Vec<_> = self.orders.lock().values().filter_map(order).collect();
            if orders.len() >= QUORUM {
                return Ok(orders.into_iter().filter_map(|(_, signature)| signature).collect());
            }
            // The refusal has to arrive before the caller gives up.
            tokio::time::timeout_at(now + time * 3 / 4, ordered)
                .await
                .map_err(|_| Refusal::Alone(from))?;
        }
    }

    /// The capabilities that two servers have tagged, each with the tag of the common key.
    pub(crate) fn vouched(
        &self,
        common: Option<AccessKey>,
        user: UserId,
        shown: &[Capability],
    ) -> Result<Vec<Capability>> {
        let (keys, common) = (*self.keys.lock(), common.ok_or(CapabilityError::NoKey)?);
        let shown = shown.iter().take(SHOWN_MAX);
        let copies: Vec<_> = shown
            .map(|it| {
                (
                    common.tagged(user, *it),
                    keys.iter().position(|key| key.is_some_and(|key| key.made(user, it))),
                )
            })
            .collect();
        let mut vouched = Vec::new();
        for (capability, _) in &copies {
            let servers = (0..MEMBERS).filter(|&server| copies.contains(&(*capability, Some(server))));
            if servers.count() >= WITNESSES && !vouched.contains(capability) {
                vouched.push(*capability);
            }
        }
        if vouched.is_empty() {
            return Err(Refusal::Unvouched(user).into());
        }
        Ok(vouched)
    }
}
