//! Turns the state of one surviving server into the first state of a new group.
//!
//! The lost servers may have given out numbers that this one has not heard of. Chunks, keys and
//! certificates with those numbers still exist, so every counter leaps over them. No row has a new
//! form, so this need not wait for an upgrade to be finalized.

use std::collections::{BTreeMap, BTreeSet};

use dfs_audit::{Actor, Record};
use dfs_common::{
    CertificateIssue, InodeId, KeyRevision, MetaId, MetaPlace, NodeName, Role, SessionId, StorageId, Timestamp,
};

use super::applier::Applier;
use super::byzantine::Conversions;
use super::machine::State;
use crate::command::{Command, CommandKind};
use crate::store::{self, Store, StoreError, keys};

/// Five days at 10,000 a second. Inode numbers allow 4,096 such leaps.
const LEAP: u64 = 1 << 32;
/// More than an import of all users.
const USERS_LEAP: u64 = 1 << 26;
/// Runs of leases have only the low 32 bits of a session, and inode numbers 18 of a snapshot.
const SESSIONS_LEAP: u64 = LEAP + (1 << 24);
const SNAPSHOTS_LEAP: u32 = (1 << 20) + (1 << 16);
/// A server of protocol 36 visits every number.
const VOLUMES_LEAP: u32 = 1 << 16;

#[derive(Clone, Debug)]
pub struct Recovery {
    pub time: Timestamp,
    /// The metadata and key servers that are made anew.
    pub servers: BTreeMap<NodeName, std::net::SocketAddr>,
    pub lost_nodes: BTreeSet<StorageId>,
    /// Required of all these from now on. It is above every earlier one.
    pub issue: CertificateIssue,
    /// For the audit trail.
    pub detail: String,
}

impl<S: Store> State<S> {
    /// Only for a copy of the state that no group uses. Returns the number of the next new inode.
    pub fn recover(&self, recovery: &Recovery) -> Result<InodeId, StoreError> {
        let position = self.position()?.unwrap_or_default();
        self.in_batch(&position, &|applier| applier.recover(recovery).map(|()| Vec::new()))?;
        // Mounts may have cached or hold what this state lacks. The command does a part at a time.
        loop {
            let sessions: Vec<_> = self.sessions()?.iter().map(|it| it.session).collect();
            if sessions.is_empty() {
                return Ok(self.cache.read().counters.next_inode);
            }
            let (time, kind) = (recovery.time, CommandKind::EndSessions { sessions });
            self.apply(&[Command { time, kind }], &position)?;
        }
    }
}

impl<S: Store> Applier<'_, S> {
    fn recover(&mut self, recovery: &Recovery) -> Result<(), StoreError> {
        self.rows.begin_command();
        self.leap()?;
        let issue = recovery.issue;
        dfs_chain::go_on_without(self.routing.to_mut(), &recovery.lost_nodes);
        for (name, &address) in &recovery.servers {
            let (server, place) = (MetaId(name.number), MetaPlace { address, issue });
            self.routing.to_mut().locations.remove(name);
            if name.role == Role::Meta {
                self.routing.to_mut().moved.insert(server, place);
            } else {
                self.move_keys(server, place)?;
            }
        }
        let mut revoked = super::revoked::read(&self.rows)?;
        revoked.extend(recovery.lost_nodes.iter().map(|&node| (NodeName::from(node), issue)));
        self.rows.put(keys::REVOKED, store::encode(&revoked)?);
        self.audit.push(&Record {
            detail: recovery.detail.as_str().into(),
            ..Record::new(recovery.time, Actor::Group, SessionId::SYSTEM, "recover")
        });
        self.rows.keep();
        Ok(())
    }

    fn leap(&mut self) -> Result<(), StoreError> {
        let counters = &mut self.counters;
        counters.next_inode.0 += LEAP;
        counters.next_session.0 += SESSIONS_LEAP;
        counters.access_epoch.0 += LEAP;
        counters.access_changes += LEAP;
        counters.next_user.0 += USERS_LEAP;
        counters.next_volume.0 += VOLUMES_LEAP;
        self.snapshots.to_mut().skip(&mut self.rows, SNAPSHOTS_LEAP)?;
        let revision = store::get(&self.rows, &keys::KEY_REVISION)?.map_or(0, |it: KeyRevision| it.0);
        self.rows
            .put(keys::KEY_REVISION, store::encode(&KeyRevision(revision + LEAP))?);
        // The new log has positions of its own, like that after a conversion.
        let mut era = Conversions::read(&self.rows)?;
        era.count += 1;
        let (key, value) = era.thawed_row()?;
        self.rows.put(key, value);
        Ok(())
    }
}
