//! Derives faults from the [`Tolerance`] that a target declares.

use std::time::Duration;

use duress_core::plugin::{OptionError, Tolerance};
use duress_core::seed::{Decision, Seed};
use duress_fault::{Effect, Fault, Kind, Plan, Selector, TimedFault};

use super::Faults;
use super::single::MAX_FAULTS;
use crate::Target;

/// The start of the first fault, unless the run is very short.
const FIRST_FAULT: Duration = Duration::from_millis(500);

impl Faults {
    /// The faults of a scenario without a `faults` key: the default plan or, for a target that assumes synchrony, a
    /// script of its tolerated faults in turn. That script is empty if the target tolerates none.
    pub fn default_for(target: &Target, time: Duration) -> Faults {
        if !target.facts().synchronous {
            return Faults::Planned(target.complete_plan(Plan::default()));
        }
        let kinds = target.tolerated_faults();
        let mut faults = Vec::new();
        let mut at = FIRST_FAULT.min(time / 4);
        for (number, (kind, longest)) in (1..=MAX_FAULTS as u64).zip(kinds.iter().cycle()) {
            let duration = (*longest).min(time / 2);
            if number > 1 && at + duration + target.recovery_time() > time {
                break;
            }
            let fault = target.tolerated_fault(*kind, Seed(0).decide(&[number]));
            faults.extend(fault.map(|fault| TimedFault::new(number, whole_millis(at), whole_millis(duration), fault)));
            at += target.time_to_next_fault(duration);
        }
        Faults::Scripted(faults)
    }
}

fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

impl Target {
    fn tolerance(&self) -> Option<Tolerance> {
        self.plugin.tolerance(self.options())
    }

    fn recovery_time(&self) -> Duration {
        self.tolerance().map_or(Duration::ZERO, |tolerance| tolerance.recovery)
    }

    /// The kinds of faults that the target tolerates one at a time, each with its longest duration.
    pub fn tolerated_faults(&self) -> Vec<(Kind, Duration)> {
        let declared = self.tolerance().into_iter().flat_map(|tolerance| tolerance.faults);
        declared.filter_map(|(name, longest)| Some((self.single_node_kind(name).ok()?, longest))).collect()
    }

    /// Refuses a tolerance with a fault that no run would inject.
    pub(crate) fn check_tolerance(&self) -> Result<(), OptionError> {
        for (name, _) in self.tolerance().into_iter().flat_map(|tolerance| tolerance.faults) {
            self.single_node_kind(name).map_err(|reason| {
                OptionError::new(&[], format!("the target {} tolerates `{name}`, which {reason}", self.kind()))
            })?;
        }
        Ok(())
    }

    fn single_node_kind(&self, name: &str) -> Result<Kind, &'static str> {
        let kind = Kind::named(duress_core::migration::names::current(name)).ok_or("is not a kind of fault")?;
        match self.effects(kind).first() {
            Some(Effect::Hosts(_) | Effect::Admin(_)) => Ok(kind),
            Some(Effect::Links(_)) => Err("is a fault of the network, not of one node"),
            None => Err("cannot be planned for this target"),
        }
    }

    /// The time from the start of a tolerated fault to the earliest start of the next. A fault without a duration, such
    /// as the replacement of a node, counts as a departure and a join.
    #[doc(hidden)]
    pub fn time_to_next_fault(&self, duration: Duration) -> Duration {
        self.recovery_time() + if duration.is_zero() { self.recovery_time() } else { duration }
    }

    /// A fault of a [tolerated](Self::tolerated_faults) kind on one node. `choice` picks the node if some are exempt.
    #[doc(hidden)]
    pub fn tolerated_fault(&self, kind: Kind, choice: Decision) -> Option<Fault> {
        let facts = self.facts();
        let selector = match self.tolerance()?.includes_helpers || facts.serving_nodes() == facts.nodes() {
            true => Selector::One,
            false => Selector::Names(vec![choice.pick(&facts.names()[..facts.serving_nodes().into()])?.clone()]),
        };
        match self.effects(kind).into_iter().next()? {
            Effect::Hosts(effect) => Some(Fault::Hosts { selector, effect }),
            Effect::Admin(effect) => Some(Fault::Admin { selector, effect }),
            Effect::Links(_) => None,
        }
    }
}
