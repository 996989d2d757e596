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
            Kind::Partition | Kind::PowerLoss => tuning.major_weight,
            Kind::Delay => tuning.delay_weight,
            _ => 1.0,
        };
        let mut weights: Vec<f64> = moves.kinds.iter().map(weight).collect();
        // A kind is drawn several times by weight, so the major ones are in more runs.
        let draws = (weights.len() as f64 * tuning.kind_share).ceil() as usize + 1;
        let used: Vec<usize> = (0..draws).filter_map(|_| random.weighted(&weights)).collect();
        weights.iter_mut().enumerate().filter(|(index, _)| !used.contains(index)).for_each(|(_, weight)| *weight = 0.0);
        let (links, origin, active, ended) = Default::default();
        Chain { moves, knowledge, frame, random, weights, links, origin, active, ended }
    }

    fn fault(&self, number: u64) -> &TimedFault {
        &self.links[number as usize - 1].timed
    }

    fn scaled(&mut self, low: f64, high: f64) -> Duration {
        self.random.scaled(self.frame.failover, low, high)
    }

    /// The factor by which rests are longer and more frequent, so that most operations succeed.
    fn room(&self) -> f64 {
        let shortfall = self.knowledge.success().map(|share| self.moves.tuning.success_share / share.max(f64::EPSILON));
        shortfall.unwrap_or(1.0).powi(2).clamp(1.0, self.moves.tuning.max_room.max(1.0))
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
            let additions = self.links.iter().filter(|link| link.timed.fault.kind() == Kind::AddNode).count();
            let kind = self.kind(|chain, kind| kind != Kind::AddNode || additions < chain.moves.plan.spare_nodes);
            let Some((kind, anchor)) = kind.map(|kind| (kind, self.anchor(kind))) else { break };
            let is_late = anchor.at + self.frame.failover / 2 > self.frame.time;
            if is_late || self.link(kind, anchor).is_none() {
                break;
            }
        }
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
        let recent = self.active.iter().map(|(number, _)| number).chain(&self.ended);
        let mut kinds = recent.map(|number| self.fault(*number).fault.kind()).chain([kind]);
        let may_follow = !kinds.any(|kind| self.moves.is_exclusive(kind));
        let mut latest = self.active.last().map_or(Duration::ZERO, |(_, start)| *start);
        if let Some(&(last, at)) = self.active.last().filter(|_| may_follow)
            && self.random.chance(self.moves.tuning.follow_share / self.room().sqrt())
        {
            let overlaps = self.moves.tuning.overlap_weight as usize;
            if self.may_add(kind) && self.random.below(self.active.len() + overlaps) < overlaps {
                let TimedFault { fault, lasts, .. } = self.fault(last);
                let (since, situation) = (faults([last].into(), Starts), Situation::after(fault, Starts));
                return Anchor { since, delay: Duration::ZERO, at, situation, lasts: *lasts };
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
        let disk_weight = tuning.disk_weight * if self.moves.needs_disk(kind) { tuning.affinity } else { 1.0 };
        let code_weight = tuning.code_weight * if kind == Kind::Stall { tuning.affinity } else { 1.0 };
        // Changes of roles and values count only in the main phase.
        let [role_weight, value_weight] =
            if situation == Situation::Startup { [0.0; 2] } else { [tuning.role_weight, tuning.value_weight] };
        let weights = [role_weight, tuning.log_weight, disk_weight, tuning.message_weight, code_weight, value_weight];
        let weights = weights.into_iter().enumerate();
        let offered = |category| prospects.iter().any(|prospect| prospect.class.category() == category);
        let weights = weights.map(|(category, weight)| if offered(category) { weight } else { 0.0 });
        let category = self.random.weighted(&weights.chain([none_weight]).collect::<Vec<_>>())?;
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
        // After a rest, an event is as good a moment as any.
        let prospect =
            self.event(kind, (situation, lasts), if situation == Situation::Calm { 0.0 } else { tuning.fault_weight });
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
