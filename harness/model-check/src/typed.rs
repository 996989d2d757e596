//! The part of the model checker that is compiled once per machine type.

use std::time::Duration;

use duress_core::history::Op;
use duress_core::plugin::Facts;
use duress_target_api::{Effect, Effects, Explored, Input, ModelCheckable, NodeId, Pace, Reading, RequestId};

use crate::nodes::{Given, Node, Nodes, Part, Spoken, Turned};

/// [`Nodes`] of any [`ModelCheckable`] protocol.
pub struct Machines<P: ModelCheckable> {
    config: P::Config,
    facts: Facts,
    explored: Explored<P>,
}

impl<P: ModelCheckable> Machines<P> {
    /// The nodes of one configuration.
    pub fn new(config: &P::Config, facts: &Facts) -> Machines<P> {
        let explored = P::explored();
        Machines { config: (explored.tamed)(config), facts: facts.clone(), explored }
    }
}

/// A change of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Write<R> {
    Append(R),
    Rewrite(Vec<R>),
}

/// The complete state of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Whole<P: ModelCheckable> {
    machine: P,
    /// The pending timers in order, with their deadlines.
    timers: Vec<(P::Timer, Duration)>,
    /// The durable records.
    log: Vec<P::Record>,
    /// The writes that a crash can lose, oldest first.
    unsynced: Vec<Write<P::Record>>,
    /// The number of writes in this incarnation.
    written: u64,
    /// The number of writes that the latest sync request covers.
    asked: u64,
    /// The number of durable writes.
    durable: u64,
}

impl<P: ModelCheckable> Whole<P> {
    /// Makes the oldest `count` unsynced writes durable.
    fn reach_disk(&mut self, count: usize) {
        for write in self.unsynced.drain(..count) {
            match write {
                Write::Append(record) => self.log.push(record),
                Write::Rewrite(records) => self.log = records,
            }
        }
    }

    fn timer(&self, place: usize) -> Option<P::Timer> {
        self.timers.get(place).map(|(timer, _)| *timer)
    }

    fn set(&mut self, timer: P::Timer, at: Option<Duration>) {
        self.timers.retain(|(other, _)| *other != timer);
        if let Some(at) = at {
            let place = self.timers.partition_point(|(other, _)| *other < timer);
            self.timers.insert(place, (timer, at));
        }
    }

    fn seen_at(self, now: Reading) -> Node {
        Node {
            status: self.machine.status(now),
            timers: self.timers.iter().map(|(_, at)| *at).collect(),
            unsynced: self.unsynced.len(),
            syncing: self.asked > self.durable,
            whole: Part::new(self),
        }
    }
}

const NEVER: Reading = Reading { wall: Duration::ZERO, monotonic: Duration::ZERO };

impl<P: ModelCheckable> Nodes for Machines<P> {
    fn facts(&self) -> &Facts {
        &self.facts
    }

    fn fresh(&self, me: NodeId, left: Option<(&Node, usize)>) -> Node {
        let log = left.map_or_else(Vec::new, |(node, kept)| {
            let mut whole = node.whole.get::<Whole<P>>().clone();
            whole.reach_disk(kept.min(whole.unsynced.len()));
            whole.log
        });
        let machine = P::new(&self.config, me);
        let (timers, unsynced) = (Vec::new(), Vec::new());
        Whole { machine, timers, log, unsynced, written: 0, asked: 0, durable: 0 }.seen_at(NEVER)
    }

    fn input(&self, node: &Node, given: Given<'_>, now: Reading, asked: &dyn Fn(RequestId) -> Op) -> Option<Turned> {
        let before = node.whole.get::<Whole<P>>();
        let mut whole = before.clone();
        let input = match given {
            Given::Started => Input::Started { recovered: whole.log.clone() },
            Given::Message { from, message } => Input::Message { from, message: message.get::<P::Message>().clone() },
            Given::Timer(place) => {
                let timer = whole.timer(place)?;
                whole.set(timer, None);
                Input::Timer(timer)
            }
            Given::Request { id, who, op } => Input::Request { id, request: P::request(who, op)? },
            Given::Synced => {
                let count = (whole.asked - whole.durable) as usize;
                whole.durable = whole.asked;
                whole.reach_disk(count);
                Input::Durable { through: whole.durable }
            }
            Given::Fenced(node) => Input::Fenced { node },
        };
        let mut effects = Effects::default();
        whole.machine.step(input, now, &mut effects);
        let changed = !effects.as_slice().is_empty() || whole.machine != before.machine;
        let mut spoken = Vec::new();
        for effect in effects.drain() {
            match effect {
                Effect::SetTimer { timer, after } => whole.set(timer, Some(now.monotonic + after)),
                Effect::CancelTimer { timer } => whole.set(timer, None),
                Effect::Append { record } => {
                    whole.unsynced.push(Write::Append(record));
                    whole.written += 1;
                }
                Effect::Rewrite { records } => {
                    whole.unsynced.push(Write::Rewrite(records));
                    whole.written += 1;
                }
                Effect::Sync => whole.asked = whole.written,
                Effect::Observe(_) => {}
                Effect::Send { to, message } => spoken.push(Spoken::Send { to, message: Part::new(message) }),
                Effect::Respond { id, response } => {
                    spoken.push(Spoken::Respond { id, reply: P::reply(&asked(id), &response) });
                }
                Effect::Fence { node } => spoken.push(Spoken::Fence(node)),
            }
        }
        Some(Turned { node: whole.seen_at(now), changed, spoken })
    }

    fn paces(&self, node: &Node, timer: usize) -> &'static [Pace] {
        let whole = node.whole.get::<Whole<P>>();
        whole.timer(timer).map_or(&[], |timer| (self.explored.paces)(&whole.machine, &self.config, timer))
    }

    fn round(&self, term: u64) -> u64 {
        (self.explored.round)(&self.config, term)
    }

    fn wound_up(&self) -> bool {
        self.explored.wound_up
    }

    fn message_words(&self, message: &Part) -> String {
        (self.explored.message)(&self.config, message.get())
    }

    fn timer_words(&self, node: &Node, timer: usize, pace: Pace) -> String {
        let whole = node.whole.get::<Whole<P>>();
        whole.timer(timer).map_or_else(String::new, |timer| (self.explored.timer)(&whole.machine, timer, pace))
    }
}
