//! Prints the replay of a repro in the simulator.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use duress_checker_api::text;
use duress_engine::replay::{NearbyReport, ReplayOptions, ReproSource};
use duress_engine::scenario::duration;
use duress_engine::{Failure, exit, replay};
use duress_hunt::{Repro, TraceStep, trace};

use super::{ReplayArgs, branches};
use crate::console;
use crate::frontend::engine;
use crate::json;
use crate::ticker::Ticker;

/// Maximum number of steps in the sequence chart of `--trace`.
const MAX_CHARTED: usize = 2_000;

pub(super) fn replay(repro: &Repro, source: ReproSource, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    args.debug.refuse()?;
    let search = args.search.as_ref().map_or(Ok(ReplayOptions::default().search), |text| duration("--search", text))?;
    let options = ReplayOptions { times: args.times, trace: args.trace, search, out: Some(args.out.clone()) };
    let runs = Arc::new(AtomicU64::new(0));
    let spinner = (!args.json).then(|| show_progress(runs.clone()));
    let report = replay::replay(engine(), repro, source, &options, &|count| runs.store(count, Ordering::Relaxed))?;
    drop(spinner);
    if args.trace {
        show_trace(repro, &report.trace);
    }
    let branches = args.branch.map(|futures| branches::of_machines(repro, futures)).transpose()?;
    if args.json {
        let result = json::ReplayOutput {
            verdict: Some(report.verdict),
            property: repro.property.name().to_string(),
            summary: report.summary.to_string(),
            explanation: Some(report.explanation.clone()),
            story: Some(report.counterexample.clone()),
            times: Some(args.times),
            same_run: Some(report.same_run),
            why_another: Some(report.difference.as_ref().map(ToString::to_string)),
            trace_hash: Some(format!("{:016x}", report.trace_hash)),
            written_by: Some(repro.version.to_string()),
            still_occurs: Some(report.still_occurs),
            search: Some(report.search.as_ref().map(search_json)),
            branches: branches.as_ref().map(branches::row),
            ..Default::default()
        };
        console::json(Some(&repro.case.scenario), &result);
    } else {
        branches.iter().for_each(branches::print);
        println!("{report}");
    }
    Ok(exit::code_for(report.verdict))
}

fn show_progress(searched: Arc<AtomicU64>) -> Option<Ticker> {
    Ticker::spinner(move |elapsed| match searched.load(Ordering::Relaxed) {
        0 => format!("{} s | replaying", elapsed.as_secs()),
        runs => format!("{} s | searching: {}", elapsed.as_secs(), text::count(runs as usize, "run")),
    })
}

fn search_json(search: &NearbyReport) -> json::SearchRow {
    json::SearchRow {
        runs: search.nearby.runs,
        other: search.nearby.other,
        unknown: search.nearby.unknown,
        elapsed_s: search.elapsed.as_secs_f64(),
        seed: search.nearby.found.as_ref().map(|found| found.case.seed().0),
        repro: search.file.as_ref().map(|file| file.to_string_lossy()).map(String::from),
        other_repros: Vec::new(),
    }
}

fn show_trace(repro: &Repro, steps: &[TraceStep]) {
    for step in steps {
        console::print_unwrapped(&trace::line(step));
    }
    println!();
    console::print_unwrapped(&trace::chart(&repro.case.scenario.node_names(), &steps[..steps.len().min(MAX_CHARTED)]));
    if steps.len() > MAX_CHARTED {
        println!("… the log above has {}", text::count(steps.len() - MAX_CHARTED, "more step"));
    }
}
