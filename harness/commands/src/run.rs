//! `duress run`: one run, on real processes or in the simulator.

mod simulated;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use duress_artifacts::{ci, html};
use duress_checker_api::{Class, Verdict};
use duress_core::seed::Seed;
use duress_deploy_api::{Backend, FaultFamily};
use duress_engine::real::{LaunchOptions, online_checker};
use duress_engine::scenario::describe;
use duress_engine::{Failure, RunDir, RunResults, SIM, program_sim, real};
use duress_fault::Kind;
use duress_report::ci::{CiCheck, CiRun};
use duress_scenario::Scenario;

use crate::args::RunArgs;
use crate::frontend::engine;
use crate::output_kinds::PERFETTO;
use crate::ticker::Ticker;
use crate::{console, options, report_files, reports};

pub(crate) fn run(args: &RunArgs) -> Result<ExitCode, Failure> {
    let scenario_args = &args.scenario_args;
    let trace = args.perfetto.as_deref().map(|file| PERFETTO.at(file));
    report_files::begin(&args.reports, trace, &args.project.inputs(scenario_args))?;
    let mut scenario = args.project.scenario(scenario_args, args.time.as_deref(), Some(&args.backend))?;
    scenario.seed.get_or_insert_with(duress_engine::scenario::fresh_seed);
    if args.backend == SIM {
        simulated::check_options(args)?;
        if !program_sim::applies(engine(), &scenario) {
            return simulated::run(args, &scenario);
        }
    }
    if args.stop_on_violation && online_checker::for_scenario(&scenario).is_none() {
        return Err(Failure::Usage(format!(
            "--stop-on-violation does not support the {} workload; use --workload register, list-append, \
             rw-register or write-skew",
            scenario.workload.kind()
        )));
    }
    let backend = real::backend(engine(), &args.backend)?;
    real::check(engine(), backend, &scenario)?;
    if args.pcap {
        real::check_capture(backend, &scenario)?;
    }
    args.project.try_tests(scenario_args, backend.name(), &mut scenario, None)?;
    let directory = RunDir::with_scenario(engine(), &scenario_args.out, &scenario.name, &scenario)?;
    duress_engine::project::Project::store(args.project.source(scenario_args).as_deref(), &directory)?;
    if !scenario_args.json {
        announce(backend, &scenario, directory.path(), args);
    }
    let run_options = LaunchOptions {
        quiet: scenario_args.json,
        stop_on_violation: args.stop_on_violation,
        pcap: args.pcap,
        ..LaunchOptions::QUIET
    };
    let mut ci_report = None;
    // A simulated controller must not see the terminal, so it shows no progress itself.
    let path = directory.path().to_owned();
    let line = move |elapsed: std::time::Duration| {
        format!("{} s | {}", elapsed.as_secs(), program_sim::progress(&path).unwrap_or("simulating".into()))
    };
    let mut spinner = (backend.name() == SIM && !run_options.quiet).then(|| Ticker::spinner(line));
    let report = &mut |checked: &RunResults| {
        if spinner.take().is_some() {
            show_notices(&directory);
        }
        ci_report = Some(show(args, &scenario, &directory, checked));
    };
    let checked = match real::execute(engine(), backend, &directory, &scenario, run_options, report) {
        Ok(checked) => checked,
        Err(failure) => {
            // Record the failure in the CI reports too, which may be all that the user reads.
            if let Some(mut ci_report) = ci_report {
                ci_report.summary = failure.to_string();
                ci_report.checks.push(CiCheck::new(
                    "carried out",
                    Verdict::Unknown,
                    Some(Class::Infrastructure),
                    &ci_report.summary,
                ));
                reports::publish(&args.reports, &[ci_report], scenario_args.json);
            }
            return Err(failure);
        }
    };
    let traced = reports::trace(&checked, args.perfetto.as_deref());
    let written = reports::publish(&args.reports, ci_report.as_slice(), scenario_args.json);
    Ok(report_files::exit_code(checked.results.verdict, written && traced))
}

/// Prints the warnings that a real run shows as they occur, and that a simulated one can only log.
fn show_notices(directory: &RunDir) {
    let prefix = format!(" WARN {}: ", duress_real_run::NOTICES);
    for line in std::fs::read_to_string(directory.log()).unwrap_or_default().lines() {
        if let Some((_, notice)) = line.split_once(&prefix) {
            engine().warn(&format!("warning: {notice}"));
        }
    }
}

/// Stores the HTML report, prints the results, and returns them for the CI reports.
fn show(args: &RunArgs, scenario: &Scenario, directory: &RunDir, checked: &RunResults) -> CiRun {
    let rerun_command = options::rerun_command(scenario, args);
    if !args.reports.no_report {
        html::page(engine(), checked, directory, scenario, &rerun_command);
    }
    reports::show(checked, directory, scenario, &rerun_command, args.scenario_args.json);
    ci::summarize(checked, directory, scenario, args.scenario_args.scenario.as_deref(), &rerun_command)
}

/// Prints a run's header, with everything needed to repeat it.
fn announce(backend: &dyn Backend, scenario: &Scenario, directory: &Path, args: &RunArgs) {
    if ![SIM, engine().default_backend()].contains(&backend.name()) {
        println!("{}", capabilities(backend, scenario));
    }
    println!("{}{}", describe(scenario), if backend.name() == SIM { ", simulated" } else { "" });
    console::print_path("Run directory", directory);
    if args.pcap {
        console::print_path("Packet capture", &directory.join(RunDir::CAPTURE));
    }
    println!("Rerun: {}", options::rerun_command(scenario, args));
    println!();
}

/// Describes the backend's fault support for a scenario that has passed [`real::check`], including unsupported families
/// that the scenario does not use.
fn capabilities(backend: &dyn Backend, scenario: &Scenario) -> String {
    let schedule = scenario.schedule(Seed(scenario.seed.unwrap_or_default()));
    let kinds: BTreeSet<Kind> = schedule.faults().iter().map(|timed| timed.fault.kind()).collect();
    let mut line = format!("Backend {}: supports all faults of this scenario", backend.name());
    if !kinds.is_empty() {
        line += &format!(" ({})", kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(", "));
    }
    for family in FaultFamily::ALL {
        let needed = kinds.iter().any(|kind| duress_real_run::families_of(*kind).contains(&family));
        if !needed && backend.lacks(family, &scenario.hosts).is_some() {
            line += &format!("; cannot inject faults into {family}");
        }
    }
    line
}
