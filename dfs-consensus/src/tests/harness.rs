//! Three servers in one process over an in-memory router, with a toy state machine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use dfs_common::{ClusterId, ErrorCode, MetaId};
use parking_lot::Mutex;

use crate::network::KIND_SNAPSHOT_PART;
use crate::room::Room;
use crate::{
    Consensus, ConsensusError, MachineError, RaftConsensus, RaftOptions, RowSink, RowSource, Seal, StateMachine,
    Transport,
};

pub(super) const CLUSTER: ClusterId = ClusterId([7; 16]);
pub(super) const DEADLINE: Duration = Duration::from_secs(5);
pub(super) const SNAPSHOT_PART_DEADLINE: Duration = Duration::from_secs(2);

/// Not a cipher. It binds the bytes to the associated data, so that a mix-up is noticed.
pub(crate) struct ToySeal;

impl Seal for ToySeal {
    fn seal(&self, aad: &[u8], plain: &[u8]) -> Result<Vec<u8>, MachineError> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(aad).update(plain);
        let mut out = hasher.finalize().as_bytes()[..16].to_vec();
        out.extend(plain.iter().map(|byte| byte ^ 0x5a));
        Ok(out)
    }

    fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, MachineError> {
        let (tag, body) = sealed.split_at_checked(16).ok_or("too short")?;
        let plain: Vec<u8> = body.iter().map(|byte| byte ^ 0x5a).collect();
        let mut hasher = blake3::Hasher::new();
        hasher.update(aad).update(&plain);
        if hasher.finalize().as_bytes()[..16] != *tag {
            return Err("it does not open".into());
        }
        Ok(plain)
    }
}

/// Appends commands to a list. The outcome is the position in the list.
#[derive(Default)]
pub(super) struct ToyMachine(pub(super) Mutex<Toy>);

#[derive(Clone, Default)]
pub(super) struct Toy {
    pub(super) fails_next_export: bool,
    pub(super) holds_exports: bool,
    pub(super) holds_commands: bool,
    /// The most bytes of commands that were applied at once.
    pub(super) largest_batch: usize,
    pub(super) next_import_takes: Duration,
    commands: Vec<Vec<u8>>,
    position: Option<Vec<u8>>,
}

impl StateMachine for ToyMachine {
    fn apply(&self, commands: &[&[u8]], position: &[u8]) -> Result<Vec<Vec<u8>>, MachineError> {
        while self.0.lock().holds_commands {
            dfs_tasks::inline::blocking(|| std::thread::sleep(Duration::from_millis(5)));
        }
        let mut toy = self.0.lock();
        toy.largest_batch = toy.largest_batch.max(commands.iter().map(|it| it.len()).sum());
        toy.position = Some(position.to_vec());
        Ok(commands
            .iter()
            .map(|command| {
                toy.commands.push(command.to_vec());
                (toy.commands.len() as u64).to_le_bytes().to_vec()
            })
            .collect())
    }

    fn position(&self) -> Result<Option<Vec<u8>>, MachineError> {
        Ok(self.0.lock().position.clone())
    }

    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        if std::mem::take(&mut self.0.lock().fails_next_export) {
            return Err("too slow".into());
        }
        while self.0.lock().holds_exports {
            std::thread::sleep(Duration::from_millis(5));
        }
        let toy = self.0.lock().clone();
        for (number, command) in toy.commands.iter().enumerate() {
            sink(&(number as u64).to_be_bytes(), command)?;
        }
        Ok(toy.position.unwrap_or_default())
    }

    fn import(&self, rows: &mut RowSource<'_>, position: &[u8]) -> Result<(), MachineError> {
        let takes = self.0.lock().next_import_takes;
        std::thread::sleep(takes);
        let mut commands = Vec::new();
        for row in rows {
            commands.push(row?.1);
        }
        *self.0.lock() = Toy {
            commands,
            position: Some(position.to_vec()),
            ..Toy::default()
        };
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct Router {
    servers: Mutex<BTreeMap<MetaId, Arc<RaftConsensus>>>,
    /// Pairs that cannot communicate, in this direction.
    pub(super) cut: Mutex<BTreeSet<(MetaId, MetaId)>>,
    /// A server whose requests are lost, while its answers arrive.
    pub(super) questions_lost: Mutex<Option<MetaId>>,
    /// Parts of snapshots that were not answered within their deadlines.
    pub(super) late_parts: Mutex<usize>,
    pub(super) sent_parts: Mutex<usize>,
}

struct Wire {
    from: MetaId,
    router: Arc<Router>,
}

#[async_trait]
impl Transport for Wire {
    async fn send(&self, to: MetaId, kind: u8, body: Vec<u8>, deadline: Duration) -> dfs_common::Result<Vec<u8>> {
        let away = || dfs_common::Error::new(ErrorCode::Unreachable, format!("meta-{to} is away"));
        let router = &self.router;
        *router.sent_parts.lock() += usize::from(kind == KIND_SNAPSHOT_PART);
        let server = router.servers.lock().get(&to).cloned().ok_or_else(away)?;
        if router.cut.lock().contains(&(self.from, to)) || *router.questions_lost.lock() == Some(self.from) {
            return Err(away());
        }
        let answer = tokio::time::timeout(deadline, server.handle(self.from, kind, &body))
            .await
            .inspect_err(|_| *router.late_parts.lock() += usize::from(kind == KIND_SNAPSHOT_PART))
            .map_err(|_| ErrorCode::Timeout)??;
        if router.cut.lock().contains(&(to, self.from)) {
            return Err(away());
        }
        Ok(answer)
    }
}

/// Runs one group at a time: elections depend on milliseconds, and several groups on two processors
/// would delay each other.
static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

pub(super) struct Cluster {
    _turn: tokio::sync::MutexGuard<'static, ()>,
    directory: tempfile::TempDir,
    pub(super) router: Arc<Router>,
    pub(super) machines: BTreeMap<MetaId, Arc<ToyMachine>>,
    snapshot_every: u64,
    keep: u64,
}

impl Cluster {
    pub(super) async fn new(snapshot_every: u64, keep: u64) -> Self {
        let mut this = Self {
            _turn: TURN.lock().await,
            directory: tempfile::tempdir().unwrap(),
            router: Arc::default(),
            machines: BTreeMap::new(),
            snapshot_every,
            keep,
        };
        for id in 1..=3 {
            this.start(MetaId(id), true).await.unwrap();
        }
        this
    }

    pub(super) fn path(&self, id: MetaId) -> PathBuf {
        self.directory.path().join(format!("meta-{id}"))
    }

    pub(super) async fn start(&mut self, id: MetaId, empty_state: bool) -> Result<Arc<RaftConsensus>, ConsensusError> {
        if empty_state {
            self.machines.insert(id, Arc::default());
        }
        let mut options = RaftOptions::new(
            CLUSTER,
            id,
            (1..=3).map(MetaId).collect(),
            self.path(id),
            Arc::new(ToySeal),
            Arc::new(Room::open(self.directory.path())),
        );
        options.segment_size_bytes = 64 << 10;
        options.snapshot_every = self.snapshot_every;
        options.keep_behind_snapshot = self.keep;
        options.snapshot_part_deadline = SNAPSHOT_PART_DEADLINE;
        options.open_ahead();
        let wire = Arc::new(Wire {
            from: id,
            router: self.router.clone(),
        });
        let server = RaftConsensus::start(options, wire, self.machines[&id].clone()).await?;
        self.router.servers.lock().insert(id, server.clone());
        Ok(server)
    }

    pub(super) async fn stop(&self, id: MetaId) {
        let server = self.router.servers.lock().remove(&id);
        if let Some(server) = server {
            server.shutdown().await;
        }
    }

    /// Empties the disk of a server that was stopped. It may still be writing a snapshot.
    pub(super) fn wipe(&self, id: MetaId) {
        while let Err(error) = std::fs::remove_dir_all(self.path(id)) {
            assert_eq!(error.kind(), std::io::ErrorKind::DirectoryNotEmpty, "{error}");
        }
    }

    pub(super) fn server(&self, id: MetaId) -> Arc<RaftConsensus> {
        self.router.servers.lock()[&id].clone()
    }

    pub(super) fn live(&self) -> Vec<Arc<RaftConsensus>> {
        self.router.servers.lock().values().cloned().collect()
    }

    pub(super) async fn leader(&self) -> Arc<RaftConsensus> {
        self.leader_among(&[1, 2, 3]).await
    }

    pub(super) async fn leader_among(&self, ids: &[u64]) -> Arc<RaftConsensus> {
        eventually("a leader", || {
            self.router
                .servers
                .lock()
                .iter()
                .find(|(id, server)| ids.contains(&id.0) && server.leadership().borrow().is_self)
                .map(|(_, server)| server.clone())
        })
        .await
    }

    pub(super) async fn propose(&self, text: &str) -> Vec<u8> {
        let started = Instant::now();
        loop {
            let leader = self.leader().await;
            match leader.propose(text.as_bytes().to_vec(), Duration::from_secs(1)).await {
                Ok(outcome) => return outcome,
                Err(error) => assert!(started.elapsed() < DEADLINE, "{error}"),
            }
        }
    }

    pub(super) fn commands(&self, id: u64) -> Vec<Vec<u8>> {
        self.machines[&MetaId(id)].0.lock().commands.clone()
    }

    pub(super) async fn same_everywhere(&self, count: usize) {
        let started = Instant::now();
        loop {
            let all: Vec<_> = (1..=3).map(|id| self.commands(id)).collect();
            if all[0].len() >= count && all[0] == all[1] && all[1] == all[2] {
                return;
            }
            let states: Vec<_> = self.live().iter().map(|server| server.status()).collect();
            let counts: Vec<_> = all.iter().map(Vec::len).collect();
            assert!(
                started.elapsed() < Duration::from_secs(10),
                "{counts:?} of {count}: {states:#?}"
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    pub(super) async fn nobody_joins(&self) {
        eventually("joining to end", || {
            self.live().iter().all(|server| !server.status().joining).then_some(())
        })
        .await;
    }

    pub(super) async fn close(self) {
        for id in 1..=3 {
            self.stop(MetaId(id)).await;
        }
    }
}

pub(super) async fn eventually<R>(what: &str, mut probe: impl FnMut() -> Option<R>) -> R {
    let started = Instant::now();
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(
            started.elapsed() < Duration::from_secs(10),
            "waited too long for {what}"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
