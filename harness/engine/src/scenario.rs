//! Loads scenarios from files, options and run directories, and summarizes them.

use std::hash::{BuildHasher, Hasher};
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_checker_api::text::count;
use duress_fault::Kind;
use duress_hunt::Repro;
use duress_logs::one_line;
use duress_scenario::{Faults, Options, Scenario};

use crate::files::read;
use crate::project::{self, Project};
use crate::{Engine, Failure, RunDir};

/// A summary cuts the command of a single test after this many characters.
const MAX_COMMAND_CHARS: usize = 200;

/// Like [`resolve`], and draws a random seed if the scenario has none.
pub fn load(engine: &Engine, file: Option<&Path>, options: &Options) -> Result<Scenario, Failure> {
    let mut scenario = resolve(engine, file, options)?;
    scenario.seed.get_or_insert_with(fresh_seed);
    Ok(scenario)
}

/// The scenario in `file`, or else the default scenario, with `options` applied.
pub fn resolve(engine: &Engine, file: Option<&Path>, options: &Options) -> Result<Scenario, Failure> {
    match file {
        Some(file) => resolve_from(engine, file, options, &project::default_starts(file)),
        None => Scenario::from_options(options, &engine.definitions()).map(trusted).map_err(usage),
    }
}

/// Like [`resolve`]. A repro or a stored run takes its files from the [checkout](Project::find) of one of `starts`.
pub fn resolve_from(engine: &Engine, file: &Path, options: &Options, starts: &[PathBuf]) -> Result<Scenario, Failure> {
    let definitions = engine.definitions();
    let overrides = options.overrides().map_err(usage)?;
    let mut bytes = read(file)?;
    let name = file.display().to_string();
    if Repro::open(&bytes)
        .map_err(|problem| Failure::Usage(format!("{name}: {problem}")))?
        .is_some_and(|repro| repro.is_of_machines())
    {
        let replay = engine.frontend().command_line("replay", file);
        return Err(Failure::Usage(format!("{name} is a repro file, not a scenario; use `{replay}`")));
    }
    if let (Some(recorded), Ok(text)) = (Project::recorded_for(file), std::str::from_utf8(&bytes)) {
        bytes = recorded.localize(engine, text, starts).1.into();
    }
    let parse = |bytes: &[u8]| Scenario::parse_bytes(bytes, &name, &overrides, &definitions);
    let parsed = parse(&bytes).or_else(|error| {
        let upgraded = if project::is_stored_scenario(file) { upgraded(engine, &bytes) } else { None };
        upgraded.and_then(|text| parse(text.as_bytes()).ok()).ok_or(error)
    });
    parsed.map(trusted).map_err(usage)
}

/// The scenario in a YAML text, with `options` applied.
pub fn parse(engine: &Engine, yaml: &str, options: &Options) -> Result<Scenario, Failure> {
    let overrides = options.overrides().map_err(usage)?;
    Scenario::parse_bytes(yaml.as_bytes(), "scenario.yaml", &overrides, &engine.definitions())
        .map(trusted)
        .map_err(usage)
}

/// A scenario that the user supplies may run its checker programs.
fn trusted(mut scenario: Scenario) -> Scenario {
    crate::assemble::allow_programs(&mut scenario);
    scenario
}

/// A duration of the command line.
pub fn duration(option: &str, text: &str) -> Result<Duration, Failure> {
    duress_core::plugin::duration::read(text).map_err(|e| Failure::Usage(format!("{option} {text}: {e}")))
}

/// A stored scenario in the spelling of this version, so that it can run again.
pub fn upgraded(engine: &Engine, stored: &[u8]) -> Option<String> {
    let scenario = Scenario::parse_stored(std::str::from_utf8(stored).ok()?, "scenario.yaml", &engine.definitions());
    scenario.ok().as_ref().map(Scenario::to_yaml)
}

/// The scenario of a stored run, as it was run. It is not validated again, and has references in place of its secrets.
pub fn stored(engine: &Engine, directory: &RunDir) -> Result<Scenario, Failure> {
    let file = directory.scenario();
    Scenario::parse_stored(&String::from_utf8_lossy(&read(&file)?), &file.display().to_string(), &engine.definitions())
        .map_err(usage)
}

/// Like [`stored`], with the secrets that were [handed over](RunDir::hand_over) to the run or that their sources have.
pub fn with_secrets(engine: &Engine, directory: &RunDir) -> Result<Scenario, Failure> {
    let file = directory.scenario();
    let yaml = duress_secrets::run::resolve(directory.path(), &String::from_utf8_lossy(&read(&file)?));
    let yaml = yaml.map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))?;
    Scenario::parse_stored(&yaml, &file.display().to_string(), &engine.definitions()).map_err(usage)
}

pub(crate) fn usage(error: duress_scenario::Error) -> Failure {
    Failure::Usage(error.to_string())
}

/// A random seed that is short enough to type.
pub fn fresh_seed() -> u64 {
    let state = std::collections::hash_map::RandomState::new();
    state.build_hasher().finish() % 1_000_000_000
}

/// A one-line summary of a scenario, preceded by a notice if its target has a planted bug.
pub fn describe(scenario: &Scenario) -> String {
    let faults = match &scenario.faults {
        Faults::None => "no faults".to_string(),
        Faults::Planned(plan) => {
            let kinds: Vec<_> = plan.kinds.iter().map(|kind| kind.name()).collect();
            format!("faults: {}", kinds.join(", "))
        }
        Faults::Scripted(faults) => match faults.len() {
            0 => "no faults".to_string(),
            _ if scenario.has_default_faults() => {
                let kinds: Vec<_> = scenario.target.tolerated_faults().iter().map(|(kind, _)| kind.name()).collect();
                format!("one fault at a time: {}", kinds.join(", "))
            }
            1 => "one scripted fault".to_string(),
            n => format!("{n} scripted faults"),
        },
    };
    describe_with(scenario, &faults)
}

/// Like [`describe`], with the given description of the faults.
pub fn describe_with(scenario: &Scenario, faults: &str) -> String {
    if scenario.workload.runs_single_test() {
        let command = scenario.mask().text(&scenario.workload.options.words("command").join(" ")).0;
        let command = one_line(&command, MAX_COMMAND_CHARS);
        return format!("{}: `{command}` on one host, seed {}", scenario.name, scenario.seed.unwrap_or_default());
    }
    let bug = scenario.target.bug().map(|bug| format!("planted bug: {}. {}\n", bug.name, bug.about));
    format!(
        "{}{}: {}, {} workload, {} on {}, {}, {}, seed {}",
        bug.unwrap_or_default(),
        scenario.name,
        count(scenario.target.nodes().into(), &format!("{} node", scenario.target.kind())) + &service_names(scenario),
        scenario.workload.label(),
        count(scenario.workload.concurrency().into(), "client"),
        count(scenario.clients.into(), "host"),
        faults,
        duress_scenario::format_duration(scenario.duration),
        scenario.seed.unwrap_or_default(),
    )
}

/// The services whose names cannot be read from those of their nodes, in parentheses after a space.
fn service_names(scenario: &Scenario) -> String {
    let mut pairs = Vec::new();
    for service in scenario.target.services() {
        for (node, label) in service.labels() {
            if *node != service.name && node.trim_end_matches(|c: char| c.is_ascii_digit()) != service.name {
                pairs.push(format!("{node} is {label}"));
            }
        }
    }
    if pairs.is_empty() { String::new() } else { format!(" ({})", pairs.join(", ")) }
}

/// States the target's relevant assumption if the scenario or `extra_kinds` includes Byzantine faults or disk faults
/// that damage synced data.
pub fn fault_model_caveat(scenario: &Scenario, extra_kinds: &[Kind]) -> Option<String> {
    let kinds = [extra_kinds, &scenario.fault_kinds()].concat();
    if kinds.contains(&Kind::Byzantine) {
        let assumption = match scenario.target.facts().liars {
            0 => "The target assumes that no node is Byzantine".to_owned(),
            max_byzantine => format!("The target tolerates Byzantine faults in at most {max_byzantine} of its nodes"),
        };
        return Some(format!("{assumption}. Violations are expected beyond that limit."));
    }
    if let Some(kind) = kinds.iter().find(|kind| matches!(kind, Kind::Wipe | Kind::Restore | Kind::Damage)) {
        return Some(format!(
            "The {kind} fault destroys synced data. Check whether the target claims to survive that."
        ));
    }
    let disks = kinds.iter().find(|kind| matches!(kind, Kind::BitFlip | Kind::SyncLies))?;
    Some(format!(
        "The target assumes that synced data stays intact. Violations are expected under {} faults.",
        disks.name()
    ))
}
