//! Runs the steps of the gate in two lanes, and records how long each took.

use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::run::{describe, root, run};

pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) run: fn(Lane) -> Result<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    Front,
    /// Shows its output only after a failure, so that the two lanes do not mix theirs.
    Beside,
    /// The same, and gets only the processor time that the front leaves.
    Idle,
}

impl Lane {
    pub(crate) fn run(self, command: &mut Command) -> Result<()> {
        match self {
            Self::Front => run(command),
            Self::Beside => run_quietly(&describe(command), command),
            Self::Idle => {
                let mut idle = Command::new("setsid");
                idle.args(["--wait", "sh"]).arg(root().join("xtask/idle.sh"));
                idle.arg(command.get_program()).args(command.get_args());
                idle.current_dir(command.get_current_dir().unwrap_or(".".as_ref()));
                for (name, value) in command.get_envs() {
                    match value {
                        Some(value) => idle.env(name, value),
                        None => idle.env_remove(name),
                    };
                }
                run_quietly(&describe(command), &mut idle)
            }
        }
    }
}

fn run_quietly(line: &str, command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("{line} does not start"))?;
    let said = [output.stderr, output.stdout].concat();
    ensure!(
        output.status.success(),
        "{line} failed ({}):\n{}",
        output.status,
        String::from_utf8_lossy(&said)
    );
    Ok(())
}

struct Row {
    name: &'static str,
    lane: Lane,
    began: Duration,
    took: Duration,
    is_ok: bool,
}

pub(crate) struct Timetable<'a> {
    /// The names of the steps to run. Empty: all.
    chosen: &'a [String],
    start: Instant,
    rows: Mutex<Vec<Row>>,
}

impl<'a> Timetable<'a> {
    pub(crate) fn new(chosen: &'a [String]) -> Self {
        Self {
            chosen,
            start: Instant::now(),
            rows: Mutex::default(),
        }
    }

    /// Runs `front` and `others` at the same time, each up to its first failure.
    pub(crate) fn run(&self, front: &[Step], lane: Lane, others: &[Step]) -> Result<()> {
        thread::scope(|scope| {
            let others = scope.spawn(|| self.run_lane(lane, others));
            let front = self.run_lane(Lane::Front, front);
            match (
                front,
                others.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            ) {
                (Err(front), Err(other)) => bail!("{other:#}\n{front:#}"),
                (front, other) => front.and(other),
            }
        })
    }

    fn run_lane(&self, lane: Lane, steps: &[Step]) -> Result<()> {
        let is_chosen = |step: &&Step| self.chosen.is_empty() || self.chosen.iter().any(|name| name == step.name);
        for step in steps.iter().filter(is_chosen) {
            let began = self.start.elapsed();
            let outcome = (step.run)(lane);
            let row = Row {
                name: step.name,
                lane,
                began,
                took: self.start.elapsed().saturating_sub(began),
                is_ok: outcome.is_ok(),
            };
            eprintln!("== {}: {} after {}", row.name, verdict(&row), minutes(row.took));
            self.rows.lock().unwrap_or_else(PoisonError::into_inner).push(row);
            outcome.context(step.name)?;
        }
        Ok(())
    }

    pub(crate) fn print(self) {
        let mut rows = self.rows.into_inner().unwrap_or_else(PoisonError::into_inner);
        rows.sort_by_key(|row| row.began);
        eprintln!("\n{:<14} {:<7} {:>6} {:>6}", "STEP", "LANE", "BEGAN", "TOOK");
        for row in &rows {
            let lane = format!("{:?}", row.lane).to_lowercase();
            eprintln!(
                "{:<14} {lane:<7} {:>6} {:>6}  {}",
                row.name,
                minutes(row.began),
                minutes(row.took),
                verdict(row)
            );
        }
        eprintln!("{:<29} {:>6}", "total", minutes(self.start.elapsed()));
    }
}

const fn verdict(row: &Row) -> &'static str {
    if row.is_ok { "ok" } else { "FAILED" }
}

fn minutes(time: Duration) -> String {
    format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::command;

    #[test]
    fn a_failure_in_either_lane_fails_the_whole_and_ends_that_lane() {
        let step = |name, run| Step { name, run };
        let good = || [step("good", |_| Ok(()))];
        let bad = || [step("bad", |_| bail!("why")), step("later", |_| panic!("it runs"))];
        for (front, others) in [(&good()[..], &bad()[..]), (&bad(), &good())] {
            let error = Timetable::new(&[]).run(front, Lane::Idle, others).unwrap_err();
            assert_eq!(format!("{error:#}"), "bad: why");
        }
    }

    #[test]
    fn an_idle_command_keeps_its_environment_and_its_failure() {
        let mut shell = command("sh", "-c");
        shell.arg("echo $WORD; chrt -p $$; exit 3").env("WORD", "two words");
        let said = Lane::Idle.run(&mut shell).unwrap_err().to_string();
        assert!(
            said.contains("status: 3") && said.contains("two words\n") && said.contains("SCHED_IDLE"),
            "{said}"
        );
    }
}
