//! Logical clocks: L. Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System" (1978); F. Mattern,
//! "Virtual Time and Global States of Distributed Systems" (1989); and S. Kulkarni et al., "Logical Physical Clocks"
//! (2014).
//!
//! Each request makes a node send a message to a random peer. Nodes log every send and receive with its timestamp and its
//! cause, from which a checker reconstructs the true happens-before relation.

use std::sync::Arc;

use duress_core::history::Value;
use duress_core::plugin::{Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{
    Caller, Cx, Description, ExtendedDescription, MAX_NODES, Request, Shared, System, base_facts, bug,
};
use serde::{Deserialize, Serialize};
use smol_str::ToSmolStr;

static TARGET: ExtendedDescription = Description {
    name: "logical-clocks",
    about: "Lamport, vector and hybrid clocks, compared with the true happens-before relation",
    family: "time",
    options: &[
        Opt::nodes(2..=MAX_NODES, 3),
        Opt::choice(
            "clock",
            &[
                ("lamport", "a counter; causes have smaller timestamps"),
                ("vector", "a counter per node; only causes have smaller timestamps"),
                ("hybrid", "the highest wall-clock time seen, and a counter"),
                ("wall", "the wall clock alone"),
            ],
            "The source of timestamps.",
        ),
        Opt::attempt_timeout(1_000),
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug("restart-resets-clock", "A restarted node keeps its events, but starts its clock from zero.")]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["message", "events"]);
    facts.promises = match options.choice("clock") {
        "vector" => "an event has a smaller timestamp than another exactly if it happened before it".into(),
        _ => "an event that happened before another has a smaller timestamp".into(),
    };
    if options.choice("clock") == "wall" {
        facts.rules.push(Rule::breaks("an effect can precede its cause", "wall clocks differ, and can jump back"));
    }
    Ok(facts)
}

pub struct Config {
    nodes: u16,
    clock: &'static str,
}

/// A node that logs its events.
#[derive(Clone, Debug, Hash)]
pub struct LogicalClocks {
    config: Shared<Config>,
    events: Vec<Event>,
    /// The number of events before the start.
    recovered: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Event {
    timestamp: Vec<u64>,
    /// For a receive, the sender and the index of its send.
    cause: Option<(NodeId, u64)>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    timestamp: Vec<u64>,
    /// The index of the send in the sender's log.
    event: u64,
}

impl LogicalClocks {
    /// The timestamp of the next event. `received` is empty for a send.
    fn next_timestamp(&self, received: &[u64], cx: &Cx<Self>) -> Vec<u64> {
        let is_reset = self.events.len() == self.recovered && cx.has_bug("restart-resets-clock");
        let own = self.events.last().filter(|_| !is_reset).map_or(&[][..], |event| &event.timestamp);
        let merged = |index: usize| own.get(index).max(received.get(index)).copied().unwrap_or(0);
        let wall = cx.now.wall.as_micros() as u64;
        match self.config.clock {
            "lamport" => vec![merged(0).saturating_add(1)],
            "vector" => (0..self.config.nodes)
                .map(|node| merged(node.into()).saturating_add((node == cx.me.0).into()))
                .collect(),
            "hybrid" => match *own.max(received) {
                [time, count] if time >= wall => vec![time, count.saturating_add(1)],
                _ => vec![wall, 0],
            },
            _ => vec![cx.now.wall.as_nanos() as u64],
        }
    }

    fn log(&self) -> Value {
        let to_value = |Event { timestamp, cause }: &Event| {
            let cause =
                cause.map_or(Value::Nil, |(node, index)| Value::Vector(vec![node.to_smolstr().into(), index.into()]));
            Value::record([
                ("cause", cause),
                ("timestamp", Value::Vector(timestamp.iter().map(|part| (*part).into()).collect())),
            ])
        };
        let events = Value::Vector(self.events.iter().map(to_value).collect());
        Value::record([("clock", self.config.clock.into()), ("events", events)])
    }
}

impl System for LogicalClocks {
    type Config = Config;
    type Message = Message;
    type Record = Event;
    type Continuation = ();

    const TARGET: &'static dyn Target = &TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config { nodes: options.integer("nodes") as u16, clock: options.choice("clock") }
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        LogicalClocks { config: config.into(), events: Vec::new(), recovered: 0 }
    }

    fn apply(&mut self, event: Event) {
        self.events.push(event);
    }

    fn start(&mut self, _cx: &mut Cx<Self>) {
        self.recovered = self.events.len();
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match request.op.name() {
            "message" => {
                let timestamp = self.next_timestamp(&[], cx);
                let event = self.events.len() as u64;
                self.persist(Event { timestamp: timestamp.clone(), cause: None }, cx);
                let peer = cx.random_peer(self.config.nodes);
                cx.send(peer, Message { timestamp, event });
                cx.ok(id, Value::Nil);
            }
            "events" => cx.ok(id, self.log()),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, Message { timestamp, event }: Message, cx: &mut Cx<Self>) {
        self.persist(Event { timestamp: self.next_timestamp(&timestamp, cx), cause: Some((from.node, event)) }, cx);
    }
}
