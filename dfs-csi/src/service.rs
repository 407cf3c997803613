//! Routes calls, and answers those about the driver itself.

use prost::Message;

use crate::controller::Controller;
use crate::messages::{Capabilities, Capability, Empty, Id, Kind, PluginInfo};
use crate::node::Node;
use crate::status::{Answer, Code};

const NAME: &str = "dfs.csi";

const CONTROLLER_SERVICE: i32 = 1;
const ONLINE_EXPANSION: i32 = 1;

/// Creating, listing, capacity, snapshots, their list, clones and expansion.
const OF_CONTROLLER: [i32; 7] = [1, 3, 4, 5, 6, 7, 9];

/// Statistics, and the condition of a volume. Kubernetes itself enforces `ReadWriteOncePod`.
const OF_NODE: [i32; 2] = [2, 4];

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
            (Self::Controller(it), _) if name.starts_with("Controller/") => {
                it.call(|it| match &name["Controller/".len()..] {
                    "ControllerGetCapabilities" => Ok(capabilities(&OF_CONTROLLER).encode_to_vec()),
                    "CreateVolume" => unary(bytes, |request| it.create(request)),
                    "DeleteVolume" => unary(bytes, |request| it.delete(request)),
                    "ValidateVolumeCapabilities" => unary(bytes, |request| it.validate(request)),
                    "ListVolumes" => unary(bytes, |request| it.list(request)),
                    "GetCapacity" => unary(bytes, |Empty {}| it.capacity()),
                    "ControllerExpandVolume" => unary(bytes, |request| it.expand(request)),
                    "CreateSnapshot" => unary(bytes, |request| it.create_snapshot(request)),
                    "DeleteSnapshot" => unary(bytes, |request| it.delete_snapshot(request)),
                    "ListSnapshots" => unary(bytes, |request| it.list_snapshots(request)),
                    _ => Err(Code::Unimplemented.because(method)),
                })
            }
            (Self::Node(_), "Node/NodeGetCapabilities") => Ok(capabilities(&OF_NODE).encode_to_vec()),
            (Self::Node(it), "Node/NodeGetInfo") => Ok(Id { id: it.id.clone() }.encode_to_vec()),
            (Self::Node(it), "Node/NodePublishVolume") => unary(bytes, |request| it.publish(request)),
            (Self::Node(it), "Node/NodeUnpublishVolume") => unary(bytes, |request| it.unpublish(request)),
            (Self::Node(it), "Node/NodeGetVolumeStats") => unary(bytes, |request| it.stats(request)),
            _ => Err(Code::Unimplemented.because(method)),
        }
    }
}
