//! Our types as Malachite's driver needs them. It sees only hashes of blocks, and no signatures.

use std::convert::Infallible;

use derive_more::Display;
use dfs_common::MetaId;
use dfs_common::wire::byzantine::MEMBERS;
use malachitebft_core_types::{self as core, NilOrVal, Round, SignedExtension, VoteType};

use crate::group::votes_needed;
use crate::message::Hash;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Context;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
pub(crate) struct Member(pub(crate) MetaId);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Members(pub(crate) [Member; MEMBERS]);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Display)]
pub(crate) struct Height(pub(crate) u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Value(pub(crate) Hash);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proposal {
    pub(crate) height: Height,
    pub(crate) round: Round,
    pub(crate) value: Value,
    pub(crate) valid_round: Round,
    pub(crate) by: Member,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Vote {
    pub(crate) kind: VoteType,
    pub(crate) height: Height,
    pub(crate) round: Round,
    pub(crate) value: NilOrVal<Hash>,
    pub(crate) by: Member,
}

impl core::Address for Member {}

impl core::Validator<Context> for Member {
    fn address(&self) -> &Self {
        self
    }

    fn public_key(&self) -> &() {
        &()
    }

    fn voting_power(&self) -> u64 {
        1
    }
}

impl core::ValidatorSet<Context> for Members {
    fn count(&self) -> usize {
        MEMBERS
    }

    /// A quorum is more than two thirds of this.
    fn total_voting_power(&self) -> u64 {
        (2 * votes_needed() - 2) as u64
    }

    fn get_by_address(&self, address: &Member) -> Option<&Member> {
        self.0.iter().find(|member| *member == address)
    }

    fn get_by_index(&self, index: usize) -> Option<&Member> {
        self.0.get(index)
    }
}

impl core::Height for Height {
    const ZERO: Self = Self(0);
    const INITIAL: Self = Self(1);

    fn increment_by(&self, n: u64) -> Self {
        Self(self.0.saturating_add(n))
    }

    fn decrement_by(&self, n: u64) -> Option<Self> {
        self.0.checked_sub(n).map(Self)
    }

    fn as_u64(&self) -> u64 {
        self.0
    }
}

impl core::Value for Value {
    type Id = Hash;

    fn id(&self) -> Hash {
        self.0
    }
}

impl core::Proposal<Context> for Proposal {
    fn height(&self) -> Height {
        self.height
    }

    fn round(&self) -> Round {
        self.round
    }

    fn value(&self) -> &Value {
        &self.value
    }

    fn take_value(self) -> Value {
        self.value
    }

    fn pol_round(&self) -> Round {
        self.valid_round
    }

    fn validator_address(&self) -> &Member {
        &self.by
    }
}

/// A block travels in one piece.
impl core::ProposalPart<Context> for Proposal {
    fn is_first(&self) -> bool {
        true
    }

    fn is_last(&self) -> bool {
        true
    }
}

impl core::Vote<Context> for Vote {
    fn height(&self) -> Height {
        self.height
    }

    fn round(&self) -> Round {
        self.round
    }

    fn value(&self) -> &NilOrVal<Hash> {
        &self.value
    }

    fn take_value(self) -> NilOrVal<Hash> {
        self.value
    }

    fn vote_type(&self) -> VoteType {
        self.kind
    }

    fn validator_address(&self) -> &Member {
        &self.by
    }

    fn extension(&self) -> Option<&SignedExtension<Context>> {
        None
    }

    fn take_extension(&mut self) -> Option<SignedExtension<Context>> {
        None
    }

    fn extend(self, _: SignedExtension<Context>) -> Self {
        self
    }
}

impl core::SigningScheme for Context {
    type DecodingError = Infallible;
    type Signature = ();
    type PublicKey = ();
    type PrivateKey = ();

    fn decode_signature(_: &[u8]) -> Result<(), Infallible> {
        Ok(())
    }

    fn encode_signature((): &()) -> Vec<u8> {
        Vec::new()
    }

    fn decode_public_key(_: &[u8]) -> Result<(), Infallible> {
        Ok(())
    }

    fn encode_public_key((): &()) -> Vec<u8> {
        Vec::new()
    }
}

impl core::Context for Context {
    type Address = Member;
    type Height = Height;
    type ProposalPart = Proposal;
    type Proposal = Proposal;
    type Validator = Member;
    type ValidatorSet = Members;
    type Timeouts = core::LinearTimeouts;
    type Value = Value;
    type Vote = Vote;
    type Extension = ();
    type SigningScheme = Self;

    /// The driver never calls this: each new round is told its proposer.
    fn select_proposer<'a>(&self, members: &'a Members, _: Height, _: Round) -> &'a Member {
        &members.0[0]
    }

    fn new_proposal(&self, height: Height, round: Round, value: Value, valid_round: Round, by: Member) -> Proposal {
        Proposal {
            height,
            round,
            value,
            valid_round,
            by,
        }
    }

    fn new_prevote(&self, height: Height, round: Round, value: NilOrVal<Hash>, by: Member) -> Vote {
        let kind = VoteType::Prevote;
        Vote {
            kind,
            height,
            round,
            value,
            by,
        }
    }

    fn new_precommit(&self, height: Height, round: Round, value: NilOrVal<Hash>, by: Member) -> Vote {
        Vote {
            kind: VoteType::Precommit,
            ..self.new_prevote(height, round, value, by)
        }
    }
}
