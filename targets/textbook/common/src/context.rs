//! The services that a protocol's handlers use, and the bookkeeping of their calls.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::hash::Hash;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{NO_BUG, Opts};
use duress_core::seed::{Decision, Seed};
use duress_target_api::client::Disposition;
use duress_target_api::{ClockReading, NodeId, Observation, Reply, RequestId};
use serde::{Deserialize, Serialize};

use crate::Measurement;
use crate::bytes::{Bytes, bytes_of};
use crate::description::RPC_TIMEOUT;
use crate::id_map::IdMap;

/// Timeouts are counted in sweeps, not in elapsed time, so that a node that resumes from a pause first reads the replies
/// that wait for it.
const SWEEPS_PER_TIMEOUT: u32 = 8;
const SWEEPS_PER_RETRANSMISSION: u32 = 3;

/// A protocol's message on the wire.
#[derive(Clone, Hash, Serialize, Deserialize)]
#[expect(clippy::derived_hash_with_manual_eq, reason = "equality is defined by the input of the hash")]
pub struct Envelope<M> {
    pub(crate) message: M,
    pub(crate) kind: Kind,
}

#[derive(Clone, Copy, Hash, Serialize, Deserialize)]
pub(crate) enum Kind {
    OneWay,
    Call(u32),
    Reply(u32),
}

impl<M> Envelope<M> {
    /// The protocol's message.
    pub fn message(&self) -> &M {
        &self.message
    }
}

impl<M: Hash> PartialEq for Envelope<M> {
    fn eq(&self, other: &Self) -> bool {
        bytes_of(&|bytes| self.hash(bytes)) == bytes_of(&|bytes| other.hash(bytes))
    }
}

impl<M: Hash> Eq for Envelope<M> {}

// Traces and diagrams show only the protocol's part.
impl<M: fmt::Debug> fmt::Debug for Envelope<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.message.fmt(f)
    }
}

/// The encoded size of a message, in bytes.
pub fn wire_size(message: &impl Serialize) -> usize {
    postcard::experimental::serialized_size(message).unwrap_or_default()
}

/// The sender of a message, to which a node can [reply](Context::reply) now or later.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Caller {
    /// The sending node.
    pub node: NodeId,
    pub(crate) call: Option<u32>,
}

/// Work that a handler has left for its node.
pub(crate) enum Output<M, R, C> {
    Send(NodeId, Envelope<M>),
    Append(R),
    AfterSync(C),
    Respond(RequestId, Reply),
    Expired(RequestId),
    Observe(Observation),
    Alarm(u32, Duration),
    Replied(C, NodeId, Option<M>),
    Gathered(C, Vec<Option<M>>),
}

/// A call that awaits its reply.
#[derive(Clone, Hash)]
struct Pending<M, C> {
    to: NodeId,
    message: M,
    sweeps: u32,
    max_sweeps: u32,
    owner: Owner<C>,
}

#[derive(Clone, Hash)]
enum Owner<C> {
    Single(C),
    Group { id: u32, position: usize },
}

#[derive(Clone, Hash)]
struct Group<M, C> {
    continuation: C,
    replies: Vec<Option<M>>,
    outstanding: usize,
}

/// A node's interface to its peers, disk, clock and clients.
///
/// `M` is the message type and `R` the log record. `C` is a *continuation*: the state that a node attaches to a call or
/// an alarm, and gets back with the result. Messages and client replies leave only when all earlier records are durable.
/// A node may send to itself.
pub struct Context<M, R, C> {
    /// This node.
    pub me: NodeId,
    /// The clocks at the current input.
    pub now: ClockReading,
    generation: u32,
    bug: &'static str,
    seed: Seed,
    draws: u64,
    next_id: u32,
    rpc_timeout: Duration,
    request_timeout: Duration,
    calls: IdMap<Pending<M, C>>,
    groups: IdMap<Group<M, C>>,
    pub(crate) alarms: IdMap<C>,
    /// The unanswered client requests, with their remaining sweeps.
    requests: BTreeMap<RequestId, u32>,
    /// Invariant: empty between steps.
    pub(crate) outputs: VecDeque<Output<M, R, C>>,
}

impl<M: Clone, R, C> Context<M, R, C> {
    pub(crate) fn new(me: NodeId, generation: u32, seed: Seed, options: &Opts, timeout_percent: u32) -> Self {
        let request_timeout = options.duration("attempt_timeout") * timeout_percent / 100;
        let rpc_timeout = match options.has(RPC_TIMEOUT) {
            true => options.duration(RPC_TIMEOUT),
            false => request_timeout.max(Duration::from_millis(1)),
        };
        Context {
            me,
            generation,
            bug: if options.has("bug") { options.choice("bug") } else { NO_BUG },
            now: ClockReading { wall: Duration::ZERO, monotonic: Duration::ZERO },
            seed,
            draws: 0,
            next_id: 0,
            rpc_timeout,
            request_timeout,
            calls: IdMap::new(),
            groups: IdMap::new(),
            alarms: IdMap::new(),
            requests: BTreeMap::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Keys the decisions and call IDs by the start time, so that an incarnation does not accept replies that were
    /// meant for an earlier one.
    pub(crate) fn start(&mut self) {
        self.seed = Seed(self.seed.decide(&[self.me.0.into(), self.now.wall.as_nanos() as u64]).bits());
        self.next_id = self.random().bits() as u32;
    }

    /// How often a membership change has added this node. Each time, it starts with an empty disk.
    pub fn generation(&self) -> u32 {
        self.generation
    }

    /// Whether the option `bug` plants the bug with this name.
    pub fn has_bug(&self, name: &str) -> bool {
        self.bug == name
    }

    /// This incarnation's next random decision.
    pub fn random(&mut self) -> Decision {
        self.draws += 1;
        self.seed.decide(&[self.draws])
    }

    /// A random one of the first `nodes` nodes other than this one. There must be at least two.
    pub fn random_peer(&mut self, nodes: u16) -> NodeId {
        NodeId((self.me.0 + 1 + self.random().below(u64::from(nodes) - 1) as u16) % nodes)
    }

    /// The number of the current round, if rounds of this length follow the wall clock.
    pub fn round(&self, length: Duration) -> u64 {
        (self.now.wall.as_nanos() / length.as_nanos()) as u64
    }

    /// The time until the next [round](Self::round) begins.
    pub fn until_next_round(&self, length: Duration) -> Duration {
        length - Duration::from_nanos((self.now.wall.as_nanos() % length.as_nanos()) as u64)
    }

    /// The time until the middle of the next [round](Self::round). A message sent then arrives within the same round,
    /// even if the clocks differ slightly.
    pub fn until_next_midpoint(&self, length: Duration) -> Duration {
        self.until_next_round(length) + length / 2
    }

    /// Appends a record to the log. [`System::persist`](crate::System::persist) also applies it.
    pub fn log(&mut self, record: R) {
        self.outputs.push_back(Output::Append(record));
    }

    /// Sends a message once.
    pub fn send(&mut self, to: NodeId, message: M) {
        self.outputs.push_back(Output::Send(to, Envelope { message, kind: Kind::OneWay }));
    }

    /// Sends a message once to each of the nodes.
    pub fn send_all(&mut self, nodes: impl IntoIterator<Item = NodeId>, message: &M) {
        nodes.into_iter().for_each(|to| self.send(to, message.clone()));
    }

    /// Sends a message repeatedly, until a reply arrives or `rpc_timeout` expires, and then calls
    /// [`System::replied`](crate::System::replied). The receiver must tolerate duplicates, even late ones.
    pub fn call(&mut self, to: NodeId, message: M, continuation: C) {
        self.begin_call(to, message, self.rpc_timeout, Owner::Single(continuation));
    }

    /// Like [`call`](Self::call), for a receiver that makes calls of its own before it replies.
    pub fn call_within(&mut self, timeout: Duration, to: NodeId, message: M, continuation: C) {
        self.begin_call(to, message, timeout, Owner::Single(continuation));
    }

    /// Makes several calls, and calls [`System::gathered`](crate::System::gathered) when all have ended.
    pub fn call_all(&mut self, calls: Vec<(NodeId, M)>, continuation: C) {
        if calls.is_empty() {
            return self.outputs.push_back(Output::Gathered(continuation, Vec::new()));
        }
        let id = self.new_id();
        self.groups.insert(id, Group { continuation, replies: vec![None; calls.len()], outstanding: calls.len() });
        for (position, (to, message)) in calls.into_iter().enumerate() {
            self.begin_call(to, message, self.rpc_timeout, Owner::Group { id, position });
        }
    }

    /// Replies to a call. The sender of a one-way message gets an ordinary message.
    pub fn reply(&mut self, caller: Caller, message: M) {
        let kind = caller.call.map_or(Kind::OneWay, Kind::Reply);
        self.outputs.push_back(Output::Send(caller.node, Envelope { message, kind }));
    }

    /// Calls [`System::alarm`](crate::System::alarm) after `delay`, unless the node crashes first.
    pub fn set_alarm(&mut self, delay: Duration, continuation: C) {
        let id = self.new_id();
        self.alarms.insert(id, continuation);
        self.outputs.push_back(Output::Alarm(id, delay));
    }

    /// Calls [`System::alarm`](crate::System::alarm) once all records so far are durable.
    pub fn after_sync(&mut self, continuation: C) {
        self.outputs.push_back(Output::AfterSync(continuation));
    }

    /// Completes a client's request successfully.
    pub fn ok(&mut self, request: RequestId, result: impl Into<Value>) {
        self.respond(request, Reply::ok(result));
    }

    /// Completes a request that definitely had no effect.
    pub fn fail(&mut self, request: RequestId, error: &'static str) {
        self.respond(request, Reply::refused(Disposition::Fail, error));
    }

    /// Completes a request that had no effect, and that may succeed later or on another node.
    pub fn retry(&mut self, request: RequestId, error: &'static str) {
        self.respond(request, Reply::refused(Disposition::Retry, error));
    }

    /// Completes a request that had no effect, and that the client should repeat on `node` if that is known.
    pub fn redirect(&mut self, request: RequestId, node: Option<NodeId>, error: &'static str) {
        self.respond(request, Reply::refused(node.map_or(Disposition::Retry, Disposition::Redirect), error));
    }

    /// Completes a request whose outcome is indeterminate. Requests that stay unanswered end this way too.
    pub fn time_out(&mut self, request: RequestId) {
        self.respond(request, Reply::refused(Disposition::Unknown, "timeout"));
    }

    /// Completes a write, which is indeterminate unless it was `acknowledged`.
    pub fn finish_write(&mut self, request: RequestId, acknowledged: bool) {
        if acknowledged { self.ok(request, Value::Nil) } else { self.time_out(request) }
    }

    /// Completes a request, unless it has been completed already.
    pub fn respond(&mut self, request: RequestId, reply: Reply) {
        if self.requests.remove(&request).is_some() {
            self.outputs.push_back(Output::Respond(request, Reply { node: Some(self.me), ..reply }));
        }
    }

    /// Whether a client still waits for the request.
    pub fn is_open(&self, request: RequestId) -> bool {
        self.requests.contains_key(&request)
    }

    /// The time after which an unanswered request ends.
    pub fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// Records an observation in the history.
    pub fn observe(&mut self, observation: Observation) {
        self.outputs.push_back(Output::Observe(observation));
    }

    /// Records a sample in the history.
    pub fn measure(&mut self, measurement: Measurement) {
        self.observe(measurement.into_observation());
    }

    fn new_id(&mut self) -> u32 {
        self.next_id = self.next_id.wrapping_add(1);
        self.next_id
    }

    fn begin_call(&mut self, to: NodeId, message: M, timeout: Duration, owner: Owner<C>) {
        let id = self.new_id();
        self.outputs.push_back(Output::Send(to, Envelope { message: message.clone(), kind: Kind::Call(id) }));
        self.calls.insert(id, Pending { to, message, sweeps: 0, max_sweeps: self.sweeps_in(timeout), owner });
    }

    /// Ends a call with its reply, or with `None` after the timeout.
    pub(crate) fn end_call(&mut self, id: u32, reply: Option<M>) {
        let Some(Pending { to, owner, .. }) = self.calls.remove(id) else { return };
        match owner {
            Owner::Single(continuation) => self.outputs.push_back(Output::Replied(continuation, to, reply)),
            Owner::Group { id, position } => {
                let Some(group) = self.groups.get_mut(id) else { return };
                group.replies[position] = reply;
                group.outstanding -= 1;
                if group.outstanding == 0
                    && let Some(group) = self.groups.remove(id)
                {
                    self.outputs.push_back(Output::Gathered(group.continuation, group.replies));
                }
            }
        }
    }

    pub(crate) fn open(&mut self, request: RequestId) {
        self.requests.insert(request, self.sweeps_in(self.request_timeout));
    }

    fn sweeps_in(&self, time: Duration) -> u32 {
        (time.as_nanos() / (self.rpc_timeout / SWEEPS_PER_TIMEOUT).as_nanos()) as u32
    }

    /// The delay until the next sweep, if any call or request can time out.
    pub(crate) fn next_sweep(&self) -> Option<Duration> {
        (!self.calls.is_empty() || !self.requests.is_empty()).then(|| self.rpc_timeout / SWEEPS_PER_TIMEOUT)
    }

    /// Retransmits calls, and ends the calls and requests that have timed out.
    ///
    /// A model allows few timers to fire, so there `lateness` is given: a sweep on time retransmits, and a late one
    /// ends all calls or, if there is none, all requests.
    pub(crate) fn sweep(&mut self, lateness: Option<Duration>) {
        let sweeps = lateness.map_or(1, |late| if late.is_zero() { SWEEPS_PER_RETRANSMISSION } else { u32::MAX });
        let mut expired = Vec::new();
        let request_sweeps = if self.calls.is_empty() { sweeps } else { 1 };
        for (id, call) in self.calls.iter_mut() {
            call.sweeps = call.sweeps.saturating_add(sweeps);
            if call.sweeps > call.max_sweeps {
                expired.push(id);
            } else if call.sweeps.is_multiple_of(SWEEPS_PER_RETRANSMISSION) {
                let envelope = Envelope { message: call.message.clone(), kind: Kind::Call(id) };
                self.outputs.push_back(Output::Send(call.to, envelope));
            }
        }
        for id in expired {
            self.end_call(id, None);
        }
        for (request, remaining) in self.requests.iter_mut() {
            match remaining.checked_sub(request_sweeps) {
                Some(fewer) => *remaining = fewer,
                None => self.outputs.push_back(Output::Expired(*request)),
            }
        }
    }
}

impl<M: Clone + Hash, R, C: Clone + Hash> Context<M, R, C> {
    /// Copies everything that outlasts a step.
    pub(crate) fn clone_state(&self) -> Self {
        debug_assert!(self.outputs.is_empty(), "a node is copied only between steps");
        Context {
            calls: self.calls.clone(),
            groups: self.groups.clone(),
            alarms: self.alarms.clone(),
            requests: self.requests.clone(),
            outputs: VecDeque::new(),
            ..*self
        }
    }

    /// Hashes everything that outlasts a step.
    pub(crate) fn hash_state(&self, bytes: &mut Bytes) {
        (self.seed.0, self.draws, self.next_id, &self.calls, &self.groups, &self.alarms, &self.requests).hash(bytes);
    }
}
