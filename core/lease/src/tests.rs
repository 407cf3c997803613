//! Three mounts and a leader whose messages arrive late and in any order: what a mount answers from
//! its cache is always true, and so is what the leader answers about a file that others write to.

use std::iter;

use dfs_common::wire::lease::{
    Grant, GrantNumber, GrantOrder, LEASE_MS, LEASE_OVER_MS, LeaseRun, RecallQuestion, Recalls, WriteLeaseRequest,
};
use dfs_common::wire::meta::LEADER_CONFIRMED_MS;
use dfs_common::wire::namespace::{
    Attributes, FileKind, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, SetAttributes,
};
use dfs_common::{ErrorCode, InodeId, Policy, Result, SessionId, Timestamp, ValidName};
use proptest::prelude::*;

use super::*;

mod holds;

const MOUNTS: usize = 3;
const DIRECTORY: InodeId = InodeId(1);
const FILES: [InodeId; 2] = [InodeId(2), InodeId(3)];

fn name() -> ValidName {
    ValidName::new("name").unwrap()
}

fn session(mount: usize) -> SessionId {
    SessionId(mount as u64 + 1)
}

pub(crate) fn attributes(inode: InodeId, change: u64) -> Attributes {
    Attributes {
        inode,
        kind: if inode == DIRECTORY {
            FileKind::Directory
        } else {
            FileKind::Fifo
        },
        mode: 0o755,
        nlink: 2,
        uid: 0,
        gid: 0,
        rdev: 0,
        length_bytes: 0,
        atime: Timestamp::default(),
        mtime: Timestamp::default(),
        ctime: Timestamp::default(),
        crtime: Timestamp::default(),
        change,
        file: None,
        policy: Policy::default(),
        has_xattrs: false,
        volume: dfs_common::VolumeId::DEFAULT,
        rights: None,
    }
}

/// The replicated state: one directory that may have one name, and two files.
#[derive(Clone, Debug)]
struct Truth {
    changes: [u64; 3],
    named: Option<InodeId>,
}

impl Truth {
    fn of(&self, inode: InodeId) -> Attributes {
        attributes(inode, self.changes[inode.0 as usize - 1])
    }

    fn read(&self, read: &NamespaceRead) -> Result<NamespaceAnswer> {
        match read {
            NamespaceRead::Lookup { .. } => match self.named {
                Some(inode) => Ok(NamespaceAnswer::Attributes(self.of(inode))),
                None => Err(ErrorCode::NotFound.into()),
            },
            NamespaceRead::GetAttributes { inode } => Ok(NamespaceAnswer::Attributes(self.of(*inode))),
            other => unreachable!("{other:?}"),
        }
    }

    /// What the change would affect now.
    fn touched(&self, op: &NamespaceOp) -> Vec<InodeId> {
        let removed = self.named.filter(|_| matches!(op, NamespaceOp::Unlink { .. }));
        op.parents().chain(op.subject()).chain(removed).collect()
    }

    fn apply(&mut self, op: &NamespaceOp) -> Result<NamespaceChange> {
        match op {
            NamespaceOp::Link { .. } if self.named.is_some() => return Err(ErrorCode::Exists.into()),
            NamespaceOp::Unlink { .. } if self.named.is_none() => return Err(ErrorCode::NotFound.into()),
            _ => {}
        }
        for inode in self.touched(op) {
            self.changes[inode.0 as usize - 1] += 1;
        }
        Ok(match op {
            NamespaceOp::Link { inode, .. } => {
                self.named = Some(*inode);
                self.entry(*inode)
            }
            NamespaceOp::Unlink { .. } => NamespaceChange::Removed {
                inode: self.named.take().unwrap(),
                nlink: 1,
            },
            NamespaceOp::SetAttributes { inode, .. } => self.entry(*inode),
            other => unreachable!("{other:?}"),
        })
    }

    fn entry(&self, inode: InodeId) -> NamespaceChange {
        NamespaceChange::Entry {
            attributes: self.of(inode),
            created: false,
            held: false,
        }
    }
}

#[derive(Debug)]
struct Asking {
    asked: crate::Stamp,
    read: NamespaceRead,
}

#[derive(Debug)]
struct Changing {
    asked: crate::Stamp,
    op: NamespaceOp,
    /// The answer to the first attempt, which was lost.
    first: Option<Result<NamespaceChange>>,
}

impl Changing {
    /// What it affects now, and what it affected at the first attempt.
    fn touched(&self, truth: &Truth) -> Vec<InodeId> {
        let removed = match self.first {
            Some(Ok(NamespaceChange::Removed { inode, .. })) => Some(inode),
            _ => None,
        };
        truth.touched(&self.op).into_iter().chain(removed).collect()
    }
}

/// A message, or work at the leader, that may take any time.
#[derive(Debug)]
enum Step {
    Question(RecallQuestion, u64),
    Recalls(Recalls, u64),
    Read(Asking),
    /// The leader has read its state and not yet granted leases.
    Taken(Asking, Result<NamespaceAnswer>, ReadMark, u64),
    Answer(Asking, Result<NamespaceAnswer>, Option<Grant>),
    /// The leader waits for buffered writes of others.
    ReadBegun(Asking, Claim),
    Change(Changing),
    Begun(Changing, Claim, Vec<InodeId>),
    Applied(Changing, Claim, Vec<InodeId>, Result<NamespaceChange>),
    Ended(Changing, Vec<InodeId>, Result<NamespaceChange>, Option<ReadMark>),
    Changed(
        Changing,
        Vec<InodeId>,
        Result<NamespaceChange>,
        Vec<Attributes>,
        Option<Grant>,
    ),
    /// The leader is gone, so it is unknown whether the change took effect.
    Lost(Changing),
    AskToWrite(WriteLeaseRequest),
    Asked(WriteLeaseRequest, Claim),
    MayWrite(WriteLeaseRequest, Option<GrantNumber>),
    WriteBack(InodeId, GrantNumber),
    Return(WriteLeaseRequest),
    /// A late copy of it. The mount has its answer already.
    ReturnAgain(WriteLeaseRequest),
    Returned(WriteLeaseRequest),
}

#[derive(Debug, Default)]
struct Mount {
    cache: NamespaceCache,
    leased_until_ms: u64,
    is_asking: bool,
    changing: usize,
    writes: WriteLeases,
    /// A run begins, in which it wants to keep the write leases on these files.
    joins: Option<Vec<InodeId>>,
    /// Files of which writes are buffered.
    buffered: Vec<InodeId>,
    /// Files whose write lease it asks for or returns.
    turns: Vec<InodeId>,
}

impl Mount {
    /// Whether it has buffered writes to this file and relies on being its only user.
    fn hides(&self, now_ms: u64, inode: InodeId) -> bool {
        now_ms < self.leased_until_ms && self.writes.covers(inode) && self.buffered.contains(&inode)
    }
}

#[derive(Debug)]
struct World {
    now_ms: u64,
    truth: Truth,
    table: LeaseTable,
    /// It still answers for a moment.
    deposed: Option<(LeaseTable, u64)>,
    mounts: [Mount; MOUNTS],
    steps: Vec<(usize, Step)>,
    cached: usize,
}

impl World {
    fn new() -> Self {
        Self {
            now_ms: 10_000,
            truth: Truth {
                changes: [1; 3],
                named: None,
            },
            table: LeaseTable::new(1, 0, []),
            deposed: None,
            mounts: Default::default(),
            steps: Vec::new(),
            cached: 0,
        }
    }

    fn ask_for_recalls(&mut self, at: usize) {
        let mount = &mut self.mounts[at];
        if std::mem::replace(&mut mount.is_asking, true) {
            return;
        }
        let (run, done) = mount.cache.position();
        let question = RecallQuestion {
            session: session(at),
            run,
            done,
            wait_ms: 0,
            writing: mount.joins.clone().unwrap_or_default(),
            last_grant: mount.writes.last_grant(),
            holds: None,
        };
        self.steps.push((at, Step::Question(question, self.now_ms)));
    }

    /// A process writes to a file.
    fn write(&mut self, at: usize, inode: InodeId) {
        let now_ms = self.now_ms;
        let mount = &mut self.mounts[at];
        if now_ms < mount.leased_until_ms && mount.writes.may_write(inode) {
            mount.buffered.push(inode);
            let read = NamespaceRead::GetAttributes { inode };
            for (other, mount) in self.mounts.iter_mut().enumerate().filter(|(other, _)| *other != at) {
                let answers = now_ms < mount.leased_until_ms && mount.cache.read(&read).is_some();
                assert!(!answers, "mount {other} caches {inode}, which mount {at} writes to");
            }
        } else if !mount.turns.contains(&inode) {
            mount.turns.push(inode);
            let request = WriteLeaseRequest {
                session: session(at),
                run: mount.cache.position().0,
                wanted: vec![inode],
                returned: vec![],
            };
            self.steps.push((at, Step::AskToWrite(request)));
        }
    }

    /// What the leader is about to read or change for this mount: nobody else hides writes to it.
    fn check_open(&self, at: usize, inodes: &[InodeId]) {
        for (other, mount) in self.mounts.iter().enumerate().filter(|(other, _)| *other != at) {
            let hidden = inodes.iter().find(|&&inode| mount.hides(self.now_ms, inode));
            assert_eq!(hidden, None, "mount {other} has buffered writes, mount {at} uses it");
        }
    }

    fn read(&mut self, at: usize, read: NamespaceRead) {
        let mount = &mut self.mounts[at];
        if self.now_ms < mount.leased_until_ms
            && let Some(answer) = mount.cache.read(&read)
        {
            self.cached += 1;
            if mount.changing == 0 {
                assert_eq!(answer, self.truth.read(&read), "mount {at}, {read:?}");
            }
            return;
        }
        let asked = mount.cache.now();
        self.steps.push((at, Step::Read(Asking { asked, read })));
    }

    fn change(&mut self, at: usize, op: NamespaceOp) {
        let mount = &mut self.mounts[at];
        mount.changing += 1;
        let asked = mount.cache.now();
        self.steps.push((at, Step::Change(Changing { asked, op, first: None })));
    }

    /// A new leader: what the old one was about to change is not applied any more.
    fn elect(&mut self) {
        let term = self.table.term() + 1;
        let table = LeaseTable::new(term, self.now_ms, (0..MOUNTS).map(session));
        let old = std::mem::replace(&mut self.table, table);
        self.deposed = Some((old, self.now_ms + LEADER_CONFIRMED_MS));
        for (_, step) in &mut self.steps {
            let taken = std::mem::replace(
                step,
                Step::Recalls(
                    Recalls {
                        run: LeaseRun::default(),
                        inodes: vec![],
                        number: 0,
                        write_leases: vec![],
                        callbacks: vec![],
                        kept: false,
                        alone: false,
                        ..Recalls::default()
                    },
                    0,
                ),
            );
            *step = match taken {
                Step::Begun(changing, ..) | Step::Applied(changing, ..) | Step::Ended(changing, ..) => {
                    Step::Lost(changing)
                }
                Step::Asked(request, _) => Step::MayWrite(request, None),
                Step::ReadBegun(asking, _) => Step::Read(asking),
                other => other,
            };
        }
    }

    fn proceed(&mut self, pick: usize) {
        if self.steps.is_empty() {
            return;
        }
        let (at, step) = self.steps.swap_remove(pick % self.steps.len());
        let now_ms = self.now_ms;
        let next = match step {
            Step::Question(question, sent_ms) => {
                let deposed = self
                    .deposed
                    .as_mut()
                    .filter(|(_, until_ms)| now_ms < *until_ms && pick.is_multiple_of(2));
                let table = deposed.map_or(&mut self.table, |(table, _)| table);
                table.hear(&question);
                Some(Step::Recalls(table.answer(now_ms, question.session), sent_ms))
            }
            Step::Recalls(recalls, sent_ms) => {
                let mount = &mut self.mounts[at];
                mount.is_asking = false;
                match mount.cache.recall(&recalls) {
                    RunHeard::Same => {
                        if let Some(joins) = mount.joins.take() {
                            mount
                                .writes
                                .resume(recalls.run.term, if recalls.kept { &joins } else { &[] });
                        }
                        mount.leased_until_ms = mount.leased_until_ms.max(sent_ms + LEASE_MS);
                    }
                    RunHeard::Next => {
                        mount.writes.pause();
                        // Leases that have expired may be somebody else's by now.
                        let is_leased = now_ms < mount.leased_until_ms;
                        let buffered = mount.buffered.iter().filter(|_| is_leased);
                        let covered = buffered.filter(|&&inode| mount.writes.covers(inode));
                        mount.joins = Some(covered.copied().collect());
                    }
                    RunHeard::Former => return,
                }
                let returns = recalls.write_leases.into_iter();
                let returns = returns.map(|recall| (at, Step::WriteBack(recall.inode, recall.grant)));
                self.steps.extend(returns);
                None
            }
            Step::Read(asking) => {
                let inode = subject(&asking.read);
                if self.table.written_by_others(session(at), [inode]).is_empty() {
                    self.check_open(at, &[inode]);
                    let mark = self.table.reading();
                    let answer = self.truth.read(&asking.read);
                    Some(Step::Taken(asking, answer, mark, self.table.term()))
                } else {
                    let claim = self.table.begin(now_ms, session(at), Access::Read, [inode]);
                    Some(Step::ReadBegun(asking, claim))
                }
            }
            Step::ReadBegun(asking, claim) => {
                if self.table.wait(now_ms, &claim).longest_ms.is_some() {
                    Some(Step::ReadBegun(asking, claim))
                } else {
                    self.check_open(at, &[subject(&asking.read)]);
                    let mark = self.table.reading();
                    let answer = self.truth.read(&asking.read);
                    let _ = self.table.end(now_ms, &claim);
                    Some(Step::Taken(asking, answer, mark, self.table.term()))
                }
            }
            Step::AskToWrite(request) => {
                let claim = self
                    .table
                    .begin(now_ms, session(at), Access::Write, request.wanted.iter().copied());
                Some(Step::Asked(request, claim))
            }
            Step::Asked(request, claim) => {
                let is_clear = self.table.wait(now_ms, &claim).longest_ms.is_none();
                let granted = is_clear.then(|| self.table.grant_to_write(now_ms, &claim, &request));
                match granted {
                    None | Some(ToWrite::Later) => Some(Step::Asked(request, claim)),
                    Some(granted) => {
                        let _ = self.table.end(now_ms, &claim);
                        let grant = match granted {
                            ToWrite::Granted { number, .. } => Some(number),
                            _ => None,
                        };
                        // The answer may be lost, and the request arrive once more.
                        if pick.is_multiple_of(8) {
                            Some(Step::AskToWrite(request))
                        } else {
                            Some(Step::MayWrite(request, grant))
                        }
                    }
                }
            }
            Step::MayWrite(request, grant) => {
                let mount = &mut self.mounts[at];
                mount.turns.retain(|turn| !request.wanted.contains(turn));
                if let Some(grant) = grant.filter(|_| mount.cache.position().0 == request.run && mount.joins.is_none())
                {
                    let (term, number) = (request.run.term, grant);
                    mount
                        .writes
                        .granted(GrantOrder { term, number }, request.wanted.iter().copied());
                    request.wanted.iter().for_each(|&inode| mount.writes.open(inode, grant));
                }
                None
            }
            Step::WriteBack(inode, grant) => {
                let mount = &mut self.mounts[at];
                if mount.turns.contains(&inode) {
                    Some(Step::WriteBack(inode, grant))
                } else {
                    mount.turns.push(inode);
                    if mount.writes.start_return(inode, grant) {
                        mount.buffered.retain(|&written| written != inode);
                    }
                    Some(Step::Return(WriteLeaseRequest {
                        session: session(at),
                        run: mount.cache.position().0,
                        wanted: vec![],
                        returned: vec![(inode, grant)],
                    }))
                }
            }
            Step::Return(request) => {
                self.table.returned(&request);
                if pick.is_multiple_of(4) {
                    self.steps.push((at, Step::ReturnAgain(request.clone())));
                }
                Some(Step::Returned(request))
            }
            Step::ReturnAgain(request) => {
                self.table.returned(&request);
                None
            }
            Step::Returned(request) => {
                let mount = &mut self.mounts[at];
                for (inode, grant) in request.returned {
                    mount.turns.retain(|&turn| turn != inode);
                    mount.writes.returned(inode, grant);
                }
                None
            }
            Step::Taken(asking, answer, mark, term) => {
                let inodes: Vec<_> = subjects(&asking.read, &answer).collect();
                let deposed = self.deposed.iter_mut().filter(|(_, until_ms)| now_ms < *until_ms);
                let mut leaders = iter::once(&mut self.table).chain(deposed.map(|(table, _)| table));
                let grant = leaders
                    .find(|table| table.term() == term)
                    .and_then(|table| table.grant(now_ms, session(at), mark, inodes));
                Some(Step::Answer(asking, answer, grant))
            }
            Step::Answer(asking, answer, grant) => {
                if let Some(grant) = grant {
                    let cache = &mut self.mounts[at].cache;
                    cache.learn(asking.asked, &grant, [(&asking.read, &answer)], |_| false);
                }
                None
            }
            Step::Change(changing) => {
                let touched = changing.touched(&self.truth);
                let change = self
                    .table
                    .begin(now_ms, session(at), Access::Change, touched.iter().copied());
                Some(Step::Begun(changing, change, touched))
            }
            Step::Begun(mut changing, change, touched) => {
                if self.table.wait(now_ms, &change).longest_ms.is_some() {
                    Some(Step::Begun(changing, change, touched))
                } else if changing.touched(&self.truth) != touched {
                    // The name leads elsewhere now.
                    let _ = self.table.end(now_ms, &change);
                    Some(Step::Change(changing))
                } else {
                    self.check_open(at, &touched);
                    let first = changing.first.clone();
                    let outcome = first.unwrap_or_else(|| self.truth.apply(&changing.op));
                    if pick.is_multiple_of(8) && changing.first.is_none() {
                        changing.first = Some(outcome);
                        let _ = self.table.end(now_ms, &change);
                        Some(Step::Change(changing))
                    } else {
                        Some(Step::Applied(changing, change, touched, outcome))
                    }
                }
            }
            Step::Applied(changing, change, touched, outcome) => {
                let mark = self.table.end(now_ms, &change);
                Some(Step::Ended(changing, touched, outcome, mark))
            }
            Step::Ended(changing, touched, outcome, mark) => {
                let present: Vec<_> = touched.iter().map(|&inode| self.truth.of(inode)).collect();
                let inodes = touched.iter().copied();
                let grant = mark.and_then(|mark| self.table.grant(now_ms, session(at), mark, inodes));
                Some(Step::Changed(changing, touched, outcome, present, grant))
            }
            Step::Changed(changing, touched, outcome, present, grant) => {
                let mount = &mut self.mounts[at];
                mount.changing -= 1;
                if let Ok(change) = &outcome {
                    let answer = ChangeOutcome {
                        change,
                        present: &present,
                        touched: &touched,
                        grant: grant.as_ref(),
                        repeated: changing.first.is_some(),
                    };
                    mount
                        .cache
                        .changed(changing.asked, &changing.op, Some(answer), |_| false);
                }
                None
            }
            Step::Lost(changing) => {
                let mount = &mut self.mounts[at];
                mount.changing -= 1;
                mount.cache.changed(changing.asked, &changing.op, None, |_| false);
                None
            }
        };
        self.steps.extend(next.map(|step| (at, step)));
    }
}

const fn subject(read: &NamespaceRead) -> InodeId {
    match read {
        NamespaceRead::GetAttributes { inode } => *inode,
        _ => DIRECTORY,
    }
}

fn read_of(choice: usize) -> NamespaceRead {
    match choice % 4 {
        0 => NamespaceRead::Lookup {
            parent: DIRECTORY,
            name: name(),
        },
        inode => NamespaceRead::GetAttributes {
            inode: InodeId(inode as u64),
        },
    }
}

fn op_of(choice: usize) -> NamespaceOp {
    match choice % 4 {
        0 => NamespaceOp::Unlink {
            parent: DIRECTORY,
            name: name(),
        },
        1 => NamespaceOp::Link {
            inode: FILES[choice / 4 % 2],
            parent: DIRECTORY,
            name: name(),
        },
        _ => NamespaceOp::SetAttributes {
            inode: InodeId(choice as u64 / 4 % 3 + 1),
            set: SetAttributes::default(),
            commit: None,
        },
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn a_cached_answer_is_what_the_leader_would_answer(
        steps in proptest::collection::vec((0_u8..36, 0..MOUNTS, 0_usize..1_000), 50..400),
    ) {
        let mut world = World::new();
        for (kind, at, choice) in steps {
            match kind {
                0..4 => world.ask_for_recalls(at),
                4..10 => world.read(at, read_of(choice)),
                10..12 => world.change(at, op_of(choice)),
                32..36 => world.write(at, FILES[choice % 2]),
                // As many as there are on average, so that few messages wait for long.
                12..30 => (1..4).for_each(|factor| world.proceed(choice * factor)),
                30 => world.now_ms += choice as u64,
                _ if choice % 8 == 0 => world.elect(),
                _ => {}
            }
        }
    }
}

/// A mount that has joined a run and has a lease on each of these inodes.
pub(crate) fn join(table: &mut LeaseTable, mount: usize, now_ms: u64, inodes: &[InodeId]) -> RecallQuestion {
    let mut question = RecallQuestion {
        session: session(mount),
        run: LeaseRun::default(),
        done: 0,
        wait_ms: 0,
        writing: vec![],
        last_grant: GrantOrder::default(),
        holds: None,
    };
    assert!(!table.hear(&question));
    question.run = table.answer(now_ms, question.session).run;
    assert!(table.hear(&question));
    let _ = table.answer(now_ms, question.session);
    let mark = table.reading();
    let grant = table.grant(now_ms, question.session, mark, inodes.iter().copied());
    assert_eq!(grant.unwrap().except, []);
    question
}

#[test]
fn a_change_waits_until_others_have_confirmed() {
    let mut table = LeaseTable::new(1, 0, []);
    let _ = join(&mut table, 0, 5_000, &FILES);
    let mut other = join(&mut table, 1, 5_000, &FILES);
    let change = table.begin(5_000, session(0), Access::Change, [FILES[0]]);
    assert!(change.disturbs());
    assert_eq!(table.wait(5_100, &change).longest_ms, Some(LEASE_OVER_MS - 100));
    assert!(table.has_recalls(other.session) && !table.has_recalls(session(0)));
    let recalls = table.answer(5_200, other.session);
    assert_eq!(recalls.inodes, [FILES[0]]);
    assert!(table.wait(5_200, &change).longest_ms.is_some(), "told, not confirmed");
    other.done = recalls.number;
    let before = table.forgotten();
    assert!(table.hear(&other) && table.forgotten() > before);
    assert_eq!(table.wait(5_200, &change), Wait::default());
    let _ = table.end(5_200, &change);
}

#[test]
fn a_silent_mount_delays_a_change_until_its_leases_are_over() {
    let mut table = LeaseTable::new(1, 0, []);
    let silent = join(&mut table, 1, 5_000, &FILES);
    let change = table.begin(5_000, session(0), Access::Change, [FILES[0]]);
    assert_eq!(table.wait(5_000 + LEASE_OVER_MS - 1, &change).longest_ms, Some(1));
    let wait = table.wait(5_000 + LEASE_OVER_MS, &change);
    assert_eq!((wait.longest_ms, wait.silent), (None, vec![silent.session]));
    let _ = table.end(7_000, &change);
    // When it is back, it has to start a new run.
    assert!(!table.hear(&silent));
}

#[test]
fn a_new_leader_waits_for_sessions_that_it_has_not_heard() {
    let mut table = LeaseTable::new(2, 1_000, [session(0), session(1)]);
    let change = table.begin(5_000, session(0), Access::Change, [FILES[0]]);
    assert_eq!(table.wait(1_000, &change).longest_ms, Some(LEASE_OVER_MS));
    let _ = join(&mut table, 1, 1_010, &[]);
    assert_eq!(table.wait(1_010, &change), Wait::default());
    let _ = table.end(1_010, &change);
}

#[test]
fn what_two_mounts_use_is_not_leased_for_a_while() {
    let mut table = LeaseTable::new(1, 0, []);
    let reader = join(&mut table, 1, 5_000, &FILES);
    let change = table.begin(5_000, session(0), Access::Change, [FILES[0]]);
    let _ = table.end(5_000, &change);
    let mut grant = |now_ms| {
        let _ = table.answer(now_ms, reader.session);
        let mark = table.reading();
        table.grant(now_ms, reader.session, mark, FILES).unwrap().except
    };
    assert_eq!(grant(5_100), [FILES[0]]);
    assert_eq!(grant(5_600), []);
}

#[test]
fn an_answer_from_before_an_own_change_is_not_cached() {
    let read = NamespaceRead::GetAttributes { inode: FILES[0] };
    let chmod = op_of(2 + 4);
    assert_eq!(chmod.subject(), Some(FILES[0]));
    let mut table = LeaseTable::new(1, 0, []);
    let question = join(&mut table, 0, 5_000, &[]);
    let mut cache = NamespaceCache::default();
    cache.recall(&table.answer(5_000, question.session));
    let asked = cache.now();
    let mark = table.reading();
    let grant = table.grant(5_000, question.session, mark, FILES).unwrap();
    // It overtakes the read, and nobody knows whether it took effect.
    cache.changed(cache.now(), &chmod, None, |_| false);
    let old = Ok(NamespaceAnswer::Attributes(attributes(FILES[0], 1)));
    cache.learn(asked, &grant, [(&read, &old)], |_| false);
    assert_eq!(cache.read(&read), None);
    cache.learn(cache.now(), &grant, [(&read, &old)], |_| false);
    assert_eq!(cache.read(&read), Some(old));
}

#[test]
fn an_answer_from_before_an_own_unlink_of_unknown_outcome_is_not_cached() {
    let read = NamespaceRead::GetAttributes { inode: FILES[0] };
    let mut table = LeaseTable::new(1, 0, []);
    let question = join(&mut table, 0, 5_000, &[]);
    let mut cache = NamespaceCache::default();
    cache.recall(&table.answer(5_000, question.session));
    let asked = cache.now();
    let mark = table.reading();
    let grant = table.grant(5_000, question.session, mark, FILES).unwrap();
    // Only the leader knows which file had the name.
    cache.changed(cache.now(), &op_of(0), None, |_| false);
    let old = Ok(NamespaceAnswer::Attributes(attributes(FILES[0], 1)));
    cache.learn(asked, &grant, [(&read, &old)], |_| false);
    assert_eq!(cache.read(&read), None);
}

#[test]
fn a_change_that_others_overtook_is_not_leased_with_its_answer() {
    let mut table = LeaseTable::new(1, 0, []);
    let _ = join(&mut table, 0, 5_000, &[]);
    let begin = |mount, table: &mut LeaseTable| table.begin(5_000, session(mount), Access::Change, [DIRECTORY]);
    let [first, second] = [0, 1].map(|mount| begin(mount, &mut table));
    assert!(table.end(5_000, &second).is_none(), "the first may still come after it");
    assert!(table.end(5_000, &first).is_none(), "the second may have come after it");
    let third = begin(0, &mut table);
    let since = table.end(5_000, &third).unwrap();
    let fourth = begin(1, &mut table);
    let _ = table.end(5_000, &fourth);
    let grant = table.grant(5_000, session(0), since, [DIRECTORY]).unwrap();
    assert_eq!(grant.except, [DIRECTORY]);
}

#[test]
fn what_an_ended_session_was_told_is_void_in_the_next_one() {
    let mut table = LeaseTable::new(1, 0, []);
    let old = join(&mut table, 0, 5_000, &[]);
    let mark = table.reading();
    let grant = table.grant(5_000, old.session, mark, FILES).unwrap();
    table.ended(5_000, old.session);
    let new = join(&mut table, 1, 5_000, &[]);
    let mut cache = NamespaceCache::default();
    cache.recall(&table.answer(5_000, new.session));
    let read = NamespaceRead::GetAttributes { inode: FILES[0] };
    let late = Ok(NamespaceAnswer::Attributes(attributes(FILES[0], 1)));
    cache.learn(cache.now(), &grant, [(&read, &late)], |_| false);
    assert_eq!(cache.read(&read), None);
}

fn to_write(question: &RecallQuestion, inode: InodeId) -> WriteLeaseRequest {
    WriteLeaseRequest {
        session: question.session,
        run: question.run,
        wanted: vec![inode],
        returned: vec![],
    }
}

/// Asks for a write lease that nobody stands in the way of.
fn lease_to_write(
    table: &mut LeaseTable,
    now_ms: u64,
    question: &RecallQuestion,
    inode: InodeId,
) -> (GrantNumber, bool) {
    let _ = table.answer(now_ms, question.session);
    let claim = table.begin(now_ms, question.session, Access::Write, [inode]);
    assert_eq!(table.wait(now_ms, &claim).longest_ms, None);
    let ToWrite::Granted { number, after_silence } = table.grant_to_write(now_ms, &claim, &to_write(question, inode))
    else {
        panic!("it is not granted");
    };
    let _ = table.end(now_ms, &claim);
    (number, after_silence)
}

#[test]
fn a_write_lease_is_recalled_until_it_is_returned() {
    let mut table = LeaseTable::new(1, 0, []);
    let mut writer = join(&mut table, 0, 5_000, &[]);
    let reader = join(&mut table, 1, 5_000, &[]);
    let (grant, after_silence) = lease_to_write(&mut table, 5_000, &writer, FILES[0]);
    assert!(!after_silence);
    assert_eq!(table.written_by_others(reader.session, FILES), [FILES[0]]);
    assert_eq!(table.written_by_others(writer.session, FILES), []);
    let read = table.begin(5_000, reader.session, Access::Read, [FILES[0]]);
    let recalled = |table: &mut LeaseTable, now_ms| table.answer(now_ms, session(0)).write_leases;
    let recall = recalled(&mut table, 5_010)[0];
    assert_eq!((recall.grant, recall.to_write), (grant, false));
    // Confirming the recall is not enough. If the return is lost, it is recalled again.
    writer.done = table.answer(5_010, writer.session).number;
    assert!(table.hear(&writer));
    assert!(table.wait(5_020, &read).longest_ms.is_some());
    assert_eq!(recalled(&mut table, 6_000), []);
    let _ = table.answer(7_000, writer.session);
    assert!(table.wait(7_100, &read).recalls);
    assert_eq!(recalled(&mut table, 7_100), [recall]);
    let mut returned = to_write(&writer, FILES[0]);
    returned.returned = vec![(FILES[0], grant)];
    table.returned(&returned);
    assert_eq!(table.wait(7_100, &read).longest_ms, None);
    // A late copy of the return ends no later lease.
    let _ = table.end(7_100, &read);
    let _ = lease_to_write(&mut table, 7_200, &writer, FILES[0]);
    table.returned(&returned);
    assert_eq!(table.written_by_others(reader.session, FILES), [FILES[0]]);
}

#[test]
fn whoever_writes_after_a_silent_mount_is_told() {
    let mut table = LeaseTable::new(1, 0, []);
    let silent = join(&mut table, 0, 5_000, &[]);
    let other = join(&mut table, 1, 5_000, &[]);
    let _ = lease_to_write(&mut table, 5_000, &silent, FILES[0]);
    let now_ms = 5_000 + LEASE_OVER_MS;
    let _ = table.answer(now_ms, other.session);
    let claim = table.begin(now_ms, other.session, Access::Write, [FILES[0]]);
    assert_eq!(table.wait(now_ms, &claim).silent, [silent.session]);
    let granted = table.grant_to_write(now_ms, &claim, &to_write(&other, FILES[0]));
    assert!(
        matches!(
            granted,
            ToWrite::Granted {
                after_silence: true,
                ..
            }
        ),
        "{granted:?}"
    );
    let _ = table.end(now_ms, &claim);
    assert!(
        !lease_to_write(&mut table, now_ms, &other, FILES[1]).1,
        "it had nothing to do with this file"
    );
}

#[test]
fn a_new_leader_lets_a_mount_keep_the_files_that_it_has_written_to() {
    let mut table = LeaseTable::new(2, 1_000, [session(0), session(1)]);
    let reader = join(&mut table, 1, 1_000, &[]);
    let read = table.begin(1_000, reader.session, Access::Read, [FILES[0]]);
    assert!(
        table.wait(1_000, &read).longest_ms.is_some(),
        "the other mount may have written to it"
    );
    let mut writer = to_write(&reader, FILES[0]);
    writer.session = session(0);
    let mut question = RecallQuestion {
        session: session(0),
        run: LeaseRun::default(),
        done: 0,
        wait_ms: 0,
        writing: vec![FILES[0]],
        last_grant: GrantOrder::default(),
        holds: None,
    };
    assert!(!table.hear(&question));
    question.run = table.answer(1_010, question.session).run;
    assert!(table.hear(&question));
    assert!(table.answer(1_010, question.session).kept);
    assert!(table.wait(1_010, &read).recalls, "now it is asked for");
    assert_eq!(table.answer(1_010, question.session).write_leases[0].grant, KEPT);
}

const fn seventh_of(term: u64) -> GrantOrder {
    let number = GrantNumber(7);
    GrantOrder { term, number }
}

/// A mount asks a new leader to let it keep its write lease on the first file.
fn ask_to_keep(table: &mut LeaseTable, mount: usize, last_grant: GrantOrder) {
    let mut question = RecallQuestion {
        session: session(mount),
        run: LeaseRun::default(),
        done: 0,
        wait_ms: 0,
        writing: vec![FILES[0]],
        last_grant,
        holds: None,
    };
    assert!(!table.hear(&question));
    question.run = table.answer(1_000, question.session).run;
    assert!(table.hear(&question));
}

#[test]
fn of_two_mounts_that_name_one_file_the_later_writer_keeps_it() {
    for order in [[0, 1], [1, 0]] {
        let mut table = LeaseTable::new(3, 1_000, [session(0), session(1)]);
        for mount in order {
            ask_to_keep(&mut table, mount, seventh_of(1 + mount as u64));
        }
        assert_eq!(table.written_by_others(session(0), [FILES[0]]), [FILES[0]], "{order:?}");
        assert_eq!(table.written_by_others(session(1), [FILES[0]]), [], "{order:?}");
    }
}

#[test]
fn a_length_is_recorded_without_waiting_for_the_writer() {
    let mut table = LeaseTable::new(2, 1_000, [session(0)]);
    ask_to_keep(&mut table, 0, seventh_of(1));
    let claim = table.begin(1_000, SessionId::SYSTEM, Access::Measure, [FILES[0]]);
    assert_eq!(table.wait(1_000, &claim), Wait::default());
    assert!(!table.has_recalls(session(0)));
    let _ = table.end(1_000, &claim);
    let mark = table.reading();
    let _ = table.grant(1_000, session(0), mark, [FILES[0]]);
    let claim = table.begin(1_000, SessionId::SYSTEM, Access::Measure, [FILES[0]]);
    let wait = table.wait(1_000, &claim);
    assert!(wait.longest_ms.is_some(), "its cache is recalled");
    assert!(!wait.recalls, "only once");
}

#[test]
fn what_two_mounts_change_is_shared_for_a_while() {
    let mut table = LeaseTable::new(1, 0, []);
    let reader = join(&mut table, 1, 5_000, &FILES);
    assert!(!table.is_shared(5_000, FILES[0]), "a hold may recall that lease");
    let change = table.begin(5_000, session(0), Access::Change, [FILES[0]]);
    let _ = table.answer(5_000, reader.session);
    let confirmed = RecallQuestion { done: 1, ..reader };
    assert!(table.hear(&confirmed));
    let _ = table.end(5_000, &change);
    assert!(!table.is_shared(5_000, FILES[0]));
    let change = table.begin(5_100, confirmed.session, Access::Change, [FILES[0]]);
    let _ = table.end(5_100, &change);
    assert!(table.is_shared(7_099, FILES[0]) && !table.is_shared(7_099, DIRECTORY));
    assert!(!table.is_shared(7_100, FILES[0]));
    let _ = lease_to_write(&mut table, 15_000, &confirmed, FILES[0]);
    assert!(table.is_shared(15_000, FILES[0]), "somebody writes to it");
}

#[test]
fn a_late_question_of_an_ended_session_does_no_harm() {
    let mut table = LeaseTable::new(1, 0, []);
    let late = join(&mut table, 1, 5_000, &FILES);
    table.ended(5_000, late.session);
    assert!(table.hear(&late), "it begins anew, without its leases");
    let _ = table.answer(5_000, late.session);
    let change = table.begin(5_000, session(0), Access::Change, [FILES[0]]);
    let done = table.answer(5_000, late.session).number;
    assert!(table.hear(&RecallQuestion { done, ..late }));
    assert_eq!(table.wait(5_000, &change), Wait::default());
    let _ = table.end(5_000, &change);
}

#[test]
fn a_lease_that_is_returned_while_a_run_begins_does_not_go_on() {
    let mut leases = WriteLeases::default();
    leases.granted(seventh_of(1), FILES);
    for file in FILES {
        leases.open(file, GrantNumber(7));
    }
    leases.pause();
    assert!(!leases.may_write(FILES[0]) && leases.covers(FILES[0]));
    // For the leader it already belongs to the next run, and is recalled there.
    assert!(leases.start_return(FILES[0], KEPT), "writes are buffered");
    leases.resume(2, &FILES);
    assert!(!leases.may_write(FILES[0]), "it is still on its way");
    assert!(leases.may_write(FILES[1]));
    leases.pause();
    leases.returned(FILES[0], KEPT);
    leases.resume(2, &FILES);
    assert!(!leases.covers(FILES[0]) && leases.may_write(FILES[1]));
}

#[test]
fn a_former_leader_is_ignored_until_the_cache_is_cleared() {
    let recalls = |term| {
        let mut table = LeaseTable::new(term, 0, []);
        let question = join(&mut table, 0, 5_000, &[]);
        table.answer(5_000, question.session)
    };
    let mut cache = NamespaceCache::default();
    assert_eq!(cache.recall(&recalls(2)), RunHeard::Next);
    assert_eq!(cache.recall(&recalls(1)), RunHeard::Former);
    assert_eq!(cache.recall(&recalls(2)), RunHeard::Same);
    cache.clear();
    assert_eq!(cache.recall(&recalls(1)), RunHeard::Next);
}

#[test]
fn only_a_writer_that_ends_in_silence_is_fenced() {
    for (ended_ms, is_fenced) in [(5_100, false), (5_000 + LEASE_OVER_MS, true)] {
        let mut table = LeaseTable::new(1, 0, []);
        let [gone, next] = [0, 1].map(|mount| join(&mut table, mount, 5_000, &[]));
        let _ = lease_to_write(&mut table, 5_000, &gone, FILES[0]);
        table.ended(ended_ms, gone.session);
        assert_eq!(lease_to_write(&mut table, ended_ms, &next, FILES[0]).1, is_fenced);
        assert!(!lease_to_write(&mut table, ended_ms, &next, FILES[1]).1);
    }
}
