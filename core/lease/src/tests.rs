//! Fixed exchanges between a leader's table and a mount's cache.

use dfs_common::wire::lease::{GrantNumber, GrantOrder, LEASE_OVER_MS, LeaseRun, RecallQuestion, WriteLeaseRequest};
use dfs_common::wire::namespace::{Attributes, FileKind, NamespaceAnswer, NamespaceOp, NamespaceRead, SetAttributes};
use dfs_common::{InodeId, Policy, SessionId, Timestamp, ValidName};

use super::*;

mod holds;
mod model;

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
