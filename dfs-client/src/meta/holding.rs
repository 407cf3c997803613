//! Keeps the right to hold inodes: reserves inode numbers, renews the lease, and gives up
//! everything that is held when another session wants some of it.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Reservation};
use dfs_common::{Backoff, ErrorCode, Hold, Result, SessionId};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::ahead::{Ahead, LOW_NUMBERS, PAUSE, REPORT_DEADLINE};
use super::buffers::Buffers;
use super::reason::{Reason, unexpected};
use super::session::Session;

/// How long a request for the inodes that others want waits at the leader. Well below the lease
/// that its answer renews.
const WANTED_WAIT: Duration = Duration::from_millis(250);

/// Additional time for the answer to arrive.
const WANTED_DEADLINE: Duration = Duration::from_millis(600);

/// After this long without an answer, the mount gives up what it holds.
const PATIENCE: Duration = Duration::from_secs(2);

/// After another session wanted a held inode, the mount holds nothing for this long.
const RESTS: Backoff = Backoff::new(REST_MIN, Duration::from_secs(30));
const REST_MIN: Duration = Duration::from_secs(1);

/// After this long without such a request, the time starts at the minimum again.
const QUIET: Duration = Duration::from_mins(1);

/// Existing directories are held for this long after the last change.
const IDLE: Duration = Duration::from_secs(10);

/// Why an epoch must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// Another session wants what is held.
    Wanted,
    /// Too much is held, the mount has a new session, or it holds existing directories and no
    /// longer changes them.
    Renewed,
    /// The leader did not answer in time, or a change had another outcome than this mount had
    /// shown.
    Trouble,
}

/// Time to report the lengths of files before the hold is given up. The group finds the remaining
/// lengths itself.
const REPORT_TIME: Duration = Duration::from_millis(400);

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
            // The group checks every change of a user's mount before it is made.
            Err(error) if error.code == ErrorCode::Unauthorized => return,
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
        written.retain(|&inode| ahead.holds_data(inode));
        // The other session may have wanted only an existing inode, and nothing that this mount
        // created.
        let is_blameless = end == End::Wanted && ahead.changes_of_existing().is_some();
        if is_blameless {
            ahead.hold_less();
        }
        if end == End::Trouble {
            ahead.clear();
        } else {
            buffers.report_all(Instant::now() + REPORT_TIME).await;
        }
        ahead.pause();
        tokio::join!(session.all_forgotten_by_kernel(), all_reported(session, hold.session));
        if end == End::Trouble && !written.is_empty() {
            leader_is_back(session, hold).await;
        }
        tokio::join!(buffers.lease_held(&written), session.report_all_opens());
        give_up(session, hold).await;
        // The changes that waited are now sent, like all that are not about held inodes.
        ahead.resume();
        buffers.leases_ended();
        if is_blameless {
            tokio::time::sleep(REST_MIN).await;
        } else if end != End::Renewed {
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
    let reservation = reserve(session, id).await?;
    let hold = Hold {
        session: id,
        epoch: reservation.epoch,
    };
    // Only this request gets the lease: the leader checks what other sessions want before it
    // answers.
    let sent_ms = session.now_ms();
    if ask_wanted(session, hold, Duration::ZERO).await? {
        // Nothing is held in the epoch, but the other session waits until it is over.
        give_up(session, hold).await;
        return Err(Reason::AlreadyWanted.into());
    }
    {
        let mut inner = session.ahead.inner.lock();
        if session.id() != hold.session {
            return Err(Reason::SessionOver.into());
        }
        inner.held.begin(reservation);
        inner.yielding = false;
    }
    session.ahead.renew(sent_ms);
    session.ahead.resume();
    Ok(hold)
}

async fn ask_wanted(session: &Session, hold: Hold, wait: Duration) -> Result<bool> {
    let request = MetaRequest::Wanted {
        hold,
        wait_ms: session.leader.wait_within(wait).as_millis() as u32,
    };
    let what = || "whether anybody wants what this mount holds".to_owned();
    let deadline = Instant::now() + wait + WANTED_DEADLINE;
    match session.leader.ask(&request, deadline, wait, &what).await? {
        MetaResponse::Wanted(wanted) => Ok(wanted),
        _ => Err(unexpected("a request for wanted holds")),
    }
}

/// Keeps the hold until something ends it.
async fn hold_on<B: Buffers>(session: &Session, buffers: &Arc<B>, hold: Hold) -> End {
    let ahead = &session.ahead;
    let mut good = Instant::now();
    let mut last_change = None;
    loop {
        if session.id() != hold.session {
            return End::Renewed;
        }
        let (epoch, is_full, left) = ahead.state();
        if epoch != Some(hold.epoch) {
            return End::Trouble;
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
        let sent_ms = session.now_ms();
        let answer = tokio::select! {
            biased;
            answer = ask_wanted(session, hold, WANTED_WAIT) => answer,
            () = ahead.attention.notified() => continue,
        };
        match answer {
            Ok(false) => {
                good = Instant::now();
                ahead.renew(sent_ms);
            }
            Ok(true) => return End::Wanted,
            Err(error) if good.elapsed() > PATIENCE => {
                tracing::info!(%error, "what this mount holds is given up: the leader does not answer in time");
                return End::Trouble;
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Waits until a leader answers. The hold cannot be given up before that anyway.
async fn leader_is_back(session: &Session, hold: Hold) {
    while session.id() == hold.session && ask_wanted(session, hold, Duration::ZERO).await.is_err() {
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
        Ok(reservation) => ahead.more(hold.epoch, reservation),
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

async fn reserve(session: &Session, id: SessionId) -> Result<Reservation> {
    let request = MetaRequest::Reserve {
        session: id,
        known: session.ahead.known_end(),
    };
    let what = || "inode numbers for this mount".to_owned();
    let deadline = Instant::now() + REPORT_DEADLINE;
    match session.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
        MetaResponse::Reserved(reservation) => Ok(reservation),
        _ => Err(unexpected("a reservation")),
    }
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
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}
