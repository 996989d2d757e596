//! Publish/subscribe (P. Eugster et al., "The Many Faces of Publish/Subscribe", 2003).
//!
//! Every node publishes and subscribes. The broker, `b1`, logs the events, and pushes one batch at a time to each
//! subscriber, which preserves their order. Subscribers discard duplicates by their offset in the log.

mod target;

use std::collections::BTreeSet;
use std::sync::Arc;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Request, Shared, System};
use serde::{Deserialize, Serialize};

use self::target::{Config, Event};

/// The maximum number of events in one message.
const MAX_BATCH: usize = 64;

/// A subscriber, or the broker.
#[derive(Clone, Debug, Hash)]
pub struct PubSub {
    config: Shared<Config>,
    /// The events with their offsets: all of them on the broker, and the delivered ones on a subscriber.
    log: Vec<(usize, Event)>,
    ids: BTreeSet<i64>,
    /// On the broker, the state of each subscriber.
    cursors: Vec<Cursor>,
}

#[derive(Clone, Copy, Debug, Default, Hash)]
struct Cursor {
    /// The offset of the first event that the subscriber may lack.
    next: usize,
    is_delivering: bool,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Publish(Event),
    /// Asks the broker to reply once it has nothing more to deliver.
    Flush,
    Done,
    Deliver(Vec<(usize, Event)>),
    /// The offset after the subscriber's last event.
    Delivered(usize),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    Publish(RequestId),
    Flush(RequestId),
    Deliver,
}

impl PubSub {
    fn end(&self) -> usize {
        self.log.last().map_or(0, |(offset, _)| offset.saturating_add(1))
    }

    fn deliver(&mut self, subscriber: NodeId, cx: &mut Cx<Self>) {
        let Some(cursor) = self.cursors.get_mut(usize::from(subscriber.0)).filter(|one| !one.is_delivering) else {
            return;
        };
        let subscription = self.config.subscription(subscriber);
        let matching = self.log.iter().skip(cursor.next).filter(|(_, event)| subscription.matches(event));
        let batch: Vec<_> = matching.take(MAX_BATCH).copied().collect();
        if batch.is_empty() {
            cursor.next = self.log.len();
        } else {
            cursor.is_delivering = true;
            cx.call(subscriber, Message::Deliver(batch), Continuation::Deliver);
        }
    }

    fn deliver_all(&mut self, cx: &mut Cx<Self>) {
        (0..self.config.subscribers).for_each(|subscriber| self.deliver(NodeId(subscriber), cx));
    }
}

impl System for PubSub {
    type Config = Config;
    type Message = Message;
    type Record = (usize, Event);
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        PubSub { config: config.into(), log: Vec::new(), ids: BTreeSet::new(), cursors: Vec::new() }
    }

    fn apply(&mut self, (offset, event): (usize, Event)) {
        self.ids.insert(event.id);
        self.log.push((offset, event));
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        if cx.me == self.config.broker() {
            let first = if cx.has_bug("restart-resends-only-last-event") { self.end().saturating_sub(1) } else { 0 };
            let next = if self.config.retains { first } else { self.end() };
            self.cursors = vec![Cursor { next, is_delivering: false }; self.config.subscribers.into()];
            self.deliver_all(cx);
        }
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let broker = self.config.broker();
        let value = &request.op.value;
        match request.op.name() {
            "publish" => {
                let topic = request.key()?;
                let price = value.get("price")?.as_u64()?;
                let event = Event { id: value.get("id")?.as_int()?, topic, price };
                cx.call(broker, Message::Publish(event), Continuation::Publish(id));
            }
            "deliveries" => cx.call_within(cx.request_timeout(), broker, Message::Flush, Continuation::Flush(id)),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Publish(event) => {
                if !self.ids.contains(&event.id) {
                    self.persist((self.end(), event), cx);
                    self.deliver_all(cx);
                }
                cx.reply(from, Message::Done);
            }
            Message::Flush => {
                if self.cursors.get(usize::from(from.node.0)).is_some_and(|cursor| !cursor.is_delivering) {
                    cx.reply(from, Message::Done);
                }
            }
            Message::Deliver(batch) => {
                for (offset, event) in batch {
                    if offset >= self.end() {
                        self.persist((offset, event), cx);
                    }
                }
                cx.reply(from, Message::Delivered(self.end()));
            }
            Message::Done | Message::Delivered(_) => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        match then {
            Continuation::Publish(request) => cx.finish_write(request, reply.is_some()),
            Continuation::Flush(request) if reply.is_none() => cx.fail(request, "unavailable"),
            Continuation::Flush(request) => {
                let events = Value::Vector(self.log.iter().map(|(_, event)| event.id.into()).collect());
                let subscription = self.config.subscription(cx.me).to_value();
                cx.ok(request, Value::record([("events", events), ("subscription", subscription)]));
            }
            Continuation::Deliver => {
                let next = match reply {
                    Some(Message::Delivered(end)) => end,
                    _ if self.config.retains => self.cursors[usize::from(peer.0)].next,
                    _ => self.end(),
                };
                self.cursors[usize::from(peer.0)] = Cursor { next, is_delivering: false };
                self.deliver(peer, cx);
            }
        }
    }
}
