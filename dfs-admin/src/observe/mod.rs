//! What processes remember of their recent work (docs/internals/processes.md).

pub mod history;
pub mod rows;
pub mod sources;
pub mod top;
pub mod traces;
pub mod tree;
pub mod why;
