//! What a caller without a certificate must know of a cluster, and how it asks there.
//!
//! An address is `dfs1.FINGERPRINT@1=10.0.0.1:7300,2=...`: the hash of the authority's certificate,
//! and the key servers. A join token has `.NAME.SECRET` before the `@`, where the name is that of
//! one member, or `machine`.

use std::fmt;
use std::time::{Duration, Instant};

use dfs_client::AdminClient;
use dfs_client::members::{NetError, ask_as_guest};
use dfs_command::{Failure, Outcome};
use dfs_common::config::{ClusterConfig, HostPort};
use dfs_common::wire::members::{Addresses, Admission, Confidential, GuestRequest, GuestResponse};
use dfs_common::{Error, ErrorCode, MetaId, NodeName, RetryClass, Role};
use dfs_crypto::Credentials;
use dfs_crypto::certificate::{Applicant, Fingerprint, read_certificate};

const PREFIX: &str = "dfs1";
const MACHINE: &str = "machine";

/// Long enough for an election among the key servers.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(200);

/// The same when the leader waits in vain for somebody else, such as the identity provider.
const PROVIDER_PATIENCE: Duration = Duration::from_secs(45);
const PROVIDER_PAUSE: Duration = Duration::from_secs(2);

/// The same for a machine, which may have to wait for the join of another.
const JOIN_PATIENCE: Duration = Duration::from_secs(75);

/// Longer than it takes to replace the machine of both leaders.
const EXPLAINS_AFTER: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entrance {
    pub authority: Fingerprint,
    pub servers: Vec<(MetaId, HostPort)>,
    /// Only a join token has this.
    pub ticket: Option<(Invitee, Confidential)>,
}

/// Whom a join token admits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invitee {
    Member(NodeName),
    Machine,
}

impl fmt::Display for Entrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}.{}", hex::encode(self.authority.0))?;
        match &self.ticket {
            Some((Invitee::Member(name), secret)) => write!(f, ".{name}.{}", secret.0)?,
            Some((Invitee::Machine, secret)) => write!(f, ".{MACHINE}.{}", secret.0)?,
            None => {}
        }
        let servers: Vec<_> = self.servers.iter().map(|(id, at)| format!("{id}={at}")).collect();
        write!(f, "@{}", servers.join(","))
    }
}

impl Entrance {
    pub fn parse(text: &str) -> Option<Self> {
        let (head, servers) = text.trim().split_once('@')?;
        let (authority, ticket) = match head.split('.').collect::<Vec<_>>()[..] {
            [PREFIX, authority] => (authority, None),
            [PREFIX, authority, name, secret] => {
                let invited = if name == MACHINE {
                    Invitee::Machine
                } else {
                    Invitee::Member(name.parse().ok()?)
                };
                (authority, Some((invited, Confidential(secret.into()))))
            }
            _ => return None,
        };
        let server = |text: &str| {
            let (id, address) = text.split_once('=')?;
            Some((MetaId(id.parse().ok()?), address.parse().ok()?))
        };
        Some(Self {
            authority: Fingerprint(hex::decode(authority).ok()?.try_into().ok()?),
            servers: servers.split(',').map(server).collect::<Option<_>>()?,
            ticket,
        })
    }

    pub fn of(config: &ClusterConfig) -> Outcome<Self> {
        if config.keys.is_empty() {
            return Err(Failure::new(
                "this cluster has no key service; add one: dfs keys setup --help",
            ));
        }
        let servers = config.servers().filter(|(name, _)| name.role == Role::Keys);
        Ok(Self {
            authority: Fingerprint::of(&read_certificate(&config.credentials.join("ca.pem"))?),
            servers: servers.map(|(name, at)| (MetaId(name.number), at)).collect(),
            ticket: None,
        })
    }

    /// Takes the addresses of key servers that have moved since the configuration was written.
    pub async fn follow_moves(&mut self, client: &AdminClient) -> Outcome<()> {
        for (id, address) in client.key_server_addresses().await? {
            let moved = self
                .servers
                .iter_mut()
                .filter(|(known, at)| *known == id && at.address != address);
            moved.for_each(|(_, at)| *at = address.into());
        }
        Ok(())
    }

    /// The key servers whose names resolve.
    pub fn addresses(&self) -> Outcome<Addresses> {
        let resolve =
            |(id, at): &(MetaId, HostPort)| Ok((*id, dfs_command::addresses::parse(&at.to_string())?.address));
        let (found, failed): (Vec<Result<_, String>>, Vec<_>) =
            self.servers.iter().map(resolve).partition(Result::is_ok);
        match failed.into_iter().find_map(Result::err) {
            Some(why) if found.is_empty() => Err(Failure::new(format!("no key server can be called: {why}"))),
            _ => Ok(found.into_iter().flatten().collect()),
        }
    }

    /// Asks one server after the other, until their leader answers.
    pub async fn ask(&self, request: &GuestRequest) -> Outcome<GuestResponse> {
        let (began, mut servers, mut patience) = (Instant::now(), self.addresses()?, PATIENCE);
        let mut has_explained = false;
        loop {
            let mut errors = Vec::new();
            let mut pause = PAUSE;
            for (id, address) in servers.clone() {
                let server = NodeName::new(Role::Keys, id.0);
                match ask_as_guest(self.authority, (server, address), request).await {
                    Ok(GuestResponse::Failed(error)) if error.retry_class() == RetryClass::Fatal => {
                        return Err(Failure::plain(error));
                    }
                    Ok(GuestResponse::Elsewhere(moved)) => {
                        servers.extend(moved);
                        patience = patience.max(JOIN_PATIENCE);
                        errors.push(Error::from(ErrorCode::NotLeader).context(server));
                    }
                    Ok(GuestResponse::Failed(error)) => {
                        if matches!(request, GuestRequest::JoinMachine(_) | GuestRequest::JoinWithStores(..)) {
                            patience = JOIN_PATIENCE;
                            if began.elapsed() >= EXPLAINS_AFTER && !std::mem::replace(&mut has_explained, true) {
                                crate::report::note(&format!("waiting: {}", error.detail));
                            }
                        } else if error.code == ErrorCode::Timeout {
                            (patience, pause) = (PROVIDER_PATIENCE, PROVIDER_PAUSE);
                        }
                        errors.push(error);
                    }
                    Ok(answer) => return Ok(answer),
                    Err(NetError::Refused { reason, .. }) => {
                        return Err(Failure::new(format!(
                            "{address} is not {server} of the authority that was named, so it was told nothing \
                             ({reason}); check the token or address"
                        )));
                    }
                    Err(error) => errors.push(Error::from(error)),
                }
            }
            if began.elapsed() >= patience {
                let errors: Vec<_> = errors.into_iter().map(|error| error.detail).collect();
                return Err(Failure::new(format!("no key server can answer: {}", errors.join("; "))));
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// The credentials and configuration of a member that was admitted.
    pub fn admitted(applicant: &Applicant, admission: &Admission) -> Outcome<(Credentials, ClusterConfig)> {
        let credentials = applicant.admitted(admission.authority.clone(), admission.certificate.clone())?;
        let meta = admission
            .meta
            .iter()
            .map(|&(id, address)| (NodeName::from(id), address));
        let keys = admission
            .key_servers
            .iter()
            .map(|(id, &address)| (NodeName::new(Role::Keys, id.0), address));
        let named = |(name, address)| (name, HostPort::new(address, admission.names.get(&name).cloned()));
        let mut config = ClusterConfig::new(credentials.cluster(), meta.chain(keys).map(named));
        config.byzantine = admission.byzantine;
        Ok((credentials, config))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_and_addresses_are_read_as_they_are_written() {
        let hash = "ab".repeat(32);
        for good in [
            format!("dfs1.{hash}@1=10.0.0.1:7300,2=[::1]:7300"),
            format!("dfs1.{hash}.storage-4.0123@1=10.0.0.1:7300"),
        ] {
            assert_eq!(Entrance::parse(&good).unwrap().to_string(), good);
            for end in 0..good.find(':').unwrap() {
                assert_eq!(Entrance::parse(&good[..end]), None);
            }
        }
        assert_eq!(Entrance::parse("dfs1.abab@1=10.0.0.1:7300"), None);
    }
}
