//! `duress replay`: repeats a finding, exactly in the simulator or approximately on a real cluster.

mod simulated;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_bundle::BundleContent;
use duress_deploy_api::Backend;
use duress_engine::replay::{ReproHeader, ReproSource, cluster, finding_in, stored_simulation};
use duress_engine::scenario::{describe, fresh_seed};
use duress_engine::{Failure, RunDir, SIM, assemble, exit, files, program, real, replay};
use duress_hunt::{Property, Repro};
use duress_scenario::Scenario;

use crate::frontend::engine;
use crate::json;
use crate::{backends, console};

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Replay a hunt's finding exactly, with every message
  duress replay duress-runs/quorum-r1w1-hunt/latest --trace
  # Try to reproduce a violation on real processes
  duress replay linearizable.repro.yaml --backend local --runs 5";

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// A *.repro.yaml file, the directory of the hunt that found it, or a bundle
    pub(crate) file: PathBuf,
    /// Show the full event log and a message sequence chart
    #[arg(long)]
    pub(crate) trace: bool,
    /// Use sim for an exact replay, or a backend such as local to inject the faults on a real cluster [default: sim, or
    /// the default backend for a finding on real processes]
    #[arg(long = "backend", alias = "world", value_name = "NAME", value_parser = backends::worlds())]
    pub(crate) world: Option<String>,
    /// Allow the scenario of a repro or a bundle to run arbitrary programs
    #[arg(long)]
    pub(crate) allow_programs: bool,
    /// Number of repetitions
    #[arg(long = "runs", alias = "times", value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) times: u32,
    /// Multiply the times of a repro's faults by this factor on a real cluster, where a minimized schedule
    /// is too tight [default: 3]
    #[arg(long, value_name = "FACTOR", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) stretch: Option<u32>,
    /// If the simulated run differs and misses the violation, try other seeds with the same schedule for this
    /// long; 0s turns that off [default: 5s]
    #[arg(long, value_name = "DURATION")]
    pub(crate) search: Option<String>,
    /// Directory for real runs and new repro files
    #[arg(long = "runs-dir", alias = "out", value_name = "DIR", default_value = "duress-runs")]
    pub(crate) out: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

const DEFAULT_STRETCH: u32 = 3;

impl ReplayArgs {
    /// The backend for an `input` that comes from real processes.
    fn real_backend(&self, input: &str) -> Result<&'static dyn Backend, Failure> {
        match self.world.as_deref().unwrap_or(backends::default()) {
            SIM => Err(Failure::Usage(format!(
                "the {input} holds a run on real processes, which cannot be simulated; remove --backend sim"
            ))),
            world => real::backend(engine(), world),
        }
    }

    /// Refuses a scenario that runs programs, unless the user has allowed that. Repros are passed between people.
    fn authorize(&self, scenario: &mut Scenario) -> Result<(), Failure> {
        if self.allow_programs {
            assemble::allow_programs(scenario);
        } else if replay::runs_programs(engine(), scenario) {
            let message = "this repro runs programs with your permissions. Read it, then pass --allow-programs";
            return Err(Failure::Usage(message.into()));
        }
        Ok(())
    }

    /// Refuses `--stretch` in a replay that keeps the stored times.
    fn require_stored_times(&self) -> Result<(), Failure> {
        match self.stretch {
            None | Some(1) => Ok(()),
            Some(_) => Err(Failure::Usage(
                "--stretch applies only to a repro on a real cluster, as with --backend local; this replay \
                 keeps the stored times"
                    .into(),
            )),
        }
    }
}

pub(crate) fn replay(args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let path = if args.file.is_dir() { finding_in(&args.file)? } else { args.file.clone() };
    let (bytes, file) = match duress_bundle::is_bundle(&path) {
        false => (files::read(&path)?, path.display().to_string()),
        true => match duress_bundle::open(&path)? {
            (BundleContent::Finding(bytes, name), _) => (bytes, name),
            (BundleContent::Run(scenario, failed_checkers), version) => {
                return replay_bundled_run(&scenario, &failed_checkers, &version, args);
            }
            (BundleContent::Simulation(scenario, failed_checkers), _) => {
                return replay_finding(
                    stored_simulation(engine(), &scenario, &failed_checkers)?,
                    ReproSource::StoredRun,
                    args,
                );
            }
        },
    };
    if let Some(header) = ReproHeader::parse(&bytes) {
        return replay_real_finding(&bytes, &file, &header, args);
    }
    let (repro, source) = replay::parse(engine(), &bytes, &file, &path)?;
    replay_finding(repro, source, args)
}

fn replay_finding(mut repro: Repro, source: ReproSource, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    assemble::require_simulatable(engine(), &repro.case.scenario)?;
    args.authorize(&mut repro.case.scenario)?;
    let repro = &repro;
    match args.world.as_deref().unwrap_or(SIM) {
        SIM => simulated::replay(repro, source, args),
        world => replay_on_backend(real::backend(engine(), world)?, repro, source, args),
    }
}

/// Repeats the scenario of a bundled real run.
fn replay_bundled_run(
    scenario: &[u8],
    failed_checkers: &[String],
    version: &str,
    args: &ReplayArgs,
) -> Result<ExitCode, Failure> {
    let backend = args.real_backend("bundle")?;
    let mut scenario = duress_bundle::restore(engine(), &args.file, scenario, args.allow_programs, &args.out)?;
    args.authorize(&mut scenario)?;
    if !args.json && version != env!("CARGO_PKG_VERSION") {
        println!("The bundle was written by Duress {version}; this is {}", program::version());
    }
    let property = Property::stored(failed_checkers.first().map_or("linearizable", String::as_str), &scenario);
    repeat_unchanged(backend, &scenario, &property, args)
}

/// Repeats the shrunk scenario of a hunt on real processes.
fn replay_real_finding(bytes: &[u8], file: &str, header: &ReproHeader, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let backend = args.real_backend("repro")?;
    let (text, plugins) = (String::from_utf8_lossy(bytes), engine().definitions());
    let usage = |error: duress_scenario::Error| Failure::Usage(error.to_string());
    // Full validation reads the files that the scenario names, so it waits for consent too.
    args.authorize(&mut Scenario::parse_stored(&text, file, &plugins).map_err(usage)?)?;
    let mut scenario = Scenario::parse(&text, file, &[], &plugins).map_err(usage)?;
    args.authorize(&mut scenario)?;
    scenario.seed.get_or_insert_with(fresh_seed);
    repeat_unchanged(backend, &scenario, &Property::Checker(header.checker.as_str().into()), args)
}

fn repeat_unchanged(
    backend: &dyn Backend,
    scenario: &Scenario,
    property: &Property,
    args: &ReplayArgs,
) -> Result<ExitCode, Failure> {
    args.require_stored_times()?;
    if !args.json {
        println!(
            "{}\nReplaying the same schedule on a real cluster; the outcome depends on timing.\n",
            describe(scenario)
        );
    }
    repeat_and_report(backend, scenario, property, args)
}

/// Runs a repro's schedule on a real cluster. The repro fixes the inputs, but the outcome depends on real timing.
fn replay_on_backend(
    backend: &dyn Backend,
    repro: &Repro,
    source: ReproSource,
    args: &ReplayArgs,
) -> Result<ExitCode, Failure> {
    let stretch = args.stretch.unwrap_or(DEFAULT_STRETCH);
    let scenario = cluster::stretched(engine(), repro, source, stretch);
    if !args.json {
        println!("{}", describe(&scenario));
        let times = match stretch {
            1 => "the recorded fault times".to_owned(),
            factor => format!("fault times multiplied by {factor}"),
        };
        println!("Replaying on a real cluster under full load, with {times}.");
        println!();
    }
    repeat_and_report(backend, &scenario, &repro.property, args)
}

/// Runs a scenario `--runs` times, and reports how many runs violated the property.
fn repeat_and_report(
    backend: &dyn Backend,
    scenario: &Scenario,
    property: &Property,
    args: &ReplayArgs,
) -> Result<ExitCode, Failure> {
    if args.trace {
        return Err(Failure::Usage("--trace needs the simulator, and this replay runs on a real cluster".into()));
    }
    if args.search.is_some() {
        return Err(Failure::Usage("--search needs the simulator; on a real cluster, use --runs".into()));
    }
    let mut runs = Vec::new();
    let mut finished = |number: u32, directory: &RunDir, outcome: &str| {
        if args.json {
            runs.push(json::ReplayRow {
                run: directory.path().to_string_lossy().into_owned(),
                said: outcome.to_string(),
            });
        } else {
            println!("{number:>4} of {}: {outcome}   {}", args.times, directory.path().display());
        }
    };
    let tally = cluster::repeat(engine(), backend, scenario, property, &args.out, args.times, &mut finished)?;
    let (verdict, summary) = (tally.verdict(args.times), tally.description(property, args.times));
    if args.json {
        let property = property.name();
        let counts = json::ReplayCounts {
            shown: tally.reproduced,
            valid: tally.valid,
            other: tally.other,
            unknown: tally.unknown,
            failed: tally.failed,
        };
        let verdict = verdict.as_ref().ok().copied();
        let result = json::ReplayOutput {
            verdict,
            property: property.to_string(),
            summary: summary.to_string(),
            counts: Some(counts),
            runs: Some(runs),
            ..Default::default()
        };
        console::json(Some(scenario), &result);
    } else {
        println!("\n{summary}");
    }
    verdict.map(exit::code_for)
}
