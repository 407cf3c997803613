//! Credentials on this machine: joining, logging in, and renewals by hand.

pub mod credentials;
pub mod issuing;
pub mod join;
pub mod login;
