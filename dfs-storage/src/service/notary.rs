//! Checks that a client or the metadata group has asked for a mutation.
//!
//! No member is stricter than the head, so an honest head forwards nothing that the others refuse.
//! That is why a certificate counts even if it has expired or is revoked: the head may have taken
//! the mutation before.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;

use dfs_common::wire::byzantine::QUORUM;
use dfs_common::wire::storage::{MutateRequest, Mutation};
use dfs_common::wire::warrant::{Deed, Signature, Warrant};
use dfs_common::{ChunkId, CutEpoch, NodeName, Result, Role, config::ClusterConfig};
use dfs_crypto::{Credentials, Verifier};
use lru::LruCache;
use parking_lot::Mutex;

use super::blocking::blocking;
use crate::store::ChunkStore;

const KNOWN_SIGNERS: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();
const KNOWN_RANGES: NonZeroUsize = NonZeroUsize::new(64).unwrap();

/// Those of all metadata servers.
const SIGNATURES_MAX: usize = 4;

#[derive(Debug, thiserror::Error)]
pub(super) enum Unproven {
    #[error("no client has signed this change of chunk {0}; `sign_writes` must be set for all or for none")]
    Mutation(ChunkId),
    #[error("this removal is not signed by its sender; `sign_writes` must be set for all or for none")]
    Removal,
}

dfs_common::error_code!(Unproven => Unauthorized);

#[derive(Debug)]
pub(crate) struct Notary {
    /// In DER.
    authority: Vec<u8>,
    /// How many metadata servers speak for the group.
    servers: usize,
    /// By certificate.
    signers: Mutex<LruCache<Vec<u8>, Arc<Verifier>>>,
    /// Each chunk of a range comes with the same warrant.
    ranges: Mutex<LruCache<Deed, ()>>,
}

impl Notary {
    /// `None` unless writes are signed.
    pub(super) fn of(config: &ClusterConfig, credentials: &Credentials) -> Result<Option<Self>> {
        let notary = Self {
            authority: credentials.ca()?.to_vec(),
            servers: if config.byzantine { QUORUM } else { 1 },
            signers: Mutex::new(LruCache::new(KNOWN_SIGNERS)),
            ranges: Mutex::new(LruCache::new(KNOWN_RANGES)),
        };
        Ok(config.signs_writes().then_some(notary))
    }

    fn signer(&self, deed: Deed, signature: &Signature) -> Option<NodeName> {
        let known = self.signers.lock().get(&signature.certificate).cloned();
        let verifier = if let Some(known) = known {
            known
        } else {
            let verifier = Arc::new(Verifier::new(&self.authority, &signature.certificate).ok()?);
            self.signers
                .lock()
                .put(signature.certificate.clone(), Arc::clone(&verifier));
            verifier
        };
        verifier
            .accepts(&deed.0, &signature.bytes)
            .then_some(verifier.identity.name)
    }

    fn signers(&self, deed: Deed, warrant: &Warrant) -> BTreeSet<NodeName> {
        let signatures = warrant.signatures.iter().take(SIGNATURES_MAX);
        signatures
            .filter_map(|signature| self.signer(deed, signature))
            .collect()
    }

    /// Checks that the sender of a range removal has signed it, and nobody else.
    pub(super) fn check_asker(&self, asker: NodeName, deed: Deed, warrant: Option<&Warrant>) -> Result<()> {
        match warrant.map(|warrant| &warrant.signatures[..]) {
            Some([only]) if self.signer(deed, only) == Some(asker) => Ok(()),
            _ => Err(Unproven::Removal.into()),
        }
    }

    pub(super) fn check(&self, store: &ChunkStore, request: &MutateRequest, payload: &[u8]) -> Result<()> {
        let is_client = |name: &NodeName| matches!(name.role, Role::Client | Role::Admin);
        let is_proven = match request.warrant.as_deref() {
            None => replaces_nothing(store, request, payload),
            Some(warrant @ Warrant { range: None, .. }) => {
                self.signers(request.deed(payload)?, warrant).iter().any(is_client)
            }
            Some(
                warrant @ Warrant {
                    range: Some((data_ids, from)),
                    ..
                },
            ) => {
                let deed = Deed::of_range(data_ids, *from, request.cut)?;
                let is_part = request.mutation == Mutation::Remove
                    && request.chunk.index >= *from
                    && data_ids.contains(&request.chunk.data);
                let is_signed = self.ranges.lock().contains(&deed) || {
                    let signers = self.signers(deed, warrant);
                    let servers = signers.iter().filter(|name| name.role == Role::Meta).count();
                    servers >= self.servers || (request.cut != CutEpoch::GONE && signers.iter().any(is_client))
                };
                if is_signed {
                    self.ranges.lock().put(deed, ());
                }
                // An old truncation does not cover what was written after it.
                is_part && is_signed && store.cut(request.chunk) <= request.cut
            }
        };
        if is_proven {
            return Ok(());
        }
        Err(Unproven::Mutation(request.chunk).into())
    }
}

/// Whether this is a write of the system that fills holes, or repeats one that did. Nobody has
/// signed what a returning member brings back.
fn replaces_nothing(store: &ChunkStore, request: &MutateRequest, payload: &[u8]) -> bool {
    let Mutation::Write { first, blocks, .. } = request.mutation else {
        return false;
    };
    if !request.id.is_system() || request.cut != CutEpoch::NONE || blocks > crate::divergence::MAX_BLOCKS {
        return false;
    }
    blocking(payload.len(), || store.read(request.chunk, first, blocks)).is_ok_and(|there| match there.runs[..] {
        [] => true,
        [run] => run.blocks == blocks && there.payload == payload,
        _ => false,
    })
}
