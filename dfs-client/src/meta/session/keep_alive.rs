//! Keeps the session alive, opens the next one if it has expired, and ends it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dfs_common::wire::meta::{KEEP_ALIVE_MS, KeepAlive, MetaRequest, MetaResponse};
use dfs_common::{Error, ErrorCode, InodeId, Result, SessionId};
use dfs_net::wall_clock;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Session;
use super::life::open_session;
use crate::leader::unexpected;
use crate::meta::reason::Reason;

/// How long anything waits for a report of open files. A recall waits too, so this is well below
/// the lease.
const REPORT_PATIENCE: Duration = Duration::from_millis(600);

impl Session {
    /// To be called before this mount gives up its last right to these inodes. Waits until the
    /// leader knows which of them are open here. From then on, mounts that change them call this
    /// one back. Without a kernel there is nothing to call it for.
    pub(crate) async fn report_opens(&self, inodes: &[InodeId]) {
        self.note_unleased(inodes);
        let is_unreported = || {
            let opens = self.opens.lock();
            inodes.iter().any(|&inode| opens.is_unreported(inode))
        };
        let until = Instant::now() + REPORT_PATIENCE;
        let mut heard = self.heard.subscribe();
        while self.leases.above.get().is_some() && is_unreported() {
            self.expired.notify_one();
            if tokio::time::timeout_at(until, heard.changed()).await.is_err() {
                return;
            }
        }
    }

    pub(crate) async fn report_all_opens(&self) {
        let all = self.opens.lock().all();
        self.report_opens(&all).await;
    }

    /// Those of these inodes that are open have to be checked (see `data::rechecks`).
    pub(crate) fn note_unleased(&self, inodes: &[InodeId]) {
        self.opens.lock().note_unleased(inodes);
    }

    pub(crate) fn take_unleased(&self) -> BTreeSet<InodeId> {
        self.opens.lock().take_unleased()
    }

    /// Waits until the group has confirmed this mount's session, or the mount has a new one.
    pub(crate) async fn confirmed(&self, deadline: Instant) -> Result<()> {
        let (mut heard, mut refused) = (self.heard.subscribe(), self.refused.subscribe());
        let session = self.id();
        self.expired.notify_one();
        tokio::select! {
            biased;
            _ = heard.changed() => Ok(()),
            Ok(refused) = refused.wait_for(Option::is_some) => refused.clone().map_or(Ok(()), Err),
            () = tokio::time::sleep_until(deadline) => Err(Reason::NotRenewed(session).into()),
        }
    }

    /// Whether this session, or a later one, was ended although the mount had kept it alive.
    pub(crate) fn was_evicted(&self, session: SessionId) -> bool {
        session.0 <= self.evicted.load(Ordering::Acquire)
    }

    /// Sends the next report of open files at once.
    pub(crate) fn report_soon(&self) {
        self.expired.notify_one();
    }

    /// Why the cluster refuses this mount, if it does. A log-in or an administrator can cure that,
    /// so keep-alives go on. Calls fail, and other background work rests.
    pub(crate) fn lockout(&self) -> Option<Error> {
        self.refused.borrow().clone()
    }

    /// The pause before a request is repeated. It lasts for as long as a lockout.
    pub(crate) async fn pause_until_admitted(&self, pause: Duration) {
        tokio::time::sleep(pause).await;
        let _ = self.refused.subscribe().wait_for(Option::is_none).await;
    }

    fn lock_out(&self, error: &Error) {
        if self.refused.send_replace(Some(error.clone())).is_none() {
            tracing::error!("the cluster refuses this mount: {error}");
        }
    }

    pub(crate) async fn tell_losses(self: Arc<Self>, stop: CancellationToken) {
        stop.run_until_cancelled(self.losses.keep_telling(&self.leader, &self.own.label))
            .await;
    }

    /// Keeps the session alive, until `stop`.
    pub(crate) async fn keep_alive(self: Arc<Self>, stop: CancellationToken) {
        let mut ticker = tokio::time::interval(Duration::from_millis(KEEP_ALIVE_MS));
        ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = self.expired.notified() => {}
                _ = ticker.tick() => {}
            }
            // If the leader asks for the whole list, it is sent at once, so that an unlink need not
            // wait another second.
            for _ in 0..2 {
                match self.report().await {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) if error.code == ErrorCode::SessionExpired => {
                        self.start_anew().await;
                        break;
                    }
                    Err(error) if error.code.is_lockout() => {
                        self.lock_out(&error);
                        break;
                    }
                    Err(error) => {
                        tracing::debug!(%error, "a keep-alive was not answered");
                        break;
                    }
                }
            }
        }
    }

    /// Returns `true` if the leader wants the whole list.
    async fn report(&self) -> Result<bool> {
        let _no_creation = self.reports.write().await;
        self.reporting.send_replace(true);
        let life = Arc::clone(&self.life.borrow());
        let sent_ms = self.now_ms();
        let report = self.opens.lock().next_report();
        let asked = wall_clock();
        let request = MetaRequest::KeepAlive(KeepAlive {
            session: life.id,
            routing: self.routing.current().version,
            all: report.all,
            opened: report.opened,
            closed: report.closed,
            report: report.report,
            clock: asked,
            configured: self.leader.configured(),
            panics: dfs_tasks::recent(),
            keys: self.keys.followed(),
            farthest: self.leader.network.farthest(),
        });
        let deadline = Instant::now() + Duration::from_millis(2 * KEEP_ALIVE_MS);
        let what = || "keep-alive".to_owned();
        let answer = self.leader.ask(&request, deadline, Duration::ZERO, &what).await;
        self.reporting.send_replace(false);
        match answer {
            Ok(MetaResponse::KeepAlive(answer)) => {
                life.heard_ms.fetch_max(sent_ms, Ordering::AcqRel);
                self.refused.send_if_modified(|refused| refused.take().is_some());
                if answer.send_all {
                    self.opens.lock().start_over();
                } else {
                    self.opens.lock().reported();
                }
                self.heard.send_modify(|count| *count += 1);
                self.file_clock.learn((asked, wall_clock()), answer.time);
                self.keys.hear(life.id, answer.keys);
                self.leader.network.hear(&answer.notices);
                *life.recorded.lock() = answer.notices.recorded;
                if let Some(table) = answer.routing {
                    self.routing.learn(table);
                }
                Ok(answer.send_all)
            }
            other => {
                self.opens.lock().start_over();
                other.and_then(|_| Err(unexpected("a keep-alive")))
            }
        }
    }

    async fn start_anew(&self) {
        let old = self.id();
        if self.is_leased() {
            self.evicted.store(old.0, Ordering::Release);
        }
        let deadline = Instant::now() + Duration::from_millis(10 * KEEP_ALIVE_MS);
        match open_session(&self.leader, &self.own, &self.file_clock, deadline).await {
            Ok(life) => {
                tracing::warn!(
                    "session {old} of this mount has ended, and with it its locks and unsent writes (session {})",
                    life.id
                );
                self.opens.lock().start_over();
                self.leases.clear();
                self.ahead.clear();
                self.life.send_replace(life);
                // An answer to the old session may have come in between. Later ones are ignored.
                self.leases.clear();
                self.refused.send_replace(None);
                self.heard.send_modify(|count| *count += 1);
            }
            Err(error) if error.code.is_lockout() => self.lock_out(&error),
            Err(error) => {
                tracing::warn!(%error, "session {old} expired and no new one could be opened");
                self.refused.send_replace(None);
            }
        }
    }

    /// Ends the session. Without this, the group would end it after the lease.
    pub(crate) async fn end(&self, deadline: Instant) {
        self.end_other(self.id(), deadline).await;
    }

    /// The same for any session of this certificate.
    pub(crate) async fn end_other(&self, session: dfs_common::SessionId, deadline: Instant) {
        let request = MetaRequest::CloseSession { session };
        let what = || "end of the session".to_owned();
        if let Err(error) = self.leader.ask(&request, deadline, Duration::ZERO, &what).await {
            tracing::debug!(%error, "the session was not closed");
        }
    }
}
