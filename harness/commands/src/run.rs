//! `duress run`: one run, on real processes or in the simulator.

mod simulated;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use duress_artifacts::{ci, html};
use duress_checker_api::{Class, Verdict};
use duress_core::seed::Seed;
use duress_deploy_api::{Backend, Family};
use duress_engine::real::{How, online_checker};
use duress_engine::scenario::describe;
use duress_engine::{Failure, Judged, RunDir, SIM, real};
use duress_fault::Kind;
use duress_report::ci::Promise;
use duress_scenario::Scenario;

use crate::args::RunArgs;
use crate::frontend::engine;
use crate::{options, report_files, reports};

pub(crate) fn run(args: &RunArgs) -> Result<ExitCode, Failure> {
    report_files::begin(&args.reports, args.perfetto.as_deref());
    if args.world == SIM {
        return simulated::run(args);
    }
    let asked = &args.asked;
    let scenario = options::scenario(asked, args.time.as_deref())?;
    if args.stop_on_violation && online_checker::of(&scenario).is_none() {
        return Err(Failure::Usage(format!(
            "--stop-on-violation can't follow {}: use --workload register, list-append, rw-register or write-skew",
            scenario.workload.kind()
        )));
    }
    let backend = real::backend(engine(), &args.world)?;
    real::check(engine(), backend, &scenario)?;
    if args.pcap {
        real::check_capture(backend, &scenario)?;
    }
    let directory = RunDir::with_scenario(engine(), &asked.out, &scenario.name, &scenario)?;
    if !asked.json {
        announce(backend, &scenario, directory.path(), args);
    }
    let how = How { quiet: asked.json, stop_on_violation: args.stop_on_violation, pcap: args.pcap, hand: None };
    let again = options::again(&scenario, args);
    let mut seen = None;
    let show = |judged: &Judged| {
        if !args.reports.no_report {
            html::page(engine(), judged, &directory, &scenario, again.clone(), String::new());
        }
        reports::show(judged, &directory, &scenario, &again, asked.json);
        seen = Some(ci::told(judged, &directory, &scenario, asked.scenario.as_deref(), &again));
    };
    let judged = match real::carry_out(engine(), backend, &directory, &scenario, how, show) {
        Ok(judged) => judged,
        Err(failure) => {
            // Record the failure in the CI reports too, which may be all that the user reads.
            if let Some(mut told) = seen {
                told.words = failure.to_string();
                told.promises.push(Promise {
                    name: "carried out".into(),
                    verdict: Verdict::Unknown,
                    class: Some(Class::Infrastructure),
                    summary: failure.to_string(),
                    explanation: Vec::new(),
                });
                reports::tell(&args.reports, &[told], Verdict::Unknown, asked.json);
            }
            return Err(failure);
        }
    };
    let traced = reports::trace(&judged, args.perfetto.as_deref());
    let told = ci::told(&judged, &directory, &scenario, asked.scenario.as_deref(), &again);
    let written = reports::publish(&args.reports, &[told], asked.json);
    Ok(report_files::exit_code(judged.results.verdict, written && traced))
}

/// Prints a run's header, with everything needed to repeat it.
fn announce(backend: &dyn Backend, scenario: &Scenario, directory: &Path, args: &RunArgs) {
    if backend.name() != engine().default_backend() {
        println!("{}", abilities(backend, scenario));
    }
    println!("{}", describe(scenario));
    println!("kept in {}", directory.display());
    if args.pcap {
        println!("frames: {}", directory.join(RunDir::CAPTURE).display());
    }
    println!("again:  {}", options::again(scenario, args));
    println!();
}

/// Describes the backend's fault support for a scenario that has passed [`real::check`], including unsupported families
/// that the scenario does not use.
fn abilities(backend: &dyn Backend, scenario: &Scenario) -> String {
    let schedule = scenario.schedule(Seed(scenario.seed.unwrap_or_default()));
    let kinds: BTreeSet<Kind> = schedule.faults().iter().map(|timed| timed.fault.kind()).collect();
    let mut line = format!("world {}: can do all of this scenario", backend.name());
    if !kinds.is_empty() {
        line += &format!(" ({})", kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(", "));
    }
    for family in Family::ALL {
        let needed = kinds.iter().any(|kind| duress_run::families_of(*kind).contains(&family));
        if !needed && backend.lacks(family, &scenario.hosts).is_some() {
            line += &format!("; no faults of {family}");
        }
    }
    line
}
