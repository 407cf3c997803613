//! One thing that is wrong, and how the metadata group records it.

use dfs_common::wire::health::Muted;
use dfs_common::{HealthCode, Problem};
use serde::Serialize;

use super::explain::explain;
use super::severity::Health;

/// Something that is wrong, or that needs attention in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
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
        }
    }

    /// No metadata server can report this, since only a leader knows the status.
    #[must_use]
    pub fn no_leader() -> Self {
        let remedy = "start metadata servers until two of three (in Byzantine mode, three of four) run and reach \
                      each other: dfs machine start on their machines; for the log: journalctl -u dfs@meta-N";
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

/// The findings in the form in which the metadata group records them, the worst first.
#[must_use]
pub fn problems(findings: &[Finding]) -> Vec<Problem> {
    let cut = |text: &str, max| text[..text.floor_char_boundary(max)].to_owned();
    let worst = findings.iter().take(PROBLEMS_MAX);
    worst
        .map(|finding| Problem {
            code: finding.code,
            subject: cut(&finding.subject, SUBJECT_MAX_BYTES),
            detail: cut(&finding.detail, DETAIL_MAX_BYTES),
        })
        .collect()
}
