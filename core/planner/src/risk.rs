//! Ranks nodes by the risk that they bring the system down.

use serde::Serialize;

use crate::class::FailureClass;
use crate::figures::Share;

/// What the risk of a node depends on.
#[derive(Clone, Debug, PartialEq, Serialize, schemars::JsonSchema)]
pub struct Subject {
    pub name: String,
    pub failure: FailureClass,
    /// Stands for the probability of a failure: a loaded node fails first.
    pub cpu_load: Share,
    /// How much depends on the node. Above zero; 1 is usual.
    pub criticality: f64,
    /// How many nodes must fail until its work stops. At least 1.
    pub redundancy: usize,
}

impl Subject {
    #[must_use]
    pub fn risk(&self) -> f64 {
        self.failure.severity() * self.cpu_load.get() * self.criticality / self.redundancy.max(1) as f64
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Low,
    Medium,
    High,
    Critical,
}

impl Level {
    /// Where each level begins, the highest first. For comparison: a node that crashes at full
    /// load, with nothing to replace it and the usual criticality, has the risk 7.
    pub const FROM: [(f64, Self); 3] = [(6.0, Self::Critical), (3.5, Self::High), (3.0, Self::Medium)];

    #[must_use]
    pub fn of(risk: f64) -> Self {
        let level = Self::FROM.iter().find(|(from, _)| risk >= *from);
        level.map_or(Self::Low, |&(_, level)| level)
    }

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
            Self::Critical => "critical",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, schemars::JsonSchema)]
pub struct Ranked {
    pub rank: usize,
    pub risk: f64,
    pub level: Level,
    #[serde(flatten)]
    pub subject: Subject,
}

/// The riskiest first; nodes of equal risk by name.
#[must_use]
pub fn rank(subjects: Vec<Subject>) -> Vec<Ranked> {
    let mut rated: Vec<(f64, Subject)> = subjects.into_iter().map(|subject| (subject.risk(), subject)).collect();
    rated
        .sort_by(|(risk, one), (other_risk, other)| other_risk.total_cmp(risk).then_with(|| one.name.cmp(&other.name)));
    let ranked = (1..).zip(rated).map(|(rank, (risk, subject))| Ranked {
        rank,
        risk,
        level: Level::of(risk),
        subject,
    });
    ranked.collect()
}
