//! Availability as Maelstrom defines it: operations that succeeded, divided by operations invoked.

use std::collections::BTreeMap;

use duress_checker_api::{AnomalyKind, Checker, Class, Reads, Report, Run, Settings, text};
use duress_core::history::{Operation, Outcome, Phase, Value};

use super::requests;

/// A correct node can reject this many compare-and-sets in a row by chance.
const MAX_UNLUCKY_CAS: usize = 10;

/// Checks how many operations succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Availability {
    /// The fraction of operations that must succeed, from 0 to 1.
    pub min_ok_fraction: Option<f64>,
    /// Whether each kind of operation must succeed at least once, as Jepsen's `stats` checker demands.
    pub every_function: bool,
    /// Whether final reads count. They do in the workloads for which Maelstrom has them.
    pub final_reads: bool,
}

/// Whether a kind of operation never succeeded, although a correct node would have let it.
fn never_succeeded(attempts: &[&Operation]) -> bool {
    let mismatch =
        |cas: &&Operation| cas.op.name() == "cas" && matches!(cas.error_name(), Some("error-20" | "error-22"));
    let could_match = |cas: &&&Operation| cas.op.value.as_sequence().and_then(<[Value]>::first) != Some(&Value::Nil);
    let unlucky = attempts.iter().any(mismatch) && attempts.iter().filter(could_match).count() <= MAX_UNLUCKY_CAS;
    !unlucky && attempts.iter().all(|operation| operation.outcome != Outcome::Ok)
}

impl Checker for Availability {
    fn name(&self) -> &'static str {
        "availability"
    }

    fn about(&self) -> &'static str {
        "a given fraction of operations succeeds, and every kind of operation at least once: any operations"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let counts =
            |operation: &&Operation| self.final_reads || run.phase_at(operation.invoked.index as usize) < Phase::Final;
        let mut by_function: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
        for operation in requests(run).filter(counts) {
            by_function.entry(operation.op.name()).or_default().push(operation);
        }
        let invoked: usize = by_function.values().map(Vec::len).sum();
        let ok = by_function.values().flatten().filter(|operation| operation.outcome == Outcome::Ok).count();
        let fraction = if invoked == 0 { 1.0 } else { ok as f64 / invoked as f64 };
        // Rounded down, so that one failure in many never prints as 100 %.
        let percent = |fraction: f64| (fraction * 1e4 + 1e-6).floor() / 1e2;
        let mut summary = format!("{ok} of {} succeeded ({} %)", text::count(invoked, "operation"), percent(fraction));
        summary +=
            &self.min_ok_fraction.map_or(".".into(), |minimum| format!("; {} % are required.", percent(minimum)));
        let mut violated = self.min_ok_fraction.is_some_and(|minimum| fraction < minimum);
        for (function, attempts) in by_function.iter().filter(|(_, all)| self.every_function && never_succeeded(all)) {
            let tried = text::count(attempts.len(), "attempt");
            let error = attempts[0].error_name().unwrap_or("none");
            summary += &format!(" No `{function}` succeeded in {tried} (first error: {error}).");
            violated = true;
        }
        let mut report = match (run.complete, violated) {
            (false, _) => {
                Report::unknown(self.name(), Class::Inconclusive, format!("The run is incomplete. {summary}"))
            }
            (true, true) => Report::invalid(self.name(), summary)
                .with_kind(AnomalyKind::named("too_few_successes"))
                .with_class(Class::Unavailable),
            (true, false) => Report::valid(self.name(), summary),
        };
        report.set_metric("ok_fraction", fraction);
        report.cover("operations counted", invoked, invoked);
        report
    }
}
