//! Answers requests. The role in the certificate is checked here. Whether a client may have the
//! keys of a volume is decided by the metadata group.

use std::collections::BTreeSet;
use std::net::IpAddr;

use dfs_common::config::Pacing;
use dfs_common::wire::keys::{
    Envelope, KeyClaim, KeyEvent, KeyReplacement, KeyRequest, KeyResponse, KeyServerAnswer, KeyServerRequest,
    KeyServerStatus, KeyUse, Master, PublicKey, VolumeKeks,
};
use dfs_common::wire::members::{GuestRequest, GuestResponse, MemberRequest};
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::{ErrorCode, InodeId, KekVersion, MetaId, NodeName, Result, Role, TokenId, VolumeId, codec};
use dfs_crypto::token::Claims;
use dfs_crypto::{MasterKey, PeerIdentity};
use dfs_net::{Incoming, Outgoing, Service, Weight};
use dfs_tasks::Span;
use tracing::{info, warn};

use crate::error::KeyError;
use crate::service::{KeyService, RECORD_WAIT};
use crate::vault::{Fate, Volume};

/// The most that the keys of one volume take.
const KEKS_BYTES: usize = 80 << 10;

impl Service for KeyService {
    type Request = KeyRequest;

    fn weight(request: &KeyRequest) -> Weight {
        let is_fetch = matches!(request, KeyRequest::Fetch { .. });
        Weight {
            answer_bytes: if is_fetch { KEKS_BYTES } else { 0 },
            ..Weight::default()
        }
    }

    fn pacing(&self) -> Pacing {
        Pacing::Off
    }

    async fn call(&self, incoming: Incoming<KeyRequest>) -> Result<Outgoing> {
        let about = About {
            peer: Some(incoming.peer.name),
            ..About::default()
        };
        let span = Span::child(SpanKind::Serve, "keys", about);
        let answer = span
            .around(Box::pin(self.answer(incoming.peer, incoming.request)))
            .await;
        span.end(answer.as_ref().err());
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) if error.code == ErrorCode::NotLeader => self.redirect(),
            Err(error) => KeyResponse::Failed(error),
        };
        Ok(Outgoing {
            header: codec::encode(&answer)?,
            payload: Vec::new(),
        })
    }

    async fn call_as_guest(&self, from: IpAddr, request: GuestRequest) -> GuestResponse {
        self.answer_guest(from, request).await
    }
}

fn authorize(peer: NodeName, request: &KeyRequest) -> Result<(), KeyError> {
    let (roles, what): (&[Role], _) = match request {
        KeyRequest::Fetch { .. } => (&[Role::Client, Role::Admin], "have the keys of a volume"),
        KeyRequest::Observe(_) => (&[Role::Admin], "read logs and spans"),
        KeyRequest::SignToken(_) => (&[Role::Client, Role::Admin], "have a token signed"),
        KeyRequest::Status => (&[Role::Admin, Role::Keys], "see the state of the keys"),
        KeyRequest::Store { .. } => (&[Role::Admin, Role::Keys], "provide a master key"),
        KeyRequest::Rotate(_) | KeyRequest::Shred(_) | KeyRequest::ShredVolume(_) | KeyRequest::SetCustodians(_) => {
            (&[Role::Admin], "change or destroy keys")
        }
        KeyRequest::Member(MemberRequest::Renew(_)) => return Ok(()),
        KeyRequest::Member(_) => (&[Role::Admin], "admit or exclude members"),
        KeyRequest::Lend { .. } | KeyRequest::Consensus { .. } => (&[Role::Keys], "act as a key server"),
    };
    roles
        .contains(&peer.role)
        .then_some(())
        .ok_or(KeyError::Forbidden(peer, what))
}

impl KeyService {
    async fn answer(&self, identity: PeerIdentity, request: KeyRequest) -> Result<KeyResponse> {
        let peer = identity.name;
        if let Err(refusal) = authorize(peer, &request) {
            warn!("{refusal}");
            let (asker, detail) = (peer, refusal.to_string());
            let _ = tokio::time::timeout(
                RECORD_WAIT,
                self.metadata.ask(KeyServerRequest::Refused { asker, detail }),
            )
            .await;
            return Err(refusal.into());
        }
        match request {
            KeyRequest::Consensus { kind, body } => {
                let body = self.consensus.handle(MetaId(peer.number), kind, &body).await?;
                Ok(KeyResponse::Consensus { body })
            }
            KeyRequest::Status => Ok(KeyResponse::Status(Box::new(self.status()))),
            KeyRequest::Store { master, key } => self.store(peer, master, &key).await,
            KeyRequest::Lend { id, to } => {
                let key = self.masters.key(id).ok_or(KeyError::NoMaster)?;
                Ok(KeyResponse::Lent(key.seal_to(to)?))
            }
            KeyRequest::Observe(question) => Ok(KeyResponse::Observed(dfs_tasks::observe(question))),
            KeyRequest::SignToken(token) => self.sign_token(peer, token).await,
            KeyRequest::Member(renew @ MemberRequest::Renew(_)) => self.about_members(identity, renew).await,
            _ if !self.leads() => Err(KeyError::NotLeader.into()),
            KeyRequest::Fetch { claim, purpose, to } => self.fetch(peer, claim, purpose, to).await,
            request => self.administer(identity, request).await,
        }
    }

    async fn administer(&self, identity: PeerIdentity, request: KeyRequest) -> Result<KeyResponse> {
        // The certificate may have been revoked since the last report.
        self.check_in().await?;
        self.endpoint.accepts(&identity).map_err(KeyError::Invalid)?;
        let peer = identity.name;
        match request {
            KeyRequest::Member(request) => self.about_members(identity, request).await,
            KeyRequest::Rotate(volume) => self.retire_all(peer, volume, Fate::Rewrap).await,
            KeyRequest::ShredVolume(volume) => self.retire_all(peer, volume, Fate::Erase).await,
            KeyRequest::Shred(inode) => self.shred(peer, inode).await,
            KeyRequest::SetCustodians(key) => self.set_custodians(peer, key).await,
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    async fn sign_token(&self, asker: NodeName, token: TokenId) -> Result<KeyResponse> {
        let KeyServerAnswer::Claims(claims) = self.metadata.ask(KeyServerRequest::Claims { asker, token }).await?
        else {
            return Err(KeyError::Unexpected.into());
        };
        Ok(KeyResponse::Token(self.signer.sign(&Claims::from_json(&claims)?)?))
    }

    fn redirect(&self) -> KeyResponse {
        let leader = self.consensus.leadership().borrow().leader.filter(|&id| id != self.me);
        KeyResponse::NotLeader {
            leader: leader.and_then(|id| Some((id, self.peers.address(id)?))),
        }
    }

    fn status(&self) -> KeyServerStatus {
        let (vault, leads) = (self.known(), self.leads());
        let progress = self.progress.lock().clone();
        let volumes = vault.volumes.iter().map(|(&id, volume)| {
            let mut status = volume.status();
            status.progress = progress.get(&id).filter(|_| leads).cloned();
            (id, status)
        });
        KeyServerStatus {
            report: self.report(),
            leads,
            recipient: self.recipient.public_key(),
            master: vault.master,
            has_master: self.master_of(&vault).is_some(),
            for_custodians: vault.master.and_then(|master| self.masters.for_custodians(master.id)),
            generations: self.masters.generations(),
            has_files_key: self.ring.has(VolumeId::DEFAULT, KekVersion::FILES_KEY),
            volumes: volumes.collect(),
        }
    }

    async fn store(&self, peer: NodeName, master: Master, key: &Envelope) -> Result<KeyResponse> {
        let key = MasterKey::receive(&self.recipient, master.id, key)?;
        if peer.role == Role::Keys {
            return self.masters.store(master, key).await.map(|()| KeyResponse::Done);
        }
        if self.known().master != Some(master) {
            return Err(KeyError::OtherMaster.into());
        }
        info!(%peer, "the custodians provide the master key");
        // It serves from memory even if the wrapper is still missing, which its status shows.
        let _ = self.masters.store(master, key).await;
        // A recovery must work while the metadata group is down too.
        let _ = tokio::time::timeout(RECORD_WAIT, self.metadata.record(peer, KeyEvent::Recover)).await;
        Ok(KeyResponse::Done)
    }

    async fn fetch(&self, asker: NodeName, claim: KeyClaim, purpose: KeyUse, to: PublicKey) -> Result<KeyResponse> {
        // Otherwise every attempt of a client that waits would be recorded.
        self.opened().await?;
        let floor = self.metadata.floor(KeyServerRequest::Permit { asker, claim }).await?;
        let (id, has_had_keys) = (claim.volume, floor >= KekVersion::FILES_KEY);
        // The servers may have been started without their disks. New keys would mix with the old.
        if has_had_keys && !self.current().await?.volumes.contains_key(&id) {
            return Err(KeyError::VolumeLost(id).into());
        }
        self.change_member(asker, |member| Ok(member.fetched.insert(id)))
            .await?;
        let fetched = self.change(id, |volume, master| {
            let now = self.now();
            if purpose == KeyUse::Create && volume.current_for_s(now) == 0 {
                volume.begin_version(id, master, now)?;
            }
            Ok(KeyResponse::Keks(VolumeKeks {
                keks: volume.open(id, master)?.seal_to(to, id)?,
                current_for_s: volume.current_for_s(now),
            }))
        });
        let fetched = fetched.await?;
        if !has_had_keys {
            let (volume, floor) = (id, KekVersion::FILES_KEY);
            self.metadata.ask(KeyServerRequest::SetFloor { volume, floor }).await?;
        }
        Ok(fetched)
    }

    pub(crate) async fn retire_all(&self, by: NodeName, id: VolumeId, fate: Fate) -> Result<KeyResponse> {
        self.opened().await?;
        let event = match fate {
            Fate::Rewrap => KeyEvent::Rotate(id),
            Fate::Erase => KeyEvent::ShredVolume(id),
        };
        self.metadata.record(by, event).await?;
        let retired = self.change(id, |volume, master| {
            let versions = volume.versions();
            let mut all = versions.clone();
            all.insert(KekVersion::FILES_KEY);
            volume.retire((id, master), (&all, fate), (by, self.now()))?;
            Ok(KeyResponse::Retiring(id, versions))
        });
        let retired = retired.await?;
        // Now, because the task that destroys versions may be busy with another volume for hours.
        // If this fails, that task still announces it.
        let _ = self.metadata.announce().await;
        Ok(retired)
    }

    /// The key is erased first, so that no later version ever wraps it. If this is interrupted, the
    /// inode still names its version, and the request can be repeated.
    async fn shred(&self, by: NodeName, inode: InodeId) -> Result<KeyResponse> {
        let mut file = self.metadata.key_of(inode).await?;
        let (vault, _) = self.opened().await?;
        if file.key.version() == KekVersion::FILES_KEY {
            return Err(KeyError::Unshreddable(inode).into());
        }
        let is_known = |volume: &Volume| {
            volume.versions().contains(&file.key.version())
                || (file.key.version() < volume.current() && volume.destroyed.is_some())
        };
        if !vault.volumes.get(&file.volume).is_some_and(is_known) {
            return Err(KeyError::ForeignKey(inode).into());
        }
        self.metadata.record(by, KeyEvent::Shred(inode)).await?;
        while !file.key.bytes.is_empty() {
            let (old, new) = (file.key, None);
            let erase = KeyServerRequest::Replace(vec![KeyReplacement { inode, old, new }]);
            self.metadata.ask(erase).await?;
            file = self.metadata.key_of(inode).await?;
        }
        let (id, version) = (file.volume, BTreeSet::from([file.key.version()]));
        let retired = self.change(id, |volume, master| {
            let existing = &volume.versions() & &version;
            volume.retire((id, master), (&existing, Fate::Rewrap), (by, self.now()))?;
            Ok(KeyResponse::Retiring(id, version.clone()))
        });
        retired.await
    }

    async fn set_custodians(&self, by: NodeName, key: PublicKey) -> Result<KeyResponse> {
        let (vault, _) = self.opened().await?;
        if vault.master.is_none_or(|master| master.custodians != Some(key)) {
            self.metadata.record(by, KeyEvent::SetCustodians).await?;
            self.rekey(Some(key)).await?;
        }
        Ok(KeyResponse::Done)
    }
}
