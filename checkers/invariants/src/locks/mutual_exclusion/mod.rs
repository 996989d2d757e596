//! Checks mutual exclusion and fencing tokens for locks with leases.
//!
//! **Holds.** A grant is held from the completion of its acquire until the earliest of:
//!
//! - the invocation of its release, regardless of outcome;
//! - the invocation of the same process's next acquire of the lock;
//! - the completion of a renewal that was refused because the grant is no longer held;
//! - lease expiry, counted from the invocation of the acquire or of the last successful renewal. The target cannot
//!   start the lease before that invocation, so in real time it expires no earlier.
//!
//! An accepted access proves that the client acted as the holder, and extends the hold to its completion regardless of
//! the lease. An indeterminate acquire grants nothing. An accepted access with an unknown token counts as a hold for
//! its own duration.
//!
//! Holds of different grants may touch but not overlap. Without fencing, any overlap is a violation. With fencing, the
//! resource rejects an expired holder, so the overlap is only reported. Overlapping leases are still a violation unless
//! clock faults of that time were [large enough](ClockErrors) to end the earlier lease.
//!
//! **Tokens**, if a lock has any, must be unique and increase in real-time order, and the resource must never accept a
//! token older than one it has accepted (Martin Kleppmann, *How to do distributed locking*, 2016).
//!
//! The checker also reports how long requests waited for a free lock, and free locks that were never granted after
//! healing.

mod holdings;
mod idle;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::clock_error::ClockErrors;
use duress_checker_api::{AnomalyKind, Checker, Class, LockOp, Reads, Report, Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};
use duress_core::plugin::{Opt, Opts};
use smol_str::SmolStr;

use self::holdings::{LeaseHold, holdings};

/// Tolerated skew between the node clocks that expire leases.
const MAX_CLOCK_SKEW: Duration = Duration::from_millis(20);

/// Maximum number of violations listed per kind.
const MAX_LISTED: usize = 5;

/// Checks mutual exclusion and fencing tokens.
#[derive(Clone, Copy, Debug)]
pub struct MutualExclusion {
    /// The resource checks fencing tokens, so overlapping holders are safe.
    pub fencing: bool,
    /// The target may grant a lock while another's lease runs, and relies on tokens to make the earlier holder
    /// harmless: with fencing, that is no violation.
    pub regrants: bool,
}

const FENCING: Opt =
    Opt::flag("fencing", false, "Whether the protected resource rejects stale tokens, which makes two holders safe.");

impl Checker for MutualExclusion {
    fn name(&self) -> &'static str {
        "mutual-exclusion"
    }

    fn about(&self) -> &'static str {
        "leased locks with fencing tokens, checked by timestamp: acquire {:lease-ms n} -> token, renew, release, \
         access"
    }

    fn options(&self) -> &'static [Opt] {
        &[FENCING]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        Some(Box::new(MutualExclusion { fencing: options.flag(FENCING.name), regrants: false }))
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let locks = locks(run);
        let mut overlaps = Vec::new();
        let mut tokens = Vec::new();
        let mut late = Vec::new();
        let mut grants = 0;
        let mut longest_idle = Duration::ZERO;
        let mut ungranted = Vec::new();
        let mut lacks_tokens = false;
        for (lock, operations) in &locks {
            grants += operations.iter().filter(|at| granted(run, **at).is_some()).count();
            let holdings = holdings(run, operations);
            let idle = idle::idle(run, operations, &holdings);
            longest_idle = longest_idle.max(idle.longest);
            if idle.ungranted > 0 {
                let requests = text::count(idle.ungranted, "request");
                ungranted.push(format!(
                    "Note: {requests} for {lock} failed after all faults were healed, although the lock was free."
                ));
            }
            overlaps.extend(overlapping(holdings));
            if operations.iter().any(|at| is_granted_without_token(run, *at)) {
                lacks_tokens = true;
                continue;
            }
            tokens.extend(token_order(run, lock, operations));
            late.extend(late_accesses(run, lock, operations));
        }
        overlaps.sort_by_key(|overlap| overlap.later.from);
        let unsupported: Vec<_> = run
            .operations
            .iter()
            .filter(|o| (o.key().is_none() || LockOp::from_op(&o.op).is_none()) && !o.op.is_probe())
            .collect();
        let requested = locks.values().flatten().any(|at| run.operations[*at].op.f == Function::Acquire);

        let mut violations = Vec::new();
        // Fencing makes an expired holder safe, but overlapping leases are a bug unless wrong clocks explain them.
        let clocks = LazyCell::new(|| ClockErrors::new(run));
        let is_violation = |overlap: &&HoldOverlap| {
            !self.fencing
                || (!self.regrants && overlap.lease_overlap() > MAX_CLOCK_SKEW && !overlap.is_explained(run, &clocks))
        };
        let overlap = overlaps.iter().find(is_violation).map(|overlap| overlap.summary(run));
        for (kind, summary) in
            [("two_holders", overlap.as_ref()), ("token_order", tokens.first()), ("stale_token", late.first())]
        {
            violations.extend(summary.map(|summary| (AnomalyKind::named(kind), summary.clone())));
        }
        let mut report = if let Some((_, first)) = violations.first() {
            Report::invalid(self.name(), first.clone()).with_kinds(violations)
        } else if self.fencing && lacks_tokens {
            let summary = "`acquire` returns no fencing token; set `workload.fencing: false`.";
            Report::unknown(self.name(), Class::Inconclusive, summary)
        } else if let Some(first) = unsupported.first() {
            Report::unknown(
                self.name(),
                Class::Inconclusive,
                text::unsupported("locks with leases", unsupported.len(), first),
            )
        } else if grants == 0 {
            let class = if requested { Class::Unavailable } else { Class::Inconclusive };
            Report::unknown(self.name(), class, "Nothing to check: no lock was ever granted.")
        } else if overlaps.is_empty() {
            let grants = text::count(grants, "grant");
            let locks = text::count(locks.len(), "lock");
            Report::valid(self.name(), format!("Mutual exclusion held for {grants} of {locks}."))
        } else {
            let overlaps = text::count(overlaps.len(), "time");
            Report::valid(
                self.name(),
                format!("Lock holders overlapped {overlaps}, but fencing tokens protected the resource."),
            )
        };
        // Show the first violating overlap, or else the first benign one.
        if let Some(overlap) = overlaps.iter().find(is_violation).or(overlaps.first()) {
            let holdings = [&overlap.earlier, &overlap.later];
            report.bars = holdings.map(|holding| holding.bar(run)).into();
            report.core = holdings.map(|holding| holding.by).into();
            report.core.sort_unstable();
        }
        for overlap in overlaps.iter().take(MAX_LISTED) {
            report.explanation.push(overlap.summary(run));
            report.explanation.extend(overlap.explain(run));
        }
        if overlaps.len() > MAX_LISTED {
            report.explanation.push(format!("{} more.", text::count(overlaps.len() - MAX_LISTED, "overlap")));
        }
        for kind in [&tokens, &late] {
            report.explanation.extend(kind.iter().take(MAX_LISTED).cloned());
            if kind.len() > MAX_LISTED {
                report.explanation.push(format!("{} more of this kind.", kind.len() - MAX_LISTED));
            }
        }
        report.explanation.extend(ungranted.iter().take(MAX_LISTED).cloned());
        // Do not repeat the summary.
        if report.explanation.first() == Some(&report.summary) {
            report.explanation.remove(0);
        }
        let longest = overlaps.iter().map(HoldOverlap::length).max().unwrap_or_default();
        report.cover("grants checked", grants, grants);
        report.set_metric("locks", locks.len() as f64);
        report.set_metric("grants", grants as f64);
        report.set_metric("overlaps", overlaps.len() as f64);
        report.set_metric("longest_overlap_ms", longest.as_secs_f64() * 1e3);
        report.set_metric("longest_idle_ms", longest_idle.as_secs_f64() * 1e3);
        report.set_metric("locks_asked_for_in_vain", ungranted.len() as f64);
        report.set_metric("token_violations", (tokens.len() + late.len()) as f64);
        report.set_metric("fenced", run.operations.iter().filter(|o| o.error_name() == Some("fenced")).count() as f64);
        report
    }
}

/// The operations on each lock, in the order of their invocations.
fn locks<'r>(run: &'r Run<'_>) -> BTreeMap<&'r SmolStr, Vec<usize>> {
    let mut locks: BTreeMap<&SmolStr, Vec<usize>> = BTreeMap::new();
    for (at, operation) in run.operations.iter().enumerate() {
        if let (Some(lock), Some(_)) = (operation.key(), LockOp::from_op(&operation.op)) {
            locks.entry(lock).or_default().push(at);
        }
    }
    locks
}

/// The token that an operation was granted, if it was.
fn granted(run: &Run<'_>, at: usize) -> Option<u64> {
    let operation = &run.operations[at];
    match (&operation.op.f, operation.outcome, &operation.result) {
        (Function::Acquire, Outcome::Ok, Some(result)) => LockOp::granted_token(result, operation.process),
        _ => None,
    }
}

fn is_granted_without_token(run: &Run<'_>, at: usize) -> bool {
    granted(run, at).is_some() && run.operations[at].result == Some(Value::Bool(true))
}

/// Two holdings that overlap; `later` began later.
struct HoldOverlap {
    earlier: LeaseHold,
    later: LeaseHold,
}

impl HoldOverlap {
    fn length(&self) -> Duration {
        text::between(self.later.from, self.earlier.to.min(self.later.to))
    }

    /// The duration for which both leases were valid.
    fn lease_overlap(&self) -> Duration {
        let lease = |holding: &LeaseHold| holding.to.min(holding.lease_end);
        text::between(self.later.from, lease(&self.earlier).min(lease(&self.later)))
    }

    /// Whether the clocks were wrong by as much as the leases had left when both were granted.
    fn is_explained(&self, run: &Run<'_>, clocks: &ClockErrors<'_>) -> bool {
        let [earlier, later] = [&self.earlier, &self.later].map(|holding| &run.operations[holding.by]);
        let holders = [earlier, later].map(|operation| operation.client.as_ref().map(|client| &client.host));
        let error = clocks.bound(earlier.invoked_at().min(later.invoked_at()), self.later.from, holders);
        let remaining = text::between(self.later.from, self.earlier.lease_end.min(self.later.lease_end));
        remaining <= error.saturating_add(MAX_CLOCK_SKEW)
    }

    fn summary(&self, run: &Run<'_>) -> String {
        let name =
            |holding: &LeaseHold| format!("{} (token {})", text::invoker(&run.operations[holding.by]), holding.token);
        format!(
            "Two clients held {} at the same time: {} and {}, for {} starting at {}.",
            self.later.lock,
            name(&self.earlier),
            name(&self.later),
            text::span(self.length()),
            self.later.from
        )
    }

    fn explain(&self, run: &Run<'_>) -> Vec<String> {
        let mut lines: Vec<String> = [&self.earlier, &self.later].map(|holding| holding.describe(run)).into();
        lines
            .extend(text::faults(run, self.earlier.from, self.earlier.to.min(self.later.to)).map(|l| format!("  {l}")));
        lines
    }
}

/// Pairs each hold that began during earlier ones with the one that ended last.
fn overlapping(mut holdings: Vec<LeaseHold>) -> Vec<HoldOverlap> {
    holdings.sort_by_key(|holding| (holding.from, holding.to, holding.by));
    let mut found = Vec::new();
    let mut longest: Option<LeaseHold> = None;
    for holding in holdings {
        if let Some(earlier) = &longest
            && holding.from < earlier.to
            && holding.from < holding.to
        {
            found.push(HoldOverlap { earlier: earlier.clone(), later: holding.clone() });
        }
        if longest.as_ref().is_none_or(|earlier| holding.to > earlier.to) {
            longest = Some(holding);
        }
    }
    found
}

/// Grants whose tokens are equal, or in the wrong order.
fn token_order(run: &Run<'_>, lock: &str, operations: &[usize]) -> Vec<String> {
    let mut violations = Vec::new();
    let mut owners: BTreeMap<u64, usize> = BTreeMap::new();
    let grant = |token: u64, at: usize| {
        let operation = &run.operations[at];
        let completed = operation.completed_at().unwrap_or_default();
        format!(
            "token {token} to {} (requested at {}, granted at {completed})",
            text::invoker(operation),
            operation.invoked_at()
        )
    };
    for &at in operations {
        let Some(token) = granted(run, at) else { continue };
        if let Some(other) = owners.insert(token, at) {
            violations.push(format!(
                "Two grants of {lock} have the same token: {}, and {}.",
                grant(token, other),
                grant(token, at)
            ));
        }
    }
    let grants = operations.iter().filter_map(|at| Some((*at, granted(run, *at)?)));
    for (earlier, later) in older_after_newer(run, grants) {
        // Equal tokens were reported above.
        if earlier.1 > later.1 {
            violations.push(format!(
                "Fencing tokens of {lock} decreased: {}, then {}.",
                grant(earlier.1, earlier.0),
                grant(later.1, later.0)
            ));
        }
    }
    violations
}

/// Accesses that the resource accepted though it had accepted one with a newer token before.
fn late_accesses(run: &Run<'_>, lock: &str, operations: &[usize]) -> Vec<String> {
    let accepted = operations.iter().filter_map(|at| {
        match (LockOp::from_op(&run.operations[*at].op), run.operations[*at].outcome) {
            (Some(LockOp::Access { token, .. }), Outcome::Ok) => Some((*at, token)),
            _ => None,
        }
    });
    let access = |(at, token): (usize, u64)| {
        let operation = &run.operations[at];
        let completed = operation.completed_at().unwrap_or_default();
        format!("token {token} from {} ({} to {completed})", text::invoker(operation), operation.invoked_at())
    };
    older_after_newer(run, accepted)
        .into_iter()
        .filter(|(earlier, later)| earlier.1 > later.1)
        .map(|(earlier, later)| {
            format!(
                "The resource guarded by {lock} accepted a stale token: first {}, then {}.",
                access(earlier),
                access(later)
            )
        })
        .collect()
}

/// Pairs each operation with the highest-token operation that completed before it began, if that token is at least as
/// high.
fn older_after_newer(
    run: &Run<'_>,
    operations: impl Iterator<Item = (usize, u64)>,
) -> Vec<((usize, u64), (usize, u64))> {
    // (position, is invocation, operation, token). Positions are unique.
    let mut events = BTreeSet::new();
    for (at, token) in operations {
        events.insert((run.spans[at].invoked, true, at, token));
        if let Some(completed) = run.spans[at].completed {
            events.insert((completed, false, at, token));
        }
    }
    let mut highest: Option<(usize, u64)> = None;
    let mut found = Vec::new();
    for (_, invoked, at, token) in events {
        if !invoked {
            if highest.is_none_or(|(_, high)| token > high) {
                highest = Some((at, token));
            }
        } else if let Some(earlier) = highest
            && earlier.1 >= token
        {
            found.push((earlier, (at, token)));
        }
    }
    found
}
