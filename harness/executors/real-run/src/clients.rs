//! Client slots, which take operations from the generator, send them to client hosts and record their outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use duress_core::history::{Completion, EventKind, Fact, Function, Op, Value, reply_fields};
use duress_lifecycle::{Done, MIN_SLOT_WAIT, Session, Sessions, WorkingOperations, WriteTracker, lock_holder};
use duress_workload_api::client::{Resource, ResourceWrite};
use duress_workload_api::{GENERATOR_FAILED, Generator, Next, Slot};
use parking_lot::{Mutex, MutexGuard};
use smol_str::SmolStr;
use tokio::sync::{mpsc, oneshot, watch};

use crate::cluster::Cluster;
use crate::{ClientReport, Progress, Recorder, RunPlan};

/// The generator that all slots of a run share.
pub(crate) type SharedGenerator = Arc<Mutex<Box<dyn Generator>>>;

/// The calls in progress, and the resource that locks protect.
pub(crate) struct Clients {
    pub(crate) cluster: Arc<Cluster>,
    recorder: Recorder,
    progress: Progress,
    calls: Mutex<BTreeMap<u64, PendingCall>>,
    next_call: AtomicU64,
    sessions: Mutex<Sessions>,
    resource: Mutex<Resource>,
    /// The error of the most recent unsuccessful operation.
    last_error: Mutex<Option<SmolStr>>,
    /// The keys that manual operations wrote. The workload's generator does not know them.
    manual_keys: Mutex<BTreeSet<Value>>,
    /// Sees the operations in the order of the history, if final reads may be repeated.
    pub(crate) write_tracker: Option<Mutex<Box<dyn WriteTracker>>>,
    /// How long to wait for a client host to complete a call.
    call_timeout: Duration,
    /// Whether the target has a client. A workload of test commands needs none.
    pub(crate) can_probe: bool,
    /// The kinds of operation that the closing self-test repeats.
    pub(crate) working: Mutex<WorkingOperations>,
}

struct PendingCall {
    op: Op,
    since: Instant,
    client: usize,
    done: oneshot::Sender<Done>,
}

impl Clients {
    pub(crate) fn new(cluster: Arc<Cluster>, progress: Progress, plan: &RunPlan) -> Arc<Clients> {
        Arc::new(Clients {
            recorder: cluster.recorder.clone(),
            cluster,
            progress,
            calls: Mutex::default(),
            next_call: AtomicU64::new(0),
            sessions: Mutex::new(Sessions::new(&plan.config)),
            resource: Mutex::new(Resource::new(plan.config.fencing)),
            last_error: Mutex::default(),
            manual_keys: Mutex::default(),
            write_tracker: plan.write_tracker.as_ref().map(|factory| Mutex::new(factory.0())),
            call_timeout: plan.config.operation_timeout,
            can_probe: plan.has_client,
            working: Mutex::new(WorkingOperations::new(plan.closing_tests.clone().into())),
        })
    }

    /// The source of new sessions. The guard must not be held across an await.
    pub(crate) fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock()
    }

    /// Performs a manual operation, and remembers the key that it writes for the final reads.
    pub(crate) async fn perform_manually(&self, session: &mut Session, op: Op) -> Completion {
        if matches!(op.f, Function::Write | Function::Cas) && !op.is_probe() {
            self.manual_keys.lock().extend(op.key.clone());
        }
        self.perform(session, op).await
    }

    /// The keys that manual operations wrote, in order.
    pub(crate) fn manual_keys(&self) -> BTreeSet<Value> {
        self.manual_keys.lock().clone()
    }

    /// Performs one operation and records its invocation and completion. After an indeterminate outcome the session
    /// continues as a new process.
    pub(crate) async fn perform(&self, session: &mut Session, op: Op) -> Completion {
        self.perform_with_fields(session, op).await.0
    }

    /// Like [`perform`](Clients::perform), and also returns the extra fields of the reply.
    async fn perform_with_fields(&self, session: &mut Session, op: Op) -> (Completion, Option<Value>) {
        self.cluster.members.avoid_non_members(session);
        let began = Instant::now();
        let invocation = session.invocation(op.clone(), &self.cluster.client_hosts.names, &self.cluster.node_names);
        self.track(EventKind::Invoke(invocation), |event| self.recorder.record(event));
        let (completion, fields) = self.call_with_fields(session, op).await;
        if let Some(error) = &completion.error {
            *self.last_error.lock() = Some(error.clone());
        }
        let node = completion.node.as_ref().unwrap_or(&self.cluster.node_names[session.node]);
        let fact = fields.clone().map(|fields| reply_fields::event(node.clone(), fields));
        self.track(EventKind::Complete(completion.clone()), |event| self.recorder.record_pair(event, fact));
        self.progress.operation(completion.outcome, began.elapsed());
        self.sessions().renew_if_indeterminate(session, completion.outcome);
        (completion, fields)
    }

    /// Shows an event to the write tracker, and calls `record` under its lock, so that both see one order.
    fn track<T>(&self, event: EventKind, record: impl FnOnce(EventKind) -> T) {
        let mut tracker = self.write_tracker.as_ref().map(Mutex::lock);
        tracker.iter_mut().for_each(|tracker| tracker.record(&event));
        record(event);
    }

    /// Records the generator's failure, if it has failed.
    pub(crate) fn record_generator_failure(&self, generator: &SharedGenerator) {
        if let Some(reason) = generator.lock().failure() {
            let node = self.cluster.client_hosts.names[0].clone();
            let value = reason.as_str().into();
            self.recorder.record(EventKind::Fact(Fact { node, what: GENERATOR_FAILED.into(), value }));
        }
    }

    /// Sends one operation to the session's client host and waits for the outcome. Records nothing.
    pub(crate) async fn call(&self, session: &mut Session, op: Op) -> Completion {
        self.call_with_fields(session, op).await.0
    }

    async fn call_with_fields(&self, session: &mut Session, op: Op) -> (Completion, Option<Value>) {
        self.cluster.client_hosts.wait_until_up(session.client).await;
        let call = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (done, end) = oneshot::channel();
        session.begin();
        let frame = self.cluster.target.invoke(call, session.process, session.sequence, &op, session.contact);
        self.calls
            .lock()
            .insert(call, PendingCall { op: op.clone(), since: Instant::now(), client: session.client, done });
        self.cluster.client_hosts.send(session.client, frame);
        let is_read = op.f.is_read() || op.name() == "pending";
        let timeout = self.call_timeout + if is_read { self.cluster.target.paging_time() } else { Duration::ZERO };
        let mut done = match tokio::time::timeout(timeout, end).await {
            Ok(Ok(done)) => done,
            _ => Done::client_timeout(),
        };
        self.calls.lock().remove(&call);
        let fields = reply_fields::detach(&mut done.result);
        (session.complete(op, done, self.cluster.target.sticky(), &self.cluster.node_names), fields)
    }

    /// The error of the most recent unsuccessful operation.
    pub(crate) fn last_error(&self) -> Option<SmolStr> {
        self.last_error.lock().clone()
    }

    /// Handles reports from the client hosts until their channels close.
    pub(crate) async fn listen(self: Arc<Self>, mut frames: mpsc::Receiver<Vec<u8>>) {
        while let Some(frame) = frames.recv().await {
            match self.cluster.target.client_report(&frame) {
                Ok(ClientReport::Done { call, outcome, result, error, node, term }) => {
                    if let Some(waiting) = self.calls.lock().remove(&call) {
                        // A slot that timed out has already recorded the operation as indeterminate.
                        let _ = waiting.done.send(Done { outcome, result, error, node, term });
                    }
                }
                Ok(ClientReport::ResourceWrite { call, lock: name, token }) => {
                    let client = self.calls.lock().get(&call).map(|waiting| waiting.client);
                    if let Some(client) = client {
                        let refused = self.resource.lock().write(ResourceWrite { lock: name, token }).err();
                        self.cluster.client_hosts.send(client, self.cluster.target.resource_answer(call, refused));
                    }
                }
                Err(e) => tracing::warn!("malformed message from a client host: {e}"),
            }
        }
    }

    /// Ends the calls of a client host that was killed.
    pub(crate) fn abandon_calls(&self, client: usize) {
        for (_, call) in self.calls.lock().extract_if(.., |_, call| call.client == client) {
            let _ = call.done.send(Done::client_killed());
        }
    }

    /// The index of the client host that is inside a critical section, if any.
    pub(crate) fn holder(&self) -> Option<usize> {
        lock_holder(self.calls.lock().values().map(|call| (call.client, &call.op, call.since.elapsed())))
    }
}

/// Runs one slot until the generator is exhausted or `stop` is set. With `pace`, performs at most one operation per
/// tick. Returns the session, for the next round.
pub(crate) async fn run_slot(
    clients: Arc<Clients>,
    generator: SharedGenerator,
    slot: usize,
    mut session: Session,
    mut pace: Option<tokio::time::Interval>,
    began: tokio::time::Instant,
    mut stop: watch::Receiver<bool>,
) -> Session {
    loop {
        if let Some(pace) = &mut pace {
            tokio::select! {
                _ = pace.tick() => {}
                _ = stop.wait_for(|stop| *stop) => return session,
            }
        }
        if *stop.borrow() {
            return session;
        }
        let caller = Slot { index: slot, process: session.process };
        let next = generator.lock().next(caller, began.elapsed());
        match next {
            Next::Done => return session,
            Next::Wait(until) => {
                let at = (began + until).max(tokio::time::Instant::now() + MIN_SLOT_WAIT);
                tokio::select! {
                    () = tokio::time::sleep_until(at) => {}
                    _ = stop.wait_for(|stop| *stop) => return session,
                }
            }
            Next::Op(op) => {
                if let Some((client, node)) = generator.lock().route(caller) {
                    session.client = client;
                    session.assign(node);
                }
                let (completion, fields) = clients.perform_with_fields(&mut session, op).await;
                clients.cluster.scheduler.operation();
                clients.working.lock().record(slot, &session, &completion);
                clients.working.lock().record_node(slot, &session, &completion);
                let mut generator = generator.lock();
                if let Some(fields) = &fields {
                    generator.reply_fields(caller, fields);
                }
                generator.completed(caller, &completion, began.elapsed());
            }
        }
    }
}
