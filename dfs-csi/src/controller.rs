//! Makes, expands and removes volumes. Each call can be repeated, also after it was cut off.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::cluster::{Cluster, wait};
use crate::layout::{Layout, Name, Turns, flags_for, page};
use crate::messages::{
    Capacity, CapacityRange, Confirmation, ContentSource, CreateVolume, Empty, ExpandVolume, Id, List, OneVolume,
    ValidateCapabilities, Validation, Volume, VolumeCapability, Volumes,
};
use crate::status::{Answer, Code, required};

/// For a request without a size.
const DEFAULT_BYTES: i64 = 1 << 30;

/// On a volume's directory: a hash of the source and the parameters with which it was made.
const ORIGIN: &str = "user.csi.origin";

/// Parameters of a storage class, which are options of `dfs volume create` and `dfs policy set`.
const OF_VOLUME: [&str; 2] = ["inodes", "owner"];
const OF_POLICY: [&str; 3] = ["profile", "read", "write"];

#[derive(Debug)]
pub struct Controller {
    layout: Layout,
    file: PathBuf,
    busy: Turns,
}

/// One call to the controller.
pub(crate) struct Call<'a> {
    pub(crate) layout: &'a Layout,
    pub(crate) busy: &'a Turns,
    pub(crate) cluster: &'a Cluster,
}

fn size_in(range: Option<&CapacityRange>) -> Answer<i64> {
    match range.map_or((0, 0), |it| (it.required_bytes, it.limit_bytes)) {
        (..0, _) | (_, ..0) => Err(Code::InvalidArgument.because("a size is negative")),
        (0, 0) => Ok(DEFAULT_BYTES),
        (0, limit) => Ok(limit.min(DEFAULT_BYTES)),
        (required, limit) if limit == 0 || required <= limit => Ok(required),
        _ => Err(Code::OutOfRange.because("the required size is above the limit")),
    }
}

/// `Ok(Err)`: dfs cannot offer one of them.
fn check(capabilities: &[VolumeCapability]) -> Answer<Result<(), String>> {
    if capabilities.is_empty() {
        return Err(Code::InvalidArgument.because("the capabilities are missing"));
    }
    Ok(capabilities.iter().try_for_each(|it| flags_for(it).map(drop)))
}

fn options(parameters: &BTreeMap<String, String>, keys: &[&str]) -> Vec<String> {
    let chosen = parameters.iter().filter(|(key, _)| keys.contains(&key.as_str()));
    chosen.map(|(key, value)| format!("--{key}={value}")).collect()
}

impl Controller {
    /// `layout` begins at the root of the cluster, which `file` describes.
    #[must_use]
    pub fn new(layout: Layout, file: PathBuf) -> Self {
        let busy = Turns::default();
        Self { layout, file, busy }
    }

    pub(crate) fn call<T>(&self, work: impl FnOnce(Call<'_>) -> Answer<T>) -> Answer<T> {
        let Self { layout, file, busy } = self;
        Cluster::with(file, |cluster| work(Call { layout, busy, cluster }))
    }
}

fn size_of_volume(volume: &dfs_common::VolumeInfo) -> i64 {
    volume.limits.bytes.unwrap_or(0).try_into().unwrap_or(i64::MAX)
}

impl Call<'_> {
    pub(crate) fn existing(&self, id: &str) -> Answer<Name> {
        self.layout.existing(id, |path| self.cluster.exists(path))
    }

    /// The sizes of the driver's volumes, also of unfinished and deleted ones. 0: it has no limit.
    pub(crate) fn sizes(&self) -> Answer<BTreeMap<Name, i64>> {
        let all = wait(async { Ok(self.cluster.admin().client().await?.volumes().await?) })?.into_iter();
        let own = all.filter_map(|it| Some((self.layout.name_of(it.path.as_ref())?, size_of_volume(&it))));
        Ok(own.collect())
    }

    /// The same for one. `None`: its directory is missing, or is no volume yet.
    fn size(&self, name: &Name) -> Answer<Option<i64>> {
        let path = self.layout.volume(name);
        if !self.cluster.exists(&path)? {
            return Ok(None);
        }
        let directory = wait(self.cluster.at(&path).look_up())?;
        let volume = wait(async { Ok(self.cluster.admin().client().await?.volume(directory.volume).await?) })?;
        Ok(volume
            .filter(|it| it.root == directory.inode)
            .map(|it| size_of_volume(&it)))
    }

    pub(crate) fn create(&self, request: &CreateVolume) -> Answer<OneVolume> {
        let name = Name::of(required("the name", &request.name)?);
        check(&request.capabilities)?.map_err(|why| Code::InvalidArgument.because(why))?;
        let mut parameters = request.parameters.clone();
        parameters.retain(|key, _| !key.starts_with("csi.storage.k8s.io/"));
        let known = [&OF_VOLUME[..], &OF_POLICY].concat();
        let unknown = parameters.keys().find(|key| !known.contains(&key.as_str()));
        if let Some(key) = unknown.or_else(|| request.mutable_parameters.keys().next()) {
            let known = known.join(", ");
            return Err(Code::InvalidArgument.because(format!("there is no parameter {key:?}; there are: {known}")));
        }
        let mut bytes = size_in(request.capacity_range.as_ref())?;
        let source = request.source.clone().unwrap_or_default();
        let ids = [&source.snapshot, &source.volume].map(|it| it.as_ref().map(|it| &it.id));
        let origin = blake3::hash(serde_json::json!([ids, parameters]).to_string().as_bytes());

        let _turn = self.busy.take(&name)?;
        if self.cluster.exists(&self.layout.data(&name))? {
            let found = wait(self.cluster.at(&self.layout.volume(&name)).xattr(ORIGIN))?;
            bytes = self.size(&name)?.unwrap_or(0);
            let range = request.capacity_range.clone().unwrap_or_default();
            if origin != found[..] || bytes < range.required_bytes || (1..bytes).contains(&range.limit_bytes) {
                return Err(Code::AlreadyExists.because(format!("{name} has another size, source or parameters")));
            }
        } else if let Err(failure) = self.make(&name, (bytes, &parameters), &source, origin.as_bytes()) {
            // Kubernetes deletes only volumes that it has got.
            let _ = self.discard(&name);
            return Err(failure);
        }
        let volume = Some(Volume {
            capacity_bytes: bytes,
            id: name.to_string(),
            source: request.source.clone(),
        });
        Ok(OneVolume { volume })
    }

    fn make(
        &self,
        name: &Name,
        (bytes, parameters): (i64, &BTreeMap<String, String>),
        source: &ContentSource,
        origin: &[u8],
    ) -> Answer<()> {
        let (path, filling) = (self.layout.volume(name), self.layout.filling(name));
        let root = self.layout.mount.join(&self.layout.root);
        // Users of the nodes have no business there.
        wait(self.cluster.at(&root).make_directories(0o700))?;
        self.remove_tree(&filling)?;
        let verb = if self.size(name)?.is_some() {
            "volume set"
        } else {
            "volume create"
        };
        let limits = [options(parameters, &OF_VOLUME), vec![format!("--bytes={bytes}")]].concat();
        self.cluster.run(verb, &path, &limits)?;
        let policy = options(parameters, &OF_POLICY);
        if !policy.is_empty() {
            self.cluster.run("policy set", &path, &policy)?;
        }
        wait(self.cluster.at(&path).set_xattr(ORIGIN, origin, &|_| None))?;
        match (&source.snapshot, &source.volume) {
            (Some(snapshot), _) => self.copy_snapshot(&snapshot.id, &filling)?,
            (_, Some(volume)) => self.copy_volume(&volume.id, name)?,
            // Pods run with any uid, unless the volume has an owner.
            _ => {
                let (owner, directory) = (wait(self.cluster.at(&path).look_up())?, self.cluster.at(&filling));
                wait(directory.make_directories(if parameters.contains_key("owner") { 0o755 } else { 0o777 }))?;
                wait(directory.set_owner(owner.uid, Some(owner.gid)))?;
            }
        }
        self.cluster.rename(&filling, &self.layout.data(name))
    }

    pub(crate) fn delete(&self, request: &Id) -> Answer<Empty> {
        if let Some(name) = Name::parse(required("the volume's id", &request.id)?) {
            let (_turn, data) = (self.busy.take(&name)?, self.layout.data(&name));
            if self.cluster.exists(&data)? {
                self.cluster.rename(&data, &self.layout.filling(&name))?;
            }
            self.discard(&name)?;
        }
        Ok(Empty {})
    }

    /// Removes what is left of a volume without `data`. Its snapshots outlive it, and the last one
    /// takes the empty volume along.
    pub(crate) fn discard(&self, name: &Name) -> Answer<()> {
        let path = self.layout.volume(name);
        if !self.cluster.exists(&path)? || self.cluster.exists(&self.layout.data(name))? {
            return Ok(());
        }
        self.remove_tree(&self.layout.filling(name))?;
        if self.size(name)?.is_none() {
            return wait(self.cluster.at(&path).remove());
        } else if self.remove_scaffolding(name)? == 0 {
            self.cluster.run("volume remove", &path, &["--with-files".into()])?;
        }
        Ok(())
    }

    fn remove_tree(&self, path: &Path) -> Answer<()> {
        if self.cluster.exists(path)? {
            self.cluster.run("removal start", path, &["--wait".into()])?;
        }
        Ok(())
    }

    pub(crate) fn expand(&self, request: &ExpandVolume) -> Answer<Capacity> {
        required("the volume's id", &request.volume_id)?;
        let range = request.capacity_range.as_ref();
        let wanted = size_in(Some(
            range.ok_or_else(|| Code::InvalidArgument.because("the size is missing"))?,
        ))?;
        let name = self.existing(&request.volume_id)?;
        let _turn = self.busy.take(&name)?;
        let bytes = self.size(&name)?.map_or(wanted, |present| present.max(wanted));
        self.cluster
            .run("volume set", &self.layout.volume(&name), &[format!("--bytes={bytes}")])?;
        Ok(Capacity { bytes })
    }

    pub(crate) fn validate(&self, request: &ValidateCapabilities) -> Answer<Validation> {
        let id = required("the volume's id", &request.volume_id)?;
        let checked = check(&request.capabilities)?;
        self.existing(id)?;
        let capabilities = request.capabilities.clone();
        Ok(Validation {
            confirmed: checked.is_ok().then_some(Confirmation { capabilities }),
            message: checked.err().unwrap_or_default(),
        })
    }

    pub(crate) fn list(&self, request: &List) -> Answer<Volumes> {
        let (sizes, next_token) = page(self.sizes()?.into_iter().collect(), request)?;
        let mut entries = Vec::new();
        for (name, capacity_bytes) in sizes {
            let volume = Some(Volume {
                capacity_bytes,
                id: name.to_string(),
                source: None,
            });
            if self.cluster.exists(&self.layout.data(&name))? {
                entries.push(OneVolume { volume });
            }
        }
        Ok(Volumes { entries, next_token })
    }

    pub(crate) fn capacity(&self) -> Answer<Capacity> {
        let bytes = self.cluster.free_bytes()?.try_into().unwrap_or(i64::MAX);
        Ok(Capacity { bytes })
    }
}
