//! The classes of nodes, the rules of tiering, and the reports of the mover.

use std::collections::BTreeMap;

use dfs_common::wire::tiering::{MOVER_SILENT_S, RULE_DIRECTORIES_MAX, RULES_MAX, Rule, TierChange, Tiering};
use dfs_common::{InodeId, Timestamp};

use super::applier::Applier;
use super::machine::State;
use crate::command::Outcome;
use crate::obstacle::OpResult;
use crate::rows::InodeRow;
use crate::store::{self, Rows, Store, StoreError, keys};

/// The texts of a report are kept in a row.
const TEXT_MAX_BYTES: usize = 1_024;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("only a directory can have tiering rules; to move a file: dfs tier move")]
    NoDirectory,
    #[error("there is no such rule; see: dfs tier list")]
    NoRule,
    #[error(
        "a directory has at most {RULES_MAX} tiering rules, and at most {RULE_DIRECTORIES_MAX} directories have some"
    )]
    TooMany,
    #[error("the mover on {0} is at work")]
    OtherMover(String),
    #[error("the mover's report is too long")]
    LongReport,
    #[error("rules move files to this class; see: dfs tier list")]
    HasRules,
}

dfs_common::error_code!(Refusal {
    NoDirectory => NotDirectory,
    NoRule => NotFound,
    TooMany | LongReport => InvalidArgument,
    OtherMover | HasRules => Busy,
});

fn read<R: Rows + ?Sized>(rows: &R) -> Result<Tiering, StoreError> {
    Ok(store::get(rows, &keys::TIERING)?.unwrap_or_default())
}

fn is_directory<R: Rows + ?Sized>(rows: &R, inode: InodeId) -> Result<bool, StoreError> {
    Ok(InodeRow::inspect(rows, inode, |row| row.is_directory() && row.nlink > 0)? == Some(true))
}

fn refuse(why: Refusal) -> OpResult<()> {
    Err(why.into())
}

fn add_rule<R: Rows + ?Sized>(rows: &R, tiering: &mut Tiering, directory: InodeId, rule: Rule) -> OpResult<()> {
    if directory.snapshot().is_some() || !is_directory(rows, directory)? {
        return refuse(Refusal::NoDirectory);
    }
    // Removals leave the rules of their directories behind.
    for other in tiering.rules.keys().copied().collect::<Vec<_>>() {
        if !is_directory(rows, other)? {
            tiering.rules.remove(&other);
        }
    }
    let rules = tiering.rules.entry(directory).or_default();
    match rules.binary_search_by_key(&rule.after_s, |it| it.after_s) {
        Ok(at) => rules[at] = rule,
        Err(at) => rules.insert(at, rule),
    }
    if rules.len() > RULES_MAX || tiering.rules.len() > RULE_DIRECTORIES_MAX {
        return refuse(Refusal::TooMany);
    }
    Ok(())
}

impl<S: Store> Applier<'_, S> {
    pub(super) fn change_tiering(&mut self, change: &TierChange, now: Timestamp) -> Result<Outcome, StoreError> {
        match *change {
            TierChange::GuessClass(node, _) if self.routing.classes.nodes.contains_key(&node) => {
                self.administered(Ok(()))
            }
            TierChange::GuessClass(node, class) | TierChange::SetClass(node, class) => {
                Ok(self.change_routing(|table| dfs_chain::class_node(table, node, class)))
            }
            TierChange::Release(class) => {
                for (directory, rules) in read(&self.rows)?.rules {
                    if rules.iter().any(|it| it.to.class == Some(class)) && is_directory(&self.rows, directory)? {
                        return self.administered(refuse(Refusal::HasRules));
                    }
                }
                Ok(self.change_routing(|table| dfs_chain::release_class(table, class)))
            }
            _ => {
                let done = self.change_rules(change, now);
                self.administered(done)
            }
        }
    }

    fn change_rules(&mut self, change: &TierChange, now: Timestamp) -> OpResult<()> {
        let mut tiering = read(&self.rows)?;
        match *change {
            TierChange::SetClass(..) | TierChange::GuessClass(..) | TierChange::Use(_) | TierChange::Release(_) => {
                return Ok(());
            }
            TierChange::AddRule(directory, rule) => {
                add_rule(&self.rows, &mut tiering, directory, rule)?;
                tiering.changed = now;
            }
            TierChange::RemoveRules(directory, after_s) => {
                let mut rules = tiering.rules.remove(&directory).unwrap_or_default();
                if rules
                    .extract_if(.., |rule| after_s.is_none_or(|it| it == rule.after_s))
                    .count()
                    == 0
                {
                    return refuse(Refusal::NoRule);
                }
                tiering.rules.extend((!rules.is_empty()).then_some((directory, rules)));
                tiering.changed = now;
            }
            TierChange::SetRate(bytes) => tiering.rate_bytes = Some(bytes),
            TierChange::Report(ref report) => {
                let totals = report.running.iter().chain(report.last.iter().map(|(_, it)| it));
                let mut texts = totals.filter_map(|it| it.last_error.as_ref()).chain([&report.host]);
                if texts.any(|text| text.len() > TEXT_MAX_BYTES) {
                    return refuse(Refusal::LongReport);
                }
                if let Some((at, other)) = tiering.mover.filter(|(_, other)| other.session != report.session)
                    && now.nanos.abs_diff(at.nanos) < MOVER_SILENT_S * 1_000_000_000
                    && self.rows.get(&keys::session(other.session))?.is_some()
                {
                    return refuse(Refusal::OtherMover(other.host));
                }
                tiering.mover = Some((now, (**report).clone()));
            }
        }
        self.rows.put(keys::TIERING, store::encode(&tiering)?);
        Ok(())
    }
}

impl<S: Store> State<S> {
    /// Without the rules of directories that are removed.
    pub fn tiering(&self) -> Result<Tiering, StoreError> {
        let _cache = self.cache.read();
        let mut tiering = read(&self.store)?;
        let mut rules = BTreeMap::new();
        for (directory, of_it) in tiering.rules {
            if is_directory(&self.store, directory)? {
                rules.insert(directory, of_it);
            }
        }
        tiering.rules = rules;
        Ok(tiering)
    }
}
