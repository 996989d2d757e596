//! The `snapshots` workload moves money between accounts that start with 100 each, and takes global snapshots.

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::Value;
use duress_core::plugin::Opt;
use duress_workload_api::{FinalOp, ModelWorkload};

use crate::definition::{Definition, ModelCheck, op, rate};
use crate::findings::{Findings, Unreadable, succeeded};

const INITIAL_BALANCE: i128 = 100;
const MAX_AMOUNT: u64 = 5;
const SNAPSHOT_SHARE: f64 = 0.2;

pub(crate) static WORKLOAD: Definition = Definition {
    name: "snapshots",
    description: "transfers money and takes snapshots; each snapshot must contain all of the money",
    options: &[Opt::concurrency(), rate(50.0), Opt::ops()],
    functions: &["remit", "snapshot"],
    next: |_, draw| match draw.decide(0).chance(SNAPSHOT_SHARE) {
        true => op("snapshot", Value::Nil),
        false => op("remit", 1 + draw.decide(1).below(MAX_AMOUNT)),
    },
    finale: |_| vec![FinalOp { node: 0, op: op("snapshot", Value::Nil) }],
    property: "conservation",
    check: |run, _| check(run),
    limit: None,
    model: |_| {
        Some(ModelWorkload {
            names: &["remit", "snapshot"],
            usual: ["remit", "snapshot"],
            op: |name, _, _| if name == "remit" { op("remit", 1) } else { op("snapshot", Value::Nil) },
            promise: "a snapshot contains all of the money",
            broken: "A snapshot has the wrong total",
            checker: &ModelCheck(check),
        })
    },
};

fn check(run: &Run<'_>) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    let snapshots = succeeded(run, "snapshot");
    for snapshot in snapshots.iter().copied() {
        let balances = snapshot.integers(snapshot.result().get("balances"))?;
        let in_transit = snapshot.integers(snapshot.result().get("in-transit"))?;
        let accounts = run.header.as_ref().map_or(balances.len(), |header| header.nodes.len());
        let expected = INITIAL_BALANCE * accounts as i128;
        let [held, moving] = [balances, in_transit].map(|amounts| amounts.into_iter().map(i128::from).sum::<i128>());
        if held + moving != expected {
            let description =
                format!("A snapshot has {held} in accounts and {moving} in transit, but the total is {expected}.");
            findings.violation(AnomalyKind::named("inconsistent_cut"), description, &[snapshot]);
        }
    }
    findings.cover("snapshots added up", snapshots.len(), snapshots.len());
    findings.conclude(format!("Every snapshot has all of the money; {} checked.", count(snapshots.len(), "snapshot")))
}
