//! The same for a user in a volume with few inodes. The mount must predict permissions and limits.

use dfs_common::{PrincipalChange, PrincipalKind, User, VolumeChange, VolumeLimits};

use super::*;

const INODES: u64 = 40;

fn of_user() -> World {
    let mut world = World::new();
    let user = User {
        name: "ann".parse().unwrap(),
        roles: [].into(),
        uid: 5,
        gid: 6,
        groups: vec![3],
        disabled: false,
    };
    let change = PrincipalChange::Add(user, PrincipalKind::Person);
    let Done::UserAdded(Ok(user)) = world.submit(CommandKind::ChangePrincipals {
        change,
        secret: [1; 32],
    }) else {
        panic!("no user");
    };
    let mkdir = world.request(world.other, ROOT, op(2, TOP, TOP, 0, 0o777), None);
    let Ok(NamespaceChange::Entry { attributes, .. }) = world.send_past_obstacles(&mkdir) else {
        panic!("no directory");
    };
    let directory = attributes.inode;
    let change = VolumeChange::Limits(VolumeLimits {
        bytes: None,
        inodes: Some(INODES),
    });
    world.submit(CommandKind::ChangeVolume { directory, change });
    let (label, token) = (String::new(), None);
    let Done::SessionOpened(session) = world.submit(CommandKind::OpenUserSession { label, user, token }) else {
        panic!("no session");
    };
    (world.mount, world.held) = (session, HoldTable::default());
    (world.top, world.volume) = (directory, VolumeId::FIRST);
    (world.inodes, world.directories) = (vec![directory], vec![directory]);
    world.begin(100);
    world
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]
    #[test]
    fn what_a_user_foresees_comes_to_pass(eager in prop::bool::weighted(0.3), mut steps in steps()) {
        // Most random modes would be refused, or would lock the user out.
        for (_, _, _, _, value, act) in &mut steps {
            if *act % 4 != 0 {
                *value = *value & 0o1077 | 0o700;
            }
        }
        play(&mut of_user(), eager, steps);
    }
}

#[test]
fn a_user_makes_most_inodes_here_and_exactly_as_many_as_the_volume_may_have() {
    let mut world = of_user();
    let (mut parent, mut made) = (world.top, 1);
    let refusal = loop {
        match world.change(ROOT, &op(2, parent, TOP, 0, 0o755)) {
            Ok(NamespaceChange::Entry { attributes, .. }) => (parent, made) = (attributes.inode, made + 1),
            other => break other.unwrap_err(),
        }
    };
    assert_eq!((made, refusal.code), (INODES, dfs_common::ErrorCode::QuotaExceeded));
    assert!(world.local as u64 > INODES * 3 / 4, "{}", world.local);
    world.compare();
}
