//! `duress doctor SCENARIO`: verifies each part of a scenario with two short runs. The first, without faults, checks
//! startup, operations and reported roles. The second checks that each fault kind takes effect and that the cluster
//! recovers. In the simulator, each run is executed twice.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use duress_checker_api::{Checker, Run, Settings, Verdict};
use duress_core::history::{Event, EventKind, Outcome, jsonl};
use duress_core::seed::Seed;
use duress_deploy_api::Backend;
use duress_engine::program_sim::{self, SimulationOptions};
use duress_engine::{Engine, Failure, RunDir, SIM, files, real};
use duress_fault::Kind;
use duress_health::crashes::UnexpectedExits;
use duress_real_run::RealRunSummary;
use duress_scenario::Scenario;

use crate::check::{Check, Diagnosis, State};
use crate::simulation;

/// A trial run of the scenario with overrides.
struct TrialRun {
    scenario: Scenario,
    directory: RunDir,
    events: Vec<Event>,
    ended: Option<RealRunSummary>,
    /// The error that aborted the run.
    failed: Option<String>,
    /// The summary of the first violation, if any.
    violation: Option<String>,
}

/// The scenario used when none is given: one fault of each family.
const DEFAULT_SCENARIO: &str = "faults: [partition, pause, clock-jump, slow-disk]\ntarget: ";

/// The scenario to diagnose, and where to run it.
pub struct Options<'a> {
    /// The scenario file or the Compose project. `None` stands for the default target with one fault of each family.
    pub file: Option<&'a Path>,
    /// Overrides of the form `KEY=VALUE`.
    pub set: &'a [String],
    /// The backend's name. `None` stands for the default backend.
    pub select_backend: Option<&'a str>,
    /// The folder in which the trial runs are stored.
    pub out: &'a Path,
}

/// The text of the scenario that every trial changes.
struct Subject<'a> {
    options: &'a Options<'a>,
    text: Vec<u8>,
    name: String,
}

impl<'a> Subject<'a> {
    fn load(engine: &Engine, options: &'a Options<'a>) -> Result<Subject<'a>, Failure> {
        let Some(file) = options.file else {
            let default_target = engine.targets().next().map_or("", |adapter| adapter.target().name());
            return Ok(Subject {
                options,
                text: format!("{DEFAULT_SCENARIO}{default_target}").into(),
                name: "any".into(),
            });
        };
        let text = match real::scenario_for_compose_file(engine, file, &Default::default(), &Default::default())? {
            Some(project) => project.to_yaml().into(),
            None => files::read(file)?,
        };
        Ok(Subject { options, text, name: file.display().to_string() })
    }
}

fn read(engine: &Engine, subject: &Subject<'_>, changes: &[String]) -> Result<Scenario, Failure> {
    let usage = |e: duress_scenario::Error| Failure::Usage(e.to_string());
    let changes = duress_scenario::Options { set: [subject.options.set, changes].concat(), ..Default::default() };
    let overrides = changes.overrides().map_err(usage)?;
    let mut scenario =
        Scenario::parse_bytes(&subject.text, &subject.name, &overrides, &engine.definitions()).map_err(usage)?;
    scenario.seed.get_or_insert(1);
    Ok(scenario)
}

fn select_backend(engine: &Engine, subject: &Subject<'_>) -> Result<&'static dyn Backend, Failure> {
    real::backend(engine, subject.options.select_backend.unwrap_or(engine.default_backend()))
}

fn run_trial(engine: &Engine, subject: &Subject<'_>, changes: &[String]) -> Result<TrialRun, Failure> {
    let scenario = read(engine, subject, changes)?;
    let out = subject.options.out;
    let backend = select_backend(engine, subject)?;
    real::check(engine, backend, &scenario)?;
    let directory = RunDir::with_scenario(engine, out, &format!("{}-doctor", scenario.name), &scenario)?;
    if backend.name() == SIM {
        program_sim::configure(&directory, &SimulationOptions { stops: true, ..SimulationOptions::default() })?;
    }
    let run = real::execute(engine, backend, &directory, &scenario, real::LaunchOptions::QUIET, &mut |_| ());
    let events = File::open(directory.history()).ok().and_then(|file| jsonl::read(BufReader::new(file)).ok());
    let ended = std::fs::read_to_string(directory.run_summary()).ok().and_then(|text| serde_json::from_str(&text).ok());
    let events = events.map(|stored| stored.events).unwrap_or_default();
    let violation = run.as_ref().ok().and_then(|checked| {
        let mut reports = checked.results.reports.iter();
        reports
            .find(|report| report.verdict == Verdict::Invalid && report.checker != UnexpectedExits.name())
            .map(|report| report.summary.clone())
    });
    Ok(TrialRun { scenario, directory, events, ended, failed: run.err().map(|failure| failure.to_string()), violation })
}

/// Runs a trial. In the simulator, also repeats it and adds checks whose names end with `suffix`. Returns `None` if the
/// simulation was aborted, because the target is not at fault then.
fn checked_trial(
    engine: &Engine,
    subject: &Subject<'_>,
    changes: &[String],
    suffix: &str,
    checks: &mut Vec<Check>,
) -> Result<Option<TrialRun>, Failure> {
    let trial = run_trial(engine, subject, changes)?;
    let Some(supported) = simulation::supported(&format!("simulation{suffix}"), &trial.directory) else {
        return Ok(Some(trial));
    };
    let is_supported = supported.state == State::Ok;
    checks.push(supported);
    if is_supported && trial.failed.is_none() {
        let second = run_trial(engine, subject, changes)?;
        checks.push(simulation::repeats(&format!("determinism{suffix}"), &trial.directory, &second.directory));
    }
    Ok(is_supported.then_some(trial))
}

/// Verifies each part of the scenario. A failed check means that the verdict of a full run would be unreliable.
pub fn diagnose(engine: &Engine, options: &Options<'_>) -> Result<Vec<Check>, Failure> {
    let subject = &Subject::load(engine, options)?;
    let mut checks = run_checks(engine, subject)?;
    // The checks quote logs, replies and commands.
    let mask = read(engine, subject, &[])?.mask();
    for check in &mut checks {
        mask.rewrite(&mut check.found);
        check.fix = mask.identifier(&check.fix);
    }
    Ok(checks)
}

fn run_checks(engine: &Engine, subject: &Subject<'_>) -> Result<Vec<Check>, Failure> {
    if subject.options.select_backend == Some(SIM) {
        let scenario = read(engine, subject, &[])?;
        if !program_sim::applies(engine, &scenario) {
            let mut checks = vec![simulation::machines(engine, &scenario)?];
            checks.extend(subject.options.file.is_none().then(|| simulation::host(engine)).transpose()?);
            return Ok(checks);
        }
    }
    let mut checks = Vec::new();
    let changes = ["faults=none", "duration=3s", "limits.heal=null"].map(String::from);
    let Some(baseline) = checked_trial(engine, subject, &changes, "", &mut checks)? else { return Ok(checks) };
    checks.push(starts(&baseline));
    if baseline.failed.is_some() {
        return Ok(checks);
    }
    checks.push(stays_up(&baseline));
    checks.extend(operations(&baseline));
    checks.push(baseline_is_valid(&baseline));
    checks.extend(roles(&baseline));
    let mut kinds = kinds(&read(engine, subject, &[])?);
    for names in std::mem::take(&mut kinds) {
        let kind = names.name();
        // An unsupported fault kind must not prevent testing the others.
        match real::check(
            engine,
            select_backend(engine, subject)?,
            &read(engine, subject, &[format!("faults={kind}")])?,
        ) {
            Ok(()) => kinds.push(names),
            Err(reason) => {
                checks.push(Check::required(
                    &format!("fault `{kind}`"),
                    "this scenario",
                    Err(Diagnosis::new(reason, "")),
                ));
            }
        }
    }
    if kinds.is_empty() {
        return Ok(checks);
    }
    let names: Vec<_> = kinds.iter().map(|kind| kind.name()).collect();
    let faults = format!("faults={{kinds: [{}], interval: 4s, duration: 1500ms}}", names.join(", "));
    // The schedule uses every kind once before it repeats one.
    let time = format!("time={}s", 4 * kinds.len() + 3);
    let changes = [faults, time, "limits.heal=null".into()];
    if let Some(faulted) = checked_trial(engine, subject, &changes, " under faults", &mut checks)? {
        checks.extend(fault_checks(&faulted, &kinds));
        checks.push(recovers(&faulted));
    }
    Ok(checks)
}

/// The fault kinds in a scenario's schedule.
fn kinds(scenario: &Scenario) -> Vec<Kind> {
    let schedule = scenario.schedule(Seed(scenario.seed.unwrap_or_default()));
    let mut kinds = Vec::new();
    for timed in schedule.faults() {
        let kind = timed.fault.kind();
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    kinds
}

fn seconds(time: std::time::Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

fn starts(trial: &TrialRun) -> Check {
    let result = match (&trial.failed, &trial.ended) {
        (None, Some(ended)) => Ok(format!(
            "{} ready after {}, first response after {}",
            duress_checker_api::text::count(trial.scenario.target.nodes().into(), "node"),
            seconds(ended.deployed),
            seconds(ended.serving)
        )),
        (failed, _) => {
            let reason = failed.clone().unwrap_or_else(|| "the run did not finish".into());
            let logs = trial.directory.path().display();
            let nodes = std::fs::read_dir(trial.directory.path().join("nodes")).into_iter().flatten();
            let advice = match nodes.flatten().any(|node| node.path().join("log").exists()) {
                true => format!("The cause is printed on standard error. The node and client logs are in {logs}"),
                false => format!("No node was started. The logs are in {logs}"),
            };
            Err(Diagnosis::new(reason, advice))
        }
    };
    Check::required("startup", "everything", result)
}

/// Whether every node and sidecar kept running while there were no faults.
fn stays_up(trial: &TrialRun) -> Check {
    let report = Run::new(&trial.events, false).map(|run| UnexpectedExits.check(&run, &Settings::default()));
    let result = match report {
        Ok(report) if report.verdict != Verdict::Valid => {
            Err(Diagnosis::new(report.summary, format!("The logs are in {}", trial.directory.path().display())))
        }
        _ => Ok("no node or sidecar exited".to_owned()),
    };
    Check::required("programs keep running", "every verdict", result)
}

/// One check per operation type, with its outcome counts and most common error.
fn operations(trial: &TrialRun) -> Vec<Check> {
    #[derive(Default)]
    struct Count {
        ended: BTreeMap<Outcome, usize>,
        errors: BTreeMap<String, usize>,
    }
    let mut counts: BTreeMap<String, Count> = BTreeMap::new();
    for event in &trial.events {
        if let EventKind::Complete(completion) = &event.kind
            && !completion.op.is_probe()
        {
            let count = counts.entry(completion.op.name().to_string()).or_default();
            *count.ended.entry(completion.outcome).or_default() += 1;
            if let Some(error) = &completion.error {
                *count.errors.entry(error.to_string()).or_default() += 1;
            }
        }
    }
    let line = |(name, Count { ended, errors }): (String, Count)| {
        let count_of = |outcome| ended.get(&outcome).copied().unwrap_or_default();
        let ok = count_of(Outcome::Ok);
        let fail = count_of(Outcome::Fail);
        let info = count_of(Outcome::Info);
        let mut found = format!("{ok} ok, {fail} failed, {info} indeterminate");
        if let Some((error, _)) = errors.iter().max_by_key(|(_, count)| **count) {
            found += &format!("; mostly `{error}`");
        }
        // Every compare-and-set may legitimately fail. At least half of the operations must have a definite outcome.
        let result = match (ok > 0 || (name == "cas" && fail > 0)) && info <= ok + fail {
            true => Ok(found),
            false => {
                let logs = trial.directory.path().display();
                Err(Diagnosis::new(
                    found,
                    format!(
                        "The operation should succeed without faults. See the logs in {logs}/clients, and \
                         docs/clients.md"
                    ),
                ))
            }
        };
        Check::required(&format!("operation `{name}`"), "this workload", result)
    };
    let checks: Vec<Check> = counts.into_iter().map(line).collect();
    if checks.is_empty() {
        let diagnosis = Diagnosis::new(
            "no operation completed within 3 s",
            "Raise the workload's rate, or check whether the clients hang",
        );
        return vec![Check::required("operations", "every verdict", Err(diagnosis))];
    }
    checks
}

/// Checks that the fault-free run has no violation.
fn baseline_is_valid(trial: &TrialRun) -> Check {
    let result = match &trial.violation {
        None => Ok("no violation in 3 s".to_owned()),
        Some(violation) => Err(Diagnosis::new(
            violation,
            "The violation needed no fault. Check the client's requests and how it reads replies (`value`). If they \
             are right, the target violates the model in normal operation",
        )),
    };
    Check::required("run without faults", "every verdict", result)
}

/// Checks that a node reports being the leader, if the target has leaders.
fn roles(trial: &TrialRun) -> Option<Check> {
    if !trial.scenario.target.has_leader() {
        return None;
    }
    let mut last = BTreeMap::new();
    for event in &trial.events {
        if let EventKind::Observation(report) = &event.kind
            && let Some(role) = &report.role
        {
            let term = report.term.map(|term| format!(" in term {term}")).unwrap_or_default();
            last.insert(report.node.clone(), (report.leads, format!("{} {role}{term}", report.node)));
        }
    }
    let in_order = trial.scenario.node_names().into_iter().filter_map(|node| last.get(&node));
    let found: Vec<&str> = in_order.map(|(_, description)| description.as_str()).collect();
    let found = if found.is_empty() { "no node reported its role".to_string() } else { found.join(", ") };
    let result = match last.values().any(|(leads, _)| *leads) {
        true => Ok(found),
        false => Err(Diagnosis::new(found, "No leader was found. Check `target.role` and its `leader_roles`")),
    };
    Some(Check::required("leader detection", "faults that target the leader", result))
}

/// One check per fault kind, with its evidence.
fn fault_checks(trial: &TrialRun, kinds: &[Kind]) -> Vec<Check> {
    let Ok(run) = Run::new(&trial.events, false) else { return Vec::new() };
    let line = |kind: &Kind| {
        let span = run.faults.iter().find(|span| span.kind == kind.name());
        let result = match span {
            None => Err(Diagnosis::new(
                "the fault was never injected",
                "Check that a node matches the fault's selector, which `duress schedule` shows",
            )),
            Some(span) => match span.evidence.iter().find(|evidence| !evidence.proven) {
                Some(unverified) => Err(Diagnosis::new(
                    format!("{}: {}", span.what, unverified.what),
                    "An unverified fault makes the verdict `unknown`. docs/faults lists each fault's requirements",
                )),
                None if span.evidence.is_empty() => Err(Diagnosis::new(span.what.clone(), "No evidence was recorded")),
                None => Ok(format!("{}: {}", span.what, span.evidence[0].what)),
            },
        };
        Check::required(&format!("fault `{}`", kind.name()), "this scenario", result)
    };
    kinds.iter().map(line).collect()
}

fn recovers(trial: &TrialRun) -> Check {
    let result = match (&trial.failed, trial.ended.as_ref().and_then(|ended| ended.recovery)) {
        (None, Some(recovery)) => {
            Ok(format!("all nodes responded {} after the last fault was healed", seconds(recovery)))
        }
        (Some(failed), _) => Err(Diagnosis::new(failed, format!("See {}", trial.directory.path().display()))),
        (None, None) => Err(Diagnosis::new(
            "not every node recovered",
            "Check that a node can restart with its existing data, or raise `limits.recovery`",
        )),
    };
    Check::required("recovery", "the final reads", result)
}
