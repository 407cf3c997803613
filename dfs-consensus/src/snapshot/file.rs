//! The file of a snapshot: sealed frames of rows, and a hash.
//!
//! ```text
//! 0 magic "DFSMSNP1" | 8 version u32 | 12 zero u32 | 16 cluster [16] | 32 salt [16]
//! frames: length u32 | kind u32 (1 rows, 2 end) | sealed bytes
//! rows:   (key length u32 | value length u32 | key | value)*
//! the end frame holds the metadata; it is followed by 32 bytes of blake3 over everything before
//! ```
//! Each frame is sealed together with the cluster, the salt, its number and its kind, so frames
//! cannot be reordered or mixed.

use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use dfs_common::{Cause, ClusterId, DiskCall};

use crate::error::LogError;
use crate::log::record::u32_at;
use crate::patience::very_patiently;
use crate::room::Room;
use crate::state_machine::{MachineError, Seal};
use crate::types::SnapshotMeta;

const MAGIC: [u8; 8] = *b"DFSMSNP1";
const VERSION: u32 = 1;
const HEADER_BYTES: usize = 48;
const HASH_BYTES: u64 = 32;
const ROWS: u32 = 1;
const END: u32 = 2;

/// Rows are collected up to this size before they are sealed.
const FRAME_BYTES: usize = 256 << 10;

/// The log shares the disk, and its syncs must not wait behind a whole snapshot.
const FRAMES_A_SYNC: u64 = 16;

/// A frame holds at least one row, however large. This bounds what a reader allocates.
pub(crate) const MAX_FRAME_BYTES: usize = 16 << 20;

pub(super) struct Head {
    cluster: ClusterId,
    salt: [u8; 16],
}

impl Head {
    pub(super) fn new(cluster: ClusterId, path: &Path) -> Self {
        let salt = salt(path);
        Self { cluster, salt }
    }

    pub(super) fn snapshot_id(&self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.salt))
    }
}

fn aad(head: &Head, number: u64, kind: u32) -> Vec<u8> {
    let mut out = Vec::with_capacity(56);
    out.extend_from_slice(b"dfs-snp1");
    out.extend_from_slice(&head.cluster.0);
    out.extend_from_slice(&head.salt);
    out.extend_from_slice(&number.to_le_bytes());
    out.extend_from_slice(&kind.to_le_bytes());
    out
}

/// Writes frames and hashes them.
pub(super) struct FrameWriter<'a> {
    path: &'a Path,
    room: &'a Room,
    file: BufWriter<File>,
    hasher: blake3::Hasher,
    head: Head,
    sealer: &'a dyn Seal,
    number: u64,
    offset: u64,
    rows: Vec<u8>,
}

impl<'a> FrameWriter<'a> {
    pub(super) fn new(path: &'a Path, room: &'a Room, head: Head, sealer: &'a dyn Seal) -> Result<Self, LogError> {
        let file = very_patiently(DiskCall::Name, || File::create(path)).map_err(LogError::io("creating", path))?;
        let mut this = Self {
            path,
            room,
            file: BufWriter::with_capacity(1 << 20, file),
            hasher: blake3::Hasher::new(),
            head,
            sealer,
            number: 0,
            offset: 0,
            rows: Vec::with_capacity(FRAME_BYTES + 4096),
        };
        let mut header = [0; HEADER_BYTES];
        header[..8].copy_from_slice(&MAGIC);
        header[8..12].copy_from_slice(&VERSION.to_le_bytes());
        header[16..32].copy_from_slice(&this.head.cluster.0);
        header[32..48].copy_from_slice(&this.head.salt);
        this.put(&header)?;
        Ok(this)
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.hasher.update(bytes);
        self.offset += bytes.len() as u64;
        self.file.write_all(bytes).map_err(LogError::io("writing", self.path))
    }

    fn frame(&mut self, kind: u32, plain: &[u8]) -> Result<(), LogError> {
        let sealed = self
            .sealer
            .seal(&aad(&self.head, self.number, kind), plain)
            .map_err(|source| LogError::seal(self.path, self.offset, source))?;
        if sealed.len() > MAX_FRAME_BYTES {
            return Err(LogError::TooBig(sealed.len()));
        }
        self.number += 1;
        self.room
            .check(sealed.len() as u64)
            .map_err(LogError::io("writing", self.path))?;
        self.put(&(sealed.len() as u32).to_le_bytes())?;
        self.put(&kind.to_le_bytes())?;
        self.put(&sealed)
    }

    pub(super) fn row(&mut self, key: &[u8], value: &[u8]) -> Result<(), LogError> {
        if !self.rows.is_empty() && self.rows.len() + key.len() + value.len() + 8 > FRAME_BYTES {
            self.flush_rows()?;
        }
        self.rows.extend_from_slice(&(key.len() as u32).to_le_bytes());
        self.rows.extend_from_slice(&(value.len() as u32).to_le_bytes());
        self.rows.extend_from_slice(key);
        self.rows.extend_from_slice(value);
        Ok(())
    }

    fn flush_rows(&mut self) -> Result<(), LogError> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let rows = std::mem::take(&mut self.rows);
        self.frame(ROWS, &rows)?;
        if self.number.is_multiple_of(FRAMES_A_SYNC) {
            self.file
                .get_ref()
                .sync_data()
                .map_err(LogError::io("syncing", self.path))?;
        }
        self.rows = rows;
        self.rows.clear();
        Ok(())
    }

    pub(super) fn finish(mut self, meta: &SnapshotMeta) -> Result<(), LogError> {
        self.flush_rows()?;
        let meta = dfs_common::codec::encode(meta).map_err(|_| LogError::TooBig(usize::MAX))?;
        self.frame(END, &meta)?;
        let hash = *self.hasher.finalize().as_bytes();
        self.file.write_all(&hash).map_err(LogError::io("writing", self.path))?;
        let file = self
            .file
            .into_inner()
            .map_err(|error| LogError::io("writing", self.path)(error.into_error()))?;
        file.sync_all().map_err(LogError::io("syncing", self.path))
    }
}

/// Key and value.
pub(super) type Row = (Vec<u8>, Vec<u8>);

/// Reads frames in order.
pub(super) struct FrameReader {
    path: PathBuf,
    file: BufReader<File>,
    head: Head,
    sealer: Arc<dyn Seal>,
    number: u64,
    offset: u64,
    rows: Vec<u8>,
    at: usize,
    meta: Option<SnapshotMeta>,
    /// Of all bytes before `offset`.
    hasher: blake3::Hasher,
}

impl FrameReader {
    pub(super) fn open(path: &Path, cluster: ClusterId, sealer: Arc<dyn Seal>) -> Result<Self, LogError> {
        let file = very_patiently(DiskCall::Name, || File::open(path)).map_err(LogError::io("opening", path))?;
        let mut this = Self {
            path: path.to_path_buf(),
            file: BufReader::with_capacity(1 << 20, file),
            head: Head { cluster, salt: [0; 16] },
            sealer,
            number: 0,
            offset: 0,
            rows: Vec::new(),
            at: 0,
            meta: None,
            hasher: blake3::Hasher::new(),
        };
        let header = this.bytes(HEADER_BYTES)?;
        if header[..8] != MAGIC {
            return Err(this.rot("no snapshot magic"));
        }
        LogError::check_version(path, u32_at(&header, 8), VERSION)?;
        LogError::check_cluster(path, ClusterId(std::array::from_fn(|at| header[16 + at])), cluster)?;
        this.head.salt.copy_from_slice(&header[32..48]);
        Ok(this)
    }

    fn rot(&self, detail: impl Into<Cause>) -> LogError {
        LogError::rot(&self.path, self.offset, detail)
    }

    fn bytes(&mut self, count: usize) -> Result<Vec<u8>, LogError> {
        let mut out = vec![0; count];
        match self.file.read_exact(&mut out) {
            Ok(()) => {
                self.offset += count as u64;
                self.hasher.update(&out);
                Ok(out)
            }
            Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => Err(self.rot("the file is cut off")),
            Err(error) => Err(LogError::io("reading", &self.path)(error)),
        }
    }

    fn word(&mut self) -> Result<u32, LogError> {
        Ok(u32_at(&self.bytes(4)?, 0))
    }

    /// Loads the next frame: rows, or the metadata, which is the last frame.
    fn advance(&mut self) -> Result<(), LogError> {
        let length = self.word()? as usize;
        let kind = self.word()?;
        if length > MAX_FRAME_BYTES || !matches!(kind, ROWS | END) {
            return Err(self.rot("not a frame of a snapshot"));
        }
        let sealed = self.bytes(length)?;
        let aad = aad(&self.head, self.number, kind);
        let plain = self
            .sealer
            .open(&aad, &sealed)
            .map_err(|source| LogError::seal(&self.path, self.offset, source))?;
        self.number += 1;
        if kind == ROWS {
            self.rows = plain;
            self.at = 0;
        } else {
            self.meta = Some(dfs_common::codec::decode(&plain).map_err(|error| self.rot(error))?);
        }
        Ok(())
    }

    /// Reads the last frame alone. Its seal has its number, so the others must be counted.
    pub(super) fn skip_to_meta(mut self) -> Result<SnapshotMeta, LogError> {
        let mut head = [0; 8];
        loop {
            let read = self.file.get_ref().read_exact_at(&mut head, self.offset);
            read.map_err(LogError::io("reading", &self.path))?;
            if u32_at(&head, 4) != ROWS {
                break;
            }
            self.offset += head.len() as u64 + u64::from(u32_at(&head, 0));
            self.number += 1;
        }
        let sought = self.file.seek(SeekFrom::Start(self.offset));
        sought.map_err(LogError::io("reading", &self.path))?;
        self.advance()?;
        self.meta
            .take()
            .ok_or_else(|| self.rot("the last frame has no metadata"))
    }

    /// Reads all frames, and the hash after them.
    fn check_to_end(mut self, gives_up: &dyn Fn() -> bool) -> Result<SnapshotMeta, LogError> {
        let meta = loop {
            if gives_up() {
                return Err(LogError::io("reading", &self.path)(
                    std::io::ErrorKind::Interrupted.into(),
                ));
            }
            self.advance()?;
            if let Some(meta) = self.meta.take() {
                break meta;
            }
        };
        let hash = self.hasher.finalize();
        if hash != self.bytes(HASH_BYTES as usize)?[..] {
            return Err(self.rot("the hash does not match"));
        }
        match self.file.fill_buf().map_err(LogError::io("reading", &self.path))? {
            [] => Ok(meta),
            _ => Err(self.rot("there is data after the end")),
        }
    }

    pub(super) fn row(&mut self) -> Result<Option<Row>, LogError> {
        while self.at == self.rows.len() {
            if self.meta.is_some() {
                return Ok(None);
            }
            self.advance()?;
        }
        let length = |at: usize| {
            let bytes = self.rows.get(at..at + 4)?;
            Some(u32::from_le_bytes(bytes.try_into().ok()?) as usize)
        };
        let parts = length(self.at).zip(length(self.at + 4)).and_then(|(key, value)| {
            let start = self.at + 8;
            let rest = self.rows.get(start..start.checked_add(key)?.checked_add(value)?)?;
            Some((rest[..key].to_vec(), rest[key..].to_vec()))
        });
        let Some((key, value)) = parts else {
            return Err(self.rot("a row is cut off"));
        };
        self.at += 8 + key.len() + value.len();
        Ok(Some((key, value)))
    }
}

impl Iterator for FrameReader {
    type Item = Result<Row, MachineError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.row().map_err(MachineError::from).transpose()
    }
}

/// A unique value for each snapshot. It does not have to be secret.
fn salt(path: &Path) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(path.as_os_str().as_encoded_bytes());
    hasher.update(&std::process::id().to_le_bytes());
    let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    hasher.update(&time.as_nanos().to_le_bytes());
    let mut salt = [0; 16];
    salt.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
    salt
}

/// Reads and checks the whole file: frames, metadata and hash. Fails as soon as it `gives_up`.
pub(super) fn verify(
    path: &Path,
    cluster: ClusterId,
    sealer: Arc<dyn Seal>,
    gives_up: &dyn Fn() -> bool,
) -> Result<SnapshotMeta, LogError> {
    FrameReader::open(path, cluster, sealer)
        .and_then(|reader| reader.check_to_end(gives_up))
        // A damaged header must not pass for that of another version or cluster.
        .or_else(|error| {
            if gives_up() {
                Err(error)
            } else {
                check_hash(path).and(Err(error))
            }
        })
}

fn check_hash(path: &Path) -> Result<(), LogError> {
    let file = very_patiently(DiskCall::Name, || File::open(path)).map_err(LogError::io("opening", path))?;
    let length = file.metadata().map_err(LogError::io("examining", path))?.len();
    let hashed = length.saturating_sub(HASH_BYTES);
    if hashed < HEADER_BYTES as u64 {
        return Err(LogError::rot(path, hashed, "the file is cut off"));
    }
    let (mut hasher, mut stored) = (blake3::Hasher::new(), [0; HASH_BYTES as usize]);
    hasher
        .update_reader((&file).take(hashed))
        .and_then(|_| (&file).read_exact(&mut stored))
        .map_err(LogError::io("reading", path))?;
    if hasher.finalize() != stored {
        return Err(LogError::rot(path, hashed, "the hash does not match"));
    }
    Ok(())
}
