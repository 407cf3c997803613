//! Applies batches of commands. Apart from an import, nothing else writes rows.

use std::borrow::Cow;
use std::sync::Arc;

use dfs_common::{ErrorCode, RoutingTable};

use super::applier::{Applier, Ask};
use super::changes::Condition;
use super::machine::State;
use super::once;
use super::snapshots::catalog::Catalog;
use crate::command::{Command, CommandKind, Outcome};
use crate::obstacle::OpError;
use crate::rows::Counters;
use crate::store::{self, Batch, Overlay, Store, StoreError, keys};
use crate::volumes::{self, Cause};

type Work<'a, S> = dyn Fn(&mut Applier<'_, S>) -> Result<Vec<Outcome>, StoreError> + 'a;

impl<S: Store> State<S> {
    /// Applies commands in order, and commits their rows in one batch with `position`. Returns the
    /// outcome of each command, in the same order. A command that cannot be carried out has an
    /// outcome that says so.
    ///
    /// # Errors
    /// Errors of the store only. Nothing of the batch is visible then.
    pub fn apply(&self, commands: &[Command], position: &[u8]) -> Result<Vec<Outcome>, StoreError> {
        self.in_batch(position, &|applier| {
            commands.iter().map(|command| applier.apply(command)).collect()
        })
    }

    pub(super) fn in_batch(&self, position: &[u8], work: &Work<'_, S>) -> Result<Vec<Outcome>, StoreError> {
        let (audit, parents) = &mut *self.applying.lock();
        let (routing, snapshots, before) = {
            let cache = self.cache.read();
            (Arc::clone(&cache.routing), Arc::clone(&cache.snapshots), cache.counters)
        };
        let mut applier = Applier {
            rows: Overlay::with_parents(&self.store.inner, std::mem::take(parents)),
            hasher: self.hasher.as_ref(),
            counters: before,
            routing: Cow::Borrowed(routing.as_ref()),
            snapshots: Cow::Borrowed(snapshots.as_ref()),
            audit,
            cluster: self.cluster,
            is_frozen: super::byzantine::Conversions::read(&self.store)?.is_frozen,
        };
        let outcomes = work(&mut applier)?;

        applier.forget_departures()?;
        let mut counters = applier.counters;
        let changed_routing = match applier.routing {
            Cow::Borrowed(_) => None,
            Cow::Owned(table) => Some(Arc::new(table)),
        };
        let changed_snapshots = match applier.snapshots {
            Cow::Borrowed(_) => None,
            Cow::Owned(catalog) => Some(Arc::new(catalog.with_live_list())),
        };
        let known_parents = applier.rows.take_parents();
        let mut batch = applier.rows.into_batch();
        counters.audit_segment = audit.store_into(&mut batch);
        if counters != before {
            batch.put(keys::COUNTERS, store::encode(&counters)?);
        }
        if let Some(table) = &changed_routing {
            super::routing_rows::change(&self.store, &mut batch, &routing, table)?;
        }
        batch.put(keys::POSITION, position.to_vec());
        self.commit(batch, (counters, audit.records()), changed_routing, changed_snapshots)?;
        *parents = known_parents;
        Ok(outcomes)
    }

    fn commit(
        &self,
        batch: Batch,
        (counters, records): (Counters, u64),
        routing: Option<Arc<RoutingTable>>,
        snapshots: Option<Arc<Catalog>>,
    ) -> Result<(), StoreError> {
        self.store.inner.pace(&batch)?;
        let mut cache = self.cache.write();
        if let Some(shadow) = &mut cache.shadow {
            shadow.before(&self.store.inner, &batch)?;
        }
        self.store.inner.commit(batch)?;
        cache.counters = counters;
        cache.records = records;
        if let Some(routing) = routing {
            cache.routing = routing;
        }
        if let Some(snapshots) = snapshots {
            cache.snapshots = snapshots;
        }
        Ok(())
    }
}

impl<S: Store> Applier<'_, S> {
    fn apply(&mut self, command: &Command) -> Result<Outcome, StoreError> {
        let (asker, once, kind) = match &command.kind {
            CommandKind::Once { id, asker, command } => (Some(*asker), Some((*id, *asker)), command.as_ref()),
            CommandKind::By { asker, command } => (Some(*asker), None, command.as_ref()),
            kind => (None, None, kind),
        };
        if let Some((id, asker)) = once
            && let Some(outcome) = once::outcome(&self.rows, id, asker)?
        {
            return Ok(outcome);
        }
        if self.is_frozen {
            let is_repeated = matches!(kind, CommandKind::Convert);
            return Ok(if is_repeated {
                Outcome::Administered(Ok(()))
            } else {
                Outcome::Frozen
            });
        }
        let ask = (command.time, asker);
        self.rows.begin_command();
        let outcome = self.execute(kind, ask)?;
        // Changes of sessions are accounted for where they are made.
        if !matches!(
            kind,
            CommandKind::Change(_)
                | CommandKind::ChangeOfFormat18(_)
                | CommandKind::CheckedChange(_)
                | CommandKind::VisitorChange(..)
                | CommandKind::Changes(_)
                | CommandKind::HeldChanges(_)
        ) && let Err(OpError::Store(error)) = volumes::account(&mut self.rows, &self.counters, Cause::System)
        {
            return Err(error);
        }
        // Only `empty_trash` knows which of its entries existed.
        if !matches!(kind, CommandKind::EmptyTrash(_)) {
            self.audit.record_command(&self.rows, ask, kind, &outcome)?;
        }
        if let Some(request) = once {
            once::remember(&mut self.rows, request, &outcome)?;
        }
        match kind {
            // These hold for snapshots too: nobody could change the file before its length was
            // found, and a key that is wrapped again is the same key.
            CommandKind::FoundLength(_) | CommandKind::Keys(_) => self.rows.keep(),
            _ => self.keep()?,
        }
        Ok(outcome)
    }

    /// Each kind of command has a function of its own.
    #[expect(clippy::too_many_lines, reason = "one arm for each command")]
    fn execute(&mut self, kind: &CommandKind, ask: Ask) -> Result<Outcome, StoreError> {
        let (time, _) = ask;
        match kind {
            CommandKind::OpenSession { label } => self.open_host_session(label, ask),
            CommandKind::OpenUserSession { label, user, token } => self.open_user_session(label, (*user, *token), time),
            CommandKind::OpenConfinedSession { label, user, secret } => {
                self.open_confined_session(label, (*user, *secret), time)
            }
            CommandKind::EndSessions { sessions } => self.end_sessions(sessions, ask),
            CommandKind::IssueToken {
                id,
                by,
                within,
                request,
                signer,
            } => self.issue_token((*id, *by, *within), request, signer, time),
            CommandKind::RevokeToken { id, by } => self.revoke_token(*id, *by),
            CommandKind::AddUser { user, secret } => self.add_user((user, *secret), time),
            CommandKind::SetUser { id, user } => self.set_user(*id, user),
            CommandKind::RenewCapabilities => self.renew_capabilities(time),
            CommandKind::SetVolume { directory, limits } => self.set_volume(*directory, *limits),
            CommandKind::Allow {
                session,
                volume,
                file,
                needed,
                wanted,
            } => self.allow((*volume, *session, None), *file, (*needed, *wanted)),
            CommandKind::AllowOwner(it) => {
                self.allow((it.volume, it.session, Some(it.owner)), it.file, (it.needed, it.wanted))
            }
            CommandKind::ChangeVolume { directory, change } => self.change_volume(*directory, *change),
            CommandKind::ChangePrincipals { change, secret } => self.change_principals(change, *secret, time),
            CommandKind::Change(request) => self.change(request, Condition::Format15, time).map(Outcome::from),
            CommandKind::ChangeOfFormat18(request) => {
                self.change(request, Condition::Format18, time).map(Outcome::from)
            }
            CommandKind::CheckedChange(request) => self.change(request, Condition::Checked, time).map(Outcome::from),
            CommandKind::VisitorChange(token, request) => self
                .change(request, Condition::Visitor(*token), time)
                .map(Outcome::from),
            CommandKind::ImportUsers { users, secret } => self.import_users(users, *secret, ask),
            CommandKind::Changes(all) => self.changes(all.iter().map(|request| (request, Condition::Format15)), time),
            CommandKind::HeldChanges(all) => self.changes(
                all.iter().map(|it| (&it.request, Condition::Premise(&it.premise))),
                time,
            ),
            CommandKind::Reserve { session, known, count } => {
                self.reserve(*session, *known, *count).map(Outcome::Reserved)
            }
            CommandKind::Release(hold) => self.release(*hold).map(Outcome::Released),
            CommandKind::HoldOutsideVolumes { hold, directory, files } => {
                self.hold_outside_volumes(*hold, *directory, files)
            }
            CommandKind::Hold { hold, directory, files } => self.hold_existing(*hold, *directory, files),
            CommandKind::ReleaseReported(hold) => self.release_reported(*hold).map(Outcome::Released),
            CommandKind::AllowInodes(request) => self.allow_inodes(request),
            CommandKind::FoundLength(found) => self.found_length(found, time),
            CommandKind::EmptyTrash(entries) => self.empty_trash(entries, ask),
            CommandKind::Purged { inodes } => self.purged(inodes, time),
            CommandKind::Abandon { session, end } => self.abandon(*session, *end, time),
            CommandKind::Removal(root, path, action) => self.change_removal((*root, path), *action, ask),
            CommandKind::RemovalStep(root, claimed) => self.removal_step(*root, claimed, time),
            CommandKind::Swept(numbers) => Ok(self.swept(numbers)),
            CommandKind::Diverged(divergence) => self.diverged(divergence, time),
            CommandKind::Reconciled {
                chunk,
                node,
                conflict,
                end_bytes,
            } => self.reconciled((*chunk, *end_bytes), *conflict, *node, time),
            CommandKind::ResolveConflict {
                inode,
                conflict,
                how,
                by,
            } => self.resolve_conflict((*inode, *conflict), *how, by, time),
            CommandKind::Administer { node, action } => Ok(self.administer(*node, *action)),
            CommandKind::MoveMeta { server, place } => Ok(self.move_meta(*server, *place)),
            CommandKind::PauseResyncs(true) => Ok(self.pause_resyncs()),
            CommandKind::PauseResyncs(false) => Ok(self.resume_resyncs()),
            CommandKind::SetWriteFloor(level) => Ok(self.set_write_floor(*level)),

            CommandKind::ClusterAt(version, _) if *version != self.routing.version => Ok(Outcome::Done),
            CommandKind::Cluster(events) | CommandKind::ClusterAt(_, events) => Ok(self.change_cluster(events)),
            CommandKind::Ban(ban) => self.ban(ban),
            CommandKind::Convert => self.convert(),
            CommandKind::Finalize(protocol) | CommandKind::BeginWith(protocol) => self.finalize(*protocol),
            CommandKind::Health(health) => self.note_health(health, time),
            CommandKind::Keys(command) => self.change_keys(command),
            CommandKind::Revoke(name) => self.revoke(*name),
            CommandKind::Denied { denials, omitted } => self.audit.record_denials(&self.rows, time, denials, *omitted),
            CommandKind::Opened(opens) => self.audit.record_opens(&self.rows, time, opens),
            CommandKind::Checkpoint => self.audit.fix_checkpoint(&mut self.rows, self.cluster),
            CommandKind::SetAudit(settings) => self.set_audit(*settings),
            CommandKind::SetAuditDays(days) => self.set_audit_days(*days),
            CommandKind::MoveKeys { server, place } => self.move_keys(*server, *place),
            CommandKind::BeginEvents => self.begin_events(),
            CommandKind::ChangeFeed(change) => self.change_feed(change),
            CommandKind::BeginSnapshots(new) => self.begin_snapshots(new, time),
            CommandKind::ConfirmSnapshots(ids) => self.confirm_snapshots(ids),
            CommandKind::AbandonSnapshots => self.abandon_snapshots(),
            CommandKind::ChangeSnapshots(change) => self.change_snapshots(change, time),
            CommandKind::KeepBase(new) => self.keep_base(new, time),
            CommandKind::ReleaseBases(claims) => self.release_bases(claims, time),
            CommandKind::CollectSnapshots => self.collect_snapshots(),
            CommandKind::IssueGatewayToken {
                id,
                by,
                request,
                signer,
            } => self.issue_gateway_token((*id, *by), request, signer, time),
            CommandKind::OpenGatewaySession { label, token } => self.open_gateway_session(label, *token, ask),
            CommandKind::SetRate(whose, rate) => self.set_rate(whose, *rate),
            CommandKind::Tier(change) => self.change_tiering(change, time),
            CommandKind::By { .. } | CommandKind::Once { .. } => {
                Ok(Outcome::Administered(Err(ErrorCode::BadMessage.into())))
            }
        }
    }
}
