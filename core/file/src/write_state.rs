//! What the writes to one file depend on besides its attributes: who else may have used it.

use std::time::Instant;

use dfs_common::wire::namespace::Attributes;
use dfs_common::{ActorId, CutEpoch, SessionId};

use super::dirty::WriteNumber;

/// How other mounts had left the file when this one last had the right to write to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Alone {
    own: SessionId,
    /// Writes and truncations by others.
    others: u64,
    cut: CutEpoch,
    pub(crate) length_bytes: u64,
}

/// How often other mounts have written to the file or truncated it.
pub fn changes_by_others(attributes: &Attributes, own: SessionId) -> u64 {
    let file = attributes.file.as_ref();
    file.map_or(0, |file| file.versions.sum() - file.versions.get(ActorId(own.0)))
}

impl Alone {
    pub(crate) fn of(attributes: &Attributes, own: SessionId) -> Self {
        let file = attributes.file.as_ref();
        Self {
            own,
            others: changes_by_others(attributes, own),
            cut: file.map_or(CutEpoch::NONE, |file| file.cut),
            length_bytes: attributes.length_bytes,
        }
    }

    /// Takes in a change by this mount.
    pub(crate) fn follow(&mut self, attributes: &Attributes) {
        let now = Self::of(attributes, self.own);
        if now.others == self.others {
            *self = now;
        }
    }

    /// Whether no other mount has changed the file since.
    pub(crate) fn is_undisturbed(self, attributes: &Attributes) -> bool {
        let now = Self::of(attributes, self.own);
        (now.others, now.cut) == (self.others, self.cut)
    }

    /// Whether another mount has written to the file or truncated it since.
    pub(crate) fn is_changed(self, attributes: &Attributes) -> bool {
        changes_by_others(attributes, self.own) != self.others
    }

    /// Whether another mount has extended or truncated the file since.
    pub(crate) fn is_overtaken(self, attributes: &Attributes) -> bool {
        let now = Self::of(attributes, self.own);
        let cuts = attributes.file.as_ref().and_then(|file| file.cuts.since(self.cut));
        let is_truncated = cuts.is_none_or(|cuts| cuts.truncated_to.is_some());
        now.others != self.others && (is_truncated || now.length_bytes > self.length_bytes)
    }
}

/// Whether a write needs the write lease on its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// An append does: it has to know where the file ends.
    Certain,
    /// Other writes are made without it if it does not come in time.
    IfPossible,
}

/// Buffered writes that are lost.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Overtaken {
    /// Writes up to this one are lost if they reach beyond `end`.
    pub(crate) write: WriteNumber,
    pub(crate) end: u64,
}

/// The time for which this mount has had the write lease on a file.
#[derive(Clone, Copy, Debug)]
pub struct Tenure {
    pub since: Instant,
    pub first_write: WriteNumber,
}

/// This mount's right to write to one file.
#[derive(Debug, Default)]
pub(crate) struct WriteRight {
    /// `None`: it never had that right.
    pub(crate) alone: Option<Alone>,
    pub(crate) overtaken: Option<Overtaken>,
    pub(crate) tenure: Option<Tenure>,
    /// Another mount that lost its lease may have writes on their way to the chains.
    pub(crate) is_unfenced: bool,
    /// Until then, plain writes do not wait for the lease.
    pub(crate) waived_until: Option<Instant>,
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::namespace::{FileAttributes, FileKind, WrappedKey};
    use dfs_common::{ChainTableId, CutKind, InodeId, LastCuts, Layout, Policy, Timestamp, VersionVector};

    use super::*;

    const OWN: SessionId = SessionId(1);
    const OTHER: SessionId = SessionId(2);

    fn file() -> Attributes {
        let zero = Timestamp::default();
        Attributes {
            inode: InodeId(9),
            kind: FileKind::Regular,
            mode: 0o644,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            length_bytes: 100,
            atime: zero,
            mtime: zero,
            ctime: zero,
            crtime: zero,
            change: 5,
            file: Some(FileAttributes {
                data: dfs_common::DataId::default(),
                layout: Layout::new(ChainTableId(1), 0),
                key: WrappedKey {
                    kek_version: 1,
                    bytes: Vec::new(),
                },
                versions: VersionVector::default(),
                cut: CutEpoch::NONE,
                cuts: LastCuts::default(),
                sparse: false,
                layers: dfs_common::clone::Layers::default(),
                placement: dfs_common::inline::Placement::Chains,
                origin: None,
            }),
            policy: Policy::default(),
            has_xattrs: false,
            volume: dfs_common::VolumeId::DEFAULT,
            rights: None,
        }
    }

    /// A commit, or a truncation if the file becomes shorter.
    fn change(attributes: &mut Attributes, by: SessionId, length_bytes: u64) {
        let truncates = length_bytes < attributes.length_bytes;
        attributes.length_bytes = length_bytes;
        if let Some(file) = &mut attributes.file {
            file.versions.bump(ActorId(by.0));
            if truncates {
                let cutting = file.cut.begin();
                file.cuts
                    .note(cutting, CutKind::Truncation { length_bytes }, length_bytes);
                file.cut = CutEpoch(cutting.0 + 1);
            }
        }
    }

    #[test]
    fn only_what_others_do_to_the_length_overtakes_buffered_writes() {
        let mut now = file();
        let mut alone = Alone::of(&now, OWN);
        // The answer to an own commit may be lost.
        change(&mut now, OWN, 300);
        assert!(alone.is_undisturbed(&now) && !alone.is_overtaken(&now));
        alone.follow(&now);
        change(&mut now, OTHER, 300);
        assert!(
            !alone.is_undisturbed(&now) && !alone.is_overtaken(&now),
            "within the file"
        );
        alone.follow(&now);
        change(&mut now, OTHER, 301);
        assert!(alone.is_overtaken(&now));
        let mut now = file();
        let alone = Alone::of(&now, OWN);
        change(&mut now, OTHER, 0);
        change(&mut now, OTHER, 100);
        assert!(alone.is_overtaken(&now), "truncated and written again");
    }
}
