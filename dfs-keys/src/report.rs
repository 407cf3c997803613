//! What a key server tells the metadata leader, and what it learns in return.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{CheckIn, KEY_REPORT_MS, KeyReport, KeyServerAnswer, KeyServerRequest, LogMark};
use dfs_common::{ErrorCode, MetaId, Result, Role};
use dfs_consensus::ConsensusStatus;
use dfs_net::{BootInstant, wall_clock};
use tokio::time::{Instant, timeout_at};
use tracing::{debug, warn};

use crate::error::KeyError;
use crate::service::{KeyService, RECORD_WAIT};

/// A server that has only died counts as down before this time is over.
const UNREACHED_AFTER: Duration = Duration::from_secs(6);

/// After this long without an answer, a server elects nobody unless all others agree. The metadata
/// leader waits longer before it replaces a server without this one's confirmation.
const OUT_OF_TOUCH_AFTER: Duration = Duration::from_secs(3);

pub(crate) async fn run(service: Arc<KeyService>) {
    let mut leadership = service.consensus.leadership();
    let (mut is_refused, mut heard) = (false, Instant::now());
    loop {
        let (began, mut call) = (Instant::now(), std::pin::pin!(service.check_in()));
        let outcome = if let Ok(outcome) = timeout_at(heard + OUT_OF_TOUCH_AFTER, &mut call).await {
            outcome
        } else {
            *service.reporter.committed.lock() = LogMark::UNKNOWN;
            call.await
        };
        match outcome {
            Ok(()) => (is_refused, heard) = (false, began),
            Err(error) if error.code == ErrorCode::Unauthorized && !is_refused => {
                is_refused = true;
                warn!(%error, "the metadata leader refuses this server");
            }
            Err(error) => debug!(%error, "the metadata leader has not got this server's report"),
        }
        tokio::select! {
            Ok(()) = leadership.changed() => {}
            () = tokio::time::sleep(Duration::from_millis(KEY_REPORT_MS)) => {}
        }
    }
}

impl KeyService {
    /// Reports to the metadata leader, and learns which certificates and addresses are valid.
    pub(crate) async fn check_in(&self) -> Result<()> {
        // A deposed leader must not lower what its successor has reported.
        let leads = self.leads() && matches!(tokio::time::timeout(RECORD_WAIT, self.current()).await, Ok(Ok(_)));
        let requires = self.reporter.service_report.lock().requires.clone();
        let said = CheckIn {
            report: self.report(),
            token_key: self.signer.public_key(),
            issue: self.endpoint.credentials().issue(),
            clock: wall_clock(),
            configured: self.reporter.configured(),
            requires,
            committed: leads.then(|| self.consensus.status().last_applied),
            machine: self.reporter.machine.clone(),
            farthest: self.endpoint.farthest(),
            follows_moves: self.reporter.config.follow_moves,
        };
        let KeyServerAnswer::Validity(validity) = self.metadata.ask(KeyServerRequest::Report(Box::new(said))).await?
        else {
            return Err(KeyError::Unexpected.into());
        };
        self.endpoint.hear_time(validity.time);
        self.endpoint.refuse(&validity.revoked);
        self.endpoint.hear_key_servers(&validity.key_servers);
        self.endpoint.hear_names(
            &self
                .reporter
                .config
                .names
                .clone()
                .into_iter()
                .chain(validity.names.clone())
                .collect(),
        );
        self.metadata.group.hear(&validity.meta);
        let replaced = validity.revoked.iter().filter(|(name, _)| name.role == Role::Keys);
        self.reporter
            .replaced
            .learn(replaced.map(|(name, &issue)| (MetaId(name.number), issue)));
        *self.reporter.committed.lock() = validity.committed;
        *self.reporter.validity.lock() = Some(validity);
        Ok(())
    }

    /// Whether this server has applied everything that the metadata group knows to be committed.
    pub(crate) fn is_up_to_date(&self) -> bool {
        self.consensus.status().last_applied >= *self.reporter.committed.lock()
    }

    pub(crate) fn report(&self) -> KeyReport {
        let ((wrapper, wrapper_fault), vault) = (self.masters.condition(), self.known());
        let (engine, committed) = (self.consensus.status(), *self.reporter.committed.lock());
        let leads = self.consensus.confirmed_within(OUT_OF_TOUCH_AFTER);
        KeyReport {
            wrapper,
            wrapper_fault,
            serves: leads && self.master_of(&vault).is_some(),
            has_custodians: vault.master.is_some_and(|master| master.custodians.is_some()),
            leads,
            address: self.endpoint.local_address(),
            // Its log does not count for the group until it votes.
            log_index: engine.last_log_index.filter(|_| !engine.joining),
            is_behind: committed != LogMark::UNKNOWN && engine.last_entry < committed,
            unreached: self.unreached(&engine),
            room: self.reporter.room.report(),
            port_taken: self.endpoint.is_port_taken(),
            panics: engine.self_reports.get(&self.me).and_then(|own| own.panics.clone()),
            backups: self.backups.state(&vault),
            lost: self.lost.lock().clone().filter(|_| leads),
        }
    }

    fn unreached(&self, engine: &ConsensusStatus) -> BTreeSet<MetaId> {
        let mut leading = self.reporter.leading.lock();
        leading.take_if(|(term, _)| *term != engine.leadership.term);
        if !engine.leadership.is_self {
            return BTreeSet::new();
        }
        let (_, since) = leading.get_or_insert_with(|| (engine.leadership.term, BootInstant::now()));
        let silence = |id: &MetaId| {
            engine
                .answered_ms_ago
                .get(id)
                .map_or(since.elapsed(), |&ms| Duration::from_millis(ms))
        };
        let others = self.peers.ids().into_iter().filter(|&id| id != self.me);
        // Either end of a broken link makes a majority with the leader, so only one is named.
        let cut_off = engine.broken_links.iter().map(|&(from, to)| from.max(to));
        others
            .filter(|id| silence(id) > UNREACHED_AFTER)
            .chain(cut_off)
            .collect()
    }
}
