//! The `rw-lock` checker: a writer excludes all other holders.

use duress_checker_api::{Run, Settings, text};

use super::holders::{holdings, report_conflicts, report_unmatched};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::by_key;

pub(crate) const RW_LOCK: InvariantChecker = InvariantChecker {
    name: "rw-lock",
    description: "read-write locks: a writer excludes all other holders: acquire :read or :write, release",
    check: rw_lock,
};

fn rw_lock(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut reads = 0;
    let mut writes = 0;
    for (key, operations) in by_key(history) {
        let (holdings, unmatched) = holdings(history, &operations, false)?;
        report_unmatched(history, key, &unmatched, &mut findings);
        report_conflicts(history, key, &holdings, &mut findings);
        writes += holdings.iter().filter(|holding| holding.exclusive).count();
        reads += holdings.iter().filter(|holding| !holding.exclusive).count();
    }
    if reads + writes == 0 {
        findings.unknown_reasons.push("No lock was ever granted.".into());
    }
    findings.metric("shared_grants", reads);
    findings.metric("exclusive_grants", writes);
    let shared = text::count(reads, "shared grant");
    let exclusive = text::count(writes, "exclusive grant");
    findings.valid_summary = format!("{shared} and {exclusive}, with no conflict.");
    Ok(findings)
}
