//! The final phase: reads back everything that was written, after all faults are healed.

use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_workload_api::{FinalOp, Generator};

use crate::Session;

/// The pause between two comparisons of the replicas' logs.
pub const CONVERGENCE_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often a final read is attempted on one node before it counts as failed there.
const MAX_ATTEMPTS: usize = 3;
/// The pause before a failed final read is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The read-back may last as long as the main phase did, and at least this many times `limits.recovery`.
const BUDGET_IN_RECOVERIES: u32 = 4;

/// Whether all nodes report the same log position. `None` stands for a node that has not reported one.
pub fn logs_agree<T: PartialEq>(mut positions: impl Iterator<Item = Option<T>>) -> bool {
    let first = positions.next().flatten();
    first.is_some() && positions.all(|position| position == first)
}

/// The queue of final operations.
///
/// With a time budget, it stops early when the budget is spent or nothing has succeeded for `limits.recovery`. The
/// `read-back` checker reports how far it came.
#[derive(Clone, Debug, Default)]
pub struct ReadBack {
    queue: std::vec::IntoIter<FinalOp>,
    started: usize,
    /// Invariant: `running <= max_running`.
    running: usize,
    max_running: usize,
    budget: Option<Budget>,
    timed_out: bool,
}

#[derive(Clone, Debug)]
struct Budget {
    deadline: Duration,
    last_success: Duration,
    max_stall: Duration,
}

impl ReadBack {
    pub(crate) fn new(operations: Vec<FinalOp>, max_running: usize) -> ReadBack {
        ReadBack { queue: operations.into_iter(), max_running, ..ReadBack::default() }
    }

    pub(crate) fn with_budget(self, main_phase: Duration, recovery: Duration, now: Duration) -> ReadBack {
        let deadline = now + main_phase.max(recovery * BUDGET_IN_RECOVERIES);
        ReadBack { budget: Some(Budget { deadline, last_success: now, max_stall: recovery }), ..self }
    }

    /// The next operation and its index, if one may start now.
    pub fn start_next(&mut self, now: Duration) -> Option<(usize, FinalOp)> {
        if self.running >= self.max_running || self.timed_out {
            return None;
        }
        let operation = self.queue.next()?;
        if let Some(budget) = &self.budget
            && now > budget.deadline.min(budget.last_success + budget.max_stall)
        {
            self.timed_out = true;
            return None;
        }
        self.running += 1;
        self.started += 1;
        Some((self.started - 1, operation))
    }

    /// Reports the end of an operation that [`start_next`](Self::start_next) returned.
    pub fn finished(&mut self, outcome: Outcome, now: Duration) {
        self.running = self.running.checked_sub(1).expect("only a running operation finishes");
        if let (Some(budget), Outcome::Ok) = (&mut self.budget, outcome) {
            budget.last_success = now;
        }
    }

    /// Whether no operation is running and no further one will start.
    pub fn is_over(&self) -> bool {
        self.running == 0 && (self.timed_out || self.queue.as_slice().is_empty())
    }

    /// The number of operations that were started, if the time budget did not suffice for all.
    pub fn timed_out_after(&self) -> Option<usize> {
        self.timed_out.then_some(self.started)
    }
}

/// The next step of a [`FinalRead`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadStep {
    /// Repeat the operation after this pause.
    Retry(Duration),
    /// Perform this operation now.
    Perform(Op),
    /// The read has ended with the outcome of its last operation.
    Done,
}

/// One final operation, with its retries, its failover to other nodes and the operations that continue it.
#[derive(Debug)]
pub struct FinalRead {
    node: usize,
    nodes: usize,
    /// The completed attempts of the current operation, on all nodes.
    attempts: usize,
}

impl FinalRead {
    /// A read that starts on `node`, one of the `nodes` nodes that serve clients.
    pub fn new(node: usize, nodes: usize) -> FinalRead {
        FinalRead { node, nodes, attempts: 0 }
    }

    /// Decides the step after a completion. A failover assigns `session` to the next node.
    pub fn completed(
        &mut self,
        completion: &Completion,
        session: &mut Session,
        generator: &mut dyn Generator,
    ) -> ReadStep {
        let Completion { op, outcome, .. } = completion;
        self.attempts += 1;
        if *outcome != Outcome::Ok && is_repeatable(op, generator) {
            if self.attempts < MAX_ATTEMPTS {
                return ReadStep::Retry(RETRY_DELAY);
            }
            // Any node may serve a key, and in some systems only the leader does.
            let is_keyed = op.key.is_some() || op.f == Function::Txn;
            let offset = self.attempts - MAX_ATTEMPTS + 1;
            if is_keyed && *outcome == Outcome::Fail && offset < self.nodes {
                session.assign((self.node + offset) % self.nodes);
                return ReadStep::Perform(op.clone());
            }
        }
        self.attempts = 0;
        generator.follow_up(self.node, completion).map_or(ReadStep::Done, ReadStep::Perform)
    }
}

/// Whether repeating an operation after a failure is harmless.
pub fn is_repeatable(op: &Op, generator: &dyn Generator) -> bool {
    let reads = |step: &Value| matches!(step.as_sequence(), Some([Value::Keyword(name), ..]) if name == "r");
    let is_harmless = match op.f {
        Function::Txn => op.value.as_sequence().is_some_and(|steps| steps.iter().all(reads)),
        Function::Dequeue => true,
        _ => op.f.is_read() || op.f.name() == "contains",
    };
    is_harmless || generator.is_repeatable(op)
}
