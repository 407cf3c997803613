//! Feeds damaged bytes to the decoders of private rows. dfs-fuzz tests the public ones.

use dfs_common::codec;
use dfs_fuzz::{Fuzzer, decoder, no_checksums};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::rows::{SecretRow, SignerRow};
use crate::state::rows::{AuditRow, FormatRow, SessionRow};
use crate::volumes::VolumeRow;

/// serde reserves at most 1 MiB for a sequence before it reads the first element, and sequences may
/// be nested.
const MEMORY_BYTES: u64 = 8 << 20;

fn encoded<T: Serialize + DeserializeOwned>() {
    let made = (0..64).filter_map(|seed| codec::encode(&Fuzzer::new(seed).make::<T>()).ok());
    let samples: Vec<Vec<u8>> = made.filter(|bytes| bytes.len() < 1 << 10).take(4).collect();
    assert_eq!(samples.len(), 4, "most samples are too long");
    decoder(&samples, MEMORY_BYTES, no_checksums, codec::decode::<T>);
}

#[test]
fn damaged_rows() {
    encoded::<AuditRow>();
    encoded::<FormatRow>();
    encoded::<SecretRow>();
    encoded::<SessionRow>();
    encoded::<SignerRow>();
    encoded::<VolumeRow>();
}
