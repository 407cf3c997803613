//! Turns records of the audit trail into the events that one reader may see.

use std::collections::BTreeMap;

use dfs_audit::{Record, RecordedPlace, Segment};
use dfs_common::actor::Actor;
use dfs_common::wire::feed::{EventKind, EventPage, EventQuery, EventStart, FileEvent};
use dfs_common::{ErrorCode, InodeId, SessionId, ValidName};

use super::history::{History, Location};
use super::{BYTES, EXCHANGES, Refusal};
use crate::access::Checker;
use crate::audit::WITHOUT_WRITES;
use crate::obstacle::{OpError, OpResult, answer_or_obstacle};
use crate::rows::InodeRow;
use crate::state::conflicts::{ANSWER_MAX_BYTES, SEARCHED_ENTRIES_MAX};
use crate::state::machine::State;
use crate::state::tokens::{Reader, actor_of};
use crate::store::{Rows, Store, StoreError, keys};

/// Segments that one page covers: about 2,000 records.
const PAGE_SEGMENTS: usize = 32;

/// Directories that one page searches for the names of files from before metadata format 20.
const SEARCHES_MAX: usize = 8;

/// What an event takes in an answer besides its paths.
const EVENT_BYTES: usize = 128;

/// Describes the records of one page.
struct Describer<'a, S: Store> {
    state: &'a State<S>,
    history: History<'a, S>,
    is_user: bool,
    /// The names in the directories that were searched.
    searched: BTreeMap<InodeId, BTreeMap<InodeId, ValidName>>,
}

fn refusal(refusal: Refusal<'_>) -> OpError {
    OpError::Answer(refusal.into())
}

impl<S: Store> State<S> {
    /// The number of records that the audit trail has ever had.
    pub fn audit_records(&self) -> u64 {
        self.cache.read().records
    }

    /// Whether `BeginEvents` was applied.
    pub fn has_events(&self) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        Ok(super::settings(&self.store)?.is_some())
    }

    /// Recalls nothing, and holds the state's lock for single rows only.
    pub fn events(&self, reader: Reader, query: EventQuery) -> dfs_common::Result<EventPage> {
        answer_or_obstacle(self.event_page(reader, query)).unwrap_or_else(|_| Err(ErrorCode::Overloaded.into()))
    }

    /// The first record that can be read as an event.
    pub(super) fn oldest_event(&self) -> Result<u64, StoreError> {
        let (_, oldest) = self.audit_segments_at(0, 1)?;
        let oldest = oldest.first().map(|bytes| Segment::read(bytes)).transpose()?;
        let cache = self.cache.read();
        let since = super::settings(&self.store)?.map_or(cache.records, |settings| settings.since);
        Ok(oldest.map_or(0, |segment| segment.start.records()).max(since))
    }

    /// Checks the reader. Also returns whether the directory exists, and the end of the trail.
    fn admit(&self, reader: Reader, directory: InodeId) -> OpResult<(Option<Actor>, bool, u64)> {
        if !self.audit_settings()?.hosts {
            return Err(refusal(Refusal::WithoutHosts));
        }
        let cache = self.cache.read();
        let actor = actor_of(&self.store, reader)?.map(|(_, actor)| actor);
        let row = InodeRow::get(&self.store, directory)?.filter(|row| row.nlink > 0);
        if let Some(row) = &row {
            if let Some(actor) = &actor {
                Checker::new(&self.store, self.hasher.as_ref(), SessionId::SYSTEM, actor).may_walk(directory, row)?;
            }
            if !row.is_directory() {
                return Err(ErrorCode::NotDirectory.into());
            }
        }
        Ok((actor, row.is_some(), cache.records))
    }

    fn event_page(&self, reader: Reader, query: EventQuery) -> OpResult<EventPage> {
        let (actor, exists, records) = self.admit(reader, query.directory)?;
        let oldest = self.oldest_event()?;
        let position = match query.start {
            EventStart::Now => records,
            EventStart::Oldest => oldest.min(records),
            EventStart::At(position) if position <= records => position,
            EventStart::At(position) => return Err(refusal(Refusal::BeyondEnd { position, records })),
        };
        let mut page = EventPage {
            events: Vec::new(),
            next: position,
            has_more: false,
        };
        if position == records {
            return if exists {
                Ok(page)
            } else {
                Err(refusal(Refusal::Removed))
            };
        }
        if position < oldest {
            let kind = EventKind::Gap {
                records: Some(oldest - position),
            };
            page.events
                .push(notice(oldest - 1, self.record_time(oldest)?.unwrap_or_default(), kind));
            return Ok(EventPage {
                next: oldest,
                has_more: true,
                ..page
            });
        }
        let mut describer = Describer {
            state: self,
            history: History::new(self, query, actor.as_ref()),
            is_user: actor.is_some(),
            searched: BTreeMap::new(),
        };
        let (_, segments) = self.audit_segments_at(self.audit_segment_of(position)?, PAGE_SEGMENTS)?;
        describer.fill(&mut page, &segments, records)?;
        // The departures that these records need may have been removed meanwhile.
        if self.oldest_event()? > position {
            (page.events, page.next) = (Vec::new(), position);
        }
        if !exists && page.events.is_empty() && page.next == records {
            return Err(refusal(Refusal::Removed));
        }
        page.has_more = page.next < records || !exists;
        Ok(page)
    }

    /// The time of this record, if the trail has it.
    pub(super) fn record_time(&self, number: u64) -> Result<Option<dfs_common::Timestamp>, StoreError> {
        let (_, segments) = self.audit_segments_at(self.audit_segment_of(number)?, 1)?;
        let Some(segment) = segments.first().map(|bytes| Segment::read(bytes)).transpose()? else {
            return Ok(None);
        };
        let line = segment
            .records()
            .nth(number.saturating_sub(segment.start.records()) as usize);
        Ok(line.map(Record::parse).transpose()?.map(|record| record.time))
    }
}

/// An event that is about no file.
const fn notice(id: u64, time: dfs_common::Timestamp, kind: EventKind) -> FileEvent {
    FileEvent {
        id,
        time,
        kind,
        inode: None,
        is_directory: false,
        path: None,
        by: None,
    }
}

impl<S: Store> Describer<'_, S> {
    /// Adds the events from `page.next` on, up to the record `end` or until the page is full.
    fn fill(&mut self, page: &mut EventPage, segments: &[Vec<u8>], end: u64) -> OpResult<()> {
        let mut bytes = 0;
        for segment in segments {
            let segment = Segment::read(segment).map_err(StoreError::from)?;
            let first = page.next;
            for (id, line) in (segment.start.records()..)
                .zip(segment.records())
                .filter(|&(id, _)| id >= first)
            {
                if id != page.next || id >= end || bytes > ANSWER_MAX_BYTES / 2 || self.searched.len() >= SEARCHES_MAX {
                    return Ok(());
                }
                if let Some(event) = self.describe(id, &Record::parse(line).map_err(StoreError::from)?)? {
                    let from = event.kind.earlier_path().map_or(0, <[u8]>::len);
                    bytes += EVENT_BYTES + from + event.path.as_ref().map_or(0, Vec::len);
                    page.events.push(event);
                }
                page.next += 1;
            }
        }
        Ok(())
    }

    fn describe(&mut self, id: u64, record: &Record<'_>) -> OpResult<Option<FileEvent>> {
        if record.denied.is_some() {
            return Ok(None);
        }
        if record.action == "set-audit" && record.detail == WITHOUT_WRITES {
            return Ok(Some(notice(id, record.time, EventKind::Gap { records: None })));
        }
        let Some(inode) = record.inode else { return Ok(None) };
        let (kind, location) = match (record.action.as_ref(), &record.at, &record.to) {
            ("create" | "mkdir" | "mknod" | "symlink" | "link" | "restore", Some(at), _) => {
                (EventKind::Create, self.locate(id, at)?)
            }
            ("remove" | "rmdir", Some(at), _) => (EventKind::Remove, self.locate(id, at)?),
            ("rename", Some(at), Some(to)) => return self.describe_rename(id, record, inode, [at, to]),
            ("write", at, _) => {
                let length = record.detail.strip_suffix(BYTES).and_then(|number| number.parse().ok());
                let location = match at {
                    Some(at) => self.locate(id, at)?,
                    None => self.search(id, inode)?,
                };
                (
                    EventKind::Write {
                        length_bytes: length.unwrap_or(0),
                    },
                    location,
                )
            }
            _ => return Ok(None),
        };
        self.event(id, record, (kind, inode), location)
    }

    fn describe_rename(
        &mut self,
        id: u64,
        record: &Record<'_>,
        inode: InodeId,
        [from, to]: [&RecordedPlace<'_>; 2],
    ) -> OpResult<Option<FileEvent>> {
        let exchanged = record
            .detail
            .strip_prefix(EXCHANGES)
            .and_then(|number| number.parse().ok())
            .map(InodeId);
        for moved in exchanged.into_iter().chain([inode]) {
            if self.history.is_origin(moved, id)? {
                return Ok(Some(notice(id, record.time, EventKind::Moved)));
            }
        }
        let (what, location) = match (self.locate(id, from)?, self.locate(id, to)?, exchanged) {
            (Location::Path(from), to @ Location::Path(_), None) => ((EventKind::Rename { from }, inode), to),
            (Location::Path(from), to @ Location::Path(_), Some(_)) => ((EventKind::Exchange { from }, inode), to),
            (from @ Location::Path(_), _, None) => ((EventKind::Remove, inode), from),
            (from @ Location::Path(_), _, Some(other)) => ((EventKind::Create, other), from),
            (_, to, _) => ((EventKind::Create, inode), to),
        };
        self.event(id, record, what, location)
    }

    fn event(
        &self,
        id: u64,
        record: &Record<'_>,
        (kind, inode): (EventKind, InodeId),
        location: Location,
    ) -> OpResult<Option<FileEvent>> {
        let path = match location {
            Location::Path(path) => Some(path),
            Location::Unknown if !self.is_user => None,
            Location::Unknown | Location::Hidden => return Ok(None),
        };
        let is_directory = match record.action.as_ref() {
            "mkdir" | "rmdir" => true,
            "rename" | "restore" => self.is_directory(inode, id)?,
            _ => false,
        };
        Ok(Some(FileEvent {
            id,
            time: record.time,
            kind,
            inode: Some(inode),
            is_directory,
            path,
            by: Some(record.by.to_string()),
        }))
    }

    /// A directory that existed at this record either still does, or has departed since.
    fn is_directory(&self, inode: InodeId, id: u64) -> Result<bool, StoreError> {
        let (_cache, rows) = (self.state.cache.read(), &self.state.store);
        if let Some(row) = InodeRow::get(rows, inode)? {
            return Ok(row.is_directory());
        }
        let (from, to) = keys::departures_after(inode, id);
        Ok(!rows.scan(&from, &to, 1)?.is_empty())
    }

    fn locate(&mut self, id: u64, place: &RecordedPlace<'_>) -> OpResult<Location> {
        Ok(match self.history.locate(place.directory, id)? {
            Location::Path(above) => Location::Path([&above[..], b"/", &place.name].concat()),
            other => other,
        })
    }

    /// Finds the present name of a file whose record has none.
    fn search(&mut self, id: u64, inode: InodeId) -> OpResult<Location> {
        let row = {
            let _cache = self.state.cache.read();
            InodeRow::get(&self.state.store, inode)?
        };
        let Some(directory) = row.and_then(|row| row.home.directory()) else {
            return Ok(Location::Unknown);
        };
        if matches!(self.history.locate(directory, id)?, Location::Hidden) {
            return Ok(Location::Hidden);
        }
        let is_new = !self.searched.contains_key(&directory);
        let names = self.searched.entry(directory).or_default();
        if is_new {
            self.state.entries(keys::dentries(directory), |_, entry| {
                names.insert(entry.inode, entry.name);
                names.len() < SEARCHED_ENTRIES_MAX
            })?;
        }
        match names.get(&inode).cloned() {
            Some(name) => self.locate(id, &RecordedPlace::new(directory, name.as_bytes())),
            None => Ok(Location::Unknown),
        }
    }
}
