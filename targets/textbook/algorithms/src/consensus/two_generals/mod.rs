//! The Two Generals problem: E. A. Akkoyunlu, K. Ekanadham and R. V. Huber, "Some Constraints and Tradeoffs in the
//! Design of Network Communications" (1975), named by J. Gray (1978).
//!
//! Two generals must attack together. One proposes the attack, and they exchange a fixed number of acknowledgements. A
//! general attacks after receiving every expected message. The sender of the last message cannot know whether it
//! arrived, so losing it makes one general attack alone. No chain length avoids this: if the last message were
//! unnecessary it could be removed, and by induction so could all the others.
//!
//! Sending several copies of each message makes disagreement less likely, but never impossible.

mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role};
use serde::{Deserialize, Serialize};

use crate::consensus::api::{Decisions, InstanceId, proposal};

pub struct Config {
    acknowledgements: u64,
    copies: u64,
    timeout: Duration,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    instance: InstanceId,
    value: i64,
    /// The position in the exchange. Zero is the proposal, and each later message acknowledges its predecessor.
    number: u64,
}

/// A general.
#[derive(Clone, Debug, Hash)]
pub struct TwoGenerals {
    config: Shared<Config>,
    /// The time at which this general gives up each undecided instance.
    deadlines: BTreeMap<InstanceId, Duration>,
    decisions: Decisions,
}

impl TwoGenerals {
    /// Sends the next message of the exchange, unless that has ended. Attacks if no further message is expected.
    fn continue_exchange(&mut self, next: Message, cx: &mut Cx<Self>) {
        if next.number <= self.config.acknowledgements {
            cx.send_all(std::iter::repeat_n(NodeId(1 - cx.me.0), self.config.copies as usize), &next);
        }
        if next.number >= self.config.acknowledgements {
            self.deadlines.remove(&next.instance);
            self.decisions.decide(&next.instance, Some(next.value), cx);
        }
    }
}

impl System for TwoGenerals {
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 100;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let [acknowledgements, copies] = ["acknowledgements", "copies"].map(|name| options.integer(name));
        Config { acknowledgements, copies, timeout: options.duration("timeout") }
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        TwoGenerals { config: config.into(), deadlines: BTreeMap::new(), decisions: Decisions::default() }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        self.deadlines.retain(|instance, deadline| {
            if *deadline <= cx.now.monotonic {
                self.decisions.decide(instance, None, cx);
            }
            *deadline > cx.now.monotonic
        });
        Some(self.config.timeout / 8)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let (instance, value) = proposal(request)?;
        if self.decisions.wait(id, &instance, cx) && !self.deadlines.contains_key(&instance) {
            self.deadlines.insert(instance.clone(), cx.now.monotonic + self.config.timeout);
            // Only the first general proposes.
            if cx.me == NodeId(0) {
                self.continue_exchange(Message { instance, value, number: 0 }, cx);
            }
        }
        Some(())
    }

    fn receive(&mut self, _from: Caller, message: Message, cx: &mut Cx<Self>) {
        if !self.decisions.contains(&message.instance) {
            self.deadlines.entry(message.instance.clone()).or_insert(cx.now.monotonic + self.config.timeout);
            self.continue_exchange(Message { number: message.number.saturating_add(1), ..message }, cx);
        }
    }

    fn status(&self) -> Status {
        own_role("general")
    }
}
