//! Plays scripts in the simulator and on real processes, and compares each operation's result with the script's
//! expectation and across the two worlds.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use duress_checker_api::Verdict;
use duress_core::history::{Completion, Event, EventKind, Function, Phase, Process, Stage, Value, jsonl};
use duress_deploy_api::Backend;
use duress_engine::script::{Line, Script, ending};
use duress_engine::{Engine, Failure, Judged, RunDir, SIM, assemble, check, files, real, simulation};
use duress_hunt::Case;

/// The result of a script on one backend or in the simulator.
pub struct Played {
    /// The name of the backend or the simulator.
    pub world: &'static str,
    /// The run directory.
    pub directory: PathBuf,
    /// The last completion of each script line. `None` if its operation was never invoked or never completed.
    endings: Vec<Option<Completion>>,
    /// The checkers that found the run invalid.
    broken: Vec<String>,
    /// Descriptions of the faults that could not be verified.
    unproven: Vec<String>,
}

fn directory(engine: &Engine, file: &Path, script: &Script, out: &Path, world: &str) -> Result<RunDir, Failure> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let directory = RunDir::create(engine, out, &format!("{name}-{world}"))?;
    files::write(&directory.scenario(), script.scenario.to_yaml().as_bytes())?;
    Ok(directory)
}

/// Plays the script of `file` in the simulator, and stores the run under `out`.
pub fn in_sim(engine: &Engine, file: &Path, script: &Script, out: &Path) -> Result<Played, Failure> {
    assemble::can_be_simulated(engine, &script.scenario)?;
    let directory = directory(engine, file, script, out, SIM)?;
    let mut generator = script.generator();
    let run = simulation::scripted(engine, &Case::of(&script.scenario), generator.as_mut());
    simulation::keep(&run, &directory)?;
    let judged = check::judge(engine, &directory, &script.scenario)?;
    Ok(played(SIM, script, &directory, &run.events, &judged))
}

/// Plays the script of `file` on a backend, and stores the run under `out`.
pub fn in_reality(
    engine: &Engine,
    backend: &dyn Backend,
    file: &Path,
    script: &Script,
    out: &Path,
) -> Result<Played, Failure> {
    let directory = directory(engine, file, script, out, backend.name())?;
    // The controller inside the sandbox reads the script from this copy.
    files::write(&directory.script(), &files::read(file)?)?;
    let judged = real::carry_out(engine, backend, &directory, &script.scenario, real::How::QUIET, |_| {})?;
    if judged.interrupted {
        return Err(Failure::Interrupted(format!("interrupted while {} was played: nothing follows", file.display())));
    }
    let failed = |e: &dyn std::fmt::Display| Failure::infrastructure("can't read the history back", e);
    let history = std::fs::File::open(directory.history()).map_err(|e| failed(&e))?;
    let stored = jsonl::read(std::io::BufReader::new(history)).map_err(|e| failed(&e))?;
    Ok(played(backend.name(), script, &directory, &stored.events, &judged))
}

fn played(world: &'static str, script: &Script, directory: &RunDir, events: &[Event], judged: &Judged) -> Played {
    let invalid = judged.results.reports.iter().filter(|report| report.verdict == Verdict::Invalid);
    Played {
        world,
        directory: directory.path().to_path_buf(),
        endings: endings(script, events),
        broken: invalid.map(|report| report.checker.to_string()).collect(),
        unproven: unproven(events),
    }
}

/// The last completion of each script line. Operations are matched to lines by client host, node and order.
fn endings(script: &Script, events: &[Event]) -> Vec<Option<Completion>> {
    let mut endings = vec![None; script.lines.len()];
    let hosts = (script.scenario.client_names(), script.scenario.node_names());
    let mut asked: BTreeMap<Process, usize> = BTreeMap::new();
    let mut over = vec![false; script.lines.len()];
    let mut main = false;
    for event in events {
        match &event.kind {
            EventKind::Phase { phase } => main = *phase == Phase::Main,
            EventKind::Invoke(invocation) if main => {
                let Some(client) = &invocation.client else { continue };
                let by = |line: &Line| hosts.0[line.client] == client.host && hosts.1[line.node] == client.node;
                let present = (0..endings.len()).find(|at| !over[*at] && by(&script.lines[*at]));
                if let Some(present) = present.filter(|_| !invocation.op.is_probe()) {
                    asked.insert(invocation.process, present);
                }
            }
            EventKind::Complete(completion) => {
                if let Some(at) = asked.remove(&completion.process) {
                    over[at] = script.lines[at].is_over(completion);
                    endings[at] = Some(completion.clone());
                }
            }
            _ => {}
        }
    }
    endings
}

fn unproven(events: &[Event]) -> Vec<String> {
    let evidence = events.iter().filter_map(|event| match &event.kind {
        EventKind::Evidence(evidence) if !evidence.proven => Some(evidence),
        _ => None,
    });
    evidence
        .map(|evidence| {
            let stage = if evidence.stage == Stage::Start { "at its start" } else { "at its end" };
            format!("fault {} not proven {stage}: {}", evidence.fault, evidence.what)
        })
        .collect()
}

/// Describes each unmet expectation, and each line with a single expected result on which the two runs differ.
pub fn wrong(script: &Script, played: &[Played]) -> Vec<String> {
    let mut wrong = Vec::new();
    let ended = |completion: &Option<Completion>| completion.as_ref().map_or_else(|| "never ended".into(), ending);
    for (at, line) in script.lines.iter().enumerate() {
        for world in played {
            let ending = &world.endings[at];
            if !ending.as_ref().is_some_and(|ending| line.expects(ending)) {
                wrong.push(format!("{}   but in {}: {}", line.text, world.world, ended(ending)));
            }
        }
        if let [one, other] = played
            && let (Some(one), Some(other)) = (&one.endings[at], &other.endings[at])
            && line.is_certain()
            && !alike(one, other)
        {
            wrong.push(format!("{}   differs: {} or {}", line.text, ending(one), ending(other)));
        }
    }
    for world in played {
        // A trailing `?`, as in `split-brain?`, marks a violation as optional.
        let may = |name: &String| script.broken.iter().any(|one| one.strip_suffix('?') == Some(name));
        let mut expected: Vec<String> = script.broken.iter().filter(|name| !name.ends_with('?')).cloned().collect();
        let mut broken: Vec<String> = world.broken.iter().filter(|name| !may(name)).cloned().collect();
        expected.sort();
        broken.sort();
        if expected != broken {
            let named = |names: &[String]| if names.is_empty() { "nothing".to_owned() } else { names.join(", ") };
            wrong.push(format!("{}: invalid is {}, not {}", world.world, named(&broken), named(&expected)));
        }
        wrong.extend(world.unproven.iter().map(|what| format!("{}: {what}", world.world)));
    }
    wrong
}

/// Whether two completions have the same outcome and result. The replying node and the error are ignored: they come
/// from the last attempt, which can depend on microseconds of timing. Fencing tokens are ignored too, since they only
/// need to increase.
fn alike(one: &Completion, other: &Completion) -> bool {
    let given = |completion: &Completion| match &completion.op.f {
        Function::Acquire => Value::Nil,
        _ => completion.result.clone(),
    };
    (one.outcome, given(one)) == (other.outcome, given(other))
}
