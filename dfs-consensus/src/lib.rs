//! Consensus: one ordered stream of commands, the same on every metadata server.
//!
//! The service sees only [`Consensus`]: command bytes in, outcome bytes out, and a barrier for
//! reads. The engine behind it (Raft) never interprets a command. Invariant: a command is answered
//! only after a quorum has it on disk and this server has applied it. Every server applies a prefix
//! of the same history.
//!
//! The [`log`] provides durability. The state machine may lose what it applied; it is then restored
//! from the log or a snapshot ([`snapshot`]). So a [`StateMachine`] only has to store its position
//! atomically with its data.
#![cfg_attr(
    test,
    allow(
        clippy::fn_params_excessive_bools,
        clippy::disallowed_methods,
        reason = "rules for the product"
    )
)]

mod byzantine;
pub mod clocks;
mod confirm;
mod conversion;
#[cfg(test)]
mod decoders;
mod directory;
mod elections;
mod engine;
mod error;
mod hearing;
mod joining;
mod leadership;
mod links;
mod listening;
pub mod log;
mod machine;
mod network;
mod options;
mod patience;
mod peers;
mod queues;
mod raft;
mod recovery;
mod relief;
mod replaced;
pub mod room;
mod small;
mod snapshot;
mod spares;
mod standing;
mod state_machine;
#[cfg(test)]
mod tests;
mod types;

pub use byzantine::{ByzantineConsensus, Conviction, Reply, apply_block};
pub use confirm::HEARTBEAT_EVERY_MS;
pub use conversion::{Mode, found_from_state, replay};
pub use engine::{Consensus, ConsensusStatus, Endorser, Leadership, SelfReport, ServiceReport};
pub use error::{ConsensusError, LogError};
pub use network::{Transport, is_bulk};
pub use options::RaftOptions;
pub use patience::very_patiently;
pub use peers::BetweenServers;
pub use raft::RaftConsensus;
pub use recovery::reset_for_rebuild;
pub use replaced::RequiredIssues;
pub use state_machine::{MachineError, RowSink, RowSource, Seal, SealRun, StateMachine};
pub use types::MAX_COMMAND_SIZE_BYTES;
