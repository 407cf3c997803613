//! The mover: carries out the rules, pass after pass.
//!
//! Several may run. The group accepts the reports of one, and the others wait until that is silent.
//! Two at a time would only waste work, since each move is guarded.

use std::time::Duration;

use dfs_client::{AdminClient, Client};
use dfs_command::{Outcome, moment};
use dfs_common::units::readable_size;
use dfs_common::wire::tiering::{DEFAULT_RATE_BYTES, MOVER_REPORT_S, MoverReport, PassTotals, Tiering};
use dfs_common::{ErrorCode, Result, SessionId, Timestamp};
use tokio::time::{Instant, sleep};

use super::pass::Pass;
use crate::admin::Admin;

/// How often the mover looks for new rules and a new limit, and reports a pass under way.
const LOOK_EVERY: Duration = Duration::from_secs(2);

struct Service<'a> {
    admin: AdminClient,
    client: &'a Client,
    host: String,
    every: Duration,
    last: Option<(Timestamp, PassTotals)>,
    /// When the last pass ended, and when its rules had changed.
    ended: Option<(Instant, Timestamp)>,
    reported: Option<Instant>,
}

/// Runs until it is dropped. `every` is the longest pause between two passes.
pub async fn run(admin: &Admin, host: String, every: Duration) -> Outcome<std::convert::Infallible> {
    let mut service = Service {
        admin: admin.client().await?,
        client: admin.files().await?,
        host,
        every,
        last: None,
        ended: None,
        reported: None,
    };
    let mut complaint = None;
    loop {
        match service.step().await {
            Err(error)
                if error.code.is_forbidden() || error.code.is_lockout() || error.code == ErrorCode::Unauthorized =>
            {
                return Err(error.into());
            }
            Err(error) if complaint.replace(error.code) != Some(error.code) => {
                crate::report::note(&format!("waiting: {error}"));
            }
            Err(_) => {}
            Ok(()) => complaint = None,
        }
        sleep(LOOK_EVERY).await;
    }
}

impl Service<'_> {
    async fn report(&self, running: Option<PassTotals>) -> Result<()> {
        let report = MoverReport {
            session: SessionId::SYSTEM,
            host: self.host.clone(),
            running,
            last: self.last.clone(),
        };
        self.client.report_as_mover(report).await
    }

    /// No file waits for much more than half the age that its rule names.
    fn is_due(&self, tiering: &Tiering) -> bool {
        let ages = tiering
            .rules
            .values()
            .flatten()
            .map(|rule| Duration::from_secs(rule.after_s / 2));
        let Some(pause) = ages.min() else { return false };
        self.ended
            .is_none_or(|(at, changed)| changed != tiering.changed || at.elapsed() >= pause.min(self.every))
    }

    async fn step(&mut self) -> Result<()> {
        let (tiering, paths) = self.admin.tiering().await?;
        if self.last.is_none() {
            self.last = tiering.mover.as_ref().and_then(|(_, report)| report.last.clone());
        }
        let is_due = self.is_due(&tiering);
        if !is_due && self.reported.is_some_and(|at| at.elapsed().as_secs() < MOVER_REPORT_S) {
            return Ok(());
        }
        self.reported = None;
        self.report(is_due.then(PassTotals::default)).await?;
        if is_due {
            let pass = Pass::new(self.client, 1);
            pass.mover.set_rate(tiering.rate_bytes.unwrap_or(DEFAULT_RATE_BYTES));
            tokio::select! {
                biased;
                done = pass.by_rules(&tiering, &paths) => done?,
                ended = self.watch(&pass, tiering.changed) => return ended,
            }
            let totals = pass.totals();
            if totals.moved + totals.failed > 0 {
                let (size, error) = (
                    readable_size(totals.moved_bytes),
                    totals.last_error.as_ref().map_or_default(|it| format!(": {it}")),
                );
                crate::report::step(&format!(
                    "moved {} files ({size}); {} were busy, {} failed{error}",
                    totals.moved, totals.busy, totals.failed
                ));
            }
            (self.last, self.ended) = (Some((moment::now(), totals)), Some((Instant::now(), tiering.changed)));
            self.report(None).await?;
        }
        self.reported = Some(Instant::now());
        Ok(())
    }

    /// Reports a pass, and gives it the present limit. Returns when the rules have changed, or
    /// another mover has taken over.
    async fn watch(&self, pass: &Pass<'_>, changed: Timestamp) -> Result<()> {
        loop {
            sleep(LOOK_EVERY).await;
            // With the files that are under way, so that a large one shows progress.
            let totals = PassTotals {
                moved_bytes: pass.mover.copied_bytes(),
                ..pass.totals()
            };
            if let Err(error) = self.report(Some(totals)).await
                && error.code == ErrorCode::Busy
            {
                return Err(error);
            }
            match self.admin.tiering().await {
                Ok((now, _)) if now.changed != changed => return Ok(()),
                Ok((now, _)) => pass.mover.set_rate(now.rate_bytes.unwrap_or(DEFAULT_RATE_BYTES)),
                Err(_) => {}
            }
        }
    }
}
