//! Each code is raised by a status and cleared by a healthy one.
#![allow(
    clippy::disallowed_methods,
    reason = "a test compares docs/reference/health.md with the code"
)]

use dfs_common::wire::backup::BackupState;
use dfs_common::wire::health::{AsideCause, Muted, StandsAside};
use dfs_common::wire::keys::{KeyReport, WrapperKind};
use dfs_common::wire::meta::{
    ClusterStatus, DamageCount, DiskRoom, Keeper, MetaStatus, OldAddress, Panicked, Panics, ShortTrail, StorageStatus,
    WrongClock,
};
use dfs_common::wire::snapshots::{BackupKey, Overdue};
use dfs_common::{
    ChainId, ChainInfo, ChainMember, ChainTableId, ClusterId, Duty, Epoch, HealthCode, Incarnation, InodeId,
    MemberState, MetaId, NodeInfo, NodeName, Rest, RoutingTable, Scarce, StorageId, StoreId,
};
use dfs_common::{Role, VolumeId};

use super::*;

fn healthy() -> ClusterStatus {
    let address = "127.0.0.1:1".parse().unwrap();
    let members = (1..=3).map(|node| ChainMember::new(StorageId(node), MemberState::Serving));
    let chain = ChainInfo {
        id: ChainId(1),
        epoch: Epoch(4),
        settled: true,
        rest: Rest::default(),
        headed: Epoch(1),
        revived: Epoch(1),
        members: members.collect(),
    };
    let meta = MetaStatus {
        address,
        matched_log_index: Some(9),
        alive: true,
        room: None,
    };
    let node = StorageStatus {
        address,
        alive: true,
        total_bytes: 100 << 30,
        used_bytes: 1,
        fault: None,
        aside: None,
        short: None,
        damage: DamageCount::default(),
        replaced: Vec::new(),
    };
    ClusterStatus {
        cluster: ClusterId([1; 16]),
        leader: Some(MetaId(2)),
        term: 3,
        log_index: 9,
        meta: (1..=3).map(|id| (MetaId(id), meta.clone())).collect(),
        storage: (1..=3).map(|id| (StorageId(id), node.clone())).collect(),
        routing: RoutingTable {
            chains: [(ChainId(1), chain)].into(),
            default_table: Some(ChainTableId(1)),
            ..RoutingTable::default()
        },
        resyncs: Vec::new(),
        sessions: 1,
        inodes: 2,
        orphans: 0,
        clocks: Vec::new(),
        old_addresses: Vec::new(),
        keepers: Vec::new(),
        ports_taken: Vec::new(),
        panicked: Vec::new(),
        muted: Vec::new(),
        key_servers: Vec::new(),
        lacks_key_service: false,
        expiring: Vec::new(),
        key_addresses: (1..=3).map(|id| (MetaId(id), address)).collect(),
        unheard: Vec::new(),
        locked_out: [].into(),
        unconfirmed: Vec::new(),
        short_trail: None,
        overdue: Vec::new(),
        late_feeds: std::collections::BTreeMap::new(),
        slow_links: Vec::new(),
        gateways: Vec::new(),
        byzantine: false,
        banned: Vec::new(),
        outvoted: Vec::new(),
    }
}

fn node(status: &mut ClusterStatus) -> &mut StorageStatus {
    status.storage.get_mut(&StorageId(2)).unwrap()
}

fn states(status: &mut ClusterStatus, states: [MemberState; 3]) {
    let chain = status.routing.chains.get_mut(&ChainId(1)).unwrap();
    for (member, state) in chain.members.iter_mut().zip(states) {
        member.state = state;
    }
}

/// Makes the status one with a finding of this code.
#[expect(clippy::too_many_lines, reason = "one arm for each code")]
fn break_it(status: &mut ClusterStatus, code: HealthCode) {
    use MemberState::{Offline, Serving, Syncing};
    let aside = |cause| {
        let reason = "for a reason".to_owned();
        Some(StandsAside { cause, reason })
    };
    let whose = "host:/mnt".to_owned();
    match code {
        HealthCode::NoLeader => status.leader = None,
        HealthCode::NoChains => status.routing.default_table = None,
        HealthCode::ChainFailed => states(status, [Serving, Offline, Offline]),
        HealthCode::ChainDegraded => states(status, [Serving, Serving, Syncing]),
        HealthCode::DataLost => node(status).damage.lost = 1,
        HealthCode::DataDamaged => node(status).damage.open = 1,
        HealthCode::DiskReplaced => node(status).replaced = vec![ChainId(1)],
        HealthCode::NodeDown => node(status).alive = false,
        HealthCode::NodeMaintenance => {
            locate(status, &["a", "b", "c"]);
            node(status).alive = false;
            let info = NodeInfo {
                id: StorageId(2),
                address: node(status).address,
                incarnation: Incarnation(1),
                store: StoreId::default(),
                alive: false,
                duty: Duty::Maintenance,
                is_retiring: false,
                weight: 0,
            };
            status.routing.nodes.insert(StorageId(2), info);
        }
        HealthCode::NodeUnheard => node(status).aside = aside(AsideCause::Unheard),
        HealthCode::DiskSlow => node(status).aside = aside(AsideCause::Slow),
        HealthCode::DiskCondemned => node(status).fault = Some("EIO".into()),
        HealthCode::StorageFull => node(status).used_bytes = node(status).total_bytes,
        HealthCode::ResourcesShort => node(status).short = Some(Scarce::Descriptors),
        HealthCode::MetaDown => status.meta.get_mut(&MetaId(3)).unwrap().alive = false,
        HealthCode::MetaNearlyFull => {
            status.meta.get_mut(&MetaId(3)).unwrap().room = Some(DiskRoom {
                total_bytes: 10 << 30,
                free_bytes: 140 << 20,
                kept_bytes: 100 << 20,
            });
        }
        HealthCode::ClockSkew => status.clocks.push(WrongClock {
            whose,
            ahead_ms: 40_000,
        }),
        HealthCode::PortTaken => {
            let address = "127.0.0.1:7100".parse().unwrap();
            status.ports_taken.push((NodeName::from(MetaId(1)), address));
        }
        HealthCode::ResyncsPaused => status.routing.resyncs_paused = true,
        HealthCode::Panicked => status.panicked.push(Panicked {
            whose,
            panics: Panics::new(1, "at x.rs:1"),
        }),
        HealthCode::OldAddress => status.old_addresses.push(OldAddress {
            whose,
            server: MetaId(1),
            role: Role::Meta,
        }),
        HealthCode::RemovedFilesOpen => status.keepers.push(Keeper {
            whose,
            inode: InodeId(7),
        }),
        HealthCode::KeysUnavailable => status.lacks_key_service = true,
        HealthCode::KeyServerDown => status.key_servers = vec![(NodeName::new(Role::Keys, 1), None)],
        HealthCode::KeyWrapperFailed => key_server(status).wrapper_fault = Some("no token".into()),
        HealthCode::KeyServiceSoft => key_server(status).wrapper = WrapperKind::File,
        HealthCode::CertExpires => status.expiring = vec![dfs_common::NodeName::new(dfs_common::Role::Client, 2)],
        HealthCode::NoCustodians => key_server(status).has_custodians = false,
        HealthCode::KeysLost => key_server(status).lost = Some([(VolumeId(1), Some(7))].into()),
        HealthCode::KeyBackupStale => key_server(status).backups.uncovered = [VolumeId(1)].into(),
        HealthCode::NoKeyBackup => key_server(status).backups = BackupState::default(),
        HealthCode::NodeLockedOut => {
            node(status).alive = false;
            status
                .locked_out
                .insert(StorageId(2).into(), "its certificate has expired".into());
        }
        HealthCode::NotReported => status.unheard.push(StorageId(2).into()),
        HealthCode::ChainsNotSpread => locate(status, &["a", "a", "b", "c"]),
        HealthCode::FewMachines => locate(status, &["a", "a", "a"]),
        HealthCode::MachineEssential => {
            locate(status, &["a", "b", "c"]);
            place(status, Role::Meta, &["a", "a", "b"]);
        }
        HealthCode::StorageNearlyFull => (node(status).used_bytes, node(status).total_bytes) = (88 << 30, 100 << 30),
        // The asker finds this.
        HealthCode::UpgradeOpen => {}
        HealthCode::ClassShort => {
            let tier = dfs_common::Tier::replicas(Some(dfs_common::ClassName::HDD));
            status.routing.classes.tables.insert(dfs_common::ChainTableId(9), tier);
        }
        HealthCode::MetaFrozen | HealthCode::LimitNear | HealthCode::TieringStalled => {
            status.unconfirmed.push(dfs_common::Problem {
                code,
                subject: String::new(),
                detail: "frozen".into(),
            });
        }
        HealthCode::MachineNameShared => locate(status, &["a@10.0.0.1", "a@10.0.0.2", "b"]),
        HealthCode::MachineDown => {
            locate(status, &["a", "b", "c"]);
            place(status, Role::Meta, &["a", "b", "c"]);
            node(status).alive = false;
            status.meta.get_mut(&MetaId(2)).unwrap().alive = false;
        }
        HealthCode::LinkSlow => {
            let link = dfs_common::timing::Link {
                peer: MetaId(1).into(),
                round_trip_ms: 400,
            };
            status.slow_links = vec![(StorageId(2).into(), link)];
        }
        HealthCode::SnapshotLate => status.overdue.push(Overdue::Snapshot(dfs_common::VolumeId(1))),
        HealthCode::StandbyBehind => status.overdue.push(Overdue::Standby { seconds: Some(600) }),
        HealthCode::BackupOld => status.overdue.push(Overdue::Backup {
            key: BackupKey {
                url: "s3://vault".into(),
                path: "/".into(),
            },
            seconds: 90_000,
            is_complete: true,
        }),
        HealthCode::MetaBanned => status.banned.push(dfs_common::wire::byzantine::Ban {
            server: dfs_common::MetaId(2),
            issue: dfs_common::CertificateIssue(0),
            proof: Vec::new(),
        }),
        HealthCode::ChangesLost => status.unconfirmed.push(dfs_common::Problem {
            code,
            subject: "client-1".into(),
            detail: "client-1 has lost a change".into(),
        }),
        HealthCode::NodeOutvoted => status.outvoted.push(dfs_common::wire::byzantine::OutvotedReport {
            what: dfs_common::wire::byzantine::Outvoted {
                node: dfs_common::StorageId(2),
                chunk: dfs_common::ChunkId {
                    data: dfs_common::DataId::numbered(7),
                    index: dfs_common::ChunkIndex(0),
                },
            },
            reader: "client-1".parse().unwrap(),
            at: dfs_common::Timestamp::default(),
        }),
        HealthCode::GatewayDown => status.gateways.push(dfs_common::wire::gateway::GatewayStatus {
            name: whose,
            silent_ms: 600_000,
        }),
        HealthCode::FeedBehind => {
            use dfs_common::wire::feed::{Feed, FeedStatus};
            let feed = Feed {
                number: 1,
                directory: dfs_common::InodeId::ROOT,
                next: 7,
                max_lag_seconds: 300,
            };
            let late = FeedStatus {
                feed,
                unread_records: 9,
                lag_seconds: 400,
                has_gap: false,
            };
            status.late_feeds.insert("billing".parse().unwrap(), late);
        }
        HealthCode::AuditShort => {
            status.short_trail = Some(ShortTrail {
                seconds: 7_200,
                wanted_days: 30,
            });
        }
    }
}

/// Puts the storage nodes on these machines.
fn locate(status: &mut ClusterStatus, machines: &[&str]) {
    for (node, machine) in (1..).map(StorageId).zip(machines) {
        let location = dfs_common::Location {
            machine: (*machine).to_owned(),
            ..Default::default()
        };
        let up = dfs_chain::ClusterEvent::NodeUp {
            node,
            incarnation: dfs_common::Incarnation(1),
            store: dfs_common::StoreId::default(),
            address: "127.0.0.1:1".parse().unwrap(),
        };
        dfs_chain::apply(
            &mut status.routing,
            &[
                dfs_chain::ClusterEvent::Located {
                    server: node.into(),
                    location,
                },
                up,
            ],
        );
    }
}

fn place(status: &mut ClusterStatus, role: Role, machines: &[&str]) {
    for (number, machine) in (1..).zip(machines) {
        let location = status.routing.locations.entry(NodeName::new(role, number));
        (*machine).clone_into(&mut location.or_default().machine);
    }
}

#[test]
fn nobody_is_told_to_spread_a_group_of_one() {
    let mut status = healthy();
    break_it(&mut status, HealthCode::MachineEssential);
    let remedy = |status: &ClusterStatus| {
        let mut found = findings(status).into_iter();
        found.find(|it| it.code == HealthCode::MachineEssential).unwrap().remedy
    };
    assert!(remedy(&status).contains("dfs machine add"));
    status.meta.retain(|&id, _| id == MetaId(1));
    assert!(remedy(&status).contains("cannot grow"));
}

#[test]
fn a_dead_machine_comes_before_its_consequences() {
    use HealthCode as C;
    use MemberState::{Offline, Serving, Syncing};
    let mut status = healthy();
    break_it(&mut status, C::MachineDown);
    break_it(&mut status, C::ClockSkew);
    states(&mut status, [Serving, Offline, Syncing]);
    let found = findings(&status);
    let codes: Vec<_> = found.iter().map(|it| it.code).collect();
    assert_eq!(
        codes,
        [C::MachineDown, C::ChainFailed, C::MetaDown, C::NodeDown, C::ClockSkew]
    );
    assert!(found[1..4].iter().all(|it| it.caused_by == Some(found[0].root())));
    assert_eq!((&found[0].caused_by, &found[4].caused_by), (&None, &None));
}

#[test]
fn every_placement_is_ok_only_if_it_survives_any_machine_or_has_just_one() {
    for number in 0..3_usize.pow(9) {
        let on: Vec<_> = (0..9).map(|at| ["a", "b", "c"][number / 3_usize.pow(at) % 3]).collect();
        let mut status = healthy();
        locate(&mut status, &on[..3]);
        place(&mut status, Role::Meta, &on[3..6]);
        place(&mut status, Role::Keys, &on[6..]);
        let survives = on
            .chunks(3)
            .all(|it| it[0] != it[1] && it[1] != it[2] && it[0] != it[2]);
        let is_one = on.iter().all(|it| *it == on[0]);
        let found = findings(&status);
        assert_eq!(Health::of(&found) == Health::Ok, survives || is_one, "{on:?}");
        assert_eq!(found.is_empty(), survives, "{on:?}");
    }
}

#[test]
fn a_large_machine_does_not_make_up_for_a_small_one() {
    let mut status = healthy();
    locate(&mut status, &["a", "b", "c", "d"]);
    let like = node(&mut status).clone();
    for (small_gib, fits) in [(35, false), (60, true)] {
        for (id, total_gib) in (1..).zip([1_000, 1_000, small_gib, 100]) {
            let disk = status.storage.entry(StorageId(id)).or_insert(like.clone());
            (disk.used_bytes, disk.total_bytes) = (30 << 30, total_gib << 30);
        }
        assert_eq!(crate::lack_of_room(&status, &[StorageId(4)].into()).is_none(), fits);
    }
}

/// Adds a key server without a fault.
fn key_server(status: &mut ClusterStatus) -> &mut KeyReport {
    status.key_servers = vec![(NodeName::new(Role::Keys, 1), None)];
    status.key_servers[0].1.insert(KeyReport {
        wrapper: WrapperKind::Pkcs11,
        wrapper_fault: None,
        serves: true,
        has_custodians: true,
        leads: true,
        address: "127.0.0.1:1".parse().unwrap(),
        log_index: Some(1),
        is_behind: false,
        unreached: [].into(),
        room: DiskRoom {
            total_bytes: 1 << 30,
            free_bytes: 1 << 30,
            kept_bytes: 1 << 20,
        },
        port_taken: false,
        panics: None,
        backups: BackupState {
            is_automatic: true,
            ..BackupState::default()
        },
        lost: Some([].into()),
    })
}

#[test]
fn every_code_is_raised_and_cleared_and_has_a_remedy() {
    assert_eq!(findings(&healthy()), []);
    for &code in HealthCode::ALL {
        let mut status = healthy();
        break_it(&mut status, code);
        let mut found = findings(&status);
        // Each of its servers is down too.
        found.retain(|it| code != HealthCode::MachineDown || it.caused_by.is_none());
        let behind = u32::from(code == HealthCode::UpgradeOpen);
        found.extend(crate::Finding::open_upgrade(
            dfs_common::wire::PROTOCOL_VERSION - behind,
        ));
        let [finding] = &found[..] else {
            panic!("{code}: {found:?}");
        };
        assert_eq!(explain(code).code, code);
        assert_eq!((finding.code, finding.severity), (code, explain(code).severity));
        assert_eq!(Health::of(&found), finding.severity);
        assert!(!finding.detail.is_empty() && !finding.remedy.is_empty(), "{finding:?}");
        assert!(finding.detail.contains(&finding.subject), "{finding:?}");
    }
}

#[test]
fn a_finding_stays_until_a_report_disproves_it() {
    use HealthCode as C;
    let carried = |mut status: ClusterStatus, code, led_ms| {
        let mut before = healthy();
        break_it(&mut before, code);
        status.unconfirmed = unconfirmed(&status, problems(&findings(&before)).into_iter(), led_ms);
        findings(&status).iter().any(|finding| finding.code == code)
    };
    let (mut elected, mut down, mut reported) = (healthy(), healthy(), healthy());
    elected.unheard = vec![StorageId(2).into(), MetaId(3).into(), NodeName::new(Role::Keys, 1)];
    node(&mut down).alive = false;
    down.meta.get_mut(&MetaId(3)).unwrap().alive = false;
    down.key_servers = vec![(NodeName::new(Role::Keys, 1), None)];
    key_server(&mut reported);
    for code in [
        C::DataLost,
        C::DataDamaged,
        C::DiskCondemned,
        C::DiskReplaced,
        C::StorageFull,
        C::MetaNearlyFull,
        C::KeysUnavailable,
        C::KeysLost,
        C::KeyBackupStale,
        C::KeyWrapperFailed,
    ] {
        assert!(carried(elected.clone(), code, 100), "{code} after an election");
        assert!(carried(down.clone(), code, 60_000), "{code} while its server is down");
        assert!(!carried(reported.clone(), code, 100), "{code} after a report");
    }
    assert!(carried(reported, C::KeyServiceSoft, 60_000), "two servers are silent");
    assert!(carried(healthy(), C::ClockSkew, 100) && !carried(healthy(), C::ClockSkew, 60_000));
}

#[test]
fn no_data_is_given_up_for_a_node_that_is_only_locked_out() {
    use MemberState::{LastServer, Waiting};
    let mut status = healthy();
    states(&mut status, [LastServer, LastServer, Waiting]);
    break_it(&mut status, HealthCode::NodeLockedOut);
    let found = findings(&status);
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(
        found
            .iter()
            .all(|it| it.remedy.contains("storage-2") && !it.remedy.contains("accept-data-loss"))
    );
}

#[test]
fn muted_codes_do_not_count_and_are_still_there() {
    let mut status = healthy();
    for code in [HealthCode::ChainFailed, HealthCode::MetaDown] {
        break_it(&mut status, code);
    }
    assert_eq!(Health::of(&findings(&status)), Health::Failed);
    status.muted.push(Muted {
        code: HealthCode::ChainFailed,
        seconds_left: 60,
    });
    let found = findings(&status);
    assert_eq!(Health::of(&found), Health::Degraded);
    assert_eq!((found.len(), found[0].muted_seconds), (2, Some(60)));
}

#[test]
fn a_metadata_disk_is_named_before_it_is_full() {
    let mut status = healthy();
    for (free_mib, says) in [(200, None), (140, Some("free)")), (90, Some("nothing new is made"))] {
        status.meta.get_mut(&MetaId(3)).unwrap().room = Some(DiskRoom {
            total_bytes: 10 << 30,
            free_bytes: free_mib << 20,
            kept_bytes: 100 << 20,
        });
        let found = findings(&status);
        assert_eq!(found.len(), usize::from(says.is_some()));
        assert!(found.iter().all(|finding| finding.detail.ends_with(says.unwrap_or(""))));
    }
}

#[test]
fn a_clock_that_is_off_is_named_with_how_far() {
    const DAY_MS: i64 = 86_400_000;
    let mut status = healthy();
    for (ahead_ms, how) in [
        (3_650 * DAY_MS, "meta-1: its clock is 3650 days ahead of the cluster's"),
        (-40_000, "meta-1: its clock is 40 s behind the cluster's"),
    ] {
        let whose = "meta-1".to_owned();
        status.clocks = vec![WrongClock { whose, ahead_ms }];
        assert!(findings(&status)[0].detail.starts_with(how));
    }
}

#[test]
fn a_chain_that_nobody_serves_is_shown_with_its_way_out() {
    use MemberState::{LastServer, Waiting};
    let mut status = healthy();
    states(&mut status, [LastServer, LastServer, Waiting]);
    let finding = findings(&status).remove(0);
    assert_eq!(
        finding.detail,
        "chain 1: 0 replicas in sync, it can be neither read nor written"
    );
    assert_eq!(
        finding.remedy,
        "it comes back when storage-1 or storage-2 returns with its disk; if both storage-1 and storage-2 are gone for \
         good: dfs node accept-data-loss storage-1, then dfs node accept-data-loss storage-2; then storage-3 brings it \
         back with what it has"
    );
    node(&mut status).fault = Some("EIO".into());
    let found = findings(&status);
    let chain = found.iter().find(|finding| finding.code == HealthCode::ChainFailed);
    let remedy = &chain.unwrap().remedy;
    assert!(
        remedy.ends_with("; or at once, if that disk is well: dfs node trust storage-2 --i-know"),
        "{remedy}"
    );
}

#[test]
fn what_is_recorded_is_bounded() {
    let mut status = healthy();
    let long = WrongClock {
        whose: "ä".repeat(1_000),
        ahead_ms: 40_000,
    };
    status.clocks = vec![long; PROBLEMS_MAX + 1];
    let problems = problems(&findings(&status));
    assert_eq!(problems.len(), PROBLEMS_MAX);
    assert!(problems[0].subject.len() <= 200 && problems[0].detail.len() <= 500);
}

#[test]
fn the_document_is_what_the_code_says() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/health.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, document()).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap_or_default() == document(),
        "docs/reference/health.md is out of date: run this test with UPDATE_DOCS=1"
    );
}

#[test]
fn no_storage_node_can_be_spared_while_another_is_unheard() {
    let mut status = healthy();
    let can_spare = |status: &ClusterStatus| [1, 2].map(|id| needed_for(status, StorageId(id).into()).is_none());
    assert_eq!(can_spare(&status), [true, true]);
    status.unheard.push(StorageId(2).into());
    assert_eq!(can_spare(&status), [false, true]);
}
