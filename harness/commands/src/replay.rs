//! `duress replay`: repeats what a hunt found, exactly in the simulator, or as far as that goes on
//! a real cluster.

mod simulation;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_checkers::{Class, Results, Verdict};
use duress_core::history::{Event, EventKind};
use duress_deploy_api::Backend;
use duress_fault::{Fault, Selector, Timed, Trigger};
use duress_hunt::{Case, Property, Repro, target_checkers};
use duress_report::text::shell_path;
use duress_scenario::{Faults, Scenario};
use serde_json::json;

use self::simulation::Source;
use crate::bundle::{self, Bundled};
use crate::exit::{self, Failure};
use crate::rundir::RunDir;
use crate::simulated::{simulator, trace, write};
use crate::{assemble, backends, options, out, plugs, program, run};

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// A *.repro.yaml file, the directory of the hunt that found it, or a bundle
    pub(crate) file: PathBuf,
    /// Show everything that happens: an event log and a message sequence chart
    #[arg(long)]
    pub(crate) trace: bool,
    /// Where to play it: sim repeats it exactly; local plays its faults on a real cluster [default: sim, and
    /// where it was for a bundle of real processes]
    #[arg(long, value_name = "WORLD", value_parser = backends::worlds())]
    pub(crate) world: Option<String>,
    /// Run the programs that a bundle's scenario names, though they may be anything
    #[arg(long)]
    pub(crate) allow_programs: bool,
    /// How often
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
    /// Where real runs and new repro files are kept
    #[arg(long, value_name = "DIR", default_value = "duress-runs")]
    pub(crate) out: PathBuf,
    /// Print what came of it as JSON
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

/// The finding of a hunt's directory, if there is one and no other.
pub(crate) fn finding_in(directory: &Path) -> Result<PathBuf, Failure> {
    let entries = std::fs::read_dir(directory);
    let entries = entries.map_err(|e| Failure::Usage(format!("can't look into {}: {e}", directory.display())))?;
    let is_finding = |path: &PathBuf| path.to_string_lossy().ends_with(".repro.yaml");
    let mut found: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(is_finding).collect();
    found.sort();
    match (found.len(), found.pop()) {
        (1, Some(one)) => Ok(one),
        (0, _) | (_, None) => Err(Failure::Usage(format!("{} has no *.repro.yaml in it", directory.display()))),
        (_, Some(last)) => {
            let all: Vec<String> = found.iter().chain([&last]).map(|path| path.display().to_string()).collect();
            Err(Failure::Usage(format!("which of these?\n  {}", all.join("\n  "))))
        }
    }
}

pub(crate) fn replay(args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let path = if args.file.is_dir() { finding_in(&args.file)? } else { args.file.clone() };
    let (bytes, file) = match bundle::is_bundle(&path) {
        false => (options::read(&path)?, path.display().to_string()),
        true => match bundle::open(&path)? {
            (Bundled::Finding(bytes, name), _) => (bytes, name),
            (Bundled::Run(scenario, broken), version) => return bundled(&scenario, &broken, &version, args),
            (Bundled::Simulation(scenario, broken), _) => {
                return play_finding(&stored_simulation(&scenario, &broken)?, Source::StoredRun, args);
            }
        },
    };
    let repro = Repro::parse(&bytes, &file, &plugs::all()).map_err(|e| {
        Failure::Usage(match Scenario::parse_bytes(&bytes, &file, &[], &plugs::all()) {
            Ok(_) => {
                format!(
                    "{file} is a scenario, not a finding: run it with `{0} run {1}` or `{0} hunt {1}`",
                    program::name(),
                    shell_path(&path)
                )
            }
            Err(_) => e.to_string(),
        })
    })?;
    play_finding(&repro, Source::File { edited: Repro::is_edited(&String::from_utf8_lossy(&bytes)) }, args)
}

fn play_finding(repro: &Repro, source: Source, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    // A file from somebody else must not run programs, nor be played by a simulator that can't.
    assemble::can_be_simulated(&repro.case.scenario)?;
    match args.world.as_deref().unwrap_or(backends::SIM) {
        backends::SIM => simulation::replay(repro, source, args),
        world => real(run::backend(world)?, repro, source, args),
    }
}

/// The finding of a simulated run that was bundled without a repro, because it could not be repeated. It has no trace hash.
fn stored_simulation(scenario: &[u8], broken: &[String]) -> Result<Repro, Failure> {
    let name = "the bundle's scenario";
    let scenario = Scenario::parse_stored(&String::from_utf8_lossy(scenario), name, &plugs::all());
    let scenario = scenario.map_err(|error| Failure::Usage(error.to_string()))?;
    let case = trace::case(&scenario).ok_or_else(|| Failure::Usage(format!("this version can't simulate {name}")))?;
    let checkers = target_checkers(simulator().as_ref(), &scenario);
    let is_checked = |property: &Property| checkers.iter().any(|checker| checker.name() == property.name());
    let Some(property) = broken.iter().map(|name| Property::stored(name, &scenario)).find(is_checked) else {
        return Err(Failure::Usage(format!(
            "this simulated run has no violation to replay; run its scenario.yaml with `{} run --world sim`",
            program::name()
        )));
    };
    let case = Case { weighs: false, ..case };
    Ok(Repro { version: "unknown".into(), property, summary: String::new(), trace_hash: 0, case })
}

/// Plays the scenario of somebody's run of real processes again.
fn bundled(scenario: &[u8], broken: &[String], version: &str, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let world = match args.world.as_deref() {
        Some(backends::SIM) => {
            return Err(Failure::Usage("this was a run of real processes: leave out --world sim".into()));
        }
        Some(world) => world,
        None => backends::default(),
    };
    let scenario = bundle::restore(&args.file, scenario, args.allow_programs, &args.out)?;
    if !args.json && version != env!("CARGO_PKG_VERSION") {
        println!("written by Duress {version}; this is {}", crate::version());
    }
    args.require_stored_times()?;
    let property = Property::stored(broken.first().map_or("linearizable", String::as_str), &scenario);
    let backend = run::backend(world)?;
    if !args.json {
        println!(
            "{}\non a real cluster: the same is asked for; what happens is up to the machine\n",
            options::describe(&scenario)
        );
    }
    play(backend, &scenario, &property, args)
}

/// How often a finding showed.
#[derive(Default)]
struct Tally {
    shown: u32,
    valid: u32,
    /// Another promise was broken.
    other: u32,
    unknown: u32,
    /// Runs that could not be carried out.
    failed: u32,
}

/// Plays the schedule on a real cluster, again and again. There the file fixes what is asked for;
/// what happens is up to the machine.
fn real(backend: &dyn Backend, repro: &Repro, source: Source, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let stretch = args.stretch.unwrap_or(DEFAULT_STRETCH);
    let scenario = stretched(repro, source, stretch);
    if !args.json {
        println!("{}", options::describe(&scenario));
        let times = match stretch {
            1 => "at the file's times".to_owned(),
            factor => format!("with {factor} times the file's times"),
        };
        println!("on a real cluster: faults {times}, as many operations as go (the file's few seldom hit the moment)");
        println!();
    }
    play(backend, &scenario, &repro.property, args)
}

/// Runs a scenario as often as was asked for, and says in how many runs a promise was broken.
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
    run::check(backend, scenario)?;
    let mut tally = Tally::default();
    let mut runs = Vec::new();
    let mut interrupted = false;
    for number in 1..=args.times {
        let directory = RunDir::create(&args.out, &format!("{}-replay", scenario.name))?;
        write(&directory.scenario(), scenario.to_yaml().as_bytes())?;
        let said = match run::carry_out(backend, &directory, scenario, run::How::QUIET, |_| {}) {
            Ok(judged) => {
                interrupted = judged.interrupted;
                tally.count(property, &judged.results)
            }
            // One run that can't be carried out doesn't undo the others.
            Err(Failure::Infrastructure(why)) if args.times > 1 => {
                tally.failed += 1;
                format!("not carried out: {why}")
            }
            Err(other) => return Err(other),
        };
        if args.json {
            runs.push(json!({ "run": directory.path().to_string_lossy(), "said": said }));
        } else {
            println!("{number:>4} of {}: {said}   {}", args.times, directory.path().display());
        }
        if interrupted {
            break;
        }
    }
    let verdict = tally.verdict(interrupted, args.times);
    let end = if interrupted { "; interrupted" } else { "" };
    let words = tally.words(property, args.times) + end;
    if args.json {
        let property = property.name();
        let counts = json!({
            "shown": tally.shown, "valid": tally.valid, "other": tally.other, "unknown": tally.unknown, "failed": tally.failed,
        });
        let verdict = verdict.as_ref().ok();
        let result =
            json!({ "verdict": verdict, "property": property, "summary": words, "counts": counts, "runs": runs });
        out::json("replay", Some(scenario), result);
    } else {
        println!("\n{words}");
    }
    verdict.map(exit::of)
}

impl Tally {
    /// What all runs together say. Those that were not carried out because somebody interrupted the replay
    /// would have said something, too.
    fn verdict(&self, interrupted: bool, times: u32) -> Result<Verdict, Failure> {
        match self {
            Tally { failed, .. } if *failed == times => {
                Err(Failure::Infrastructure("no run could be carried out".into()))
            }
            Tally { shown: 0, other: 0, unknown: 0, failed: 0, .. } if !interrupted => Ok(Verdict::Valid),
            Tally { shown: 0, other: 0, .. } => Ok(Verdict::Unknown),
            _ => Ok(Verdict::Invalid),
        }
    }
}

impl Tally {
    /// Counts a run, and says what it showed.
    fn count(&mut self, property: &Property, results: &Results) -> String {
        let invalid: Vec<&str> = results
            .reports
            .iter()
            .filter(|report| report.verdict == Verdict::Invalid)
            .map(|report| report.checker.as_ref())
            .collect();
        let violated = match property {
            Property::Checker(name) => invalid.contains(&name.as_str()),
            // In a real run a cluster that doesn't serve makes the verdict unknown.
            _ => results.class == Some(Class::Unavailable),
        };
        match (violated, results.verdict) {
            (true, _) => {
                self.shown += 1;
                "it shows".into()
            }
            (false, Verdict::Valid) => {
                self.valid += 1;
                "it doesn't show (valid)".into()
            }
            (false, Verdict::Invalid) => {
                self.other += 1;
                format!("it doesn't show, but {} is violated", invalid.join(", "))
            }
            (false, Verdict::Unknown) => {
                self.unknown += 1;
                let why = results.reports.iter().find(|report| report.verdict == Verdict::Unknown);
                format!("unknown: {}", why.map_or("", |report| report.summary.as_ref()))
            }
        }
    }

    fn words(&self, property: &Property, times: u32) -> String {
        let mut text = format!("{property} shows in {} of {times} real runs", self.shown);
        for (count, words) in [
            (self.valid, "valid"),
            (self.other, "with another violation"),
            (self.unknown, "unknown"),
            (self.failed, "not carried out"),
        ] {
            if count > 0 {
                text += &format!("; {count} {words}");
            }
        }
        text
    }
}

/// The scenario that asks a real cluster for the same faults, under as much load as goes: the few
/// operations that are left in the simulator would seldom hit the moment in reality. All times
/// are stretched, and who led or held a lock in the simulator is named by that part.
fn stretched(repro: &Repro, source: Source, stretch: u32) -> Scenario {
    let run = simulator().simulate(&repro.case);
    if let Some(mismatch) = trace::repro_mismatch(repro, &run).filter(|_| source != Source::StoredRun) {
        eprintln!("warning: {mismatch}. Leaders and lock holders are taken from the new run.");
    }
    let mut scenario = repro.case.scenario.clone();
    let mut faults = Vec::new();
    // Shrinking leaves gaps in the numbers, which triggers refer to.
    let mut renumbered = BTreeMap::new();
    for timed in &repro.case.schedule {
        let fault = by_part(&timed.fault, timed.number, &run.events);
        let number = faults.len() as u64 + 1;
        renumbered.insert(timed.number, number);
        let (at, lasts) = (timed.at * stretch, (timed.lasts * stretch).max(Duration::from_millis(1)));
        faults.push(Timed { when: timed.when.clone(), ..Timed::new(number, at, lasts, fault) });
    }
    for fault in &mut faults {
        if let Some(Trigger::Faults { numbers, .. }) = &mut fault.when {
            *numbers = numbers.iter().filter_map(|number| renumbered.get(number).copied()).collect();
        }
    }
    let end = faults.iter().map(Timed::end).max().unwrap_or_default();
    scenario.time = scenario.time.max(end + Duration::from_secs(1));
    scenario.faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
    let workload = &mut scenario.workload;
    let least = if workload.has_own_pace() { 4 } else { 10 };
    workload.set_rate(None);
    workload.free_ops(2_000);
    workload.set_concurrency(workload.concurrency().max(least));
    scenario
}

/// A fault of one host that led, or that was using what a lock protects, hits whoever does so: in
/// reality it may be another one.
fn by_part(fault: &Fault, number: u64, events: &[Event]) -> Fault {
    let Fault::Hosts { who: Selector::Names(names), harm } = fault else { return fault.clone() };
    let [name] = &names[..] else { return fault.clone() };
    let mut leads = false;
    let mut at_work = BTreeMap::new();
    for event in events {
        match &event.kind {
            EventKind::Observation(report) if report.node == *name && report.role.is_some() => leads = report.leads,
            EventKind::Invoke(invocation) if duress_workloads::client::work(&invocation.op).is_some() => {
                at_work.insert(invocation.process, invocation.client.as_ref().map(|client| client.host.clone()));
            }
            EventKind::Complete(completion) => {
                at_work.remove(&completion.process);
            }
            EventKind::Fault(event) if event.fault == number => break,
            _ => {}
        }
    }
    let part = match () {
        () if leads => Selector::Primary,
        () if at_work.values().any(|host| host.as_ref() == Some(name)) => Selector::Holder,
        () => return fault.clone(),
    };
    Fault::Hosts { who: part, harm: *harm }
}
