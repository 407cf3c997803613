//! Requests and answers that many operations share.

use std::path::PathBuf;

use clap::Args;
use dfs_common::wire::members::Confidential;
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Debug, Args)]
pub struct Empty {}

#[derive(Debug, Args)]
pub struct PathRequest {
    /// A file or directory
    pub path: PathBuf,
}

#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Receipt {
    /// For people. Its wording may change, and it may be empty.
    pub message: String,
}

impl Receipt {
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
        }
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct NewToken {
    /// A secret, which cannot be shown again.
    pub token: String,
}

/// For fields that the command line reads from a prompt or a file, because others can see flags.
#[expect(clippy::unnecessary_wraps, reason = "clap calls it")]
pub(crate) fn secret(text: &str) -> Result<Confidential, std::convert::Infallible> {
    Ok(Confidential(text.to_owned()))
}
