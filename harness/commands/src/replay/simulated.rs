//! Prints the replay of a repro in the simulator.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use duress_checker_api::Verdict;
use duress_checker_api::text;
use duress_engine::replay::{FixAnswer, ReplayReport};
use duress_engine::replay::{NearbyReport, ReplayOptions, ReproSource};
use duress_engine::{Failure, exit, replay};
use duress_hunt::Rate;
use duress_hunt::{MachineRepro, TraceStep, trace};

use super::fix::{self, FollowUp};
use super::{ReplayArgs, branches};
use crate::console;
use crate::frontend::engine;
use crate::json;
use crate::ticker::Ticker;

/// Maximum number of steps in the sequence chart of `--trace`.
const MAX_CHARTED: usize = 2_000;

pub(super) fn replay(repro: &MachineRepro, source: ReproSource, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    args.debug.refuse()?;
    let needed = repro.rate.and_then(Rate::runs_for_a_fix);
    let search = match FollowUp::requested(args, true)? {
        // Without a rate, no number of runs shows a fix.
        Some(follow_up) if args.search.is_some() || needed.is_some() => follow_up.time,
        None if args.search.is_some() => Duration::ZERO,
        _ => ReplayOptions::default().search,
    };
    let out = Some(args.out.clone());
    let options = ReplayOptions { times: args.times, trace: args.trace, search, checks_fix: args.check_fix, out };
    let runs = Arc::new(AtomicU64::new(0));
    let spinner = (!args.json).then(|| show_progress(runs.clone()));
    let report = replay::replay(engine(), repro, source, &options, &|count| runs.store(count, Ordering::Relaxed))?;
    drop(spinner);
    if args.trace {
        show_trace(repro, &report.trace);
    }
    let branches = args.branch.map(|futures| branches::of_machines(repro, futures)).transpose()?;
    let answer = args.check_fix.then(|| report.fix_answer(needed));
    let passed = report.search.as_ref().map_or(0, |search| search.nearby.passed);
    let verdict = match answer {
        None => report.verdict,
        Some(FixAnswer::Broken) => Verdict::Invalid,
        Some(FixAnswer::Fixed) => Verdict::Valid,
        Some(FixAnswer::NotReached | FixAnswer::Unmeasured) => Verdict::Unknown,
    };
    if args.json {
        let result = json::ReplayOutput {
            verdict: Some(verdict),
            fix: answer.map(|answer| json::FixRow { answer: answer.into(), passed, needed, details: Vec::new() }),
            property: repro.property.name().to_string(),
            summary: report.summary.to_string(),
            explanation: Some(report.explanation.clone()),
            counterexample: Some(report.counterexample.clone()),
            times: Some(args.times),
            same_run: Some(report.same_run),
            difference: Some(report.difference.as_ref().map(ToString::to_string)),
            trace_hash: Some(format!("{:016x}", report.trace_hash)),
            written_by: Some(repro.version.to_string()),
            still_occurs: Some(report.still_occurs),
            search: Some(report.search.as_ref().map(search_json)),
            branches: branches.as_ref().map(branches::row),
            ..Default::default()
        };
        console::json(Some(&repro.case.scenario), &result);
    } else if let Some(answer) = answer {
        if report.verdict == Verdict::Invalid {
            println!("{report}\n");
        }
        println!("{}: {}", fix::label(answer), describe_answer(answer, &report, passed, needed));
    } else {
        branches.iter().for_each(branches::print);
        println!("{report}");
    }
    Ok(exit::code_for(verdict))
}

/// The reason for the answer of a check.
fn describe_answer(answer: FixAnswer, report: &ReplayReport, passed: u64, needed: Option<u32>) -> String {
    let runs = text::count(passed as usize, "nearby run");
    match (answer, needed) {
        (FixAnswer::Broken, _) if report.verdict == Verdict::Invalid => report.summary.clone(),
        (FixAnswer::Broken, _) => "a nearby run violates another property; `hunt` finds and shrinks it".into(),
        (FixAnswer::Fixed, _) => {
            format!("{runs} with all of the repro's faults passed, in which the bug would have shown")
        }
        (FixAnswer::NotReached, Some(needed)) => {
            format!("{runs} passed with all of the repro's faults, and {needed} must; raise --search")
        }
        (FixAnswer::NotReached, None) => "no nearby run passed with all of the repro's faults".into(),
        (FixAnswer::Unmeasured, _) => {
            format!(
                "{runs} passed, but the repro has no record of a nearby run that failed; hunt again to test the fix"
            )
        }
    }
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

fn show_trace(repro: &MachineRepro, steps: &[TraceStep]) {
    for step in steps {
        console::print_unwrapped(&trace::line(step));
    }
    println!();
    console::print_unwrapped(&trace::chart(&repro.case.scenario.node_names(), &steps[..steps.len().min(MAX_CHARTED)]));
    if steps.len() > MAX_CHARTED {
        println!("… the log above has {}", text::count(steps.len() - MAX_CHARTED, "more step"));
    }
}
