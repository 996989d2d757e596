//! Sequential consistency of registers.
//!
//! Lamport, *How to Make a Multiprocessor Computer That Correctly Executes Multiprocess Programs* (1979): some total
//! order extends process order and makes every read return the last write, regardless of real time. Written values are
//! unique, so each read's source is known. Two rules are applied to a fixed point: a write to the register that
//! precedes a read precedes its source, and a write that follows the source follows the read. A cycle is a violation.
//! Otherwise `super::search` looks for a total order.
//!
//! For one register (`sequential-per-key`, or coherence) no search is needed: Cantin, Lipasti and Smith, *The
//! Complexity of Verifying Memory Coherence and Consistency*, TPDS 2005. The general problem is NP-complete (Gibbons
//! and Korach, *Testing Shared Memories*, SIAM J. Comput. 1997), so the verdict is unknown if the budget runs out.

use duress_checker_api::{AnomalyKind, Deadline, Limit, Run, Settings};

use super::order::{EdgeReason, Order};
use super::search::{self, OrderSearchResult};
use super::versions::RegisterHistory;
use crate::describe::of_key;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

pub(crate) const SEQUENTIAL: InvariantChecker = InvariantChecker {
    name: "sequential",
    description: "sequential consistency across registers: read, write v, cas [from to], with unique values",
    check: |history, settings| check(history, settings, false),
};

pub(crate) const SEQUENTIAL_PER_KEY: InvariantChecker = InvariantChecker {
    name: "sequential-per-key",
    description: "sequential consistency of each register separately (coherence)",
    check: |history, settings| check(history, settings, true),
};

fn check(history: &Run<'_>, settings: &Settings, per_key: bool) -> Result<Findings, UnsupportedInput> {
    let deadline = Deadline::after(settings.budget.time);
    let memory = settings.budget.memory_bytes;
    let versions = RegisterHistory::read(history, &settings.initial)?;
    let mut findings = Findings::default();
    versions.report_thin_air(&mut findings);
    if per_key {
        for versions in versions.split() {
            check_versions(&versions, &of_key(versions.keys[0]), deadline, memory, &mut findings);
        }
    } else {
        check_versions(&versions, "", deadline, memory, &mut findings);
    }
    Ok(versions.finish(findings, "sequentially consistent"))
}

fn check_versions(
    versions: &RegisterHistory<'_>,
    key_suffix: &str,
    deadline: Deadline,
    memory: usize,
    findings: &mut Findings,
) {
    if Order::bytes(versions) > memory {
        findings.give_up(
            Limit::Memory,
            &format!("the order{key_suffix} of {} sessions is too large", versions.sessions.len()),
        );
        return;
    }
    let mut order = Order::new(versions, deadline);
    match saturate(&mut order, deadline) {
        Saturated::Cycle(cycle) => {
            let message = format!(
                "No order of the operations{key_suffix} is consistent with both process order and the values read."
            );
            let (lines, core) = order.explain(cycle, true);
            findings.add_explained_violation(AnomalyKind::named("no_order"), message, lines, core);
        }
        Saturated::TimedOut => findings.give_up(Limit::Time, &format!("the implied order{key_suffix} is incomplete")),
        Saturated::Done => match search::order(&order, deadline, memory) {
            OrderSearchResult::Order(_) => {}
            OrderSearchResult::None => {
                let message = format!(
                    "No order of the operations{key_suffix} is consistent with both process order and the values read."
                );
                let lines = vec!["The search was exhaustive, but found no small counterexample.".into()];
                findings.add_explained_violation(AnomalyKind::named("no_order"), message, lines, Vec::new());
            }
            OrderSearchResult::Limit { limit, placed } => {
                findings
                    .give_up(limit, &format!("{placed} of {} operations{key_suffix} ordered", versions.accesses.len()));
            }
        },
    }
}

enum Saturated {
    Done,
    Cycle(Vec<usize>),
    TimedOut,
}

/// Adds implied edges until a fixed point.
fn saturate(order: &mut Order<'_, '_>, deadline: Deadline) -> Saturated {
    let versions = order.versions;
    let writes = versions.writes();
    loop {
        if deadline.passed() {
            return Saturated::TimedOut;
        }
        if let Err(cycle) = order.compute_clocks() {
            return Saturated::Cycle(cycle);
        }
        if deadline.passed() {
            return Saturated::TimedOut;
        }
        let mut implied: Vec<(usize, usize, EdgeReason)> = Vec::new();
        for (at, read) in versions.accesses.iter().enumerate().filter(|(_, access)| access.read.is_some()) {
            if at % 1024 == 0 && deadline.passed() {
                return Saturated::TimedOut;
            }
            for (session, positions) in &writes[read.key] {
                let access = |n: usize| versions.sessions[*session][positions[n]];
                // The session's last write before the read precedes the read's source.
                let known = if *session == read.session { read.position } else { order.clock_entry(at, *session) };
                let last = positions.partition_point(|position| *position < known).checked_sub(1).map(access);
                match (last, read.source) {
                    (Some(last), Some(source)) if last != source && !order.precedes(last, source) => {
                        implied.push((last, source, EdgeReason::SeenBy(at)));
                    }
                    // No write may precede a read of the initial value, so this edge closes a cycle.
                    (Some(last), None) => implied.push((at, last, EdgeReason::Unset)),
                    _ => {}
                }
                // The session's first write after the source follows the read.
                let first = match read.source {
                    None => 0,
                    Some(source) => positions.partition_point(|position| {
                        let write = versions.sessions[*session][*position];
                        write == source || !order.precedes(source, write)
                    }),
                };
                if let Some(first) = (first < positions.len()).then(|| access(first))
                    && first != at
                    && !order.precedes(at, first)
                {
                    implied.push((at, first, read.source.map_or(EdgeReason::Unset, EdgeReason::Overwritten)));
                }
            }
        }
        if implied.is_empty() {
            return Saturated::Done;
        }
        for (before, after, reason) in implied {
            order.add(before, after, reason);
        }
    }
}
