//! Users, services, hosts, roles and groups, with their tokens and keys.

pub mod manage;
pub mod roster;
pub mod s3;
pub mod token;
pub mod view;
