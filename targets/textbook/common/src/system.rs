//! The handlers that a textbook system implements.

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Op, Value};
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, RequestOrigin, Role, RoleName, Status};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::context::{Caller, Context};

/// The [`Context`] of the system `S`.
pub type Cx<S> = Context<<S as System>::Message, <S as System>::Record, <S as System>::Continuation>;

/// A client's operation.
#[derive(Clone, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The operation.
    pub op: Op,
    /// The client and its sequence number.
    pub origin: RequestOrigin,
}

impl Request {
    /// The operation's key, if it is a non-negative integer.
    pub fn key(&self) -> Option<u64> {
        self.op.key.as_ref()?.as_u64()
    }
}

impl Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.op)
    }
}

/// The status of a node that has a role of its own and no term.
pub const fn own_role(name: &'static str) -> Status {
    Status::from_role(Role::Own(RoleName(name)))
}

/// The result of a `holdings` operation: the keys that a node stores, and the number of nodes that should store each.
pub fn holdings(keys: impl Iterator<Item = u64>, copies: usize) -> Value {
    Value::record([("copies", (copies as u64).into()), ("keys", Value::Vector(keys.map(Value::from).collect()))])
}

/// One node of a distributed system, as handlers for its inputs. The rules of
/// [`Machine`](duress_target_api::Machine) apply: no I/O, and no panic on any message.
pub trait System: Send + Sized + 'static {
    /// The options, and tables that follow from them. Simulated nodes share one copy.
    type Config: Send + Sync;
    /// A message between nodes.
    type Message: Clone + Hash + Debug + Serialize + DeserializeOwned + Send + Sync;
    /// A change to the durable state.
    type Record: Clone + Debug + Serialize + DeserializeOwned + Send + Sync;
    /// The state that a node attaches to a call or an alarm.
    type Continuation: Send;

    /// The target. Its options must include `attempt_timeout`.
    const TARGET: &'static dyn Target;

    /// The share of `attempt_timeout` after which a request [expires](Self::expired), so that the client gets a reply.
    const REQUEST_TIMEOUT_PERCENT: u32 = 75;
    /// Whether the cluster serves only after a timeout, which a model check must then run ahead.
    const STARTS_ON_TIMEOUT: bool = false;

    /// Builds the configuration. All nodes get the same seed.
    fn configure(options: &Opts, seed: Seed) -> Self::Config;

    /// Creates a node with an empty disk.
    fn new(config: Arc<Self::Config>, me: NodeId) -> Self;

    /// Updates the state with a record: a new one, or at startup each one in the log.
    fn apply(&mut self, _record: Self::Record) {}

    /// Replays a record at startup, for a system that needs the clock or treats old records differently from new ones.
    fn recover(&mut self, record: Self::Record, _cx: &Cx<Self>) {
        self.apply(record);
    }

    /// The records that rebuild the durable state, which replace a long log. `None` if no record is ever superseded.
    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<Self::Record>> {
        None
    }

    /// Logs and applies a record.
    fn persist(&mut self, record: Self::Record, cx: &mut Cx<Self>) {
        cx.log(record.clone());
        self.apply(record);
    }

    /// Runs once, after the log has been applied.
    fn start(&mut self, _cx: &mut Cx<Self>) {}

    /// Runs after [`start`](Self::start), and again after each delay that it returns.
    fn tick(&mut self, _cx: &mut Cx<Self>) -> Option<Duration> {
        None
    }

    /// Handles a client's request. Returns `None` if the operation or its arguments are unsupported.
    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()>;

    /// Handles a `ping`. After the last fault, a run waits until one succeeds on every node.
    fn probe(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        cx.ok(id, Value::Nil);
    }

    /// Handles a request that is still open after its timeout. It ends as indeterminate, unless this completes it.
    fn expired(&mut self, _id: RequestId, _cx: &mut Cx<Self>) {}

    /// Takes the steps that have become possible. Runs after each input, and again until it has no output.
    fn advance(&mut self, _cx: &mut Cx<Self>) {}

    /// Handles a one-way message or a call.
    fn receive(&mut self, from: Caller, message: Self::Message, cx: &mut Cx<Self>);

    /// Handles the end of a [call](Context::call). `reply` is `None` after a timeout.
    fn replied(&mut self, _then: Self::Continuation, _peer: NodeId, _reply: Option<Self::Message>, _cx: &mut Cx<Self>) {
    }

    /// Handles the end of [several calls](Context::call_all). The replies are in the order of the calls.
    fn gathered(&mut self, _then: Self::Continuation, _replies: Vec<Option<Self::Message>>, _cx: &mut Cx<Self>) {}

    /// Handles an [alarm](Context::set_alarm), or the end of a [sync](Context::after_sync).
    fn alarm(&mut self, _then: Self::Continuation, _cx: &mut Cx<Self>) {}

    /// Whether the node can serve clients.
    fn is_ready(&self) -> bool {
        true
    }

    /// The size and the digest of the replicated state. If the target declares `has_log`, the final reads wait until
    /// all nodes return the same pair.
    fn progress(&self) -> (u64, u64) {
        (0, 0)
    }

    /// The node's status. The history records every change of its role or term.
    fn status(&self) -> Status {
        let (commit_index, digest) = self.progress();
        Status { commit_index, digest, ..Status::from_role(Role::Replica) }
    }

    /// Maps a term to the number that a model check bounds.
    fn round_of(_config: &Self::Config, term: u64) -> u64 {
        term
    }

    /// Whether a message marks progress towards a decision, which the `adversary` fault delays.
    fn is_decisive(_message: &Self::Message) -> bool {
        false
    }

    /// Whether the `byzantine` fault may make this node send a message. False if that needs another node's signature.
    fn could_forge(&self, _message: &Self::Message) -> bool {
        true
    }
}
