//! `replay --search` for real processes and simulated programs.

use std::sync::Arc;
use std::time::Duration;

use duress_artifacts::hunt::store_pages;
use duress_checker_api::Verdict;
use duress_engine::nearby::{NearbyHunt, NearbyRequest};
use duress_engine::scenario::duration;
use duress_engine::{Failure, program};
use duress_hunt::Anomaly;
use duress_scenario::{Scenario, format_duration};

use super::ReplayArgs;
use crate::frontend::engine;
use crate::{console, hunt, json};

/// The value of `--search`, unless that is absent or zero. It is refused for a run without a violation.
pub(super) fn time(args: &ReplayArgs, has_violation: bool) -> Result<Option<Duration>, Failure> {
    let time = args.search.as_ref().map(|text| duration("--search", text)).transpose()?;
    match time.filter(|time| !time.is_zero()) {
        Some(_) if !has_violation => Err(Failure::Usage(format!(
            "--search looks for a recorded violation, and this run has none; `{} hunt` tries other seeds",
            program::name()
        ))),
        time => Ok(time),
    }
}

/// Tries the runs near a repro whose replay has missed its violation.
pub(super) fn search(
    (scenario, anomaly): (&Scenario, Anomaly),
    backend: &str,
    time: Duration,
    args: &ReplayArgs,
) -> Result<NearbyHunt, Failure> {
    if !args.json {
        println!("\nTrying the faults with other seeds, times and loads, for at most {}", format_duration(time));
    }
    let request = NearbyRequest { scenario, anomaly, backend, time, out: &args.out };
    let progress = Arc::default();
    let _spinner = (!args.json).then(|| hunt::live::spinner(Arc::clone(&progress)));
    let nearby = request.run(engine(), progress, &hunt::live::interrupt_on_signal)?;
    store_pages(engine(), &nearby.hunt);
    Ok(nearby)
}

/// Prints the findings, and the verdict of the replay and the search together.
pub(super) fn print(nearby: &NearbyHunt, verdict: Verdict) {
    let NearbyHunt { hunt, .. } = nearby;
    hunt::print_findings(hunt);
    hunt.totals().caveats().iter().for_each(|(label, value)| println!("{label}: {value}"));
    if let Some(file) = nearby.recurrence().and_then(|finding| finding.local.path.as_ref()) {
        console::print_path("\nNew repro", file);
    }
    if let Some(caveat) = nearby.caveat() {
        let name = program::name();
        println!("\n{caveat} A longer --search tries more runs, and `{name} hunt` of the scenario tries other faults.");
    }
    println!("\n{}: {}", verdict.to_string().to_uppercase(), nearby.summary());
}

/// Adds the result of a search to that of its replay.
pub(super) fn add_to(output: &mut json::ReplayOutput, nearby: &NearbyHunt) {
    let (found, totals) = (nearby.recurrence(), nearby.hunt.totals());
    let path = |finding: &duress_hunt::FindingRecord| Some(finding.local.path.as_ref()?.display().to_string());
    let others = totals.findings.iter().filter(|finding| found.is_none_or(|found| !std::ptr::eq(found, *finding)));
    output.summary = format!("{}; {}", output.summary, nearby.summary());
    output.still_occurs = Some(found.is_some());
    output.story = found.map(|finding| finding.counterexample.clone()).or(output.story.take());
    output.search = Some(Some(json::SearchRow {
        runs: totals.runs,
        other: nearby.other_runs(),
        unknown: nearby.unknown_runs(),
        elapsed_s: nearby.hunt.elapsed.as_secs_f64(),
        seed: found.map(|finding| finding.repro_seed),
        repro: found.and_then(path),
        other_repros: others.filter_map(path).collect(),
    }));
}
