//! The `rw-lock` checker: a writer excludes all other holders.

use duress_checker_api::{Run, Settings, text};

use super::holders::{holdings, tell_conflicts, tell_strange};
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};
use crate::operations::by_key;

pub(crate) const RW_LOCK: Judgement = Judgement {
    name: "rw-lock",
    about: "who holds exclusively holds alone: acquire :read or :write, release",
    judge: rw_lock,
};

fn rw_lock(history: &Run<'_>, _: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let (mut reads, mut writes) = (0, 0);
    for (key, operations) in by_key(history) {
        let (holdings, strange) = holdings(history, &operations, false)?;
        tell_strange(history, key, &strange, &mut findings);
        tell_conflicts(history, key, &holdings, &mut findings);
        writes += holdings.iter().filter(|holding| holding.exclusive).count();
        reads += holdings.iter().filter(|holding| !holding.exclusive).count();
    }
    if reads + writes == 0 {
        findings.doubts.push("No lock was ever granted.".into());
    }
    findings.figure("shared_grants", reads);
    findings.figure("exclusive_grants", writes);
    let (shared, exclusive) = (text::count(reads, "shared grant"), text::count(writes, "exclusive one"));
    findings.fine = format!("{shared} and {exclusive}, never at odds.");
    Ok(findings)
}
