//! Leases of sessions, and when removed files may be purged.

use dfs_common::{Role, RoutingVersion};
use proptest::prelude::*;

use dfs_common::ErrorCode;

use super::*;

fn report(session: u64, number: u64, all: bool, opened: &[u64], closed: &[u64]) -> KeepAlive {
    let inodes = |numbers: &[u64]| numbers.iter().copied().map(InodeId).collect();
    KeepAlive {
        panics: None,
        configured: BTreeMap::new(),
        session: SessionId(session),
        routing: RoutingVersion(0),
        all,
        opened: inodes(opened),
        closed: inodes(closed),
        report: number,
        clock: Timestamp::default(),
        keys: dfs_common::KeyRevision(0),
        farthest: None,
    }
}

const NOW: Moment = Moment::from_ms(0);
const CLIENT: NodeName = NodeName::new(Role::Client, 1);

#[test]
fn an_unlinked_file_lives_until_its_last_close() {
    let mut sessions = Sessions::new(NOW, [SessionId(1), SessionId(2)]);
    let file = [InodeId(9)];
    let say = |sessions: &mut Sessions, message| sessions.keep_alive(NOW, CLIENT, &message).unwrap();
    assert!(!say(&mut sessions, report(1, 1, true, &[9], &[])));
    assert!(!say(&mut sessions, report(2, 1, true, &[], &[])));
    assert_eq!(sessions.purgeable(NOW, &file), []);
    for number in 2..5 {
        assert!(!say(&mut sessions, report(1, number, false, &[], &[])));
        assert!(!say(&mut sessions, report(2, number, false, &[], &[])));
        assert_eq!(sessions.purgeable(NOW, &file), [], "session 1 holds it");
    }
    assert!(!say(&mut sessions, report(1, 5, false, &[], &[9])));
    assert_eq!(sessions.purgeable(NOW, &file), file);
}

#[test]
fn a_silent_session_keeps_no_file_of_which_it_is_a_bystander_unless_it_has_it_open() {
    let (silent, awake) = (SessionId(1), SessionId(2));
    let mut sessions = Sessions::new(NOW, [silent, awake]);
    let files = [InodeId(8), InodeId(9)];
    assert_eq!(sessions.openers(files[0]), [silent, awake], "neither has reported");
    let last_heard = Moment::from_ms(OWN_TERM_MS);
    let now = Moment::from_ms(OWN_TERM_MS + SILENT_MS);
    sessions
        .keep_alive(last_heard, CLIENT, &report(1, 1, true, &[9], &[]))
        .unwrap();
    let bystanders = Bystanders {
        sessions: [silent].into(),
        files: files.into(),
    };
    for (number, ready) in [(1, &[][..]), (2, &[]), (3, &files[..1])] {
        sessions
            .keep_alive(now, CLIENT, &report(2, number, true, &[], &[]))
            .unwrap();
        assert_eq!(sessions.purgeable(now, &files), []);
        assert_eq!(sessions.purgeable_despite(now, &bystanders), ready, "{number}");
    }
    assert_eq!(files.map(|file| sessions.openers(file)), [vec![], vec![silent]]);
}

#[test]
fn one_report_after_the_unlink_is_not_enough() {
    let mut sessions = Sessions::new(NOW, [SessionId(1)]);
    let file = [InodeId(9)];
    assert_eq!(sessions.purgeable(NOW, &file), []);
    sessions.keep_alive(NOW, CLIENT, &report(1, 1, true, &[], &[])).unwrap();
    assert_eq!(
        sessions.purgeable(NOW, &file),
        [],
        "it may have been on its way since before the unlink"
    );
    sessions
        .keep_alive(NOW, CLIENT, &report(1, 2, false, &[], &[]))
        .unwrap();
    assert_eq!(sessions.purgeable(NOW, &file), file);
}

#[test]
fn a_lost_difference_asks_for_the_whole_list() {
    let mut sessions = Sessions::new(NOW, [SessionId(1)]);
    assert!(
        sessions
            .keep_alive(NOW, CLIENT, &report(1, 7, false, &[], &[]))
            .unwrap(),
        "a new leader"
    );
    assert!(
        !sessions
            .keep_alive(NOW, CLIENT, &report(1, 8, true, &[4], &[]))
            .unwrap()
    );
    assert!(
        !sessions
            .keep_alive(NOW, CLIENT, &report(1, 9, false, &[5], &[]))
            .unwrap()
    );
    assert!(
        !sessions
            .keep_alive(NOW, CLIENT, &report(1, 9, false, &[5], &[]))
            .unwrap(),
        "a retry"
    );
    assert!(
        sessions
            .keep_alive(NOW, CLIENT, &report(1, 11, false, &[], &[4]))
            .unwrap()
    );
    assert_eq!(sessions.purgeable(NOW, &[InodeId(4)]), []);
}

#[test]
fn sessions_expire_and_get_a_fresh_lease_from_a_new_leader() {
    let mut sessions = Sessions::new(NOW, [SessionId(1)]);
    let late = NOW.after_ms(SESSION_LEASE_MS);
    sessions.opened(NOW.after_ms(1), CLIENT, SessionId(2));
    assert_eq!(sessions.expired(NOW.after_ms(SESSION_LEASE_MS - 1)), []);
    assert_eq!(sessions.expired(late), [SessionId(1)]);
    let error = sessions
        .keep_alive(NOW, CLIENT, &report(3, 1, true, &[], &[]))
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::SessionExpired);
    sessions.ended(&[SessionId(1)]);
    assert_eq!(sessions.expired(late), []);
    let again = Sessions::new(late, [SessionId(2)]);
    assert_eq!(again.expired(late.after_ms(SESSION_LEASE_MS - 1)), []);
}

#[test]
fn sessions_that_came_after_the_unlink_do_not_matter() {
    let mut sessions = Sessions::new(NOW, []);
    assert_eq!(sessions.purgeable(NOW, &[InodeId(3)]), [InodeId(3)], "nobody is there");
    sessions.opened(NOW, CLIENT, SessionId(1));
    assert_eq!(sessions.purgeable(NOW, &[InodeId(3), InodeId(4)]), [InodeId(3)]);
}

#[test]
fn who_never_says_what_he_has_open_keeps_removed_files_for_two_leases() {
    let mut sessions = Sessions::new(NOW, [SessionId(1), SessionId(2)]);
    let file = [InodeId(9)];
    sessions.keep_alive(NOW, CLIENT, &report(2, 1, true, &[], &[])).unwrap();
    let mut now = NOW;
    while sessions.expired(now) != [SessionId(1)] {
        assert!(now.since(NOW) <= LEASES_WITHOUT_REPORT * SESSION_LEASE_MS);
        now = now.after_ms(1_000);
        let number = now.since(NOW);
        assert!(
            sessions
                .keep_alive(now, CLIENT, &report(1, 2 * number, false, &[], &[]))
                .unwrap()
        );
        sessions
            .keep_alive(now, CLIENT, &report(2, 1 + number / 1_000, false, &[], &[]))
            .unwrap();
        assert_eq!(sessions.purgeable(now, &file), []);
    }
    sessions.ended(&[SessionId(1)]);
    assert_eq!(sessions.purgeable(now, &file), file);
}

#[test]
fn the_same_report_for_ever_renews_no_lease_for_ever() {
    let mut sessions = Sessions::new(NOW, [SessionId(1)]);
    let mut now = NOW;
    while sessions.expired(now).is_empty() {
        assert!(now.since(NOW) <= LEASES_WITHOUT_REPORT * SESSION_LEASE_MS);
        let first = now == NOW;
        sessions
            .keep_alive(now, CLIENT, &report(1, 1, first, &[], &[]))
            .unwrap();
        now = now.after_ms(1_000);
    }
}

#[test]
fn who_keeps_a_removed_file_for_long_is_named() {
    let mut sessions = Sessions::new(NOW, [SessionId(1), SessionId(2)]);
    for session in [1, 2] {
        let open: &[u64] = if session == 1 { &[9] } else { &[] };
        sessions
            .keep_alive(NOW, CLIENT, &report(session, 1, true, open, &[]))
            .unwrap();
    }
    sessions.purgeable(NOW, &[InodeId(9)]);
    for (session, number) in [(1, 2), (1, 3), (2, 2), (2, 3)] {
        sessions
            .keep_alive(NOW, CLIENT, &report(session, number, false, &[], &[]))
            .unwrap();
    }
    assert_eq!(sessions.keepers(NOW.after_ms(KEPT_LONG_MS)), BTreeMap::new());
    let late = NOW.after_ms(KEPT_LONG_MS + 1);
    assert_eq!(sessions.keepers(late), BTreeMap::from([(SessionId(1), InodeId(9))]));
}

#[test]
fn a_certificate_has_only_so_many_sessions() {
    let mut sessions = Sessions::new(NOW, []);
    for session in 0..CLIENT_SESSIONS_MAX as u64 {
        sessions.may_open(CLIENT).unwrap();
        sessions.opened(NOW, CLIENT, SessionId(session));
    }
    assert_eq!(sessions.may_open(CLIENT).unwrap_err().code, ErrorCode::Overloaded);
    sessions.may_open(NodeName::new(Role::Client, 2)).unwrap();
    sessions.ended(&[SessionId(7)]);
    sessions.may_open(CLIENT).unwrap();
}

proptest! {
    /// Compares with the truth: clients open and close files at random, and report the files
    /// that are open when they compose a report.
    #[test]
    fn nothing_open_is_ever_purged(steps in proptest::collection::vec((0_u8..4, 0_u64..4, 0_u64..3), 1..120)) {
        let mut sessions = Sessions::new(NOW, (0..3).map(SessionId));
        let mut open = vec![BTreeSet::<InodeId>::new(); 3];
        let mut on_the_way: Vec<Option<KeepAlive>> = vec![None; 3];
        let mut number = [0_u64; 3];
        let mut unlinked = BTreeSet::<InodeId>::new();
        for (step, inode, client) in steps {
            let (inode, at) = (InodeId(inode), client as usize);
            match step {
                0 if !unlinked.contains(&inode) => { open[at].insert(inode); }
                0 => { open[at].remove(&inode); }
                1 => { unlinked.insert(inode); }
                2 => {
                    if let Some(message) = on_the_way[at].take() {
                        prop_assert!(!sessions.keep_alive(NOW, CLIENT, &message).unwrap());
                    }
                    number[at] += 1;
                    let list: Vec<u64> = open[at].iter().map(|inode| inode.0).collect();
                    on_the_way[at] = Some(report(client, number[at], true, &list, &[]));
                }
                _ => {
                    let orphans: Vec<InodeId> = unlinked.iter().copied().collect();
                    for inode in sessions.purgeable(NOW, &orphans) {
                        prop_assert!(open.iter().all(|open| !open.contains(&inode)), "{inode} is open");
                    }
                }
            }
        }
    }
}
