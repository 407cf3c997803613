//! Volumes: what they contain, and that they do not exceed their limits.
//!
//! What a command changes is added up from the rows of inodes before and after it, so no operation
//! can forget to. Inodes count as long as their rows exist: a removed file until its last close,
//! and one in the trash until it is removed for good.
//!
//! Mounts accept writes before the group knows of them. So a session first gets an *allowance*, by
//! which files may grow. Lengths that it reports use it up. Invariant: usage and allowances
//! together are within the limit, unless the limit was lowered. The same holds for the quota of
//! each user and group, except that root may give them files beyond it.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::inline::{INLINE_DEFAULT_BYTES, INLINE_MAX_BYTES};
use dfs_common::units::GROWTH_BYTES;
use dfs_common::wire::namespace::{Caller, NamespaceOp};
use dfs_common::{
    Account, InodeId, KekVersion, Owner, Quota, SessionId, VolumeChange, VolumeId, VolumeLimits, VolumeUsage,
};

use crate::file_spans::SpanChanges;
use crate::inode_allowances;
use crate::obstacle::{Obstacle, OpError, OpResult};
use crate::quotas::{self, Allowances, Holder};
use crate::release::has_indexes;
use crate::rows::{Body, Counters, Growth, InodeRow};
use crate::store::{self, Overlay, Rows, StoreError, keys};
use crate::transaction::{is_valid, need_directory};

pub(crate) use crate::quotas::{VolumeRow, of as quota, usage, volume as get};

/// Beyond what it needs now, a session may get 1/`SHARE` of the remaining free space in advance.
const SHARE: u64 = 4;

/// With this many allowances in a volume, a session gets no second one. Every change reads them.
const ALLOWANCES_MAX: usize = 1_024;

/// Volumes whose opens are recorded. Every mount gets their list each second.
pub(crate) const RECORDED_MAX: usize = 1_024;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(
        "volume {0} may have {1} bytes, and has no room for more; remove something, or raise the limit: dfs volume set. What is in the trash counts too: dfs trash list"
    )]
    TooManyBytes(VolumeId, u64),
    #[error(
        "volume {0} may have {1} inodes, and has no room for more; remove something, or raise the limit: dfs volume set. What is in the trash counts too: dfs trash list"
    )]
    TooManyInodes(VolumeId, u64),
    #[error(
        "{1} may have {2} {3} in volume {0}, and has no room for more; remove something, or see: dfs quota list. What is in the trash counts too: dfs trash list"
    )]
    OverQuota(VolumeId, Account, u64, &'static str),
    #[error("files of {ALLOWANCES_MAX} owners grow in volume {0}; others must wait for that")]
    TooManyAllowances(VolumeId),
    #[error("directory {0} is not a volume; see: dfs volume list")]
    NoVolume(InodeId),
    #[error("volume {0} was made by a version of dfs without quotas; make a new one, and move the files there")]
    Uncounted(VolumeId),
    #[error("opens are recorded in {RECORDED_MAX} volumes, which is the limit")]
    TooManyRecorded,
    #[error("an inline file may have at most {INLINE_MAX_BYTES} bytes")]
    InlineTooLong,
    #[error("directory {directory} is in volume {volume}, and volumes are not nested")]
    Nested { directory: InodeId, volume: VolumeId },
    #[error("directory {0} is not empty; make a new one, and move what belongs there")]
    NotEmpty(InodeId),
    #[error("nothing can move between volumes {0} and {1}: copy it instead")]
    Between(VolumeId, VolumeId),
}

dfs_common::error_code!(Refusal {
    TooManyBytes | TooManyInodes | OverQuota => QuotaExceeded,
    TooManyAllowances => Overloaded,
    Nested | NoVolume | TooManyRecorded | InlineTooLong => InvalidArgument,
    Uncounted => NotSupported,
    NotEmpty => NotEmpty,
    Between => OtherVolume,
});

/// Who makes a change, and whether the data that it records exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A report of what was written. It cannot be refused any more.
    Report(SessionId),
    Change(SessionId),
    /// A creation that its mount has already shown.
    HeldCreation(SessionId),
    /// A commit of files that were written without an allowance.
    Transaction,
    /// The group's own work.
    System,
}

impl Cause {
    /// For a host's session. A user's machine is not trusted to report what was written, so each of
    /// its changes is a [`Cause::Change`].
    pub(crate) const fn of_host(session: SessionId, caller: Caller, op: &NamespaceOp) -> Self {
        match op {
            // Otherwise anybody could fill the quota of a group by giving it files.
            NamespaceOp::SetAttributes { commit, set, .. }
                if caller.uid != 0 && (commit.is_none() || set.gid.is_some()) =>
            {
                Self::Change(session)
            }
            NamespaceOp::CommitWrite { .. } | NamespaceOp::SetAttributes { .. } => Self::Report(session),
            _ => Self::Change(session),
        }
    }
}

/// What a command adds to a volume or an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Change {
    bytes: i128,
    inodes: i64,
}

impl Change {
    const fn include(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.inodes += other.inodes;
    }

    fn applied_to(self, usage: VolumeUsage) -> VolumeUsage {
        VolumeUsage {
            bytes: u64::try_from(i128::from(usage.bytes) + self.bytes).unwrap_or(0),
            inodes: usage.inodes.saturating_add_signed(self.inodes),
        }
    }
}

/// The refusal for an account (`None`: the whole volume) that would exceed its limit of bytes.
const fn too_many_bytes(volume: VolumeId, account: Option<Account>, limit: u64) -> Refusal {
    match account {
        None => Refusal::TooManyBytes(volume, limit),
        Some(account) => Refusal::OverQuota(volume, account, limit, "bytes"),
    }
}

/// Takes what the present command has changed into account.
///
/// # Errors
/// `QuotaExceeded` if a volume would exceed its limits.
pub(crate) fn account<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, counters: &Counters, cause: Cause) -> OpResult<()> {
    if counters.next_volume == VolumeId::FIRST {
        return Ok(());
    }
    let mut changes: BTreeMap<VolumeId, BTreeMap<Owner, Change>> = BTreeMap::new();
    let mut spans = SpanChanges::default();
    for (key, before, after) in rows.changed(b'i')? {
        for (value, sign) in [(before, -1), (after, 1)] {
            let Some(value) = value else { continue };
            let row: &InodeRow = store::decode_often(&key, &value)?;
            if row.volume != VolumeId::DEFAULT && row.placement() != dfs_common::inline::Placement::Detached {
                let change = changes.entry(row.volume).or_default().entry(owner_of(row));
                change.or_default().include(Change {
                    bytes: i128::from(sign) * i128::from(length_of(row)),
                    inodes: sign,
                });
                if let (Body::Regular { .. }, Some(inode)) = (&row.body, keys::inode_of(&key)) {
                    spans.add(row.volume, inode, sign);
                }
            }
        }
    }
    for (volume, by_owner) in changes {
        if by_owner.values().any(|change| *change != Change::default()) {
            add(rows, volume, &by_owner, cause)?;
        }
    }
    Ok(spans.store(rows)?)
}

/// Counts what is left of a volume whose directory is gone: files in the trash, and open ones.
/// With the last of them the volume *ends*, and the key servers may drop its keys. Nothing can
/// enter it again, because a new inode takes its volume from another.
fn count_remains<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    volume: VolumeId,
    by_owner: &BTreeMap<Owner, Change>,
) -> Result<(), StoreError> {
    // Protocol 36 did not count them, so the keys of what it has removed stay.
    let Some(before) = store::get::<VolumeUsage, _>(rows, &keys::usage(volume))? else {
        return Ok(());
    };
    let mut change = Change::default();
    for &part in by_owner.values() {
        change.include(part);
    }
    let left = change.applied_to(before);
    if left.inodes > 0 {
        rows.put(keys::usage(volume), store::encode(&left)?);
        return Ok(());
    }
    rows.delete(keys::usage(volume));
    if rows.get(&keys::kek_floor(volume))?.is_some() {
        rows.put(keys::ended_volume(volume), Vec::new());
    }
    Ok(())
}

/// The lowest version of the volume's KEK that may wrap the key of another file.
pub(crate) fn kek_floor<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<KekVersion, StoreError> {
    Ok(store::get(rows, &keys::kek_floor(volume))?.unwrap_or(KekVersion(0)))
}

const fn owner_of(row: &InodeRow) -> Owner {
    Owner {
        uid: row.uid,
        gid: row.gid,
    }
}

fn length_of(row: &InodeRow) -> u64 {
    let reserved = if row.growth == Growth::Bounded { GROWTH_BYTES } else { 0 };
    match &row.body {
        Body::Regular {
            length_bytes, backing, ..
        } => backing.layers.kept_bytes().max(length_bytes.saturating_add(reserved)),
        _ => 0,
    }
}

fn add<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    volume: VolumeId,
    by_owner: &BTreeMap<Owner, Change>,
    cause: Cause,
) -> OpResult<()> {
    let Some(row) = get(rows, volume)? else {
        return Ok(count_remains(rows, volume, by_owner)?);
    };
    if rows.value(&keys::inode_array(row.root))?.is_none() {
        return remove(rows, volume, by_owner);
    }
    let counts_owners = quotas::counts_owners(rows, volume)?;
    let mut changes: BTreeMap<Option<Account>, Change> = BTreeMap::new();
    for (owner, &change) in by_owner {
        let accounts = owner.accounts().into_iter().filter(|_| counts_owners);
        for account in accounts.map(Some).chain([None]) {
            changes.entry(account).or_default().include(change);
        }
    }
    changes.retain(|_, change| *change != Change::default());
    let (mut covered, mut allowances) = (Allowances::default(), Allowances::default());
    let grown = u64::try_from(changes.get(&None).map_or(0, |change| change.bytes));
    if let (Cause::Change(session) | Cause::Report(session), Ok(grown), false) = (cause, grown, changes.is_empty()) {
        // A command lets at most one file grow.
        let owner = by_owner.iter().find(|(_, change)| change.bytes > 0);
        (covered, allowances) = quotas::draw(rows, (volume, session, owner.map(|(&owner, _)| owner)), grown)?;
    }
    if cause == Cause::Transaction {
        allowances = Allowances::read(rows, volume)?;
    }
    let mut has_allowance = None;
    for (account, change) in changes {
        let Quota { limits, usage } = quota(rows, volume, account)?;
        let usage = change.applied_to(usage);
        match account {
            None => rows.put(keys::usage(volume), store::encode(&usage)?),
            Some(account) => quotas::put(rows, (volume, account), Quota { limits, usage })?,
        }
        if !matches!(cause, Cause::Change(_) | Cause::HeldCreation(_) | Cause::Transaction) {
            continue;
        }
        let reserved = allowances.bytes(account);
        let is_uncovered = change.bytes > i128::from(covered.bytes(account));
        if let Some(limit) = limits.bytes
            && is_uncovered
            && usage.bytes.saturating_add(reserved) > limit
        {
            return Err(too_many_bytes(volume, account, limit).into());
        }
        let Some(limit) = limits.inodes.filter(|_| change.inodes > 0) else {
            continue;
        };
        if let (Cause::HeldCreation(session), None, Some(&owner)) = (cause, has_allowance, owner_of_new(by_owner)) {
            has_allowance = Some(inode_allowances::draw(rows, (volume, owner), session)?);
        }
        if has_allowance != Some(true) {
            check_inodes(rows, (volume, account), usage.inodes, limit)?;
        }
    }
    Ok(())
}

/// Removes the settings of a volume whose directory has just gone.
fn remove<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    volume: VolumeId,
    by_owner: &BTreeMap<Owner, Change>,
) -> OpResult<()> {
    rows.delete(keys::volume(volume));
    if has_indexes(rows)? {
        count_remains(rows, volume, by_owner)?;
    } else {
        rows.delete(keys::usage(volume));
    }
    // A deletion counts as a step, which a server of protocol 36 does not take.
    if rows.get(&keys::inline_limit(volume))?.is_some() {
        rows.delete(keys::inline_limit(volume));
    }
    quotas::forget(rows, volume)?;
    inode_allowances::forget(rows, volume)?;
    record_opens(rows, (volume, false))
}

fn owner_of_new(by_owner: &BTreeMap<Owner, Change>) -> Option<&Owner> {
    by_owner
        .iter()
        .find(|(_, change)| change.inodes > 0)
        .map(|(owner, _)| owner)
}

/// Checks that an account may have so many inodes. An allowance that is in the way is recalled.
fn check_inodes<R: Rows + ?Sized>(
    rows: &R,
    (volume, account): (VolumeId, Option<Account>),
    inodes: u64,
    limit: u64,
) -> OpResult<()> {
    let (mut promised, mut taken, mut recallable) = (0_u64, 0_u64, None);
    for allowance in inode_allowances::all(rows, volume)?
        .iter()
        .filter(|it| it.counts_for(account))
    {
        promised = promised.saturating_add(allowance.inodes);
        if is_valid(rows, allowance.hold)? {
            recallable = recallable.or(Some(allowance.hold));
        } else {
            taken = taken.saturating_add(allowance.inodes);
        }
    }
    let Some(left) = limit.checked_sub(inodes).filter(|&left| left >= taken) else {
        let of_account = |account| Refusal::OverQuota(volume, account, limit, "inodes");
        return Err(account.map_or(Refusal::TooManyInodes(volume, limit), of_account).into());
    };
    match recallable.filter(|_| promised > left) {
        Some(hold) => Err(OpError::Obstructed(Obstacle::Allowance(hold))),
        None => Ok(()),
    }
}

/// Sets an allowance to `wanted` bytes, or to less if there is not enough room, but not to less
/// than `needed`. Without a file of that owner in the volume, it can only become smaller. Returns
/// the new allowance.
///
/// # Errors
/// `QuotaExceeded` and `Overloaded`: the allowance stays as it is.
pub(crate) fn allow<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    holder: Holder,
    file: Option<InodeId>,
    (needed, wanted): (u64, u64),
) -> OpResult<u64> {
    let (volume, session, owner) = holder;
    let own = quotas::allowance(rows, holder)?;
    let row: Option<InodeRow> = match file {
        Some(file) => InodeRow::get(rows, file)?,
        None => None,
    };
    let grows = row.is_some_and(|row| row.volume == volume && owner.is_none_or(|owner| owner == owner_of(&row)));
    if !grows {
        let left = wanted.max(needed).min(own);
        quotas::set_allowance(rows, holder, left)?;
        return Ok(left);
    }
    let allowances = Allowances::read(rows, volume)?;
    if own == 0 && allowances.count() >= ALLOWANCES_MAX && allowances.has_any_of(session) {
        return Err(Refusal::TooManyAllowances(volume).into());
    }
    let mut free = u64::MAX;
    let accounts = owner.into_iter().flat_map(Owner::accounts).map(Some);
    for account in [None].into_iter().chain(accounts) {
        let Quota { limits, usage } = quota(rows, volume, account)?;
        let limit = limits.bytes.unwrap_or(u64::MAX);
        let others = allowances.bytes(account).saturating_sub(own);
        free = free.min(limit.saturating_sub(usage.bytes.saturating_add(others)));
        if needed > free && needed > own {
            return Err(too_many_bytes(volume, account, limit).into());
        }
    }
    let extra = wanted.saturating_sub(needed).min(free.saturating_sub(needed) / SHARE);
    quotas::set_allowance(rows, holder, needed + extra)?;
    Ok(needed + extra)
}

/// Removes the allowances of sessions that have ended, with one scan for all of them.
pub(crate) fn forget_sessions<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    sessions: &BTreeSet<SessionId>,
) -> Result<(), StoreError> {
    if sessions.is_empty() {
        return Ok(());
    }
    let (from, to) = (keys::allowances(VolumeId(0)).0, keys::allowances(VolumeId(u32::MAX)).1);
    // There are only as many rows as sessions that write now.
    for (key, _) in rows.scan(&from, &to, usize::MAX)? {
        if keys::second_id(&key).is_some_and(|id| sessions.contains(&SessionId(id))) {
            rows.delete(key);
        }
    }
    Ok(())
}

/// Makes an empty directory a volume, or changes the limits of one.
pub(crate) fn set<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (directory, limits): (InodeId, VolumeLimits),
) -> OpResult<VolumeId> {
    let mut row = need_directory(rows, SessionId::SYSTEM, directory)?;
    if row.volume != VolumeId::DEFAULT {
        let known = get(rows, row.volume)?.filter(|known| known.root == directory);
        known.ok_or(Refusal::Nested {
            directory,
            volume: row.volume,
        })?;
        let root = directory;
        rows.put(keys::volume(row.volume), store::encode(&VolumeRow { root, limits })?);
        return Ok(row.volume);
    }
    if !matches!(row.body, Body::Directory { entries: 0, .. }) || directory == InodeId::ROOT {
        return Err(Refusal::NotEmpty(directory).into());
    }
    let volume = counters.next_volume;
    counters.next_volume = VolumeId(volume.0 + 1);
    (row.volume, row.hold) = (volume, None);
    row.change += 1;
    rows.put(keys::inode(directory), row.encode()?);
    let root = directory;
    rows.put(keys::volume(volume), store::encode(&VolumeRow { root, limits })?);
    Ok(volume)
}

/// Carries out what an administrator asks for.
pub(crate) fn change<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (directory, change): (InodeId, VolumeChange),
) -> OpResult<()> {
    let volume = need_directory(rows, SessionId::SYSTEM, directory)?.volume;
    let is_volume = get(rows, volume)?.is_some_and(|known| known.root == directory);
    match change {
        VolumeChange::Limits(limits) => {
            let volume = set(rows, counters, (directory, limits))?;
            if !is_volume {
                rows.put(keys::counts_owners(volume), Vec::new());
            }
            Ok(())
        }
        _ if !is_volume => Err(Refusal::NoVolume(directory).into()),
        VolumeChange::Quota(..) if !quotas::counts_owners(rows, volume)? => Err(Refusal::Uncounted(volume).into()),
        VolumeChange::Quota(account, limits) => {
            let usage = quotas::get(rows, volume, account)?.usage;
            Ok(quotas::put(rows, (volume, account), Quota { limits, usage })?)
        }
        VolumeChange::InlineBytes(bytes) if bytes > INLINE_MAX_BYTES => Err(Refusal::InlineTooLong.into()),
        VolumeChange::InlineBytes(bytes) => {
            rows.put(keys::inline_limit(volume), store::encode(&bytes)?);
            Ok(())
        }
        VolumeChange::RecordOpens(wanted) => record_opens(rows, (volume, wanted)),
    }
}

/// The volumes whose opens are recorded.
pub(crate) fn recorded<R: Rows + ?Sized>(rows: &R) -> Result<BTreeSet<VolumeId>, StoreError> {
    Ok(store::get(rows, &keys::RECORDED)?.unwrap_or_default())
}

fn record_opens<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, (volume, wanted): (VolumeId, bool)) -> OpResult<()> {
    let mut all = recorded(rows)?;
    let has_changed = if wanted {
        all.insert(volume)
    } else {
        all.remove(&volume)
    };
    if all.len() > RECORDED_MAX {
        return Err(Refusal::TooManyRecorded.into());
    }
    if has_changed {
        rows.put(keys::RECORDED, store::encode(&all)?);
    }
    Ok(())
}

/// Nothing is renamed or linked from one volume to another. Programs like mv(1) copy instead.
pub(crate) fn same(from: &InodeRow, to: &InodeRow) -> OpResult<()> {
    if from.volume == to.volume {
        return Ok(());
    }
    Err(Refusal::Between(from.volume, to.volume).into())
}

/// The volume, unless its directory is in the trash.
pub(crate) fn existing<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<Option<VolumeRow>, StoreError> {
    let Some(found) = get(rows, volume)? else {
        return Ok(None);
    };
    Ok(InodeRow::get(rows, found.root)?
        .filter(|root| root.nlink > 0)
        .map(|_| found))
}

/// The longest new file that the volume keeps in the metadata.
pub(crate) fn inline_limit<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<u32, StoreError> {
    Ok(store::get(rows, &keys::inline_limit(volume))?.unwrap_or(INLINE_DEFAULT_BYTES))
}
