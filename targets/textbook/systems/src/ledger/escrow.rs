//! An escrow contract whose two outcomes are recorded by different ledgers, as in a cross-chain swap (M. Herlihy, "Atomic
//! Cross-Chain Swaps", 2018).
//!
//! The buyer's node locks the money. The seller's node pays out if the goods arrive before the deadline, and notifies
//! the buyer's node. That one may refund only if it knows that there was no payment, and silence does not prove it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{
    ATOMIC_COMPACTION, Caller, Cx, Description, ExtendedDescription, MAX_NODES, Request, Shared, System, base_facts,
    bug, compact_after, rpc_timeout,
};
use serde::{Deserialize, Serialize};

static TARGET: ExtendedDescription = Description {
    name: "escrow",
    about: "an escrow contract that pays the seller on delivery, or refunds the buyer after a deadline",
    family: "ledgers",
    options: &[
        Opt::nodes(2..=MAX_NODES, 3),
        Opt::choice(
            "refund",
            &[
                ("after-cancel", "once the seller's ledger has confirmed that it will not pay"),
                ("on-timeout", "at the deadline, unless a payment has been reported"),
            ],
            "When the buyer is refunded.",
        ),
        Opt::millis("deadline", 1..=60_000, 200, "Time from a purchase until which a delivery is paid."),
        Opt::millis("delivery_time", 1..=60_000, 300, "Longest time that a delivery takes."),
        rpc_timeout(400),
        Opt::attempt_timeout(2_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug(
    "restart-refunds-open-contracts",
    "A restarted ledger refunds its open contracts without asking the sellers' ledgers.",
)]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["purchase", "settlements"]);
    facts.promises = "no purchase is both paid and refunded".into();
    facts.rules.push(match options.choice("refund") {
        "on-timeout" => {
            Rule::breaks("a purchase can be paid and refunded", "the notice of a payment can miss the deadline")
        }
        _ => Rule::costs("a refund waits for the seller's ledger", "only that ledger knows whether it has paid"),
    });
    Ok(facts)
}

pub struct Config {
    nodes: u16,
    refunds_on_timeout: bool,
    deadline: Duration,
    delivery_time: Duration,
}

/// A ledger, which holds the money of some buyers and pays some sellers.
#[derive(Clone, Debug, Hash)]
pub struct Escrow {
    config: Shared<Config>,
    /// The contracts in which this node is the buyer's ledger or the seller's. It is never both.
    contracts: BTreeMap<u64, State>,
    waiting: BTreeMap<u64, RequestId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum State {
    /// On the buyer's ledger, the money is locked, has gone to the seller, or has gone back.
    Locked,
    Released,
    Refunded,
    /// On the seller's ledger, the seller has been paid, or never will be.
    Paid,
    Cancelled,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// An order, with its deadline on the wall clock.
    Order(u64, Duration),
    Paid(u64),
    Cancel(u64),
    Cancelled,
}

#[derive(Clone, Hash)]
pub enum Continuation {
    Delivery { contract: u64, deadline: Duration, buyer: NodeId },
    Deadline(u64),
}

impl Escrow {
    fn seller(&self, contract: u64, buyer: NodeId) -> NodeId {
        let distance = 1 + contract % (u64::from(self.config.nodes) - 1);
        NodeId((buyer.0 + distance as u16) % self.config.nodes)
    }

    fn is_locked(&self, contract: u64) -> bool {
        self.contracts.get(&contract) == Some(&State::Locked)
    }

    fn settle(&mut self, contract: u64, state: State, cx: &mut Cx<Self>) {
        if self.is_locked(contract) {
            self.persist((contract, state), cx);
            let outcome = if state == State::Refunded { "refunded" } else { "paid" };
            self.waiting.remove(&contract).into_iter().for_each(|request| cx.ok(request, outcome));
        }
    }

    fn in_state(&self, wanted: State) -> impl Iterator<Item = u64> {
        self.contracts.iter().filter(move |(_, state)| **state == wanted).map(|(contract, _)| *contract)
    }
}

impl System for Escrow {
    type Config = Config;
    type Message = Message;
    type Record = (u64, State);
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            refunds_on_timeout: options.choice("refund") == "on-timeout",
            deadline: options.duration("deadline"),
            delivery_time: options.duration("delivery_time"),
        }
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        Escrow { config: config.into(), contracts: BTreeMap::new(), waiting: BTreeMap::new() }
    }

    fn apply(&mut self, (contract, state): (u64, State)) {
        self.contracts.insert(contract, state);
    }

    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<(u64, State)>> {
        Some(self.contracts.clone().into_iter().collect())
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        for contract in self.in_state(State::Locked).collect::<Vec<_>>() {
            if cx.has_bug("restart-refunds-open-contracts") {
                self.settle(contract, State::Refunded, cx);
            }
            cx.set_alarm(self.config.deadline, Continuation::Deadline(contract));
        }
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match request.op.name() {
            "purchase" if self.contracts.contains_key(&request.key()?) => cx.fail(id, "conflict"),
            "purchase" => {
                let contract = request.key()?;
                let deadline = self.config.deadline;
                self.persist((contract, State::Locked), cx);
                self.waiting.insert(contract, id);
                cx.send(self.seller(contract, cx.me), Message::Order(contract, cx.now.wall + deadline));
                cx.set_alarm(deadline, Continuation::Deadline(contract));
            }
            "settlements" => {
                let list = |state: State| Value::Vector(self.in_state(state).map(Value::from).collect());
                cx.ok(id, Value::record([("paid", list(State::Paid)), ("refunded", list(State::Refunded))]));
            }
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Order(contract, deadline) => {
                let delay = cx.random().between(Duration::ZERO, self.config.delivery_time);
                cx.set_alarm(delay, Continuation::Delivery { contract, deadline, buyer: from.node });
            }
            Message::Paid(contract) => self.settle(contract, State::Released, cx),
            Message::Cancel(contract) => {
                if !self.contracts.contains_key(&contract) {
                    self.persist((contract, State::Cancelled), cx);
                }
                let is_paid = self.contracts.get(&contract) == Some(&State::Paid);
                cx.reply(from, if is_paid { Message::Paid(contract) } else { Message::Cancelled });
            }
            Message::Cancelled => {}
        }
    }

    fn replied(&mut self, then: Continuation, _peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        match (then, reply) {
            (Continuation::Deadline(contract), Some(Message::Paid(_))) => self.settle(contract, State::Released, cx),
            (Continuation::Deadline(contract), Some(Message::Cancelled)) => self.settle(contract, State::Refunded, cx),
            (then, _) => self.alarm(then, cx),
        }
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx<Self>) {
        match then {
            Continuation::Delivery { contract, deadline, buyer } => {
                if cx.now.wall < deadline && !self.contracts.contains_key(&contract) {
                    self.persist((contract, State::Paid), cx);
                    cx.send(buyer, Message::Paid(contract));
                }
            }
            Continuation::Deadline(contract) if self.config.refunds_on_timeout => {
                self.settle(contract, State::Refunded, cx)
            }
            Continuation::Deadline(contract) if self.is_locked(contract) => {
                cx.call(self.seller(contract, cx.me), Message::Cancel(contract), then);
            }
            Continuation::Deadline(_) => {}
        }
    }
}
