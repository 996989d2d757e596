//! Carries out a [script](crate::aiming) in a run of state machines.
//!
//! The explorer watches the nodes' steps for the script's events, as CoFI does (Chen et al., ASE 2020). It writes each
//! fault down with its time and its hosts, so the resulting schedule repeats the run without the explorer.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{ClusterView, Fault, Kind, Leeway, Selector, Sides, TimedFault};
use duress_machine_sim::{Cause, Controls, NodeStep};

use super::cluster::{Changes, Cluster, classify};
use crate::aiming::{ChainedFault, Span, transition_time};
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

/// A link whose earlier faults have started or ended.
struct Open {
    index: usize,
    /// The times in which its events count. Without any, it is due at the end.
    window: Range<Duration>,
    /// The number of events up to the awaited one.
    left: u32,
    /// The node of that event, or of the fault before it.
    node: Option<usize>,
}

/// The nemesis of one run.
pub(super) struct Explorer<'a> {
    pub(super) links: Vec<ChainedFault>,
    /// The times of the links that have started, by number. One that found no victim has no duration.
    pub(super) spans: BTreeMap<u64, Span>,
    /// The node of each of those links, and its position in `schedule`.
    started: BTreeMap<u64, (Option<usize>, Option<usize>)>,
    open: Vec<Open>,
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
    /// Continues the schedule of `case` with faults that start within `span`. The first links stand for the faults at
    /// the `adopted` positions of that schedule.
    pub(super) fn new(
        (case, tuning): (&'a Case, &'a Tuning),
        (links, adopted): (Vec<ChainedFault>, &[usize]),
        span: Range<Duration>,
        random: Random,
    ) -> Explorer<'a> {
        let (nodes, clients) = (case.scenario.node_names(), case.scenario.client_names());
        let adopted = (1..).zip(adopted.iter().copied());
        let times = |position: usize| Span { start: span.start, end: Some(case.schedule[position].end()) };
        let mut explorer = Explorer {
            links,
            spans: adopted.clone().map(|(number, position)| (number, times(position))).collect(),
            started: adopted.map(|(number, position)| (number, (None, Some(position)))).collect(),
            open: Vec::new(),
            schedule: case.schedule.clone(),
            case,
            tuning,
            view: ClusterView { nodes, clients, ..ClusterView::default() },
            random,
            last_action: span.start,
            before_step: span.start..span.start,
            end: span.end,
        };
        explorer.open_links();
        explorer
    }

    fn open_links(&mut self) {
        for (index, ChainedFault { timed, wait, .. }) in self.links.iter().enumerate() {
            if self.spans.contains_key(&timed.number) || self.open.iter().any(|open| open.index == index) {
                continue;
            }
            let since = timed.when.as_ref().map_or(Some(Duration::ZERO), |when| transition_time(when, &self.spans));
            let Some(since) = since else { continue };
            let from = since + wait.as_ref().map_or(timed.at, |wait| wait.delay);
            let (timeout, left) = wait.as_ref().map_or((Duration::ZERO, 0), |wait| (wait.timeout, wait.nth));
            let earlier = timed.when.as_ref().and_then(|when| self.started.get(when.awaited()?.0.last()?));
            self.open.push(Open { index, window: from..from + timeout, left, node: earlier.and_then(|one| one.0) });
        }
    }

    /// Counts the events of a step of the main phase, and returns whether a fault is due.
    #[inline]
    pub(super) fn consider(&mut self, step: &NodeStep, changes: Changes, now: Duration) -> bool {
        let mut is_due = false;
        for open in self.open.iter_mut().filter(|open| open.window.start <= now && now < self.end) {
            let awaited = self.links[open.index].wait.as_ref().and_then(|wait| wait.class.as_ref());
            if let Some(awaited) = awaited.filter(|_| now < open.window.end) {
                classify(step, changes, &mut |class| open.left = open.left.saturating_sub((class == *awaited).into()));
                if open.left == 0 {
                    let node = match step.cause {
                        Cause::Message { from, .. } if self.random.uses(self.tuning.sender_share) => from,
                        _ => step.node,
                    };
                    (open.window.end, open.node) = (now, Some(node));
                }
            }
            is_due |= now >= open.window.end;
        }
        is_due
    }

    /// Starts the faults that are due at this step, and schedules those for which the leader does not matter.
    pub(super) fn react(&mut self, controls: &mut Controls<'_, '_>, step: &NodeStep, cluster: &Cluster) {
        let Some(now) = controls.main_time().filter(|now| *now < self.end) else { return };
        let earliest = now.saturating_sub(INTERCEPT_WINDOW);
        let may_intercept = controls.interceptable_since().is_some_and(|since| since < earliest);
        let intercepts = may_intercept && self.random.uses(self.tuning.intercept_share);
        (self.before_step, self.last_action) =
            (if intercepts { earliest } else { now }..now, self.last_action.max(now));
        let mut position = 0;
        while let Some(open) = self.open.get(position) {
            let (link, node) = (&self.links[open.index], open.node.unwrap_or(step.node));
            let is_due = open.window.end <= self.last_action;
            let is_fixed = link.wait.is_none() && link.ends.is_empty();
            let leader = is_due.then(|| self.view.nodes[cluster.leader().unwrap_or(node)].clone());
            let (index, lag) =
                (open.index, if link.wait.is_some() { link.timed.at } else { open.window.end.saturating_sub(now) });
            self.view.primaries = Vec::from_iter(leader);
            let fault = (is_due || is_fixed).then(|| self.resolve(index, node)).flatten();
            if is_due || fault.is_some() {
                self.open.remove(position);
                self.start(controls, index, (fault, node), if lag < MIN_DURATION { Duration::ZERO } else { lag });
                self.open_links();
            } else {
                position += 1;
            }
        }
    }

    /// The fault of a link with the names of its hosts. `None` if it has no victim now.
    fn resolve(&mut self, index: usize, node: usize) -> Option<Fault> {
        let fault =
            self.links[index].timed.fault.with_trigger_node(&Selector::Names(vec![self.view.nodes[node].clone()]));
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
        std::mem::take(&mut self.links[index].ends).into_iter().for_each(|number| self.heal(controls, number, lag));
        let TimedFault { number, lasts, .. } = self.links[index].timed;
        let node = match fault.as_ref().and_then(Fault::selector) {
            Some(Selector::Names(names)) if names.len() == 1 => self.view.nodes.iter().position(|one| *one == names[0]),
            _ => Some(node),
        };
        let position = fault.and_then(|fault| self.inject(controls, fault, lag, lasts));
        let skipped = self.last_action + lag;
        let (start, end) = position.map_or((skipped, skipped), |at| (self.schedule[at].at, self.schedule[at].end()));
        self.spans.insert(number, Span { start, end: Some(end) });
        self.started.insert(number, (node, position));
    }

    /// The time for injecting or healing a fault: before the current step if possible, and otherwise right after it.
    fn next_instant(&mut self, controls: &Controls<'_, '_>, kind: Kind, lag: Duration) -> Duration {
        if matches!(kind, Kind::Partition | Kind::Delay) && lag.is_zero() && !self.before_step.is_empty() {
            self.before_step.start += NANOSECOND;
            return self.before_step.start - NANOSECOND;
        }
        self.last_action = controls.free_instant(self.last_action + NANOSECOND);
        controls.free_instant(self.last_action + lag)
    }

    /// Returns the fault's position in the schedule, unless that has no room for it.
    fn inject(
        &mut self,
        controls: &mut Controls<'_, '_>,
        fault: Fault,
        lag: Duration,
        lasts: Duration,
    ) -> Option<usize> {
        let kind = fault.kind();
        let at = self.next_instant(controls, kind, lag);
        // The default plan pauses only a minority, and two clock faults could exceed the permitted drift.
        let overlaps = |timed: &TimedFault| timed.fault.kind() == kind && timed.end() >= at;
        let is_excessive = matches!(kind, Kind::Pause | Kind::ClockRate) && self.schedule.iter().any(overlaps);
        if self.schedule.len() >= MAX_FAULTS || at >= self.end || is_excessive {
            return None;
        }
        let (lasts, leeway) = match kind {
            // A slow clock would jump forward when its fault is healed, which no bound on the drift allows.
            Kind::ClockRate => (self.case.scenario.time * 2, Leeway::None),
            _ if kind.is_admin() => (lasts, Leeway::Time),
            _ => (lasts.max(MIN_DURATION), Leeway::None),
        };
        let last = self.schedule.iter().map(|timed| timed.number + 1).max().unwrap_or_default();
        let timed = TimedFault { leeway, ..TimedFault::new(last.max(FIRST_NUMBER), at, lasts, fault) };
        self.schedule.push(timed.clone());
        controls.inject(timed);
        if self.case.awaits_faults() {
            controls.extend_min_time(at);
        }
        Some(self.schedule.len() - 1)
    }

    /// Ends the fault of a link early, if it is one of the explorer's and is active.
    fn heal(&mut self, controls: &mut Controls<'_, '_>, number: u64, lag: Duration) {
        let Some(&(_, Some(position))) = self.started.get(&number) else { return };
        let (timed, now) = (&self.schedule[position], self.last_action);
        // A shorter duration would heal a fault that began late at another time, or let it be abandoned.
        let is_punctual = controls.due(timed.number) == Some(timed.end());
        let is_active = is_punctual && timed.at + 2 * MIN_DURATION < now && now + lag + MIN_DURATION < timed.end();
        if timed.number >= FIRST_NUMBER && is_active {
            let at = self.next_instant(controls, timed.fault.kind(), lag);
            let timed = &mut self.schedule[position];
            timed.lasts = at - timed.at;
            controls.heal(timed.number, at);
            self.spans.entry(number).and_modify(|span| span.end = Some(at));
        }
    }
}
