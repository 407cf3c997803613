//! Which node is most likely to bring the system down, what stops when it fails, and how many
//! replicas a target needs. Pure. docs/guides/planner.md explains the formulas and names their
//! sources.
//!
//! What a failure does to a chain is never modelled here. The planner takes nodes away and asks the
//! functions that the metadata group itself uses: `next_chain`, `apply` and `plan_moves` of
//! dfs-chain, and `majority` of dfs-common. So a forecast cannot differ from what happens.
#![cfg_attr(test, allow(clippy::fn_params_excessive_bools, reason = "rules for the product"))]
#![deny(clippy::disallowed_types)]

mod availability;
mod change;
mod class;
mod copies;
mod figures;
mod group;
pub mod live;
mod plan;
mod repair;
mod risk;
mod schemes;
mod system;
mod topology;

pub use availability::{Availability, Domain, k_of_n, unavailability};
pub use change::{Change, Forecast, Goal, changes};
pub use class::FailureClass;
pub use copies::{Copies, Disks};
pub use figures::{Hours, Share, WrongFigure};
pub use group::{Impact, Part};
pub use live::{LiveNode, LoadSource};
pub use plan::{Deployment, availability_needed};
pub use repair::{Crews, Repair};
pub use risk::{Level, Ranked, Subject, rank};
pub use schemes::{SchemeForecast, schemes};
pub use system::{Loss, STORAGE, Stop, System};
pub use topology::{Node, Position, Topology, WrongTopology};

/// A topology file to start from.
pub const EXAMPLE: &str = include_str!("../example.toml");
