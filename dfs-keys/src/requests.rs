//! Answers requests. The role in the certificate is checked here. Whether a client may have the
//! keys of a volume is decided by the metadata group.

use std::net::IpAddr;

use dfs_common::config::Pacing;
use dfs_common::wire::keys::{
    Envelope, KeyClaim, KeyEvent, KeyRequest, KeyResponse, KeyServerAnswer, KeyServerRequest, KeyServerStatus, KeyUse,
    Master, PublicKey, VOLUMES_TOGETHER, VolumeKeks,
};
use dfs_common::wire::members::{Confidential, GuestRequest, GuestResponse};
use dfs_common::wire::meta::UpdateId;
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::{ErrorCode, KekVersion, MetaId, NodeName, Result, Role, TokenId, UserId, VolumeId, codec};
use dfs_crypto::token::Claims;
use dfs_crypto::{MasterKey, PeerIdentity};
use dfs_net::{Incoming, Outgoing, Service, Weight};
use dfs_tasks::Span;
use tracing::{info, warn};

use crate::error::KeyError;
use crate::service::{KeyService, RECORD_WAIT};

/// The most that the keys of one volume take.
const KEKS_BYTES: usize = 80 << 10;

impl Service for KeyService {
    type Request = KeyRequest;

    fn weight(request: &KeyRequest) -> Weight {
        let answer_bytes = match request {
            KeyRequest::Fetch { .. } => KEKS_BYTES,
            KeyRequest::Backup { .. } => crate::backup::PIECE_BYTES,
            _ => 0,
        };
        Weight {
            answer_bytes,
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
        KeyRequest::Status | KeyRequest::StatusFrom { .. } => (&[Role::Admin, Role::Keys], "see the state of the keys"),
        KeyRequest::Store { .. } => (&[Role::Admin, Role::Keys], "provide a master key"),
        KeyRequest::Update(_) | KeyRequest::JoinTokens => (&[Role::Admin], "admit members or change keys"),
        KeyRequest::Backup { .. } | KeyRequest::Backups(_) => (&[Role::Admin], "back up the keys"),
        KeyRequest::Delegate(it) if it.name != peer && it.name.member() == peer => return Ok(()),
        KeyRequest::Delegate(_) => (&[Role::Admin], "act for others"),
        KeyRequest::Renew(_) => return Ok(()),
        KeyRequest::S3Secret(_) if UserId::of(peer).is_some() => (&[], "have the secret of an S3 key"),
        KeyRequest::S3Secret(_) => (&[Role::Client, Role::Admin], "have the secret of an S3 key"),
        KeyRequest::WebIdentity(_) if UserId::of(peer).is_some() => (&[], "have an ID token checked"),
        KeyRequest::WebIdentity(_) => (&[Role::Client, Role::Admin], "have an ID token checked"),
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
            let recorded = self.metadata.ask(KeyServerRequest::Refused { asker, detail });
            let _ = tokio::time::timeout(RECORD_WAIT, recorded).await;
            return Err(refusal.into());
        }
        match request {
            KeyRequest::Consensus { kind, body } => {
                let body = self.consensus.handle(MetaId(peer.number), kind, &body).await?;
                Ok(KeyResponse::Consensus { body })
            }
            KeyRequest::Status => Ok(self.status(VolumeId(0), VOLUMES_TOGETHER)),
            KeyRequest::StatusFrom { first, limit } => Ok(self.status(first, limit as usize)),
            KeyRequest::Store { master, key } => self.store(peer, master, &key).await,
            KeyRequest::Lend { id, to } => {
                let key = self.masters.key(id).ok_or(KeyError::NoMaster)?;
                Ok(KeyResponse::Lent(key.seal_to(to)?))
            }
            KeyRequest::Observe(question) => Ok(KeyResponse::Observed(dfs_tasks::observe(question))),
            KeyRequest::SignToken(token) => self.sign_token(peer, token).await,
            KeyRequest::S3Secret(key) => Ok(KeyResponse::S3Secret(Confidential(dfs_crypto::token::s3_secret(
                &self.authority,
                key,
            )))),
            KeyRequest::Renew(key) => self.renew(identity, key).await.map(KeyResponse::Certificate),
            _ if !self.leads() => Err(KeyError::NotLeader.into()),
            KeyRequest::Fetch { claim, purpose, to } => self.fetch(peer, claim, purpose, to).await,
            KeyRequest::WebIdentity(token) => Box::pin(self.web_identity(peer, &token.0)).await,
            request => self.administer(identity, request).await,
        }
    }

    async fn administer(&self, identity: PeerIdentity, request: KeyRequest) -> Result<KeyResponse> {
        // The certificate may have been revoked since the last report.
        self.check_in().await?;
        self.endpoint.accepts(&identity).map_err(KeyError::Invalid)?;
        match request {
            KeyRequest::Update(update) => Box::pin(self.update(identity, update)).await,
            KeyRequest::Backup { id, lock, offset } => self.backup_piece((identity.name, id), lock, offset).await,
            KeyRequest::Delegate(wanted) => self.delegate(identity, wanted).await,
            KeyRequest::JoinTokens => self.join_tokens().await,
            KeyRequest::Backups(volume) => self.known_backups(volume).await,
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

    fn status(&self, first: VolumeId, limit: usize) -> KeyResponse {
        let (vault, leads) = (self.known(), self.leads());
        let progress = self.progress.lock().clone();
        let volumes = vault
            .volumes
            .range(first..)
            .take(limit.min(VOLUMES_TOGETHER))
            .map(|(&id, volume)| {
                let mut status = volume.status();
                status.progress = progress.get(&id).filter(|_| leads).cloned();
                (id, status)
            });
        KeyResponse::Status(Box::new(KeyServerStatus {
            report: self.report(),
            leads,
            recipient: self.recipient.public_key(),
            master: vault.master,
            has_master: self.master_of(&vault).is_some(),
            for_custodians: vault.master.and_then(|master| self.masters.for_custodians(master.id)),
            generations: self
                .masters
                .generations()
                .into_iter()
                .chain(self.backups.generation(&vault))
                .collect(),
            has_files_key: self.ring.has(VolumeId::DEFAULT, KekVersion::FILES_KEY),
            volumes: volumes.collect(),
        }))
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
        let recorded = self.metadata.record((peer, UpdateId::fresh()), KeyEvent::Recover);
        let _ = tokio::time::timeout(RECORD_WAIT, recorded).await;
        Ok(KeyResponse::Done)
    }

    async fn fetch(&self, asker: NodeName, claim: KeyClaim, purpose: KeyUse, to: PublicKey) -> Result<KeyResponse> {
        // Otherwise every attempt of a client that waits would be recorded.
        if self.opened().await?.0.has_ended(claim.volume) {
            return Err(KeyError::VolumeEnded(claim.volume).into());
        }
        let range = self.metadata.range(KeyServerRequest::Permit { asker, claim }).await?;
        let (id, has_had_keys) = (claim.volume, range.floor >= KekVersion::FILES_KEY);
        // The servers may have been started without their disks. New keys would mix with the old.
        if has_had_keys && !self.current().await?.volumes.contains_key(&id) {
            return Err(KeyError::VolumeLost(id).into());
        }
        self.catch_up(id, range).await?;
        self.note_fetch(asker.member(), id).await?;
        let fetched = self.change(id, |volume, master| {
            let now = self.now();
            if purpose == KeyUse::Create && volume.current_for_s(now) == 0 {
                volume.begin_version(id, master, now)?;
            }
            let keks = VolumeKeks {
                keks: volume.open(id, master)?.seal_to(to, id)?,
                current_for_s: volume.current_for_s(now),
            };
            Ok((keks, volume.current()))
        });
        let (keks, version) = fetched.await?;
        if !has_had_keys || version > range.highest {
            self.metadata
                .ask(KeyServerRequest::Issued { volume: id, version })
                .await?;
            // A file should not be older than the backup of its key, but must not depend on that.
            self.backups.await_automatic(&self.known(), id, version).await;
        }
        Ok(KeyResponse::Keks(keks))
    }
}
