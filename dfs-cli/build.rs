//! Makes the shipped program smaller without changing its code. Not every linker can do that, so
//! each argument is first tried on an empty program.

use std::env::{var, var_os};
use std::path::PathBuf;
use std::process::Command;

/// Merges identical functions, because each crate compiles its own copy of generic code. At level
/// 2, LLD also stores equal strings and names of symbols once.
const FOLD: &str = "-Wl,--icf=all,-O2";
/// Has GCC remove the labels of unwinding tables, which neither backtraces nor profiles read.
const DROP_LABELS: &str = concat!("-specs=", env!("CARGO_MANIFEST_DIR"), "/labels.specs");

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
    println!("cargo::rerun-if-changed=labels.specs");
    // A backtrace may name the wrong one of two merged functions, so builds for tests keep both.
    if var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        return;
    }
    for argument in [FOLD, DROP_LABELS] {
        if linker_accepts(argument) == Some(true) {
            println!("cargo::rustc-link-arg-bins={argument}");
        }
    }
}
