//! No operations at all. The nodes run on their own, as schedulers do, or as Maelstrom's do with `--rate 0`.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::Completion;
use duress_core::plugin::{Opt, OptionError, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{Generator, Next, Slot, Workload, WorkloadSize};

static OPTIONS: &[Opt] = &[Opt::concurrency()];

/// The workload.
pub struct IdleWorkload;

impl duress_core::plugin::Workload for IdleWorkload {
    fn name(&self) -> &'static str {
        "idle"
    }

    fn about(&self) -> &'static str {
        "no operations; checks only the exits, logs and invariants of your programs"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    /// Only programs have exits, logs and invariants to check.
    fn check(&self, _options: &Opts, target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        match target {
            "maelstrom" | "exec" | "compose" => Ok(()),
            _ => {
                Err(OptionError::new(&["kind"], format!("the idle workload has nothing to check on a {target} target")))
            }
        }
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        Vec::new()
    }
}

impl Workload for IdleWorkload {
    fn generator(&self, _options: &Opts, size: &WorkloadSize, _seed: Seed) -> Box<dyn Generator> {
        Box::new(Idle { end: size.time })
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        Vec::new()
    }
}

struct Idle {
    end: Duration,
}

impl Generator for Idle {
    /// Waits until just before the end, because the time limit finishes a slot at once if it waits any longer.
    fn next(&mut self, _slot: Slot, now: Duration) -> Next {
        let last = self.end.saturating_sub(Duration::from_nanos(1));
        if now < last { Next::Wait(last) } else { Next::Done }
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}
}
