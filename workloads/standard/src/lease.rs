//! Leases that their owners keep alive, as for service discovery, sessions and leader election.
//!
//! Each slot obtains a lease for a key of its own, and then alternates between reading the key and renewing the lease. It
//! starts again with a new key once the key is gone, or after `hold`. The final reads wait for all keys to expire.

mod checker;

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, Workload, WorkloadSize};

/// The name of the workload.
pub const NAME: &str = "lease";
/// The time by which a key may outlast its lease. MongoDB, for example, deletes expired keys once a minute.
pub const MAX_LATENESS: Duration = Duration::from_secs(120);
/// The final reads cover this many leases of each slot. Those are the latest.
const MAX_FINAL_READS: usize = 50;
/// Creates a lease, and its key unless [`ATTACH`] does.
const GRANT: &str = "grant";
/// Creates a key that disappears with its lease.
const ATTACH: &str = "attach";
/// Restarts a lease's time to live.
const RENEW: &str = "renew";
/// The field of an argument that has the time to live.
const LEASE_MS: &str = "lease-ms";
/// Each key is this prefix and the ID of its lease.
const KEY_PREFIX: &str = "lease";
/// The number of reads and renewals in one time to live.
const STEPS_PER_LEASE: u32 = 6;

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::ops(),
    Opt::millis("lease", 50..=60_000, 2_000, "Time to live of a lease, from its grant or its last renewal."),
    Opt::millis("hold", 1..=3_600_000, 20_000, "Time for which a client renews one lease."),
    Opt::flag("attach", false, "Whether a separate operation creates the key of a new lease."),
];

const PACE: &str = "the rate follows from workload.lease and workload.concurrency";

/// The workload, which only the `duress` binary registers. In [`ALL`](crate::ALL), it would hide a workload with this name
/// that a program has appended.
pub static WORKLOADS: &[&'static dyn Workload] = &[&LeaseWorkload];

struct LeaseWorkload;

impl duress_core::plugin::Workload for LeaseWorkload {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "renews leases on keys; each key must last as long as its lease, and then expire"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        let hold = options.duration("hold");
        let lease = options.duration("lease");
        if hold < lease * 2 {
            let message = format!(
                "workload.hold ({hold:?}) must be at least twice workload.lease ({lease:?}), or no renewal is tested"
            );
            return Err(OptionError::new(&["hold", "lease"], message).suggest("raise workload.hold"));
        }
        Ok(())
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered(KEY_PREFIX.into())
    }

    fn functions(&self, options: &Opts) -> Vec<&'static str> {
        [GRANT].into_iter().chain(options.flag("attach").then_some(ATTACH)).chain([RENEW, "read"]).collect()
    }

    fn lacks(&self) -> &'static [(&'static str, &'static str)] {
        &[("rate", PACE)]
    }
}

impl Workload for LeaseWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let lease = options.duration("lease");
        // Owners start at different times, so that a fault finds leases of every age.
        let owner = |slot: usize| Owner {
            id: slot + 1,
            step: Step::Grant,
            due: seed.decide(&[slot as u64]).between(Duration::ZERO, lease / STEPS_PER_LEASE * 2),
            until: Duration::ZERO,
        };
        let owners = (0..size.concurrency).map(owner).collect();
        let attaches = options.flag("attach");
        Box::new(Leases { lease, hold: options.duration("hold"), attaches, nodes: size.nodes, owners })
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        vec![Box::new(checker::LeaseChecker)]
    }

    fn updates(&self, _options: &Opts) -> Vec<&'static str> {
        vec![GRANT]
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Step {
    Grant,
    Attach,
    Read,
    Renew,
}

/// The state of one slot. It outlasts the slot's processes, because a lease does not belong to a connection.
struct Owner {
    /// The positive ID of the current lease. Its remainder identifies the slot.
    id: usize,
    /// The next operation, or the one in progress.
    step: Step,
    /// The earliest time of the next operation.
    due: Duration,
    /// The time from which the lease is left to expire.
    until: Duration,
}

struct Leases {
    lease: Duration,
    hold: Duration,
    attaches: bool,
    nodes: usize,
    /// Indexed by slot.
    owners: Vec<Owner>,
}

impl Generator for Leases {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        let Some(owner) = self.owners.get_mut(slot.index) else { return Next::Done };
        if now < owner.due {
            return Next::Wait(owner.due);
        }
        owner.due = now + self.lease / STEPS_PER_LEASE;
        let key = format!("{KEY_PREFIX}{}", owner.id);
        let name = match owner.step {
            Step::Read => return Next::Op(Op::on(Function::Read, key.as_str(), Value::Nil)),
            Step::Grant => GRANT,
            Step::Attach => ATTACH,
            Step::Renew => RENEW,
        };
        let milliseconds = self.lease.as_millis() as u64;
        let fields = [("id", owner.id as u64), (LEASE_MS, milliseconds), ("lease-s", milliseconds.div_ceil(1_000))];
        let argument = Value::record(fields.map(|(field, number)| (field, Value::Int(number as i64))));
        Next::Op(Op::on(Function::named(name), key.as_str(), argument))
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        let slots = self.owners.len();
        let Some(owner) = self.owners.get_mut(slot.index) else { return };
        let is_ok = completion.outcome == Outcome::Ok;
        if owner.step == Step::Grant {
            owner.until = now + self.hold;
        }
        owner.step = match owner.step {
            Step::Grant | Step::Attach if !is_ok => Step::Grant,
            Step::Grant if self.attaches => Step::Attach,
            Step::Read if (is_ok && completion.result.is_nil()) || now >= owner.until => Step::Grant,
            Step::Read => Step::Renew,
            Step::Grant | Step::Attach | Step::Renew => Step::Read,
        };
        match owner.step {
            Step::Grant => owner.id += slots,
            Step::Attach => owner.due = now,
            Step::Read | Step::Renew => {}
        }
    }

    fn finale(&self) -> Vec<FinalOp> {
        let ids = |owner: &Owner| (1..=owner.id).rev().step_by(self.owners.len()).take(MAX_FINAL_READS);
        let read = |id: usize| {
            let key = format!("{KEY_PREFIX}{id}");
            FinalOp { node: id % self.nodes, op: Op::on(Function::Read, key.as_str(), Value::Nil) }
        };
        self.owners.iter().flat_map(ids).map(read).collect()
    }
}
