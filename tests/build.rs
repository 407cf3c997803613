//! Sets the number of threads for the tests of this package.
//!
//! `turn.rs` limits how many clusters run at the same time, and a test keeps its thread while it
//! waits for its turn. With few threads, all but one are soon taken by tests that must run alone,
//! and the others run one by one instead of in pairs.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Cargo also passes this variable to the test programs that it starts.
    println!("cargo::rustc-env=RUST_TEST_THREADS=16");
}
