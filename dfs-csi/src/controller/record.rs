//! The parameters of a storage class, and what the driver notes on a volume's directory.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use crate::layout::Name;
use crate::messages::{ContentSource, Id};
use crate::status::{Answer, Code};

/// A hash of the source and the parameters. It also marks the volume as this driver's.
pub(super) const ORIGIN: &str = "user.csi.origin";

/// A [`Record`] as JSON. Volumes of release aee6836f have none.
const RECORD: &str = "user.csi.record";

/// The sidecars add keys that begin with this.
const OF_SIDECARS: &str = "csi.storage.k8s.io/";

/// These are options of `dfs volume create` and `dfs policy set`.
pub(super) const OF_VOLUME: [&str; 2] = ["inodes", "owner"];
pub(super) const OF_POLICY: [&str; 4] = ["profile", "read", "write", "class"];
const SOURCE_DATA: &str = "sourceData";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Parameters(BTreeMap<String, String>);

impl Parameters {
    pub(super) fn of_volume(given: &BTreeMap<String, String>) -> Result<Self, String> {
        let parameters = Self::among(given, &[&OF_VOLUME[..], &OF_POLICY, &[SOURCE_DATA]].concat())?;
        parameters.class().map_err(|error| error.detail)?;
        match parameters.0.get(SOURCE_DATA).map(String::as_str) {
            None | Some("share" | "copy") => Ok(parameters),
            Some(other) => Err(format!("{SOURCE_DATA} is share or copy, not {other:?}")),
        }
    }

    pub(super) fn among(given: &BTreeMap<String, String>, known: &[&str]) -> Result<Self, String> {
        let mut own = given.clone();
        own.retain(|key, _| !key.starts_with(OF_SIDECARS));
        match own.keys().find(|key| !known.contains(&key.as_str())) {
            Some(key) if known.is_empty() => Err(format!("there is no parameter {key:?}, nor any other")),
            Some(key) => Err(format!(
                "there is no parameter {key:?}; there are: {}",
                known.join(", ")
            )),
            None => Ok(Self(own)),
        }
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// The class of the disks. `None`: any.
    pub(super) fn class(&self) -> dfs_common::Result<Option<dfs_common::ClassName>> {
        self.0
            .get("class")
            .map_or(Ok(None), |text| dfs_common::ClassName::or_any(text))
    }

    pub(super) fn options(&self, keys: &[&str]) -> Vec<String> {
        let chosen = self.0.iter().filter(|(key, _)| keys.contains(&key.as_str()));
        chosen.map(|(key, value)| format!("--{key}={value}")).collect()
    }

    pub(super) fn shares_data(&self) -> bool {
        self.0.get(SOURCE_DATA).is_none_or(|how| how == "share")
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    pub(super) parameters: Parameters,
    /// The id of its source, if that is a snapshot, or else a volume.
    pub(super) snapshot: Option<String>,
    pub(super) volume: Option<String>,
    /// How it has got the data of its source.
    pub(super) shared_bytes: u64,
    pub(super) copied_bytes: u64,
}

impl Record {
    /// The value of [`ORIGIN`], as every release computes it.
    pub(super) fn origin(&self) -> blake3::Hash {
        let text = serde_json::json!([[self.snapshot, self.volume], self.parameters]).to_string();
        blake3::hash(text.as_bytes())
    }

    pub(super) fn source(&self) -> Option<ContentSource> {
        let [snapshot, volume] = [&self.snapshot, &self.volume].map(|id| id.clone().map(|id| Id { id }));
        (snapshot.is_some() || volume.is_some()).then_some(ContentSource { snapshot, volume })
    }

    /// Kubernetes shows this as the attributes of the persistent volume.
    pub(super) fn context(&self) -> BTreeMap<String, String> {
        let both = [("sharedBytes", self.shared_bytes), ("copiedBytes", self.copied_bytes)];
        let both = both.into_iter().filter(|_| self.source().is_some());
        both.map(|(key, bytes)| (key.to_owned(), bytes.to_string())).collect()
    }

    pub(super) fn read(cluster: &Cluster<'_>, volume: &Name) -> Answer<Option<Self>> {
        let text = cluster.xattr(&cluster.layout.volume(volume), RECORD)?;
        Ok(text.and_then(|text| serde_json::from_slice(&text).ok()))
    }

    pub(super) fn write(&self, cluster: &Cluster<'_>, volume: &Name) -> Answer<()> {
        let text = serde_json::to_vec(self).map_err(|error| Code::Internal.because(error))?;
        cluster.set_xattr(&cluster.layout.volume(volume), RECORD, &text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_origin_is_that_of_earlier_releases() {
        let given = [("write", "ALL"), ("csi.storage.k8s.io/pvc/name", "data")];
        let record = Record {
            parameters: Parameters::of_volume(&given.map(|(a, b)| (a.into(), b.into())).into()).unwrap(),
            volume: Some("pvc".into()),
            ..Record::default()
        };
        assert_eq!(record.origin(), blake3::hash(br#"[[null,"pvc"],{"write":"ALL"}]"#));
    }
}
