//! Messages that must come back as they were sent.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op};
use duress_core::plugin::{KeySpace, Opt, Opts};
use duress_core::seed::Seed;
use duress_workload_api::{Generator, Next, Slot, Workload, WorkloadSize};
use smol_str::format_smolstr;

use crate::checkers_named;

static OPTIONS: &[Opt] = &[Opt::concurrency(), Opt::rate(), Opt::ops()];

/// The workload.
pub struct EchoWorkload;

impl duress_core::plugin::Workload for EchoWorkload {
    fn name(&self) -> &'static str {
        "echo"
    }

    fn about(&self) -> &'static str {
        "sends messages; each reply must equal its request"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["echo"]
    }
}

impl Workload for EchoWorkload {
    fn generator(&self, _options: &Opts, size: &WorkloadSize, _seed: Seed) -> Box<dyn Generator> {
        Box::new(Messages(vec![0; size.concurrency]))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["echo"])
    }
}

/// How many messages each slot has sent. No two are the same, so that one that comes back late is noticed.
struct Messages(Vec<u64>);

impl Generator for Messages {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let Some(sent) = self.0.get_mut(slot.index) else { return Next::Done };
        *sent += 1;
        Next::Op(Op::new(Function::other("echo"), format_smolstr!("message {sent} of {}", slot.index)))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}
}
