//! What the requests and tasks of a key server share, and how the leader changes the vault.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{KeyRequest, KeyResponse, Master, Progress, PublicKey};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{ClusterId, Error, MetaId, NodeName, Result, Timestamp, VolumeId, codec};
use dfs_consensus::{Consensus, ConsensusError};
use dfs_crypto::{CertificateAuthority, Keyring, MasterKey, Recipient};
use dfs_net::{BootInstant, Endpoint, GroupLeader, wall_clock};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tracing::info;

use crate::attempts::{Attempts, Source};
use crate::backup::known::Backups;
use crate::error::KeyError;
use crate::logins::Logins;
use crate::masters::Masters;
use crate::metadata::Metadata;
use crate::reporter::Reporter;
use crate::vault::{Change, Command, Member, RekeyStep, Vault};
use crate::volume::Volume;

const PROPOSE_DEADLINE: Duration = Duration::from_secs(3);

/// How long a request waits for an audit record that it does not depend on.
pub(crate) const RECORD_WAIT: Duration = Duration::from_millis(500);

/// For a question that another key server answers from its memory.
pub(crate) const PEER_DEADLINE: Duration = Duration::from_secs(1);

/// For another key server to wrap a master key.
const STORE_DEADLINE: Duration = Duration::from_secs(5);

pub(crate) struct KeyService {
    pub(crate) cluster: ClusterId,
    pub(crate) me: MetaId,
    pub(crate) consensus: Arc<dyn Consensus>,
    pub(crate) vault: watch::Receiver<Arc<Vault>>,
    pub(crate) masters: Arc<Masters>,
    pub(crate) recipient: Recipient,
    /// All key servers, this one included.
    pub(crate) peers: Arc<GroupLeader>,
    pub(crate) metadata: Metadata,
    /// It has `files.key` if the cluster is older than its key service.
    pub(crate) ring: Keyring,
    pub(crate) progress: Mutex<BTreeMap<VolumeId, Progress>>,
    /// A master key that too few servers have stored. The next attempt uses it again, so that
    /// attempts do not fill the HSMs that work.
    pub(crate) candidate: Mutex<Option<(Master, MasterKey)>>,
    pub(crate) endpoint: Endpoint,
    pub(crate) authority: CertificateAuthority,
    pub(crate) signer: dfs_crypto::token::Signer,
    /// Their times count from `started`.
    pub(crate) attempts: Mutex<Attempts>,
    pub(crate) started: BootInstant,
    pub(crate) hashing: Arc<Semaphore>,
    pub(crate) reporter: Reporter,
    pub(crate) backups: Backups,
    pub(crate) logins: Logins,
    /// Of two commands for one revision only one applies, so those who make them take turns.
    pub(crate) turn: tokio::sync::Mutex<()>,
    /// The fetches that wait for a turn. Whoever gets it notes them all.
    pub(crate) fetches: Mutex<BTreeSet<(VolumeId, NodeName)>>,
    /// See `KeyReport::lost`. Only the leader knows it.
    pub(crate) lost: Mutex<Option<BTreeMap<VolumeId, Option<u64>>>>,
}

fn without_quorum(error: ConsensusError) -> Error {
    match error {
        ConsensusError::NotLeader { .. } => KeyError::NotLeader.into(),
        other => KeyError::NoQuorum(other.into()).into(),
    }
}

impl KeyService {
    pub(crate) fn leads(&self) -> bool {
        self.consensus.leadership().borrow().is_self
    }

    /// What this server has applied so far.
    pub(crate) fn known(&self) -> Arc<Vault> {
        Arc::clone(&self.vault.borrow())
    }

    pub(crate) fn master_of(&self, vault: &Vault) -> Option<MasterKey> {
        self.masters.key(vault.master?.id)
    }

    /// The time of the metadata group, or else this machine's.
    pub(crate) fn now(&self) -> Timestamp {
        self.endpoint.group_time().unwrap_or_else(wall_clock)
    }

    pub(crate) fn attempt(&self, source: Source) -> Result<(), KeyError> {
        let begun = self.attempts.lock().begin(source, self.started.elapsed());
        begun.map_err(|wait| KeyError::TooManyAttempts(wait.as_secs() + 1))
    }

    /// The vault with everything that was ever acknowledged.
    pub(crate) async fn current(&self) -> Result<Arc<Vault>> {
        self.consensus.read_barrier().await.map_err(without_quorum)?;
        Ok(self.known())
    }

    /// The same, and its master key.
    pub(crate) async fn opened(&self) -> Result<(Arc<Vault>, MasterKey)> {
        let vault = self.current().await?;
        let master = self.master_of(&vault).ok_or(KeyError::NoMaster)?;
        Ok((vault, master))
    }

    /// Returns whether the vault still had the command's revision.
    pub(crate) async fn propose(&self, command: &Command) -> Result<bool> {
        let outcome = self.consensus.propose(codec::encode(command)?, PROPOSE_DEADLINE).await;
        let is_applied = codec::decode(&outcome.map_err(without_quorum)?)?;
        if is_applied {
            // The metadata group is the witness of how far the log reaches.
            let _ = tokio::time::timeout(RECORD_WAIT, self.check_in()).await;
        }
        Ok(is_applied)
    }

    /// Commits a change together with its answer, unless another copy of the request has done that.
    /// `make` is called again if another change came between.
    pub(crate) async fn once(
        &self,
        id: UpdateId,
        make: impl Fn(&Vault) -> Result<(Vec<Change>, KeyResponse)>,
    ) -> Result<KeyResponse> {
        let _turn = self.turn.lock().await;
        loop {
            let vault = self.current().await?;
            if let Some(answer) = vault.answer(id) {
                return Ok(answer);
            }
            let (mut changes, answer) = make(&vault)?;
            changes.push(Change::Answered(id, answer.clone()));
            if self.propose(&vault.command(Change::Several(changes))).await? {
                return Ok(answer);
            }
        }
    }

    /// Commits what `make` returns, if anything. It is called again if another change came between.
    pub(crate) async fn commit(&self, make: impl Fn(&Vault) -> Result<Vec<Change>>) -> Result<()> {
        let _turn = self.turn.lock().await;
        loop {
            let vault = self.current().await?;
            let changes = make(&vault)?;
            if changes.is_empty() || self.propose(&vault.command(Change::Several(changes))).await? {
                return Ok(());
            }
        }
    }

    /// [`Self::once`] for changes that do not depend on the vault.
    pub(crate) async fn apply_once(&self, id: UpdateId, changes: Vec<Change>) -> Result<KeyResponse> {
        self.once(id, |_| Ok((changes.clone(), KeyResponse::Done))).await
    }

    /// Changes one volume, which gets its first key if it has none. `change` is called again if
    /// another change came between.
    pub(crate) async fn change<T>(
        &self,
        id: VolumeId,
        change: impl Fn(&mut Volume, &MasterKey) -> Result<T>,
    ) -> Result<T> {
        let mut turn = None;
        loop {
            let (vault, master) = self.opened().await?;
            let mut volume = vault.volume(id, &master, self.now())?;
            let outcome = change(&mut volume, &master)?;
            if vault.volumes.get(&id) == Some(&volume) {
                return Ok(outcome);
            }
            // Most calls change nothing, and must not wait for those that do.
            if turn.is_none() {
                turn = Some(self.turn.lock().await);
            } else if self.propose(&vault.put(id, volume)).await? {
                return Ok(outcome);
            }
        }
    }

    /// Like [`Self::change`], for a member.
    pub(crate) async fn change_member<T>(
        &self,
        name: NodeName,
        change: impl Fn(&mut Member) -> Result<T>,
    ) -> Result<T> {
        let _turn = self.turn.lock().await;
        loop {
            let vault = self.current().await?;
            let mut member = vault.member(name);
            let outcome = change(&mut member)?;
            let is_same = vault.members.get(&name) == Some(&member);
            if is_same || self.propose(&vault.command(Change::Member(name, member))).await? {
                return Ok(outcome);
            }
        }
    }

    /// Begins the next master key for these custodians, at most once for a request.
    pub(crate) async fn rekey(&self, custodians: Option<PublicKey>, request: UpdateId) -> Result<()> {
        let before = self.known().master;
        let (master, key) = self.next_master(before, custodians).await?;
        let plan = |vault: &Vault| {
            if vault.master != before || vault.answer(request).is_some() {
                return Err(KeyError::Changed.into());
            }
            let old = self.master_of(vault);
            Ok(match vault.rekey(old.as_ref(), (master, &key), &BTreeMap::new())? {
                RekeyStep::Switch(command) => {
                    RekeyStep::Switch(command.and(Change::Answered(request, KeyResponse::Done)))
                }
                stage @ RekeyStep::Stage(_) => stage,
            })
        };
        self.switch_master(plan).await?;
        info!(master = %master.id, "a new master key is in use");
        Ok(())
    }

    /// Proposes the steps that `plan` returns, up to the one that puts a new master key to use.
    /// That one is proposed only once.
    pub(crate) async fn switch_master(&self, plan: impl Fn(&Vault) -> Result<RekeyStep>) -> Result<()> {
        loop {
            let _turn = self.turn.lock().await;
            let vault = self.current().await?;
            match plan(&vault)? {
                RekeyStep::Stage(command) => drop(self.propose(&command).await?),
                RekeyStep::Switch(command) if self.propose(&command).await? => return Ok(()),
                RekeyStep::Switch(_) => return Err(KeyError::Changed.into()),
            }
        }
    }

    /// Makes the successor of a master key, and has a majority wrap it. It may be proposed only
    /// once, and only while `before` is the present one.
    pub(crate) async fn next_master(
        &self,
        before: Option<Master>,
        custodians: Option<PublicKey>,
    ) -> Result<(Master, MasterKey)> {
        let generation = before.map_or(1, |master| master.id.generation + 1);
        let fits = |(master, _): &(Master, _)| master.id.generation == generation && master.custodians == custodians;
        let candidate = self.candidate.lock().take().filter(fits);
        let key = candidate.map_or_else(MasterKey::generate, |(_, key)| Ok(key))?;
        let id = key.id(generation);
        let master = Master { id, custodians };
        let mut stores = JoinSet::new();
        for server in self.peers.ids() {
            let (peers, key) = (Arc::clone(&self.peers), key.clone());
            stores.spawn(async move {
                let stored = store_at(&peers, server, master, &key).await;
                stored.map_err(|error| format!("keys-{server}: {}", error.detail))
            });
        }
        let needed = stores.len() / 2 + 1;
        let (mut stored, mut failures) = (0, Vec::new());
        while let Some(outcome) = stores.join_next().await {
            match outcome.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(()) => stored += 1,
                Err(why) => failures.push(why),
            }
            // The others get it from these once it is committed.
            if stored == needed {
                stores.detach_all();
                return Ok((master, key));
            }
        }
        *self.candidate.lock() = Some((master, key));
        failures.sort();
        let why = failures.join("; ");
        Err(KeyError::TooFewWrappers { needed, why }.into())
    }
}

async fn store_at(peers: &GroupLeader, server: MetaId, master: Master, key: &MasterKey) -> Result<()> {
    let KeyResponse::Status(status) = peers.ask_one(server, &KeyRequest::Status, PEER_DEADLINE).await? else {
        return Err(KeyError::Unexpected.into());
    };
    let key = key.seal_to(status.recipient)?;
    let request = KeyRequest::Store { master, key };
    peers
        .ask_one::<KeyResponse>(server, &request, STORE_DEADLINE)
        .await
        .map(drop)
}
