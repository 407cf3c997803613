//! Calls every public method of release 76cfdf84, and names every public field and variant, also of
//! the types of dfs-common that the calls take and return.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::admin::{ChainReport, ChunkComparison, ChunkPlace, Depth, Retirement};
use dfs_client::conflicts::{Choice, OtherVersion, Version, Versions};
use dfs_client::members::NetError;
use dfs_client::verify::{FileReport, ReplicaReport};
use dfs_client::{
    AdminClient, Allocation, Client, ClientOptions, IfExists, KernelCache, Keys, LockWait, OpenDirectory, OpenMode,
    Seek, Showing, SyncScope,
};
use dfs_common::Result;
use dfs_common::access::{AccessList, Permissions, PrincipalName, Reason, Rights, Subject, User, UserId};
use dfs_common::cause::Cause;
use dfs_common::chain::{
    ChainCondition, ChainInfo, ChainMember, ChainTable, Duty, MemberState, MetaPlace, NodeInfo, Rest, RoutingTable,
};
use dfs_common::config::{CipherLibrary, ClusterConfig, MetaServer, NodeSection, Pacing, WrapperConfig};
use dfs_common::conflict::{Conflict, ConflictEntry, ConflictId, ConflictState, Divergence, Resolution};
use dfs_common::cut::{CutEpoch, CutKind, CutsSince, LastCuts};
use dfs_common::errno::Scarce;
use dfs_common::error::{Error, ErrorCode, RetryClass};
use dfs_common::health::{HealthChange, HealthCode, HealthEvent, Problem};
use dfs_common::id::{
    ActorId, BlockIndex, CertificateIssue, ChainId, ChainTableId, ChunkId, ChunkIndex, ClusterId, DataId, Epoch,
    FileHandleId, Incarnation, InodeId, KekVersion, MetaId, NodeName, Role, RoutingVersion, SessionId, StorageId,
    StoreId,
};
use dfs_common::id_map::{HostMap, IdMap, IdRange, MappedHost};
use dfs_common::layout::{ChunkSpan, Layout};
use dfs_common::level::Level;
use dfs_common::lock::{FileLock, LockFamily, LockKind, LockOwner, LockRange};
use dfs_common::name::ValidName;
use dfs_common::policy::{ConflictPolicy, Policy, PolicyChange, Profile};
use dfs_common::principal::{Group, Principal, PrincipalChange, PrincipalKind, Principals, Roster, Standing};
use dfs_common::time::Timestamp;
use dfs_common::token::{Token, TokenId, TokenInfo, TokenRequest};
use dfs_common::trace::{SpanId, Trace, TraceId};
use dfs_common::trash::{TrashId, TrashTime};
use dfs_common::version::{Causality, ChunkVector, ChunkVersion, HybridClock, VersionVector};
use dfs_common::volume::{Account, Quota, VolumeChange, VolumeId, VolumeInfo, VolumeLimits, VolumeUsage};
use dfs_common::wire::audit::AuditSettings;
use dfs_common::wire::health::{AsideCause, Muted, StandsAside};
use dfs_common::wire::keys::{
    Destruction, Envelope, KeyReport, KeyServerStatus, Master, MasterId, Progress, PublicKey, VolumeKeyStatus,
    WrapperKind,
};
use dfs_common::wire::lease::LeaseKind;
use dfs_common::wire::members::{
    Admission, Confidential, GuestRequest, GuestResponse, Invitation, LoginChange, MemberKey, Prompt, Provider, Revoked,
};
use dfs_common::wire::meta::{
    ClusterStatus, DamageCount, DiskRoom, Keeper, MetaDamage, MetaStatus, NodeAction, OldAddress, Panicked, Panics,
    ResyncProgress, SessionStatus, StorageStatus, WrongClock,
};
use dfs_common::wire::namespace::{
    AccessAnswer, AccessExplained, Attributes, Caller, DirectoryEntry, FileAttributes, FileKind, ListedName,
    NamespaceAnswer, NamespaceRead, NewMode, RenameMode, SetAttributes, SetTime, StatFs, WrappedKey, XattrMode,
};
use dfs_common::wire::observe::{
    About, Activity, Answer, Interval, LogLine, MountReport, Outcomes, Question, Relayed, Span, SpanKind, Tally,
};
use dfs_common::wire::storage::{ChunkSummary, Damage, DamageOutcome, FoundBy, NodeStatus, ScrubReport};
use dfs_common::wire::trash::TrashEntry;
use dfs_crypto::certificate::Fingerprint;
use dfs_crypto::{Credentials, Keyring, MasterKey, PeerIdentity, RootKey};
use dfs_metrics::Readings;
use tokio_util::sync::CancellationToken;

macro_rules! implements {
    ($type:ty: $($bounds:tt)+) => {
        const _: fn() = || {
            fn check<T: $($bounds)+>() {}
            check::<$type>();
        };
    };
}

/// The short paths of the types of dfs-common.
#[allow(unused_imports)]
mod short_paths {
    use dfs_common::{
        AccessList, Account, ActorId, BlockIndex, Causality, Cause, CertificateIssue, ChainCondition, ChainId,
        ChainInfo, ChainMember, ChainTable, ChainTableId, ChunkId, ChunkIndex, ChunkVector, ChunkVersion, ClusterId,
        Conflict, ConflictId, ConflictPolicy, ConflictState, CutEpoch, CutKind, CutsSince, DataId, Divergence, Duty,
        Epoch, Error, ErrorCode, FileHandleId, FileLock, HealthChange, HealthCode, HealthEvent, HostMap, HybridClock,
        IdMap, IdRange, Incarnation, InodeId, KekVersion, LastCuts, Layout, Level, LockFamily, LockKind, LockOwner,
        LockRange, MappedHost, MemberState, MetaId, MetaPlace, NodeInfo, NodeName, Permissions, Policy, PolicyChange,
        Principal, PrincipalChange, PrincipalKind, PrincipalName, Principals, Problem, Profile, Quota, Resolution,
        Rest, RetryClass, Rights, Role, Roster, RoutingTable, RoutingVersion, Scarce, SessionId, SpanId, Standing,
        StorageId, StoreId, Timestamp, Token, TokenId, TokenInfo, TokenRequest, Trace, TraceId, TrashId, TrashTime,
        User, UserId, ValidName, VersionVector, VolumeChange, VolumeId, VolumeInfo, VolumeLimits, VolumeUsage,
    };
}

mod access_types;
mod admin;
mod basic_types;
mod client;
mod client_types;
mod file_messages;
mod file_types;
mod programs;
mod status_messages;
