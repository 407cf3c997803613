//! Cases that need a certain level, limit or permission.

use dfs_client::{IfExists, OpenMode};
use dfs_common::timing::NODE_LEASE_MS;
use dfs_common::wire::namespace::{Attributes, SetAttributes};
use dfs_common::{ValidName, VolumeChange, VolumeLimits};
use dfs_namespace::command::CommandKind;

use super::World;
use super::files::{is_inline, read};
use super::mount::{Fault, Mount, ROOT};
use crate::harness::dice::Dice;
use crate::harness::runtime;
use crate::harness::tenant::Tenant;

const CONTENT: &[u8] = b"content";

/// Its world has a user and a volume.
const SEED: u64 = 3;

async fn connect(world: &World, dice: &mut Dice, tenant: Tenant, fault: Option<Fault>) -> Mount {
    world.wait_until_whole().await;
    Box::pin(Mount::connect_as(world, dice, tenant, fault)).await.unwrap()
}

async fn put(mount: &Mount, name: &str) -> Attributes {
    let mut transaction = mount.begin();
    Box::pin(transaction.write(name, CONTENT)).await.unwrap();
    Box::pin(transaction.commit()).await.unwrap();
    Box::pin(mount.lookup(name)).await.unwrap()
}

async fn get(mount: &Mount, name: &str) -> Vec<u8> {
    let mode = OpenMode {
        read: true,
        ..OpenMode::default()
    };
    let handle = Box::pin(mount.open(name, mode)).await.unwrap();
    read(mount, handle, CONTENT.len()).await.unwrap()
}

#[test]
fn a_read_at_one_finds_a_moved_file_although_members_lag() {
    runtime(SEED).block_on(async {
        let (world, mut dice) = (World::start(SEED), Dice::new(SEED));
        let writer = connect(&world, &mut dice, Tenant::HostInVolume, None).await;
        let reader = connect(&world, &mut dice, Tenant::HostInVolume, Some(Fault::LaggingMembers)).await;
        // The data id decides which member is asked first.
        for name in ["a", "b", "c", "d", "e", "f"] {
            assert!(is_inline(&put(&writer, name).await));
            Box::pin(writer.move_to_chain(name)).await.unwrap();
            assert_eq!(get(&reader, name).await, CONTENT);
        }
        assert!(reader.has_met_fault());
    });
}

#[test]
fn a_commit_at_the_inode_limit_stages_its_files() {
    runtime(SEED).block_on(async {
        let (world, mut dice) = (World::start(SEED), Dice::new(SEED));
        let mount = connect(&world, &mut dice, Tenant::HostInVolume, Some(Fault::InodeLimit)).await;
        assert!(!is_inline(&put(&mount, "file").await));
        assert!(mount.has_met_fault());
        assert_eq!(get(&mount, "file").await, CONTENT);
    });
}

#[test]
fn a_create_without_write_rights_opens_an_inline_file_for_reading() {
    runtime(SEED).block_on(async {
        let (world, mut dice) = (World::start(SEED), Dice::new(SEED));
        let host = connect(&world, &mut dice, Tenant::HostInVolume, None).await;
        let inode = put(&host, "file").await.inode;
        let set = SetAttributes {
            mode: Some(0o644),
            uid: Some(0),
            ..SetAttributes::default()
        };
        Box::pin(host.client().set_attributes(ROOT, inode, set, None, None))
            .await
            .unwrap();

        let user = connect(&world, &mut dice, Tenant::User, None).await;
        let (client, name) = (user.client(), ValidName::new("file").unwrap());
        let (found, handle) = Box::pin(client.create(ROOT, world.top, &name, 0o644, IfExists::Open))
            .await
            .unwrap();
        assert!(is_inline(&found));
        let refusal = Box::pin(client.write(handle, 0, "other".into())).await.unwrap_err();
        assert_eq!(refusal.code, dfs_common::ErrorCode::BadHandle);
        assert_eq!(read(&user, handle, CONTENT.len()).await.unwrap(), CONTENT);
    });
}

#[test]
fn overwrites_at_a_limit_wait_for_the_purge_of_replaced_files() {
    runtime(SEED).block_on(async {
        let (world, mut dice) = (World::start(SEED), Dice::new(SEED));
        let change = VolumeChange::Limits(VolumeLimits {
            bytes: Some(3 * CONTENT.len() as u64),
            inodes: None,
        });
        world.cluster.submit(CommandKind::ChangeVolume {
            directory: world.top,
            change,
        });
        let mount = connect(&world, &mut dice, Tenant::HostInVolume, None).await;
        // These nodes send no heartbeats, so nothing is purged until their first leases are over.
        tokio::time::sleep(std::time::Duration::from_millis(2 * NODE_LEASE_MS)).await;
        for _ in 0..12 {
            put(&mount, "file").await;
        }
        assert_eq!(get(&mount, "file").await, CONTENT);
    });
}
