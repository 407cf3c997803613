//! Writes and reads as single decisions, on a file of 100 bytes.

use bytes::Bytes;
use dfs_common::wire::callback::FileUse;
use dfs_common::{Level, SessionId, Timestamp, VolumeId};
use proptest::prelude::*;

use super::inner;
use crate::kernel_pages::KernelPages;
use crate::read_call::{ReadCall, ReadStep};
use crate::write_call::{Circumstances, FileChange, Obstacle, Right, WriteCall, WriteKind};

const MAX_LENGTH: u64 = 400;

fn granted(pages: &KernelPages) -> Circumstances<'_> {
    Circumstances {
        right: Right::Granted,
        has_buffer_room: true,
        is_held: false,
        session: SessionId(1),
        volume: VolumeId(7),
        max_length_bytes: MAX_LENGTH,
        read_level: Level::Quorum,
        pages,
        now_ms: 0,
        time: Timestamp::default(),
    }
}

const fn call(offset: u64, data: &Bytes, kind: WriteKind) -> WriteCall<'_> {
    WriteCall {
        offset,
        data,
        kind,
        is_cached: true,
        begun: None,
        has_called: false,
    }
}

const fn reading(offset: u64, size_bytes: u64) -> ReadCall {
    ReadCall {
        offset,
        size_bytes,
        is_direct: false,
        confirmed: None,
        has_asked_length: false,
    }
}

#[test]
fn a_write_meets_its_obstacles_in_order() {
    let (mut file, pages, data) = (inner(), KernelPages::default(), Bytes::from_static(b"abcd"));
    let (mut write, mut now) = (call(200, &data, WriteKind::AtOffset), granted(&pages));
    (now.right, now.has_buffer_room) = (Right::Missing, false);
    let mut attempt = |file: &mut crate::state::FileCore, now| file.write(&mut write, &now, |_, _| panic!("drawn"));
    assert_eq!(attempt(&mut file, now).unwrap_err(), Obstacle::Allowance);
    let owner = file.owner();
    file.draws_mut().begin(owner, 204);
    assert_eq!(attempt(&mut file, now).unwrap_err(), Obstacle::BufferRoom);
    now.has_buffer_room = true;
    assert_eq!(attempt(&mut file, now).unwrap_err(), Obstacle::Right);
    now.right = Right::Granted;
    assert_eq!(attempt(&mut file, now).unwrap_err(), Obstacle::Gap);
    file.note_gap_cleared(200);
    assert_eq!(attempt(&mut file, now).unwrap().grown_bytes, 4);
}

#[test]
fn other_kernels_write_back_before_an_overwrite_and_learn_of_an_append() {
    let (mut file, pages, data) = (inner(), KernelPages::default(), Bytes::from_static(b"abcd"));
    file.readers_mut().granted(FileUse::Open);
    let (mut over, now) = (call(0, &data, WriteKind::AtOffset), granted(&pages));
    assert_eq!(file.write(&mut over, &now, |_, _| false).unwrap_err(), Obstacle::Stores);
    over.has_called = true;
    let written = file.write(&mut over, &now, |_, _| false).unwrap();
    assert_eq!((written.callback, written.displaced), (Some(FileChange::Content), None));
    let appended = file
        .write(&mut call(90, &data, WriteKind::Append), &now, |_, _| true)
        .unwrap();
    assert_eq!(
        (appended.callback, appended.displaced),
        (Some(FileChange::Length(104)), Some(104))
    );
}

#[test]
fn a_read_beyond_the_end_asks_once() {
    let (file, mut read) = (inner(), reading(100, 10));
    assert_eq!(file.read(read, 0), ReadStep::AskLength);
    read.has_asked_length = true;
    assert_eq!(file.read(read, 0), ReadStep::End);
}

#[test]
fn a_read_counts_from_the_cut_that_it_has_confirmed() {
    let mut file = inner();
    super::arrive(&mut file, 110);
    let cut_once = |file: &mut crate::state::FileCore| {
        let attributes = file.attributes.file.get_or_insert_with(super::file_attributes);
        attributes.cut.0 += 2;
        attributes.cut
    };
    let (first, mut read) = (cut_once(&mut file), reading(0, 10));
    assert_eq!(file.read(read, 0), ReadStep::ConfirmWrites(first));
    read.confirmed = Some(first);
    assert_ne!(cut_once(&mut file), first);
    assert!(matches!(file.read(read, 0), ReadStep::Fetch(plan) if plan.cut == first));
}

proptest! {
    #[test]
    fn a_write_draws_what_the_file_grows_by_and_is_read_back_or_changes_nothing(
        mut left in 0..400_u64,
        writes in prop::collection::vec((
            0..450_u64,
            1..60_usize,
            prop::sample::select(&[WriteKind::AtOffset, WriteKind::Append][..]),
            prop::sample::select(&[Right::Missing, Right::Granted, Right::Granted, Right::Waived][..]),
            prop::bool::weighted(0.8),
            any::<bool>(),
        ), 1..30),
    ) {
        let (mut file, pages) = (inner(), KernelPages::default());
        let (mut model, allowance) = (vec![0_u8; 100], left);
        for (number, (offset, size, kind, right, has_buffer_room, is_held)) in (1..).zip(writes) {
            let data = Bytes::from(vec![number; size]);
            let now = Circumstances { right, has_buffer_room, is_held, ..granted(&pages) };
            let at = if kind == WriteKind::Append { model.len() } else { offset as usize };
            let is_possible = right != Right::Missing
                && has_buffer_room
                && (at <= model.len() || is_held)
                && (at + size) as u64 <= MAX_LENGTH.min(100 + allowance);
            let draw = |_, bytes| left.checked_sub(bytes).map(|rest| left = rest).is_some();
            prop_assert_eq!(file.write(&mut call(offset, &data, kind), &now, draw).is_ok(), is_possible);
            if is_possible {
                model.resize(model.len().max(at + size), 0);
                model[at..at + size].fill(number);
            }
            prop_assert_eq!(allowance - left, model.len() as u64 - 100);
            let ReadStep::Fetch(plan) = file.read(reading(0, 1_000), 0) else { panic!("no plan") };
            let mut read = vec![0; plan.size_bytes as usize];
            for (at, bytes) in plan.pieces {
                read[at as usize..][..bytes.len()].copy_from_slice(&bytes);
            }
            prop_assert_eq!(&read, &model);
        }
    }
}
