//! How the table recalls and takes holds.

use dfs_common::{Hold, HoldEpoch};

use super::*;

const BEGAN_MS: u64 = 5_000;

fn holder(table: &mut LeaseTable, mount: usize, trust: Trust) -> Hold {
    let session = join(table, mount, BEGAN_MS, &[]).session;
    let hold = Hold {
        session,
        epoch: HoldEpoch(1),
    };
    assert!(table.begin_holds(BEGAN_MS, hold, trust));
    hold
}

#[test]
fn a_recall_names_one_inode_and_a_reader_leaves_the_cache() {
    let mut table = LeaseTable::new(1, 0, []);
    let hold = holder(&mut table, 0, Trust::Host);
    table.recall_holds(BEGAN_MS, hold, &[FILES[0]], Access::Read);
    table.recall_holds(BEGAN_MS, hold, &[FILES[1]], Access::Write);
    let recalls = table.answer(BEGAN_MS, hold.session).holds;
    let recalls: Vec<_> = recalls.iter().map(|it| (it.inode, it.keeps_cache)).collect();
    assert_eq!(recalls, [(FILES[0], true), (FILES[1], false)]);
    assert!(table.renew_holds(BEGAN_MS + 300, hold, Trust::Host));
}

#[test]
fn a_hold_that_is_not_returned_is_taken_only_after_its_last_renewal_is_over() {
    let mut table = LeaseTable::new(1, 0, []);
    let hold = holder(&mut table, 0, Trust::Host);
    let (mut now_ms, mut renewed_ms) = (BEGAN_MS, BEGAN_MS);
    while table.recall_holds(now_ms, hold, &[DIRECTORY], Access::Read) != HoldWait::Take {
        if table.renew_holds(now_ms, hold, Trust::Host) {
            renewed_ms = now_ms;
        }
        now_ms += 50;
        assert!(now_ms <= BEGAN_MS + 2_200, "a mount cannot keep others waiting");
    }
    assert!(renewed_ms > BEGAN_MS && now_ms >= renewed_ms + LEASE_OVER_MS);
}

#[test]
fn a_restriction_recalls_only_the_users_that_depend_on_it() {
    let mut table = LeaseTable::new(1, 0, []);
    let [below, beside, late] = [0, 1, 2].map(|mount| holder(&mut table, mount, Trust::User));
    assert!(table.depend_on(BEGAN_MS, below, [DIRECTORY, FILES[0]].into()));
    assert!(table.depend_on(BEGAN_MS, beside, [DIRECTORY, FILES[1]].into()));
    let restriction = Restriction::Of(vec![FILES[0]]);
    assert_eq!(
        table.begin_restriction(BEGAN_MS, session(9), restriction.clone()),
        [below]
    );
    let renewed = [below, beside].map(|hold| table.renew_holds(BEGAN_MS, hold, Trust::User));
    assert_eq!(renewed, [false, true]);
    assert!(!table.depend_on(BEGAN_MS, late, [FILES[0]].into()));
    table.end_restriction(&restriction);
    assert!(table.depend_on(BEGAN_MS, late, [FILES[0]].into()));
}

#[test]
fn a_new_leader_renews_the_holds_of_hosts_and_recalls_those_of_users() {
    let mut table = LeaseTable::new(2, 0, []);
    let hold = |mount| Hold {
        session: session(mount),
        epoch: HoldEpoch(1),
    };
    assert!(table.renew_holds(0, hold(0), Trust::Host));
    assert!(!table.renew_holds(0, hold(1), Trust::User));
}
