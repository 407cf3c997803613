//! Adds up a tree, a page at a time. It reads what mounts have reported, and recalls nothing.

use dfs_common::actor::Actor;
use dfs_common::wire::namespace::FileKind;
use dfs_common::wire::usage::{Unread, UsagePage};
use dfs_common::{ErrorCode, SessionId};

use super::machine::State;
use super::tokens::{Reader, actor_of};
use crate::access::Checker;
use crate::obstacle::{OpError, OpResult, answer_or_obstacle};
use crate::refusal::Refusal;
use crate::rows::{Body, DentryRow, InodeRow};
use crate::store::keys::{self, Slot};
use crate::store::{self, Rows, Store};

/// Rows that one page reads. Its answer then fits well into a message.
const PAGE_STEPS: usize = 10_000;

/// Entries that are read while commits wait.
const ENTRIES_TOGETHER: usize = 128;

impl<S: Store> State<S> {
    pub fn usage_below(&self, reader: Reader, unread: Vec<Unread>) -> dfs_common::Result<UsagePage> {
        answer_or_obstacle(self.usage_page(reader, unread)).unwrap_or_else(|_| Err(ErrorCode::Overloaded.into()))
    }

    fn usage_page(&self, reader: Reader, unread: Vec<Unread>) -> OpResult<UsagePage> {
        let actor = {
            let _cache = self.cache.read();
            actor_of(&self.store, reader)?.map(|(_, actor)| actor)
        };
        if unread.iter().any(|it| it.directory.snapshot().is_some()) {
            return Err(Refusal::InSnapshot.into());
        }
        let mut page = UsagePage {
            unread,
            ..UsagePage::default()
        };
        let mut steps = 0;
        while steps < PAGE_STEPS
            && let Some(next) = page.unread.pop()
        {
            steps += 1 + self.add_entries(&mut page, next, actor.as_ref())?;
        }
        Ok(page)
    }

    /// Returns how many rows that took.
    fn add_entries(
        &self,
        page: &mut UsagePage,
        Unread { directory, slot }: Unread,
        actor: Option<&Actor>,
    ) -> OpResult<usize> {
        let _cache = self.cache.read();
        let Some(row) = InodeRow::get(&self.store, directory)? else {
            return Ok(0);
        };
        let mut climbed = 0;
        if let Some(actor) = actor {
            let checker = Checker::new(&self.store, self.hasher.as_ref(), SessionId::SYSTEM, actor);
            let verdict = checker.may_walk(directory, &row);
            climbed = checker.climbed_levels();
            if let Err(OpError::Answer(_)) = verdict {
                page.usage.unreadable += 1;
                return Ok(climbed);
            }
            verdict?;
        }
        let (from, (_, end)) = (keys::dentry(directory, Slot(slot)), keys::dentries(directory));
        let entries = self.store.scan(&from, &end, ENTRIES_TOGETHER)?;
        if let Some(last) = entries
            .get(ENTRIES_TOGETHER - 1)
            .and_then(|(key, _)| keys::slot_of(key))
        {
            page.unread.push(Unread {
                directory,
                slot: last.0 + 1,
            });
        }
        for (key, value) in &entries {
            let entry: DentryRow = store::decode(key, value)?;
            if entry.kind == FileKind::Directory {
                page.usage.directories += 1;
                page.unread.push(Unread {
                    directory: entry.inode,
                    slot: 0,
                });
            } else if let Some(file) = InodeRow::get(&self.store, entry.inode)? {
                let bytes = match file.body {
                    Body::Regular { length_bytes, .. } => length_bytes,
                    _ => 0,
                };
                if file.nlink > 1 {
                    page.linked.push((entry.inode, bytes));
                } else {
                    page.usage.add_file(bytes);
                }
            }
        }
        Ok(climbed + entries.len())
    }
}
