//! Turns the manual faults, operations and load changes of a long-running cluster into a scenario.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use duress_core::history::{EventKind, Function, Host, Op, Phase, Stage, Time, jsonl};
use duress_core::migration;
use duress_engine::{Engine, Failure, RunDir, scenario};
use duress_fault::{FaultTransition, TimedFault, Trigger};
use duress_scenario::{Faults, Load, Scenario, Step, StepAction};
use serde::{Deserialize, Serialize};

/// The shortest duration of a recorded fault.
const MIN_DURATION: Duration = Duration::from_millis(10);
/// The time added to a recording, so that delayed operations can finish.
const MARGIN: Duration = Duration::from_secs(2);
/// The margin if administrative steps can delay the faults after them.
const ADMIN_MARGIN: Duration = Duration::from_secs(10);

/// A line of a run's log of manual actions. Times are relative to the start of the main phase.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
pub(crate) enum ManualAction {
    /// A fault in scenario syntax. Its times are in the history.
    Fault {
        number: u64,
        fault: String,
        /// The requested duration of an administrative fault; zero if it has none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        duration: Option<Duration>,
    },
    /// A request that healed these faults.
    Heal { at: Duration, healed: Vec<u64> },
    /// An operation.
    Invoke { at: Duration, op: Op, node: Option<Host>, client_host: Option<Host> },
    /// A change of the load. Zero is unlimited, and `None` stops the load.
    Load { at: Duration, rate: Option<f64> },
}

/// The scenario of the run in `directory`, with its manual actions as scripted faults and steps.
pub fn to_scenario(engine: &Engine, directory: &RunDir) -> Result<Scenario, Failure> {
    let mut scenario = scenario::stored(engine, directory)?;
    let failed = |e: &dyn std::fmt::Display| {
        Failure::Usage(format!("cannot read the log of manual actions, which only `up` writes: {e}"))
    };
    let records = std::fs::read_to_string(directory.manual_log()).map_err(|e| failed(&e))?;
    let (times, main_start, end) = times(&directory.history())?;
    let since = |time: Time| time.duration().saturating_sub(main_start.duration());
    // Commands in a shell script can be only a few milliseconds apart.
    let round = |time: Duration| Duration::from_millis(time.as_millis() as u64);
    let mut faults = Vec::new();
    let mut steps = Vec::new();
    let mut lock_operations = 0;
    let mut previous: Option<(u64, Time)> = None;
    let mut margin = MARGIN;
    let mut admin_faults = BTreeMap::new();
    for line in records.lines() {
        let mut action = serde_json::from_str(line).map_err(|e| failed(&e))?;
        migration::clusters::upgrade_manual_action(&mut action);
        match serde_json::from_value(action).map_err(|e| failed(&e))? {
            ManualAction::Fault { number, fault, duration: requested } => {
                // Skip faults that were never injected.
                let Some((start, ended)) = times.get(&number) else { continue };
                let fault = scenario.fault(&fault, "the manual fault").map_err(|e| failed(&e))?;
                let duration = round(ended.unwrap_or(end).duration().saturating_sub(start.duration()));
                let duration = duration.max(MIN_DURATION).min(requested.unwrap_or(Duration::MAX));
                let mut timed = TimedFault::new(faults.len() as u64 + 1, round(since(*start)), duration, fault);
                // An administrative step takes a different time in every run, and the next fault must still follow it.
                if let Some((previous, finished)) = previous.filter(|(_, finished)| finished <= start) {
                    timed.when =
                        Some(Trigger::Faults { numbers: [previous].into(), transition: FaultTransition::Ends });
                    timed.at = round(start.duration() - finished.duration());
                }
                if timed.fault.kind().is_admin() {
                    margin = ADMIN_MARGIN;
                    admin_faults.insert(number, (faults.len(), since(*start)));
                    previous = ended.map(|ended| (timed.number, ended)).or(previous);
                }
                faults.push(timed);
            }
            // Adding a node back takes long, and that time is not part of the fault's duration.
            ManualAction::Heal { at, healed } => {
                for (index, start) in healed.iter().filter_map(|number| admin_faults.get(number)) {
                    let timed: &mut TimedFault = &mut faults[*index];
                    timed.duration = timed.duration.min(round(at.saturating_sub(*start)).max(MIN_DURATION));
                }
            }
            ManualAction::Invoke { at, op, node, client_host } => match op.f {
                Function::Read | Function::Write | Function::Cas => {
                    steps.push(Step { at: round(at), action: StepAction::Invoke { op, node, client_host } });
                }
                _ => lock_operations += 1,
            },
            ManualAction::Load { at, rate } => {
                let load = rate.map_or(Load::Stop, |rate| if rate > 0.0 { Load::Rate(rate) } else { Load::Start });
                steps.push(Step { at: round(at), action: StepAction::Load(load) });
            }
        }
    }
    if lock_operations > 0 {
        engine.warn(&format!(
            "warning: lock operations ({lock_operations}) are omitted: their tokens differ between runs"
        ));
    }
    steps.sort_by_key(|step| step.at);
    // A cluster starts idle. A drill with faults alone keeps the default load, or it would have nothing to check.
    if !steps.is_empty() {
        steps.insert(0, Step { at: Duration::ZERO, action: StepAction::Load(Load::Stop) });
    }
    let last = steps.last().map_or(Duration::ZERO, |step| step.at).max(since(end));
    scenario.name = format!("{:.56}-by-hand", scenario.name);
    scenario.duration = (Duration::from_secs(last.as_secs()) + margin).min(scenario.duration);
    scenario.steps = steps;
    scenario.faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
    if let Err(error) = Scenario::parse_stored(&scenario.to_yaml(), "recording", &engine.definitions()) {
        return Err(Failure::Usage(format!("the drill exceeds the limits of a scenario: {error}")));
    }
    Ok(scenario)
}

type FaultTimes = BTreeMap<u64, (Time, Option<Time>)>;

/// Returns each fault's start and end, the start of the main phase, and the time of the last event before recovery.
fn times(history: &Path) -> Result<(FaultTimes, Time, Time), Failure> {
    let failed = |e| Failure::infrastructure(&format!("cannot read {}", history.display()), e);
    let mut file = File::open(history).map_err(failed)?;
    file.seek(SeekFrom::Start(0)).map_err(failed)?;
    let mut times = FaultTimes::new();
    let mut main_start = Time(0);
    let mut end = Time(0);
    for line in BufReader::new(file).split(b'\n') {
        let Ok(event) = jsonl::event(&line.map_err(failed)?) else { continue };
        match event.kind {
            // An abandoned fault has no hosts.
            EventKind::Fault(fault) if fault.hosts.is_empty() => {}
            EventKind::Fault(fault) if fault.stage == Stage::Start => {
                times.entry(fault.fault).or_insert((event.time, None));
            }
            EventKind::Fault(fault) => {
                times.entry(fault.fault).and_modify(|(_, end)| *end = Some(event.time));
            }
            EventKind::Phase { phase: Phase::Main } => main_start = event.time,
            EventKind::Phase { phase: Phase::Recovery } => break,
            _ => {}
        }
        end = event.time;
    }
    Ok((times, main_start, end))
}
