//! Every update of the key service takes effect once, whether its copies come together or late.

use std::fs;

use dfs_common::wire::backup::{BackupLock, BackupPlan, BackupRecord};
use dfs_common::wire::keys::KeyUpdate;
use dfs_common::wire::members::{Confidential, Invitation, LoginChange, ProviderOptions};
use dfs_common::{NodeName, Role, Timestamp, UserId, VolumeId};
use dfs_crypto::Recipient;
use dfs_tests::DevCluster;

use super::member::Member;
use super::{audit, rotate, serves, text};

#[test]
fn copies_of_every_update_change_nothing_more() {
    let cluster = DevCluster::up();
    fs::write(cluster.mount.join("file"), "content").unwrap();
    let _ = dfs_tests::dfs(["sync", text(&cluster.mount)]).expect_ok("sync");
    let admin = Member::new(&cluster, &cluster.data.join("admin"));
    let inode = admin.attributes(&cluster.mount.join("file")).inode;
    let key = || Recipient::generate().unwrap().public_key();
    let login = |change| KeyUpdate::SetLogin {
        user: UserId(1_000),
        name: "alice".parse().unwrap(),
        change,
    };
    let (directory, lock) = (
        text(&cluster.local()).to_owned(),
        BackupLock {
            to: key(),
            salt: None,
            root: None,
        },
    );
    let place = || "host:/backup".to_owned();
    let updates = [
        KeyUpdate::Shred(inode),
        KeyUpdate::Rotate(VolumeId::DEFAULT),
        KeyUpdate::ShredVolume(VolumeId::DEFAULT),
        KeyUpdate::RotateHeld(NodeName::new(Role::Client, 1)),
        KeyUpdate::Invite(Invitation {
            role: Role::Client,
            number: None,
            address: None,
            hash: [1; 32],
            seconds: 60,
        }),
        login(LoginChange::Passphrase(Some(Confidential("a long passphrase".into())))),
        login(LoginChange::Passphrase(None)),
        KeyUpdate::SetProvider(None, ProviderOptions::default()),
        // It is refused now, and would succeed at the end.
        KeyUpdate::ForgetBackup(place()),
        KeyUpdate::BackupStored(BackupRecord {
            place: place(),
            at: Timestamp::default(),
            covers: [].into(),
        }),
        KeyUpdate::AutomateBackups(Some(BackupPlan { directory, lock })),
    ];
    let mut sent = Vec::new();
    let mut send = |update: KeyUpdate| {
        let request = update.once();
        let [first, second] = std::thread::scope(|scope| {
            [(); 2]
                .map(|()| scope.spawn(|| admin.keys(&request)))
                .map(|copy| copy.join().unwrap())
        });
        assert_eq!(first, second, "{request:?}");
        sent.push((request, first));
    };
    [key(), key()]
        .map(KeyUpdate::SetCustodians)
        .into_iter()
        .chain(updates)
        .for_each(&mut send);
    let backups = cluster.admin(&["keys", "backup", "--list"]).stdout;
    assert!(backups.contains("automatically"), "{:?}", sent.last());
    assert!(rotate(&cluster, "/").contains("version"));
    let trail = audit(&cluster);
    assert_eq!(trail.matches("rotate-keys").count(), 3, "{trail}");

    // The next leader knows the answers too.
    cluster.kill(&super::leader(&cluster));
    serves(&cluster, 1);
    let state = || {
        let shown = [&["keys", "list", "-o", "json"][..], &["keys", "backup", "--list"]]
            .map(|command| cluster.admin(command).stdout);
        let records = audit(&cluster)
            .lines()
            .filter(|line| line.contains("admin-1") && !line.contains("session"))
            .count();
        (shown, serves(&cluster, 1), records)
    };
    let before = state();
    for (request, answer) in sent.into_iter().rev() {
        assert_eq!(admin.keys(&request), answer, "{request:?}");
    }
    assert_eq!(state(), before);
}
