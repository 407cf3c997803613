//! Changes that this mount had acknowledged and then lost, for its log, its metrics and the
//! cluster's health.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::MetaRequest;
use dfs_common::{Error, ErrorCode};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::leader::Leader;

/// A new leader keeps the finding for a little longer than this, unless it hears of it again.
const TELL_EVERY: Duration = Duration::from_secs(3);
const TELL_FOR: Duration = Duration::from_hours(1);

#[derive(Clone, Debug)]
struct Loss {
    number: u64,
    at: Instant,
    /// Only this leaves the mount, since a text may have the names of files.
    code: ErrorCode,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Losses(watch::Sender<Option<Loss>>);

impl Losses {
    pub(crate) fn note(&self, error: &Error) {
        tracing::error!("{error}");
        self.0.send_modify(|last| {
            let number = last.as_ref().map_or(0, |last| last.number) + 1;
            let (at, code) = (Instant::now(), error.code);
            *last = Some(Loss { number, at, code });
        });
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.borrow().as_ref().map_or(0, |last| last.number)
    }

    /// The age and the cause of the last one, for the mount's next program.
    pub(crate) fn last(&self) -> Option<(Duration, ErrorCode)> {
        self.0.borrow().as_ref().map(|last| (last.at.elapsed(), last.code))
    }

    /// Like all counters of a new program, the count begins anew.
    pub(crate) fn inherit(&self, (age, code): (Duration, ErrorCode)) {
        let at = Instant::now().checked_sub(age);
        self.0.send_replace(at.map(|at| Loss { number: 0, at, code }));
    }

    /// Never returns.
    pub(crate) async fn keep_telling(&self, leader: &Arc<Leader>, label: &str) {
        let mut last = self.0.subscribe();
        loop {
            let recent = last.borrow_and_update().clone().filter(|it| it.at.elapsed() < TELL_FOR);
            let Some(Loss { at, code, .. }) = recent else {
                let _ = last.changed().await;
                continue;
            };
            let (ago_ms, what) = (at.elapsed().as_millis() as u64, format!("{label}: {code}"));
            let (request, next) = (MetaRequest::Lost { ago_ms, what }, Instant::now() + TELL_EVERY);
            // A leader of protocol 36 refuses it.
            let _ = leader
                .ask(&request, next, Duration::ZERO, &|| "the report of a loss".to_owned())
                .await;
            tokio::time::sleep_until(next).await;
        }
    }
}
