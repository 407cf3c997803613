//! Backups and their repositories (docs/guides/backup.md).

pub mod create;
pub mod problems;
pub mod repository;

pub mod restore;
