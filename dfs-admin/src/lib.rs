//! Administration as a library. The command line, the HTTP API, the console and the CSI controller
//! all call the operations that [`table`] names.
//!
//! An operation takes one request and returns one answer. A request derives its parser from clap,
//! so a flag and a JSON field accept the same values. It never names a file of this machine, apart
//! from a repository of backups. An answer is what `-o json` prints, so its fields are an
//! interface. Whatever an operation has to say on the way goes through [`report`].

pub mod admin;
pub mod audit;
pub mod backup;
pub mod cluster;
pub mod compliance;
pub mod feeds;
pub mod keys;
pub mod machine;
pub mod members;
pub mod messages;
pub mod names;
pub mod namespace;
pub mod observe;
pub mod operation;
pub mod paging;
pub mod paths;
pub mod planner;
pub mod principals;
pub mod report;
pub mod snapshot;
pub mod table;
pub mod tiering;

pub use admin::Admin;
pub use messages::{Empty, NewToken, PathRequest, Receipt};
pub use paths::place::{CLUSTER_PREFIX, Place, Use};
pub use paths::target::Target;
pub use table::Method;
