//! Clients of the test cluster. Each has one call in progress, driven by the real client state machine.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::api::{ClientId, Op, Reply, Request, Response};
use duress_target_api::client::{self, Action, Outcome, RetryPolicy};
use duress_target_api::{Input, NodeId, RequestId};

use super::{Cluster, Event, Kind, Service, Violation};

/// Maps the number of calls so far to the next operation. `None` stops the client.
pub(crate) type Workload = Box<dyn FnMut(u64) -> Option<Op>>;

/// A finished or unfinished call.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub client: ClientId,
    pub op: Op,
    pub invoked: Duration,
    /// The completion time and outcome, or `None` while in progress.
    pub completed: Option<(Duration, Outcome<Response>)>,
}

impl Call {
    /// The answer, if the operation took effect.
    pub(crate) fn ok(&self) -> Option<&Reply> {
        match &self.completed {
            Some((_, Outcome::Ok { answer, .. })) => answer.result.as_ref().ok(),
            _ => None,
        }
    }

    /// Whether the call definitely had no effect.
    pub(crate) fn is_failed(&self) -> bool {
        matches!(self.completed, Some((_, Outcome::Failed { .. })))
    }

    /// Whether the outcome is indeterminate.
    pub(crate) fn is_unknown(&self) -> bool {
        !matches!(self.completed, Some((_, Outcome::Ok { .. } | Outcome::Failed { .. })))
    }
}

/// The result of each client's latest call, for stateful workloads. `None` unless the call succeeded.
pub(crate) type Replies = Rc<RefCell<BTreeMap<ClientId, Option<Reply>>>>;

pub(crate) struct Client {
    id: ClientId,
    policy: RetryPolicy,
    workload: Option<Workload>,
    think: Duration,
    calls: u64,
    first: NodeId,
    /// The state machine, request and history index of the call in progress.
    current: Option<(client::Call, Request, usize)>,
    /// Names the attempt in progress, so that late events of earlier ones are ignored.
    attempt: u64,
}

pub(super) enum ClientEvent {
    Next,
    Answer(Response),
    NotSent,
    TimedOut,
    Paused,
}

/// A policy for tests: tries for up to two seconds.
pub(crate) fn retrying_policy() -> RetryPolicy {
    RetryPolicy {
        timeout: Duration::from_secs(2),
        attempt_timeout: Duration::from_millis(500),
        max_attempts: 50,
        backoff: Duration::from_millis(20),
        exactly_once: true,
        roam: true,
    }
}

/// Reads, writes of values never written before, and cas, over `keys` keys.
pub(crate) fn mixed_workload(seed: u64, client: u64, keys: u64, calls: u64) -> Workload {
    Box::new(move |n| {
        if n >= calls {
            return None;
        }
        let seed = Seed(seed).derive("workload");
        let key = format!("k{}", seed.decide(&[client, n, 0]).below(keys)).into();
        let value = format!("{client}.{n}").into();
        Some(match seed.decide(&[client, n, 1]).below(10) {
            0..4 => Op::Read { key },
            4..8 => Op::Write { key, value },
            _ => {
                let guess = (seed.decide(&[client, n, 2]).below(4), n.saturating_sub(seed.decide(&[n]).below(4)));
                Op::Cas { key, from: (n > 2).then(|| format!("{}.{}", guess.0, guess.1).into()), to: value }
            }
        })
    })
}

/// Nothing but reads, over `keys` keys.
pub(crate) fn reading_workload(seed: u64, client: u64, keys: u64, calls: u64) -> Workload {
    let key = move |n| format!("k{}", Seed(seed).derive("workload").decide(&[client, n]).below(keys));
    Box::new(move |n| (n < calls).then(|| Op::Read { key: key(n).into() }))
}

impl<M: Service> Cluster<M> {
    /// Adds a client that starts immediately at node `first` and waits for `think` between calls.
    pub(crate) fn add_client(
        &mut self,
        first: NodeId,
        policy: RetryPolicy,
        think: Duration,
        workload: Workload,
    ) -> ClientId {
        let client = self.clients.len();
        let id = ClientId(client as u64);
        self.clients.push(Client {
            id,
            policy,
            workload: Some(workload),
            think,
            calls: 0,
            first,
            current: None,
            attempt: 0,
        });
        self.schedule(Duration::ZERO, Event::Client { client, attempt: 0, event: ClientEvent::Next });
        id
    }

    /// Starts one call from a new client and returns its history index.
    pub(crate) fn call(&mut self, node: NodeId, policy: RetryPolicy, op: Op) -> usize {
        let mut op = Some(op);
        let client = self.add_client(node, policy, Duration::ZERO, Box::new(move |_| op.take()));
        // Start the call now so that its history index is known.
        self.client_event(client.0 as usize, 0, ClientEvent::Next);
        self.history.len() - 1
    }

    /// Makes one call and runs the cluster until it completes.
    pub(crate) fn call_and_wait(&mut self, node: NodeId, policy: RetryPolicy, op: Op) -> Call {
        let history_index = self.call(node, policy, op);
        let limit = self.now + policy.timeout + Duration::from_secs(1);
        self.run_until_condition(limit, |cluster| cluster.history[history_index].completed.is_some());
        self.history[history_index].clone()
    }

    /// Whether every client has ended.
    pub(crate) fn clients_done(&self) -> bool {
        self.clients.iter().all(|client| client.workload.is_none() && client.current.is_none())
    }

    /// Stops every client after its current call.
    pub(crate) fn stop_clients(&mut self) {
        self.clients.iter_mut().for_each(|client| client.workload = None);
    }

    pub(super) fn client_event(&mut self, index: usize, attempt: u64, event: ClientEvent) {
        let client = &mut self.clients[index];
        if attempt != client.attempt {
            return;
        }
        let event = match event {
            ClientEvent::Next => return self.next_call(index),
            ClientEvent::Answer(response) => client::Event::Answered(response),
            ClientEvent::NotSent => client::Event::NotSent,
            ClientEvent::TimedOut => client::Event::Lost,
            ClientEvent::Paused => client::Event::Paused,
        };
        let Some((call, _, _)) = client.current.as_mut() else { return };
        let action = call.on(event, self.now);
        self.act(index, action);
    }

    fn next_call(&mut self, index: usize) {
        let now = self.now;
        let client = &mut self.clients[index];
        if client.current.is_some() {
            return;
        }
        let Some(op) = client.workload.as_mut().and_then(|workload| workload(client.calls)) else {
            client.workload = None;
            return;
        };
        client.calls += 1;
        let request = Request { client: client.id, sequence: client.calls, op: op.clone() };
        let (call, action) = client::Call::start(client.policy, self.settings.nodes, client.first, now);
        client.current = Some((call, request, self.history.len()));
        self.history.push(Call { client: client.id, op, invoked: now, completed: None });
        self.act(index, action);
    }

    fn act(&mut self, index: usize, action: Action<Response>) {
        let client = &mut self.clients[index];
        client.attempt += 1;
        let attempt = client.attempt;
        match action {
            Action::Send { to, within } => {
                let Some((_, request, _)) = client.current.as_ref() else { return };
                let request = request.clone();
                let delay = self.decide(&[8]).between(self.settings.delay.0, self.settings.delay.1);
                self.schedule(delay, Event::Request { node: to, client: index, attempt, request });
                self.schedule(within, Event::Client { client: index, attempt, event: ClientEvent::TimedOut });
            }
            Action::Pause(time) => {
                self.schedule(time, Event::Client { client: index, attempt, event: ClientEvent::Paused });
            }
            Action::Done(outcome) => {
                if let Some((call, _, history_index)) = client.current.take() {
                    client.first = call.node();
                    let answer = match &outcome {
                        Outcome::Ok { answer, .. } => answer.result.as_ref().ok().cloned(),
                        Outcome::Failed { .. } | Outcome::Unknown { .. } => None,
                    };
                    self.replies.borrow_mut().insert(client.id, answer);
                    self.history[history_index].completed = Some((self.now, outcome));
                }
                let think = self.clients[index].think;
                self.schedule(think, Event::Client { client: index, attempt, event: ClientEvent::Next });
            }
        }
    }

    pub(super) fn request_arrives(&mut self, node: NodeId, client: usize, attempt: u64, request: Request) {
        let delay = self.decide(&[9]).between(self.settings.delay.0, self.settings.delay.1);
        if self.machine(node).is_none() {
            self.schedule(delay, Event::Client { client, attempt, event: ClientEvent::NotSent });
            return;
        }
        let id = RequestId(self.next_step());
        self.waiting.insert(id, (client, attempt, node));
        self.step(node, Input::Request { id, request });
    }

    pub(super) fn respond(&mut self, node: NodeId, id: RequestId, response: Response) {
        let Some((client, attempt, recipient)) = self.waiting.remove(&id) else {
            let description = format!("{node} sent a duplicate or unsolicited response to {id:?}");
            self.violations.push(Violation::new(Kind::UnsolicitedResponse, description));
            return;
        };
        assert_eq!(recipient, node, "{node} responded to a request sent to {recipient}");
        let delay = self.decide(&[10]).between(self.settings.delay.0, self.settings.delay.1);
        self.schedule(delay, Event::Client { client, attempt, event: ClientEvent::Answer(response) });
    }
}
