//! Nodes as an exploration sees them: values whose meaning only their own machine knows, and which
//! everybody can compare, hash and show. So what explores is the same for all machines and compiled
//! once; what is compiled for each is in this file.

use std::any::Any;
use std::collections::hash_map::DefaultHasher;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Op;
use duress_core::plugin::Facts;
use duress_target_api::{
    Asker, Effect, Effects, Explored, Input, NodeId, Pace, Protocol, Reading, Reply, RequestId, Status,
};

/// A value of one machine's, with its hash; cheap to clone.
#[derive(Clone)]
pub struct Part {
    hash: u64,
    held: Arc<dyn Held>,
}

trait Held: Any + fmt::Debug + Send + Sync {
    fn same(&self, other: &dyn Any) -> bool;
}

impl<T: Any + Eq + fmt::Debug + Send + Sync> Held for T {
    fn same(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>().is_some_and(|other| self == other)
    }
}

impl Part {
    fn new<T: Any + Eq + Hash + fmt::Debug + Send + Sync>(value: T) -> Part {
        // Its keys are fixed: the same in every run.
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Part { hash: hasher.finish(), held: Arc::new(value) }
    }

    /// The value. Parts of one exploration are all of one machine's.
    fn get<T: Any>(&self) -> &T {
        let held: &dyn Any = &*self.held;
        held.downcast_ref().expect("a part of this machine's")
    }

    /// By which parts are put in order: any order will do, as long as it is always the same.
    pub(crate) fn place(&self) -> u64 {
        self.hash
    }
}

impl PartialEq for Part {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash && (Arc::ptr_eq(&self.held, &other.held) || self.held.same(&*other.held))
    }
}

impl Eq for Part {}

impl Hash for Part {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.held.fmt(f)
    }
}

/// A node: its machine, its timers and its disk.
#[derive(Clone)]
pub struct Node {
    whole: Part,
    /// What it says of itself.
    pub(crate) status: Status,
    /// When each timer that is set runs out, in the timers' order.
    pub(crate) timers: Vec<Duration>,
    /// How many writes a crash may take.
    pub(crate) unsynced: usize,
    /// Whether it waits for its disk.
    pub(crate) syncing: bool,
}

// The rest follows from the whole.
impl PartialEq for Node {
    fn eq(&self, other: &Self) -> bool {
        self.whole == other.whole
    }
}

impl Eq for Node {}

impl Hash for Node {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.whole.hash(state);
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.whole.fmt(f)
    }
}

/// What happens to a node.
pub enum Given<'a> {
    /// It starts, with what its disk holds.
    Started,
    /// A message arrives.
    Message {
        /// From whom.
        from: NodeId,
        /// What it says.
        message: &'a Part,
    },
    /// One of its timers runs out: the place of that in [`Node`]'s list.
    Timer(usize),
    /// A client asks.
    Request {
        /// Names the attempt.
        id: RequestId,
        /// Who asks.
        who: Asker,
        /// What is asked.
        op: &'a Op,
    },
    /// Everything that it asked for is on disk.
    Synced,
    /// Another node is shut off.
    Fenced(NodeId),
}

/// What a node wants of others.
pub enum Spoken {
    /// To tell another node.
    Send {
        /// Whom.
        to: NodeId,
        /// What.
        message: Part,
    },
    /// To answer a client.
    Respond {
        /// Which attempt.
        id: RequestId,
        /// The answer.
        reply: Reply,
    },
    /// Another node shut off.
    Fence(NodeId),
}

/// What came of an input.
pub struct Turned {
    /// The node as it is now.
    pub node: Node,
    /// Whether anything came of it.
    pub changed: bool,
    /// What the node wants of others, in order.
    pub spoken: Vec<Spoken>,
}

/// Machines of one kind in one configuration, to be explored.
pub trait Nodes: Send + Sync {
    /// What the target says of itself.
    fn facts(&self) -> &Facts;

    /// A node that has not been started: a new one, or what a crash leaves of one whose disk had
    /// finished so many writes more.
    fn fresh(&self, me: NodeId, left: Option<(&Node, usize)>) -> Node;

    /// Gives a node an input. `asked` tells what an attempt asks for. `None` of a request that the
    /// service doesn't have.
    fn input(&self, node: &Node, given: Given<'_>, now: Reading, asked: &dyn Fn(RequestId) -> Op) -> Option<Turned>;

    /// The ways in which a timer, by its place, may run out.
    fn paces(&self, node: &Node, timer: usize) -> &'static [Pace];

    /// The number that a bound of terms counts.
    fn round(&self, term: u64) -> u64;

    /// Whether a cluster is at work only after every timer has run out once.
    fn wound_up(&self) -> bool;

    /// A message in words.
    fn message_words(&self, message: &Part) -> String;

    /// What a node does whose timer runs out, in words.
    fn timer_words(&self, node: &Node, timer: usize, pace: Pace) -> String;
}

/// [`Nodes`] of any [`Protocol`].
pub struct Machines<P: Protocol> {
    config: P::Config,
    facts: Facts,
    explored: Explored<P>,
}

impl<P: Protocol> Machines<P> {
    /// Those of a configuration, which has these facts.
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

/// All of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Whole<P: Protocol> {
    machine: P,
    /// Each timer that is set, in their order, and when it runs out.
    timers: Vec<(P::Timer, Duration)>,
    /// What a crash leaves.
    log: Vec<P::Record>,
    /// What of this life a crash may take, oldest first.
    unsynced: Vec<Write<P::Record>>,
    /// Counts the writes of this life.
    written: u64,
    /// How many of them the machine wants to be durable.
    asked: u64,
    /// How many of them are.
    durable: u64,
}

impl<P: Protocol> Whole<P> {
    /// Puts the oldest writes on disk, down to what remains.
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

impl<P: Protocol> Nodes for Machines<P> {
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
        let mut whole = node.whole.get::<Whole<P>>().clone();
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
        let before = whole.machine.clone();
        let mut effects = Effects::default();
        whole.machine.step(input, now, &mut effects);
        let changed = !effects.as_slice().is_empty() || whole.machine != before;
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
