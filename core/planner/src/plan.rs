//! How many replicas each class of failures needs.

use serde::Serialize;

use crate::availability::{Availability, Domain, k_of_n, unavailability};
use crate::class::FailureClass;
use crate::figures::Share;
use crate::repair::{Crews, Repair};

/// Most failures at once for which a deployment is considered. More replicas than that cost more
/// than better nodes.
const MAX_TOLERATED: usize = 10;

/// Replicas for one class of failures.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Deployment {
    pub failure: FailureClass,
    /// How many replicas may fail at the same time.
    pub tolerated: usize,
    pub replicas: usize,
    /// How many of them must be up.
    pub quorum: usize,
}

impl Deployment {
    #[must_use]
    pub const fn new(failure: FailureClass, tolerated: usize) -> Self {
        Self {
            failure,
            tolerated,
            replicas: failure.replicas(tolerated),
            quorum: failure.quorum(tolerated),
        }
    }

    /// The smallest one that meets the target. `None`: not even ten failures tolerated at once
    /// suffice, so the nodes themselves must be better.
    #[must_use]
    pub fn for_target(failure: FailureClass, node: Availability, target: Availability) -> Option<Self> {
        let mut deployments = (1..=MAX_TOLERATED).map(|tolerated| Self::new(failure, tolerated));
        deployments.find(|deployment| deployment.availability(node).meets(target))
    }

    /// With nodes that fail independently, and each repaired at once.
    #[must_use]
    pub fn availability(&self, node: Availability) -> Availability {
        k_of_n(self.quorum, self.replicas, node)
    }

    /// If one node is repaired after the other.
    #[must_use]
    pub fn with_one_crew(&self, nodes: Repair) -> Availability {
        let repair = Repair {
            crews: Crews::One,
            ..nodes
        };
        repair.k_of_n(self.quorum, self.replicas)
    }

    /// If all replicas are in one rack, which causes the share `beta` of their downtime.
    #[must_use]
    pub fn in_one_rack(&self, node: Availability, beta: Share) -> Availability {
        unavailability(&[Domain::new(self.replicas, node, beta)], self.quorum)
    }
}

/// How often each of `count` nodes must be up, so that `needed` of them are up as often as `target`
/// wants.
#[must_use]
pub fn availability_needed(needed: usize, count: usize, target: Availability) -> Availability {
    // The more often a node is down, the more often the group is, so halving finds the border.
    let (mut enough, mut too_much) = (0.0, 1.0);
    for _ in 0..100 {
        let middle = f64::midpoint(enough, too_much);
        if k_of_n(needed, count, Availability::from_down(middle)).meets(target) {
            enough = middle;
        } else {
            too_much = middle;
        }
    }
    Availability::from_down(enough)
}
