//! Faults at the events of programs that a chain cannot wait for: those of the start-up, and rare ones.
//!
//! Such a fault is not part of the chain. Its event may come at any time, so it may overlap any other fault.

use std::time::Duration;

use duress_fault::{Fault, HostFault, Kind, Selector, Trigger, Window};
use tracing::trace;

use super::anchors::holds_threads;
use super::{Chain, Start};
use crate::aiming::EventClass;
use crate::aiming::observed::Situation;

/// A kill during the start-up only has to last until the process is gone.
const STARTUP_KILL: Duration = Duration::from_millis(100);

/// A class that this many faults have missed probably needs a rare state, and must not keep the others waiting.
const MAX_MISSES: u32 = 5;

/// The first event of a class in the round.
fn whenever(class: &EventClass) -> Option<Start> {
    let window = Window { since: None, delay: Duration::ZERO, event: class.trigger(None, 1)?, timeout: None };
    Some(Start { when: Some(Trigger::Within(Box::new(window))), ..Start::default() })
}

impl Chain<'_> {
    /// Gives some runs a fault at an event of the start-up.
    pub(in crate::aiming) fn disturb_startup(&mut self) {
        let is_safe = !self.kinds.iter().any(|kind| self.space.is_exclusive(*kind));
        let is_wanted = is_safe && (self.input.strikes_startup || self.random.chance(self.space.tuning.startup_share));
        let kind = self.choose_kind(|chain, kind| is_wanted && chain.space.is_free(kind) && kind != Kind::Pause);
        let Some(kind) = kind else { return };
        let Some(event) = self.choose_event(kind, Situation::Startup, Duration::MAX) else { return };
        let nodes = &self.space.nodes;
        let nth = 1 + self.random.below((event.count as usize / nodes.len()).max(1)) as u32;
        let Some(trigger) = event.class.trigger(self.random.next().pick(nodes).cloned(), nth) else { return };
        let Some((fault, duration)) = self.draw_fault(kind, Some(Selector::TriggerNode)) else { return };
        self.push(Start { when: Some(trigger), ..Start::default() }, fault, duration);
    }

    /// Kills a node at an event of its first start. The model has only the events of the nodes that allow that.
    pub(in crate::aiming) fn interrupt_startup(&mut self) {
        if self.space.kinds.iter().any(|kind| self.space.is_exclusive(*kind)) {
            return;
        }
        let Some(event) = self.choose_event(Kind::Kill, Situation::Startup, Duration::MAX) else { return };
        let nth = 1 + self.random.below(event.count.max(1) as usize) as u32;
        let Some(trigger) = event.class.trigger(None, nth) else { return };
        let kill = Fault::Hosts { selector: Selector::TriggerNode, effect: HostFault::Kill };
        self.push(Start { when: Some(trigger), ..Start::default() }, kill, STARTUP_KILL);
    }

    /// In some rounds, the least tried rare call on a file, such as a step of a snapshot, or rare code for a stall. Classes
    /// that no fault has hit come first.
    pub(in crate::aiming) fn choose_rare_class(&mut self) -> Option<EventClass> {
        let mut classes = self.model.rare_classes(self.input.time, self.space.tuning.min_likelihood);
        classes.retain(|class| match class {
            EventClass::Disk(..) => true,
            EventClass::Code(_) => self.space.kinds.contains(&Kind::Stall),
            _ => false,
        });
        if classes.is_empty() || !self.random.uses(self.space.tuning.rare_share) {
            return None;
        }
        if classes.iter().any(|class| self.is_pending(class)) {
            classes.retain(|class| self.is_pending(class));
        }
        let category = self.choose_category(&classes)?;
        classes.retain(|class| class.category() == category);
        self.random.least(classes, |class| self.model.attempts_of_any_kind(class))
    }

    /// Whether no fault has hit a class, and further attempts are worthwhile.
    fn is_pending(&self, class: &EventClass) -> bool {
        !self.model.coverage().has_fault(class) && self.model.attempts_of_any_kind(class) < MAX_MISSES
    }

    /// Whether earlier faults may have prevented an event, as kills prevent a checkpoint.
    pub(in crate::aiming) fn needs_calm(&self, class: &EventClass) -> bool {
        let was_missed = self.is_pending(class) && self.model.attempts_of_any_kind(class) > 0;
        was_missed && self.model.has_occurred_while_calm(class) && !matches!(class, EventClass::Code(_))
    }

    /// Makes a fault at a rare event the first of the chain, so that the others wait for it.
    pub(in crate::aiming) fn begin_at(&mut self, class: EventClass) {
        let Some((fault, duration)) = self.draw_fault_for(&class, &[]) else { return };
        let Some(start) = whenever(&class) else { return };
        self.append(Start { estimate: self.input.time / 2, ..start }, fault, duration);
    }

    /// Adds a fault that waits throughout the round for a rare event, beside the chain.
    pub(in crate::aiming) fn await_rare_event(&mut self, class: EventClass) {
        let kinds: Vec<Kind> = self.faults.iter().map(|one| one.timed.fault.kind()).collect();
        if kinds.iter().any(|kind| kind.is_admin() || self.space.is_exclusive(*kind)) {
            return;
        }
        let Some((fault, duration)) = self.draw_fault_for(&class, &kinds) else { return };
        let Some(start) = whenever(&class) else { return };
        self.push(start, fault, duration);
    }

    /// A fault on the node of a rare event, and its duration. This counts as an attempt.
    fn draw_fault_for(&mut self, class: &EventClass, others: &[Kind]) -> Option<(Fault, Duration)> {
        let kind = self.kind_for(class, others)?;
        self.model.count_attempt(kind, class);
        trace!(%kind, %class, "aimed a fault at a rare event");
        self.draw_fault(kind, Some(Selector::TriggerNode))
    }

    /// The kind whose effect depends most on the very moment of an event, or else any that may overlap the `others`.
    fn kind_for(&mut self, class: &EventClass, others: &[Kind]) -> Option<Kind> {
        let space = self.space;
        let may_stall = space.kinds.contains(&Kind::Stall)
            && !others.iter().any(|other| holds_threads(*other) || !space.is_free(*other));
        let suited: Vec<Kind> = match class {
            EventClass::Code(_) if may_stall => vec![Kind::Stall],
            EventClass::Disk(..) => {
                [Kind::PowerLoss, Kind::Kill].into_iter().filter(|kind| space.is_free(*kind)).collect()
            }
            _ => Vec::new(),
        };
        if suited.is_empty() {
            return self.choose_kind(|_, kind| space.is_free(kind) && kind != Kind::Pause);
        }
        self.random.least(suited, |kind| self.model.attempts(*kind, class))
    }
}
