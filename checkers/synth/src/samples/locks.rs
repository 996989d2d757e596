//! Requests and injectable anomalies for locks.

use duress_core::history::{Function, Value};
use duress_linearizability::models::locks::{self, Lock, LockOp, LockRet};

use crate::AnomalyInfo;
use crate::client::{Draws, EncodedOp, ModelSampler};
use crate::proof::{self, KeyOperations};

pub(super) struct Locks(pub(super) locks::Discipline);

const DOUBLE_GRANT: AnomalyInfo = ("double-grant", "a lock is granted while another process holds it");
const FOREIGN_RELEASE: AnomalyInfo = ("foreign-release", "a process releases a lock that it does not hold");

impl ModelSampler for Locks {
    type Spec = Lock;

    fn model(&self) -> &'static str {
        match self.0 {
            locks::Discipline::Anyone => "mutex",
            locks::Discipline::Holder => "owned-mutex",
            locks::Discipline::Reentrant => "reentrant-mutex",
            locks::Discipline::Fenced => "lock",
        }
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        match self.0 {
            locks::Discipline::Anyone => &[DOUBLE_GRANT],
            locks::Discipline::Holder | locks::Discipline::Reentrant => &[DOUBLE_GRANT, FOREIGN_RELEASE],
            locks::Discipline::Fenced => &[
                DOUBLE_GRANT,
                FOREIGN_RELEASE,
                ("token-regression", "a grant has a lower token than an earlier grant"),
                ("duplicate-token", "two grants have the same token"),
            ],
        }
    }

    fn initial(&self) -> Lock {
        Lock::new(self.0)
    }

    fn draw(&self, draws: &Draws, process: u64, held: u32, _: &Lock) -> LockOp {
        let again = self.0 == locks::Discipline::Reentrant && held < 3 && draws.below(1, 3) == 0;
        // A process without the lock occasionally tries to release it, which fails.
        let blunders = self.0 != locks::Discipline::Anyone && held == 0 && draws.below(2, 16) == 0;
        if (held > 0 && !again) || blunders { LockOp::Release(process) } else { LockOp::Acquire(process) }
    }

    fn encode(&self, op: &LockOp, ret: Option<&LockRet>) -> EncodedOp {
        let result = match ret {
            // Tokens count from one, whatever the lowest is.
            Some(LockRet::Token(token)) => Value::Int(token.wrapping_sub(i64::MIN)),
            _ => Value::Nil,
        };
        match op {
            LockOp::Acquire(_) => EncodedOp::new(Function::Acquire, Value::Nil, result),
            LockOp::Release(_) => EncodedOp::new(Function::Release, Value::Nil, Value::Nil),
        }
    }

    fn blocks(&self, ret: &LockRet) -> bool {
        *ret == LockRet::Blocked
    }

    fn grants(&self, op: &LockOp) -> i32 {
        if matches!(op, LockOp::Acquire(_)) { 1 } else { -1 }
    }

    /// An indeterminate acquisition must not take effect, or the lock would never be released.
    fn forced(&self, op: &LockOp) -> Option<bool> {
        Some(matches!(op, LockOp::Release(_)))
    }

    fn deviate(&self, anomaly: &str, state: &mut Lock, _: Option<&Lock>, op: &LockOp) -> Option<LockRet> {
        use duress_linearizability::search::SequentialSpec as _;
        let process = match *op {
            LockOp::Acquire(process) => process,
            LockOp::Release(process) => {
                let foreign = anomaly == "foreign-release" && state.holder().is_some_and(|holder| holder != process);
                return foreign.then_some(LockRet::Done);
            }
        };
        match anomaly {
            "double-grant" => {
                state.holder().filter(|holder| *holder != process)?;
                Some(match (self.0, state.last_token()) {
                    // The process becomes the holder, with a new token.
                    (locks::Discipline::Fenced, Some(last)) => {
                        *state = Lock::held_by(self.0, process, last + 1);
                        LockRet::Token(last + 1)
                    }
                    _ => {
                        *state = Lock::held_by(self.0, process, i64::MIN);
                        LockRet::Done
                    }
                })
            }
            "token-regression" | "duplicate-token" => {
                let last = state.last_token().filter(|last| *last > i64::MIN + 2)?;
                state.holder().is_none().then_some(())?;
                state.invoke(op);
                Some(LockRet::Token(if anomaly == "duplicate-token" { last } else { last - 1 }))
            }
            _ => None,
        }
    }

    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        match anomaly {
            "double-grant" => proof::held(ops, planted, self.0 != locks::Discipline::Anyone),
            "foreign-release" => proof::not_held(ops, planted),
            _ => proof::old_token(ops, planted),
        }
    }

    fn needs_unique(&self, _: &str) -> bool {
        false
    }
}
