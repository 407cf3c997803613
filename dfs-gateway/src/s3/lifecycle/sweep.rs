//! Applies lifecycle rules, with one task for each bucket that has some. Gateways need no
//! coordination, because each deletion is guarded by the version of the object that was judged.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::grants::LIFECYCLE_ATTRIBUTE;
use dfs_common::wire::gateway::Credential;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Result, TokenId};
use dfs_metrics::Count;
use futures_util::future::join_all;
use s3s::{S3Error, S3Result, s3_error};
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::rules::Configuration;
use crate::edge::{Edge, unix_seconds};
use crate::s3::bucket::{Bucket, Object, Store};
use crate::s3::deletes::remove_unchanged;
use crate::s3::error::{OrS3, is_gone, of_cluster};
use crate::s3::key::{Key, SNAPSHOTS};
use crate::s3::listing::{self, Query};
use crate::s3::transfer::CALLER;
use crate::s3::uploads::expiry;

const PAUSE_MIN: Duration = Duration::from_mins(1);
const PAUSE_MAX: Duration = Duration::from_hours(24);
/// A bucket is being scanned for a hundredth of the time.
const PAUSE_FACTOR: u32 = 100;
/// Bounds the searches for rules that callers can cause.
const SEARCH_PAUSE: Duration = Duration::from_millis(250);
/// The search rests after so many buckets, so 100,000 take it a minute or two.
const SEARCHED_TOGETHER: usize = 256;
/// Buckets take turns by the page, so that a large one does not hold up the others.
const TURNS_MAX: usize = 4;
const REMOVED_TOGETHER: usize = 16;

/// A bucket with one version of its rules.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Target {
    name: String,
    inode: InodeId,
    attribute: Arc<[u8]>,
}

struct Sweeper {
    edge: Arc<Edge>,
    store: Arc<Store>,
    turns: Semaphore,
}

/// One pass over a bucket.
struct Scan<'a> {
    sweeper: &'a Sweeper,
    target: &'a Target,
    user_name: &'a str,
    rules: Configuration,
    group_time: Option<i64>,
    /// The time that its turns have taken.
    busy: Duration,
    failure: Option<S3Error>,
}

/// Only its owner may give a bucket rules, unless that is root. Returns the owner's uid.
pub(super) async fn check_owner(bucket: &Bucket) -> S3Result<u32> {
    match bucket.stat(bucket.inode).await? {
        Some(found) if [0, bucket.visitor.identity.uid].contains(&found.uid) => Ok(found.uid),
        Some(_) => Err(s3_error!(
            AccessDenied,
            "Lifecycle rules must come from the bucket's owner"
        )),
        None => Err(s3_error!(NoSuchBucket)),
    }
}

/// Never returns. Dropping the future ends all scans.
pub(crate) async fn run(edge: Arc<Edge>, store: Arc<Store>) {
    let turns = Semaphore::new(TURNS_MAX);
    let sweeper = Arc::new(Sweeper { edge, store, turns });
    let (mut tasks, mut running) = (JoinSet::new(), HashMap::<Target, AbortHandle>::new());
    loop {
        while tasks.try_join_next().is_some() {}
        match sweeper.targets().await {
            Ok(targets) => {
                for (_, task) in running.extract_if(|target, task| task.is_finished() || !targets.contains(target)) {
                    task.abort();
                }
                for target in targets {
                    let entry = running.entry(target);
                    entry.or_insert_with_key(|it| tasks.spawn(Arc::clone(&sweeper).watch(it.clone())));
                }
            }
            Err(error) => tracing::warn!(%error, "cannot look for lifecycle rules"),
        }
        sleep(SEARCH_PAUSE).await;
        let _ = timeout(PAUSE_MIN, sweeper.store.new_rules.notified()).await;
    }
}

impl Sweeper {
    async fn targets(&self) -> Result<HashSet<Target>> {
        let host = self.edge.host();
        let root = host.attributes(self.store.settings.root).await?;
        let names = self.store.directories.sorted(host, &root).await?;
        let mut buckets = names.iter().filter_map(|entry| {
            let name = entry
                .text
                .strip_suffix('/')
                .filter(|it| s3s::path::check_bucket_name(it))?;
            Some((name, entry.inode))
        });
        let mut targets = HashSet::new();
        loop {
            let (page, began): (Vec<_>, _) = (buckets.by_ref().take(SEARCHED_TOGETHER).collect(), Instant::now());
            let read = |&(_, inode): &(_, InodeId)| NamespaceRead::GetXattr {
                inode,
                name: LIFECYCLE_ATTRIBUTE.to_vec(),
            };
            let reads: Vec<_> = page.iter().map(read).collect();
            for ((name, inode), answer) in page.into_iter().zip(host.read_uncached(&reads).await?) {
                if let Ok(NamespaceAnswer::Xattr(bytes)) = answer {
                    let (name, attribute) = (name.to_owned(), bytes.into());
                    targets.insert(Target { name, inode, attribute });
                }
            }
            if reads.len() < SEARCHED_TOGETHER {
                return Ok(targets);
            }
            sleep((began.elapsed() * PAUSE_FACTOR).min(SEARCH_PAUSE)).await;
        }
    }

    async fn watch(self: Arc<Self>, target: Target) {
        loop {
            let (busy, failure) = Box::pin(self.scan(&target)).await;
            if matches!(self.is_current(&target).await, Ok(false)) {
                return;
            }
            // A standby has the rules of its source, but may delete nothing.
            if let Some(error) = failure
                && !self.group_time().await.is_err_and(|it| it.code == ErrorCode::ReadOnly)
            {
                Count::GatewayLifecycleFailures.add(1);
                let (code, cause) = (error.code().as_str(), error.message().unwrap_or_default());
                tracing::warn!(bucket = %target.name, code, cause, "cannot apply all lifecycle rules");
            }
            sleep(busy.saturating_mul(PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    async fn scan(&self, target: &Target) -> (Duration, Option<S3Error>) {
        let (user_name, rules) = match Configuration::decode(&target.attribute) {
            Ok(decoded) => decoded,
            Err(error) => return (Duration::ZERO, Some(error)),
        };
        let prefixes: Vec<_> = rules.prefixes().into_iter().map(str::to_owned).collect();
        let mut scan = Scan {
            sweeper: self,
            target,
            user_name,
            rules,
            group_time: None,
            busy: Duration::ZERO,
            failure: None,
        };
        if scan.rules.aborts_uploads() {
            let outcome = scan.abort_uploads().await;
            scan.note(outcome);
        }
        for prefix in prefixes {
            let is_live = !prefix.split_inclusive('/').any(|part| part == SNAPSHOTS);
            let mut next = is_live.then(String::new);
            while let Some(after) = next {
                let outcome = scan.expire_page(&prefix, &after).await;
                next = scan.note(outcome).flatten();
            }
        }
        (scan.busy, scan.failure)
    }

    async fn is_current(&self, target: &Target) -> S3Result<bool> {
        match self.edge.host().get_xattr(target.inode, LIFECYCLE_ATTRIBUTE).await {
            Err(error) if is_gone(&error) || error.code == ErrorCode::NoAttribute => Ok(false),
            bytes => Ok(bytes.or_s3()?.as_slice() == &*target.attribute),
        }
    }

    /// The metadata group stamps a new file with its own time. This one never gets a name.
    async fn group_time(&self) -> Result<i64> {
        let host = self.edge.host();
        let file = host.stage(CALLER, self.store.settings.root).await?;
        Ok(host.attributes(file.inode()).await?.ctime.to_parts().0)
    }
}

/// A mount can make paths that are too deep for a key. Those are no objects.
async fn expire(bucket: &Bucket, key: &str, object: &Object) -> S3Result<()> {
    if let Ok(key) = Key::parse(key)
        && remove_unchanged(bucket, &key, object).await?
    {
        Count::GatewayExpired.add(1);
    }
    Ok(())
}

impl Scan<'_> {
    /// Keeps the first failure for the log, so that the scan can go on.
    fn note<T>(&mut self, outcome: S3Result<T>) -> Option<T> {
        match outcome {
            Ok(value) => Some(value),
            Err(error) => {
                self.failure.get_or_insert(error);
                None
            }
        }
    }

    /// Opens the bucket as the rules' user. Also returns the uid of its owner.
    async fn open(&self) -> S3Result<(Bucket, u32)> {
        let Sweeper { edge, store, .. } = self.sweeper;
        let credential = Credential::S3Key(TokenId::of_user(self.rules.user));
        let identity = edge.identify(&credential).await.or_s3()?.identity;
        // The group has checked only the name, and after a restore the id can be somebody else's.
        let name = identity.name.to_string();
        if name != self.user_name {
            return Err(s3_error!(
                AccessDenied,
                "The user of the rules is unknown; set them again"
            ));
        }
        let root = Bucket {
            store: Arc::clone(store),
            visitor: edge.caller(&identity, crate::edge::Work::Usual).await.or_s3()?,
            inode: store.settings.root,
            is_bare: false,
        };
        let bucket = root.open(&self.target.name).await?;
        if bucket.inode != self.target.inode {
            return Err(s3_error!(NoSuchBucket));
        }
        let owner = check_owner(&bucket).await?;
        Ok((bucket, owner))
    }

    /// Both clocks must agree, so that a wrong one deletes nothing early.
    async fn is_due(&mut self, expiry: Option<i64>) -> S3Result<bool> {
        let Some(expiry) = expiry.filter(|it| *it <= unix_seconds()) else {
            return Ok(false);
        };
        if self.group_time.is_none() {
            self.group_time = Some(match self.sweeper.group_time().await {
                // Deleting matters most when no file fits. The bucket's last change is in the past.
                Err(error) if matches!(error.code, ErrorCode::NoSpace | ErrorCode::QuotaExceeded) => {
                    self.failure = Some(of_cluster(error));
                    let bucket = self.sweeper.edge.host().attributes(self.target.inode).await;
                    bucket.or_s3()?.ctime.to_parts().0
                }
                time => time.or_s3()?,
            });
        }
        Ok(Some(expiry) <= self.group_time)
    }

    /// Returns where the next page begins.
    async fn expire_page(&mut self, prefix: &str, after: &str) -> S3Result<Option<String>> {
        let sweeper = self.sweeper;
        let _turn = sweeper.turns.acquire().await;
        let (bucket, _) = self.open().await?;
        let (began, mut due) = (Instant::now(), Vec::new());
        let query = Query::new(Some(prefix), None, Some(after), None)?;
        let page = listing::page(&bucket, &query).await?;
        for (key, object) in page.objects {
            let modified = object.attributes.mtime.to_parts().0;
            let expiry = self
                .rules
                .object_expiry(&key, object.size(), &object.record.tags, modified);
            if object.attributes.inode.snapshot().is_none() && self.is_due(expiry).await? {
                due.push((key, object));
            }
        }
        for batch in due.chunks(REMOVED_TOGETHER) {
            if !sweeper.is_current(self.target).await? {
                return Ok(None);
            }
            let removals: Vec<_> = batch.iter().map(|(key, object)| expire(&bucket, key, object)).collect();
            for outcome in join_all(removals).await {
                self.note(outcome);
            }
        }
        self.busy += began.elapsed();
        Ok(page.next)
    }

    async fn abort_uploads(&mut self) -> S3Result<()> {
        let sweeper = self.sweeper;
        let turn = sweeper.turns.acquire().await;
        let (bucket, owner) = self.open().await?;
        let (host, uid, began) = (sweeper.edge.host(), bucket.visitor.identity.uid, Instant::now());
        let uploads = expiry::find(host, &bucket, (owner != uid).then_some(uid)).await?;
        self.busy += began.elapsed();
        drop((turn, bucket));
        for upload in uploads {
            let _turn = sweeper.turns.acquire().await;
            let began = Instant::now();
            let description = upload.describe(host).await.if_there();
            if let Some((key, begun)) = self.note(description).flatten()
                && self.is_due(self.rules.upload_expiry(&key, begun)).await?
                && sweeper.is_current(self.target).await?
            {
                let outcome = upload.abort(host).await.if_there();
                Count::GatewayAborted.add(u64::from(self.note(outcome).flatten().is_some()));
            }
            self.busy += began.elapsed();
        }
        Ok(())
    }
}
