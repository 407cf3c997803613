//! The replicated state: it takes commands and returns their outcomes, the same on every server.
//!
//! One thread applies commands, many read. A batch of commands becomes one batch of the store,
//! together with its position in the log. So after a crash, the state is exactly the one at some
//! position. Readers take a lock that the applier holds only while it commits. So they see whole
//! batches, and do not wait while the applier computes a command.
//!
//! The state decides nothing by itself: commands contain their time, and a command that cannot be
//! carried out has an outcome that says so. [`State::apply`] fails only on errors of the store.
//! After such an error, the state must not be used.

mod abandoned;
mod accounts;
mod applier;
mod apply;
mod audit;
mod byzantine;
mod changes;
mod cluster;
mod confined;
mod conflicts;
mod events;
mod export;
mod file_keys;
mod files;
mod gateways;
mod health;
mod holds;
mod import;
mod inline;
mod key_servers;
mod limits;
mod listing;
mod machine;
mod once;
mod people;
mod principals;
mod readable;
mod reads;
mod recovery;
mod refusal;
mod rehearsal;
mod removals;
mod revoked;
mod routing_rows;
mod rows;
mod sessions;
mod shadow;
mod snapshots;
mod spilled;
mod tiering;
mod token_index;
mod tokens;
mod trail;
mod trash;
mod upgrade;
mod usage;
mod user_index;
mod users;
mod volumes;

#[cfg(test)]
mod tests;

pub use byzantine::Conversions;
pub use conflicts::Paths;
pub use export::{Export, Sink};
pub use health::HealthRow;
pub use limits::NearLimit;
pub use machine::{Counts, State};
pub use recovery::Recovery;
pub use rows::{FORMAT_VERSION, Orphan, PAGE_ROWS};
pub use sessions::{SessionInfo, SessionsVersion};
pub use tokens::Reader;
pub use users::Sender;
