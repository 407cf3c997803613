//! Elections, snapshots and restarts in a Raft group of three servers.

mod catching_up;
pub(crate) mod harness;

use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::MetaId;

use super::snapshot::Snapshots;
use super::*;
use crate::room::Room;
use harness::{CLUSTER, Cluster, DEADLINE, SNAPSHOT_PART_DEADLINE, ToySeal, eventually};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elects_orders_and_survives_its_leader() {
    let mut cluster = Cluster::new(50_000, 10_000).await;
    for number in 0..20 {
        cluster.propose(&format!("command {number}")).await;
    }
    cluster.same_everywhere(20).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await;
    leader.read_barrier().await.unwrap();
    assert!(leader.confirmed_within(Duration::from_millis(400)));

    let follower = cluster
        .live()
        .into_iter()
        .find(|server| server.me() != leader.me())
        .unwrap();
    let refused = follower.propose(b"x".to_vec(), DEADLINE).await;
    assert!(matches!(refused, Err(ConsensusError::NotLeader { leader: Some(id) }) if id == leader.me()));
    assert!(matches!(
        follower.read_barrier().await,
        Err(ConsensusError::NotLeader { .. })
    ));

    let old = leader.me();
    cluster.stop(old).await;
    let started = Instant::now();
    cluster.propose("after the leader").await;
    let gap = started.elapsed();
    assert!(gap < Duration::from_secs(2), "{gap:?}");

    // The leader returns with its disk. Then all restart at once with empty states, and the log has
    // everything.
    cluster.start(old, false).await.unwrap();
    cluster.same_everywhere(21).await;
    for id in 1..=3 {
        cluster.stop(MetaId(id)).await;
    }
    for id in 1..=3 {
        cluster.start(MetaId(id), true).await.unwrap();
    }
    cluster.propose("after all").await;
    cluster.same_everywhere(22).await;
    assert_eq!(cluster.commands(1)[20], b"after the leader");
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_that_is_far_behind_or_lost_its_state_gets_a_snapshot() {
    let mut cluster = Cluster::new(40, 5).await;
    cluster.propose("first").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await.me();
    let behind = (1..=3).map(MetaId).find(|id| *id != leader).unwrap();
    cluster.stop(behind).await;
    for number in 0..200 {
        cluster.propose(&format!("{number} {}", "x".repeat(5000))).await;
    }
    eventually("a purge", || {
        cluster
            .server(leader)
            .status()
            .purged_index
            .filter(|&index| index > 100)
    })
    .await;
    cluster.start(behind, false).await.unwrap();
    cluster.same_everywhere(201).await;
    assert!(cluster.server(behind).status().snapshot_index.is_some());

    // Its state is lost. The snapshot and the log restore it.
    cluster.stop(behind).await;
    cluster.start(behind, true).await.unwrap();
    cluster.same_everywhere(201).await;

    let snapshots = std::fs::read_dir(cluster.path(leader).join("snapshots"))
        .unwrap()
        .count();
    assert!((1..=2).contains(&snapshots), "{snapshots}");
    let segments = std::fs::read_dir(cluster.path(leader).join("log")).unwrap().count();
    assert!(segments < 10, "{segments}");
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_is_not_sent_again_because_its_import_takes_long() {
    let mut cluster = Cluster::new(40, 5).await;
    cluster.propose("first").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await.me();
    let behind = (1..=3).map(MetaId).find(|id| *id != leader).unwrap();
    cluster.stop(behind).await;
    // These fit into one part.
    for number in 0..100 {
        cluster.propose(&format!("{number}")).await;
    }
    let purged = || cluster.server(leader).status().purged_index.filter(|&index| index > 20);
    eventually("a purge", purged).await;
    let machine = Arc::clone(&cluster.machines[&behind]);
    machine.0.lock().next_import_takes = SNAPSHOT_PART_DEADLINE * 3 / 2;
    cluster.start(behind, false).await.unwrap();
    cluster.same_everywhere(101).await;
    assert!(machine.0.lock().next_import_takes.is_zero(), "nothing was imported");
    assert_eq!(*cluster.router.late_parts.lock(), 0);
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_are_applied_while_the_snapshot_for_a_follower_is_checked_and_replaced() {
    let mut cluster = Cluster::new(40, 5).await;
    cluster.propose("first").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await;
    let behind = (1..=3).map(MetaId).find(|id| *id != leader.me()).unwrap();
    cluster.stop(behind).await;
    // These are enough for one snapshot, but not for two.
    for number in 0..50 {
        cluster.propose(&format!("{number}")).await;
    }
    eventually("a purge", || leader.status().purged_index.filter(|&index| index > 20)).await;
    let mut files = std::fs::read_dir(cluster.path(leader.me()).join("snapshots")).unwrap();
    let path = files.next().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[100] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let machine = Arc::clone(&cluster.machines[&leader.me()]);
    machine.0.lock().holds_exports = true;
    cluster.start(behind, false).await.unwrap();
    eventually("the check", || path.with_extension("damaged").exists().then_some(())).await;
    let applied = leader.propose(b"meanwhile".to_vec(), DEADLINE).await;
    machine.0.lock().holds_exports = false;
    applied.unwrap();
    cluster.same_everywhere(52).await;
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_rotted_or_failed_is_made_again() {
    let cluster = Cluster::new(10_000, 5).await;
    cluster.propose("first").await;
    cluster.same_everywhere(1).await;
    let directory = tempfile::tempdir().unwrap();
    let machine = Arc::clone(&cluster.machines[&MetaId(1)]);
    let snapshots = Snapshots::open(
        directory.path().to_owned(),
        CLUSTER,
        Arc::new(ToySeal),
        Arc::new(Room::open(directory.path())),
        None,
    )
    .unwrap();
    assert!(snapshots.sound(&*machine).unwrap().is_none());
    let (meta, path) = snapshots.build(&*machine).unwrap();
    assert_eq!(snapshots.sound(&*machine).unwrap(), Some((meta.clone(), path.clone())));

    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let (another, at) = snapshots.sound(&*machine).unwrap().unwrap();
    assert_ne!(another.snapshot_id, meta.snapshot_id);
    assert_eq!(another.last_log_id, meta.last_log_id);
    assert!(snapshots.verify(&at).is_ok());
    assert!(path.with_extension("damaged").exists());

    machine.0.lock().fails_next_export = true;
    let (repeated, _) = crate::machine::build_gently(&snapshots, &*machine).unwrap();
    assert_eq!(repeated.last_log_id, meta.last_log_id);

    std::fs::write(&at, "damaged").unwrap();
    snapshots.room.close();
    assert!(snapshots.sound(&*machine).unwrap().is_none());
    assert!(at.exists());
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_that_lost_its_disk_is_told_everything_again() {
    let mut cluster = Cluster::new(40, 5).await;
    for number in 0..200 {
        cluster.propose(&format!("{number}")).await;
    }
    cluster.same_everywhere(200).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await.me();
    eventually("a purge", || {
        cluster
            .server(leader)
            .status()
            .purged_index
            .filter(|&index| index > 100)
    })
    .await;
    let lost = (1..=3).map(MetaId).find(|id| *id != leader).unwrap();
    cluster.stop(lost).await;
    cluster.wipe(lost);
    let server = cluster.start(lost, true).await.unwrap();
    assert!(server.status().joining);
    cluster.same_everywhere(200).await;
    cluster.nobody_joins().await;
    assert_eq!(cluster.leader().await.me(), leader, "the leader is still the same");
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_leader_answers_nothing_and_its_tail_is_cut() {
    let cluster = Cluster::new(50_000, 10_000).await;
    cluster.propose("agreed").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let old = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != old.me().0).collect();
    {
        let mut cut = cluster.router.cut.lock();
        for &other in &others {
            cut.insert((old.me(), MetaId(other)));
            cut.insert((MetaId(other), old.me()));
        }
    }
    let lost = old.propose(b"lost".to_vec(), Duration::from_millis(300)).await;
    assert!(matches!(lost, Err(ConsensusError::Timeout(_))), "{lost:?}");
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(!old.confirmed_within(Duration::from_millis(400)));
    assert!(old.read_barrier().await.is_err());

    let new = cluster.leader_among(&others).await;
    new.propose(b"kept".to_vec(), DEADLINE).await.unwrap();
    new.read_barrier().await.unwrap();
    cluster.router.cut.lock().clear();
    cluster.same_everywhere(2).await;
    assert_eq!(cluster.commands(old.me().0), [b"agreed".to_vec(), b"kept".to_vec()]);
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_ahead_of_its_log_is_told() {
    let mut cluster = Cluster::new(50_000, 10_000).await;
    for number in 0..10 {
        cluster.propose(&format!("{number}")).await;
    }
    cluster.same_everywhere(10).await;
    cluster.nobody_joins().await;
    let victim = MetaId(2);
    cluster.stop(victim).await;
    cluster.wipe(victim);
    let error = cluster.start(victim, false).await.unwrap_err();
    assert!(error.wants_empty_state(), "{error}");
    cluster.start(victim, true).await.unwrap();
    cluster.same_everywhere(10).await;
    cluster.nobody_joins().await;

    // The log rots: it is refused, set aside, and rebuilt from the others.
    cluster.stop(victim).await;
    let segment = std::fs::read_dir(cluster.path(victim).join("log"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .find(|path| path.extension().is_some_and(|ext| ext == "seg"))
        .unwrap();
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[64 + 60] ^= 1;
    std::fs::write(&segment, bytes).unwrap();
    let error = cluster.start(victim, true).await.unwrap_err();
    assert!(error.wants_rebuild(), "{error}");
    reset_for_rebuild(&cluster.path(victim)).unwrap();
    let server = cluster.start(victim, true).await.unwrap();
    assert!(server.status().joining);
    cluster.same_everywhere(10).await;
    cluster.nobody_joins().await;
    cluster.close().await;
}

/// By then the others have entries, but have not finished catching up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_goes_on_whose_first_leader_ends_at_once() {
    // How far the others have caught up by then depends on milliseconds, so this may take several
    // attempts.
    for _ in 0..10 {
        let mut cluster = Cluster::new(50_000, 10_000).await;
        cluster.propose("before").await;
        let first = cluster.leader().await.me();
        cluster.stop(first).await;
        let joining = cluster.live().iter().filter(|server| server.status().joining).count();
        cluster.start(first, false).await.unwrap();
        cluster.propose("after").await;
        cluster.same_everywhere(2).await;
        cluster.nobody_joins().await;
        cluster.close().await;
        if joining > 0 {
            return;
        }
    }
    panic!("the others had caught up in every one of the clusters");
}

/// Two empty servers look like a new cluster to each other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_that_lost_their_disks_wait_for_the_third_and_keep_its_history() {
    let mut cluster = Cluster::new(50_000, 10_000).await;
    for number in 0..20 {
        cluster.propose(&format!("{number}")).await;
    }
    cluster.same_everywhere(20).await;
    cluster.nobody_joins().await;
    for id in 1..=3 {
        cluster.stop(MetaId(id)).await;
    }
    for id in 1..=2 {
        cluster.wipe(MetaId(id));
        cluster.start(MetaId(id), true).await.unwrap();
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    for server in cluster.live() {
        assert_eq!(server.leadership().borrow().leader, None, "elected without any history");
    }
    cluster.start(MetaId(3), false).await.unwrap();
    cluster.propose("after").await;
    cluster.same_everywhere(21).await;
    assert_eq!(cluster.commands(1)[20], b"after");
    cluster.nobody_joins().await;
    cluster.close().await;
}

/// Its log may have lost entries that others have. An index in the log must not be used twice in
/// one term.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_restarts_has_to_be_elected_again() {
    let mut cluster = Cluster::new(50_000, 10_000).await;
    cluster.propose("before").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let (old, term) = {
        let leader = cluster.leader().await;
        (leader.me(), leader.leadership().borrow().term)
    };
    cluster.stop(old).await;
    let again = cluster.start(old, true).await.unwrap();
    // Check at once, before anybody else can have stood.
    assert!(!again.leadership().borrow().is_self);
    cluster.propose("after").await;
    assert!(cluster.leader().await.leadership().borrow().term > term);
    cluster.same_everywhere(2).await;
    cluster.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_proposals_share_their_flushes() {
    let cluster = Cluster::new(50_000, 10_000).await;
    cluster.propose("warm").await;
    let leader = cluster.leader().await;
    let lonely = Instant::now();
    for _ in 0..100 {
        leader.propose(vec![1; 200], DEADLINE).await.unwrap();
    }
    let lonely = lonely.elapsed() / 100;
    let crowd = Instant::now();
    let tasks: Vec<_> = (0..4000)
        .map(|_| {
            let leader = leader.clone();
            tokio::spawn(async move { leader.propose(vec![2; 200], DEADLINE).await })
        })
        .collect();
    for task in tasks {
        task.await.unwrap().unwrap();
    }
    let rate = 4000.0 / crowd.elapsed().as_secs_f64();
    let read = Instant::now();
    for _ in 0..1000 {
        leader.read_barrier().await.unwrap();
    }
    println!(
        "lonely {lonely:?}, crowd {rate:.0}/s, barrier {:?}",
        read.elapsed() / 1000
    );
    cluster.same_everywhere(4101).await;
    cluster.close().await;
}

/// Asks for a vote as a candidate with a newer log than any server's. Returns whether the vote was
/// granted.
async fn asks_for_vote(of: &RaftConsensus, candidate: MetaId, term: u64) -> bool {
    use openraft::raft::{VoteRequest, VoteResponse};
    let log = openraft::LogId::new(openraft::CommittedLeaderId::new(term, candidate.0), 1_000_000);
    let request = VoteRequest::new(super::types::Vote::new(term + 1, candidate.0), Some(log));
    let body = dfs_common::codec::encode(&request).unwrap();
    match of.handle(candidate, super::network::KIND_VOTE, &body).await {
        Ok(answer) => {
            let answer: Result<VoteResponse<u64>, openraft::error::RaftError<u64>> =
                dfs_common::codec::decode(&answer).unwrap();
            answer.unwrap().vote_granted
        }
        Err(_) => false,
    }
}

/// On slow disks, two such candidates ended each other's elections for twenty seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_whose_log_is_too_old_to_win_does_not_stand() {
    let cluster = Cluster::new(50_000, 10_000).await;
    cluster.propose("all have this").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await.me();
    let mut others = (1..=3).map(MetaId).filter(|id| *id != leader);
    let (behind, ahead) = (others.next().unwrap(), others.next().unwrap());
    cluster.router.cut.lock().extend([(leader, behind), (ahead, behind)]);
    cluster.propose("one lacks this").await;
    cluster.stop(leader).await;
    // Only the server that cannot win gets answers.
    *cluster.router.questions_lost.lock() = Some(ahead);
    cluster.router.cut.lock().clear();
    let term = || cluster.server(behind).leadership().borrow().term;
    let before = term();
    tokio::time::sleep(Duration::from_millis(2 * super::elections::SILENCE_MS)).await;
    assert_eq!(term(), before, "{behind} stood for election");
    *cluster.router.questions_lost.lock() = None;
    assert_eq!(cluster.leader().await.me(), ahead);
    cluster.close().await;
}

/// The leader answers reads alone, relying on what the follower answered before its restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_restarts_gives_no_vote_while_it_may_vouch_for_a_leader() {
    let mut cluster = Cluster::new(50_000, 10_000).await;
    cluster.propose("before").await;
    cluster.same_everywhere(1).await;
    cluster.nobody_joins().await;
    let leader = cluster.leader().await;
    let term = leader.leadership().borrow().term;
    let mut others = (1..=3).map(MetaId).filter(|id| *id != leader.me());
    let (follower, candidate) = (others.next().unwrap(), others.next().unwrap());
    {
        // The candidate no longer hears the leader. The follower does, until it stops.
        let mut cut = cluster.router.cut.lock();
        cut.insert((leader.me(), candidate));
        cut.insert((candidate, leader.me()));
    }
    // Wait until the candidate's own answers no longer count.
    tokio::time::sleep(Duration::from_millis(200)).await;
    let reads = || leader.confirmed_within(Duration::from_millis(dfs_common::wire::meta::LEADER_CONFIRMED_MS));
    let cable = [(leader.me(), follower), (follower, leader.me())];
    let mut vouched = Instant::now();
    let mut again = cluster.server(follower);
    // On a busy machine the restart may take longer than the lease lasts, so try several times.
    for number in 0..20 {
        cluster.router.cut.lock().retain(|pair| !cable.contains(pair));
        cluster.propose(&format!("vouched for {number}")).await;
        vouched = Instant::now();
        cluster.router.cut.lock().extend(cable);
        cluster.stop(follower).await;
        again = cluster.start(follower, false).await.unwrap();
        if reads() {
            break;
        }
    }
    let (mut within, mut beyond) = (0, 0);
    let granted = loop {
        // Ask for the vote before checking the lease. If the vote is granted and the lease still
        // holds, another leader may write while this one answers reads.
        let asked = vouched.elapsed();
        let question = dfs_common::codec::encode(&()).unwrap();
        let may_stand = again
            .handle(candidate, super::network::KIND_MAY_I_STAND, &question)
            .await
            .unwrap();
        let (may_stand, _): (Option<u32>, dfs_common::Timestamp) = dfs_common::codec::decode(&may_stand).unwrap();
        let granted = asks_for_vote(&again, candidate, term).await;
        let leads = reads();
        assert!(
            !(granted && leads),
            "{follower} was restarted and voted for {candidate} {} ms after it vouched for {}, which still answers reads",
            asked.as_millis(),
            leader.me()
        );
        assert!(!(may_stand == Some(0) && leads), "it let {candidate} stand at once");
        if leads {
            within += 1;
        } else {
            beyond += 1;
        }
        if granted {
            break vouched.elapsed();
        }
        assert!(vouched.elapsed() < Duration::from_secs(2), "it never votes");
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    println!("asked {within} times within the lease, {beyond} after it; granted after {granted:?}");
    assert!(within > 0, "the restart took longer than the lease: nothing was tested");
    cluster.close().await;
}
