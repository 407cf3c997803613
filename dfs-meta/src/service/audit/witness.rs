//! Signs checkpoints of the audit trail, and keeps what this server has signed in a file. Whoever
//! changes the trail of the whole group cannot change the copies of these files elsewhere.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use dfs_audit::{Checkpoint, Note, Signature, key_id};
use dfs_common::Result;
use dfs_crypto::{Credentials, Signer, Verifier};
use parking_lot::Mutex;
use tracing::{debug, error, warn};

use crate::service::request_error::RequestError;

/// A larger file is renamed, and the one before it removed. It then has some 50,000 checkpoints.
const FILE_MAX_BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub(crate) struct Witness {
    signer: Signer,
    name: String,
    key: [u8; 4],
    file: PathBuf,
    /// The last one that this server has signed.
    last: Mutex<Option<Note>>,
}

impl Witness {
    pub(crate) fn open(credentials: &Credentials, file: PathBuf) -> Result<Self> {
        let signer = Signer::new(credentials)?;
        let public_key = Verifier::new(&credentials.ca()?, signer.certificate())?.public_key;
        let name = credentials.name().to_string();
        let last = match dfs_crypto::file::read_text(&file, 2 * FILE_MAX_BYTES) {
            Ok(text) => Note::parse_all(&text).pop(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                warn!(path = %file.display(), %error, "cannot read the checkpoints that this server has signed; it continues without them");
                None
            }
        };
        Ok(Self {
            signer,
            key: key_id(&name, &public_key),
            name,
            file,
            last: Mutex::new(last),
        })
    }

    pub(crate) fn certificate(&self) -> &[u8] {
        self.signer.certificate()
    }

    /// Signs a checkpoint if it continues the last signed one, which `continues` checks. Returns
    /// the last signed checkpoint.
    ///
    /// # Errors
    /// `Corrupt` if the records are not those of the checkpoint.
    pub(crate) fn sign(
        &self,
        next: &Checkpoint,
        continues: impl FnOnce(Option<&Checkpoint>) -> Result<bool>,
    ) -> Result<Note> {
        let mut last = self.last.lock();
        let signed: Option<Checkpoint> = last.as_ref().and_then(|note| note.text.parse().ok());
        // After a restart, the state may be a little older than it was.
        if let (Some(note), Some(signed)) = (last.as_ref(), &signed)
            && (signed.records > next.records || signed == next)
        {
            return Ok(note.clone());
        }
        if !continues(signed.as_ref())? {
            error!(
                ?signed,
                next = next.records,
                "the audit trail does not continue what this server has signed before; somebody may have changed it"
            );
            return Err(RequestError::OtherTrail(&self.name).into());
        }
        let text = next.to_string();
        let signature = Signature {
            signer: self.name.clone(),
            key: self.key,
            bytes: self.signer.sign(text.as_bytes()),
        };
        let note = Note {
            text,
            signatures: vec![signature],
        };
        debug!(records = next.records, "signs a checkpoint of the audit trail");
        if let Err(error) = append(&self.file, &format!("{note}\n")) {
            warn!(path = %self.file.display(), %error, "a signed checkpoint is not in its file");
        }
        *last = Some(note.clone());
        Ok(note)
    }
}

fn append(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    if file.metadata()?.len() > FILE_MAX_BYTES {
        let old = path.with_extension("old");
        fs::rename(path, &old)?;
        file = OpenOptions::new().create(true).append(true).open(path)?;
        dfs_crypto::file::copy_access(&old, &file)?;
    }
    file.write_all(text.as_bytes())
}
