//! Calls to the key service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{
    KeyRequest, KeyResponse, KeyServerStatus, KeyUpdate, Master, PublicKey, VOLUMES_TOGETHER,
};
use dfs_common::wire::members::{Invitation, LoginChange, Provider, ProviderOptions};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Notices, Update};
use dfs_common::wire::namespace::{Attributes, FileAttributes};
use dfs_common::{ErrorCode, KekVersion, MetaId, MetaPlace, NodeName, PrincipalName, Result, Role, UserId, VolumeId};
use dfs_crypto::{BlockCipher, Keyring, MasterKey};
use dfs_net::GroupLeader;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::retirement::Retirement;
use super::{AdminClient, mismatch};
use crate::keys::Keys;

const STATUS_DEADLINE: Duration = Duration::from_secs(1);

/// Time for a request that may use an HSM.
const CHANGE_DEADLINE: Duration = Duration::from_secs(15);

#[derive(Debug, thiserror::Error)]
#[error("this cluster has no key service; add one: dfs keys setup --help")]
struct NoKeyService;

dfs_common::error_code!(NoKeyService => NotSupported);

async fn status_from(service: &GroupLeader, server: MetaId, first: VolumeId, limit: usize) -> Result<KeyServerStatus> {
    let (mut volumes, mut next) = (BTreeMap::new(), first);
    loop {
        let wanted = (limit - volumes.len()).min(VOLUMES_TOGETHER);
        let request = KeyRequest::StatusFrom {
            first: next,
            limit: wanted as u32,
        };
        let answer = match service.ask_one(server, &request, STATUS_DEADLINE).await {
            // A server of protocol 36 sends all volumes.
            Err(error) if error.code == ErrorCode::BadMessage => {
                service.ask_one(server, &KeyRequest::Status, STATUS_DEADLINE).await
            }
            answer => answer,
        };
        let KeyResponse::Status(mut status) = answer? else {
            return Err(mismatch("key server"));
        };
        let before = volumes.len();
        volumes.extend(status.volumes.split_off(&next).into_iter().take(wanted));
        match volumes
            .keys()
            .next_back()
            .and_then(|last: &VolumeId| last.0.checked_add(1))
        {
            Some(after) if volumes.len() == before + wanted && volumes.len() < limit => next = VolumeId(after),
            _ => return Ok(KeyServerStatus { volumes, ..*status }),
        }
    }
}

impl AdminClient {
    /// What opens the files of this cluster: `ring`, and the key service if there is one.
    pub fn keys(&self, ring: Keyring) -> Keys {
        Keys::new(self.cluster, ring, self.key_service().ok())
    }

    pub(crate) async fn cipher(
        &self,
        keys: &Keys,
        attributes: &Attributes,
        file: &FileAttributes,
    ) -> Result<Arc<BlockCipher>> {
        if let Some(cipher) = keys.known_cipher(attributes, file)? {
            return Ok(cipher);
        }
        let deadline = Instant::now() + self.deadline;
        self.in_session(async |session| keys.cipher((&self.leader, session), attributes, file, deadline).await)
            .await
    }

    pub(super) fn key_service(&self) -> Result<GroupLeader> {
        Ok(self
            .network
            .group(Role::Keys, self.key_servers.iter().copied())
            .ok_or(NoKeyService)?)
    }

    /// Asks all key servers at once, so it works without a quorum. With many volumes, use
    /// [`Self::key_servers_from`].
    pub async fn key_servers(&self) -> Result<BTreeMap<MetaId, Result<KeyServerStatus>>> {
        self.key_servers_from(VolumeId(0), usize::MAX).await
    }

    /// The same with at most `limit` volumes, from `first` on.
    pub async fn key_servers_from(
        &self,
        first: VolumeId,
        limit: usize,
    ) -> Result<BTreeMap<MetaId, Result<KeyServerStatus>>> {
        let service = Arc::new(self.find_key_service().await?);
        let mut asked = JoinSet::new();
        for id in service.ids() {
            let service = Arc::clone(&service);
            asked.spawn(async move { (id, status_from(&service, id, first, limit).await) });
        }
        Ok(asked.join_all().await.into_iter().collect())
    }

    /// Returns the versions that the key service will destroy in the background, and their volume.
    pub async fn retire_keys(&self, what: Retirement) -> Result<(VolumeId, BTreeSet<KekVersion>)> {
        let request = match what {
            Retirement::Rotate(volume) => KeyUpdate::Rotate(volume),
            Retirement::Shred(inode) => KeyUpdate::Shred(inode),
            Retirement::ShredVolume(volume) => KeyUpdate::ShredVolume(volume),
        };
        match self.update_keys(request).await? {
            KeyResponse::Retiring(volume, versions) => Ok((volume, versions)),
            _ => Err(mismatch("key server")),
        }
    }

    /// From now on, the owners of this key can restore the master key, and no earlier custodians.
    pub async fn set_custodians(&self, key: PublicKey) -> Result<()> {
        self.update_keys(KeyUpdate::SetCustodians(key)).await.map(drop)
    }

    /// Gives the master key to one server, whose status names `recipient`.
    pub async fn provide_master(
        &self,
        (server, recipient): (MetaId, PublicKey),
        master: Master,
        key: &MasterKey,
    ) -> Result<()> {
        let key = key.seal_to(recipient)?;
        let (service, request) = (self.key_service()?, KeyRequest::Store { master, key });
        service
            .ask_one::<KeyResponse>(server, &request, CHANGE_DEADLINE)
            .await
            .map(drop)
    }

    /// Rotates the keys of the volumes that this member has fetched, and returns those volumes.
    pub async fn rotate_held(&self, name: NodeName) -> Result<BTreeSet<VolumeId>> {
        match self.update_keys(KeyUpdate::RotateHeld(name)).await? {
            KeyResponse::Rotating(volumes) => Ok(volumes),
            _ => Err(mismatch("key server")),
        }
    }

    /// Returns the name of the machine that may join.
    pub async fn invite(&self, invitation: Invitation) -> Result<NodeName> {
        match self.update_keys(KeyUpdate::Invite(invitation)).await? {
            KeyResponse::Invited(name) => Ok(name),
            _ => Err(mismatch("key server")),
        }
    }

    pub async fn invite_machines(&self, invitation: dfs_common::wire::machines::MachineInvitation) -> Result<()> {
        self.update_keys(KeyUpdate::InviteMachines(invitation)).await.map(drop)
    }

    #[doc(hidden)]
    pub async fn delegate(&self, wanted: dfs_common::wire::members::Delegation) -> Result<String> {
        match self.ask_key_service(&KeyRequest::Delegate(wanted)).await? {
            KeyResponse::Certificate(certificate) => Ok(certificate),
            _ => Err(mismatch("key server")),
        }
    }

    #[doc(hidden)]
    pub async fn join_tokens(&self) -> Result<Vec<dfs_common::wire::machines::JoinToken>> {
        match self.ask_key_service(&KeyRequest::JoinTokens).await? {
            KeyResponse::JoinTokens(all) => Ok(all),
            _ => Err(mismatch("key server")),
        }
    }

    #[doc(hidden)]
    pub async fn revoke_join_token(&self, hash: [u8; 32]) -> Result<()> {
        self.update_keys(KeyUpdate::RevokeJoinToken(hash)).await.map(drop)
    }

    #[doc(hidden)]
    pub async fn note_founder(&self, machine: String) -> Result<()> {
        self.update_keys(KeyUpdate::NoteFounder(machine)).await.map(drop)
    }

    /// Revokes the certificates of administrator and host that a machine has got before this time.
    #[doc(hidden)]
    pub async fn dismiss_machine(&self, machine: String, before: dfs_common::Timestamp) -> Result<Vec<NodeName>> {
        match self.update_keys(KeyUpdate::Dismiss(machine, before)).await? {
            KeyResponse::Dismissed(names) => Ok(names),
            _ => Err(mismatch("key server")),
        }
    }

    pub async fn set_login(&self, user: UserId, name: PrincipalName, change: LoginChange) -> Result<()> {
        let request = KeyUpdate::SetLogin { user, name, change };
        self.update_keys(request).await.map(drop)
    }

    pub async fn set_provider(&self, provider: Option<Provider>) -> Result<()> {
        self.set_provider_with(provider, ProviderOptions::default()).await
    }

    /// Like [`Self::set_provider`], with a client secret or a proxy.
    pub async fn set_provider_with(&self, provider: Option<Provider>, options: ProviderOptions) -> Result<()> {
        self.update_keys(KeyUpdate::SetProvider(provider, options))
            .await
            .map(drop)
    }

    /// At gateways, an ID token whose subject is nobody's then belongs to the user whose name is
    /// in this claim. Setting the provider again ends that.
    pub async fn set_user_claim(&self, claim: String) -> Result<()> {
        self.update_keys(KeyUpdate::SetUserClaim(claim)).await.map(drop)
    }

    pub(super) async fn sign_token(&self, id: dfs_common::TokenId) -> Result<String> {
        match self.ask_key_service(&KeyRequest::SignToken(id)).await? {
            KeyResponse::Token(token) => Ok(token),
            _ => Err(mismatch("key server")),
        }
    }

    /// Like [`Self::move_meta`], for a key server.
    pub async fn move_key_server(&self, server: MetaId, place: MetaPlace) -> Result<()> {
        let server = NodeName::new(Role::Keys, server.0);
        let what = format!("moving {server}");
        self.have_done_within(Update::MoveServer { server, place }, self.deadline, &what)
            .await
    }

    pub(super) async fn update_keys(&self, update: KeyUpdate) -> Result<KeyResponse> {
        self.ask_key_service(&update.once()).await
    }

    pub(super) async fn ask_key_service(&self, request: &KeyRequest) -> Result<KeyResponse> {
        self.find_key_service()
            .await?
            .ask(request, Instant::now() + CHANGE_DEADLINE)
            .await
    }

    /// Where the key servers are now.
    pub async fn key_server_addresses(&self) -> Result<Vec<(MetaId, std::net::SocketAddr)>> {
        Ok(self.find_key_service().await?.addresses())
    }

    /// The configuration may be older than a move. Without a metadata leader, it has to do.
    async fn find_key_service(&self) -> Result<GroupLeader> {
        let service = self.key_service()?;
        let (until, what) = (Instant::now() + STATUS_DEADLINE, || {
            "the key servers' addresses".to_owned()
        });
        let moved = self
            .leader
            .ask(&MetaRequest::KeyServers, until, Duration::ZERO, &what)
            .await;
        if let Ok(MetaResponse::KeyServers(key_servers)) = moved {
            self.network.hear(&Notices {
                key_servers,
                ..Notices::default()
            });
        }
        Ok(service)
    }
}
