//! The `payments` workload tries to spend each coin twice. A payment returns the coin's confirmed payee, whether that is
//! its own or the rival's.

use duress_checker_api::Run;
use duress_checker_api::text::count;
use duress_collections::{SortedMap, SortedSet};
use duress_core::history::EventKind;
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, keyed_op, rate};
use crate::findings::{Findings, Unreadable, succeeded};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "payments",
    description: "spends each coin twice; one payment may be confirmed, and must stay in every ledger",
    options: &[Opt::concurrency(), rate(50.0), Opt::ops()],
    functions: &["pay", "ledger"],
    // Two neighbouring clients, which use different nodes, spend the same coin.
    next: |_, draw| keyed_op("pay", draw.unique / 2, draw.unique),
    finale: |progress| progress.on_each_node("ledger"),
    property: "ledger",
    check,
};

/// Compares the blocks that nodes have reported as final.
fn check_finality(run: &Run<'_>, findings: &mut Findings) {
    let (mut blocks, mut reported) = (SortedMap::new(), SortedSet::new());
    for event in run.events {
        if let EventKind::Observation(report) = &event.kind
            && let (None, Some(height), Some(block)) = (&report.role, report.index, report.digest)
        {
            let (first, node) = *blocks.entry(height).or_insert((block, &report.node));
            if first != block && reported.insert(height) {
                let nodes = if *node == report.node { node.to_string() } else { format!("{node} and {}", report.node) };
                findings
                    .violation(format!("Two histories: {nodes} finalized different blocks at height {height}."), &[]);
            }
        }
    }
}

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let (mut findings, mut confirmed, mut reported) = (Findings::default(), SortedMap::new(), SortedSet::new());
    check_finality(run, &mut findings);
    for payment in succeeded(run, "pay") {
        let (coin, payee) = (payment.key()?, payment.require(payment.result().as_int())?);
        let (other, first) = *confirmed.entry(coin).or_insert((payee, payment));
        if other != payee && reported.insert(coin) {
            let (a, b) = (first.node(), payment.node());
            findings.violation(
                format!("Double spend: {a} confirmed coin {coin} for payee {other}, and {b} for {payee}."),
                &[first, payment],
            );
        }
    }
    for read in succeeded(run, "ledger").into_iter().filter(|read| read.is_final) {
        let mut ledger = SortedMap::new();
        for entry in read.require(read.result().as_sequence())? {
            let [coin, payee] = read.require(<[i64; 2]>::try_from(read.integers(Some(entry))?).ok())?;
            ledger.insert(coin, payee);
        }
        for (coin, (payee, payment)) in &confirmed {
            if ledger.get(coin) != Some(payee) && reported.insert(*coin) {
                let now = ledger.get(coin).map_or("is unspent".into(), |other| format!("belongs to {other}"));
                let description = format!(
                    "Reversed payment: coin {coin} was confirmed for payee {payee}, but {now} on {}.",
                    read.node()
                );
                findings.violation(description, &[*payment, read]);
            }
        }
    }
    findings.cover("confirmed payments compared", confirmed.len(), confirmed.len());
    findings.cover_nodes(run, "ledger");
    findings.conclude(format!(
        "No coin was spent twice, and every ledger has {}.",
        count(confirmed.len(), "confirmed payment")
    ))
}
