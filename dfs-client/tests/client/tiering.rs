//! A real mover takes files between tiers while two mounts read and change them, nodes fail, and
//! movers die. The files must equal a model all the time.
//!
//! `TIERING_SEEDS` is the number of seeds, and `TIERING_FROM` the first.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::tiering::{MoveOutcome, Mover};
use dfs_client::{Client, IfExists, OpenMode, Reply, SyncScope, Transport};
use dfs_common::MetaId;
use dfs_common::inline::Placement;
use dfs_common::wire::lease::LEASE_OVER_MS;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Attributes, Caller, SetAttributes};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::wire::tiering::TierChange;
use dfs_common::{ChunkIndex, FileHandleId, InodeId, Scheme, StorageId, Tier, Timestamp, ValidName, VolumeLimits};
use dfs_namespace::command::CommandKind;
use tokio::time::{sleep, timeout};

use crate::harness::cluster::{Cluster, Death, Servers};
use crate::harness::dice::Dice;
use crate::harness::tenant::Tenant;
use crate::harness::wire::{Cable, End, Loss, Wire};
use crate::harness::{from_environment, runtime, seeds};

type Verdict<T = ()> = Result<T, Box<dyn std::error::Error>>;

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const NODES: u32 = 7;

/// What has happened at least once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Encoded,
    Replicated,
    WriterWon,
    MoverDied,
    ColdFileChanged,
    ReaderFollowed,
    ReadWithTwoDown,
    PowerCut,
}

struct File {
    name: ValidName,
    inode: InodeId,
    content: Vec<u8>,
    /// As of its last change.
    times: [Timestamp; 2],
    /// It has been open since before some moves, on this mount and with this data id.
    reader: Option<(usize, FileHandleId, Attributes)>,
}

struct World {
    cluster: Arc<Cluster>,
    events: RefCell<BTreeSet<Event>>,
    is_over: Cell<bool>,
}

fn is_cold(file: &Attributes) -> bool {
    file.file.as_ref().is_some_and(|it| it.placement == Placement::Cold)
}

async fn compare(client: &Client, handle: FileHandleId, file: &File) -> Verdict {
    let mut found = Vec::new();
    while let part = Box::pin(client.read(handle, found.len() as u64, 1 << 20)).await?
        && !part.is_empty()
    {
        found.extend_from_slice(&part);
    }
    let (length, wanted) = (found.len(), file.content.len());
    if found != file.content {
        let at = found.iter().zip(&file.content).position(|(a, b)| a != b);
        return Err(format!("{} has {length} of {wanted} bytes, and differs at {at:?}", file.inode).into());
    }
    Ok(())
}

impl World {
    fn start(seed: u64) -> Self {
        let addresses = (1..=NODES).map(|node| ([127, 0, 0, 1], 7_000 + node as u16).into());
        let cluster = Cluster::start_at(addresses.collect(), seed, Servers::NEW, true);
        cluster.submit(CommandKind::BeginWith(dfs_common::wire::PROTOCOL_VERSION));
        for node in (4..=NODES).map(StorageId) {
            cluster.submit(CommandKind::Tier(TierChange::SetClass(node, "hdd".parse().unwrap())));
        }
        Self {
            cluster,
            events: RefCell::default(),
            is_over: Cell::new(false),
        }
    }

    async fn create(&self, client: &Client, (top, name): (InodeId, &str), content: Vec<u8>) -> Verdict<File> {
        let name = ValidName::new(name)?;
        let (made, handle) = Box::pin(client.create(ROOT, top, &name, 0o666, IfExists::Fail)).await?;
        Box::pin(client.write(handle, 0, content.clone().into())).await?;
        let mut file = File {
            name,
            inode: made.inode,
            content,
            times: [made.mtime; 2],
            reader: None,
        };
        self.close_written(client, handle, &mut file).await?;
        Ok(file)
    }

    fn note(&self, event: Event) {
        self.cluster.log(|| format!("{event:?}"));
        self.events.borrow_mut().insert(event);
    }

    async fn connect(&self, tenant: Tenant, dice: &mut Dice) -> Verdict<(Client, Arc<Wire>, String)> {
        let (wire, label) = (
            Wire::of(tenant.name(), &self.cluster, dice.next()),
            format!("mount-{}", dice.next()),
        );
        let client = Client::connect_over(tenant.options(label.clone()), Arc::new(End(Arc::clone(&wire))));
        Ok((Box::pin(client).await?, wire, label))
    }

    async fn wait_until_whole(&self) {
        while !self.cluster.is_whole() {
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn keep_moving(&self, files: Vec<InodeId>, mut dice: Dice) -> Verdict {
        while !self.is_over.get() {
            let (client, wire, label) = self.connect(Tenant::Host, &mut dice).await?;
            let tier = |dice: &mut Dice| match dice.below(5) {
                0 => Tier::default(),
                1 => Tier::replicas("hdd".parse().ok()),
                _ => Tier {
                    class: None,
                    scheme: Scheme::Coded,
                },
            };
            let moves: Vec<_> = files.iter().map(|&inode| (inode, tier(&mut dice))).collect();
            if dice.one_in(3) {
                wire.lose(
                    *dice.pick(&[Cable::Group, Cable::Nodes]),
                    *dice.pick(&[Loss::Request, Loss::Answer, Loss::Late]),
                    2,
                );
            }
            let life = Duration::from_millis(if dice.one_in(4) { dice.below(2_500) } else { 600_000 });
            let Ok(outcomes) = timeout(life, Mover::new(client.clone()).move_files(&moves)).await else {
                self.note(Event::MoverDied);
                wire.kill().await;
                sleep(Duration::from_millis(LEASE_OVER_MS + 200)).await;
                self.cluster.evict(&label);
                continue;
            };
            self.cluster.log(|| format!("{moves:?}: {outcomes:?}"));
            for (outcome, (_, tier)) in outcomes.iter().zip(&moves) {
                match outcome {
                    MoveOutcome::Moved if tier.scheme == Scheme::Coded => self.note(Event::Encoded),
                    MoveOutcome::Moved => self.note(Event::Replicated),
                    MoveOutcome::Busy(_) => self.note(Event::WriterWon),
                    MoveOutcome::Needless | MoveOutcome::Failed(_) => {}
                }
            }
            Box::pin(client.close()).await?;
            sleep(Duration::from_millis(dice.below(1_500))).await;
        }
        Ok(())
    }

    async fn change(&self, client: &Client, file: &mut File, dice: &mut Dice) -> Verdict {
        let mode = OpenMode {
            read: true,
            write: true,
            ..OpenMode::default()
        };
        if is_cold(&client.attributes(file.inode).await?) {
            self.note(Event::ColdFileChanged);
        }
        let handle = Box::pin(client.open(file.inode, mode)).await?.1;
        // Long enough for a whole move.
        sleep(Duration::from_millis(if dice.one_in(3) {
            dice.below(6_000)
        } else {
            0
        }))
        .await;
        let at = dice.below(file.content.len() as u64 + 9_000);
        let size = *dice.pick(&[1, 4_096, 10_000, 90_000]);
        let range = at as usize..(at + size) as usize;
        match dice.below(5) {
            0 => {
                self.cluster.log(|| format!("{} is cut to {at}", file.inode));
                Box::pin(client.set_attributes(ROOT, file.inode, SetAttributes::default(), Some(at), Some(handle)))
                    .await?;
                file.content.resize(at as usize, 0);
            }
            1 => {
                self.cluster.log(|| format!("{} gets a hole at {range:?}", file.inode));
                Box::pin(client.punch(ROOT, handle, (at, size))).await?;
                file.content
                    .iter_mut()
                    .skip(range.start)
                    .take(range.len())
                    .for_each(|byte| *byte = 0);
            }
            _ => {
                self.cluster.log(|| format!("{} is written at {range:?}", file.inode));
                let bytes = bytes_of(dice, range.len());
                file.content.resize(file.content.len().max(range.end), 0);
                file.content[range].copy_from_slice(&bytes);
                Box::pin(client.write(handle, at, bytes.into())).await?;
            }
        }
        self.close_written(client, handle, file).await
    }

    async fn close_written(&self, client: &Client, handle: FileHandleId, file: &mut File) -> Verdict {
        Box::pin(client.fsync(handle, SyncScope::All)).await?;
        Box::pin(client.flush(handle)).await?;
        client.release(handle)?;
        let found = client.attributes(file.inode).await?;
        file.times = [found.mtime, found.ctime];
        Ok(())
    }

    async fn check(&self, mounts: &[Client], file: &mut File, dice: &mut Dice) -> Verdict {
        let (at, mode) = (
            dice.below(2) as usize,
            OpenMode {
                read: true,
                ..OpenMode::default()
            },
        );
        let (found, handle, _) = Box::pin(mounts[at].open(file.inode, mode)).await?;
        if [found.mtime, found.ctime] != file.times {
            return Err(format!("the times of {} have changed", file.inode).into());
        }
        if is_cold(&found) && self.cluster.inner().down.len() == 2 {
            self.note(Event::ReadWithTwoDown);
        }
        let data = |it: &Attributes| it.file.as_ref().map(|it| it.data);
        // The earlier descriptor has read nothing yet, so no cache can answer for it.
        let Some((earlier, old, before)) = file.reader.take() else {
            file.reader = Some((at, handle, found));
            return Ok(());
        };
        if data(&before) != data(&found) {
            self.note(Event::ReaderFollowed);
        }
        for (client, handle) in [(&mounts[earlier], old), (&mounts[at], handle)] {
            compare(client, handle, file).await?;
            client.release(handle)?;
        }
        Ok(())
    }

    async fn work(&self, mounts: &[Client], files: &mut [File], mut dice: Dice) -> Verdict {
        for _ in 0..30 {
            sleep(Duration::from_millis(dice.below(3_000))).await;
            let file = &mut files[dice.below(3) as usize];
            match dice.below(10) {
                0..=2 => {
                    if let Some((at, handle, _)) = file.reader.take() {
                        compare(&mounts[at], handle, file).await?;
                        mounts[at].release(handle)?;
                    }
                    self.wait_until_whole().await;
                    self.change(dice.pick(mounts), file, &mut dice).await?;
                }
                3 if self.cluster.is_whole() => {
                    let first = dice.below(NODES.into()) as u32;
                    let pair = [0, dice.between(1, 6) as u32].map(|step| StorageId(1 + (first + step) % NODES));
                    self.cluster.kill_nodes(&pair, Death::Process, 4_000);
                }
                4 if self.cluster.is_whole() => {
                    self.note(Event::PowerCut);
                    self.cluster
                        .kill_nodes(&Vec::from_iter((1..=NODES).map(StorageId)), Death::Power, 100);
                }
                _ => self.check(mounts, file, &mut dice).await?,
            }
        }
        self.is_over.set(true);
        Ok(())
    }

    async fn simulate(&self, seed: u64) -> Verdict {
        let (tenant, mut dice) = (Tenant::of(seed), Dice::new(seed));
        let top = tenant.set_up(&self.cluster, VolumeLimits::default());
        self.wait_until_whole().await;
        let mounts = [
            self.connect(tenant, &mut dice).await?.0,
            self.connect(tenant, &mut dice).await?.0,
        ];
        let mut files = Vec::new();
        let longest = if seed.is_multiple_of(8) {
            (4 << 20) + 5_000
        } else {
            300_000
        };
        for (name, length) in [("a", 9_000), ("b", 70_000), ("c", longest)] {
            files.push(
                self.create(&mounts[0], (top, name), bytes_of(&mut dice, length))
                    .await?,
            );
        }
        let moving = Box::pin(self.keep_moving(files.iter().map(|it| it.inode).collect(), dice.fork()));
        futures_util::future::try_join(moving, Box::pin(self.work(&mounts, &mut files, dice.fork()))).await?;
        self.wait_until_whole().await;
        for file in &mut files {
            while {
                self.check(&mounts, file, &mut dice).await?;
                file.reader.is_some()
            } {}
            Box::pin(mounts[0].unlink(ROOT, top, &file.name)).await?;
        }
        for mount in mounts {
            Box::pin(mount.close()).await?;
        }
        self.check_nothing_is_left().await
    }

    async fn check_nothing_is_left(&self) -> Verdict {
        let state = &self.cluster.state;
        while state.has_bases() || !state.orphan_numbers(None, 1)?.is_empty() {
            sleep(Duration::from_millis(250)).await;
        }
        if state.counts().inodes > 2 {
            return Err(format!("rows are left: {:?}", state.counts()).into());
        }
        // These nodes do not sync a purge, and do not catch up on one that they have missed.
        let (inner, table) = (self.cluster.inner(), state.routing());
        let is_undisturbed = |chain| table.chain(chain).is_some_and(|it| it.revived.0 <= 1);
        for (_, chain) in inner.chains.iter().filter(|(id, _)| is_undisturbed(**id)) {
            if let Some(chunk) = chain
                .chunks
                .keys()
                .find(|it| chain.file_end(it.data, ChunkIndex(0)).is_some())
            {
                return Err(format!("chunk {chunk} of a purged file is left").into());
            }
        }
        Ok(())
    }
}

fn bytes_of(dice: &mut Dice, length: usize) -> Vec<u8> {
    let mut bytes: Vec<_> = (0..length.div_ceil(8))
        .flat_map(|_| dice.next().to_le_bytes())
        .collect();
    bytes.truncate(length);
    bytes
}

/// An error is the log of the run, and its last line says what is wrong.
fn run(seed: u64) -> Result<BTreeSet<Event>, String> {
    runtime(seed).block_on(async {
        let world = World::start(seed);
        let verdict = timeout(Duration::from_mins(20), Box::pin(world.simulate(seed))).await;
        let log = world.cluster.inner().log.take().unwrap_or_default();
        match verdict.unwrap_or_else(|_| Err("it hangs".into())) {
            Ok(()) => Ok(world.events.take()),
            Err(why) => Err(format!("{}\nseed {seed}: {why}", log.join("\n"))),
        }
    })
}

#[test]
fn programs_notice_nothing_of_moves() {
    let (first, count) = (
        from_environment("TIERING_FROM", 1),
        from_environment("TIERING_SEEDS", seeds(120)),
    );
    let mut events = BTreeSet::new();
    for seed in first..first + count {
        events.extend(run(seed).unwrap_or_else(|log| panic!("{log}")));
    }
    assert!(
        count < 12 || events.len() == Event::PowerCut as usize + 1,
        "only {events:?}"
    );
}

/// Holds back a swap, and from then on fails every request about files. Keep-alives pass.
struct Stalling {
    end: End,
    swap: parking_lot::Mutex<Option<MetaRequest>>,
}

impl Transport for Stalling {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        let (text, mut swap) = (format!("{request:?}"), self.swap.lock());
        if text.contains("step: Swap") {
            *swap = Some(request.clone());
        }
        if swap.is_some() && ["Change", "Read", "Leased"].iter().any(|it| text.starts_with(it)) {
            return Box::pin(std::future::pending());
        }
        self.end.meta(server, request)
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        self.end.storage(node, request, payload)
    }
}

/// Its purge takes several steps, and the swap could come between them.
#[test]
fn a_copy_is_not_purged_while_its_swap_may_still_arrive() {
    runtime(1).block_on(Box::pin(async {
        let (world, mut dice) = (World::start(1), Dice::new(1));
        world.wait_until_whole().await;
        let mount = world.connect(Tenant::Host, &mut dice).await.unwrap().0;
        let file = world
            .create(&mount, (InodeId::ROOT, "file"), bytes_of(&mut dice, 70_000))
            .await
            .unwrap();
        let link = Arc::new(Stalling {
            end: End(Wire::new(&world.cluster, 2)),
            swap: None.into(),
        });
        let mover = Client::connect_over(Tenant::Host.options("mover".into()), Arc::clone(&link) as _);
        let (mover, tier) = (
            Mover::new(Box::pin(mover).await.unwrap()),
            Tier::replicas("hdd".parse().ok()),
        );
        assert!(matches!(
            mover.move_files(&[(file.inode, tier)]).await[..],
            [MoveOutcome::Failed(_)]
        ));
        sleep(Duration::from_secs(30)).await;
        assert_eq!(world.cluster.state.orphan_numbers(None, 9).unwrap().len(), 1);
        let swap = link.swap.lock().take().unwrap();
        link.end.meta(MetaId(1), &swap).await.unwrap();
        let mode = OpenMode {
            read: true,
            ..OpenMode::default()
        };
        let handle = Box::pin(mount.open(file.inode, mode)).await.unwrap().1;
        compare(&mount, handle, &file).await.unwrap();
    }));
}

/// A bug is planted for the whole process.
#[test]
#[ignore = "long: cargo xtask long moves"]
fn planted_bugs_are_found() {
    use dfs_common::planted::{Bug, plant};
    for &bug in Bug::MOVER {
        plant(Some(bug));
        let found = (1..=300).find_map(|seed| Some((seed, run(seed).err()?)));
        plant(None);
        let (seed, log) = found.unwrap_or_else(|| panic!("no seed finds that {}", bug.name()));
        println!("{}: {}", bug.name(), log.lines().last().unwrap());
        assert!(run(seed).is_ok(), "seed {seed} fails without a planted bug");
    }
}
