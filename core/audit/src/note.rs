//! A signed note (C2SP signed-note): a text, an empty line, and a line for each signature.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

use crate::malformed::ParseError;

/// Ed25519 over the text of the note.
const ED25519: u8 = 1;

/// Begins the line of a signature.
const SIGNATURE: &str = "— ";

/// Signatures of one note. A metadata group is far smaller.
const SIGNATURES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Ends with a line break.
    pub text: String,
    pub signatures: Vec<Signature>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// Without spaces.
    pub signer: String,
    /// See [`key_id`].
    pub key: [u8; 4],
    pub bytes: Vec<u8>,
}

/// Identifies the Ed25519 key of a signer in notes.
#[must_use]
pub fn key_id(signer: &str, public_key: &[u8]) -> [u8; 4] {
    let hasher = Sha256::new().chain_update(signer).chain_update([b'\n', ED25519]);
    let hash = hasher.chain_update(public_key).finalize();
    let mut id = [0; 4];
    id.copy_from_slice(&hash[..4]);
    id
}

impl Note {
    /// All notes in a text, such as a file to which they were appended. An empty line is before and
    /// after each. Everything else is left out, and so is what is damaged.
    #[must_use]
    pub fn parse_all(text: &str) -> Vec<Self> {
        let blocks: Vec<&str> = text.split("\n\n").collect();
        let signed = blocks.windows(2).filter(|pair| pair[1].starts_with(SIGNATURE));
        let notes = signed.map(|pair| format!("{}\n\n{}\n", pair[0], pair[1].trim_end()).parse());
        notes.filter_map(Result::ok).collect()
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.text)?;
        self.signatures.iter().try_for_each(|signature| {
            let bytes = [&signature.key[..], &signature.bytes].concat();
            writeln!(f, "{SIGNATURE}{} {}", signature.signer, STANDARD.encode(bytes))
        })
    }
}

impl FromStr for Note {
    type Err = ParseError;

    fn from_str(note: &str) -> Result<Self, ParseError> {
        let bad = || ParseError::new("it is no signed note");
        let (text, signatures) = note.rsplit_once("\n\n").ok_or_else(bad)?;
        if signatures.lines().count() > SIGNATURES_MAX {
            return Err(bad());
        }
        let signature = |line: &str| {
            let (signer, bytes) = line.strip_prefix(SIGNATURE)?.split_once(' ')?;
            let bytes = STANDARD.decode(bytes).ok()?;
            let (key, bytes) = bytes.split_first_chunk()?;
            Some(Signature {
                signer: signer.to_owned(),
                key: *key,
                bytes: bytes.to_vec(),
            })
        };
        Ok(Self {
            text: format!("{text}\n"),
            signatures: signatures
                .lines()
                .map(signature)
                .collect::<Option<_>>()
                .ok_or_else(bad)?,
        })
    }
}
