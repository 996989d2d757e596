//! The `collections` workload inserts unique elements under a few keys, and lists them. Duplicates are allowed.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::{Outcome, Value};
use duress_core::plugin::{self, Opt, Shrink};
use duress_workload_api::{FinalOp, ModelWorkload};

use crate::balance::{self, MAX_LOAD};
use crate::definition::{Definition, ModelCheck, Progress, keyed_op, rate};
use crate::findings::{Entry, Findings, Unreadable, invoked, member_count, succeeded};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "collections",
    description: "inserts elements into collections; no acknowledged element may be lost",
    options: &[
        Opt::concurrency(),
        rate(50.0),
        Opt::ops(),
        Opt::integer("keys", 1..=10_000, 4, "Number of collections.").shrunk(Shrink::Few),
        Opt::flag("inspect", false, "Whether each replica is read at the end. All must be equal and complete.")
            .or("true if supported", |draft| plugin::Value::Flag(draft.serves("inspect"))),
        Opt::flag("fresh_reads", true, "Whether every read must contain the elements acknowledged before it.")
            .or("false if the target supports `inspect`", |draft| plugin::Value::Flag(!draft.serves("inspect"))),
        MAX_LOAD,
    ],
    functions: &["insert", "list", "inspect"],
    next: |progress, draw| {
        let key = draw.decide(0).below(progress.options.integer("keys"));
        if draw.decide(1).chance(0.5) {
            keyed_op("insert", key, draw.unique)
        } else {
            keyed_op("list", key, Value::Nil)
        }
    },
    finale,
    property: "collections",
    check: |run, options| {
        let findings = check(run, options.flag("fresh_reads"), options.flag("inspect"))?;
        balance::check(run, options, findings)
    },
    limit: None,
    model: |options| options.is_none_or(|options| options.flag("fresh_reads")).then_some(MODEL),
};

const MODEL: ModelWorkload = ModelWorkload {
    names: &["insert", "list"],
    usual: ["insert", "list"],
    op: |name, number, _| match name {
        "insert" => keyed_op("insert", 0, number as u64),
        _ => keyed_op("list", 0, Value::Nil),
    },
    promise: "a read contains the elements acknowledged before it",
    broken: "A read lacks an acknowledged element",
    checker: &ModelCheck(|run| check(run, true, false)),
};

fn finale(progress: &Progress) -> Vec<FinalOp> {
    let keys = progress.options.integer("keys");
    let mut reads = progress.on_each_key("list", (0..keys).map(Value::from));
    let inspected = keys.max(balance::sample(&progress.options));
    for node in (0..progress.nodes).filter(|_| progress.options.flag("inspect")) {
        reads.extend((0..inspected).map(|key| FinalOp { node, op: keyed_op("inspect", key, Value::Nil) }));
    }
    reads
}

fn check(run: &Run<'_>, has_fresh_reads: bool, inspects: bool) -> Result<Findings, Unreadable> {
    // The insertions that may have taken effect, by key and element.
    let mut inserts: BTreeMap<i64, BTreeMap<i64, Entry<'_>>> = BTreeMap::new();
    for insert in invoked(run, "insert").into_iter().filter(|insert| insert.operation.outcome != Outcome::Fail) {
        inserts.entry(insert.key()?).or_default().insert(insert.argument()?, insert);
    }
    let mut findings = Findings::default();
    let mut read_back = BTreeSet::new();
    let mut reported = BTreeSet::new();
    let mut replicas: BTreeMap<i64, (BTreeSet<i64>, Entry<'_>)> = BTreeMap::new();
    let none = BTreeMap::new();
    let copies = succeeded(run, "inspect").into_iter().filter(|copy| !copy.result().is_nil());
    // The final reads come first, so that a lost element is not reported as a stale read.
    let mut reads: Vec<Entry<'_>> = succeeded(run, "list").into_iter().chain(copies).collect();
    reads.sort_by_key(|read| !read.is_final);
    for read in reads {
        let key = read.key()?;
        let node = read.node();
        let elements: BTreeSet<i64> = read.integers(Some(read.result()))?.into_iter().collect();
        let inserts = inserts.get(&key).unwrap_or(&none);
        for element in
            elements.iter().filter(|element| !inserts.contains_key(element) && reported.insert((key, **element)))
        {
            findings.violation(
                AnomalyKind::Unexpected,
                format!("Collection {key} contains {element} on {node}, which was never inserted."),
                &[read],
            );
        }
        let is_due =
            |insert: &Entry<'_>| insert.operation.outcome == Outcome::Ok && run.precedes(insert.index, read.index);
        let due = inserts.iter().filter(|(_, insert)| (read.is_final || has_fresh_reads) && is_due(insert));
        let missing: Vec<_> =
            due.filter(|(element, _)| !elements.contains(element) && reported.insert((key, **element))).collect();
        if let Some((element, insert)) = missing.first() {
            let subject = match read.operation.op.name() {
                "inspect" => format!("The replica of collection {key} on {node}"),
                _ if read.is_final => format!("The final read of collection {key} via {node}"),
                _ => format!("A stale read of collection {key} via {node}"),
            };
            let missing = count(missing.len(), "acknowledged element");
            let kind = if read.is_final { AnomalyKind::Lost } else { AnomalyKind::Stale };
            findings.violation(kind, format!("{subject} lacks {missing}, such as {element}."), &[**insert, read]);
        }
        read_back.extend(read.is_final.then_some(key));
        if read.is_final && read.operation.op.name() == "inspect" {
            let (expected, first) = replicas.entry(key).or_insert((elements.clone(), read));
            if *expected != elements {
                let description =
                    format!("The replicas of collection {key} on {} and {node} did not converge.", first.node());
                findings.violation(AnomalyKind::named("diverged"), description, &[*first, read]);
            }
        }
    }
    findings.cover(
        "collections read back",
        inserts.keys().filter(|key| read_back.contains(key)).count(),
        inserts.len(),
    );
    if inspects {
        // The number of final operations is limited, so the missing ones may never have been invoked. A request that
        // fails over to another node inspects that node's copy twice.
        let finals = succeeded(run, "inspect").into_iter().filter(|copy| copy.is_final);
        let copies = finals.filter_map(|copy| Some((copy.key().ok()?, copy.node())));
        let copies: BTreeSet<_> = copies.filter(|(key, _)| inserts.contains_key(key)).collect();
        findings.cover("copies inspected", copies.len(), inserts.len() * member_count(run));
    }
    let acknowledged = count(succeeded(run, "insert").len(), "acknowledged element");
    let fresh = if has_fresh_reads { ", and no read was stale" } else { "" };
    findings.conclude(format!("None of {acknowledged} was lost{fresh}."))
}
