//! Keys as paths. A key that is no path is refused, so that no two keys name one file.

use dfs_common::ValidName;
use dfs_common::units::NAME_MAX_BYTES;
use s3s::{S3Result, s3_error};

pub(super) use dfs_client::UPLOADS;
const DEPTH_MAX: usize = 64;
pub(super) const KEY_MAX_BYTES: usize = 1_024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Key {
    /// At least one.
    pub(super) names: Vec<ValidName>,
    /// It ends with a slash.
    pub(super) is_directory: bool,
}

/// Whether XML can carry it.
pub(super) fn is_printable(text: &str) -> bool {
    !text.contains(|it: char| it.is_ascii_control() || matches!(it, '\u{fffe}' | '\u{ffff}'))
}

pub(super) fn name(text: &str) -> S3Result<ValidName> {
    ValidName::new(text).map_err(|_| s3_error!(InvalidArgument, "No part of a key may be empty, . or .."))
}

impl Key {
    pub(super) fn parse(text: &str) -> S3Result<Self> {
        let path = text.strip_suffix('/').unwrap_or(text);
        if text.len() > KEY_MAX_BYTES
            || path.split('/').count() > DEPTH_MAX
            || path.split('/').any(|part| part.len() > NAME_MAX_BYTES)
        {
            return Err(s3_error!(
                KeyTooLongError,
                "A key may have {KEY_MAX_BYTES} bytes, in {DEPTH_MAX} parts of {NAME_MAX_BYTES} bytes"
            ));
        }
        if !is_printable(text) || is_upload(text) {
            return Err(s3_error!(
                InvalidArgument,
                "A key may neither have control characters nor begin with {UPLOADS}"
            ));
        }
        Ok(Self {
            names: path.split('/').map(name).collect::<S3Result<_>>()?,
            is_directory: path.len() < text.len(),
        })
    }

    /// All names but the last.
    pub(super) fn above(&self) -> &[ValidName] {
        &self.names[..self.names.len() - 1]
    }

    pub(super) fn last(&self) -> &ValidName {
        &self.names[self.names.len() - 1]
    }
}

/// Where the root of a volume shows its snapshots.
pub(super) const SNAPSHOTS: &str = ".snapshots/";

/// Unfinished uploads are no objects, also in a snapshot of the bucket.
pub(super) fn is_upload(key: &str) -> bool {
    let in_snapshot = key.strip_prefix(SNAPSHOTS).and_then(|rest| rest.split_once('/'));
    in_snapshot.map_or(key, |(_, key)| key).starts_with(UPLOADS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_paths_are_keys() {
        for text in [
            "",
            "/",
            "/a",
            "a//b",
            "a//",
            "../a",
            "a/./b",
            "a/..",
            "a\nb",
            "a\0",
            ".dfs-uploads-7/x",
            &"x".repeat(256),
            &"x/".repeat(65),
        ] {
            assert!(Key::parse(text).is_err(), "{text:?}");
        }
        let key = Key::parse("a b/..c/").unwrap();
        assert_eq!(
            (key.names.len(), key.is_directory, key.last().as_bytes()),
            (2, true, &b"..c"[..])
        );
    }
}
