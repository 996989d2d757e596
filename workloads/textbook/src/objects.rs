//! The `objects` workload stores each key once, and fetches acknowledged keys.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::Value;
use duress_core::plugin::{self, Opt};
use duress_workload_api::ModelWorkload;

use crate::definition::{Definition, ModelCheck, keyed_op, rate};
use crate::findings::{Entry, Findings, Unreadable, succeeded};
use crate::redundancy::{self, HOLDINGS};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "objects",
    description: "stores immutable objects; each acknowledged one must be found intact",
    options: &[
        Opt::concurrency(),
        rate(50.0),
        Opt::ops(),
        Opt::flag("early_fetches", true, "Whether clients also fetch during the main phase, and not only at the end."),
        Opt::flag(
            HOLDINGS,
            false,
            "Whether each node lists its keys at the end. Every object must have all its copies.",
        )
        .or("true if supported", |draft| plugin::Value::Flag(draft.serves(HOLDINGS))),
    ],
    functions: &["store", "fetch", HOLDINGS],
    next: |progress, draw| match progress.key_to_read(draw).filter(|_| progress.options.flag("early_fetches")) {
        Some(key) => keyed_op("fetch", key, Value::Nil),
        None => keyed_op("store", draw.unique, draw.decide(2).below(1_000_000)),
    },
    finale: |progress| {
        let holdings = if progress.options.flag(HOLDINGS) { progress.on_each_node(HOLDINGS) } else { Vec::new() };
        [holdings, progress.on_each_key("fetch", progress.written.iter().cloned())].concat()
    },
    property: "durability",
    check: |run, options| check(run, options.flag(HOLDINGS)),
    limit: None,
    model: |_| {
        Some(ModelWorkload {
            names: &["store", "fetch"],
            usual: ["store", "fetch"],
            op: |name, _, _| if name == "store" { keyed_op("store", 0, 7) } else { keyed_op("fetch", 0, Value::Nil) },
            promise: "an acknowledged object is found",
            broken: "An acknowledged object was not found",
            checker: &ModelCheck(|run| check(run, false)),
        })
    },
};

fn check(run: &Run<'_>, counts_copies: bool) -> Result<Findings, Unreadable> {
    let mut stores = BTreeMap::new();
    for store in succeeded(run, "store") {
        // A second value for a key would make the expected result ambiguous.
        let first: Entry<'_> = *stores.entry(store.key()?).or_insert(store);
        store.require((first.operation.op.value == store.operation.op.value).then_some(()))?;
    }
    let mut findings = Findings::default();
    let mut read_back = BTreeSet::new();
    let mut reported = BTreeSet::new();
    for fetch in succeeded(run, "fetch") {
        let key = fetch.key()?;
        let Some(store) = stores.get(&key).filter(|store| run.precedes(store.index, fetch.index)) else { continue };
        read_back.extend(fetch.is_final.then_some(key));
        let stored = &store.operation.op.value;
        let node = fetch.node();
        if fetch.result() != stored && reported.insert(key) {
            let (kind, description) = match fetch.result() {
                Value::Nil => {
                    (AnomalyKind::Lost, format!("Object {key} was acknowledged, but {node} did not find it."))
                }
                other => (
                    AnomalyKind::named("corrupt"),
                    format!("Object {key} is corrupt: {stored} was stored, but {node} returned {other}."),
                ),
            };
            findings.violation(kind, description, &[*store, fetch]);
        }
    }
    let copies = match counts_copies.then(|| redundancy::check(run, &stores, &mut findings)).transpose()? {
        Some(true) => " Each has all its copies.",
        Some(false) => " Copies were not counted, because the history has no holdings.",
        None => "",
    };
    findings.cover("objects read back", read_back.len(), stores.len());
    findings
        .conclude(format!("Every fetch returned the stored object; {} checked.{copies}", count(stores.len(), "object")))
}
