//! Collects the stored files of a run, a hunt or a finding.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use duress_checker_api::Class;
use duress_checker_api::Verdict;
use duress_core::migration;
use duress_engine::program_sim::{self, RECORD_FILE, RunFingerprint, SimulationRecord};
use duress_engine::project::{self, Project};
use duress_engine::replay::{ReproHeader, Reproduction};
use duress_engine::simulation::{simulator, trace};
use duress_engine::{Engine, Failure, RunDir, assemble, check, event_stream, files, node_logs, program, scenario};
use duress_hunt::Finding;
use duress_hunt::{Anomaly, Case, MachineRepro, budget_of, check_run};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::places::{Checkout, localize};

/// Larger files are truncated to their tail.
const MAX_FILE_BYTES: u64 = 1 << 30;
/// The same limit for each node's log.
const MAX_LOG_BYTES: u64 = 16 << 20;

/// The results of a shard or a merge.
const SUMMARY: &str = "summary.json";
/// The files of a directory that are packed, apart from node logs and findings.
const FILES: [&str; 13] = [
    "scenario.yaml",
    "results.json",
    "run.json",
    "hunt.json",
    "validate.json",
    SUMMARY,
    "coverage.json",
    "history.jsonl",
    trace::FILE,
    "run.script",
    "report.html",
    "duress.log",
    RunDir::CAPTURE,
];

/// A file of a bundle.
pub(crate) struct Part {
    /// The path within the archive.
    pub(crate) name: String,
    pub(crate) from: PartSource,
}

pub(crate) enum PartSource {
    /// A record, with the limit on its size.
    File(PathBuf, u64),
    Text(String),
    /// An archive, which is not masked.
    Archive(PathBuf),
}

impl Part {
    pub(crate) fn json(name: &str, value: &impl Serialize) -> Part {
        Part { name: name.into(), from: PartSource::Text(format!("{:#}\n", serde_json::json!(value))) }
    }
}

/// The stored files and facts of a run, a hunt or a finding.
pub(crate) struct Gathered {
    pub(crate) scenario: Scenario,
    pub(crate) parts: Vec<Part>,
    /// The first finding in simulated state machines.
    pub(crate) repro: Option<MachineRepro>,
    /// The first violation of a run, or that of a finding on processes.
    pub(crate) violation: Option<Finding>,
    /// For processes, the fingerprint, the images, the project and the rate of the run.
    pub(crate) header: Option<ReproHeader>,
    /// Whether the source is a directory without a run of processes.
    pub(crate) simulated: bool,
    /// The stored run of processes.
    pub(crate) run: Option<RunDir>,
    /// The directory of the scenario's files, if it has any. The paths of `scenario` lead into the one at hand.
    pub(crate) checkout: Option<Checkout>,
}

/// Reads a repro file, or the directory of a run, a hunt, a shard or a merge.
pub(crate) fn gather(engine: &Engine, from: &Path) -> Result<Gathered, Failure> {
    if from.is_file() {
        return match ReproHeader::read(from)? {
            Some(header) => process_finding(engine, from, header),
            None => machine_finding(engine, from),
        };
    }
    let directory = open_directory(from)?;
    let repros = repro_files(&directory)?;
    if let Some((first, path)) = repros.iter().find(|(_, path)| matches!(ReproHeader::read(path), Ok(Some(_)))) {
        // Each finding on processes has a scenario and a run of its own.
        let others: Vec<&str> = repros.keys().filter(|name| *name != first).map(String::as_str).collect();
        if !others.is_empty() {
            let others = others.join(", ");
            engine.warn(&format!("warning: the bundle has only {first}; bundle the other findings by file: {others}"));
        }
        return gather(engine, path);
    }
    whole_directory(engine, &directory, repros)
}

/// The directory at `from`, or the latest one if `from` is a scenario's folder.
fn open_directory(from: &Path) -> Result<RunDir, Failure> {
    let is_stored = |directory: &RunDir| directory.scenario().is_file() || directory.path().join(SUMMARY).is_file();
    if let Some(directory) = RunDir::open(from).into_iter().chain(RunDir::latest(from)).find(is_stored) {
        return Ok(directory);
    }
    let other =
        || Failure::Usage(format!("{} is not a run directory, a hunt directory or a repro file", from.display()));
    check::find_run(from)?.ok_or_else(other)
}

/// The names and paths of a directory's repro files, sorted by name.
fn repro_files(directory: &RunDir) -> Result<BTreeMap<String, PathBuf>, Failure> {
    let failed = |e| Failure::Usage(format!("cannot list {}: {e}", directory.path().display()));
    let entries: Vec<_> = std::fs::read_dir(directory.path()).and_then(Iterator::collect).map_err(failed)?;
    let named = entries.iter().filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry.path())));
    Ok(named.filter(|(name, _)| name.ends_with(".repro.yaml")).collect())
}

fn machine_finding(engine: &Engine, file: &Path) -> Result<Gathered, Failure> {
    let repro = read_repro(engine, file)?;
    let files = [("finding.repro.yaml", Some(file.to_owned())), ("finding.history.jsonl", stored_history(file))];
    let part = |(name, path): (&str, Option<_>)| {
        Some(Part { name: name.into(), from: PartSource::File(path?, MAX_FILE_BYTES) })
    };
    let scenario = repro.case.scenario.clone();
    let parts = files.into_iter().filter_map(part).collect();
    Ok(Gathered {
        scenario,
        parts,
        repro: Some(repro),
        violation: None,
        header: None,
        simulated: false,
        run: None,
        checkout: None,
    })
}

/// The failing run of a finding on processes. A shard, a merge or a copied repro has no run, and yields the scenario.
fn process_finding(engine: &Engine, file: &Path, mut header: ReproHeader) -> Result<Gathered, Failure> {
    let unexplained = || {
        let summary = format!("the {} checker found a violation", header.finding.property);
        let mut finding = Finding::new(&header.anomaly(), 0, Class::Bug, summary.clone());
        finding.explanation.push(summary);
        finding
    };
    if let Some(original) = original_of(file, &header) {
        return process_finding(engine, &original, header);
    }
    if let Some(run) = header.stored_run(file) {
        // The run may have several violations, and its results lack those of liveness.
        let mut gathered = whole_directory(engine, &run, BTreeMap::new())?;
        let reported =
            gathered.violation.take().filter(|violation| violation.property.name() == header.finding.property);
        gathered.violation = Some(summarized(file).or(reported).unwrap_or_else(unexplained));
        if let Some(of_run) = &mut gathered.header {
            of_run.reproduction = header.reproduction.or(of_run.reproduction.take());
            of_run.finding.signature = header.finding.signature;
        }
        return Ok(gathered);
    }
    let violation = summarized(file).unwrap_or_else(unexplained);
    let text = String::from_utf8_lossy(&files::read(file)?).into_owned();
    let scenario = Scenario::parse_stored(&text, &file.display().to_string(), &engine.definitions());
    let scenario = scenario.map_err(|error| Failure::Usage(error.to_string()))?;
    let mut project = header.project.clone();
    let (scenario, checkout) = localize(engine, scenario, &mut project, &project::default_starts(file))?;
    header.project = project;
    let parts = vec![Part { name: "scenario.yaml".into(), from: PartSource::Text(scenario.to_yaml()) }];
    let violation = Some(violation);
    let header = Some(header);
    Ok(Gathered { scenario, parts, repro: None, violation, header, simulated: false, run: None, checkout })
}

/// The file in the default directory of runs of which a repro is a copy, if that file still has its run.
fn original_of(copy: &Path, header: &ReproHeader) -> Option<PathBuf> {
    const MAX_ENTRIES: usize = 10_000;
    if header.stored_run(copy).is_some() {
        return None;
    }
    let entries =
        |directory: PathBuf| std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let hunts = entries(project::default_starts(copy).first()?.join("duress-runs")).flat_map(entries);
    let mut repros =
        hunts.flat_map(entries).take(MAX_ENTRIES).filter(|file| file.to_string_lossy().ends_with(".repro.yaml"));
    let bytes = files::read(copy).ok()?;
    repros.find(|file| header.stored_run(file).is_some() && files::read(file).is_ok_and(|own| own == bytes))
}

/// The description of a repro in the summary or the hunt's results next to it, if there is one.
fn summarized(repro: &Path) -> Option<Finding> {
    let summary =
        [SUMMARY, "hunt.json"].map(|name| repro.with_file_name(name)).into_iter().find(|file| file.is_file())?;
    let mut summary: serde_json::Value =
        serde_json::from_reader(BufReader::new(File::open(summary).ok()?).take(MAX_LOG_BYTES)).ok()?;
    migration::hunts::upgrade_results(&mut summary);
    let is_of_repro = |row: &&serde_json::Value| {
        row["repro"].as_str().and_then(|path| Path::new(path).file_name()) == repro.file_name()
    };
    let findings = summary.get("hunt").unwrap_or(&summary)["findings"].as_array()?;
    let mut violation = Finding::deserialize(findings.iter().find(is_of_repro)?).ok()?;
    if violation.explanation.is_empty() {
        violation.explanation.push(violation.summary.clone());
    }
    Some(violation)
}

fn whole_directory(
    engine: &Engine,
    directory: &RunDir,
    repros: BTreeMap<String, PathBuf>,
) -> Result<Gathered, Failure> {
    let mut parts = Vec::new();
    let mut add = |name: String, path: PathBuf, max_bytes: u64| {
        // A link anywhere in the path of a received run could lead to any file of this machine.
        if path.canonicalize().is_ok_and(|real| real == path && real.is_file()) {
            parts.push(Part { name, from: PartSource::File(path, max_bytes) });
        }
    };
    for name in FILES {
        add(name.into(), directory.path().join(name), MAX_FILE_BYTES);
    }
    for log in node_logs::list(directory, []) {
        add(format!("nodes/{}/{}", log.node, log.file), log.path, MAX_LOG_BYTES);
    }
    for source in node_logs::assertion_files(directory) {
        add(source.path.clone(), directory.path().join(source.path), MAX_LOG_BYTES);
    }
    for name in command_logs(directory) {
        add(name.clone(), directory.path().join(name), MAX_LOG_BYTES);
    }
    let mut repro = None;
    for (name, path) in repros {
        repro = repro.or(Some(read_repro(engine, &path)?));
        if let Some(history) = stored_history(&path) {
            add(name.replace(".repro.yaml", ".history.jsonl"), history, MAX_FILE_BYTES);
        }
        add(name, path, MAX_FILE_BYTES);
    }
    if repro.is_none() && directory.is_simulated() && directory.history().is_file() {
        // Simulate the run again to produce a repro that replays exactly on other machines.
        repro = repro_from_simulation(engine, directory)?;
        parts.extend(
            repro.iter().map(|repro| Part {
                name: "run.repro.yaml".into(),
                from: PartSource::Text(repro.to_repro().to_string()),
            }),
        );
    }
    if let Some(record) = program_sim::record(directory) {
        // The fingerprint has the files, and the variables that may be shared.
        parts.push(Part::json(
            RECORD_FILE,
            &SimulationRecord { variables: BTreeMap::new(), files: BTreeMap::new(), ..record },
        ));
    }
    let mut project = Project::of_run(directory.path());
    let (scenario, checkout) = match &repro {
        Some(repro) => (repro.case.scenario.clone(), None),
        None if directory.scenario().exists() => {
            // A run of this machine has read the files of its own checkout, unless that has been moved.
            let is_own =
                RunFingerprint::is_made_here(directory) && project.as_ref().is_some_and(|own| own.root.exists());
            let starts = if is_own { Vec::new() } else { project::default_starts(&directory.scenario()) };
            localize(engine, scenario::stored(engine, directory)?, &mut project, &starts)?
        }
        None => return Err(Failure::Usage(format!("{} has no finding to bundle", directory.path().display()))),
    };
    let results = parts.iter().any(|part| part.name == "results.json").then(|| {
        check::stored_decision(directory).ok_or_else(|| {
            let file = directory.results();
            Failure::Usage(format!("{} is unreadable; delete it to bundle the run without its verdict", file.display()))
        })
    });
    let decision = results.transpose()?;
    let signature =
        decision.as_ref().and_then(|decision| decision.violations.first()).map(|first| first.signature.clone());
    let mut reports = decision.into_iter().flat_map(|decision| decision.results.reports);
    let violation = reports.find(|report| report.verdict == Verdict::Invalid).map(|report| {
        let anomaly = Anomaly { checker: report.checker.into(), signature: signature.unwrap_or_default() };
        let mut finding = Finding::new(&anomaly, 0, report.class.unwrap_or(Class::Bug), report.summary);
        finding.explanation = report.explanation;
        finding.excerpt = opening(directory);
        finding
    });
    let simulated = directory.is_simulated() && engine.target_of(&scenario)?.machines().is_some();
    let header = (repro.is_none() && !simulated).then(|| {
        let signature = violation.as_ref().map(|violation| violation.signature.clone()).unwrap_or_default();
        let anomaly = Anomaly { checker: String::new(), signature };
        let header = ReproHeader::new(anomaly, Some(directory), project);
        ReproHeader { reproduction: violation.as_ref().and_then(|_| Reproduction::of_run(directory)), ..header }
    });
    Ok(Gathered { scenario, parts, repro, violation, header, simulated, run: Some(directory.clone()), checkout })
}

/// The lines that explain the violation of a run of processes.
fn opening(directory: &RunDir) -> Vec<String> {
    match check::recorded(directory) {
        Ok(Some(checked)) => checked.opening().to_vec(),
        // An unreadable history is packed as it is.
        _ => Vec::new(),
    }
}

/// The names of the logs of the test commands that did not succeed, the latest first.
fn command_logs(directory: &RunDir) -> Vec<String> {
    if !directory.path().join("actions").is_dir() {
        return Vec::new();
    }
    // The history itself is packed even if it is unreadable.
    let Ok(history) = check::history(directory) else { return Vec::new() };
    event_stream::failed_test_logs(&history.events).into_iter().rev().map(|(.., log)| log).collect()
}

/// The history that a hunt stored beside the repro of a finding that is not repeatable. Links are not followed.
fn stored_history(repro: &Path) -> Option<PathBuf> {
    let property = repro.file_name()?.to_str()?.strip_suffix(".repro.yaml")?;
    let history = repro.with_file_name(format!("{property}.history.jsonl"));
    history.symlink_metadata().is_ok_and(|found| found.is_file()).then_some(history)
}

fn read_repro(engine: &Engine, path: &Path) -> Result<MachineRepro, Failure> {
    let repro = MachineRepro::parse(&files::read(path)?, &path.display().to_string(), &engine.definitions());
    let repro = repro.map_err(|error| Failure::Usage(error.to_string()))?;
    assemble::require_simulatable(engine, &repro.case.scenario)?;
    if let Some(mismatch) = trace::repro_mismatch(&repro, &simulator(engine).simulate(&repro.case)) {
        engine.warn(&format!("warning: {}: {mismatch}. The file is packed unchanged.", path.display()));
    }
    Ok(repro)
}

/// A repro of a simulated run. `None` if the run has no violation, or if this version simulates a different run.
fn repro_from_simulation(engine: &Engine, directory: &RunDir) -> Result<Option<MachineRepro>, Failure> {
    let history = match check::history(directory) {
        Ok(stored) => stored.events,
        Err(failure) => {
            engine.warn(&format!("warning: {failure}. The stored files are packed without a repro."));
            return Ok(None);
        }
    };
    let Some((case, _)) = trace::repeat(engine, directory, &scenario::stored(engine, directory)?, &history) else {
        engine.warn(&format!("warning: {}. The stored files are packed without a repro.", trace::mismatch(directory)));
        return Ok(None);
    };
    // A repro file does not count bytes, which is part of the trace.
    let case = Case { counts_bytes: false, ..case };
    let mut simulator = simulator(engine);
    let run = simulator.simulate(&case);
    let checkers = simulator.checkers(&case.scenario);
    let first = check_run(&run, &checkers, &budget_of(&case.scenario)).violations.into_iter().next();
    Ok(first.map(|violation| MachineRepro {
        signature: String::new(),
        rate: None,
        version: program::version(),
        property: violation.property,
        summary: violation.summary,
        trace_hash: run.trace_hash,
        case,
    }))
}
