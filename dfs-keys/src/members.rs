//! Requests of members about certificates: renewals, invitations, and how users may log in.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::access::FIRST_USER;
use dfs_common::wire::keys::{KeyEvent, KeyResponse};
use dfs_common::wire::members::{
    Delegation, Invitation, LoginChange, MemberEvent, MemberKey, Provider, ProviderOptions,
};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{CertificateIssue, ErrorCode, NodeName, PrincipalName, Result, Role, Timestamp, UserId, codec};
use dfs_crypto::PeerIdentity;
use dfs_crypto::passphrase::{PASSPHRASE_CHARS, PassphraseHash};
use dfs_crypto::term::{Renewal, Term};
use dfs_net::check_expiry;
use tracing::info;

use crate::attempts::Source;
use crate::error::KeyError;
use crate::provider::ProviderClient;
use crate::service::{KeyService, RECORD_WAIT};
use crate::updates::Requester;
use crate::vault::{Change, Ticket, Vault};

pub(crate) const TOKEN_MAX_S: u32 = 7 * 24 * 60 * 60;
const CLAIM_MAX_BYTES: usize = 255;
const OPTIONS_AAD: &[u8] = b"provider options";
const SUBJECT_MAX_BYTES: usize = 255;
const CLOCKS_MAY_DIFFER: Duration = Duration::from_mins(10);

impl KeyService {
    /// The new certificate has the same issue, so it is revoked together with the old one. That is
    /// why this needs neither a quorum nor the metadata group.
    pub(crate) async fn renew(&self, peer: PeerIdentity, key: MemberKey) -> Result<String> {
        let now = self.now();
        check_expiry(&peer, now).map_err(KeyError::Invalid)?;
        if peer.term.renewal == Renewal::ByLogin {
            return Err(KeyError::Forbidden(peer.name, "renew a log-in; run: dfs login").into());
        }
        self.attempt(Source::Renewals(peer.name))?;
        if let Ok(Err(disabled)) = tokio::time::timeout(RECORD_WAIT, self.metadata.issue(peer.name)).await
            && disabled.code == ErrorCode::Unauthorized
        {
            return Err(disabled);
        }
        // A member takes no certificate that begins before the one that it has.
        let from = peer.term.from.near(now, CLOCKS_MAY_DIFFER).max(now);
        let term = Term::new(from, Term::USUAL, Renewal::Automatic);
        let certificate = self.authority.certify((peer.name, peer.issue), key, term)?;
        info!(peer = %peer.name, "a certificate is renewed");
        let recorded = self.record((peer.name, UpdateId::fresh()), MemberEvent::Renew);
        let _ = tokio::time::timeout(RECORD_WAIT, recorded).await;
        Ok(certificate)
    }

    /// The certificate outlives a revocation of the asker, so it cannot ask for a successor. But
    /// one that confines the asker to a volume is revoked with the asker's, and renews itself.
    pub(crate) async fn delegate(
        &self,
        peer: PeerIdentity,
        Delegation { name, issue, key }: Delegation,
    ) -> Result<KeyResponse> {
        let by = peer.name;
        if peer.term.renewal == Renewal::ByLogin {
            return Err(KeyError::Forbidden(by, "act for others with a borrowed certificate").into());
        }
        if !matches!(name.role, Role::Client | Role::Admin) || self.metadata.issue(name).await? != issue {
            return Err(KeyError::Forbidden(by, "act for a server, or for a revoked certificate").into());
        }
        // The asker may have been revoked since this server last heard of revocations.
        if name.member() == by && issue != peer.issue {
            return Err(KeyError::Forbidden(by, "act for a later certificate than its own").into());
        }
        self.record(
            (by, UpdateId::fresh()),
            MemberEvent::LogIn(format!("to act for {name}")),
        )
        .await?;
        let term = if name != by && name.member() == by {
            Term::new(self.now(), Term::USUAL, Renewal::Automatic)
        } else {
            Term::new(self.now(), Term::OF_LOGIN, Renewal::ByLogin)
        };
        Ok(KeyResponse::Certificate(self.authority.certify(
            (name, issue),
            key,
            term,
        )?))
    }

    /// Replaces an earlier invitation for the same name.
    pub(crate) async fn invite(
        &self,
        (by, request): Requester,
        issue: CertificateIssue,
        invitation: Invitation,
    ) -> Result<KeyResponse> {
        if invitation.seconds > TOKEN_MAX_S {
            return Err(KeyError::BadInvitation("a join token lasts at most 7d").into());
        }
        loop {
            let vault = self.current().await?;
            if let Some(answer) = vault.answer(request) {
                return Ok(answer);
            }
            let name = name_for(&vault, invitation.role, invitation.number, invitation.address)?;
            let mut member = vault.member(name);
            let seconds = i64::from(invitation.seconds);
            member.ticket = Some(Ticket {
                hash: invitation.hash,
                address: invitation.address,
                issue: self.metadata.issue(name).await?,
                until: Timestamp::from_nanos(self.now().nanos.saturating_add(seconds * 1_000_000_000)),
                by: (by, issue),
                used_for: None,
            });
            self.record((by, request.step(name.number as u32)), MemberEvent::Invite(name))
                .await?;
            let answer = KeyResponse::Invited(name);
            let command = vault
                .command(Change::Member(name, member))
                .and(Change::Answered(request, answer.clone()));
            if self.propose(&command).await? {
                return Ok(answer);
            }
        }
    }

    pub(crate) async fn set_login(
        &self,
        by: Requester,
        (user, name): (UserId, PrincipalName),
        change: LoginChange,
    ) -> Result<KeyResponse> {
        let id = NodeName::from(user);
        // It would be the name of a host.
        UserId::of(id).ok_or(KeyError::BadLogin("that is not the number of a user"))?;
        let (mut hash, vault) = (None, self.current().await?);
        let what = match &change {
            LoginChange::Passphrase(None) => "has no passphrase".to_owned(),
            LoginChange::Passphrase(Some(new)) if !PASSPHRASE_CHARS.contains(&new.0.chars().count()) => {
                return Err(KeyError::BadLogin("a passphrase needs 10 to 1,024 characters").into());
            }
            LoginChange::Passphrase(Some(new)) => {
                let new = new.clone();
                hash = Some(self.hashing(move || PassphraseHash::new(&new.0)).await?);
                "has a new passphrase".to_owned()
            }
            LoginChange::Subject(None) => "has no subject".to_owned(),
            LoginChange::Subject(Some(subject)) => {
                let is_taken = vault.by_subject(subject).is_some_and(|(other, _)| other != id);
                if is_taken || !(1..=SUBJECT_MAX_BYTES).contains(&subject.len()) {
                    return Err(KeyError::BadLogin("that subject is empty, too long, or another user's").into());
                }
                format!("is subject {subject:?}")
            }
        };
        self.record(by, MemberEvent::SetLogin(format!("{name} {what}"))).await?;
        let changed = self.once(by.1, |vault| {
            let mut member = vault.member(id);
            member.user = Some(name.clone());
            match &change {
                LoginChange::Passphrase(_) => member.passphrase = hash,
                LoginChange::Subject(subject) => member.subject.clone_from(subject),
            }
            Ok((vec![Change::Member(id, member)], KeyResponse::Done))
        });
        changed.await
    }

    pub(crate) async fn set_provider(
        &self,
        by: Requester,
        provider: Option<Provider>,
        options: ProviderOptions,
    ) -> Result<KeyResponse> {
        let sealed = if options == ProviderOptions::default() {
            Vec::new()
        } else {
            self.authority.sealer()?.seal(OPTIONS_AAD, &codec::encode(&options)?)?
        };
        if let Some(provider) = provider.clone() {
            let issuer = provider.issuer.clone();
            let found = dfs_tasks::spawn_blocking(move || ProviderClient::new(provider, options)).await;
            // An administrator who waits for the answer should see any fault at once.
            found
                .map_err(|_| KeyError::Unexpected)?
                .map_err(|fault| KeyError::Provider(issuer, fault.into_cause()))?;
        }
        let what = provider.as_ref().map_or("none", |provider| &provider.issuer);
        self.record(by, MemberEvent::SetLogin(format!("the provider is {what}")))
            .await?;
        let changes = vec![Change::Provider(provider), Change::ProviderOptions(sealed)];
        self.apply_once(by.1, changes).await
    }

    pub(crate) async fn set_user_claim(&self, by: Requester, claim: String) -> Result<KeyResponse> {
        let vault = self.current().await?;
        self.provider_of(&vault)?;
        if !vault.is_finalized && self.drop_ended().await.is_err() {
            return Err(KeyError::NotFinalized.into());
        }
        if !(1..=CLAIM_MAX_BYTES).contains(&claim.len()) {
            return Err(KeyError::BadLogin("the name of a claim has 1 to 255 bytes").into());
        }
        self.record(
            by,
            MemberEvent::SetLogin(format!("the claim {claim:?} names users at gateways")),
        )
        .await?;
        self.apply_once(by.1, vec![Change::UserClaim(claim)]).await
    }

    /// Tells a gateway whose ID token it was shown.
    pub(crate) async fn web_identity(&self, gateway: NodeName, token: &str) -> Result<KeyResponse> {
        let vault = self.current().await?;
        let claims = self.logins.claims(self.provider_of(&vault)?, token).await?;
        // Unlike the token of a log-in, this one has been in other hands.
        if claims.has_expired(Duration::ZERO) {
            return Err(KeyError::ExpiredIdToken.into());
        }
        let mut user = vault.by_subject(&claims.sub).and_then(|(name, _)| UserId::of(name));
        if let (None, Some(name)) = (user, vault.user_claim.as_ref().and_then(|claim| claims.name_in(claim))) {
            // A user who has a subject is nobody else, whatever name that one may choose.
            let named = self.metadata.person(name).await?;
            user = named.filter(|&id| vault.member(id.into()).subject.is_none());
        }
        let user = user.ok_or_else(|| KeyError::NoSubject(claims.sub.clone()))?;
        let name = NodeName::from(user);
        // Refuses a disabled user.
        self.metadata.issue(name).await?;
        if !self.logins.is_audited(user) {
            let how = format!("as subject {:?}, for S3 at {gateway}", claims.sub);
            self.record((name, UpdateId::fresh()), MemberEvent::LogIn(how)).await?;
            self.logins.note_audited(user);
        }
        Ok(KeyResponse::WebIdentity(user))
    }

    pub(crate) fn provider_of(&self, vault: &Vault) -> Result<(Provider, ProviderOptions)> {
        let provider = vault.provider.clone().ok_or(KeyError::NoProvider)?;
        if vault.provider_options.is_empty() {
            return Ok((provider, ProviderOptions::default()));
        }
        let options = self.authority.sealer()?.open(OPTIONS_AAD, &vault.provider_options);
        let options = options
            .map_err(|_| KeyError::BadLogin("the cluster has a new authority, so the provider must be set again"))?;
        Ok((provider, codec::decode(&options)?))
    }

    pub(crate) async fn record(&self, by: Requester, event: MemberEvent) -> Result<()> {
        self.metadata.record(by, KeyEvent::Member(event)).await
    }

    /// Runs one hash of a passphrase at a time, since each takes a core and 19 MiB.
    pub(crate) async fn hashing<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> dfs_crypto::Result<T> + Send + 'static,
    ) -> Result<T> {
        let turn = std::sync::Arc::clone(&self.hashing).acquire_owned().await;
        let done = dfs_tasks::spawn_blocking(move || (work(), turn)).await;
        Ok(done.map_err(|_| KeyError::Unexpected)?.0?)
    }
}

pub(crate) fn name_for(
    vault: &Vault,
    role: Role,
    number: Option<u64>,
    address: Option<SocketAddr>,
) -> Result<NodeName, KeyError> {
    let numbers = match (role, address) {
        (Role::Storage, Some(_)) => 1..u64::from(u32::MAX),
        // The metadata group checks that this principal exists.
        (Role::Client, None) if number >= Some(FIRST_USER) => FIRST_USER..u64::MAX,
        (Role::Client | Role::Admin, None) => 1..FIRST_USER,
        _ => {
            return Err(KeyError::BadInvitation(
                "only storage nodes, hosts and administrators can join",
            ));
        }
    };
    let taken: BTreeSet<_> = vault
        .members
        .keys()
        .filter(|name| name.role == role)
        .map(|name| name.number)
        .collect();
    // `dfs init` has made the first.
    let free = || numbers.clone().skip(1).find(|number| !taken.contains(number));
    let number = number.or_else(free).filter(|number| numbers.contains(number));
    let number = number.ok_or(KeyError::BadInvitation("name a number, from 1 to 999 for a host"))?;
    Ok(NodeName::new(role, number))
}
