//! The Two Generals problem: E. A. Akkoyunlu, K. Ekanadham and R. V. Huber, "Some Constraints and Tradeoffs in the
//! Design of Network Communications" (1975), named by J. Gray (1978).
//!
//! Two generals must attack together. One proposes the attack, and they exchange a fixed number of acknowledgements. A
//! general attacks after receiving every expected message. The sender of the last message cannot know whether it
//! arrived, so losing it makes one general attack alone. No chain length avoids this: if the last message were
//! unnecessary it could be removed, and by induction so could all the others.
//!
//! Sending several copies of each message makes disagreement less likely, but never impossible.

use std::time::Duration;

use duress_collections::SortedMap;
use duress_target_api::{
    ClockReading, Effects, Input, Machine, NodeId, Observation, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{InstanceId, Refusal, Request, Response};
use crate::waiting::DecisionWaiters;

/// The configuration of both nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of acknowledgements after the proposal.
    pub acknowledgements: u32,
    /// The number of copies of each message.
    pub copies: u32,
    /// The timeout after which a general with missing messages decides not to attack.
    pub timeout: Duration,
}

/// A message between the generals.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The consensus instance.
    pub thing: InstanceId,
    /// The proposal.
    pub value: i64,
    /// The position in the exchange. Zero is the proposal, and each later message acknowledges its predecessor.
    pub number: u32,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A general.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TwoGenerals {
    config: Config,
    me: NodeId,
    waiting: DecisionWaiters,
    /// The deadline of each open instance.
    open: SortedMap<InstanceId, Duration>,
    decided: SortedMap<InstanceId, Option<i64>>,
}

impl Machine for TwoGenerals {
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        let (waiting, open, decided) = (DecisionWaiters::default(), SortedMap::new(), SortedMap::new());
        TwoGenerals { config: config.clone(), me, waiting, open, decided }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { .. } => {
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.config.timeout / 8);
            }
            Input::Message { message: Message { thing: instance, value, number }, .. } => {
                self.open.entry(instance.clone()).or_insert(at + self.config.timeout);
                if self.decided.contains_key(&instance) {
                    return;
                }
                let last = self.config.acknowledgements;
                if number < last {
                    self.send(&instance, value, number + 1, effects);
                }
                // This is the last message that this node expects.
                if number + 1 >= last {
                    self.decide(instance, Some(value), effects);
                }
            }
            Input::Timer(Tick) => {
                let expired = self.open.iter().filter(|(_, until)| **until <= at).map(|(instance, _)| instance.clone());
                for instance in expired.collect::<Vec<_>>() {
                    self.open.remove(&instance);
                    if !self.decided.contains_key(&instance) {
                        self.decide(instance, None, effects);
                    }
                }
                effects.set_timer(Tick, self.config.timeout / 8);
            }
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing: instance, value } } => {
                match self.decided.get(&instance) {
                    Some(order) => self.respond(id, Ok(*order), effects),
                    None => {
                        self.waiting.add(id, &instance, Duration::MAX);
                        let new = !self.open.contains_key(&instance);
                        self.open.entry(instance.clone()).or_insert(at + self.config.timeout);
                        // Only the first node proposes. The second only responds.
                        if new && self.me == NodeId(0) {
                            self.send(&instance, value, 0, effects);
                            if self.config.acknowledgements == 0 {
                                self.decide(instance, Some(value), effects);
                            }
                        }
                    }
                }
            }
            Input::Durable { .. } | Input::Fenced { .. } => {}
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status::from_role(Role::Own(RoleName("general")))
    }
}

impl TwoGenerals {
    fn respond(&mut self, id: RequestId, result: Result<Option<i64>, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    fn send(&mut self, instance: &InstanceId, value: i64, number: u32, effects: &mut Effects<Self>) {
        for _ in 0..self.config.copies {
            effects.send(NodeId(1 - self.me.0), Message { thing: instance.clone(), value, number });
        }
    }

    fn decide(&mut self, instance: InstanceId, order: Option<i64>, effects: &mut Effects<Self>) {
        for id in self.waiting.take_for(&instance) {
            self.respond(id, Ok(order), effects);
        }
        self.decided.insert(instance, order);
    }
}
