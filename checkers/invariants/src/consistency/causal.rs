//! Causal consistency of registers.
//!
//! Follows Bouajjani, Enea, Guerraoui and Hamza, *On Verifying Causal Consistency* (POPL 2017). The causal order is the
//! transitive closure of session order and reads-from. A history with unique writes satisfies *CC* if none of four
//! patterns occurs:
//!
//! - *CyclicCO*: the causal order has a cycle.
//! - *ThinAirRead*: a read returns a value that was never written.
//! - *WriteCOInitRead*: a read returns the initial value although a write causally precedes it.
//! - *WriteCORead*: another write to the register lies causally between a read and its source.
//!
//! `causal` checks all registers together, as in the definition; `causal-per-key` checks each separately, for targets
//! with that weaker guarantee. A read of `nil` means unset only under `--nil-read unset`. O(operations × sessions).

use duress_checker_api::{AnomalyKind, Deadline, Limit, Run, Settings};

use super::order::Order;
use super::versions::RegisterHistory;
use crate::describe::of_key;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

pub(crate) const CAUSAL: InvariantChecker = InvariantChecker {
    name: "causal",
    description: "causal consistency (CC) across registers: read, write v, cas [from to], with unique values",
    check: |history, settings| check(history, settings, false),
};

pub(crate) const CAUSAL_PER_KEY: InvariantChecker = InvariantChecker {
    name: "causal-per-key",
    description: "causal consistency of each register separately",
    check: |history, settings| check(history, settings, true),
};

/// Maximum number of violations reported with a causal path.
const MAX_EXPLAINED: usize = 20;

fn check(history: &Run<'_>, settings: &Settings, per_key: bool) -> Result<Findings, UnsupportedInput> {
    let deadline = Deadline::after(settings.budget.time);
    let versions = RegisterHistory::read(history, &settings.initial)?;
    let mut findings = Findings::default();
    versions.report_thin_air(&mut findings);
    if per_key {
        for versions in versions.split() {
            check_versions(&versions, settings, deadline, &mut findings);
        }
    } else {
        check_versions(&versions, settings, deadline, &mut findings);
    }
    Ok(versions.finish(findings, "causally consistent"))
}

fn check_versions(versions: &RegisterHistory<'_>, settings: &Settings, deadline: Deadline, findings: &mut Findings) {
    if Order::bytes(versions) > settings.budget.memory_bytes {
        findings
            .give_up(Limit::Memory, &format!("the causal order of {} sessions is too large", versions.sessions.len()));
        return;
    }
    let mut order = Order::new(versions, deadline);
    if let Err(cycle) = order.compute_clocks() {
        let message = "The causal order has a cycle.";
        let (lines, core) = order.explain(cycle, true);
        findings.add_explained_violation(AnomalyKind::named("causal_cycle"), message, lines, core);
        return;
    }
    if findings.out_of_time(deadline) {
        return;
    }
    let writes = versions.writes();
    let mut found = 0;
    for (at, read) in versions.accesses.iter().enumerate().filter(|(_, access)| access.read.is_some()) {
        if findings.out_of_time(deadline) {
            break;
        }
        for (session, positions) in &writes[read.key] {
            // Find the session's last write before the read, excluding the access's own write.
            let known = if *session == read.session { read.position } else { order.clock_entry(at, *session) };
            let Some(last) = positions.partition_point(|position| *position < known).checked_sub(1) else { continue };
            let between = versions.sessions[*session][positions[last]];
            let stale = match read.source {
                Some(source) => source != between && order.precedes(source, between),
                None => true,
            };
            if !stale {
                continue;
            }
            found += 1;
            if found <= MAX_EXPLAINED {
                report_stale_read(&order, at, between, findings);
            }
            break;
        }
    }
    if found > MAX_EXPLAINED {
        findings.remarks.push(format!("{} reads are causally stale.", found));
    }
}

/// Reports a read of a value older than a causally preceding write.
fn report_stale_read(order: &Order<'_, '_>, read: usize, between: usize, findings: &mut Findings) {
    let versions = order.versions;
    let access = &versions.accesses[read];
    let mut lines = Vec::new();
    let mut core = Vec::new();
    let mut follow = |from, to| {
        let path = order.path(from, to).unwrap_or_default();
        let (steps, operations) = order.explain(path, false);
        lines.extend(steps);
        core.extend(operations);
    };
    if let Some(source) = access.source {
        follow(source, between);
    }
    follow(between, read);
    let key = of_key(versions.keys[access.key]);
    let description = versions.describe(read);
    let message = match access.source {
        Some(_) => format!("A read{key} returned a value that was overwritten in its causal past: {description}."),
        None => format!("A read{key} returned the initial state despite a write in its causal past: {description}."),
    };
    findings.add_explained_violation(AnomalyKind::Stale, message, lines, core);
}
