//! Tests of endpoints over real sockets.
//! They are one program, which is linked once.

mod fairness;
mod hostile;
mod liveness;
mod network;
