//! End-to-end tests with real processes, real mounts and ordinary tools.
//!
//! They are one program, so that shared code is compiled once. Each runs in a process of its own,
//! beside others; `.config/nextest.toml` says how many.
#![allow(
    clippy::fn_params_excessive_bools,
    clippy::too_many_lines,
    reason = "rules for the product"
)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::large_stack_arrays,
    reason = "a test fails by panicking"
)]

mod acknowledged;
mod acls;
mod administration;
mod api;
mod appends;
mod attacks;
mod audit;
mod bad_days;
mod bad_input;
mod by_hand;
mod caches;
mod clocks;
mod condemned;
mod conflicts;
mod costs;
mod credentials;
mod detection;
mod everyday;
mod evidence;
mod exhaustion;
mod existing;
mod exports;
mod faults;
mod fresh_attributes;
mod full_disk;
mod fuzz;
mod gate;
mod growing;
mod health;
mod holds;
mod holes;
mod import;
mod interface;
mod kernel;
mod keys;
mod killed;
mod levels;
mod linux_files;
mod locks;
mod logs;
mod lost_mounts;
mod lost_power;
mod lost_power_overwrites;
mod machines;
mod manual;
mod mappings;
mod members;
mod metadata_disks;
mod metadata_full;
mod metrics;
mod mocks;
mod mount_options;
mod moved;
mod nodes;
mod observe;
mod ordinary_users;
mod overlay;
mod page_caches;
mod panics;
mod paused;
mod peers;
mod planner;
mod ports;
mod power_overwrites;
mod programs;
mod registers;
mod releases;
mod rot;
mod sessions;
mod sharing;
mod sqlite;
mod statements;
mod suites;
mod tokens;
mod trash;
mod upgrades;
mod users;
mod volumes;
