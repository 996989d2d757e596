//! The `payments` workload tries to spend each coin twice. A payment returns the coin's confirmed payee, whether that is
//! its own or the rival's.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::{EventKind, Value};
use duress_core::plugin::{self, Opt, Opts};

use crate::definition::{Definition, keyed_op, op, rate};
use crate::findings::{Entry, Findings, Unreadable, succeeded};

const STAKES: &str = "stakes";

pub(crate) static WORKLOAD: Definition = Definition {
    name: "payments",
    description: "spends each coin twice; one payment may be confirmed, and must stay in every ledger",
    options: &[
        Opt::concurrency(),
        rate(50.0),
        Opt::ops(),
        Opt::flag(STAKES, false, "Whether clients also read the slashed validators. Exactly the accused ones must be.")
            .or("true if supported", |draft| plugin::Value::Flag(draft.serves(STAKES))),
    ],
    functions: &["pay", "ledger", STAKES],
    // Two neighbouring clients, which use different nodes, spend the same coin.
    next: |progress, draw| match progress.options.flag(STAKES) && draw.decide(0).chance(0.2) {
        true => op(STAKES, Value::Nil),
        false => keyed_op("pay", draw.unique / 2, draw.unique),
    },
    finale: |progress| {
        let stakes = if progress.options.flag(STAKES) { progress.on_each_node(STAKES) } else { Vec::new() };
        [progress.on_each_node("ledger"), stakes].concat()
    },
    property: "ledger",
    check,
    limit: None,
    model: |_| None,
};

/// Compares the blocks that nodes have reported as final.
fn check_finality(run: &Run<'_>, findings: &mut Findings) {
    let mut blocks = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for event in run.events {
        if let EventKind::Observation(report) = &event.kind
            && let (None, Some(height), Some(block)) = (&report.role, report.index, report.digest)
        {
            let (first, node) = *blocks.entry(height).or_insert((block, &report.node));
            if first != block && reported.insert(height) {
                let nodes = if *node == report.node { node.to_string() } else { format!("{node} and {}", report.node) };
                findings.violation(
                    AnomalyKind::named("fork"),
                    format!("Two histories: {nodes} finalized different blocks at height {height}."),
                    &[],
                );
            }
        }
    }
}

/// A validator that was accused during the main phase must be slashed in every final ledger, and an honest one in none.
/// Returns the number of accused validators.
fn check_stakes(run: &Run<'_>, findings: &mut Findings) -> Result<usize, Unreadable> {
    fn names<'a>(read: Entry<'a>, field: &str) -> Result<Vec<&'a str>, Unreadable> {
        let list = read.result().get(field).and_then(Value::as_sequence);
        read.require(list.and_then(|names| names.iter().map(|name| Some(name.as_text()?.as_str())).collect()))
    }
    findings.cover_nodes(run, STAKES);
    let (finals, polls): (Vec<_>, Vec<_>) = succeeded(run, STAKES).into_iter().partition(|read| read.is_final);
    let is_honest = |read: &&Entry<'_>| read.result().get("honest") == Some(&Value::Bool(true));
    let honest: BTreeSet<&str> = finals.iter().filter(is_honest).map(|read| read.node()).collect();
    let mut accused = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for poll in polls {
        names(poll, "accused")?.into_iter().for_each(|name| _ = accused.entry(name).or_insert(poll));
    }
    for read in finals {
        let slashed = names(read, "slashed")?;
        let node = read.node();
        for name in slashed.iter().filter(|name| honest.contains(*name) && reported.insert(**name)) {
            findings.violation(
                AnomalyKind::named("wrongly_slashed"),
                format!("{name} followed the rules, but has lost its stake on {node}."),
                &[read],
            );
        }
        for (name, poll) in accused.iter().filter(|(name, _)| !slashed.contains(name) && reported.insert(**name)) {
            findings.violation(
                AnomalyKind::named("not_slashed"),
                format!("{name} cast conflicting votes, but keeps its stake on {node}."),
                &[*poll, read],
            );
        }
    }
    Ok(accused.len())
}

fn check(run: &Run<'_>, options: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    let mut confirmed = BTreeMap::new();
    let mut reported = BTreeSet::new();
    check_finality(run, &mut findings);
    let slashing = match options.flag(STAKES).then(|| check_stakes(run, &mut findings)).transpose()? {
        Some(0) => " No client saw an accusation, so slashing was not tested.".to_owned(),
        Some(accused) => format!(" Slashed for conflicting votes: {}.", count(accused, "validator")),
        None => String::new(),
    };
    for payment in succeeded(run, "pay") {
        let coin = payment.key()?;
        let payee = payment.require(payment.result().as_int())?;
        let (other, first) = *confirmed.entry(coin).or_insert((payee, payment));
        if other != payee && reported.insert(coin) {
            let a = first.node();
            let b = payment.node();
            findings.violation(
                AnomalyKind::named("double_spend"),
                format!("Double spend: {a} confirmed coin {coin} for payee {other}, and {b} for {payee}."),
                &[first, payment],
            );
        }
    }
    for read in succeeded(run, "ledger").into_iter().filter(|read| read.is_final) {
        let mut ledger = BTreeMap::new();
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
                findings.violation(AnomalyKind::named("reversed"), description, &[*payment, read]);
            }
        }
    }
    findings.cover("confirmed payments compared", confirmed.len(), confirmed.len());
    findings.cover_nodes(run, "ledger");
    findings.conclude(format!(
        "No coin was spent twice, and every ledger has {}.{slashing}",
        count(confirmed.len(), "confirmed payment")
    ))
}
