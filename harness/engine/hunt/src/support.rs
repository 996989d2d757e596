//! Finds the faults of a scenario that the simulator cannot model.

use duress_fault::Kind;
use duress_machine_sim::{unsupported, unsupported_effect};
use duress_scenario::{Faults, Scenario};

/// Explains why the scenario's faults, or the `extra` kinds, cannot be simulated. Returns `None` if they can.
pub fn unsupported_fault(scenario: &Scenario, extra: &[Kind]) -> Option<String> {
    let refusal = |place: &str, feature| {
        format!("{place}: the simulator does not support {feature}; run the scenario on real processes")
    };
    let own = match &scenario.faults {
        Faults::None => None,
        Faults::Scripted(faults) => {
            faults.iter().find_map(|timed| Some(refusal(&format!("fault {}", timed.number), unsupported(timed)?)))
        }
        Faults::Planned(plan) => {
            let mut effects = plan.kinds.iter().flat_map(|kind| plan.effects(*kind));
            effects.find_map(|effect| Some(refusal("faults", unsupported_effect(&effect, plan.port)?)))
        }
    };
    own.or_else(|| {
        extra.iter().find_map(|kind| match scenario.target.effects(*kind).first() {
            Some(effect) => Some(refusal("extra faults", unsupported_effect(effect, None)?)),
            None => Some(format!("the {} target does not support the {} fault", scenario.target.kind(), kind.name())),
        })
    })
}
