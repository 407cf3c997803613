//! The audit trail: `apply` adds to it what each command did, and who asked for that. So all
//! servers have the same records.

use dfs_audit::{Actor, Changes, Checkpoint, Receipts, Record, RecordedPlace, SEGMENT_BYTES, Trail};
use dfs_common::confined::ConfinedHost;
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::meta::ChangeRequest;
use dfs_common::{ClusterId, NodeName, SessionId, Timestamp, User, UserId};

use super::people::profile;
use super::rows::{AuditRow, SessionRow};
use crate::audit::{describe_command, name_of, of_user};
use crate::command::{CommandKind, Denial, Open, Outcome};
use crate::rows::Counters;
use crate::store::{self, Batch, Overlay, Rows, StoreError, keys};

/// The end of the trail, and what is recorded.
#[derive(Debug)]
pub(super) struct Audit {
    trail: Trail,
    settings: AuditSettings,
}

impl Audit {
    pub(super) fn load<R: Rows + ?Sized>(rows: &R, counters: &Counters) -> Result<Self, StoreError> {
        let missing = || StoreError::Broken("the audit trail has no open segment".into());
        let (first, end) = (keys::audit_segment(0), keys::audit_segment(u64::MAX));
        let oldest = rows.scan(&first, &end, 1)?;
        let oldest = oldest
            .first()
            .and_then(|(key, _)| keys::first_id(key))
            .ok_or_else(missing)?;
        let number = counters.audit_segment;
        let open = rows.get(&keys::audit_segment(number))?.ok_or_else(missing)?;
        let row: AuditRow = store::get(rows, &keys::AUDIT)?.unwrap_or_default();
        Ok(Self {
            trail: Trail::open(oldest, number, open)?,
            settings: row.settings,
        })
    }

    pub(super) const fn records_hosts(&self) -> bool {
        self.settings.hosts
    }

    /// The number that the next record gets.
    pub(super) const fn records(&self) -> u64 {
        self.trail.head().records()
    }

    /// The segment that the next record goes to.
    pub(super) const fn segment(&self) -> u64 {
        self.trail.number()
    }

    pub(super) const fn receipts(&self) -> &Receipts {
        self.trail.receipts()
    }

    /// The segments that this batch removes.
    pub(super) const fn removed(&self) -> &std::ops::Range<u64> {
        self.trail.removed()
    }

    pub(super) fn push(&mut self, record: &Record<'_>) {
        let segments_max = self.settings.keep_bytes / SEGMENT_BYTES as u64;
        self.trail.push(record, segments_max);
    }

    /// Adds new segments to the batch. Returns the number of the open one.
    pub(super) fn store_into(&mut self, batch: &mut Batch) -> u64 {
        let Changes { written, removed } = self.trail.take_changes();
        for (number, segment) in written {
            batch.put(keys::audit_segment(number), segment);
        }
        removed.for_each(|number| batch.delete(keys::audit_segment(number)));
        self.trail.number()
    }
}

/// Who has asked for a command. `None`: the group itself.
type Requester = Option<NodeName>;

/// Recording.
impl Audit {
    /// The beginning of a record about a change of the namespace. `None`: it gets none.
    pub(super) fn begin_change<'a>(
        &self,
        (time, session): (Timestamp, &SessionRow),
        user: Option<&'a dfs_common::actor::Actor>,
        request: &ChangeRequest,
    ) -> Option<Record<'a>> {
        let by = match user {
            Some(user) if user.map.is_some() => on_host(user.asker.as_str(), request.caller.uid),
            Some(user) => Actor::User(user.asker.as_str().into()),
            None if !self.settings.hosts => return None,
            None => Actor::Local {
                host: session.client,
                uid: request.caller.uid,
            },
        };
        Some(Record::new(time, by, request.session, ""))
    }

    /// Records any other command.
    pub(super) fn record_command<R: Rows + ?Sized>(
        &mut self,
        rows: &R,
        (time, asker): (Timestamp, Requester),
        kind: &CommandKind,
        outcome: &Outcome,
    ) -> Result<(), StoreError> {
        for record in describe_command(kind, outcome) {
            let by = actor(rows, asker)?;
            self.push(&Record { time, by, ..record });
        }
        Ok(())
    }

    pub(super) fn record_end<R: Rows + ?Sized>(
        &mut self,
        rows: &R,
        (time, asker): (Timestamp, Requester),
        session: SessionId,
    ) -> Result<(), StoreError> {
        self.push(&Record::new(time, actor(rows, asker)?, session, "end-session"));
        Ok(())
    }

    /// Records a user whom an import has added.
    pub(super) fn record_imported<R: Rows + ?Sized>(
        &mut self,
        rows: &R,
        (time, asker): (Timestamp, Requester),
        user: &User,
    ) -> Result<(), StoreError> {
        self.push(&Record {
            detail: of_user(user).into(),
            ..Record::new(time, actor(rows, asker)?, SessionId::SYSTEM, "add-user")
        });
        Ok(())
    }

    /// Records what the leader has refused.
    pub(super) fn record_denials<R: Rows + ?Sized>(
        &mut self,
        rows: &R,
        time: Timestamp,
        denials: &[Denial],
        omitted: u64,
    ) -> Result<Outcome, StoreError> {
        for denial in denials {
            let by = actor(rows, Some(acting_in(rows, denial.asker, denial.session)?))?;
            let places = denial.places.iter();
            let mut places = places.map(|(directory, name)| RecordedPlace::new(*directory, name.as_bytes()));
            self.push(&Record {
                inode: denial.inode,
                at: places.next(),
                to: places.next(),
                denied: Some(name_of(denial.code)),
                detail: denial.detail.as_str().into(),
                ..Record::new(time, by, denial.session, denial.action.as_str())
            });
        }
        if omitted > 0 {
            let mut record = Record::new(time, Actor::Group, SessionId::SYSTEM, "omitted");
            record.detail = format!("{omitted} more refusals").into();
            self.push(&record);
        }
        Ok(Outcome::Done)
    }

    pub(super) fn record_opens<R: Rows + ?Sized>(
        &mut self,
        rows: &R,
        time: Timestamp,
        opens: &[Open],
    ) -> Result<Outcome, StoreError> {
        for open in opens {
            let by = match (
                actor(rows, Some(acting_in(rows, open.asker, open.session)?))?,
                open.uid,
                UserId::of(open.asker),
            ) {
                (Actor::Certificate(host), Some(uid), _) => Actor::Local { host, uid },
                (Actor::User(name), Some(uid), Some(id)) if profile(rows, id)?.kind.map().is_some() => {
                    on_host(&name, uid)
                }
                (by, ..) => by,
            };
            let action = if open.uid.is_some() { "open" } else { "get-capability" };
            self.push(&Record {
                inode: Some(open.inode),
                detail: "to read".into(),
                ..Record::new(time, by, open.session, action)
            });
        }
        Ok(Outcome::Done)
    }

    pub(super) fn set<S: Rows + ?Sized>(
        &mut self,
        rows: &mut Overlay<'_, S>,
        settings: AuditSettings,
    ) -> Result<(), StoreError> {
        self.settings = settings;
        change_row(rows, |row| row.settings = settings)
    }

    /// Fixes the root of the tree, so that all servers sign the same one.
    pub(super) fn fix_checkpoint<S: Rows + ?Sized>(
        &self,
        rows: &mut Overlay<'_, S>,
        cluster: ClusterId,
    ) -> Result<Outcome, StoreError> {
        let checkpoint = Checkpoint::new(cluster, self.trail.head());
        change_row(rows, |row| row.checkpoint = Some(checkpoint))?;
        Ok(Outcome::Done)
    }
}

/// A user of a mapped host, by the uid in the cluster.
fn on_host(host: &str, uid: u32) -> Actor<'static> {
    Actor::User(format!("{host}/{uid}").into())
}

fn actor<R: Rows + ?Sized>(rows: &R, asker: Requester) -> Result<Actor<'static>, StoreError> {
    let Some(asker) = asker else { return Ok(Actor::Group) };
    if let Some(host) = ConfinedHost::of(asker) {
        return Ok(Actor::User(String::from(host.name()).into()));
    }
    let user: Option<User> = match UserId::of(asker) {
        Some(id) => super::people::user(rows, id)?,
        None => None,
    };
    Ok(match user {
        Some(user) => Actor::User(String::from(user.name).into()),
        None => Actor::Certificate(asker),
    })
}

fn change_row<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    change: impl FnOnce(&mut AuditRow),
) -> Result<(), StoreError> {
    let mut row: AuditRow = store::get(rows, &keys::AUDIT)?.unwrap_or_default();
    change(&mut row);
    rows.put(keys::AUDIT, store::encode(&row)?);
    Ok(())
}

/// A gateway asks in the name of the user whose session it is.
fn acting_in<R: Rows + ?Sized>(rows: &R, asker: NodeName, session: SessionId) -> Result<NodeName, StoreError> {
    let row: Option<SessionRow> = store::get(rows, &keys::session(session))?;
    Ok(row
        .filter(|row| row.client == asker)
        .and_then(|row| row.user)
        .map_or(asker, NodeName::from))
}
