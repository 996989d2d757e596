//! `duress doctor SCENARIO`: verifies each part of a scenario with two short runs. The first, without faults, checks
//! startup, operations and reported roles. The second checks that each fault kind takes effect and that the cluster
//! recovers.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use duress_checker_api::{Judge, Run, Settings, Verdict};
use duress_core::history::{Event, EventKind, Outcome, jsonl};
use duress_core::seed::Seed;
use duress_deploy_api::Backend;
use duress_engine::{Engine, Failure, RunDir, files, real};
use duress_health::crashes::NodeEnds;
use duress_run::Ended;
use duress_scenario::{Override, Scenario};

use crate::check::{Check, Lack};

/// A trial run of the scenario with overrides.
struct Tried {
    scenario: Scenario,
    directory: RunDir,
    events: Vec<Event>,
    ended: Option<Ended>,
    /// The error that aborted the run.
    failed: Option<String>,
    /// The summary of the first violation, if any.
    wrong: Option<String>,
}

/// The scenario used when none is given: one fault of each family.
const ANY: &str = "faults: [partition, pause, clock-jump, slow-disk]\ntarget: ";

/// The scenario to diagnose, and where to run it.
pub struct Options<'a> {
    /// The scenario file. `None` stands for the default target with one fault of each family.
    pub file: Option<&'a Path>,
    /// Overrides of the form `KEY=VALUE`.
    pub set: &'a [String],
    /// The backend's name. `None` stands for the default backend.
    pub world: Option<&'a str>,
    /// The folder in which the trial runs are stored.
    pub out: &'a Path,
}

fn read(engine: &Engine, asked: &Options<'_>, changes: &[String]) -> Result<Scenario, Failure> {
    let usage = |e: duress_scenario::Error| Failure::Usage(e.to_string());
    let changes: Vec<_> =
        asked.set.iter().chain(changes).map(|change| Override::set(change)).collect::<Result<_, _>>().map_err(usage)?;
    let (bytes, name) = match asked.file {
        Some(file) => (files::read(file)?, file.display().to_string()),
        None => {
            let usual = engine.targets().next().map_or("", |kit| kit.target().name());
            (format!("{ANY}{usual}").into_bytes(), "any".into())
        }
    };
    let mut scenario = Scenario::parse_bytes(&bytes, &name, &changes, &engine.definitions()).map_err(usage)?;
    scenario.seed.get_or_insert(1);
    Ok(scenario)
}

fn world(engine: &Engine, asked: &Options<'_>) -> Result<&'static dyn Backend, Failure> {
    real::backend(engine, asked.world.unwrap_or(engine.default_backend()))
}

fn attempt(engine: &Engine, asked: &Options<'_>, changes: &[String]) -> Result<Tried, Failure> {
    let scenario = read(engine, asked, changes)?;
    let out = asked.out;
    let backend = world(engine, asked)?;
    real::check(engine, backend, &scenario)?;
    let failed = |e: std::io::Error| Failure::infrastructure(&format!("can't write into {}", out.display()), e);
    let directory = RunDir::create(engine, out, &format!("{}-doctor", scenario.name))?;
    std::fs::write(directory.scenario(), scenario.to_yaml()).map_err(failed)?;
    let run = real::carry_out(engine, backend, &directory, &scenario, real::How::QUIET, |_| ());
    let events = File::open(directory.history()).ok().and_then(|file| jsonl::read(BufReader::new(file)).ok());
    let ended = std::fs::read_to_string(directory.ended()).ok().and_then(|text| serde_json::from_str(&text).ok());
    let events = events.map(|stored| stored.events).unwrap_or_default();
    let wrong = run.as_ref().ok().and_then(|judged| {
        let mut reports = judged.results.reports.iter();
        reports
            .find(|report| report.verdict == Verdict::Invalid && report.checker != NodeEnds.name())
            .map(|report| report.summary.clone())
    });
    Ok(Tried { scenario, directory, events, ended, failed: run.err().map(|failure| failure.to_string()), wrong })
}

/// Verifies each part of the scenario. A failed check means that the verdict of a full run would be unreliable.
pub fn all(engine: &Engine, asked: &Options<'_>) -> Result<Vec<Check>, Failure> {
    let calm = attempt(engine, asked, &["faults=none".into(), "time=3s".into(), "limits.heal=null".into()])?;
    let mut checks = vec![starts(&calm)];
    if calm.failed.is_some() {
        return Ok(checks);
    }
    checks.push(stays_up(&calm));
    checks.extend(operations(&calm));
    checks.push(makes_sense(&calm));
    checks.extend(roles(&calm));
    let mut kinds = kinds(&read(engine, asked, &[])?);
    for kind in std::mem::take(&mut kinds) {
        // An unsupported fault kind must not prevent testing the others.
        match real::check(engine, world(engine, asked)?, &read(engine, asked, &[format!("faults={kind}")])?) {
            Ok(()) => kinds.push(kind),
            Err(why) => {
                checks.push(Check::needed(&format!("fault `{kind}`"), "this scenario", Err(Lack::new(why, ""))));
            }
        }
    }
    if kinds.is_empty() {
        return Ok(checks);
    }
    let faults = format!("faults={{kinds: [{}], interval: 4s, duration: 1500ms}}", kinds.join(", "));
    // The schedule uses every kind once before it repeats one.
    let time = format!("time={}s", 4 * kinds.len() + 3);
    let harmed = attempt(engine, asked, &[faults, time, "limits.heal=null".into()])?;
    checks.extend(faults_of(&harmed, &kinds));
    checks.push(recovers(&harmed));
    Ok(checks)
}

/// The kinds of faults that a scenario has.
fn kinds(scenario: &Scenario) -> Vec<&'static str> {
    let schedule = scenario.schedule(Seed(scenario.seed.unwrap_or_default()));
    let mut kinds: Vec<&'static str> = Vec::new();
    for timed in schedule.faults() {
        let kind = timed.fault.kind().name();
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    kinds
}

fn seconds(time: std::time::Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

fn starts(tried: &Tried) -> Check {
    let result = match (&tried.failed, &tried.ended) {
        (None, Some(ended)) => Ok(format!(
            "{} nodes ready after {}, the first answer after {}",
            tried.scenario.target.nodes(),
            seconds(ended.deployed),
            seconds(ended.serving)
        )),
        (failed, _) => {
            let why = failed.clone().unwrap_or_else(|| "the run did not end".into());
            let logs = tried.directory.path().display();
            let nodes = std::fs::read_dir(tried.directory.path().join("nodes")).into_iter().flatten();
            let advice = match nodes.flatten().any(|node| node.path().join("log").exists()) {
                true => format!(
                    "Does a node listen on its own address, and not on 127.0.0.1 alone? What the nodes said is in \
                     {logs}/nodes, what the clients said in {logs}/clients"
                ),
                false => format!("No node was started. How far it got is in {logs}"),
            };
            Err(Lack::new(why, advice))
        }
    };
    Check::needed("nodes start and answer", "everything", result)
}

/// Whether every node and sidecar kept running while there were no faults.
fn stays_up(tried: &Tried) -> Check {
    let report = Run::new(&tried.events, false).map(|run| NodeEnds.judge(&run, &Settings::default()));
    let result = match report {
        Ok(report) if report.verdict != Verdict::Valid => {
            Err(Lack::new(report.summary, format!("The logs are in {}", tried.directory.path().display())))
        }
        _ => Ok("no node or sidecar exited".to_owned()),
    };
    Check::needed("programs keep running", "every verdict", result)
}

/// One check per operation type, with its outcome counts and most common error.
fn operations(tried: &Tried) -> Vec<Check> {
    #[derive(Default)]
    struct Count {
        ended: BTreeMap<Outcome, usize>,
        errors: BTreeMap<String, usize>,
    }
    let mut all: BTreeMap<String, Count> = BTreeMap::new();
    for event in &tried.events {
        if let EventKind::Complete(completion) = &event.kind
            && !completion.op.is_probe()
        {
            let count = all.entry(completion.op.name().to_string()).or_default();
            *count.ended.entry(completion.outcome).or_default() += 1;
            if let Some(error) = &completion.error {
                *count.errors.entry(error.to_string()).or_default() += 1;
            }
        }
    }
    let line = |(name, Count { ended, errors }): (String, Count)| {
        let of = |outcome| ended.get(&outcome).copied().unwrap_or_default();
        let (ok, fail, info) = (of(Outcome::Ok), of(Outcome::Fail), of(Outcome::Info));
        let mut found = format!("{ok} ok, {fail} failed, {info} unknown");
        if let Some((error, _)) = errors.iter().max_by_key(|(_, count)| **count) {
            found += &format!("; mostly `{error}`");
        }
        // Every compare-and-set may legitimately fail. At least half of the operations must have a definite outcome.
        let result = match (ok > 0 || (name == "cas" && fail > 0)) && info <= ok + fail {
            true => Ok(found),
            false => {
                let logs = tried.directory.path().display();
                Err(Lack::new(
                    found,
                    format!("Without any fault it should succeed. See {logs}/clients, and docs/clients.md"),
                ))
            }
        };
        Check::needed(&format!("operation `{name}`"), "this workload", result)
    };
    let checks: Vec<Check> = all.into_iter().map(line).collect();
    if checks.is_empty() {
        let lack = Lack::new("no operation ended within 3 s", "Is the workload's rate too low, or every client stuck?");
        return vec![Check::needed("operations", "every verdict", Err(lack))];
    }
    checks
}

/// Checks that the fault-free run has no violation.
fn makes_sense(tried: &Tried) -> Check {
    let result = match &tried.wrong {
        None => Ok("3 s without any fault kept every promise".to_owned()),
        Some(wrong) => Err(Lack::new(
            wrong,
            "Nothing was done to it. Is each operation asked for as the server understands it, and is its answer where the \
             scenario looks for it (`value`)?",
        )),
    };
    Check::needed("answers make sense", "every verdict", result)
}

/// Checks that a node reports being the leader, if the target has leaders.
fn roles(tried: &Tried) -> Option<Check> {
    if !tried.scenario.target.leads() {
        return None;
    }
    let mut last = BTreeMap::new();
    for event in &tried.events {
        if let EventKind::Observation(report) = &event.kind
            && let Some(role) = &report.role
        {
            let term = report.term.map(|term| format!(" in term {term}")).unwrap_or_default();
            last.insert(report.node.clone(), (report.leads, format!("{} {role}{term}", report.node)));
        }
    }
    let found: Vec<&str> = last.values().map(|(_, words)| words.as_str()).collect();
    let found = if found.is_empty() { "no node told its role".to_string() } else { found.join(", ") };
    let result = match last.values().any(|(leads, _)| *leads) {
        true => Ok(found),
        false => Err(Lack::new(found, "Nobody leads: look at `target.role`, and at its `leads`")),
    };
    Some(Check::needed("somebody leads", "faults that hit the primary", result))
}

/// One check per fault kind, with its evidence.
fn faults_of(tried: &Tried, kinds: &[&'static str]) -> Vec<Check> {
    let Ok(run) = Run::new(&tried.events, false) else { return Vec::new() };
    let line = |kind: &&'static str| {
        let span = run.faults.iter().find(|span| span.kind == *kind);
        let result = match span {
            None => {
                Err(Lack::new("it never came", "It may find nobody to hit: `duress schedule` shows whom it looks for"))
            }
            Some(span) => match span.evidence.iter().find(|evidence| !evidence.proven) {
                Some(against) => Err(Lack::new(
                    format!("{}: {}", span.what, against.what),
                    "A fault that isn't proven makes a run `unknown`; docs/faults says what each needs",
                )),
                None if span.evidence.is_empty() => Err(Lack::new(&span.what, "Nothing was measured")),
                None => {
                    let seen = &span.evidence[0].what;
                    Ok(format!("{}: {}", span.what, seen.strip_prefix("before: as it should be; ").unwrap_or(seen)))
                }
            },
        };
        Check::needed(&format!("fault `{kind}`"), "this scenario", result)
    };
    kinds.iter().map(line).collect()
}

fn recovers(tried: &Tried) -> Check {
    let result = match (&tried.failed, tried.ended.as_ref().and_then(|ended| ended.recovery)) {
        (None, Some(recovery)) => Ok(format!("all of them {} after the last fault was healed", seconds(recovery))),
        (Some(failed), _) => Err(Lack::new(failed, format!("See {}", tried.directory.path().display()))),
        (None, None) => Err(Lack::new(
            "not every node answered again",
            "Does a node come back on its old data? `limits.recovery` is how long it is waited for",
        )),
    };
    Check::needed("every node answers again", "a clean end", result)
}
