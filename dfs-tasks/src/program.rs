//! Which `dfs` this process runs. Releases may share a version number, so the build id tells them
//! apart.

use std::fmt::Write;
use std::fs::File;
use std::io::Read;
use std::sync::LazyLock;

use dfs_common::wire::PROTOCOL_VERSION;
use dfs_common::wire::upgrade::Program;

/// Linkers put the notes right after the headers, so that core dumps contain them.
const HEAD_BYTES: u64 = 8 << 10;

/// The type `NT_GNU_BUILD_ID` and the owner of an ELF note. The id follows them.
const NOTE: &[u8] = b"\x03\0\0\0GNU\0";

const SHOWN_BYTES: usize = 4;

#[must_use]
pub fn program() -> Program {
    static BUILD: LazyLock<String> = LazyLock::new(|| build().unwrap_or_default());
    Program {
        version: env!("CARGO_PKG_VERSION").into(),
        build: BUILD.clone(),
        protocol: PROTOCOL_VERSION,
    }
}

fn build() -> Option<String> {
    let mut head = Vec::new();
    let file = File::open("/proc/self/exe").ok()?;
    file.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    let mut places = head.windows(NOTE.len() + SHOWN_BYTES);
    let mut text = String::new();
    for byte in places.find_map(|bytes| bytes.strip_prefix(NOTE))? {
        write!(text, "{byte:02x}").ok()?;
    }
    Some(text)
}
