//! What a client needs to reach the data of a regular file.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

use super::file_key::WrappedKey;
use crate::clone::{Backing, BackingRef, Holes, Layers};
use crate::inline::Placement;
use crate::{CutEpoch, DataId, LastCuts, Layout, VersionVector};

#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Stored")]
pub struct FileAttributes {
    pub data: DataId,
    pub layout: Layout,
    pub key: WrappedKey,
    pub versions: VersionVector,
    pub cut: CutEpoch,
    pub cuts: LastCuts,
    /// The file may have holes, because it was extended over blocks that were never written. If
    /// `false`, the space it occupies equals its length.
    pub sparse: bool,
    pub layers: Layers,
    pub placement: Placement,
    /// The data id that the file had before its first move to another tier.
    pub origin: Option<DataId>,
}

impl FileAttributes {
    /// The data id to which the file's key and seals are bound. It never changes, while `data`
    /// does when the file moves to another tier.
    pub fn identity(&self) -> DataId {
        self.origin.unwrap_or(self.data)
    }

    #[must_use]
    pub const fn holes(&self) -> Holes {
        if self.sparse { Holes::Possible } else { Holes::None }
    }
}

/// Remembered answers of earlier formats contain attributes too.
#[derive(Deserialize)]
struct Stored(DataId, Layout, WrappedKey, VersionVector, CutEpoch, LastCuts, Backing);

impl From<Stored> for FileAttributes {
    fn from(Stored(data, layout, key, versions, cut, cuts, backing): Stored) -> Self {
        Self {
            data,
            layout,
            key,
            versions,
            cut,
            cuts,
            sparse: backing.holes == Holes::Possible,
            layers: backing.layers,
            placement: backing.placement,
            origin: backing.origin,
        }
    }
}

impl Serialize for FileAttributes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let backing = BackingRef {
            holes: self.holes(),
            layers: &self.layers,
            placement: self.placement,
            origin: self.origin,
        };
        (
            self.data,
            self.layout,
            &self.key,
            &self.versions,
            self.cut,
            &self.cuts,
            backing,
        )
            .serialize(to)
    }
}

/// A file on chains is shown as in the recorded messages of earlier releases.
impl fmt::Debug for FileAttributes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("FileAttributes");
        fields
            .field("data", &self.data)
            .field("layout", &self.layout)
            .field("key", &self.key)
            .field("versions", &self.versions)
            .field("cut", &self.cut)
            .field("cuts", &self.cuts)
            .field("sparse", &self.sparse)
            .field("layers", &self.layers);
        if self.placement != Placement::Chains {
            fields.field("placement", &self.placement);
        }
        if let Some(origin) = &self.origin {
            fields.field("origin", origin);
        }
        fields.finish()
    }
}
