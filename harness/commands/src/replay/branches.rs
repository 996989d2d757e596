//! `duress replay --branch`: the share of futures that still fail, for each moment of a finding.

use duress_checker_api::text;
use duress_engine::Failure;
use duress_engine::real::Batch;
use duress_engine::replay::programs::{ProgramReplay, ProgramRepro};
use duress_engine::simulation::simulator;
use duress_hunt::{BranchPoint, Branches, MachineRepro, branch, trace};

use crate::frontend::engine;
use crate::{console, json};

/// The default numbers of futures. A future of programs takes as long as a whole run.
const MACHINE_FUTURES: u32 = 40;
const PROGRAM_FUTURES: u32 = 10;
/// The width of a full bar, in characters.
const BAR_WIDTH: u32 = 20;
/// The maximum length of a step's description in the plot, in characters.
const MAX_LABEL: usize = 76;

pub(super) fn of_machines(repro: &MachineRepro, futures: Option<u32>) -> Result<Branches, Failure> {
    let futures = futures.unwrap_or(MACHINE_FUTURES);
    branch(simulator(engine()).as_mut(), &repro.case, &repro.property, futures)
        .ok_or_else(|| no_violation(repro.property.name()))
}

pub(super) fn of_programs(
    batch: &Batch<'_>,
    (repro, replay): (&ProgramRepro, &ProgramReplay),
    futures: Option<u32>,
) -> Result<Branches, Failure> {
    let branches = repro.branch(batch, replay, futures.unwrap_or(PROGRAM_FUTURES))?;
    branches.ok_or_else(|| no_violation(repro.checker.as_deref().unwrap_or("a property")))
}

fn no_violation(property: &str) -> Failure {
    Failure::Usage(format!("--branch needs a run that violates {property}, and this one does not; replay it without"))
}

/// The description of a point's step, without its time.
fn label(point: &BranchPoint) -> String {
    let line = trace::line(&point.step);
    let description = line.trim_start().split_once("  ").map_or("", |(_, description)| description);
    description.trim_start_matches("** ").to_owned()
}

pub(super) fn print(Branches { futures, points, certain }: &Branches) {
    println!("Share of {} that fail, from each moment:\n", text::count(*futures as usize, "random future"));
    for (index, point) in points.iter().enumerate() {
        let full = point.failed * BAR_WIDTH / futures;
        let percent = point.failed * 100 / futures;
        let bar = "#".repeat(full as usize) + &".".repeat((BAR_WIDTH - full) as usize);
        let marker = if *certain == Some(index) { '>' } else { ' ' };
        let label: String = label(point).chars().take(MAX_LABEL).collect();
        console::print_unwrapped(&format!("{:>9.4}s {bar} {percent:>3} % {marker} {label}", point.step.at.seconds()));
    }
    match certain {
        None => println!("\nSome futures pass from every moment.\n"),
        Some(0) => println!("\nEvery future fails from the start: the violation depends on no fault or timing.\n"),
        Some(index) => {
            let point = &points[*index];
            println!("\nEvery future fails after this step, at {:.6}s: {}\n", point.step.at.seconds(), label(point));
        }
    }
}

pub(super) fn row(Branches { futures, points, certain }: &Branches) -> json::BranchesRow {
    let moment = |point: &BranchPoint| json::MomentRow {
        at_s: point.step.at.seconds(),
        step: label(point),
        failed: point.failed,
    };
    json::BranchesRow {
        futures: *futures,
        moments: points.iter().map(moment).collect(),
        certain_after: certain.map(|index| moment(&points[index])),
    }
}
