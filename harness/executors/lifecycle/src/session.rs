//! Client sessions: process numbering, placement on client hosts, and the choice of a node.

use std::time::Duration;

use duress_core::history::{Client, Completion, Host, Invocation, Op, Outcome, Process, Value};
use duress_scheduler::RunConfig;
use duress_workload_api::client::remaining_work;
use duress_workload_api::probe;
use smol_str::SmolStr;

/// The shortest wait of a slot. It prevents a busy loop if a generator waits for a time that has passed.
pub const MIN_SLOT_WAIT: Duration = Duration::from_micros(200);

/// Process numbers from here on belong to operations that are not recorded. It fits a 32-bit client program.
const UNRECORDED: u64 = 1 << 30;

/// The result of a call, as a client host reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Done {
    pub outcome: Outcome,
    /// The returned value.
    pub result: Value,
    /// A short, stable error code, if the call did not succeed.
    pub error: Option<SmolStr>,
    /// The index of the node that replied.
    pub node: Option<usize>,
    /// That node's term, if the target has terms.
    pub term: Option<u64>,
}

impl Done {
    /// The result of a call whose client host did not report in time. The operation may still take effect.
    pub fn client_timeout() -> Done {
        let error = Some(SmolStr::new_static("client-silent"));
        Done { outcome: Outcome::Info, result: Value::Nil, error, node: None, term: None }
    }

    /// The result of a call whose client host was killed. The operation may still take effect.
    pub fn client_killed() -> Done {
        Done { error: Some(SmolStr::new_static("client-killed")), ..Done::client_timeout() }
    }
}

/// A client that performs one operation at a time: a workload slot, a probe or a final read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// The current process. It changes after an indeterminate operation.
    pub process: Process,
    /// The number of calls that the current process has begun.
    pub sequence: u64,
    /// The index of the client host.
    pub client: usize,
    /// The index of the assigned node, which invocations record.
    pub node: usize,
    /// The index of the node to contact first: the assigned one, or for a sticky target the one that last served.
    pub contact: usize,
    /// The node that the session was assigned to, even while it is [redirected](Self::redirect).
    pub home: usize,
}

impl Session {
    /// Assigns the session to another node.
    pub fn assign(&mut self, node: usize) {
        (self.home, self.node, self.contact) = (node, node, node);
    }

    /// Keeps the session away from nodes that are not members, and returns it to its own node once that is a member.
    /// `member` maps a member to itself, and any other node to a substitute.
    pub fn redirect(&mut self, member: impl Fn(usize) -> usize) {
        let node = member(self.home);
        self.contact = if node == self.node { member(self.contact) } else { node };
        self.node = node;
    }

    /// The history event for invoking `op`.
    #[inline]
    pub fn invocation(&self, op: Op, clients: &[Host], nodes: &[Host]) -> Invocation {
        let client = Client { host: clients[self.client].clone(), node: nodes[self.node].clone() };
        Invocation { process: self.process, client: Some(client), op }
    }

    /// Begins a call by advancing the sequence number.
    #[inline]
    pub fn begin(&mut self) {
        self.sequence += 1;
    }

    /// Ends a call and returns its history event. If `sticky`, the node that served is contacted first next time.
    #[inline]
    pub fn complete(&mut self, op: Op, done: Done, sticky: bool, nodes: &[Host]) -> Completion {
        let Done { outcome, result, error, node, term } = done;
        self.contact = node.filter(|_| sticky && outcome == Outcome::Ok).unwrap_or(self.node);
        let node = node.and_then(|node| nodes.get(node).cloned());
        Completion { process: self.process, outcome, op, result, error, node, term }
    }
}

/// Creates the sessions of one run. Indices of client hosts and nodes wrap around.
#[derive(Clone, Debug)]
pub struct Sessions {
    clients: usize,
    /// The number of nodes that serve clients.
    nodes: usize,
    /// Invariant: at least the concurrency, because lower numbers belong to the slots' first processes.
    next_process: u64,
    probe_function: &'static str,
    next_probe: u64,
}

impl Sessions {
    /// The state at the start of a run.
    pub fn new(config: &RunConfig) -> Sessions {
        Sessions {
            clients: config.clients.len(),
            nodes: config.serving_nodes,
            next_process: config.concurrency as u64,
            probe_function: config.probe,
            next_probe: 0,
        }
    }

    /// The session of a workload slot. Its first process has the slot's number, and placement is round-robin.
    pub fn slot(&self, slot: usize) -> Session {
        self.place(Process(slot as u64), slot, slot)
    }

    /// A session with a new process.
    pub fn open(&mut self, client: usize, node: usize) -> Session {
        let process = self.new_process();
        self.place(process, client, node)
    }

    /// A session for operations that are not recorded. It takes no process number from the history's sequence.
    pub fn unrecorded(&self, node: usize) -> Session {
        self.place(Process(UNRECORDED + node as u64), 0, node)
    }

    /// Gives the session a new process after an indeterminate operation. Such an operation stays pending forever, and
    /// a process has at most one pending operation.
    #[inline]
    pub fn renew_if_indeterminate(&mut self, session: &mut Session, outcome: Outcome) {
        if outcome == Outcome::Info {
            (session.process, session.sequence) = (self.new_process(), 0);
        }
    }

    /// The next probe. Each has a fresh key, so that the outcome of one probe never affects another.
    pub fn next_probe(&mut self) -> Op {
        self.next_probe += 1;
        probe(self.probe_function, self.next_probe - 1)
    }

    fn new_process(&mut self) -> Process {
        self.next_process += 1;
        Process(self.next_process - 1)
    }

    fn place(&self, process: Process, client: usize, node: usize) -> Session {
        let node = node % self.nodes;
        Session { process, sequence: 0, client: client % self.clients, node, contact: node, home: node }
    }
}

/// The client host with the most work left inside a critical section, if any is inside one.
///
/// `pending` yields the client host, the operation and the age of each pending call. Their order does not matter.
pub fn lock_holder<'a>(pending: impl Iterator<Item = (usize, &'a Op, Duration)>) -> Option<usize> {
    pending.filter_map(|(client, op, age)| Some((remaining_work(op, age)?, client))).max().map(|(_, client)| client)
}
