//! `duress run --world sim`: one simulated run, kept and judged like a real one.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_checkers::Verdict;
use duress_hunt::Case;
use duress_sim::Ended;

use crate::args::RunArgs;
use crate::exit::Failure;
use crate::judge::Judged;
use crate::rundir::RunDir;
use crate::simulated::{keep, simulator, trace, write};
use crate::{assemble, exit, judge, messages, options, out, outputs, reports, signals};

/// Carries it out.
pub(crate) fn run(args: &RunArgs) -> Result<ExitCode, Failure> {
    outputs::begin(&args.reports, args.perfetto.as_deref());
    if args.stop_on_violation {
        return Err(Failure::Usage("--stop-on-violation is for real runs: a simulated one is over in no time".into()));
    }
    if args.pcap {
        return Err(Failure::Usage(
            "--pcap is for real runs: a simulated one has no frames; see --trace of replay".into(),
        ));
    }
    let asked = &args.asked;
    let scenario = options::scenario(asked, args.time.as_deref())?;
    assemble::can_be_simulated(&scenario)?;
    let directory = RunDir::create(&asked.out, &scenario.name)?;
    write(&directory.scenario(), scenario.to_yaml().as_bytes())?;
    if !asked.json {
        println!("{}\nsimulated", options::describe(&scenario));
    }
    let case = Case { weighs: true, ..Case::of(&scenario) };
    let simulated = Arc::new(AtomicBool::new(false));
    let (over, unfinished) = (simulated.clone(), directory.clone());
    signals::watch(move |_| {
        // What follows is short, and ends with a verdict.
        if !over.load(Ordering::SeqCst) {
            unfinished.withdraw();
            out::failure(&Failure::Interrupted(
                "the simulated run was interrupted: it has no verdict, and isn't kept".into(),
            ));
            std::process::exit(exit::UNKNOWN.into());
        }
    })?;
    let run = simulator().simulate(&case);
    simulated.store(true, Ordering::SeqCst);
    keep(&run, &directory)?;
    if !asked.json {
        println!("kept in {}\n", directory.path().display());
    }
    let judged = judge::judge(&directory, &scenario)?;
    let again = options::again(&scenario, args);
    if !args.reports.no_report {
        reports::page(&judged, &directory, &scenario, again.clone(), messages(&judged, &case));
    }
    let traced = reports::trace(&judged, args.perfetto.as_deref());
    reports::show(&judged, &directory, &scenario, &again, asked.json);
    if !asked.json {
        let simulated = run.stats.simulated.as_secs_f64();
        println!("simulated {simulated:.2} s in {} events; trace hash {:016x}", run.stats.events, run.trace_hash);
    }
    match &run.ended {
        Ended::Panicked { node: None, said } => Err(Failure::Infrastructure(format!("the simulator panicked: {said}"))),
        _ => {
            let told = reports::told(&judged, &directory, &scenario, asked.scenario.as_deref(), &again);
            let written = reports::publish(&args.reports, &[told], asked.json);
            Ok(outputs::exit_code(judged.results.verdict, written && traced))
        }
    }
}

/// The HTML of the messages around a stored run's violation; empty if it has none. They come from a second simulation, and
/// are shown only if that reproduces the stored history.
pub(crate) fn messages(judged: &Judged, case: &Case) -> String {
    let invalid = judged.results.verdict == Verdict::Invalid;
    let Some(run) = invalid.then(|| judged.run()).flatten() else { return String::new() };
    let (from, to) = reports::window(&run, &judged.results.reports);
    match trace::case(&case.scenario).map(|case| messages::simulate(&case, from, to)) {
        Some((diagram, again)) if trace::same_history(&again, run.events) => {
            messages::finished(diagram, run.events, from, to, false)
        }
        _ => {
            "<p>The messages are not available: this version simulates a different run than the stored one.</p>".into()
        }
    }
}
