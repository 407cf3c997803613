//! Seals file data. Only clients do this.
//!
//! A block has up to 4096 bytes. Its ciphertext is as long as its plaintext; nonce and tag (28 B)
//! are stored separately. The associated data binds the block to its cluster, data id, chunk, block
//! index and key epoch, so a block that was moved, or taken from another file or cluster, does not
//! open.

use dfs_common::config::CipherLibrary;
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::namespace::WrappedKey;
use dfs_common::{BlockIndex, ChunkIndex, ClusterId, DataId, VolumeId};

use crate::aead::{Aead, KEY_SIZE_BYTES, NONCE_SIZE_BYTES, TAG_SIZE_BYTES};
use crate::error::{CryptoError, Result};
use crate::key::{FileKey, KeyBinding};
use crate::nonce::{NonceRange, NonceSource};

/// The epoch of a file's data key. Always 0, since no file is sealed again with another key.
pub(crate) const KEY_EPOCH: u32 = 0;

/// Cluster 16, data id 16, chunk 4, block 4, key epoch 4; little-endian.
const AAD_SIZE_BYTES: usize = 44;

const WRAPPED_KEY_BYTES: usize = NONCE_SIZE_BYTES + KEY_SIZE_BYTES + TAG_SIZE_BYTES;

/// Seals and opens the blocks of one file.
#[derive(derive_more::Debug)]
#[debug("BlockCipher(..)")]
pub struct BlockCipher {
    aead: Aead,
    aad: [u8; AAD_SIZE_BYTES],
    library: CipherLibrary,
    key: FileKey,
    /// Without a volume, since a clone from the trash may come back in another.
    binding: KeyBinding,
}

impl BlockCipher {
    pub fn new(
        library: CipherLibrary,
        cluster: ClusterId,
        data: DataId,
        key: &FileKey,
        key_epoch: u32,
    ) -> Result<Self> {
        let mut aad = [0; AAD_SIZE_BYTES];
        aad[..16].copy_from_slice(&cluster.0);
        aad[16..32].copy_from_slice(&data.to_bytes());
        aad[40..].copy_from_slice(&key_epoch.to_le_bytes());
        // The order is cluster, data id, chunk, block, epoch. `aad` fills in chunk and block.
        Ok(Self {
            aead: Aead::new(library, key.bytes())?,
            aad,
            library,
            key: key.clone(),
            binding: KeyBinding {
                cluster,
                volume: VolumeId::DEFAULT,
                data,
            },
        })
    }

    /// The key of `base`, which only this file's key opens.
    pub fn wrap_base(&self, base: &Self) -> Result<WrappedKey> {
        self.wrap_base_at(base, base.binding.data)
    }

    /// The same for a base that lies under the data id `stored`. If its file has moved, its seals
    /// are bound to another, which follows the key.
    pub fn wrap_base_at(&self, base: &Self, stored: DataId) -> Result<WrappedKey> {
        let mut wrapped = self.key.base_kek().wrap(self.library, base.binding, 0, &base.key)?;
        if base.binding.data != stored {
            wrapped.bytes.extend(base.binding.data.to_bytes());
        }
        Ok(wrapped)
    }

    /// The cipher of the base that this file shows.
    pub fn open_base(&self, stored: DataId, wrapped: &WrappedKey) -> Result<Self> {
        let (mut data, mut wrapped) = (stored, wrapped.clone());
        if let Some((key, identity)) = wrapped.bytes.split_last_chunk()
            && key.len() == WRAPPED_KEY_BYTES
        {
            data = DataId::from_bytes(*identity);
            wrapped.bytes.truncate(WRAPPED_KEY_BYTES);
        }
        let key = self
            .key
            .base_kek()
            .unwrap(self.library, KeyBinding { data, ..self.binding }, &wrapped)?;
        Self::new(self.library, self.binding.cluster, data, &key, KEY_EPOCH)
    }

    /// Appends one run to `out`: the seals (28 B each) of all blocks of `plaintext`, then their
    /// ciphertexts.
    pub fn seal(
        &self,
        chunk: ChunkIndex,
        first: BlockIndex,
        plaintext: &[u8],
        nonces: &NonceSource,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let count = u32::try_from(plaintext.len().div_ceil(BLOCK_SIZE_BYTES)).map_err(|_| CryptoError::Seal)?;
        self.seal_with(chunk, first, plaintext, nonces.take(count)?, out)
    }

    fn seal_with(
        &self,
        chunk: ChunkIndex,
        first: BlockIndex,
        plaintext: &[u8],
        nonces: NonceRange,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let blocks = plaintext.len().div_ceil(BLOCK_SIZE_BYTES);
        let seals = out.len();
        let data = seals + blocks * SEAL_SIZE_BYTES;
        out.reserve(blocks * SEAL_SIZE_BYTES + plaintext.len());
        out.resize(data, 0);
        out.extend_from_slice(plaintext);
        let (head, body) = out.split_at_mut(data);
        let seals = head[seals..].as_chunks_mut::<SEAL_SIZE_BYTES>().0.iter_mut();
        for (at, ((seal, block), nonce)) in seals
            .zip(body.chunks_mut(BLOCK_SIZE_BYTES))
            .zip(nonces.iter())
            .enumerate()
        {
            let aad = self.aad(chunk, BlockIndex(first.0 + at as u32));
            let tag = self.aead.seal(nonce, &aad, block)?;
            seal[..NONCE_SIZE_BYTES].copy_from_slice(&nonce);
            seal[NONCE_SIZE_BYTES..].copy_from_slice(&tag);
        }
        Ok(())
    }

    /// Opens one run of `blocks` blocks into `out`. The last block has `last_length_bytes`. `out`
    /// must be as long as the run's data.
    ///
    /// # Errors
    /// `WrongLength` when the sizes do not match. `BlockDoesNotOpen` for the first block that is
    /// not what was sealed at its position.
    pub fn open(
        &self,
        chunk: ChunkIndex,
        first: BlockIndex,
        last_length_bytes: u32,
        blocks: u32,
        payload: &[u8],
        out: &mut [u8],
    ) -> Result<()> {
        let blocks = blocks as usize;
        let size = blocks.saturating_sub(1) * BLOCK_SIZE_BYTES + last_length_bytes as usize;
        let expected = blocks * SEAL_SIZE_BYTES + size;
        if payload.len() != expected || out.len() != size || last_length_bytes as usize > BLOCK_SIZE_BYTES {
            return Err(CryptoError::WrongLength {
                expected,
                actual: payload.len(),
            });
        }
        let (seals, data) = payload.split_at(blocks * SEAL_SIZE_BYTES);
        let seals = seals.as_chunks::<SEAL_SIZE_BYTES>().0.iter();
        for (at, ((seal, cipher), plain)) in seals
            .zip(data.chunks(BLOCK_SIZE_BYTES))
            .zip(out.chunks_mut(BLOCK_SIZE_BYTES))
            .enumerate()
        {
            let block = BlockIndex(first.0.saturating_add(at as u32));
            let (nonce, tag) = seal.split_at(NONCE_SIZE_BYTES);
            self.aead
                .open(nonce, &self.aad(chunk, block), cipher, tag, plain)
                .map_err(|_| CryptoError::BlockDoesNotOpen { chunk, block })?;
        }
        Ok(())
    }

    /// Opens a run of whole blocks where it is, and returns how many bytes its seals take before
    /// the plaintext.
    ///
    /// # Errors
    /// As for [`BlockCipher::open`]. `payload` then contains nothing useful.
    pub fn open_in_place(
        &self,
        chunk: ChunkIndex,
        first: BlockIndex,
        blocks: u32,
        payload: &mut [u8],
    ) -> Result<usize> {
        let (expected, actual) = (blocks as usize * (SEAL_SIZE_BYTES + BLOCK_SIZE_BYTES), payload.len());
        if actual != expected {
            return Err(CryptoError::WrongLength { expected, actual });
        }
        let (seals, data) = payload.split_at_mut(blocks as usize * SEAL_SIZE_BYTES);
        let sealed = seals
            .as_chunks::<SEAL_SIZE_BYTES>()
            .0
            .iter()
            .zip(data.chunks_mut(BLOCK_SIZE_BYTES));
        for (at, (seal, bytes)) in (0..).zip(sealed) {
            let block = BlockIndex(first.0.saturating_add(at));
            let (nonce, tag) = seal.split_at(NONCE_SIZE_BYTES);
            self.aead
                .open_in_place(nonce, &self.aad(chunk, block), tag, bytes)
                .map_err(|_| CryptoError::BlockDoesNotOpen { chunk, block })?;
        }
        Ok(seals.len())
    }

    fn aad(&self, chunk: ChunkIndex, block: BlockIndex) -> [u8; AAD_SIZE_BYTES] {
        let mut aad = self.aad;
        aad[32..36].copy_from_slice(&chunk.0.to_le_bytes());
        aad[36..40].copy_from_slice(&block.0.to_le_bytes());
        aad
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn cipher(library: CipherLibrary) -> BlockCipher {
        BlockCipher::new(
            library,
            ClusterId([1; 16]),
            DataId::numbered(7),
            &FileKey::from_bytes([9; 32]),
            1,
        )
        .unwrap()
    }

    #[test]
    fn golden_bytes() {
        for library in CipherLibrary::ALL {
            let mut out = Vec::new();
            let plain: Vec<u8> = (0..5000_u32).map(|at| at as u8).collect();
            let nonces = NonceRange::fixed([5; 8], 1, 2);
            cipher(library)
                .seal_with(ChunkIndex(3), BlockIndex(4), &plain, nonces, &mut out)
                .unwrap();
            assert_eq!(out.len(), 2 * 28 + 5000);
            assert_eq!(blake3::hash(&out).to_hex()[..16], *"8d9fa27c35365dbb", "{library:?}");
        }
    }

    fn what_is_moved_or_changed_does_not_open(
        library: CipherLibrary,
        length: usize,
        flip: usize,
        (chunk, block): (u32, u32),
    ) -> std::result::Result<(), TestCaseError> {
        let cipher = cipher(library);
        let plain = vec![0x5a; length];
        let mut sealed = Vec::new();
        cipher
            .seal(
                ChunkIndex(1),
                BlockIndex(1),
                &plain,
                &NonceSource::default(),
                &mut sealed,
            )
            .unwrap();
        let blocks = length.div_ceil(4096) as u32;
        let last = (length - (blocks as usize - 1) * 4096) as u32;
        let mut back = vec![0; length];
        let opens = |chunk, block, sealed: &[u8], back: &mut [u8]| {
            let opened = cipher.open(ChunkIndex(chunk), BlockIndex(block), last, blocks, sealed, back);
            opened.is_ok()
        };
        prop_assert!(opens(1, 1, &sealed, &mut back));
        prop_assert_eq!(&back, &plain);
        prop_assert_eq!(opens(chunk, block, &sealed, &mut back), chunk == 1 && block == 1);
        let at = flip % sealed.len();
        sealed[at] ^= 1;
        prop_assert!(!opens(1, 1, &sealed, &mut back));
        Ok(())
    }

    proptest! {
        #[test]
        fn blocks_open_in_place_unless_they_are_moved_cut_or_changed(seed: u8, flip in 0_usize..3 * 4_124) {
            for cipher in CipherLibrary::ALL.map(cipher) {
                let plain: Vec<u8> = (0..3 * 4_096_u32).map(|at| (at / 7) as u8 ^ seed).collect();
                let mut sealed = Vec::new();
                cipher.seal(ChunkIndex(1), BlockIndex(2), &plain, &NonceSource::default(), &mut sealed).unwrap();
                let open = |chunk, first, mut bytes: Vec<u8>| {
                    let seals = cipher.open_in_place(ChunkIndex(chunk), BlockIndex(first), 3, &mut bytes).ok()?;
                    Some(bytes.split_off(seals))
                };
                prop_assert_eq!(open(1, 2, sealed.clone()), Some(plain));
                prop_assert_eq!(open(0, 2, sealed.clone()), None);
                prop_assert_eq!(open(1, 3, sealed.clone()), None);
                prop_assert_eq!(open(1, 2, sealed[..flip].to_vec()), None);
                sealed[flip] ^= 1;
                prop_assert_eq!(open(1, 2, sealed), None);
            }
        }

        #[test]
        fn blocks_open_only_in_their_place(length in 1_usize..9000, flip in 0_usize..9000, at in (0_u32..3, 0_u32..3)) {
            for library in CipherLibrary::ALL {
                what_is_moved_or_changed_does_not_open(library, length, flip, at)?;
            }
        }
    }
}
