//! The `purchases` workload opens escrow contracts, and finally asks every ledger which it has paid and refunded.

use std::collections::BTreeMap;

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::Value;
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, keyed_op, rate};
use crate::findings::{Findings, Unreadable, succeeded};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "purchases",
    description: "opens escrow contracts; none may be both paid and refunded",
    options: &[Opt::concurrency(), rate(50.0), Opt::ops()],
    functions: &["purchase", "settlements"],
    next: |_, draw| keyed_op("purchase", draw.unique, Value::Nil),
    finale: |progress| progress.on_each_node("settlements"),
    property: "escrow",
    check,
    limit: None,
    model: |_| None,
};

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    let mut settled = BTreeMap::new();
    let reads: Vec<_> = succeeded(run, "settlements").into_iter().filter(|read| read.is_final).collect();
    for read in &reads {
        for outcome in ["paid", "refunded"] {
            for contract in read.integers(read.result().get(outcome))? {
                if let Some(other) = settled.insert((contract, outcome), *read) {
                    findings.violation(
                        AnomalyKind::Duplicated,
                        format!("Purchase {contract} was {outcome} twice."),
                        &[other, *read],
                    );
                }
            }
        }
    }
    for ((contract, _), paid) in settled.iter().filter(|((_, outcome), _)| *outcome == "paid") {
        if let Some(refunded) = settled.get(&(*contract, "refunded")) {
            let description =
                format!("Purchase {contract} was paid by {} and refunded by {}.", paid.node(), refunded.node());
            findings.violation(AnomalyKind::named("paid_and_refunded"), description, &[*paid, *refunded]);
        }
    }
    let has_all_ledgers = run.header.as_ref().is_some_and(|header| header.nodes.len() == reads.len());
    for purchase in succeeded(run, "purchase").into_iter().filter(|_| has_all_ledgers) {
        let contract = purchase.key()?;
        let outcome = purchase.require(purchase.result().as_text())?;
        if !settled.contains_key(&(contract, outcome.as_str())) {
            findings.violation(
                AnomalyKind::Lost,
                format!("Purchase {contract} was reported as {outcome}, but no ledger says so."),
                &[purchase],
            );
        }
    }
    findings.cover("settlements compared", settled.len(), settled.len());
    findings.cover_nodes(run, "settlements");
    findings
        .conclude(format!("No purchase was both paid and refunded; {} checked.", count(settled.len(), "settlement")))
}
