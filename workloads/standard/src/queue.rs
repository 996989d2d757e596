//! FIFO queues with unique elements.
//!
//! The final phase drains each queue one element at a time, because a lost reply to a bulk removal would leave nothing
//! to check.

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use crate::checkers_named;
use crate::keyed::{FIRST_KEY, Keyed, MIX, ObjectKind, check_mix, pick_weighted};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 3, "Number of queues in use at a time.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 200, "Operations on a queue before it is replaced by a fresh one."),
    Opt::integer("depth", 1..=1_000, 10, "Maximum queue length; a queue that may have reached it gets only dequeues."),
    Opt::weights(MIX, &["enqueue", "dequeue"], 1_000, &[50, 50], "Relative weight of each operation."),
    Opt::value_size(),
];

/// The workload.
pub struct QueueWorkload;

impl duress_core::plugin::Workload for QueueWorkload {
    fn name(&self) -> &'static str {
        "queue"
    }

    fn about(&self) -> &'static str {
        "enqueues and dequeues; every element must be dequeued once, in FIFO order"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        check_mix(options)
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered("q".into())
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["enqueue", "dequeue"]
    }
}

impl Workload for QueueWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key, depth] = ["keys", "ops_per_key", "depth"].map(|name| options.integer(name));
        let queues = Queues { depth, mix: options.weights(MIX).to_vec() };
        Box::new(Keyed::new(queues, keys as usize, ops_per_key as u32, size, seed))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["queue"])
    }
}

struct Queues {
    depth: u64,
    mix: Vec<u64>,
}

struct Queue {
    name: SmolStr,
    /// The last element generated.
    last_value: i64,
    /// An upper bound on the queue's length.
    left: u64,
}

impl ObjectKind for Queues {
    type Object = Queue;

    fn fresh(&self, number: u64) -> Queue {
        Queue { name: format_smolstr!("q{number}"), last_value: 0, left: 0 }
    }

    fn next(&self, queue: &mut Queue, decide: impl Fn(u64) -> Decision) -> Op {
        if queue.left >= self.depth || pick_weighted(&self.mix, decide(FIRST_KEY)) == 1 {
            return Op::on(Function::Dequeue, &queue.name, Value::Nil);
        }
        queue.last_value += 1;
        queue.left += 1;
        Op::on(Function::Enqueue, &queue.name, queue.last_value)
    }

    fn on_completion(&self, queue: &mut Queue, completion: &Completion) {
        let gone = match (&completion.op.f, completion.outcome) {
            (Function::Dequeue, Outcome::Ok) => !completion.result.is_nil(),
            (Function::Enqueue, Outcome::Fail) => true,
            _ => false,
        };
        queue.left -= u64::from(gone).min(queue.left);
    }

    /// As many removals as there may be elements, and one that finds nothing.
    fn final_ops(&self, queue: &Queue) -> Vec<Op> {
        vec![Op::on(Function::Dequeue, &queue.name, Value::Nil); queue.left as usize + 1]
    }

    /// A queue that redelivers holds more elements than were counted, so dequeues go on until it is empty.
    fn has_more(&self, completion: &Completion) -> bool {
        completion.outcome == Outcome::Ok && !completion.result.is_nil()
    }
}
