//! Renews a process's certificate at the key service, and takes over one that another process has
//! written to the same directory. The private key stays, so one file is replaced.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{KeyRequest, KeyResponse};

use dfs_common::{ErrorCode, MetaId, Result, RetryClass, Role};
use dfs_crypto::Credentials;
use dfs_crypto::term::Term;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::boot_clock::wall_clock;
use crate::endpoint::Endpoint;
use crate::leader::GroupLeader;

const DEADLINE: Duration = Duration::from_secs(3);

/// The certificate is checked this many times in its term, within these bounds.
const LOOKS: u32 = 30;
const LOOK_MIN: Duration = Duration::from_secs(1);
const LOOK_MAX: Duration = Duration::from_secs(10);

/// The pause after a renewal, and after a refused one. With a wrong clock, one is always due.
const REST: Duration = Duration::from_hours(24);
const REST_REFUSED: Duration = Duration::from_hours(1);

type Servers = Vec<(MetaId, SocketAddr)>;

/// Gets a new certificate from one of these key servers, and uses it for new connections. The
/// caller saves it.
pub async fn renew(endpoint: &Endpoint, servers: impl Iterator<Item = (MetaId, SocketAddr)>) -> Result<Credentials> {
    let service = GroupLeader::new(endpoint.clone(), Role::Keys, servers).ok_or(ErrorCode::NotSupported)?;
    let present = endpoint.credentials();
    let request = KeyRequest::Renew(present.member_key()?);
    let KeyResponse::Certificate(certificate) = service.ask(&request, Instant::now() + DEADLINE).await? else {
        return Err(ErrorCode::BadMessage.into());
    };
    let renewed = present.with_certificate(certificate)?;
    endpoint.present(&renewed)?;
    Ok(renewed)
}

/// Keeps the certificate of `endpoint` valid for as long as that exists. Does nothing in a cluster
/// without key servers.
pub fn keep_renewed(endpoint: &Endpoint, directory: &Path, servers: impl Iterator<Item = (MetaId, SocketAddr)>) {
    start_renewing(endpoint, Arc::new(directory.into()), servers.collect());
}

/// Not generic, so that it is compiled once.
fn start_renewing(endpoint: &Endpoint, directory: Arc<PathBuf>, servers: Servers) {
    if servers.is_empty() {
        if endpoint.credentials().identity().term != Term::LASTING {
            warn!("the certificate will expire: the configuration has no [[keys]] to renew it");
        }
        return;
    }
    let weak = endpoint.downgrade();
    dfs_tasks::spawn(async move {
        let (mut not_before, mut logged) = (Instant::now(), None);
        while let Some(endpoint) = weak() {
            take_over(&endpoint, &directory).await;
            let term = endpoint.credentials().identity().term;
            if term.is_due(endpoint.group_time().unwrap_or_else(wall_clock)) && Instant::now() >= not_before {
                match renew(&endpoint, servers.iter().copied()).await {
                    Ok(renewed) => {
                        info!("the certificate is renewed");
                        (not_before, logged) = (Instant::now() + REST, None);
                        save(renewed, &directory).await;
                    }
                    Err(error) if error.retry_class() == RetryClass::Fatal => {
                        warn!("the certificate is not renewed: {}", error.detail);
                        not_before = Instant::now() + (term.length() / LOOKS).min(REST_REFUSED);
                    }
                    Err(error) if logged.replace(error.code) == Some(error.code) => {}
                    Err(error) => warn!("the certificate is not renewed yet; trying again: {}", error.detail),
                }
            }
            drop(endpoint);
            sleep((term.length() / LOOKS).clamp(LOOK_MIN, LOOK_MAX)).await;
        }
    });
}

async fn take_over(endpoint: &Endpoint, directory: &Arc<PathBuf>) {
    let directory = Arc::clone(directory);
    let Ok(Ok(found)) = dfs_tasks::spawn_blocking(move || Credentials::load(&directory)).await else {
        return;
    };
    // While a log-in replaces the files, key and certificate may not belong together.
    if found.succeeds(&endpoint.credentials()) && endpoint.present(&found).is_ok() {
        info!("a newer certificate is in the credentials, and is used from now on");
    }
}

async fn save(renewed: Credentials, directory: &Arc<PathBuf>) {
    let directory = Arc::clone(directory);
    if let Ok(Err(error)) = dfs_tasks::spawn_blocking(move || renewed.save_certificate(&directory)).await {
        warn!("the new certificate is not saved, so the next start has the old one: {error}");
    }
}
