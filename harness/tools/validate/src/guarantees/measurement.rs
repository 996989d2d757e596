//! Extracts the evidence for each guarantee from the history of one experiment.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_checker_api::{Checker, Report, Results, Run, Settings, Verdict, text};
use duress_core::history::{EventKind, Outcome, Phase, kills};
use duress_invariants::split_brain::SplitBrain;

use super::experiment::Experiment;

/// The checkers whose violations belong to a guarantee.
pub(super) const GUARANTEE_CHECKERS: [&str; 2] = ["linearizable", "split-brain"];
/// The checker that fails if a member does not rejoin. Like any other outage, that leaves the guarantees unknown.
pub(super) const REJOIN_CHECKER: &str = "final-checks";

/// The observations of one run.
pub(super) struct Measurement {
    pub(super) experiment: Experiment,
    /// The run's index among all runs.
    pub(super) run: usize,
    /// The reason that the run cannot show that a guarantee holds.
    pub(super) doubt: Option<String>,
    /// Whether every fault was injected and verified.
    pub(super) faults_verified: bool,
    /// Acknowledged writes of the workload.
    pub(super) writes: usize,
    /// The median latency of the writes before the first fault.
    pub(super) latency: Option<Duration>,
    /// Successful reads of the main phase.
    pub(super) reads: usize,
    /// Acknowledged writes that the final reads prove lost.
    pub(super) lost: usize,
    pub(super) loss: Report,
    pub(super) linearizable: Option<Report>,
    pub(super) leadership: Report,
    /// The number of distinct nodes that led.
    pub(super) leaders: usize,
    /// The killed nodes.
    pub(super) killed: String,
    /// The longest time without an acknowledged write while nodes were down. `None` if writes did not resume.
    pub(super) outage: Option<Duration>,
}

impl Measurement {
    pub(super) fn new(
        experiment: Experiment,
        index: usize,
        run: &Run<'_>,
        results: &Results,
        window: Duration,
    ) -> Self {
        // The checker reports lost writes and dual leadership together. Each needs a different part of the history.
        let loss =
            SplitBrain.check(&Run { events: &[], ..run.filter(|one| !one.op.is_probe()).0 }, &Settings::default());
        let end_of_workload = run.phase_start(Phase::Final).unwrap_or(run.end);
        let (workload, _) = run.filter(|one| one.invoked_at() < end_of_workload && !one.op.is_probe());
        let succeeded = || workload.operations.iter().filter(|one| one.outcome == Outcome::Ok);
        let writes = succeeded().filter(|one| !one.op.f.is_read());
        let mut acknowledged: Vec<_> = writes.filter_map(|one| Some(one.completed_at()?.duration())).collect();
        acknowledged.sort_unstable();

        let first_fault = run.faults.iter().filter_map(|fault| fault.start).min().unwrap_or_default().duration();
        let mut latencies: Vec<_> = succeeded()
            .filter(|one| !one.op.f.is_read())
            .filter_map(|one| Some((one.invoked_at().duration(), one.completed_at()?.duration())))
            .filter(|(_, end)| *end < first_fault)
            .map(|(start, end)| end.saturating_sub(start))
            .collect();
        latencies.sort_unstable();
        let was_serving = acknowledged.first().is_some_and(|first| *first < first_fault);
        let mut others = results.reports.iter().filter(|report| !GUARANTEE_CHECKERS.contains(&&*report.checker));
        let doubt = others.find(|report| report.verdict != Verdict::Valid).map(describe_doubt);
        let report = |name: &str| results.reports.iter().find(|report| report.checker == name);
        let leaders = run.events.iter().filter_map(|event| match &event.kind {
            EventKind::Observation(observed) if observed.leads => Some(&observed.node),
            _ => None,
        });
        let kill = run.faults.iter().find(|fault| kills(&fault.kind));
        Measurement {
            experiment,
            run: index,
            doubt: doubt.or_else(|| (!was_serving).then(|| "No write was acknowledged before the fault.".into())),
            faults_verified: was_serving && report("faults-proven").is_some_and(|one| one.verdict == Verdict::Valid),
            writes: acknowledged.len(),
            latency: latencies.get(latencies.len() / 2).copied(),
            reads: succeeded().count() - acknowledged.len(),
            lost: loss.metrics.get("lost_acknowledged_writes").map_or(0, |count| *count as usize),
            loss,
            linearizable: report("linearizable").cloned(),
            leadership: SplitBrain.check(&workload, &Settings::default()),
            leaders: leaders.collect::<BTreeSet<_>>().len(),
            killed: kill.map(|kill| text::list(&kill.hosts, 9)).unwrap_or_default(),
            outage: kill.and_then(|kill| outage(&acknowledged, kill.start?.duration(), window)),
        }
    }
}

fn describe_doubt(report: &Report) -> String {
    if report.checker == REJOIN_CHECKER && report.verdict == Verdict::Invalid {
        return "A member did not rejoin after the fault. Check the settings with which a former primary replicates, such \
                as `masterauth` or `use_pg_rewind`."
            .into();
    }
    report.summary.clone()
}

/// The longest gap before an acknowledgement in the window. `None` if its second half has none: an early one may have
/// been in flight when the fault started.
fn outage(acknowledged: &[Duration], start: Duration, window: Duration) -> Option<Duration> {
    /// The end of the window is left out, because the nodes may already be restarting.
    const MARGIN: Duration = Duration::from_millis(500);
    let mut previous = start;
    let mut longest = Duration::ZERO;
    for &time in acknowledged.iter().filter(|time| **time >= start && **time + MARGIN < start + window) {
        longest = longest.max(time - previous);
        previous = time;
    }
    (previous > start + window / 2).then_some(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_in_flight_or_after_the_restart_do_not_end_an_outage() {
        let seconds = Duration::from_secs;
        let measure = |times: [u64; 4]| outage(&times.map(seconds), seconds(10), seconds(10));
        assert_eq!(measure([9, 10, 14, 16]), Some(seconds(4)));
        assert_eq!(measure([9, 11, 20, 21]), None);
    }
}
