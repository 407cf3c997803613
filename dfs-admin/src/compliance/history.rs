//! Sorts the records of the audit trail by what they prove. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use dfs_audit::{Actor, Record};
use dfs_common::{InodeId, NodeName, Role, SessionId, Timestamp};
use itertools::Itertools;

/// A record and its number.
pub(crate) type NumberedRecord<'a> = (u64, Record<'a>);

/// What happened in a period, in its order.
#[derive(Debug, Default)]
pub(crate) struct History<'a> {
    /// Changes of users, roles, access lists and tokens.
    pub(crate) grants: Vec<&'a NumberedRecord<'a>>,
    /// Files and directories that took over the access list of another.
    pub(crate) inherited: Vec<&'a NumberedRecord<'a>>,
    /// Changes of permission bits, owners and POSIX access control lists.
    pub(crate) bits: usize,
    /// Changes of levels, conflict policies and trash times.
    pub(crate) policies: usize,
    pub(crate) administration: Vec<&'a NumberedRecord<'a>>,
    /// Rotations, shreddings and destructions of keys, and what custodians did.
    pub(crate) keys: Vec<&'a NumberedRecord<'a>>,
    pub(crate) refusals: Vec<&'a NumberedRecord<'a>>,
    /// Refusals that were counted and not recorded, because there were too many at once.
    pub(crate) refusals_omitted: u64,
    pub(crate) sessions_opened: usize,
    /// Sessions that an administrator ended.
    pub(crate) evictions: Vec<&'a NumberedRecord<'a>>,
    /// Certificates of hosts and administrators that were used, and the number of their records.
    pub(crate) certificates: BTreeMap<NodeName, usize>,
    /// Inodes that have got an access list of their own at any time, also before the period.
    pub(crate) lists: BTreeSet<InodeId>,
}

/// How the detail of a record begins if an inode got the list of another.
const INHERITED: &str = "like inode ";

impl<'a> History<'a> {
    pub(crate) fn new(records: &'a [NumberedRecord<'a>], period: &Range<Timestamp>) -> Self {
        let mut history = Self::default();
        let mut openers: BTreeMap<SessionId, &Actor<'_>> = BTreeMap::new();
        for numbered in records {
            let record = &numbered.1;
            if record.denied.is_none() {
                match record.action.as_ref() {
                    "open-session" => {
                        openers.insert(record.session, &record.by);
                    }
                    "set-access" => history.lists.extend(owner_of_list(record)),
                    _ => {}
                }
            }
            if period.contains(&record.time) {
                history.add(numbered, openers.get(&record.session).copied());
            }
        }
        history
    }

    fn add(&mut self, numbered: &'a NumberedRecord<'a>, opener: Option<&Actor<'_>>) {
        let record = &numbered.1;
        let certificate = match record.by {
            Actor::Local { host, .. } => Some(host),
            Actor::Certificate(name) => Some(name),
            Actor::User(_) | Actor::Group => None,
        };
        if let Some(name) = certificate {
            *self.certificates.entry(name).or_default() += 1;
        }
        let is_admin = certificate.is_some_and(|name| name.role == Role::Admin);
        if record.denied.is_some() {
            self.refusals.push(numbered);
            return;
        }
        match record.action.as_ref() {
            "omitted" => {
                let count = record.detail.split(' ').next().and_then(|count| count.parse().ok());
                self.refusals_omitted += count.unwrap_or(0);
            }
            "open-session" => self.sessions_opened += 1,
            // Tools of administrators have short sessions, which they end themselves.
            "end-session" if is_admin && opener != Some(&record.by) => self.evictions.push(numbered),
            "end-session" | "open" | "get-capability" | "omitted-opens" | "fetch-keys" | "renew-certificate" => {}
            "rotate-keys" | "shred" | "destroy-keys" | "set-custodians" | "recover-keys" => self.keys.push(numbered),
            "set-access" if record.detail.starts_with(INHERITED) => self.inherited.push(numbered),
            "add-user"
            | "set-user"
            | "remove-user"
            | "add-role"
            | "set-role"
            | "add-group"
            | "set-group"
            | "set-access"
            | "issue-token"
            | "revoke-token"
            | "set-log-in"
            | "invite"
            | "join"
            | "revoke-certificates" => self.grants.push(numbered),
            "set-attributes" | "set-xattr" | "remove-xattr" => self.bits += 1,
            "set-policy" => self.policies += 1,
            _ if is_admin => self.administration.push(numbered),
            _ => {}
        }
    }
}

/// The inode whose list a record sets or passes on.
fn owner_of_list(record: &Record<'_>) -> Option<InodeId> {
    match record.detail.strip_prefix(INHERITED) {
        Some(from) => from.parse().ok().map(InodeId),
        None => record.inode,
    }
}

/// How many records each actor has, those with the most first: `8 by user:bob, 1 by client-3/1000`.
pub(crate) fn by_actor(records: &[&NumberedRecord<'_>]) -> String {
    let counts = records.iter().counts_by(|(_, record)| record.by.to_string());
    let mut counts: Vec<_> = counts.into_iter().sorted().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let shown = counts.iter().take(ACTORS_SHOWN);
    let mut parts: Vec<String> = shown.map(|(actor, count)| format!("{count} by {actor}")).collect();
    if counts.len() > ACTORS_SHOWN {
        parts.push(format!("the rest by {} others", counts.len() - ACTORS_SHOWN));
    }
    parts.join(", ")
}

/// Actors in one sentence.
const ACTORS_SHOWN: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    const TRAIL: &str = "\
10 admin-1 0 add-user detail=early: enabled
11 client-1/0 1 set-access inode=5 detail=role:engineer=read
20 client-1 2 open-session detail=host:/mnt
21 user:alice 3 open-session detail=laptop
22 client-1/0 2 set-access inode=7 detail=user:bob=none
23 client-1/0 2 set-access inode=8 detail=like inode 7
24 admin-1 0 add-user detail=bob: enabled
25 user:alice 3 open inode=7 denied=AccessDenied detail=to read
26 user:alice 0 open-session denied=Unauthorized
27 group 0 omitted detail=7 more refusals
28 admin-1 4 open-session detail=admin tool
29 admin-1 4 end-session
30 admin-1 3 end-session
31 group 2 end-session
32 admin-1 0 set-write-floor detail=QUORUM
33 client-1/1000 2 set-attributes inode=8 detail=mode 0600
33 client-1/1000 2 set-policy inode=8 detail=write ALL
34 client-1/1000 2 create inode=9 at=1/plan
35 admin-1 0 destroy-keys detail=volume 0, version 2
36 admin-1 0 fetch-keys detail=volume 0
40 admin-1 0 add-user detail=late: enabled";

    #[test]
    fn records_are_sorted_by_what_they_prove() {
        let records: Vec<NumberedRecord<'_>> = (0..)
            .zip(TRAIL.lines().map(|line| Record::parse(line).unwrap()))
            .collect();
        let history = History::new(&records, &(Timestamp::from_nanos(20)..Timestamp::from_nanos(40)));
        let times = |found: &[&NumberedRecord<'_>]| found.iter().map(|(_, it)| it.time.nanos).collect::<Vec<_>>();
        assert_eq!(times(&history.grants), [22, 24]);
        assert_eq!(times(&history.inherited), [23]);
        assert_eq!(times(&history.refusals), [25, 26]);
        assert_eq!(times(&history.evictions), [30]);
        assert_eq!(times(&history.administration), [32]);
        assert_eq!(times(&history.keys), [35]);
        assert_eq!((history.bits, history.policies), (1, 1));
        assert_eq!((history.refusals_omitted, history.sessions_opened), (7, 3));
        assert_eq!(history.lists, [5, 7].map(InodeId).into());
        let used: Vec<String> = history.certificates.keys().map(ToString::to_string).collect();
        assert_eq!(used, ["client-1", "admin-1"]);
        assert_eq!(by_actor(&history.refusals), "2 by user:alice");
    }
}
