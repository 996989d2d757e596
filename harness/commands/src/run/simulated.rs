//! `duress run --backend sim`: one simulated run, stored and checked like a real one.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_artifacts::messages::violation_diagram;
use duress_artifacts::{ci, html};
use duress_engine::scenario::describe;
use duress_engine::simulation::{simulator, store};
use duress_engine::{Failure, RunDir, assemble, check, signals};
use duress_hunt::Case;
use duress_machine_sim::SimOutcome;
use duress_scenario::Scenario;

use crate::args::RunArgs;
use crate::frontend::{engine, exit_interrupted};
use crate::{console, options, report_files, reports};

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
    let case = Case::as_run(scenario);
    let simulated = Arc::new(AtomicBool::new(false));
    let (finished, unfinished) = (simulated.clone(), directory.clone());
    signals::watch(move |_| {
        // After the simulation, ignore signals: the remaining work is short and yields a verdict.
        if !finished.load(Ordering::SeqCst) {
            unfinished.discard();
            exit_interrupted("the simulated run was interrupted before it had a verdict, and was not stored".into());
        }
    })?;
    let run = simulator(engine()).simulate(&case);
    simulated.store(true, Ordering::SeqCst);
    store(&run, &directory)?;
    if !scenario_args.json {
        console::print_path("Run directory", directory.path());
        println!();
    }
    let checked = check::check_and_store(engine(), &directory, scenario)?;
    let rerun_command = options::rerun_command(scenario, args);
    if !args.reports.no_report {
        html::page(
            engine(),
            &checked,
            &directory,
            scenario,
            rerun_command.clone(),
            violation_diagram(engine(), &checked, &case),
        );
    }
    let traced = reports::trace(&checked, args.perfetto.as_deref());
    reports::show(&checked, &directory, scenario, &rerun_command, scenario_args.json);
    if !scenario_args.json {
        let simulated = run.stats.simulated.as_secs_f64();
        println!("Simulated {simulated:.2} s in {} events; trace hash {:016x}", run.stats.events, run.trace_hash);
    }
    match &run.ended {
        SimOutcome::Panicked { node: None, message } => {
            Err(Failure::Infrastructure(format!("the simulator panicked: {message}")))
        }
        _ => {
            let ci_report =
                ci::summarize(&checked, &directory, scenario, scenario_args.scenario.as_deref(), &rerun_command);
            let written = reports::publish(&args.reports, &[ci_report], scenario_args.json);
            Ok(report_files::exit_code(checked.results.verdict, written && traced))
        }
    }
}
