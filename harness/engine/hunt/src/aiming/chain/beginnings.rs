//! The first faults of a chain: those that last for the whole run, one in the start-up, and those of a branch's parent.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_fault::{Fault, HostFault, Kind, Selector, TimedFault, Trigger};

use super::{Chain, MILLISECOND, Start};
use crate::aiming::knowledge::{Prospect, Situation};
use crate::aiming::moves::is_background;
use crate::aiming::script::{Link, Wait, opening};
use crate::aiming::{EventClass, Landmark, Span};

impl Chain<'_> {
    /// Gives some runs a slow network, slow disks or drifting clocks from the origin on.
    pub(in crate::aiming) fn add_background(&mut self) {
        for kind in [Kind::Delay, Kind::SlowDisk] {
            if self.moves.is_free(kind) && self.random.uses(self.moves.tuning.background_share) {
                let fault = self.moves.background(kind, self.frame.failover, &mut self.random);
                self.push(Start::at(self.origin), fault, self.frame.time);
            }
        }
        if self.moves.max_drift > 0 && self.random.uses(self.moves.tuning.drift_share) {
            let fault = self.moves.drift(&mut self.random);
            self.push(Start::at(self.origin), fault, self.frame.time);
        }
    }

    /// Gives some runs a fault at an event of the start-up. Should that event come late, the fault may overlap any other.
    pub(in crate::aiming) fn disturb_startup(&mut self) -> Option<()> {
        let mut used = self.moves.kinds.iter().zip(&self.weights).filter(|(_, weight)| **weight > 0.0);
        let is_safe = !used.any(|(kind, _)| self.moves.is_exclusive(*kind));
        let is_wanted = is_safe && self.random.chance(self.moves.tuning.startup_share);
        let kind = self.kind(|chain, kind| is_wanted && chain.moves.is_free(kind) && kind != Kind::Pause)?;
        let Prospect { class, events, .. } = self.event(kind, (Situation::Startup, Duration::MAX), 0.0)?;
        let (nodes, focus) = (&self.moves.nodes, (&Selector::TriggerNode, 1.0));
        let nth = 1 + self.random.below((events as usize / nodes.len()).max(1)) as u32;
        let when = Some(class.trigger(self.random.next().pick(nodes).cloned(), nth)?);
        let (fault, lasts) = self.moves.draw(kind, focus, self.frame.failover, &mut self.random)?;
        self.push(Start { when, ..Start::default() }, fault, lasts).map(drop)
    }

    /// Kills a node at an event of its first start. Only the events of interruptible nodes are known. The run goes on with
    /// its other faults, so this costs only one more start.
    pub(in crate::aiming) fn interrupt_startup(&mut self) -> Option<()> {
        if self.moves.kinds.iter().any(|kind| self.moves.is_exclusive(*kind)) {
            return None;
        }
        let Prospect { class, events, .. } = self.event(Kind::Crash, (Situation::Startup, Duration::MAX), 0.0)?;
        let nth = 1 + self.random.below((events as usize).max(1)) as u32;
        let when = Some(class.trigger(None, nth)?);
        let kill = Fault::Hosts { selector: Selector::TriggerNode, effect: HostFault::Kill };
        self.push(Start { when, ..Start::default() }, kill, Duration::from_millis(100)).map(drop)
    }

    /// Takes over the faults of `parent` that had begun, or had begun to wait for their event, `at` this time.
    pub(in crate::aiming) fn inherit(
        &mut self,
        parent: &[TimedFault],
        spans: &BTreeMap<u64, Span>,
        at: Duration,
    ) -> Option<()> {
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
            let inherited = Start { when, wait: None, lag: timed.at, estimate: start.max(timed.at) };
            let (number, _) = self.push(inherited, timed.fault.clone(), lasts)?;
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

    /// Takes over a fault that is active at the origin. Later faults treat it as if it had started there.
    pub(in crate::aiming) fn adopt(&mut self, active: &TimedFault) {
        let (number, lasts) = (self.links.len() as u64 + 1, active.end().saturating_sub(self.origin));
        let timed = TimedFault::new(number, self.origin, lasts, active.fault.clone());
        self.links.push(Link { timed, wait: None, ends: Vec::new() });
        self.active.push((number, self.origin));
    }

    /// Adds a fault at an event of the parent's run.
    pub(in crate::aiming) fn strike(&mut self, Landmark { at, node, class }: &Landmark) -> Option<()> {
        let is_new = class.as_ref().is_some_and(|class| !self.knowledge.coverage().has_fault(class));
        let suited = class.as_ref().and_then(|class| self.suited(class));
        let suited = suited.filter(|_| is_new || self.random.chance(self.moves.tuning.suited_share));
        let is_free = |chain: &Self, kind| chain.moves.is_free(kind) && chain.may_add(kind);
        let (kind, is_exact) = (suited.or_else(|| self.kind(is_free))?, is_new || suited.is_some());
        let node = self.moves.nodes.get(*node)?;
        let focus = (&Selector::Names(vec![node.clone()]), if is_exact { 1.0 } else { self.moves.tuning.focus_share });
        let drawn = self.moves.draw(kind, focus, self.frame.failover, &mut self.random)?;
        let (delay, lag) = (at.saturating_sub(MILLISECOND), if is_exact { Duration::ZERO } else { self.lag() });
        class.iter().for_each(|class| *self.knowledge.attempts(kind, class) += 1);
        let wait =
            Wait { delay, class: class.clone(), node: Some(node.clone()), nth: 1, timeout: self.frame.failover / 4 };
        let start = match class {
            Some(_) => Start { when: None, wait: Some(wait), lag, estimate: *at + lag },
            None => Start::at(*at + lag),
        };
        self.add(start, drawn, true)
    }

    /// The least tried of the kinds whose effect depends most on the very moment of an event of this class.
    fn suited(&mut self, class: &EventClass) -> Option<Kind> {
        let kinds: &[Kind] = match class {
            EventClass::Code(_) => &[Kind::Stall],
            EventClass::Disk(..) => &[Kind::PowerLoss, Kind::Crash],
            _ => &[],
        };
        let is_allowed = |kind: &Kind| {
            let may_focus = *kind == Kind::Stall || self.moves.is_free(*kind);
            may_focus && self.allowed.contains(kind) && self.may_add(*kind)
        };
        let kinds: Vec<Kind> = kinds.iter().copied().filter(is_allowed).collect();
        kinds.into_iter().min_by_key(|kind| *self.knowledge.attempts(*kind, class))
    }
}
