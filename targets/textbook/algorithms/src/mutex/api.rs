//! The clients' operations, and the leases that a node grants to its own clients.

use std::collections::VecDeque;
use std::time::Duration;

use duress_core::history::{Op, Value};
use duress_core::plugin::{Opts, TargetFacts};
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Context, Request};

/// The maximum rate difference between two clocks that leases tolerate, in parts per million.
pub(crate) const DRIFT_PPM: u32 = 1_000;

/// The facts shared by all mutual-exclusion targets.
pub(crate) fn facts(options: &Opts) -> TargetFacts {
    TargetFacts {
        sticky: true,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: "ping",
        functions: (&["acquire", "renew", "release", "ping"]).into(),
        promises: "at most one client is in the critical section, and fencing tokens strictly increase".into(),
        ..TargetFacts::default()
    }
}

/// The end of a lease that starts `now`. It is padded for clock drift and small clock steps, so that it expires on the
/// client before it does on the node. A lease of zero stands for none.
pub(crate) fn lease_end(now: Duration, lease: Duration) -> Duration {
    let margin = lease / (1_000_000 / DRIFT_PPM / 10) + Duration::from_millis(50);
    if lease.is_zero() { Duration::ZERO } else { now + lease + margin }
}

/// An operation on the single critical section, whatever the lock's name.
#[derive(Clone, Copy)]
pub(crate) enum Operation {
    Acquire { lease: Duration },
    Renew { token: u64, lease: Duration },
    Release { token: u64 },
}

impl Operation {
    pub(crate) fn parse(op: &Op) -> Option<Operation> {
        let number = |name| op.value.get(name).and_then(Value::as_u64);
        let lease = || number("lease-ms").map(|millis| Duration::from_millis(millis.max(1)));
        Some(match op.name() {
            "acquire" => Operation::Acquire { lease: lease()? },
            "renew" => Operation::Renew { token: number("token")?, lease: lease()? },
            "release" => Operation::Release { token: op.value.as_u64()? },
            _ => return None,
        })
    }
}

/// The clients of a node that enters the critical section on their behalf.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Clients {
    /// The requests for the lock, with their clients and leases.
    pub(crate) waiting: VecDeque<(RequestId, u64, Duration)>,
    /// The client and the token of the latest grant.
    holder: Option<(u64, u64)>,
    /// The end of the latest lease, which an earlier incarnation may have granted.
    pub(crate) held_until: Duration,
}

impl Clients {
    /// The time for which a client may still hold the lock.
    pub(crate) fn remaining<M, R, C>(&self, cx: &Context<M, R, C>) -> Duration {
        self.held_until.saturating_sub(cx.now.monotonic)
    }

    /// Grants the lock to the first waiting client, if there is one. `record` makes the log record of a lease.
    pub(crate) fn grant<M: Clone, R, C>(
        &mut self,
        token: u64,
        record: impl Fn(Duration) -> R,
        cx: &mut Context<M, R, C>,
    ) {
        let Some((request, client, lease)) = self.waiting.pop_front() else { return };
        (self.holder, self.held_until) = (Some((client, token)), lease_end(cx.now.monotonic, lease));
        cx.log(record(lease));
        cx.ok(request, token);
    }

    /// Queues a request for the lock, or renews or ends a lease. Node `token % nodes` has granted a token.
    pub(crate) fn request<M: Clone, R, C>(
        &mut self,
        (id, Request { op, origin }): (RequestId, &Request),
        nodes: u16,
        record: impl Fn(Duration) -> R,
        cx: &mut Context<M, R, C>,
    ) -> Option<()> {
        let is_held = |token: u64| self.holder == Some((origin.client, token)) && cx.now.monotonic < self.held_until;
        match Operation::parse(op)? {
            Operation::Acquire { lease } => self.waiting.push_back((id, origin.client, lease)),
            Operation::Renew { token, lease } if is_held(token) => {
                // A renewal never shortens the lease, because the client may miss the reply.
                self.held_until = self.held_until.max(lease_end(cx.now.monotonic, lease));
                cx.log(record(self.remaining(cx)));
                cx.ok(id, Value::Nil);
            }
            Operation::Release { token } if is_held(token) => {
                self.held_until = Duration::ZERO;
                cx.ok(id, Value::Nil);
            }
            Operation::Renew { token, .. } | Operation::Release { token } => {
                match NodeId((token % u64::from(nodes)) as u16) {
                    grantor if grantor == cx.me => cx.fail(id, "not-holder"),
                    grantor => cx.redirect(id, Some(grantor), "elsewhere"),
                }
            }
        }
        Some(())
    }

    pub(crate) fn expire<M: Clone, R, C>(&mut self, id: RequestId, cx: &mut Context<M, R, C>) {
        self.waiting.retain(|(request, ..)| *request != id);
        cx.retry(id, "unavailable");
    }
}
