//! Opens the log: reads its segments back, repairs a torn end, and starts the writer.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SendError, sync_channel};

use dfs_common::{ClusterId, DiskCall};
use parking_lot::Mutex;

use super::handle::Log;
use super::record::{SEGMENT_HEADER_BYTES, SEGMENT_VERSION, SegmentHeader};
use super::replay::{Replay, SegmentPosition};
use super::table::{Segment, Shared, Slot, Table};
use super::writer::{Op, OpenSegment, Spares, Writer, create_segment, zero_file};
use crate::error::LogError;
use crate::room::Room;
use crate::small::SmallFile;
use crate::state_machine::Seal;
use crate::types::{LogId, Vote};

/// Operations that may wait for the writer. openraft sends one at a time; the bound is for all
/// other callers.
const MAX_WAITING_OPS: usize = 1024;

#[derive(Clone)]
pub(crate) struct LogOptions {
    pub(crate) directory: PathBuf,
    pub(crate) cluster: ClusterId,
    pub(crate) sealer: Arc<dyn Seal>,
    pub(crate) segment_size_bytes: u64,
    pub(crate) room: Arc<Room>,
}

/// Segment files by sequence number.
pub(super) fn list_segments(directory: &Path) -> Result<BTreeMap<u64, PathBuf>, LogError> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory).map_err(LogError::io("listing", directory))? {
        let path = entry.map_err(LogError::io("listing", directory))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if path.extension().is_some_and(|extension| extension == "spare") {
            match std::fs::remove_file(&path) {
                // The helper of a closed log has removed it.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                removed => removed.map_err(LogError::io("removing", &path))?,
            }
        } else if let Some(sequence) = name.strip_prefix("log-").and_then(|rest| rest.strip_suffix(".seg")) {
            let sequence = u64::from_str_radix(sequence, 16)
                .map_err(|_| LogError::rot(&path, 0, "the file has the name of a segment, but no valid number"))?;
            found.insert(sequence, path);
        }
    }
    Ok(found)
}

/// Whether there is any segment. Reads none of them.
pub(crate) fn has_segments(directory: &Path) -> Result<bool, LogError> {
    list_segments(directory).map(|found| !found.is_empty())
}

fn read_header(path: &Path, bytes: &[u8], cluster: ClusterId, sequence: u64) -> Result<SegmentHeader, LogError> {
    let rot = |offset, detail: &str| LogError::rot(path, offset, detail);
    let header = SegmentHeader::decode(bytes).map_err(|what| rot(0, what))?;
    LogError::check_version(path, header.version, SEGMENT_VERSION)?;
    LogError::check_cluster(path, header.cluster, cluster)?;
    if header.sequence != sequence {
        return Err(rot(32, "the header names another segment than the file's name"));
    }
    Ok(header)
}

/// What the segments hold.
struct LogContents {
    replay: Replay,
    segments: BTreeMap<u64, Segment>,
    current: OpenSegment,
}

impl LogContents {
    /// Reads all segments in order. Entries below `purged_next` may be missing.
    fn read(options: &LogOptions, files: &BTreeMap<u64, PathBuf>, purged_next: u64) -> Result<Self, LogError> {
        let mut replay = Replay::new(purged_next);
        let mut segments = BTreeMap::new();
        let mut current = None;
        let last = files.keys().next_back().copied();
        for (&sequence, path) in files {
            let bytes = std::fs::read(path).map_err(LogError::io("reading", path))?;
            let header = read_header(path, &bytes, options.cluster, sequence)?;
            let place = if last == Some(sequence) {
                SegmentPosition::Last
            } else {
                SegmentPosition::Earlier
            };
            let end = replay
                .segment(&header, &bytes, place)
                .map_err(|damage| LogError::rot(path, damage.offset, damage.detail))?;
            let file = File::options()
                .read(true)
                .write(true)
                .open(path)
                .map_err(LogError::io("opening", path))?;
            let file = Arc::new(file);
            if place == SegmentPosition::Last {
                let length = heal_tail(&options.room, &file, path, &bytes, end, options.segment_size_bytes)?;
                current = Some(OpenSegment {
                    file: file.clone(),
                    path: path.clone(),
                    sequence,
                    length,
                    end,
                });
            }
            segments.insert(
                sequence,
                Segment {
                    file,
                    path: path.clone(),
                    begins_at: header.next_index,
                },
            );
        }
        replay.finish();
        let current = match current {
            Some(current) => current,
            None => first_segment(options, &mut segments)?,
        };
        Ok(Self {
            replay,
            segments,
            current,
        })
    }
}

/// Creates the first segment of a new log.
fn first_segment(options: &LogOptions, segments: &mut BTreeMap<u64, Segment>) -> Result<OpenSegment, LogError> {
    let header = SegmentHeader {
        version: SEGMENT_VERSION,
        cluster: options.cluster,
        sequence: 1,
        next_index: 0,
        previous_end: 0,
    };
    let spare = options.directory.join("direct.spare");
    zero_file(&options.room, &spare, options.segment_size_bytes)?;
    let current = create_segment(
        &options.room,
        &options.directory,
        header,
        &spare,
        options.segment_size_bytes,
    )?;
    segments.insert(1, current.segment(0));
    Ok(current)
}

impl Log {
    /// Recovers the log in `options.directory`, or creates a new one. Blocks on the disk.
    pub(crate) fn open(options: &LogOptions) -> Result<Self, LogError> {
        let directory = &options.directory;
        std::fs::create_dir_all(directory).map_err(LogError::io("creating", directory))?;
        let vote = SmallFile::<Vote>::open(directory.join("vote"), options.cluster)?;
        let purged = SmallFile::<LogId>::open(directory.join("purged"), options.cluster)?;
        let purged_id = purged.get().copied();
        let files = list_segments(directory)?;
        if files.is_empty() && purged_id.is_some() {
            return Err(LogError::rot(directory, 0, "every log segment is missing"));
        }
        let recovered = LogContents::read(options, &files, purged_id.map_or(0, |id| id.index + 1))?;
        let (current, committed) = (recovered.current, recovered.replay.committed);
        let next_index = recovered.replay.next_index.unwrap_or(0);
        let table = table(recovered.replay, recovered.segments, purged_id);
        let shared = Arc::new(Shared::new(table));
        let (ops, receiver) = sync_channel(MAX_WAITING_OPS);
        let log = Self {
            shared: shared.clone(),
            ops,
            thread: Arc::default(),
            vote: Arc::new(Mutex::new(vote.get().copied())),
            cluster: options.cluster,
            sealer: options.sealer.clone(),
        };
        let writer = Writer {
            directory: directory.clone(),
            cluster: options.cluster,
            sealer: options.sealer.clone(),
            segment_size_bytes: options.segment_size_bytes,
            shared,
            room: Arc::clone(&options.room),
            current,
            next_index,
            synced_next: next_index,
            vote,
            purged,
            committed_written: committed,
            spares: Some(spawn_spares(
                directory.clone(),
                options.segment_size_bytes,
                Arc::clone(&options.room),
            )?),
        };
        log.start_writer(writer, receiver, purged_id)?;
        Ok(log)
    }

    fn start_writer(&self, writer: Writer, ops: Receiver<Op>, purged: Option<LogId>) -> Result<(), LogError> {
        let directory = writer.directory.clone();
        let thread = std::thread::Builder::new()
            .name("meta-log".into())
            .spawn(move || writer.run(&ops))
            .map_err(LogError::io("starting the writer of", &directory))?;
        *self.thread.lock() = Some(thread);
        // Read the last entry to check the key before anybody builds on this log.
        if let Some(index) = self.last_index_here() {
            self.read(index, index + 1)?;
        }
        // A crash may have come after the purge mark was written and before the files were removed.
        if let Some(upto) = purged {
            self.wait(|done| Op::Purge { upto, done })?;
        }
        Ok(())
    }

    fn last_index_here(&self) -> Option<u64> {
        self.shared.table.lock().slots.back().map(|slot| slot.id.index)
    }
}

fn table(replay: Replay, segments: BTreeMap<u64, Segment>, purged: Option<LogId>) -> Table {
    let next_index = replay.next_index.unwrap_or(0);
    let slots = replay.entries.into_iter().map(|(id, location)| Slot {
        id,
        location: Some(location),
        cached: None,
        size_bytes: location.record_bytes,
    });
    Table {
        purged,
        slots: slots.collect(),
        next_index,
        committed: replay.committed,
        segments,
        cached_from: next_index,
        ..Table::default()
    }
}

/// Zeroes everything after the last good record, so that it cannot reappear after a later crash,
/// and extends the file to its full length. Returns that length.
fn heal_tail(room: &Room, file: &File, path: &Path, bytes: &[u8], end: u64, size: u64) -> Result<u64, LogError> {
    let length = (bytes.len() as u64).max(size).max(SEGMENT_HEADER_BYTES as u64);
    let dirty = bytes.get(end as usize..).unwrap_or(&[]).iter().any(|&byte| byte != 0);
    if dirty || length != bytes.len() as u64 {
        tracing::warn!(path = %path.display(), end, "dropping the torn end of the log");
        let zeros = vec![0; (length - end) as usize];
        room.patiently(DiskCall::Write, || file.write_all_at(&zeros, end))
            .map_err(LogError::io("zeroing the torn end of", path))?;
        file.sync_all().map_err(LogError::io("syncing", path))?;
    }
    Ok(length)
}

/// Numbers the spares of this process. The helper of a closed log may still be at work, and would
/// fill a new log's segment with zeros if their spares had one name.
static SPARES: AtomicU64 = AtomicU64::new(0);

/// Starts a thread that keeps one zero-filled file ready. It ends with the writer.
fn spawn_spares(directory: PathBuf, size: u64, room: Arc<Room>) -> Result<Spares, LogError> {
    let (want, wanted) = sync_channel::<()>(1);
    let (give, ready) = sync_channel(1);
    let _ = want.try_send(());
    let name = directory.clone();
    std::thread::Builder::new()
        .name("meta-log-spare".into())
        .spawn(move || {
            while wanted.recv().is_ok() {
                let number = SPARES.fetch_add(1, Ordering::Relaxed);
                let path = directory.join(format!("next-{number}.spare"));
                match zero_file(&room, &path, size) {
                    Ok(_) => {
                        if let Err(SendError((unused, _))) = give.send((path, size)) {
                            let _ = std::fs::remove_file(unused);
                            return;
                        }
                    }
                    Err(error) => tracing::warn!(%error, "no spare log segment; one is created when it is needed"),
                }
            }
        })
        .map_err(LogError::io("starting the helper of", &name))?;
    Ok(Spares { want, ready })
}
