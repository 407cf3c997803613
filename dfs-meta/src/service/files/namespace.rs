//! Requests about the namespace: single changes, and reads.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::inline::Placement;
use dfs_common::wire::hold::ListGrant;
use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest};
use dfs_common::wire::meta::{AwaitedAnswer, AwaitedLock, ChangeAnswer, ChangeRequest, MAX_BEHIND, MetaResponse, Run};
use dfs_common::wire::namespace::{
    Attributes, FileKind, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, READS_MAX, SetAccess,
};
use dfs_common::{ErrorCode, Hold, InodeId, Result, SessionId, UserId};
use dfs_lease::ReadMark;
use dfs_namespace::Obstacle;
use dfs_namespace::state::Sender;
use tokio::time::Instant;

use super::volumes;
use crate::service::grants::caching::ChangeOutcome;
use crate::service::shared::Shared;

/// A user's request with more reads counts as long: each read may climb a thousand directories.
const SHORT_USER_READS_MAX: usize = 4;

/// Why a request about the namespace is refused before the state decides about it.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("a token can make hard links only after: dfs upgrade finalize")]
    EarlyLink,
    #[error("process {process} has waited longer for a lock of inode {inode}")]
    NotFirst { process: u32, inode: InodeId },
    #[error("process {asker} waits for a lock whose owner, process {holder} of session {session}, waits for it")]
    Deadlock {
        asker: u32,
        holder: u32,
        session: SessionId,
    },
    #[error("{0} reads in one request; {max} are allowed", max = READS_MAX)]
    Reads(usize),
    #[error("a listing that no program has asked for would have to wait for another mount")]
    Guess,
}

dfs_common::error_code!(Refusal {
    NotFirst => LockConflict,
    Deadlock => Deadlock,
    EarlyLink => NotPermitted,
    Reads => InvalidArgument,
    Guess => ConditionFailed,
});

/// A repeated request gets the answer of the change that was already made, even on a full disk.
pub(super) fn check_room(shared: &Shared, change: &ChangeRequest) -> Result<()> {
    if change.op.takes_room()
        && let Err(refused) = shared.check_room()
        && !shared.state.is_answered(change.session, change.sequence)?
    {
        return Err(refused);
    }
    Ok(())
}

async fn make(shared: &Arc<Shared>, mut change: ChangeRequest, time: Duration) -> Result<ChangeOutcome> {
    check_room(shared, &change)?;
    if let NamespaceOp::Atomic(atomic) = &change.op {
        let commit = super::transactions::commit(shared, (&change, None), atomic, Instant::now() + time);
        return Box::pin(commit).await;
    }
    if let NamespaceOp::SetAccess {
        access: SetAccess::Own(list),
        ..
    } = &change.op
        && !shared.state.is_answered(change.session, change.sequence)?
    {
        shared.state.check_roles(list)?;
    }
    let lock = match change.op {
        NamespaceOp::Lock { inode, lock, waits } => Some((inode, lock, waits)),
        _ => None,
    };
    if let Some((inode, lock, true)) = lock {
        let request = (change.session, change.sequence);
        let before = shared.lock_queue.lock().before(Instant::now(), inode, &lock);
        if let Some(first) = shared.first_in_line(inode, &lock, &before)
            && !shared.lock_queue.lock().was_admitted(request)
            && !shared.state.is_answered(change.session, change.sequence)?
        {
            return Err(Refusal::NotFirst {
                process: first.process,
                inode,
            }
            .into());
        }
        shared.lock_queue.lock().admit(request);
    }
    check_link(shared, &change)?;
    prepare_placement(shared, &change.op, time).await?;
    shared.prepare_hold(&mut change)?;
    volumes::await_inode(shared, (&change, None), time).await?;
    let (session, epoch) = (change.session, change.hold);
    let returned = match &change.op {
        NamespaceOp::ReturnHolds { inodes, .. } => Some(inodes.clone()),
        NamespaceOp::ReturnLocks { .. } => Some(Vec::new()),
        _ => None,
    };
    let is_moving = |it: &Attributes| it.file.as_ref().is_some_and(|file| file.placement == Placement::Moving);
    let ends_move = matches!(change.op, NamespaceOp::Place { inode, placement: Placement::Chains }
        if shared.present(session, &[inode]).iter().any(is_moving));
    let made = shared.change(change, Instant::now() + time).await?;
    if ends_move && made.outcome.is_ok() {
        dfs_metrics::Count::InlineMoves.add(1);
    }
    if let Some(inodes) = returned.filter(|_| made.outcome.is_ok()) {
        shared.note_returned(session, &inodes);
    }
    if let Some(epoch) = epoch {
        note_new_hold(shared, Hold { session, epoch }, &made)?;
    }
    volumes::recall_room_for(shared, &made, made.affected.first().copied())?;
    if let Ok(
        NamespaceChange::Entry {
            attributes, held: true, ..
        }
        | NamespaceChange::CutBegun { attributes, .. },
    ) = &made.outcome
    {
        shared.admit_writer(session, attributes.volume).await?;
    }
    if let Some((inode, lock, _)) = lock.filter(|_| made.outcome.is_ok()) {
        shared.lock_queue.lock().got(inode, &lock);
    }
    Ok(made)
}

/// Under protocol 36 a second name puts a file out of a token's reach. git and Maildir rename it
/// instead if the link fails. In Byzantine mode, servers of both protocols must propose the same.
fn check_link(shared: &Shared, change: &ChangeRequest) -> Result<()> {
    if let NamespaceOp::Link { inode, .. } = change.op
        && shared.byzantine.is_none()
        && shared.state.protocol()? < 37
        && shared
            .state
            .actor(change.session)?
            .is_some_and(|actor| actor.scope.is_some())
        && shared
            .state
            .orphan_numbers(Some(InodeId(inode.0.saturating_sub(1))), 1)?
            != [inode]
        && !shared.state.is_answered(change.session, change.sequence)?
    {
        return Err(Refusal::EarlyLink.into());
    }
    Ok(())
}

fn note_new_hold(shared: &Shared, hold: Hold, made: &ChangeOutcome) -> Result<()> {
    let Ok(NamespaceChange::Entry {
        attributes, held: true, ..
    }) = &made.outcome
    else {
        return Ok(());
    };
    shared.leases(|table, now_ms| {
        table.note_writer(hold);
        if attributes.kind == FileKind::Directory {
            table.depend_on_new(now_ms, hold, [attributes.inode].into());
        }
    })
}

pub(crate) async fn change(shared: &Arc<Shared>, change: ChangeRequest, time: Duration) -> Result<MetaResponse> {
    let session = change.session;
    let made = make(shared, change, time).await?;
    Ok(MetaResponse::Change(change_answer(shared, session, &made)))
}

/// The answer to a change, with the attributes that a client would ask for next.
fn change_answer(shared: &Shared, session: SessionId, made: &ChangeOutcome) -> ChangeAnswer {
    let parents = match made.outcome {
        Ok(_) => shared.present(session, &made.affected),
        Err(_) => Vec::new(),
    };
    ChangeAnswer {
        outcome: made.outcome.clone(),
        parents,
        list: match &made.outcome {
            Ok(NamespaceChange::Entry {
                attributes, held: true, ..
            }) => shared.state.list_grant(session, attributes.inode),
            _ => ListGrant::NoList,
        },
    }
}

/// Looks for a lock that conflicts with the one that a call waits for.
pub(crate) async fn awaited_lock(shared: &Arc<Shared>, awaited: &AwaitedLock, time: Duration) -> Result<MetaResponse> {
    let session = awaited.lock.owner.session;
    if awaited.behind.len() > MAX_BEHIND || awaited.behind.iter().any(|(owner, _)| owner.session != session) {
        return Err(ErrorCode::BadMessage.into());
    }
    let test = NamespaceRead::TestLock {
        inode: awaited.inode,
        lock: awaited.lock,
    };
    let (mut answers, _) = read_marked(shared, session.into(), &Arc::new(vec![test]), time).await?;
    let Some(NamespaceAnswer::Lock(held)) = answers.pop().transpose()? else {
        return Err(ErrorCode::Internal.into());
    };
    let before = shared
        .lock_queue
        .lock()
        .ask(Instant::now(), awaited.inode, awaited.wait, awaited.lock);
    if let Some(held) = held
        && awaited.fails_in_deadlock
        && shared.lock_waits.lock().report(awaited, held.owner)
    {
        return Err(Refusal::Deadlock {
            asker: awaited.lock.process,
            holder: held.process,
            session: held.owner.session,
        }
        .into());
    }
    Ok(MetaResponse::AwaitedLock(AwaitedAnswer {
        held: held.or_else(|| shared.first_in_line(awaited.inode, &awaited.lock, &before)),
        ahead: u32::try_from(before.len()).unwrap_or(u32::MAX),
    }))
}

/// Answers a request and leases what the answer describes.
pub(crate) async fn leased(shared: &Arc<Shared>, request: LeasedRequest, time: Duration) -> Result<MetaResponse> {
    let answer = match request {
        LeasedRequest::Read { session, reads } => {
            let reads = Arc::new(reads);
            let needed = dfs_lease::count_needed(&reads);
            let (mut answers, since) = read_needed(shared, session.into(), (Arc::clone(&reads), needed), time).await?;
            answers.resize_with(reads.len(), || Err(Refusal::Guess.into()));
            let described = reads.iter().zip(&answers);
            let inodes = described.flat_map(|(read, answer)| dfs_lease::subjects(read, answer));
            let grant = shared.grant(session, since, inodes);
            LeasedAnswer::Read { answers, grant }
        }
        LeasedRequest::Change(change) => {
            let session = change.session;
            let made = make(shared, change, time).await?;
            let answer = change_answer(shared, session, &made);
            let touched = made.affected;
            let inodes = touched.iter().copied();
            let grant = made.since.and_then(|since| shared.grant(session, since, inodes));
            LeasedAnswer::Change { answer, grant, touched }
        }
    };
    Ok(MetaResponse::Leased(answer))
}

/// Notes whether the session runs programs from the file, and answers whether others do.
pub(crate) fn running(shared: &Shared, session: SessionId, inode: InodeId, run: Option<Run>) -> Result<MetaResponse> {
    let elsewhere = shared.leases(|table, _| {
        if let Some(run) = run {
            table.hear_run(session, inode, run);
        }
        table.runners(inode).any(|other| other != session)
    })?;
    // Checked only now, so that the end of the session cannot come in between.
    if run.is_some() && !shared.state.has_session(session)? {
        shared.leases(|table, _| table.end_programs(session))?;
        return Err(ErrorCode::SessionExpired.into());
    }
    Ok(MetaResponse::Running(elsewhere))
}

pub(crate) async fn read(
    shared: &Arc<Shared>,
    session: SessionId,
    reads: Vec<NamespaceRead>,
    time: Duration,
) -> Result<MetaResponse> {
    let (answers, _) = read_marked(shared, session.into(), &Arc::new(reads), time).await?;
    Ok(MetaResponse::Read(answers))
}

/// Whether these reads may take too long for the thread that answers heartbeats.
fn is_long(shared: &Shared, sender: Sender, reads: &[NamespaceRead]) -> Result<bool> {
    if reads.iter().any(NamespaceRead::is_long) {
        return Ok(true);
    }
    if reads.len() <= SHORT_USER_READS_MAX || !shared.state.has_users() {
        return Ok(false);
    }
    Ok(sender.visitor.is_some() || shared.state.owner_of(sender.session)?.and_then(UserId::of).is_some())
}

/// The attributes in an answer.
fn described(answer: &NamespaceAnswer) -> impl Iterator<Item = &Attributes> {
    let (one, listed) = match answer {
        NamespaceAnswer::Attributes(attributes) => (Some(attributes), [].iter()),
        NamespaceAnswer::Directory { entries, .. } => (None, entries.iter()),
        _ => (None, [].iter()),
    };
    one.into_iter().chain(listed.map(|entry| &entry.attributes))
}

/// Answers questions from one state. The mark is for leases on what the answers describe.
pub(super) async fn read_marked(
    shared: &Arc<Shared>,
    sender: Sender,
    reads: &Arc<Vec<NamespaceRead>>,
    time: Duration,
) -> Result<(Vec<Result<NamespaceAnswer>>, ReadMark)> {
    read_needed(shared, sender, (Arc::clone(reads), reads.len()), time).await
}

/// Answers only the first `needed` questions if something is in the way.
async fn read_needed(
    shared: &Arc<Shared>,
    sender: Sender,
    (mut reads, needed): (Arc<Vec<NamespaceRead>>, usize),
    time: Duration,
) -> Result<(Vec<Result<NamespaceAnswer>>, ReadMark)> {
    if reads.len() > READS_MAX {
        return Err(Refusal::Reads(reads.len()).into());
    }
    let (is_long, session) = (is_long(shared, sender, &reads)?, sender.session);
    let until = Instant::now() + time;
    let mut claims = Vec::new();
    loop {
        shared.consensus.read_barrier().await?;
        let since = shared.reading()?;
        let usage = match reads.iter().find(|read| matches!(read, NamespaceRead::StatFs { .. })) {
            Some(read) => {
                let class = shared.state.class_at(read.subject())?;
                shared.usage.borrow().get(&class).copied().unwrap_or_default()
            }
            None => dfs_common::wire::namespace::StatFs::default(),
        };
        // sled's cache answers point reads in microseconds, which costs less than a change of
        // threads.
        let answers = if is_long {
            let reads = Arc::clone(&reads);
            shared
                .blocking(move |state| Result::<_>::Ok(state.read_for(sender, &reads, usage)))
                .await?
        } else {
            shared.state.read_for(sender, &reads, usage)
        };
        match answers {
            Ok(mut answers) => {
                // Files that other mounts write to are read again once their writes have arrived.
                let files = dfs_lease::files(&answers);
                if let Some(claim) = shared.claim_written(session, files, until).await? {
                    claims.push(claim);
                    continue;
                }
                shared.mark_written(session, &mut answers)?;
                shared.note_volumes(session, answers.iter().flatten().flat_map(described));
                shared.denials.reads(session, &reads, &answers);
                return Ok((answers, since));
            }
            Err(_) if reads.len() > needed => reads = Arc::new(reads[..needed].to_vec()),
            Err(Obstacle::Held { inode, hold }) => shared.recall_for_reads((hold, inode), &reads, until).await?,
            Err(obstacle) => shared.clear(obstacle, until).await?,
        }
    }
}

/// Refuses a placement that the cluster cannot give yet, and gives a newly named class its table.
async fn prepare_placement(shared: &Shared, op: &NamespaceOp, time: Duration) -> Result<()> {
    match op {
        NamespaceOp::Place { .. } => shared.check_inline_files(),
        NamespaceOp::Move { .. } => shared.check_tiering(),
        &NamespaceOp::SetClass { class, .. } => {
            // A restored directory keeps a class that this cluster lacks. Commands ask first.
            match shared.use_tier(dfs_common::Tier::replicas(class), time).await {
                Err(error) if error.code != ErrorCode::InvalidArgument => Err(error),
                _ => Ok(()),
            }
        }
        _ => Ok(()),
    }
}
