//! `duress run --backend sim`: one simulated run, stored and checked like a real one.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_checker_api::text;
use duress_engine::scenario::describe;
use duress_engine::simulation::SimulatedRun;
use duress_engine::{Failure, RunDir, assemble, signals};
use duress_scenario::Scenario;

use crate::args::RunArgs;
use crate::frontend::{engine, exit_interrupted};
use crate::{console, report_files, reports};

/// Refuses the options of real runs.
pub(super) fn check_options(args: &RunArgs) -> Result<(), Failure> {
    if args.stop_on_violation {
        return Err(Failure::Usage("--stop-on-violation applies only to real runs; remove it or --backend sim".into()));
    }
    if args.pcap {
        return Err(Failure::Usage(
            "--pcap applies only to real runs, because the simulator has no packets; use `duress diagram` or \
             `duress replay --trace` to see the messages"
                .into(),
        ));
    }
    Ok(())
}

/// Simulates a scenario of state machines.
pub(super) fn run(args: &RunArgs, scenario: &Scenario) -> Result<ExitCode, Failure> {
    let scenario_args = &args.scenario_args;
    assemble::require_simulatable(engine(), scenario)?;
    let directory = RunDir::with_scenario(engine(), &scenario_args.out, &scenario.name, scenario)?;
    if !scenario_args.json {
        println!("{}, simulated", describe(scenario));
    }
    let simulated = Arc::new(AtomicBool::new(false));
    let finished = simulated.clone();
    let unfinished = directory.clone();
    signals::watch(move |_| {
        // After the simulation, ignore signals: the remaining work is short and yields a verdict.
        if !finished.load(Ordering::SeqCst) {
            unfinished.discard();
            exit_interrupted("the simulated run was interrupted before it had a verdict, and was not stored".into());
        }
    })?;
    let outcome = SimulatedRun::new(engine(), scenario, directory.clone(), &|| {
        simulated.store(true, Ordering::SeqCst);
        if !scenario_args.json {
            console::print_path("Run directory", directory.path());
            println!();
        }
    })?;
    let SimulatedRun { checked, run, .. } = &outcome;
    let ci_report = super::show(args, scenario, &directory, checked);
    let traced = reports::trace(checked, args.perfetto.as_deref());
    if !scenario_args.json {
        let seconds = run.stats.simulated.as_secs_f64();
        let events = text::count(run.stats.events as usize, "event");
        println!("Simulated {seconds:.2} s in {events}; trace hash {:016x}", run.trace_hash);
    }
    outcome.require_completed()?;
    let written = reports::publish(&args.reports, &[ci_report], scenario_args.json);
    Ok(report_files::exit_code(checked.results.verdict, written && traced))
}
