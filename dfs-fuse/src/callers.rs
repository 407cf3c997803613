//! Whether the numbers of threads in requests lead to those threads in /proc.
//!
//! The kernel numbers callers as the pid namespace does in which the mount was made, and gives 0 to
//! those outside it. The numbers mean other threads to a process that has taken the mount over in
//! another namespace, and to one whose /proc is of another namespace. Such a process treats every
//! caller as [`UNSEEN`].

use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};

use fuser::Request;

pub(crate) use crate::processes::UNSEEN;
use crate::processes::field;

/// A process serves one mount.
static ARE_VISIBLE: AtomicBool = AtomicBool::new(true);

/// Identifies a pid namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct PidNamespace(u64);

impl PidNamespace {
    pub(crate) fn own() -> Option<Self> {
        Some(Self(std::fs::metadata("/proc/self/ns/pid").ok()?.ino()))
    }
}

/// Must precede the first request. `of_mount` is the namespace in which the mount was made.
pub(crate) fn begin(of_mount: Option<PidNamespace>) {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    // It has a number for the namespace of /proc, and one for each below that down to the own.
    let is_own_proc = field(&status, "NSpid").is_none_or(|numbers| numbers.split_whitespace().count() == 1);
    ARE_VISIBLE.store(is_own_proc && of_mount == PidNamespace::own(), Ordering::Relaxed);
}

/// A number from the kernel, or [`UNSEEN`].
pub(crate) fn checked(number: u32) -> u32 {
    if ARE_VISIBLE.load(Ordering::Relaxed) {
        number
    } else {
        UNSEEN
    }
}

pub(crate) fn thread(request: &Request) -> u32 {
    checked(request.pid())
}
