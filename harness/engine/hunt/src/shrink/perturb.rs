//! Escapes local minima, where no single element of a case can be removed.
//!
//! A fault is often needed only because another one ends too soon, and an operation only to reach a snapshot threshold.
//! Each candidate therefore combines a removal with a small random change. If that fails, random changes alone move to
//! another case of the same size. This is local search with sideways moves (Selman, Levesque and Mitchell, "A new
//! method for solving hard satisfiability problems", AAAI 1992).

use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Fault, Grudge, LinkFault, TimedFault};

use super::operations::replace_with_gap;
use super::{CaseSize, Shrinker, dimensions};
use crate::case::new_duration;
use crate::reduce::Reducer;
use crate::{Case, ExecutedOp};

/// The number of candidates per step.
const TRIES: u64 = 60;
/// The number of sideways moves after a step that finds no smaller case.
const SIDEWAYS_MOVES: u64 = 6;
/// The search ends after this many rounds without improvement.
const MAX_STALLED_ROUNDS: u64 = 60;
/// The maximum numbers of faults and operations in a short counterexample.
pub(super) const SHORT_FAULTS: usize = 5;
const SHORT_OPERATIONS: usize = 15;

impl CaseSize {
    /// Whether the counterexample fits in a few lines.
    pub(super) fn is_short(&self) -> bool {
        self.faults <= SHORT_FAULTS && self.operations <= SHORT_OPERATIONS
    }
}

impl Shrinker<'_> {
    /// Searches until the case is short or stops improving. No fault grows beyond the longest of its kind in
    /// `original`, because that could exceed the target's assumptions.
    pub(super) fn perturb(&mut self, original: &Case) {
        let mut smallest = self.best.clone();
        let mut size = self.size();
        if !size.is_short() {
            let run = self.workers.simulate(&self.best);
            let timed = dimensions::resolve_triggers(&self.best.schedule, &run.events, |_| true);
            self.workers.recycle(run);
            self.attempt(|case| case.schedule = timed);
        }
        let mut stalled = 0;
        while !size.is_short() && stalled < MAX_STALLED_ROUNDS && !self.is_past_deadline() {
            stalled += 1;
            let executed = self.workers.operations(&self.best);
            if !self.step(original, |case, seed| remove_some(case, &size, &executed, seed)) {
                (0..SIDEWAYS_MOVES).for_each(|_| _ = self.step(original, |_, _| {}));
                continue;
            }
            self.remove_faults();
            self.remove_operation_classes();
            let found = self.size();
            if found.weight() < size.weight() {
                (smallest, size, stalled) = (self.best.clone(), found, 0);
            }
        }
        self.best = smallest;
    }

    /// Adopts the first failing candidate that combines `change` with random perturbations.
    fn step(&mut self, original: &Case, change: impl Fn(&mut Case, Seed)) -> bool {
        self.steps += 1;
        let base = self.best.clone();
        let step = Seed(self.steps).derive("shake");
        let mut candidates = (0..TRIES).map(|number| {
            let mut case = base.clone();
            let seed = |part| Seed(step.decide(&[number, part]).bits());
            change(&mut case, seed(0));
            (0..=number % 3).for_each(|part| nudge(&mut case, original, seed(1 + part)));
            if number % 2 == 1 {
                vary_delays(&mut case, seed(4));
            }
            if number % 4 >= 2 {
                toggle_link(&mut case, original, seed(5));
            }
            case.schedule.sort_by_key(|timed| (timed.at, timed.number));
            case
        });
        self.adopt(&mut candidates).is_some()
    }
}

/// Removes a fault or a range of operations, depending on which limit is exceeded.
fn remove_some(case: &mut Case, size: &CaseSize, executed: &[ExecutedOp], seed: Seed) {
    let below = |key: u64, bound: usize| seed.decide(&[key]).below(bound.max(1) as u64) as usize;
    let faults = case.schedule.len();
    if faults > SHORT_FAULTS && (size.operations <= SHORT_OPERATIONS || below(0, 2) == 0) {
        let removed = case.schedule.remove(below(1, faults));
        let other = &mut case.schedule[below(2, faults - 1)];
        if let Some(both) = dimensions::merge(other, &removed) {
            *other = both;
        }
        return;
    }
    let count = seed.decide(&[3]).log_uniform(1.0, (executed.len() as f64 * 0.9).max(1.0)) as usize;
    // Prefer a prefix, which often only sets up the target's state.
    let from = if below(4, 2) == 0 { 0 } else { below(5, executed.len()) };
    executed.iter().skip(from).take(count).for_each(|executed| replace_with_gap(case, executed));
    if let Some(target) =
        case.scenario.target.with_max_period(1 + below(6, executed.len().saturating_sub(count)) as u64)
    {
        case.scenario.target = target;
    }
}

/// Shifts a fault's start, its end, or both, or all later faults.
fn nudge(case: &mut Case, original: &Case, seed: Seed) {
    let Some(one) = seed.decide(&[0]).pick(&case.schedule).cloned() else { return };
    let by = Duration::from_millis(seed.decide(&[1]).log_uniform(1.0, 1_000.0) as u64);
    let moved = |time: Duration| if seed.decide(&[2]).chance(0.5) { time + by } else { time.saturating_sub(by) };
    let mode = seed.decide(&[3]).below(5);
    let since = |moment: Duration, time: Duration| if time >= moment { moved(time) } else { time };
    for timed in &mut case.schedule {
        let (at, end) = match mode {
            0 => (since(one.at, timed.at), since(one.at, timed.end())),
            1 => (since(one.end(), timed.at), since(one.end(), timed.end())),
            _ if timed.number != one.number => continue,
            2 => (moved(timed.at), timed.end()),
            3 => (timed.at, moved(timed.end())),
            _ => (moved(timed.at), moved(timed.end())),
        };
        let alike = |other: &&TimedFault| other.fault.kind() == timed.fault.kind();
        let longest =
            original.schedule.iter().filter(alike).map(|other| other.duration).fold(timed.duration, Duration::max);
        (timed.at, timed.duration) = (at, new_duration(timed, end.saturating_sub(at).min(longest)));
    }
    let end = case.schedule.iter().map(TimedFault::end).max().unwrap_or_default();
    let end = Duration::from_millis(end.as_millis() as u64 + 1);
    case.scenario.duration = case.scenario.duration.max(end.min(original.scenario.duration));
}

/// Varies the delay faults, without exceeding the longest delay.
fn vary_delays(case: &mut Case, seed: Seed) {
    let delays = case.schedule.iter_mut().filter_map(|timed| match &mut timed.fault {
        Fault::Links { effect: LinkFault::Delay { by, .. }, .. } => Some(by),
        _ => None,
    });
    let delays: Vec<&mut Duration> = delays.collect();
    let longest = delays.iter().map(|by| **by).max().unwrap_or_default();
    for (by, key) in delays.into_iter().zip(0..) {
        let millis = by.as_secs_f64() * 1e3 * seed.decide(&[key]).log_uniform(0.7, 1.4);
        *by = Duration::from_millis(millis.ceil() as u64).min(longest);
    }
}

/// Removes a link from a fault, or adds one that has the same fault in `original`. This may make another fault
/// redundant.
fn toggle_link(case: &mut Case, original: &Case, seed: Seed) {
    let hosts = case.scenario.host_names();
    let at = seed.decide(&[0]).below(case.schedule.len().max(1) as u64) as usize;
    let Some(TimedFault { fault: Fault::Links { grudge: Grudge::Links { links, .. }, effect, .. }, .. }) =
        case.schedule.get_mut(at)
    else {
        return;
    };
    let alike = original.schedule.iter().filter_map(|timed| match &timed.fault {
        Fault::Links { grudge: Grudge::Links { links, .. }, effect: other, .. } if other == effect => Some(links),
        _ => None,
    });
    let known: Vec<_> =
        alike.flatten().chain(&*links).filter(|(a, b)| hosts.contains(a) && hosts.contains(b)).collect();
    let Some(link) = seed.decide(&[1]).pick(&known).map(|link| (*link).clone()) else { return };
    match links.iter().position(|other| *other == link) {
        Some(at) if links.len() > 1 => drop(links.remove(at)),
        Some(_) => {}
        None => links.push(link),
    }
}
