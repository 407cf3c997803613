//! A user who works on the mount during an attack, and how long that work takes.
//!
//! The user has a process of their own. In the attackers' process, they would also wait for its
//! memory allocator and for the programs that it starts.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use serde::{Deserialize, Serialize};

use crate::actors::Actor;
use crate::process::harness_binary;

/// The user's process, as its parent sees it.
#[derive(Debug)]
pub struct Bystander {
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl Bystander {
    /// Returns when the work has begun.
    pub(super) fn start(mount: &Path) -> anyhow::Result<Self> {
        let mut command = Command::new(harness_binary("attack"));
        command.arg("--bystander").arg(mount);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let answers = BufReader::new(child.stdout.take().context("no pipe")?);
        let mut bystander = Self { child, answers };
        bystander.take()?;
        Ok(bystander)
    }

    /// What was measured since the last call.
    pub(super) fn take(&mut self) -> anyhow::Result<Felt> {
        writeln!(self.child.stdin.as_ref().context("no pipe")?)?;
        let mut line = String::new();
        self.answers.read_line(&mut line)?;
        serde_json::from_str(&line).context("the bystander has died")
    }

    /// The process itself. It answers each line of its input with its measurements.
    pub fn serve(mount: &Path) -> anyhow::Result<()> {
        let work = Work::start(mount)?;
        for _ in io::stdin().lines().map_while(Result::ok) {
            writeln!(io::stdout(), "{}", serde_json::to_string(&work.take())?)?;
        }
        Ok(())
    }
}

impl Drop for Bystander {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.child.wait();
    }
}

/// Creates, writes, syncs, renames and removes files, and reads past the kernel's cache.
#[derive(Debug)]
struct Work {
    took: Arc<Mutex<Vec<Duration>>>,
    worker: Actor,
    reader: Actor,
}

/// How long a unit of work took: a file created, written, synced, renamed and removed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Felt {
    pub done: usize,
    pub median: Duration,
    pub p99: Duration,
    pub longest: Duration,
    pub errors: Vec<String>,
}

impl fmt::Display for Felt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |time: Duration| time.as_secs_f64() * 1_000.0;
        write!(
            f,
            "{} files, median {:.1} ms, p99 {:.1} ms, longest {:.0} ms, {} errors",
            self.done,
            ms(self.median),
            ms(self.p99),
            ms(self.longest),
            self.errors.len()
        )
    }
}

impl Work {
    fn start(mount: &Path) -> io::Result<Self> {
        let at = mount.join(format!("bystander-{}", std::process::id()));
        fs::create_dir_all(&at)?;
        let reader = Actor::reader(&at)?;
        let took: Arc<Mutex<Vec<Duration>>> = Arc::default();
        let noted = Arc::clone(&took);
        let worker = Actor::start(move |number| {
            let begun = Instant::now();
            let (new, old) = (at.join(format!("new-{number}")), at.join("old"));
            let mut file = File::create(&new)?;
            file.write_all(&[7; 4_096])?;
            file.sync_all()?;
            fs::rename(&new, &old)?;
            fs::remove_file(&old)?;
            noted
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(begun.elapsed());
            Ok(())
        });
        Ok(Self { took, worker, reader })
    }

    /// What was measured since the last call.
    fn take(&self) -> Felt {
        let mut took = std::mem::take(&mut *self.took.lock().unwrap_or_else(PoisonError::into_inner));
        took.sort_unstable();
        let at = |percent: usize| took.get(took.len() * percent / 100).copied().unwrap_or_default();
        let felt = Felt {
            done: took.len(),
            median: at(50),
            p99: at(99),
            longest: self.worker.longest().max(self.reader.longest()),
            errors: [self.worker.errors(), self.reader.errors()].concat(),
        };
        self.worker.begin();
        self.reader.begin();
        felt
    }
}
