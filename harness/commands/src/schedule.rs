//! `duress schedule`: prints a scenario's fault schedule without running it.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_core::seed::Seed;
use duress_engine::{Failure, scenario};
use duress_fault::{Kind, Schedule, TimedFault};
use duress_report::terminal;
use duress_scenario::{Heal, Scenario, format_duration};
use tabled::builder::Builder;

use crate::args::ScenarioArgs;
use crate::json;
use crate::{console, options};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress schedule examples/paxos-crashes.yaml --seed 7
  duress schedule --target quorum --faults partition,pause --duration 60s
  duress schedule examples/takeover-cut.yaml --json

A seed gives the same schedule on every backend. Triggers, and selectors such as `leader`, are resolved
during the run.";

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    /// Duration of the workload [default: 30s]
    #[arg(long = "duration", value_name = "DURATION")]
    time: Option<String>,
}

pub(crate) fn schedule(args: &ScheduleArgs) -> Result<ExitCode, Failure> {
    let scenario = options::scenario(&args.scenario_args, args.time.as_deref())?;
    let seed = scenario.seed.unwrap_or_default();
    let schedule = scenario.schedule(Seed(seed));
    let rows = rows(&schedule);
    if args.scenario_args.json {
        console::json(Some(&scenario), &as_json(&scenario, seed, &rows));
        return Ok(ExitCode::SUCCESS);
    }
    println!("{}", scenario::describe(&scenario));
    if rows.is_empty() {
        println!("no faults");
    } else {
        println!("{}", table(&rows));
    }
    println!("{}", describe_recovery(&scenario, &schedule));
    Ok(ExitCode::SUCCESS)
}

/// The faults with their earliest start times, sorted by those times.
fn rows(schedule: &Schedule) -> Vec<(&TimedFault, Option<Duration>)> {
    let earliest: BTreeMap<u64, Duration> = schedule.earliest();
    let mut rows: Vec<_> =
        schedule.faults().iter().map(|timed| (timed, earliest.get(&timed.number).copied())).collect();
    rows.sort_by_key(|(timed, earliest)| (earliest.unwrap_or(Duration::MAX), timed.number));
    rows
}

fn table(rows: &[(&TimedFault, Option<Duration>)]) -> String {
    let mut builder = Builder::default();
    builder.push_record(["#", "start", "duration", "fault"]);
    for (timed, earliest) in rows {
        builder.push_record([
            timed.number.to_string(),
            describe_start(timed, *earliest),
            describe_duration(timed),
            timed.fault.to_string(),
        ]);
    }
    terminal::rendered(builder, console::options())
}

/// Describes a fault's start time or trigger.
fn describe_start(timed: &TimedFault, earliest: Option<Duration>) -> String {
    let Some(trigger) = &timed.when else { return rounded(timed.at) };
    let delay = if timed.at.is_zero() { String::new() } else { format!(" + {}", rounded(timed.at)) };
    match (trigger, earliest) {
        (_, Some(earliest)) if trigger.awaited().is_some() => {
            format!("{trigger}{delay} ({} at the earliest)", rounded(earliest))
        }
        _ => format!("{trigger}{delay}"),
    }
}

fn describe_duration(timed: &TimedFault) -> String {
    if timed.is_permanent() && timed.fault.kind() != Kind::Action {
        "permanent".into()
    } else if timed.duration.is_zero() {
        "until done".into()
    } else {
        rounded(timed.duration)
    }
}

/// Describes the recovery phase.
fn describe_recovery(scenario: &Scenario, schedule: &Schedule) -> String {
    let time = format_duration(scenario.duration);
    let bound = format_duration(scenario.limits.recovery);
    match (scenario.limits.heal, scenario.target.quorum()) {
        (Some(Heal::Quorum), Some(quorum)) => format!(
            "At {time}, {quorum} of {} nodes are healed and must recover within {bound}. Then all faults are \
             healed.",
            scenario.target.members()
        ),
        _ if schedule.faults().iter().any(TimedFault::is_permanent) => {
            format!("At {time}, all temporary faults are healed. Every member must recover within {bound}.")
        }
        _ => format!("At {time}, all faults are healed. Every node must recover within {bound}."),
    }
}

/// A duration to the millisecond. The exact one is in the JSON.
fn rounded(duration: Duration) -> String {
    let ms = Duration::from_millis((duration + Duration::from_micros(500)).as_millis() as u64);
    format_duration(if ms.is_zero() { duration } else { ms })
}

fn as_json(scenario: &Scenario, seed: u64, rows: &[(&TimedFault, Option<Duration>)]) -> json::ScheduleOutput {
    let ms = |duration: Duration| duration.as_secs_f64() * 1e3;
    let faults: Vec<_> = rows
        .iter()
        .map(|(timed, earliest)| json::ScheduleRow {
            fault: timed.number,
            when: timed.when.as_ref().map(ToString::to_string),
            at_ms: timed.when.is_none().then(|| ms(timed.at)),
            after_ms: timed.when.as_ref().map(|_| ms(timed.at)),
            earliest_ms: earliest.map(ms),
            duration_ms: ms(timed.duration),
            kind: timed.fault.kind().name().to_string(),
            what: timed.fault.to_string(),
        })
        .collect();
    json::ScheduleOutput {
        scenario: scenario.name.to_string(),
        seed,
        duration_ms: ms(scenario.duration),
        recovery_ms: ms(scenario.limits.recovery),
        healed_first: match scenario.limits.heal {
            Some(Heal::Quorum) => scenario.target.quorum(),
            _ => None,
        },
        faults,
    }
}
