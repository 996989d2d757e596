//! Checks that a store has repaired its objects: at the end, each one is on as many nodes as the target intends.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::admin::non_members;

use crate::findings::{Entry, Findings, Unreadable, invoked, succeeded};

pub(crate) const HOLDINGS: &str = "holdings";

/// Compares the final holdings of all members with the acknowledged `stores`, which are by key. Returns whether the
/// copies were counted, which they cannot be in a history from a release without holdings.
pub(crate) fn check(
    run: &Run<'_>,
    stores: &BTreeMap<i64, Entry<'_>>,
    findings: &mut Findings,
) -> Result<bool, Unreadable> {
    // Unlike the header, the requests leave out helper nodes.
    let requests = invoked(run, HOLDINGS);
    let outside = non_members(run.events);
    if requests.is_empty() {
        return Ok(false);
    }
    let asked = requests.iter().filter_map(|read| Some(&read.operation.client.as_ref()?.node));
    let members: BTreeSet<&str> = asked.filter(|node| !outside.contains(*node)).map(|node| node.as_str()).collect();
    let finals = succeeded(run, HOLDINGS).into_iter().filter(|read| read.is_final && members.contains(&read.node()));
    let reads: BTreeMap<&str, Entry<'_>> = finals.map(|read| (read.node(), read)).collect();
    let members = members.len();
    findings.cover("holdings read", reads.len(), members);
    // The final fetches follow the holdings. Without any, the run may have ended before it asked every node.
    let are_all_asked = invoked(run, "fetch").iter().any(|fetch| fetch.is_final);
    let Some(first) = reads.values().next().filter(|_| are_all_asked && reads.len() == members) else {
        return Ok(false);
    };
    let wanted = usize::try_from(first.field("copies")?).unwrap_or_default().min(members);
    let mut copies: BTreeMap<i64, usize> = stores.keys().map(|key| (*key, 0)).collect();
    for read in reads.values() {
        for key in read.integers(read.result().get("keys"))? {
            copies.entry(key).and_modify(|copies| *copies += 1);
        }
    }
    let lacking: Vec<_> = copies.iter().filter(|(_, copies)| **copies < wanted).collect();
    if let Some((key, copies)) = lacking.first() {
        let objects = count(lacking.len(), "object");
        let nodes = count(**copies, "node");
        let description = format!("Not repaired: {objects}, such as {key}, which is on {nodes} instead of {wanted}.");
        findings.violation(AnomalyKind::named("too_few_copies"), description, &[stores[*key]]);
    }
    Ok(true)
}
