//! The passes of the shrinker, and their order.

use std::time::Duration;

use duress_hunt::reduce::{self, Count, Input, Reducer};

use super::candidate::{Aim, Candidate};
use super::{Reduction, Severity, nodes};
use crate::hunt::programs::pin::pin_victims;
use crate::hunt::programs::{races, settings};

/// The time that a run keeps after its last fault, and a real run also before its first fault and after the violation.
const MARGIN: Duration = Duration::from_secs(3);
/// The time that a simulated run keeps before its first fault and after the violation.
const EXACT_MARGIN: Duration = Duration::from_millis(200);
/// A simulated run with more operations spends most of its time on them.
const MANY_OPERATIONS: u32 = 500;
/// The lowest rates in operations per second: while faults are removed, for real runs, and for simulated ones.
const BUSY_RATE: f64 = 40.0;
const MIN_RATE: f64 = 10.0;
const MIN_EXACT_RATE: f64 = 1.0;
/// A run with no more operations is not worth further runs.
const FEW_OPERATIONS: u32 = 12;
/// The executions of an instruction at which a single preemption is tried. A hunt's fault meets about as many.
const MAX_NTH: u32 = 32;

impl Reduction<'_> {
    pub(super) fn run_passes(&mut self) {
        if self.best.scenario.workload.runs_single_test() {
            reduce::remove_faults(self);
            self.restore_settings();
            return self.preempt_once();
        }
        self.keep_one_round();
        if self.round_count() > 1 {
            self.keep_last_faults();
        }
        self.remove_rounds();
        self.cut_end();
        if self.is_exact && self.operations() > MANY_OPERATIONS {
            self.lower_rate(BUSY_RATE);
        }
        // Many faults could take all of the time, so the other passes have a third to themselves.
        let has_more_faults = !self.run_until(self.shrinker.time / 3 * 2, |reduction| {
            reduction.keep_last_faults();
            reduce::remove_faults(reduction);
        });
        self.cut_end();
        self.cut_start();
        self.restore_settings();
        self.remove_nodes();
        self.remove_clients();
        self.lower_rate(if self.is_exact { MIN_EXACT_RATE } else { MIN_RATE });
        if has_more_faults {
            reduce::remove_faults(self);
        }
        self.preempt_once();
        self.cut_at_violation();
    }

    /// Starts no run of `pass` after `time`. Returns whether the pass has finished.
    pub(super) fn run_until(&mut self, time: Duration, pass: impl FnOnce(&mut Self)) -> bool {
        let limit = self.time;
        let had_time = self.best.complete;
        self.time = time.min(limit);
        pass(self);
        let has_finished = self.best.complete;
        (self.time, self.best.complete) = (limit, had_time);
        has_finished
    }

    /// Limits each `preempt` fault to one execution of its instruction.
    fn preempt_once(&mut self) {
        for index in 0..self.current().faults.len() {
            let mut candidates = Vec::new();
            for nth in 1..=MAX_NTH {
                let mut candidate = self.current();
                let Some(preemption) = races::preemption_mut(&mut candidate.faults[index]) else { break };
                if preemption.nth.is_none() {
                    *preemption = preemption.only(nth);
                    candidates.push(candidate);
                }
            }
            self.improve_with(candidates, &[Aim::Unchanged], 1);
        }
    }

    fn operations(&self) -> u32 {
        self.best.outcome.operations.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    fn margin(&self) -> Duration {
        if self.is_exact { EXACT_MARGIN } else { MARGIN }
    }

    /// Whether a candidate saves enough to be worth a run: a fault, or a share of the time.
    fn is_gain(&self, candidate: &Candidate) -> bool {
        let max = self.best.scenario.duration * if self.is_exact { 9 } else { 8 } / 10;
        candidate.faults.len() < self.current().faults.len() || candidate.scenario.duration <= max
    }

    /// Tries a candidate that differs from the best run only at its end, so that other seeds are of no use.
    fn accept_prefix(&mut self, candidate: Candidate) -> bool {
        let tries = if self.is_exact { 1 } else { self.shrinker.tries };
        self.is_gain(&candidate)
            && [Aim::Unchanged, Aim::Pinned]
                .into_iter()
                .any(|aim| self.improve_with(vec![candidate.clone()], &[aim], tries).is_some())
    }

    /// Ends the run at its violation. Returns whether it now ends there.
    pub(super) fn cut_at_violation(&mut self) -> bool {
        let Some(at) = self.landmarks.violation.filter(|_| !self.first.is_liveness()) else { return false };
        let earlier = self.current().with_faults(|timed| self.landmarks.onset(timed).is_some_and(|onset| onset <= at));
        let end = Duration::from_millis((at + self.margin()).as_millis() as u64 / 100 * 100);
        let candidate = earlier.ending_at(end, &self.landmarks);
        !self.is_gain(&candidate) || self.accept_prefix(candidate)
    }

    /// Removes the faults and the time after the violation.
    pub(super) fn cut_end(&mut self) {
        if self.cut_at_violation() {
            return;
        }
        // The violation has no time, or only the final reads reveal it. Bisection finds the last fault that it needs.
        let mut needed = 0;
        let mut enough = self.current().faults.len();
        while self.is_exact && enough > needed + 1 {
            let middle = (needed + enough) / 2;
            if self.accept_prefix(self.prefix(middle)) { enough = middle } else { needed = middle }
        }
        self.accept_prefix(self.prefix(usize::MAX));
    }

    /// The numbers of the best run's faults, in the order of their starts.
    pub(super) fn order(&self) -> Vec<u64> {
        let mut faults = self.current().faults;
        faults.sort_by_key(|timed| self.landmarks.start(timed).unwrap_or(Duration::MAX));
        faults.iter().map(|timed| timed.number).collect()
    }

    /// The first `count` faults of the best run, followed by the time that the cluster gets to settle.
    fn prefix(&self, count: usize) -> Candidate {
        let current = self.current();
        let order = self.order();
        let kept = current.with_faults(|timed| order.iter().take(count).any(|number| *number == timed.number));
        let quiet = if self.first.is_liveness() { self.first.quiet } else { MARGIN };
        let end = self.landmarks.last_heal(&kept.faults) + quiet;
        kept.ending_at(end, &self.landmarks)
    }

    /// The time before a candidate's first fault that can probably go.
    pub(super) fn idle_time(&self, candidate: &Candidate) -> Duration {
        // Steps keep their times.
        let first = candidate.first_fixed_time().filter(|_| candidate.scenario.steps.is_empty()).unwrap_or_default();
        Duration::from_millis(first.saturating_sub(self.margin()).as_millis() as u64 / 100 * 100)
    }

    fn cut_start(&mut self) {
        let current = self.current();
        let idle = self.idle_time(&current);
        let candidates = [idle, idle / 2].map(|by| current.shifted(by));
        self.improve(candidates.into_iter().filter(|candidate| self.is_gain(candidate)).collect());
    }

    /// The best run as a candidate whose faults name their victims.
    pub(super) fn pinned(&self) -> Candidate {
        let mut current = self.current();
        let names = self.best.scenario.node_names();
        current.faults.iter_mut().for_each(|timed| pin_victims(timed, &self.best.outcome.injections, &names));
        current
    }

    /// Adapts a candidate that lacks the earlier faults. In a simulated run, the first leader is then still in place, so it
    /// swaps names with the leader that the candidate's first fault has met.
    pub(super) fn with_first_leader(&self, candidate: Candidate) -> Candidate {
        let injections = &self.best.outcome.injections;
        let first_kept =
            injections.iter().find(|one| candidate.faults.iter().any(|timed| timed.number == one.event.fault));
        let leaders = [injections.first(), first_kept].map(|injection| injection.and_then(|one| one.leader.as_ref()));
        let ([Some(one), Some(other)], true) = (leaders, self.is_exact) else { return candidate };
        candidate.renamed(|host| match host {
            _ if host == one => Some(other.clone()),
            _ if host == other => Some(one.clone()),
            _ => Some(host.clone()),
        })
    }

    /// Returns each varied setting to its value in the scenario, unless the violation needs the change.
    fn restore_settings(&mut self) {
        let written = self.shrinker.written;
        for name in settings::changed(&self.best.scenario.target, written) {
            let current = self.current();
            let target = settings::restored(&self.best.scenario.target, written, name);
            self.adopt_lighter(Vec::from_iter(
                target.map(|target| current.edited(|scenario| scenario.target = target)),
            ));
        }
    }

    fn remove_nodes(&mut self) {
        // A cluster that lacks members may be unavailable for that reason alone.
        while let Some(severity) = self.first.severity.filter(|_| !self.first.is_liveness()) {
            let affected = self.landmarks.max_affected.unwrap_or(usize::MAX / 2);
            let smaller =
                nodes::smaller(&self.pinned()).filter(|one| Severity::of(affected, &one.scenario) <= severity);
            if !self.adopt_lighter(smaller.into_iter().collect()) {
                break;
            }
        }
    }

    /// Reduces the client hosts, the concurrency and the keys: all at once, or else one by one.
    fn remove_clients(&mut self) {
        use Count::{ClientHosts, Concurrency, Keys};
        for counts in [&[ClientHosts, Concurrency, Keys][..], &[Keys], &[Concurrency], &[ClientHosts]] {
            reduce::lower(self, counts, [1, 2]);
        }
    }

    fn lower_rate(&mut self, min: f64) {
        while self.operations() > FEW_OPERATIONS && !self.best.scenario.workload.has_own_pace() {
            let current = self.current();
            let operations = self.operations();
            let measured = f64::from(operations) / current.scenario.duration.as_secs_f64();
            let rate = current.scenario.workload.rate().unwrap_or(measured);
            let mut rates: Vec<f64> = [8.0, 2.0].map(|factor| (rate / factor).round().max(min)).into();
            rates.dedup();
            rates.retain(|lower| *lower <= rate * 0.75);
            let candidate = |rate| current.edited(|scenario| scenario.workload.set_rate(Some(rate)));
            // Steps and final reads do not follow the rate.
            if !self.adopt_lighter(rates.into_iter().map(candidate).collect()) || self.operations() >= operations {
                break;
            }
        }
    }
}
