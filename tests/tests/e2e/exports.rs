//! The cluster as other programs pass it on: Kubernetes, NFS and SMB.

use dfs_tests::DevCluster;

use crate::administration::{long_script, script};

#[test]
fn the_csi_driver_makes_volumes_that_outlive_it() {
    crate::observe::script(&DevCluster::up(), "../kubernetes/driver");
}

#[test]
fn each_volume_of_a_pod_has_a_mount_that_outlives_the_mounter() {
    crate::observe::script(&DevCluster::up(), "../kubernetes/mounter");
}

#[test]
fn a_deleted_claim_leaves_nothing_behind() {
    crate::observe::script(&DevCluster::up(), "../kubernetes/leftovers");
}

#[test]
fn locks_work_on_a_mount_that_cannot_see_its_callers() {
    crate::observe::script(&DevCluster::up(), "../kubernetes/unseen");
}

/// An NFS server opens a directory again for each part of a listing.
#[test]
fn a_listing_goes_on_through_another_descriptor() {
    script(&DevCluster::up(), "exports/listing");
}

#[test]
#[ignore = "long: cargo xtask long exports"]
fn nfs_and_smb_clients_go_on_while_a_node_is_killed() {
    long_script(&DevCluster::up_on_disk(), "exports/nfs-and-smb");
}

#[test]
#[ignore = "long: cargo xtask long kubernetes"]
fn kubernetes_accepts_the_chart_and_its_pods_form_a_cluster() {
    long_script(&DevCluster::up(), "exports/kubernetes");
}
