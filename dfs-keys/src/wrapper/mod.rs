//! Wrappers: the HSM, service or file that protects a server's copy of the master key. A wrapper
//! has one key of its own for each master key, under a label. All calls may block.

mod file;
mod openbao;
mod pkcs11;

use std::path::Path;
use std::time::Duration;

use dfs_common::config::WrapperConfig;
use dfs_common::wire::keys::WrapperKind;
use dfs_crypto::MasterKey;

use crate::error::KeyError;
pub(crate) use file::erase;

#[derive(Clone, Debug)]
pub(crate) enum Wrapper {
    File(file::Directory),
    Pkcs11(pkcs11::Token),
    OpenBao(openbao::Transit),
}

impl Wrapper {
    pub(crate) fn in_files(credentials: &Path) -> Self {
        Self::File(file::Directory(credentials.join("wrapping")))
    }

    /// Relative paths begin at `credentials`.
    pub(crate) fn new(config: Option<&WrapperConfig>, credentials: &Path, data: &Path) -> Result<Self, KeyError> {
        if let Some(WrapperConfig::OpenBao { url, .. }) = config {
            dfs_http::private(url).map_err(|cause| KeyError::Wrapper("[node.wrapper]".to_owned(), cause))?;
        }
        Ok(match config.cloned() {
            None => Self::in_files(credentials),
            Some(WrapperConfig::Pkcs11 {
                module,
                token,
                pin_file,
            }) => Self::Pkcs11(pkcs11::Token {
                module,
                label: token,
                pin_file: credentials.join(pin_file),
                rejected_file: data.join("rejected-pin"),
                rejected: std::sync::Arc::default(),
            }),
            Some(WrapperConfig::OpenBao {
                url,
                token_file,
                ca_file,
            }) => Self::OpenBao(openbao::Transit {
                url: url.trim_end_matches('/').to_owned(),
                token_file: credentials.join(token_file),
                ca_file: ca_file.map(|file| credentials.join(file)),
                renewed: std::sync::Arc::default(),
            }),
        })
    }

    /// How often the server tries whether its master key still opens. An HSM logs every use.
    pub(crate) const fn check_every(&self) -> Duration {
        match self {
            Self::Pkcs11(_) => Duration::from_secs(30),
            Self::File(_) | Self::OpenBao(_) => Duration::from_secs(10),
        }
    }

    /// Returns when to call it again. `None`: the wrapper needs no renewal.
    pub(crate) fn renew_access(&self) -> Option<Duration> {
        match self {
            Self::OpenBao(transit) => Some(transit.renew_token()),
            Self::File(_) | Self::Pkcs11(_) => None,
        }
    }

    /// Whether the wrapper has rotated its key since it wrapped this.
    pub(crate) fn has_newer_key(&self, label: &str, wrapped: &[u8]) -> Result<bool, KeyError> {
        match self {
            Self::OpenBao(transit) => transit
                .has_newer_key(label, wrapped)
                .map_err(|cause| self.failed(cause)),
            Self::File(_) | Self::Pkcs11(_) => Ok(false),
        }
    }

    pub(crate) const fn kind(&self) -> WrapperKind {
        match self {
            Self::File(_) => WrapperKind::File,
            Self::Pkcs11(_) => WrapperKind::Pkcs11,
            Self::OpenBao(_) => WrapperKind::OpenBao,
        }
    }

    /// Creates the key with this label if it does not exist.
    pub(crate) fn wrap(&self, label: &str, master: &MasterKey) -> Result<Vec<u8>, KeyError> {
        let wrapped = match self {
            Self::File(directory) => directory.wrap(label, master),
            Self::Pkcs11(token) => token.wrap(label, master),
            Self::OpenBao(transit) => transit.wrap(label, master),
        };
        wrapped.map_err(|cause| self.failed(cause))
    }

    pub(crate) fn open(&self, label: &str, wrapped: &[u8]) -> Result<MasterKey, KeyError> {
        let opened = match self {
            Self::File(directory) => directory.open(label, wrapped),
            Self::Pkcs11(token) => token.open(label, wrapped),
            Self::OpenBao(transit) => transit.open(label, wrapped),
        };
        opened.map_err(|cause| self.failed(cause))
    }

    /// The labels of all keys, also of those that others have made.
    pub(crate) fn labels(&self) -> Result<Vec<String>, KeyError> {
        let labels = match self {
            Self::File(directory) => directory.labels(),
            Self::Pkcs11(token) => token.labels(),
            Self::OpenBao(transit) => transit.labels(),
        };
        labels.map_err(|cause| self.failed(cause))
    }

    /// Succeeds if there is no key with this label afterwards.
    pub(crate) fn destroy(&self, label: &str) -> Result<(), KeyError> {
        let destroyed = match self {
            Self::File(directory) => directory.destroy(label),
            Self::Pkcs11(token) => token.destroy(label),
            Self::OpenBao(transit) => transit.destroy(label),
        };
        destroyed.map_err(|cause| self.failed(cause))
    }

    fn failed(&self, cause: dfs_common::Cause) -> KeyError {
        let name = match self {
            Self::File(directory) => directory.0.display().to_string(),
            Self::Pkcs11(token) => format!("token {:?}", token.label),
            Self::OpenBao(transit) => transit.url.clone(),
        };
        KeyError::Wrapper(name, cause)
    }
}
