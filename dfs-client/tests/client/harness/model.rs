//! What POSIX and docs/concepts/semantics.md allow a mount to return. Pure.
//!
//! A file is a list of events: writes, and cuts, which leave only zeros from a length on. Two
//! events are ordered only where a mount could know their order. Events of one mount are in the
//! order of their calls. Events of two mounts are ordered if the first was known to be on the
//! chains before the second was called.
//!
//! A reader may see any event at a byte, except those replaced by a later event that this reader
//! must see. A reader must see:
//!
//! - events of its own mount, unless their loss was reported, or all replicas lost power since and
//!   no fsync covered them;
//! - events of another mount that was closed or synced before the reader's mount opened the file
//!   (close-to-open);
//! - events that an fsync covered, whatever was lost since.
//!
//! Bytes that nobody wrote are zeros. What a dead mount wrote beyond the length that the group knew
//! when the mount died never became part of the file.

use std::collections::{BTreeMap, BTreeSet};

/// A logical time. Each call has one at its start and one at its end.
pub type Moment = u64;

/// One session of a mount. Mounting again gives another id.
pub type MountId = usize;

pub type FileId = usize;

const BLOCK: u64 = 4096;

/// Most unsynced bytes of a file that a mount keeps to write them again.
const KEPT_BYTES: u64 = 16 << 20;

const UNREPORTED: &str = "it may have lost its hold before it told what it had done";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    Write {
        start: u64,
        end: u64,
    },
    /// These bytes became zeros, as far as the file reached.
    Hole {
        start: u64,
        end: u64,
    },
    /// The file has exactly this length, and reads as zeros from there on when it grows.
    Cut {
        length: u64,
    },
}

#[derive(Clone, Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each says one thing of an event, in any combination"
)]
pub struct Event {
    pub mount: MountId,
    pub what: What,
    pub issued: Moment,
    /// When its call ended.
    pub returned: Option<Moment>,
    /// Since when it is known to be on the chains.
    pub landed: Option<Moment>,
    /// Mounts that open the file after this see it.
    pub published: Option<Moment>,
    /// Mounts that had read the file before notice the change after this. An fdatasync that does
    /// not extend the file does not make them notice it.
    pub reported: Option<Moment>,
    /// An fsync covered it.
    pub durable: bool,
    /// An fsync of its own mount covered it. A mount does not learn of the fsyncs of others.
    pub own_synced: bool,
    /// Its chain was revived since, and its own mount cannot know whether another mount's fsync had
    /// covered it.
    unvouched: bool,
    /// It may be lost: its mount reported a loss or died, or the replicas lost power.
    pub shaky: bool,
    /// Its chain was revived by a member that may not have it.
    pub doubtful: bool,
    /// The call failed, so nothing is promised even if a later fsync succeeds.
    refused: bool,
    /// The part of a dead mount's write from this offset on never became part of the file.
    pub void_from: u64,
    /// Mounts that have read it, and when each first did.
    pub seen_by: BTreeMap<MountId, Moment>,
}

impl Event {
    /// The length that the file has at least after a write, and exactly after a cut.
    fn end(&self) -> u64 {
        match self.what {
            What::Hole { .. } => 0,
            What::Write { end, .. } => end.min(self.void_from),
            What::Cut { length } => length,
        }
    }

    fn touches(&self, from: u64, to: u64) -> bool {
        match self.what {
            What::Write { start, .. } => start < to && self.end() > from && start < self.end(),
            What::Hole { start, end } => start < to && from < end,
            What::Cut { length } => length < to,
        }
    }

    /// Whether its call had ended by that moment.
    fn ended_by(&self, moment: Moment) -> bool {
        self.returned.is_some_and(|returned| returned <= moment)
    }

    fn covers(&self, at: u64) -> bool {
        self.touches(at, at + 1)
    }

    /// Whether the write included this byte, even beyond `void_from`.
    fn covered(&self, at: u64) -> bool {
        matches!(self.what, What::Write { start, end } if (start..end).contains(&at))
    }

    /// Whether this event certainly came before the other.
    fn before(&self, other: &Self) -> bool {
        if self.mount == other.mount {
            return self.issued < other.issued;
        }
        self.landed.is_some_and(|landed| landed <= other.issued)
    }
}

#[derive(Clone, Debug, Default)]
pub struct File {
    pub events: Vec<Event>,
    /// When each mount last opened it.
    opened: BTreeMap<MountId, Moment>,
    /// Mounts that may report a loss, and why.
    excuses: BTreeMap<MountId, &'static str>,
    /// What each mount's kernel may have cached: bytes by offset.
    cached: BTreeMap<MountId, BTreeMap<u64, Vec<u8>>>,
    /// Mounts that were cut off for long since they last reported what they had written.
    stalled: BTreeSet<MountId>,
    /// Mounts that have read from the file.
    readers: BTreeSet<MountId>,
    /// Mounts whose last close came after a write that no fsync covered.
    closed_unsynced: BTreeSet<MountId>,
}

/// Content of a write: never zero, and different for every write.
pub fn pattern(write: usize, at: u64) -> u8 {
    let mixed = (at ^ (write as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)).wrapping_mul(0xd6e8_feb8_6659_fd93);
    (mixed >> 56) as u8 | 1
}

/// The mount that reads, and what it must see.
#[derive(Clone, Copy, Debug)]
pub struct Reader {
    pub mount: MountId,
    /// The mount has read the file before, and may use its cached data until it notices a change.
    pub cached: bool,
    /// It must see everything that was published by then.
    pub fresh_at: Moment,
}

impl File {
    pub fn reader(&self, mount: MountId) -> Reader {
        Reader {
            mount,
            cached: self.readers.contains(&mount),
            fresh_at: self.opened.get(&mount).copied().unwrap_or(0),
        }
    }

    fn must_see(event: &Event, reader: Reader) -> bool {
        let own = event.mount == reader.mount;
        let since = if reader.cached { event.reported } else { event.published };
        !event.shaky && (own || since.is_some_and(|at| at <= reader.fresh_at))
    }

    /// Records a write. Returns its number, which determines its content (see [`pattern`]).
    pub fn write(&mut self, mount: MountId, now: Moment, start: u64, length: u64) -> usize {
        let end = start + length;
        self.forget_cached(mount, start, end);
        self.events.push(Event {
            mount,
            what: What::Write { start, end },
            issued: now,
            returned: None,
            landed: None,
            published: None,
            reported: None,
            durable: false,
            own_synced: false,
            unvouched: false,
            shaky: false,
            refused: false,
            doubtful: false,
            void_from: u64::MAX,
            seen_by: BTreeMap::new(),
        });
        self.events.len() - 1
    }

    /// The call has ended. What begins later comes after it.
    pub fn write_ends(&mut self, number: usize, now: Moment) {
        self.events[number].returned = Some(now);
        for mount in self.stalled.clone() {
            self.doubt_stalled(mount);
        }
    }

    /// Records the start of a call that changes the length. Returns its number.
    pub fn cut_begins(&mut self, mount: MountId, now: Moment, length: u64) -> usize {
        self.begins(mount, now, What::Cut { length })
    }

    /// Records the start of a call that punches a hole. Returns its number.
    pub fn hole_begins(&mut self, mount: MountId, now: Moment, start: u64, length: u64) -> usize {
        let end = start + length;
        self.begins(mount, now, What::Hole { start, end })
    }

    fn begins(&mut self, mount: MountId, now: Moment, what: What) -> usize {
        self.forget_cached(mount, 0, u64::MAX);
        self.events.push(Event {
            mount,
            what,
            issued: now,
            returned: None,
            landed: None,
            published: None,
            reported: None,
            durable: false,
            own_synced: false,
            unvouched: false,
            shaky: false,
            refused: false,
            doubtful: false,
            void_from: u64::MAX,
            seen_by: BTreeMap::new(),
        });
        self.events.len() - 1
    }

    /// The call that changes the length or punches a hole succeeded.
    pub fn cut_ends(&mut self, number: usize, now: Moment) {
        let (mount, from) = (self.events[number].mount, self.events[number].issued);
        for event in self
            .events
            .iter_mut()
            .filter(|event| event.mount == mount && event.issued < from)
        {
            // The mount sent its dirty data first, but after this call began.
            event.landed = event.landed.or(Some(now));
        }
        let event = &mut self.events[number];
        event.returned = Some(now);
        event.landed = Some(now);
        event.published = Some(now);
        event.reported = Some(now);
        event.durable = matches!(event.what, What::Hole { .. });
        // The mount reports changes of a held file later, if it can.
        if self.stalled.contains(&mount) {
            event.shaky = true;
            self.excuses.insert(mount, UNREPORTED);
        }
    }

    /// The write or cut failed, or may still fail. Some of it may have been applied.
    pub fn failed(&mut self, number: usize) {
        self.events[number].shaky = true;
        self.events[number].refused = true;
    }

    fn forget_cached(&mut self, mount: MountId, from: u64, to: u64) {
        if let Some(cached) = self.cached.get_mut(&mount) {
            cached.retain(|&at, bytes| at + bytes.len() as u64 <= from || at >= to);
        }
    }

    /// The mount opened the file by a call that began at `began`. `keep`: its kernel may keep its
    /// cached pages.
    pub fn open(&mut self, mount: MountId, began: Moment, keep: bool) -> Result<(), String> {
        self.opened.insert(mount, began);
        if !keep {
            self.cached.remove(&mount);
            return Ok(());
        }
        let reader = self.reader(mount);
        for (&at, bytes) in self.cached.get(&mount).into_iter().flatten() {
            let (low, _) = self.length(reader);
            let known = (low.saturating_sub(at) as usize).min(bytes.len());
            self.check(reader, at, &bytes[..known])
                .map_err(|error| format!("the kernel was told to keep its pages, and {error}"))?;
        }
        Ok(())
    }

    /// A close or another flush, by a call from `from` to `to`. `well`: it succeeded.
    pub fn flushed(&mut self, mount: MountId, (from, to): (Moment, Moment), well: bool) {
        for event in self
            .events
            .iter_mut()
            .filter(|event| event.mount == mount && event.issued < from)
        {
            if well && !event.ended_by(from) {
                // A call that was still in progress may take effect after the flush.
            } else if well {
                event.landed = event.landed.or(Some(to));
                event.published = event.published.or(Some(to));
                event.reported = event.reported.or(Some(to));
            } else if !event.durable {
                // This event may be the one that was lost, and an error is reported only once.
                event.shaky = true;
                event.refused = true;
            }
        }
        self.stalled.remove(&mount);
    }

    /// The mount closed its last handle of the file.
    pub fn last_close(&mut self, mount: MountId) {
        let unsynced = |event: &Event| event.mount == mount && !event.own_synced;
        if self.events.iter().any(unsynced) {
            self.closed_unsynced.insert(mount);
        }
        if self
            .events
            .iter()
            .any(|event| unsynced(event) && (event.shaky || event.unvouched))
        {
            self.excuses
                .insert(mount, "it closed the file before it synced what was lost");
        }
    }

    pub fn fsynced(&mut self, mount: MountId, (from, to): (Moment, Moment), data_only: bool, well: bool) {
        let reported: Vec<_> = self.events.iter().map(|event| event.reported).collect();
        self.flushed(mount, (from, to), well);
        if !well {
            // A failed fsync reports every loss. A failed close reports only what was found before
            // it, and more may be found.
            self.excuses.remove(&mount);
            return;
        }
        if data_only {
            for (event, reported) in self.events.iter_mut().zip(reported) {
                event.reported = reported;
            }
        }
        for event in self
            .events
            .iter_mut()
            .filter(|event| event.ended_by(from) && !event.refused)
        {
            let visible = event.published.is_some_and(|at| at <= from) || event.seen_by.contains_key(&mount);
            if event.mount == mount || (visible && !event.shaky) {
                event.durable = true;
                if event.mount == mount {
                    event.own_synced = true;
                    event.unvouched = false;
                }
                if std::mem::take(&mut event.shaky) {
                    // What others read in the meantime may have lacked it.
                    event.published = Some(to);
                    event.reported = (!data_only).then_some(to);
                }
                event.doubtful = false;
                event.landed = event.landed.or(Some(to));
                if event.mount == mount {
                    event.published = event.published.or(Some(to));
                }
            }
        }
        self.excuses.remove(&mount);
        self.closed_unsynced.remove(&mount);
    }

    /// `sync` of the whole mount, by a call from `from` to `to`. It covers the mount's own events.
    pub fn all_synced(&mut self, mount: MountId, (from, to): (Moment, Moment), well: bool) {
        let excuse = self.excuses.get(&mount).copied();
        self.flushed(mount, (from, to), well);
        if !well {
            // A later fsync of the file still reports its loss.
            self.excuses.extend(excuse.map(|why| (mount, why)));
            return;
        }
        let mine = |event: &&mut Event| event.mount == mount && event.ended_by(from) && !event.refused;
        for event in self.events.iter_mut().filter(mine) {
            event.durable = true;
            event.own_synced = true;
            event.unvouched = false;
            event.doubtful = false;
            if std::mem::take(&mut event.shaky) {
                event.published = Some(to);
                event.reported = Some(to);
            }
        }
        self.excuses.remove(&mount);
        self.closed_unsynced.remove(&mount);
    }

    /// Whether fsyncs covered all events of the mount.
    pub fn is_synced(&self, mount: MountId) -> bool {
        self.events.iter().all(|event| event.mount != mount || event.durable)
    }

    /// Chains were revived by members that lack what was acknowledged only in memory. They
    /// guarantee nothing that was not synced, and some mounts cannot write all of it again.
    pub fn chains_revived(&mut self) {
        let mounts: BTreeSet<MountId> = self
            .opened
            .keys()
            .copied()
            .chain(self.events.iter().map(|e| e.mount))
            .collect();
        for mount in mounts {
            if let Some(why) = self.cannot_keep(mount) {
                self.excuses.insert(mount, why);
            }
        }
        for event in &mut self.events {
            event.doubtful |= !event.durable;
            event.unvouched |= !event.own_synced;
        }
    }

    /// Why the mount may have to report a loss that happens now. `None`: it can write everything
    /// again.
    fn cannot_keep(&self, mount: MountId) -> Option<&'static str> {
        let unsynced = || self.events.iter().filter(|event| !event.durable);
        let own = || {
            self.events
                .iter()
                .filter(|event| event.mount == mount && !event.own_synced)
        };
        let mut bytes = 0;
        for event in own() {
            match event.what {
                What::Write { start, end } => bytes += end - start,
                What::Cut { .. } | What::Hole { .. } => return Some("it truncated the file and did not sync that"),
            }
        }
        let oldest = own().map(|event| event.issued).min();
        let over = |event: &Event| event.mount != mount && oldest.is_some_and(|oldest| event.issued > oldest);
        if bytes > KEPT_BYTES {
            Some("it had more unsynced than a mount keeps")
        } else if self.events.iter().any(over) {
            Some("another mount wrote to the file after it")
        } else if unsynced().any(|event| event.mount != mount) {
            Some("another mount had something unsynced in the file")
        } else if self.closed_unsynced.contains(&mount) {
            Some("it had closed the file before it synced")
        } else {
            None
        }
    }

    /// Like [`Self::chains_revived`], and what was only in memory may be lost.
    pub fn power_lost(&mut self) {
        self.chains_revived();
        for event in self.events.iter_mut().filter(|event| !event.durable) {
            event.shaky = true;
        }
    }

    /// The mount changes the file. Other mounts cannot write again what they may have lost there,
    /// because nobody knows whether this mount had seen it.
    pub fn touched_by(&mut self, mount: MountId) {
        let lost = |event: &&Event| (event.shaky || event.doubtful || event.unvouched) && event.mount != mount;
        let losers: Vec<MountId> = self.events.iter().filter(lost).map(|event| event.mount).collect();
        for loser in losers {
            self.excuses
                .insert(loser, "another mount wrote to the file after the loss");
        }
    }

    /// The mount died at `now`. `reported` is the length that the group knew, if the group is sure
    /// of it. The mount may not have reported to the group what it published after `reported_to`.
    pub fn mount_died(&mut self, mount: MountId, now: Moment, reported_to: Moment, reported: Option<u64>) {
        // If another mount had already made the file longer, the bytes were within the file.
        let others = self.events.iter().filter(|event| event.mount != mount);
        let reached = others.map(Event::end).max().unwrap_or(0);
        let cuts = self
            .events
            .iter()
            .filter(|event| matches!(event.what, What::Cut { .. }));
        let cuts: Vec<Moment> = cuts.map(|event| event.issued).collect();
        for event in self.events.iter_mut().filter(|event| event.mount == mount) {
            event.landed = event.landed.or(Some(now));
            if !event.durable && event.published.is_none_or(|published| published > reported_to) {
                event.shaky = true;
                // A later cut may be why the group knows no greater length.
                let was_cut = cuts.iter().any(|&cut| cut > event.issued);
                event.void_from = reported
                    .filter(|_| !was_cut)
                    .map_or(u64::MAX, |reported| reported.max(reached));
            }
        }
        self.opened.remove(&mount);
        self.cached.remove(&mount);
    }

    /// Everything unsynced of the mount may be lost: its session ended, or its deadline passed.
    pub fn mount_failed(&mut self, mount: MountId) {
        for event in self
            .events
            .iter_mut()
            .filter(|event| event.mount == mount && !event.durable)
        {
            event.shaky = true;
        }
    }

    /// The mount was cut off for longer than others wait for a writer. They may have taken what it
    /// had not reported to the group for garbage of a dead mount, and overwritten it. It may also
    /// not have reported changes of held files since `reported_to`, and the group then refuses
    /// them.
    pub fn mount_stalled(&mut self, mount: MountId, reported_to: Moment) {
        self.stalled.insert(mount);
        let unreported = |at: Option<Moment>| at.is_none_or(|at| at > reported_to);
        let mine = |event: &&mut Event| event.mount == mount && !event.durable && unreported(event.published);
        for event in self.events.iter_mut().filter(mine) {
            event.shaky = true;
            self.excuses
                .insert(mount, "it may have lost its hold before it told what it had done");
        }
        self.doubt_stalled(mount);
    }

    fn doubt_stalled(&mut self, mount: MountId) {
        if !self.stalled.contains(&mount) || self.events.iter().all(|event| event.mount == mount) {
            return;
        }
        let unreported = |event: &&mut Event| event.mount == mount && event.published.is_none() && !event.durable;
        for event in self.events.iter_mut().filter(unreported) {
            event.shaky = true;
            self.excuses.insert(mount, "others could not wait for it any longer");
        }
    }

    pub fn excuse(&self, mount: MountId) -> Option<&'static str> {
        self.excuses.get(&mount).copied()
    }

    /// The length that results from `cut` (or from none) and the later writes that the reader must
    /// see.
    fn reach(&self, reader: Reader, cut: Option<&Event>) -> u64 {
        let must = self.events.iter().filter(|event| Self::must_see(event, reader));
        let after = must.filter(|event| cut.is_none_or(|cut| cut.before(event)));
        let writes = after.filter(|event| matches!(event.what, What::Write { .. }));
        writes.chain(cut).map(Event::end).max().unwrap_or(0)
    }

    /// The least and the greatest length that the reader may get.
    pub fn length(&self, reader: Reader) -> (u64, u64) {
        let must = || self.events.iter().filter(|event| Self::must_see(event, reader));
        let cuts = || must().filter(|event| matches!(event.what, What::Cut { .. }));
        // Any one of several concurrent cuts may have been the last.
        let last: Vec<&Event> = cuts().filter(|cut| !cuts().any(|other| cut.before(other))).collect();
        let mut low = last
            .iter()
            .map(|cut| self.reach(reader, Some(*cut)))
            .min()
            .unwrap_or_else(|| self.reach(reader, None));
        let mut high = 0;
        for event in &self.events {
            if last.iter().any(|cut| event.before(cut)) {
                continue;
            }
            high = high.max(event.end());
            // A cut that the reader may see, but need not, may shorten the file.
            if matches!(event.what, What::Cut { .. }) && !Self::must_see(event, reader) {
                low = low.min(event.end());
            }
        }
        (low, high)
    }

    pub fn check_length(&self, reader: Reader, found: u64) -> Result<(), String> {
        let (low, high) = self.length(reader);
        if (low..=high).contains(&found) {
            return Ok(());
        }
        Err(format!("its length is {found}, allowed is {low} to {high}"))
    }

    /// Events that the reader may see at a byte. `None` stands for zeros that were always there.
    fn candidates(&self, reader: Reader, at: u64) -> Vec<Option<usize>> {
        // If an event here may be lost, the bytes of a dead mount may appear beneath it.
        let is_shaky = |event: &Event| event.shaky && event.covers(at);
        let bare = self.events.iter().any(is_shaky);
        let is_here = |event: &Event| event.covers(at) || (bare && event.covered(at));
        let here: Vec<usize> = (0..self.events.len()).filter(|&n| is_here(&self.events[n])).collect();
        let replaced = |by: &usize, of: usize| {
            let by = &self.events[*by];
            Self::must_see(by, reader) && self.events[of].before(by)
        };
        let mut found: Vec<_> = here
            .iter()
            .filter(|&&n| !here.iter().any(|by| *by != n && replaced(by, n)))
            .map(|&n| Some(n))
            .collect();
        if !here.iter().any(|&n| Self::must_see(&self.events[n], reader)) {
            found.push(None);
        }
        found
    }

    fn matches(&self, candidate: Option<usize>, at: u64, bytes: &[u8]) -> bool {
        match candidate.map(|n| (n, self.events[n].what)) {
            Some((n, What::Write { .. })) => bytes
                .iter()
                .enumerate()
                .all(|(i, &byte)| byte == pattern(n, at + i as u64)),
            Some((_, What::Cut { .. } | What::Hole { .. })) | None => bytes.iter().all(|&byte| byte == 0),
        }
    }

    /// Offsets within a range where some event begins or ends, and both ends of the range.
    fn borders(&self, from: u64, to: u64) -> Vec<u64> {
        let mut borders = BTreeSet::from([from, to]);
        for event in &self.events {
            match event.what {
                What::Write { start, end } => borders.extend([start, end, event.end()]),
                What::Hole { start, end } => borders.extend([start, end]),
                What::Cut { length } => {
                    borders.insert(length);
                }
            }
        }
        borders.into_iter().filter(|at| (from..=to).contains(at)).collect()
    }

    /// Checks that the reader may find these bytes there. Returns the writes that it has certainly
    /// seen.
    pub fn check(&self, reader: Reader, offset: u64, bytes: &[u8]) -> Result<Vec<usize>, String> {
        let mut seen = Vec::new();
        let borders = self.borders(offset, offset + bytes.len() as u64);
        for pair in borders.windows(2) {
            let (from, to) = (pair[0], pair[1]);
            let candidates = self.candidates(reader, from);
            let part = &bytes[(from - offset) as usize..(to - offset) as usize];
            let fitting: Vec<_> = candidates.iter().filter(|&&c| self.matches(c, from, part)).collect();
            match fitting.as_slice() {
                [Some(one)] => seen.push(*one),
                [] if candidates.len() > 1 => self.check_blocks(&candidates, from, part)?,
                [] => return Err(self.complaint(&candidates, from, part)),
                _ => {}
            }
        }
        Ok(seen)
    }

    /// Checks each block by itself, because each is written by itself.
    fn check_blocks(&self, candidates: &[Option<usize>], from: u64, bytes: &[u8]) -> Result<(), String> {
        let mut at = 0;
        while at < bytes.len() {
            let stop = (((from + at as u64) / BLOCK + 1) * BLOCK - from).min(bytes.len() as u64) as usize;
            let (start, part) = (from + at as u64, &bytes[at..stop]);
            if !candidates.iter().any(|&candidate| self.matches(candidate, start, part)) {
                return Err(self.complaint(candidates, start, part));
            }
            at = stop;
        }
        Ok(())
    }

    fn complaint(&self, candidates: &[Option<usize>], from: u64, bytes: &[u8]) -> String {
        let everything = (0..self.events.len()).map(Some).chain([None]);
        let found: Vec<_> = everything
            .filter(|&n| n.is_none_or(|n| matches!(self.events[n].what, What::Write { .. })))
            .filter(|&n| self.matches(n, from, bytes))
            .map(|n| self.name(n))
            .collect();
        let allowed: Vec<_> = candidates.iter().map(|&n| self.name(n)).collect();
        let what = if found.is_empty() {
            "nothing that was ever written".to_owned()
        } else {
            found.join(" or ")
        };
        format!(
            "bytes {from}..{} are {what}; allowed is {}",
            from + bytes.len() as u64,
            allowed.join(", ")
        )
    }

    pub fn name(&self, event: Option<usize>) -> String {
        let Some(n) = event else { return "zeros".to_owned() };
        let event = &self.events[n];
        let durable = match (event.durable, event.shaky) {
            (true, _) => "synced",
            (_, true) => "uncertain",
            _ => "unsynced",
        };
        match event.what {
            What::Write { start, end } => format!("#{n} (mount {} wrote {start}..{end}, {durable})", event.mount),
            What::Hole { start, end } => format!("#{n} (mount {} punched {start}..{end}, {durable})", event.mount),
            What::Cut { length } => format!("#{n} (mount {} cut it to {length}, {durable})", event.mount),
        }
    }

    /// Checks and records a read that succeeded.
    pub fn read(&mut self, mount: MountId, now: Moment, offset: u64, size: u64, bytes: &[u8]) -> Result<(), String> {
        let reader = self.reader(mount);
        let (low, high) = self.length(reader);
        let got = bytes.len() as u64;
        let (least, most) = (
            low.saturating_sub(offset).min(size),
            high.saturating_sub(offset).min(size),
        );
        if got < least || got > most {
            return Err(format!(
                "a read of {size} bytes at {offset} gave {got}; the length is between {low} and {high}"
            ));
        }
        for number in self.check(reader, offset, bytes)? {
            self.events[number].seen_by.entry(mount).or_insert(now);
        }
        if got > 0 {
            self.readers.insert(mount);
            self.forget_cached(mount, offset, offset + got);
            self.cached.entry(mount).or_default().insert(offset, bytes.to_vec());
        }
        Ok(())
    }

    /// Ranges worth reading: everything that was ever changed, in whole blocks, and where the file
    /// ended.
    pub fn places(&self) -> Vec<(u64, u64)> {
        let mut ranges: Vec<(u64, u64)> = Vec::new();
        for event in &self.events {
            match event.what {
                What::Write { start, end } | What::Hole { start, end } => {
                    ranges.push((start / BLOCK * BLOCK, end.div_ceil(BLOCK) * BLOCK));
                }
                What::Cut { length } => ranges.push((length / BLOCK * BLOCK, (length / BLOCK + 1) * BLOCK)),
            }
        }
        ranges.sort_unstable();
        let mut merged: Vec<(u64, u64)> = Vec::new();
        for (from, to) in ranges {
            match merged.last_mut() {
                Some(last) if last.1 >= from => last.1 = last.1.max(to),
                _ => merged.push((from, to)),
            }
        }
        merged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: MountId = 0;
    const B: MountId = 1;

    fn bytes(write: usize, from: u64, to: u64) -> Vec<u8> {
        (from..to).map(|at| pattern(write, at)).collect()
    }

    fn at(mount: MountId, fresh_at: Moment) -> Reader {
        Reader {
            mount,
            cached: false,
            fresh_at,
        }
    }

    fn write(file: &mut File, mount: MountId, now: Moment, start: u64, length: u64) -> usize {
        let number = file.write(mount, now, start, length);
        file.write_ends(number, now);
        number
    }

    fn set_length(file: &mut File, mount: MountId, (from, to): (Moment, Moment), length: u64) {
        let number = file.cut_begins(mount, from, length);
        file.cut_ends(number, to);
    }

    #[test]
    fn a_mount_sees_its_own_writes_and_another_what_was_closed() {
        let mut file = File::default();
        let first = write(&mut file, A, 1, 0, 100);
        assert!(file.check(at(A, 0), 0, &bytes(first, 0, 100)).is_ok());
        assert!(file.check(at(A, 0), 0, &[0; 100]).is_err());
        assert!(file.check(at(B, 5), 0, &[0; 100]).is_ok(), "not closed yet");
        file.flushed(A, (2, 3), true);
        assert!(file.check(at(B, 5), 0, &[0; 100]).is_err());
        assert!(file.check(at(B, 2), 0, &[0; 100]).is_ok(), "opened before");
        assert_eq!(file.length(at(B, 5)), (100, 100));
        assert_eq!(file.length(at(B, 2)), (0, 100));
    }

    #[test]
    fn what_an_fsync_covered_survives_and_what_it_did_not_may_go() {
        let mut file = File::default();
        let first = write(&mut file, A, 1, 0, 10);
        file.fsynced(A, (2, 3), false, true);
        let second = write(&mut file, A, 4, 0, 10);
        file.flushed(A, (5, 6), true);
        assert!(file.check(at(B, 9), 0, &bytes(first, 0, 10)).is_err());
        file.power_lost();
        assert!(file.check(at(B, 9), 0, &bytes(first, 0, 10)).is_ok());
        assert!(file.check(at(B, 9), 0, &[0; 10]).is_err());
        assert_eq!(file.excuse(A), None, "all of it was kept");
        file.fsynced(A, (7, 8), false, true);
        assert!(file.check(at(B, 9), 0, &bytes(first, 0, 10)).is_err(), "written again");
        assert!(file.check(at(B, 9), 0, &bytes(second, 0, 10)).is_ok());
    }

    #[test]
    fn an_fsync_by_another_mount_covers_what_was_closed() {
        let mut file = File::default();
        let first = write(&mut file, A, 1, 0, 10);
        file.flushed(A, (2, 3), true);
        let open = write(&mut file, A, 4, 20, 10);
        file.fsynced(B, (5, 6), false, true);
        file.power_lost();
        let expected: Vec<u8> = bytes(first, 0, 10).into_iter().chain([0; 10]).collect();
        assert!(file.check(at(B, 9), 0, &expected).is_ok());
        assert!(file.check(at(B, 9), 0, &[0; 20]).is_err());
        assert!(file.check(at(B, 9), 20, &bytes(open, 20, 30)).is_ok());
        assert!(file.check(at(B, 9), 20, &[0; 10]).is_ok());
    }

    #[test]
    fn writes_of_two_mounts_are_in_order_only_where_somebody_knew() {
        let mut file = File::default();
        let one = write(&mut file, A, 1, 0, 10);
        let two = write(&mut file, B, 2, 0, 10);
        file.flushed(A, (3, 4), true);
        file.flushed(B, (5, 6), true);
        for write in [one, two] {
            assert!(file.check(at(2, 9), 0, &bytes(write, 0, 10)).is_ok());
        }
        assert!(file.check(at(2, 9), 0, &[0; 10]).is_err());
        let three = write(&mut file, A, 10, 0, 10);
        file.flushed(A, (11, 12), true);
        assert!(file.check(at(2, 13), 0, &bytes(two, 0, 10)).is_err());
        assert!(file.check(at(2, 13), 0, &bytes(three, 0, 10)).is_ok());
    }

    #[test]
    fn of_two_cuts_at_the_same_time_either_may_be_the_last() {
        let mut file = File::default();
        write(&mut file, A, 1, 0, 5_000);
        file.flushed(A, (2, 3), true);
        let (one, other) = (file.cut_begins(A, 4, 0), file.cut_begins(B, 5, 1_000));
        file.cut_ends(one, 6);
        file.cut_ends(other, 7);
        assert_eq!(file.length(at(2, 9)), (0, 1_000));
        assert!(file.check(at(2, 9), 0, &[0; 1_000]).is_ok());
        assert!(file.check(at(2, 9), 0, &bytes(0, 0, 1_000)).is_err());
    }

    #[test]
    fn a_write_after_a_cut_keeps_data_and_length() {
        let mut file = File::default();
        set_length(&mut file, A, (1, 2), 8_000);
        set_length(&mut file, A, (3, 4), 0);
        let write = write(&mut file, B, 5, 1_000, 100);
        file.fsynced(B, (6, 7), false, true);
        assert_eq!(file.length(at(2, 9)), (1_100, 1_100));
        let mut expected = vec![0; 1_000];
        expected.extend(bytes(write, 1_000, 1_100));
        assert!(file.check(at(2, 9), 0, &expected).is_ok());
    }

    #[test]
    fn bytes_of_a_dead_writer_beyond_the_end_are_nothing() {
        let mut file = File::default();
        let write = write(&mut file, A, 1, 0, 9_000);
        file.mount_died(A, 2, 0, Some(4_096));
        set_length(&mut file, B, (3, 4), 12_000);
        assert!(file.check(at(B, 9), 0, &bytes(write, 0, 4_096)).is_ok());
        assert!(file.check(at(B, 9), 4_096, &bytes(write, 4_096, 9_000)).is_err());
        assert!(file.check(at(B, 9), 0, &[0; 9_000]).is_ok());
        assert_eq!(file.length(at(B, 9)), (12_000, 12_000));
    }

    #[test]
    fn the_kernel_keeps_only_what_is_still_right() {
        let mut file = File::default();
        let first = write(&mut file, A, 1, 0, 10);
        file.flushed(A, (2, 3), true);
        file.open(B, 4, false).unwrap();
        file.read(B, 5, 0, 10, &bytes(first, 0, 10)).unwrap();
        write(&mut file, A, 6, 0, 10);
        assert!(file.open(B, 7, true).is_ok(), "not closed yet");
        file.flushed(A, (8, 9), true);
        assert!(file.open(B, 10, true).is_err());
        assert!(file.open(B, 10, false).is_ok());
        assert!(file.open(B, 10, true).is_ok());
    }

    #[test]
    fn what_was_cut_or_too_much_may_be_told_as_lost() {
        let mut file = File::default();
        write(&mut file, A, 1, 0, 10);
        set_length(&mut file, A, (2, 3), 5);
        file.power_lost();
        assert!(file.excuse(A).is_some());
        let mut file = File::default();
        write(&mut file, A, 1, 0, KEPT_BYTES + 1);
        file.power_lost();
        assert!(file.excuse(A).is_some());
    }
}
