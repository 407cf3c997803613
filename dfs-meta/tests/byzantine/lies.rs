//! What a faulty server does to the messages that its honest code would send.

use std::sync::Arc;

use dfs_bft::{Block, Decision, Endorsement, Entry, Hash, Keys, Message, Proposal, Signature, Signed, Statement};
use dfs_common::{MetaId, Timestamp};

/// Signatures that only the simulator could forge, and that cost nothing.
pub(crate) struct Key(pub(crate) MetaId);

impl Keys for Key {
    fn sign(&self, message: &[u8]) -> Signature {
        // What is signed is short, so it can stand for itself.
        let mut signature = [[0; 32]; 2];
        for (at, byte) in message.iter().enumerate() {
            signature.as_flattened_mut()[at % 63] ^= byte;
        }
        signature[1][31] = self.0.0 as u8;
        Signature(signature)
    }

    fn verify(&self, by: MetaId, message: &[u8], signature: &Signature) -> bool {
        Self(by).sign(message) == *signature
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lie {
    /// Each receiver gets another block or vote.
    Equivocate,
    /// It leaves out every command.
    Censor,
    Invent,
    /// It invents a command, and signs it in the names of the others.
    Forge,
    Repeat,
    Misdate,
    ClaimDecision,
}

impl Lie {
    pub(crate) const ALL: [Self; 7] = [
        Self::Equivocate,
        Self::Censor,
        Self::Invent,
        Self::Forge,
        Self::Repeat,
        Self::Misdate,
        Self::ClaimDecision,
    ];

    /// `earlier` is the last entry that was decided.
    fn block(self, mut block: Block, (me, to): (MetaId, MetaId), earlier: Option<&Entry>) -> Block {
        let what = Endorsement {
            command: Hash::of(b"invented"),
            since: block.height - 1,
        };
        let own = Signed::new(what, me, &Key(me));
        let invented = |endorsements| Entry {
            command: "invented".into(),
            endorsements,
        };
        match self {
            Self::Equivocate => block.time.nanos += (to.0 % 2).cast_signed(),
            Self::Censor => block.entries.clear(),
            Self::Invent | Self::ClaimDecision => block.entries.push(invented(vec![own])),
            Self::Forge => block
                .entries
                .push(invented((1..=3).map(|id| Signed { by: MetaId(id), ..own }).collect())),
            Self::Repeat => block.entries.extend(earlier.cloned()),
            Self::Misdate => block.time = Timestamp::from_nanos(block.time.nanos + 3_600_000_000_000),
        }
        block
    }

    pub(crate) fn tell(self, message: Message, (me, to): (MetaId, MetaId), earlier: Option<&Entry>) -> Message {
        let sign = |what| Signed::new(what, me, &Key(me));
        let changed = |block: &Block| Arc::new(self.block(block.clone(), (me, to), earlier));
        match message {
            Message::Propose(it) if self == Self::ClaimDecision => Message::Decided(Arc::new(Decision {
                block: changed(&it.block),
                precommits: Vec::new(),
            })),
            Message::Propose(it) if it.statement.by == me && it.prevotes.is_empty() => {
                let block = changed(&it.block);
                let statement = sign(Statement {
                    block: Some(block.hash()),
                    ..it.statement.what
                });
                Message::Propose(Proposal { statement, block, ..it })
            }
            Message::State(it) if it.by == me && self == Self::Equivocate && to.0.is_multiple_of(2) => {
                Message::State(sign(Statement { block: None, ..it.what }))
            }
            other => other,
        }
    }
}
