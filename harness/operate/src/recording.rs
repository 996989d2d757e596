//! Turns the manual faults of a long-running cluster into a scenario.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use duress_core::history::{EventKind, Phase, Stage, Time, jsonl};
use duress_engine::{Engine, Failure, RunDir, scenario};
use duress_fault::TimedFault;
use duress_scenario::{Faults, Scenario};
use serde::{Deserialize, Serialize};

/// A manually injected fault, in scenario syntax.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ManualFaultRecord {
    pub(crate) number: u64,
    pub(crate) fault: String,
}

/// The scenario of the run in `directory`, with its manual faults as a scripted schedule.
pub fn to_scenario(engine: &Engine, directory: &RunDir) -> Result<Scenario, Failure> {
    let mut scenario = scenario::stored(engine, directory)?;
    let failed = |e: &dyn std::fmt::Display| Failure::Usage(format!("nothing was done by hand there: {e}"));
    let records = std::fs::read_to_string(directory.manual_log()).map_err(|e| failed(&e))?;
    let (times, main_start, end) = times(&directory.history())?;
    let since = |time: Time| time.duration().saturating_sub(main_start.duration());
    // Round to 10 ms, since manual timing is no more precise.
    let round = |time: Duration| Duration::from_millis(time.as_millis() as u64 / 10 * 10);
    let mut faults = Vec::new();
    for line in records.lines() {
        let record: ManualFaultRecord = serde_json::from_str(line).map_err(|e| failed(&e))?;
        // Skip faults that were never injected.
        let Some((start, ended)) = times.get(&record.number) else { continue };
        let fault = scenario.fault(&record.fault, "by hand").map_err(|e| failed(&e))?;
        let duration = round(ended.unwrap_or(end).duration().saturating_sub(start.duration()));
        let duration = duration.max(Duration::from_millis(10));
        faults.push(TimedFault::new(faults.len() as u64 + 1, round(since(*start)), duration, fault));
    }
    scenario.name = format!("{}-by-hand", scenario.name);
    scenario.time = Duration::from_secs(since(end).as_secs().max(1) + 1);
    scenario.faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
    Ok(scenario)
}

type FaultTimes = BTreeMap<u64, (Time, Option<Time>)>;

/// Returns each fault's start and end, the start of the main phase, and the time of the last event before recovery.
fn times(history: &Path) -> Result<(FaultTimes, Time, Time), Failure> {
    let failed = |e| Failure::infrastructure(&format!("can't read {}", history.display()), e);
    let mut file = File::open(history).map_err(failed)?;
    file.seek(SeekFrom::Start(0)).map_err(failed)?;
    let (mut times, mut main_start, mut end) = (FaultTimes::new(), Time(0), Time(0));
    for line in BufReader::new(file).split(b'\n') {
        let Ok(event) = jsonl::event(&line.map_err(failed)?) else { continue };
        match event.kind {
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
