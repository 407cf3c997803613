//! Certificates, join tokens and log-ins.

pub mod cert;
pub mod entrance;
pub mod login;
pub mod tokens;
