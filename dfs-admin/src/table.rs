//! The one table of operations. It makes the methods of [`Admin`], the routes of the API and their
//! description. Each entry has:
//!
//! ```text
//! "verb": kind, audience, [order of its pages];
//!     method(request) -> answer = function(its further arguments);
//! ```
//!
//! A list without an order is paged by the cluster; its request has a [`PageRequest`].

use clap::{Args, FromArgMatches};
use dfs_command::Outcome;
use dfs_common::PrincipalKind;
use dfs_common::Standing::{Disabled, Enabled, Removed};
use dfs_common::wire::listing::PrincipalSet;
use futures_util::future::LocalBoxFuture;
use schemars::{Schema, SchemaGenerator};
use serde::Serialize;
use serde_json::Value;

use crate::admin::Admin;
use crate::audit::settings::{AuditSettingsRequest, AuditSettingsView};
use crate::audit::show::{AuditSearch, RecordView};
use crate::backup::create::{BackupReport, BackupRequest, BackupStop};
use crate::backup::problems::RestoreReport;
use crate::backup::repository::{BackupCheck, BackupList, BackupPruning, CheckView, InRepository, RepositoryRequest};
use crate::backup::restore::BackupRestoration;
use crate::cluster::chain::{ChainComparison, ChainRequest, ChainVerification};
use crate::cluster::chunks::WhereView;
use crate::cluster::conflicts::{ConflictChoice, ConflictFilter, ConflictRequest, ConflictView};
use crate::cluster::health::{EventView, EventsRequest, HealthView, MuteRequest, UnmuteRequest};
use crate::cluster::node::{NodeDrain, NodeMaintenance, NodeRequest, NodeTrust, NodeView, NodesRequest};
use crate::cluster::resync::ResyncStatus;
use crate::cluster::scrub::{ScrubRequest, ScrubStart, ScrubView};
use crate::cluster::session::{SessionRequest, SessionView};
use crate::cluster::status::{ChainView, StatusView, StorageView};
use crate::cluster::stopping::OkToStop;
use crate::cluster::upgrade::{FinalizeRequest, UpgradeView};
use crate::cluster::verify::FileView;
use crate::compliance::ReportRequest;
use crate::feeds::{self, FeedLag, FeedRemoval, FeedRequest, FeedView};
use crate::keys::retire::{RotateRequest, Rotation, ShredEvidence, ShredRequest};
use crate::keys::show::{KeyServiceView, VolumeKeysView};
use crate::machine::list::{DomainArgs, MachineView};
use crate::machine::manage::{EmptyingRequest, Goal, MachineMaintenance, UNDRAIN};
use crate::machine::tokens::{JoinRevocation, JoinTokenView, MachineAddition, MachineReplacement};
use crate::members::cert::CertRevocation;
use crate::members::login::{PassphraseRequest, SubjectRequest};
use crate::members::tokens::{ClientToken, NodeToken};
use crate::messages::{Empty, NewToken, PathRequest, Receipt};
use crate::namespace::access::{AclCheck, AclExplanation, AclQuestion, AclRequest, AclVerdict, AclView};
use crate::namespace::du::UsageView;
use crate::namespace::lease::LeaseView;
use crate::namespace::lock::LockView;
use crate::namespace::policy::{FloorRequest, FloorView, PolicyRequest, PolicyView};
use crate::namespace::quota::{QuotaFilter, QuotaRequest, QuotaView};
use crate::namespace::removal::{RemovalStart, RemovalView};
use crate::namespace::transactions::TransactionView;
use crate::namespace::trash::TrashView;
use crate::namespace::trash::restore::TrashRestore;
use crate::namespace::volume::{VolumeDetail, VolumeRemoval, VolumeRequest, VolumeView};
use crate::observe::history::{HistoryRequest, HistoryView};
use crate::observe::top::{TopRequest, TopView};
use crate::observe::traces::{Edge, TraceView};
use crate::observe::why::{WhyRequest, WhyView};
use crate::operation::{Audience, Kind, Operation, to_json};
use crate::paging::PageRequest;
use crate::planner::check::{PlanRequest, PlanView};
use crate::planner::risk::{RiskRequest, RiskView};
use crate::principals::manage::{HostRequest, PrincipalRequest, PrincipalToken};
use crate::principals::roster::{GROUPS, GroupRequest, MemberLimit, ROLES, RosterRequest, RosterView};
use crate::principals::s3::{
    KeyView, LimitView, NewKey, RateRequest, S3KeyFilter, S3KeyRequest, S3KeyRevocation, S3Token, WhoseArgs,
};
use crate::principals::token::{TokenIssue, TokenRevocation, TokenView};
use crate::principals::view::{NameRequest, PrincipalDetail, PrincipalFilter, PrincipalView};
use crate::snapshot::changes::{HoldRequest, NewSnapshot, ScheduleRequest, SnapshotRequest};
use crate::snapshot::listing::{ChangeView, DiffRequest, SnapshotFilter, SnapshotList};
use crate::snapshot::located::NamedArgs;
use crate::snapshot::restore::SnapshotRestoration;
use crate::tiering::classes::{ClassAssignment, ClassRelease, ClassView};
use crate::tiering::moves::MoveRequest;
use crate::tiering::rules::{RuleRemoval, RuleRequest, RuleView, TierLimit, TieringView};
use crate::tiering::{self, PassView};
use crate::{audit, backup, cluster, keys, machine, members, namespace, observe, planner, principals, snapshot};

pub type Method<R, A> = for<'a> fn(&'a Admin, &'a R) -> LocalBoxFuture<'a, Outcome<A>>;

macro_rules! operations {
    ($(
        $name:literal: $kind:ident, $audience:ident $(, [$($order:literal),*])?;
        $method:ident($request:ty) -> $answer:ty = $($function:ident)::+($($more:expr),*);
    )*) => {
        impl Admin {$(
            #[doc = concat!("`dfs ", $name, "`.")]
            #[inline(never)]
            pub fn $method<'a>(&'a self, request: &'a $request) -> LocalBoxFuture<'a, Outcome<$answer>> {
                Box::pin($($function)::+(self, request, $($more),*))
            }
        )*}

        pub static OPERATIONS: &[Operation] = &[$(Operation {
            name: $name,
            kind: Kind::$kind,
            audience: Audience::$audience,
            order: &[$($($order),*)?],
            fields: <$request>::augment_args,
            call: |admin, values| call(Admin::$method, admin, values),
        }),*];

        /// In the order of [`OPERATIONS`]. They are apart, so the program does not contain them.
        pub fn answer_schemas(generator: &mut SchemaGenerator) -> Vec<Schema> {
            vec![$(generator.subschema_for::<$answer>()),*]
        }
    };
}

fn call<'a, R: FromArgMatches + 'a, A: Serialize + 'a>(
    method: Method<R, A>,
    admin: &'a Admin,
    values: &'a clap::ArgMatches,
) -> LocalBoxFuture<'a, Outcome<Value>> {
    // The command line has this serializer anyway.
    Box::pin(async move {
        to_json(&serde_json::to_string_pretty(
            &method(admin, &R::from_arg_matches(values)?).await?,
        )?)
    })
}

operations! {
    "status": Read, Hosts;
        status(Empty) -> StatusView = cluster::status::status();
    "health": Read, Hosts;
        health(Empty) -> HealthView = cluster::health::show();
    "health mute": Change, Admins;
        health_mute(MuteRequest) -> Receipt = cluster::health::mute();
    "health unmute": Change, Admins;
        health_unmute(UnmuteRequest) -> Receipt = cluster::health::unmute();
    "events": Read, Hosts, ["time", "code", "subject"];
        events(EventsRequest) -> Vec<EventView> = cluster::health::events();
    "history": Read, Admins;
        history(HistoryRequest) -> HistoryView = observe::history::history();
    "top": Read, Admins;
        top(TopRequest) -> TopView = observe::top::top();
    "why": Read, Admins;
        why(WhyRequest) -> WhyView = observe::why::why();
    "trace list": Read, Admins, ["time", "trace"];
        trace_list(Empty) -> Vec<TraceView> = observe::traces::list();
    "trace graph": Read, Admins, ["from", "to"];
        trace_graph(Empty) -> Vec<Edge> = observe::traces::graph();
    "risk": Read, Hosts;
        risk(RiskRequest) -> RiskView = planner::risk::of_cluster();
    "plan check": Read, Hosts;
        plan_check(PlanRequest) -> PlanView = planner::check::check();

    "machine list": Read, Hosts, ["name"];
        machine_list(Empty) -> Vec<MachineView> = machine::list::list();
    "machine add": Change, Admins;
        machine_add(MachineAddition) -> NewToken = machine::tokens::add();
    "machine replace": Change, Admins;
        machine_replace(MachineReplacement) -> NewToken = machine::tokens::replace();
    "machine tokens": Read, Admins, ["id"];
        machine_tokens(Empty) -> Vec<JoinTokenView> = machine::tokens::list();
    "machine revoke": Change, Admins;
        machine_revoke(JoinRevocation) -> Receipt = machine::tokens::revoke();
    "machine drain": Job, Admins;
        machine_drain(EmptyingRequest) -> Receipt = machine::manage::empty(Goal::Drained);
    "machine remove": Job, Admins;
        machine_remove(EmptyingRequest) -> Receipt = machine::manage::empty(Goal::Removed);
    "machine undrain": Change, Admins;
        machine_undrain(DomainArgs) -> Receipt = machine::manage::change(UNDRAIN);
    "machine maintenance": Change, Admins;
        machine_maintenance(MachineMaintenance) -> Receipt = machine::manage::maintenance();
    "machine ok-to-stop": Read, Hosts;
        machine_ok_to_stop(DomainArgs) -> OkToStop = machine::list::ok_to_stop();
    "node list": Read, Hosts, ["name"];
        node_list(Empty) -> Vec<StorageView> = cluster::node::list();
    "node show": Read, Hosts;
        node_show(NodeRequest) -> NodeView = cluster::node::show();
    "node token": Change, Admins;
        node_token(NodeToken) -> NewToken = members::tokens::node();
    "node drain": Job, Admins;
        node_drain(NodeDrain) -> Receipt = cluster::node::drain();
    "node undrain": Change, Admins;
        node_undrain(NodeRequest) -> Receipt = cluster::node::undrain();
    "node maintenance": Change, Admins;
        node_maintenance(NodeMaintenance) -> Receipt = cluster::node::maintenance();
    "node remove": Change, Admins;
        node_remove(NodeRequest) -> Receipt = cluster::node::remove();
    "node trust": Change, Admins;
        node_trust(NodeTrust) -> Receipt = cluster::node::trust();
    "node accept-data-loss": Change, Admins;
        node_accept_data_loss(NodeRequest) -> Receipt = cluster::node::accept_data_loss();
    "node ok-to-stop": Read, Hosts;
        node_ok_to_stop(NodesRequest) -> OkToStop = cluster::node::ok_to_stop();
    "chain list": Read, Hosts, ["id"];
        chain_list(Empty) -> Vec<ChainView> = cluster::chain::list();
    "chain show": Read, Hosts;
        chain_show(ChainRequest) -> ChainView = cluster::chain::show();
    "chain verify": Job, Hosts;
        chain_verify(ChainVerification) -> ChainComparison = cluster::chain::verify();
    "conflicts list": Read, Hosts, ["id"];
        conflicts_list(ConflictFilter) -> Vec<ConflictView> = cluster::conflicts::list();
    "conflicts show": Read, Hosts;
        conflicts_show(ConflictRequest) -> ConflictView = cluster::conflicts::show();
    "conflicts resolve": Job, Hosts;
        conflicts_resolve(ConflictChoice) -> Receipt = cluster::conflicts::resolve();
    "resync status": Read, Hosts;
        resync_status(Empty) -> ResyncStatus = cluster::resync::show();
    "resync pause": Change, Admins;
        resync_pause(Empty) -> Receipt = cluster::resync::pause();
    "resync resume": Change, Admins;
        resync_resume(Empty) -> Receipt = cluster::resync::resume();
    "scrub start": Job, Admins;
        scrub_start(ScrubStart) -> Vec<ScrubView> = cluster::scrub::start();
    "scrub status": Read, Hosts, ["node"];
        scrub_status(ScrubRequest) -> Vec<ScrubView> = cluster::scrub::status();
    "scrub errors": Read, Hosts, ["node"];
        scrub_errors(ScrubRequest) -> Vec<ScrubView> = cluster::scrub::errors();
    "session list": Read, Hosts, ["session"];
        session_list(Empty) -> Vec<SessionView> = cluster::session::list();
    "session show": Read, Hosts;
        session_show(SessionRequest) -> SessionView = cluster::session::show();
    "session evict": Change, Admins;
        session_evict(SessionRequest) -> Receipt = cluster::session::evict();
    "upgrade status": Read, Admins;
        upgrade_status(Empty) -> UpgradeView = cluster::upgrade::show();
    "upgrade finalize": Change, Admins;
        upgrade_finalize(FinalizeRequest) -> Receipt = cluster::upgrade::finalize();

    "volume create": Change, Admins;
        volume_create(VolumeRequest) -> Receipt = namespace::volume::create();
    "volume list": Read, Hosts;
        volume_list(PageRequest) -> Vec<VolumeView> = namespace::volume::list();
    "volume show": Read, Admins;
        volume_show(PathRequest) -> VolumeDetail = namespace::volume::show();
    "volume set": Change, Admins;
        volume_set(VolumeRequest) -> Receipt = namespace::volume::set();
    "volume remove": Job, Hosts;
        volume_remove(VolumeRemoval) -> Receipt = namespace::volume::remove();
    "removal start": Job, Members;
        removal_start(RemovalStart) -> Receipt = namespace::removal::start();
    "removal list": Read, Hosts, ["began", "inode"];
        removal_list(Empty) -> Vec<RemovalView> = namespace::removal::list();
    "removal cancel": Change, Hosts;
        removal_cancel(PathRequest) -> Receipt = namespace::removal::cancel();
    "quota list": Read, Admins;
        quota_list(QuotaFilter) -> Vec<QuotaView> = namespace::quota::list();
    "quota set": Change, Admins;
        quota_set(QuotaRequest) -> Receipt = namespace::quota::set();
    "class list": Read, Hosts, ["class"];
        class_list(Empty) -> Vec<ClassView> = tiering::classes::list();
    "class assign": Change, Admins;
        class_assign(ClassAssignment) -> Receipt = tiering::classes::assign();
    "class release": Change, Admins;
        class_release(ClassRelease) -> Receipt = tiering::classes::release();
    "tier add": Change, Admins;
        tier_add(RuleRequest) -> Receipt = tiering::rules::add();
    "tier list": Read, Hosts, ["path", "after_seconds"];
        tier_list(Empty) -> Vec<RuleView> = tiering::rules::list();
    "tier remove": Change, Admins;
        tier_remove(RuleRemoval) -> Receipt = tiering::rules::remove();
    "tier limit": Change, Admins;
        tier_limit(TierLimit) -> Receipt = tiering::rules::limit();
    "tier status": Read, Hosts;
        tier_status(Empty) -> TieringView = tiering::rules::status();
    "tier move": Job, Hosts;
        tier_move(MoveRequest) -> PassView = tiering::moves::at_once();
    "tier apply": Job, Hosts;
        tier_apply(Empty) -> PassView = tiering::moves::apply();
    "policy get": Read, Members;
        policy_get(PathRequest) -> PolicyView = namespace::policy::get();
    "policy set": Job, Members;
        policy_set(PolicyRequest) -> Option<PolicyView> = namespace::policy::set();
    "policy floor": Change, Admins;
        policy_floor(FloorRequest) -> FloorView = namespace::policy::floor();
    "acl get": Read, Members;
        acl_get(PathRequest) -> AclView = namespace::access::get();
    "acl set": Job, Members;
        acl_set(AclRequest) -> Receipt = namespace::access::set();
    "acl remove": Job, Members;
        acl_remove(PathRequest) -> Receipt = namespace::access::remove();
    "acl explain": Read, Members;
        acl_explain(AclQuestion) -> AclExplanation = namespace::access::explain();
    "acl check": Read, Members;
        acl_check(AclCheck) -> AclVerdict = namespace::access::check();
    "trash list": Read, Members, ["id"];
        trash_list(PathRequest) -> Vec<TrashView> = namespace::trash::list();
    "trash restore": Job, Members;
        trash_restore(TrashRestore) -> Receipt = namespace::trash::restore::run();
    "trash empty": Job, Hosts;
        trash_empty(PathRequest) -> Receipt = namespace::trash::empty();
    "du": Read, Members;
        du(PathRequest) -> UsageView = namespace::du::measure();
    "where": Read, Members, ["/chunks", "index"];
        locate(PathRequest) -> WhereView = cluster::chunks::locate();
    "verify": Job, Hosts;
        verify(PathRequest) -> Vec<FileView> = cluster::verify::verify();
    "lease list": Read, Hosts, ["session", "lease"];
        lease_list(PathRequest) -> Vec<LeaseView> = namespace::lease::list();
    "lock list": Read, Hosts, ["session", "first_byte"];
        lock_list(PathRequest) -> Vec<LockView> = namespace::lock::list();
    "lock break": Change, Admins;
        lock_break(PathRequest) -> Receipt = namespace::lock::end_sessions();
    "txn list": Read, Hosts, ["id"];
        txn_list(Empty) -> Vec<TransactionView> = namespace::transactions::list();
    "feed add": Change, Admins;
        feed_add(FeedRequest) -> Receipt = feeds::add();
    "feed list": Read, Admins, ["name"];
        feed_list(Empty) -> Vec<FeedView> = feeds::list();
    "feed set": Change, Admins;
        feed_set(FeedLag) -> Receipt = feeds::set();
    "feed remove": Change, Admins;
        feed_remove(FeedRemoval) -> Receipt = feeds::remove();

    "snapshot create": Change, Admins;
        snapshot_create(SnapshotRequest) -> NewSnapshot = snapshot::changes::create();
    "snapshot list": Read, Hosts, ["/snapshots", "id"];
        snapshot_list(SnapshotFilter) -> SnapshotList = snapshot::listing::list();
    "snapshot diff": Read, Hosts, ["path"];
        snapshot_diff(DiffRequest) -> Vec<ChangeView> = snapshot::listing::diff();
    "snapshot restore": Job, Hosts;
        snapshot_restore(SnapshotRestoration) -> RestoreReport = snapshot::restore::restore();
    "snapshot remove": Change, Admins;
        snapshot_remove(NamedArgs) -> Receipt = snapshot::changes::remove();
    "snapshot hold": Change, Admins;
        snapshot_hold(HoldRequest) -> Receipt = snapshot::changes::hold();
    "snapshot schedule": Change, Admins;
        snapshot_schedule(ScheduleRequest) -> Receipt = snapshot::changes::schedule();
    "backup init": Change, Admins;
        backup_init(RepositoryRequest) -> Receipt = backup::repository::init();
    "backup create": Job, Admins;
        backup_create(BackupRequest) -> BackupReport = backup::create::create();
    "backup list": Change, Admins, ["/backups", "time", "id"];
        backup_list(RepositoryRequest) -> BackupList = backup::repository::list();
    "backup check": Job, Admins;
        backup_check(InRepository<BackupCheck>) -> CheckView = backup::repository::check();
    "backup prune": Job, Admins;
        backup_prune(InRepository<BackupPruning>) -> dfs_backup::PruneReport = backup::repository::prune();
    "backup restore": Job, Admins;
        backup_restore(InRepository<BackupRestoration>) -> RestoreReport = backup::restore::run();
    "backup stop": Change, Admins;
        backup_stop(BackupStop) -> Receipt = backup::create::stop();

    "user add": Change, Admins;
        user_add(PrincipalRequest) -> PrincipalView = principals::manage::add(PrincipalKind::Person);
    "user set": Change, Admins;
        user_set(PrincipalRequest) -> Receipt = principals::manage::set("user", None);
    "user passphrase": Change, Admins;
        user_passphrase(PassphraseRequest) -> Receipt = members::login::passphrase();
    "user subject": Change, Admins;
        user_subject(SubjectRequest) -> Receipt = members::login::subject();
    "user list": Read, Admins;
        user_list(PrincipalFilter) -> Vec<PrincipalView> = principals::view::list(&PrincipalSet::People);
    "user show": Read, Admins;
        user_show(NameRequest) -> PrincipalDetail = principals::view::show("user");
    "user disable": Change, Admins;
        user_disable(NameRequest) -> Receipt = principals::manage::set_standing("user", Disabled);
    "user enable": Change, Admins;
        user_enable(NameRequest) -> Receipt = principals::manage::set_standing("user", Enabled);
    "user remove": Change, Admins;
        user_remove(NameRequest) -> Receipt = principals::manage::set_standing("user", Removed);
    "user token": Change, Admins;
        user_token(PrincipalToken) -> NewToken = principals::manage::token("user");
    "service add": Change, Admins;
        service_add(PrincipalRequest) -> PrincipalView = principals::manage::add(PrincipalKind::Service);
    "service set": Change, Admins;
        service_set(PrincipalRequest) -> Receipt = principals::manage::set("service", None);
    "service list": Read, Admins;
        service_list(PrincipalFilter) -> Vec<PrincipalView> = principals::view::list(&PrincipalSet::Services);
    "service show": Read, Admins;
        service_show(NameRequest) -> PrincipalDetail = principals::view::show("service");
    "service disable": Change, Admins;
        service_disable(NameRequest) -> Receipt = principals::manage::set_standing("service", Disabled);
    "service enable": Change, Admins;
        service_enable(NameRequest) -> Receipt = principals::manage::set_standing("service", Enabled);
    "service remove": Change, Admins;
        service_remove(NameRequest) -> Receipt = principals::manage::set_standing("service", Removed);
    "service token": Change, Admins;
        service_token(PrincipalToken) -> NewToken = principals::manage::token("service");
    "host add": Change, Admins;
        host_add(HostRequest) -> PrincipalView = principals::manage::add_host();
    "host set": Change, Admins;
        host_set(HostRequest) -> Receipt = principals::manage::set_host();
    "host list": Read, Admins;
        host_list(PrincipalFilter) -> Vec<PrincipalView> = principals::view::list(&PrincipalSet::Hosts);
    "host show": Read, Admins;
        host_show(NameRequest) -> PrincipalDetail = principals::view::show("host");
    "host disable": Change, Admins;
        host_disable(NameRequest) -> Receipt = principals::manage::set_standing("host", Disabled);
    "host enable": Change, Admins;
        host_enable(NameRequest) -> Receipt = principals::manage::set_standing("host", Enabled);
    "host remove": Change, Admins;
        host_remove(NameRequest) -> Receipt = principals::manage::set_standing("host", Removed);
    "host token": Change, Admins;
        host_token(PrincipalToken) -> NewToken = principals::manage::token("host");
    "role add": Change, Admins;
        role_add(NameRequest) -> Receipt = principals::roster::add_role();
    "role list": Read, Admins, ["name"];
        role_list(MemberLimit) -> Vec<RosterView> = principals::roster::list(&ROLES);
    "role show": Read, Admins;
        role_show(RosterRequest) -> RosterView = principals::roster::show(&ROLES);
    "role disable": Change, Admins;
        role_disable(NameRequest) -> Receipt = principals::roster::set(&ROLES, Disabled);
    "role enable": Change, Admins;
        role_enable(NameRequest) -> Receipt = principals::roster::set(&ROLES, Enabled);
    "role remove": Change, Admins;
        role_remove(NameRequest) -> Receipt = principals::roster::set(&ROLES, Removed);
    "group add": Change, Admins;
        group_add(GroupRequest) -> Receipt = principals::roster::add_group();
    "group list": Read, Admins, ["name"];
        group_list(MemberLimit) -> Vec<RosterView> = principals::roster::list(&GROUPS);
    "group show": Read, Admins;
        group_show(RosterRequest) -> RosterView = principals::roster::show(&GROUPS);
    "group disable": Change, Admins;
        group_disable(NameRequest) -> Receipt = principals::roster::set(&GROUPS, Disabled);
    "group enable": Change, Admins;
        group_enable(NameRequest) -> Receipt = principals::roster::set(&GROUPS, Enabled);
    "group remove": Change, Admins;
        group_remove(NameRequest) -> Receipt = principals::roster::set(&GROUPS, Removed);
    "client token": Change, Admins;
        client_token(ClientToken) -> NewToken = members::tokens::client();
    "cert revoke": Change, Admins;
        cert_revoke(CertRevocation) -> Receipt = members::cert::revoke();
    "token issue": Change, Users;
        token_issue(TokenIssue) -> NewToken = principals::token::issue();
    "token list": Read, Users;
        token_list(PageRequest) -> Vec<TokenView> = principals::token::list();
    "token revoke": Change, Users;
        token_revoke(TokenRevocation) -> Receipt = principals::token::revoke();
    "s3 token": Change, Users;
        s3_token(S3Token) -> NewToken = principals::s3::token();
    "s3 key add": Change, Admins;
        s3_key_add(S3KeyRequest) -> NewKey = principals::s3::add_key();
    "s3 key list": Read, Admins;
        s3_key_list(S3KeyFilter) -> Vec<KeyView> = principals::s3::keys();
    "s3 key revoke": Change, Users;
        s3_key_revoke(S3KeyRevocation) -> Receipt = principals::s3::revoke_key();
    "s3 limit set": Change, Admins;
        s3_limit_set(RateRequest) -> Receipt = principals::s3::set_rate();
    "s3 limit unset": Change, Admins;
        s3_limit_unset(WhoseArgs) -> Receipt = principals::s3::unset_rate();
    "s3 limit list": Read, Admins, ["kind", "name"];
        s3_limit_list(Empty) -> Vec<LimitView> = principals::s3::rates();

    "keys status": Read, Admins;
        keys_status(Empty) -> KeyServiceView = keys::show::status();
    "keys list": Read, Admins;
        keys_list(PageRequest) -> Vec<VolumeKeysView> = keys::show::list();
    "keys rotate": Job, Admins;
        keys_rotate(RotateRequest) -> Rotation = keys::retire::rotate();
    "shred": Job, Admins;
        shred(ShredRequest) -> ShredEvidence = keys::retire::shred();
    "audit search": Read, Admins, ["number"];
        audit_search(AuditSearch) -> Vec<RecordView> = audit::show::search();
    "compliance report": Job, Admins;
        compliance_report(ReportRequest) -> crate::compliance::report::Report = crate::compliance::report();
    "audit settings": Change, Admins;
        audit_settings(AuditSettingsRequest) -> AuditSettingsView = audit::settings::settings();
}
