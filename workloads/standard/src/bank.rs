//! Transfers between accounts, and atomic reads of all balances.
//!
//! Accounts start at zero and may be overdrawn, so no set-up is needed (unlike in Jepsen) and the total is always zero.
//! A wrong total shows a partial transfer. A lost or duplicated transfer shows in individual balances.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, Workload, WorkloadSize};

use crate::checkers_named;
use crate::keyed::{MIX, check_mix, pick_weighted};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("accounts", 2..=100, 5, "Number of accounts."),
    Opt::integer("max_amount", 1..=1_000_000, 5, "Maximum amount of a transfer."),
    Opt::weights(MIX, &["transfer", "read"], 1_000, &[50, 50], "Relative weight of each operation."),
];

/// The workload.
pub struct BankWorkload;

impl duress_core::plugin::Workload for BankWorkload {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn about(&self) -> &'static str {
        "transfers between accounts; the total must stay constant, and each transfer must apply once"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        check_mix(options)
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["transfer", "read"]
    }
}

impl Workload for BankWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [accounts, max_amount] = ["accounts", "max_amount"].map(|name| options.integer(name));
        let mix = options.weights(MIX).to_vec();
        Box::new(Bank { accounts, max_amount, mix, seed, nodes: size.nodes, begun: vec![0; size.concurrency] })
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["bank-overdraft", "bank-bounds"])
    }
}

struct Bank {
    accounts: u64,
    max_amount: u64,
    mix: Vec<u64>,
    seed: Seed,
    nodes: usize,
    /// For each slot, how many operations it has begun.
    begun: Vec<u64>,
}

/// The last element of each decision's key.
const KIND: u64 = 1;
const FROM: u64 = 2;
const TO: u64 = 3;
const AMOUNT: u64 = 4;

impl Bank {
    fn read(&self) -> Op {
        Op::new(Function::Read, (0..self.accounts).map(Value::from).collect::<Vec<_>>())
    }
}

impl Generator for Bank {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let Some(begun) = self.begun.get_mut(slot.index) else { return Next::Done };
        let number = *begun;
        *begun += 1;
        let decide = |topic| self.seed.decide(&[slot.index as u64, number, topic]);
        if pick_weighted(&self.mix, decide(KIND)) == 1 {
            return Next::Op(self.read());
        }
        let from = decide(FROM).below(self.accounts);
        // Any account except `from`.
        let to = (from + 1 + decide(TO).below(self.accounts - 1)) % self.accounts;
        let amount = 1 + decide(AMOUNT).below(self.max_amount);
        let transfer = Value::record([("amount", amount.into()), ("from", from.into()), ("to", to.into())]);
        Next::Op(Op::new(Function::Transfer, transfer))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}

    fn finale(&self) -> Vec<FinalOp> {
        (0..self.nodes).map(|node| FinalOp { node, op: self.read() }).collect()
    }
}
