//! Events are read long after they happened, and must have the paths of their time.

use std::collections::BTreeMap;

use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::feed::{EventKind, EventQuery, EventStart, Feed, FeedChange, FeedName, FileEvent, PathOrigin};
use dfs_common::wire::namespace::{NamespaceOp, RenameMode, SetAttributes, WriteCommit};
use dfs_common::{CutEpoch, ErrorCode, InodeId, User};
use proptest::prelude::*;

use super::TOP;
use super::access::{add, attributes, set_access, user};
use crate::command::{CommandKind, Outcome};
use crate::state::Reader;
use crate::testing::{Bench, name};

const HOST: Reader = Reader {
    user: None,
    token: None,
};

fn bench() -> Bench {
    let mut bench = Bench::new();
    bench.submit(CommandKind::BeginEvents);
    bench
}

fn read(bench: &Bench, reader: Reader, directory: InodeId, mut start: EventStart) -> Result<Vec<FileEvent>, ErrorCode> {
    let mut events = Vec::new();
    loop {
        let query = EventQuery {
            directory,
            start,
            paths: PathOrigin::Watched,
        };
        let page = bench.state.events(reader, query).map_err(|error| error.code)?;
        events.extend(page.events);
        if !page.has_more {
            return Ok(events);
        }
        start = EventStart::At(page.next);
    }
}

/// Like `rename /a /b`, with a slash after a directory.
fn text(event: &FileEvent) -> String {
    let kind = format!("{:?}", event.kind).to_lowercase();
    let paths = [event.kind.earlier_path(), event.path.as_deref()].into_iter().flatten();
    let words = paths.map(|path| format!(" {}", String::from_utf8_lossy(path)));
    let slash = if event.is_directory { "/" } else { "" };
    format!(
        "{}{}{slash}",
        kind.split(' ').next().unwrap(),
        words.collect::<String>()
    )
}

fn texts(bench: &Bench, reader: Reader, directory: InodeId) -> Vec<String> {
    read(bench, reader, directory, EventStart::Oldest)
        .unwrap()
        .iter()
        .map(text)
        .collect()
}

fn rename(bench: &mut Bench, from: (InodeId, &str), to: (InodeId, &str), mode: RenameMode) -> bool {
    let (parent, new_parent) = (from.0, to.0);
    bench
        .change(NamespaceOp::Rename {
            parent,
            name: name(from.1),
            new_parent,
            new_name: name(to.1),
            mode,
        })
        .is_ok()
}

fn close(bench: &mut Bench, inode: InodeId) {
    let commit = WriteCommit::announcement(CutEpoch::NONE);
    bench.change(NamespaceOp::CommitWrite { inode, commit }).unwrap();
}

fn chmod(bench: &mut Bench, inode: InodeId, mode: u32) {
    attributes(
        bench,
        inode,
        SetAttributes {
            mode: Some(mode),
            ..SetAttributes::default()
        },
    )
    .unwrap();
}

/// Every path, with its inode and whether that is a directory.
fn tree(bench: &Bench) -> BTreeMap<String, (InodeId, bool)> {
    let (mut all, mut left) = (
        BTreeMap::from([(String::new(), (TOP, true))]),
        vec![(String::new(), TOP)],
    );
    while let Some((above, directory)) = left.pop() {
        for entry in bench.list(directory, 100) {
            let path = format!("{above}/{}", String::from_utf8_lossy(entry.name.as_bytes()));
            let (inode, is_directory) = (entry.attributes.inode, entry.attributes.file.is_none());
            all.insert(path.clone(), (inode, is_directory));
            left.extend(is_directory.then_some((path, inode)));
        }
    }
    all
}

/// Makes one change, and returns its event as the tree before it shows it.
fn step(bench: &mut Bench, (kind, one, other): (u8, usize, usize)) -> Option<String> {
    let before = tree(bench);
    let directories: Vec<_> = before.iter().filter(|(_, (_, is))| *is).collect();
    let place = |number: usize| {
        let ((above, &(directory, _)), name) =
            (directories[number / 3 % directories.len()], ["a", "b", "c"][number % 3]);
        (format!("{above}/{name}"), (directory, name))
    };
    let ((path, at), (new_path, to)) = (place(one), place(other));
    let slash = if before.get(&path).is_some_and(|found| found.1) {
        "/"
    } else {
        ""
    };
    match kind {
        0..=2 => bench.mkdir(at.0, at.1).ok().map(|_| format!("create {path}/")),
        3 | 4 => bench.create(at.0, at.1).ok().map(|_| format!("create {path}")),
        5 => bench.unlink(at.0, at.1).ok().map(|_| format!("remove {path}")),
        6 | 7 => bench.rmdir(at.0, at.1).ok().map(|()| format!("remove {path}/")),
        8 | 9 => before.get(&path).filter(|found| !found.1).map(|found| {
            close(bench, found.0);
            format!("write {path}")
        }),
        _ => {
            let (mode, word) = if kind == 10 {
                (RenameMode::Exchange, "exchange")
            } else {
                (RenameMode::Replace, "rename")
            };
            (rename(bench, at, to, mode) && path != new_path).then(|| format!("{word} {path} {new_path}{slash}"))
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]
    #[test]
    fn events_have_the_paths_of_their_time(steps in prop::collection::vec((0_u8..15, 0_usize..60, 0_usize..60), 1..200)) {
        let mut bench = bench();
        let expected: Vec<_> = steps.into_iter().filter_map(|it| step(&mut bench, it)).collect();
        prop_assert_eq!(texts(&bench, HOST, TOP), expected);
        let all = read(&bench, HOST, TOP, EventStart::Oldest).unwrap();
        if let Some(middle) = all.get(all.len() / 2) {
            prop_assert_eq!(&read(&bench, HOST, TOP, EventStart::At(middle.id)).unwrap()[..], &all[all.len() / 2..]);
        }
    }
}

#[test]
fn a_move_across_the_border_is_a_creation_or_a_removal() {
    let mut bench = bench();
    let watched = bench.mkdir(TOP, "watched").unwrap().inode;
    let moved = bench.mkdir(TOP, "moved").unwrap().inode;
    bench.create(moved, "before").unwrap();
    assert!(rename(&mut bench, (TOP, "moved"), (watched, "in"), RenameMode::Replace));
    bench.create(moved, "meanwhile").unwrap();
    assert!(rename(&mut bench, (watched, "in"), (TOP, "out"), RenameMode::Replace));
    bench.create(moved, "after").unwrap();
    assert_eq!(
        texts(&bench, HOST, watched),
        ["create /in/", "create /in/meanwhile", "remove /in/"]
    );
    assert!(rename(
        &mut bench,
        (TOP, "watched"),
        (moved, "watched"),
        RenameMode::Replace
    ));
    assert!(rename(&mut bench, (TOP, "out"), (TOP, "above"), RenameMode::Replace));
    assert_eq!(texts(&bench, HOST, watched)[3..], ["moved"; 2]);
    bench.rmdir(moved, "watched").unwrap();
    assert_eq!(
        read(&bench, HOST, watched, EventStart::Oldest),
        Err(ErrorCode::NotFound)
    );
    let (start, paths) = (EventStart::At(bench.state.audit_records()), PathOrigin::Watched);
    bench.create(TOP, "elsewhere").unwrap();
    assert!(
        bench
            .state
            .events(
                HOST,
                EventQuery {
                    directory: watched,
                    start,
                    paths
                }
            )
            .is_err(),
        "also on a busy cluster"
    );
}

#[test]
fn a_user_sees_only_names_in_directories_that_they_may_list() {
    let mut bench = bench();
    let id = add(&mut bench, user("alice", &["analyst"]));
    let alice = Reader {
        user: Some(id),
        token: None,
    };
    let mut directories = Vec::new();
    for (text, mode) in [
        ("open", 0o755),
        ("closed", 0o700),
        ("passage", 0o711),
        ("listed", 0o755),
    ] {
        let directory = bench.mkdir(TOP, text).unwrap().inode;
        chmod(&mut bench, directory, mode);
        if text == "listed" {
            set_access(&mut bench, directory, "role:engineer=read").unwrap();
        }
        directories.push((text, directory));
    }
    let start = EventStart::At(bench.state.audit_records());
    for &(_, directory) in &directories {
        let below = bench.mkdir(directory, "below").unwrap().inode;
        chmod(&mut bench, below, 0o755);
        bench.create(below, "file").unwrap();
    }
    let seen = |bench: &Bench| -> Vec<_> {
        read(bench, alice, TOP, start)
            .unwrap()
            .iter()
            .map(text)
            .take(2)
            .collect()
    };
    let expected = ["create /open/below/", "create /open/below/file"];
    assert_eq!(read(&bench, alice, TOP, start).unwrap().len(), 2);
    // She knows this name, and may pass through to it.
    let known = bench.lookup(directories[2].1, "below").unwrap().inode;
    assert_eq!(texts(&bench, alice, known), ["create /file"]);
    chmod(&mut bench, directories[1].1, 0o755);
    assert_eq!(
        read(&bench, alice, TOP, start).unwrap().len(),
        2,
        "the past stays private"
    );
    chmod(&mut bench, directories[1].1, 0o700);
    assert_eq!(seen(&bench), expected);
    assert_eq!(
        read(&bench, alice, directories[1].1, start),
        Err(ErrorCode::AccessDenied)
    );
    // Removed directories keep their permissions.
    for (text, directory) in directories {
        let below = bench.lookup(directory, "below").unwrap().inode;
        bench.unlink(below, "file").unwrap();
        bench.rmdir(directory, "below").unwrap();
        bench.rmdir(TOP, text).unwrap();
    }
    assert_eq!(seen(&bench), expected);
    let all = texts(&bench, alice, TOP).join("\n");
    assert!(
        ["closed/b", "listed/b", "passage/b"]
            .iter()
            .all(|hidden| !all.contains(hidden)),
        "{all}"
    );
    let user = User {
        disabled: true,
        ..user("alice", &["analyst"])
    };
    bench.submit(CommandKind::SetUser { id, user });
    assert!(read(&bench, alice, TOP, start).is_err());
}

#[test]
fn writes_to_files_without_a_recorded_name_are_not_lost() {
    let mut bench = Bench::new();
    let old = bench.create(TOP, "old").unwrap().inode;
    let linked = bench.create(TOP, "one").unwrap().inode;
    bench.link(linked, TOP, "two").unwrap();
    bench.submit(CommandKind::BeginEvents);
    close(&mut bench, old);
    close(&mut bench, linked);
    assert!(rename(&mut bench, (TOP, "one"), (TOP, "two"), RenameMode::Replace));
    assert_eq!(texts(&bench, HOST, TOP), ["write /old", "write"]);
}

fn change_feed(bench: &mut Bench, change: FeedChange) -> Result<(), ErrorCode> {
    match bench.submit(CommandKind::ChangeFeed(change)) {
        Outcome::Administered(done) => done.map_err(|error| error.code),
        other => panic!("{other:?}"),
    }
}

#[test]
fn what_the_trail_has_dropped_is_a_gap_and_leaves_no_rows() {
    let mut bench = bench();
    bench.submit(CommandKind::SetAudit(AuditSettings {
        keep_bytes: 16 << 10,
        hosts: true,
    }));
    let (feed, next): (FeedName, _) = ("slow".parse().unwrap(), bench.state.audit_records());
    change_feed(
        &mut bench,
        FeedChange::Add(
            feed.clone(),
            Feed {
                number: 0,
                directory: TOP,
                next,
                max_lag_seconds: u32::MAX,
            },
        ),
    )
    .unwrap();
    for number in 0..500 {
        let directory = bench.mkdir(TOP, &number.to_string()).unwrap().inode;
        bench.create(directory, "f").unwrap();
        bench.unlink(directory, "f").unwrap();
        bench.rmdir(TOP, &number.to_string()).unwrap();
    }
    let events = read(&bench, HOST, TOP, EventStart::At(next)).unwrap();
    assert_eq!(
        events[0].kind,
        EventKind::Gap {
            records: Some(events[1].id - next)
        }
    );
    assert!(events[1..].iter().all(|event| event.path.is_some()));
    let removed = events
        .iter()
        .filter(|event| event.is_directory && event.kind == EventKind::Remove)
        .count();
    let rows = |kind| bench.rows().iter().filter(|(key, _)| key[0] == kind).count();
    assert_eq!([rows(b'P'), rows(b'Q')], [removed; 2]);

    let status = |bench: &Bench| bench.state.feeds(bench.now()).unwrap().feeds[&feed];
    assert!(status(&bench).is_behind());
    let end = bench.state.audit_records();
    let advance = |number, next| FeedChange::Advance {
        name: feed.clone(),
        number,
        next,
    };
    assert_eq!(
        change_feed(&mut bench, advance(next + 1, end)),
        Err(ErrorCode::NotFound),
        "of another feed with its name"
    );
    assert_eq!(
        change_feed(&mut bench, advance(next, end + 1)),
        Err(ErrorCode::InvalidArgument)
    );
    for position in [end, next] {
        change_feed(&mut bench, advance(next, position)).unwrap();
        assert_eq!((status(&bench).feed.next, status(&bench).is_behind()), (end, false));
    }
}

#[test]
fn a_time_without_records_is_a_gap() {
    let mut bench = bench();
    let file = bench.create(TOP, "file").unwrap().inode;
    change_feed(&mut bench, FeedChange::RecordWrites(false)).unwrap();
    close(&mut bench, file);
    assert_eq!(texts(&bench, HOST, TOP), ["create /file", "gap"]);
    let start = EventStart::At(bench.state.audit_records());
    bench.submit(CommandKind::SetAudit(AuditSettings {
        hosts: false,
        ..AuditSettings::default()
    }));
    assert_eq!(
        read(&bench, HOST, TOP, EventStart::Now),
        Err(ErrorCode::InvalidArgument)
    );
    bench.submit(CommandKind::SetAudit(AuditSettings::default()));
    assert_eq!(
        read(&bench, HOST, TOP, start)
            .unwrap()
            .iter()
            .map(text)
            .collect::<Vec<_>>(),
        ["gap"]
    );
    assert_eq!(texts(&bench, HOST, TOP), [""; 0], "earlier paths may be wrong by now");
}
