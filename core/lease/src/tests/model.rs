//! Three mounts and a leader whose messages arrive late and in any order: what a mount answers from
//! its cache is always true, and so is what the leader answers about a file that others write to.

use std::iter;

use dfs_common::wire::lease::{Grant, LEASE_MS, Recalls};
use dfs_common::wire::meta::LEADER_CONFIRMED_MS;
use dfs_common::wire::namespace::NamespaceChange;
use dfs_common::{ErrorCode, Result};
use proptest::prelude::*;

use super::*;

const MOUNTS: usize = 3;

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
