//! `duress run --world sim`: one simulated run, stored and checked like a real one.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_artifacts::messages::violation_diagram;
use duress_artifacts::{ci, html};
use duress_engine::scenario::describe;
use duress_engine::simulation::{keep, simulator};
use duress_engine::{Failure, RunDir, assemble, check, signals};
use duress_hunt::Case;
use duress_sim::Ended;

use crate::args::RunArgs;
use crate::frontend::{engine, exit_interrupted};
use crate::{options, report_files, reports};

pub(super) fn run(args: &RunArgs) -> Result<ExitCode, Failure> {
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
    assemble::can_be_simulated(engine(), &scenario)?;
    let directory = RunDir::with_scenario(engine(), &asked.out, &scenario.name, &scenario)?;
    if !asked.json {
        println!("{}\nsimulated", describe(&scenario));
    }
    let case = Case { weighs: true, ..Case::of(&scenario) };
    let simulated = Arc::new(AtomicBool::new(false));
    let (over, unfinished) = (simulated.clone(), directory.clone());
    signals::watch(move |_| {
        // After the simulation, ignore signals: the remaining work is short and yields a verdict.
        if !over.load(Ordering::SeqCst) {
            unfinished.withdraw();
            exit_interrupted("the simulated run was interrupted: it has no verdict, and isn't kept".into());
        }
    })?;
    let run = simulator(engine()).simulate(&case);
    simulated.store(true, Ordering::SeqCst);
    keep(&run, &directory)?;
    if !asked.json {
        println!("kept in {}\n", directory.path().display());
    }
    let judged = check::judge(engine(), &directory, &scenario)?;
    let again = options::again(&scenario, args);
    if !args.reports.no_report {
        html::page(
            engine(),
            &judged,
            &directory,
            &scenario,
            again.clone(),
            violation_diagram(engine(), &judged, &case),
        );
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
            let told = ci::told(&judged, &directory, &scenario, asked.scenario.as_deref(), &again);
            let written = reports::publish(&args.reports, &[told], asked.json);
            Ok(report_files::exit_code(judged.results.verdict, written && traced))
        }
    }
}
