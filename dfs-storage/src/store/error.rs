//! Errors of the block log, and what each means to a caller.

use std::io;

use dfs_common::{BlockIndex, Cause, ChainId, ChunkId, DiskCall, Error, ErrorCode, Meaning, Scarce};
use dfs_disk::meaning;

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Nothing changed; removals and truncations still work.
    #[error("the store is full ({used_bytes} of {total_bytes} bytes used): remove files or add a storage node")]
    NoSpace { used_bytes: u64, total_bytes: u64 },

    /// The caller's mistake; nothing changed.
    #[error("chunk {chunk}: {reason}")]
    Invalid { chunk: ChunkId, reason: String },

    /// Stored bytes do not match their checksum.
    #[error("chunk {chunk} block {block} does not match its checksum: it must be copied from another replica")]
    Corrupt { chunk: ChunkId, block: BlockIndex },

    /// After an I/O error the contents of the disk are uncertain, so the store accepts nothing
    /// more.
    #[error(
        "the store is poisoned ({reason}): replace the disk if it fails again, then restart to rebuild from the peers"
    )]
    Poisoned {
        #[source]
        reason: Cause,
    },

    /// A resource was unavailable for too long. The contents of the disk are intact.
    #[error("the store accepts no more writes until this server restarts ({reason})")]
    Stopped {
        #[source]
        reason: Cause,
    },

    /// A resource has run out; nothing changed.
    #[error("{doing}: {source}: this node has run out of {scarce}")]
    NotNow {
        doing: String,
        scarce: Scarce,
        source: io::Error,
    },

    /// A write or a sync failed while the store was being opened.
    #[error("{doing}: {source}")]
    Unwritten {
        doing: String,
        call: DiskCall,
        source: io::Error,
    },

    /// A read or a similar call failed; the store still accepts writes.
    #[error("{doing}: {source}")]
    Io { doing: String, source: io::Error },

    /// The directory belongs to another cluster or node, or has another format.
    #[error("{0}")]
    Incompatible(String),

    #[error("chunk {chunk} belongs to chain {holds}, not to chain {asked}")]
    WrongChain {
        chunk: ChunkId,
        holds: ChainId,
        asked: ChainId,
    },
}

impl StoreError {
    pub(crate) fn unwritten(doing: impl Into<String>, call: DiskCall) -> impl FnOnce(io::Error) -> Self {
        let doing = doing.into();
        move |source| Self::Unwritten { doing, call, source }
    }

    pub(crate) fn io(doing: impl Into<String>, source: io::Error) -> Self {
        Self::Io {
            doing: doing.into(),
            source,
        }
    }
}

const fn code_of(scarce: Scarce) -> ErrorCode {
    match scarce {
        Scarce::Space => ErrorCode::NoSpace,
        Scarce::Descriptors | Scarce::Memory | Scarce::Turn | Scarce::Permission => ErrorCode::Overloaded,
    }
}

impl From<StoreError> for Error {
    #[expect(clippy::disallowed_methods, reason = "the text is that of a typed error")]
    fn from(error: StoreError) -> Self {
        let code = match &error {
            StoreError::NoSpace { .. } => ErrorCode::NoSpace,
            StoreError::Invalid { .. } | StoreError::WrongChain { .. } => ErrorCode::InvalidArgument,
            StoreError::Corrupt { .. } => ErrorCode::Corrupt,
            StoreError::Poisoned { .. } | StoreError::Stopped { .. } => ErrorCode::Poisoned,
            StoreError::NotNow { scarce, .. } => code_of(*scarce),
            StoreError::Io { source, .. } => match meaning(DiskCall::Read, source) {
                Meaning::NotNow(scarce) => code_of(scarce),
                Meaning::Broken => ErrorCode::Internal,
            },
            StoreError::Unwritten { .. } => ErrorCode::Internal,
            StoreError::Incompatible(_) => ErrorCode::Incompatible,
        };
        Self::new(code, error.to_string())
    }
}
