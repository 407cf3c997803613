//! Has the linker merge identical functions, because each crate compiles its own copy of generic
//! code. LLD can do that and GNU ld cannot, so an empty program is linked first.

use std::env::{var, var_os};
use std::path::PathBuf;
use std::process::Command;

/// At level 2 it also stores equal strings and names of symbols once.
const FOLD: &str = "-Wl,--icf=all,-O2";

fn linker_accepts(argument: &str) -> Option<bool> {
    let directory = PathBuf::from(var_os("OUT_DIR")?);
    let source = directory.join("probe.rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let flags = var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let mut rustc = Command::new(var_os("RUSTC")?);
    rustc.arg(source).arg("--out-dir").arg(directory);
    rustc.arg("--target").arg(var_os("TARGET")?);
    rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.args(flags.split_terminator('\x1f'));
    rustc.arg(format!("-Clink-arg={argument}"));
    Some(rustc.output().ok()?.status.success())
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // A backtrace may name the wrong one of two merged functions, so builds for tests keep both.
    if var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_none() && linker_accepts(FOLD) == Some(true) {
        println!("cargo::rustc-link-arg-bins={FOLD}");
    }
}
