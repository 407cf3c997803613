//! Copies chunks to a syncing member, part by part.

use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{Error, ErrorCode};
use dfs_replica::{CopyReport, Input, within_ms};
use dfs_storage::copying::{Copying, Part};

use crate::messages::{Call, For, Reply};
use crate::node::Copy;
use crate::world::World;

/// Blocks in one part of a copy. Few, so that a copy takes several parts.
const PART_BLOCKS: u32 = 2;

impl World {
    fn copy_ended(&mut self, copy: &Copy, result: Result<CopyReport, Error>) {
        let ticket = copy.ticket;
        self.feed(copy.node, copy.chain, Input::Copied { ticket, result });
    }

    pub(crate) fn part_answered(&mut self, id: u64, answer: Result<Reply, Error>) {
        let answer = answer.map(|(response, _)| response);
        let arrived = dfs_replica::expect(answer, |response| {
            matches!(response, StorageResponse::Installed).then_some(())
        });
        match arrived {
            Ok(()) => self.copy_on(id),
            Err(error) => {
                if let Some(copy) = self.copies.remove(&id) {
                    self.copy_ended(&copy, Err(error));
                }
            }
        }
    }

    /// Sends the next part of a copy.
    pub(crate) fn copy_on(&mut self, id: u64) {
        let Some(mut copy) = self.copies.remove(&id) else {
            return;
        };
        if !self.lives(copy.node, copy.incarnation) {
            return;
        }
        let Some(store) = self.nodes[copy.node].store.clone() else {
            return;
        };
        let copying = copy
            .copying
            .get_or_insert_with(|| Copying::new(&store, copy.chunk, PART_BLOCKS));
        let (part, payload) = match copying.next(&store) {
            Ok(Part::ToSend(part, payload)) => (part, payload),
            Ok(Part::NoMore(report)) => return self.copy_ended(&copy, Ok(report)),
            Err(error) => {
                match error.code {
                    ErrorCode::Corrupt => {
                        self.nodes[copy.node].rotten.insert(copy.chunk);
                    }
                    ErrorCode::Internal => self.fail("I4", error.detail.clone()),
                    _ => {}
                }
                return self.copy_ended(&copy, Err(error));
            }
        };
        let request = StorageRequest::InstallChunk {
            chain: copy.chain,
            epoch: copy.epoch,
            chunk: copy.chunk,
            version: copying.version(),
            part,
        };
        let call = Call::Node {
            node: copy.node,
            incarnation: copy.incarnation,
            chain: copy.chain,
            what: For::Copy(id),
        };
        let (from, to) = (copy.node, copy.to);
        self.copies.insert(id, copy);
        let within_ms = within_ms(&request);
        self.call(from, to, (request, payload), call, (0, within_ms));
    }
}
