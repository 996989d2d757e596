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

use std::collections::VecDeque;
use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_target_api::{
    ClockReading, CompactingJournal, Effect, Effects, Input, Machine, NodeId, Observation, RequestId, RequestOrigin,
    Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Granted, Refusal, Request, RequestKind, Response, with_clock_margin};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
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
enum SectionState {
    /// Collecting the peers' clocks.
    Starting { welcomed: SortedSet<NodeId> },
    /// No local client holds or is requesting the lock.
    Outside,
    /// Collecting permissions for a local client.
    Requesting { since: u64, permissions: SortedSet<NodeId> },
    /// A local client holds the lock.
    Inside { client: u64, token: u64, until: Duration },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRequest {
    id: RequestId,
    origin: RequestOrigin,
    lease: Duration,
    until: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RicartAgrawala {
    config: Config,
    me: NodeId,
    journal: CompactingJournal<Self>,
    /// The logical clock.
    clock: u64,
    section: SectionState,
    /// The time of the last request broadcast.
    last_sent: Duration,
    /// The expiry of a lease that may remain from the previous incarnation.
    blocked_until: Duration,
    /// The timestamps of deferred requests, by node.
    deferred: SortedMap<NodeId, u64>,
    waiting: VecDeque<PendingRequest>,
    reported_role: Option<Role>,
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
            journal: CompactingJournal::default(),
            clock: 0,
            section: SectionState::Starting { welcomed: SortedSet::new() },
            last_sent: Duration::ZERO,
            blocked_until: Duration::ZERO,
            deferred: SortedMap::new(),
            waiting: VecDeque::new(),
            reported_role: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                for record in recovered {
                    let (Record::Inside { clock, .. } | Record::Out { clock }) = record;
                    self.clock = self.clock.max(clock);
                    self.blocked_until = match record {
                        Record::Inside { lease, .. } => at + with_clock_margin(lease),
                        Record::Out { .. } => Duration::ZERO,
                    };
                }
                self.broadcast_request(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, request } => self.request(id, request, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        self.advance(at, effects);
        let role = self.role();
        if self.reported_role.replace(role) != Some(role) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status { role: self.role(), term: 0, leader: None, commit_index: 0, digest: 0 }
    }
}

impl RicartAgrawala {
    fn role(&self) -> Role {
        Role::Own(RoleName(match self.section {
            SectionState::Starting { .. } => "starting",
            SectionState::Outside => "outside",
            SectionState::Requesting { .. } => "wanting",
            SectionState::Inside { .. } => "inside",
        }))
    }

    fn tick_interval(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        duress_textbook_common::peers(self.config.nodes, self.me)
    }

    fn merge_clock(&mut self, clock: u64) {
        if self.config.merge_clocks {
            self.clock = self.clock.max(clock);
        }
    }

    fn append_record(&mut self, record: Record, effects: &mut Effects<Self>) {
        // The latest record contains the whole state.
        self.journal.append_or_compact(record, || vec![record], effects);
    }

    fn respond(&mut self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Sends the outstanding request to every peer that has not responded.
    fn broadcast_request(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.last_sent = at;
        let (message, answered) = match &self.section {
            SectionState::Starting { welcomed } => (Message::Hello, welcomed),
            SectionState::Requesting { since, permissions } => (Message::Ask { since: *since }, permissions),
            SectionState::Outside | SectionState::Inside { .. } => return,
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
                if let SectionState::Requesting { since, permissions } = &self.section
                    && !permissions.contains(&from)
                {
                    effects.send(from, Message::Ask { since: *since });
                }
            }
            Message::Welcome { clock } => {
                self.merge_clock(clock);
                if let SectionState::Starting { welcomed } = &mut self.section {
                    welcomed.insert(from);
                }
            }
            Message::Ask { since } => {
                self.merge_clock(since);
                self.deferred.insert(from, since);
                self.reply_to_deferred(at, effects);
            }
            Message::Yes { since: requested_at, clock } => {
                self.merge_clock(clock);
                if let SectionState::Requesting { since, permissions } = &mut self.section
                    && *since == requested_at
                {
                    permissions.insert(from);
                }
            }
        }
    }

    /// Replies to the deferred requests that no longer need to wait.
    fn reply_to_deferred(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let first = match self.section {
            _ if at < self.blocked_until => return,
            SectionState::Inside { .. } => return,
            SectionState::Requesting { since, .. } => Some((since, self.me)),
            SectionState::Starting { .. } | SectionState::Outside => None,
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
        if at >= self.last_sent + self.config.retry_after {
            self.broadcast_request(at, effects);
        }
    }

    /// Takes every enabled state transition.
    fn advance(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let all = usize::from(self.config.nodes) - 1;
        match &self.section {
            SectionState::Starting { welcomed } if welcomed.len() == all => self.section = SectionState::Outside,
            SectionState::Inside { until, .. } if *until <= at => self.leave(effects),
            _ => {}
        }
        self.reply_to_deferred(at, effects);
        if self.section == SectionState::Outside && !self.waiting.is_empty() && at >= self.blocked_until {
            self.clock += 1;
            self.section = SectionState::Requesting { since: self.clock, permissions: SortedSet::new() };
            self.broadcast_request(at, effects);
        }
        if matches!(&self.section, SectionState::Requesting { permissions, .. } if permissions.len() == all) {
            self.enter(at, effects);
        }
    }

    fn enter(&mut self, at: Duration, effects: &mut Effects<Self>) {
        // The client may have timed out in the meantime.
        let Some(PendingRequest { id, origin, lease, .. }) = self.waiting.pop_front() else {
            self.section = SectionState::Outside;
            return self.reply_to_deferred(at, effects);
        };
        // Every previous holder has replied with its clock, so the new token exceeds theirs.
        self.clock += 1;
        let token = self.clock * u64::from(self.config.nodes) + u64::from(self.me.0);
        self.section = SectionState::Inside { client: origin.client, token, until: at + with_clock_margin(lease) };
        self.append_record(Record::Inside { clock: self.clock, lease }, effects);
        self.respond(id, Ok(Granted::Token(token)), effects);
    }

    fn leave(&mut self, effects: &mut Effects<Self>) {
        self.section = SectionState::Outside;
        self.append_record(Record::Out { clock: self.clock }, effects);
    }

    fn request(
        &mut self,
        id: RequestId,
        Request { who: origin, ask }: Request,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let result = match ask {
            RequestKind::Ping if matches!(self.section, SectionState::Starting { .. }) => Err(Refusal::Unavailable),
            RequestKind::Ping => Ok(Granted::Done),
            RequestKind::Acquire { lease, .. } => {
                self.waiting.push_back(PendingRequest { id, origin, lease, until: at + self.config.wait });
                return;
            }
            RequestKind::Renew { token, lease, .. } => match &mut self.section {
                SectionState::Inside { client, token: held, until }
                    if (*client, *held) == (origin.client, token) && *until > at =>
                {
                    // A renewal never shortens the lease.
                    *until = (*until).max(at + with_clock_margin(lease));
                    let lease = *until - at;
                    self.append_record(Record::Inside { clock: self.clock, lease }, effects);
                    Ok(Granted::Done)
                }
                _ => Err(self.unknown_token_error(token)),
            },
            RequestKind::Release { token, .. } => match self.section {
                SectionState::Inside { client, token: held, .. } if (client, held) == (origin.client, token) => {
                    self.leave(effects);
                    Ok(Granted::Done)
                }
                _ => Err(self.unknown_token_error(token)),
            },
        };
        self.respond(id, result, effects);
    }

    /// The error for a token that is not held here: a redirect to its grantor, or `NotHolder` if it has expired.
    fn unknown_token_error(&self, token: u64) -> Refusal {
        let grantor = NodeId((token % u64::from(self.config.nodes)) as u16);
        if grantor == self.me { Refusal::NotHolder } else { Refusal::Elsewhere(Some(grantor)) }
    }
}
