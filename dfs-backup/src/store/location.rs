//! The address of a repository, as people type it.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use crate::error::{Error, Result};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Directory(PathBuf),
    /// Without an endpoint, the environment names one, or it is Amazon's.
    S3 {
        endpoint: Option<String>,
        bucket: String,
        prefix: String,
    },
}

impl FromStr for Location {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let unclear = || {
            Error::Usage("a repository is a directory, s3://BUCKET/PREFIX, or https://HOST/BUCKET/PREFIX".to_owned())
        };
        let text = text
            .strip_prefix("s3:")
            .filter(|rest| rest.starts_with("http"))
            .unwrap_or(text);
        let (scheme, rest) = text.split_once("://").unwrap_or(("file", text));
        let scheme = scheme.to_ascii_lowercase();
        if scheme == "file" {
            let path = std::path::absolute(rest).map_err(|_| unclear())?;
            return Ok(Self::Directory(path.components().collect()));
        }
        // The text is shown and stored, so it must not have a secret.
        if rest.contains(['@', '?']) {
            return Err(Error::Usage(
                "give the keys in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, not in the URL".to_owned(),
            ));
        }
        let mut parts = rest.split('/').filter(|part| !part.is_empty());
        let endpoint = match scheme.as_str() {
            "s3" => None,
            "http" | "https" => Some(format!("{scheme}://{}", parts.next().ok_or_else(unclear)?)),
            _ => return Err(unclear()),
        };
        let bucket = parts.next().ok_or_else(unclear)?.to_owned();
        Ok(Self::S3 {
            endpoint,
            bucket,
            prefix: parts.collect::<Vec<_>>().join("/"),
        })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => write!(f, "{}", path.display()),
            Self::S3 {
                endpoint,
                bucket,
                prefix,
            } => {
                let url = format!("{}/{bucket}/{prefix}", endpoint.as_deref().unwrap_or("s3:/"));
                f.write_str(url.trim_end_matches('/'))
            }
        }
    }
}
