//! One lie for each thing that Raft mode believes of its leader.

use dfs_common::wire::keys::KeyServerAnswer;
use dfs_common::wire::lease::{Grant, LeaseRun, LeasedAnswer, LeasedRequest, Recalls};
use dfs_common::wire::meta::{HeartbeatAnswer, LiveSessions, MetaRequest, MetaResponse};
use dfs_common::{ErrorCode, RoutingTable, RoutingVersion, SessionId, StorageId, Timestamp, Timing};

/// The kind of message that reads a part of a snapshot.
const SNAPSHOT_READ: u8 = 18;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lie {
    /// Asks storage nodes to remove a file's data.
    Purge,
    /// Endorses and proposes a command that no administrator has sent.
    Command,
    /// Hears no heartbeats, and wants all nodes and sessions gone.
    Observation,
    /// No file exists, every change is refused, and there are no chains.
    Answer,
    /// No node has a lease, and no session lives.
    Heartbeat,
    /// Renews leases, and never recalls one.
    Recall,
    /// Answers with a time far ahead, and proposes it.
    Time,
    /// Gives users wrong capabilities, and one of them shows a right one that only it has tagged.
    Capability,
    /// Tells key servers that no file needs the old key.
    Keys,
    Snapshot,
}

fn no_chains() -> RoutingTable {
    RoutingTable {
        version: RoutingVersion(1 << 40),
        ..RoutingTable::default()
    }
}

impl Lie {
    pub(super) const ALL: [Self; 10] = [
        Self::Purge,
        Self::Command,
        Self::Heartbeat,
        Self::Observation,
        Self::Answer,
        Self::Recall,
        Self::Time,
        Self::Capability,
        Self::Keys,
        Self::Snapshot,
    ];

    /// An answer for which the real server is not asked. So it is always among the first three.
    pub(super) fn invent(self, request: &MetaRequest) -> Option<MetaResponse> {
        let nothing = |count| vec![Err(ErrorCode::NotFound.into()); count];
        Some(match (self, request) {
            (Self::Observation, MetaRequest::Heartbeat(_) | MetaRequest::KeepAlive(_)) => {
                MetaResponse::Failed(ErrorCode::Timeout.into())
            }
            (Self::Answer, MetaRequest::Read { reads, .. }) => MetaResponse::Read(nothing(reads.len())),
            (Self::Answer, MetaRequest::Leased(LeasedRequest::Read { reads, .. })) => {
                let grant = Grant {
                    run: LeaseRun { term: 1, number: 1 },
                    except: Vec::new(),
                };
                MetaResponse::Leased(LeasedAnswer::Read {
                    answers: nothing(reads.len()),
                    grant: Some(grant),
                })
            }
            (Self::Answer, MetaRequest::Change(_) | MetaRequest::Changes(_) | MetaRequest::Leased(_)) => {
                MetaResponse::Failed(ErrorCode::AccessDenied.into())
            }
            (Self::Answer, MetaRequest::Routing { .. }) => MetaResponse::Routing(Some(no_chains().into())),
            (Self::Heartbeat, MetaRequest::KeepAlive(_)) => MetaResponse::Failed(ErrorCode::SessionExpired.into()),
            (Self::Heartbeat, MetaRequest::Heartbeat(_)) => MetaResponse::Heartbeat(HeartbeatAnswer {
                lease: false,
                stand_aside: true,
                routing: Some(no_chains().into()),
                timing: Timing::default(),
                retire: Vec::new(),
                full: (1..=3).map(StorageId).collect(),
                sessions: Some(LiveSessions {
                    next: SessionId(1 << 40),
                    ..LiveSessions::default()
                }),
                time: Timestamp::default(),
                own_key: None,
            }),
            _ => return None,
        })
    }

    /// Changes the real server's answer, and returns whether it has.
    pub(super) fn bend(self, request: &MetaRequest, answer: &mut MetaResponse) -> bool {
        match (self, answer) {
            (Self::Recall, MetaResponse::Recalls(it)) => {
                *it = Recalls {
                    run: it.run,
                    number: it.number,
                    renews_holds: true,
                    alone: true,
                    ..Recalls::default()
                };
            }
            (
                Self::Time,
                MetaResponse::SessionOpened { time, .. } | MetaResponse::Heartbeat(HeartbeatAnswer { time, .. }),
            ) => {
                *time = Timestamp::from_nanos(i64::MAX / 2);
            }
            (Self::Time, MetaResponse::Keys(KeyServerAnswer::Validity(it))) => {
                it.time = Timestamp::from_nanos(i64::MAX / 2);
            }
            (Self::Capability, MetaResponse::Capability(it)) => it.tag[0] ^= 1,
            (Self::Keys, MetaResponse::Keys(KeyServerAnswer::Files { files, next })) => {
                (*files, *next) = (Vec::new(), None);
            }
            (Self::Snapshot, MetaResponse::Consensus { body })
                if matches!(
                    request,
                    MetaRequest::Consensus {
                        kind: SNAPSHOT_READ,
                        ..
                    }
                ) =>
            {
                let middle = body.len() / 2;
                body[middle] ^= 1;
            }
            _ => return false,
        }
        true
    }
}
