//! The simulator of inline files. Transactions write small and large files, and other clients move
//! them to their chains, while messages are lost, movers stall or die, and storage loses power.
//!
//! - `mount`: a client whose move can be stopped at each of its requests;
//! - `files`: changes files around such moves, and compares them with a model;
//! - `bank`: concurrent transfers beside that;
//! - `directed`: cases that random runs do not reach.
//!
//! `INLINE_SEEDS` is the number of seeds, and `INLINE_FROM` the first.

#![allow(unreachable_pub, reason = "a module of tests")]

mod bank;
mod directed;
mod files;
mod mount;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::{ChunkIndex, InodeId, StorageId, VolumeLimits};
use dfs_namespace::command::CommandKind;
use dfs_namespace::store::Rows;
use tokio::time::{sleep, timeout};

use crate::harness::cluster::{Cluster, Death, NODES, Servers};
use crate::harness::dice::Dice;
use crate::harness::tenant::Tenant;
use crate::harness::{from_environment, runtime, seeds};
use mount::Mount;

type Verdict<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// What has happened at least once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    InlineFile,
    StagedFile,
    Move,
    StalledMove,
    AbandonedMove,
    PowerCut,
    Transfer,
}

struct World {
    cluster: Arc<Cluster>,
    tenant: Tenant,
    top: InodeId,
    cuts_power: bool,
    events: RefCell<BTreeSet<Event>>,
}

impl World {
    fn start(seed: u64) -> Self {
        let (cluster, tenant) = (Cluster::start(seed, Servers::NEW, true), Tenant::of(seed));
        cluster.submit(CommandKind::BeginWith(dfs_common::wire::PROTOCOL_VERSION));
        Self {
            top: tenant.set_up(&cluster, VolumeLimits::default()),
            cluster,
            tenant,
            cuts_power: seed.is_multiple_of(3),
            events: RefCell::default(),
        }
    }

    fn note(&self, event: Event) {
        self.cluster.log(|| format!("{event:?}"));
        self.events.borrow_mut().insert(event);
    }

    async fn wait_until_whole(&self) {
        while !self.cluster.is_whole() {
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn cut_power(&self) {
        self.note(Event::PowerCut);
        let nodes: Vec<_> = (1..=NODES).map(StorageId).collect();
        self.cluster.kill_nodes(&nodes, Death::Power, 100);
        self.wait_until_whole().await;
    }

    async fn simulate(&self, mut dice: Dice) -> Verdict {
        self.wait_until_whole().await;
        let files = Box::pin(files::run(self, dice.fork()));
        let bank = Box::pin(bank::run(self, dice.fork()));
        futures_util::future::try_join(files, bank).await?;
        Box::pin(self.remove_all(&mut dice)).await?;
        self.check_nothing_is_left()
    }

    async fn remove_all(&self, dice: &mut Dice) -> Verdict {
        let mount = Mount::connect(self, dice).await?;
        for entry in mount.client().read_names(self.top, 0, 1_000).await?.0 {
            mount.unlink(&entry.name).await?;
        }
        mount.close().await?;
        while !self.cluster.state.orphan_numbers(None, 1)?.is_empty() {
            sleep(Duration::from_millis(250)).await;
        }
        Ok(())
    }

    fn check_nothing_is_left(&self) -> Verdict {
        if !Rows::scan(self.cluster.state.store(), b"I", b"J", 1)?.is_empty() {
            return Err("the row of a purged file is left".into());
        }
        // These nodes do not sync a purge, so a power cut can undo it.
        if self.cuts_power {
            return Ok(());
        }
        let inner = self.cluster.inner();
        for chain in inner.chains.values() {
            let mut chunks = chain.chunks.keys();
            if let Some(chunk) = chunks.find(|it| chain.file_end(it.data, ChunkIndex(0)).is_some()) {
                return Err(format!("chunk {chunk} of a purged file is left").into());
            }
        }
        Ok(())
    }
}

/// An error is the log of the run, and its last line says what is wrong.
fn run(seed: u64) -> Result<BTreeSet<Event>, String> {
    runtime(seed).block_on(async {
        let world = World::start(seed);
        let verdict = timeout(Duration::from_mins(5), Box::pin(world.simulate(Dice::new(seed)))).await;
        let log = world.cluster.inner().log.take().unwrap_or_default();
        match verdict.unwrap_or_else(|_| Err("it hangs".into())) {
            Ok(()) => Ok(world.events.take()),
            Err(why) => Err(format!("{}\nseed {seed}: {why}", log.join("\n"))),
        }
    })
}

#[test]
fn inline_files_keep_their_content_through_all_faults() {
    let (first, count) = (
        from_environment("INLINE_FROM", 1),
        from_environment("INLINE_SEEDS", seeds(240)),
    );
    let mut events = BTreeSet::new();
    for seed in first..first + count {
        events.extend(run(seed).unwrap_or_else(|log| panic!("{log}")));
    }
    assert!(
        count < 12 || events.len() == Event::Transfer as usize + 1,
        "only {events:?}"
    );
}

/// Each bug that can be planted in a move is found. A bug is planted for the whole process.
#[test]
#[ignore = "long: cargo xtask long inline"]
fn planted_bugs_are_found() {
    use dfs_common::planted::{Bug, plant};

    let most = from_environment("INLINE_SEEDS", 300);
    println!("| bug | what it does | as |\n|---|---|---|");
    let mut missed = Vec::new();
    for &bug in Bug::INLINE {
        plant(Some(bug));
        let found = (1..=most).find_map(|seed| Some((seed, run(seed).err()?)));
        plant(None);
        match found.filter(|(seed, _)| run(*seed).is_ok()) {
            Some((_, log)) => println!("| `{bug:?}` | {} | {} |", bug.name(), log.rsplit('\n').next().unwrap()),
            None => missed.push(bug),
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}
