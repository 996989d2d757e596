//! The `pubsub` target: options, guarantees and the nodes' subscriptions.

use duress_core::history::Value;
use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_target_api::NodeId;
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, base_facts, bug, helpers, rpc_timeout};
use serde::{Deserialize, Serialize};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "pubsub",
    about: "publish/subscribe through a broker, by topic or by content",
    family: "dissemination",
    options: &[
        Opt::nodes(1..=MAX_NODES - 1, 4),
        Opt::choice(
            "subscribe_by",
            &[
                ("topic", "a node subscribes to one of the topics 0 to 3, in turn"),
                ("content", "a node subscribes to half of the prices from 0 to 99, on any topic"),
            ],
            "The kind of subscriptions.",
        ),
        Opt::flag("retain", true, "Whether the broker keeps events for a subscriber that is unreachable."),
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug(
    "restart-resends-only-last-event",
    "A restarted broker assumes that subscribers lack at most the last event.",
)]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["publish", "deliveries"]);
    facts.groups.push(helpers("brokers", "b", 1));
    facts.promises = "subscribers get every matching event at least once, in the order of its publisher".into();
    if !options.flag("retain") {
        facts.rules.push(Rule::breaks("a subscriber misses events while it is away", "the broker discards them"));
    }
    Ok(facts)
}

const TOPICS: u64 = 4;
const PRICES: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Event {
    pub(super) id: i64,
    pub(super) topic: u64,
    pub(super) price: u64,
}

pub(super) enum Subscription {
    Topic(u64),
    /// The lowest and the highest price.
    Prices(u64, u64),
}

impl Subscription {
    pub(super) fn matches(&self, event: &Event) -> bool {
        match *self {
            Subscription::Topic(topic) => event.topic == topic,
            Subscription::Prices(low, high) => (low..=high).contains(&event.price),
        }
    }

    pub(super) fn to_value(&self) -> Value {
        match *self {
            Subscription::Topic(topic) => Value::record([("topic", topic.into())]),
            Subscription::Prices(low, high) => Value::record([("max-price", high.into()), ("min-price", low.into())]),
        }
    }
}

pub struct Config {
    pub(super) subscribers: u16,
    by_topic: bool,
    pub(super) retains: bool,
}

impl Config {
    pub(super) fn new(options: &Opts) -> Config {
        let by_topic = options.choice("subscribe_by") == "topic";
        Config { subscribers: options.integer("nodes") as u16, by_topic, retains: options.flag("retain") }
    }

    pub(super) fn broker(&self) -> NodeId {
        NodeId(self.subscribers)
    }

    pub(super) fn subscription(&self, node: NodeId) -> Subscription {
        let low = u64::from(node.0) * PRICES / 2 / u64::from(self.subscribers);
        match self.by_topic {
            true => Subscription::Topic(u64::from(node.0) % TOPICS),
            false => Subscription::Prices(low, low + PRICES / 2 - 1),
        }
    }
}
