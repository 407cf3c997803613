//! The allocator of the `dfs` program. Its entry points are compiled in the crate that declares it,
//! and the gate does not optimise dfs-cli.

/// Requests allocate many small and a few large buffers on one thread and free them on another.
/// This allocator takes half the time of the system's for that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
