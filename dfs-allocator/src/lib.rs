//! The allocator of the `dfs` program. Its entry points are compiled in the crate that declares it,
//! and the gate does not optimise dfs-cli.

use std::ffi::c_long;

/// Requests allocate many small and a few large buffers on one thread and free them on another.
/// This allocator takes half the time of the system's for that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Larger buffers come straight from the kernel. Each FUSE thread has a zeroed one just above this
/// size and uses little of it, and zeroing reused memory would touch all of it.
const REUSED_MAX_KIB: c_long = 16 << 10;

/// Call this once, when the program starts.
pub fn configure() {
    mimalloc::option_set(mimalloc::sys::mi_option_arena_max_object_size, REUSED_MAX_KIB);
}
