//! The client-side logic of workloads: leases, and access to the resource that they protect.
//!
//! Each client host runs one [`ClientMachine`]. It does no I/O and reads no clock, so simulated and real hosts behave
//! alike. State that all clients share outside the target, such as the [`Resource`], belongs to the executor.
//!
//! The host calls [`begin`](ClientMachine::begin) for every operation. For a request to the target, it reports the
//! outcome to [`learn`](ClientMachine::learn). For local work, it waits on its own clock and then applies the write
//! from [`worked`](ClientMachine::worked), *without checking the lease again*. That is the race which fencing tokens
//! make safe (M. Kleppmann, "How to do distributed locking", 2016).

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use duress_checker_api::LockOp;
use duress_core::history::{Function, Op, Outcome, Process, Value, reply_fields};
use smol_str::SmolStr;

/// The maximum number of leases per client host. The lease that expires first is evicted.
const MAX_LEASES: usize = 16 << 10;

/// The minimum time into an access before the client counts as an active holder.
const MIN_WORK_ELAPSED: Duration = Duration::from_millis(20);

/// The way in which a client host executes an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientAction {
    /// Send it to the target.
    Ask,
    /// Work for this long by the host's own clock, and then use the resource.
    Work(Duration),
    /// Fail it immediately, with this stable error name.
    Refuse(&'static str),
}

/// The workload logic of one client host. Times are readings of the host's monotonic clock.
pub trait ClientMachine: fmt::Debug + Send {
    /// Resets the state for a new run, keeping allocations.
    fn reset(&mut self);

    /// Decides how to execute an operation.
    fn begin(&mut self, op: &Op, now: Duration) -> ClientAction;

    /// The write to apply when the operation's local work ends. `None` if it has no local work.
    fn worked(&self, op: &Op) -> Option<ResourceWrite>;

    /// Records the completion of a request that was sent at `sent`.
    fn learn(&mut self, op: &Op, outcome: Outcome, result: &Value, sent: Duration);
}

/// The duration of an operation's local work, or `None` if it goes to the target.
pub fn work_duration(op: &Op) -> Option<Duration> {
    match LockOp::from_op(op) {
        Some(LockOp::Access { work_ms, .. }) => Some(Duration::from_millis(work_ms)),
        _ => None,
    }
}

/// The remaining local work at `since` after the invocation, if the client is well past its lease check and still well
/// before its write.
pub fn remaining_work(op: &Op, since: Duration) -> Option<Duration> {
    let work_duration = work_duration(op)?;
    let left = work_duration.saturating_sub(since);
    (since >= MIN_WORK_ELAPSED && left >= work_duration / 3).then_some(left)
}

/// A write to the protected resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceWrite {
    /// The lock that protects the resource.
    pub lock: SmolStr,
    /// The client's fencing token.
    pub token: u64,
}

/// The storage that locks protect, outside the target. With fencing, it rejects a token that is older than the newest
/// one seen for that lock.
#[derive(Clone, Debug, Default)]
pub struct Resource {
    fencing: bool,
    newest: BTreeMap<SmolStr, u64>,
}

impl Resource {
    /// An unused resource.
    pub fn new(fencing: bool) -> Resource {
        Resource { fencing, newest: BTreeMap::new() }
    }

    /// Applies a write.
    ///
    /// # Errors
    /// `fenced`, if the token is stale.
    pub fn write(&mut self, ResourceWrite { lock, token }: ResourceWrite) -> Result<(), &'static str> {
        let newest = self.newest.entry(lock).or_default();
        if self.fencing && token < *newest {
            return Err("fenced");
        }
        *newest = token.max(*newest);
        Ok(())
    }
}

/// The expiry times of a host's leases, on its monotonic clock. Other operations pass through to the target.
#[derive(Clone, Debug, Default)]
pub struct Leases {
    expiries: BTreeMap<(SmolStr, u64), Duration>,
}

/// The effect of an operation on leases.
enum LeaseOp<'a> {
    Acquire { lock: &'a SmolStr, lease: Duration },
    Renew { lock: &'a SmolStr, token: u64, lease: Duration },
    Release { lock: &'a SmolStr, token: u64 },
    Access { lock: &'a SmolStr, token: u64 },
    Other,
}

fn lease_op(op: &Op) -> LeaseOp<'_> {
    let lease = Duration::from_millis;
    let (Some(lock), Some(request)) = (op.key_text(), LockOp::from_op(op)) else { return LeaseOp::Other };
    match request {
        LockOp::Acquire { lease_ms } => LeaseOp::Acquire { lock, lease: lease(lease_ms) },
        LockOp::Renew { token, lease_ms } => LeaseOp::Renew { lock, token, lease: lease(lease_ms) },
        LockOp::Release { token } => LeaseOp::Release { lock, token },
        LockOp::Access { token, .. } => LeaseOp::Access { lock, token },
    }
}

impl ClientMachine for Leases {
    fn reset(&mut self) {
        self.expiries.clear();
    }

    fn begin(&mut self, op: &Op, now: Duration) -> ClientAction {
        let LeaseOp::Access { lock, token } = lease_op(op) else { return ClientAction::Ask };
        match self.expiries.get(&(lock.clone(), token)) {
            Some(expiry) if *expiry > now => ClientAction::Work(work_duration(op).unwrap_or_default()),
            _ => ClientAction::Refuse("lease-expired"),
        }
    }

    fn worked(&self, op: &Op) -> Option<ResourceWrite> {
        match lease_op(op) {
            LeaseOp::Access { lock, token } => Some(ResourceWrite { lock: lock.clone(), token }),
            _ => None,
        }
    }

    /// A lease is timed from the request. The service starts it later, so the client's estimate is conservative.
    fn learn(&mut self, op: &Op, outcome: Outcome, result: &Value, sent: Duration) {
        match (lease_op(op), outcome) {
            (LeaseOp::Acquire { lock, lease }, Outcome::Ok) => {
                let mut result = result.clone();
                reply_fields::detach(&mut result);
                if let Some(token) = result.as_u64() {
                    self.set_expiry(lock, token, sent.saturating_add(lease));
                }
            }
            (LeaseOp::Renew { lock, token, lease }, Outcome::Ok) => {
                self.set_expiry(lock, token, sent.saturating_add(lease));
            }
            // The renewal may have shortened the lease.
            (LeaseOp::Renew { lock, token, lease }, Outcome::Info) => {
                if let Some(expiry) = self.expiries.get_mut(&(lock.clone(), token)) {
                    *expiry = (*expiry).min(sent.saturating_add(lease));
                }
            }
            // Whatever the outcome, the lease may have ended.
            (LeaseOp::Release { lock, token }, _) => {
                self.expiries.remove(&(lock.clone(), token));
            }
            _ => {}
        }
    }
}

impl Leases {
    /// Like [`learn`](ClientMachine::learn), and also for a grant without a token, which belongs to `process`.
    #[doc(hidden)]
    pub fn learn_as(&mut self, process: Process, op: &Op, outcome: Outcome, result: &Value, sent: Duration) {
        if op.f != Function::Acquire {
            return self.learn(op, outcome, result, sent);
        }
        let mut result = result.clone();
        reply_fields::detach(&mut result);
        if let Some(token) = LockOp::granted_token(&result, process) {
            self.learn(op, outcome, &token.into(), sent);
        }
    }

    fn set_expiry(&mut self, lock: &SmolStr, token: u64, expiry: Duration) {
        self.expiries.insert((lock.clone(), token), expiry);
        if self.expiries.len() > MAX_LEASES
            && let Some(first) = self.expiries.iter().min_by_key(|(_, expiry)| **expiry).map(|(key, _)| key.clone())
        {
            self.expiries.remove(&first);
        }
    }
}
