//! Work that finishes after its acknowledgement: jobs and messages, and requests with an idempotency key.
//!
//! Both workloads have the operations of a set. `add` submits a number, and `read` lists the numbers in the order of their
//! executions, once for each execution.

mod checker;
mod executions;
#[cfg(test)]
mod tests;

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_core::plugin::{KeySpace, Opt, OptionDefault, Opts, Value as Chosen};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, Workload, WorkloadSize};
use smol_str::format_smolstr;

use self::checker::JobsChecker;

/// The name of the workload for jobs and messages.
pub const NAME: &str = "job-queue";
/// Lists the jobs that are queued or running.
pub const PENDING: &str = "pending";
const IDEMPOTENCY: &str = "idempotency";
const KEY_PREFIX: &str = "j";

/// The shortest pause between two reads of the main phase, which date the executions.
const MIN_READ_INTERVAL: Duration = Duration::from_millis(500);
/// The pause is at least this fraction of the time so far, because each read returns all earlier executions.
const READS_PER_AGE: u32 = 20;
/// The least number of submissions between two reads.
const MIN_SUBMISSIONS_PER_READ: u32 = 3;
/// How often a request with an unknown outcome is repeated without an acknowledgement.
const MAX_RETRIES: u32 = 50;

const RATE: Opt = Opt { usual: OptionDefault::Number(20.0), ..Opt::rate() };
const CONCURRENCY: Opt = Opt { usual: OptionDefault::Integer(4), ..Opt::concurrency() };

static JOB_OPTIONS: &[Opt] = &[
    CONCURRENCY,
    RATE,
    Opt::ops(),
    Opt::choice(
        "guarantee",
        &[
            ("at-least-once", "every acknowledged job runs"),
            ("at-most-once", "no job runs twice"),
            ("exactly-once", "every acknowledged job runs, and none runs twice"),
        ],
        "How often a job must run.",
    ),
    Opt::flag("ordered", false, "Whether the jobs of one key must first run in the order of their submission."),
    Opt::integer("keys", 1..=100, 1, "Number of queues or topics; without it, operations have no key.").unset(),
    Opt::flag(PENDING, false, "Whether the client can list the jobs that are queued or running.")
        .or("whether the client has `job-queue/pending`", |draft| Chosen::Flag(draft.serves(PENDING))),
];

static IDEMPOTENCY_OPTIONS: &[Opt] = &[
    CONCURRENCY,
    RATE,
    Opt::ops(),
    Opt::percent("repeats", 10.0, "Share of requests that repeat the latest one, even if that was acknowledged."),
];

/// The workloads, which only the `duress` binary registers. In [`ALL`](crate::ALL), they would hide workloads with these
/// names that a program has appended.
pub static WORKLOADS: &[&'static dyn Workload] = &[&JobWorkload::Jobs, &JobWorkload::Idempotency];

#[derive(Clone, Copy, PartialEq)]
enum JobWorkload {
    Jobs,
    Idempotency,
}

impl JobWorkload {
    fn keys(self, options: &Opts) -> Option<u64> {
        (self == JobWorkload::Jobs).then(|| options.maybe_integer("keys")).flatten()
    }

    fn lists_pending(self, options: &Opts) -> bool {
        self == JobWorkload::Jobs && options.flag(PENDING)
    }
}

impl duress_core::plugin::Workload for JobWorkload {
    fn name(&self) -> &'static str {
        match self {
            JobWorkload::Jobs => NAME,
            JobWorkload::Idempotency => IDEMPOTENCY,
        }
    }

    fn about(&self) -> &'static str {
        match self {
            JobWorkload::Jobs => "submits jobs or messages; each must run at least, at most or exactly once",
            JobWorkload::Idempotency => "repeats requests with the same idempotency key; each must take effect once",
        }
    }

    fn options(&self) -> &'static [Opt] {
        match self {
            JobWorkload::Jobs => JOB_OPTIONS,
            JobWorkload::Idempotency => IDEMPOTENCY_OPTIONS,
        }
    }

    fn key_space(&self, options: &Opts) -> KeySpace {
        self.keys(options).map_or(KeySpace::Unkeyed, |_| KeySpace::Numbered(KEY_PREFIX.into()))
    }

    fn functions(&self, options: &Opts) -> Vec<&'static str> {
        ["add", "read"].into_iter().chain(self.lists_pending(options).then_some(PENDING)).collect()
    }
}

impl Workload for JobWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        Box::new(Submissions {
            keys: self.keys(options),
            lists_pending: self.lists_pending(options),
            repeats: (*self == JobWorkload::Idempotency).then(|| options.number("repeats")),
            seed,
            nodes: size.nodes,
            slots: vec![Submitter::default(); size.concurrency],
            latest: None,
            reads: 0,
            next_read: MIN_READ_INTERVAL,
            since_read: 0,
        })
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        let is_jobs = *self == JobWorkload::Jobs;
        let guarantee = if is_jobs { options.choice("guarantee") } else { "exactly-once" };
        vec![Box::new(JobsChecker {
            is_idempotency: !is_jobs,
            may_lose: guarantee == "at-most-once",
            may_repeat: guarantee == "at-least-once",
            is_ordered: is_jobs && options.flag("ordered"),
        })]
    }
}

/// The state of one slot.
#[derive(Clone, Default)]
struct Submitter {
    /// The number of submissions so far, without retries.
    submitted: u64,
    /// The request whose outcome is unknown, and how often it has been repeated.
    retry: Option<(Op, u32)>,
}

struct Submissions {
    keys: Option<u64>,
    lists_pending: bool,
    /// The percentage of deliberate repeats. `None` if no request may be repeated.
    repeats: Option<f64>,
    seed: Seed,
    nodes: usize,
    slots: Vec<Submitter>,
    /// The latest new request of any slot.
    latest: Option<Op>,
    reads: u64,
    next_read: Duration,
    since_read: u32,
}

impl Submissions {
    /// An operation on the key that `number` selects.
    fn op(&self, f: Function, number: u64, value: Value) -> Op {
        Op { f, key: self.keys.map(|keys| format_smolstr!("{KEY_PREFIX}{}", number % keys).into()), value }
    }
}

impl Generator for Submissions {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        let slots = self.slots.len() as u64;
        let Some(own) = self.slots.get_mut(slot.index) else { return Next::Done };
        if let Some((op, _)) = &own.retry {
            return Next::Op(op.clone());
        }
        if now >= self.next_read && self.since_read >= MIN_SUBMISSIONS_PER_READ {
            (self.next_read, self.since_read) = (now + MIN_READ_INTERVAL.max(now / READS_PER_AGE), 0);
            self.reads += 1;
            return Next::Op(self.op(Function::Read, self.reads, Value::Nil));
        }
        let number = own.submitted * slots + slot.index as u64;
        own.submitted += 1;
        self.since_read += 1;
        let draw = self.seed.decide(&[number]).below(1_000_000);
        let is_repeat = self.repeats.is_some_and(|percent| (draw as f64) < percent * 10_000.0);
        let op =
            self.latest.clone().filter(|_| is_repeat).unwrap_or_else(|| self.op(Function::Add, draw, number.into()));
        Next::Op(self.latest.insert(op).clone())
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, _now: Duration) {
        let Some(own) = self.slots.get_mut(slot.index).filter(|_| self.repeats.is_some()) else { return };
        own.retry = match (own.retry.take(), completion.outcome) {
            (_, Outcome::Ok) | (Some((_, MAX_RETRIES..)), _) => None,
            // A failed retry leaves the first outcome unknown.
            (Some((op, retries)), _) => Some((op, retries + 1)),
            (None, Outcome::Info) if completion.op.f == Function::Add => Some((completion.op.clone(), 1)),
            (None, _) => None,
        };
    }

    /// The pending jobs come first. If there are none, the read that follows shows every execution.
    fn finale(&self) -> Vec<FinalOp> {
        let f = if self.lists_pending { Function::named(PENDING) } else { Function::Read };
        let places = (0..self.keys.unwrap_or(1)).flat_map(|key| (0..self.nodes).map(move |node| (key, node)));
        places.map(|(key, node)| FinalOp { node, op: self.op(f.clone(), key, Value::Nil) }).collect()
    }

    fn follow_up(&mut self, _node: usize, completion: &Completion) -> Option<Op> {
        (completion.op.name() == PENDING).then(|| Op { f: Function::Read, ..completion.op.clone() })
    }

    fn is_repeatable(&self, op: &Op) -> bool {
        op.name() == PENDING
    }
}
