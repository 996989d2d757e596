//! The clients: slots that take operations from the generator, hand them to client hosts, and
//! record how they end.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use duress_core::history::{Client, Completion, EventKind, Function, Host, Invocation, Op, Outcome, Process, Value};
use duress_workloads::client::{Resource, Write, at_work};
use duress_workloads::{Generator, Next, Slot};
use smol_str::SmolStr;
use tokio::sync::{mpsc, oneshot, watch};

use crate::cluster::Cluster;
use crate::{ClientReport, Plan, Progress, Recorder};

/// Process numbers from here on belong to operations that are not recorded. It fits a 32-bit client program.
const UNRECORDED: u64 = 1 << 30;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The calls in progress, and the resource that locks protect.
pub(crate) struct Clients {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    progress: Progress,
    calls: Mutex<HashMap<u64, Waiting>>,
    next_call: AtomicU64,
    next_process: AtomicU64,
    resource: Mutex<Resource>,
    /// Why the last operation did not succeed that didn't.
    last_error: Mutex<Option<SmolStr>>,
    /// The keys that manual operations wrote. The workload's generator does not know them.
    manual_keys: Mutex<BTreeSet<Value>>,
    /// They ask the first so many nodes.
    asked: usize,
    /// A call may take this long before the client host is given up on.
    patience: Duration,
}

struct Waiting {
    op: Op,
    since: Instant,
    client: usize,
    done: oneshot::Sender<Done>,
}

/// How a call ended.
struct Done {
    outcome: Outcome,
    result: Value,
    error: Option<SmolStr>,
    node: Option<usize>,
    term: Option<u64>,
}

/// A process in progress: who it is, where it runs, whom it asks first.
#[derive(Clone, Debug)]
pub(crate) struct Seat {
    pub(crate) process: Process,
    /// Operations of this process so far.
    sequence: u64,
    client: usize,
    node: usize,
    /// Whom it asks first: its node, or the one that answered last.
    first: usize,
}

impl Seat {
    /// From now on it asks this node first.
    pub(crate) fn ask(&mut self, node: usize) {
        (self.node, self.first) = (node, node);
    }
}

impl Clients {
    pub(crate) fn new(cluster: Arc<Cluster>, progress: Progress, plan: &Plan) -> Arc<Clients> {
        Arc::new(Clients {
            recorder: cluster.recorder.clone(),
            cluster,
            progress,
            calls: Mutex::default(),
            next_call: AtomicU64::new(0),
            next_process: AtomicU64::new(plan.course.concurrency as u64),
            resource: Mutex::new(Resource::new(plan.course.fencing)),
            asked: plan.course.asked,
            last_error: Mutex::default(),
            manual_keys: Mutex::default(),
            patience: plan.course.patience,
        })
    }

    /// The seat of a slot: its first process has the slot's number; slots take client hosts and
    /// nodes in turn.
    pub(crate) fn seat(&self, slot: usize) -> Seat {
        let (client, node) = (slot % self.cluster.client_names.len(), slot % self.asked);
        Seat { process: Process(slot as u64), sequence: 0, client, node, first: node }
    }

    /// A new process that runs on the given client host and asks the given node; past the last of either, counting
    /// begins again.
    pub(crate) fn extra_seat(&self, client: usize, node: usize) -> Seat {
        let (client, node) = (client % self.cluster.client_names.len(), node % self.asked);
        Seat { process: self.new_process(), sequence: 0, client, node, first: node }
    }

    fn new_process(&self) -> Process {
        Process(self.next_process.fetch_add(1, Ordering::Relaxed))
    }

    /// A seat for operations that are not recorded. It takes no process number from the history's sequence.
    pub(crate) fn unnumbered_seat(&self, node: usize) -> Seat {
        let process = Process(UNRECORDED + node as u64);
        let node = node % self.asked;
        Seat { process, sequence: 0, client: 0, node, first: node }
    }

    /// Performs a manual operation, and remembers the key that it writes for the final reads.
    pub(crate) async fn perform_manually(&self, seat: &mut Seat, op: Op) -> Completion {
        if matches!(op.f, Function::Write | Function::Cas) && !op.is_probe() {
            lock(&self.manual_keys).extend(op.key.clone());
        }
        self.perform(seat, op).await
    }

    /// The keys that manual operations wrote, in order.
    pub(crate) fn manual_keys(&self) -> BTreeSet<Value> {
        lock(&self.manual_keys).clone()
    }

    /// Performs one operation and records its invocation and completion. After an indeterminate outcome the seat
    /// continues as a new process.
    pub(crate) async fn perform(&self, seat: &mut Seat, op: Op) -> Completion {
        let began = Instant::now();
        self.recorder.record(EventKind::Invoke(Invocation {
            process: seat.process,
            client: Some(Client {
                host: self.cluster.client_names[seat.client].clone(),
                node: self.cluster.node_names[seat.node].clone(),
            }),
            op: op.clone(),
        }));
        let completion = self.call(seat, op).await;
        if let Some(error) = &completion.error {
            *lock(&self.last_error) = Some(error.clone());
        }
        self.recorder.record(EventKind::Complete(completion.clone()));
        self.progress.operation(completion.outcome, began.elapsed());
        if completion.outcome == Outcome::Info {
            seat.process = self.new_process();
            seat.sequence = 0;
        }
        completion
    }

    /// Sends one operation to the seat's client host and waits for the outcome. Records nothing.
    pub(crate) async fn call(&self, seat: &mut Seat, op: Op) -> Completion {
        let call = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (done, end) = oneshot::channel();
        seat.sequence += 1;
        let frame = self.cluster.target.invoke(call, seat.process, seat.sequence, &op, seat.first);
        lock(&self.calls).insert(call, Waiting { op: op.clone(), since: Instant::now(), client: seat.client, done });
        self.cluster.tell_client(seat.client, frame);
        let done = match tokio::time::timeout(self.patience, end).await {
            Ok(Ok(done)) => done,
            _ => Done {
                outcome: Outcome::Info,
                result: Value::Nil,
                error: Some("client-silent".into()),
                node: None,
                term: None,
            },
        };
        lock(&self.calls).remove(&call);
        seat.first = match (done.node, done.outcome) {
            (Some(node), Outcome::Ok) if self.cluster.target.sticky() => node,
            _ => seat.node,
        };
        Completion {
            process: seat.process,
            outcome: done.outcome,
            op,
            result: done.result,
            error: done.error,
            node: done.node.and_then(|node| self.cluster.node_names.get(node).cloned()),
            term: done.term,
        }
    }

    /// Why the last operation did not succeed that didn't.
    pub(crate) fn last_error(&self) -> Option<SmolStr> {
        lock(&self.last_error).clone()
    }

    /// Takes in what the client hosts say, until they are gone.
    pub(crate) async fn listen(self: Arc<Self>, mut frames: mpsc::Receiver<Vec<u8>>) {
        while let Some(frame) = frames.recv().await {
            match self.cluster.target.client_report(&frame) {
                Ok(ClientReport::Done { call, outcome, result, error, node, term }) => {
                    if let Some(waiting) = lock(&self.calls).remove(&call) {
                        // A slot that has lost patience has recorded the operation as unknown.
                        let _ = waiting.done.send(Done { outcome, result, error, node, term });
                    }
                }
                Ok(ClientReport::ResourceWrite { call, lock: name, token }) => {
                    let client = lock(&self.calls).get(&call).map(|waiting| waiting.client);
                    if let Some(client) = client {
                        let refused = lock(&self.resource).write(Write { lock: name, token }).err();
                        self.cluster.tell_client(client, self.cluster.target.resource_answer(call, refused));
                    }
                }
                Err(e) => tracing::warn!("a client host was not understood: {e}"),
            }
        }
    }

    /// The client host that is in the middle of using a locked resource at this moment: it has
    /// checked its lease some time ago, and has most of its work before its write still to do.
    pub(crate) fn holder(&self) -> Option<Host> {
        let calls = lock(&self.calls);
        let mut best: Option<(Duration, usize)> = None;
        for waiting in calls.values() {
            if let Some(left) = at_work(&waiting.op, waiting.since.elapsed()) {
                // Ties don't matter; the order of a hash map must not either.
                best = best.max(Some((left, waiting.client)));
            }
        }
        best.map(|(_, client)| self.cluster.client_names[client].clone())
    }
}

/// One slot at work: asks the generator what to do until it has nothing more or is told to stop; once for each
/// tick of `pace`, if that is given.
pub(crate) async fn work(
    clients: Arc<Clients>,
    generator: Arc<Mutex<Box<dyn Generator>>>,
    slot: usize,
    mut seat: Seat,
    mut pace: Option<tokio::time::Interval>,
    began: tokio::time::Instant,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        if let Some(pace) = &mut pace {
            tokio::select! {
                _ = pace.tick() => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
        }
        if *stop.borrow() {
            return;
        }
        let who = Slot { index: slot, process: seat.process };
        let next = lock(&generator).next(who, began.elapsed());
        match next {
            Next::Done => return,
            Next::Wait(until) => {
                // Never a busy loop, even if a generator asks for a moment that has passed.
                let at = (began + until).max(tokio::time::Instant::now() + Duration::from_micros(200));
                tokio::select! {
                    () = tokio::time::sleep_until(at) => {}
                    _ = stop.wait_for(|stop| *stop) => return,
                }
            }
            Next::Op(op) => {
                let completion = clients.perform(&mut seat, op).await;
                clients.cluster.conducting.operation();
                lock(&generator).completed(who, &completion, began.elapsed());
            }
        }
    }
}
