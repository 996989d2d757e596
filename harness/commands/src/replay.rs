//! `duress replay`: repeats a finding, exactly in the simulator or approximately on a real cluster.

mod simulated;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_bundle::Bundled;
use duress_deploy_api::Backend;
use duress_engine::replay::{Source, cluster, finding_in, stored_simulation};
use duress_engine::scenario::describe;
use duress_engine::{Failure, RunDir, SIM, assemble, exit, files, program, real, replay};
use duress_hunt::{Property, Repro};
use duress_scenario::Scenario;

use crate::frontend::engine;
use crate::json;
use crate::{backends, console};

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// A *.repro.yaml file, the directory of the hunt that found it, or a bundle
    pub(crate) file: PathBuf,
    /// Show the full event log and a message sequence chart
    #[arg(long)]
    pub(crate) trace: bool,
    /// Use sim for an exact replay, or a backend such as local to inject the faults on a real cluster [default: sim, or
    /// the default backend for a bundle of a real run]
    #[arg(long, value_name = "WORLD", value_parser = backends::worlds())]
    pub(crate) world: Option<String>,
    /// Allow a bundle's scenario to run arbitrary programs
    #[arg(long)]
    pub(crate) allow_programs: bool,
    /// Number of repetitions
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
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
    #[arg(long, value_name = "DIR", default_value = "duress-runs")]
    pub(crate) out: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

const DEFAULT_STRETCH: u32 = 3;

impl ReplayArgs {
    /// Refuses `--stretch` in a replay that keeps the stored times.
    fn require_stored_times(&self) -> Result<(), Failure> {
        match self.stretch {
            None | Some(1) => Ok(()),
            Some(_) => Err(Failure::Usage(
                "--stretch applies only to a repro on a real cluster, as with --world local; this replay keeps the stored times".into(),
            )),
        }
    }
}

pub(crate) fn replay(args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let path = if args.file.is_dir() { finding_in(&args.file)? } else { args.file.clone() };
    let (bytes, file) = match duress_bundle::is_bundle(&path) {
        false => (files::read(&path)?, path.display().to_string()),
        true => match duress_bundle::open(&path)? {
            (Bundled::Finding(bytes, name), _) => (bytes, name),
            (Bundled::Run(scenario, broken), version) => return bundled(&scenario, &broken, &version, args),
            (Bundled::Simulation(scenario, broken), _) => {
                return play_finding(&stored_simulation(engine(), &scenario, &broken)?, Source::StoredRun, args);
            }
        },
    };
    let (repro, source) = replay::parse(engine(), &bytes, &file, &path)?;
    play_finding(&repro, source, args)
}

fn play_finding(repro: &Repro, source: Source, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    // An untrusted repro must not run programs, and its target must support simulation.
    assemble::can_be_simulated(engine(), &repro.case.scenario)?;
    match args.world.as_deref().unwrap_or(SIM) {
        SIM => simulated::replay(repro, source, args),
        world => real(real::backend(engine(), world)?, repro, source, args),
    }
}

/// Repeats the scenario of a bundled real run.
fn bundled(scenario: &[u8], broken: &[String], version: &str, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let world = match args.world.as_deref() {
        Some(SIM) => {
            return Err(Failure::Usage("this was a run of real processes: leave out --world sim".into()));
        }
        Some(world) => world,
        None => backends::default(),
    };
    let scenario = duress_bundle::restore(engine(), &args.file, scenario, args.allow_programs, &args.out)?;
    if !args.json && version != env!("CARGO_PKG_VERSION") {
        println!("written by Duress {version}; this is {}", program::version());
    }
    args.require_stored_times()?;
    let property = Property::stored(broken.first().map_or("linearizable", String::as_str), &scenario);
    let backend = real::backend(engine(), world)?;
    if !args.json {
        println!(
            "{}\non a real cluster: the same is asked for; what happens is up to the machine\n",
            describe(&scenario)
        );
    }
    play(backend, &scenario, &property, args)
}

/// Runs a repro's schedule on a real cluster. The repro fixes the inputs, but the outcome depends on real timing.
fn real(backend: &dyn Backend, repro: &Repro, source: Source, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let stretch = args.stretch.unwrap_or(DEFAULT_STRETCH);
    let scenario = cluster::stretched(engine(), repro, source, stretch);
    if !args.json {
        println!("{}", describe(&scenario));
        let times = match stretch {
            1 => "at the file's times".to_owned(),
            factor => format!("with {factor} times the file's times"),
        };
        println!("on a real cluster: faults {times}, as many operations as go (the file's few seldom hit the moment)");
        println!();
    }
    play(backend, &scenario, &repro.property, args)
}

/// Runs a scenario `--times` times, and reports how many runs violated the property.
fn play(
    backend: &dyn Backend,
    scenario: &Scenario,
    property: &Property,
    args: &ReplayArgs,
) -> Result<ExitCode, Failure> {
    if args.trace {
        return Err(Failure::Usage("--trace needs the simulator, and this replay runs on a real cluster".into()));
    }
    if args.search.is_some() {
        return Err(Failure::Usage("--search needs the simulator; on a real cluster, use --times".into()));
    }
    let mut runs = Vec::new();
    let mut finished = |number: u32, directory: &RunDir, said: &str| {
        if args.json {
            runs.push(json::ReplayRow { run: directory.path().to_string_lossy().into_owned(), said: said.to_string() });
        } else {
            println!("{number:>4} of {}: {said}   {}", args.times, directory.path().display());
        }
    };
    let tally = cluster::repeat(engine(), backend, scenario, property, &args.out, args.times, &mut finished)?;
    let (verdict, words) = (tally.verdict(args.times), tally.words(property, args.times));
    if args.json {
        let property = property.name();
        let counts = json::ReplayCounts {
            shown: tally.shown,
            valid: tally.valid,
            other: tally.other,
            unknown: tally.unknown,
            failed: tally.failed,
        };
        let verdict = verdict.as_ref().ok().copied();
        let result = json::ReplayOutput {
            verdict,
            property: property.to_string(),
            summary: words.to_string(),
            counts: Some(counts),
            runs: Some(runs),
            ..Default::default()
        };
        console::json(Some(scenario), &result);
    } else {
        println!("\n{words}");
    }
    verdict.map(exit::of)
}
