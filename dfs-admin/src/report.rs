//! What an operation says while it runs. That goes to the terminal, unless a [`Transcript`]
//! records it for a caller who has none.

use std::sync::Arc;

use dfs_command::output;
use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Serialize;

/// A long job keeps its last notes.
const NOTES_MAX: usize = 200;

tokio::task_local! { static TRANSCRIPT: Transcript; }

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Stage {
    pub what: String,
    pub done: u64,
    /// In the same unit as `done`. 0: it is not known.
    pub total: u64,
}

/// Clones share their contents.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    notes: Arc<Mutex<Vec<String>>>,
    stage: Arc<Mutex<Option<Stage>>>,
    next_page: Arc<Mutex<Option<String>>>,
}

impl Transcript {
    pub fn record<F: Future>(&self, work: F) -> impl Future<Output = F::Output> {
        TRANSCRIPT.scope(self.clone(), work)
    }

    pub fn notes(&self) -> Vec<String> {
        self.notes.lock().clone()
    }

    pub fn stage(&self) -> Option<Stage> {
        self.stage.lock().clone()
    }

    /// Where the list in the answer goes on, if it does.
    pub fn next_page(&self) -> Option<String> {
        self.next_page.lock().clone()
    }

    fn add(&self, text: &str) {
        let mut notes = self.notes.lock();
        if notes.len() == NOTES_MAX {
            notes.remove(0);
        }
        notes.push(text.to_owned());
    }
}

pub(crate) fn is_recorded() -> bool {
    TRANSCRIPT.try_with(|_| ()).is_ok()
}

/// A warning or a hint.
pub(crate) fn note(text: &str) {
    TRANSCRIPT
        .try_with(|it| it.add(text))
        .unwrap_or_else(|_| output::complain(text));
}

/// The list in the answer goes on after this cursor.
pub(crate) fn next_page(cursor: String) {
    match TRANSCRIPT.try_with(Transcript::clone) {
        Ok(transcript) => *transcript.next_page.lock() = Some(cursor),
        Err(_) => output::complain(&format!("there may be more; to go on, add: --after {cursor}")),
    }
}

/// A part of the work is done, and stays done if the rest fails.
pub(crate) fn step(text: &str) {
    TRANSCRIPT
        .try_with(|it| it.add(text))
        .unwrap_or_else(|_| output::line(text));
}

/// On a terminal it is a bar, which vanishes when this is dropped.
#[derive(Debug)]
pub struct Progress(ProgressBar);

impl Progress {
    pub fn new(what: &str) -> Self {
        let style = ProgressStyle::with_template("{msg} {wide_bar} {percent:>3} %, {eta} left");
        let bar = if is_recorded() {
            ProgressBar::hidden()
        } else {
            ProgressBar::new(1)
        };
        Self(
            bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
                .with_message(what.to_owned()),
        )
    }

    pub fn show(&self, done: u64, total: u64) {
        let what = self.0.message();
        let _ = TRANSCRIPT.try_with(|it| *it.stage.lock() = Some(Stage { what, done, total }));
        if total == 0
            && let Ok(style) = ProgressStyle::with_template("{msg}: {human_pos}")
        {
            self.0.set_style(style);
        }
        self.0.set_length(total);
        self.0.set_position(done);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
