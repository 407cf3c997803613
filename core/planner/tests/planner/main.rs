//! Tests of the planner against references, properties and simulations.
//! They are one program, which is linked once.

mod golden;
mod live;
mod properties;
mod references;
mod simulated;
