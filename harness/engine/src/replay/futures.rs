//! Tries other futures from the moments of a failing run of simulated programs.
//!
//! Programs have no snapshots. A future has its parent's seed and earlier faults, so the simulator repeats the parent's
//! run up to the moment. From there a brief delay on all links shifts the rest of the run, and the faults vary.

use std::sync::Mutex;
use std::time::Duration;

use duress_core::history::{Event, EventKind, Phase, Time};
use duress_core::seed::Seed;
use duress_fault::{DelayDistribution, DiskFault, Fault, Grudge, HostFault, LinkFault, TimedFault};
use duress_hunt::{Anomaly, Branches, FailedCheck, Past, Property};
use duress_scenario::{Faults, Scenario};

use super::programs::{ProgramReplay, ProgramRepro};
use crate::real::pool::{self, lock};
use crate::real::{Batch, BatchRun};
use crate::{Failure, RunDir, RunResults};

/// The number of moments that are spread over the run, in addition to the starts of its faults.
const SAMPLES: usize = 6;
/// The resolution of the times in a scenario.
const TICK: Duration = Duration::from_micros(1);
/// The shortest fault, and the smallest delay of a link or a disk, that a scenario can have.
const MINIMUM: Duration = Duration::from_millis(1);
/// The longest time for which a future delays the messages.
const MAX_DELAYED: Duration = Duration::from_millis(100);
/// No future begins later than this before the end of the main phase, which leaves room for the delay.
const LAST_MOMENT: Duration = Duration::from_millis(5);

struct Brancher<'a> {
    batch: &'a Batch<'a>,
    scenario: &'a Scenario,
    anomaly: &'a Anomaly,
    /// The parent's history.
    events: &'a [Event],
    past: &'a Past,
}

impl ProgramRepro {
    /// Tries `futures` futures from moments throughout the main phase of `replay`. Returns `None` if that run does not
    /// show the recorded violation.
    pub fn branch(&self, batch: &Batch<'_>, replay: &ProgramReplay, futures: u32) -> Result<Option<Branches>, Failure> {
        let Some(anomaly) = &self.anomaly().filter(|anomaly| shows(&replay.checked, anomaly)) else { return Ok(None) };
        let scenario = &self.scenario;
        let events = replay.checked.events();
        if scenario.rounds().count() > 1 {
            return Err(Failure::Usage(
                "--branch needs a repro with one round, and this one has `limits.round`".into(),
            ));
        }
        let main = events.iter().find(|event| matches!(event.kind, EventKind::Phase { phase: Phase::Main }));
        let last = main.map_or(0, |main| main.time.0 + scenario.duration.saturating_sub(LAST_MOMENT).as_nanos() as u64);
        let past = &Past::new(until(events, Time(last)), Vec::new());
        let brancher = Brancher { batch, scenario, anomaly, events, past };
        let jobs = batch.validate(&brancher.future(past.main_began, Seed(0)))?;
        let mut failure = Failure::Usage("--branch needs a run that reaches its main phase".into());
        let branches = past.explore(SAMPLES, futures, &mut |moment, seeds| {
            brancher.failures(moment, seeds, jobs).map_err(|error| failure = error).ok()
        });
        branches.map(Some).ok_or(failure)
    }
}

/// The events up to and including a moment.
fn until(events: &[Event], moment: Time) -> &[Event] {
    &events[..events.partition_point(|event| event.time <= moment)]
}

fn shows(checked: &RunResults, anomaly: &Anomaly) -> bool {
    match Property::from_name(&anomaly.checker) {
        Property::Checker(_) => checked.violations.iter().any(|found| FailedCheck::from(found).shows(anomaly)),
        _ => duress_health::liveness::is_reported(&checked.results),
    }
}

impl Brancher<'_> {
    /// The number of futures from `moment` that show the anomaly.
    fn failures(&self, moment: Time, seeds: &[Seed], jobs: usize) -> Result<u32, Failure> {
        let results = Mutex::new(Vec::new());
        pool::for_each(jobs, seeds.len(), &|index| {
            let folder = format!("{}-replay", self.scenario.name);
            let run = self.batch.launch(&self.future(moment, seeds[index]), &folder, None, &|| false);
            run.directory.iter().for_each(RunDir::discard);
            let result = self.fails(run, moment);
            let goes_on = result.is_ok();
            lock(&results).push(result);
            goes_on
        });
        let results = std::mem::take(&mut *lock(&results));
        results.into_iter().map(|fails| fails.map(u32::from)).sum()
    }

    fn fails(&self, run: BatchRun, moment: Time) -> Result<bool, Failure> {
        if self.batch.is_stopped() {
            return Err(Failure::Interrupted("the replay was interrupted while it tried other futures".into()));
        }
        let checked = run.outcome?;
        let mut pairs = until(self.events, moment).iter().zip(checked.events());
        match pairs.find(|(parent, own)| parent != own) {
            None => Ok(shows(&checked, self.anomaly)),
            Some((parent, _)) => Err(Failure::Usage(format!(
                "--branch cannot repeat this run: a future from {moment} already differs at {}. It needs deterministic \
                 programs and scripted faults, as in the shrunk repro of a hunt",
                parent.time
            ))),
        }
    }

    /// The scenario of one future.
    fn future(&self, moment: Time, seed: Seed) -> Scenario {
        let scenario = self.scenario;
        let now = micros(Duration::from_nanos(moment.0 - self.past.main_began.0)) + TICK;
        let mut faults = scenario.schedule(Seed(scenario.seed.unwrap_or_default())).faults().to_vec();
        faults.sort_by_key(|timed| timed.number);
        for timed in &mut faults {
            let varied = self.past.vary(timed, moment, seed).unwrap_or_else(|| self.harmless(timed));
            let at = micros(varied.at).min(scenario.duration.saturating_sub(LAST_MOMENT).max(timed.at));
            let duration = micros(varied.duration).max(timed.duration.min(MINIMUM));
            *timed = TimedFault { at, duration: duration.min(scenario.duration.saturating_sub(at)), ..varied };
        }
        let delay = self.delay(micros(seed.decide(&[0]).between(MINIMUM, 2 * MINIMUM)));
        let duration = micros(seed.decide(&[1]).between(MAX_DELAYED / 5, MAX_DELAYED)).min(scenario.duration - now);
        faults.push(TimedFault::new(faults.len() as u64 + 1, now, duration, delay));
        Scenario { faults: Faults::Scripted(faults), ..scenario.clone() }
    }

    /// The stand-in for a fault that a future leaves out. Removing it would change the past: the numbers of the other
    /// faults key their random choices, and a run without disk faults has another file system.
    fn harmless(&self, timed: &TimedFault) -> TimedFault {
        let fault = match &timed.fault {
            Fault::Hosts { selector, effect } if effect.needs_disk() => {
                Fault::Hosts { selector: selector.clone(), effect: HostFault::Disk(DiskFault::Slow(MINIMUM)) }
            }
            _ => self.delay(MINIMUM),
        };
        TimedFault { when: timed.when.clone(), ..TimedFault::new(timed.number, timed.at, MINIMUM, fault) }
    }

    /// A delay between each node and every other host.
    fn delay(&self, by: Duration) -> Fault {
        let nodes = self.scenario.node_names();
        let hosts = self.scenario.host_names();
        let pairs = nodes.iter().flat_map(|node| hosts.iter().map(move |host| (node.clone(), host.clone())));
        let links = pairs.filter(|(node, host)| node < host || !nodes.contains(host)).collect();
        let effect = LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant };
        Fault::links(Grudge::Links { links, one_way: false }, effect)
    }
}

/// Rounds up to the resolution of a scenario.
fn micros(time: Duration) -> Duration {
    Duration::from_micros(time.as_nanos().div_ceil(TICK.as_nanos()) as u64)
}
