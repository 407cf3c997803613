//! Whatever is done to an exported file is found, and the place is named.

use proptest::prelude::*;

use dfs_common::{ClusterId, InodeId, NodeName, Role, SessionId, Timestamp};

use crate::export::{Fault, Header, Reader, line};
use crate::{Actor, Checkpoint, Head, Note, Record, RecordedPlace, Segment, Signature, Trail};

const CLUSTER: ClusterId = ClusterId([7; 16]);

fn records(count: u64) -> Vec<String> {
    let host = NodeName::new(Role::Client, 3);
    let record = |n: u64| {
        let by = Actor::Local { host, uid: 1_000 };
        let name = format!("file {n}");
        Record {
            inode: Some(InodeId(n)),
            at: Some(RecordedPlace::new(InodeId(1), name.as_bytes())),
            ..Record::new(Timestamp::from_nanos(n.cast_signed()), by, SessionId(1), "create")
        }
        .to_string()
    };
    (0..count).map(record).collect()
}

fn after(records: &[String]) -> Head {
    let mut head = Head::default();
    for record in records {
        head.push(record);
    }
    head
}

/// Exports the records from `first` on. Nobody checks its signatures here.
fn export(records: &[String], first: usize) -> String {
    let checkpoint = Checkpoint::new(CLUSTER, &after(records));
    let signature = Signature {
        signer: "meta-1".into(),
        key: [1; 4],
        bytes: vec![5; 64],
    };
    let mut head = after(&records[..first]);
    let header = Header {
        note: Note {
            text: checkpoint.to_string(),
            signatures: vec![signature],
        },
        checkpoint,
        servers: 3,
        authority: vec![1; 300],
        certificates: vec![vec![2; 300]],
        start: head.clone(),
    };
    let mut text = header.to_string();
    for record in &records[first..] {
        head.push(record);
        text += &line(&head, record);
    }
    text
}

fn verify(file: &[u8]) -> Result<u64, Fault> {
    Reader::open(file)?.verify(&[])
}

/// The record that a fault names. `None`: the header.
fn named(fault: &Fault) -> Option<u64> {
    match fault {
        Fault::Changed(record) | Fault::Added(record) => Some(*record),
        Fault::Missing { missing, .. } => Some(*missing),
        Fault::Cut { next, .. } => Some(*next),
        Fault::Header(_) => None,
        other => panic!("{other}"),
    }
}

#[test]
fn every_flipped_bit_is_found_and_its_record_named() {
    let records = records(12);
    for first in [0, 5] {
        let file = export(&records, first);
        assert_eq!(verify(file.as_bytes()).unwrap(), 12 - first as u64);
        let header = file.find("sum ").unwrap();
        let header = header + file[header..].find('\n').unwrap() + 1;
        for bit in 0..file.len() * 8 {
            let mut changed = file.clone().into_bytes();
            changed[bit / 8] ^= 1 << (bit % 8);
            let fault = verify(&changed).unwrap_err();
            let lines = file.as_bytes()[..bit / 8]
                .iter()
                .skip(header)
                .filter(|&&byte| byte == b'\n');
            let expected = (bit / 8 >= header).then(|| (first + lines.count()) as u64);
            assert_eq!(named(&fault), expected, "bit {bit}: {fault}");
        }
    }
}

#[test]
fn who_computes_the_hashes_anew_is_found_by_checkpoints() {
    let (mine, mut theirs) = (records(40), records(40));
    theirs[17] = theirs[17].replace("client-3", "client-4");
    let forged = export(&theirs, 0);
    let signed = export(&mine, 0);
    let start = |file: &str| file.find("\n0 ").unwrap() + 1;
    // The header of the true file, with other records.
    let forged_body = &forged[start(&forged)..];
    let mixed = format!("{}{forged_body}", &signed[..start(&signed)]);
    let fault = verify(mixed.as_bytes()).unwrap_err().to_string();
    assert!(
        fault.contains("first 40 records are not those that the metadata servers"),
        "{fault}"
    );
    // Whoever has all keys can also sign. Then only a witness can tell.
    let seen: Vec<Checkpoint> = [10, 20, 30]
        .map(|n| Checkpoint::new(CLUSTER, &after(&mine[..n])))
        .into();
    assert_eq!(Reader::open(signed.as_bytes()).unwrap().verify(&seen).unwrap(), 40);
    let fault = Reader::open(forged.as_bytes())
        .unwrap()
        .verify(&seen)
        .unwrap_err()
        .to_string();
    assert!(
        fault.contains("first 20 records are not those that the witness"),
        "{fault}"
    );
}

proptest! {
    #[test]
    fn removed_swapped_and_cut_records_are_named(
        count in 2_u64..60, first in 0_usize..30, at in any::<prop::sample::Index>(), how in 0..4,
    ) {
        let records = records(count);
        let first = first.min(records.len() - 2);
        let file = export(&records, first);
        let start = file.find("sum ").unwrap();
        let start = start + file[start..].find('\n').unwrap() + 1;
        let mut lines: Vec<&str> = file[start..].split_inclusive('\n').collect();
        let at = at.index(lines.len() - 1);
        match how {
            0 => { lines.remove(at); }
            1 => lines.swap(at, at + 1),
            2 => lines.truncate(at),
            _ => lines.insert(at, lines[at]),
        }
        let changed = format!("{}{}", &file[..start], lines.concat());
        let fault = verify(changed.as_bytes()).unwrap_err();
        let expected = (first + at + usize::from(how == 3)) as u64;
        prop_assert_eq!(named(&fault), Some(expected), "{}", fault);
    }

    #[test]
    fn a_record_is_read_as_it_was_written(
        nanos: i64, session: u64, inode: Option<u64>, name in prop::collection::vec(1_u8.., 1..30), to: bool, who in 0..4,
        detail in "[ -~äß€]{0,40}", denied: bool,
    ) {
        let host = NodeName::new(Role::Client, 3);
        let by = match who {
            0 => Actor::User("alice".into()),
            1 => Actor::Local { host, uid: 7 },
            2 => Actor::Certificate(host),
            _ => Actor::Group,
        };
        let name: Vec<u8> = name.into_iter().filter(|&byte| byte != b'/').collect();
        let place = RecordedPlace::new(InodeId(5), &name);
        let record = Record {
            inode: inode.map(InodeId),
            at: Some(place.clone()),
            to: to.then_some(place),
            denied: denied.then_some("AccessDenied".into()),
            detail: detail.into(),
            ..Record::new(Timestamp::from_nanos(nanos), by, SessionId(session), "create")
        };
        let text = record.to_string();
        prop_assert!(!text.contains('\n'));
        prop_assert_eq!(Record::parse(&text), Ok(record));
    }

    #[test]
    fn no_text_makes_the_parsers_panic(text in "\\PC*", bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = Record::parse(&text);
        let _ = Record::parse(&format!("1 client-3/1 5 create {text}"));
        let _ = text.parse::<Note>();
        let _ = text.parse::<Checkpoint>();
        let _ = Segment::read(&bytes);
        let _ = verify(&bytes);
    }
}

#[test]
fn segments_follow_each_other_and_old_ones_go() {
    let mut trail = Trail::default();
    let mut stored = std::collections::BTreeMap::new();
    for (n, text) in records(2_000).iter().enumerate() {
        trail.push(&Record::parse(text).unwrap(), 10);
        // However records are batched, the same is stored in the end.
        if n % 7 == 0 || n == 1_999 {
            let changes = trail.take_changes();
            stored.extend(changes.written);
            stored.retain(|number, _| !changes.removed.contains(number));
        }
    }
    assert_eq!(trail.take_changes().written, []);
    assert_eq!(trail.head(), &after(&records(2_000)));
    assert_eq!(stored.len(), 11);
    let mut end: Option<Head> = None;
    for segment in stored.values() {
        let segment = Segment::read(segment).unwrap();
        assert!(end.is_none_or(|end| end == segment.start));
        end = Some(segment.end());
    }
    let (&oldest, &number) = (stored.keys().next().unwrap(), stored.keys().last().unwrap());
    let again = Trail::open(oldest, number, stored[&number].clone()).unwrap();
    assert_eq!((again.head(), again.number()), (trail.head(), trail.number()));
}
