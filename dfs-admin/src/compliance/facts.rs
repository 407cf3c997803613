//! Asks the cluster for everything that a report needs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use dfs_audit::export::Header;
use dfs_audit::{Continuity, Extent, Segment};
use dfs_client::AdminClient;
use dfs_command::{ClusterFile, Failure, Outcome, now};
use dfs_common::config::CipherLibrary;
use dfs_common::wire::audit::{AUDIT_PATHS_MAX, AuditSettings};
use dfs_common::wire::meta::{ClusterStatus, MetaDamage};
use dfs_common::wire::namespace::{AccessAnswer, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::snapshots::Protection;
use dfs_common::wire::storage::ScrubReport;
use dfs_common::{
    HealthEvent, InodeId, MetaId, NodeName, Policy, Principal, PrincipalName, StorageId, Timestamp, TokenInfo,
};

use super::history::{History, NumberedRecord, by_actor};
use crate::audit::paths::Paths;
use crate::audit::show::{RecordView, Segments, segments, views};
use crate::audit::signed::{checkpoint, signers};

/// Records of one kind in a report. The command beside them shows the others.
const RECORDS_MAX: usize = 200;

/// Directories and files with access lists that are reviewed.
const REVIEWED_MAX: usize = 100;

/// Questions about what a user may do with a file.
const QUESTIONS_MAX: usize = 2_000;

pub(crate) struct Facts {
    pub(crate) made: Timestamp,
    pub(crate) period: Range<Timestamp>,
    pub(crate) trail: Trail,
    pub(crate) happened: Activity,
    pub(crate) users: Vec<Principal>,
    pub(crate) tokens: Vec<TokenInfo>,
    /// Hosts whose mounts are connected now.
    pub(crate) mounted: BTreeSet<NodeName>,
    pub(crate) reviews: Reviews,
    /// Of the root directory, from which new directories get theirs.
    pub(crate) policy: Option<Policy>,
    pub(crate) cipher_library: CipherLibrary,
    pub(crate) has_key_service: bool,
    pub(crate) status: ClusterStatus,
    pub(crate) scrubs: Vec<(StorageId, dfs_common::Result<ScrubReport>)>,
    pub(crate) damage: Vec<(MetaId, dfs_common::Result<Vec<MetaDamage>>)>,
    pub(crate) findings: Vec<HealthEvent>,
    pub(crate) protection: Protection,
    pub(crate) snapshots: usize,
}

/// The audit trail itself.
pub(crate) struct Trail {
    pub(crate) signed: Header,
    /// For people.
    pub(crate) signers: String,
    pub(crate) oldest: Timestamp,
    /// The number of the oldest record that still exists.
    pub(crate) first: u64,
    pub(crate) settings: AuditSettings,
}

/// The newest records of a kind, and the number of all.
pub(crate) struct Excerpt {
    pub(crate) views: Vec<RecordView>,
    pub(crate) total: usize,
}

/// What the records of the period say.
pub(crate) struct Activity {
    pub(crate) grants: Excerpt,
    pub(crate) keys: Excerpt,
    pub(crate) inherited: usize,
    pub(crate) bits: usize,
    pub(crate) policies: usize,
    pub(crate) administration: Excerpt,
    pub(crate) refusals: Excerpt,
    pub(crate) refusals_omitted: u64,
    pub(crate) refused_to: String,
    pub(crate) sessions_opened: usize,
    pub(crate) evictions: Excerpt,
    pub(crate) certificates: BTreeMap<NodeName, usize>,
}

/// What users may do with a file or directory.
pub(crate) struct Review {
    pub(crate) path: String,
    pub(crate) user: Option<PrincipalName>,
    pub(crate) answer: AccessAnswer,
}

pub(crate) struct Reviews {
    pub(crate) shown: Vec<Review>,
    /// Files and directories with access lists.
    pub(crate) lists: usize,
    pub(crate) is_complete: bool,
}

pub(crate) async fn gather(loaded: &ClusterFile, period: Range<Timestamp>) -> Outcome<Facts> {
    let client = loaded.connect_admin().await?;
    let made = now();
    let signed = checkpoint(loaded, &client).await?;
    let signers = signers(&signed)?;
    let segments = Segments(segments(&client, 0).await?);
    check(&segments, &signed)?;
    let mut records = segments.records()?;
    records.retain(|(number, _)| *number < signed.checkpoint.records);
    let history = History::new(&records, &period);
    let mut users = client.principals().await?.all;
    users.retain(|it| it.standing != dfs_common::Standing::Removed);
    let (policy, reviews) = review(&client, &users, &history.lists).await?;
    let happened = happened(&client, &history, &records).await?;
    let trail = Trail {
        signed,
        signers,
        oldest: records.first().map_or(made, |(_, record)| record.time),
        first: records.first().map_or(0, |(number, _)| *number),
        settings: client.audit_settings().await?,
    };
    let status = client.status().await?;
    let mut scrubs = Vec::new();
    for &node in status.routing.nodes.keys() {
        scrubs.push((node, client.scrub_report(node).await));
    }
    let within = made.nanos.saturating_sub(period.start.nanos) / 1_000_000_000;
    let mut findings = client.health_events(u32::try_from(within).unwrap_or(u32::MAX)).await?;
    findings.retain(|event| period.contains(&event.at));
    let facts = Facts {
        made,
        trail,
        happened,
        tokens: client.tokens().await?,
        mounted: client
            .sessions()
            .await?
            .into_iter()
            .filter_map(|session| session.client)
            .collect(),
        reviews,
        policy,
        cipher_library: loaded.config.cipher_library,
        has_key_service: !loaded.config.keys.is_empty(),
        damage: client.meta_damage().await,
        protection: client.protection().await?,
        snapshots: client.snapshots().await?.len(),
        users,
        status,
        scrubs,
        findings,
        period,
    };
    client.close().await;
    Ok(facts)
}

/// Computes all hashes anew, and compares the result with what the servers have signed.
fn check(segments: &Segments, signed: &Header) -> Outcome<()> {
    let broken = |why: String| Failure::new(format!("the audit trail of the cluster was changed: {why}"));
    let mut continuity = Continuity::new(None, &signed.checkpoint).map_err(|error| broken(error.to_string()))?;
    for segment in &segments.0 {
        let read = continuity.read(&Segment::read(segment)?);
        if read.map_err(|error| broken(error.to_string()))? == Extent::Checkpoint {
            return Ok(());
        }
    }
    Err(broken("its end is missing".to_owned()))
}

async fn happened(client: &AdminClient, history: &History<'_>, all: &[NumberedRecord<'_>]) -> Outcome<Activity> {
    let mut paths = Paths::default();
    let mut excerpt = async |found: &[&NumberedRecord<'_>]| -> Outcome<Excerpt> {
        let newest = &found[found.len().saturating_sub(RECORDS_MAX)..];
        Ok(Excerpt {
            views: views(client, &mut paths, newest, all).await?,
            total: found.len(),
        })
    };
    Ok(Activity {
        grants: excerpt(&history.grants).await?,
        keys: excerpt(&history.keys).await?,
        inherited: history.inherited.len(),
        bits: history.bits,
        policies: history.policies,
        administration: excerpt(&history.administration).await?,
        refusals: excerpt(&history.refusals).await?,
        refusals_omitted: history.refusals_omitted,
        refused_to: by_actor(&history.refusals),
        sessions_opened: history.sessions_opened,
        evictions: excerpt(&history.evictions).await?,
        certificates: history.certificates.clone(),
    })
}

/// Asks what each user may do with the root, with volumes, and with everything that has an access
/// list.
async fn review(
    client: &AdminClient,
    users: &[Principal],
    lists: &BTreeSet<InodeId>,
) -> Outcome<(Option<Policy>, Reviews)> {
    let volumes = client.volumes().await?.into_iter().map(|volume| volume.root);
    let always: BTreeSet<InodeId> = volumes.chain([InodeId::ROOT]).collect();
    let places = &always | lists;
    let found = places.len();
    let places: Vec<InodeId> = places.into_iter().take(REVIEWED_MAX).collect();
    let mut paths = Vec::new();
    for some in places.chunks(AUDIT_PATHS_MAX) {
        paths.extend(client.paths_of(some.to_vec()).await?);
    }
    let enabled = users.iter().map(|it| &it.user).filter(|user| !user.disabled);
    let about: Vec<Option<PrincipalName>> = enabled.map(|user| Some(user.name.clone())).collect();
    let about = if about.is_empty() { vec![None] } else { about };
    let all = places
        .iter()
        .zip(paths)
        .flat_map(|(&inode, path)| about.iter().map(move |user| (inode, path.clone(), user.clone())));
    let asked: Vec<_> = all.take(QUESTIONS_MAX).collect();
    let mut reads = vec![NamespaceRead::GetAttributes { inode: InodeId::ROOT }];
    reads.extend(asked.iter().map(|(inode, _, user)| NamespaceRead::Access {
        inode: *inode,
        user: user.clone(),
    }));
    let mut answers = client.read_all(&reads).await?.into_iter();
    let policy = match answers.next() {
        Some(Ok(NamespaceAnswer::Attributes(root))) => Some(root.policy),
        _ => None,
    };
    let mut owners = BTreeSet::new();
    let mut shown = Vec::new();
    for ((inode, path, user), answer) in asked.iter().zip(answers) {
        // Whatever was removed since has no path and no answer.
        let (Some(path), Ok(NamespaceAnswer::Access(answer))) = (path, answer) else {
            continue;
        };
        owners.extend(answer.list.as_ref().map(|(owner, _)| *owner));
        let is_own = answer.list.as_ref().is_some_and(|(owner, _)| owner == inode);
        if is_own || always.contains(inode) {
            let path = String::from_utf8_lossy(path).into_owned();
            shown.push(Review {
                path: if path.is_empty() { "/".to_owned() } else { path },
                user: user.clone(),
                answer,
            });
        }
    }
    let reviews = Reviews {
        shown,
        lists: owners.len(),
        is_complete: found == places.len() && asked.len() == places.len() * about.len(),
    };
    Ok((policy, reviews))
}
