//! The files in a hunt's directory: its inputs, its checkpoint, its repros and its results.

use std::collections::BTreeMap;
use std::path::Path;

use duress_core::migration;
use duress_core::text::to_utf8;
use duress_hunt::{Finding, Totals};
use duress_scenario::Scenario;
use duress_secrets::{StoredScenario, stored};
use serde::Serialize;

use super::HuntRequest;
use crate::fingerprint::{FileRecorder, Inputs, UsedFiles};
use crate::project::Project;
use crate::versioned::{self, Versioned};
use crate::{Engine, Failure, RunDir, SIM, files, scenario};

/// The settings that must not change when a hunt is resumed, apart from the scenario.
const SETTINGS: &str = "settings.txt";
/// The hashes of Duress and of the programs. Hunts of earlier releases have none.
const INPUTS: &str = "inputs.json";
/// The files that the runs have used.
const USED_FILES: &str = "used-files.json";
const CHECKPOINT: &str = "checkpoint.json";
/// The maximum size of a checkpoint or of a file of cases, in bytes.
pub(super) const MAX_BYTES: u64 = 256 << 20;

fn folder_name(scenario: &Scenario) -> String {
    format!("{}-hunt", scenario.name)
}

fn settings(request: &HuntRequest) -> String {
    let backend = request.backend.as_deref().unwrap_or(SIM);
    let also = request.options.also.as_deref().unwrap_or_default();
    format!("duress {}\n--backend {backend}\n--also {}\n", env!("CARGO_PKG_VERSION"), also.join(","))
}

/// The lines of [`settings`] after the version. A hunt without [`INPUTS`] can be resumed by any later version.
fn flags(settings: &str) -> Vec<&str> {
    settings.lines().skip(1).collect()
}

#[cfg_attr(not(feature = "run"), expect(unused_variables, reason = "only real processes have images"))]
fn inputs(engine: &Engine, scenario: &Scenario) -> Result<Inputs, Failure> {
    let inputs = Inputs::new("hunt")?.with_programs(scenario, None);
    #[cfg(feature = "run")]
    let inputs =
        engine.images().digests().iter().fold(inputs, |all, one| all.with(&format!("the image {one}"), "used"));
    Ok(inputs)
}

/// Creates the directory of a new hunt.
pub(super) fn create(
    engine: &Engine,
    out: &Path,
    scenario: &Scenario,
    request: &HuntRequest,
) -> Result<RunDir, Failure> {
    let directory = RunDir::with_scenario(engine, out, &folder_name(scenario), scenario)?;
    Project::store(request.source.as_deref(), &directory)?;
    files::write_json(&directory.path().join(INPUTS), &Versioned::new(inputs(engine, scenario)?))?;
    FileRecorder::of(engine).start(scenario);
    FileRecorder::of(engine).store_in(directory.path().join(USED_FILES))?;
    files::write(&directory.path().join(SETTINGS), settings(request).as_bytes()).map(|()| directory)
}

/// The scenario's latest hunt, which must have had the same inputs. Only its seed is taken over: stored commands never
/// run.
pub(super) fn reopen(engine: &Engine, scenario: &mut Scenario, request: &HuntRequest) -> Result<RunDir, Failure> {
    let folder = request.options.out.clone().unwrap_or_default().join(folder_name(scenario));
    let refuse = |problem: &str| {
        Failure::Usage(format!("--resume: {problem} in {}; omit --resume to start a new hunt", folder.display()))
    };
    let is_resumable = |directory: &RunDir| directory.scenario().is_file() && directory.path().join(SETTINGS).is_file();
    let directory =
        RunDir::latest(&folder).filter(|directory| request.options.out.is_some() && is_resumable(directory));
    let directory = directory.ok_or_else(|| refuse("no hunt that can be resumed"))?;
    let stored = scenario::stored(engine, &directory)?;
    scenario.seed = scenario.seed.or(stored.seed);
    // A secret of the command line has no source. The hashes of the inputs show whether a secret has changed.
    let given = StoredScenario::new(scenario.to_yaml()).values;
    if stored::restore(&stored.to_yaml(), &given).ok() != Some(scenario.to_yaml()) {
        return Err(refuse("the scenario or the seed differs from the latest hunt"));
    }
    let stored_settings = files::read(&directory.path().join(SETTINGS))?;
    if flags(&String::from_utf8_lossy(&stored_settings)) != flags(&settings(request)) {
        return Err(refuse("--backend or --also differs from the latest hunt"));
    }
    let Some(earlier) = read_json::<Versioned<Inputs>>(&directory.path().join(INPUTS), |_| {})? else {
        engine.warn("warning: the earlier runs have no record of their programs, so a change to those goes unnoticed");
        return Ok(directory);
    };
    // The digests of the images are among the inputs.
    #[cfg(feature = "run")]
    if let Some(backend) = request.backend.as_deref().and_then(|name| engine.backend(name)) {
        crate::real::images::prepare(engine, backend, scenario, &duress_containers::RunImages::default())?;
    }
    if let Some(difference) = inputs(engine, scenario)?.change_since(&earlier.contents) {
        return Err(refuse(&format!("{difference}, compared with the latest hunt")));
    }
    let file = directory.path().join(USED_FILES);
    let used = read_json::<Versioned<UsedFiles>>(&file, |_| {})?.map(|used| used.contents).unwrap_or_default();
    FileRecorder::of(engine).start(scenario);
    FileRecorder::of(engine).resume(used).map_err(|change| refuse(&format!("{change} since the latest hunt")))?;
    FileRecorder::of(engine).store_in(file).map(|()| directory)
}

/// The contents of a file that this module or a search has written. `None` only if it does not exist.
pub(super) fn read(file: &Path) -> Result<Option<Vec<u8>>, Failure> {
    let read = || match file.symlink_metadata().and_then(|_| file.metadata()) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && !file.is_symlink() => Ok(None),
        Ok(found) if !found.is_file() || found.len() > MAX_BYTES => {
            Err(std::io::Error::other(format!("not a regular file of at most {} MiB", MAX_BYTES >> 20)))
        }
        _ => std::fs::read(file).map(|bytes| Some(to_utf8(&bytes))),
    };
    read().map_err(|error| Failure::Usage(format!("cannot read {}: {error}", file.display())))
}

fn read_json<T: serde::de::DeserializeOwned>(
    file: &Path,
    upgrade: fn(&mut serde_json::Value),
) -> Result<Option<T>, Failure> {
    let parse = |bytes: Vec<u8>| {
        versioned::require_known(&bytes).map_err(|error| error.to_string())?;
        files::parse_upgraded(&bytes, upgrade).map_err(|error| error.to_string())
    };
    read(file)?.map(parse).transpose().map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))
}

/// The totals of the latest checkpoint, if there is one.
pub(super) fn read_checkpoint(directory: &RunDir) -> Result<Option<Totals>, Failure> {
    let file = directory.path().join(CHECKPOINT);
    let validate = |totals: Totals| totals.validate(false).map(|()| totals);
    read_json(&file, migration::hunts::upgrade_checkpoint)?
        .map(validate)
        .transpose()
        .map_err(|problem| Failure::Usage(format!("{}: {problem}", file.display())))
}

/// Writes the files of each finding, notes their paths, and writes the checkpoint.
pub(super) fn write_checkpoint(engine: &Engine, directory: &RunDir, totals: &mut Totals) -> Result<(), Failure> {
    write_findings(engine, directory.path(), &mut totals.findings)?;
    let json = serde_json::to_vec(&Versioned::new(totals))
        .map_err(|e| Failure::infrastructure("cannot serialize the totals", e))?;
    replace(&directory.path().join(CHECKPOINT), &json)
}

/// Writes the files of findings into a directory, and notes their paths and their commands.
pub fn write_findings(engine: &Engine, directory: &Path, findings: &mut [Finding]) -> Result<(), Failure> {
    let mut earlier: BTreeMap<String, usize> = BTreeMap::new();
    for finding in findings {
        let stem = file_stem(finding);
        let count = earlier.entry(stem.clone()).or_default();
        *count += 1;
        let name = if *count == 1 { stem } else { format!("{stem}.{count}") };
        let path = directory.join(format!("{name}.repro.yaml"));
        replace(&path, finding.repro.as_str().as_bytes())?;
        finding.replay = engine.frontend().command_line("replay", &path) + &finding.replay_options;
        finding.path = Some(path);
        if let Some(history) = &finding.history_text {
            let path = directory.join(format!("{name}.history.jsonl"));
            replace(&path, history.as_bytes())?;
            finding.history_path = Some(path);
        }
    }
    Ok(())
}

/// A property's name as a file name. The name may come from a user's checker or from a stored file.
fn file_stem(finding: &Finding) -> String {
    finding
        .property
        .name()
        .chars()
        .take(64)
        .map(|c| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' })
        .collect()
}

/// Writes a result file, without the field that names the HTML report.
pub(super) fn write_result(directory: &RunDir, name: &str, value: &impl Serialize) -> Result<(), Failure> {
    let mut json = serde_json::to_value(value).expect("the results are plain data with string keys");
    json.as_object_mut().map(|fields| fields.remove("report"));
    replace(&directory.path().join(name), format!("{json:#}\n").as_bytes())
}

/// Replaces a file without following links, because a resumed hunt's directory may come from elsewhere.
fn replace(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    files::replace(path, bytes).map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))
}
