//! Tests of whole storage servers. They are in the crate because they look at the state of nodes.

mod in_process;
