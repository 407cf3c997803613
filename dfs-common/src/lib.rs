//! Vocabulary of dfs: ids, units, levels, errors, layouts, wire messages and their codec.
//!
//! This crate holds only data and pure functions. It does no I/O and reads neither clock nor
//! randomness; functions that need them take them as arguments. That lets a simulator run every
//! crate that builds on this one.
#![allow(clippy::disallowed_methods, reason = "this crate turns reasons into errors")]
#![deny(clippy::disallowed_types)]

pub mod access;
pub mod actor;
pub mod backoff;
pub mod cause;
pub mod chain;
pub mod class;
pub mod clone;
pub mod codec;
pub mod config;
pub mod confined;
pub mod conflict;
pub mod cut;
pub mod erasure;
pub mod errno;
pub mod error;
pub mod format;
pub mod grants;
pub mod health;
pub mod id;
pub mod id_map;
pub mod inline;
pub mod inode_rules;
pub mod layout;
pub mod level;
pub mod location;
pub mod lock;
pub mod name;
pub mod planted;
pub mod policy;
pub mod principal;
pub mod quantity;
pub mod ranges;
pub mod retention;
pub mod snapshot;
pub mod time;
pub mod timing;
pub mod token;
pub mod trace;
pub mod trash;
pub mod units;
pub mod version;
pub mod volume;
pub mod whereabouts;
pub mod wire;

pub use access::{AccessEpoch, AccessKey, AccessList, Capability, Permissions, PrincipalName, Rights, User, UserId};
pub use backoff::Backoff;
pub use cause::Cause;
pub use chain::{
    ChainCondition, ChainInfo, ChainMember, ChainTable, Duty, MemberState, MetaPlace, NodeInfo, Rest, RoutingTable,
};
pub use class::{ClassName, Classes, Scheme, Tier};
pub use conflict::{Conflict, ConflictId, ConflictState, Divergence, Resolution, Settlement, Verdict};
pub use cut::{CutEpoch, CutKind, CutsSince, LastCuts, Uncut};
pub use errno::{DiskCall, Meaning, Scarce};
pub use error::{Error, ErrorCode, Reason, Result, RetryClass};
pub use health::{HealthChange, HealthCode, HealthEvent, Problem};
pub use id::{
    ActorId, BlockIndex, CertificateIssue, ChainId, ChainTableId, ChunkId, ChunkIndex, ClusterId, DataId, Epoch,
    FileHandleId, Hold, HoldEpoch, Incarnation, InodeId, KekVersion, KeyRevision, MetaId, NodeName, RequestId, Role,
    RoutingVersion, SequenceNumber, SessionId, SnapshotId, StorageId, StoreId,
};
pub use id_map::{HostMap, IdMap, IdRange, MappedHost};
pub use layout::Layout;
pub use level::Level;
pub use location::Location;
pub use lock::{FileLock, LockFamily, LockKind, LockOwner, LockRange, LockRefusal, LockTable};
pub use name::{Place, ValidName};
pub use policy::{ConflictPolicy, Policy, PolicyChange, Profile};
pub use principal::{Principal, PrincipalChange, PrincipalKind, Principals, Roster, Standing};
pub use retention::Retention;
pub use snapshot::{Generation, LiveSnapshots, Snapshot, SnapshotName, SnapshotSlot};
pub use time::Timestamp;
pub use timing::Timing;
pub use token::{Token, TokenId, TokenInfo, TokenRequest};
pub use trace::{SpanId, Trace, TraceId};
pub use trash::{TrashId, TrashTime};
pub use version::{Causality, ChunkVector, ChunkVersion, HybridClock, MAX_EARLIER_EPOCHS, VersionVector};
pub use volume::{Account, Owner, Quota, VolumeChange, VolumeId, VolumeInfo, VolumeLimits, VolumeUsage};
pub use whereabouts::Whereabouts;
