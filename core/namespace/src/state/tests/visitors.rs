//! S3 keys have no bound, and a gateway's caller gets a user's rights in whatever session.

use dfs_common::wire::gateway::{GatewayToken, Proof};
use dfs_common::wire::import::ImportedUser;
use dfs_common::wire::listing::Query;
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp, NamespaceRead, StatFs};
use dfs_common::wire::transaction::{Action, Atomic};
use dfs_common::{ErrorCode, InodeId, PrincipalChange, PrincipalKind, TokenId, User, UserId};

use super::access::{add, attributes, open_session, owned, user};
use super::atomic::{atomic, step};
use super::tables::{all_pages, import};
use crate::command::{CommandKind, Outcome};
use crate::state::Sender;
use crate::testing::{Bench, create_op, name};

fn finalized() -> Bench {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    bench
}

fn add_key(bench: &mut Bench, user: &str, permissions: &str) -> Result<TokenId, ErrorCode> {
    let id = TokenId((u128::MAX - u128::from(bench.clock.unsigned_abs())).to_be_bytes());
    let request = GatewayToken {
        proof: Proof::S3Key,
        user: Some(user.parse().unwrap()),
        permissions: permissions.parse().unwrap(),
        seconds: None,
    };
    let (by, signer) = (None, Vec::new());
    match bench.submit(CommandKind::IssueGatewayToken {
        id,
        by,
        request,
        signer,
    }) {
        Outcome::TokenIssued(Ok(_)) => Ok(id),
        Outcome::Administered(Err(error)) => Err(error.code),
        other => panic!("{other:?}"),
    }
}

fn look(bench: &Bench, visitor: Option<TokenId>, parent: InodeId) -> Result<(), ErrorCode> {
    let (session, name) = (bench.session, name("file"));
    let reads = [NamespaceRead::Lookup { parent, name }];
    let answers = bench
        .state
        .read_for(Sender { session, visitor }, &reads, StatFs::default());
    answers.unwrap().remove(0).map(drop).map_err(|error| error.code)
}

/// Returns the owner of the new file.
fn create(bench: &mut Bench, key: TokenId, parent: InodeId) -> Result<u32, ErrorCode> {
    let request = bench.request(create_op(parent, &bench.clock.to_string()));
    match bench.submit(CommandKind::VisitorChange(key, request)) {
        Outcome::Change(Ok(NamespaceChange::Entry { attributes, .. })) => Ok(attributes.uid),
        Outcome::Change(Err(error)) => Err(error.code),
        other => panic!("{other:?}"),
    }
}

fn private_directory(bench: &mut Bench) -> InodeId {
    let directory = bench.mkdir(InodeId::ROOT, "private").unwrap().inode;
    bench.create(directory, "file").unwrap();
    attributes(bench, directory, owned(0o700)).unwrap();
    directory
}

#[test]
fn keys_are_limited_for_each_user_and_not_for_the_cluster() {
    let mut bench = finalized();
    let names: Vec<String> = (0..20).map(|number| format!("u{number}")).collect();
    import(
        &mut bench,
        names
            .iter()
            .map(|it| ImportedUser::named(it.parse().unwrap()))
            .collect(),
    );
    let mut made = Vec::new();
    for name in &names {
        made.extend((0..256).map(|_| add_key(&mut bench, name, "all").unwrap()));
        assert_eq!(add_key(&mut bench, name, "all"), Err(ErrorCode::QuotaExceeded));
    }
    let ids = |of: Option<&str>| -> Vec<TokenId> {
        let query = Query::of(of.map(|name| name.parse().unwrap()));
        let keys = all_pages(query, |query| bench.state.s3_key_page(query).unwrap());
        keys.iter().rev().map(|it| it.token).collect()
    };
    assert_eq!(ids(None), made);
    assert_eq!(ids(Some("u1")), made[256..512]);
    bench.submit(CommandKind::RevokeToken { id: made[0], by: None });
    assert!(add_key(&mut bench, "u0", "all").is_ok());
}

#[test]
fn the_keys_of_a_removed_user_are_not_listed() {
    let mut bench = finalized();
    let users = ["ana", "bo"].map(|it| ImportedUser::named(it.parse().unwrap()));
    import(&mut bench, users.into());
    let [_, kept] = ["ana", "bo"].map(|it| add_key(&mut bench, it, "all").unwrap());
    let listed = |bench: &Bench| bench.state.s3_key_page(&Query::of(None)).unwrap().entries;
    let ana = listed(&bench).into_iter().find(|it| it.token != kept).unwrap();
    super::principals::change(&mut bench, PrincipalChange::Remove(ana.id, ana.name)).unwrap();
    assert_eq!(listed(&bench).iter().map(|it| it.token).collect::<Vec<_>>(), [kept]);
}

#[test]
fn the_record_of_a_refused_transaction_has_its_place_and_its_step() {
    let mut bench = finalized();
    let bob = User {
        uid: 6_000,
        gid: 60,
        ..user("bob", &[])
    };
    add(&mut bench, bob);
    let (root, key) = (
        private_directory(&mut bench),
        add_key(&mut bench, "bob", "all").unwrap(),
    );
    let removal = atomic(vec![], vec![step("deep/file", Action::RemoveIfThere)]);
    let request = bench.request(NamespaceOp::Atomic(Atomic { root, ..removal }.into()));
    bench.submit(CommandKind::VisitorChange(key, request));
    let record = super::audit::records(&bench).pop().unwrap();
    let expected = format!("at={root}/deep denied=AccessDenied detail=remove deep/file: ");
    assert!(record.contains(&expected), "{record}");
}

#[test]
fn each_caller_in_one_session_has_the_rights_of_its_key_while_that_is_valid() {
    let mut bench = finalized();
    let (alice, bob) = (user("alice", &[]), user("bob", &[]));
    let id = add(&mut bench, alice.clone());
    add(
        &mut bench,
        User {
            uid: 6_000,
            gid: 60,
            ..bob
        },
    );
    let private = private_directory(&mut bench);
    let [full, reading, bobs] = [("alice", "all"), ("alice", "read"), ("bob", "all")]
        .map(|(user, permissions)| add_key(&mut bench, user, permissions).unwrap());
    // The session is a host's, which could do anything itself.
    assert_eq!(look(&bench, Some(full), private), Ok(()));
    assert_eq!(look(&bench, Some(reading), private), Ok(()));
    assert_eq!(look(&bench, Some(bobs), private), Err(ErrorCode::AccessDenied));
    assert!(look(&bench, Some(TokenId([9; 16])), private).is_err());
    assert_eq!(create(&mut bench, full, private), Ok(alice.uid));
    assert_eq!(create(&mut bench, reading, private), Err(ErrorCode::AccessDenied));
    assert_eq!(create(&mut bench, bobs, private), Err(ErrorCode::AccessDenied));

    bench.submit(CommandKind::RevokeToken { id: reading, by: None });
    assert_eq!(look(&bench, Some(reading), private), Err(ErrorCode::Unauthorized));
    let change = PrincipalChange::Set(
        id,
        User {
            disabled: true,
            ..alice
        },
        PrincipalKind::Person,
    );
    bench.submit(CommandKind::ChangePrincipals {
        change,
        secret: [3; 32],
    });
    assert!(look(&bench, Some(full), private).is_err());
    assert!(create(&mut bench, full, private).is_err());
}

#[test]
fn the_anonymous_user_is_no_host_in_a_cluster_without_users() {
    let mut bench = finalized();
    let private = private_directory(&mut bench);
    assert_eq!(look(&bench, None, private), Ok(()));
    bench.session = open_session(&mut bench, UserId::ANONYMOUS);
    assert_eq!(look(&bench, None, private), Err(ErrorCode::AccessDenied));
}
