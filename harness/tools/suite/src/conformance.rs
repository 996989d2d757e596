//! Plays scripts in the simulator and on real processes, and compares each operation's result with the script's
//! expectation and across the two worlds.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use duress_checker_api::Verdict;
use duress_core::history::{Completion, Event, EventKind, Function, Phase, Process, Stage, Value, jsonl};
use duress_deploy_api::Backend;
use duress_engine::script::{Script, ScriptLine, describe_completion};
use duress_engine::{Engine, Failure, RunDir, RunResults, SIM, assemble, check, files, real, simulation};
use duress_hunt::Case;

/// The result of a script on one backend or in the simulator.
pub struct ScriptRun {
    /// The name of the backend or the simulator.
    pub backend: &'static str,
    pub directory: PathBuf,
    /// The last completion of each script line. `None` if its operation was never invoked or never completed.
    completions: Vec<Option<Completion>>,
    /// The checkers that found the run invalid.
    failed_checkers: Vec<String>,
    /// Descriptions of the faults that could not be verified.
    unverified: Vec<String>,
}

fn directory(engine: &Engine, file: &Path, script: &Script, out: &Path, backend: &str) -> Result<RunDir, Failure> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let directory = RunDir::create(engine, out, &format!("{name}-{backend}"))?;
    files::write(&directory.scenario(), script.scenario.to_yaml().as_bytes())?;
    Ok(directory)
}

/// Plays the script of `file` in the simulator, and stores the run under `out`.
pub fn run_simulated(engine: &Engine, file: &Path, script: &Script, out: &Path) -> Result<ScriptRun, Failure> {
    assemble::require_simulatable(engine, &script.scenario)?;
    let directory = directory(engine, file, script, out, SIM)?;
    let mut generator = script.generator();
    let run = simulation::scripted(engine, &Case::from_scenario(&script.scenario), generator.as_mut());
    simulation::store(&run, &directory)?;
    let checked = check::check_and_store(engine, &directory, &script.scenario)?;
    Ok(script_run(SIM, script, &directory, &run.events, &checked))
}

/// Plays the script of `file` on a backend, and stores the run under `out`.
pub fn run_on_backend(
    engine: &Engine,
    backend: &dyn Backend,
    file: &Path,
    script: &Script,
    out: &Path,
) -> Result<ScriptRun, Failure> {
    let directory = directory(engine, file, script, out, backend.name())?;
    // The controller inside the sandbox reads the script from this copy.
    files::write(&directory.script(), &files::read(file)?)?;
    let checked =
        real::execute(engine, backend, &directory, &script.scenario, real::LaunchOptions::QUIET, &mut |_| {})?;
    if checked.interrupted {
        return Err(Failure::Interrupted(format!("interrupted while running {}; no verdict", file.display())));
    }
    let failed = |e: &dyn std::fmt::Display| Failure::infrastructure("cannot read the history", e);
    let history = std::fs::File::open(directory.history()).map_err(|e| failed(&e))?;
    let stored = jsonl::read(std::io::BufReader::new(history)).map_err(|e| failed(&e))?;
    Ok(script_run(backend.name(), script, &directory, &stored.events, &checked))
}

fn script_run(
    backend: &'static str,
    script: &Script,
    directory: &RunDir,
    events: &[Event],
    checked: &RunResults,
) -> ScriptRun {
    let invalid = checked.results.reports.iter().filter(|report| report.verdict == Verdict::Invalid);
    ScriptRun {
        backend,
        directory: directory.path().to_path_buf(),
        completions: completions(script, events),
        failed_checkers: invalid.map(|report| report.checker.to_string()).collect(),
        unverified: unverified(events),
    }
}

/// The last completion of each script line. Operations are matched to lines by client host, node and order.
fn completions(script: &Script, events: &[Event]) -> Vec<Option<Completion>> {
    let mut completions = vec![None; script.lines.len()];
    let hosts = (script.scenario.client_names(), script.scenario.node_names());
    let mut in_flight: BTreeMap<Process, usize> = BTreeMap::new();
    let mut finished = vec![false; script.lines.len()];
    let mut main = false;
    for event in events {
        match &event.kind {
            EventKind::Phase { phase } => main = *phase == Phase::Main,
            EventKind::Invoke(invocation) if main => {
                let Some(client) = &invocation.client else { continue };
                let matches_client =
                    |line: &ScriptLine| hosts.0[line.client] == client.host && hosts.1[line.node] == client.node;
                let current = (0..completions.len()).find(|at| !finished[*at] && matches_client(&script.lines[*at]));
                if let Some(current) = current.filter(|_| !invocation.op.is_probe()) {
                    in_flight.insert(invocation.process, current);
                }
            }
            EventKind::Complete(completion) => {
                if let Some(at) = in_flight.remove(&completion.process) {
                    finished[at] = script.lines[at].is_finished(completion);
                    completions[at] = Some(completion.clone());
                }
            }
            _ => {}
        }
    }
    completions
}

fn unverified(events: &[Event]) -> Vec<String> {
    let evidence = events.iter().filter_map(|event| match &event.kind {
        EventKind::Evidence(evidence) if !evidence.proven => Some(evidence),
        _ => None,
    });
    evidence
        .map(|evidence| {
            let stage = if evidence.stage == Stage::Start { "after injection" } else { "after healing" };
            format!("fault {} not verified {stage}: {}", evidence.fault, evidence.what)
        })
        .collect()
}

/// Describes each unmet expectation, and each line with a single expected result on which the two runs differ.
pub fn mismatches(script: &Script, runs: &[ScriptRun]) -> Vec<String> {
    let mut mismatches = Vec::new();
    let ended = |completion: &Option<Completion>| {
        completion.as_ref().map_or_else(|| "never completed".into(), describe_completion)
    };
    for (at, line) in script.lines.iter().enumerate() {
        for run in runs {
            let ending = &run.completions[at];
            if !ending.as_ref().is_some_and(|ending| line.expects(ending)) {
                mismatches.push(format!("{}   actual result on {}: {}", line.text, run.backend, ended(ending)));
            }
        }
        if let [one, other] = runs
            && let (Some(one), Some(other)) = (&one.completions[at], &other.completions[at])
            && line.is_certain()
            && !is_equivalent(one, other)
        {
            mismatches.push(format!(
                "{}   backends differ: {} versus {}",
                line.text,
                describe_completion(one),
                describe_completion(other)
            ));
        }
    }
    for run in runs {
        // A trailing `?`, as in `split-brain?`, marks a violation as optional.
        let is_optional =
            |name: &String| script.expected_violations.iter().any(|one| one.strip_suffix('?') == Some(name));
        let mut expected: Vec<String> =
            script.expected_violations.iter().filter(|name| !name.ends_with('?')).cloned().collect();
        let mut failed_checkers: Vec<String> =
            run.failed_checkers.iter().filter(|name| !is_optional(name)).cloned().collect();
        expected.sort();
        failed_checkers.sort();
        if expected != failed_checkers {
            let named = |names: &[String]| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            mismatches.push(format!(
                "{}: failed checkers: {}; expected: {}",
                run.backend,
                named(&failed_checkers),
                named(&expected)
            ));
        }
        mismatches.extend(run.unverified.iter().map(|description| format!("{}: {description}", run.backend)));
    }
    mismatches
}

/// Whether two completions have the same outcome and result. The replying node and the error are ignored: they come
/// from the last attempt, which can depend on microseconds of timing. Fencing tokens are ignored too, since they only
/// need to increase.
fn is_equivalent(one: &Completion, other: &Completion) -> bool {
    let comparable_result = |completion: &Completion| match &completion.op.f {
        Function::Acquire => Value::Nil,
        _ => completion.result.clone(),
    };
    (one.outcome, comparable_result(one)) == (other.outcome, comparable_result(other))
}
