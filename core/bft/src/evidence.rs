//! Finds servers that contradict themselves. Only that can be proven to others.

use std::collections::BTreeMap;

use dfs_common::MetaId;

use crate::group::Group;
use crate::message::{Evidence, Keys, Phase, Signed, Statement};

/// Statements that are remembered. They cover some thousand heights.
const STATEMENTS_MAX: usize = 1 << 15;

const fn slot(signed: &Signed<Statement>) -> (u64, u32, Phase, MetaId) {
    (signed.what.height, signed.what.round, signed.what.phase, signed.by)
}

impl Evidence {
    pub const fn server(&self) -> MetaId {
        self.0[0].by
    }

    /// Whether it proves that the server has equivocated.
    pub fn holds(&self, keys: &dyn Keys) -> bool {
        let [one, other] = &self.0;
        slot(one) == slot(other) && one.what != other.what && one.is_genuine(keys) && other.is_genuine(keys)
    }
}

/// The latest statements whose signatures were checked.
#[derive(Debug, Default)]
pub(crate) struct Statements(BTreeMap<(u64, u32, Phase, MetaId), Signed<Statement>>);

impl Statements {
    pub(crate) fn note(&mut self, signed: Signed<Statement>) {
        if self.0.len() >= STATEMENTS_MAX {
            self.0.pop_first();
        }
        self.0.entry(slot(&signed)).or_insert(signed);
    }

    /// Checks the signature of `signed` only if it contradicts an earlier statement.
    pub(crate) fn contradiction(&self, signed: &Signed<Statement>, group: &Group) -> Option<Evidence> {
        let evidence = Evidence([*self.0.get(&slot(signed))?, *signed]);
        evidence.holds(&*group.keys).then_some(evidence)
    }
}
