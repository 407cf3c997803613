//! Routes calls, and answers those about the driver itself.

use std::time::Duration;

use prost::Message;

use crate::controller::Controller;
use crate::messages::{Capabilities, Capability, Empty, Kind, PluginInfo};
use crate::node::Node;
use crate::status::{Answer, Code};

const NAME: &str = "dfs.csi";

const CONTROLLER_SERVICE: i32 = 1;
const ONLINE_EXPANSION: i32 = 1;

/// Creating, listing, capacity, snapshots, their list, clones, expansion, and the access modes that
/// tell one pod from several on a node.
const OF_CONTROLLER: [i32; 8] = [1, 3, 4, 5, 6, 7, 9, 13];

/// Statistics, the condition of a volume, those access modes, and the health of a volume.
const OF_NODE: [i32; 4] = [2, 4, 5, 7];

#[derive(Debug)]
pub enum Service {
    Controller(Controller),
    Node(Node),
}

fn unary<Q: Message + Default, A: Message>(bytes: &[u8], work: impl FnOnce(&Q) -> Answer<A>) -> Answer<Vec<u8>> {
    let request = Q::decode(bytes).map_err(|error| Code::InvalidArgument.because(error))?;
    Ok(work(&request)?.encode_to_vec())
}

fn capabilities(kinds: &[i32]) -> Capabilities {
    let capabilities = kinds.iter().map(|&kind| Capability {
        service_or_call: Some(Kind { kind }),
        expansion: None,
    });
    Capabilities {
        capabilities: capabilities.collect(),
    }
}

impl Service {
    /// May block for as long as the work takes.
    pub(crate) fn call(&self, method: &str, bytes: &[u8]) -> Answer<Vec<u8>> {
        let name = method.strip_prefix("/csi.v1.").unwrap_or_default();
        match (self, name) {
            (_, "Identity/GetPluginInfo") => {
                let (name, vendor_version) = (NAME.into(), env!("CARGO_PKG_VERSION").into());
                Ok(PluginInfo { name, vendor_version }.encode_to_vec())
            }
            (_, "Identity/GetPluginCapabilities") => {
                let mut all = capabilities(&[CONTROLLER_SERVICE]);
                all.capabilities.push(Capability {
                    service_or_call: None,
                    expansion: Some(Kind { kind: ONLINE_EXPANSION }),
                });
                Ok(all.encode_to_vec())
            }
            // A restart of the driver cures nothing that is wrong with the cluster.
            (_, "Identity/Probe") => Ok(Empty {}.encode_to_vec()),
            (Self::Controller(_), "Controller/ControllerGetCapabilities") => {
                Ok(capabilities(&OF_CONTROLLER).encode_to_vec())
            }
            (Self::Controller(it), "Controller/CreateVolume") => unary(bytes, |request| it.create(request)),
            (Self::Controller(it), "Controller/DeleteVolume") => unary(bytes, |request| it.delete(request)),
            (Self::Controller(it), "Controller/ValidateVolumeCapabilities") => {
                unary(bytes, |request| it.validate(request))
            }
            (Self::Controller(it), "Controller/ListVolumes") => unary(bytes, |request| it.list(request)),
            (Self::Controller(it), "Controller/GetCapacity") => unary(bytes, |request| it.capacity(request)),
            (Self::Controller(it), "Controller/ControllerExpandVolume") => unary(bytes, |request| it.expand(request)),
            (Self::Controller(it), "Controller/CreateSnapshot") => unary(bytes, |request| it.create_snapshot(request)),
            (Self::Controller(it), "Controller/DeleteSnapshot") => unary(bytes, |request| it.delete_snapshot(request)),
            (Self::Controller(it), "Controller/ListSnapshots") => unary(bytes, |request| it.list_snapshots(request)),
            (Self::Node(_), "Node/NodeGetCapabilities") => Ok(capabilities(&OF_NODE).encode_to_vec()),
            (Self::Node(it), "Node/NodeGetInfo") => Ok(it.info().encode_to_vec()),
            (Self::Node(it), "Node/NodePublishVolume") => unary(bytes, |request| it.publish(request)),
            (Self::Node(it), "Node/NodeUnpublishVolume") => unary(bytes, |request| it.unpublish(request)),
            (Self::Node(it), "Node/NodeGetVolumeStats") => unary(bytes, |request| it.stats(request)),
            (Self::Node(it), "Node/NodeGetVolumeHealth") => unary(bytes, |request| it.health(request)),
            _ => Err(Code::Unimplemented.because(method)),
        }
    }

    /// Does what no call has asked for, or has waited for. Returns when to do that again.
    pub(crate) fn sweep(&self) -> Duration {
        match self {
            Self::Controller(it) => it.sweep(),
            Self::Node(it) => it.sweep(),
        }
    }
}
