//! One thing that is wrong, and how the metadata group records it.

use dfs_common::wire::PROTOCOL_VERSION;
use dfs_common::wire::health::Muted;
use dfs_common::{HealthCode, Problem};
use serde::Serialize;

use super::explain::explain;
use super::severity::Health;

/// Something that is wrong, or that needs attention in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct Finding {
    #[schemars(with = "String")]
    pub code: HealthCode,
    pub severity: Health,
    /// The server, mount or chain that has it. Empty: the cluster.
    pub subject: String,
    /// What is wrong, with the names of what is concerned.
    pub detail: String,
    /// The same as `detail`, for programs that know it by this name.
    what: String,
    /// What to do about it.
    pub remedy: String,
    /// For how much longer it is muted. `None`: it is not muted.
    pub muted_seconds: Option<u32>,
    /// The finding of which this one is a consequence. That one has no cause of its own.
    pub caused_by: Option<Cause>,
}

/// Names a finding.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, schemars::JsonSchema)]
pub struct Cause {
    #[schemars(with = "String")]
    pub code: HealthCode,
    pub subject: String,
}

impl Finding {
    #[must_use]
    pub fn new(code: HealthCode, subject: impl Into<String>, detail: String, remedy: String) -> Self {
        Self {
            code,
            severity: explain(code).severity,
            subject: subject.into(),
            what: detail.clone(),
            detail,
            remedy,
            muted_seconds: None,
            caused_by: None,
        }
    }

    /// Its cause, or itself if it has none.
    #[must_use]
    pub fn root(&self) -> Cause {
        self.caused_by.clone().unwrap_or_else(|| Cause {
            code: self.code,
            subject: self.subject.clone(),
        })
    }

    /// The asker adds this, since programs of the release before could not read it in a status.
    #[must_use]
    pub fn open_upgrade(protocol: u32) -> Option<Self> {
        let detail = format!("the upgrade from protocol {protocol} to {PROTOCOL_VERSION} is not finalized");
        let remedy = "upgrade what dfs upgrade status lists, then: dfs upgrade finalize".to_owned();
        (protocol < PROTOCOL_VERSION).then(|| Self::new(HealthCode::UpgradeOpen, "", detail, remedy))
    }

    /// No metadata server can report this, since only a leader knows the status.
    #[must_use]
    pub fn no_leader() -> Self {
        let remedy = "start metadata servers until two of three (in Byzantine mode, three of four) run and reach \
                      each other: dfs machine start on their machines; for the log: journalctl -u dfs@meta-N. \
                      If too many are lost for good, on a machine that is left: dfs recover";
        let detail = "the metadata servers have no leader";
        Self::new(HealthCode::NoLeader, "", detail.to_owned(), remedy.to_owned())
    }

    pub(super) fn mute(&mut self, muted: &[Muted]) {
        let found = muted.iter().find(|muted| muted.code == self.code);
        self.muted_seconds = found.map(|muted| muted.seconds_left);
    }
}

impl Health {
    /// The worst of these findings. Muted ones do not count.
    #[must_use]
    pub fn of(findings: &[Finding]) -> Self {
        let counted = findings.iter().filter(|finding| finding.muted_seconds.is_none());
        counted.map(|finding| finding.severity).max().unwrap_or(Self::Ok)
    }
}

/// Most problems that the metadata group records at a time.
pub const PROBLEMS_MAX: usize = 1_000;

/// Longest subject and detail that it records.
const SUBJECT_MAX_BYTES: usize = 200;
const DETAIL_MAX_BYTES: usize = 500;

/// The findings in the form in which the metadata group records them. Consequences come last, so
/// that they crowd out no cause.
#[must_use]
pub fn problems(findings: &[Finding]) -> Vec<Problem> {
    let cut = |text: &str, max| text[..text.floor_char_boundary(max)].to_owned();
    let (causes, consequences): (Vec<_>, Vec<_>) = findings.iter().partition(|it| it.caused_by.is_none());
    causes
        .into_iter()
        .chain(consequences)
        .take(PROBLEMS_MAX)
        .map(|finding| Problem {
            code: finding.code,
            subject: cut(&finding.subject, SUBJECT_MAX_BYTES),
            detail: cut(&finding.detail, DETAIL_MAX_BYTES),
        })
        .collect()
}
