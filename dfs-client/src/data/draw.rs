//! Room in volumes. A write is accepted only if its volume has room for what the file grows by.
//!
//! The metadata group learns of a file's length later. So it gives each session an allowance for
//! growth that it has not heard of yet, and the mount draws on that. When a file's new length is
//! reported, the group counts it and lowers the allowance by the same amount.
//!
//! There is one for each owner, since users and groups have quotas. A request states all that the
//! session needs for that owner, with what the files have grown by and not reported, so errors do
//! not add up.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::units::GROWTH_BYTES;
use dfs_common::wire::lease::{ROOM_PATIENCE, ROOM_PAUSE};
use dfs_common::wire::meta::AllowanceRequest;
use dfs_common::{ErrorCode, InodeId, Owner, Result, VolumeId};
use dfs_file::pending::CommitReason;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::waiting::timeout;
use crate::mount::Mount;
use crate::mount::allowances::{Allowance, State};
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// Requested in addition to what a write needs, so that not every write has to send a request.
const IN_ADVANCE_BYTES: u64 = 64 << 20;

/// The least that a mount keeps of an allowance while it writes to the volume.
const SMALL_BYTES: u64 = 1 << 20;

/// A mount that goes on writing to a full volume returns its allowance at most this often.
const YIELD_EVERY: Duration = Duration::from_millis(250);

/// Room for one write. It counts until this is dropped; by then the file has grown.
pub(super) struct QuotaReservation<'a>(Option<&'a FileState>);

impl Drop for QuotaReservation<'_> {
    fn drop(&mut self) {
        if let Some(file) = self.0 {
            file.inner.lock().draws_mut().finish();
        }
    }
}

/// Room for a growing file. It counts until this is dropped; by then the group counts it.
pub(super) struct DrawnGrowth<'a>(Option<&'a FileState>);

impl Drop for DrawnGrowth<'_> {
    fn drop(&mut self) {
        if let Some(file) = self.0 {
            file.inner.lock().draws_mut().for_growth = 0;
        }
    }
}

impl Mount {
    /// Draws room for a write of `bytes` at `offset` (`None`: at the end).
    ///
    /// # Errors
    /// `QuotaExceeded`, and `FileTooBig`.
    pub(super) async fn draw<'a>(
        &self,
        file: &'a FileState,
        write: (Option<u64>, u64),
        deadline: Instant,
    ) -> Result<QuotaReservation<'a>> {
        self.draw_by(file, write, deadline.min(Instant::now() + ROOM_PATIENCE), deadline)
            .await
    }

    /// Until `patience`, it waits for mounts to return what they do not need, and for removed files
    /// to go.
    pub(super) async fn draw_by<'a>(
        &self,
        file: &'a FileState,
        (offset, bytes): (Option<u64>, u64),
        patience: Instant,
        deadline: Instant,
    ) -> Result<QuotaReservation<'a>> {
        if file.volume == VolumeId::DEFAULT {
            return Ok(QuotaReservation(None));
        }
        loop {
            let of = (file.volume, file.owner());
            let allowance = Arc::clone(self.allowances.0.lock().entry(of).or_default());
            if let Some(drawn) = self.try_draw((&allowance, of.1), file, (offset, bytes))? {
                return Ok(drawn);
            }
            let late = || {
                format!(
                    "write to inode {}: an earlier request for room in volume {} has not finished",
                    file.inode, file.volume
                )
            };
            let turn = timeout(deadline, allowance.asking.lock(), late).await?;
            if let Some(drawn) = self.try_draw((&allowance, of.1), file, (offset, bytes))? {
                return Ok(drawn);
            }
            let needed = {
                let inner = file.inner.lock();
                inner.end_of(offset, bytes).saturating_sub(inner.drawn_to())
            };
            let wanted = needed.saturating_add(IN_ADVANCE_BYTES);
            let asked = self
                .ask_for_room(&allowance, (of, Some(file.inode)), (needed, wanted), deadline)
                .await;
            drop(turn);
            match asked {
                Err(full) if full.code == ErrorCode::QuotaExceeded && Instant::now() < patience => {
                    tokio::time::sleep(ROOM_PAUSE).await;
                }
                // Another mount has changed the file's owner.
                Ok(left) if left < needed => {
                    self.refresh(file, deadline).await?;
                    // It was restored from the trash into another volume.
                    if file.inner.lock().attributes().volume != file.volume {
                        return Err(ErrorCode::StaleInode.into());
                    }
                }
                done => drop(done?),
            }
        }
    }

    /// Draws what a volume counts in advance for a growing file, if this commit makes it one.
    /// `None`: the file must not grow unreported, because its volume is nearly full.
    pub(super) async fn draw_growth<'a>(
        &self,
        file: &'a FileState,
        reason: CommitReason,
        deadline: Instant,
    ) -> Option<DrawnGrowth<'a>> {
        if file.volume == VolumeId::DEFAULT {
            return Some(DrawnGrowth(None));
        }
        let (of, begins) = {
            let inner = file.inner.lock();
            ((file.volume, inner.owner()), inner.may_begin_growth(reason))
        };
        let allowance = Arc::clone(self.allowances.0.lock().entry(of).or_default());
        let State { is_ample, left, .. } = *allowance.state.lock();
        if is_ample == Some(false) {
            return None;
        }
        if !begins {
            return Some(DrawnGrowth(None));
        }
        if is_ample.is_none() || left < GROWTH_BYTES {
            let _turn = allowance.asking.try_lock().ok()?;
            self.ask_for_room(&allowance, (of, Some(file.inode)), (0, IN_ADVANCE_BYTES), deadline)
                .await
                .ok()?;
        }
        let mut inner = file.inner.lock();
        let mut state = allowance.state.lock();
        if state.is_ample != Some(true) || !state.take(self.session.id(), GROWTH_BYTES) {
            return None;
        }
        inner.draws_mut().for_growth = GROWTH_BYTES;
        Some(DrawnGrowth(Some(file)))
    }

    fn try_draw<'a>(
        &self,
        (allowance, owner): (&Allowance, Owner),
        file: &'a FileState,
        (offset, bytes): (Option<u64>, u64),
    ) -> Result<Option<QuotaReservation<'a>>> {
        let mut inner = file.inner.lock();
        let end = inner.end_of(offset, bytes);
        if end > file.layout().max_length_bytes() {
            return Err(Reason::TooLong { inode: file.inode, end }.into());
        }
        if inner.owner() != owner {
            return Ok(None);
        }
        let growing = end.saturating_sub(inner.drawn_to());
        if growing > 0 && !allowance.state.lock().take(self.session.id(), growing) {
            return Ok(None);
        }
        inner.draws_mut().begin(owner, end);
        drop(inner);
        Ok(Some(QuotaReservation(Some(file))))
    }

    /// `needed` and `wanted` come on top of what files have drawn. Without a file, this only
    /// returns room. The result is what is left to draw.
    fn ask_for_room<'a>(
        &'a self,
        allowance: &'a Allowance,
        ((volume, owner), file): ((VolumeId, Owner), Option<InodeId>),
        (needed, wanted): (u64, u64),
        deadline: Instant,
    ) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let session = self.session.id();
            let before = std::mem::take(&mut allowance.state.lock().left);
            let grown = {
                let files = self.files.lock();
                let in_volume = files.open.values().filter(|file| file.volume == volume);
                in_volume.fold(0_u64, |sum, file| {
                    let inner = file.inner.lock();
                    sum.saturating_add(if inner.owner() == owner {
                        inner.unreported_bytes()
                    } else {
                        0
                    })
                })
            };
            let request = AllowanceRequest {
                session,
                volume,
                owner,
                file,
                needed: grown.saturating_add(needed),
                wanted: grown.saturating_add(wanted),
            };
            let answer = self.session.allow(request, deadline).await;
            let mut state = allowance.state.lock();
            match answer {
                Ok(granted) => {
                    state.session = Some(session);
                    state.is_ample = file.map(|_| granted >= request.wanted).or(state.is_ample);
                    (state.granted, state.left) = (granted, granted.saturating_sub(grown));
                    Ok(state.left)
                }
                Err(error) => {
                    state.is_ample = Some(false);
                    // After any other error, nobody knows what the group has recorded.
                    if error.code == ErrorCode::QuotaExceeded {
                        state.left = before;
                    } else {
                        state.granted = state.granted.max(request.wanted);
                    }
                    Err(error)
                }
            }
        })
    }

    /// Returns all that files have not drawn in a volume, because somebody has found it full.
    pub(super) async fn yield_room(&self, volume: VolumeId) {
        let mut known = self.allowances.0.lock().clone();
        known.retain(|of, _| of.0 == volume);
        for (of, allowance) in known {
            let State { granted, yielded, .. } = *allowance.state.lock();
            if granted > 0
                && yielded.is_none_or(|at| at.elapsed() >= YIELD_EVERY)
                && let Ok(_turn) = allowance.asking.try_lock()
            {
                allowance.state.lock().yielded = Some(Instant::now());
                let _ = self.ask_for_room(&allowance, (of, None), (0, 0), self.deadline()).await;
            }
        }
    }

    /// Returns most of the allowances that this mount does not use, since others may need them. To
    /// be called once a second.
    pub(crate) fn return_allowances(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let is_in_use = |it: &Arc<Allowance>| Arc::strong_count(it) > 1 || it.state.lock().granted > 0;
            self.allowances.0.lock().retain(|_, it| is_in_use(it));
            let known = self.allowances.0.lock().clone();
            for (of, allowance) in known {
                let drawn = std::mem::take(&mut allowance.state.lock().drawn);
                let State { granted, left, .. } = *allowance.state.lock();
                let enough = if drawn == 0 {
                    0
                } else {
                    drawn.saturating_mul(2).max(SMALL_BYTES)
                };
                let is_unused = left > enough.saturating_mul(2) || (granted > 0 && drawn == 0);
                if !is_unused {
                    continue;
                }
                let Ok(_turn) = allowance.asking.try_lock() else {
                    continue;
                };
                let asked = self.ask_for_room(&allowance, (of, None), (0, enough), self.deadline());
                if let Err(error) = asked.await {
                    tracing::debug!(volume = %of.0, %error, "an unused allowance is not returned yet");
                }
            }
        })
    }
}
