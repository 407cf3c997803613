//! Decides what a caller is, and runs operations with a certificate in the caller's name.
//!
//! TLS proves that a caller has a key, but does not lend it. So the key service certifies a key of
//! this process under the caller's name and generation. An operator gets an administrator's
//! certificate with their own number, by which the audit trail names them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use dfs_admin::Admin;
use dfs_admin::members::entrance::Entrance;
use dfs_admin::operation::{Kind, Operation};
use dfs_admin::report::Transcript;
use dfs_backup::Location;
use dfs_command::{ClusterFile, Failure, Outcome, config, files, now};
use dfs_common::wire::listing::PrincipalSet;
use dfs_common::wire::members::{Confidential, Delegation, GuestRequest, GuestResponse, Revoked};
use dfs_common::{CertificateIssue, ErrorCode, NodeName, Principal, Principals, Role, UserId};
use dfs_crypto::PeerIdentity;
use dfs_crypto::certificate::{Applicant, Credentials};
use dfs_metrics::{API, ApiOperation};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::problem::{Problem, ProblemCode};

/// A change of roles, or a revocation, counts after this time.
const ROSTER_KEPT: Duration = Duration::from_secs(2);

/// A certificate is replaced when less is left, so a job may take this long.
const TERM_MIN: Duration = Duration::from_hours(11);

/// Earlier key servers do not delegate.
const FIRST_PROTOCOL: u32 = 37;

/// Users whose roles are fetched together. One more is fetched when that user calls.
const CALLERS_MAX: usize = 1_000;

const CERTIFICATES_MAX: usize = 4_096;

/// Operations other than jobs that run at one time. Each has a thread and a connection.
const RUNNING_MAX: usize = 8;

/// Strangers must not take the turns of those who are in.
const LOGINS_MAX: usize = 4;

const TURN_WAIT: Duration = Duration::from_secs(30);

/// What somebody may do, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// What their own certificate allows.
    User,
    /// Also read what this server may read.
    Viewer,
    Operator,
}

#[derive(Debug, Default)]
pub struct Settings {
    /// The cluster's file. It is read for each operation, because servers move.
    pub cluster: PathBuf,
    /// Roles.
    pub operators: Vec<String>,
    pub viewers: Vec<String>,
    pub repositories: Vec<Location>,
}

#[derive(Clone, Debug)]
pub struct Caller {
    pub identity: PeerIdentity,
    pub standing: Standing,
    /// The caller's own, if they have logged in here.
    pub credentials: Option<Credentials>,
}

#[derive(Debug, Default)]
struct Roster {
    /// Of principals, only those who have called lately.
    known: Option<(Principals, Revoked)>,
    asked: Option<Instant>,
    is_current: bool,
}

#[derive(Debug)]
pub struct Callers {
    settings: Settings,
    own: PeerIdentity,
    authority: Vec<u8>,
    roster: tokio::sync::Mutex<Roster>,
    delegated: Mutex<BTreeMap<(NodeName, CertificateIssue), Credentials>>,
    turns: Arc<Semaphore>,
    logins: Semaphore,
}

/// Operations read files and are not `Send`, so each has a thread. It goes on if its caller leaves.
async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> LocalBoxFuture<'static, Outcome<T>> + Send + 'static,
) -> Result<T, Problem> {
    let ended = dfs_tasks::spawn_blocking(|| tokio::runtime::Handle::current().block_on(work())).await;
    Ok(ended.map_err(|_| ProblemCode::Internal.because("the operation has met a bug; see the server's log"))??)
}

impl Callers {
    pub fn new(settings: Settings) -> Outcome<Arc<Self>> {
        let own = config::read(&settings.cluster)?.strongest_credentials()?;
        Ok(Arc::new(Self {
            settings,
            own: own.identity(),
            authority: own.ca()?.to_vec(),
            roster: tokio::sync::Mutex::default(),
            delegated: Mutex::default(),
            turns: Semaphore::new(RUNNING_MAX).into(),
            logins: Semaphore::new(LOGINS_MAX),
        }))
    }

    /// The certificate of the cluster's authority, in DER.
    pub fn authority(&self) -> &[u8] {
        &self.authority
    }

    /// Whoever has started this server.
    pub const fn owner(&self) -> Caller {
        Caller {
            identity: self.own,
            standing: Standing::User,
            credentials: None,
        }
    }

    fn admin(&self, delegated: Option<Credentials>) -> Outcome<Admin> {
        let loaded = config::with_moves_of_servers(config::read(&self.settings.cluster)?);
        Ok(Admin::for_service(
            ClusterFile { delegated, ..loaded },
            self.settings.repositories.clone(),
        ))
    }

    /// Returns the credentials, and the cluster's spelling of the name.
    pub fn log_in<'a>(
        self: &'a Arc<Self>,
        user: &'a str,
        passphrase: &'a str,
    ) -> BoxFuture<'a, Result<(Credentials, String), Problem>> {
        Box::pin(async move {
            let user = user.trim().parse().map_err(Failure::plain)?;
            let (this, passphrase) = (Arc::clone(self), Confidential(passphrase.to_owned()));
            let _turn = tokio::time::timeout(TURN_WAIT, self.logins.acquire())
                .await
                .map_err(|_| busy())?;
            on_thread(|| {
                Box::pin(async move {
                    let (entrance, applicant) = (
                        Entrance::of(&this.admin(None)?.loaded()?.config)?,
                        Applicant::generate()?,
                    );
                    let key = applicant.key()?;
                    let GuestResponse::Admitted(admission) =
                        entrance.ask(&GuestRequest::LogIn { user, passphrase, key }).await?
                    else {
                        return Err(Failure::new("the key server has given an unexpected answer"));
                    };
                    let (credentials, _) = Entrance::admitted(&applicant, &admission)?;
                    Ok((credentials, admission.user.map_or_default(String::from)))
                })
            })
            .await
        })
    }

    /// For somebody who has proven to have this certificate.
    pub fn identify(self: &Arc<Self>, identity: PeerIdentity) -> BoxFuture<'_, Result<Caller, Problem>> {
        Box::pin(async move {
            let (name, refused) = (identity.name, |why| ProblemCode::Unauthenticated.because(why));
            if !matches!(name.role, Role::Client | Role::Admin) {
                return Err(refused(format!("{name} is a server")));
            }
            dfs_client::members::check_expiry(&identity, now()).map_err(refused)?;
            let mut roster = self.roster.lock().await;
            // A user may have just been added or enabled, or not have called lately.
            if roster.asked.is_none_or(|at| at.elapsed() >= ROSTER_KEPT)
                || (roster.is_current && self.standing(&roster, identity).is_none())
            {
                let earlier = roster
                    .known
                    .iter()
                    .flat_map(|(known, _)| known.all.iter().map(|it| it.id));
                let callers = UserId::of(name).into_iter().chain(earlier).take(CALLERS_MAX).collect();
                let this = Arc::clone(self);
                let fetched = on_thread(|| Box::pin(async move { this.fetch_roster(callers).await })).await;
                (roster.asked, roster.is_current) = (Some(Instant::now()), fetched.is_ok());
                match fetched {
                    Ok(known) => roster.known = Some(known),
                    Err(problem) => tracing::warn!(
                        error = problem.message,
                        "roles and revocations are not known to be current"
                    ),
                }
            }
            let standing = self
                .standing(&roster, identity)
                .ok_or_else(|| refused(format!("{name} is revoked, disabled or removed")))?;
            Ok(Caller {
                identity,
                standing,
                credentials: None,
            })
        })
    }

    async fn fetch_roster(&self, callers: Vec<UserId>) -> Outcome<(Principals, Revoked)> {
        let admin = self.admin(None)?;
        let client = admin.client().await?;
        admin
            .run(async {
                Ok((
                    client.principals_in(PrincipalSet::Numbered(callers)).await?,
                    client.revoked().await?,
                ))
            })
            .await
    }

    fn standing(&self, roster: &Roster, identity: PeerIdentity) -> Option<Standing> {
        let Some((known, revoked)) = &roster.known else {
            return Some(Standing::User);
        };
        if revoked.get(&identity.name).is_some_and(|&least| identity.issue < least) {
            return None;
        }
        let Some(id) = UserId::of(identity.name) else {
            return Some(Standing::User);
        };
        // While the cluster is down, somebody new may try what their own certificate allows.
        if !roster.is_current && known.all.iter().all(|it| it.id != id) {
            return Some(Standing::User);
        }
        let Principal { user, kind, .. } = known.present().find(|it| it.id == id && !it.user.disabled)?;
        // A mapped host's roles are for access lists. Its root has no privileges.
        if kind.map().is_some() {
            return Some(Standing::User);
        }
        let has_any = |names: &[String]| {
            let mut enabled = user
                .roles
                .iter()
                .filter(|role| known.roster.roles.get(*role) == Some(&dfs_common::Standing::Enabled));
            enabled.any(|role| names.iter().any(|name| name == role.as_str()))
        };
        Some(if has_any(&self.settings.operators) {
            Standing::Operator
        } else if has_any(&self.settings.viewers) {
            Standing::Viewer
        } else {
            Standing::User
        })
    }

    pub fn run(
        self: &Arc<Self>,
        caller: Caller,
        operation: &'static Operation,
        values: ArgMatches,
        transcript: Transcript,
    ) -> BoxFuture<'static, Result<Value, Problem>> {
        let this = Arc::clone(self);
        Box::pin(async move {
            let timer = API.begin(match operation.kind {
                Kind::Read => ApiOperation::Read,
                Kind::Change => ApiOperation::Change,
                Kind::Job => ApiOperation::Job,
            });
            let turn = Arc::clone(&this.turns).acquire_many_owned((operation.kind != Kind::Job).into());
            let ending = match tokio::time::timeout(TURN_WAIT, turn).await {
                Ok(turn) => {
                    on_thread(move || {
                        Box::pin(async move {
                            let (_turn, admin) = (turn, this.admin(this.credentials(caller, operation.kind).await?)?);
                            transcript.record(admin.run((operation.call)(&admin, &values))).await
                        })
                    })
                    .await
                }
                Err(_) => Err(busy()),
            };
            timer.end(match ending.as_ref().map_err(|it| it.code) {
                Err(ProblemCode::Forbidden) => Some(ErrorCode::Unauthorized),
                Err(ProblemCode::Busy | ProblemCode::Internal | ProblemCode::Unavailable) => Some(ErrorCode::Internal),
                _ => None,
            });
            ending
        })
    }

    /// `None`: those of this server.
    async fn credentials(&self, caller: Caller, kind: Kind) -> Outcome<Option<Credentials>> {
        let PeerIdentity { name, issue, .. } = caller.identity;
        if (name, issue) == (self.own.name, self.own.issue)
            || (kind == Kind::Read && caller.standing >= Standing::Viewer)
        {
            return Ok(None);
        }
        if caller.standing != Standing::Operator {
            return match caller.credentials {
                None => self.delegate(name, issue).await.map(Some),
                own => Ok(own),
            };
        }
        // People may look while the cluster is down, but an old role allows no change.
        let (operator, roster) = (NodeName::new(Role::Admin, name.number), self.roster.lock().await);
        let Some((_, revoked)) = roster.known.as_ref().filter(|_| roster.is_current) else {
            return Err(
                Failure::new("the cluster has not confirmed your role; try again").because(ErrorCode::Overloaded)
            );
        };
        let issue = CertificateIssue(issue.0.saturating_add(revoked.get(&operator).map_or(0, |it| it.0)));
        drop(roster);
        match self.delegate(operator, issue).await {
            // The console's operators must keep working during an upgrade.
            Err(failure) if failure.cause == Some(ErrorCode::BadMessage) && caller.credentials.is_some() => Ok(None),
            delegated => delegated.map(Some),
        }
    }

    async fn delegate(&self, name: NodeName, issue: CertificateIssue) -> Outcome<Credentials> {
        let kept = |time| {
            let found = self.delegated.lock().get(&(name, issue)).cloned();
            found.filter(|it| it.identity().term.left(now()) > time)
        };
        if let Some(credentials) = kept(TERM_MIN) {
            return Ok(credentials);
        }
        let (admin, applicant) = (self.admin(None)?, Applicant::generate()?);
        let (client, key) = (admin.client().await?, applicant.key()?);
        let asking = async {
            if client.upgrade_status().await?.protocol < FIRST_PROTOCOL {
                let why = "this server acts for others only after: dfs upgrade finalize";
                return Err(Failure::new(why).because(ErrorCode::BadMessage));
            }
            let delegated = client.delegate(Delegation { name, issue, key }).await;
            Ok(delegated.map_err(|it| it.context("to act for others, this server needs the key service"))?)
        };
        let certificate = match admin.run(asking).await {
            Ok(certificate) => certificate,
            Err(failure) => return kept(Duration::ZERO).ok_or(failure),
        };
        let authority = files::read_text(&admin.loaded()?.config.credentials.join("ca.pem"))?;
        let (credentials, mut all) = (applicant.admitted(authority, certificate)?, self.delegated.lock());
        if all.len() >= CERTIFICATES_MAX {
            all.pop_last();
        }
        all.insert((name, issue), credentials.clone());
        Ok(credentials)
    }
}

fn busy() -> Problem {
    ProblemCode::Busy.because("too many operations are running; try again")
}
