//! What is fetched ahead for programs that visit a directory in an order, and in none.

use dfs_common::Rights;
use dfs_common::wire::lease::{Grant, LeaseRun, Recalls};
use dfs_common::wire::namespace::{DirectoryEntry, ListedName, NamespaceOp};

use super::*;
use crate::LeaseTable;
use crate::tests::attributes;

const DIRECTORY: InodeId = InodeId(1);

/// Inodes are numbered like their names and cookies, from this one on.
const FIRST: u64 = 10;

struct Mount {
    cache: NamespaceCache,
    prefetcher: Prefetcher,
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
        // Its first entry is a subdirectory.
        directory.nlink = 3;
        Self {
            cache,
            prefetcher: Prefetcher::default(),
            run: recalls.run,
            directory,
            requests: 0,
            listed: 0,
            fetched: 0,
        }
    }

    fn ask(&mut self, read: &NamespaceRead) -> dfs_common::Result<NamespaceAnswer> {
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
            except: Vec::new(),
        };
        let asked = self.cache.now();
        let answer = Ok(answer);
        self.cache.learn(asked, &grant, [(read, &answer)], |_| false);
        answer
    }

    /// Looks up so many files in a scattered order, and calls `between` after each.
    fn look_up(&mut self, count: u64, between: impl Fn(&mut Self)) {
        let entries = self.directory.length_bytes / DIRECTORY_ENTRY_BYTES;
        for number in (0..count).map(|turn| FIRST + turn * 7_919 % entries) {
            self.ask(&NamespaceRead::GetAttributes { inode: DIRECTORY }).unwrap();
            let (parent, name) = (DIRECTORY, name(number));
            let lookup = NamespaceRead::Lookup {
                parent,
                name: name.clone(),
            };
            if self.cache.read(&lookup).is_none() {
                self.requests += 1;
                let more = self.prefetcher.along_with((parent, &name), &self.cache, |_| false);
                let reads: Vec<_> = [lookup].into_iter().chain(more).collect();
                let answers: Vec<_> = reads.iter().map(|read| self.ask(read)).collect();
                self.prefetcher.answered(&reads, &answers, &self.cache);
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
fn small_directories_are_fetched_sooner_while_a_program_walks_through_them() {
    let mut mount = Mount::new(8);
    // Recalled and forgotten, the directory is like another one.
    let mut visit = |lookups| {
        (mount.requests, mount.listed) = (0, 0);
        // Only lookups of files count, so the subdirectory is cached already.
        let (parent, name) = (DIRECTORY, name(FIRST));
        mount.ask(&NamespaceRead::Lookup { parent, name }).unwrap();
        mount.look_up(lookups, |_| {});
        mount.cache.recall(&Recalls {
            run: mount.run,
            inodes: (FIRST..FIRST + 8).map(InodeId).chain([DIRECTORY]).collect(),
            ..Recalls::default()
        });
        mount.prefetcher.forget_oldest();
        (mount.requests, mount.listed)
    };
    let walk: Vec<_> = (0..30).map(|_| visit(8).0).collect();
    assert!(
        walk[0] == 4 && walk[3..].iter().all(|&requests| requests == 2),
        "{walk:?}"
    );
    // The first entry is a subdirectory, so these look up one file.
    let listed: Vec<_> = (0..20).map(|_| visit(2).1).collect();
    assert_eq!((listed[0], listed[19]), (8, 0));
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

const FILES: u64 = 1_009;

/// The listing has the names in an order that has nothing to do with their inodes.
fn inode(number: u64) -> InodeId {
    InodeId(100 + number * 37 % FILES)
}

fn list(ahead: &mut Prefetcher, directory: InodeId, cookie: u64, numbers: std::ops::Range<u64>) {
    let names: Vec<_> = numbers.map(|number| (name(number), inode(number))).collect();
    let names = names.iter().map(|(name, inode)| (name, *inode, FileKind::Regular));
    ahead.listed(
        directory,
        Page {
            cookie,
            names,
            is_last: false,
        },
    );
}

fn looks_at(ahead: &mut Prefetcher, number: u64) -> Vec<ValidName> {
    match ahead.along_with((DIRECTORY, &name(number)), &NamespaceCache::default(), |_| false) {
        Some(NamespaceRead::ReadEntries { names, .. }) => names,
        None => Vec::new(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn entries_are_fetched_in_the_order_in_which_a_program_visits_them() {
    let mut ahead = Prefetcher::default();
    list(&mut ahead, DIRECTORY, 0, 0..500);
    list(&mut ahead, DIRECTORY, 502, 500..FILES);
    let in_listing = |numbers: std::ops::Range<u64>| numbers.map(name).collect::<Vec<_>>();
    assert_eq!(looks_at(&mut ahead, 64), []);
    assert_eq!(looks_at(&mut ahead, 65), in_listing(66..194));
    // The kernel knows one.
    assert_eq!(looks_at(&mut ahead, 195), in_listing(196..324));
    assert_eq!(ahead.following((DIRECTORY, &name(324)), 300), in_listing(325..625));
    assert_eq!(looks_at(&mut ahead, 800), [], "another order");
    assert_eq!(ahead.following((InodeId(8), &name(1)), 9), []);

    let mut by_inode: Vec<u64> = (0..FILES).collect();
    by_inode.sort_by_key(|&number| inode(number));
    let names = |places: std::ops::Range<usize>| by_inode[places].iter().map(|&n| name(n)).collect::<Vec<_>>();
    let next = |ahead: &mut Prefetcher, at: usize, most| ahead.following((DIRECTORY, &name(by_inode[at])), most);
    assert_eq!(looks_at(&mut ahead, by_inode[0]), []);
    assert_eq!(next(&mut ahead, 0, 2), []);
    assert_eq!(looks_at(&mut ahead, by_inode[1]), names(2..130));
    assert_eq!(next(&mut ahead, 130, 100), names(131..231));
    assert_eq!(next(&mut ahead, 231, 5_000), names(232..1_009));
}

#[test]
fn less_is_fetched_where_others_make_changes() {
    let mut ahead = Prefetcher::default();
    list(&mut ahead, DIRECTORY, 0, 0..FILES);
    let counts: Vec<usize> = (0..20).map(|number| looks_at(&mut ahead, number).len()).collect();
    assert_eq!(counts[..5], [0, 128, 64, 32, 16]);
    assert!(counts.iter().sum::<usize>() < 300, "{counts:?}");
}

#[test]
fn no_more_than_some_names_are_remembered() {
    let mut ahead = Prefetcher::default();
    for directory in 0..DIRECTORIES.get() as u64 + 9 {
        list(&mut ahead, InodeId(directory + 8), 0, 0..10);
    }
    assert_eq!(ahead.names, DIRECTORIES.get() * 10);
    let total = NAMES_KEPT as u64 * 3;
    for from in (0..total).step_by(4_096) {
        list(
            &mut ahead,
            DIRECTORY,
            from + 2 * u64::from(from > 0),
            from..from + 4_096,
        );
        let count: usize = ahead.directories.iter().map(|(_, it)| it.listed.len()).sum();
        assert!(count <= NAMES_KEPT && count == ahead.names);
    }
    assert_eq!(ahead.directories.len(), 1);
    assert_eq!(looks_at(&mut ahead, total - 10), []);
    assert_eq!(looks_at(&mut ahead, total - 9).len(), 8);
    list(&mut ahead, DIRECTORY, 0, 0..1);
    assert_eq!(ahead.names, 1);
}

#[test]
fn holds_are_asked_for_ever_more_rarely_where_they_are_refused() {
    let mut ahead = Prefetcher::default();
    assert_eq!(ahead.to_hold(DIRECTORY), Some(HELD_FIRST));
    ahead.held(DIRECTORY);
    assert_eq!(ahead.to_hold(DIRECTORY), Some(HELD_TOGETHER - 1));
    for pause in [8, 16, 32] {
        ahead.not_held(DIRECTORY);
        let sent = std::iter::repeat_with(|| ahead.to_hold(DIRECTORY)).take_while(Option::is_none);
        assert_eq!(sent.count(), pause);
    }
    ahead.not_held(DIRECTORY);
    ahead.held(DIRECTORY);
    assert!(ahead.to_hold(DIRECTORY).is_some(), "a success ends the pause");
}

#[test]
fn the_second_file_whose_attributes_are_set_is_worth_a_hold() {
    let mut ahead = Prefetcher::default();
    for number in [11, 12] {
        ahead.found((DIRECTORY, &name(number)), &entry(&name(number)).attributes);
    }
    let edits = [11, 11, 12, 13].map(|number| ahead.edits(InodeId(number)));
    assert_eq!(edits, [None, None, Some((DIRECTORY, name(12))), None]);
}

#[test]
fn a_listing_with_other_names_is_not_relied_on() {
    let mut mount = Mount::new(900);
    list(&mut mount.prefetcher, DIRECTORY, 0, 5_000..5_900);
    mount.look_up(900, |_| {});
    assert!(mount.requests < 20 && mount.listed == 900, "{}", mount.requests);
}

#[test]
fn a_page_that_does_not_arrive_is_asked_for_again() {
    let mut mount = Mount::new(900);
    mount.look_up(10, |_| {});
    let lost = mount
        .prefetcher
        .along_with((DIRECTORY, &name(0)), &mount.cache, |_| false);
    assert!(matches!(lost, Some(NamespaceRead::ReadNames { .. })), "{lost:?}");
    mount.look_up(900, |_| {});
    assert!(mount.requests < 30, "{}", mount.requests);
}
