//! Delivers a request to a chain: to the right member, in the right epoch, and again until it is
//! answered.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::wire::storage::StorageRequest;
use dfs_common::{ChainId, Epoch, Error, ErrorCode, Result, RetryClass, RoutingTable, StorageId};
use dfs_file::retry::{self, Step};
use dfs_net::{BoxFuture, Urgency};
use tokio::time::Instant;

use super::members::{Ask, Member, Target, members, prefer_near};
use super::reason::Reason;
use super::wallet::Bundle;
use super::{Chunks, MemberAnswer};
use crate::routing::epoch_changed;

/// How long one replica may take to answer. It may have to wait for a pending write or a slow disk.
/// A dead one is noticed sooner, by its connection or by the chain's new epoch.
///
/// Other mounts wait five seconds for what this one has buffered, and may then remove it. A lost
/// request must be repeated before that.
pub(super) const ATTEMPT: Duration = Duration::from_secs(4);

/// A read that takes longer is sent to another member too. The first answer counts.
const HEDGE: Duration = Duration::from_millis(250);

/// The shortest interval between two checks of a chain that cannot take a write now.
const REPAIR_POLL: Duration = Duration::from_millis(200);

/// The leader begins to move chains away from a full node within this time, if it can.
const MOVE_BEGINS: Duration = Duration::from_secs(3);

/// How many times one request may show a new capability. One that was just issued can expire before
/// it arrives.
const SHOWN_MAX: u32 = 3;

impl Chunks {
    /// Sends a request until it is answered or the deadline has passed. `build` makes the request
    /// for an epoch of the chain.
    pub(super) fn drive<'a>(
        &'a self,
        ask: &'a Ask<'a>,
        build: &'a (dyn Fn(Epoch) -> StorageRequest + Sync),
        payload: &'a [Bytes],
    ) -> BoxFuture<'a, Result<MemberAnswer>> {
        Box::pin(async move {
            let started = Instant::now();
            let mut updates = self.routing.subscribe();
            let mut attempt = 0;
            let (mut shown, mut relieved) = (0, None);
            let mut tried: Vec<StorageId> = Vec::new();
            loop {
                let table = Arc::clone(&updates.borrow_and_update());
                let remaining = ask.deadline.saturating_duration_since(Instant::now());
                let mut untried = 0;
                let error = match members(&table, ask) {
                    Err(reason) => reason,
                    Ok((epoch, mut order)) => {
                        if matches!(ask.target, Target::Reader { .. }) {
                            prefer_near(&table, &self.location.read(), &mut order);
                            self.prefer_untried(&mut order, &mut tried);
                        }
                        let request = build(epoch);
                        let bundle = self.bundle_for(&request, ask).await?;
                        let sent = self.send((&order, epoch), (bundle.as_deref(), &request), payload, ask);
                        let answer = tokio::select! {
                            biased;
                            answer = sent => answer,
                            () = epoch_changed(updates.clone(), ask.chain, epoch) => {
                                tracing::debug!(chain = %ask.chain, %epoch, "{}: sent again in another epoch", (ask.what)());
                                attempt = 0;
                                tried.clear();
                                continue;
                            }
                        };
                        match answer {
                            Ok(answer) => return Ok(answer),
                            Err(error) if error.code == ErrorCode::NoCapability && shown < SHOWN_MAX => {
                                shown += 1;
                                self.show_capability(&order, (&request, ask), remaining).await?;
                                continue;
                            }
                            Err(error) => {
                                tried.extend(order.first().map(|member| member.0));
                                untried = order.len().saturating_sub(1);
                                error
                            }
                        }
                    }
                };
                tracing::debug!(chain = %ask.chain, table = %table.version, attempt, %error, "{}: no answer, trying again", (ask.what)());
                if error.code == ErrorCode::NoSpace
                    && may_get_room(&table, ask.chain, &mut relieved)
                    && remaining > REPAIR_POLL
                {
                    self.routing.newer_than(table.version, REPAIR_POLL).await;
                    continue;
                }
                let repair = error.code == ErrorCode::TooFewReplicas;
                let step = if remaining.is_zero() {
                    Step::Fail
                } else {
                    retry::after_replica(error.code, attempt, untried)
                };
                let remaining = ask.deadline.saturating_duration_since(Instant::now());
                match step {
                    Step::Fail => return Err(give_up(ask, error, started)),
                    Step::NextMember => {}
                    Step::Refresh(pause) => {
                        let pause = if repair { REPAIR_POLL } else { pause };
                        self.routing.newer_than(table.version, pause.min(remaining)).await;
                    }
                    Step::Again(pause) => tokio::time::sleep(pause.min(remaining)).await,
                }
                attempt += 1;
            }
        })
    }

    /// Leaves out the members that were tried, unless all of them were. Those with an open
    /// connection come first, since a dead member costs a timeout.
    fn prefer_untried(&self, order: &mut Vec<Member>, tried: &mut Vec<StorageId>) {
        if order.iter().all(|member| tried.contains(&member.0)) {
            tried.clear();
        }
        order.retain(|member| !tried.contains(&member.0));
        order.sort_by_key(|&member| !self.network.is_connected(member));
    }

    /// Sends the request to the first member of `order`, and a slow read also to the second.
    async fn send(
        &self,
        (order, epoch): (&[Member], Epoch),
        (bundle, request): (Option<&Bundle>, &StorageRequest),
        payload: &[Bytes],
        ask: &Ask<'_>,
    ) -> Result<MemberAnswer> {
        let time = ask.deadline.saturating_duration_since(Instant::now()).min(ATTEMPT);
        let Some(&first) = order.first() else {
            return Err(Reason::NobodyToAsk(ask.chain).into());
        };
        let how = (ask.lane, Urgency::awaited_in(&self.routing.current(), ask.chain));
        let call = async |member: Member| {
            let shown = bundle.map_or(&[][..], |bundle| bundle.unknown_to(member.0));
            let answer = self
                .network
                .storage_with(member, how, (shown, request), payload, time)
                .await;
            if let Some(bundle) = bundle.filter(|_| answer.is_ok()) {
                bundle.note_shown(member.0);
            }
            answer
                .map(|(response, payload)| MemberAnswer {
                    node: member.0,
                    epoch,
                    response,
                    payload,
                })
                .map_err(|error| error.context(format_args!("storage-{}", member.0)))
        };
        let primary = call(first);
        tokio::pin!(primary);
        let Some(&second) = order.get(1) else {
            return primary.await;
        };
        if let Ok(answer) = tokio::time::timeout(HEDGE, &mut primary).await {
            return answer;
        }
        let hedge = call(second);
        tokio::pin!(hedge);
        tokio::select! {
            biased;
            answer = &mut primary => if answer.is_ok() { answer } else { hedge.await },
            answer = &mut hedge => if answer.is_ok() { answer } else { primary.await },
        }
    }
}

/// Whether a write to a chain with a full member should wait, because chains move to other nodes.
/// `since`: when it began to wait, or last saw such a move.
fn may_get_room(table: &RoutingTable, chain: ChainId, since: &mut Option<Instant>) -> bool {
    let Some(full) = table.chain(chain).filter(|_| table.nodes.len() > REPLICATION_TARGET) else {
        return false;
    };
    let mut moving = table
        .chains
        .values()
        .filter(|other| other.members.len() > REPLICATION_TARGET);
    if moving.any(|other| other.members.iter().any(|member| full.state_of(member.node).is_some())) {
        *since = None;
    }
    since.get_or_insert_with(Instant::now).elapsed() < MOVE_BEGINS
}

fn give_up(ask: &Ask<'_>, error: Error, started: Instant) -> Error {
    if error.retry_class() == RetryClass::Fatal {
        return error.context((ask.what)());
    }
    let reason = Reason::GaveUp {
        what: (ask.what)(),
        chain: ask.chain,
        last: error,
        after_s: started.elapsed().as_secs(),
    };
    tracing::warn!("{reason}");
    reason.into()
}
