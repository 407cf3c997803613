//! What Kubernetes may ask of a volume: access modes and mount flags.

use rustix::mount::MountFlags;

use crate::messages::VolumeCapability;
use crate::status::{Answer, Code};

const FILE_SYSTEM_TYPES: [&str; 4] = ["", "dfs", "fuse", "fuse.dfs"];

/// How a volume is bound into a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Access {
    /// Read-only and no programs, where that is asked for.
    pub(crate) flags: MountFlags,
    /// No other pod on the node may have the volume.
    pub(crate) is_exclusive: bool,
}

/// `Ok(Err)`: the capability is complete, but dfs cannot offer it.
pub(crate) fn access(capability: &VolumeCapability) -> Answer<Result<Access, String>> {
    let mode = capability.access_mode.as_ref().map_or(0, |mode| mode.kind);
    if mode == 0 || (capability.mount.is_none() && capability.block.is_none()) {
        return Err(Code::InvalidArgument.because("a capability needs an access mode and an access type"));
    }
    let Some(mount) = &capability.mount else {
        return Ok(Err("dfs has no block volumes; use volumeMode: Filesystem".into()));
    };
    // In the order of `AccessMode.Mode`: a writer on one node, a reader there, readers anywhere,
    // one writer among them, writers anywhere, one pod that writes, and writers on one node.
    let (mut flags, is_exclusive) = match mode {
        1 | 6 => (MountFlags::empty(), true),
        2 => (MountFlags::RDONLY, true),
        3 => (MountFlags::RDONLY, false),
        4 | 5 | 7 => (MountFlags::empty(), false),
        other => return Ok(Err(format!("the access mode {other} is not known"))),
    };
    for flag in mount.mount_flags.iter().flat_map(|flags| flags.split(',')) {
        // A value may be a secret.
        flags |= match flag.split('=').next().unwrap_or_default().trim() {
            "ro" => MountFlags::RDONLY,
            "noexec" => MountFlags::NOEXEC,
            "" | "rw" | "defaults" | "exec" | "nosuid" | "nodev" | "noatime" | "nodiratime" => MountFlags::empty(),
            other => {
                return Ok(Err(format!(
                    "{other:?} is no option of one volume; those are ro and noexec"
                )));
            }
        };
    }
    Ok(Ok(Access { flags, is_exclusive }))
}

/// The same for all capabilities of a volume. Only these are held to the type of file system, since
/// volumes of earlier releases may name another.
pub(crate) fn check(capabilities: &[VolumeCapability]) -> Answer<Result<(), String>> {
    let mut verdict = Ok(());
    for capability in capabilities {
        let kind = capability.mount.as_ref().map_or("", |mount| &mount.fs_type);
        verdict = verdict.and(access(capability)?.map(drop));
        if !FILE_SYSTEM_TYPES.contains(&kind) {
            verdict = verdict.and(Err(format!("the file system is dfs, not {kind:?}; leave the type out")));
        }
    }
    Ok(verdict)
}

pub(crate) fn required(capabilities: &[VolumeCapability]) -> Answer<Result<(), String>> {
    if capabilities.is_empty() {
        return Err(Code::InvalidArgument.because("the capabilities are missing"));
    }
    check(capabilities)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::{Empty, Kind, MountAccess};

    fn mount(kind: i32, fs_type: &str, flag: &str) -> VolumeCapability {
        VolumeCapability {
            block: None,
            mount: Some(MountAccess {
                fs_type: fs_type.into(),
                mount_flags: vec![flag.into()],
                volume_mount_group: String::new(),
            }),
            access_mode: Some(Kind { kind }),
        }
    }

    #[test]
    fn an_incomplete_capability_is_an_error_and_a_foreign_one_a_refusal() {
        let block = VolumeCapability {
            block: Some(Empty {}),
            mount: None,
            ..mount(5, "", "")
        };
        for refused in [
            block,
            mount(8, "", ""),
            mount(5, "ext4", ""),
            mount(5, "", "key=secret"),
        ] {
            let why = check(&[mount(5, "dfs", ""), refused]).unwrap().unwrap_err();
            assert!(!why.contains("secret"), "{why}");
        }
        for incomplete in [VolumeCapability::default(), mount(0, "", "")] {
            assert_eq!(check(&[incomplete]).unwrap_err().code, Code::InvalidArgument);
        }
        let reader = access(&mount(3, "ext4", "noexec, nodev")).unwrap().unwrap();
        assert_eq!(reader.flags, MountFlags::RDONLY | MountFlags::NOEXEC);
        assert!(!reader.is_exclusive && access(&mount(6, "", "")).unwrap().unwrap().is_exclusive);
    }
}
