//! A confined host may do in its volume what a host may, and nothing outside.

use dfs_common::confined::ConfinedHost;
use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead, RenameMode};
use dfs_common::{ErrorCode, InodeId, NodeName, Role, SessionId, VolumeId};

use super::access::{attributes, owned};
use super::volumes::add_volume;
use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, name};

const HOST: NodeName = NodeName::new(Role::Client, 2);

fn open(bench: &mut Bench, volume: VolumeId) -> Result<SessionId, ErrorCode> {
    let (label, user, secret) = (String::new(), ConfinedHost::new(HOST, volume).unwrap().id(), [3; 32]);
    match bench.submit(CommandKind::OpenConfinedSession { label, user, secret }) {
        Outcome::SessionOpened(session) => Ok(session),
        Outcome::Administered(Err(error)) => Err(error.code),
        other => panic!("{other:?}"),
    }
}

#[test]
fn it_has_every_right_in_its_volume_and_none_in_another() {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    let (volume, own) = add_volume(&mut bench, "own");
    let (_, foreign) = add_volume(&mut bench, "foreign");
    let closed = bench.mkdir(own, "closed").unwrap().inode;
    attributes(&mut bench, closed, owned(0)).unwrap();
    let outside = [foreign, InodeId::ROOT].map(|parent| (parent, bench.create(parent, "file").unwrap().inode));
    for inode in outside.iter().flat_map(|&(parent, file)| [parent, file]) {
        attributes(&mut bench, inode, owned(0o777)).unwrap();
    }

    let session = open(&mut bench, volume).unwrap();
    (bench.session, bench.sequence) = (session, 0);
    let file = bench.create(closed, "file").unwrap().inode;
    attributes(&mut bench, file, owned(0o4_000)).unwrap();
    let capability = bench.state.capability(session, file).unwrap().unwrap();
    assert!(capability.read && capability.write);

    let before = bench.list(closed, 10);
    for (parent, other) in outside {
        let take = NamespaceOp::Rename {
            parent,
            name: name("file"),
            new_parent: closed,
            new_name: name("taken"),
            mode: RenameMode::Replace,
        };
        let attempts = [
            bench.lookup(parent, "file").map(drop),
            bench.read(NamespaceRead::GetAttributes { inode: other }).map(drop),
            bench.create(parent, "new").map(drop),
            bench.unlink(parent, "file").map(drop),
            bench.link(other, closed, "linked").map(drop),
            bench.change(take).map(drop),
            attributes(&mut bench, other, owned(0o666)),
        ];
        assert_eq!(attempts, [Err(ErrorCode::AccessDenied); 7]);
        let capability = bench.state.capability(session, other).unwrap();
        assert!(!capability.is_ok_and(|it| it.read || it.write));
    }
    assert_eq!(bench.list(closed, 10), before);
}

#[test]
fn it_begins_with_the_upgrade_and_ends_with_its_host_or_its_volume() {
    let mut bench = Bench::new();
    let (volume, _) = add_volume(&mut bench, "own");
    assert!(open(&mut bench, volume).is_err());
    bench.submit(CommandKind::Finalize(37));
    open(&mut bench, volume).unwrap();

    let certified = NodeName::from(ConfinedHost::new(HOST, volume).unwrap().id());
    let issue = bench.state.issue_of(certified).unwrap();
    bench.submit(CommandKind::Revoke(HOST));
    assert!(bench.state.issue_of(certified).unwrap() > issue);

    bench.rmdir(InodeId::ROOT, "own").unwrap();
    assert!(bench.state.issue_of(certified).is_err() && open(&mut bench, volume).is_err());
}
