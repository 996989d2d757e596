//! Linearizability of etcd's key-value API, on the operations of its robustness reports.
//!
//! All keys share one revision counter, so the history is searched as a whole. Watches and the WAL are not examined.

mod describe;
#[cfg(test)]
mod tests;
mod wire;

use std::sync::Arc;

use duress_checker_api::values::ValueInterner;
use duress_checker_api::{Checker, Class, Deadline, Reads, Report, Run, Settings, Verdict, text};
use duress_core::history::{KnownEffect, Operation, Outcome};

use crate::checker::Linearizable;
use crate::models::etcd::messages::{Request, Response, Step};
use crate::models::etcd::revisions::Revisions;
use crate::models::etcd::store::Store;
use crate::object::{DecodedCall, Object};
use crate::search::entry::{Entries, MonitorVerdict};
use crate::search::{self, wgl};

const NAME: &str = "etcd";
const DESCRIPTION: &str =
    "etcd's key-value API as its robustness reports record it: ranges, transactions, leases, compaction";

/// How many operations of a counterexample are listed, counted from its end.
const MAX_LISTED: usize = 12;

/// The `etcd` model.
#[derive(Clone, Copy)]
pub(crate) struct Etcd;

impl Checker for Etcd {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        DESCRIPTION
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, history: &Run<'_>, settings: &Settings) -> Report {
        if let Some(summary) = missing_writes(&history.operations) {
            return Report::unknown(NAME, Class::Inconclusive, summary);
        }
        let mut report = Linearizable(Etcd).check_run(history, settings);
        match report.verdict {
            Verdict::Valid => report.explanation.push("Watches and the WAL were not examined.".into()),
            Verdict::Invalid => report.explanation = counterexample(&history.operations, &report.core),
            Verdict::Unknown => {}
        }
        report
    }
}

fn counterexample(operations: &[Operation], core: &[usize]) -> Vec<String> {
    let listed = &core[core.len().saturating_sub(MAX_LISTED)..];
    let heading = match listed.len() < core.len() {
        true => format!("The last {} of {} operations that cannot be linearized:", listed.len(), core.len()),
        false => "These operations cannot be linearized:".into(),
    };
    let lines = listed.iter().filter_map(|at| describe::operation(operations.get(*at)?));
    std::iter::once(heading).chain(lines.map(|line| format!("  {line}"))).collect()
}

/// Explains why a history is only a part of a report, if its revisions show that: it has fewer writes than revisions,
/// and is one client's, or never saw the empty store.
fn missing_writes(operations: &[Operation]) -> Option<String> {
    let revisions = || operations.iter().filter_map(|o| wire::number(o.result.as_ref()?, "Revision").ok());
    let last = revisions().max().filter(|last| *last > 1)?;
    let may_write = |operation: &&Operation| {
        let Ok(Some(request)) = wire::request(&operation.op.value) else { return false };
        let response = operation.result.as_ref().and_then(|output| wire::response(&request, output).ok());
        !is_read_only(&request, response.as_ref()) && !matches!(request, Request::LeaseGrant(_) | Request::Compact(_))
    };
    let writes = operations.iter().filter(may_write).count();
    // A client takes a new id after each error.
    let is_one_client =
        operations.windows(2).all(|two| two[0].process == two[1].process || two[0].outcome != Outcome::Ok);
    let is_partial = is_one_client || !revisions().any(|revision| revision == 1);
    (last - 1 > writes as i64 && is_partial).then(|| {
        format!(
            "The history reaches revision {last} with {}: other clients' operations are missing, or the store was not \
             empty. Check the whole report directory.",
            text::count(writes, "write")
        )
    })
}

/// Whether a request changes nothing, given its response if that is known.
fn is_read_only(request: &Request, response: Option<&Response>) -> bool {
    let reads = |steps: &[Step]| steps.iter().all(|step| matches!(step, Step::Range(_)));
    match (request, response) {
        (Request::Range(..), _) => true,
        (Request::Txn { failure, .. }, Some(Response::Done { failed: true, .. })) => reads(failure),
        (Request::Txn { success, failure, .. }, _) => reads(success) && reads(failure),
        _ => false,
    }
}

impl Object for Etcd {
    type Spec = Store;

    fn name(&self) -> &'static str {
        NAME
    }

    fn description(&self) -> &'static str {
        DESCRIPTION
    }

    fn initial(&self) -> Store {
        Store::new(true, None)
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        _: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Store>>,
    ) -> Result<(), String> {
        let Some(request) = wire::request(&operation.op.value)? else { return Ok(()) };
        let response = match known {
            KnownEffect::Happened(output) => Some(wire::response(&request, output)?),
            // A grant without an answer has no lease id that a client could use.
            _ if is_read_only(&request, None) || request == Request::LeaseGrant(0) => return Ok(()),
            _ => None,
        };
        let passive = is_read_only(&request, response.as_ref());
        calls.push(DecodedCall { op: Arc::new(request), ret: response.map(Arc::new), passive });
        Ok(())
    }

    fn monitor(&self, entries: &Entries<Store>) -> Option<MonitorVerdict> {
        Revisions::from_entries(entries).contradiction(entries)
    }

    fn looks_ahead(&self) -> bool {
        true
    }

    fn search(&self, entries: &Entries<Store>, deadline: Deadline, memory_bytes: usize, _: bool) -> search::Outcome {
        let reads_past = entries.iter().any(|entry| matches!(*entry.op, Request::Range(_, 1..)));
        let known = Revisions::from_entries(entries);
        // The search counts a state as a few hundred bytes. A store adds about 100 for each key.
        let memory_bytes = memory_bytes / (known.largest_range.clamp(16, 1024) as usize / 4);
        wgl::search_until(Store::new(reads_past, Some(Arc::new(known))), entries, deadline, memory_bytes)
    }
}
