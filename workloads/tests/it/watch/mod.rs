//! Tests of the checker on written-out histories, and of the whole workload on a model of a change feed.

mod histories;
mod model;

use duress_checker_api::{Checker, Report, Run, Settings};
use duress_core::history::{Completion, Event, EventKind, Invocation, Op, Outcome, Process, Time, Value};
use duress_watch::WatchChecker;

/// A history in which every operation has its own process.
#[derive(Default)]
struct History(Vec<Event>);

impl History {
    fn record(&mut self, kind: EventKind) {
        self.0.push(Event { time: Time(self.0.len() as u64), kind });
    }

    /// Records an invocation, and returns a successful completion for it.
    fn invoke(&mut self, op: Op) -> Completion {
        let process = Process(self.0.len() as u64);
        self.record(EventKind::Invoke(Invocation { process, client: None, op: op.clone() }));
        Completion { process, outcome: Outcome::Ok, op, result: Value::Nil, error: None, node: None, term: None }
    }

    fn check(&self) -> Report {
        WatchChecker.check(&Run::new(&self.0, false).unwrap(), &Settings::default())
    }
}

/// The names of the reported anomalies, or else the verdict.
fn conclusion(report: &Report) -> String {
    let names = ["unexpected", "duplicated", "conflicting", "reordered", "lost"];
    let found: Vec<_> =
        names.into_iter().filter(|name| report.counts.keys().any(|kind| kind.signature() == *name)).collect();
    if report.core.is_empty() { report.verdict.to_string() } else { found.join(" ") }
}
