//! The one table of what is known about a request before it is answered. Its match is exhaustive,
//! so a new request does not compile until somebody has decided who may send it.

use dfs_common::wire::audit::AuditRequest;
use dfs_common::wire::gateway::GatewayRequest;
use dfs_common::wire::health::HealthRequest;
use dfs_common::wire::inline::InlineRequest;
use dfs_common::wire::keys::KeyServerRequest;
use dfs_common::wire::lease::LeasedRequest;
use dfs_common::wire::listing::ListRequest;
use dfs_common::wire::meta::{MetaRequest, Update};
use dfs_common::wire::namespace::NamespaceOp;
use dfs_common::wire::observe::Question;
use dfs_common::wire::tiering::{TierChange, TierRequest};
use dfs_common::wire::transaction::{Claim, TransactionRequest};
use dfs_common::wire::upgrade::UpgradeRequest;
use dfs_common::wire::visit::{Visit, VisitRequest};
use dfs_common::{Hold, SessionId, StorageId};
use dfs_consensus::ByzantineConsensus;
use dfs_metrics::MetadataRequest;
use dfs_net::Class;

/// Who may send a request. The role and number in a certificate decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Senders {
    Admins,
    /// These five include administrators.
    Mounts,
    Hosts,
    Users,
    MountsAndNodes,
    HostsAndNodes,
    Nodes,
    Node(StorageId),
    KeyServers,
    Group,
    GroupAndAdmins,
    Servers,
    Members,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Properties {
    pub(crate) senders: Senders,
    /// Completes "may not" in a refusal.
    pub(crate) purpose: &'static str,
    /// `None`: its time says nothing, since it waits for news, or is about the work of others.
    pub(crate) metric: Option<MetadataRequest>,
    pub(crate) class: Class,
    /// It must belong to the sender.
    pub(crate) session: Option<SessionId>,
    /// Its cost: commands to log and apply, and pages of directories to read.
    pub(crate) changes: usize,
    pub(crate) pages: usize,
    pub(crate) waits: bool,
    /// Also in Byzantine mode it goes to one server.
    pub(crate) is_for_one: bool,
}

const fn from(senders: Senders, purpose: &'static str) -> Properties {
    Properties {
        senders,
        purpose,
        metric: Some(MetadataRequest::Admin),
        class: Class::Upkeep,
        session: None,
        changes: 0,
        pages: 0,
        waits: false,
        is_for_one: false,
    }
}

const fn of(session: SessionId, purpose: &'static str) -> Properties {
    Properties {
        session: Some(session),
        ..from(Senders::Mounts, purpose)
    }
}

#[rustfmt::skip]
impl Properties {
    const fn timed(self, metric: MetadataRequest) -> Self { Self { metric: Some(metric), ..self } }
    const fn untimed(self) -> Self { Self { metric: None, ..self } }
    const fn waiting(self) -> Self { Self { waits: true, ..self.untimed() } }
    const fn pages(self, pages: usize) -> Self { Self { pages, ..self } }
    const fn background(self) -> Self { Self { class: Class::Background, ..self } }
    const fn for_one(self) -> Self { Self { is_for_one: true, ..self } }
    /// Programs cause any number of these, and renewals of leases must not wait for them.
    const fn short(self, changes: usize) -> Self { Self { class: Class::Short, changes, ..self } }
    /// A mount has little time to give up a hold, so these do not wait behind its own questions.
    const fn bulk(self, changes: usize) -> Self { Self { class: Class::Bulk, changes, ..self } }
}

const ADMINISTER: Properties = from(Senders::Admins, "administer the cluster");
const CHANGE: &str = "change the namespace";
const CONFLICTS: &str = "list and resolve conflicts";
const GATEWAY: Properties = from(Senders::Hosts, "run a gateway");
const HOLD: &str = "hold inodes";
const KEYS: Properties = from(Senders::KeyServers, "manage the keys of files");
const MOVE: Properties = from(Senders::Hosts, "move files between tiers");
const READ: &str = "read the namespace";
const REPORT: &str = "report the work of a mount";
const STATUS: &str = "read the cluster's status";
const WRITE: &str = "write to files";

#[rustfmt::skip]
pub(crate) fn properties(request: &MetaRequest) -> Properties {
    use MetaRequest as R;
    use MetadataRequest::{Change, Consensus, Heartbeat, Lease, Read, Session};
    use Senders::{Group, Hosts, Mounts, Nodes};
    let (group, brought) = (from(Group, "take part in consensus").for_one(), from(Nodes, "say what a storage node brought back"));
    match request {
        R::Update(update) => of_update(&update.what),
        R::CloseSession { session } => of(*session, "close a session").timed(Session),
        R::KeepAlive(it) => of(it.session, "renew a session").timed(Session),
        R::Change(it) if matches!(it.op, NamespaceOp::ReturnHolds { .. }) => of(it.session, CHANGE).timed(Change).bulk(1),
        R::Change(it) | R::Leased(LeasedRequest::Change(it)) => of(it.session, CHANGE).timed(Change).short(1),
        R::Changes(all) => all.first().map_or(from(Mounts, CHANGE), |it| of(it.request.session, CHANGE)).timed(Change).bulk(all.len()),
        R::Read { session, reads } | R::Leased(LeasedRequest::Read { session, reads }) => {
            of(*session, READ).timed(Read).short(0).pages(reads.iter().filter(|it| it.is_long()).count())
        }
        R::Capability { session, .. } | R::ReservedCapability(Hold { session, .. }) | R::Inline(session, InlineRequest::Block(_) | InlineRequest::Lookup { .. }) => of(*session, READ).timed(Read).short(0),
        R::Reserve { session, .. } => of(*session, HOLD).timed(Lease).short(1),
        R::AllowInodes(it) => of(it.hold.session, HOLD).timed(Lease).short(1),
        R::Hold(it) => of(it.hold.session, HOLD).timed(Lease).short(1).pages(1),
        R::Release(hold) => of(hold.session, HOLD).timed(Lease).bulk(1),
        R::Abandon { session, .. } => of(*session, HOLD).short(1),
        R::Recalls(it) => of(it.session, READ).waiting(),
        R::WriteLease(it) if it.wanted.is_empty() => of(it.session, WRITE).timed(Lease),
        R::WriteLease(it) => of(it.session, WRITE).timed(Lease).short(0),
        R::Paused(it) => of(it.session, WRITE),
        R::CallBack(it) => of(it.session, "share files").timed(Lease).short(0),
        R::CallbackDone(it) => of(it.session, "share files").timed(Lease),
        R::Running { session, .. } => of(*session, "run programs").timed(Lease),
        R::AwaitedLock(it) => of(it.lock.owner.session, "lock files").timed(Lease),
        R::Transaction(TransactionRequest::Claim(Claim { id, .. }) | TransactionRequest::End(id)) => {
            of(id.session, "lock files").waiting().short(0)
        }
        R::Transaction(TransactionRequest::List) => from(Hosts, "list transactions").waiting().short(0),
        R::Inline(session, InlineRequest::Limit(_)) => of(*session, READ).untimed().short(0),
        R::Inline(session, InlineRequest::Files { claim: Some(_), names }) => of(*session, READ).waiting().short(0).pages(names.len() / 16),
        R::Inline(session, InlineRequest::Files { names, .. }) => of(*session, READ).timed(Read).short(0).pages(names.len() / 16),
        R::Trash { session, .. } => of(*session, READ).pages(1),
        R::FileEvents { wait_ms: 0, .. } => from(Mounts, READ).untimed().background().pages(1),
        R::FileEvents { .. } => from(Mounts, READ).waiting().background().pages(1),
        R::Usage { .. } => from(Mounts, READ).short(0).pages(1),
        R::Opens { session, .. } => of(*session, REPORT).short(0),
        R::Report { session, .. } => of(*session, REPORT).untimed().background(),
        R::Lost { .. } => from(Mounts, REPORT).untimed().background(),
        R::Tokens | R::TokenKeys => from(Senders::Users, "use tokens"),
        R::List(ListRequest::Tokens(_)) => from(Senders::Users, "use tokens").short(0).pages(1),
        R::List(ListRequest::Volumes(_)) => from(Hosts, STATUS).short(0).pages(1),
        R::List(_) => ADMINISTER.short(0).pages(1),
        R::Visit(it) => of_visit(it),
        R::Tier(TierRequest::Writers(session, _)) => Properties { session: Some(*session), ..MOVE.waiting().background() },
        R::Routing { .. } => from(Senders::MountsAndNodes, "read the routing table").waiting(),
        R::KeyServers | R::MovedServers => from(Senders::Members, "find the servers"),

        R::Status => from(Senders::HostsAndNodes, STATUS),
        R::Sessions | R::Leases { .. } | R::Volumes | R::Removals | R::Quotas { .. } | R::Health(HealthRequest::Events { .. }) => from(Hosts, STATUS),
        R::Snapshots(_) => from(Hosts, "run commands about snapshots").short(0).pages(1),
        R::Conflicts { .. } => from(Hosts, CONFLICTS).pages(1),
        R::Tier(TierRequest::Status) => from(Hosts, STATUS).pages(1),
        R::DataOwners(_) => from(Senders::HostsAndNodes, "find the files of chunks").pages(1),
        R::Damage => from(Hosts, "ask for damage").for_one(),
        R::Outvoted(_) => from(Hosts, "report a storage node"),
        R::Gateway(GatewayRequest::Identify(_) | GatewayRequest::IdentifyAndBorrow(_)) => GATEWAY.timed(Session).short(0),
        R::Gateway(GatewayRequest::Borrow(_) | GatewayRequest::Report(_) | GatewayRequest::Leave(_)) => GATEWAY.timed(Session),
        R::Gateway(_) => ADMINISTER.timed(Session),
        R::Upgrade(it) => of_upgrade(it),
        R::Audit(AuditRequest::Refused { .. }) => from(Mounts, REPORT).pages(1),
        R::Audit(AuditRequest::RefusedByNode(_)) => from(Nodes, "report refusals").pages(1),
        R::Audit(AuditRequest::Sign { .. }) => ADMINISTER.pages(1).for_one(),
        R::Audit(_) => ADMINISTER.pages(1),
        R::Observe(Question::History { .. }) => from(Senders::GroupAndAdmins, "read the history").untimed().for_one(),
        R::Observe(_) => ADMINISTER.for_one(),
        R::Principals | R::Revoked | R::Feeds => ADMINISTER,

        R::Heartbeat(it) => from(Senders::Node(it.node), "send that heartbeat").timed(Heartbeat),
        // Whether this node does the resync is checked against the chain later.
        R::ResyncDone { .. } => from(Nodes, "end a resync").timed(Heartbeat),
        R::Diverged(_) | R::Reconciled { .. } => brought.timed(Heartbeat),
        R::Uncut { .. } => brought,
        R::Keys(KeyServerRequest::Report(..)) => KEYS.timed(Heartbeat),
        R::Keys(_) => KEYS,
        // Here clients ask every server themselves. Their votes would count as a light client, for
        // whose sake a mount is delayed.
        R::Consensus { kind, .. } if ByzantineConsensus::sends(*kind) => group.timed(Consensus),
        R::Consensus { .. } => group.timed(Consensus).short(0),
        R::Chore(_) => group,
    }
}

fn of_upgrade(request: &UpgradeRequest) -> Properties {
    let properties = match request {
        UpgradeRequest::Announce { session, .. } => of(*session, REPORT),
        UpgradeRequest::Status => from(Senders::Hosts, STATUS),
        UpgradeRequest::Protocol => from(Senders::Servers, STATUS),
        UpgradeRequest::Turn => from(Senders::Servers, "take a turn to restart"),
    };
    properties.untimed()
}

fn of_visit(visit: &Visit) -> Properties {
    let gateway = Properties {
        session: Some(visit.session),
        ..GATEWAY.timed(MetadataRequest::Read).short(0)
    };
    match &visit.request {
        VisitRequest::Change(_) => gateway.timed(MetadataRequest::Change).short(1),
        VisitRequest::Read(reads) => gateway.pages(reads.iter().filter(|it| it.is_long()).count()),
        VisitRequest::Lookup { .. } | VisitRequest::Open(..) => gateway,
    }
}

const fn of_update(update: &Update) -> Properties {
    match update {
        Update::OpenSession { token: None, .. } => {
            from(Senders::Mounts, "open a session").timed(MetadataRequest::Session)
        }
        Update::OpenSession { .. } => from(Senders::Users, "open a session").timed(MetadataRequest::Session),
        Update::Allow(it) => of(it.session, WRITE).short(0),
        Update::KeepBase(it) => of(it.session, WRITE),
        Update::OpenGatewaySession { .. } => GATEWAY,
        Update::IssueGatewayToken(_) | Update::IssueToken { .. } | Update::RevokeToken(_) => {
            from(Senders::Users, "use tokens")
        }
        Update::ResolveConflict { .. } => from(Senders::Hosts, CONFLICTS),
        Update::EmptyTrash(_) => from(Senders::Hosts, "empty the trash"),
        Update::Removal(..) => from(Senders::Hosts, "have the cluster remove a tree"),
        Update::RecordKeyEvent { .. } => KEYS,
        Update::Tier(TierChange::GuessClass(node, _)) => from(Senders::Node(*node), "name that node's class"),
        Update::Tier(TierChange::Use(tier)) if matches!(tier.scheme, dfs_common::Scheme::Replicas) => {
            from(Senders::Mounts, "name a class")
        }
        Update::Tier(TierChange::Use(_) | TierChange::Report(_)) => MOVE,
        Update::ImportUsers(_) => ADMINISTER.untimed(),
        _ => ADMINISTER,
    }
}
