//! Replays a finding on a real cluster. The schedule is fixed but the outcome is not, so the run is repeated.

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use duress_checker_api::{Results, Tally, Verdict, combine, text};
use duress_core::history::{Event, EventKind};
use duress_deploy_api::Backend;
use duress_fault::{Fault, Selector, TimedFault, Trigger};
use duress_hunt::{MachineRepro, Property};
use duress_scenario::{Faults, Scenario};

use super::{Provenance, ReproSource};
use crate::real::{self, LaunchOptions};
use crate::simulation::{simulator, trace};
use crate::{Engine, Failure, RunDir};

/// A schedule to repeat on a real cluster.
pub struct ClusterReplay {
    /// A backend of real processes.
    pub backend: &'static dyn Backend,
    /// The scenario, with its seed.
    pub scenario: Scenario,
    /// The property whose violation counts as a reproduction.
    pub property: Property,
    /// The factor by which the fault times of a simulated repro were multiplied. `None` for a run of processes.
    pub stretch: Option<u32>,
    /// The version that wrote the bundle, if it is not this one.
    pub other_version: Option<String>,
    /// The origin of the programs.
    pub provenance: Provenance,
}

/// The number of runs with each outcome.
#[derive(Default)]
pub struct ReplayTally {
    /// Runs that violated the property.
    pub reproduced: u32,
    /// Valid runs.
    pub valid: u32,
    /// Runs that violated another property.
    pub other: u32,
    /// Runs without a verdict.
    pub unknown: u32,
    /// Runs that could not be executed.
    pub failed: u32,
    /// Whether the user stopped the replay early.
    pub interrupted: bool,
}

impl ClusterReplay {
    /// Runs the scenario `times` times under `out`, and counts the violations of the property. `finished` receives the
    /// number, the directory and a summary of each run.
    pub fn repeat(
        &self,
        engine: &Engine,
        out: &Path,
        times: u32,
        finished: &mut dyn FnMut(u32, &RunDir, &str),
    ) -> Result<ReplayTally, Failure> {
        let &ClusterReplay { backend, ref scenario, ref property, .. } = self;
        real::check(engine, backend, scenario)?;
        let mut tally = ReplayTally::default();
        for number in 1..=times {
            let directory = RunDir::with_scenario(engine, out, &format!("{}-replay", scenario.name), scenario)?;
            let options = LaunchOptions { surroundings: Some(&self.provenance.surroundings), ..LaunchOptions::QUIET };
            let summary = match real::execute(engine, backend, &directory, scenario, options, &mut |_| {}) {
                Ok(checked) => {
                    tally.interrupted = checked.interrupted;
                    tally.count(property, &checked.results)
                }
                // One failed run does not invalidate the others.
                Err(Failure::Infrastructure(reason)) if times > 1 => {
                    tally.failed += 1;
                    format!("failed to run: {reason}")
                }
                Err(other) => return Err(other),
            };
            finished(number, &directory, &summary);
            if tally.interrupted {
                break;
            }
        }
        Ok(tally)
    }
}

impl ReplayTally {
    /// The overall verdict. An interrupted replay is never valid.
    pub fn verdict(&self, times: u32) -> Result<Verdict, Failure> {
        if self.failed == times {
            return Err(Failure::Infrastructure("every run failed before it had a verdict".into()));
        }
        // A replay asks whether a rare failure is gone, so each of its runs is a claim of its own.
        let runs = [
            (Verdict::Invalid, self.reproduced + self.other),
            (Verdict::Unknown, self.unknown + self.failed + u32::from(self.interrupted)),
            (Verdict::Valid, self.valid),
        ];
        Ok(combine(runs.into_iter().filter(|(_, count)| *count > 0).map(|(verdict, _)| Tally::of(verdict, None)))
            .verdict)
    }

    /// Counts a run, and returns its summary.
    pub(super) fn count(&mut self, property: &Property, results: &Results) -> String {
        let invalid: Vec<&str> = results
            .reports
            .iter()
            .filter(|report| report.verdict == Verdict::Invalid)
            .map(|report| report.checker.as_ref())
            .collect();
        let violated = match property {
            Property::Checker(name) => invalid.contains(&name.as_str()),
            // In a real run a cluster that does not serve makes the verdict unknown.
            _ => duress_health::liveness::is_reported(results),
        };
        match (violated, results.verdict) {
            (true, _) => {
                self.reproduced += 1;
                "reproduced".into()
            }
            (false, Verdict::Valid) => {
                self.valid += 1;
                "not reproduced (valid)".into()
            }
            (false, Verdict::Invalid) => {
                self.other += 1;
                format!("not reproduced, but {} is violated", invalid.join(", "))
            }
            (false, Verdict::Unknown) => {
                self.unknown += 1;
                let reason = results.reports.iter().find(|report| report.verdict == Verdict::Unknown);
                format!("unknown: {}", reason.map_or("", |report| report.summary.as_ref()))
            }
        }
    }

    /// The counts in one line.
    pub fn description(&self, property: &Property, times: u32) -> String {
        let runs = text::count(times as usize, "real run");
        let mut text = format!("{property} violation reproduced in {} of {runs}", self.reproduced);
        for (count, description) in [
            (self.valid, "valid"),
            (self.other, "with another violation"),
            (self.unknown, "unknown"),
            (self.failed, "failed to run"),
        ] {
            if count > 0 {
                text += &format!("; {count} {description}");
            }
        }
        text + if self.interrupted { "; interrupted" } else { "" }
    }
}

/// A scenario with the repro's faults under maximum load, because the few shrunk operations would rarely hit the race
/// on real processes. Times are multiplied by `stretch`, and leaders and lock holders are selected by role.
pub(super) fn stretched(engine: &Engine, repro: &MachineRepro, source: ReproSource, stretch: u32) -> Scenario {
    let run = simulator(engine).simulate(&repro.case);
    if let Some(mismatch) = trace::repro_mismatch(repro, &run).filter(|_| source != ReproSource::StoredRun) {
        engine.warn(&format!("warning: {mismatch}. Leaders and lock holders are taken from the new run."));
    }
    let mut scenario = repro.case.scenario.clone();
    let mut faults = Vec::new();
    // Shrinking leaves gaps in the numbers, which triggers refer to.
    let mut renumbered = HashMap::new();
    for timed in &repro.case.schedule {
        let fault = by_role(&timed.fault, timed.number, &run.events);
        let number = faults.len() as u64 + 1;
        renumbered.insert(timed.number, number);
        let shortest = Duration::from_millis((fault.kind().needs_duration() || !timed.duration.is_zero()).into());
        let at = timed.at * stretch;
        let duration = (timed.duration * stretch).max(shortest);
        faults.push(TimedFault { when: timed.when.clone(), ..TimedFault::new(number, at, duration, fault) });
    }
    for fault in &mut faults {
        if let Some(Trigger::Faults { numbers, .. }) = &mut fault.when {
            *numbers = numbers.iter().filter_map(|number| renumbered.get(number).copied()).collect();
        }
    }
    let end = faults.iter().map(TimedFault::end).max().unwrap_or_default();
    scenario.steps.iter_mut().for_each(|step| step.at *= stretch);
    let end = scenario.steps.last().map_or(end, |step| step.at.max(end));
    scenario.duration = scenario.duration.max(end + Duration::from_secs(1));
    scenario.faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
    let workload = &mut scenario.workload;
    let min_concurrency = if workload.has_own_pace() { 4 } else { 10 };
    workload.set_rate(None);
    workload.unlimit_ops(2_000);
    workload.set_concurrency(workload.concurrency().max(min_concurrency));
    scenario
}

/// Retargets a fault on the leader or on a lock holder to that role, because a different host may have it in a real
/// run.
fn by_role(fault: &Fault, number: u64, events: &[Event]) -> Fault {
    let Fault::Hosts { selector: Selector::Names(names), effect } = fault else { return fault.clone() };
    let [name] = &names[..] else { return fault.clone() };
    let mut leads = false;
    let mut accessing = HashMap::new();
    for event in events {
        match &event.kind {
            EventKind::Observation(report) if report.node == *name && report.role.is_some() => leads = report.leads,
            EventKind::Invoke(invocation) if duress_workload_api::client::work_duration(&invocation.op).is_some() => {
                accessing.insert(invocation.process, invocation.client.as_ref().map(|client| client.host.clone()));
            }
            EventKind::Complete(completion) => {
                accessing.remove(&completion.process);
            }
            EventKind::Fault(event) if event.fault == number => break,
            _ => {}
        }
    }
    let selector = match () {
        () if leads => Selector::Leader,
        () if accessing.values().any(|host| host.as_ref() == Some(name)) => Selector::Holder,
        () => return fault.clone(),
    };
    Fault::Hosts { selector, effect: *effect }
}
