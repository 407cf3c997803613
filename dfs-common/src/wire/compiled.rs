//! Compiles the codecs of the top-level messages in this crate, for all others (see `codec.rs`).

use std::hint::black_box;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::keys::{KeyRequest, KeyResponse};
use super::members::{GuestRequest, GuestResponse};
use super::meta::{MetaRequest, MetaResponse};
use super::storage::{StorageRequest, StorageResponse};
use crate::codec::{decode_within, encode};
use crate::error::Result;
use crate::units::{MAX_ANSWER_SIZE_BYTES, MAX_HEADER_SIZE_BYTES};

fn codec<const LIMIT: usize, T: Serialize + DeserializeOwned>() {
    black_box(encode::<T> as fn(&T) -> Result<Vec<u8>>);
    black_box(decode_within::<LIMIT, T> as fn(&[u8]) -> Result<T>);
}

/// Nobody calls this. It is public so that the compiler does not drop it.
#[inline(never)]
pub fn codecs() {
    codec::<MAX_HEADER_SIZE_BYTES, MetaRequest>();
    codec::<MAX_ANSWER_SIZE_BYTES, MetaResponse>();
    codec::<MAX_HEADER_SIZE_BYTES, KeyRequest>();
    codec::<MAX_ANSWER_SIZE_BYTES, KeyResponse>();
    codec::<MAX_HEADER_SIZE_BYTES, StorageRequest>();
    codec::<MAX_ANSWER_SIZE_BYTES, StorageResponse>();
    codec::<MAX_HEADER_SIZE_BYTES, GuestRequest>();
    codec::<MAX_HEADER_SIZE_BYTES, GuestResponse>();
}
