//! The interface of every database under test.

use std::fmt;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use super::judge::Found;

/// Time for a database to answer after a start, including its recovery.
pub const ANSWERS_WITHIN: Duration = Duration::from_mins(3);

/// Where a database keeps its files.
#[derive(Clone, Debug)]
pub struct Location {
    /// On the mount: the data.
    pub data: PathBuf,
    /// On the local disk: logs and sockets.
    pub local: PathBuf,
}

/// The connection of one client.
pub trait Client: Send {
    /// Commits transaction `number`. Returns when the database reports that it is durable.
    ///
    /// # Errors
    /// The database did not report that.
    fn commit(&mut self, number: u64) -> Result<(), String>;
}

/// A database: a server and its files, or only files.
pub trait Engine: fmt::Debug {
    fn name(&self) -> &'static str;

    /// Creates an empty database.
    ///
    /// # Errors
    /// What its tools reported.
    fn create(&mut self) -> Result<(), String>;

    /// Starts the database, with any recovery that it needs. Returns when it answers.
    ///
    /// # Errors
    /// It does not start.
    fn start(&mut self) -> Result<(), String>;

    /// # Errors
    /// The database cannot be reached.
    fn connect(&mut self, client: u32) -> Result<Box<dyn Client>, String>;

    /// Sends SIGKILL to all its processes, clients included, without waiting.
    fn kill(&mut self);

    /// Waits until all killed processes are gone.
    ///
    /// # Errors
    /// One of them is still there.
    fn reap(&mut self) -> Result<(), String>;

    /// # Errors
    /// The data cannot be read.
    fn read(&mut self, client: u32) -> Result<Found, String>;

    /// Runs the database's own checks while it is running.
    ///
    /// # Errors
    /// What they found.
    fn verify(&mut self) -> Result<(), String>;

    /// Stops the database in an orderly way, and checks its files if there is a tool for that.
    ///
    /// # Errors
    /// What was found.
    fn verify_at_rest(&mut self) -> Result<(), String>;
}

/// Calls `ask` until it succeeds, the process has ended, or the time is over.
///
/// # Errors
/// The last error of `ask`.
pub fn until_it_answers(
    mut ask: impl FnMut() -> Result<(), String>,
    mut has_ended: impl FnMut() -> bool,
) -> Result<(), String> {
    let began = Instant::now();
    loop {
        match ask() {
            Ok(()) => return Ok(()),
            Err(said) if has_ended() => return Err(format!("it ended: {said}")),
            Err(said) if began.elapsed() > ANSWERS_WITHIN => return Err(format!("it does not answer: {said}")),
            Err(_) => thread::sleep(Duration::from_millis(100)),
        }
    }
}
