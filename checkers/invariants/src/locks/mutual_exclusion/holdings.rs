//! Derives hold intervals from a lock's operations, as the parent module defines them.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::{Bar, LockOp, Run, text};
use duress_core::history::{Outcome, Process, Time};
use smol_str::SmolStr;

use super::granted;

/// The reason that a hold ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HoldEnd {
    /// Its release was invoked.
    Released,
    /// The process tried to acquire the lock again.
    GivenUp,
    /// A renewal was refused.
    Refused,
    /// Its lease ran out.
    Lease,
    /// An accepted access completed after the lease expired.
    Access,
}

/// The interval in which one grant was held.
#[derive(Clone, Debug)]
pub(super) struct LeaseHold {
    pub(super) lock: SmolStr,
    pub(super) token: u64,
    /// The acquire or, where that isn't known, the access.
    pub(super) by: usize,
    pub(super) from: Time,
    pub(super) to: Time,
    /// The lease expiry that the client could rely on.
    pub(super) lease_end: Time,
    end: HoldEnd,
}

impl LeaseHold {
    /// The hold as a timeline bar.
    pub(super) fn bar(&self, run: &Run<'_>) -> Bar {
        let label = format!("{}, token {}, {}", self.lock, self.token, self.describe_end());
        Bar { holder: text::invoker(&run.operations[self.by]), what: label, from: self.from, to: self.to }
    }

    pub(super) fn describe(&self, run: &Run<'_>) -> String {
        let operation = &run.operations[self.by];
        let node = operation.node.as_ref().map_or(String::new(), |node| format!(", granted by {node},"));
        let client = text::invoker(operation);
        let token = self.token;
        let ending = self.describe_end();
        format!("  {client} held token {token}{node} from {} to {}, {ending}.", self.from, self.to)
    }

    /// Describes how the hold ended.
    fn describe_end(&self) -> String {
        match self.end {
            HoldEnd::Released => "when it invoked release".to_string(),
            HoldEnd::GivenUp => "when it invoked acquire again".to_string(),
            HoldEnd::Refused => "when a renewal was refused".to_string(),
            HoldEnd::Lease => "when its lease expired".to_string(),
            HoldEnd::Access => {
                let past = text::span(text::between(self.lease_end, self.to));
                format!("when an access was accepted, {past} after its lease expired at {}", self.lease_end)
            }
        }
    }
}

/// A hold whose end is still being determined.
struct Grant {
    holding: LeaseHold,
    /// The time and cause of closing. A closed grant cannot be extended.
    closed: Option<(Time, HoldEnd)>,
}

/// Every holding of one lock, from its operations in the order of their invocations.
pub(super) fn holdings(run: &Run<'_>, operations: &[usize]) -> Vec<LeaseHold> {
    let mut grants: Vec<Grant> = Vec::new();
    // Prefer the same process's grant when matching a token: a faulty target may issue one token twice.
    let mut by_token: BTreeMap<u64, Vec<(Process, usize)>> = BTreeMap::new();
    // process → its grant of this lock
    let mut current: BTreeMap<Process, usize> = BTreeMap::new();
    for &at in operations {
        let operation = &run.operations[at];
        let find = |token: u64| {
            let owners = by_token.get(&token)?;
            let own = owners.iter().rev().find(|(process, _)| *process == operation.process);
            own.or(owners.last()).map(|(_, grant)| *grant)
        };
        let completed = operation.completed_at().unwrap_or(run.end);
        let (Some(lock), Some(op)) = (operation.key(), LockOp::from_op(&operation.op)) else { continue };
        match op {
            LockOp::Acquire { lease_ms } => {
                if let Some(last) = current.remove(&operation.process) {
                    grants[last].close(operation.invoked_at(), HoldEnd::GivenUp);
                }
                let Some(token) = granted(run, at) else { continue };
                let lease_end = after(operation.invoked_at(), lease_ms);
                by_token.entry(token).or_default().push((operation.process, grants.len()));
                current.insert(operation.process, grants.len());
                grants.push(Grant {
                    holding: LeaseHold {
                        lock: lock.clone(),
                        token,
                        by: at,
                        from: completed,
                        to: completed.max(lease_end),
                        lease_end,
                        end: HoldEnd::Lease,
                    },
                    closed: None,
                });
            }
            LockOp::Renew { token, lease_ms } => {
                let Some(grant) = find(token).map(|g| &mut grants[g]) else { continue };
                match operation.outcome {
                    Outcome::Ok => grant.extend(after(operation.invoked_at(), lease_ms), HoldEnd::Lease),
                    Outcome::Fail if operation.error_name() == Some("not-holder") => {
                        grant.close(completed, HoldEnd::Refused);
                    }
                    Outcome::Fail | Outcome::Info => {}
                }
            }
            LockOp::Release { token } => {
                if let Some(grant) = find(token) {
                    grants[grant].close(operation.invoked_at(), HoldEnd::Released);
                }
            }
            LockOp::Access { token, .. } if operation.outcome == Outcome::Ok => match find(token) {
                Some(grant) => grants[grant].extend(completed, HoldEnd::Access),
                None => {
                    let from = operation.invoked_at();
                    let to = completed;
                    let holding = LeaseHold {
                        lock: lock.clone(),
                        token,
                        by: at,
                        from,
                        to,
                        lease_end: from,
                        end: HoldEnd::Access,
                    };
                    by_token.entry(token).or_default().push((operation.process, grants.len()));
                    grants.push(Grant { holding, closed: None });
                }
            },
            _ => {}
        }
    }
    grants.into_iter().map(Grant::finish).collect()
}

fn after(time: Time, millis: u64) -> Time {
    time.duration().saturating_add(Duration::from_millis(millis)).into()
}

impl Grant {
    fn extend(&mut self, to: Time, cause: HoldEnd) {
        if self.closed.is_some() {
            return;
        }
        if cause == HoldEnd::Lease {
            self.holding.lease_end = self.holding.lease_end.max(to);
        }
        if to > self.holding.to {
            self.holding.to = to;
            self.holding.end = cause;
        }
    }

    fn close(&mut self, at: Time, cause: HoldEnd) {
        self.closed.get_or_insert((at, cause));
    }

    fn finish(self) -> LeaseHold {
        let mut holding = self.holding;
        if let Some((at, cause)) = self.closed
            && at < holding.to
        {
            holding.to = at.max(holding.from);
            holding.end = cause;
        }
        holding
    }
}
