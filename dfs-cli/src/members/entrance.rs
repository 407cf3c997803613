//! What a caller without a certificate must know of a cluster, and how it asks there.
//!
//! An address is `dfs1.FINGERPRINT@1=10.0.0.1:7300,2=...`: the hash of the authority's certificate,
//! and the key servers. A join token has `.NAME.SECRET` before the `@`.

use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_client::members::{NetError, ask_as_guest};
use dfs_common::config::{CipherLibrary, ClusterConfig, MetaServer};
use dfs_common::wire::members::{Admission, Confidential, GuestRequest, GuestResponse};
use dfs_common::{Error, ErrorCode, MetaId, NodeName, RetryClass, Role};
use dfs_crypto::Credentials;
use dfs_crypto::certificate::{Applicant, Fingerprint, read_certificate};

use crate::failure::{Failure, Outcome};

const PREFIX: &str = "dfs1";

/// Long enough for an election among the key servers.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(200);

/// The same when the leader waits in vain for somebody else, such as the identity provider.
const PROVIDER_PATIENCE: Duration = Duration::from_secs(45);
const PROVIDER_PAUSE: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entrance {
    pub(super) authority: Fingerprint,
    pub(super) servers: Vec<(MetaId, SocketAddr)>,
    /// Only a join token has this.
    pub(super) ticket: Option<(NodeName, Confidential)>,
}

impl fmt::Display for Entrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}.{}", hex::encode(self.authority.0))?;
        if let Some((name, secret)) = &self.ticket {
            write!(f, ".{name}.{}", secret.0)?;
        }
        let servers: Vec<_> = self.servers.iter().map(|(id, at)| format!("{id}={at}")).collect();
        write!(f, "@{}", servers.join(","))
    }
}

impl Entrance {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (head, servers) = text.trim().split_once('@')?;
        let (authority, ticket) = match head.split('.').collect::<Vec<_>>()[..] {
            [PREFIX, authority] => (authority, None),
            [PREFIX, authority, name, secret] => (authority, Some((name.parse().ok()?, Confidential(secret.into())))),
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

    pub(super) fn of(config: &ClusterConfig) -> Outcome<Self> {
        if config.keys.is_empty() {
            return Err(Failure::new(
                "this cluster has no key service; add one: dfs keys setup --help",
            ));
        }
        Ok(Self {
            authority: Fingerprint::of(&read_certificate(&config.credentials.join("ca.pem"))?),
            servers: config.key_addresses().collect(),
            ticket: None,
        })
    }

    /// Asks one server after the other, until their leader answers.
    pub(super) async fn ask(&self, request: &GuestRequest) -> Outcome<GuestResponse> {
        let began = Instant::now();
        loop {
            let mut errors = Vec::new();
            let (mut patience, mut pause) = (PATIENCE, PAUSE);
            for &(id, address) in &self.servers {
                let server = NodeName::new(Role::Keys, id.0);
                match ask_as_guest(self.authority, (server, address), request).await {
                    Ok(GuestResponse::Failed(error)) if error.retry_class() == RetryClass::Fatal => {
                        return Err(Failure::plain(error));
                    }
                    Ok(GuestResponse::Failed(error)) => {
                        if error.code == ErrorCode::Timeout {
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
    pub(super) fn admitted(applicant: &Applicant, admission: &Admission) -> Outcome<(Credentials, ClusterConfig)> {
        let credentials = applicant.admitted(admission.authority.clone(), admission.certificate.clone())?;
        let servers = |all: &[(MetaId, SocketAddr)]| {
            let server = |&(id, address): &(MetaId, _)| MetaServer { id: id.0, address };
            all.iter().map(server).collect()
        };
        let config = ClusterConfig {
            cluster: credentials.cluster().to_string(),
            credentials: "credentials".into(),
            cipher_library: CipherLibrary::default(),
            node: None,
            meta: servers(&admission.meta),
            keys: servers(&admission.key_servers.clone().into_iter().collect::<Vec<_>>()),
        };
        Ok((credentials, config))
    }
}

/// Makes sure that credentials can be written into this directory, before a token is used up.
pub(super) fn prepare(home: &Path) -> Outcome<std::path::PathBuf> {
    let credentials = home.join("credentials");
    crate::init::make_private(&credentials).with_context(|| format!("{} cannot be used", home.display()))?;
    Ok(credentials)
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
