//! Offsets in the listing of a directory that this mount has to itself.
//!
//! The group's cookies are keyed hashes, which a mount cannot compute. These depend only on the
//! names, so a listing can go on through another handle, as an NFS server's does.

use std::ops::Range;

use dfs_client::Client;
use dfs_common::wire::namespace::{ListedName, NAMES_MAX};
use dfs_common::{InodeId, Result};

/// One in eight million of the group's cookies lies here too.
const RANGE: Range<u64> = 1 << 62..(1 << 62) + (1 << 40);

/// FNV-1a, because the next release must compute the same.
fn hash(name: &[u8]) -> u64 {
    let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    name.iter().fold(0xcbf2_9ce4_8422_2325, mix)
}

/// Gives the names these cookies, and sorts them by those.
pub(crate) fn number(mut names: Vec<ListedName>) -> Vec<ListedName> {
    for name in &mut names {
        // The upper half of the range is for names that collide.
        name.cookie = RANGE.start + hash(name.name.as_bytes()) % ((RANGE.end - RANGE.start) / 2);
    }
    names.sort_unstable_by(|one, other| (one.cookie, &one.name).cmp(&(other.cookie, &other.name)));
    let mut last = 0;
    for name in &mut names {
        last = name.cookie.max(last + 1);
        name.cookie = last;
    }
    names
}

/// All names of the directory, if `offset` is from such a listing.
pub(crate) async fn listing_of(client: &Client, inode: InodeId, offset: u64) -> Result<Option<Vec<ListedName>>> {
    if !RANGE.contains(&offset) {
        return Ok(None);
    } else if let Some(names) = client.own_names(inode) {
        return Ok(Some(number(names)));
    }
    let (next, _) = client.read_names(inode, offset - 1, 1).await?;
    if next.first().is_some_and(|name| name.cookie == offset) {
        return Ok(None);
    }
    let mut all: Vec<ListedName> = Vec::new();
    loop {
        let after = all.last().map_or(0, |last| last.cookie);
        let (names, end) = client.read_names(inode, after, NAMES_MAX as u32).await?;
        all.extend(names);
        if end {
            return Ok(Some(number(all)));
        }
    }
}
