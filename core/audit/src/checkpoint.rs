//! A checkpoint: the root of the tree at some size, in the text form of C2SP (tlog-checkpoint).
//!
//! ```text
//! dfs/0a6643706e87140712c0a7c3c2eabe47/audit
//! 100000
//! CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=
//! ```

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dfs_common::ClusterId;
use serde::{Deserialize, Serialize};

use crate::head::{Hash, Head};
use crate::malformed::ParseError;

/// Identifies the trail of one cluster.
#[must_use]
pub fn origin(cluster: ClusterId) -> String {
    format!("dfs/{cluster}/audit")
}

/// What metadata servers sign.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    pub origin: String,
    pub records: u64,
    pub root: Hash,
}

impl Checkpoint {
    #[must_use]
    pub fn new(cluster: ClusterId, head: &Head) -> Self {
        Self {
            origin: origin(cluster),
            records: head.records(),
            root: head.root(),
        }
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}\n{}", self.origin, self.records, STANDARD.encode(self.root))
    }
}

impl FromStr for Checkpoint {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let bad = || ParseError::new("it is no checkpoint");
        let mut lines = text.lines();
        let mut next = || lines.next().ok_or_else(bad);
        let (origin, records, root) = (next()?, next()?, next()?);
        let checkpoint = Self {
            origin: origin.to_owned(),
            records: records.parse().map_err(|_| bad())?,
            root: STANDARD
                .decode(root)
                .ok()
                .and_then(|root| root.try_into().ok())
                .ok_or_else(bad)?,
        };
        // One text only, so that no signature counts for another one.
        if checkpoint.to_string() == text {
            Ok(checkpoint)
        } else {
            Err(bad())
        }
    }
}
