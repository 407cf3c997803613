//! Fuzzing from seeds. [`Fuzzer`] generates values of any type that serde can read, and [`decoder`]
//! damages bytes. Tests use them to check that no message and no file makes a server panic.

mod damage;
mod fuzzer;

pub use damage::{decoder, no_checksums};
pub use fuzzer::{Fuzzer, Refused};
