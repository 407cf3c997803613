//! Opens a node's data directory and the store in it. A store that cannot be trusted is replaced by
//! a new one, once other nodes have complete copies.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use dfs_common::{ClusterId, Error, Incarnation, NodeName, Result, StorageId, StoreId};
use dfs_disk::{Disk, RealDisk};
use tokio_util::sync::CancellationToken;

use super::directory::DataDirectory;
use super::network::NodeNetwork;
use super::options::StorageOptions;
use super::rebuild::{Me, Verdict, wait_for_verdict};
use super::start_error::StartError;
use super::starts;
use crate::store::{ChunkStore, RecoveryReport, Rot, StoreOptions};

/// Complete copies that other nodes must have of each chain before a condemned store is given up:
/// one if the store is set aside, two if it is emptied because another one is set aside already.
const COPIES_TO_SET_ASIDE: usize = 1;
const COPIES_TO_EMPTY: usize = 2;

/// An open store and its directory, before the node has a network.
pub(super) struct OpenStore {
    pub(super) directory: DataDirectory,
    pub(super) store: ChunkStore,
    pub(super) report: RecoveryReport,
    pub(super) incarnation: Incarnation,
}

/// The locked data directory and the incarnation of this start.
pub(super) struct HeldDirectory {
    pub(super) directory: DataDirectory,
    pub(super) incarnation: Incarnation,
}

/// The node that a store belongs to, according to its certificate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Owner {
    pub(super) cluster: ClusterId,
    pub(super) name: NodeName,
    pub(super) id: StorageId,
}

/// Outcome of opening the store.
pub(super) enum OpenOutcome {
    Done(Box<OpenStore>),
    /// The store cannot be trusted; the text says why.
    Condemned(HeldDirectory, String),
}

pub(super) fn open_disk(at: &Path) -> Result<RealDisk> {
    RealDisk::open(at).map_err(|source| {
        let at = at.to_path_buf();
        StartError::Disk { at, source }.into()
    })
}

pub(super) fn open_store(options: &StorageOptions, owner: Owner) -> Result<OpenOutcome> {
    let directory = DataDirectory::open(&options.data, owner.cluster, owner.name)?;
    let incarnation = starts::begin(&options.data)?;
    let held = HeldDirectory { directory, incarnation };
    if let Some(reason) = &options.condemned {
        return Ok(OpenOutcome::Condemned(held, reason.clone()));
    }
    let disk = open_disk(&held.directory.chunks())?;
    if let Some(reason) = ChunkStore::poisoned(&disk)? {
        return Ok(OpenOutcome::Condemned(held, reason));
    }
    open_held(options, held, owner).map(|opened| OpenOutcome::Done(Box::new(opened)))
}

/// Waits until the store may be replaced or an administrator trusts it, then opens the new store or
/// the old one.
pub(super) async fn rebuild(
    options: &StorageOptions,
    held: HeldDirectory,
    owner: Owner,
    reason: String,
    (network, address): (&NodeNetwork, SocketAddr),
    shutdown: &CancellationToken,
) -> Result<OpenStore> {
    tracing::error!(reason, "the store cannot be trusted: it is rebuilt from the peers");
    let copies = match held.directory.aside()? {
        None => COPIES_TO_SET_ASIDE,
        Some(_) => COPIES_TO_EMPTY,
    };
    let me = Me {
        node: owner.id,
        incarnation: held.incarnation,
        store: ChunkStore::id_of(&open_disk(&held.directory.chunks())?),
        address,
    };
    let open = match wait_for_verdict(network, me, copies, &reason, shutdown).await {
        Verdict::BeginAnew => renew,
        Verdict::Reopen => reopen,
        Verdict::Stop => return Err(StartError::StoppedWhileCondemned(reason).into()),
    };
    let options = options.clone();
    dfs_tasks::spawn_blocking(move || open(&options, held, owner, &reason))
        .await
        .map_err(StartError::panicked("replacing the store"))?
}

/// Sets the store aside, or empties it if another one is set aside already, and creates a new one.
fn renew(options: &StorageOptions, held: HeldDirectory, owner: Owner, reason: &str) -> Result<OpenStore> {
    let at = held.directory.chunks();
    let disk = open_disk(&at)?;
    if held.directory.aside()?.is_none() {
        held.directory.set_aside(ChunkStore::id_of(&disk))?;
    } else {
        ChunkStore::wipe(&disk).map_err(|e| Error::from(e).context(at.display()))?;
    }
    let mut opened = open_held(options, held, owner)?;
    opened.report.rot.push(Rot {
        file: "chunks".into(),
        offset: 0,
        length_bytes: 0,
        chunk: None,
        detail: format!("{reason}: emptied, to be filled by the peers"),
    });
    Ok(opened)
}

/// Reopens a condemned store as it is, because an administrator trusts it. Checksums show which of
/// its data is sound.
fn reopen(options: &StorageOptions, held: HeldDirectory, owner: Owner, reason: &str) -> Result<OpenStore> {
    let at = held.directory.chunks();
    tracing::warn!(reason, "an administrator trusts the store: it is opened again");
    let disk = open_disk(&at)?;
    let absolve = || {
        // Reads must come from the medium, not from cached pages that may never have reached it.
        disk.forget_cached()?;
        disk.remove_if_there(ChunkStore::FAULT_MARK)?;
        disk.sync_directory()
    };
    absolve().map_err(|source| StartError::Reopen { at, source })?;
    open_held(options, held, owner).inspect_err(|_| {
        // The store could not be opened, so it stays condemned.
        let _ = disk.leave(ChunkStore::FAULT_MARK, reason.as_bytes());
    })
}

fn open_held(options: &StorageOptions, held: HeldDirectory, owner: Owner) -> Result<OpenStore> {
    let HeldDirectory { directory, incarnation } = held;
    let at = directory.chunks();
    let disk = open_disk(&at)?;
    let capacity = match options.capacity_bytes {
        Some(capacity) => capacity,
        None => directory.capacity_bytes()?,
    };
    let options = StoreOptions {
        format: directory.format(),
        new_store: draw_store_id()?,
        ..StoreOptions::new(owner.cluster, owner.id, capacity)
    };
    let (store, report) =
        ChunkStore::open(Arc::new(disk), options).map_err(|e| Error::from(e).context(at.display()))?;
    for rot in &report.rot {
        tracing::error!(
            file = rot.file,
            offset = rot.offset,
            bytes = rot.length_bytes,
            detail = rot.detail,
            "damage on disk"
        );
    }
    Ok(OpenStore {
        directory,
        store,
        report,
        incarnation,
    })
}

fn draw_store_id() -> Result<StoreId> {
    let mut id = [0; 16];
    getrandom::fill(&mut id).map_err(StartError::Randomness)?;
    Ok(StoreId(id))
}
