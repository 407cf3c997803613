//! Reads what one server has of a group that is lost, and founds a new group with it. All work is
//! done on a copy, so the server's own directory stays as it is.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use dfs_common::config::ClusterConfig;
use dfs_common::units::readable_size;
use dfs_common::wire::members::Revoked;
use dfs_common::{InodeId, MetaId, NodeName, Result, Role, RoutingTable, Timestamp, codec};
use dfs_consensus::room::Room;
use dfs_consensus::{MachineError, RaftOptions, RowSink, RowSource, StateMachine};
use dfs_crypto::MetaKey;
use dfs_namespace::command::{Command, CommandKind};
use dfs_namespace::state::Recovery;
use parking_lot::Mutex;

use super::data_directory::{DataDirectory, check_format, consensus_in};
use super::error::StartError;
use super::sealing::{Names, Sealer};
use super::server::{META_KEY_FILE, mode_of};
use super::shared::AppliedState;
use crate::store::{SledStore, WriteBack};

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{} has no metadata; recover on a machine whose metadata server has its data", .0.display())]
    Empty(PathBuf),
    #[error("the new metadata servers need {} on the disk of {}; make room there", readable_size(*.1), .0.display())]
    NoRoom(PathBuf, u64),
}

dfs_common::error_code!(Refusal {
    Empty => NotFound,
    NoRoom => NoSpace,
});

/// The state without a service.
#[derive(Debug)]
struct OfflineState {
    state: AppliedState,
    last_change: Mutex<Option<Timestamp>>,
}

impl StateMachine for OfflineState {
    fn apply(&self, commands: &[&[u8]], position: &[u8]) -> Result<Vec<Vec<u8>>, MachineError> {
        let commands: Vec<Command> = commands.iter().map(|it| codec::decode(it)).collect::<Result<_>>()?;
        for command in &commands {
            let kind = match &command.kind {
                CommandKind::Once { command, .. } | CommandKind::By { command, .. } => command,
                kind => kind,
            };
            if matches!(
                kind,
                CommandKind::CheckedChange(_) | CommandKind::VisitorChange(..) | CommandKind::HeldChanges(_)
            ) {
                *self.last_change.lock() = Some(command.time);
            }
        }
        Ok(vec![Vec::new(); self.state.apply(&commands, position)?.len()])
    }

    fn position(&self) -> Result<Option<Vec<u8>>, MachineError> {
        Ok(self.state.position()?)
    }

    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        Ok(self.state.export::<MachineError>(sink)?.unwrap_or_default())
    }

    fn import(&self, rows: &mut RowSource<'_>, position: &[u8]) -> Result<(), MachineError> {
        self.state.import::<MachineError>(rows, position)
    }
}

/// The metadata that one server has. All calls block on the disk.
#[derive(Debug)]
pub struct Salvage {
    config: ClusterConfig,
    me: MetaId,
    data: PathBuf,
    scratch: PathBuf,
    key: MetaKey,
    room: Arc<Room>,
    replayed: Arc<OfflineState>,
    log_index: u64,
}

fn files_in(directory: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

fn size_bytes(directory: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => size_bytes(&entry.path()),
        found => found.map_or(0, |it| it.len()),
    };
    files_in(directory).map(size).sum()
}

fn copy_log(from: &Path, to: &Path) -> io::Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    // In this order, a snapshot covers whatever the running server drops from its log.
    for part in ["log", "snapshots"] {
        fs::create_dir_all(to.join(part))?;
        for entry in fs::read_dir(from.join(part))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                fs::copy(entry.path(), to.join(part).join(entry.file_name()))?;
            }
        }
    }
    Ok(())
}

impl Salvage {
    /// The server may still run. `scratch` is an empty directory on the disk of the new servers.
    pub fn open(config: &ClusterConfig, (me, data): (MetaId, &Path), scratch: &Path) -> Result<Self> {
        check_format(data)?;
        let needed = size_bytes(data) * config.meta.len() as u64;
        if !consensus_in(data, mode_of(config)).exists() {
            return Err(Refusal::Empty(data.to_owned()).into());
        } else if dfs_disk::usable_bytes(scratch).map_err(StartError::io("measure", scratch))? < needed {
            return Err(Refusal::NoRoom(scratch.to_owned(), needed).into());
        }
        let (key, room) = (
            MetaKey::load(&config.credentials.join(META_KEY_FILE))?,
            Arc::new(Room::open_small(scratch)),
        );
        let rows = SledStore::open(&scratch.join("state"), Sealer(key.sealer(config.cipher_library)?))?;
        let store = Arc::new(WriteBack::new(rows, Arc::clone(&room))?);
        let mut this = Self {
            replayed: Arc::new(OfflineState {
                state: AppliedState::open(store as _, Names(key.name_hasher()), config.cluster_id()?)?,
                last_change: Mutex::default(),
            }),
            config: config.clone(),
            me,
            data: data.to_owned(),
            scratch: scratch.to_owned(),
            key,
            room,
            log_index: 0,
        };
        this.catch_up()?;
        Ok(this)
    }

    fn options(&self, me: MetaId, directory: PathBuf) -> Result<RaftOptions> {
        let members = self.config.meta_addresses().map(|(id, _)| id).collect();
        let sealer = Arc::new(Sealer(self.key.sealer(self.config.cipher_library)?));
        Ok(RaftOptions::new(
            self.config.cluster_id()?,
            me,
            members,
            directory,
            sealer,
            Arc::clone(&self.room),
        ))
    }

    fn catch_up(&mut self) -> Result<()> {
        let (mode, copy) = (mode_of(&self.config), self.scratch.join("log"));
        let original = consensus_in(&self.data, mode);
        copy_log(&original, &copy).map_err(StartError::io("copy", &original))?;
        let index = dfs_consensus::replay(&self.options(self.me, copy)?, mode, &(Arc::clone(&self.replayed) as _))?;
        let index = index.filter(|_| !self.routing().locations.is_empty());
        self.log_index = index.ok_or_else(|| Refusal::Empty(self.data.clone()))?;
        Ok(())
    }

    pub const fn log_index(&self) -> u64 {
        self.log_index
    }

    /// No later change of a file has reached this server. `None`: none ever has.
    pub fn last_change(&self) -> Option<Timestamp> {
        let snapshots = files_in(&consensus_in(&self.data, mode_of(&self.config)).join("snapshots"));
        let written = snapshots.filter_map(|it| {
            it.metadata()
                .ok()?
                .modified()
                .ok()?
                .duration_since(std::time::UNIX_EPOCH)
                .ok()
        });
        let logged = *self.replayed.last_change.lock();
        logged.or_else(|| Some(Timestamp::from_nanos(written.max()?.as_nanos().try_into().ok()?)))
    }

    pub fn routing(&self) -> Arc<RoutingTable> {
        self.replayed.state.routing()
    }

    pub fn inodes(&self) -> u64 {
        self.replayed.state.counts().inodes
    }

    /// The lowest issue that each name's certificates need.
    pub fn issues(&self) -> Result<Revoked> {
        let mut all = self.replayed.state.revoked()?;
        all.extend(self.routing().moved_issues());
        Ok(all)
    }

    /// Where the servers of all roles were last.
    pub fn servers(&self) -> Result<BTreeMap<NodeName, std::net::SocketAddr>> {
        let (routing, keys) = (self.routing(), self.replayed.state.moved_key_servers()?);
        let mut all: BTreeMap<_, _> = self.config.servers().map(|(name, at)| (name, at.address)).collect();
        let meta = routing
            .moved
            .iter()
            .map(|(&id, place)| (NodeName::from(id), place.address));
        for (name, address) in meta.chain(keys.into_iter().map(|(id, at)| (NodeName::new(Role::Keys, id.0), at))) {
            all.entry(name).and_modify(|known| *known = address);
        }
        all.extend(
            routing
                .nodes
                .values()
                .map(|info| (NodeName::from(info.id), info.address)),
        );
        Ok(all)
    }

    /// Writes the data directory of each metadata server. The old server must have stopped.
    /// Returns the number of the next new inode.
    pub fn found(mut self, recovery: &Recovery, data_of: &dyn Fn(NodeName) -> PathBuf) -> Result<InodeId> {
        let (cluster, mode) = (self.config.cluster_id()?, mode_of(&self.config));
        let old = DataDirectory::open(&self.data, cluster, self.me.into())?;
        self.catch_up()?;
        let next_inode = self.replayed.state.recover(recovery)?;
        let era = self.replayed.state.conversions()?;
        for (id, _) in self.config.meta_addresses() {
            let new = DataDirectory::open(&data_of(id.into()), cluster, id.into())?;
            let options = self.options(id, new.consensus(mode))?;
            dfs_consensus::found_from_state(&options, (mode, era.count), &*self.replayed, era.thawed_row()?)?;
            // The old servers are refused from the first moment, even before the state is read.
            let required: BTreeMap<_, _> = options.members.iter().map(|&id| (id, recovery.issue)).collect();
            dfs_disk::directory::replace_json(&new.replaced(), &required)
                .map_err(StartError::io("write", &new.replaced()))?;
            if id == self.me && old.checkpoints().symlink_metadata().is_ok_and(|it| it.is_file()) {
                fs::copy(old.checkpoints(), new.checkpoints()).map_err(StartError::io("copy", &old.checkpoints()))?;
            }
        }
        Ok(next_inode)
    }
}
