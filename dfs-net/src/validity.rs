//! Which certificates of the cluster's authority are still valid. Both ends of a connection refuse
//! one with a lower issue than the required one: it is revoked, or its machine has been replaced.
//! They refuse an expired one if they know the time of the metadata group
//! (docs/internals/access.md).

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::members::Revoked;
use dfs_common::{CertificateIssue, NodeName, Role, Timestamp};
use dfs_crypto::certificate::PeerIdentity;
use dfs_crypto::term::Renewal;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::boot_clock::BootInstant;
use crate::rejection::{Rejection, RejectionCode};

/// The group's time counts for this long after it was heard. It may have been wrong, and a server
/// that refuses the leader because of that would never hear the correction.
const TIME_KEPT: Duration = Duration::from_secs(30);

/// The longest and the shortest pause between two checks whether a connection's peer has expired.
const LOOK_MAX: Duration = Duration::from_mins(1);
const LOOK_MIN: Duration = Duration::from_millis(250);

/// Clones share the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Validator {
    /// The lowest issue accepted for each name; 0 unless a higher one is required.
    required: Arc<watch::Sender<Revoked>>,
    time: Arc<Mutex<Option<(BootInstant, Timestamp)>>>,
}

/// Metadata and key servers are the source of the time and of new certificates. So they accept each
/// other however long the cluster was down.
const fn expires(role: Role) -> bool {
    !matches!(role, Role::Meta | Role::Keys)
}

impl Validator {
    /// Raises the required issue of `name`. Returns whether it was lower before.
    pub(crate) fn raise(&self, name: NodeName, issue: CertificateIssue) -> bool {
        self.required.send_if_modified(|required| {
            let least = required.entry(name).or_default();
            let rises = issue > *least;
            *least = issue.max(*least);
            rises
        })
    }

    pub(crate) fn hear_time(&self, time: Timestamp) {
        *self.time.lock() = Some((BootInstant::now(), time));
    }

    pub(crate) fn time(&self) -> Option<Timestamp> {
        let (heard, time) = (*self.time.lock())?;
        let since = Some(heard.elapsed()).filter(|since| *since < TIME_KEPT)?;
        Some(Timestamp::from_nanos(
            time.nanos.saturating_add(since.as_nanos() as i64),
        ))
    }

    /// # Errors
    /// The reason why a machine with this certificate is refused.
    pub(crate) fn check(&self, identity: &PeerIdentity) -> Result<(), Rejection> {
        let PeerIdentity { name, issue, .. } = *identity;
        let least = self.required.borrow().get(&name.member()).copied();
        match least.filter(|&least| issue < least) {
            Some(least) if !expires(name.role) => Err(Rejection {
                code: RejectionCode::Replaced,
                text: format!(
                    "another machine has taken the place of {name}: the certificate has issue {issue}, and {least} \
                     is required; stop the old machine for good"
                ),
            }),
            Some(least) => Err(Rejection {
                code: RejectionCode::Revoked,
                text: format!(
                    "the certificate of {name} is revoked; ask an administrator for new credentials of issue {least}"
                ),
            }),
            None => self
                .time()
                .map_or(Ok(()), |now| check_expiry(identity, now).map_err(Rejection::other)),
        }
    }

    /// Returns when that machine is refused, which usually never happens.
    pub(crate) async fn refused(&self, identity: &PeerIdentity) -> Rejection {
        let mut required = self.required.subscribe();
        loop {
            required.mark_unchanged();
            if let Err(reason) = self.check(identity) {
                return reason;
            }
            let pause = match self.time() {
                _ if !expires(identity.name.role) => LOOK_MAX,
                Some(now) => identity.term.left(now).clamp(LOOK_MIN, LOOK_MAX),
                None => 4 * LOOK_MIN,
            };
            // The channel cannot close, because `self` has the sender.
            let _ = tokio::time::timeout(pause, required.changed()).await;
        }
    }
}

/// # Errors
/// If the certificate has expired by `now`: a line that says what to do.
pub fn check_expiry(identity: &PeerIdentity, now: Timestamp) -> Result<(), String> {
    let PeerIdentity { name, term, .. } = *identity;
    if !expires(name.role) || !term.left(now).is_zero() {
        return Ok(());
    }
    Err(match term.renewal {
        Renewal::ByLogin => format!("the log-in of {name} has expired; run: dfs login"),
        Renewal::Automatic => {
            format!("the certificate of {name} has expired; ask an administrator for new credentials")
        }
    })
}

#[cfg(test)]
mod tests {
    use dfs_common::ClusterId;
    use dfs_crypto::term::Term;

    use super::*;

    fn identity(role: Role, number: u64, issue: u32) -> PeerIdentity {
        PeerIdentity {
            cluster: ClusterId([1; 16]),
            name: NodeName::new(role, number),
            issue: CertificateIssue(issue),
            term: Term::LASTING,
        }
    }

    #[tokio::test]
    async fn a_replaced_machine_is_refused_and_nobody_else() {
        let identity = |number, issue| identity(Role::Meta, number, issue);
        let required = Validator::default();
        assert_eq!(required.check(&identity(2, 0)), Ok(()));
        let waiting = tokio::spawn({
            let required = required.clone();
            async move { required.refused(&identity(2, 0)).await }
        });
        tokio::time::sleep(Duration::from_millis(10)).await;
        assert!(!waiting.is_finished());
        assert!(required.raise(identity(2, 1).name, CertificateIssue(1)));
        assert!(!required.raise(identity(2, 1).name, CertificateIssue(0)));
        assert!(waiting.await.unwrap().text.contains("meta-2"));
        assert!(required.check(&identity(2, 0)).is_err());
        assert_eq!(required.check(&identity(2, 1)), Ok(()));
        assert_eq!(required.check(&identity(2, 2)), Ok(()));
        assert_eq!(required.check(&identity(1, 0)), Ok(()));
    }

    #[test]
    fn a_peer_of_protocol_36_finds_the_words_that_it_looks_for() {
        for (role, words) in [
            (Role::Meta, "another machine has taken the place of meta-2:"),
            (Role::Storage, "the certificate of storage-2 is revoked;"),
        ] {
            let (valid, peer) = (Validator::default(), identity(role, 2, 0));
            valid.raise(peer.name, CertificateIssue(1));
            assert!(valid.check(&peer).unwrap_err().text.contains(words));
        }
    }

    #[test]
    fn only_the_groups_time_makes_a_certificate_expire() {
        let valid = Validator::default();
        let roles = [Role::Client, Role::Admin, Role::Storage, Role::Meta, Role::Keys];
        let accepted = || roles.map(|role| valid.check(&identity(role, 1, 0)).is_ok());
        assert_eq!(accepted(), [true; 5]);
        valid.hear_time(Term::LASTING.until);
        assert_eq!(accepted(), [false, false, false, true, true]);
        valid.hear_time(Timestamp::default());
        assert_eq!(accepted(), [true; 5]);
    }
}
