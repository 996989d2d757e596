//! The frozen-checker judge: from a history to a verdict.
//!
//! As it is made it says whether every value that was read had been written. Replace that by your rule.
//! Whatever has no meaning for a judge is told, never passed over: a dropped operation is a false `valid`.

use std::collections::BTreeSet;

use duress_checkers::{Class, Judge, Report, Run, Settings};
use duress_history::{Function, Outcome, Value};

/// The judges of this crate.
pub static JUDGES: &[&'static dyn Judge] = &[&FrozenChecker];

struct FrozenChecker;

impl Judge for FrozenChecker {
    fn name(&self) -> &'static str {
        "frozen-checker"
    }

    fn about(&self) -> &'static str {
        "registers: no read gives what nobody wrote: read, write v, cas [from to]"
    }

    fn judge(&self, run: &Run<'_>, _settings: &Settings) -> Report {
        // Everything that was asked for, whether or not anybody knows that it happened.
        let mut written: BTreeSet<(Option<&Value>, &Value)> = BTreeSet::new();
        let mut reads = 0;
        for operation in run.operations.iter().filter(|operation| !operation.op.is_probe()) {
            let (key, value) = (operation.op.key.as_ref(), &operation.op.value);
            match (&operation.op.f, value.as_sequence()) {
                (Function::Read | Function::Get, _) => reads += 1,
                (Function::Write | Function::Put, _) => drop(written.insert((key, value))),
                (Function::Cas, Some([_, to])) => drop(written.insert((key, to))),
                _ => {
                    let summary = format!("{} has no meaning for {}.", operation.op, self.name());
                    return Report::unknown(self.name(), Class::Inconclusive, summary);
                }
            }
        }
        for operation in run.operations.iter().filter(|o| o.outcome == Outcome::Ok && o.op.f.reads()) {
            let Some(value) = operation.result.as_ref().filter(|value| !value.is_nil()) else { continue };
            if !written.contains(&(operation.op.key.as_ref(), value)) && !operation.op.is_probe() {
                let summary = format!("{} gave {value}, which nobody wrote.", operation.op);
                return Report::invalid(self.name(), summary);
            }
        }
        match reads {
            0 => Report::unknown(self.name(), Class::Inconclusive, "Nothing was read."),
            _ => Report::valid(self.name(), format!("All of {reads} reads gave what had been written.")),
        }
    }
}
