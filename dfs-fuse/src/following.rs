//! Puts the requests of a program into a trace that somebody else has begun (`dfs trace run`).
//!
//! A system call carries no trace context. So a process asks the mount to follow it, and the mount
//! finds its descendants by their parents. It does not read their environment: that takes a lock
//! which a page fault on this very mount may hold.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use dfs_common::Trace;
use parking_lot::Mutex;

use crate::processes::field;

const FOLLOWED_MAX: usize = 16;

/// Threads whose ancestors are remembered.
const KNOWN_MAX: usize = 4_096;

const ANCESTORS_MAX: usize = 32;

/// Without it, a request pays nothing more than reading this.
static FOLLOWS_ANY: AtomicBool = AtomicBool::new(false);

static STATE: Mutex<State> = Mutex::new(State {
    followed: BTreeMap::new(),
    known: BTreeMap::new(),
});

struct State {
    followed: BTreeMap<u32, Trace>,
    known: BTreeMap<u32, Option<Trace>>,
}

/// Follows until it is dropped.
#[derive(Debug)]
pub struct Follower(u32);

impl Follower {
    /// `None`: too many processes are followed, or this one is already.
    pub fn start(pid: u32, trace: Trace) -> Option<Self> {
        let mut state = STATE.lock();
        if state.followed.len() >= FOLLOWED_MAX || state.followed.contains_key(&pid) {
            return None;
        }
        state.followed.insert(pid, trace);
        state.known.clear();
        FOLLOWS_ANY.store(true, Ordering::Relaxed);
        Some(Self(pid))
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let mut state = STATE.lock();
        state.followed.remove(&self.0);
        state.known.clear();
        FOLLOWS_ANY.store(!state.followed.is_empty(), Ordering::Relaxed);
    }
}

pub(crate) fn trace_of(thread: u32) -> Option<Trace> {
    if !FOLLOWS_ANY.load(Ordering::Relaxed) {
        return None;
    }
    let mut state = STATE.lock();
    if let Some(&known) = state.known.get(&thread) {
        return known;
    }
    let mut ancestors = std::iter::successors(parent(thread), |&pid| parent(pid)).take(ANCESTORS_MAX);
    let found = ancestors.find_map(|pid| state.followed.get(&pid).copied());
    if state.known.len() >= KNOWN_MAX {
        state.known.clear();
    }
    state.known.insert(thread, found);
    found
}

fn parent(thread: u32) -> Option<u32> {
    // procfs answers from memory, so this does not block.
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    field(&status, "PPid")?.parse().ok()
}
