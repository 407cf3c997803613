//! Fuzzing from seeds. [`Fuzzer`] generates values of any type that serde can read, and [`decoder`]
//! damages bytes. Tests use them to check that no message and no file makes a server panic.
//! [`golden()`] checks generated messages that releases have recorded.

mod damage;
mod fuzzer;
mod golden;

pub use damage::{decoder, no_checksums};
pub use fuzzer::{Fuzzer, Refused};
pub use golden::golden;
