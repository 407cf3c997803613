//! What a client needs to reach the data of a regular file.

use serde::{Deserialize, Serialize, Serializer};

use super::file_key::WrappedKey;
use crate::clone::{Backing, BackingRef, Holes, Layers};
use crate::{CutEpoch, DataId, LastCuts, Layout, VersionVector};

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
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
}

impl FileAttributes {
    #[must_use]
    pub const fn holes(&self) -> Holes {
        if self.sparse { Holes::Possible } else { Holes::None }
    }
}

/// Remembered answers of earlier formats contain attributes too.
#[derive(Deserialize)]
struct Stored(DataId, Layout, WrappedKey, VersionVector, CutEpoch, LastCuts, Backing);

impl From<Stored> for FileAttributes {
    fn from(Stored(data, layout, key, versions, cut, cuts, Backing { holes, layers }): Stored) -> Self {
        Self {
            data,
            layout,
            key,
            versions,
            cut,
            cuts,
            sparse: holes == Holes::Possible,
            layers,
        }
    }
}

impl Serialize for FileAttributes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let backing = BackingRef(self.holes(), &self.layers);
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
