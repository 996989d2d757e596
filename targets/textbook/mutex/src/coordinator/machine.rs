//! The machine: one node is asked by all others, and lets one client in after the other.
//!
//! - **Three messages** let a client of another node in and out: it may I, you may, I am out. Renewals take two more.
//! - **Leases.** A client that is never heard of again is out when its lease is surely over.
//! - **What the coordinator must not forget** is who is inside. It has that on disk before it says so. With
//!   `durable: false` it has an empty queue after a restart, lets the next one in, and two are inside.
//! - The other nodes forget whatever they like: a lease is all that they have.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use duress_target_api::{
    Asker, Effect, Effects, Input, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, ShortJournal,
    Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Ask, Granted, Refusal, Request, Response, surely};

/// Who is asked by all.
const COORDINATOR: NodeId = NodeId(0);

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// Whether the coordinator keeps on disk who is inside.
    pub durable: bool,
    /// How long a node waits for an answer before it asks again.
    pub retry_after: Duration,
    /// How long a client waits for its turn before it is told to try again.
    pub wait: Duration,
}

/// What nodes say to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// May this client enter?
    Ask {
        /// Which, and which of its requests.
        who: Asker,
        /// For how long.
        lease: Duration,
    },
    /// It may.
    Enter {
        /// Which request.
        who: Asker,
        /// Greater than all before.
        token: u64,
    },
    /// May it stay for longer?
    Stay {
        /// Which request.
        who: Asker,
        /// From the grant.
        token: u64,
        /// For how long from now.
        lease: Duration,
    },
    /// Whether it may.
    May {
        /// Which request.
        who: Asker,
        /// Whether it may.
        stay: bool,
    },
    /// It is out.
    Out {
        /// From the grant.
        token: u64,
    },
}

/// What the coordinator has on disk: whom it let in last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The grant.
    pub token: u64,
    /// For how long from then; nothing once it is out.
    pub lease: Duration,
}

/// The one timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A client of this node whose answer is another node's to give.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiting {
    id: RequestId,
    who: Asker,
    message: Message,
    asked: Duration,
    until: Duration,
}

/// Whom the coordinator has let in.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Inside {
    node: NodeId,
    who: Asker,
    token: u64,
    until: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Coordinator {
    config: Config,
    me: NodeId,
    journal: ShortJournal<Self>,
    waiting: Vec<Waiting>,
    /// Requests of clients who were told to try again: if they are let in now, they are out again at once.
    given_up: BTreeSet<Asker>,
    /// No grant up to this one is worth anything any more: this node has given one of them back.
    over: u64,
    /// The rest is the coordinator's.
    queue: VecDeque<(NodeId, Asker, Duration)>,
    inside: Option<Inside>,
    token: u64,
    /// Until when somebody may be inside whom it let in before it was started.
    shut: Duration,
    said: Option<Role>,
}

impl Machine for Coordinator {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Coordinator {
            config: config.clone(),
            me,
            journal: ShortJournal::default(),
            waiting: Vec::new(),
            given_up: BTreeSet::new(),
            over: 0,
            queue: VecDeque::new(),
            inside: None,
            token: 0,
            shut: Duration::ZERO,
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                // Whoever remembers nothing has at least a number that nobody has had.
                self.token = if self.config.durable { 0 } else { now.wall.as_millis() as u64 };
                if let Some(Record { token, lease }) = recovered.last() {
                    self.token = *token;
                    self.shut = if lease.is_zero() { Duration::ZERO } else { at + surely(*lease) };
                }
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Request { id, request } => self.request(id, request, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        self.let_in(at, effects);
        let said = self.role();
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status { role: self.role(), term: 0, leader: Some(COORDINATOR), commit_index: 0, digest: 0 }
    }
}

impl Coordinator {
    fn role(&self) -> Role {
        Role::Own(RoleName(if self.me == COORDINATOR { "coordinator" } else { "member" }))
    }

    fn tick_after(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn respond(&mut self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Says something to a node, which may be this one, once all that it rests on is on disk.
    fn tell(&mut self, to: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        if to == self.me {
            return self.receive(to, message, at, effects);
        }
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn note(&mut self, lease: Duration, effects: &mut Effects<Self>) {
        if !self.config.durable {
            return;
        }
        let record = Record { token: self.token, lease };
        self.journal.note(record, || vec![record], effects);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Ask { who, lease } => match &self.inside {
                // The answer was lost, or is on its way.
                Some(inside) if (inside.who, inside.node) == (who, from) => {
                    let message = Message::Enter { who, token: inside.token };
                    self.tell(from, message, at, effects);
                }
                _ => match self.queue.iter_mut().find(|one| one.1 == who) {
                    // It has turned to another node.
                    Some(queued) => *queued = (from, who, lease),
                    None => self.queue.push_back((from, who, lease)),
                },
            },
            Message::Enter { token, .. } if token <= self.over => {}
            Message::Enter { who, token } => {
                if let Some(waiting) = self.answered(who) {
                    self.respond(waiting.id, Ok(Granted::Token(token)), effects);
                } else if self.given_up.remove(&who) {
                    self.over = token;
                    self.tell(from, Message::Out { token }, at, effects);
                }
                // Otherwise it is a repetition, and its client is inside.
            }
            Message::Stay { who, token, lease } => {
                let inside = self.inside.as_mut().filter(|inside| inside.token == token && inside.until > at);
                // It may have been let in for longer.
                let left = inside.map(|inside| {
                    inside.until = inside.until.max(at + surely(lease));
                    inside.until - at
                });
                if let Some(left) = left {
                    self.note(left, effects);
                }
                self.tell(from, Message::May { who, stay: left.is_some() }, at, effects);
            }
            Message::May { who, stay } => {
                if let Some(waiting) = self.answered(who) {
                    let result = if stay { Ok(Granted::Done) } else { Err(Refusal::NotHolder) };
                    self.respond(waiting.id, result, effects);
                }
            }
            Message::Out { token } => {
                if self.inside.as_ref().is_some_and(|inside| inside.token == token) {
                    self.out(effects);
                }
            }
        }
    }

    fn answered(&mut self, who: Asker) -> Option<Waiting> {
        let place = self.waiting.iter().position(|waiting| waiting.who == who)?;
        Some(self.waiting.remove(place))
    }

    fn out(&mut self, effects: &mut Effects<Self>) {
        self.inside = None;
        self.note(Duration::ZERO, effects);
    }

    /// Lets the next one in, if nobody is.
    fn let_in(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if self.inside.as_ref().is_some_and(|inside| inside.until <= at) {
            self.out(effects);
        }
        if self.inside.is_some() || at < self.shut {
            return;
        }
        let Some((node, who, lease)) = self.queue.pop_front() else { return };
        self.token += 1;
        let token = self.token;
        self.inside = Some(Inside { node, who, token, until: at + surely(lease) });
        self.note(lease, effects);
        self.tell(node, Message::Enter { who, token }, at, effects);
        // Whoever had given up is out again.
        if self.inside.is_none() {
            self.let_in(at, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let (over, waiting) = std::mem::take(&mut self.waiting).into_iter().partition(|one: &Waiting| one.until <= at);
        self.waiting = waiting;
        let over: Vec<Waiting> = over;
        for waiting in over {
            let refusal = match waiting.message {
                Message::Ask { who, .. } => {
                    self.given_up.insert(who);
                    Refusal::Unavailable
                }
                _ => Refusal::Elsewhere(Some(COORDINATOR)),
            };
            self.respond(waiting.id, Err(refusal), effects);
        }
        let retry = self.config.retry_after;
        let again = self.waiting.iter_mut().filter(|waiting| at >= waiting.asked + retry);
        let again: Vec<Message> = again
            .map(|waiting| {
                waiting.asked = at;
                waiting.message
            })
            .collect();
        for message in again {
            self.tell(COORDINATOR, message, at, effects);
        }
    }

    fn request(&mut self, id: RequestId, Request { who, ask }: Request, at: Duration, effects: &mut Effects<Self>) {
        let message = match ask {
            Ask::Ping => return self.respond(id, Ok(Granted::Done), effects),
            Ask::Acquire { lease, .. } => Message::Ask { who, lease },
            Ask::Renew { token, lease, .. } => Message::Stay { who, token, lease },
            Ask::Release { token, .. } => {
                self.over = self.over.max(token);
                // If that is lost, the lease ends by itself.
                self.tell(COORDINATOR, Message::Out { token }, at, effects);
                return self.respond(id, Ok(Granted::Done), effects);
            }
        };
        self.given_up.remove(&who);
        self.waiting.push(Waiting { id, who, message, asked: at, until: at + self.config.wait });
        self.tell(COORDINATOR, message, at, effects);
    }
}
