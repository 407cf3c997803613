//! Calls about volumes that exist: their expansion, their capabilities, their list, and the room
//! for more.

use dfs_common::{InodeId, VolumeChange, VolumeInfo, VolumeLimits};

use super::cluster::wait;
use super::paging::page;
use super::record::{Parameters, Record};
use super::sizes::{self, SizeRange, signed};
use super::{Controller, Lane};
use crate::capability;
use crate::layout::Name;
use crate::messages::{
    Capacity, Confirmation, ExpandVolume, GetCapacity, List, OneVolume, ValidateCapabilities, Validation, Volume,
    Volumes,
};
use crate::status::{Answer, Code, required};

impl Controller {
    pub(crate) fn expand(&self, request: &ExpandVolume) -> Answer<Capacity> {
        let id = required("the volume's id", &request.volume_id)?;
        let range = request.capacity_range.as_ref();
        let range = SizeRange::parse(Some(
            range.ok_or_else(|| Code::InvalidArgument.because("the size is missing"))?,
        ))?;
        if let Some(capability) = &request.capability {
            capability::access(capability)?.map_err(|why| Code::InvalidArgument.because(why))?;
        }
        let _turn = self.turns.take(id)?;
        self.call(Lane::Short, |cluster| {
            let (name, volume) = cluster.existing(id)?;
            // An administrator has lifted the limit, and any size would shrink it.
            let Some(present) = volume.limits.bytes else {
                return Ok(Capacity {
                    bytes: signed(range.least()),
                });
            };
            let bytes = range.grow(present)?;
            let follows_size = Record::read(cluster, &name)?.is_some_and(|it| !it.parameters.has("inodes"));
            let more = if follows_size { sizes::inodes_for(bytes, 0) } else { 0 };
            let limits = VolumeChange::Limits(VolumeLimits {
                bytes: Some(bytes),
                inodes: volume.limits.inodes.map(|inodes| inodes.max(more)),
            });
            cluster.ask(async |client| client.set_volume(volume.root, limits).await)?;
            Ok(Capacity { bytes: signed(bytes) })
        })
    }

    pub(crate) fn validate(&self, request: &ValidateCapabilities) -> Answer<Validation> {
        let id = required("the volume's id", &request.volume_id)?;
        let verdict = capability::required(&request.capabilities)?;
        let record = self.call(Lane::Short, |cluster| Record::read(cluster, &cluster.existing(id)?.0))?;
        let verdict = verdict.and_then(|()| {
            Parameters::among(&request.mutable_parameters, &[])?;
            let (parameters, known) = (Parameters::of_volume(&request.parameters)?, record.unwrap_or_default());
            // The sidecars add keys of their own to the context.
            let differs = |(key, value): (&String, &String)| request.context.get(key).is_some_and(|it| it != value);
            if parameters != Parameters::default() && parameters != known.parameters {
                Err("the volume is not known to have these parameters".into())
            } else if known.context().iter().any(differs) {
                Err("that is the context of another volume".into())
            } else {
                Ok(())
            }
        });
        Ok(Validation {
            confirmed: verdict.is_ok().then(|| Confirmation {
                context: request.context.clone(),
                capabilities: request.capabilities.clone(),
                parameters: request.parameters.clone(),
            }),
            message: verdict.err().unwrap_or_default(),
        })
    }

    pub(crate) fn list(&self, request: &List) -> Answer<Volumes> {
        self.call(Lane::Short, |cluster| {
            let describe = |(name, info): (Name, VolumeInfo)| {
                if !cluster.exists(&self.layout.data(&name))? {
                    return Ok(None);
                }
                let record = Record::read(cluster, &name)?.unwrap_or_default();
                let volume = Some(Volume {
                    capacity_bytes: sizes::capacity_of(&info),
                    id: name.to_string(),
                    context: record.context(),
                    source: record.source(),
                });
                Ok(Some(OneVolume { volume }))
            };
            let all = cluster.volumes()?.into_iter().map(|it| (it.0.to_string(), it));
            let (entries, next_token) = page(all, request, describe)?;
            Ok(Volumes { entries, next_token })
        })
    }

    pub(crate) fn capacity(&self, request: &GetCapacity) -> Answer<Capacity> {
        // The provisioner asks without an access mode.
        let mut capabilities = request.capabilities.clone();
        capabilities.retain(|it| it.access_mode.as_ref().is_some_and(|mode| mode.kind != 0));
        let wants_block = request.capabilities.iter().any(|it| it.block.is_some());
        if wants_block
            || capability::check(&capabilities)?.is_err()
            || Parameters::of_volume(&request.parameters).is_err()
        {
            return Ok(Capacity { bytes: 0 });
        }
        let class = Parameters::of_volume(&request.parameters)
            .ok()
            .and_then(|it| it.class().ok().flatten());
        self.call(Lane::Short, |cluster| {
            if let Some(class) = class {
                let all = wait(cluster.admin.class_list(&dfs_admin::Empty {}))?;
                let free = all
                    .iter()
                    .find(|it| it.class == class.as_str())
                    .and_then(|it| it.free_bytes);
                return Ok(Capacity {
                    bytes: free.map_or(0, signed),
                });
            }
            let found = wait(async { Ok(cluster.admin.files().await?.stat_fs(InodeId::ROOT).await?) })?;
            Ok(Capacity {
                bytes: signed(found.free_bytes),
            })
        })
    }
}
