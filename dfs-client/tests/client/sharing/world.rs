//! Advances all machines in steps, carries messages between them, and injects the faults.

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_client::Client;
use dfs_common::snapshot::MadeBy;
use dfs_common::wire::lease::LEASE_OVER_MS;
use dfs_common::wire::meta::{MetaResponse, Update};
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotAnswer, Unpaused};
use dfs_common::{InodeId, VolumeLimits};
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::history::History;
use super::invariants::{self, Traffic, Violation};
use super::machine::Machine;
use super::network::{Content, Message, Outbox, Socket};
use super::plan::{Fault, FaultKind, Plan};
use super::process::{Process, Shared};
use crate::harness::cluster::{Cluster, Servers};
use crate::harness::dice::Dice;
use crate::harness::group::ADMIN;
use crate::harness::tenant::Tenant;

/// Steps grow up to this length while nothing is sent. Machines are at most one step apart, which
/// is far less than the margin of a lease.
const LONGEST_STEP_MS: u64 = 32;

/// A task that takes longer than this hangs.
const HANGS_MS: u64 = 120_000;

/// The cluster is left alone for this long after the last call, and is then watched for as long.
const CALM_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Log {
    Off,
    On,
}

pub struct Outcome {
    pub verdict: Result<(), Violation>,
    pub calls: usize,
    pub simulated_ms: u64,
    pub log: Vec<String>,
}

struct Mount {
    /// `None` once it was killed.
    machine: Option<Machine>,
    client: Option<Client>,
    is_paused: bool,
    processes: Vec<JoinHandle<()>>,
}

struct World {
    now_ms: u64,
    step_ms: u64,
    dice: Dice,
    tenant: Tenant,
    servers: Machine,
    cluster: Arc<Cluster>,
    mounts: Vec<Mount>,
    outbox: Outbox,
    /// By the time of their arrival, and the order in which they were sent.
    in_flight: BTreeMap<(u64, u64), Message>,
    /// Kept, because dropping one would tell its caller.
    lost: Vec<Message>,
    /// The requests that the present leader has received.
    at_leader: Vec<JoinHandle<()>>,
    /// Faults that have not begun yet, and evictions that are due during a pause.
    planned: Vec<Fault>,
    evictions: Vec<(usize, u64)>,
    has_leader: bool,
    history: Arc<Mutex<History>>,
    traffic: Traffic,
}

pub fn run(plan: &Plan, log: Log) -> Outcome {
    let servers = Machine::start(plan.seed, 0, 100);
    let mut world = World {
        now_ms: 0,
        step_ms: 1,
        dice: Dice::new(plan.seed),
        tenant: Tenant::of(plan.seed),
        cluster: servers.within(|| Cluster::start(plan.seed, Servers::NEW, log == Log::On)),
        servers,
        mounts: Vec::new(),
        outbox: Outbox::default(),
        in_flight: BTreeMap::new(),
        lost: Vec::new(),
        at_leader: Vec::new(),
        planned: Vec::new(),
        evictions: Vec::new(),
        has_leader: true,
        history: Arc::default(),
        traffic: Traffic::default(),
    };
    let verdict = world.simulate(plan);
    let (calls, log) = (world.history.lock().calls.len(), world.cluster.inner().log.take());
    Outcome {
        verdict,
        calls,
        simulated_ms: world.now_ms,
        log: log.unwrap_or_default(),
    }
}

impl World {
    fn simulate(&mut self, plan: &Plan) -> Result<(), Violation> {
        let limits = VolumeLimits {
            bytes: Some(1 << 30),
            inodes: Some(1_000),
        };
        let top = self.servers.within(|| self.tenant.set_up(&self.cluster, limits));
        for mount in &plan.mounts {
            self.mount(mount.rate_percent)?;
        }
        // The first mount begins with a hold on everything.
        let first = self.mounts[0].client.clone().unwrap();
        let shared = self.complete(0, async move { Shared::make(&first, top).await.unwrap() })?;
        let later = |fault: &Fault| Fault {
            at_ms: fault.at_ms + self.now_ms,
            ..*fault
        };
        self.planned = plan.faults.iter().map(later).collect();
        for (at, mount) in plan.mounts.iter().enumerate() {
            for (number, calls) in mount.processes.iter().cloned().enumerate() {
                let mut process = self.process((at, number), &shared);
                let task = self.machine(at).spawn(async move { process.run(&calls).await });
                self.mounts[at].processes.push(task);
            }
        }
        let snapshots = self.servers.spawn(make_snapshots(
            plan.snapshots.clone(),
            Arc::clone(&self.cluster),
            Arc::clone(&self.history),
            top,
        ));
        self.until("the snapshots", |_| snapshots.is_finished())?;
        self.servers.outcome(snapshots);
        self.until("the processes", |world| {
            let mut processes = world.mounts.iter().flat_map(|mount| &mount.processes);
            processes.all(JoinHandle::is_finished) && world.planned.is_empty() && world.active().is_empty()
        })?;
        self.wait(CALM_MS);
        let last = self.mount(100)?;
        let mut process = self.process((last, 0), &shared);
        self.complete(last, async move {
            process.read_snapshots().await;
            process.read_all().await;
        })?;
        let before = self.traffic.messages;
        self.wait(CALM_MS);
        self.traffic.idle_per_mount_and_s = (self.traffic.messages - before) * 1_000 / CALM_MS / (last as u64 + 1);
        invariants::judge(&self.history.lock(), &self.cluster, &self.traffic)
    }

    fn machine(&self, mount: usize) -> &Machine {
        self.mounts[mount].machine.as_ref().unwrap()
    }

    /// Starts another mount, and returns its number.
    fn mount(&mut self, rate_percent: u64) -> Result<usize, Violation> {
        let (mount, outbox) = (self.mounts.len(), self.outbox.clone());
        self.mounts.push(Mount {
            machine: Some(Machine::start(self.dice.below(u64::MAX), self.now_ms, rate_percent)),
            client: None,
            is_paused: false,
            processes: Vec::new(),
        });
        let connect = Client::connect_over(self.tenant.options(label(mount)), Arc::new(Socket { mount, outbox }));
        self.mounts[mount].client = Some(self.complete(mount, connect)?.unwrap());
        Ok(mount)
    }

    fn process(&self, place: (usize, usize), shared: &Shared) -> Process {
        Process {
            client: self.mounts[place.0].client.clone().unwrap(),
            place,
            shared: shared.clone(),
            history: Arc::clone(&self.history),
            cluster: Arc::clone(&self.cluster),
            handles: Default::default(),
        }
    }

    fn complete<T: Send + 'static>(
        &mut self,
        mount: usize,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Violation> {
        let task = self.machine(mount).spawn(work);
        self.until("a mount without faults", |_| task.is_finished())?;
        Ok(self.machine(mount).outcome(task))
    }

    fn until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        let deadline_ms = self.now_ms + HANGS_MS;
        while !is_done(self) {
            if self.now_ms > deadline_ms {
                return Err(Violation::new("I8", format!("{what} did not finish")));
            }
            self.step();
        }
        Ok(())
    }

    fn wait(&mut self, ms: u64) {
        let until_ms = self.now_ms + ms;
        while self.now_ms < until_ms {
            self.step();
        }
    }

    /// The faults that last at this moment.
    fn active(&self) -> Vec<Fault> {
        let lasts = |fault: &&Fault| self.now_ms < fault.at_ms + fault.lasts_ms;
        self.history.lock().faults.iter().filter(lasts).copied().collect()
    }

    fn step(&mut self) {
        self.strike();
        let active = self.active();
        self.exchange(&active);
        let next_ms = self.in_flight.keys().next().map_or(u64::MAX, |(due_ms, _)| *due_ms);
        let until_ms = next_ms.min(self.now_ms + self.step_ms);
        self.servers.advance(until_ms);
        for (at, mount) in self.mounts.iter_mut().enumerate() {
            let stops = |fault: &Fault| fault.mount == at && matches!(fault.kind, FaultKind::Pause | FaultKind::Evict);
            let was_paused = std::mem::replace(&mut mount.is_paused, active.iter().any(stops));
            let Some(machine) = mount.machine.as_ref().filter(|_| !mount.is_paused) else {
                continue;
            };
            if was_paused {
                machine.wake(self.now_ms);
            }
            machine.advance(until_ms);
        }
        self.now_ms = until_ms;
        self.history.lock().now.ms = until_ms;
    }

    /// Begins the faults that are due, and ends an election.
    fn strike(&mut self) {
        let (now_ms, cluster) = (self.now_ms, Arc::clone(&self.cluster));
        let is_due = |fault: &mut Fault| {
            let waits = || {
                fault.follows_write
                    && now_ms < fault.at_ms + 1_000
                    && !self.history.lock().has_just_written(fault.mount)
            };
            fault.at_ms <= now_ms && !waits()
        };
        for fault in self.planned.extract_if(.., is_due) {
            self.servers.within(|| cluster.log(|| format!("FAULT {fault:?}")));
            self.history.lock().faults.push(Fault { at_ms: now_ms, ..fault });
            match fault.kind {
                FaultKind::Kill => {
                    let mount = &mut self.mounts[fault.mount];
                    (mount.machine, mount.client) = (None, None);
                    mount.processes.clear();
                }
                // The leader ends a session only when its leases are over. A request for recalls
                // may wait there for a moment.
                FaultKind::Evict => self.evictions.push((fault.mount, now_ms + LEASE_OVER_MS + 200)),
                FaultKind::Election => {
                    self.has_leader = false;
                    cluster.service.depose();
                    self.at_leader.drain(..).for_each(|request| request.abort());
                }
                _ => {}
            }
        }
        for (mount, _) in self.evictions.extract_if(.., |(_, at_ms)| *at_ms <= now_ms) {
            self.servers.within(|| cluster.evict(&label(mount)));
            let mut history = self.history.lock();
            let now = history.tick();
            history.evictions.push((mount, now));
        }
        if !self.has_leader && self.active().iter().all(|fault| fault.kind != FaultKind::Election) {
            self.has_leader = true;
            self.servers.within(|| cluster.log(|| "a new leader".to_owned()));
            cluster.service.elect();
        }
    }

    /// Sends what the last step has produced, and delivers what is due.
    fn exchange(&mut self, active: &[Fault]) {
        self.step_ms = (self.step_ms * 4).min(LONGEST_STEP_MS);
        for message in self.outbox.take() {
            self.traffic.note(&message);
            let delays = active.iter().filter_map(|fault| match fault.kind {
                FaultKind::Delay { most_ms } if fault.mount == message.mount => Some(most_ms),
                _ => None,
            });
            let due_ms = self.now_ms + self.dice.below(delays.max().unwrap_or(3));
            self.in_flight.insert((due_ms, self.traffic.messages), message);
        }
        while let Some(due) = self.in_flight.first_entry().filter(|next| next.key().0 <= self.now_ms) {
            let message = due.remove();
            let cuts = |fault: &Fault| match fault.kind {
                FaultKind::Cut => fault.mount == message.mount,
                FaultKind::CutFromGroup => fault.mount == message.mount && message.concerns_group(),
                _ => false,
            };
            if active.iter().any(cuts) {
                self.lost.push(message);
            } else {
                self.step_ms = 1;
                self.deliver(message);
            }
        }
    }

    fn deliver(&mut self, Message { mount, content }: Message) {
        let (cluster, outbox) = (Arc::clone(&self.cluster), self.outbox.clone());
        let peer = self.tenant.name();
        match content {
            Content::ToGroup(..) if !self.has_leader => {}
            Content::ToGroup(request, caller) => {
                self.at_leader.retain(|request| !request.is_finished());
                self.traffic.most_at_leader = self
                    .traffic
                    .most_at_leader
                    .max(self.at_leader.len() / self.mounts.len());
                self.at_leader.push(self.servers.spawn(async move {
                    let answer = cluster.meta(peer, *request).await;
                    outbox.send(mount, Content::FromGroup(Box::new(move || drop(caller.send(answer)))));
                }));
            }
            Content::ToNode {
                node,
                request,
                payload,
                caller,
            } => drop(self.servers.spawn(async move {
                let answer = cluster.storage(node, *request, payload).await;
                outbox.send(mount, Content::FromNode(Box::new(move || drop(caller.send(answer)))));
            })),
            Content::FromGroup(answer) | Content::FromNode(answer) => answer(),
        }
    }
}

fn label(mount: usize) -> String {
    format!("mount-{mount}")
}

async fn make_snapshots(pauses: Vec<u64>, cluster: Arc<Cluster>, history: Arc<Mutex<History>>, top: InodeId) {
    for (number, pause_ms) in pauses.into_iter().enumerate() {
        tokio::time::sleep(std::time::Duration::from_millis(pause_ms)).await;
        let new = NewSnapshots {
            volumes: cluster.state.volume_of(top).unwrap().into_iter().collect(),
            name: number.to_string().parse().unwrap(),
            made_by: MadeBy::Administrator,
            held_until: None,
        };
        let began = history.lock().tick();
        let answer = cluster
            .meta(ADMIN, Update::CreateSnapshots(new, Unpaused::Fail).once())
            .await;
        cluster.log(|| {
            format!(
                "snapshot {number}: {}",
                matches!(answer, Ok(MetaResponse::Snapshots(_)))
            )
        });
        let made = match answer {
            Ok(MetaResponse::Snapshots(SnapshotAnswer::List(mut made))) => made.pop(),
            _ => None,
        };
        let mut history = history.lock();
        assert!(
            made.is_some() || !history.faults.is_empty(),
            "a snapshot has failed without a fault"
        );
        let time = began..history.tick();
        history.snapshots.push((time, made));
    }
}
