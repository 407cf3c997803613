//! The metadata key, as the store, the log and the namespace use it.

use dfs_common::InodeId;
use dfs_consensus::{MachineError, Seal, SealRun};
use dfs_crypto::{NameHasher, RecordSealer};
use dfs_namespace::NameHash;

/// One sealer for rows, log records and snapshots. Their associated data differ, so none can be
/// taken for another.
pub(super) struct Sealer(pub(super) RecordSealer);

impl Seal for Sealer {
    fn seal(&self, aad: &[u8], plain: &[u8]) -> Result<Vec<u8>, MachineError> {
        Ok(self.0.seal(aad, plain)?)
    }

    fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, MachineError> {
        Ok(self.0.open(aad, sealed)?)
    }

    fn run(&self, count: u32) -> Result<Box<SealRun<'_>>, MachineError> {
        let mut run = self.0.run(count)?;
        Ok(Box::new(move |aad, plain| Ok(run.seal(aad, plain)?)))
    }
}

pub(super) struct Names(pub(super) NameHasher);

impl NameHash for Names {
    fn hash(&self, parent: InodeId, name: &[u8]) -> [u8; 16] {
        self.0.hash(parent, name)
    }
}
