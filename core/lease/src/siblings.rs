//! Fetches the attributes of all files in a directory once a program has looked up several of them
//! by name. Compilers, `git status` and mail servers do that in an order that nobody can guess.
//!
//! One lookup at the leader costs about as much as fetching some dozens of entries together. So the
//! larger a directory is, the more lookups must come first.
//!
//! The count belongs to the lease on the directory. So nothing is fetched where other mounts keep
//! changing names, and each file is fetched at most once per lease.

use dfs_common::units::DIRECTORY_ENTRY_BYTES;
use dfs_common::wire::namespace::Attributes;

/// Lookups that come first in any directory.
const LOOKUPS_MIN: u64 = 2;

/// One more lookup must come first for this many entries.
const ENTRIES_PER_LOOKUP: u64 = 128;

/// A larger directory would push too much out of the cache.
const ENTRIES_MAX: u64 = 1 << 15;

/// Entries that are fetched together. The lookup that they go with waits for them.
pub(crate) const TOGETHER: usize = 512;

/// How far the files of one directory have been fetched.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Siblings {
    /// Lookups of files that the leader has answered.
    lookups: u64,
    /// A listing is not begun again before this many lookups.
    lists_at: u64,
    /// The cookie of the last entry that was asked for.
    pub(crate) after: u64,
    pub(crate) is_done: bool,
}

impl Siblings {
    pub(crate) const fn looked_up(&mut self) {
        self.lookups += 1;
    }

    /// Whether more of this directory is worth fetching.
    pub(crate) fn is_due(&self, directory: &Attributes) -> bool {
        let entries = directory.length_bytes / DIRECTORY_ENTRY_BYTES;
        // A refusal would enter the audit trail, although the user has not tried anything.
        let may_list = directory.rights.is_none_or(|rights| rights.read);
        // The names and the attributes take a request each.
        let is_enough_left = entries > self.lookups + 2;
        may_list
            && !self.is_done
            && is_enough_left
            && entries <= ENTRIES_MAX
            && self.lookups >= LOOKUPS_MIN + entries / ENTRIES_PER_LOOKUP
    }

    /// Whether to begin a listing now. Each change by this mount drops the listing, so the pauses
    /// between them double.
    pub(crate) const fn begins_listing(&mut self) -> bool {
        let is_due = self.lookups >= self.lists_at;
        if is_due {
            self.lists_at = self.lookups * 2;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::lease::{Grant, LeaseRun, Recalls};
    use dfs_common::wire::namespace::{
        DirectoryEntry, FileKind, ListedName, NamespaceAnswer, NamespaceOp, NamespaceRead,
    };
    use dfs_common::{InodeId, Rights, ValidName};

    use super::*;
    use crate::tests::attributes;
    use crate::{LeaseTable, NamespaceCache};

    const DIRECTORY: InodeId = InodeId(1);

    /// Inodes are numbered like their names and cookies, from this one on.
    const FIRST: u64 = 10;

    struct Mount {
        cache: NamespaceCache,
        run: LeaseRun,
        directory: Attributes,
        requests: u64,
        /// Names and entries that the leader has sent without being asked by the program.
        listed: u64,
        fetched: u64,
    }

    fn name(number: u64) -> ValidName {
        ValidName::new(number.to_string()).unwrap()
    }

    fn entry(name: &ValidName) -> DirectoryEntry {
        let cookie = String::from_utf8_lossy(name.as_bytes()).parse().unwrap();
        let mut attributes = attributes(InodeId(cookie), 1);
        if cookie == FIRST {
            attributes.kind = FileKind::Directory;
        }
        let name = name.clone();
        DirectoryEntry {
            cookie,
            name,
            attributes,
        }
    }

    impl Mount {
        fn new(entries: u64) -> Self {
            let mut table = LeaseTable::new(1, 0, []);
            let question = crate::tests::join(&mut table, 0, 5_000, &[]);
            let recalls = table.answer(5_000, question.session);
            let mut cache = NamespaceCache::default();
            cache.recall(&recalls);
            let mut directory = attributes(DIRECTORY, 1);
            directory.length_bytes = entries * DIRECTORY_ENTRY_BYTES;
            Self {
                cache,
                run: recalls.run,
                directory,
                requests: 0,
                listed: 0,
                fetched: 0,
            }
        }

        fn ask(&mut self, read: &NamespaceRead) {
            let answer = match read {
                NamespaceRead::Lookup { name, .. } => NamespaceAnswer::Attributes(entry(name).attributes),
                NamespaceRead::ReadNames { cookie, limit, .. } => {
                    let end = FIRST + self.directory.length_bytes / DIRECTORY_ENTRY_BYTES;
                    let rest = FIRST.max(cookie + 1)..end;
                    let end = rest.clone().count() <= *limit as usize;
                    let listed = |number| ListedName::from(&entry(&name(number)));
                    let names: Vec<_> = rest.take(*limit as usize).map(listed).collect();
                    self.listed += names.len() as u64;
                    NamespaceAnswer::Names { names, end }
                }
                NamespaceRead::ReadEntries { names, .. } => {
                    assert!(!names.contains(&name(FIRST)), "others may work in a subdirectory");
                    self.fetched += names.len() as u64;
                    let entries = names.iter().map(entry).collect();
                    NamespaceAnswer::Directory { entries, end: true }
                }
                _ => NamespaceAnswer::Attributes(self.directory.clone()),
            };
            let grant = Grant {
                run: self.run,
                recalls: 0,
                except: Vec::new(),
            };
            let asked = self.cache.asking();
            self.cache.learn(asked, &grant, [(read, &Ok(answer))], |_| false);
        }

        /// Looks up so many files in a scattered order, and calls `between` after each.
        fn look_up(&mut self, count: u64, between: impl Fn(&mut Self)) {
            let entries = self.directory.length_bytes / DIRECTORY_ENTRY_BYTES;
            for number in (0..count).map(|turn| FIRST + turn * 7_919 % entries) {
                self.ask(&NamespaceRead::GetAttributes { inode: DIRECTORY });
                let (parent, name) = (DIRECTORY, name(number));
                let lookup = NamespaceRead::Lookup { parent, name };
                if self.cache.read(&lookup).is_none() {
                    self.requests += 1;
                    let more = self.cache.siblings(DIRECTORY);
                    self.ask(&lookup);
                    more.inspect(|more| self.ask(more));
                }
                between(self);
            }
        }
    }

    #[test]
    fn a_directory_is_fetched_once_after_enough_lookups() {
        for (entries, requests_max) in [(20, 5), (5_000, 60), (ENTRIES_MAX, 340)] {
            let mut mount = Mount::new(entries);
            mount.look_up(entries, |_| {});
            assert!(mount.requests <= requests_max, "{} of {entries}", mount.requests);
            assert!(mount.listed == entries && mount.fetched < entries);
        }
    }

    #[test]
    fn nothing_is_fetched_where_it_would_not_pay_or_is_not_allowed() {
        for (entries, lookups) in [(5_000, 40), (ENTRIES_MAX + 1, 2_000)] {
            let mut mount = Mount::new(entries);
            mount.look_up(lookups, |_| {});
            assert_eq!((mount.listed, mount.fetched), (0, 0));
        }
        let mut mount = Mount::new(100);
        mount.directory.rights = Some(Rights {
            read: false,
            write: false,
            execute: true,
            uid: 1,
            gid: 1,
        });
        mount.look_up(100, |_| {});
        assert_eq!((mount.listed, mount.fetched), (0, 0));
    }

    #[test]
    fn little_is_fetched_where_names_keep_changing() {
        let mut mount = Mount::new(100);
        mount.look_up(100, |mount| {
            mount.cache.recall(&Recalls {
                run: mount.run,
                inodes: vec![DIRECTORY],
                number: 0,
                write_leases: Vec::new(),
                callbacks: Vec::new(),
                kept: false,
                alone: false,
                ..Recalls::default()
            });
        });
        assert_eq!((mount.listed, mount.fetched), (0, 0));
        mount.look_up(100, |mount| {
            let (parent, name) = (DIRECTORY, name(0));
            mount.cache.refused(&NamespaceOp::Unlink { parent, name });
        });
        assert!(mount.listed <= 600, "{}", mount.listed);
    }
}
