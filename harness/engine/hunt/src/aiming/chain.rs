//! Builds the chain of faults of one round. Each fault waits for an earlier one, and then for an event.
//!
//! Times are only estimated here. The limits on overlap rest on the triggers alone: a fault counts as active until a later
//! one waits for its end.

mod anchors;
mod background;
mod crash_points;
mod preparations;
mod rotation;

use std::collections::BTreeSet;
use std::time::Duration;

use duress_fault::{Fault, FaultTransition, Kind, Selector, TimedFault, Trigger};
use tracing::trace;

use self::anchors::Anchor;
use super::fault_space::FaultSpace;
use super::model::ExpectedEvent;
use super::observed::Situation;
use super::script::{ChainedFault, Wait};
use super::{EventClass, EventModel, ScriptInput};
use crate::recipe::random::Random;
use crate::swarm;

const MILLISECOND: Duration = Duration::from_millis(1);

/// The start of a fault that is about to be added.
#[derive(Default)]
struct Start {
    /// The earlier faults that it waits for.
    when: Option<Trigger>,
    wait: Option<Wait>,
    /// The time from the event to the fault.
    lag: Duration,
    /// The expected time in the round.
    estimate: Duration,
}

impl Start {
    fn at(time: Duration) -> Start {
        Start { lag: time, estimate: time, ..Start::default() }
    }

    /// Some time after the start of another fault.
    fn after(other: Placed, lag: Duration) -> Start {
        let when = Some(Trigger::Faults { numbers: [other.number].into(), transition: FaultTransition::Starts });
        Start { when, wait: None, lag, estimate: other.start + lag }
    }
}

/// A fault of the chain, with its estimated start.
#[derive(Clone, Copy, PartialEq)]
struct Placed {
    number: u64,
    start: Duration,
}

pub(super) struct Chain<'a> {
    space: &'a FaultSpace,
    model: &'a mut EventModel,
    input: ScriptInput,
    random: Random,
    /// The kinds of this round. Each round leaves out others, as in swarm testing.
    kinds: Vec<Kind>,
    /// The number of nodes that this round may add.
    spare_nodes: usize,
    /// Invariant: each fault's number is its position, starting at 1.
    pub(super) faults: Vec<ChainedFault>,
    /// The time before which the chain adds no fault.
    origin: Duration,
    /// The faults that may be active. The last one is the end of the chain.
    active: Vec<Placed>,
    /// The faults since the last rest for whose end a later one has waited.
    ended: BTreeSet<u64>,
}

impl<'a> Chain<'a> {
    pub(super) fn new(
        space: &'a FaultSpace,
        model: &'a mut EventModel,
        input: ScriptInput,
        spare_nodes: usize,
    ) -> Self {
        let random = Random::new(input.seed);
        let kinds = swarm::some_kinds(&space.kinds, input.seed.derive("kinds"));
        let (faults, origin, active, ended) = Default::default();
        Chain { space, model, input, random, kinds, spare_nodes, faults, origin, active, ended }
    }

    /// Continues a run that is paused at `origin`. Later faults treat the `active` ones as if they had started there.
    pub(super) fn resume_at(&mut self, origin: Duration, active: &[&TimedFault]) {
        assert!(self.faults.is_empty(), "a chain resumes before it has any fault");
        self.origin = origin;
        for (timed, number) in active.iter().zip(1..) {
            let timed = TimedFault::new(number, origin, timed.end().saturating_sub(origin), timed.fault.clone());
            self.faults.push(ChainedFault { timed, wait: None });
            self.active.push(Placed { number, start: origin });
        }
    }

    /// Adds a fault at the origin, which mostly hits this node.
    pub(super) fn strike_now(&mut self, node: usize) {
        let Some(kind) = self.choose_kind(|chain, kind| chain.space.is_free(kind) && chain.may_overlap(kind)) else {
            return;
        };
        let Some(name) = self.space.nodes.get(node) else { return };
        let focus = self.draw_focus(Selector::Names(vec![name.clone()]));
        let Some((fault, duration)) = self.draw_fault(kind, focus) else { return };
        let start = Start::at(self.origin + self.lag());
        self.add(start, fault, duration, true);
    }

    /// Adds faults until the round is full.
    pub(super) fn extend(&mut self) {
        let min = self.space.tuning.min_faults.max(1.0);
        let max = self.space.tuning.max_faults;
        let count = if min < max { self.random.next().log_uniform(min, max).round() } else { max };
        for _ in 0..count as usize {
            let Some(kind) = self.choose_kind(Self::has_room_for) else { break };
            let anchor = self.choose_anchor(kind);
            // A later fault would have no time to show its effect.
            let is_late = anchor.at + self.input.failover / 2 > self.input.time;
            if is_late || self.add_from(kind, anchor).is_none() {
                break;
            }
        }
    }

    /// Adds a fault that waits for an event from an anchor on. `None` if there is no room for it.
    fn add_from(&mut self, kind: Kind, anchor: Anchor) -> Option<()> {
        // After a rest, the effect of these kinds depends on the very moment.
        let needs_event =
            anchor.situation == Situation::Calm && matches!(kind, Kind::Kill | Kind::PowerLoss | Kind::Stall);
        let mut event = None;
        if needs_event || self.random.chance(self.space.tuning.event_share) {
            event = self.choose_event(kind, anchor.situation, anchor.duration);
        }
        let focus = if event.is_some() { self.draw_focus(Selector::TriggerNode) } else { None };
        let (fault, duration) = self.draw_fault(kind, focus)?;
        let is_crash_point = matches!(event, Some(ExpectedEvent { class: EventClass::Disk(..), .. }));

        let Anchor { since: when, delay, at, .. } = anchor;
        let lag = self.lag();
        let start = match event {
            Some(ExpectedEvent { class, wait: expected, .. }) => {
                let timeout = Duration::from_millis((expected * 3 / 2 + self.input.failover / 5).as_millis() as u64);
                let wait = Some(Wait { delay, class: Some(class), timeout });
                Start { when, wait, lag, estimate: at + expected + lag }
            }
            // Only a fault with a timeout waits until a membership change is safe.
            None if kind.is_admin() && self.space.limits_admin => {
                let wait = Some(Wait { delay, class: None, timeout: lag });
                Start { when, wait, lag: Duration::ZERO, estimate: at + lag }
            }
            None => Start { when, wait: None, lag: delay + lag, estimate: at + lag },
        };
        self.add(start, fault, duration, is_crash_point)
    }

    /// The least tried class of a random category, among those that follow a situation within `max_wait`.
    fn choose_event(&mut self, kind: Kind, situation: Situation, max_wait: Duration) -> Option<ExpectedEvent> {
        let tuning = &self.space.tuning;
        let failover = self.input.failover;
        let mut candidates = self.model.expected(situation, tuning.min_likelihood, failover);
        candidates.retain(|event| event.wait <= failover.mul_f64(tuning.max_wait).min(max_wait));
        let category = self.choose_category(candidates.iter().map(|event| &event.class))?;
        candidates.retain(|event| event.class.category() == category);
        let chosen = self.random.least(candidates, |event| self.model.attempts(kind, &event.class))?;
        self.model.count_attempt(kind, &chosen.class);
        trace!(%kind, ?situation, class = %chosen.class, "aimed a fault");
        Some(chosen)
    }

    /// The category of one of these classes. All are equally likely, or else many disk operations would crowd out the elections.
    fn choose_category<'c>(&mut self, classes: impl IntoIterator<Item = &'c EventClass>) -> Option<usize> {
        let categories: BTreeSet<usize> = classes.into_iter().map(EventClass::category).collect();
        self.random.next().pick(&Vec::from_iter(categories)).copied()
    }

    /// One of the kinds of this round that are allowed.
    fn choose_kind(&mut self, is_allowed: impl Fn(&Self, Kind) -> bool) -> Option<Kind> {
        let mut kinds = self.kinds.clone();
        kinds.retain(|kind| is_allowed(self, *kind));
        self.random.next().pick(&kinds).copied()
    }

    /// The node of a fault's event, if the fault is to hit it. Most are.
    fn draw_focus(&mut self, node: Selector) -> Option<Selector> {
        self.random.chance(self.space.tuning.focus_share).then_some(node)
    }

    /// A fault of this kind, and its duration.
    fn draw_fault(&mut self, kind: Kind, focus: Option<Selector>) -> Option<(Fault, Duration)> {
        self.space.draw(kind, focus, self.input.failover, &mut self.random)
    }

    /// The time from an event to its fault.
    fn lag(&mut self) -> Duration {
        if self.random.chance(self.space.tuning.exact_share) {
            return Duration::ZERO;
        }
        let longest = self.input.failover.mul_f64(self.space.tuning.max_delay);
        self.random.scaled(MILLISECOND, 1.0, longest.div_duration_f64(MILLISECOND).max(1.0))
    }

    /// A random number of failovers.
    fn failovers(&mut self, min: f64, max: f64) -> Duration {
        self.random.scaled(self.input.failover, min, max)
    }

    fn timed(&self, number: u64) -> &TimedFault {
        &self.faults[number as usize - 1].timed
    }

    fn kind_of(&self, number: u64) -> Kind {
        self.timed(number).fault.kind()
    }

    /// Adds a fault that later ones do not wait for. `None` if the round is expected to end first.
    fn push(&mut self, start: Start, fault: Fault, duration: Duration) -> Option<Placed> {
        let left = self.input.time.saturating_sub(start.estimate);
        if left < MILLISECOND {
            return None;
        }
        // Scenario files have microseconds.
        let left = Duration::from_micros(left.as_micros() as u64);
        let number = self.faults.len() as u64 + 1;
        let timed = TimedFault { when: start.when, ..TimedFault::new(number, start.lag, duration.min(left), fault) };
        let awaited = timed.when.as_ref().and_then(Trigger::awaited);
        assert!(awaited.is_none_or(|(all, _)| all.last() < Some(&number)), "fault {number} waits for a later one");
        self.faults.push(ChainedFault { timed, wait: start.wait });
        Some(Placed { number, start: start.estimate })
    }

    /// Adds a fault as the end of the chain.
    fn append(&mut self, start: Start, fault: Fault, duration: Duration) -> Option<()> {
        let placed = self.push(start, fault, duration)?;
        self.active.push(placed);
        Some(())
    }
}
