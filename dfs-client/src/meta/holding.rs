//! Begins and ends the epochs in which this mount holds inodes, and reserves inode numbers for
//! them. The requests for recalls renew their lease.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::hold::Reserved;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{Backoff, ErrorCode, Hold, Result, SessionId};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::ahead::{Ahead, End, LOW_NUMBERS, PAUSE, REPORT_DEADLINE};
use super::buffers::Buffers;
use super::reason::Reason;
use super::session::Session;
use crate::leader::unexpected;

/// Interval between two looks at the epoch.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The mount gives up what it holds if the lease is over at so many looks in a row.
const PATIENCE_LOOKS: u32 = 5;

/// After trouble, the mount holds nothing for this long.
const RESTS: Backoff = Backoff::new(REST_MIN, Duration::from_secs(30));
const REST_MIN: Duration = Duration::from_secs(1);

/// The same after the leader has recalled the epoch.
const REST_AFTER_RECALL: Duration = Duration::from_millis(250);

/// After this long without trouble, the rest starts at the minimum again.
const QUIET: Duration = Duration::from_mins(1);

/// Existing directories are held for this long after the last change.
const IDLE: Duration = Duration::from_secs(10);

/// Time to report the lengths of files before their hold ends. The group finds the remaining
/// lengths itself.
pub(super) const REPORT_TIME: Duration = Duration::from_millis(400);

impl Session {
    /// Reports local changes, and keeps the right to make them, until `stop`.
    pub(crate) async fn run_ahead<B: Buffers>(self: Arc<Self>, buffers: Arc<B>, stop: CancellationToken) {
        tokio::join!(Ahead::send_reports(&self, &stop), keep(&self, &buffers, &stop));
    }
}

/// Keeps the right to hold inodes, until `stop`.
async fn keep<B: Buffers>(session: &Session, buffers: &Arc<B>, stop: &CancellationToken) {
    tokio::select! {
        biased;
        () = stop.cancelled() => {}
        () = keep_holding(session, buffers) => {}
    }
}

async fn keep_holding<B: Buffers>(session: &Session, buffers: &Arc<B>) {
    let ahead = &session.ahead;
    let mut rests = RESTS;
    let mut last_end: Option<Instant> = None;
    loop {
        let hold = match begin(session).await {
            Ok(hold) => hold,
            Err(error) => {
                tracing::debug!(%error, "nothing can be held now");
                tokio::time::sleep(REST_MIN).await;
                continue;
            }
        };
        let end = hold_on(session, buffers, hold).await;
        tracing::debug!(?end, "this mount gives up what it holds");
        ahead.start_yielding();
        let mut written = buffers.written();
        let busy = written.clone();
        written.retain(|&inode| ahead.holds_data(inode));
        if end == End::Trouble {
            ahead.clear();
        } else {
            buffers.end_growth(&busy, Instant::now() + REPORT_TIME).await;
        }
        ahead.stop(hold.epoch, end);
        tokio::join!(session.all_forgotten_by_kernel(), all_reported(session, hold.session));
        if end == End::Trouble && !written.is_empty() {
            leader_is_back(session, hold).await;
        }
        tokio::join!(buffers.lease_held(&written), session.report_all_opens());
        give_up(session, hold).await;
        ahead.resume();
        buffers.leases_ended();
        if end == End::Recalled {
            tokio::time::sleep(REST_AFTER_RECALL).await;
        } else if end == End::Trouble {
            if last_end.is_some_and(|last| last.elapsed() > QUIET) {
                rests.reset();
            }
            last_end = Some(Instant::now());
            tokio::time::sleep(rests.next_pause()).await;
        }
    }
}

/// Reserves inode numbers, and gets the lease to use them.
async fn begin(session: &Session) -> Result<Hold> {
    let id = session.id();
    let sent_ms = session.now_ms();
    let Reserved {
        reservation,
        is_recalled,
        actor,
    } = reserve(session, id).await?;
    let hold = Hold {
        session: id,
        epoch: reservation.epoch,
    };
    if is_recalled {
        // Nothing is held in the epoch, but others may wait until it is over.
        give_up(session, hold).await;
        return Err(Reason::AlreadyWanted.into());
    }
    {
        let mut inner = session.ahead.inner.lock();
        if session.id() != hold.session {
            return Err(Reason::SessionOver.into());
        }
        inner.held.begin(reservation);
        inner.held.act_as(actor);
        inner.yielding = false;
    }
    session.ahead.renew(sent_ms);
    session.ahead.resume();
    Ok(hold)
}

/// Keeps the hold until something ends it.
async fn hold_on<B: Buffers>(session: &Session, buffers: &Arc<B>, hold: Hold) -> End {
    let ahead = &session.ahead;
    let mut unleased_looks = 0;
    let mut last_change = None;
    loop {
        if session.id() != hold.session {
            return End::Renewed;
        }
        let (epoch, is_full, left) = ahead.state();
        if epoch != Some(hold.epoch) {
            return End::Trouble;
        }
        if let Some(end) = ahead.ending() {
            return end;
        }
        if is_full {
            return End::Renewed;
        }
        if let Some(changes) = ahead.changes_of_existing() {
            let (before, since) = *last_change.get_or_insert((changes, Instant::now()));
            if changes != before {
                last_change = None;
            } else if since.elapsed() > IDLE {
                // The end of an epoch makes every fsync of a growing file more expensive.
                if !buffers.has_growing() {
                    return End::Renewed;
                }
                ahead.drop_existing();
            }
        }
        if left <= LOW_NUMBERS && !more_numbers(session, hold).await {
            return End::Renewed;
        }
        let is_due = tokio::time::timeout(LOOK_EVERY, ahead.attention.notified())
            .await
            .is_err();
        unleased_looks = if session.now_ms() < ahead.until_ms() {
            0
        } else {
            unleased_looks + u32::from(is_due)
        };
        if unleased_looks >= PATIENCE_LOOKS {
            tracing::info!("what this mount holds is given up: the leader does not answer in time");
            return End::Trouble;
        }
    }
}

/// Waits until a leader answers. The hold cannot be given up before that anyway.
async fn leader_is_back(session: &Session, hold: Hold) {
    while session.id() == hold.session && !session.has_leases() {
        tokio::time::sleep(PAUSE).await;
    }
}

/// Gets more inode numbers. A new reservation ends the old one, so the changes that used old
/// numbers are reported first.
async fn more_numbers(session: &Session, hold: Hold) -> bool {
    let ahead = &session.ahead;
    ahead.pause();
    all_reported(session, hold.session).await;
    let same = match reserve(session, hold.session).await {
        Ok(reserved) => !reserved.is_recalled && ahead.more(hold.epoch, reserved.reservation),
        Err(_) => false,
    };
    if same {
        ahead.resume();
    }
    same
}

/// Waits until every queued change is answered, however long that takes: the request that follows
/// must not overtake them.
async fn all_reported(session: &Session, id: SessionId) {
    while session.id() == id {
        match session.ahead.wait_reported(Instant::now() + REPORT_DEADLINE).await {
            Ok(()) => return,
            Err(error) => tracing::warn!("{error}"),
        }
    }
}

async fn reserve(session: &Session, id: SessionId) -> Result<Reserved> {
    if session.ahead.inner.lock().has_stray_chunks {
        abandon(session, id).await?;
    }
    let request = MetaRequest::Reserve {
        session: id,
        known: session.ahead.known_end(),
    };
    let what = || "inode numbers for this mount".to_owned();
    let deadline = Instant::now() + REPORT_DEADLINE;
    match session.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
        MetaResponse::Reserved(reserved) => Ok(*reserved),
        _ => Err(unexpected("a reservation")),
    }
}

async fn abandon(session: &Session, id: SessionId) -> Result<()> {
    let request = MetaRequest::Abandon {
        session: id,
        end: session.ahead.known_end(),
    };
    let what = || "giving up inode numbers".to_owned();
    match session
        .leader
        .ask(&request, Instant::now() + REPORT_DEADLINE, Duration::ZERO, &what)
        .await
    {
        // A cluster of protocol 36 keeps the chunks.
        Err(error) if error.code != ErrorCode::BadMessage => return Err(error),
        _ => session.ahead.inner.lock().has_stray_chunks = false,
    }
    Ok(())
}

/// Reports what is queued, then ends the epoch. Returns only after the group has confirmed the end.
/// If this mount began again in the same epoch, it would hold inodes that it no longer knows.
async fn give_up(session: &Session, hold: Hold) {
    all_reported(session, hold.session).await;
    session.ahead.end_epoch();
    while session.id() == hold.session {
        let request = MetaRequest::Release(hold);
        let what = || "giving up what this mount holds".to_owned();
        let deadline = Instant::now() + REPORT_DEADLINE;
        match session.leader.ask(&request, deadline, Duration::ZERO, &what).await {
            Ok(_) => return,
            Err(error) => {
                tracing::debug!(%error, "what this mount held is not given up yet");
                session.pause_until_admitted(PAUSE).await;
            }
        }
    }
}
