//! etcd operations as short lines for reports; their JSON is mostly empty fields.

use duress_core::history::Operation;

use super::wire;
use crate::models::etcd::messages::{Condition, Content, Pair, Range, Request, Response, Step, StepResult};

/// How many keys of a range are listed.
const MAX_PAIRS: usize = 10;

/// `client 9, called at 3026224: put("k", "a") -> revision 3`. The call time is the record's `Call`.
pub(super) fn operation(operation: &Operation) -> Option<String> {
    let request = wire::request(&operation.op.value).ok()??;
    let result = match &operation.result {
        Some(output) => response(&wire::response(&request, output).ok()?),
        None => "unknown".into(),
    };
    let client = operation.process.0;
    let call = operation.invoked.time_ns?;
    Some(format!("client {client}, called at {call}: {} -> {result}", self::request(&request)))
}

fn request(request: &Request) -> String {
    let steps = |steps: &[Step]| join(steps.iter().map(step));
    match request {
        Request::Range(options, ..=0) => range(options),
        Request::Range(options, revision) => format!("{} at revision {revision}", range(options)),
        Request::Txn { conditions, success, .. } if conditions.is_empty() => steps(success),
        Request::Txn { conditions, success, failure } => {
            let otherwise = if failure.is_empty() { String::new() } else { format!(" else {}", steps(failure)) };
            format!("if {} then {}{otherwise}", join(conditions.iter().map(condition)), steps(success))
        }
        Request::LeaseGrant(lease) => format!("grant({lease})"),
        Request::LeaseRevoke(lease) => format!("revoke({lease})"),
        Request::Compact(revision) => format!("compact({revision})"),
    }
}

fn condition(condition: &Condition) -> String {
    match condition {
        Condition::ModRevision(key, revision) => format!("mod_revision({key:?}) == {revision}"),
        Condition::Version(key, version) => format!("version({key:?}) == {version}"),
    }
}

fn step(step: &Step) -> String {
    match step {
        Step::Range(options) => range(options),
        Step::Put(key, value, 0) => format!("put({key:?}, {})", content(value)),
        Step::Put(key, value, lease) => format!("put({key:?}, {}, lease {lease})", content(value)),
        Step::Delete(key) => format!("delete({key:?})"),
    }
}

fn range(Range { start, end, .. }: &Range) -> String {
    if end.is_empty() { format!("get({start:?})") } else { format!("range({start:?}, {end:?})") }
}

fn content((text, hash): &Content) -> String {
    if *hash == 0 { format!("{text:?}") } else { format!("hash {hash}") }
}

fn response(response: &Response) -> String {
    match response {
        Response::Done { revision, failed, results } => {
            let failed = failed.then(|| "condition failed".to_string());
            join(failed.into_iter().chain(results.iter().flat_map(result)).chain([format!("revision {revision}")]))
        }
        Response::CompactionDone => "ok".into(),
        Response::Compacted => "compacted".into(),
        Response::FutureRevision => "future revision".into(),
        Response::LeaseNotFound | Response::RuledOut => "error".into(),
    }
}

fn result(StepResult { pairs, count, deleted }: &StepResult) -> Vec<String> {
    let pair = |pair: &Pair| format!("{:?} = {} @{}", pair.key, content(&pair.content), pair.mod_revision);
    let mut parts: Vec<String> = pairs.iter().take(MAX_PAIRS).map(pair).collect();
    parts.extend((*count != parts.len() as i64).then(|| format!("count {count}")));
    parts.extend((*deleted != 0).then(|| format!("deleted {deleted}")));
    parts
}

fn join(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}
