//! Commands that wait for endorsements, or for a block.
//!
//! Invariant: an endorsement counts for [`WINDOW`] heights, and only until its command is decided.
//! So a primary can neither repeat a command nor keep it for long.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use dfs_common::MetaId;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::byzantine::QUORUM;

use crate::effect::Effect;
use crate::group::Group;
use crate::message::{BLOCK_MAX_BYTES, Block, Endorsement, Entry, Hash, Message, Signed, entry_bytes};

/// Heights for which an endorsement counts.
pub const WINDOW: u64 = 12;
/// An endorsement goes only to the primary at first. After this time all hear of it, so that they
/// notice a primary that is slow.
const BROADCAST_AFTER_MS: u64 = 15;
const AGAIN_MS: u64 = 100;
/// Commands that only others endorse are forgotten after this time.
const FORGET_MS: u64 = 1_000;
/// Commands that one other server may add to the pool.
const OF_ONE_MAX: usize = 8_192;

#[derive(Debug)]
struct PendingCommand {
    command: Option<Bytes>,
    endorsements: BTreeMap<MetaId, Signed<Endorsement>>,
    /// Whose share of the pool it takes.
    added_by: MetaId,
    is_own: bool,
    heard_ms: u64,
    send_ms: u64,
    /// Since when it has had three endorsements.
    ready_ms: Option<u64>,
}

/// The commands of the latest blocks.
#[derive(Debug)]
struct Recent {
    decided: u64,
    blocks: VecDeque<BTreeSet<Hash>>,
}

impl Recent {
    /// Whether the endorsement counts in the next block.
    fn admits(&self, endorsement: &Endorsement) -> bool {
        let age = self.decided.checked_sub(endorsement.since).map(|age| age as usize);
        let is_spent = |age| {
            self.blocks
                .iter()
                .rev()
                .take(age)
                .any(|block| block.contains(&endorsement.command))
        };
        age.is_some_and(|age| age <= self.blocks.len() && (!is_spent(age) || planted::is(Bug::EndorsementReused)))
    }
}

#[derive(Debug)]
pub(crate) struct Pool {
    group: Group,
    pending: BTreeMap<Hash, PendingCommand>,
    added: BTreeMap<MetaId, usize>,
    recent: Recent,
}

impl PendingCommand {
    fn valid(&self, recent: &Recent) -> Vec<Signed<Endorsement>> {
        self.endorsements
            .values()
            .filter(|it| recent.admits(&it.what))
            .copied()
            .collect()
    }

    fn check_ready(&mut self, now_ms: u64, recent: &Recent) {
        let is_ready = self.command.is_some() && self.valid(recent).len() >= QUORUM;
        self.ready_ms = is_ready.then(|| self.ready_ms.unwrap_or(now_ms));
    }
}

impl Pool {
    /// Endorsements from before `decided` do not count, since their commands may be in blocks that
    /// this replica has never seen.
    pub(crate) const fn new(group: Group, decided: u64) -> Self {
        let recent = Recent {
            decided,
            blocks: VecDeque::new(),
        };
        Self {
            group,
            pending: BTreeMap::new(),
            added: BTreeMap::new(),
            recent,
        }
    }

    fn entry(&mut self, now_ms: u64, hash: Hash, added_by: MetaId) -> &mut PendingCommand {
        self.pending.entry(hash).or_insert_with(|| {
            *self.added.entry(added_by).or_default() += 1;
            PendingCommand {
                command: None,
                endorsements: BTreeMap::new(),
                added_by,
                is_own: false,
                heard_ms: now_ms,
                send_ms: now_ms + BROADCAST_AFTER_MS,
                ready_ms: None,
            }
        })
    }

    pub(crate) fn endorse(&mut self, now_ms: u64, command: Bytes, primary: MetaId, effects: &mut Vec<Effect>) {
        let (hash, me) = (Hash::of(&command), self.group.me);
        let own = self.group.sign(Endorsement {
            command: hash,
            since: self.recent.decided,
        });
        let pending = self.entry(now_ms, hash, me);
        (pending.command, pending.is_own, pending.heard_ms) = (Some(command), true, now_ms);
        pending.send_ms = pending.send_ms.min(now_ms + BROADCAST_AFTER_MS);
        pending.endorsements.insert(me, own);
        self.check_ready(now_ms, hash);
        if primary != me {
            effects.push(Effect::Send(Some(primary), Message::Endorse(vec![own], None)));
        }
    }

    /// The endorsement is not renewed any more. It may still take effect.
    pub(crate) fn withdraw(&mut self, hash: Hash) {
        if let Some(pending) = self.pending.get_mut(&hash) {
            pending.is_own = false;
        }
    }

    fn check_ready(&mut self, now_ms: u64, hash: Hash) {
        if let Some(pending) = self.pending.get_mut(&hash) {
            pending.check_ready(now_ms, &self.recent);
        }
    }

    pub(crate) fn hear(
        &mut self,
        now_ms: u64,
        from: MetaId,
        endorsements: &[Signed<Endorsement>],
        command: Option<Bytes>,
    ) {
        let Some(hash) = endorsements.first().map(|it| it.what.command) else {
            return;
        };
        for signed in endorsements
            .iter()
            .take(QUORUM + 1)
            .filter(|it| it.what.command == hash)
        {
            let known = self.pending.get(&hash);
            let has_room = known.is_some() || self.added.get(&from).is_none_or(|&count| count < OF_ONE_MAX);
            let before = known.and_then(|it| it.endorsements.get(&signed.by));
            // Its signer may be a little ahead of this replica.
            let is_ahead = (1..=WINDOW).contains(&signed.what.since.saturating_sub(self.recent.decided));
            let is_ready = known.is_some_and(|it| it.ready_ms.is_some());
            let is_news = before.map_or(!is_ready, |before| before.what.since < signed.what.since);
            if has_room && is_news && (is_ahead || self.recent.admits(&signed.what)) && self.group.has_signed(signed) {
                let pending = self.entry(now_ms, hash, from);
                pending.endorsements.insert(signed.by, *signed);
                pending.heard_ms = now_ms;
            }
        }
        if let Some(pending) = self.pending.get_mut(&hash)
            && pending.command.is_none()
            && pending.endorsements.len() >= QUORUM
        {
            pending.command =
                command.filter(|command| Hash::of(command) == hash && entry_bytes(command) <= BLOCK_MAX_BYTES);
        }
        self.check_ready(now_ms, hash);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub(crate) fn is_ready(&self, hash: Hash) -> bool {
        self.pending.get(&hash).is_some_and(|it| it.ready_ms.is_some())
    }

    /// The commands with three endorsements, and since when they have them.
    pub(crate) fn ready(&self) -> impl Iterator<Item = (u64, Hash)> {
        self.pending.iter().filter_map(|(&hash, it)| Some((it.ready_ms?, hash)))
    }

    /// For the next block, the oldest first.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let (ready, mut bytes): (BTreeSet<_>, _) = (self.ready().collect(), 0);
        let entry = |(_, hash): (u64, Hash)| {
            let pending = self.pending.get(&hash)?;
            let mut endorsements = pending.valid(&self.recent);
            endorsements.truncate(QUORUM);
            Some(Entry {
                command: pending.command.clone()?,
                endorsements,
            })
        };
        let fits = |entry: &Entry| {
            bytes += entry_bytes(&entry.command);
            bytes <= BLOCK_MAX_BYTES
        };
        ready.into_iter().filter_map(entry).take_while(fits).collect()
    }

    /// The commands of the block. `None` unless each is there once, with three endorsements.
    ///
    /// A replica that endorses a command itself need not check the signatures. Of the three that
    /// prevote for a block, the honest ones then all endorse it, or one has checked them.
    pub(crate) fn check(&self, block: &Block) -> Option<BTreeSet<Hash>> {
        let needed = if planted::is(Bug::OneEndorsement) { 1 } else { QUORUM };
        let mut commands = BTreeSet::new();
        let is_sound = |entry: &Entry| {
            let hash = Hash::of(&entry.command);
            let known = self.pending.get(&hash).map(|it| &it.endorsements);
            let own = known.and_then(|known| known.get(&self.group.me));
            let is_own = own.is_some_and(|own| self.recent.admits(&own.what));
            let counts = |it: &Signed<Endorsement>| {
                let is_known = is_own || known.is_some_and(|known| known.get(&it.by) == Some(it));
                it.what.command == hash && self.recent.admits(&it.what) && (is_known || self.group.has_signed(it))
            };
            let signers: BTreeSet<MetaId> = entry.endorsements.iter().map(|it| it.by).collect();
            commands.insert(hash)
                && (needed..=QUORUM).contains(&entry.endorsements.len())
                && signers.len() == entry.endorsements.len()
                && entry.endorsements.iter().all(counts)
        };
        (block.size_bytes() <= BLOCK_MAX_BYTES && block.entries.iter().all(is_sound)).then_some(commands)
    }

    /// Nobody needs to hear of commands that are in a proposal, unless that fails.
    pub(crate) fn proposed(&mut self, now_ms: u64, block: &Block) {
        for entry in &block.entries {
            if let Some(pending) = self.pending.get_mut(&Hash::of(&entry.command)) {
                pending.send_ms = pending.send_ms.max(now_ms + AGAIN_MS);
            }
        }
    }

    /// Follows a decision, and renews this replica's endorsements before they expire.
    pub(crate) fn decided(&mut self, now_ms: u64, block: &Block, primary_before: MetaId, effects: &mut Vec<Effect>) {
        let commands: BTreeSet<Hash> = block.entries.iter().map(|entry| Hash::of(&entry.command)).collect();
        self.recent.decided = block.height;
        self.recent.blocks.push_back(commands.clone());
        if self.recent.blocks.len() as u64 >= WINDOW {
            self.recent.blocks.pop_front();
        }

        let mut renewed = Vec::new();
        for (hash, pending) in &mut self.pending {
            pending.is_own &= !commands.contains(hash);
            pending
                .endorsements
                .retain(|_, it| it.what.since >= block.height || self.recent.admits(&it.what));
            pending.check_ready(now_ms, &self.recent);
            let own = pending.endorsements.get(&self.group.me);
            if pending.is_own
                && (block.author != primary_before || own.is_none_or(|own| own.what.since + WINDOW / 2 <= block.height))
            {
                renewed.extend(pending.command.clone());
            }
        }
        for command in renewed {
            self.endorse(now_ms, command, block.author, effects);
        }
        self.forget(|pending| pending.endorsements.is_empty());
    }

    fn forget(&mut self, is_over: impl Fn(&PendingCommand) -> bool) {
        for (_, pending) in self.pending.extract_if(.., |_, it| is_over(it)) {
            self.added.entry(pending.added_by).and_modify(|count| *count -= 1);
        }
    }

    /// Tells all others of commands that take long. A liar may have given the third endorsement
    /// only to this replica, which must not blame the primary for that.
    pub(crate) fn tick(&mut self, now_ms: u64, effects: &mut Vec<Effect>) {
        self.forget(|it| !it.is_own && it.ready_ms.is_none() && now_ms >= it.heard_ms + FORGET_MS);
        for pending in self.pending.values_mut() {
            if now_ms >= pending.send_ms && (pending.is_own || pending.ready_ms.is_some()) {
                pending.send_ms = now_ms + AGAIN_MS;
                let command = pending.ready_ms.and(pending.command.clone());
                effects.push(Effect::Send(
                    None,
                    Message::Endorse(pending.valid(&self.recent), command),
                ));
            }
        }
    }
}
