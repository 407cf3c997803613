//! What replicas sign and send.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::planted::{self, Bug};
use dfs_common::{MetaId, Timestamp, codec};
use serde::{Deserialize, Serialize};

/// Identifies a block or a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Hash(pub [u8; 32]);

impl Hash {
    pub fn of(bytes: &[u8]) -> Self {
        Self(blake3::hash(bytes).into())
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..8].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The two halves of an Ed25519 signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature(pub [[u8; 32]; 2]);

/// This server's private key, and the public keys of the group.
pub trait Keys: Send + Sync {
    fn sign(&self, message: &[u8]) -> Signature;
    fn verify(&self, by: MetaId, message: &[u8], signature: &Signature) -> bool;
}

/// Something that can be signed. The tag keeps one kind from passing as another.
pub trait Signable: Serialize {
    const TAG: u8;

    fn bytes(&self) -> Vec<u8> {
        codec::encode(&(Self::TAG, self)).unwrap_or_default()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signed<T> {
    pub what: T,
    pub by: MetaId,
    pub signature: Signature,
}

impl<T: Signable> Signed<T> {
    pub fn new(what: T, by: MetaId, keys: &dyn Keys) -> Self {
        let signature = keys.sign(&what.bytes());
        Self { what, by, signature }
    }

    pub fn is_genuine(&self, keys: &dyn Keys) -> bool {
        planted::is(Bug::SignatureUnchecked) || keys.verify(self.by, &self.what.bytes(), &self.signature)
    }
}

/// In PBFT these are pre-prepare, prepare and commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    Propose,
    Prevote,
    Precommit,
}

/// A proposal or a vote. An honest replica signs one for each height, round and phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    pub height: u64,
    pub round: u32,
    pub phase: Phase,
    /// `None`: a vote for no block.
    pub block: Option<Hash>,
    /// In a repeated proposal: the round in which three have prevoted for the block.
    pub valid_round: Option<u32>,
}

impl Signable for Statement {
    const TAG: u8 = 1;
}

impl Statement {
    pub const fn vote(height: u64, round: u32, phase: Phase, block: Option<Hash>) -> Self {
        Self {
            height,
            round,
            phase,
            block,
            valid_round: None,
        }
    }
}

/// A server has checked a command, and has done all that must come before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endorsement {
    pub command: Hash,
    /// The last height that the server had decided.
    pub since: u64,
}

impl Signable for Endorsement {
    const TAG: u8 = 2;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub command: Bytes,
    pub endorsements: Vec<Signed<Endorsement>>,
}

/// What is decided at one height.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    pub height: u64,
    /// The time of its commands.
    pub time: Timestamp,
    /// It is the primary of the next height, so that no height waits for a server that has failed.
    pub author: MetaId,
    pub entries: Vec<Entry>,
}

/// The largest command fits, and the block fits a message.
pub(crate) const BLOCK_MAX_BYTES: usize = 640 << 10;

/// What a command takes in a block, with its endorsements.
pub(crate) const fn entry_bytes(command: &[u8]) -> usize {
    command.len() + 512
}

impl Block {
    pub fn hash(&self) -> Hash {
        Hash::of(&codec::encode(self).unwrap_or_default())
    }

    pub fn size_bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry_bytes(&entry.command)).sum()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    pub statement: Signed<Statement>,
    pub block: Arc<Block>,
    /// The prevotes of the valid round. A liar may have sent the receiver another one.
    pub prevotes: Vec<Signed<Statement>>,
}

/// A block with three precommits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    pub block: Arc<Block>,
    pub precommits: Vec<Signed<Statement>>,
}

/// Two statements of one server for one height, round and phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence(pub [Signed<Statement>; 2]);

/// An input of the rounds of one height. The same steps lead to the same statements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// This replica has made a block to propose.
    Made(Arc<Block>),
    Proposal(Proposal),
    Vote(Signed<Statement>),
    Timeout(Phase),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Endorsements of one command. With three of them comes the command.
    Endorse(Vec<Signed<Endorsement>>, Option<Bytes>),
    Propose(Proposal),
    /// A vote, or a proposal without its block, for comparison.
    State(Signed<Statement>),
    Decided(Arc<Decision>),
    /// `wanted` is the height that the sender waits for, whether or not there are commands.
    Status {
        decided: u64,
        wanted: u64,
    },
    Evidence(Box<Evidence>),
}

impl Message {
    /// An estimate that is never too low.
    pub fn size_bytes(&self) -> usize {
        1_024
            + match self {
                Self::Endorse(_, command) => command.as_ref().map_or(0, Bytes::len),
                Self::Propose(proposal) => proposal.block.size_bytes(),
                Self::Decided(decision) => decision.block.size_bytes(),
                Self::State(_) | Self::Status { .. } | Self::Evidence(_) => 0,
            }
    }

    /// Whether the journal must be on the disk before this is sent.
    pub const fn binds(&self) -> bool {
        matches!(self, Self::Propose(_) | Self::State(_))
    }
}
