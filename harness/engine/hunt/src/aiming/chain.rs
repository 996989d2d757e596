//! Builds a chain of faults, each of which waits for an earlier one and then for an event.
//!
//! Times are only estimated here. The limits on overlap rest on the triggers alone: a fault counts as active until a later
//! one waits for its end.

mod handovers;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_fault::FaultTransition::{Ends, Starts};
use duress_fault::{Fault, FaultTransition, Kind, Selector, TimedFault, Trigger, Window};

use super::knowledge::{Prospect, Situation};
use super::moves::{Moves, is_background, slow_disk};
use super::{Frame, Knowledge, Landmark, Span};
use crate::recipe::random::Random;

const MILLISECOND: Duration = Duration::from_millis(1);
/// The maximum number of attempts to add a fault.
const MAX_STEPS: usize = 60;
/// The maximum number of faults that may be active at once.
const MAX_ACTIVE: usize = 3;
/// A fault waits for one of the first few events of its class.
const MAX_NTH: u32 = 3;
/// The largest factor by which failing operations lengthen the rests.
const MAX_ROOM: f64 = 2.0;
/// The factor on the weight of disk operations for disk faults, and on that of rare code for stalls.
const AFFINITY: f64 = 3.0;
/// The shares of the faults that hit the node of their event, and of those that hit the node of the fault before them.
const FOCUSED_SHARES: (f64, f64) = (0.7, 0.15);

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

pub(super) struct Chain<'a> {
    moves: &'a Moves,
    knowledge: &'a mut Knowledge,
    frame: Frame,
    random: Random,
    /// The weight of each of the kinds of `moves` in this run.
    weights: Vec<f64>,
    faults: Vec<TimedFault>,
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
        let (mut random, tuning) = (Random::new(frame.seed), moves.tuning);
        let weight = |kind: &Kind| match kind {
            _ if !allows(*kind) => 0.0,
            Kind::Partition | Kind::PowerLoss => tuning.major_weight,
            _ => 1.0,
        };
        let mut weights: Vec<f64> = moves.kinds.iter().map(weight).collect();
        // A kind is drawn several times by weight, so the major ones are in more runs.
        let draws = (weights.len() as f64 * tuning.kind_share).ceil() as usize + 1;
        let used: Vec<usize> = (0..draws).filter_map(|_| random.weighted(&weights)).collect();
        weights.iter_mut().enumerate().filter(|(index, _)| !used.contains(index)).for_each(|(_, weight)| *weight = 0.0);
        Chain {
            moves,
            knowledge,
            frame,
            random,
            weights,
            faults: Vec::new(),
            active: Vec::new(),
            ended: BTreeSet::new(),
        }
    }

    fn fault(&self, number: u64) -> &TimedFault {
        &self.faults[number as usize - 1]
    }

    fn scaled(&mut self, low: f64, high: f64) -> Duration {
        self.random.scaled(self.frame.failover, low, high)
    }

    /// The factor by which rests are longer and more frequent, so that most operations succeed.
    fn room(&self) -> f64 {
        let shortfall = self.knowledge.success().map(|share| self.moves.tuning.success_share / share.max(f64::EPSILON));
        shortfall.unwrap_or(1.0).powi(2).clamp(1.0, MAX_ROOM)
    }

    /// A time without faults. The cluster has just served the probes, so the first one can be shorter.
    fn rest(&mut self, is_first: bool) -> Duration {
        let [min, max] = [self.moves.tuning.min_rest, self.moves.tuning.max_rest].map(|rest| rest * self.room());
        if is_first { self.scaled(min / 4.0, min) } else { self.scaled(min, max) }
    }

    fn kind(&mut self, allows: impl Fn(&Self, Kind) -> bool) -> Option<Kind> {
        let weight = |(kind, weight): (&Kind, &f64)| if allows(self, *kind) { *weight } else { 0.0 };
        let weights: Vec<f64> = self.moves.kinds.iter().zip(&self.weights).map(weight).collect();
        self.random.weighted(&weights).map(|index| self.moves.kinds[index])
    }

    /// Adds a fault that is expected to start at `start`, unless the run ends first. Returns its number.
    fn push(
        &mut self,
        when: Option<Trigger>,
        (at, start): (Duration, Duration),
        fault: Fault,
        lasts: Duration,
    ) -> Option<u64> {
        let room = self.frame.time.checked_sub(start).filter(|room| *room >= MILLISECOND)?;
        // Scenario files have microseconds.
        let (room, number) = (Duration::from_micros(room.as_micros() as u64), self.faults.len() as u64 + 1);
        self.faults.push(TimedFault { when, ..TimedFault::new(number, at, lasts.min(room), fault) });
        Some(number)
    }

    /// Gives some runs a slow network or slow disks throughout.
    pub(super) fn slow_down(&mut self) {
        for kind in [Kind::Delay, Kind::SlowDisk] {
            if self.moves.is_free(kind) && self.random.chance(self.moves.tuning.background_share) {
                let fault = self.moves.background(kind, self.frame.failover, &mut self.random);
                self.push(None, Default::default(), fault, self.frame.time);
            }
        }
    }

    /// Gives some runs a fault at an event of the start-up. Should that event come late, the fault may overlap any other.
    pub(super) fn disturb_startup(&mut self) -> Option<u64> {
        let mut used = self.moves.kinds.iter().zip(&self.weights).filter(|(_, weight)| **weight > 0.0);
        let is_safe = !used.any(|(kind, _)| self.moves.is_exclusive(*kind));
        let is_wanted = is_safe && self.random.chance(self.moves.tuning.startup_share);
        let kind = self.kind(|chain, kind| is_wanted && chain.moves.is_free(kind) && kind != Kind::Pause)?;
        let Prospect { class, events, .. } = self.event(kind, (Situation::Startup, Duration::MAX), 0.0)?;
        let (nodes, focus) = (&self.moves.nodes, (&Selector::TriggerNode, 1.0));
        let nth = 1 + self.random.below((events as usize / nodes.len()).max(1)) as u32;
        let when = class.trigger(self.random.next().pick(nodes).cloned(), nth)?;
        let (fault, lasts) = self.moves.draw(kind, focus, self.frame.failover, &mut self.random)?;
        self.push(Some(when), Default::default(), fault, lasts)
    }

    /// Takes over the faults of `parent` that had begun, or had begun to wait for their event, `at` this time.
    pub(super) fn inherit(&mut self, parent: &[TimedFault], spans: &BTreeMap<u64, Span>, at: Duration) -> Option<()> {
        let mut numbers = BTreeMap::new();
        let length = parent.iter().filter(|timed| timed.when.is_none()).map(TimedFault::end).max().unwrap_or_default();
        for timed in parent {
            let span = spans.get(&timed.number).filter(|span| span.start <= at);
            if span.is_none()
                && timed.when.as_ref().and_then(|when| opening(when, spans)).is_none_or(|opened| opened > at)
            {
                continue;
            }
            Some(()).filter(|()| !self.moves.is_exclusive(timed.fault.kind()))?;
            let (mut when, start) = (timed.when.clone(), span.map_or(at + timed.at, |span| span.start));
            if let Some(awaited) = when.as_mut().and_then(Trigger::awaited_mut) {
                *awaited = awaited.iter().map(|number| numbers.get(number).copied()).collect::<Option<_>>()?;
            }
            let is_background = is_background(timed, length) && span.is_some_and(|span| span.end.is_none());
            let lasts = if is_background { self.frame.time } else { timed.lasts };
            let number = self.push(when, (timed.at, start.max(timed.at)), timed.fault.clone(), lasts)?;
            numbers.insert(timed.number, number);
            let is_certain = span.is_some() || timed.has_timeout();
            match span.and_then(|span| span.end).is_some_and(|end| end <= at) {
                _ if is_background || !is_certain => {}
                true => _ = self.ended.insert(number),
                false => self.active.push((number, start)),
            }
        }
        Some(())
    }

    /// Adds a fault at an event of the parent's run.
    pub(super) fn strike(&mut self, Landmark { at, node, class }: &Landmark) -> Option<()> {
        // A stall holds the thread in that code only if it strikes the same node at once.
        let stalls = matches!(class, Some(super::EventClass::Code(_)))
            && (self.moves.kinds.contains(&Kind::Stall) && self.may_add(Kind::Stall))
            && self.random.chance(self.moves.tuning.stall_share);
        let is_free = |chain: &Self, kind| chain.moves.is_free(kind) && chain.may_add(kind);
        let kind = if stalls { Kind::Stall } else { self.kind(is_free)? };
        let node = self.moves.nodes.get(*node)?;
        let focus = (&Selector::Names(vec![node.clone()]), if stalls { 1.0 } else { FOCUSED_SHARES.0 });
        let (fault, lasts) = self.moves.draw(kind, focus, self.frame.failover, &mut self.random)?;
        let (delay, lag) = (at.saturating_sub(MILLISECOND), if stalls { Duration::ZERO } else { self.lag() });
        let window = |event| Window { since: None, delay, event, timeout: Some(self.frame.failover / 4) };
        let event = class.as_ref().and_then(|class| class.trigger(Some(node.clone()), 1));
        let when = event.map(|event| Trigger::Within(Box::new(window(event))));
        let times = (if when.is_some() { lag } else { *at + lag }, *at + lag);
        let number = self.push(when, times, fault, lasts)?;
        self.active.push((number, *at + lag));
        Some(())
    }

    /// Adds faults until the run is full, and returns all.
    pub(super) fn extend(mut self) -> Vec<TimedFault> {
        for _ in 0..MAX_STEPS {
            let additions = self.faults.iter().filter(|timed| timed.fault.kind() == Kind::AddNode).count();
            let kind = self.kind(|chain, kind| kind != Kind::AddNode || additions < chain.moves.plan.spare_nodes);
            let Some((kind, anchor)) = kind.map(|kind| (kind, self.anchor(kind))) else { break };
            let is_late = anchor.at + self.frame.failover / 2 > self.frame.time;
            if is_late || self.link(kind, anchor).is_none() {
                break;
            }
        }
        self.faults
    }

    /// Whether a fault of this kind may start while the active ones last.
    fn may_add(&self, kind: Kind) -> bool {
        let active: Vec<Kind> = self.active.iter().map(|(number, _)| self.fault(*number).fault.kind()).collect();
        let holds = |kind: &Kind| matches!(kind, Kind::Pause | Kind::Stall);
        let limited = active.iter().filter(|kind| !self.moves.is_free(**kind)).count();
        let has_admin = kind.is_admin() || active.iter().any(|kind| kind.is_admin());
        let overlap = self.moves.plan.overlap as usize;
        active.len() < if has_admin { overlap.min(MAX_ACTIVE) } else { MAX_ACTIVE }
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
            if self.may_add(kind) && self.random.below(self.active.len() + 1) == 0 {
                let situation = Situation::after(&self.fault(last).fault, Starts);
                return Anchor {
                    since: faults([last].into(), Starts),
                    delay: Duration::ZERO,
                    at,
                    situation,
                    lasts: self.fault(last).lasts,
                };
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
        let (tuning, failover) = (self.moves.tuning, self.frame.failover);
        let mut prospects = self.knowledge.prospects(situation, tuning.min_likelihood, failover);
        prospects.retain(|prospect| prospect.wait <= failover.mul_f64(tuning.max_wait).min(lasts));
        let disk_weight = tuning.disk_weight * if self.moves.needs_disk(kind) { AFFINITY } else { 1.0 };
        // Role changes count only in the main phase.
        let role_weight = if situation == Situation::Startup { 0.0 } else { tuning.role_weight };
        let code_weight = tuning.code_weight * if kind == Kind::Stall { AFFINITY } else { 1.0 };
        let weights = [role_weight, tuning.log_weight, disk_weight, tuning.message_weight, code_weight];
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

    /// A slow disk, and the time until the power loss that it prepares. It delays writes too, so it lets one write through
    /// in that time, which the power loss can then tear.
    fn hold_syncs(&mut self, selector: Selector) -> (Fault, Duration) {
        let wait = self.scaled(self.moves.tuning.max_brief / 4.0, self.moves.tuning.min_lasting);
        (slow_disk(selector, self.random.scaled(wait, 0.52, 0.65)), wait)
    }

    /// Adds a fault that waits for an event from an anchor on.
    fn link(&mut self, kind: Kind, Anchor { since, delay, at, situation, lasts }: Anchor) -> Option<()> {
        let (tuning, failover) = (self.moves.tuning, self.frame.failover);
        // After a rest, an event is as good a moment as any.
        let prospect =
            self.event(kind, (situation, lasts), if situation == Situation::Calm { 0.0 } else { tuning.fault_weight });
        let event = prospect.as_ref().and_then(|Prospect { class, events, .. }| {
            let nth =
                if self.random.chance(0.5) { 1 } else { 1 + self.random.below((*events).clamp(1, MAX_NTH) as usize) };
            class.trigger(None, nth as u32)
        });
        let focused = match (&event, &since) {
            (Some(_), _) => FOCUSED_SHARES.0,
            (None, Some(_)) if delay.is_zero() => FOCUSED_SHARES.1,
            _ => 0.0,
        };
        let (mut fault, lasts) =
            self.moves.draw(kind, (&Selector::TriggerNode, focused), failover, &mut self.random)?;
        let (wait, lag) = (prospect.as_ref().map_or(Duration::ZERO, |prospect| prospect.wait), self.lag());
        let timeout = Duration::from_millis((wait * 3 / 2 + failover / 5).as_millis() as u64);
        let window = |since, event, timeout| Some(Trigger::Within(Box::new(Window { since, delay, event, timeout })));
        let (mut when, mut times) = match event {
            Some(event) => (window(since, event, Some(timeout)), (lag, at + wait + lag)),
            // Only a fault with a timeout waits until a membership change is safe.
            None if kind.is_admin() => (window(since, Trigger::Operations(1), Some(lag)), (Duration::ZERO, at + lag)),
            None => (since, (delay + lag, at + lag)),
        };
        let is_at_disk = prospect.is_some_and(|prospect| matches!(prospect.class, super::EventClass::Disk(..)));
        if let Fault::Hosts { selector, .. } = &mut fault
            && (kind == Kind::PowerLoss && !is_at_disk && self.moves.is_free(Kind::SlowDisk))
            && self.random.chance(tuning.unsynced_share)
        {
            let (slow, wait) = self.hold_syncs(selector.clone());
            let number = self.push(when, times, slow, wait + 2 * MILLISECOND)?;
            if matches!(selector, Selector::One | Selector::Primary | Selector::Backup) {
                *selector = Selector::TriggerNode;
            }
            (when, times) =
                (Some(Trigger::Faults { numbers: [number].into(), transition: Starts }), (wait, times.1 + wait));
        }
        let number = self.push(when, times, fault, lasts)?;
        self.active.push((number, times.1));
        Some(())
    }
}

/// The time from which a trigger waited for an event in a run whose faults had these spans. `None` if it never did.
pub fn opening(trigger: &Trigger, spans: &BTreeMap<u64, Span>) -> Option<Duration> {
    let Some(Window { since, delay, .. }) = trigger.window() else {
        return trigger.awaited().is_none().then_some(Duration::ZERO);
    };
    let Some((numbers, transition)) = since.as_ref().and_then(Trigger::awaited) else { return Some(*delay) };
    let spans = numbers.iter().map(|number| spans.get(number));
    let moment = match transition {
        FaultTransition::Starts => spans.flatten().map(|span| span.start).min(),
        FaultTransition::Ends => spans.map(|span| span?.end).collect::<Option<Vec<_>>>()?.into_iter().max(),
    };
    Some(moment? + *delay)
}
