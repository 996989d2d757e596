//! From the command line to a scenario, and a scenario in a few words.

use std::hash::{BuildHasher, Hasher};
use std::path::Path;
use std::time::Duration;

use duress_hunt::Repro;
use duress_report::text::{shell_path, shell_word};
use duress_scenario::{Faults, Options, Scenario};

use crate::args::{RunArgs, ScenarioArgs};
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::{plugs, program};

/// The scenario that the command line asks for, with a seed. `time` is its `--time`.
pub(crate) fn scenario(args: &ScenarioArgs, time: Option<&str>) -> Result<Scenario, Failure> {
    let options = Options {
        target: args.target.clone(),
        bug: args.bug.clone(),
        workload: args.workload.clone(),
        faults: args.faults.as_ref().map(|kinds| kinds.join(",")),
        checkers: args.checkers.as_ref().map(|names| names.join(",")),
        time: time.map(str::to_string),
        nodes: args.nodes.clone(),
        concurrency: args.concurrency.clone(),
        rate: args.rate.clone(),
        seed: args.seed.map(|seed| seed.to_string()),
        set: args.set.clone(),
    };
    let overrides = options.overrides().map_err(usage)?;
    let mut scenario = match &args.scenario {
        Some(file) => {
            let (bytes, name) = (read(file)?, file.display().to_string());
            let parse = |bytes: &[u8]| Scenario::parse_bytes(bytes, &name, &overrides, &plugs::all());
            let parsed = parse(&bytes).or_else(|error| {
                let upgraded = if belongs_to_a_run(file) { upgraded(&bytes) } else { None };
                upgraded.and_then(|text| parse(text.as_bytes()).ok()).ok_or(error)
            });
            parsed.map_err(|error| {
                if Repro::parse(&bytes, &name, &plugs::all()).is_ok() {
                    return Failure::Usage(format!(
                        "{name} is a finding, not a scenario: repeat it with `{} replay {}`",
                        program::name(),
                        shell_path(file)
                    ));
                }
                usage(error)
            })
        }
        None => Scenario::from_options(&options, &plugs::all()).map_err(usage),
    }?;
    scenario.seed.get_or_insert_with(fresh_seed);
    Ok(scenario)
}

/// A duration of the command line.
pub(crate) fn duration(option: &str, text: &str) -> Result<Duration, Failure> {
    duress_core::plugin::duration::read(text).map_err(|e| Failure::Usage(format!("{option} {text}: {e}")))
}

/// Whether a scenario file was stored by a run or a hunt, and not written by a user.
fn belongs_to_a_run(file: &Path) -> bool {
    file.ends_with("scenario.yaml")
        && ["history.jsonl", "hunt.json"].iter().any(|name| file.with_file_name(name).is_file())
}

/// A stored scenario in the spelling of this version, so that it can run again.
pub(crate) fn upgraded(stored: &[u8]) -> Option<String> {
    let scenario = Scenario::parse_stored(std::str::from_utf8(stored).ok()?, "scenario.yaml", &plugs::all());
    scenario.ok().as_ref().map(Scenario::to_yaml)
}

/// The scenario of a stored run, as it was run. It is not validated again.
pub(crate) fn stored(directory: &RunDir) -> Result<Scenario, Failure> {
    let file = directory.scenario();
    Scenario::parse_stored(&String::from_utf8_lossy(&read(&file)?), &file.display().to_string(), &plugs::all())
        .map_err(usage)
}

fn usage(error: duress_scenario::Error) -> Failure {
    Failure::Usage(error.to_string())
}

/// No scenario file is longer; anything longer is something else.
const MAX_FILE: u64 = 1 << 20;

pub(crate) fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let failed = |e: &dyn std::fmt::Display| Failure::Usage(format!("can't read {}: {e}", file.display()));
    let mut bytes = Vec::new();
    let opened = std::fs::File::open(file).map_err(|e| failed(&e))?;
    std::io::Read::read_to_end(&mut std::io::Read::take(opened, MAX_FILE + 1), &mut bytes).map_err(|e| failed(&e))?;
    if bytes.len() as u64 > MAX_FILE {
        return Err(failed(&format!("longer than {} KiB, so it is neither a scenario nor a repro", MAX_FILE >> 10)));
    }
    Ok(bytes)
}

/// A seed that nobody chose. Small enough to be read out and typed.
pub(crate) fn fresh_seed() -> u64 {
    let state = std::collections::hash_map::RandomState::new();
    state.build_hasher().finish() % 1_000_000_000
}

/// A scenario in a line, after a word of warning if a bug is planted in its target.
pub(crate) fn describe(scenario: &Scenario) -> String {
    let faults = match &scenario.faults {
        Faults::None => "no faults".to_string(),
        Faults::Planned(plan) => {
            let kinds: Vec<_> = plan.kinds.iter().map(|kind| kind.name()).collect();
            format!("faults: {}", kinds.join(", "))
        }
        Faults::Scripted(faults) => match faults.len() {
            1 => "one scripted fault".to_string(),
            n => format!("{n} scripted faults"),
        },
    };
    describe_with(scenario, &faults)
}

/// The same of a scenario whose faults are told in these words.
pub(crate) fn describe_with(scenario: &Scenario, faults: &str) -> String {
    let bug = scenario.target.bug().map(|bug| format!("planted bug: {}. {}\n", bug.name, bug.about));
    format!(
        "{}{}: {} {} {}, {} workload by {} processes on {} client hosts, {}, {}, seed {}",
        bug.unwrap_or_default(),
        scenario.name,
        scenario.target.nodes(),
        scenario.target.kind(),
        if scenario.target.nodes() == 1 { "node" } else { "nodes" },
        scenario.workload.kind(),
        scenario.workload.concurrency(),
        scenario.clients,
        faults,
        duress_scenario::format_duration(scenario.time),
        scenario.seed.unwrap_or_default(),
    )
}

/// The command that asks for the same again. In the real world the seed fixes what is asked for,
/// not what happens.
pub(crate) fn again(scenario: &Scenario, args: &RunArgs) -> String {
    let run = args;
    let RunArgs { asked: args, time, .. } = args;
    let mut words = vec![format!("{} run", crate::program::name())];
    words.extend(args.scenario.as_ref().map(|file| shell_path(file)));
    let faults = args.faults.as_ref().map(|kinds| kinds.join(","));
    let checkers = args.checkers.as_ref().map(|names| names.join(","));
    let world = Some(run.world.clone()).filter(|world| *world != crate::backends::default());
    for (flag, value) in [
        ("--target", &args.target),
        ("--bug", &args.bug),
        ("--workload", &args.workload),
        ("--faults", &faults),
        ("--checkers", &checkers),
        ("--time", time),
        ("--nodes", &args.nodes),
        ("--concurrency", &args.concurrency),
        ("--rate", &args.rate),
        ("--world", &world),
    ] {
        words.extend(value.as_ref().map(|value| format!("{flag} {}", shell_word(value))));
    }
    words.extend(args.set.iter().map(|assignment| format!("--set {}", shell_word(assignment))));
    words.extend(run.pcap.then(|| "--pcap".to_string()));
    words.push(format!("--seed {}", scenario.seed.unwrap_or_default()));
    words.join(" ")
}
