//! Proposals that the real server would never make, signed with its key.

use std::sync::Arc;

use dfs_bft::{Block, Endorsement, Entry, Hash, Keys, Message, Phase, Proposal, Signature, Signed, Statement};
use dfs_common::wire::meta::MetaRequest;
use dfs_common::{MetaId, SessionId, Timestamp, codec};
use dfs_crypto::{Credentials, Signer};
use dfs_namespace::command::CommandKind;

use super::LIAR;
use super::lies::Lie;

/// The kind of message that carries proposals and votes.
const MESSAGES: u8 = 16;

struct Stolen(Credentials);

impl Keys for Stolen {
    fn sign(&self, message: &[u8]) -> Signature {
        let text = [b"dfs-bft1".as_slice(), &self.0.cluster().0, message].concat();
        let bytes = Signer::new(&self.0).unwrap().sign(&text);
        Signature([0, 32].map(|at| bytes[at..at + 32].try_into().unwrap()))
    }

    fn verify(&self, _: MetaId, _: &[u8], _: &Signature) -> bool {
        false
    }
}

/// For the next few heights, since the group may have gone on.
pub(super) fn proposals(lie: Lie, credentials: Credentials, decided: u64) -> MetaRequest {
    let keys = Stolen(credentials);
    let propose = |height| {
        let mut block = Block {
            height,
            time: dfs_net::wall_clock(),
            author: LIAR,
            entries: Vec::new(),
        };
        if lie == Lie::Time {
            block.time = Timestamp::from_nanos(block.time.nanos + 3_600_000_000_000);
        } else {
            let command = codec::encode(&CommandKind::EndSessions {
                sessions: vec![SessionId(1)],
            })
            .unwrap();
            let own = Signed::new(
                Endorsement {
                    command: Hash::of(&command),
                    since: height - 1,
                },
                LIAR,
                &keys,
            );
            let endorsements = (1..=3).map(|id| Signed { by: MetaId(id), ..own }).collect();
            block.entries.push(Entry {
                command: command.into(),
                endorsements,
            });
        }
        let statement = Statement::vote(height, 0, Phase::Propose, Some(block.hash()));
        Message::Propose(Proposal {
            statement: Signed::new(statement, LIAR, &keys),
            block: Arc::new(block),
            prevotes: Vec::new(),
        })
    };
    let messages: Vec<_> = (decided + 1..decided + 6).map(propose).collect();
    MetaRequest::Consensus {
        kind: MESSAGES,
        body: codec::encode(&messages).unwrap(),
    }
}
