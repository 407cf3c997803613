//! Feeds damaged bytes to the decoders of the consensus log, of small values, snapshots and
//! messages.

use std::sync::Arc;

use dfs_common::{ClusterId, Timestamp, codec};
use dfs_fuzz::{Fuzzer, decoder, golden, no_checksums};
use openraft::CommittedLeaderId;
use openraft::error::{InstallSnapshotError, RaftError};
use openraft::raft::{AppendEntriesRequest, InstallSnapshotRequest, VoteRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::log::record::{
    RECORD_HEADER_BYTES, ReadResult, RecordHeader, RecordKind, SegmentHeader, decode_record, encode_record,
};
use crate::snapshot::{MAX_FRAME_BYTES, Snapshots};
use crate::types::{Entry, LogId, Position, SnapshotMeta, TypeConfig};
use crate::{MachineError, RowSink, RowSource, Seal, StateMachine, small};

const CLUSTER: ClusterId = ClusterId([7; 16]);

/// Headers and error texts: bodies are not copied.
const HEADER_MEMORY_BYTES: u64 = 4 << 10;

/// See dfs-fuzz's own test of messages.
const MESSAGE_MEMORY_BYTES: u64 = 8 << 20;

/// Replaces the checksum at `at` by that of `covered`, if there are so many bytes.
fn mend(bytes: &mut [u8], at: usize, covered: std::ops::Range<usize>) {
    let sum = bytes.get(covered).map(crc32c::crc32c);
    if let (Some(sum), Some(field)) = (sum, bytes.get_mut(at..at + 4)) {
        field.copy_from_slice(&sum.to_le_bytes());
    }
}

#[test]
fn segment_headers() {
    let header = SegmentHeader {
        version: 1,
        cluster: CLUSTER,
        sequence: 7,
        next_index: 1_000,
        previous_end: 0x1234,
    };
    let mend = |bytes: &mut [u8]| mend(bytes, 60, 0..60);
    decoder(
        &[header.encode().to_vec()],
        HEADER_MEMORY_BYTES,
        mend,
        SegmentHeader::decode,
    );
}

#[test]
fn records() {
    let id = LogId::new(CommittedLeaderId::new(3, 1), 42);
    let kinds = [RecordKind::Entry, RecordKind::Truncate, RecordKind::Committed];
    let samples = kinds.map(|kind| {
        let mut bytes = Vec::new();
        encode_record(RecordHeader::new(kind, &id, 64), b"a sealed body", &mut bytes);
        bytes
    });
    let mend = |bytes: &mut [u8]| {
        let length = bytes
            .get(12..16)
            .map_or(0, |word| u32::from_le_bytes(word.try_into().unwrap()));
        mend(bytes, 4, 8..RECORD_HEADER_BYTES + length as usize);
    };
    decoder(&samples, HEADER_MEMORY_BYTES, mend, |bytes| {
        matches!(decode_record(bytes), ReadResult::Record(..))
    });
}

#[test]
fn small_values() {
    let sample = small::sector(CLUSTER, 5, &codec::encode(&LogId::default()).unwrap());
    let mend = |bytes: &mut [u8]| mend(bytes, 508, 0..508);
    decoder(&[sample.to_vec()], HEADER_MEMORY_BYTES, mend, |bytes| {
        small::parse(bytes).map(|(_, _, value)| codec::decode::<LogId>(value))
    });
}

fn encoded<T: Serialize + DeserializeOwned>() {
    let made = (0..16).filter_map(|seed| codec::encode(&Fuzzer::new(seed).make::<T>()).ok());
    let samples: Vec<Vec<u8>> = made.filter(|bytes| bytes.len() < 64 << 10).collect();
    assert!(samples.len() > 8, "most samples are too long");
    decoder(&samples, MESSAGE_MEMORY_BYTES, no_checksums, codec::decode::<T>);
}

#[test]
fn messages_and_what_is_sealed() {
    encoded::<AppendEntriesRequest<TypeConfig>>();
    encoded::<VoteRequest<u64>>();
    encoded::<InstallSnapshotRequest<TypeConfig>>();
    encoded::<openraft::raft::AppendEntriesResponse<u64>>();
    encoded::<openraft::raft::VoteResponse<u64>>();
    encoded::<openraft::raft::InstallSnapshotResponse<u64>>();
    encoded::<RaftError<u64, InstallSnapshotError>>();
    encoded::<(Timestamp, crate::SelfReport)>();
    encoded::<(Option<u32>, Timestamp)>();
    encoded::<Option<LogId>>();
    encoded::<crate::types::Vote>();
    encoded::<Entry>();
    encoded::<Position>();
    encoded::<SnapshotMeta>();
}

#[test]
fn messages_of_releases_keep_their_bytes() {
    use openraft::raft::{AppendEntriesResponse, InstallSnapshotResponse, VoteResponse};

    golden::<AppendEntriesRequest<TypeConfig>>("raft-append");
    golden::<AppendEntriesResponse<u64>>("raft-append-response");
    golden::<VoteRequest<u64>>("raft-vote");
    golden::<VoteResponse<u64>>("raft-vote-response");
    golden::<InstallSnapshotRequest<TypeConfig>>("raft-snapshot");
    golden::<InstallSnapshotResponse<u64>>("raft-snapshot-response");
    golden::<(Timestamp, crate::SelfReport)>("raft-report");
}

/// Seals nothing, so that damage gets into the frames.
struct NoSeal;

impl Seal for NoSeal {
    fn seal(&self, _: &[u8], plain: &[u8]) -> Result<Vec<u8>, MachineError> {
        Ok(plain.to_vec())
    }

    fn open(&self, _: &[u8], sealed: &[u8]) -> Result<Vec<u8>, MachineError> {
        Ok(sealed.to_vec())
    }
}

struct Rows;

impl StateMachine for Rows {
    fn apply(&self, _: &[&[u8]], _: &[u8]) -> Result<Vec<Vec<u8>>, MachineError> {
        Ok(Vec::new())
    }

    fn position(&self) -> Result<Option<Vec<u8>>, MachineError> {
        Ok(None)
    }

    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        (0..20).try_for_each(|row| sink(&[b'k', row], &[row; 30]))?;
        Ok(codec::encode(&Position::default())?)
    }

    fn import(&self, rows: &mut RowSource<'_>, _: &[u8]) -> Result<(), MachineError> {
        for row in rows {
            row?;
        }
        Ok(())
    }
}

fn snapshots_in(directory: &std::path::Path) -> Snapshots {
    let room = Arc::new(crate::room::Room::open(directory));
    Snapshots::open(directory.to_owned(), CLUSTER, Arc::new(NoSeal), room, None).unwrap()
}

fn unread_in(directory: &std::path::Path) -> Option<crate::types::SnapshotMeta> {
    crate::snapshot::Unread::newest(directory, CLUSTER, Arc::new(NoSeal)).map(|it| it.meta)
}

#[test]
fn snapshots() {
    let directory = tempfile::tempdir().unwrap();
    let snapshots = snapshots_in(directory.path());
    let (meta, path) = snapshots.build(&Rows).unwrap();
    let sample = std::fs::read(&path).unwrap();
    assert_eq!(unread_in(directory.path()).as_ref(), Some(&meta));
    let mend = |bytes: &mut [u8]| {
        if let Some((before, hash)) = bytes.split_last_chunk_mut::<32>() {
            *hash = *blake3::hash(before).as_bytes();
        }
    };
    // Buffers of 1 MiB, and one frame.
    decoder(&[sample], (MAX_FRAME_BYTES as u64) * 2 + (4 << 20), mend, |bytes| {
        std::fs::write(&path, bytes).unwrap();
        let unread = unread_in(directory.path());
        (unread, snapshots.verify(&path), snapshots.import(&path, &meta, &Rows))
    });
}

#[test]
fn any_damage_to_a_snapshot_is_rot_and_no_other_version_or_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let snapshots = snapshots_in(directory.path());
    let (meta, path) = snapshots.build(&Rows).unwrap();
    assert_eq!(snapshots.verify(&path).unwrap(), meta);
    let sound = std::fs::read(&path).unwrap();
    let flipped = (0..sound.len()).map(|at| [&sound[..at], &[sound[at] ^ 1], &sound[at + 1..]].concat());
    let cut = (0..sound.len()).map(|length| sound[..length].to_vec());
    for bytes in flipped.chain(cut).chain([[&sound[..], &[0]].concat()]) {
        std::fs::write(&path, &bytes).unwrap();
        let error = snapshots.verify(&path).unwrap_err();
        assert!(matches!(error, crate::error::LogError::Rot { .. }), "{error}");
    }
}
