//! `duress replay`: repeats a finding, exactly in the simulator or approximately on a real cluster.

mod branches;
mod programs;
mod simulated;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_bundle::BundleContent;
use duress_checker_api::Verdict;
use duress_deploy_api::Backend;
use duress_engine::program_sim::RunFingerprint;
use duress_engine::replay::programs::ProgramRepro;
use duress_engine::replay::{ReproHeader, ReproSource, cluster, finding_in, stored_simulation};
use duress_engine::scenario::{describe, fresh_seed};
use duress_engine::{Failure, RunDir, SIM, assemble, check, exit, files, program, real, replay};
use duress_hunt::{Envelope, Property, Repro, ReproKind};
use duress_scenario::Scenario;

use crate::frontend::engine;
use crate::json;
use crate::{backends, console};

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Replay a hunt's finding exactly, with every message
  duress replay duress-runs/quorum-r1w1-hunt/latest --trace
  # Find the step after which the violation was certain
  duress replay duress-runs/quorum-r1w1-hunt/latest --branch
  # Try to reproduce a violation on real processes
  duress replay linearizable.repro.yaml --backend local --runs 5
  # Stop simulated programs at a time of the history, and dump a node for gdb
  duress replay set.repro.yaml --allow-programs --until 8.5s --core n2";

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// A *.repro.yaml file, the directory of the hunt that found it, a bundle, or a simulated run of programs
    pub(crate) file: PathBuf,
    /// Show the full event log, with a message sequence chart or the programs' logs
    #[arg(long)]
    pub(crate) trace: bool,
    /// Plot the share of N random futures that still fail from each moment, and name the step after which all do
    /// [default: 40]
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true, default_missing_value = "40")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) branch: Option<u32>,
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
    #[command(flatten)]
    debug: programs::DebugArgs,
}

const DEFAULT_STRETCH: u32 = 3;

impl ReplayArgs {
    /// The backend for an `input` that comes from real processes or, if it was `simulated`, from simulated programs.
    fn backend(&self, input: &str, simulated: bool) -> Result<&'static dyn Backend, Failure> {
        match self.world.as_deref().unwrap_or(if simulated { SIM } else { backends::default() }) {
            SIM if !simulated => Err(Failure::Usage(format!(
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

    /// Refuses `--branch` in a replay of programs or on a real cluster.
    fn refuse_branch(&self) -> Result<(), Failure> {
        let message = "--branch applies only to state machines in the simulator";
        self.branch.map_or(Ok(()), |_| Err(Failure::Usage(message.into())))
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
    if let Some((run, header)) = simulated_run(&args.file) {
        let file = run.scenario();
        return replay_real_finding(&files::read(&file)?, &file.display().to_string(), header, args);
    }
    let path = if args.file.is_dir() { finding_in(&args.file)? } else { args.file.clone() };
    let (bytes, file) = match duress_bundle::is_bundle(&path) {
        false => (files::read(&path)?, path.display().to_string()),
        true => match duress_bundle::open(&path)? {
            (BundleContent::Finding(bytes, name), _) => (bytes, name),
            (BundleContent::Run(scenario, failed_checkers, recorded), version) => {
                return replay_bundled_run(&scenario, &failed_checkers, recorded, &version, args);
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
        return replay_real_finding(&bytes, &file, header, args);
    }
    let (repro, source) = replay::parse(engine(), &bytes, &file, &path)?;
    replay_finding(repro, source, args)
}

/// The simulated run of programs at `path`, with the header that its repro would have. The checker of a run without a
/// violation is empty.
fn simulated_run(path: &Path) -> Option<(RunDir, ReproHeader)> {
    let run = RunDir::latest(path).or_else(|| RunDir::open(path).ok())?;
    let recorded = RunFingerprint::read(&run)?;
    let mut reports = check::stored(&run).into_iter().flat_map(|results| results.reports);
    let checker = reports.find(|report| report.verdict == Verdict::Invalid).map(|report| report.checker.to_string());
    let version = recorded.version.clone();
    let envelope = Envelope::new(ReproKind::Scenario, checker.unwrap_or_default(), version);
    Some((run, ReproHeader { envelope, simulation: Some(recorded) }))
}

fn replay_finding(mut repro: Repro, source: ReproSource, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    args.debug.refuse()?;
    assemble::require_simulatable(engine(), &repro.case.scenario)?;
    args.authorize(&mut repro.case.scenario)?;
    let repro = &repro;
    match args.world.as_deref().unwrap_or(SIM) {
        SIM => simulated::replay(repro, source, args),
        world => replay_on_backend(real::backend(engine(), world)?, repro, source, args),
    }
}

/// Repeats the scenario of a bundled run of processes.
fn replay_bundled_run(
    scenario: &[u8],
    failed_checkers: &[String],
    recorded: Option<RunFingerprint>,
    version: &str,
    args: &ReplayArgs,
) -> Result<ExitCode, Failure> {
    let backend = args.backend("bundle", recorded.is_some())?;
    let mut scenario = duress_bundle::restore(engine(), &args.file, scenario, args.allow_programs, &args.out)?;
    args.authorize(&mut scenario)?;
    if let Some(recorded) = recorded.filter(|_| backend.name() == SIM) {
        return programs::replay(&ProgramRepro { scenario, checker: failed_checkers.first().cloned(), recorded }, args);
    }
    if !args.json && version != env!("CARGO_PKG_VERSION") {
        println!("The bundle was written by Duress {version}; this is {}", program::version());
    }
    let property = Property::stored(failed_checkers.first().map_or("linearizable", String::as_str), &scenario);
    repeat_unchanged(backend, &scenario, &property, args)
}

/// Repeats the shrunk scenario of a hunt on real processes or simulated programs.
fn replay_real_finding(bytes: &[u8], file: &str, header: ReproHeader, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let backend = args.backend("repro", header.simulation.is_some())?;
    let (text, plugins) = (String::from_utf8_lossy(bytes), engine().definitions());
    let usage = |error: duress_scenario::Error| Failure::Usage(error.to_string());
    // Full validation reads the files that the scenario names, so it waits for consent too.
    args.authorize(&mut Scenario::parse_stored(&text, file, &plugins).map_err(usage)?)?;
    let checkout = std::env::current_dir().and_then(|path| path.canonicalize()).unwrap_or_default();
    let moved = header.in_checkout(&text, &checkout).inspect(|_| {
        eprintln!("note: the repro is from another checkout, so its files are taken from {}", checkout.display())
    });
    let mut scenario = Scenario::parse(moved.as_deref().unwrap_or(&text), file, &[], &plugins).map_err(usage)?;
    args.authorize(&mut scenario)?;
    scenario.seed.get_or_insert_with(fresh_seed);
    if let Some(recorded) = header.simulation.clone().filter(|_| backend.name() == SIM) {
        let checker = Some(header.checker.clone()).filter(|name| !name.is_empty());
        return programs::replay(&ProgramRepro { scenario, checker, recorded }, args);
    }
    repeat_unchanged(backend, &scenario, &Property::from_name(&header.checker), args)
}

fn repeat_unchanged(
    backend: &dyn Backend,
    scenario: &Scenario,
    property: &Property,
    args: &ReplayArgs,
) -> Result<ExitCode, Failure> {
    args.require_stored_times()?;
    args.debug.refuse()?;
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
    args.refuse_branch()?;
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
        let verdict = verdict.as_ref().ok().copied();
        let result = json::ReplayOutput {
            verdict,
            property: property.to_string(),
            summary: summary.to_string(),
            counts: Some((&tally).into()),
            runs: Some(runs),
            ..Default::default()
        };
        console::json(Some(scenario), &result);
    } else {
        println!("\n{summary}");
    }
    verdict.map(exit::code_for)
}
