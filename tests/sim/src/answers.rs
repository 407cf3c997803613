//! What clients make of the answers to their requests: they record a success in the history, and
//! retry after a failure as dfs-client does.

use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::storage::StorageResponse;
use dfs_common::{ChunkVersion, CutEpoch, Error, ErrorCode, Level};
use dfs_file::retry::{Step, after_replica, pause};
use dfs_storage::store::ChunkRead;

use crate::chunks::{chain_of, chunk_id, values};
use crate::client::Pending;
use crate::event::Event;
use crate::messages::Reply;
use crate::network::CLIENT_PLACE;
use crate::schedule::{Kind, Op};
use crate::watch::PutResult;
use crate::world::World;

/// Attempts before a client gives up a request; they stand in for its deadline.
const TRIES: u64 = 60;

impl World {
    pub(crate) fn client_answered(&mut self, at: usize, attempt: u64, result: Result<Reply, Error>) {
        if self.clients[at].attempt != attempt {
            return;
        }
        let Some(pending) = self.clients[at].pending.take() else {
            return;
        };
        // Later answers to this attempt are ignored.
        self.clients[at].attempt += 1;
        match result {
            Ok(reply) => self.client_done(at, pending, reply),
            Err(error) => self.client_failed(at, pending, &error),
        }
    }

    fn client_done(&mut self, at: usize, pending: Pending, (response, payload): Reply) {
        self.note(CLIENT_PLACE, "done", pending.id.session.0, pending.id.sequence.0);
        self.end_cut(at, &pending);
        // A chunk that did not exist leaves no tombstone, so later reads of it may succeed.
        if pending.cut == CutEpoch::GONE && matches!(response, StorageResponse::RangeRemoved { chunks: 1.. }) {
            self.watch.removed(pending.chunk, self.tick);
        }
        match (pending.op, response) {
            (Op::Read { level, .. }, StorageResponse::Read { version, runs }) => {
                self.record_read(at, &pending, level, &ChunkRead { version, runs, payload });
            }
            (Op::FileEnd { chunk }, StorageResponse::FileEnd(end)) => {
                let blocks = end.map_or(0, |(_, bytes)| bytes.div_ceil(BLOCK_SIZE_BYTES as u32));
                if blocks > 0 && !self.watch.wrote_last_block(chunk, blocks) && self.schedule.character.victim.is_none()
                {
                    self.fail(
                        "I3",
                        format!("chunk {chunk} is said to end at block {blocks}, which nobody wrote"),
                    );
                }
            }
            (Op::Sync { chunk, level }, _) => {
                self.watch
                    .synced(pending.id.session.0, chain_of(chunk), pending.called, level);
            }
            (_, StorageResponse::Mutated { version }) => self.record_change(at, pending, Some(version)),
            _ => self.record_change(at, pending, None),
        }
        let gap = 1 + self.random.below(20);
        self.after(gap, Event::Client { client: at });
    }

    /// Ends a completed cut in the file's row, unless another client has begun a new one.
    fn end_cut(&mut self, at: usize, pending: &Pending) {
        let cuts = pending.op.cuts();
        let Some(row) = self.rows.get_mut(pending.chunk as usize) else {
            return;
        };
        if cuts && *row == pending.cut && *row != CutEpoch::GONE {
            *row = row.end();
            let row = *row;
            self.clients[at].cuts.insert(pending.chunk, row);
        }
    }

    fn record_read(&mut self, at: usize, pending: &Pending, level: Level, data: &ChunkRead) {
        let (chunk, version) = (pending.chunk, data.version);
        let found = match values(chunk, data) {
            Ok(found) => found,
            Err(detail) => return self.fail("I3", detail),
        };
        if let Err(detail) = self.watch.read_of_removed(chunk, pending.called)
            && !self.may_have_lost(chain_of(chunk))
        {
            return self.fail("I3", detail);
        }
        if let Err(detail) = self.watch.content(chunk_id(chunk), version, &found) {
            self.fail("I3", detail);
        }
        let newest = self.clients[at].newest.entry(chunk).or_default();
        let saw = *newest;
        *newest = version.max(saw);
        if version < saw && level == Level::One {
            return self.fail(
                "I2",
                format!("client {at} saw chunk {chunk} at {saw} and then at {version}"),
            );
        }
        let times = (pending.called, self.tick);
        let who = self.clients[at].session;
        for (block, (value, version)) in (0..).zip(found) {
            self.clients[at].seen.insert((chunk, block), (version, value));
            if let Err(detail) = self.watch.read(who, (chunk, block, value), level, times) {
                self.fail("I3", detail);
            }
        }
    }

    fn record_change(&mut self, at: usize, pending: Pending, version: Option<ChunkVersion>) {
        if pending.again {
            return self.check_repeated(at, &pending, version);
        }
        for &put_result in &pending.put_result {
            self.watch.end(put_result, PutResult::Done(self.tick), pending.epoch);
        }
        if let Some(version) = version {
            let newest = self.clients[at].newest.entry(pending.chunk).or_default();
            *newest = version.max(*newest);
            self.clients[at].last = Some((pending, version));
        }
    }

    /// A repeated request must be answered with its first version.
    fn check_repeated(&mut self, at: usize, pending: &Pending, version: Option<ChunkVersion>) {
        let first = self.clients[at].last.as_ref().map(|last| last.1);
        let Some(version) = version.filter(|&version| first != Some(version)) else {
            return;
        };
        let chain = chain_of(pending.chunk);
        // A mutation that only the old head had may be lost with it. Then the retry takes effect
        // now.
        let may_be_lost = pending.op.level() == Level::One && self.watch.head_left.contains(&chain);
        if !may_be_lost && !self.watch.amnesty.contains(&chain) {
            self.fail(
                "I13",
                format!(
                    "request {:?} took effect twice: as {first:?} and as {version}",
                    pending.id
                ),
            );
        }
    }

    fn client_failed(&mut self, at: usize, mut pending: Pending, error: &Error) {
        let code = u64::from(u16::from(error.code));
        self.note(CLIENT_PLACE, "failed", pending.id.sequence.0, code);
        if error.code == ErrorCode::BadMessage {
            return self.fail("wire", format!("a client's request was refused as malformed: {error}"));
        }
        let serving = self.clients[at].serving(&pending);
        self.learn_from(at, &pending, error, serving);
        let untried = if matches!(pending.op, Op::Read { .. }) {
            serving.saturating_sub(pending.asked.len())
        } else {
            0
        };
        let Some(wait_ms) = retry_after_ms(error.code, pending.tries, untried) else {
            let put_result = self.effect_of_refused(&pending, error.code);
            return self.give_up(at, &pending, put_result);
        };
        if pending.tries >= TRIES && !self.calm {
            return self.give_up(at, &pending, PutResult::Unknown);
        }
        if pending.asked.len() >= serving {
            pending.asked.clear();
        }
        self.clients[at].pending = Some(pending);
        self.resend_later(at, wait_ms + 1);
    }

    /// Updates what the client knows from an error, and checks that the error is justified.
    fn learn_from(&mut self, at: usize, pending: &Pending, error: &Error, serving: usize) {
        match (error.code, pending.op) {
            // Even the head has an older version, so the newer one was lost with an earlier head.
            // The client forgets it, as dfs-client does.
            (ErrorCode::Behind, Op::Read { chunk, .. }) if pending.asked.len() >= serving => {
                self.clients[at].newest.remove(&chunk);
            }
            (ErrorCode::UnsyncedLost, Op::Sync { chunk, .. }) => {
                let chain = chain_of(chunk);
                let (_, written) = self.watch.vouches(pending.id.session.0, chain, pending.called);
                let may = self.watch.forgetful.contains(&chain)
                    || written == Level::One && self.watch.head_left.contains(&chain);
                if !may {
                    self.fail(
                        "I1",
                        format!(
                            "chain {chain} says that it lost something, and all its members kept their memory: {error}"
                        ),
                    );
                }
                self.fired(Kind::UnsyncedLost);
                self.watch.sync_refused(pending.id.session.0, chain, pending.called);
            }
            (ErrorCode::StaleCut, op) => {
                self.fired(Kind::StaleCut);
                // The client reads the file's row again and repeats the operation.
                let row = self.rows.get(pending.chunk as usize).copied().unwrap_or_default();
                if row != CutEpoch::GONE {
                    self.clients[at].cuts.insert(pending.chunk, row);
                    if !pending.again {
                        self.clients[at].queue.push_front(op);
                    }
                }
            }
            (ErrorCode::StaleInode, _) => {
                self.fired(Kind::RemovedFile);
                if self.rows.get(pending.chunk as usize) != Some(&CutEpoch::GONE) {
                    self.fail(
                        "I3",
                        format!("chunk {} is said to be of a removed file: {error}", pending.chunk),
                    );
                }
            }
            _ => {}
        }
    }

    /// What a client knows about the effect of a request that was refused for good.
    fn effect_of_refused(&self, pending: &Pending, code: ErrorCode) -> PutResult {
        // Chunks do not remember refusals. A duplicate that arrives later may find a hole where the
        // first copy found data, and then take effect.
        let character = self.schedule.character;
        let sole = pending.tries == 1 && character.duplicate_percent == 0 && character.late_percent == 0;
        let refused = matches!(
            code,
            ErrorCode::ConditionFailed | ErrorCode::StaleCut | ErrorCode::StaleInode
        );
        if refused && sole {
            PutResult::Refused
        } else {
            PutResult::Unknown
        }
    }
}

/// The pause before the next attempt. `None` if there is none.
fn retry_after_ms(code: ErrorCode, tries: u64, untried: usize) -> Option<u64> {
    let attempts = u32::try_from(tries).unwrap_or(u32::MAX);
    match after_replica(code, attempts, untried) {
        Step::NextMember => Some(0),
        Step::Refresh(pause) | Step::Again(pause) => Some(pause.as_millis() as u64),
        // An application repeats what failed because of a bad or full disk.
        Step::Fail
            if matches!(
                code,
                ErrorCode::Corrupt | ErrorCode::NoSpace | ErrorCode::Internal | ErrorCode::Overloaded
            ) && tries < 8 =>
        {
            Some(pause(attempts).as_millis() as u64 + 20)
        }
        Step::Fail => None,
    }
}
