//! The `template-checker` checker.
//!
//! The starting point checks that every value read was also written. Replace it with your property.
//! Report an unsupported operation as `unknown`: skipping it could produce a false `valid`.

use std::collections::BTreeSet;

use duress_checker_api::{Checker, Class, Report, Run, Settings};
use duress_core::history::{Function, Outcome, Value};

/// The checkers of this crate.
pub static CHECKERS: &[&'static dyn Checker] = &[&TemplateChecker];

struct TemplateChecker;

impl Checker for TemplateChecker {
    fn name(&self) -> &'static str {
        "template-checker"
    }

    fn about(&self) -> &'static str {
        "registers: every value read was written: read, write v, cas [from to]"
    }

    fn check(&self, run: &Run<'_>, _settings: &Settings) -> Report {
        // All invoked writes, whatever their outcome.
        let mut written: BTreeSet<(Option<&Value>, &Value)> = BTreeSet::new();
        let mut reads = 0;
        for operation in run.operations.iter().filter(|operation| !operation.op.is_probe()) {
            let key = operation.op.key.as_ref();
            let value = &operation.op.value;
            match (&operation.op.f, value.as_sequence()) {
                (Function::Read | Function::Get, _) => reads += 1,
                (Function::Write | Function::Put, _) => drop(written.insert((key, value))),
                (Function::Cas, Some([_, to])) => drop(written.insert((key, to))),
                _ => {
                    let summary = format!("{} is not supported by {}.", operation.op, self.name());
                    return Report::unknown(self.name(), Class::Inconclusive, summary);
                }
            }
        }
        for operation in run.operations.iter().filter(|o| o.outcome == Outcome::Ok && o.op.f.is_read()) {
            let Some(value) = operation.result.as_ref().filter(|value| !value.is_nil()) else { continue };
            if !written.contains(&(operation.op.key.as_ref(), value)) && !operation.op.is_probe() {
                let summary = format!("{} returned {value}, which was never written.", operation.op);
                return Report::invalid(self.name(), summary);
            }
        }
        match reads {
            0 => Report::unknown(self.name(), Class::Inconclusive, "Nothing was read."),
            _ => Report::valid(self.name(), format!("All {reads} reads returned a written value.")),
        }
    }
}

#[cfg(test)]
mod tests;
