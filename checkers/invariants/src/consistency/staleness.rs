//! Measures the staleness of reads on registers with unique writes.
//!
//! A write *definitely overwrote* a value before a read if it was invoked after the value's write succeeded and
//! completed before the read was invoked. Such a read is *stale*:
//!
//! - in time: from the first definite overwrite to the read's invocation, without using the target's clocks (a lower
//!   bound on the Δ of Golab, Li and Shah, *Analyzing Consistency Properties for Fun and Profit*, PODC 2011);
//! - in versions: the number of such writes.
//!
//! **k-atomicity** (Aiyer, Alvisi and Bazzi, DISC 2005): in some order consistent with real time, every read returns
//! one of the last *k* writes; *k* = 1 is linearizability. `k_at_least` is the maximum version staleness plus one.
//! `k_at_most` is the *k* of the order with the latest possible writes and earliest possible reads, and is omitted if
//! there is a cas. Equal bounds determine *k*. (Deciding *k* = 2 exactly needs the zones of Gibbons and Korach; no fast
//! algorithm is known for larger *k*.) O(n log n).
//!
//! The only violations are reads that no *k* allows: the value was never written, or its write began after the read
//! completed.

use std::collections::BTreeMap;

use duress_checker_api::{AnomalyKind, Run, Settings, Table, text};

use super::versions::RegisterHistory;
use crate::describe::{self, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{end, nanos};
use crate::prefix_sums::FenwickTree;

pub(crate) const STALENESS: InvariantChecker = InvariantChecker {
    name: "staleness",
    description: "measures stale reads and k-atomicity: read, write v, cas [from to], with unique values",
    check,
};

/// Maximum number of stale reads listed.
const MAX_LISTED: usize = 10;

/// A stale read.
struct StaleRead {
    read: usize,
    versions: usize,
    nanos: Option<u64>,
    /// The first write that definitely overwrote the value read.
    by: usize,
}

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let versions = RegisterHistory::read(history, &settings.initial)?;
    let mut findings = Findings::default();
    versions.report_thin_air(&mut findings);
    let mut stale = Vec::new();
    let mut at_most = Some(1);
    for register in versions.split() {
        report_future_reads(&register, &mut findings);
        stale.extend(stale_reads(&register).into_iter().map(|s| StaleRead {
            read: register.operation(s.read),
            by: register.operation(s.by),
            ..s
        }));
        at_most = at_most.zip(k_at_most(&register)).map(|(max_k, k)| max_k.max(k));
    }
    stale.sort_by_key(|stale| (std::cmp::Reverse((stale.versions, stale.nanos)), stale.read));
    let at_least = stale.first().map_or(1, |stale| stale.versions + 1);
    let describe_at = |at: usize| describe::describe_op(&history.operations[at]);
    for stale in stale.iter().take(MAX_LISTED) {
        let age = stale.nanos.map_or(String::new(), |n| format!(" {}", text::span(std::time::Duration::from_nanos(n))));
        let by = describe_at(stale.by);
        let versions = text::count(stale.versions, "version");
        findings.remarks.push(format!(
            "{} was stale by {versions}: {by} overwrote the value{age} before the read began.",
            describe_at(stale.read)
        ));
    }
    let mut by_versions: BTreeMap<usize, usize> = Default::default();
    for stale in &stale {
        *by_versions.entry(stale.versions).or_default() += 1;
    }
    findings.metric("stale_reads", stale.len());
    findings.metric("most_versions", at_least - 1);
    findings.metric("k_at_least", at_least);
    if let Some(max_k) = at_most {
        findings.metric("k_at_most", max_k);
    }
    findings.latencies(
        "age of stale reads",
        ["stale_p50_ms", "stale_p99_ms", "stale_max_ms"],
        stale.iter().filter_map(|s| s.nanos).collect(),
    );
    if !by_versions.is_empty() {
        findings.tables.push(Table {
            title: "Stale reads".into(),
            columns: ["versions behind", "reads"].map(Into::into).into(),
            rows: by_versions.iter().map(|(versions, reads)| vec![versions.to_string(), reads.to_string()]).collect(),
        });
    }
    let k = match at_most {
        Some(max_k) if max_k == at_least => format!("k = {max_k}"),
        Some(max_k) => format!("k between {at_least} and {max_k}"),
        None => format!("k at least {at_least}"),
    };
    Ok(versions.finish(findings, &format!("measured, {} definitely stale; {k}", stale.len())))
}

/// Reports reads that completed before their source write was invoked.
fn report_future_reads(versions: &RegisterHistory<'_>, findings: &mut Findings) {
    for (at, access) in versions.accesses.iter().enumerate() {
        let Some(source) = access.source else { continue };
        let read = op(versions, at);
        let write = op(versions, source);
        if end(read) < write.invoked.index {
            let key = of_key(versions.keys[access.key]);
            let description = versions.describe(at);
            let wrote = versions.describe(source);
            let core = vec![access.operation, versions.operation(source)];
            findings.add_violation(
                AnomalyKind::Unexpected,
                format!("A read{key} completed before the write of its value began: {description}, and {wrote}."),
                core,
            );
        }
    }
}

fn op<'v>(versions: &'v RegisterHistory<'_>, access: usize) -> &'v duress_core::history::Operation {
    &versions.history.operations[versions.operation(access)]
}

/// The completion index of a successful access, otherwise `u64::MAX`.
fn completion(versions: &RegisterHistory<'_>, access: usize) -> u64 {
    let operation = op(versions, access);
    if operation.outcome == duress_core::history::Outcome::Ok { end(operation) } else { u64::MAX }
}

/// The stale reads of one register.
fn stale_reads(versions: &RegisterHistory<'_>) -> Vec<StaleRead> {
    // Successful writes in completion order. A read's staleness is the number of writes that completed before it began,
    // minus those that began before its source completed.
    let mut writes: Vec<(u64, u64, usize)> = versions
        .accesses
        .iter()
        .enumerate()
        .filter(|(_, access)| access.write.is_some())
        .map(|(at, _)| (completion(versions, at), op(versions, at).invoked.index, at))
        .filter(|(end, ..)| *end != u64::MAX)
        .collect();
    writes.sort_unstable();
    // Suffix minima: the first write to complete among those invoked after each position.
    let mut by_start: Vec<(u64, u64, usize)> = writes.iter().map(|(end, start, at)| (*start, *end, *at)).collect();
    by_start.sort_unstable();
    let mut earliest: Vec<(u64, usize)> = by_start.iter().map(|(_, end, at)| (*end, *at)).collect();
    for at in (1..earliest.len()).rev() {
        earliest[at - 1] = earliest[at - 1].min(earliest[at]);
    }
    let mut stale: Vec<StaleRead> = Vec::new();
    // (source completion, read invocation, index into `stale`)
    let mut queries: Vec<(u64, u64, usize)> = Vec::new();
    for (at, access) in versions.accesses.iter().enumerate().filter(|(_, access)| access.read.is_some()) {
        let began = op(versions, at).invoked.index;
        // The initial value precedes every write.
        let since = access.source.map_or(0, |source| completion(versions, source));
        let from = match access.source {
            Some(_) => by_start.partition_point(|(start, ..)| *start <= since),
            None => 0,
        };
        let Some((end, by)) = earliest.get(from).copied().filter(|(end, _)| *end < began) else { continue };
        let overwritten = op(versions, by).completed.filter(|moment| moment.index == end).and_then(|m| m.time_ns);
        let nanos = nanos(overwritten, op(versions, at).invoked.time_ns);
        queries.push((access.source.map_or(0, |_| since + 1), began, stale.len()));
        stale.push(StaleRead { read: at, versions: 0, nanos, by });
    }
    // Count writes with start ≥ `since` and end < `began`: insert them in completion order into a prefix-sum tree
    // indexed by start.
    queries.sort_unstable_by_key(|(_, began, _)| *began);
    let mut counts = FenwickTree::new(by_start.len());
    let mut inserted = 0;
    for (since, began, number) in queries {
        while inserted < writes.len() && writes[inserted].0 < began {
            let (end, start, at) = writes[inserted];
            counts.add(by_start.partition_point(|entry| *entry < (start, end, at)));
            inserted += 1;
        }
        stale[number].versions = inserted - counts.before(by_start.partition_point(|(start, ..)| *start < since));
    }
    stale
}

/// The k of the order with the latest possible writes and earliest possible reads. `None` if an access both reads and
/// writes, since it must take effect at a single point.
fn k_at_most(versions: &RegisterHistory<'_>) -> Option<usize> {
    if versions.accesses.iter().any(|access| access.read.is_some() && access.write.is_some()) {
        return None;
    }
    // A write comes no later than its own end and the end of every read of it.
    let mut point: Vec<u64> = (0..versions.accesses.len()).map(|at| completion(versions, at)).collect();
    for (at, access) in versions.accesses.iter().enumerate() {
        if let Some(source) = access.source {
            point[source] = point[source].min(completion(versions, at));
        }
    }
    let mut writes: Vec<(u64, usize)> = versions
        .accesses
        .iter()
        .enumerate()
        .filter(|(_, a)| a.write.is_some())
        .map(|(at, _)| (point[at], at))
        .collect();
    writes.sort_unstable();
    let position: std::collections::HashMap<usize, usize> =
        writes.iter().enumerate().map(|(n, (_, at))| (*at, n)).collect();
    let mut max_k = 1;
    for (at, access) in versions.accesses.iter().enumerate().filter(|(_, access)| access.read.is_some()) {
        let began = op(versions, at).invoked.index;
        let before = writes.partition_point(|(point, _)| *point < began);
        let shown = access.source.and_then(|source| position.get(&source)).map_or(0, |n| n + 1);
        max_k = max_k.max((before + 1).saturating_sub(shown));
    }
    Some(max_k)
}
