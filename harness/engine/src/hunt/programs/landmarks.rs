//! The moments of a failing run that tell the shrinker where to cut and what a fault was aimed at.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::{Report, Run, text};
use duress_core::history::{Event, EventKind, Host, Phase, Stage, Time};
use duress_fault::{Kind, TimedFault};

/// A fault that started later than this after its time had to wait for a victim.
const MAX_LATENESS: Duration = Duration::from_millis(50);

/// The course of a run. Times count from the start of the main phase.
#[derive(Clone, Debug, Default)]
pub(super) struct Landmarks {
    /// The time at which the violation was complete, if that is known and lies in the main phase.
    pub(super) violation: Option<Duration>,
    /// The start of each fault that was injected, by number.
    pub(super) starts: BTreeMap<u64, Duration>,
    /// The times at which a node became the leader.
    pub(super) elections: Vec<Duration>,
    /// The largest number of nodes that had a fault of their own at once. `None` if the run is not on record.
    pub(super) max_affected: Option<usize>,
}

impl Landmarks {
    /// The landmarks of a run, whose violation is in `report`.
    pub(super) fn new(run: &Run<'_>, report: &Report, nodes: &[Host]) -> Landmarks {
        let [main, recovery] = [Phase::Main, Phase::Recovery].map(|phase| run.phase_start(phase).unwrap_or(run.end));
        let violation = violation_time(run, report).filter(|at| (main..recovery).contains(at));
        let mut landmarks = Landmarks { violation: violation.map(|at| text::between(main, at)), ..Default::default() };
        let (mut active, mut terms, mut max_affected) = (BTreeMap::new(), BTreeMap::new(), 0);
        for event in run.events {
            let at = Duration::from_nanos(event.time.0.saturating_sub(main.0));
            match &event.kind {
                EventKind::Fault(fault) if Kind::named(&fault.kind).is_none() => {}
                EventKind::Fault(fault) if fault.stage == Stage::Start => {
                    landmarks.starts.entry(fault.fault).or_insert(at);
                    if fault.links.is_empty() {
                        active.insert(fault.fault, &fault.hosts);
                    }
                    let hosts = active.values().copied().flatten().filter(|host| nodes.contains(host));
                    max_affected = max_affected.max(hosts.collect::<BTreeSet<_>>().len());
                }
                EventKind::Fault(fault) => _ = active.remove(&fault.fault),
                EventKind::Observation(report) if report.role.is_some() => {
                    let term = report.leads.then_some(report.term);
                    if terms.insert(&report.node, term) != Some(term) && report.leads && event.time >= main {
                        landmarks.elections.push(at);
                    }
                }
                _ => {}
            }
        }
        Landmarks { max_affected: Some(max_affected), ..landmarks }
    }

    /// The time at which a fault started, or should have. `None` if its trigger is not known to have fired.
    pub(super) fn start(&self, timed: &TimedFault) -> Option<Duration> {
        let actual = self.starts.get(&timed.number).copied();
        match timed.when {
            None => actual.filter(|actual| *actual > timed.at + MAX_LATENESS).or(Some(timed.at)),
            Some(_) => actual,
        }
    }

    /// The time at which the last of `faults` was healed.
    pub(super) fn last_heal(&self, faults: &[TimedFault]) -> Duration {
        faults.iter().filter_map(|timed| Some(self.start(timed)? + timed.lasts)).max().unwrap_or_default()
    }
}

/// The time at which a violation was complete: the end of its last operation, the last time that its summary names,
/// or the first exit of a node if the violation is a crash.
pub(super) fn violation_time(run: &Run<'_>, report: &Report) -> Option<Time> {
    let operations = report.core.iter().filter_map(|at| run.operations.get(*at));
    let seconds = |word: &str| word.strip_suffix('s').filter(|number| number.contains('.'))?.parse::<f64>().ok();
    let words = report.summary.split([' ', '(', ')', ',', ';', ':']).map(|word| word.trim_end_matches('.'));
    let named = words.filter_map(seconds).map(|seconds| Time(((seconds + 0.001) * 1e9) as u64));
    let is_exit = |event: &&Event| matches!(&event.kind, EventKind::Fault(fault) if fault.kind == "exit");
    match report.checker.as_str() {
        "node-ends" | "log-patterns" => run.events.iter().find(is_exit).map(|event| event.time),
        _ => operations
            .map(|operation| operation.completed_at().unwrap_or(operation.invoked_at()))
            .max()
            .or_else(|| named.filter(|at| *at <= run.end).max()),
    }
}
