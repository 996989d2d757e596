//! [`Machine`], its inputs and its effects.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{NodeId, Observation, RequestId, Role, Status, wal};

/// The node's two clocks at the time of an input. Either may be skewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClockReading {
    /// Wall clock: time since the Unix epoch. May jump either way.
    pub wall: Duration,
    /// Monotonic clock: time since an arbitrary origin. Never decreases within an incarnation, and is not comparable
    /// across nodes or incarnations.
    pub monotonic: Duration,
}

/// A bundled node's protocol, as a pure state machine.
///
/// The driver calls [`step`](Machine::step) with one input at a time and carries out the effects
/// in the order in which they were pushed. `Input::Started` comes first and exactly once.
///
/// The machine itself only has to be `Send`, so it can wrap a type from another library. Messages,
/// timers, requests and responses are `Hash` because the simulator's trace hash covers them. The model
/// checker requires more: see [`ModelCheckable`](crate::ModelCheckable).
pub trait Machine: Send + Sized + 'static {
    /// Static cluster configuration: membership, options, timeouts and seed.
    type Config: Clone + fmt::Debug + Send + Sync;
    /// A message between nodes.
    type Message: Clone + Hash + fmt::Debug + Serialize + DeserializeOwned + Send + Sync;
    /// A log record.
    type Record: Clone + fmt::Debug + Serialize + DeserializeOwned + Send + Sync;
    /// A timer identifier. Setting a pending timer reschedules it.
    type Timer: Copy + Eq + Hash + fmt::Debug + Send + Sync;
    /// A client request.
    type Request: Clone + Hash + fmt::Debug + Serialize + DeserializeOwned + Send;
    /// A response to a client.
    type Response: Clone + Hash + fmt::Debug + Serialize + DeserializeOwned + Send;

    /// Creates a node that has not yet started.
    fn new(config: &Self::Config, me: NodeId) -> Self;

    /// Creates a node that a [`MembershipChange`](crate::MembershipChange) has added, with that change's `generation`.
    /// Drivers call this instead of [`new`](Machine::new) at every start of such a node.
    fn joining(config: &Self::Config, me: NodeId, generation: u32) -> Self {
        let _ = generation;
        Self::new(config, me)
    }

    /// Handles one input. Must not panic on any message, request or recovered log that decodes.
    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>);

    /// The node's current status. Defaults to [`Role::Replica`].
    fn status(&self, now: ClockReading) -> Status {
        let _ = now;
        Status::from_role(Role::Replica)
    }

    /// Whether this node could forge `message` if it were Byzantine. Return false if that requires another node's
    /// signature. The default suits protocols without signatures.
    fn could_say(&self, message: &Self::Message) -> bool {
        let _ = message;
        true
    }

    /// Whether sending `message` marks progress towards a decision. The `adversary` fault delays deliveries that would
    /// produce such a message or a successful client response.
    fn decides(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// Decodes the log for [`Input::Started`] with [`wal::recover`]. Overridden only to plant a bug.
    ///
    /// # Errors
    /// If the log has corruption that a crash cannot explain.
    fn read_log(config: &Self::Config, bytes: &[u8]) -> Result<wal::Recovered<Self::Record>, wal::LogCorruption> {
        let _ = config;
        wal::recover(bytes)
    }
}

/// An event that a node handles.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input<M: Machine> {
    /// The node starts, with every record that its log held, oldest first. After a crash that may
    /// be fewer than were appended, but never fewer than were reported durable.
    Started {
        /// The log's records: everything since the last [`Effect::Rewrite`].
        recovered: Vec<M::Record>,
    },
    /// A message arrived. Messages may be lost, delayed, duplicated and reordered across
    /// connections; the sender is authentic.
    Message {
        /// The sender.
        from: NodeId,
        /// The payload.
        message: M::Message,
    },
    /// A timer set by [`Effect::SetTimer`] has fired.
    Timer(M::Timer),
    /// A client request, to be completed by an [`Effect::Respond`] with the same id.
    Request {
        /// Identifies the request.
        id: RequestId,
        /// The payload.
        request: M::Request,
    },
    /// The first `through` log writes of this incarnation are durable. Appends and rewrites both count, in the order of
    /// their effects.
    Durable {
        /// Counts [`Effect::Append`] and [`Effect::Rewrite`] since the node started.
        through: u64,
    },
    /// The controller has killed `node` and confirmed that it is down. Completes an [`Effect::Fence`].
    Fenced {
        /// The fenced node, which may be restarted later.
        node: NodeId,
    },
}

/// An action for the driver. Effects of one step are carried out in order.
///
/// **Ordering contract.** `Append` and `Rewrite` change the log's contents but promise nothing
/// about the disk: after a crash they may be gone, wholly or in part. `Sync` asks for an
/// [`Input::Durable`] once everything before it is on disk. An effect that requires a write to be
/// durable is *held by the machine* until that input; [`Journal`](crate::Journal) does so. No driver delays a
/// `Send` or `Respond` for the disk's sake.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect<M: Machine> {
    /// Send a message to another node; may be lost. Never sent to oneself.
    Send {
        /// The receiver.
        to: NodeId,
        /// The payload.
        message: M::Message,
    },
    /// Ask for [`Input::Timer`] after this much of the node's monotonic time.
    SetTimer {
        /// Names the timer; replaces an earlier one of the same name.
        timer: M::Timer,
        /// The delay until the timer fires.
        after: Duration,
    },
    /// Cancel a timer, if it is set.
    CancelTimer {
        /// Equal to the value with which the timer was set.
        timer: M::Timer,
    },
    /// Append a record to the log.
    Append {
        /// A crash can lose it until a sync has completed.
        record: M::Record,
    },
    /// Replace the log's whole contents, atomically: after a crash either the old log or the new
    /// one is recovered. This is how the log is truncated and snapshots are kept.
    Rewrite {
        /// The new contents, oldest first.
        records: Vec<M::Record>,
    },
    /// Ask for [`Input::Durable`] through the last write before this effect. The driver may
    /// answer several with one input.
    Sync,
    /// Answer a client.
    Respond {
        /// The waiting client.
        id: RequestId,
        /// The answer.
        response: M::Response,
    },
    /// Report an observation out of band.
    Observe(Observation),
    /// Ask the controller, out of band, to kill another node (STONITH). [`Input::Fenced`] confirms success, but may
    /// never arrive.
    Fence {
        /// The node to shut off.
        node: NodeId,
    },
}

/// The list that a step pushes its effects to.
#[derive(Clone, Debug)]
pub struct Effects<M: Machine>(Vec<Effect<M>>);

// Derived impls would lack the bounds on the machine's associated types.
impl<M: Machine> PartialEq for Effects<M>
where
    Effect<M>: PartialEq,
{
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<M: Machine> Eq for Effects<M> where Effect<M>: Eq {}

impl<M: Machine> Hash for Effects<M>
where
    Effect<M>: Hash,
{
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl<M: Machine> Default for Effects<M> {
    fn default() -> Self {
        Effects(Vec::new())
    }
}

impl<M: Machine> Effects<M> {
    /// Adds an effect.
    pub fn push(&mut self, effect: Effect<M>) {
        self.0.push(effect);
    }

    /// Adds a message.
    pub fn send(&mut self, to: NodeId, message: M::Message) {
        self.push(Effect::Send { to, message });
    }

    /// Adds a timer.
    pub fn set_timer(&mut self, timer: M::Timer, after: Duration) {
        self.push(Effect::SetTimer { timer, after });
    }

    /// Adds an answer.
    pub fn respond(&mut self, id: RequestId, response: M::Response) {
        self.push(Effect::Respond { id, response });
    }

    /// Adds an observation.
    pub fn observe(&mut self, observation: Observation) {
        self.push(Effect::Observe(observation));
    }

    /// Reports that the code has reached a rare situation. A guided hunt explores further from there, and lists the
    /// [declared marks](duress_core::plugin::Target::marks) that it never reached. Each call adds an event to the
    /// history.
    pub fn reachable(&mut self, mark: &str) {
        self.sometimes(mark, true);
    }

    /// Like [`reachable`](Self::reachable), if `condition` holds. A mark whose condition never holds is listed even if
    /// it is not declared.
    pub fn sometimes(&mut self, mark: &str, condition: bool) {
        let (what, value) = duress_core::history::marks::fact(mark, condition);
        self.observe(Observation::Fact { what, value });
    }

    /// Drains the effects in order, keeping the allocation.
    pub fn drain(&mut self) -> std::vec::Drain<'_, Effect<M>> {
        self.0.drain(..)
    }

    /// The effects pushed so far.
    pub fn as_slice(&self) -> &[Effect<M>] {
        &self.0
    }
}
