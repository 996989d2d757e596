//! Operations on leased locks and their encoding in histories.

use duress_core::history::{Function, Op, Value};

/// What is asked of a lock with a lease, or of the resource that it protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockOp {
    /// Asks for the lock.
    Acquire {
        /// How long it is held unless renewed.
        lease_ms: u64,
    },
    /// Extends the lease.
    Renew {
        /// From the acquisition.
        token: u64,
        /// The new lease, from the moment of renewal.
        lease_ms: u64,
    },
    /// Gives the lock back.
    Release {
        /// From the acquisition.
        token: u64,
    },
    /// Uses the resource that the lock protects: the client checks that its lease still runs by its
    /// own clock, works for a while, then writes to the resource with its token.
    Access {
        /// From the acquisition.
        token: u64,
        /// How long the client works between its check and its write.
        work_ms: u64,
    },
}

const RENEW: &str = "renew";
const ACCESS: &str = "access";
const LEASE: &str = "lease-ms";
const TOKEN: &str = "token";
const WORK: &str = "work-ms";

impl LockOp {
    /// As an operation of a history, on this lock.
    pub fn on(self, lock: impl Into<Value>) -> Op {
        match self {
            LockOp::Acquire { lease_ms } => Op::on(Function::Acquire, lock, Value::record([(LEASE, lease_ms.into())])),
            LockOp::Renew { token, lease_ms } => {
                let value = Value::record([(LEASE, lease_ms.into()), (TOKEN, token.into())]);
                Op::on(Function::other(RENEW), lock, value)
            }
            LockOp::Release { token } => Op::on(Function::Release, lock, token),
            LockOp::Access { token, work_ms } => {
                let value = Value::record([(TOKEN, token.into()), (WORK, work_ms.into())]);
                Op::on(Function::other(ACCESS), lock, value)
            }
        }
    }

    /// What a history's operation asks of a lock, if it is about one.
    #[inline]
    pub fn of(op: &Op) -> Option<LockOp> {
        let number = |name| op.value.get(name).and_then(Value::as_u64);
        match &op.f {
            Function::Acquire => Some(LockOp::Acquire { lease_ms: number(LEASE)? }),
            Function::Release => Some(LockOp::Release { token: op.value.as_u64()? }),
            Function::Other(name) if name == RENEW => {
                Some(LockOp::Renew { token: number(TOKEN)?, lease_ms: number(LEASE)? })
            }
            Function::Other(name) if name == ACCESS => {
                Some(LockOp::Access { token: number(TOKEN)?, work_ms: number(WORK)? })
            }
            _ => None,
        }
    }
}
