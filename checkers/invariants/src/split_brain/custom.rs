//! Split brain under operations that a scenario defines.
//!
//! Two leaders may both serve reads, so the verdict depends on which operations update. An operation whose effect is
//! neither declared nor evident from its name never proves a violation. But if it would as an update, the run cannot be
//! valid either.

use std::collections::BTreeMap;

use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Obligation, Report, Run, Settings, Verdict};
use duress_core::history::{Function, OpRef};

use super::{SplitBrain, is_mutation};

/// [`SplitBrain`] for a scenario with custom operations.
#[derive(Clone, Debug)]
pub struct CustomSplitBrain {
    /// Whether each custom operation is an update; `None` if the scenario does not say.
    pub updates: BTreeMap<&'static str, Option<bool>>,
}

impl CustomSplitBrain {
    fn is_update(&self, op: OpRef<'_>, if_unknown: bool) -> bool {
        match self.updates.get(op.name()) {
            Some(Some(declared)) => *declared,
            Some(None) if matches!(op.f, Function::Other(_)) => is_mutation(op) || if_unknown,
            _ => is_mutation(op),
        }
    }
}

impl Checker for CustomSplitBrain {
    fn name(&self) -> &'static str {
        SplitBrain.name()
    }

    fn about(&self) -> &'static str {
        SplitBrain.about()
    }

    fn obligations(&self) -> Vec<Obligation> {
        [SplitBrain.obligations(), vec![Obligation::EffectsDeclared]].concat()
    }

    fn finds_violations_without_operations(&self) -> bool {
        true
    }

    fn is_linear(&self) -> bool {
        true
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        let report = SplitBrain.check_leaders(run, &|op| self.is_update(op, false));
        let may_differ = report.verdict == Verdict::Valid && self.updates.values().any(Option::is_none);
        let worst = may_differ.then(|| SplitBrain.check_leaders(run, &|op| self.is_update(op, true)));
        let shortfall = worst
            .filter(|worst| worst.verdict != Verdict::Valid)
            .map(|worst| format!("The run shows split brain if its custom operations are updates. {}", worst.summary));
        report.with(Evidence::new(Obligation::EffectsDeclared, shortfall))
    }
}
