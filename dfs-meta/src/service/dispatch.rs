//! Dispatches requests: checks the sender, checks that this server may answer, and calls the code
//! that does the work.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::ErrorCode::{self, BadMessage};
use dfs_common::wire::audit::AuditRequest;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{MetaId, NodeName, Result, RoutingVersion};
use dfs_namespace::state::Paths;
use tracing::warn;

use super::access::authorize::authorize;
use super::access::{certificates, keys, listing, standby, tokens, users};
use super::ask::Ask;
use super::audit::trail;
use super::cluster::{chains, health, status};
use super::files::{conflicts, events, inline, namespace, sessions, snapshots, trash, visits, volumes};
use super::grants::{existing, held_changes, holds};
use super::shared::{Shared, not_leader};
use super::updates;

/// Longest wait for a newer routing table. Callers ask again.
const ROUTING_WAIT_MAX: Duration = Duration::from_secs(30);

/// Time reserved at the end of a request's deadline, so that the answer still arrives.
const ANSWER_RESERVE: Duration = Duration::from_millis(50);

/// How long a request waits for a leader that is elected but has not applied all commands yet.
const LEADER_WAIT: Duration = Duration::from_millis(500);

/// Answers one request. It never fails: an error is an answer too.
pub(super) async fn answer(shared: &Arc<Shared>, peer: NodeName, request: MetaRequest, time: Duration) -> MetaResponse {
    if let Err(refusal) = authorize(peer, &request) {
        warn!(%peer, "{}", refusal.detail);
        // Only the leader can add that to the audit trail.
        if !shared.leads() {
            return redirect(shared);
        }
        shared.denials.request(peer, &request, &refusal);
        return MetaResponse::Failed(refusal);
    }
    let answer = match request {
        MetaRequest::Damage => Ok(MetaResponse::Damage(dfs_tasks::inline::blocking(|| {
            shared.damage.list()
        }))),
        MetaRequest::Observe(question) => Ok(MetaResponse::Observed(shared.reports.lock().answer(question))),
        MetaRequest::Consensus { kind, body } => shared
            .consensus
            .handle(MetaId(peer.number), kind, &body)
            .await
            .map(|body| MetaResponse::Consensus { body }),
        MetaRequest::Audit(AuditRequest::Sign { records }) => {
            trail::sign(shared, records, time).await.map(MetaResponse::Audit)
        }
        // This future is large, and the messages of consensus should not pay for moving it.
        request => Box::pin(check_and_lead(shared, peer, request, time)).await,
    };
    match answer {
        Ok(answer) => answer,
        Err(e) if e.code == ErrorCode::NotLeader => redirect(shared),
        Err(e) => {
            if e.code == ErrorCode::Unauthorized {
                warn!(%peer, "{}", e.detail);
            }
            MetaResponse::Failed(e)
        }
    }
}

async fn check_and_lead(
    shared: &Arc<Shared>,
    peer: NodeName,
    request: MetaRequest,
    time: Duration,
) -> Result<MetaResponse> {
    if !is_leader(shared, time).await || (finds_successor(shared, peer, &request) && !status::has_majority(shared)) {
        return Err(not_leader());
    }
    let time = time.saturating_sub(ANSWER_RESERVE);
    if let Err(refused) = users::check(shared, peer, &request, time).await {
        shared.denials.request(peer, &request, &refused);
        return Err(refused);
    }
    lead(shared, peer, request, time).await
}

/// Requests of idle mounts and gateways that need no quorum, and would keep them with a deposed
/// leader. Storage nodes look for a successor themselves, since their heartbeats must not pause.
fn finds_successor(shared: &Shared, peer: NodeName, request: &MetaRequest) -> bool {
    shared.byzantine.is_none()
        && peer.role != dfs_common::Role::Storage
        && matches!(request, MetaRequest::Routing { .. } | MetaRequest::Gateway(_))
}

/// Whether this server leads. Waits briefly if it is elected but not ready yet.
async fn is_leader(shared: &Shared, time: Duration) -> bool {
    let mut leadership = shared.consensus.leadership();
    let decided = leadership.wait_for(|now| now.is_self || now.leader != Some(shared.me));
    match tokio::time::timeout(time.min(LEADER_WAIT), decided).await {
        Ok(Ok(now)) => now.is_self,
        Ok(Err(_)) | Err(_) => false,
    }
}

fn redirect(shared: &Shared) -> MetaResponse {
    let leader = shared.consensus.leadership().borrow().leader;
    MetaResponse::NotLeader {
        leader: leader
            .filter(|&id| id != shared.me)
            .and_then(|id| Some((id, *shared.routing.borrow().meta.get(&id)?))),
    }
}

/// Answers what only the leader may answer. Each kind of request has a function of its own.
#[expect(clippy::too_many_lines, reason = "one arm for each request")]
async fn lead(shared: &Arc<Shared>, peer: NodeName, request: MetaRequest, time: Duration) -> Result<MetaResponse> {
    standby::check(shared, peer, &request)?;
    let paths_if = |wanted| if wanted { Paths::Searched } else { Paths::Omitted };
    let wait = |wait_ms: u32| Duration::from_millis(u64::from(wait_ms)).min(time);
    match request {
        MetaRequest::Update(update) => updates::answer(shared, peer, update, time).await,
        MetaRequest::CloseSession { session } => sessions::close(shared, session, time).await,
        MetaRequest::KeepAlive(message) => sessions::keep_alive(shared, peer, message).await,
        MetaRequest::Sessions => status::sessions(shared).await,
        MetaRequest::Change(change) => namespace::change(shared, change, time).await,
        MetaRequest::Changes(changes) => held_changes::apply(shared, changes, time).await,
        MetaRequest::Read { session, reads } => namespace::read(shared, session, reads, time).await,
        MetaRequest::Leased(request) => namespace::leased(shared, request, time).await,
        MetaRequest::Running { session, inode, run } => namespace::running(shared, session, inode, run),
        MetaRequest::Reserve { session, known } => holds::reserve(shared, session, known, time).await,
        MetaRequest::Release(hold) => holds::release(shared, hold, time).await,
        MetaRequest::Hold(request) => existing::hold(shared, request, time).await,
        MetaRequest::AllowInodes(request) => holds::allow_inodes(shared, request, time).await,
        MetaRequest::ReservedCapability(hold) => users::reserved_capability(shared, hold).await,
        MetaRequest::AwaitedLock(awaited) => namespace::awaited_lock(shared, &awaited, time).await,
        MetaRequest::Recalls(question) => standby::recalls(shared, peer, question, time).await,
        MetaRequest::WriteLease(request) => shared.write_lease(request, time).await.map(MetaResponse::WriteLease),
        // Only the leader itself asks this, and not under protocol 36.
        MetaRequest::CallBack(it) if it.kind == dfs_common::wire::callback::CallbackKind::Leaving => {
            Err(BadMessage.into())
        }
        MetaRequest::CallBack(request) => shared.call_back(request, time).await.map(MetaResponse::CalledBack),
        MetaRequest::CallbackDone(done) => administered(shared.callback_done(&done)),
        MetaRequest::Leases { top, path } => shared.leases_at(top, &path).map(MetaResponse::Leases),
        MetaRequest::Volumes => volumes::list(shared).await,
        MetaRequest::Quotas { volume, after } => volumes::quotas(shared, volume, after).await,
        MetaRequest::Opens { session, inode, uid } => volumes::opens(shared, peer, (session, inode), uid).await,
        MetaRequest::Report { session, report } => sessions::report(shared, (peer, session), *report),
        MetaRequest::Principals => users::list(shared).await,
        MetaRequest::Capability { session, inode } => users::capability(shared, peer, (session, inode), time).await,
        MetaRequest::Tokens => tokens::list(shared, peer).await,
        MetaRequest::TokenKeys => tokens::keys(shared).await,
        MetaRequest::Status => status::answer(shared, peer).await,
        MetaRequest::Health(request) => health::events(shared, request).await,
        MetaRequest::Audit(request) => trail::answer(shared, request, time).await.map(MetaResponse::Audit),
        MetaRequest::Routing { known, wait_ms } => routing(shared, known, wait(wait_ms).min(ROUTING_WAIT_MAX)).await,
        MetaRequest::Heartbeat(heartbeat) => shared.ask(|reply| Ask::Heartbeat(Box::new(heartbeat), reply)).await,
        MetaRequest::ResyncDone { chain, epoch, node } => chains::resync_done(shared, peer, (chain, epoch), node).await,
        MetaRequest::Diverged(divergence) => chains::diverged(shared, peer, divergence, time).await,
        MetaRequest::Reconciled {
            chain,
            node,
            chunk,
            conflict,
            end_bytes,
        } => chains::reconciled(shared, peer, (chain, node), (chunk, end_bytes), conflict, time).await,
        MetaRequest::Conflicts { after, limit, paths } => conflicts::list(shared, after, limit, paths_if(paths)).await,
        MetaRequest::Keys(request) => keys::answer(shared, peer, request, time).await.map(MetaResponse::Keys),
        MetaRequest::Revoked => certificates::list(shared).await,
        MetaRequest::DataOwners(data) => chains::data_owners(shared, data).await,
        MetaRequest::Trash {
            session,
            top,
            after,
            limit,
        } => trash::list(shared, (session, top), after, limit).await,
        MetaRequest::MovedServers => super::cluster::machines::moved(shared).map(MetaResponse::MovedServers),
        MetaRequest::KeyServers => Ok(MetaResponse::KeyServers(shared.state.moved_key_servers()?)),
        MetaRequest::FileEvents { query, token, wait_ms } => {
            events::read(shared, (peer, token.as_deref()), query, (wait(wait_ms), time)).await
        }
        MetaRequest::Chore(bytes) => super::tasks::seconding::answer(shared, &bytes),
        MetaRequest::Abandon { session, end } => holds::abandon(shared, session, end, time).await,
        MetaRequest::Uncut { chunk, known } => chains::uncut(shared, chunk, known).await,
        MetaRequest::Lost { ago_ms, what } => Ok(super::cluster::losses::note(shared, peer, ago_ms, &what)),
        MetaRequest::Outvoted(what) => chains::outvoted(shared, peer, what),
        MetaRequest::Upgrade(request) => super::cluster::upgrade::answer(shared, peer, request).await,
        MetaRequest::Removals => volumes::removals(shared).await,
        MetaRequest::Inline(session, request) => inline::answer(shared, (peer, session), request, time).await,
        MetaRequest::List(request) => listing::answer(shared, peer, request).await,
        MetaRequest::Visit(visit) => visits::answer(shared, *visit, time).await,
        MetaRequest::Tier(request) => super::files::tiering::answer(shared, request, time)
            .await
            .map(MetaResponse::Tier),
        MetaRequest::Feeds => events::feeds(shared).await,
        MetaRequest::Transaction(request) => super::files::transactions::answer(shared, request, time).await,
        MetaRequest::Gateway(request) => super::access::gateways::answer(shared, request).await,
        MetaRequest::Snapshots(query) => snapshots::answer(shared, query).await,
        MetaRequest::Paused(paused) => administered(shared.leases(|table, _| table.note_paused(paused))),
        MetaRequest::Usage { unread, token } => events::usage(shared, (peer, token.as_deref()), unread).await,
        // Every server answers these, whether it leads or not; see `answer`.
        MetaRequest::Damage | MetaRequest::Consensus { .. } | MetaRequest::Observe(_) => Err(BadMessage.into()),
    }
}

fn administered(done: Result<()>) -> Result<MetaResponse> {
    done.map(|()| MetaResponse::Administered)
}

/// Answers when the table is newer than `known`, when `wait` is over, or when this server no longer
/// leads.
async fn routing(shared: &Shared, known: RoutingVersion, wait: Duration) -> Result<MetaResponse> {
    let mut table = shared.routing.clone();
    let mut leadership = shared.consensus.leadership();
    let newer = table.wait_for(|table| table.version > known);
    tokio::select! {
        biased;
        found = newer => match found {
            Ok(found) => Ok(MetaResponse::Routing(shared.routes.since(known, &found))),
            Err(_) => Err(not_leader()),
        },
        _ = leadership.wait_for(|now| !now.is_self) => Err(not_leader()),
        () = tokio::time::sleep(wait) => Ok(MetaResponse::Routing(None)),
    }
}
