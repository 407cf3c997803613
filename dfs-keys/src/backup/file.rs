//! The file of a backup (docs/internals/formats.md).

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

use dfs_common::wire::backup::{BackupLock, Coverage};
use dfs_common::wire::keys::{Envelope, Master};
use dfs_common::wire::members::{Addresses, Revoked};
use dfs_common::{ClusterId, KekVersion, Result, Timestamp, VolumeId, codec};
use dfs_crypto::{CertificateAuthority, Recipient, envelope};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

use crate::error::KeyError;
use crate::vault::Change;

pub const BACKUP_MAX_BYTES: u64 = 256 << 20;

const MAGIC: &[u8] = b"dfs key backup ";
const VERSION: &[u8] = b"1\n";

/// What is encoded leaves room for the magic and the checksum.
const BODY_MAX_BYTES: usize = BACKUP_MAX_BYTES as usize - 64;

pub(super) fn frame(magic: &[u8], value: &impl Serialize) -> Result<Vec<u8>> {
    let body = Zeroizing::new(codec::encode_within::<BODY_MAX_BYTES, _>(value)?);
    let mut bytes = [magic, VERSION, &body, &[0; blake3::OUT_LEN]].concat();
    let (covered, sum) = bytes.split_at_mut(magic.len() + VERSION.len() + body.len());
    sum.copy_from_slice(blake3::hash(covered).as_bytes());
    Ok(bytes)
}

pub(super) fn unframe<T: DeserializeOwned>(magic: &[u8], bytes: &[u8]) -> Result<T> {
    let rest = bytes
        .strip_prefix(magic)
        .ok_or(KeyError::BadBackup("it is not a backup of keys"))?;
    let rest = rest
        .strip_prefix(VERSION)
        .ok_or(KeyError::BadBackup("it is from a later version of dfs, or was changed"))?;
    let whole = |(_, sum): &(_, &[u8; blake3::OUT_LEN])| blake3::hash(&bytes[..bytes.len() - sum.len()]) == **sum;
    let (body, _) = rest
        .split_last_chunk()
        .filter(whole)
        .ok_or(KeyError::BadBackup("it is damaged or incomplete"))?;
    codec::decode_within::<BODY_MAX_BYTES, _>(body)
}

/// What anybody can read. The seal covers it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub cluster: ClusterId,
    pub at: Timestamp,
    pub master: Master,
    pub covers: Coverage,
    /// Versions that files need, and that the key servers lacked already.
    pub lost: BTreeMap<VolumeId, BTreeSet<KekVersion>>,
    pub lock: BackupLock,
    /// Removed volumes whose keys were dropped before this backup. It never falls, so it shows
    /// which of two backups is the later. Unless it is 0, it follows the seal in the file.
    #[serde(skip)]
    pub ended_volumes: u64,
}

impl Header {
    /// Whether this backup has keys that `new` lacks, or is of another cluster. Those of volumes
    /// that `are_removed` do not count.
    #[must_use]
    pub fn has_more_than(&self, new: &Self, are_removed: impl Fn(VolumeId) -> bool) -> bool {
        let is_lost = |id, version| {
            let lost = new.lost.get(id);
            lost.is_some_and(|lost| lost.first() <= Some(version) && Some(version) <= lost.last())
        };
        let lacks = |(id, version)| match new.covers.get(id) {
            Some(last) => last < version || is_lost(id, version),
            None => !are_removed(*id),
        };
        self.cluster != new.cluster || self.covers.iter().any(lacks)
    }

    fn encoded(&self) -> Result<Vec<u8>> {
        match self.ended_volumes {
            0 => codec::encode_within::<BODY_MAX_BYTES, _>(self),
            ended => codec::encode_within::<BODY_MAX_BYTES, _>(&(self, ended)),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Backup {
    pub header: Header,
    sealed: Envelope,
}

/// What the passphrase or the custodians open.
#[derive(Serialize, Deserialize, derive_more::Debug)]
#[debug("Contents(..)")]
pub struct Contents {
    pub meta: Addresses,
    pub key_servers: Addresses,
    pub revoked: Revoked,
    /// The cluster had files before it had a key service.
    pub has_files_key: bool,
    pub(super) authority: String,
    pub(super) authority_key: String,
    pub(super) master_key: [u8; 32],
    pub(super) vault: Vec<Change>,
}

impl Drop for Contents {
    fn drop(&mut self) {
        self.authority_key.zeroize();
        self.master_key.zeroize();
    }
}

impl Contents {
    pub fn authority(&self) -> Result<CertificateAuthority> {
        Ok(CertificateAuthority::parse(
            &self.authority,
            &self.authority_key,
            Path::new("the backup"),
        )?)
    }

    /// The directory of the automatic backups.
    #[must_use]
    pub fn automatic(&self) -> Option<&str> {
        self.vault.iter().find_map(|change| match change {
            Change::BackupPlan(Some(plan)) => Some(plan.directory.as_str()),
            _ => None,
        })
    }
}

impl Backup {
    pub(super) fn seal(header: Header, contents: &Contents) -> Result<Vec<u8>> {
        let plain = Zeroizing::new(codec::encode_within::<BODY_MAX_BYTES, _>(contents)?);
        let sealed = envelope::seal(header.lock.to, &header.encoded()?, &plain)?;
        match header.ended_volumes {
            0 => frame(MAGIC, &Self { header, sealed }),
            ended => frame(MAGIC, &(Self { header, sealed }, ended)),
        }
    }

    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let Ok((mut backup, ended)) = unframe::<(Self, u64)>(MAGIC, bytes) else {
            return unframe(MAGIC, bytes);
        };
        backup.header.ended_volumes = ended;
        Ok(backup)
    }

    pub fn read(path: &Path) -> Result<Self> {
        let mut bytes = Vec::new();
        let file = dfs_crypto::file::open(path, BACKUP_MAX_BYTES);
        file.and_then(|file| file.take(BACKUP_MAX_BYTES).read_to_end(&mut bytes))
            .map_err(KeyError::file(path))?;
        Self::parse(&bytes).map_err(|error| error.context(path.display()))
    }

    pub fn open(&self, key: &Recipient) -> Result<Contents> {
        if key.public_key() != self.header.lock.to {
            let why = match self.header.lock.salt {
                Some(_) => "that is not the passphrase of this backup",
                None => "those are not the shares of this backup's custodians",
            };
            return Err(KeyError::BadBackup(why).into());
        }
        codec::decode_within::<BODY_MAX_BYTES, _>(&key.open(&self.header.encoded()?, &self.sealed)?)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::keys::MasterId;

    use super::*;

    #[test]
    fn only_its_key_opens_a_backup_and_any_damage_is_noticed() {
        let key = Recipient::generate().unwrap();
        let header = Header {
            cluster: ClusterId([1; 16]),
            at: Timestamp::from_nanos(7),
            master: Master {
                id: MasterId {
                    generation: 1,
                    fingerprint: [2; 16],
                },
                custodians: None,
            },
            covers: Coverage::new(),
            lost: BTreeMap::new(),
            lock: BackupLock {
                to: key.public_key(),
                salt: None,
                root: None,
            },
            ended_volumes: 0,
        };
        let mut contents = Contents {
            meta: Addresses::new(),
            key_servers: Addresses::new(),
            revoked: Revoked::new(),
            has_files_key: false,
            authority: String::new(),
            authority_key: "the authority's key".into(),
            master_key: [3; 32],
            vault: Vec::new(),
        };
        let bytes = Backup::seal(header.clone(), &contents).unwrap();
        assert!(bytes.starts_with(b"dfs key backup 1\n\x01\x01") && !bytes.windows(9).any(|part| part == b"authority"));
        let mut backup = Backup::parse(&bytes).unwrap();
        assert_eq!(backup.open(&key).unwrap().master_key, [3; 32]);
        assert!(backup.open(&Recipient::generate().unwrap()).is_err());
        backup.header.at = Timestamp::from_nanos(8);
        assert!(backup.open(&key).is_err());
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(Backup::parse(&damaged).is_err() && Backup::parse(&bytes[..at]).is_err());
        }

        // Many users or volumes make it longer than a message.
        contents.vault = vec![Change::ProviderOptions(vec![7; 100 << 10]); 20];
        let header = Header {
            ended_volumes: 9,
            ..header
        };
        let mut large = Backup::parse(&Backup::seal(header.clone(), &contents).unwrap()).unwrap();
        assert_eq!(large.header, header);
        assert_eq!(large.open(&key).unwrap().vault, contents.vault);
        large.header.ended_volumes += 1;
        assert!(large.open(&key).is_err());
    }
}
