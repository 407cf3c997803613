//! The gate: everything that CI checks.
//!
//! Unit and end-to-end tests share one build, with debug assertions. `cargo xtask release` tests
//! the shipped program.

use anyhow::{Result, bail};

use crate::build::TestBuild::Gate;
use crate::run::cargo;
use crate::steps::{Lane, Step, Timetable};
use crate::{book, docs, pins, scripts, testing, tools};

const fn step(name: &'static str, run: fn(Lane) -> Result<()>) -> Step {
    Step { name, run }
}

const BUILD: &[Step] = &[step("build-e2e", |_| testing::build_end_to_end())];

const BESIDE_THE_BUILD: &[Step] = &[
    step("format", |lane| lane.run(&mut cargo("fmt --all --check"))),
    step("packages", tools::install_packages),
    step("tools", tools::install_programs),
    step("scripts", scripts::check),
    step("licences", licences),
    step("book", book::check),
];

const END_TO_END: &[Step] = &[step("e2e", |_| testing::end_to_end_of_gate(&[]))];

/// End-to-end tests spend much of their time waiting.
const BESIDE_END_TO_END: &[Step] = &[
    step("build-tests", |lane| lane.run(&mut Gate.everything())),
    step("clippy", |_| Gate.check_lints()),
    step("simulations", |lane| {
        Gate.list("--tests")?;
        lane.run(&mut testing::simulations())
    }),
    step("doc", |lane| lane.run(&mut docs::of_libraries()?)),
];

const UNIT: &[Step] = &[step("unit", |lane| {
    Gate.list("--tests")?;
    lane.run(&mut testing::unit_tests())
})];

pub(crate) fn run(chosen: &[String]) -> Result<()> {
    let all = [BUILD, BESIDE_THE_BUILD, END_TO_END, BESIDE_END_TO_END, UNIT]
        .into_iter()
        .flatten();
    let names: Vec<&str> = all.map(|step| step.name).collect();
    if let Some(unknown) = chosen.iter().find(|name| !names.contains(&name.as_str())) {
        bail!("there is no step {unknown:?}; there are: {}", names.join(", "));
    }
    let mut chosen = chosen.to_vec();
    if chosen.is_empty() || chosen.iter().any(|name| name == "e2e") {
        tools::check_machine()?;
        chosen.extend(chosen.first().map(|_| "build-e2e".to_owned()));
    }
    let timetable = Timetable::new(&chosen);
    let outcome = timetable
        .run(BUILD, Lane::Beside, BESIDE_THE_BUILD)
        .and_then(|()| timetable.run(END_TO_END, Lane::Idle, BESIDE_END_TO_END))
        .and_then(|()| timetable.run(UNIT, Lane::Idle, &[]));
    timetable.print();
    outcome
}

/// Checks all dependencies against deny.toml. Advisories need GitHub: `cargo xtask long deny`.
fn licences(lane: Lane) -> Result<()> {
    if !tools::install_prebuilt(lane, pins::CARGO_DENY) {
        eprintln!("SKIPPED: licences, bans and sources of dependencies; they need: cargo install --locked cargo-deny");
        return Ok(());
    }
    lane.run(&mut cargo("deny --locked check bans licenses sources"))
}
