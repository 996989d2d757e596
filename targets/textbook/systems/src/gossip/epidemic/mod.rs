//! Anti-entropy gossip (A. Demers et al., "Epidemic Algorithms for Replicated Database Maintenance", 1987).
//!
//! In each round, a node exchanges all its updates with one random peer from its view. Rounds follow the wall clock,
//! and an update is passed on only from the round after its arrival, as the analysis assumes.

mod target;
mod updates;
mod view;

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, Shared, System};
use serde::{Deserialize, Serialize};

use self::target::Config;
use self::updates::{Update, Updates};
use self::view::View;

/// The number of rounds per shuffle.
const SHUFFLE_INTERVAL: u64 = 4;
/// The number of rounds per shuffle with the fixed contact. These rejoin the sides of a healed partition.
const CONTACT_INTERVAL: u64 = 5 * SHUFFLE_INTERVAL;

/// A gossiping node.
#[derive(Clone, Debug, Hash)]
pub struct Gossip {
    config: Shared<Config>,
    view: View,
    /// The next node by number, whose address this node never forgets.
    contact: NodeId,
    known: Updates,
    /// The updates that were known when the round began.
    shared: Arc<Updates>,
    round: u64,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The sender's updates if it pushes, and in the reply the receiver's if it pulls.
    Updates(Option<Arc<Updates>>),
    Shuffle(Vec<NodeId>),
}

impl Gossip {
    /// Must precede any change to the known updates.
    fn enter_round(&mut self, cx: &Cx<Self>) {
        let round = cx.round(self.config.round);
        if std::mem::replace(&mut self.round, round) != round && self.shared.digest != self.known.digest {
            self.shared = Arc::new(self.known.clone());
        }
    }

    fn learn(&mut self, received: Option<Arc<Updates>>, cx: &mut Cx<Self>) {
        self.enter_round(cx);
        let Some(received) = received.filter(|received| received.digest != self.known.digest) else { return };
        for (value, submitted) in self.known.missing(&received) {
            let rounds = self.round.saturating_sub(submitted) as f64;
            cx.measure(Measurement::new("rounds", rounds).max_of(value as u64).expected(self.config.expected_rounds));
            self.known.insert((value, submitted));
        }
    }

    fn shuffle(&mut self, round: u64, cx: &mut Cx<Self>) {
        let random_peer = self.view.pick(cx.random()).filter(|_| !round.is_multiple_of(CONTACT_INTERVAL));
        let peer = random_peer.unwrap_or(self.contact);
        let offered = self.view.sample(cx.random());
        let replaceable = [&[peer], &offered[..]].concat();
        cx.call(peer, Message::Shuffle(offered), replaceable);
    }
}

impl System for Gossip {
    type Config = Config;
    type Message = Message;
    /// Only the node that accepts an update logs it. Others learn it again after a restart.
    type Record = Update;
    /// The peers that the reply to a shuffle may replace.
    type Continuation = Vec<NodeId>;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let contact = NodeId((me.0 + 1) % config.nodes);
        let view = View::new(me, contact, config.nodes, config.view_size, config.seed);
        Gossip { config: config.into(), view, contact, known: Updates::default(), shared: Arc::default(), round: 0 }
    }

    fn apply(&mut self, update: Update) {
        self.known.insert(update);
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        self.enter_round(cx);
        if let Some(peer) = self.view.pick(cx.random()) {
            cx.call(peer, Message::Updates(self.config.pushes.then(|| self.shared.clone())), Vec::new());
        }
        let round = self.round + u64::from(cx.me.0);
        if self.config.shuffles && round.is_multiple_of(SHUFFLE_INTERVAL) {
            self.shuffle(round, cx);
        }
        Some(cx.until_next_midpoint(self.config.round))
    }

    fn request(&mut self, id: RequestId, Request { op, .. }: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match op.name() {
            "spread" => {
                self.enter_round(cx);
                self.persist((op.value.as_int()?, self.round), cx);
                cx.ok(id, Value::Nil);
            }
            "updates" => cx.ok(id, Value::Vector(self.known.values().map(Value::Int).collect())),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Updates(updates) => {
                self.learn(updates, cx);
                cx.reply(from, Message::Updates(self.config.pulls.then(|| self.shared.clone())));
            }
            Message::Shuffle(received) => {
                let offered = self.view.sample(cx.random());
                self.view.merge([from.node].into_iter().chain(received), &offered);
                cx.reply(from, Message::Shuffle(offered));
            }
        }
    }

    fn replied(&mut self, replaceable: Vec<NodeId>, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        match reply {
            Some(Message::Updates(updates)) => self.learn(updates, cx),
            Some(Message::Shuffle(received)) => {
                self.view.merge(received, &replaceable);
                self.view.merge([peer], &[]);
            }
            None => self.view.remove(peer),
        }
    }

    fn progress(&self) -> (u64, u64) {
        (self.known.values().len() as u64, self.known.digest)
    }
}
