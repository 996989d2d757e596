//! Linearizability of etcd's key-value API, on the operations of its robustness reports.
//!
//! All keys share one revision counter, so the history is searched as a whole. Watches and the WAL are not examined.

mod store;
mod wire;

use std::sync::Arc;

use duress_history::Outcome;
use duress_history::formats::{Known, Operation};

use self::store::{Request, Response, Step, Store};
use super::forward;
use super::object::{Call, Entries, Linearizable, Object};
use super::values::Values;
use crate::budget::Deadline;
use crate::{Class, Judge, Report, Run, Settings, wgl};

const NAME: &str = "etcd";
const ABOUT: &str =
    "etcd's key-value API as its robustness reports record it: ranges, transactions, leases, compaction";

/// The `etcd` model.
pub(crate) struct Etcd;

impl Judge for Etcd {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        ABOUT
    }

    fn judge(&self, history: &Run<'_>, settings: &Settings) -> Report {
        match missing_writes(&history.operations) {
            Some(summary) => Report::unknown(NAME, Class::Inconclusive, summary),
            None => Linearizable(Etcd).judge(history, settings),
        }
    }
}

/// Explains why a history is only a part of a report, if its revisions show that: it has fewer writes than revisions,
/// and is one client's, or never saw the empty store.
fn missing_writes(operations: &[Operation]) -> Option<String> {
    let revisions = || operations.iter().filter_map(|o| wire::number(o.result.as_ref()?, "Revision").ok());
    let last = revisions().max().filter(|last| *last > 1)?;
    let requests = operations.iter().filter_map(|o| wire::request(&o.op.value).ok().flatten());
    let writes = requests.filter(|request| !only_reads(request, None)).count();
    // A client takes a new id after each error.
    let is_one_client =
        operations.windows(2).all(|two| two[0].process == two[1].process || two[0].outcome != Outcome::Ok);
    let is_partial = is_one_client || !revisions().any(|revision| revision == 1);
    (last - 1 > writes as i64 && is_partial).then(|| {
        format!(
            "The history reaches revision {last} with {}: other clients' operations are missing, or the store was not \
             empty. Check the whole report directory.",
            crate::words::count(writes, "write")
        )
    })
}

/// Whether a request changes nothing, given its response if that is known.
fn only_reads(request: &Request, response: Option<&Response>) -> bool {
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

    fn about(&self) -> &'static str {
        ABOUT
    }

    fn initial(&self) -> Store {
        Store::new(true)
    }

    fn calls(
        &self,
        operation: &Operation,
        known: Known<'_>,
        _: &mut Values,
        calls: &mut Vec<Call<Store>>,
    ) -> Result<(), String> {
        let Some(request) = wire::request(&operation.op.value)? else { return Ok(()) };
        let response = match known {
            Known::Happened(output) => Some(wire::response(&request, output)?),
            // A grant without an answer has no lease id that a client could use.
            _ if only_reads(&request, None) || request == Request::LeaseGrant(0) => return Ok(()),
            _ => None,
        };
        let passive = only_reads(&request, response.as_ref());
        calls.push(Call { op: Arc::new(request), ret: response.map(Arc::new), passive });
        Ok(())
    }

    fn search(&self, entries: &Entries<Store>, deadline: Deadline, memory_bytes: usize, certify: bool) -> wgl::Outcome {
        let reads_past = entries.iter().any(|entry| matches!(*entry.op, Request::Range(_, 1..)));
        forward::either(Store::new(reads_past), entries, deadline, memory_bytes, certify)
    }
}

#[cfg(test)]
mod tests;
