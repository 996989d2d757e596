//! Checks that a store has repaired its objects: at the end, each one is on as many nodes as the target intends.

use duress_checker_api::Run;
use duress_checker_api::text::count;
use duress_collections::{SortedMap, SortedSet};
use duress_core::history::admin::non_members;

use crate::findings::{Entry, Findings, Unreadable, invoked, succeeded};

pub(crate) const HOLDINGS: &str = "holdings";

/// Compares the final holdings of all members with the acknowledged `stores`, which are by key.
pub(crate) fn check(
    run: &Run<'_>,
    stores: &SortedMap<i64, Entry<'_>>,
    findings: &mut Findings,
) -> Result<(), Unreadable> {
    // Histories of earlier releases have no holdings.
    if invoked(run, HOLDINGS).is_empty() {
        return Ok(());
    }
    let reads: SortedMap<&str, Entry<'_>> =
        succeeded(run, HOLDINGS).into_iter().filter(|read| read.is_final).map(|read| (read.node(), read)).collect();
    // Unlike the header, the requests leave out helper nodes.
    let (asked, outside) = (invoked(run, HOLDINGS), non_members(run.events));
    let asked: SortedSet<_> = asked.iter().filter_map(|read| Some(&read.operation.client.as_ref()?.node)).collect();
    let members = asked.iter().filter(|node| !outside.contains(**node)).count();
    findings.cover("holdings read", reads.len().min(members), members);
    let Some(first) = reads.values().next().filter(|_| reads.len() >= members) else { return Ok(()) };
    let wanted = usize::try_from(first.field("copies")?).unwrap_or_default().min(members);
    let mut copies: SortedMap<i64, usize> = stores.keys().map(|key| (*key, 0)).collect();
    for read in reads.values() {
        for key in read.integers(read.result().get("keys"))? {
            copies.entry(key).and_modify(|copies| *copies += 1);
        }
    }
    let lacking: Vec<_> = copies.iter().filter(|(_, copies)| **copies < wanted).collect();
    if let Some((key, copies)) = lacking.first() {
        let (objects, nodes) = (count(lacking.len(), "object"), count(**copies, "node"));
        let description = format!("Not repaired: {objects}, such as {key}, which is on {nodes} instead of {wanted}.");
        findings.violation(description, &[stores[*key]]);
    }
    Ok(())
}
