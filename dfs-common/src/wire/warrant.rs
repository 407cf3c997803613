//! Proof that a client or the metadata group has asked for a mutation. It travels down the chain,
//! so that no member has to take its predecessor's word.

use serde::{Deserialize, Serialize};

use crate::{ChunkIndex, CutEpoch, DataId, Result, codec};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warrant {
    /// The removal of a range that the mutation is part of; the head adds it. `None`: the mutation
    /// itself is signed.
    pub range: Option<(Vec<DataId>, ChunkIndex)>,
    pub signatures: Vec<Signature>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// The signer's, in DER.
    #[serde(with = "serde_bytes")]
    pub certificate: Vec<u8>,
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

/// The hash that is signed. It leaves out what changes on the way: the epoch, the level and the
/// volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Deed(pub [u8; 32]);

impl Deed {
    pub(super) fn of_mutation(what: &impl Serialize, payload: &[u8]) -> Result<Self> {
        let what = codec::encode(what)?;
        let mut hasher = blake3::Hasher::new_derive_key("dfs warrant of a mutation");
        Ok(Self(hasher.update(&what).update(payload).finalize().into()))
    }

    pub fn of_range(data_ids: &[DataId], from: ChunkIndex, cut: CutEpoch) -> Result<Self> {
        let what = codec::encode(&(data_ids, from, cut))?;
        Ok(Self(blake3::derive_key("dfs warrant of a range", &what)))
    }
}
