//! Builds a chain of faults, each of which waits for an earlier one and then for an event.
//!
//! Times are only estimated here. The limits on overlap rest on the triggers alone: a fault counts as active until a later
//! one waits for its end, or ends it.

mod beginnings;
mod handovers;
mod preparations;

use std::collections::BTreeSet;
use std::time::Duration;

use duress_fault::FaultTransition::{Ends, Starts};
use duress_fault::{Fault, Kind, Selector, TimedFault, Trigger};

use super::events::CATEGORIES;
use super::knowledge::{Prospect, Situation};
use super::moves::Moves;
use super::script::{Link, Wait};
use super::{EventClass, Frame, Knowledge};
use crate::recipe::random::Random;

const MILLISECOND: Duration = Duration::from_millis(1);

/// The moment from which a fault waits.
struct Anchor {
    /// `None` for the start of the main phase.
    since: Option<Trigger>,
    delay: Duration,
    /// The estimated time, including the delay.
    at: Duration,
    situation: Situation,
    /// The time until the situation is expected to change.
    lasts: Duration,
}

/// The start of a fault. The first three fields are those of a [`Link`].
#[derive(Default)]
struct Start {
    when: Option<Trigger>,
    wait: Option<Wait>,
    lag: Duration,
    /// The expected time in the main phase.
    estimate: Duration,
}

impl Start {
    fn at(time: Duration) -> Start {
        Start { lag: time, estimate: time, ..Start::default() }
    }

    /// Some time after the start of another fault.
    fn after((number, start): (u64, Duration), lag: Duration) -> Start {
        let when = Some(Trigger::Faults { numbers: [number].into(), transition: Starts });
        Start { when, wait: None, lag, estimate: start + lag }
    }
}

pub(super) struct Chain<'a> {
    moves: &'a Moves,
    knowledge: &'a mut Knowledge,
    frame: Frame,
    random: Random,
    /// The kinds of `moves` that this run may have.
    allowed: Vec<Kind>,
    /// The weight of each of the kinds of `moves` in this run.
    weights: Vec<f64>,
    /// Invariant: each fault's number is its position, starting at 1.
    pub(super) links: Vec<Link>,
    /// The time of the main phase before which the chain adds no fault.
    pub(super) origin: Duration,
    /// The faults that may be active, each with its estimated start. The last one is the end of the chain.
    active: Vec<(u64, Duration)>,
    /// The faults since the last rest for whose end a later one has waited.
    ended: BTreeSet<u64>,
}

impl<'a> Chain<'a> {
    pub(super) fn new(
        moves: &'a Moves,
        knowledge: &'a mut Knowledge,
        frame: Frame,
        allows: &dyn Fn(Kind) -> bool,
    ) -> Self {
        let (mut random, tuning) = (Random::new(frame.seed), &moves.tuning);
        let weight = |kind: &Kind| match kind {
            _ if !allows(*kind) => 0.0,
            Kind::Partition | Kind::PowerLoss | Kind::LostReply => tuning.major_weight,
            Kind::Delay => tuning.delay_weight,
            _ => 1.0,
        };
        let mut weights: Vec<f64> = moves.kinds.iter().map(weight).collect();
        // A kind is drawn several times by weight, so the major ones are in more runs.
        let draws = (weights.len() as f64 * tuning.kind_share).ceil() as usize + 1;
        let used: Vec<usize> = (0..draws).filter_map(|_| random.weighted(&weights)).collect();
        weights.iter_mut().enumerate().filter(|(index, _)| !used.contains(index)).for_each(|(_, weight)| *weight = 0.0);
        let (links, origin, active, ended) = Default::default();
        let allowed = moves.kinds.iter().copied().filter(|kind| allows(*kind)).collect();
        Chain { moves, knowledge, frame, random, allowed, weights, links, origin, active, ended }
    }

    fn fault(&self, number: u64) -> &TimedFault {
        &self.links[number as usize - 1].timed
    }

    fn scaled(&mut self, low: f64, high: f64) -> Duration {
        self.random.scaled(self.frame.failover, low, high)
    }

    fn room(&self) -> f64 {
        self.knowledge.room(&self.moves.tuning)
    }

    /// A time without faults. The cluster has just served the probes, so the first one can be shorter.
    fn rest(&mut self, is_first: bool) -> Duration {
        let [min, max] = [self.moves.tuning.min_rest, self.moves.tuning.max_rest].map(|rest| rest * self.room());
        if is_first { self.origin + self.scaled(min / 4.0, min) } else { self.scaled(min, max) }
    }

    fn kind(&mut self, allows: impl Fn(&Self, Kind) -> bool) -> Option<Kind> {
        let weight = |(kind, weight): (&Kind, &f64)| if allows(self, *kind) { *weight } else { 0.0 };
        let weights: Vec<f64> = self.moves.kinds.iter().zip(&self.weights).map(weight).collect();
        self.random.weighted(&weights).map(|index| self.moves.kinds[index])
    }

    /// Adds a fault, unless the run is expected to end first. Returns its number and its estimated start.
    fn push(&mut self, start: Start, fault: Fault, lasts: Duration) -> Option<(u64, Duration)> {
        let Start { when, wait, lag, estimate } = start;
        let room = self.frame.time.checked_sub(estimate).filter(|room| *room >= MILLISECOND)?;
        // Scenario files have microseconds.
        let (room, number) = (Duration::from_micros(room.as_micros() as u64), self.links.len() as u64 + 1);
        let timed = TimedFault { when, ..TimedFault::new(number, lag, lasts.min(room), fault) };
        self.links.push(Link { timed, wait, ends: Vec::new() });
        Some((number, estimate))
    }

    /// Makes a fault the end of the chain. Sometimes it ends the active faults of its kind, or of all kinds.
    fn append(&mut self, (number, start): (u64, Duration)) {
        if self.random.uses(self.moves.tuning.heal_share) {
            let (own, ends_all) = (self.fault(number).fault.kind(), self.random.chance(0.5));
            let ends = |(other, _): &(u64, Duration)| {
                let kind = self.fault(*other).fault.kind();
                self.moves.is_free(kind) && (ends_all || kind == own)
            };
            let (ended, active): (Vec<_>, Vec<_>) = self.active.iter().copied().partition(ends);
            self.links[number as usize - 1].ends = ended.into_iter().map(|(other, _)| other).collect();
            self.active = active;
        }
        self.active.push((number, start));
    }

    /// Adds faults until the run is full.
    pub(super) fn extend(&mut self) {
        let (min, max) = (self.moves.tuning.min_links.max(1.0), self.moves.tuning.max_links);
        let count = if min < max { self.random.next().log_uniform(min, max).round() } else { max };
        for _ in 0..count as usize {
            let next = self.pair().or_else(|| self.kind(Self::is_left).map(|kind| (kind, self.anchor(kind))));
            let Some((kind, anchor)) = next else { break };
            let is_late = anchor.at + self.frame.failover / 2 > self.frame.time;
            if is_late || self.link(kind, anchor).is_none() {
                break;
            }
        }
    }

    /// Whether a run can have another fault of this kind.
    fn is_left(&self, kind: Kind) -> bool {
        let additions = self.links.iter().filter(|link| link.timed.fault.kind() == Kind::AddNode);
        kind != Kind::AddNode || additions.count() < self.moves.plan.spare_nodes
    }

    /// Whether a fault of this kind may come without a rest since the latest ones.
    fn may_follow(&self, kind: Kind) -> bool {
        let recent = self.active.iter().map(|(number, _)| number).chain(&self.ended);
        !recent.map(|number| self.fault(*number).fault.kind()).chain([kind]).any(|kind| self.moves.is_exclusive(kind))
    }

    /// The start of the last fault.
    fn during_last(&self) -> Option<Anchor> {
        let &(last, at) = self.active.last()?;
        let TimedFault { fault, lasts, .. } = self.fault(last);
        let since = Some(Trigger::Faults { numbers: [last].into(), transition: Starts });
        Some(Anchor { since, delay: Duration::ZERO, at, situation: Situation::after(fault, Starts), lasts: *lasts })
    }

    /// Sometimes chooses the kind that has least often come during a fault like the last one, whether or not the run uses it.
    fn pair(&mut self) -> Option<(Kind, Anchor)> {
        let anchor = self.during_last().filter(|_| self.random.uses(self.moves.tuning.pair_share))?;
        let fits = |kind: &Kind| self.is_left(*kind) && self.may_follow(*kind) && self.may_add(*kind);
        let kinds: Vec<Kind> = self.allowed.iter().copied().filter(fits).collect();
        let rank = |kind: &Kind| (*self.knowledge.pairs(anchor.situation, *kind), self.random.next().bits());
        let kind = kinds.into_iter().min_by_key(rank)?;
        *self.knowledge.pairs(anchor.situation, kind) += 1;
        Some((kind, anchor))
    }

    /// Whether a fault of this kind may start while the active ones last.
    fn may_add(&self, kind: Kind) -> bool {
        let active: Vec<Kind> = self.active.iter().map(|(number, _)| self.fault(*number).fault.kind()).collect();
        let holds = |kind: &Kind| matches!(kind, Kind::Pause | Kind::Stall);
        let limited = active.iter().filter(|kind| !self.moves.is_free(**kind)).count();
        let has_admin = kind.is_admin() || active.iter().any(|kind| kind.is_admin());
        let (overlap, max) = (self.moves.plan.overlap as usize, self.moves.tuning.max_active as usize);
        active.len() < if has_admin && self.moves.limits_admin { overlap.min(max) } else { max }
            && (self.moves.is_free(kind) || limited < overlap)
            && !(holds(&kind) && active.iter().any(holds))
    }

    /// Chooses the start of the last fault, the end of an active one, or a rest after all have ended.
    fn anchor(&mut self, kind: Kind) -> Anchor {
        let end = |chain: &Self, (number, start): (u64, Duration)| start + chain.fault(number).lasts;
        let faults = |numbers: BTreeSet<u64>, transition| Some(Trigger::Faults { numbers, transition });
        let mut latest = self.active.last().map_or(Duration::ZERO, |(_, start)| *start);
        if let Some(during_last) = self.during_last().filter(|_| self.may_follow(kind))
            && self.random.chance(self.moves.tuning.follow_share)
        {
            let overlaps = self.moves.tuning.overlap_weight as usize;
            if self.may_add(kind) && self.random.below(self.active.len() + overlaps) < overlaps {
                return during_last;
            }
            // Faults that should have ended by now make room, and so does the next one to end.
            while let Some(next) = self.active.iter().copied().min_by_key(|one| end(self, *one)) {
                self.active.retain(|one| *one != next);
                self.ended.insert(next.0);
                if end(self, next) >= latest && self.may_add(kind) {
                    let (since, at) = (faults(self.ended.clone(), Ends), end(self, next));
                    let situation = Situation::after(&self.fault(next.0).fault, Ends);
                    return Anchor { since, delay: Duration::ZERO, at, situation, lasts: Duration::MAX };
                }
                latest = latest.max(end(self, next));
            }
        }
        latest = self.active.iter().map(|one| end(self, *one)).fold(latest, Duration::max);
        let mut all = std::mem::take(&mut self.ended);
        all.extend(self.active.drain(..).map(|(number, _)| number));
        let delay = self.rest(all.is_empty());
        let since = if all.is_empty() { None } else { faults(all, Ends) };
        Anchor { since, delay, at: latest + delay, situation: Situation::Calm, lasts: Duration::MAX }
    }

    /// The least tried class of a random category, among those that follow a situation. `None` stands for no event.
    fn event(&mut self, kind: Kind, (situation, lasts): (Situation, Duration), none_weight: f64) -> Option<Prospect> {
        let (tuning, failover) = (&self.moves.tuning, self.frame.failover);
        let mut prospects = self.knowledge.prospects(situation, tuning.min_likelihood, failover);
        prospects.retain(|prospect| prospect.wait <= failover.mul_f64(tuning.max_wait).min(lasts));
        let mut weights = [0.0; CATEGORIES.len()];
        for class in prospects.iter().map(|prospect| &prospect.class) {
            let factor = match class {
                EventClass::Disk(..) if self.moves.needs_disk(kind) => tuning.affinity,
                EventClass::Code(_) if kind == Kind::Stall => tuning.affinity,
                // Changes of roles and values count only in the main phase.
                EventClass::Role(_) | EventClass::Value(_) if situation == Situation::Startup => 0.0,
                _ => 1.0,
            };
            weights[class.category()] = class.weight(tuning) * factor;
        }
        let category = self.random.weighted(&[&weights[..], &[none_weight]].concat())?;
        let candidates = prospects.into_iter().filter(|prospect| prospect.class.category() == category);
        let rank = |one: Prospect| ((*self.knowledge.attempts(kind, &one.class), self.random.next().bits()), one);
        let (_, chosen) = candidates.map(rank).min_by_key(|(rank, _)| *rank)?;
        *self.knowledge.attempts(kind, &chosen.class) += 1;
        Some(chosen)
    }

    /// The time from an event to its fault.
    fn lag(&mut self) -> Duration {
        let longest = self.frame.failover.mul_f64(self.moves.tuning.max_delay).div_duration_f64(MILLISECOND).max(1.0);
        let is_exact = self.random.chance(self.moves.tuning.exact_share);
        if is_exact { Duration::ZERO } else { self.random.scaled(MILLISECOND, 1.0, longest) }
    }

    /// Adds a fault that waits for an event from an anchor on.
    fn link(&mut self, kind: Kind, Anchor { since, delay, at, situation, lasts }: Anchor) -> Option<()> {
        let (tuning, failover) = (&self.moves.tuning, self.frame.failover);
        let none_weight = match (situation, kind) {
            // Their effect depends on the very moment.
            (Situation::Calm, Kind::Crash | Kind::PowerLoss | Kind::Stall) => 0.0,
            (Situation::Calm, _) => tuning.rest_weight,
            _ => tuning.fault_weight,
        };
        let prospect = self.event(kind, (situation, lasts), none_weight);
        let nth = match &prospect {
            Some(one) if !self.random.chance(0.5) => {
                1 + self.random.below(one.events.min(tuning.max_nth as u32).max(1) as usize) as u32
            }
            _ => 1,
        };
        let focused = match (&prospect, &since) {
            (Some(_), _) => tuning.focus_share,
            (None, Some(_)) if delay.is_zero() => tuning.same_node_share,
            _ => 0.0,
        };
        let (fault, lasts) = self.moves.draw(kind, (&Selector::TriggerNode, focused), failover, &mut self.random)?;
        let is_at_disk = matches!(prospect, Some(Prospect { class: EventClass::Disk(..), .. }));
        let (lag, wait) = (self.lag(), |class, timeout| Some(Wait { delay, class, node: None, nth, timeout }));
        let (wait, lag, estimate) = match prospect {
            Some(Prospect { class, wait: expected, .. }) => {
                let timeout = Duration::from_millis((expected * 3 / 2 + failover / 5).as_millis() as u64);
                (wait(Some(class), timeout), lag, at + expected + lag)
            }
            // Only a fault with a timeout waits until a membership change is safe.
            None if kind.is_admin() && self.moves.limits_admin => (wait(None, lag), Duration::ZERO, at + lag),
            None => (None, delay + lag, at + lag),
        };
        self.add(Start { when: since, wait, lag, estimate }, (fault, lasts), is_at_disk)
    }
}
