//! The TLS certificate of a gateway or a console, which is read again when it is renewed.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use dfs_command::files;
use dfs_gateway::Tls;
use zeroize::Zeroizing;

const RELOAD_EVERY: Duration = Duration::from_secs(10);

/// The files of a certificate.
#[derive(Debug)]
pub struct Pair {
    chain: PathBuf,
    key: PathBuf,
}

impl Pair {
    pub fn of(chain: Option<&PathBuf>, key: Option<&PathBuf>) -> Option<Self> {
        let (chain, key) = (chain?.clone(), key?.clone());
        Some(Self { chain, key })
    }

    pub fn load(&self) -> anyhow::Result<Tls> {
        let (chain, key) = (
            files::read_text(&self.chain)?,
            Zeroizing::new(files::read_text(&self.key)?),
        );
        Tls::from_pem(&chain, &key).with_context(|| format!("{} and {}", self.chain.display(), self.key.display()))
    }

    pub async fn follow(self, tls: Tls) {
        let mut chain = files::read_text(&self.chain).ok();
        loop {
            tokio::time::sleep(RELOAD_EVERY).await;
            let now = files::read_text(&self.chain).ok();
            if now == chain {
                continue;
            }
            match self.load() {
                Ok(new) => {
                    tls.replace(&new);
                    chain = now;
                    tracing::info!("serving a new certificate");
                }
                Err(error) => tracing::warn!("keeping the old certificate: {error:#}"),
            }
        }
    }
}
