//! Attacks a development cluster, and reports how others are affected.
//!
//! ```console
//! $ dfs dev up /mnt
//! $ attack ~/.local/share/dfs/dev strangers handshakes      # one after the other
//! $ attack ~/.local/share/dfs/dev --together --seconds 600  # all of them
//! ```

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use dfs_tests::attack::{Attack, Bystander, Outcome, Target, under_load, wage};

/// Attacks a development cluster, and reports how others are affected. Needs root.
#[derive(Parser)]
struct Options {
    /// Directory of the cluster, which must be running and mounted.
    data: PathBuf,
    /// The attacks; if none is named, all but writes, reads and creates.
    attacks: Vec<Attack>,
    /// Duration of each attack.
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Size of the attacks, in percent of the full size.
    #[arg(long, default_value_t = 100)]
    percent: usize,
    /// Run the attacks at the same time, not one after the other.
    #[arg(long)]
    together: bool,
    /// Also run the mixed load of the fault runs on two mounts, and check that nothing is lost.
    #[arg(long)]
    load: bool,
    /// How long the user's work is measured before an attack.
    #[arg(long, default_value_t = 10)]
    seconds_before: u64,
    /// Be the user whose work is measured, in the given directory.
    #[arg(long, hide = true)]
    bystander: bool,
}

fn report(outcome: &Outcome) -> bool {
    println!("  before  {}\n  during  {}", outcome.before, outcome.during);
    println!(
        "  p99 is {:.1} times as high",
        outcome.during.p99.div_duration_f64(outcome.before.p99)
    );
    for error in outcome.during.errors.iter().take(5) {
        println!("          {error}");
    }
    for (attack, told) in &outcome.told {
        match told {
            Ok(what) => println!("  {attack:?}: {what}"),
            Err(what) => println!("  {attack:?} SUCCEEDED: {what}"),
        }
    }
    for (name, (memory, descriptors)) in &outcome.peaks {
        println!("  {name:<10} {memory:>6} MiB {descriptors:>6} descriptors at most");
    }
    match outcome.healthy_after {
        Some(after) => println!("  healthy {:.1} s after the end", after.as_secs_f64()),
        None => println!("  NOT HEALTHY afterwards"),
    }
    outcome.during.errors.is_empty()
        && outcome.told.iter().all(|(_, told)| told.is_ok())
        && outcome.healthy_after.is_some()
}

fn holdings(target: &Target) -> anyhow::Result<()> {
    for process in target.processes()? {
        let (memory, descriptors) = process.holds();
        println!("  {:<10} {memory:>6} MiB {descriptors:>6} descriptors", process.name);
    }
    println!("  logs       {:>6.1} MiB", target.logged_mib());
    Ok(())
}

/// Returns whether the cluster withstood the attacks.
fn attack(target: &Target, options: &Options) -> anyhow::Result<bool> {
    let chosen = if options.attacks.is_empty() {
        &Attack::HOSTILE[..]
    } else {
        &options.attacks
    };
    let sized: Vec<_> = chosen
        .iter()
        .map(|&attack| (attack, (attack.full_size() * options.percent / 100).max(1)))
        .collect();
    let together = if options.together { sized.len() } else { 1 };
    let mut held = true;
    println!("what the servers hold before:");
    holdings(target)?;
    let [before, during] = [options.seconds_before, options.seconds].map(Duration::from_secs);
    for attacks in sized.chunks(together) {
        println!("{attacks:?}");
        held &= report(&wage(target, attacks, before, during)?);
    }
    println!("what the servers hold afterwards:");
    holdings(target)?;
    Ok(held)
}

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    if options.bystander {
        return Bystander::serve(&options.data).map(|()| ExitCode::SUCCESS);
    }
    let target = Target::new(&options.data)?;
    let held = if options.load {
        let (held, found) = under_load(&target, || attack(&target, &options))?;
        for line in found.lines.iter().chain(&found.failures) {
            println!("{line}");
        }
        held? && found.failures.is_empty()
    } else {
        attack(&target, &options)?
    };
    Ok(if held { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
