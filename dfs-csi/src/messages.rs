//! The messages of `csi.v1`, with the fields that this driver uses. Protocol Buffers know only
//! numbers, so messages of one shape share a type. Secrets are never decoded.

use std::collections::BTreeMap;

use prost::Message;

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Empty {}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct PluginInfo {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, tag = "2")]
    pub(crate) vendor_version: String,
}

/// A message whose only field is an enum.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Kind {
    #[prost(int32, tag = "1")]
    pub(crate) kind: i32,
}

/// Of the plugin, the controller or a node.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Capability {
    #[prost(message, optional, tag = "1")]
    pub(crate) service_or_call: Option<Kind>,
    #[prost(message, optional, tag = "2")]
    pub(crate) expansion: Option<Kind>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Capabilities {
    #[prost(message, repeated, tag = "1")]
    pub(crate) capabilities: Vec<Capability>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct CapacityRange {
    #[prost(int64, tag = "1")]
    pub(crate) required_bytes: i64,
    #[prost(int64, tag = "2")]
    pub(crate) limit_bytes: i64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct MountAccess {
    #[prost(string, tag = "1")]
    pub(crate) fs_type: String,
    #[prost(string, repeated, tag = "2")]
    pub(crate) mount_flags: Vec<String>,
    #[prost(string, tag = "3")]
    pub(crate) volume_mount_group: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct VolumeCapability {
    #[prost(message, optional, tag = "1")]
    pub(crate) block: Option<Empty>,
    #[prost(message, optional, tag = "2")]
    pub(crate) mount: Option<MountAccess>,
    #[prost(message, optional, tag = "3")]
    pub(crate) access_mode: Option<Kind>,
}

/// A message whose first field names a volume, a snapshot or a node.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Id {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct ContentSource {
    #[prost(message, optional, tag = "1")]
    pub(crate) snapshot: Option<Id>,
    #[prost(message, optional, tag = "2")]
    pub(crate) volume: Option<Id>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct CreateVolume {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) capacity_range: Option<CapacityRange>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) capabilities: Vec<VolumeCapability>,
    #[prost(btree_map = "string, string", tag = "4")]
    pub(crate) parameters: BTreeMap<String, String>,
    #[prost(message, optional, tag = "6")]
    pub(crate) source: Option<ContentSource>,
    #[prost(btree_map = "string, string", tag = "8")]
    pub(crate) mutable_parameters: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Volume {
    #[prost(int64, tag = "1")]
    pub(crate) capacity_bytes: i64,
    #[prost(string, tag = "2")]
    pub(crate) id: String,
    #[prost(btree_map = "string, string", tag = "3")]
    pub(crate) context: BTreeMap<String, String>,
    #[prost(message, optional, tag = "4")]
    pub(crate) source: Option<ContentSource>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct OneVolume {
    #[prost(message, optional, tag = "1")]
    pub(crate) volume: Option<Volume>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct ValidateCapabilities {
    #[prost(string, tag = "1")]
    pub(crate) volume_id: String,
    #[prost(btree_map = "string, string", tag = "2")]
    pub(crate) context: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) capabilities: Vec<VolumeCapability>,
    #[prost(btree_map = "string, string", tag = "4")]
    pub(crate) parameters: BTreeMap<String, String>,
    #[prost(btree_map = "string, string", tag = "6")]
    pub(crate) mutable_parameters: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Confirmation {
    #[prost(btree_map = "string, string", tag = "1")]
    pub(crate) context: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) capabilities: Vec<VolumeCapability>,
    #[prost(btree_map = "string, string", tag = "3")]
    pub(crate) parameters: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct GetCapacity {
    #[prost(message, repeated, tag = "1")]
    pub(crate) capabilities: Vec<VolumeCapability>,
    #[prost(btree_map = "string, string", tag = "2")]
    pub(crate) parameters: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Validation {
    #[prost(message, optional, tag = "1")]
    pub(crate) confirmed: Option<Confirmation>,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

/// Of volumes or of snapshots.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct List {
    #[prost(int32, tag = "1")]
    pub(crate) max_entries: i32,
    #[prost(string, tag = "2")]
    pub(crate) starting_token: String,
    #[prost(string, tag = "3")]
    pub(crate) source_volume_id: String,
    #[prost(string, tag = "4")]
    pub(crate) snapshot_id: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Volumes {
    #[prost(message, repeated, tag = "1")]
    pub(crate) entries: Vec<OneVolume>,
    #[prost(string, tag = "2")]
    pub(crate) next_token: String,
}

/// The room that is left, or the size of a volume after its expansion.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Capacity {
    #[prost(int64, tag = "1")]
    pub(crate) bytes: i64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct ExpandVolume {
    #[prost(string, tag = "1")]
    pub(crate) volume_id: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) capacity_range: Option<CapacityRange>,
    #[prost(message, optional, tag = "4")]
    pub(crate) capability: Option<VolumeCapability>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct CreateSnapshot {
    #[prost(string, tag = "1")]
    pub(crate) source_volume_id: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(btree_map = "string, string", tag = "4")]
    pub(crate) parameters: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Timestamp {
    #[prost(int64, tag = "1")]
    pub(crate) seconds: i64,
    #[prost(int32, tag = "2")]
    pub(crate) nanos: i32,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Snapshot {
    #[prost(int64, tag = "1")]
    pub(crate) size_bytes: i64,
    #[prost(string, tag = "2")]
    pub(crate) id: String,
    #[prost(string, tag = "3")]
    pub(crate) source_volume_id: String,
    #[prost(message, optional, tag = "4")]
    pub(crate) creation_time: Option<Timestamp>,
    #[prost(bool, tag = "5")]
    pub(crate) ready_to_use: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct OneSnapshot {
    #[prost(message, optional, tag = "1")]
    pub(crate) snapshot: Option<Snapshot>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Snapshots {
    #[prost(message, repeated, tag = "1")]
    pub(crate) entries: Vec<OneSnapshot>,
    #[prost(string, tag = "2")]
    pub(crate) next_token: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Publish {
    #[prost(string, tag = "1")]
    pub(crate) volume_id: String,
    #[prost(string, tag = "4")]
    pub(crate) target_path: String,
    #[prost(message, optional, tag = "5")]
    pub(crate) capability: Option<VolumeCapability>,
    #[prost(bool, tag = "6")]
    pub(crate) readonly: bool,
}

/// A volume at a path of a node.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Publication {
    #[prost(string, tag = "1")]
    pub(crate) volume_id: String,
    #[prost(string, tag = "2")]
    pub(crate) path: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Usage {
    #[prost(int64, tag = "1")]
    pub(crate) available: i64,
    #[prost(int64, tag = "2")]
    pub(crate) total: i64,
    #[prost(int64, tag = "3")]
    pub(crate) used: i64,
    #[prost(int32, tag = "4")]
    pub(crate) unit: i32,
}

/// Kubernetes reads this up to 1.36, and [`VolumeHealth`] from then on.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Condition {
    #[prost(bool, tag = "1")]
    pub(crate) abnormal: bool,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct VolumeStats {
    #[prost(message, repeated, tag = "1")]
    pub(crate) usage: Vec<Usage>,
    #[prost(message, optional, tag = "2")]
    pub(crate) condition: Option<Condition>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct HealthStatus {
    #[prost(int32, tag = "1")]
    pub(crate) status: i32,
    #[prost(string, tag = "2")]
    pub(crate) reason: String,
    #[prost(string, tag = "3")]
    pub(crate) message: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct VolumeHealth {
    #[prost(string, tag = "1")]
    pub(crate) volume_id: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) statuses: Vec<HealthStatus>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct HealthReport {
    #[prost(message, optional, tag = "1")]
    pub(crate) health: Option<VolumeHealth>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct NodeInfo {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(int64, tag = "2")]
    pub(crate) max_volumes: i64,
}
