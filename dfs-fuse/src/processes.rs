//! What procfs tells about the threads that talk to this mount.

use std::fs;
use std::time::Duration;

use dfs_common::InodeId;
use tokio::time::Instant;

/// Any of the threads that this process cannot look at.
pub(crate) const UNSEEN: u32 = 0;

/// A thread that has run for this long is past the few steps that follow a request or an answer.
const STEPS_NS: u64 = 200_000;

/// How long a thread may wait for a processor before it is no longer waited for.
const PATIENCE: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(1);

/// A thread that was woken usually gets a processor within this time.
const UNSEEN_PAUSE: Duration = Duration::from_millis(2);

/// Waits until a thread that was woken before this call has had a processor.
pub(crate) async fn has_run(thread: u32) {
    if thread == UNSEEN {
        return tokio::time::sleep(UNSEEN_PAUSE).await;
    }
    let until = Instant::now() + PATIENCE;
    let mut first_ns = None;
    while let Some(ns) = runtime_if_runnable(thread) {
        if ns.saturating_sub(*first_ns.get_or_insert(ns)) >= STEPS_NS || Instant::now() >= until {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// `None` if the thread sleeps, has ended, or cannot be seen.
fn runtime_if_runnable(thread: u32) -> Option<u64> {
    // procfs answers from memory, so this does not block.
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    field(&status, "State").filter(|state| state.starts_with('R'))?;
    let times = fs::read_to_string(format!("/proc/{thread}/schedstat")).ok()?;
    times.split_whitespace().next()?.parse().ok()
}

/// A line of `/proc/TID/status`.
pub(crate) fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    let value = |line: &'a str| line.strip_prefix(name)?.strip_prefix(':');
    status.lines().find_map(value).map(str::trim)
}

/// The threads of this process that read the kernel's requests.
pub(crate) fn fuse_threads() -> Vec<u32> {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    // fuser's other threads have a word in place of the number.
    let is_reader = |name: Vec<u8>| {
        name.strip_prefix(b"fuser-")
            .and_then(<[u8]>::first)
            .is_some_and(u8::is_ascii_digit)
    };
    let is_fusers = |thread: &fs::DirEntry| fs::read(thread.path().join("comm")).is_ok_and(is_reader);
    threads
        .filter(is_fusers)
        .filter_map(|thread| thread.file_name().to_str()?.parse().ok())
        .collect()
}

pub(crate) fn own_thread() -> Option<u32> {
    fs::read_link("/proc/thread-self")
        .ok()?
        .file_name()?
        .to_str()?
        .parse()
        .ok()
}

/// The files on this device that a process has mapped shared and writable. This waits while the
/// process changes its mappings.
pub(crate) fn mapped_by(process: u32, device: (u32, u32)) -> Vec<InodeId> {
    let maps = fs::read(format!("/proc/{process}/maps")).unwrap_or_default();
    mapped_in(&String::from_utf8_lossy(&maps), device)
}

fn mapped_in(maps: &str, device: (u32, u32)) -> Vec<InodeId> {
    let inode_of = |line: &str| {
        let mut words = line.split_whitespace();
        let (access, (major, minor)) = (words.nth(1)?, words.nth(1)?.split_once(':')?);
        let found = (
            u32::from_str_radix(major, 16).ok()?,
            u32::from_str_radix(minor, 16).ok()?,
        );
        let inode = InodeId(words.next()?.parse().ok()?);
        (found == device && access.contains('w') && access.ends_with('s')).then_some(inode)
    };
    maps.lines().filter_map(inode_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shared_writable_mappings_of_this_mount_count() {
        let maps = "1000-2000 rw-s 00000000 00:2f 7 /mnt/a b
2000-3000 r--s 00000000 00:2f 8 /mnt/read
3000-4000 rw-p 00000000 00:2f 9 /mnt/private
4000-5000 rw-s 00000000 fe:00 10 /other
5000-6000 rw-p 00000000 00:00 0";
        assert_eq!(mapped_in(maps, (0, 47)), [InodeId(7)]);
    }
}
