//! Chooses the moment from which a chain's next fault waits. This keeps the plan's limits on overlap.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_fault::{FaultTransition, Kind, Trigger};

use super::{Chain, Placed};
use crate::aiming::observed::Situation;

/// The moment from which a fault waits.
pub(super) struct Anchor {
    /// `None` for the start of the round.
    pub(super) since: Option<Trigger>,
    pub(super) delay: Duration,
    /// The estimated time, including the delay.
    pub(super) at: Duration,
    pub(super) situation: Situation,
    /// The time until the situation is expected to change.
    pub(super) duration: Duration,
}

fn after_all(numbers: BTreeSet<u64>) -> Option<Trigger> {
    if numbers.is_empty() { None } else { Some(Trigger::Faults { numbers, transition: FaultTransition::Ends }) }
}

impl Chain<'_> {
    /// Chooses the start of the last fault, the end of an active one, or a rest after all have ended.
    pub(super) fn choose_anchor(&mut self, kind: Kind) -> Anchor {
        let mut latest = self.active.last().map_or(Duration::ZERO, |last| last.start);
        if let Some(during_last) = self.during_last()
            && self.needs_no_rest(kind)
            && self.random.chance(self.space.tuning.follow_share)
        {
            if self.may_overlap(kind) && self.random.chance(self.space.tuning.overlap_share) {
                return during_last;
            }
            // Faults that should have ended by now make room, and so does the next one to end.
            while let Some(next) = self.active.iter().copied().min_by_key(|one| self.end_of(*one)) {
                self.active.retain(|one| *one != next);
                self.ended.insert(next.number);
                let at = self.end_of(next);
                if at >= latest && self.may_overlap(kind) {
                    let situation = Situation::after(&self.timed(next.number).fault, FaultTransition::Ends);
                    let since = after_all(self.ended.clone());
                    return Anchor { since, delay: Duration::ZERO, at, situation, duration: Duration::MAX };
                }
                latest = latest.max(at);
            }
        }
        let mut all = std::mem::take(&mut self.ended);
        for active in std::mem::take(&mut self.active) {
            latest = latest.max(self.end_of(active));
            all.insert(active.number);
        }
        let delay = if all.is_empty() { self.first_rest() } else { self.rest() };
        Anchor { since: after_all(all), delay, at: latest + delay, situation: Situation::Calm, duration: Duration::MAX }
    }

    /// The start of the last fault, unless a rest has followed it.
    fn during_last(&self) -> Option<Anchor> {
        let last = self.active.last()?;
        let timed = self.timed(last.number);
        Some(Anchor {
            since: Some(Trigger::Faults { numbers: [last.number].into(), transition: FaultTransition::Starts }),
            delay: Duration::ZERO,
            at: last.start,
            situation: Situation::after(&timed.fault, FaultTransition::Starts),
            duration: timed.duration,
        })
    }

    fn end_of(&self, placed: Placed) -> Duration {
        placed.start + self.timed(placed.number).duration
    }

    /// A time without faults, in which clients work.
    fn rest(&mut self) -> Duration {
        self.failovers(self.space.tuning.min_rest, self.space.tuning.max_rest)
    }

    /// The time of the first fault. The cluster has just served the probes, so it needs less than a rest.
    pub(super) fn first_rest(&mut self) -> Duration {
        let min_rest = self.space.tuning.min_rest;
        self.origin + self.failovers(min_rest / 4.0, min_rest)
    }

    /// Whether the round can have another fault of this kind.
    pub(super) fn has_room_for(&self, kind: Kind) -> bool {
        let additions = self.faults.iter().filter(|one| one.timed.fault.kind() == Kind::AddNode);
        kind != Kind::AddNode || additions.count() < self.spare_nodes
    }

    /// Whether a fault of this kind may come without a rest since the latest ones.
    fn needs_no_rest(&self, kind: Kind) -> bool {
        let mut recent = self.active.iter().map(|active| active.number).chain(self.ended.iter().copied());
        !self.space.is_exclusive(kind) && !recent.any(|number| self.space.is_exclusive(self.kind_of(number)))
    }

    /// Whether a fault of this kind may start while the active ones last.
    pub(super) fn may_overlap(&self, kind: Kind) -> bool {
        let active: Vec<Kind> = self.active.iter().map(|active| self.kind_of(active.number)).collect();
        let overlap = self.space.plan.overlap as usize;
        let mut max_active = self.space.tuning.max_active as usize;
        if self.space.limits_admin && (kind.is_admin() || active.iter().any(|other| other.is_admin())) {
            max_active = max_active.min(overlap);
        }
        if active.len() >= max_active {
            return false;
        }
        // The plan's overlap applies among the kinds that are not free.
        if !self.space.is_free(kind) && active.iter().filter(|other| !self.space.is_free(**other)).count() >= overlap {
            return false;
        }
        !(holds_threads(kind) && active.into_iter().any(holds_threads))
    }
}

/// Whether a kind stops the threads of a running node. The default plan does that only to a minority at a time.
pub(super) fn holds_threads(kind: Kind) -> bool {
    matches!(kind, Kind::Pause | Kind::Stall)
}
