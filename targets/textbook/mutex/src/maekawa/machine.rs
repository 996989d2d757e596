//! M. Maekawa, "A √N Algorithm for Mutual Exclusion in Decentralized Systems", ACM Transactions on Computer Systems 3
//! (2), 1985.
//!
//! - **Voting sets.** Nodes form a square grid, and a node needs the votes of its row and column to enter. Any two such
//!   sets share a node, which votes for one request at a time. Entering and leaving takes 3 messages for each of 2(√N
//!   − 1) peers, instead of 2 for every peer.
//! - **Inquiries.** Nodes that each hold some of their votes can deadlock. A voter that receives an older request
//!   therefore asks for its vote back, and a node that has not yet entered relinquishes it. `inquire: false` disables
//!   this.
//! - **Failures.** A failed node blocks only the nodes that need its vote.
//!
//! The paper has neither leases nor restarts. Here votes and leases are durable before they are granted, and a
//! restarted node releases no votes until its earlier lease has expired. Messages may be lost, so a voter periodically
//! checks whether its vote is still needed.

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
    /// Whether voters reclaim their votes in favour of older requests.
    pub inquire: bool,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The time that a client waits for the lock before it must retry.
    pub wait: Duration,
}

/// A request's logical timestamp and node. Lower values have priority.
pub type RequestStamp = (u64, NodeId);

/// A message between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The sender's logical clock.
    pub clock: u64,
    /// The request that the message concerns.
    pub wish: RequestStamp,
    /// The voter's strictly increasing vote number, if the message concerns a vote.
    pub vote: u64,
    /// The message type.
    pub say: Payload,
}

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// Requests a vote.
    Ask,
    /// Grants a vote.
    Vote,
    /// Asks the receiver to relinquish a vote.
    Inquire,
    /// Relinquishes a vote while keeping the request queued.
    Back,
    /// Asks whether a vote is still needed.
    Still,
    /// Releases a vote and withdraws the request.
    Done,
}

/// A log record. Supersedes earlier records of the same variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// This node's current vote.
    Vote {
        /// The logical clock, which is the number of the vote.
        clock: u64,
        /// The request voted for, if any.
        wish: Option<RequestStamp>,
    },
    /// A lease was granted, renewed or released.
    Lease {
        /// The logical clock.
        clock: u64,
        /// The remaining lease, or zero after release.
        lease: Duration,
    },
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum SectionState {
    Outside,
    Requesting { stamp: RequestStamp, votes: SortedSet<NodeId> },
    Inside { stamp: RequestStamp, client: u64, token: u64, until: Duration },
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
pub struct Maekawa {
    config: Config,
    me: NodeId,
    journal: CompactingJournal<Self>,
    clock: u64,
    section: SectionState,
    /// The time of the last vote request.
    last_sent: Duration,
    /// The expiry of a lease that may remain from the previous incarnation.
    blocked_until: Duration,
    waiting: VecDeque<PendingRequest>,
    /// The last vote relinquished to each voter. Delayed copies of it are ignored.
    relinquished: SortedMap<NodeId, u64>,
    /// The request that this node voted for, and the vote number. `inquired` is set once the vote has been asked back,
    /// and `queue` holds the other requests.
    voted: Option<(RequestStamp, u64)>,
    inquired: bool,
    queue: SortedSet<RequestStamp>,
    reported_role: Option<Role>,
}

impl Machine for Maekawa {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Maekawa {
            config: config.clone(),
            me,
            journal: CompactingJournal::default(),
            clock: 0,
            section: SectionState::Outside,
            last_sent: Duration::ZERO,
            blocked_until: Duration::ZERO,
            waiting: VecDeque::new(),
            relinquished: SortedMap::new(),
            voted: None,
            inquired: false,
            queue: SortedSet::new(),
            reported_role: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                for record in recovered {
                    let (Record::Vote { clock, .. } | Record::Lease { clock, .. }) = record;
                    self.clock = self.clock.max(clock);
                    match record {
                        Record::Vote { wish: stamp, clock } => self.voted = stamp.map(|stamp| (stamp, clock)),
                        Record::Lease { lease: Duration::ZERO, .. } => self.blocked_until = Duration::ZERO,
                        Record::Lease { lease, .. } => self.blocked_until = at + with_clock_margin(lease),
                    }
                }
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
        Status::from_role(self.role())
    }
}

/// A node's voting set: its row and column, including itself. The grid's last row may be incomplete.
pub fn voters(me: NodeId, nodes: u16) -> Vec<NodeId> {
    let side = (1..).find(|side| side * side >= nodes).unwrap_or(nodes);
    let (row, column) = (me.0 / side, me.0 % side);
    (0..nodes).filter(|node| node / side == row || node % side == column).map(NodeId).collect()
}

impl Maekawa {
    fn role(&self) -> Role {
        Role::Own(RoleName(match self.section {
            SectionState::Outside => "outside",
            SectionState::Requesting { .. } => "wanting",
            SectionState::Inside { .. } => "inside",
        }))
    }

    fn tick_interval(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    /// Sends a message once the log is durable. Messages to this node are handled directly.
    fn send(
        &mut self,
        to: NodeId,
        (stamp, vote): (RequestStamp, u64),
        kind: Payload,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let message = Message { clock: self.clock, wish: stamp, vote, say: kind };
        match to == self.me {
            true => self.receive(to, message, at, effects),
            false => self.journal.when_durable(Effect::Send { to, message }, effects),
        }
    }

    /// The remaining time of any lease granted by this or an earlier incarnation.
    fn remaining_lease(&self, at: Duration) -> Duration {
        let until = if let SectionState::Inside { until, .. } = self.section { until } else { self.blocked_until };
        until.saturating_sub(at)
    }

    fn append_record(&mut self, record: Record, at: Duration, effects: &mut Effects<Self>) {
        let vote = self.voted.map_or((None, self.clock), |(stamp, vote)| (Some(stamp), vote));
        let lease = Record::Lease { clock: self.clock, lease: self.remaining_lease(at) };
        let state = [lease, Record::Vote { clock: vote.1, wish: vote.0 }];
        self.journal.append_or_compact(record, || state.to_vec(), effects);
    }

    fn respond(&mut self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        let Message { clock, wish: stamp, vote, say: kind } = message;
        self.clock = self.clock.max(clock);
        let known = self.relinquished.get(&from).copied().unwrap_or(0);
        match (kind, &mut self.section) {
            (Payload::Ask, _) => {
                if let Some(voted) = self.voted.filter(|(voted, _)| *voted == stamp) {
                    return self.send(from, voted, Payload::Vote, at, effects);
                }
                // A node's new request supersedes its previous one.
                self.queue.retain(|(_, node)| *node != stamp.1);
                self.queue.insert(stamp);
                self.vote(at, effects);
            }
            (Payload::Vote, SectionState::Requesting { stamp: own, votes }) if *own == stamp => {
                if vote > known {
                    votes.insert(from);
                }
            }
            (Payload::Inquire, SectionState::Requesting { stamp: own, votes }) if *own == stamp => {
                votes.remove(&from);
                self.relinquished.insert(from, vote.max(known));
                self.send(from, (stamp, vote), Payload::Back, at, effects);
            }
            (Payload::Still, SectionState::Requesting { stamp: own, .. }) if *own == stamp => {}
            (Payload::Vote | Payload::Inquire | Payload::Still, SectionState::Inside { stamp: own, .. })
                if *own == stamp => {}
            // A client admitted before the restart may still hold the lock.
            (Payload::Vote | Payload::Inquire | Payload::Still, _) if at < self.blocked_until => {}
            (Payload::Vote | Payload::Inquire | Payload::Still, _) => {
                self.send(from, (stamp, vote), Payload::Done, at, effects)
            }
            (Payload::Back | Payload::Done, _) => {
                let voted =
                    self.voted.is_some_and(|voted| voted == (stamp, vote) || kind == Payload::Done && voted.0 == stamp);
                if kind == Payload::Done {
                    self.queue.remove(&stamp);
                }
                if voted {
                    if kind == Payload::Back {
                        self.queue.insert(stamp);
                    }
                    (self.voted, self.inquired) = (None, false);
                    self.append_record(Record::Vote { clock: self.clock, wish: None }, at, effects);
                    self.vote(at, effects);
                }
            }
        }
    }

    /// Votes for the oldest request, or reclaims the vote from a younger one.
    fn vote(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let Some(first) = self.queue.first().copied() else { return };
        match self.voted {
            None => {
                self.queue.remove(&first);
                self.clock += 1;
                let voted = (first, self.clock);
                self.voted = Some(voted);
                self.append_record(Record::Vote { clock: self.clock, wish: Some(first) }, at, effects);
                self.send(first.1, voted, Payload::Vote, at, effects);
            }
            Some(voted) if self.config.inquire && first < voted.0 && !self.inquired => {
                self.inquired = true;
                self.send(voted.0.1, voted, Payload::Inquire, at, effects);
            }
            Some(_) => {}
        }
    }

    fn ask(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.last_sent = at;
        let SectionState::Requesting { stamp, votes } = &self.section else { return };
        let (stamp, votes) = (*stamp, votes.clone());
        for to in voters(self.me, self.config.nodes).into_iter().filter(|node| !votes.contains(node)) {
            self.send(to, (stamp, 0), Payload::Ask, at, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.until <= at) {
            let id = waiting.id;
            self.waiting.pop_front();
            self.respond(id, Err(Refusal::Unavailable), effects);
        }
        if at >= self.last_sent + self.config.retry_after {
            self.ask(at, effects);
            // The release or the inquiry may have been lost.
            if let Some(voted) = self.voted {
                self.send(voted.0.1, voted, Payload::Still, at, effects);
            }
            self.inquired = false;
            self.vote(at, effects);
        }
    }

    /// Expires the lease, requests votes and enters the critical section, as each becomes possible.
    fn advance(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if matches!(&self.section, SectionState::Inside { until, .. } if *until <= at) {
            self.leave(at, effects);
        }
        if self.section == SectionState::Outside && !self.waiting.is_empty() && at >= self.blocked_until {
            self.clock += 1;
            self.section = SectionState::Requesting { stamp: (self.clock, self.me), votes: SortedSet::new() };
            // Persist the clock so that no later incarnation reuses this timestamp.
            self.append_record(Record::Lease { clock: self.clock, lease: Duration::ZERO }, at, effects);
            self.ask(at, effects);
        }
        let needed = voters(self.me, self.config.nodes).len();
        let SectionState::Requesting { stamp, votes } = &self.section else { return };
        let stamp = *stamp;
        if votes.len() < needed {
            return;
        }
        // The client may have timed out in the meantime.
        let Some(PendingRequest { id, origin, lease, .. }) = self.waiting.pop_front() else {
            return self.release_votes(stamp, at, effects);
        };
        // The votes carried clocks from after the previous holders' releases, so the new token exceeds theirs.
        self.clock += 1;
        let token = self.clock * u64::from(self.config.nodes) + u64::from(self.me.0);
        self.section =
            SectionState::Inside { stamp, client: origin.client, token, until: at + with_clock_margin(lease) };
        self.append_record(Record::Lease { clock: self.clock, lease }, at, effects);
        self.respond(id, Ok(Granted::Token(token)), effects);
    }

    fn leave(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let SectionState::Inside { stamp, .. } = self.section else { return };
        self.section = SectionState::Outside;
        self.append_record(Record::Lease { clock: self.clock, lease: Duration::ZERO }, at, effects);
        self.release_votes(stamp, at, effects);
    }

    /// Releases all votes.
    fn release_votes(&mut self, stamp: RequestStamp, at: Duration, effects: &mut Effects<Self>) {
        self.section = SectionState::Outside;
        for to in voters(self.me, self.config.nodes) {
            self.send(to, (stamp, 0), Payload::Done, at, effects);
        }
    }

    fn request(
        &mut self,
        id: RequestId,
        Request { who: origin, ask }: Request,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let inside = |section: &SectionState, token: u64| match section {
            SectionState::Inside { client, token: held, until, .. } => {
                (*client, *held) == (origin.client, token) && *until > at
            }
            _ => false,
        };
        let result = match ask {
            RequestKind::Ping => Ok(Granted::Done),
            RequestKind::Acquire { lease, .. } => {
                self.waiting.push_back(PendingRequest { id, origin, lease, until: at + self.config.wait });
                return;
            }
            RequestKind::Renew { token, lease, .. } if inside(&self.section, token) => {
                // A renewal never shortens the lease.
                if let SectionState::Inside { until, .. } = &mut self.section {
                    *until = (*until).max(at + with_clock_margin(lease));
                }
                self.append_record(Record::Lease { clock: self.clock, lease: self.remaining_lease(at) }, at, effects);
                Ok(Granted::Done)
            }
            RequestKind::Release { token, .. } if inside(&self.section, token) => {
                self.leave(at, effects);
                Ok(Granted::Done)
            }
            RequestKind::Renew { token, .. } | RequestKind::Release { token, .. } => {
                let grantor = NodeId((token % u64::from(self.config.nodes)) as u16);
                Err(if grantor == self.me { Refusal::NotHolder } else { Refusal::Elsewhere(Some(grantor)) })
            }
        };
        self.respond(id, result, effects);
    }
}
