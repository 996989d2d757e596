//! G. Ricart and A. K. Agrawala, "An Optimal Algorithm for Mutual Exclusion in Computer Networks", Communications of
//! the ACM 24 (1), 1981.
//!
//! - **Requests.** A node broadcasts a request with a logical timestamp (L. Lamport, "Time, Clocks, and the Ordering of
//!   Events", 1978). A peer that holds the lock or has an older request defers its reply until it has left; other peers
//!   reply immediately. The node enters once all have replied, after 2(N − 1) messages.
//! - **Clock merging.** A node advances its clock to every timestamp that it receives, so its later requests are
//!   younger than those that it has replied to. Without merging, two nodes can each yield to the other and both enter.
//! - **Fairness** follows the happened-before order, not wall-clock order. A node that has received a request overtakes
//!   it at most once.
//! - **No fault tolerance.** One unresponsive node blocks all others.
//!
//! The paper has neither leases nor restarts. Here a restarted node first collects all peers' clocks, and defers
//! replies until the lease from its previous incarnation has expired. Leases are durable before they are granted.
//! Connections may break, so unanswered requests are retransmitted.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use duress_target_api::{
    Asker, Effect, Effects, Input, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, ShortJournal,
    Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Ask, Granted, Refusal, Request, Response, surely};

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// Whether a node advances its logical clock to received timestamps.
    pub merge_clocks: bool,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The time that a client waits for the lock before it must retry.
    pub wait: Duration,
}

/// A message between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Requests the receiver's clock at startup.
    Hello,
    /// The response to `Hello`.
    Welcome {
        /// The sender's logical clock.
        clock: u64,
    },
    /// Requests permission to enter.
    Ask {
        /// The request's timestamp.
        since: u64,
    },
    /// Grants permission to enter.
    Yes {
        /// The request's timestamp.
        since: u64,
        /// The sender's logical clock.
        clock: u64,
    },
}

/// A log record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// A lease was granted or renewed.
    Inside {
        /// The logical clock.
        clock: u64,
        /// The remaining lease.
        lease: Duration,
    },
    /// The lease was released or has expired.
    Out {
        /// The logical clock.
        clock: u64,
    },
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Place {
    /// Collecting the peers' clocks.
    Starting { welcomed: BTreeSet<NodeId> },
    /// No local client holds or is requesting the lock.
    Outside,
    /// Collecting permissions for a local client.
    Wanting { since: u64, yes: BTreeSet<NodeId> },
    /// A local client holds the lock.
    Inside { client: u64, token: u64, until: Duration },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiting {
    id: RequestId,
    who: Asker,
    lease: Duration,
    until: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RicartAgrawala {
    config: Config,
    me: NodeId,
    journal: ShortJournal<Self>,
    /// The logical clock.
    clock: u64,
    place: Place,
    /// The time of the last request broadcast.
    asked: Duration,
    /// The expiry of a lease that may remain from the previous incarnation.
    shut: Duration,
    /// The timestamps of deferred requests, by node.
    deferred: BTreeMap<NodeId, u64>,
    waiting: VecDeque<Waiting>,
    said: Option<Role>,
}

impl Machine for RicartAgrawala {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        RicartAgrawala {
            config: config.clone(),
            me,
            journal: ShortJournal::default(),
            clock: 0,
            place: Place::Starting { welcomed: BTreeSet::new() },
            asked: Duration::ZERO,
            shut: Duration::ZERO,
            deferred: BTreeMap::new(),
            waiting: VecDeque::new(),
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                for record in recovered {
                    let (Record::Inside { clock, .. } | Record::Out { clock }) = record;
                    self.clock = self.clock.max(clock);
                    self.shut = match record {
                        Record::Inside { lease, .. } => at + surely(lease),
                        Record::Out { .. } => Duration::ZERO,
                    };
                }
                self.ask_all(at, effects);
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
        self.go_on(at, effects);
        let said = self.role();
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status { role: self.role(), term: 0, leader: None, commit_index: 0, digest: 0 }
    }
}

impl RicartAgrawala {
    fn role(&self) -> Role {
        Role::Own(RoleName(match self.place {
            Place::Starting { .. } => "starting",
            Place::Outside => "outside",
            Place::Wanting { .. } => "wanting",
            Place::Inside { .. } => "inside",
        }))
    }

    fn tick_after(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        let me = self.me;
        (0..self.config.nodes).map(NodeId).filter(move |node| *node != me)
    }

    fn hears(&mut self, clock: u64) {
        if self.config.merge_clocks {
            self.clock = self.clock.max(clock);
        }
    }

    fn note(&mut self, record: Record, effects: &mut Effects<Self>) {
        // The latest record contains the whole state.
        self.journal.note(record, || vec![record], effects);
    }

    fn respond(&mut self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Sends the outstanding request to every peer that has not responded.
    fn ask_all(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.asked = at;
        let (message, answered) = match &self.place {
            Place::Starting { welcomed } => (Message::Hello, welcomed),
            Place::Wanting { since, yes } => (Message::Ask { since: *since }, yes),
            Place::Outside | Place::Inside { .. } => return,
        };
        for to in self.peers().filter(|node| !answered.contains(node)) {
            effects.send(to, message);
        }
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Hello => {
                effects.send(from, Message::Welcome { clock: self.clock });
                // The restarted peer has lost this node's request.
                if let Place::Wanting { since, yes } = &self.place
                    && !yes.contains(&from)
                {
                    effects.send(from, Message::Ask { since: *since });
                }
            }
            Message::Welcome { clock } => {
                self.hears(clock);
                if let Place::Starting { welcomed } = &mut self.place {
                    welcomed.insert(from);
                }
            }
            Message::Ask { since } => {
                self.hears(since);
                self.deferred.insert(from, since);
                self.answer(at, effects);
            }
            Message::Yes { since: asked, clock } => {
                self.hears(clock);
                if let Place::Wanting { since, yes } = &mut self.place
                    && *since == asked
                {
                    yes.insert(from);
                }
            }
        }
    }

    /// Replies to the deferred requests that no longer need to wait.
    fn answer(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let first = match self.place {
            _ if at < self.shut => return,
            Place::Inside { .. } => return,
            Place::Wanting { since, .. } => Some((since, self.me)),
            Place::Starting { .. } | Place::Outside => None,
        };
        let clock = self.clock;
        self.deferred.retain(|from, since| {
            let waits = first.is_some_and(|first| first < (*since, *from));
            if !waits {
                effects.send(*from, Message::Yes { since: *since, clock });
            }
            waits
        });
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.until <= at) {
            let id = waiting.id;
            self.waiting.pop_front();
            self.respond(id, Err(Refusal::Unavailable), effects);
        }
        if at >= self.asked + self.config.retry_after {
            self.ask_all(at, effects);
        }
    }

    /// Takes every enabled state transition.
    fn go_on(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let all = usize::from(self.config.nodes) - 1;
        match &self.place {
            Place::Starting { welcomed } if welcomed.len() == all => self.place = Place::Outside,
            Place::Inside { until, .. } if *until <= at => self.leave(effects),
            _ => {}
        }
        self.answer(at, effects);
        if self.place == Place::Outside && !self.waiting.is_empty() && at >= self.shut {
            self.clock += 1;
            self.place = Place::Wanting { since: self.clock, yes: BTreeSet::new() };
            self.ask_all(at, effects);
        }
        if matches!(&self.place, Place::Wanting { yes, .. } if yes.len() == all) {
            self.enter(at, effects);
        }
    }

    fn enter(&mut self, at: Duration, effects: &mut Effects<Self>) {
        // The client may have timed out in the meantime.
        let Some(Waiting { id, who, lease, .. }) = self.waiting.pop_front() else {
            self.place = Place::Outside;
            return self.answer(at, effects);
        };
        // Every previous holder has replied with its clock, so the new token exceeds theirs.
        self.clock += 1;
        let token = self.clock * u64::from(self.config.nodes) + u64::from(self.me.0);
        self.place = Place::Inside { client: who.client, token, until: at + surely(lease) };
        self.note(Record::Inside { clock: self.clock, lease }, effects);
        self.respond(id, Ok(Granted::Token(token)), effects);
    }

    fn leave(&mut self, effects: &mut Effects<Self>) {
        self.place = Place::Outside;
        self.note(Record::Out { clock: self.clock }, effects);
    }

    fn request(&mut self, id: RequestId, Request { who, ask }: Request, at: Duration, effects: &mut Effects<Self>) {
        let result = match ask {
            Ask::Ping if matches!(self.place, Place::Starting { .. }) => Err(Refusal::Unavailable),
            Ask::Ping => Ok(Granted::Done),
            Ask::Acquire { lease, .. } => {
                self.waiting.push_back(Waiting { id, who, lease, until: at + self.config.wait });
                return;
            }
            Ask::Renew { token, lease, .. } => match &mut self.place {
                Place::Inside { client, token: held, until }
                    if (*client, *held) == (who.client, token) && *until > at =>
                {
                    // A renewal never shortens the lease.
                    *until = (*until).max(at + surely(lease));
                    let lease = *until - at;
                    self.note(Record::Inside { clock: self.clock, lease }, effects);
                    Ok(Granted::Done)
                }
                _ => Err(self.elsewhere(token)),
            },
            Ask::Release { token, .. } => match self.place {
                Place::Inside { client, token: held, .. } if (client, held) == (who.client, token) => {
                    self.leave(effects);
                    Ok(Granted::Done)
                }
                _ => Err(self.elsewhere(token)),
            },
        };
        self.respond(id, result, effects);
    }

    /// The error for a token that is not held here: a redirect to its grantor, or `NotHolder` if it has expired.
    fn elsewhere(&self, token: u64) -> Refusal {
        let by = NodeId((token % u64::from(self.config.nodes)) as u16);
        if by == self.me { Refusal::NotHolder } else { Refusal::Elsewhere(Some(by)) }
    }
}
