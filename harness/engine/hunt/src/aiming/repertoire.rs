//! The faults that a guided search may aim freely, without exceeding the scenario's fault model.

use duress_fault::{Grudge, Kind, Selector};
use duress_scenario::{Faults, Scenario};

use crate::ExtraFaults;

/// The kinds that may hit any nodes or links at any time. All other faults follow the scenario's plan or script.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repertoire {
    /// The kinds, in a fixed order.
    pub kinds: Vec<Kind>,
}

const AIMABLE: [Kind; 7] =
    [Kind::Partition, Kind::Delay, Kind::Kill, Kind::PowerLoss, Kind::Pause, Kind::SlowDisk, Kind::ClockRate];

impl Repertoire {
    /// A kind qualifies if it is an additional one, or if the plan already allows its worst case. Without additional
    /// kinds, faults overlap only as the plan says, so no kind qualifies.
    pub fn new(scenario: &Scenario, extras: &ExtraFaults) -> Repertoire {
        let may_overlap = !extras.kinds.is_empty() && !scenario.target.facts().synchronous;
        let plan = match &scenario.faults {
            Faults::Planned(plan) if may_overlap && !plan.keep_majority => Some(plan),
            _ => None,
        };
        let cuts = plan.is_some_and(|plan| {
            plan.kinds.contains(&Kind::Partition) && plan.grudges.contains(&Grudge::RandomAsymmetric)
        });
        let planned = |kind, selector| {
            plan.is_some_and(|plan| plan.kinds.contains(&kind) && plan.victims(kind).contains(&selector))
        };
        let qualifies = |kind: &Kind| match kind {
            _ if may_overlap && extras.kinds.contains(kind) => true,
            Kind::Partition => cuts,
            // A short partition delays the messages of a connection too.
            Kind::Delay => cuts && !extras.requested,
            Kind::Kill | Kind::PowerLoss => planned(*kind, Selector::All),
            Kind::Pause => planned(*kind, Selector::One),
            _ => false,
        };
        Repertoire { kinds: AIMABLE.into_iter().filter(qualifies).collect() }
    }

    /// Whether any of the kinds disturbs a cluster. The drift of clocks only accompanies other faults.
    pub(crate) fn disrupts(&self) -> bool {
        self.kinds.iter().any(|kind| *kind != Kind::ClockRate)
    }
}
