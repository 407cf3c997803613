//! What the audit trail says about each command. These texts are stored, and all servers must
//! compute the same ones. So a change of them is a change of `FORMAT_VERSION`.

use std::borrow::Cow;

use dfs_audit::{Actor, Record, RecordedPlace};
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::feed::FeedChange;
use dfs_common::wire::gateway::Proof;
use dfs_common::wire::keys::{KeyEvent, list_versions};
use dfs_common::wire::members::MemberEvent;
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp, NamespaceRead, SetAccess, SetAttributes};
use dfs_common::wire::removal::RemovalAction;
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::wire::tiering::TierChange;
use dfs_common::wire::transaction::{Action, Atomic};
use dfs_common::{
    Error, ErrorCode, InodeId, NodeName, PolicyChange, PrincipalChange, PrincipalKind, PrincipalName, SessionId,
    Snapshot, Timestamp, User, VolumeChange, VolumeLimits,
};

use crate::command::{CommandKind, Denial, HealthCommand, KeyCommand, Outcome};

/// The detail of `set-audit` when finished writes stop being recorded.
pub(crate) const WITHOUT_WRITES: &str = "without writes";

const REFUSED_PATH_CHARS: usize = 200;

/// Whether a request failed for lack of permission.
#[must_use]
pub const fn is_denial(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::AccessDenied | ErrorCode::NotPermitted | ErrorCode::Unauthorized
    )
}

/// The name of a code in records.
pub(crate) fn name_of(code: ErrorCode) -> Cow<'static, str> {
    match code {
        ErrorCode::AccessDenied => "AccessDenied".into(),
        ErrorCode::NotPermitted => "NotPermitted".into(),
        ErrorCode::Unauthorized => "Unauthorized".into(),
        other => format!("{other:?}").into(),
    }
}

/// Adds to a record what the operation did. `None`: it needs no record. Single writes are not
/// recorded, nor are times and locks; all refusals are.
pub(crate) fn describe_change<'a>(
    mut record: Record<'a>,
    op: &'a NamespaceOp,
    answer: &Result<NamespaceChange, Error>,
) -> Option<Record<'a>> {
    let (action, is_recorded) = action(op);
    match answer {
        Ok(NamespaceChange::Entry {
            attributes, created, ..
        }) => {
            // It may only have opened what existed.
            if !is_recorded || (matches!(op, NamespaceOp::Create { .. }) && !created) {
                return None;
            }
            record.inode = Some(attributes.inode);
        }
        Ok(NamespaceChange::Removed { inode, .. }) => record.inode = Some(*inode),
        Ok(_) if !is_recorded => return None,
        Ok(_) => record.inode = op.subject(),
        Err(error) if is_denial(error.code) => {
            record.inode = op.subject();
            record.denied = Some(name_of(error.code));
        }
        Err(_) => return None,
    }
    record.action = action.into();
    let mut places = op
        .names()
        .map(|(directory, name)| RecordedPlace::new(directory, name.as_bytes()));
    (record.at, record.to) = (places.next(), places.next());
    record.detail = detail(op, answer);
    Some(record)
}

/// Makes the record of a refused transaction say what its first change of a name was. Only the
/// beginning of that path is a place: the rest may not exist.
pub(crate) fn name_refused_step<'a>(record: &mut Record<'a>, atomic: &'a Atomic) {
    let mut steps = atomic.steps.iter().filter_map(|step| match step.action {
        Action::Put { .. } => Some(("put", &step.path)),
        Action::Remove | Action::RemoveIfThere | Action::Rmdir => Some(("remove", &step.path)),
        Action::Rename { .. } => Some(("rename", &step.path)),
        _ => None,
    });
    let Some((verb, path)) = steps.next().or_else(|| Some(("change", &atomic.steps.first()?.path))) else {
        return;
    };
    match path.first() {
        Some(name) => record.at = Some(RecordedPlace::new(atomic.root, name.as_bytes())),
        None => record.inode = Some(atomic.root),
    }
    let names: Vec<_> = path
        .iter()
        .map(|name| String::from_utf8_lossy(name.as_bytes()))
        .collect();
    let shown: String = names.join("/").chars().take(REFUSED_PATH_CHARS).collect();
    record.detail = format!("{verb} {shown}: {}", record.detail).into();
}

/// The word for an operation, and whether it is recorded when it succeeds.
fn action(op: &NamespaceOp) -> (&'static str, bool) {
    match op {
        NamespaceOp::Create { .. } | NamespaceOp::CreateUnnamed { .. } => ("create", true),
        NamespaceOp::Mkdir { .. } => ("mkdir", true),
        NamespaceOp::Mknod { .. } => ("mknod", true),
        NamespaceOp::Symlink { .. } => ("symlink", true),
        NamespaceOp::Link { .. } => ("link", true),
        NamespaceOp::Unlink { .. } => ("remove", true),
        NamespaceOp::Rmdir { .. } => ("rmdir", true),
        NamespaceOp::Rename { .. } => ("rename", true),
        NamespaceOp::SetAttributes { set, .. } => {
            let is_recorded = set.mode.is_some() || set.uid.is_some() || set.gid.is_some();
            ("set-attributes", is_recorded)
        }
        NamespaceOp::BeginCut { .. } => ("truncate", false),
        NamespaceOp::Move { .. } => ("move-data", false),
        NamespaceOp::Share { .. }
        | NamespaceOp::Place { .. }
        | NamespaceOp::SetLength { .. }
        | NamespaceOp::CommitWrite { .. } => ("write", false),
        NamespaceOp::SetXattr { name, .. } => ("set-xattr", grants(name)),
        NamespaceOp::RemoveXattr { name, .. } => ("remove-xattr", grants(name)),
        NamespaceOp::SetPolicy { .. } | NamespaceOp::SetClass { .. } => ("set-policy", true),
        NamespaceOp::SetAccess { .. } => ("set-access", true),
        NamespaceOp::Lock { .. }
        | NamespaceOp::Unlock { .. }
        | NamespaceOp::ReturnLocks { .. }
        | NamespaceOp::ReturnHolds { .. } => ("lock", false),
        NamespaceOp::Restore { .. } => ("restore", true),
        NamespaceOp::Atomic(_) => ("transaction", false),
    }
}

/// Whether an extended attribute may grant something: POSIX lists and capabilities do.
fn grants(name: &[u8]) -> bool {
    !name.starts_with(b"user.")
}

fn detail(op: &NamespaceOp, answer: &Result<NamespaceChange, Error>) -> Cow<'static, str> {
    match op {
        NamespaceOp::SetAttributes { set, .. } => of_attributes(set).into(),
        NamespaceOp::SetXattr { name, .. } | NamespaceOp::RemoveXattr { name, .. } => {
            String::from_utf8_lossy(name).into_owned().into()
        }
        NamespaceOp::SetPolicy { change, .. } => of_policy(change).into(),
        NamespaceOp::SetClass { class, .. } => format!("class {}", dfs_common::ClassName::text_of(*class)).into(),
        NamespaceOp::SetAccess { access, .. } => match access {
            SetAccess::Own(list) => list.to_string().into(),
            SetAccess::Inherit(from) | SetAccess::Adopt { from, .. } => format!("like inode {from}").into(),
        },
        NamespaceOp::Atomic(_) => answer
            .as_ref()
            .err()
            .map_or("".into(), |error| error.detail.clone().into()),
        NamespaceOp::Rename { .. } => match answer {
            Ok(NamespaceChange::Renamed {
                replaced: Some((inode, _)),
            }) => format!("replaces inode {inode}").into(),
            _ => "".into(),
        },
        _ => "".into(),
    }
}

fn of_attributes(set: &SetAttributes) -> String {
    let parts = [
        set.mode.map(|mode| format!("mode {mode:04o}")),
        set.uid.map(|uid| format!("uid {uid}")),
        set.gid.map(|gid| format!("gid {gid}")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn of_policy(change: &PolicyChange) -> String {
    let parts = [
        change.read.map(|level| format!("read {level}")),
        change.write.map(|level| format!("write {level}")),
        change.conflict.map(|policy| format!("conflict {policy}")),
        change.trash.map(|time| format!("trash {time}")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

impl Denial {
    /// A request that has nothing to do with files.
    pub fn new(asker: NodeName, session: SessionId, error: &Error) -> Self {
        Self {
            asker,
            session,
            action: "request".to_owned(),
            inode: None,
            places: Vec::new(),
            code: error.code,
            detail: error.detail.clone(),
        }
    }

    pub fn of_change(asker: NodeName, session: SessionId, op: &NamespaceOp, error: &Error) -> Self {
        Self {
            action: action(op).0.to_owned(),
            inode: op.subject(),
            places: op.names().map(|(directory, name)| (directory, name.clone())).collect(),
            ..Self::new(asker, session, error)
        }
    }

    pub fn of_read(asker: NodeName, session: SessionId, read: &NamespaceRead, error: &Error) -> Self {
        let (action, inode, places) = match read {
            NamespaceRead::Lookup { parent, name } => ("look-up", None, vec![(*parent, name.clone())]),
            read if read.is_long() => ("list", Some(read.subject()), Vec::new()),
            read => ("read-attributes", Some(read.subject()), Vec::new()),
        };
        Self {
            action: action.to_owned(),
            inode,
            places,
            ..Self::new(asker, session, error)
        }
    }
}

/// Records of a command that does not change the namespace, without time and actor. Most such
/// commands come from the group itself and need no record.
#[expect(clippy::too_many_lines, reason = "one arm for each command")]
pub(crate) fn describe_command(kind: &CommandKind, outcome: &Outcome) -> Vec<Record<'static>> {
    let refusal = match outcome {
        Outcome::Administered(Err(error)) | Outcome::UserAdded(Err(error)) | Outcome::TokenIssued(Err(error)) => {
            Some(error.code)
        }
        _ => None,
    };
    let denied = refusal.filter(|&code| is_denial(code)).map(name_of);
    if denied.is_none() && !is_success(outcome) {
        return Vec::new();
    }

    let session = match outcome {
        Outcome::SessionOpened(session) => *session,
        _ => SessionId::SYSTEM,
    };
    let record = |action: &'static str, inode: Option<InodeId>, detail: String| Record {
        inode,
        denied: denied.clone(),
        detail: detail.into(),
        ..Record::new(Timestamp::default(), Actor::Group, session, action)
    };
    let (action, inode, detail) = match kind {
        CommandKind::OpenSession { label }
        | CommandKind::OpenUserSession { label, token: None, .. }
        | CommandKind::OpenConfinedSession { label, .. } => ("open-session", None, label.clone()),
        CommandKind::OpenUserSession {
            label, token: Some(id), ..
        } => ("open-session", None, format!("{label}, with token {id}")),
        CommandKind::OpenGatewaySession { label, token } => {
            ("open-session", None, format!("{label}, with token {token}"))
        }
        CommandKind::IssueGatewayToken { id, request, .. } => {
            let user = request.user.as_ref().map_or("the asker", PrincipalName::as_str);
            let action = if request.proof == Proof::S3Key {
                "add-s3-key"
            } else {
                "issue-token"
            };
            (
                action,
                None,
                format!("{id}: {} for {user} at gateways", request.permissions),
            )
        }
        CommandKind::SetRate(whose, rate) => (
            "set-rate",
            None,
            format!(
                "{whose}: {}",
                rate.map_or_else(|| "none".to_owned(), |rate| rate.to_string())
            ),
        ),
        CommandKind::AddUser { user, .. } => ("add-user", None, of_user(user)),
        CommandKind::SetUser { user, .. } => ("set-user", None, of_user(user)),
        CommandKind::ResolveConflict {
            inode,
            conflict,
            how,
            by,
        } => {
            let detail = format!("conflict {conflict}: {how:?}, by {by}");
            // Stored trails have this name, and all servers must write the same record.
            ("settle-conflict", Some(*inode), detail)
        }
        CommandKind::Tier(TierChange::SetClass(node, class)) => ("set-class", None, format!("storage-{node}: {class}")),
        CommandKind::Tier(TierChange::AddRule(directory, rule)) => (
            "add-tier-rule",
            Some(*directory),
            format!("to {} after {} s", rule.to, rule.after_s),
        ),
        CommandKind::Tier(TierChange::RemoveRules(directory, after_s)) => (
            "remove-tier-rule",
            Some(*directory),
            after_s.map_or_default(|it| format!("after {it} s")),
        ),
        CommandKind::Tier(TierChange::Release(class)) => ("release-class", None, class.to_string()),
        CommandKind::Tier(TierChange::SetRate(bytes)) => ("set-tier-limit", None, format!("{bytes} B/s")),
        CommandKind::Administer { node, action } => ("administer", None, format!("storage-{node}: {action:?}")),
        CommandKind::PauseResyncs(true) => ("pause-resyncs", None, String::new()),
        CommandKind::PauseResyncs(false) => ("resume-resyncs", None, String::new()),
        CommandKind::SetWriteFloor(level) => ("set-write-floor", None, level.to_string()),
        CommandKind::MoveMeta { server, place } => {
            let detail = format!("meta-{server} to {}, issue {}", place.address, place.issue);
            ("move-meta", None, detail)
        }
        CommandKind::Ban(ban) if *outcome == Outcome::Administered(Ok(())) => {
            let proof = ban
                .proof
                .iter()
                .fold(String::new(), |text, byte| text + &format!("{byte:02x}"));
            (
                "ban-meta",
                None,
                format!("meta-{}, issue {}, proof {proof}", ban.server, ban.issue),
            )
        }
        CommandKind::Removal(root, path, RemovalAction::Start) => ("start-removal", Some(*root), path.clone()),
        CommandKind::Removal(root, path, RemovalAction::Cancel) => ("cancel-removal", Some(*root), path.clone()),
        CommandKind::Convert => ("convert-meta", None, String::new()),
        CommandKind::Finalize(protocol) => ("finalize-upgrade", None, format!("protocol {protocol}")),
        CommandKind::MoveKeys { server, place } => {
            let detail = format!("keys-{server} to {}, issue {}", place.address, place.issue);
            ("move-keys", None, detail)
        }
        CommandKind::SetAuditDays(days) => ("set-audit", None, format!("should reach back {days} days")),
        CommandKind::IssueToken { id, request, .. } => {
            let holder = request.holder.as_ref().map_or("the asker", PrincipalName::as_str);
            let detail = format!("{id}: {} for {holder}, {} s", request.permissions, request.seconds);
            ("issue-token", Some(request.inode), detail)
        }
        CommandKind::RevokeToken { id, .. } => ("revoke-token", None, id.to_string()),
        CommandKind::SetVolume { directory, limits } => of_volume(*directory, VolumeChange::Limits(*limits)),
        CommandKind::ChangeVolume { directory, change } => of_volume(*directory, *change),
        CommandKind::ChangePrincipals { change, .. } => of_principals(change),
        CommandKind::Health(HealthCommand::Mute { code, seconds: 0 }) => ("unmute", None, code.to_string()),
        CommandKind::Health(HealthCommand::Mute { code, seconds }) => ("mute", None, format!("{code} for {seconds} s")),
        CommandKind::SetAudit(settings) => ("set-audit", None, of_audit(*settings)),
        CommandKind::ConfirmSnapshots(_) if let Outcome::Snapshots(Ok(made)) = outcome => {
            let made = made.iter().map(of_made);
            return made
                .map(|(root, detail)| record("create-snapshot", root, detail))
                .collect();
        }
        CommandKind::KeepBase(new) => ("clone", Some(new.target), format!("of inode {}", new.source)),
        CommandKind::ChangeSnapshots(change) => of_snapshots(change),
        CommandKind::ChangeFeed(change) if let Some(described) = of_feed(change) => described,
        CommandKind::Keys(KeyCommand::Record(event)) => of_keys(event),
        CommandKind::Keys(KeyCommand::Forget(volumes)) => {
            let details = volumes
                .iter()
                .map(|volume| format!("volume {volume}, which is removed"));
            return details.map(|detail| record("destroy-keys", None, detail)).collect();
        }
        CommandKind::Revoke(name) => ("revoke-certificates", None, name.to_string()),
        CommandKind::EmptyTrash(entries) => {
            let entries = entries.iter();
            return entries
                .map(|id| record("empty-trash", Some(id.inode), String::new()))
                .collect();
        }
        _ => return Vec::new(),
    };
    vec![record(action, inode, detail)]
}

fn of_audit(settings: AuditSettings) -> String {
    let hosts = if settings.hosts { "with" } else { "without" };
    format!("keeps {} bytes, {hosts} changes by hosts", settings.keep_bytes)
}

fn of_feed(change: &FeedChange) -> Option<(&'static str, Option<InodeId>, String)> {
    Some(match change {
        FeedChange::Add(name, feed) => ("add-feed", Some(feed.directory), name.to_string()),
        FeedChange::Remove(name) => ("remove-feed", None, name.to_string()),
        FeedChange::RecordWrites(true) => ("set-audit", None, "with writes".to_owned()),
        FeedChange::RecordWrites(false) => ("set-audit", None, WITHOUT_WRITES.to_owned()),
        FeedChange::Advance { .. } | FeedChange::SetMaxLag(..) => return None,
    })
}

const fn is_success(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::SessionOpened(_)
            | Outcome::Administered(Ok(()))
            | Outcome::UserAdded(Ok(_))
            | Outcome::Revoked(_)
            | Outcome::Snapshots(Ok(_))
            | Outcome::Base(Ok(_))
            | Outcome::TokenIssued(Ok(_))
    )
}

fn of_made(snapshot: &Snapshot) -> (Option<InodeId>, String) {
    (
        Some(snapshot.root),
        format!("{} as snapshot {}", snapshot.name, snapshot.id),
    )
}

fn of_snapshots(change: &SnapshotChange) -> (&'static str, Option<InodeId>, String) {
    let (action, detail) = match change {
        SnapshotChange::Remove(id) => ("remove-snapshot", format!("snapshot {id}")),
        SnapshotChange::Hold(id, until) => (
            "hold-snapshot",
            format!("snapshot {id} until {} (Unix time)", until.to_parts().0),
        ),
        SnapshotChange::Schedule(volume, Some(retention)) => {
            ("schedule-snapshots", format!("volume {volume}: {retention}"))
        }
        SnapshotChange::Schedule(volume, None) => ("schedule-snapshots", format!("volume {volume}: none")),
        SnapshotChange::NoteBackup(key, Some(_)) => ("backup", format!("{} to {}", key.path, key.url)),
        SnapshotChange::NoteBackup(key, None) => ("forget-backup", format!("{} to {}", key.path, key.url)),
        SnapshotChange::BeginStandby(standby) => ("follow-backup", standby.url.clone()),
        SnapshotChange::UpdateStandby(standby) => (
            "restore-backup",
            standby.restoring.clone().unwrap_or_else(|| "done".to_owned()),
        ),
        SnapshotChange::Promote(_) => ("promote", String::new()),
    };
    (action, None, detail)
}

fn of_volume(directory: InodeId, change: VolumeChange) -> (&'static str, Option<InodeId>, String) {
    let limit = |limit: Option<u64>| limit.map_or_else(|| "any".to_owned(), |limit| limit.to_string());
    let both = |limits: VolumeLimits| format!("{} bytes, {} inodes", limit(limits.bytes), limit(limits.inodes));
    let (action, detail) = match change {
        VolumeChange::Limits(limits) => ("set-volume", both(limits)),
        VolumeChange::Quota(account, limits) => ("set-quota", format!("{account}: {}", both(limits))),
        VolumeChange::InlineBytes(bytes) => ("set-volume", format!("files of up to {bytes} bytes are inline")),
        VolumeChange::RecordOpens(true) => ("set-volume", "opens are recorded".to_owned()),
        VolumeChange::RecordOpens(false) => ("set-volume", "opens are not recorded".to_owned()),
    };
    (action, Some(directory), detail)
}

fn of_principals(change: &PrincipalChange) -> (&'static str, Option<InodeId>, String) {
    let whole = |user, kind: &PrincipalKind| match kind {
        PrincipalKind::Person => of_user(user),
        PrincipalKind::Service => format!("{}, a service", of_user(user)),
        PrincipalKind::Host(map) => format!(
            "{}, a host for uids [{}] and gids [{}]",
            of_user(user),
            map.uids,
            map.gids
        ),
    };
    let (action, detail) = match change {
        PrincipalChange::Add(user, kind) | PrincipalChange::AddIfUidIsFree(user, kind) => {
            ("add-user", whole(user, kind))
        }
        PrincipalChange::Set(_, user, kind) => ("set-user", whole(user, kind)),
        PrincipalChange::Remove(_, name) => ("remove-user", name.to_string()),
        PrincipalChange::AddRole(name) => ("add-role", name.to_string()),
        PrincipalChange::SetRole(name, standing) => ("set-role", format!("{name}: {}", standing.name())),
        PrincipalChange::AddGroup(name, gid) => ("add-group", format!("{name}: gid {gid}")),
        PrincipalChange::SetGroup(name, standing) => ("set-group", format!("{name}: {}", standing.name())),
    };
    (action, None, detail)
}

fn of_keys(event: &KeyEvent) -> (&'static str, Option<InodeId>, String) {
    match event {
        KeyEvent::Fetch(volume) => ("fetch-keys", None, format!("volume {volume}")),
        KeyEvent::Rotate(volume) => ("rotate-keys", None, format!("volume {volume}")),
        KeyEvent::Shred(inode) => ("shred", Some(*inode), String::new()),
        KeyEvent::ShredVolume(volume) => ("shred", None, format!("volume {volume}")),
        KeyEvent::Destroy(volume, versions) => {
            let detail = format!("volume {volume}, version {}", list_versions(versions));
            ("destroy-keys", None, detail)
        }
        KeyEvent::SetCustodians => ("set-custodians", None, String::new()),
        KeyEvent::Backup(what) => ("back-up-keys", None, what.clone()),
        KeyEvent::Recover => ("recover-keys", None, String::new()),
        KeyEvent::Member(MemberEvent::Renew) => ("renew-certificate", None, String::new()),
        KeyEvent::Member(MemberEvent::Invite(name)) => ("invite", None, name.to_string()),
        KeyEvent::Member(MemberEvent::Join(how)) => ("join", None, how.clone()),
        KeyEvent::Member(MemberEvent::LogIn(how)) => ("log-in", None, how.clone()),
        KeyEvent::Member(MemberEvent::InviteMachines(what)) => ("invite-machines", None, what.clone()),
        KeyEvent::Member(MemberEvent::SetLogin(what)) => ("set-log-in", None, what.clone()),
    }
}

pub(crate) fn of_user(user: &User) -> String {
    let roles: Vec<&str> = user.roles.iter().map(PrincipalName::as_str).collect();
    let groups: Vec<String> = user.groups.iter().map(ToString::to_string).collect();
    let state = if user.disabled { "disabled" } else { "enabled" };
    format!(
        "{}: {state}, roles [{}], uid {}, gid {}, groups [{}]",
        user.name,
        roles.join(" "),
        user.uid,
        user.gid,
        groups.join(" ")
    )
}
