//! Callers without a certificate: machines that join, and users who log in. Nobody gets a
//! certificate before the audit trail has a record of it.

use std::net::IpAddr;

use dfs_common::wire::keys::KeyServerRequest;
use dfs_common::wire::members::{Admission, Confidential, GuestRequest, GuestResponse, MemberEvent, MemberKey};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{ErrorCode, NodeName, PrincipalName, Result, UserId};
use dfs_crypto::term::{Renewal, Term};
use tracing::{info, warn};

use crate::attempts::Source;
use crate::error::KeyError;

use crate::provider::{Poll, ProviderClient};
use crate::service::{KeyService, RECORD_WAIT};
use crate::vault::Ticket;

impl KeyService {
    pub(crate) async fn answer_guest(&self, from: IpAddr, request: GuestRequest) -> GuestResponse {
        // A machine may have to ask for a while, as servers move and elect during its join.
        let is_invited = matches!(&request, GuestRequest::JoinMachine(it) | GuestRequest::JoinWithStores(it, _) if self.has_ticket(&it.secret));
        if !self.leads() && is_invited {
            return GuestResponse::Elsewhere(self.reporter.addresses().1);
        } else if !self.leads() {
            return GuestResponse::Failed(KeyError::NotLeader.into());
        }
        // Not recorded, or a stranger could fill the audit trail.
        if !is_invited && let Err(refusal) = self.attempt(Source::address(from)) {
            return GuestResponse::Failed(refusal.into());
        }
        let what = match &request {
            GuestRequest::Join { .. } | GuestRequest::JoinMachine(_) | GuestRequest::JoinWithStores(..) => {
                "a join".to_owned()
            }
            GuestRequest::LogIn { user, .. } => format!("a log-in as {user}"),
            _ => "a log-in by the provider".to_owned(),
        };
        let error = match self.admit(from, request).await {
            Ok(answer) => return answer,
            Err(error) => error,
        };
        let detail = format!("{what} from {from}: {}", error.detail);
        warn!("refused {detail}");
        if matches!(error.code, ErrorCode::Unauthorized | ErrorCode::AccessDenied) {
            let recorded = self.metadata.ask(KeyServerRequest::RefusedGuest(detail));
            let _ = tokio::time::timeout(RECORD_WAIT, recorded).await;
        }
        GuestResponse::Failed(error)
    }

    async fn admit(&self, from: IpAddr, request: GuestRequest) -> Result<GuestResponse> {
        let vault = self.current().await?;

        match request {
            GuestRequest::Join { secret, key } => self.join(from, &secret, key).await,
            GuestRequest::LogIn { user, passphrase, key } => {
                let found = vault.by_user(&user);
                let source = found.and_then(|(name, _)| UserId::of(name)).map(Source::User);
                source.map_or(Ok(()), |source| self.attempt(source))?;
                let hash = found.and_then(|(_, member)| member.passphrase).unwrap_or_default();
                let matches = self.hashing(move || hash.matches(&passphrase.0)).await?;
                let ((name, _), source) = found.zip(source).filter(|_| matches).ok_or(KeyError::WrongLogin)?;
                self.attempts.lock().succeeded(source);
                self.log_in((name, Some(user)), key, format!("by passphrase, from {from}"))
                    .await
            }
            GuestRequest::JoinMachine(application) => self.join_machine(*application, &[]).await,
            GuestRequest::JoinWithStores(application, stores) => self.join_machine(*application, &stores).await,
            GuestRequest::BeginAtProvider => {
                let begun = self
                    .logins
                    .at_provider(self.provider_of(&vault)?, ProviderClient::begin)
                    .await;
                begun.map_err(|_| KeyError::Unexpected)?.map(GuestResponse::Prompt)
            }
            GuestRequest::LogInByProvider { device_code, key } => {
                let id = *blake3::keyed_hash(&key.0, device_code.0.as_bytes()).as_bytes();
                let subject = match self.logins.poll(self.provider_of(&vault)?, id, device_code).await? {
                    Poll::Pending => return Ok(GuestResponse::Pending),
                    Poll::SlowDown => return Ok(GuestResponse::SlowDown),
                    Poll::Subject(subject) => subject,
                };
                let found = vault.by_subject(&subject);
                let (name, member) = found.ok_or_else(|| KeyError::NoSubject(subject.clone()))?;
                let how = format!("as subject {subject:?}, from {from}");
                let admitted = self.log_in((name, member.user.clone()), key, how).await?;
                self.logins.polls.lock().remove(&id);
                Ok(admitted)
            }
        }
    }

    /// The same key may use the token again, because the first answer may have been lost.
    async fn join(&self, from: IpAddr, secret: &Confidential, key: MemberKey) -> Result<GuestResponse> {
        let hash = *blake3::hash(secret.0.as_bytes()).as_bytes();
        let (name, Ticket { by, .. }) = self.known().ticket(hash).ok_or(KeyError::BadToken("is unknown"))?;
        let is_disowned = self.metadata.issue(by.0).await? != by.1;
        let (issue, now) = (self.metadata.issue(name).await?, self.now());
        let used = self.change_member(name, |member| {
            let why = match member.ticket.as_mut().filter(|ticket| ticket.hash == hash) {
                None => "is unknown",
                Some(ticket) if ticket.used_for.is_some_and(|other| other != key) => "has been used",
                Some(ticket) if ticket.until <= now => "has expired",
                Some(ticket) if ticket.issue != issue || is_disowned => "is revoked",
                Some(ticket) => {
                    ticket.used_for = Some(key);
                    return Ok(ticket.address);
                }
            };
            Err(KeyError::BadToken(why).into())
        });
        let address = used.await?;
        self.record((name, UpdateId::fresh()), MemberEvent::Join(format!("from {from}")))
            .await?;
        info!(%name, %from, "a machine joins");
        let term = Term::new(now, Term::USUAL, Renewal::Automatic);
        let admission = self.admission(self.authority.certify((name, issue), key, term)?).await;
        Ok(GuestResponse::Admitted(Box::new(Admission { address, ..admission })))
    }

    async fn log_in(
        &self,
        (name, user): (NodeName, Option<PrincipalName>),
        key: MemberKey,
        how: String,
    ) -> Result<GuestResponse> {
        let issue = self.metadata.issue(name).await?;
        self.record((name, UpdateId::fresh()), MemberEvent::LogIn(how)).await?;
        let term = Term::new(self.now(), Term::OF_LOGIN, Renewal::ByLogin);
        let admission = self.admission(self.authority.certify((name, issue), key, term)?).await;
        Ok(GuestResponse::Admitted(Box::new(Admission { user, ..admission })))
    }

    async fn admission(&self, certificate: String) -> Admission {
        // A server may have moved since the last report.
        let _ = tokio::time::timeout(RECORD_WAIT, self.check_in()).await;
        let (meta, key_servers) = self.reporter.addresses();
        Admission {
            certificate,
            authority: self.authority.certificate_pem().to_owned(),
            meta: meta.into_iter().collect(),
            key_servers,
            address: None,
            user: None,
            names: self.reporter.names(),
            byzantine: self.metadata.is_byzantine,
        }
    }
}
