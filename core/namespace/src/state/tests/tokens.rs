//! What the holder of a token may do, and for how long.

use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead, SetAccess};
use dfs_common::{ErrorCode, InodeId, Permissions, SessionId, Timestamp, Token, TokenId, TokenRequest, UserId};

use super::access::{add, attributes, open_session, set_access, user};
use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, name};

/// Alice owns `/projects` with a file, and in it `/projects/open`. Bob owns nothing.
struct Fixture {
    bench: Bench,
    projects: InodeId,
    open: InodeId,
    file: InodeId,
    alice: UserId,
    bob: UserId,
    tokens: u8,
}

impl Fixture {
    fn new() -> Self {
        let mut bench = Bench::new();
        let alice = add(&mut bench, user("alice", &["engineer"]));
        let bob = dfs_common::User {
            uid: 6_000,
            gid: 60,
            ..user("bob", &[])
        };
        let bob = add(&mut bench, bob);
        let projects = bench.mkdir(InodeId::ROOT, "projects").unwrap().inode;
        attributes(&mut bench, projects, super::access::owned(0o700)).unwrap();
        set_access(&mut bench, projects, "role:engineer=all").unwrap();
        let host = bench.session;
        bench.session = open_session(&mut bench, alice);
        let open = bench.mkdir(projects, "open").unwrap().inode;
        let file = bench.create(open, "plan").unwrap().inode;
        bench.create(projects, "secret").unwrap();
        bench.session = host;
        bench.sequence = 100;
        Self {
            bench,
            projects,
            open,
            file,
            alice,
            bob,
            tokens: 0,
        }
    }

    fn issue(
        &mut self,
        (by, within): (Option<UserId>, Option<TokenId>),
        (inode, permissions): (InodeId, &str),
        holder: Option<&str>,
    ) -> Result<(TokenId, Token), ErrorCode> {
        self.tokens += 1;
        let id = TokenId([self.tokens; 16]);
        let request = TokenRequest {
            inode,
            permissions: permissions.parse().unwrap(),
            seconds: 60,
            holder: holder.map(|name| name.parse().unwrap()),
            user: None,
        };
        let signer = vec![self.tokens];
        match self.bench.submit(CommandKind::IssueToken {
            id,
            by,
            within,
            request,
            signer,
        }) {
            Outcome::TokenIssued(issued) => issued.map(|(id, token, _)| (id, token)).map_err(|error| error.code),
            other => panic!("{other:?}"),
        }
    }

    fn open_with(&mut self, user: UserId, token: TokenId) -> Result<SessionId, ErrorCode> {
        let (label, token) = (String::new(), Some(token));
        match self.bench.submit(CommandKind::OpenUserSession { label, user, token }) {
            Outcome::SessionOpened(session) => Ok(session),
            Outcome::Administered(Err(error)) => Err(error.code),
            other => panic!("{other:?}"),
        }
    }

    fn enter(&mut self, session: SessionId) {
        self.bench.session = session;
        self.bench.sequence = 0;
    }
}

#[test]
fn a_token_opens_one_directory_in_the_name_of_who_gave_it() {
    let mut place = Fixture::new();
    let (alice, bob, open) = (place.alice, place.bob, place.open);
    let (id, token) = place.issue((Some(alice), None), (open, "read"), Some("bob")).unwrap();
    assert_eq!((token.user, token.holder), (alice, bob));
    assert_eq!(place.open_with(alice, id), Err(ErrorCode::Unauthorized), "it is bob's");
    let session = place.open_with(bob, id).unwrap();
    place.enter(session);
    let bench = &mut place.bench;
    assert!(
        bench.lookup(open, "plan").is_ok(),
        "although bob may not enter the directories above"
    );
    let capability = bench.state.capability(session, place.file).unwrap().unwrap();
    assert!(capability.read && !capability.write);
    assert_eq!(bench.create(open, "new").map(|_| ()), Err(ErrorCode::AccessDenied));
    assert_eq!(bench.stat(place.projects), Err(ErrorCode::AccessDenied));
    assert_eq!(
        bench.lookup(place.projects, "secret").map(|_| ()),
        Err(ErrorCode::AccessDenied)
    );
    let parent = bench.read(NamespaceRead::GetAttributes { inode: InodeId::ROOT });
    assert_eq!(parent.map(|_| ()), Err(ErrorCode::AccessDenied));
    // To share is a permission of its own, also where there is no list yet.
    let access = SetAccess::Own("everyone=all".parse().unwrap());
    let op = NamespaceOp::SetAccess { inode: open, access };
    assert_eq!(bench.change(op).map(|_| ()), Err(ErrorCode::AccessDenied));
}

#[test]
fn what_a_holder_makes_belongs_to_who_gave_the_token() {
    let mut place = Fixture::new();
    let (alice, bob, open) = (place.alice, place.bob, place.open);
    let (id, _) = place
        .issue((Some(alice), None), (open, "read,write"), Some("bob"))
        .unwrap();
    let session = place.open_with(bob, id).unwrap();
    place.enter(session);
    let made = place.bench.create(open, "new").unwrap();
    assert_eq!(made.uid, user("alice", &[]).uid);
    assert_eq!(
        place.bench.unlink(open, "new"),
        Err(ErrorCode::AccessDenied),
        "that is to delete"
    );
    let op = NamespaceOp::Unlink {
        parent: place.projects,
        name: name("secret"),
    };
    assert_eq!(place.bench.change(op).map(|_| ()), Err(ErrorCode::AccessDenied));
}

#[test]
fn nobody_gives_more_than_they_have() {
    let mut place = Fixture::new();
    let (alice, bob, open, projects) = (place.alice, place.bob, place.open, place.projects);
    assert_eq!(
        place.issue((Some(bob), None), (open, "read"), None).map(|_| ()),
        Err(ErrorCode::AccessDenied)
    );
    assert_eq!(
        place.issue((Some(alice), None), (place.file, "read"), None).map(|_| ()),
        Err(ErrorCode::NotDirectory)
    );
    let (reads, _) = place.issue((Some(alice), None), (open, "read"), Some("bob")).unwrap();
    let within = |by, token| (Some(by), Some(token));
    assert_eq!(
        place
            .issue(within(bob, reads), (open, "read"), Some("alice"))
            .map(|_| ()),
        Err(ErrorCode::AccessDenied),
        "bob may not share"
    );
    let (shares, first) = place
        .issue((Some(alice), None), (open, "read,share"), Some("bob"))
        .unwrap();
    for (inode, permissions) in [(open, "read,write"), (projects, "read")] {
        let wider = place.issue(within(bob, shares), (inode, permissions), Some("alice"));
        assert_eq!(wider.map(|_| ()), Err(ErrorCode::AccessDenied), "{permissions}");
    }
    assert_eq!(
        place.issue(within(alice, shares), (open, "read"), None).map(|_| ()),
        Err(ErrorCode::Unauthorized),
        "it is bob's"
    );
    let (narrower, second) = place.issue(within(bob, shares), (open, "read"), Some("alice")).unwrap();
    assert_eq!((second.user, second.within), (alice, Some(shares)));
    assert!(second.until <= first.until);
    let session = place.open_with(alice, narrower).unwrap();
    let revoke = |id, by| CommandKind::RevokeToken { id, by };
    let refused = place.bench.submit(revoke(reads, Some(UserId(1_005))));
    assert!(matches!(refused, Outcome::Administered(Err(error)) if error.code == ErrorCode::NotFound));
    assert_eq!(
        place.bench.submit(revoke(shares, Some(alice))),
        Outcome::Administered(Ok(()))
    );
    let ended = place.bench.state.refused_sessions(Timestamp::from_nanos(0)).unwrap();
    assert_eq!(ended, [session], "what narrows a token ends with it");
    place.enter(session);
    assert_eq!(place.bench.stat(open), Err(ErrorCode::Unauthorized));
    assert_eq!(place.bench.state.tokens(None).unwrap().len(), 1);
}

#[test]
fn a_token_ends_with_its_time() {
    let mut place = Fixture::new();
    let (alice, open) = (place.alice, place.open);
    let (id, token) = place.issue((Some(alice), None), (open, "read"), None).unwrap();
    let session = place.open_with(alice, id).unwrap();
    let refused = |place: &Fixture, at| place.bench.state.refused_sessions(at).unwrap();
    assert_eq!(refused(&place, token.issued), []);
    assert_eq!(refused(&place, token.until), [session]);
    let info = place.bench.state.tokens(Some(alice)).unwrap().remove(0);
    assert_eq!((info.path.as_str(), info.user.as_str()), ("/projects/open", "alice"));
    assert_eq!(place.bench.state.tokens(Some(place.bob)).unwrap(), []);
    assert_eq!(
        place.bench.state.token_signer().unwrap(),
        Some(vec![1]),
        "the first key stays"
    );
    let none = Permissions::NONE;
    assert_eq!(
        place
            .issue((Some(alice), None), (open, &none.to_string()), None)
            .map(|_| ()),
        Err(ErrorCode::InvalidArgument)
    );
}

#[test]
fn a_token_reaches_a_file_only_while_it_has_a_name_there_or_had_the_last() {
    let mut place = Fixture::new();
    place.bench.submit(CommandKind::Finalize(37));
    let Fixture {
        projects,
        open,
        alice,
        bob,
        ..
    } = place;
    let (token, _) = place.issue((Some(alice), None), (open, "read"), Some("bob")).unwrap();
    let (holder, bench) = (place.open_with(bob, token).unwrap(), &mut place.bench);
    let reaches = |bench: &Bench, inode| bench.state.capability(holder, inode).unwrap().is_ok();

    let inode = bench.create(projects, "outside").unwrap().inode;
    for (parent, is_reached) in [(projects, false), (open, true)] {
        let link = bench.request(NamespaceOp::Link {
            inode,
            parent,
            name: name("twin"),
        });
        bench.send(link).unwrap();
        assert_eq!(reaches(bench, inode), is_reached);
    }
    bench.unlink(open, "twin").unwrap();
    assert!(!reaches(bench, inode));

    for (parent, mode, is_reached) in [(projects, 0o700, false), (open, 0o700, true), (open, 0o600, false)] {
        let directory = bench.mkdir(parent, "gone").unwrap().inode;
        attributes(bench, directory, super::access::owned(mode)).unwrap();
        let inode = bench.create(directory, "file").unwrap().inode;
        bench.unlink(directory, "file").unwrap();
        bench.rmdir(parent, "gone").unwrap();
        assert_eq!(reaches(bench, inode), is_reached);
    }
}
