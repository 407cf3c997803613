//! Sends the parts of a copy to a syncing member.

use dfs_common::{ChainId, Error, ErrorCode};
use dfs_replica::CopyReport;
use dfs_storage::driver::{ChunkCopy, CopyStep, part_stored};

use crate::messages::{Call, For, Reply};
use crate::world::World;

impl World {
    /// Sends the next part of a copy.
    pub(crate) fn copy_on(&mut self, at: usize, chain: ChainId, mut copy: Box<ChunkCopy>) {
        let next = self.in_chain(at, chain, |driver, seams, chain| {
            driver.next_part(seams, chain, &mut copy)
        });
        match next {
            Some(Ok(CopyStep::Send {
                request,
                payload,
                within_ms,
                ..
            })) => {
                let to = copy.to;
                let call = Call::Node {
                    node: at,
                    incarnation: self.nodes[at].incarnation,
                    chain,
                    what: For::Copy(copy),
                };
                self.call(at, to, (*request, payload), call, (0, within_ms));
            }
            Some(Ok(CopyStep::Done(report))) => self.copy_ended(at, chain, &copy, Ok(report)),
            Some(Err(error)) => {
                // A disk that is damaged on purpose may fail the read.
                if error.code == ErrorCode::Internal && self.schedule.character.victim != Some(at) {
                    self.fail("I4", error.detail.clone());
                }
                self.copy_ended(at, chain, &copy, Err(error));
            }
            None => {}
        }
    }

    pub(crate) fn part_answered(
        &mut self,
        at: usize,
        chain: ChainId,
        copy: Box<ChunkCopy>,
        answer: Result<Reply, Error>,
    ) {
        match part_stored(answer.map(|(response, _)| response)) {
            Ok(()) => self.copy_on(at, chain, copy),
            Err(error) => self.copy_ended(at, chain, &copy, Err(error)),
        }
    }

    fn copy_ended(&mut self, at: usize, chain: ChainId, copy: &ChunkCopy, result: Result<CopyReport, Error>) {
        self.in_chain(at, chain, |driver, seams, chain| {
            driver.copy_ended(seams, chain, copy, result);
        });
    }
}
