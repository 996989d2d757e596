//! Finds and parses the repro to replay.

use std::path::{Path, PathBuf};

use duress_hunt::Repro;
use duress_hunt::{Case, MachineRepro, Property};
use duress_scenario::Scenario;

use crate::simulation::{simulator, trace};
use crate::{Engine, Failure, program};

/// The origin of a repro.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReproSource {
    /// A repro file.
    File {
        /// Whether the file was changed after it was written, if that is known.
        edited: Option<bool>,
    },
    /// The scenario and results of a simulated run that is known not to repeat.
    StoredRun,
}

/// The only repro file in a hunt's directory. Files with the same scenario count as one, and the first is returned.
pub fn finding_in(directory: &Path) -> Result<PathBuf, Failure> {
    let entries = std::fs::read_dir(directory);
    let entries = entries.map_err(|e| Failure::Usage(format!("cannot list {}: {e}", directory.display())))?;
    let is_finding = |path: &PathBuf| path.to_string_lossy().ends_with(".repro.yaml");
    let mut found: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(is_finding).collect();
    found.sort();
    found.dedup_by(|one, other| scenario_in(one).is_some_and(|scenario| Some(scenario) == scenario_in(other)));
    match (found.len(), found.pop()) {
        (1, Some(one)) => Ok(one),
        (0, _) | (_, None) => Err(Failure::Usage(format!("{} contains no *.repro.yaml file", directory.display()))),
        (_, Some(last)) => {
            let all: Vec<String> = found.iter().chain([&last]).map(|path| path.display().to_string()).collect();
            Err(Failure::Usage(format!("the directory has several repro files; specify one:\n  {}", all.join("\n  "))))
        }
    }
}

/// The scenario of a repro file, without its finding and its recording. Returns `None` for a repro of state machines.
fn scenario_in(file: &Path) -> Option<serde_yaml::Mapping> {
    let repro = Repro::open(&std::fs::read(file).ok()?).ok()?.filter(|repro| !repro.is_of_machines())?;
    let mut scenario: serde_yaml::Mapping = repro.read().ok()?;
    scenario.retain(|key, _| key != "finding" && key != "recording");
    Some(scenario)
}

/// Whether running a scenario would start programs that it names, so that one from a repro or a bundle needs consent.
pub fn runs_programs(engine: &Engine, scenario: &Scenario) -> bool {
    !engine.target_of(scenario).is_ok_and(|target| target.machines().is_some())
        || scenario.target.administration().commands
        || scenario.checkers.iter().flatten().any(|checker| checker.is_program())
}

/// Parses a repro that was read from `path`. Errors call it `name`, which differs from the path inside a bundle.
pub fn parse(engine: &Engine, bytes: &[u8], name: &str, path: &Path) -> Result<(MachineRepro, ReproSource), Failure> {
    let definitions = engine.definitions();
    let repro = MachineRepro::parse(bytes, name, &definitions).map_err(|error| {
        if !matches!(Repro::open(bytes), Ok(None)) || Scenario::parse_bytes(bytes, name, &[], &definitions).is_err() {
            return Failure::Usage(error.to_string());
        }
        let [run, hunt] = ["run", "hunt"].map(|subcommand| engine.frontend().command_line(subcommand, path));
        Failure::Usage(format!("{name} is a scenario, not a repro file; use `{run}` or `{hunt}`"))
    })?;
    let is_intact = MachineRepro::matches_checksum(&String::from_utf8_lossy(bytes));
    Ok((repro, ReproSource::File { edited: is_intact.map(|is_intact| !is_intact) }))
}

/// The finding of a simulated run that was bundled without a repro, because it could not be repeated. It has no trace hash.
pub fn stored_simulation(engine: &Engine, scenario: &[u8], violated: &[String]) -> Result<MachineRepro, Failure> {
    let name = "the bundle's scenario";
    let scenario = Scenario::parse_stored(&String::from_utf8_lossy(scenario), name, &engine.definitions());
    let scenario = scenario.map_err(|error| Failure::Usage(error.to_string()))?;
    let case =
        trace::case(engine, &scenario).ok_or_else(|| Failure::Usage(format!("this version cannot simulate {name}")))?;
    let simulator = simulator(engine);
    let is_checked =
        |property: &Property| simulator.checkers_for(&scenario, property).names().any(|name| name == property.name());
    let Some(property) = violated.iter().map(|name| Property::stored(name, &scenario)).find(is_checked) else {
        return Err(Failure::Usage(format!(
            "this simulated run has no violation to replay; run its scenario.yaml with `{} run --backend sim`",
            program::name()
        )));
    };
    let case = Case { counts_bytes: false, ..case };
    Ok(MachineRepro {
        signature: String::new(),
        rate: None,
        version: "unknown".into(),
        property,
        summary: String::new(),
        trace_hash: 0,
        case,
    })
}
