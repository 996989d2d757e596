//! `duress hunt`: many simulated runs, what they found, and what they say.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use duress_checkers::{Class, Verdict};
use duress_fault::Kind;
use duress_hunt::{Case, Extras, Found, Hunted, Options, Progress, Property, Repro, Shrunk, Size, statistics, story};
use duress_report::text::shell_path;
use duress_scenario::Scenario;
use duress_sim::{Chance, SimRun, Situation};
use serde_json::json;

use crate::args::{ReportArgs, ScenarioArgs};
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::simulated::{simulator, write};
use crate::{assemble, options, out, program, reports};

mod coverage;
pub(crate) mod live;
mod page;
mod seeds;

use seeds::Store;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress hunt examples/atc-split-brain.yaml            until the first finding, at most a minute
  duress hunt examples/paxos-crashes.yaml --seeds 20000
  duress hunt examples/quorum-r1w1.yaml --keep-going --time 10s
  duress hunt --target paxos --set target.reads=lease --also clock-jump,clock-rate
  duress hunt --bug off-by-one-majority --nodes 4      is a planted bug found?

Each seed draws from the scenario which faults there are, how often and how long, how the network
behaves, and how many clients and keys there are. A finding is made as small as possible and kept
as a *.repro.yaml file, for duress replay. Ctrl-C ends a hunt, which then reports what it has.

Exit codes: 0 nothing was found; 1 something was: a broken promise, a node that panics, or a cluster
that doesn't serve again within the bound though everything is healed (\"unavailable\"); 2 no run
says anything, or it was interrupted before anything was found; 254 the harness failed; 255 usage or
configuration error.";

fn seeds(text: &str) -> Result<u64, String> {
    text.parse().ok().filter(|seeds| *seeds > 0).ok_or_else(|| "it takes a whole number, 1 or more".into())
}

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    #[command(flatten)]
    pub(crate) asked: ScenarioArgs,
    /// How many seeds to run
    #[arg(long, value_name = "N", value_parser = seeds)]
    pub(crate) seeds: Option<u64>,
    /// How long to hunt at most [default: 60s, without --seeds]
    #[arg(long, value_name = "DURATION")]
    pub(crate) time: Option<String>,
    /// On how many threads [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=512))]
    pub(crate) jobs: Option<u16>,
    /// Go on after the first finding, and group what is found by what was violated
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Kinds of faults beside the scenario's own, as in `duress list faults`: power-loss, slow-disk,
    /// clock-rate, slow, …, or none [default: what the scenario's faults imply]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub(crate) also: Option<Vec<String>>,
    /// How long a finding may be made smaller
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    pub(crate) shrink: String,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
}

/// Unless told otherwise a hunt lasts this long.
const TIME: Duration = Duration::from_secs(60);

pub(crate) fn hunt(args: &HuntArgs) -> Result<ExitCode, Failure> {
    crate::outputs::begin(&args.reports, None);
    let asked = &args.asked;
    let scenario = options::scenario(asked, None)?;
    assemble::can_be_simulated(&scenario)?;
    let how = how(args, &scenario)?;
    let shrink = options::duration("--shrink", &args.shrink)?;
    let progress = Arc::new(Progress::default());
    live::stop_on_signal(progress.clone())?;
    live::show_one_panic();
    let directory = RunDir::create(&asked.out, &format!("{}-hunt", scenario.name))?;
    write(&directory.scenario(), scenario.to_yaml().as_bytes())?;
    let say = |line: String| {
        if !asked.json {
            println!("{line}");
        }
    };
    say(options::describe(&scenario));
    let extras: Vec<&str> = how.extras.kinds.iter().map(|extra| extra.name()).collect();
    if !extras.is_empty() {
        say(format!("also: {}", extras.join(", ")));
    }
    say(format!("seeds from {} on {} threads; kept in {}\n", how.base, how.jobs, directory.path().display()));
    let mut store = Store::open(Path::new(seeds::FOLDER), &scenario.name);
    let mut hunted = match &store {
        Some(store) => tried(store, &scenario, &how, &progress, &say)?,
        None => Hunted::default(),
    };
    if !is_enough(&hunted, &how) {
        hunted.add(watched(&scenario, &how, asked.json, &progress)?);
    }
    if let Some(store) = &mut store {
        match store.add(&hunted) {
            Ok(true) => say(format!("the seed is kept in {}", store.file().display())),
            Ok(false) => {}
            Err(error) => eprintln!("the seed is not kept: {}: {error}", store.file().display()),
        }
    }
    if let Some((seed, words)) = &hunted.broken {
        let words = format!("the simulator failed in the run with seed {seed}, which is a fault of Duress: {words}");
        return Err(Failure::Infrastructure(words));
    }
    let verdict = verdict(&hunted);
    say(summary(&hunted));
    let mut kept = Vec::new();
    for (property, found) in &hunted.findings {
        let kept_finding = keep(&scenario, &how, property, found, shrink, &directory)?;
        if !asked.json {
            kept_finding.print(hunted.runs);
        }
        kept.push(kept_finding);
    }
    let situations = duress_hunt::coverage::with_zeros(&hunted.coverage, &scenario, &how.extras.kinds);
    let respected = reports::price_of_lies(&scenario, &how.extras.kinds).or_else(|| assumption(&scenario, &how.extras));
    let findings: Vec<_> = kept.iter().map(Kept::results).collect();
    let mut results = results(&hunted, verdict, &findings, &situations);
    results["assumption"] = respected.clone().into();
    let undecided = hunted.first_unknown.map(|seed| keep_undecided(&scenario, &how, seed, &directory)).transpose()?;
    results["first_unknown_repro"] = json!(undecided.as_ref().map(|file| file.to_string_lossy()));
    write(&directory.path().join("hunt.json"), format!("{results:#}\n").as_bytes())?;
    let stored = coverage::stored(&situations);
    write(&directory.path().join("coverage.json"), format!("{stored:#}\n").as_bytes())?;
    let outcome = page::Outcome { scenario: &scenario, hunted: &hunted, kept: &kept, situations: &situations, verdict };
    if !args.reports.no_report {
        outcome.page(&directory);
    }
    if asked.json {
        results["report"] = directory
            .report()
            .is_file()
            .then(|| directory.report())
            .map(|file| json!(file.to_string_lossy()))
            .unwrap_or_default();
        out::json("hunt", Some(&scenario), results);
    } else {
        say(coverage::table(&situations));
        say(facts(&hunted));
        respected.into_iter().for_each(say);
        say(words(&hunted, verdict));
        if let Some(file) = undecided {
            say(format!("\nthe first run that says nothing: {} replay {} --trace", program::name(), shell_path(&file)));
        }
        if !args.reports.no_report {
            say(format!("\nthe whole story: {}", directory.report().display()));
        }
    }
    let told = outcome.told(asked.scenario.as_deref(), &directory);
    Ok(reports::tell(&args.reports, &[told], verdict, asked.json))
}

fn how(args: &HuntArgs, scenario: &Scenario) -> Result<Options, Failure> {
    let time = args.time.as_ref().map(|text| options::duration("--time", text)).transpose()?;
    let extras = match &args.also {
        None => duress_hunt::implied(scenario),
        Some(names) => {
            let known: Vec<&str> = Kind::ALL.iter().map(|(kind, _)| kind.name()).collect();
            let names = names.iter().filter(|name| *name != "none");
            let extra = |name: &String| {
                Kind::named(name).ok_or_else(|| {
                    Failure::Usage(format!("--also {name}: there is no such fault; choose from {}", known.join(", ")))
                })
            };
            Extras { kinds: names.map(extra).collect::<Result<_, _>>()?, asked: true }
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Ok(Options {
        runs: args.seeds,
        time: if args.seeds.is_none() { Some(time.unwrap_or(TIME)) } else { time },
        jobs: args.jobs.map_or(cores, usize::from).clamp(1, 512),
        keep_going: args.keep_going,
        base: scenario.seed.unwrap_or_default(),
        extras,
    })
}

/// Whether a hunt is over with this.
fn is_enough(hunted: &Hunted, how: &Options) -> bool {
    hunted.broken.is_some() || (!hunted.findings.is_empty() && !how.keep_going)
}

/// Tries the seeds that have found something before. Those that are clean now are only counted; what the others
/// say is the beginning of what the hunt finds.
fn tried(
    store: &Store,
    scenario: &Scenario,
    how: &Options,
    progress: &Progress,
    say: &dyn Fn(String),
) -> Result<Hunted, Failure> {
    let (mut fixed, mut all) = (0, Hunted::default());
    for seed in store.seeds() {
        let hunted = duress_hunt::hunt(scenario, &seeds::only(seed, how), &simulator, progress);
        let hunted = hunted.map_err(|e| Failure::infrastructure("can't start the threads", e))?;
        if hunted.clean() > 0 {
            fixed += 1;
            continue;
        }
        if !hunted.findings.is_empty() {
            say(format!("seed {seed} of {} still finds something", store.file().display()));
        }
        all.add(hunted);
        if all.interrupted || is_enough(&all, how) {
            break;
        }
    }
    if fixed > 0 {
        say(format!("{fixed} seeds of {} find nothing any more", store.file().display()));
    }
    Ok(all)
}

/// Hunts, with a line that lives where somebody looks at a terminal.
pub(crate) fn watched(scenario: &Scenario, how: &Options, quiet: bool, progress: &Progress) -> Result<Hunted, Failure> {
    let over = AtomicBool::new(false);
    let hunted = std::thread::scope(|scope| {
        if !quiet && std::io::stderr().is_terminal() {
            scope.spawn(|| live::show(progress, &over));
        }
        let make = || simulator();
        let hunted = duress_hunt::hunt(scenario, how, &make, progress);
        over.store(true, Ordering::Relaxed);
        hunted
    });
    hunted.map_err(|e| Failure::infrastructure("can't start the threads", e))
}

/// Whatever was found is a broken promise: that a healed cluster serves again is one, too.
fn verdict(hunted: &Hunted) -> Verdict {
    if !hunted.findings.is_empty() {
        Verdict::Invalid
    } else if hunted.clean() == 0 || hunted.interrupted {
        // What the other runs would have shown is not known.
        Verdict::Unknown
    } else {
        Verdict::Valid
    }
}

fn summary(hunted: &Hunted) -> String {
    let elapsed = hunted.elapsed.as_secs_f64().max(0.001);
    let [ok, fail, info] = hunted.operations.map(statistics::grouped);
    format!(
        "{} runs in {elapsed:.1} s ({:.0}/s), {:.0} s simulated ({:.0} x real time), {:.1} M events/s\noperations: {ok} ok, {fail} failed, {info} unknown",
        statistics::grouped(hunted.runs),
        hunted.runs as f64 / elapsed,
        hunted.simulated.as_secs_f64(),
        hunted.simulated.as_secs_f64() / elapsed,
        hunted.events as f64 / 1e6 / elapsed,
    )
}

/// A finding that was made small and is kept in a file.
pub(crate) struct Kept {
    pub(crate) property: Property,
    /// In how many runs it was found.
    count: u64,
    seed: u64,
    pub(crate) shrunk: Shrunk,
    /// Options of the target that are not as the scenario has them, and what that has.
    options: Vec<String>,
    path: std::path::PathBuf,
}

/// Shrinks the earliest run of a finding and keeps it in a file.
pub(crate) fn keep(
    scenario: &Scenario,
    how: &Options,
    property: &Property,
    found: &Found,
    time: Duration,
    directory: &RunDir,
) -> Result<Kept, Failure> {
    let case = duress_hunt::case(scenario, how, found.seed);
    let shrunk = duress_hunt::shrink(scenario, &case, property, &simulator, how.jobs, time).ok_or_else(|| {
        Failure::Infrastructure(format!(
            "seed {} violated {property} once and not again: the simulation is not deterministic",
            found.seed
        ))
    })?;
    let path = directory.path().join(format!("{property}.repro.yaml"));
    write_repro(&path, property.clone(), shrunk.violation.summary.clone(), shrunk.case.clone(), &shrunk.run)?;
    let (target, asked) = (&shrunk.case.scenario.target, &scenario.target);
    let option = |name| {
        let [drawn, asked] = [target, asked].map(|target| duress_core::plugin::docs::typed(target.options().get(name)));
        format!("target.{name}={drawn} (the scenario has {asked})")
    };
    let options = target.unlike(asked).into_iter().map(option).collect();
    Ok(Kept { property: property.clone(), count: found.count, seed: found.seed, shrunk, options, path })
}

/// Keeps a run that says nothing in a file, as it is, so that one can see why. It is no finding, and not named as one.
fn keep_undecided(
    scenario: &Scenario,
    how: &Options,
    seed: u64,
    directory: &RunDir,
) -> Result<std::path::PathBuf, Failure> {
    let case = duress_hunt::case(scenario, how, seed);
    let (run, path) = (simulator().simulate(&case), directory.path().join("undecided.yaml"));
    write_repro(&path, Property::named("undecided"), format!("The run with seed {seed} says nothing."), case, &run)?;
    Ok(path)
}

fn write_repro(path: &Path, property: Property, summary: String, case: Case, run: &SimRun) -> Result<(), Failure> {
    let repro = Repro { version: crate::version(), property, summary, trace_hash: run.trace_hash, case };
    write(path, repro.to_yaml().as_bytes())
}

impl Kept {
    fn print(&self, runs: u64) {
        let Shrunk { case, violation, run, before, after, tried, complete, took } = &self.shrunk;
        println!("\nFOUND {}: {}", self.property, violation.summary);
        println!("  in {} of {} runs, first with seed {}", self.count, statistics::grouped(runs), self.seed);
        println!("  shrunk from {}", size(before));
        println!("         to   {}", size(after));
        let end = if *complete { "" } else { ", and time was over: it may get smaller with a longer --shrink" };
        println!("  in {:.1} s and {} tries{end}", took.as_secs_f64(), statistics::grouped(*tried));
        if !self.options.is_empty() {
            println!("  with {}", self.options.join(", "));
        }
        if let Chance::Only(links) = &case.chance
            && !links.is_empty()
        {
            println!("  left to chance: {}", chance(links));
        }
        for line in story::story(&run.events, &violation.core) {
            println!("  {line}");
        }
        for line in &violation.explanation {
            println!("  {line}");
        }
        println!("  replay: {}", self.replay());
    }

    pub(crate) fn results(&self) -> serde_json::Value {
        let Shrunk { violation, run, before, after, tried, complete, took, .. } = &self.shrunk;
        let size = |size: &Size| {
            json!({
                "faults": size.faults,
                "nodes": size.nodes,
                "clients": size.clients,
                "keys": size.keys,
                "operations": size.operations,
                "messages_left_to_chance": size.chance,
            })
        };
        json!({
            "property": self.property.name(),
            "class": class(&self.property),
            "summary": violation.summary,
            "explanation": violation.explanation,
            "story": story::story(&run.events, &violation.core),
            "runs": self.count,
            "seed": self.seed,
            "faults": after.faults,
            "nodes": after.nodes,
            "operations": after.operations,
            "options": self.options,
            "before": size(before),
            "after": size(after),
            "tried": tried,
            "shrunk_completely": complete,
            "shrunk_in_s": took.as_secs_f64(),
            "trace_hash": format!("{:016x}", run.trace_hash),
            "repro": self.path.to_string_lossy(),
        })
    }
}

/// Which kind of not valid a finding is.
fn class(property: &Property) -> Class {
    match property {
        Property::Unavailable => Class::Unavailable,
        Property::Checker(_) | Property::Convergence | Property::Panic => Class::Bug,
    }
}

/// A case's size in words.
fn size(size: &Size) -> String {
    let count = |number: u64, what: &str| {
        let s = if number == 1 { "" } else { "s" };
        format!("{} {what}{s}", statistics::grouped(number))
    };
    format!(
        "{}, {}, {}, {}, {}, {} left to chance",
        count(size.faults as u64, "fault"),
        count(u64::from(size.nodes), "node"),
        count(u64::from(size.clients), "client host"),
        count(u64::from(size.keys), "key"),
        count(size.operations as u64, "operation"),
        count(size.chance, "message"),
    )
}

/// `n1 -> n2: 4, 7-9`.
fn chance(
    links: &BTreeMap<(duress_core::history::Host, duress_core::history::Host), Vec<std::ops::RangeInclusive<u64>>>,
) -> String {
    let range = |range: &std::ops::RangeInclusive<u64>| match range.start() == range.end() {
        true => range.start().to_string(),
        false => format!("{}-{}", range.start(), range.end()),
    };
    let link = |((from, to), ranges): (&(_, _), &Vec<_>)| {
        let ranges: Vec<String> = ranges.iter().map(range).collect();
        format!("{from} -> {to}: {}", ranges.join(", "))
    };
    links.iter().map(link).collect::<Vec<_>>().join("; ")
}

fn results(
    hunted: &Hunted,
    verdict: Verdict,
    findings: &[serde_json::Value],
    situations: &BTreeMap<Situation, u64>,
) -> serde_json::Value {
    let inconclusive = (verdict == Verdict::Unknown).then_some(Class::Inconclusive);
    let class = hunted.findings.keys().map(class).max().or(inconclusive);
    json!({
        "verdict": verdict,
        "class": class,
        "interrupted": hunted.interrupted,
        "statistics": statistics::in_words(hunted.failed, hunted.failed + hunted.clean()),
        "runs": hunted.runs,
        "clean": hunted.clean(),
        "failed": hunted.failed,
        "unknown": hunted.unknown,
        "first_unknown_seed": hunted.first_unknown,
        "reasons": hunted.reasons,
        "failure_rate_at_most": statistics::upper_bound(hunted.failed, hunted.failed + hunted.clean()),
        "operations": { "ok": hunted.operations[0], "fail": hunted.operations[1], "info": hunted.operations[2] },
        "events": hunted.events,
        "simulated_s": hunted.simulated.as_secs_f64(),
        "elapsed_s": hunted.elapsed.as_secs_f64(),
        "findings": findings,
        "facts": hunted.facts,
        "coverage": coverage::stored(situations),
    })
}

/// What nodes stated of themselves, and how often.
fn facts(hunted: &Hunted) -> String {
    let fact = |(what, count): (&smol_str::SmolStr, &u64)| format!("{what} {} times", statistics::grouped(*count));
    let facts: Vec<String> = hunted.facts.iter().map(fact).collect();
    if facts.is_empty() { String::new() } else { format!("nodes stated: {}\n", facts.join(", ")) }
}

fn words(hunted: &Hunted, verdict: Verdict) -> String {
    let mut text = statistics::in_words(hunted.failed, hunted.failed + hunted.clean());
    if let Some(seed) = hunted.first_unknown {
        text.push_str(&match hunted.unknown {
            1 => format!("\n1 more run says nothing, with seed {seed}:"),
            more => format!("\n{} more runs say nothing, the first with seed {seed}:", statistics::grouped(more)),
        });
        for (reason, count) in &hunted.reasons {
            text.push_str(&format!("\n  {count} x {reason}"));
        }
    }
    let why = match hunted.interrupted {
        true if verdict == Verdict::Unknown => ": interrupted, and nothing was found until then",
        true => "; it was interrupted, and there may be more",
        false => "",
    };
    let verdict = verdict.to_string().to_uppercase();
    format!("{text}\n\n{verdict}{why}")
}

/// What the target assumes of clocks, and whether this hunt's faults respected that.
fn assumption(scenario: &Scenario, extras: &Extras) -> Option<String> {
    let facts = scenario.target.facts();
    let drift = facts.clock_drift_ppm?;
    let asked: Vec<&str> = extras.wrong_clocks().into_iter().map(Kind::name).collect();
    Some(match asked.is_empty() {
        false => format!(
            "{} went beyond what the target assumes ({}, {drift} ppm): what is found then may be the price of that",
            asked.join(" and "),
            facts.assumes
        ),
        true => format!(
            "clocks kept to what the target assumes ({}, {drift} ppm), as far as the hunt chose them; --also clock-jump,clock-rate goes beyond",
            facts.assumes
        ),
    })
}
