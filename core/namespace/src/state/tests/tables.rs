//! The tables that have no bound: their pages agree with the whole table, whenever the indexes
//! were built, and an import can be repeated.

use dfs_common::wire::import::{ImportOutcome, ImportRefusal, ImportedUser};
use dfs_common::wire::listing::{Page, PrincipalSet, Query};
use dfs_common::{Principal, PrincipalChange, PrincipalKind, PrincipalName, User, UserId};
use proptest::prelude::*;

use super::access::user;
use super::volumes::add_volume;
use crate::command::{CommandKind, Outcome};
use crate::testing::Bench;

const SECRET: [u8; 32] = [3; 32];
const ROLES: [&str; 2] = ["red", "blue"];

fn named(text: &str) -> PrincipalName {
    text.parse().unwrap()
}

fn change(bench: &mut Bench, change: PrincipalChange) {
    bench.submit(CommandKind::ChangePrincipals { change, secret: SECRET });
}

pub(super) fn import(bench: &mut Bench, users: Vec<ImportedUser>) -> ImportOutcome {
    match bench.submit(CommandKind::ImportUsers { users, secret: SECRET }) {
        Outcome::Imported(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

pub(super) fn all_pages<S, C: Copy, T>(mut query: Query<S, C>, page: impl Fn(&Query<S, C>) -> Page<T, C>) -> Vec<T> {
    let mut all = Vec::new();
    loop {
        let Page { entries, next } = page(&query);
        assert!(entries.len() <= query.limit as usize);
        all.extend(entries);
        query.after = next;
        if next.is_none() {
            return all;
        }
    }
}

fn listed(bench: &Bench, query: Query<PrincipalSet, UserId>) -> Vec<Principal> {
    all_pages(query, |query| bench.state.principal_page(query).unwrap())
}

/// Many of these are refused, which must change no index either.
fn act(bench: &mut Bench, (kind, who, what): (u8, u32, u32)) {
    let new = User {
        uid: 5_000 + what % 12,
        gid: 50 + what % 3,
        groups: Vec::from_iter(what.is_multiple_of(2).then_some(50 + who % 3)),
        disabled: what.is_multiple_of(5),
        ..user(&format!("u{who}"), &ROLES[..what as usize % 3])
    };
    let all = bench.state.principals().unwrap().all;
    let known = all.into_iter().find(|it| it.user.name == new.name);
    match (kind, known) {
        (0, _) => change(bench, PrincipalChange::Add(new, PrincipalKind::Person)),
        (1, _) => change(bench, PrincipalChange::Add(new, PrincipalKind::Service)),
        (2 | 3, Some(it)) => change(bench, PrincipalChange::Set(it.id, new, it.kind)),
        (4, Some(it)) => change(bench, PrincipalChange::Remove(it.id, new.name)),
        (_, None) if bench.state.has_indexes().unwrap() => {
            let wanted = ImportedUser {
                roles: Some(new.roles),
                groups: Some(new.groups),
                ..ImportedUser::named(new.name)
            };
            assert_eq!(import(bench, vec![wanted]).added, 1);
        }
        _ => {}
    }
}

proptest! {
    #[test]
    fn pages_of_principals_are_the_whole_table_filtered(
        steps in prop::collection::vec((0..6u8, 0..14u32, 0..60u32), 1..60),
        finalized_at in 0..60usize,
        limit in 1..5u32,
    ) {
        let mut bench = Bench::new();
        for role in ROLES {
            change(&mut bench, PrincipalChange::AddRole(named(role)));
        }
        for (place, &step) in steps.iter().enumerate() {
            if place == finalized_at % steps.len() {
                bench.submit(CommandKind::Finalize(37));
            }
            act(&mut bench, step);
        }
        let mut all = bench.state.principals().unwrap().all;
        all.sort_by_key(|it| it.id);
        let sets = [
            PrincipalSet::All,
            PrincipalSet::People,
            PrincipalSet::Services,
            PrincipalSet::Hosts,
            PrincipalSet::Named(named("u3")),
            PrincipalSet::Numbered(all.iter().step_by(2).map(|it| it.id).collect()),
            PrincipalSet::WithUids(vec![5_003, 5_001, 5_007]),
            PrincipalSet::WithNames(["u1", "u4", "nobody"].map(named).into()),
            PrincipalSet::WithRole(named("red")),
            PrincipalSet::WithRole(named("blue")),
            PrincipalSet::InGroup(50),
            PrincipalSet::InGroup(52),
        ];
        for (set, search) in sets.iter().flat_map(|set| [(set, ""), (set, "U1")]) {
            let is_wanted = |it: &&Principal| set.contains(it) && it.user.name.as_str().contains(&search.to_lowercase());
            let wanted: Vec<Principal> = all.iter().filter(is_wanted).cloned().collect();
            let query = Query { search: search.into(), limit, ..Query::of(set.clone()) };
            prop_assert_eq!(listed(&bench, query), wanted, "{:?} {}", set, search);
        }
    }
}

#[test]
fn an_import_adds_who_is_missing_and_changes_nobody() {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    change(
        &mut bench,
        PrincipalChange::Add(user("robot", &[]), PrincipalKind::Service),
    );
    let with_uid = |name, uid| ImportedUser {
        uid: Some(uid),
        ..ImportedUser::named(named(name))
    };
    let users = vec![
        with_uid("ann", 7_000),
        ImportedUser::named(named("bea")),
        with_uid("ann", 7_000),
        with_uid("ann", 7_500),
        with_uid("cy", 7_000),
        with_uid("di", 0),
        ImportedUser::named(named("robot")),
        ImportedUser {
            roles: Some([named("none")].into()),
            ..ImportedUser::named(named("ed"))
        },
    ];
    let refused = vec![
        (3, ImportRefusal::Differs),
        (4, ImportRefusal::UidTaken),
        (5, ImportRefusal::Invalid),
        (6, ImportRefusal::NameTaken),
        (7, ImportRefusal::NoRole),
    ];
    for added in [2, 0] {
        let refused = refused.clone();
        assert_eq!(import(&mut bench, users.clone()), ImportOutcome { added, refused });
    }
    assert_eq!(listed(&bench, Query::of(PrincipalSet::People)).len(), 2);
}

#[test]
fn a_search_among_many_goes_on_through_empty_pages() {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    let users: Vec<_> = (0..20_000)
        .map(|it| ImportedUser::named(named(&format!("u{it}"))))
        .collect();
    for some in users.chunks(256) {
        assert_eq!(import(&mut bench, some.to_vec()).added as usize, some.len());
    }
    let query = Query {
        search: "19999".into(),
        ..Query::of(PrincipalSet::People)
    };
    let first = bench.state.principal_page(&query).unwrap();
    assert!(first.entries.is_empty() && first.next.is_some());
    assert_eq!(listed(&bench, query).len(), 1);
    let all = listed(&bench, Query::of(PrincipalSet::People));
    let uids: std::collections::BTreeSet<u32> = all.iter().map(|it| it.user.uid).collect();
    assert_eq!(uids.len(), users.len());
}

#[test]
fn volumes_come_in_pages() {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    for number in 0..600 {
        add_volume(&mut bench, &format!("v{number}"));
    }
    let list = |query| all_pages(query, |query| bench.state.volume_page(query).unwrap());
    let all = bench.state.volumes().unwrap();
    assert_eq!(
        list(Query {
            limit: 7,
            ..Query::of(None)
        }),
        all
    );
    assert_eq!(list(Query::of(Some(all[300].id))), all[300..=300]);
    assert_eq!(
        list(Query {
            search: "/V59".into(),
            ..Query::of(None)
        })
        .len(),
        11
    );
}
