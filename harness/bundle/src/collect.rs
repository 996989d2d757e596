//! Collects the stored files of a run, a hunt or a finding.

use std::path::{Path, PathBuf};

use duress_engine::program_sim::{RECORD_FILE, RunFingerprint};
use duress_engine::replay::{ReproHeader, finding_in};
use duress_engine::simulation::{simulator, trace};
use duress_engine::{Engine, Failure, RunDir, assemble, check, files, node_logs, program, scenario};
use duress_hunt::{BUDGET, Case, Repro, check_run};

/// Larger files are truncated to their tail.
const MAX_FILE_BYTES: u64 = 1 << 30;
/// The same limit for each node's log.
const MAX_LOG_BYTES: u64 = 16 << 20;

/// A file of a bundle.
pub(crate) struct Part {
    /// The path within the archive.
    pub(crate) name: String,
    pub(crate) from: PartSource,
}

pub(crate) enum PartSource {
    File(PathBuf, u64),
    Text(String),
}

/// The run or hunt at `from`, which may also be a scenario's folder of runs.
pub(crate) fn run_directory(from: &Path) -> Result<RunDir, Failure> {
    match RunDir::open(from) {
        Ok(directory) if directory.scenario().is_file() => Ok(directory),
        _ => match check::find_run(from)? {
            Some(directory) => Ok(directory),
            None => Err(Failure::Usage(format!(
                "{} is not a run directory, a hunt directory or a repro file",
                from.display()
            ))),
        },
    }
}

/// Whether this is a run of the simulator.
pub(crate) fn is_simulated(from: &Path) -> bool {
    from.is_dir() && run_directory(from).is_ok_and(|directory| directory.is_simulated())
}

/// The failing run behind a finding on real processes, given its repro or its hunt. `None` for other paths.
pub(crate) fn real_finding_run(from: &Path) -> Result<Option<PathBuf>, Failure> {
    let repro = if from.join(RunDir::HUNT_RUNS).is_dir() { finding_in(from)? } else { from.to_owned() };
    let Some(header) = ReproHeader::read(&repro) else { return Ok(None) };
    let missing =
        || Failure::Usage(format!("the run of {} is gone; replay it, and bundle the new run", repro.display()));
    Ok(Some(header.stored_run(&repro).ok_or_else(missing)?.path().to_owned()))
}

type Gathered = (String, Vec<Part>, Option<Repro>);

/// Returns the scenario's name, the files to bundle, and the repro if there is one.
pub(crate) fn gather(engine: &Engine, from: &Path) -> Result<Gathered, Failure> {
    if from.is_file() {
        let repro = read_repro(engine, from)?;
        let part = Part { name: "finding.repro.yaml".into(), from: PartSource::File(from.into(), MAX_FILE_BYTES) };
        let mut parts = vec![part];
        parts.extend(
            stored_history(from).map(|path| Part {
                name: "finding.history.jsonl".into(),
                from: PartSource::File(path, MAX_FILE_BYTES),
            }),
        );
        return Ok((repro.case.scenario.name.clone(), parts, Some(repro)));
    }
    let directory = run_directory(from)?;
    let mut parts = Vec::new();
    let mut add = |name: String, path: PathBuf, max_bytes: u64| {
        // A link anywhere in the path of a received run could lead to any file of this machine.
        if path.canonicalize().is_ok_and(|real| real == path && real.is_file()) {
            parts.push(Part { name, from: PartSource::File(path, max_bytes) });
        }
    };
    for name in [
        "scenario.yaml",
        "results.json",
        "run.json",
        "hunt.json",
        "coverage.json",
        "history.jsonl",
        trace::FILE,
        RECORD_FILE,
        RunFingerprint::FILE,
        "run.script",
        "report.html",
        "duress.log",
        RunDir::CAPTURE,
    ] {
        add(name.into(), directory.path().join(name), MAX_FILE_BYTES);
    }
    let list_folder = |folder: PathBuf| {
        let mut entries: Vec<PathBuf> =
            std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
        entries.sort();
        entries.into_iter().filter_map(|path| Some((path.file_name()?.to_str()?.to_owned(), path)))
    };
    for log in node_logs::list(&directory, []) {
        add(format!("nodes/{}/{}", log.node, log.file), log.path, MAX_LOG_BYTES);
    }
    let mut first = None;
    for (name, path) in list_folder(directory.path().into()).filter(|(name, _)| name.ends_with(".repro.yaml")) {
        first = first.or(Some(read_repro(engine, &path)?));
        if let Some(history) = stored_history(&path) {
            add(name.replace(".repro.yaml", ".history.jsonl"), history, MAX_FILE_BYTES);
        }
        add(name, path, MAX_FILE_BYTES);
    }
    if first.is_none() && directory.is_simulated() && directory.history().is_file() {
        // Simulate the run again to produce a repro that replays exactly on other machines.
        first = repro_from_simulation(engine, &directory)?;
        parts.extend(
            first.iter().map(|repro| Part { name: "run.repro.yaml".into(), from: PartSource::Text(repro.to_yaml()) }),
        );
    }
    let name = scenario::stored(engine, &directory)?.name;
    Ok((name, parts, first))
}

/// The history that a hunt stored beside the repro of a finding that is not repeatable. Links are not followed.
fn stored_history(repro: &Path) -> Option<PathBuf> {
    let property = repro.file_name()?.to_str()?.strip_suffix(".repro.yaml")?;
    let history = repro.with_file_name(format!("{property}.history.jsonl"));
    history.symlink_metadata().is_ok_and(|found| found.is_file()).then_some(history)
}

fn read_repro(engine: &Engine, path: &Path) -> Result<Repro, Failure> {
    let repro = Repro::parse(&files::read(path)?, &path.display().to_string(), &engine.definitions());
    let repro = repro.map_err(|error| Failure::Usage(error.to_string()))?;
    assemble::require_simulatable(engine, &repro.case.scenario)?;
    if let Some(mismatch) = trace::repro_mismatch(&repro, &simulator(engine).simulate(&repro.case)) {
        engine.warn(&format!("warning: {}: {mismatch}. The file is packed unchanged.", path.display()));
    }
    Ok(repro)
}

/// A repro of a simulated run. `None` if the run has no violation, or if this version simulates a different run.
fn repro_from_simulation(engine: &Engine, directory: &RunDir) -> Result<Option<Repro>, Failure> {
    let history = check::history(directory).map(|stored| stored.events).unwrap_or_default();
    let Some((case, _)) = trace::repeat(engine, directory, &scenario::stored(engine, directory)?, &history) else {
        engine.warn(&format!("warning: {}. The stored files are packed without a repro.", trace::mismatch(directory)));
        return Ok(None);
    };
    // A repro file does not count bytes, which is part of the trace.
    let case = Case { counts_bytes: false, ..case };
    let mut simulator = simulator(engine);
    let run = simulator.simulate(&case);
    let checkers = simulator.checkers(&case.scenario);
    let first = check_run(&run, &checkers, &BUDGET).violations.into_iter().next();
    Ok(first.map(|violation| Repro {
        version: program::version(),
        property: violation.property,
        summary: violation.summary,
        trace_hash: run.trace_hash,
        case,
    }))
}
