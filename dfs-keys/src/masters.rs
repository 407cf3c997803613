//! This server's master keys: in memory, and wrapped in one file each.
//!
//! Invariant: a key is removed only after a later one is committed, and its file only after the
//! wrapper has destroyed its own key. So a destruction that was interrupted is taken up again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dfs_common::wire::keys::{Envelope, Master, MasterId, WrapperKind};
use dfs_common::{ClusterId, NodeName, Result};
use dfs_crypto::MasterKey;
use dfs_disk::directory::{read_small, replace_json};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tracing::{info, warn};

use crate::error::KeyError;
use crate::wrapper::Wrapper;

/// Time for one use of the wrapper, including the wait for an earlier one.
const WRAPPER_DEADLINE: Duration = Duration::from_secs(10);

/// The file of one master key.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct MasterFile {
    master: Master,
    /// The name of the wrapper's key.
    label: String,
    /// By which wrapper, and in base64.
    wrapped: Option<(WrapperKind, String)>,
    for_custodians: Option<Envelope>,
}

#[derive(Debug, Default)]
struct Inventory {
    files: BTreeMap<MasterId, MasterFile>,
    keys: BTreeMap<MasterId, MasterKey>,
    /// The present wrapper has wrapped or opened these since the start.
    wrapped: BTreeSet<MasterId>,
    fault: Option<String>,
    /// The wrapper has no key that a destruction up to this generation has ended, not even one
    /// whose file is lost.
    swept_below: u64,
}

#[derive(Debug)]
pub(crate) struct Masters {
    /// How the labels of this server begin. Other servers and clusters may use the same HSM.
    prefix: String,
    directory: PathBuf,
    wrapper: Wrapper,
    /// Opens what was wrapped before this server had an HSM.
    default_wrapper: Wrapper,
    /// One thread at a time uses the wrapper and the files, so one that hangs costs no others.
    turn: Arc<Semaphore>,
    known: Mutex<Inventory>,
}

impl Masters {
    /// A damaged file is skipped, since the other servers have the key too.
    pub(crate) fn open(
        (cluster, me): (ClusterId, NodeName),
        directory: PathBuf,
        wrapper: Wrapper,
        credentials: &Path,
    ) -> Result<Arc<Self>> {
        fs::create_dir_all(&directory).map_err(KeyError::file(&directory))?;
        let mut known = Inventory::default();
        for entry in fs::read_dir(&directory).map_err(KeyError::file(&directory))? {
            let path = entry.map_err(KeyError::file(&directory))?.path();
            if path.extension().is_some_and(|extension| extension == "new") {
                fs::remove_file(&path).map_err(KeyError::file(&path))?;
                continue;
            }
            match read_small(&path).and_then(|bytes| Ok(serde_json::from_slice::<MasterFile>(&bytes)?)) {
                Ok(file) => drop(known.files.insert(file.master.id, file)),
                Err(error) => warn!(path = %path.display(), %error, "a copy of a master key cannot be read"),
            }
        }
        Ok(Arc::new(Self {
            prefix: format!("dfs-{me}-{cluster}-"),
            directory,
            wrapper,
            default_wrapper: Wrapper::in_files(credentials),
            turn: Arc::new(Semaphore::new(1)),
            known: Mutex::new(known),
        }))
    }

    pub(crate) fn key(&self, id: MasterId) -> Option<MasterKey> {
        self.known.lock().keys.get(&id).cloned()
    }

    pub(crate) const fn wrapper(&self) -> &Wrapper {
        &self.wrapper
    }

    pub(crate) fn is_wrapped(&self, id: MasterId) -> bool {
        self.known.lock().wrapped.contains(&id)
    }

    /// The kind of the wrapper, and why its last use has failed.
    pub(crate) fn condition(&self) -> (WrapperKind, Option<String>) {
        (self.wrapper.kind(), self.known.lock().fault.clone())
    }

    pub(crate) fn for_custodians(&self, id: MasterId) -> Option<Envelope> {
        self.known.lock().files.get(&id)?.for_custodians.clone()
    }

    pub(crate) fn generations(&self) -> BTreeSet<u64> {
        let known = self.known.lock();
        let filed = known.files.keys().map(|id| id.generation);
        filed.chain([known.swept_below]).collect()
    }

    /// Keeps the key in memory. Succeeds if it is also wrapped and on the disk.
    pub(crate) async fn store(self: &Arc<Self>, master: Master, key: MasterKey) -> Result<()> {
        self.known.lock().keys.insert(master.id, key.clone());
        self.blocking(move |this| {
            let known = this.known.lock().files.get(&master.id).cloned();
            let mut file = match known {
                Some(file) => file,
                // The file comes first, so that the wrapper never has a key that no file names.
                None => this.write(MasterFile {
                    master,
                    label: format!("{}{}", this.prefix, master.id),
                    wrapped: None,
                    for_custodians: master.custodians.map(|to| key.seal_to(to)).transpose()?,
                })?,
            };
            let wrapped = this.wrapper.wrap(&file.label, &key)?;
            // What cannot be opened must not count towards the majority.
            if this.wrapper.open(&file.label, &wrapped)?.id(master.id.generation) != master.id {
                return Err(KeyError::OtherMaster.into());
            }
            file.wrapped = Some((this.wrapper.kind(), STANDARD.encode(wrapped)));
            let file = this.write(file)?;
            if this.wrapper.kind() != WrapperKind::File {
                this.default_wrapper.destroy(&file.label)?;
            }
            this.known.lock().wrapped.insert(master.id);
            Ok(())
        })
        .await
    }

    /// Opens this server's copy, if it has one.
    pub(crate) async fn load(self: &Arc<Self>, id: MasterId) -> Result<()> {
        let file = self.known.lock().files.get(&id).cloned();
        let Some((label, (kind, wrapped))) = file.and_then(|file| Some((file.label, file.wrapped?))) else {
            return Ok(());
        };
        self.blocking(move |this| {
            let is_present = kind == this.wrapper.kind();
            let wrapper = if is_present {
                &this.wrapper
            } else {
                &this.default_wrapper
            };
            let key = wrapper.open(&label, &STANDARD.decode(wrapped).unwrap_or_default())?;
            if key.id(id.generation) != id {
                return Err(KeyError::OtherMaster.into());
            }
            let mut known = this.known.lock();
            known.keys.insert(id, key);
            known.wrapped.extend(is_present.then_some(id));
            Ok(())
        })
        .await
    }

    /// Tries whether this server's copy would open after a restart. If not, or if the wrapper has a
    /// newer key for it, it counts as not wrapped, and so is wrapped again from memory.
    pub(crate) async fn check(self: &Arc<Self>, id: MasterId) {
        let file = self.known.lock().files.get(&id).cloned();
        let Some((label, (_, wrapped))) = file.and_then(|file| Some((file.label, file.wrapped?))) else {
            return;
        };
        let checked = self.blocking(move |this| {
            let wrapped = STANDARD.decode(wrapped).unwrap_or_default();
            if this.wrapper.open(&label, &wrapped)?.id(id.generation) != id {
                return Err(KeyError::OtherMaster.into());
            }
            if this.wrapper.has_newer_key(&label, &wrapped)? {
                this.known.lock().wrapped.remove(&id);
            }
            Ok(())
        });
        if checked.await.is_err() {
            self.known.lock().wrapped.remove(&id);
        }
    }

    /// Destroys the keys that `present` has replaced, and those that lost against it. Keys of later
    /// generations stay, because one of them may be committed already.
    ///
    /// Keys in the wrapper that no file names go only below `destruction`, the generation that the
    /// last destruction began. A restore begins one too, and may be a drill on the live HSM.
    pub(crate) async fn destroy_others(self: &Arc<Self>, present: MasterId, destruction: u64) -> Result<()> {
        let is_old = move |id: &MasterId| *id != present && id.generation <= present.generation;
        let old: Vec<MasterFile> = {
            let mut known = self.known.lock();
            known.keys.retain(|id, _| !is_old(id));
            known.wrapped.retain(|id| !is_old(id));
            known
                .files
                .values()
                .filter(|file| is_old(&file.master.id))
                .cloned()
                .collect()
        };
        if old.is_empty() && self.known.lock().swept_below >= present.generation {
            return Ok(());
        }
        self.blocking(move |this| {
            for file in old {
                let (id, path) = (file.master.id, this.path(file.master.id));
                this.wrapper.destroy(&file.label)?;
                this.default_wrapper.destroy(&file.label)?;
                fs::remove_file(&path).map_err(KeyError::file(&path))?;
                this.known.lock().files.remove(&id);
                info!(master = %id, "a master key is destroyed");
            }
            this.sweep(&this.wrapper, destruction)?;
            this.sweep(&this.default_wrapper, destruction)?;
            this.known.lock().swept_below = present.generation;
            Ok(())
        })
        .await
    }

    /// Destroys this server's keys of generations below this one.
    fn sweep(&self, wrapper: &Wrapper, below: u64) -> Result<()> {
        for label in wrapper.labels()? {
            let id = label.strip_prefix(&self.prefix).and_then(|id| id.split_once('-'));
            if id.is_some_and(|(generation, _)| generation.parse().is_ok_and(|generation: u64| generation < below)) {
                wrapper.destroy(&label)?;
            }
        }
        Ok(())
    }

    fn path(&self, id: MasterId) -> PathBuf {
        self.directory.join(format!("{id}.json"))
    }

    fn write(&self, file: MasterFile) -> Result<MasterFile> {
        let path = self.path(file.master.id);
        replace_json(&path, &file).map_err(KeyError::file(path))?;
        self.known.lock().files.insert(file.master.id, file.clone());
        Ok(file)
    }

    /// Runs `work` on a thread that may block, and remembers how it ended.
    async fn blocking(self: &Arc<Self>, work: impl FnOnce(&Self) -> Result<()> + Send + 'static) -> Result<()> {
        let this = Arc::clone(self);
        let run = async move {
            let turn = Arc::clone(&this.turn).acquire_owned().await.ok()?;
            let done = dfs_tasks::spawn_blocking(move || (work(&this), turn)).await;
            Some(done.ok()?.0)
        };
        let outcome = tokio::time::timeout(WRAPPER_DEADLINE, run).await.ok().flatten();
        let outcome = outcome.unwrap_or_else(|| Err(KeyError::WrapperHangs.into()));
        self.known.lock().fault = outcome.as_ref().err().map(|error| error.detail.clone());
        outcome
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::Role;

    use super::*;

    #[tokio::test]
    async fn a_replaced_key_opens_nowhere_and_later_ones_stay() {
        let scratch = tempfile::tempdir().unwrap();
        let open = |directory: &str| {
            let (me, wrapper) = (NodeName::new(Role::Keys, 1), Wrapper::in_files(scratch.path()));
            Masters::open(
                (ClusterId([7; 16]), me),
                scratch.path().join(directory),
                wrapper,
                scratch.path(),
            )
            .unwrap()
        };
        let (masters, backup) = (open("data"), open("backup"));
        let mut ids = Vec::new();
        for generation in [1, 2, 2, 3] {
            let key = MasterKey::generate().unwrap();
            let (id, custodians) = (key.id(generation), None);
            masters.store(Master { id, custodians }, key.clone()).await.unwrap();
            backup.store(Master { id, custodians }, key).await.unwrap();
            ids.push(id);
        }
        // As after the loss of a disk.
        fs::remove_file(masters.path(ids[0])).unwrap();
        open("restored").destroy_others(ids[3], 0).await.unwrap();
        let untouched = open("backup");
        untouched.load(ids[0]).await.unwrap();
        let masters = open("data");
        masters.destroy_others(ids[2], 2).await.unwrap();
        for masters in [masters, open("data"), open("backup")] {
            for (at, &id) in ids.iter().enumerate() {
                let _ = masters.load(id).await;
                assert_eq!(masters.key(id).is_some(), at >= 2, "{id}");
            }
        }
    }
}
