//! Nodes as an exploration sees them: values whose meaning only their own machine knows, and which
//! everybody can compare, hash and show. So what explores is the same for all machines and compiled
//! once; what is compiled for each is in `typed`.

use std::any::Any;
use std::collections::hash_map::DefaultHasher;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Op;
use duress_core::plugin::Facts;
use duress_target_api::{Asker, NodeId, Pace, Reading, Reply, RequestId, Status};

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

/// Computes the same hash as [`DefaultHasher`], whose keys are fixed, without inlining SipHash into every field of
/// every machine.
struct BufferedHasher(Vec<u8>);

impl BufferedHasher {
    fn new() -> Self {
        BufferedHasher(Vec::with_capacity(1024))
    }
}

impl Hasher for BufferedHasher {
    #[inline(never)]
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    #[inline(never)]
    fn finish(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        hasher.write(&self.0);
        hasher.finish()
    }
}

impl Part {
    pub(crate) fn new<T: Any + Eq + Hash + fmt::Debug + Send + Sync>(value: T) -> Part {
        let mut hasher = BufferedHasher::new();
        value.hash(&mut hasher);
        Part { hash: hasher.finish(), held: Arc::new(value) }
    }

    /// The value. Parts of one exploration are all of one machine's.
    pub(crate) fn get<T: Any>(&self) -> &T {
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
    pub(crate) whole: Part,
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes order the messages in flight, and so determine which counterexample is found first.
    #[test]
    fn buffering_does_not_change_the_hash() {
        let value = (1_u8, "key", Some(2_u16), vec![3_u64; 200], Duration::from_millis(4));
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        assert_eq!(Part::new(value).hash, hasher.finish());
    }
}
