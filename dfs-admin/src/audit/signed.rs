//! The checkpoint of the audit trail that a majority of the metadata servers has signed.

use std::collections::BTreeSet;

use dfs_audit::export::Header;
use dfs_audit::{Head, Note, key_id};
use dfs_client::AdminClient;
use dfs_command::{ClusterFile, Failure, Outcome, config};
use dfs_common::{Error, ErrorCode, NodeName, Role};
use dfs_crypto::Verifier;
use itertools::Itertools;

/// Too few servers have signed the same checkpoint.
#[derive(Debug, thiserror::Error)]
#[error(
    "fewer than {needed} metadata servers have signed the same checkpoint ({}); try again when they run",
    .refusals.iter().map(|refusal| &refusal.detail).join("; ")
)]
pub struct TooFew {
    needed: usize,
    refusals: Vec<Error>,
}

impl TooFew {
    /// Whether a server refuses because its trail does not continue what it has signed before.
    pub fn is_broken(&self) -> bool {
        self.refusals.iter().any(|refusal| refusal.code == ErrorCode::Corrupt)
    }
}

/// Makes a checkpoint of all records so far and has it signed. The caller checks the signatures
/// with [`signers`], and sets the start if it exports records.
///
/// # Errors
/// [`TooFew`], or the cluster does not answer.
pub async fn checkpoint(loaded: &ClusterFile, client: &AdminClient) -> Outcome<Header> {
    let answers = client.audit_checkpoint().await?;
    let needed = answers.len() / 2 + 1;
    let mut notes: Vec<(Note, Vec<Vec<u8>>)> = Vec::new();
    let (accepted, refusals): (Vec<_>, Vec<_>) = answers.into_iter().map(|(_, answer)| answer).partition_result();
    for signed in accepted {
        let note: Note = signed.note.parse()?;
        match notes.iter_mut().find(|(other, _)| other.text == note.text) {
            Some((other, certificates)) => {
                other.signatures.extend(note.signatures);
                certificates.push(signed.certificate);
            }
            None => notes.push((note, vec![signed.certificate])),
        }
    }
    let most = notes.into_iter().max_by_key(|(note, _)| note.signatures.len());
    let (note, certificates) = most
        .filter(|(note, _)| note.signatures.len() >= needed)
        .ok_or(TooFew { needed, refusals })?;
    Ok(Header {
        checkpoint: note.text.parse()?,
        note,
        servers: loaded.config.meta.len() as u64,
        authority: loaded.credentials()?.ca()?.to_vec(),
        certificates,
        start: Head::default(),
    })
}

/// Checks the signatures of the checkpoint. Returns the names of the signers, for people.
pub fn signers(header: &Header) -> Outcome<String> {
    let mut names: BTreeSet<NodeName> = BTreeSet::new();
    for certificate in &header.certificates {
        let verifier = Verifier::new(&header.authority, certificate).map_err(Error::from)?;
        let identity = verifier.identity;
        let name = identity.name.to_string();
        let key = key_id(&name, &verifier.public_key);
        let of_it = header
            .note
            .signatures
            .iter()
            .find(|it| it.signer == name && it.key == key);
        let is_signed = of_it.is_some_and(|it| verifier.accepts(header.note.text.as_bytes(), &it.bytes));
        let is_of_cluster = dfs_audit::origin(identity.cluster) == header.checkpoint.origin;
        if !is_signed || !is_of_cluster || identity.name.role != Role::Meta {
            return Err(Failure::new(format!(
                "the checkpoint does not have a good signature of {name}: somebody has changed it"
            )));
        }
        names.insert(identity.name);
    }
    if names.len() as u64 <= header.servers / 2 {
        return Err(Failure::new(format!(
            "only {} of {} metadata servers have signed the checkpoint; a majority is needed",
            names.len(),
            header.servers
        )));
    }
    let (count, list) = (names.len(), names.iter().join(", "));
    Ok(format!("{count} of {} metadata servers ({list})", header.servers))
}

/// The head of an exported file, for a backup.
pub(crate) async fn signed_header(loaded: &config::ClusterFile, client: &AdminClient) -> Outcome<String> {
    Ok(checkpoint(loaded, client).await?.to_string())
}
