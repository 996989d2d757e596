//! The `updates` workload hands updates to single nodes, and finally asks every node for all that it has.

use std::collections::BTreeSet;

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, op, rate};
use crate::findings::{Findings, Unreadable, invoked, succeeded};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "updates",
    description: "submits updates at single nodes; every node must learn each acknowledged one",
    options: &[Opt::concurrency(), rate(3.0), Opt::ops()],
    functions: &["spread", "updates"],
    next: |_, draw| op("spread", draw.unique),
    finale: |progress| progress.on_each_node("updates"),
    property: "dissemination",
    check,
    limit: None,
    model: |_| None,
};

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let submitted: BTreeSet<i64> = invoked(run, "spread").iter().map(|one| one.argument()).collect::<Result<_, _>>()?;
    let mut findings = Findings::default();
    let acknowledged = succeeded(run, "spread");
    for read in succeeded(run, "updates") {
        let node = read.node();
        let known = BTreeSet::from_iter(read.integers(Some(read.result()))?);
        if let Some(update) = known.difference(&submitted).next() {
            findings.violation(
                AnomalyKind::Unexpected,
                format!("{node} has update {update}, which was never submitted."),
                &[read],
            );
        }
        let missed: Vec<_> =
            acknowledged.iter().filter(|one| one.argument().is_ok_and(|update| !known.contains(&update))).collect();
        if let (Some(first), true) = (missed.first(), read.is_final) {
            let missed = count(missed.len(), "update");
            let update = first.argument()?;
            findings.violation(
                AnomalyKind::Lost,
                format!("{node} never learned {missed}, such as {update}."),
                &[**first, read],
            );
        }
    }
    findings.cover("acknowledged updates checked", acknowledged.len(), acknowledged.len());
    findings.cover_nodes(run, "updates");
    findings.conclude(format!("Every node learned {}.", count(acknowledged.len(), "acknowledged update")))
}
