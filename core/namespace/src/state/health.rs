//! What the state remembers about findings: those that exist, their history, and muted codes.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::wire::health::{HealthEvents, Muted};
use dfs_common::{HealthChange, HealthCode, HealthEvent, Problem, Timestamp};
use serde::{Deserialize, Serialize};

use super::machine::State;
use crate::command::HealthCommand;
use crate::store::{self, Overlay, Rows, Store, StoreError, keys};

/// Events that are kept.
const EVENTS_MAX: u64 = 10_000;

/// Events in one answer, so that it fits into a message.
const PAGE_EVENTS: usize = 500;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthRow {
    next_event: u64,
    /// Details of the present findings, by code and subject.
    present: BTreeMap<(HealthCode, String), String>,
    muted: BTreeMap<HealthCode, Timestamp>,
}

impl HealthRow {
    /// Whether these findings differ from the recorded ones. A detail that changes is no event.
    #[must_use]
    pub fn differs_from(&self, problems: &[Problem]) -> bool {
        let keys = problems.iter().map(|problem| (problem.code, problem.subject.clone()));
        let found: BTreeSet<_> = keys.collect();
        !found.iter().eq(self.present.keys())
    }

    /// The findings as they were raised.
    pub fn present(&self) -> impl Iterator<Item = Problem> {
        self.present.iter().map(|((code, subject), detail)| Problem {
            code: *code,
            subject: subject.clone(),
            detail: detail.clone(),
        })
    }

    #[must_use]
    pub fn muted(&self, now: Timestamp) -> Vec<Muted> {
        let left = |until: Timestamp| until.nanos.saturating_sub(now.nanos).max(0).cast_unsigned();
        let all = self.muted.iter().map(|(&code, &until)| Muted {
            code,
            seconds_left: u32::try_from(left(until).div_ceil(1_000_000_000)).unwrap_or(u32::MAX),
        });
        all.filter(|muted| muted.seconds_left > 0).collect()
    }

    /// Makes these the present findings. Returns the events.
    fn observe(&mut self, problems: &[Problem], now: Timestamp) -> Vec<HealthEvent> {
        let mut before = std::mem::take(&mut self.present);
        let mut changes = Vec::new();
        for problem in problems {
            let key = (problem.code, problem.subject.clone());
            if self.present.contains_key(&key) {
                continue;
            }
            let detail = before.remove(&key).unwrap_or_else(|| {
                changes.push((HealthChange::Raised, problem.clone()));
                problem.detail.clone()
            });
            self.present.insert(key, detail);
        }
        let cleared = before.into_iter().map(|((code, subject), detail)| {
            let problem = Problem { code, subject, detail };
            (HealthChange::Cleared, problem)
        });
        let changes = cleared.chain(changes).zip(self.next_event..);
        let events: Vec<_> = changes
            .map(|((change, problem), number)| HealthEvent {
                number,
                at: now,
                change,
                problem,
            })
            .collect();
        self.next_event += events.len() as u64;
        events
    }
}

pub(super) fn apply<S: Store>(
    rows: &mut Overlay<'_, S>,
    command: &HealthCommand,
    now: Timestamp,
) -> Result<(), StoreError> {
    let mut row: HealthRow = store::get(rows, &keys::HEALTH)?.unwrap_or_default();
    match command {
        HealthCommand::Observed(problems) => {
            for event in row.observe(problems, now) {
                if let Some(old) = event.number.checked_sub(EVENTS_MAX) {
                    rows.delete(keys::health_event(old));
                }
                rows.put(keys::health_event(event.number), store::encode(&event)?);
            }
        }
        HealthCommand::Gateways(names) => rows.put(keys::GATEWAYS, store::encode(names)?),
        HealthCommand::Mute { code, seconds } => {
            row.muted.retain(|_, until| *until > now);
            row.muted.remove(code);
            if *seconds > 0 {
                let nanos = i64::from(*seconds) * 1_000_000_000;
                row.muted
                    .insert(*code, Timestamp::from_nanos(now.nanos.saturating_add(nanos)));
            }
        }
    }
    rows.put(keys::HEALTH, store::encode(&row)?);
    Ok(())
}

impl<S: Store> State<S> {
    pub fn known_gateways(&self) -> Result<BTreeSet<String>, StoreError> {
        let _cache = self.cache.read();
        Ok(store::get(&self.store, &keys::GATEWAYS)?.unwrap_or_default())
    }

    pub fn health(&self) -> Result<HealthRow, StoreError> {
        let _cache = self.cache.read();
        Ok(store::get(&self.store, &keys::HEALTH)?.unwrap_or_default())
    }

    /// Events since a time, from this number on.
    pub fn health_events(&self, from: u64, since: Timestamp) -> Result<HealthEvents, StoreError> {
        let _cache = self.cache.read();
        let (mut events, mut next) = (Vec::new(), from);
        loop {
            let range = (keys::health_event(next), keys::health_event(u64::MAX));
            let rows = self.store.scan(&range.0, &range.1, PAGE_EVENTS)?;
            let is_last = rows.len() < PAGE_EVENTS;
            for (key, value) in rows {
                let event: HealthEvent = store::decode(&key, &value)?;
                next = event.number + 1;
                if event.at >= since {
                    events.push(event);
                }
                if events.len() == PAGE_EVENTS {
                    let next = Some(next);
                    return Ok(HealthEvents { events, next });
                }
            }
            if is_last {
                return Ok(HealthEvents { events, next: None });
            }
        }
    }
}
