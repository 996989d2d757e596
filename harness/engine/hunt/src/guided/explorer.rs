//! Carries out a [script](crate::aiming) in a run of state machines.
//!
//! The explorer watches the nodes' steps for the elections that the script's faults wait for. It writes each fault down
//! with its time and its hosts, so the resulting schedule repeats the run without the explorer.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{ClusterView, Fault, Kind, Leeway, Selector, Sides, TimedFault};
use duress_machine_sim::{Controls, NodeStep};

use super::cluster::{Changes, Cluster};
use crate::aiming::{ChainedFault, EventClass, Span, transition_time};
use crate::case::grudge_of;
use crate::recipe::random::Random;
use crate::{Case, Tuning};

/// The number of the explorer's first fault, above those of plans and additional faults.
pub(super) const FIRST_NUMBER: u64 = 10_000;
/// The faults that intercept a step's messages start within this time before it.
pub(super) const INTERCEPT_WINDOW: Duration = Duration::from_nanos(64);
/// The maximum length of a schedule.
const MAX_FAULTS: usize = 60;
/// The shortest fault.
const MIN_DURATION: Duration = Duration::from_millis(1);
const NANOSECOND: Duration = Duration::from_nanos(1);

/// A fault of the script that no longer waits for earlier ones.
struct Pending {
    /// The position in the script.
    index: usize,
    /// The times in which its event counts. Without one, it is due at the end.
    window: Range<Duration>,
    /// The node of that event, or of the fault before it.
    node: Option<usize>,
}

/// The nemesis of one run.
pub(super) struct Explorer<'a> {
    script: Vec<ChainedFault>,
    /// The times of the script's faults that have started, by number. One that found no victim has no duration.
    spans: BTreeMap<u64, Span>,
    /// The node of each of those faults that has only one.
    victims: BTreeMap<u64, usize>,
    pending: Vec<Pending>,
    /// All faults of the run so far.
    pub(super) schedule: Vec<TimedFault>,
    case: &'a Case,
    tuning: &'a Tuning,
    view: ClusterView,
    random: Random,
    /// The time of the last action. Every action has its own nanosecond, which fixes their order in a replay.
    last_action: Duration,
    /// The unused times just before the current step.
    before_step: Range<Duration>,
    /// No fault starts after this time, so that the last ones can show their effect.
    end: Duration,
}

impl<'a> Explorer<'a> {
    /// Continues the schedule of `case` with faults that start within `period`. The script's first faults stand for the
    /// `active` ones of that schedule.
    pub(super) fn new(
        (case, tuning): (&'a Case, &'a Tuning),
        (script, active): (Vec<ChainedFault>, &[&TimedFault]),
        period: Range<Duration>,
        random: Random,
    ) -> Explorer<'a> {
        let nodes = case.scenario.node_names();
        let clients = case.scenario.client_names();
        let spans = active.iter().map(|timed| Span { start: period.start, end: Some(timed.end()) });
        let mut explorer = Explorer {
            script,
            spans: (1..).zip(spans).collect(),
            victims: BTreeMap::new(),
            pending: Vec::new(),
            schedule: case.schedule.clone(),
            case,
            tuning,
            view: ClusterView { nodes, clients, ..ClusterView::default() },
            random,
            last_action: period.start,
            before_step: period.start..period.start,
            end: period.end,
        };
        explorer.update_pending();
        explorer
    }

    /// Adds the faults whose predecessors have started.
    fn update_pending(&mut self) {
        for (index, ChainedFault { timed, wait }) in self.script.iter().enumerate() {
            if self.spans.contains_key(&timed.number) || self.pending.iter().any(|pending| pending.index == index) {
                continue;
            }
            let mut since = Duration::ZERO;
            let mut node = None;
            if let Some(when) = &timed.when {
                let Some(transition) = transition_time(when, &self.spans) else { continue };
                since = transition;
                node = when.awaited().and_then(|(numbers, _)| self.victims.get(numbers.last()?)).copied();
            }
            let window = match wait {
                Some(wait) => since + wait.delay..since + wait.delay + wait.timeout,
                None => since + timed.at..since + timed.at,
            };
            self.pending.push(Pending { index, window, node });
        }
    }

    /// Looks for awaited events in a step of the main phase, and returns whether a fault is due.
    #[inline]
    pub(super) fn consider(&mut self, step: &NodeStep, changes: Changes, now: Duration) -> bool {
        if now >= self.end {
            return false;
        }
        let mut is_due = false;
        for pending in &mut self.pending {
            if let Some(role) = changes.role
                && pending.window.contains(&now)
                && self.script[pending.index].awaits(&EventClass::Role(role))
            {
                (pending.window.end, pending.node) = (now, Some(step.node));
            }
            is_due |= now >= pending.window.end;
        }
        is_due
    }

    /// Starts the faults that are due at this step, and schedules those for which the leader does not matter.
    pub(super) fn react(&mut self, controls: &mut Controls<'_, '_>, step: &NodeStep, cluster: &Cluster) {
        let Some(now) = controls.main_time().filter(|now| *now < self.end) else { return };
        let earliest = now.saturating_sub(INTERCEPT_WINDOW);
        let may_intercept = controls.interceptable_since().is_some_and(|since| since < earliest);
        let intercepts = may_intercept && self.random.uses(self.tuning.intercept_share);
        self.before_step = if intercepts { earliest..now } else { now..now };
        self.last_action = self.last_action.max(now);

        let mut position = 0;
        while let Some(&Pending { index, ref window, node }) = self.pending.get(position) {
            let node = node.unwrap_or(step.node);
            let is_due = window.end <= self.last_action;
            let has_event = self.script[index].wait.is_some();
            let lag = if has_event { self.script[index].timed.at } else { window.end.saturating_sub(now) };
            // Until a fault is due, its leader is not known.
            self.view.primaries.clear();
            if is_due {
                self.view.primaries.push(self.view.nodes[cluster.leader().unwrap_or(node)].clone());
            }
            let fault = if is_due || !has_event { self.resolve(index, node) } else { None };
            if !is_due && fault.is_none() {
                position += 1;
                continue;
            }
            self.pending.remove(position);
            self.start(controls, index, (fault, node), if lag < MIN_DURATION { Duration::ZERO } else { lag });
            self.update_pending();
        }
    }

    /// A fault of the script, with the names of its hosts. `None` if it has no victim now.
    fn resolve(&mut self, index: usize, node: usize) -> Option<Fault> {
        let fault =
            self.script[index].timed.fault.with_trigger_node(&Selector::Names(vec![self.view.nodes[node].clone()]));
        // Only the scheduler knows the members.
        if fault.kind().is_admin() {
            return Some(fault);
        }
        let resolved = fault.resolve(&self.view, Seed(self.random.next().bits()), 0).ok()?;
        match fault {
            Fault::Links { effect, port, .. } if !resolved.links.is_empty() => {
                let grudge = grudge_of(&Vec::from_iter(resolved.links));
                Some(Fault::Links { grudge, clients: Sides::Stay, effect, port })
            }
            Fault::Hosts { effect, .. } => Some(Fault::Hosts { selector: Selector::Names(resolved.hosts), effect }),
            _ => None,
        }
    }

    fn start(
        &mut self,
        controls: &mut Controls<'_, '_>,
        index: usize,
        (fault, node): (Option<Fault>, usize),
        lag: Duration,
    ) {
        let TimedFault { number, duration, .. } = self.script[index].timed;
        let victim = match fault.as_ref().and_then(Fault::selector) {
            Some(Selector::Names(names)) if names.len() == 1 => self.view.nodes.iter().position(|one| *one == names[0]),
            _ => Some(node),
        };
        self.victims.extend(victim.map(|victim| (number, victim)));
        let span = fault.and_then(|fault| self.inject(controls, fault, lag, duration));
        let skipped = self.last_action + lag;
        self.spans.insert(number, span.unwrap_or(Span { start: skipped, end: Some(skipped) }));
    }

    /// The time for injecting a fault: before the current step if possible, and otherwise right after it.
    fn next_instant(&mut self, controls: &Controls<'_, '_>, kind: Kind, lag: Duration) -> Duration {
        if matches!(kind, Kind::Partition | Kind::Delay) && lag.is_zero() && !self.before_step.is_empty() {
            self.before_step.start += NANOSECOND;
            return self.before_step.start - NANOSECOND;
        }
        self.last_action = controls.free_instant(self.last_action + NANOSECOND);
        controls.free_instant(self.last_action + lag)
    }

    /// Returns the fault's times, unless the schedule has no room for it.
    fn inject(
        &mut self,
        controls: &mut Controls<'_, '_>,
        fault: Fault,
        lag: Duration,
        duration: Duration,
    ) -> Option<Span> {
        let kind = fault.kind();
        let at = self.next_instant(controls, kind, lag);
        // The default plan pauses only a minority, and two clock faults could exceed the permitted drift.
        let overlaps = |timed: &TimedFault| timed.fault.kind() == kind && timed.end() >= at;
        let is_excessive = matches!(kind, Kind::Pause | Kind::ClockRate) && self.schedule.iter().any(overlaps);
        if self.schedule.len() >= MAX_FAULTS || at >= self.end || is_excessive {
            return None;
        }
        let (duration, leeway) = match kind {
            // A slow clock would jump forward when its fault is healed, which no bound on the drift allows.
            Kind::ClockRate => (self.case.scenario.duration * 2, Leeway::None),
            _ if kind.is_admin() => (duration, Leeway::Time),
            _ => (duration.max(MIN_DURATION), Leeway::None),
        };
        let last = self.schedule.iter().map(|timed| timed.number + 1).max().unwrap_or_default();
        let timed = TimedFault { leeway, ..TimedFault::new(last.max(FIRST_NUMBER), at, duration, fault) };
        self.schedule.push(timed.clone());
        controls.inject(timed);
        if self.case.awaits_faults() {
            controls.extend_min_time(at);
        }
        Some(Span { start: at, end: Some(at + duration) })
    }
}
