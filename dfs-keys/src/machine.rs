//! The vault as a state machine of consensus. It has a kilobyte for each volume, so it lives in
//! memory and is restored from snapshot and log at each start.

use std::sync::Arc;

use dfs_common::codec;
use dfs_consensus::{MachineError, RowSink, RowSource, Seal, StateMachine};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::vault::{Change, Vault};

/// The key of the row with revision, master and provider, and the beginning of all other keys.
const HEAD: &[u8] = b"head";
const CHANGE: &[u8] = b"change";

/// Only snapshots of format 1 have such rows, and rows of volumes.
const MEMBER: &[u8] = b"member";

#[derive(Debug, Default)]
pub(crate) struct Machine {
    /// Locked while the vault changes, so that both belong together.
    position: Mutex<Option<Vec<u8>>>,
    pub(crate) vault: watch::Sender<Arc<Vault>>,
}

impl StateMachine for Machine {
    fn apply(&self, commands: &[&[u8]], position: &[u8]) -> Result<Vec<Vec<u8>>, MachineError> {
        let mut at = self.position.lock();
        let mut vault = Arc::clone(&self.vault.borrow());
        let mut outcomes = Vec::with_capacity(commands.len());
        for command in commands {
            outcomes.push(codec::encode(
                &Arc::make_mut(&mut vault).apply(codec::decode(command)?),
            )?);
        }
        self.vault.send_replace(vault);
        *at = Some(position.to_vec());
        Ok(outcomes)
    }

    fn position(&self) -> Result<Option<Vec<u8>>, MachineError> {
        Ok(self.position.lock().clone())
    }

    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        let (position, vault) = {
            let at = self.position.lock();
            (at.clone(), Arc::clone(&self.vault.borrow()))
        };
        for (number, change) in (0_u64..).zip(vault.as_changes().chain(vault.passing_changes())) {
            sink(&[CHANGE, &number.to_be_bytes()].concat(), &codec::encode(&change)?)?;
        }
        sink(HEAD, &codec::encode(&(vault.revision, vault.master, &vault.provider))?)?;
        Ok(position.unwrap_or_default())
    }

    fn import(&self, rows: &mut RowSource<'_>, position: &[u8]) -> Result<(), MachineError> {
        let mut vault = Vault::default();
        for row in rows {
            let (key, value) = row?;
            if key == HEAD {
                (vault.revision, vault.master, vault.provider) = codec::decode(&value)?;
            } else if key.starts_with(CHANGE) {
                vault.carry_out(codec::decode(&value)?);
            } else if key.starts_with(MEMBER) {
                let (name, member) = codec::decode(&value)?;
                vault.carry_out(Change::Member(name, member));
            } else {
                let (id, volume) = codec::decode(&value)?;
                vault.carry_out(Change::Volume(id, volume));
            }
        }
        let mut at = self.position.lock();
        self.vault.send_replace(Arc::new(vault));
        *at = Some(position.to_vec());
        Ok(())
    }
}

/// Adds a hash to what consensus writes, and does not encrypt it. The keys in it are sealed, and
/// the group must be able to start when no server can open anything.
pub(crate) struct HashSeal;

fn hash(aad: &[u8], plain: &[u8]) -> blake3::Hash {
    blake3::Hasher::new()
        .update(blake3::hash(aad).as_bytes())
        .update(plain)
        .finalize()
}

impl Seal for HashSeal {
    fn seal(&self, aad: &[u8], plain: &[u8]) -> Result<Vec<u8>, MachineError> {
        Ok([plain, hash(aad, plain).as_bytes()].concat())
    }

    fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, MachineError> {
        match sealed.split_last_chunk::<{ blake3::OUT_LEN }>() {
            Some((plain, found)) if hash(aad, plain) == *found => Ok(plain.to_vec()),
            _ => Err("a record does not match its hash".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{NodeName, Role, Timestamp, VolumeId};
    use dfs_crypto::MasterKey;

    use super::*;
    use crate::vault::{Change, Member};

    #[test]
    fn a_snapshot_restores_the_vault() {
        let (machine, other, empty) = (Machine::default(), Machine::default(), Vault::default());
        let volume = empty.volume(VolumeId(7), &MasterKey::generate().unwrap(), Timestamp::default());
        let command = codec::encode(&empty.put(VolumeId(7), volume.unwrap())).unwrap();
        assert_eq!(machine.apply(&[&command, &command], b"2").unwrap(), [[1], [0]]);
        let member = Change::Member(NodeName::new(Role::Client, 2), Member::default());
        let command = codec::encode(&machine.vault.borrow().command(member)).unwrap();
        assert_eq!(machine.apply(&[&command], b"2").unwrap(), [[1]]);
        let mut rows = Vec::new();
        let mut sink = |key: &[u8], value: &[u8]| {
            rows.push(Ok((key.to_vec(), value.to_vec())));
            Ok(())
        };
        let position = machine.export(&mut sink).unwrap();
        other.import(&mut rows.into_iter(), &position).unwrap();
        assert_eq!(*other.vault.borrow(), *machine.vault.borrow());
        assert_eq!(other.position().unwrap().unwrap(), b"2");
    }
}
