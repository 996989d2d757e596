//! The election state machine. Both algorithms share terms, votes, heartbeats and number generation. They differ in how
//! a node becomes the next term's candidate after a leader timeout: see [`Election::start_election`].

use std::collections::VecDeque;
use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_target_api::{
    ClockReading, CompactingJournal, Effect, Effects, Input, Machine, NodeId, Observation, RequestId, Role, Status,
};
use serde::{Deserialize, Serialize};

use crate::{Refusal, Request, RequestKind, Response};

/// A generated number has the term in its high bits and a per-term counter in this many low bits.
const COUNTER_BITS: u32 = 32;

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    pub by: ElectionAlgorithm,
    /// Each node's successor on the ring. If empty, ids descend along the ring, which is the worst case.
    pub ring: Vec<NodeId>,
    /// Whether a leader needs a majority.
    pub votes: bool,
    /// The silence after which a node is presumed dead.
    pub timeout: Duration,
    /// The timeout for a majority to confirm leadership for a request.
    pub wait: Duration,
}

/// The election algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ElectionAlgorithm {
    /// Garcia-Molina's bully algorithm.
    Bully,
    /// Chang and Roberts' algorithm on a ring.
    Ring,
}

/// A message between nodes. `term` is the highest term known to the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The bully algorithm's challenge to nodes with higher ids.
    Election { term: u64 },
    /// Responds to a challenge, or rejects a stale term.
    Answer { term: u64 },
    /// The highest id so far, circulating on the ring.
    Candidate { node: NodeId, term: u64, hops: u16 },
    /// Acknowledges `Candidate`.
    Got,
    /// Requests a vote for this term.
    Vote { term: u64 },
    /// Grants a vote.
    Voted { term: u64 },
    /// The leader's heartbeat, numbered by `round`.
    Leads { term: u64, round: u64 },
    /// Acknowledges a heartbeat.
    Heard { term: u64, round: u64 },
}

/// The highest term in which this node has led or voted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    pub term: u64,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ElectionState {
    Following {
        leader: Option<NodeId>,
    },
    /// Running the election algorithm. `outranked` is set once a node with a higher id responds.
    Electing {
        since: Duration,
        outranked: bool,
    },
    /// Chosen by the algorithm, and collecting votes.
    CollectingVotes {
        since: Duration,
        votes: SortedSet<NodeId>,
    },
    Leading {
        next: u64,
        round: u64,
        heard: SortedMap<NodeId, u64>,
    },
}

/// A forwarded `Candidate` message awaiting acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ForwardedCandidate {
    message: Message,
    to: NodeId,
    at: Duration,
}

/// A request waiting for a majority to acknowledge its round.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRequest {
    id: RequestId,
    round: u64,
    until: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Election {
    config: Config,
    me: NodeId,
    journal: CompactingJournal<Self>,
    /// The highest known term.
    term: u64,
    /// The highest term in which this node has led or voted.
    granted: u64,
    state: ElectionState,
    /// The time of the last message from a leader.
    heard: Duration,
    forwarded: Option<ForwardedCandidate>,
    waiting: VecDeque<PendingRequest>,
    last_reported: Option<(Role, u64)>,
}

impl Machine for Election {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Election {
            config: config.clone(),
            me,
            journal: CompactingJournal::default(),
            term: 0,
            granted: 0,
            state: ElectionState::Following { leader: None },
            heard: Duration::ZERO,
            forwarded: None,
            waiting: VecDeque::new(),
            last_reported: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                self.granted = recovered.iter().map(|record| record.term).max().unwrap_or(0);
                (self.term, self.heard) = (self.granted, at);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, request: Request(ask) } => self.request(id, ask, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        let current = (self.role(), self.term);
        if self.last_reported.replace(current) != Some(current) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status { role: self.role(), term: self.term, leader: self.leader(), commit_index: 0, digest: 0 }
    }
}

impl Election {
    fn role(&self) -> Role {
        match self.state {
            ElectionState::Following { .. } => Role::Follower,
            ElectionState::Electing { .. } | ElectionState::CollectingVotes { .. } => Role::Candidate,
            ElectionState::Leading { .. } => Role::Leader,
        }
    }

    fn leader(&self) -> Option<NodeId> {
        match self.state {
            ElectionState::Following { leader } => leader,
            ElectionState::Leading { .. } => Some(self.me),
            ElectionState::Electing { .. } | ElectionState::CollectingVotes { .. } => None,
        }
    }

    fn tick_interval(&self) -> Duration {
        self.config.timeout / 5
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        duress_textbook_common::peers(self.config.nodes, self.me)
    }

    /// The successor of `node` on the ring.
    fn successor(&self, node: NodeId) -> NodeId {
        let falling = || NodeId(node.0.checked_sub(1).unwrap_or(self.config.nodes - 1));
        self.config.ring.get(usize::from(node.0)).copied().unwrap_or_else(falling)
    }

    fn majority(&self) -> usize {
        usize::from(self.config.nodes / 2) + 1
    }

    fn respond(&mut self, id: RequestId, result: Result<Option<u64>, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, term: self.term, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Sends a message once the log is durable.
    fn send(&mut self, to: NodeId, message: Message, effects: &mut Effects<Self>) {
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn grant(&mut self, term: u64, effects: &mut Effects<Self>) {
        (self.term, self.granted) = (term, term);
        self.journal.append_or_compact(Record { term }, || vec![Record { term }], effects);
    }

    /// Adopts a higher term, stepping down if this node is leading or collecting votes.
    fn observe_term(&mut self, term: u64, at: Duration, effects: &mut Effects<Self>) {
        if term > self.term {
            self.term = term;
            if matches!(self.state, ElectionState::Leading { .. } | ElectionState::CollectingVotes { .. }) {
                self.follow(None, at, effects);
            }
        }
    }

    fn follow(&mut self, leader: Option<NodeId>, at: Duration, effects: &mut Effects<Self>) {
        self.state = ElectionState::Following { leader };
        self.heard = at;
        for waiting in std::mem::take(&mut self.waiting) {
            self.respond(waiting.id, Err(Refusal::Elsewhere(leader)), effects);
        }
    }

    /// Starts the election algorithm.
    fn start_election(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.state = ElectionState::Electing { since: at, outranked: false };
        let (me, term) = (self.me, self.term);
        match self.config.by {
            ElectionAlgorithm::Bully if usize::from(me.0) + 1 == usize::from(self.config.nodes) => {
                self.on_elected(at, effects)
            }
            ElectionAlgorithm::Bully => {
                self.peers().filter(|node| *node > me).for_each(|to| effects.send(to, Message::Election { term }))
            }
            ElectionAlgorithm::Ring => {
                self.forward(Message::Candidate { node: me, term, hops: 0 }, self.successor(me), at, effects)
            }
        }
    }

    fn forward(&mut self, message: Message, to: NodeId, at: Duration, effects: &mut Effects<Self>) {
        let number = |message| if let Message::Candidate { node, .. } = message { Some(node) } else { None };
        // Drop a lower id while a higher one is in flight. It cannot win, and would displace the higher one's retries.
        if self.forwarded.is_some_and(|forwarded| number(forwarded.message) > number(message)) {
            return;
        }
        if to != self.me {
            effects.send(to, message);
            self.forwarded = Some(ForwardedCandidate { message, to, at });
            return;
        }
        // No other node is reachable.
        self.forwarded = None;
        if matches!(message, Message::Candidate { node, .. } if node == to) {
            self.on_elected(at, effects);
        }
    }

    /// Starts a new term after winning the election algorithm.
    fn on_elected(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.grant(self.term.max(self.granted) + 1, effects);
        if !self.config.votes {
            return self.become_leader(effects);
        }
        self.state = ElectionState::CollectingVotes { since: at, votes: SortedSet::from([self.me]) };
        let term = self.term;
        self.peers().for_each(|to| self.send(to, Message::Vote { term }, effects));
    }

    fn become_leader(&mut self, effects: &mut Effects<Self>) {
        self.state = ElectionState::Leading { next: 0, round: 1, heard: SortedMap::new() };
        let (me, bully) = (self.me, self.config.by == ElectionAlgorithm::Bully);
        // The bully algorithm presumes that all nodes with higher ids are dead.
        let recipients: Vec<NodeId> = self.peers().filter(|node| !bully || *node < me).collect();
        recipients.into_iter().for_each(|to| self.send(to, Message::Leads { term: self.term, round: 1 }, effects));
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Election { term } => {
                self.observe_term(term, at, effects);
                effects.send(from, Message::Answer { term: self.term });
                self.on_lower_candidate(from, at, effects);
            }
            Message::Answer { term } => {
                self.observe_term(term, at, effects);
                if let ElectionState::Electing { outranked, .. } = &mut self.state {
                    *outranked = true;
                }
            }
            Message::Candidate { node, term, hops } => {
                effects.send(from, Message::Got);
                self.observe_term(term, at, effects);
                if node == self.me {
                    if matches!(self.state, ElectionState::Electing { .. }) {
                        self.on_elected(at, effects);
                    }
                } else if node < self.me {
                    self.on_lower_candidate(node, at, effects);
                } else if hops < self.config.nodes {
                    let message = Message::Candidate { node, term: self.term, hops: hops + 1 };
                    self.forward(message, self.successor(self.me), at, effects);
                }
            }
            Message::Got => self.forwarded = self.forwarded.filter(|forwarded| forwarded.to != from),
            Message::Vote { term } if term > self.granted && term >= self.term => {
                self.observe_term(term, at, effects);
                self.grant(term, effects);
                self.follow(None, at, effects);
                self.send(from, Message::Voted { term }, effects);
            }
            Message::Vote { .. } => effects.send(from, Message::Answer { term: self.term.max(self.granted) }),
            Message::Voted { term } => {
                let majority = self.majority();
                if let ElectionState::CollectingVotes { votes, .. } = &mut self.state
                    && term == self.term
                {
                    votes.insert(from);
                    if votes.len() >= majority {
                        self.become_leader(effects);
                    }
                }
            }
            Message::Leads { term, .. } if term < self.term => {
                effects.send(from, Message::Answer { term: self.term });
            }
            Message::Leads { term, round } => {
                self.observe_term(term, at, effects);
                let outranks_leader = self.config.by == ElectionAlgorithm::Bully && from < self.me;
                match self.state {
                    ElectionState::Following { .. } if outranks_leader => return self.start_election(at, effects),
                    ElectionState::Electing { .. } | ElectionState::CollectingVotes { .. } if outranks_leader => return,
                    // Both nodes were elected in the same term. The higher id stays leader.
                    ElectionState::Leading { .. } if from < self.me => return,
                    ElectionState::Following { leader } if leader == Some(from) => self.heard = at,
                    _ => self.follow(Some(from), at, effects),
                }
                if self.config.votes && self.granted <= term {
                    effects.send(from, Message::Heard { term, round });
                }
            }
            Message::Heard { term, round: known } => {
                if let ElectionState::Leading { heard, .. } = &mut self.state
                    && term == self.term
                {
                    let last = heard.entry(from).or_default();
                    *last = known.max(*last);
                    self.issue_numbers(effects);
                }
            }
        }
    }

    /// Handles the candidacy of a node with a lower id.
    fn on_lower_candidate(&mut self, candidate: NodeId, at: Duration, effects: &mut Effects<Self>) {
        match self.state {
            ElectionState::Following { .. } => self.start_election(at, effects),
            ElectionState::Leading { round, .. } => {
                self.send(candidate, Message::Leads { term: self.term, round }, effects)
            }
            ElectionState::Electing { .. } | ElectionState::CollectingVotes { .. } => {}
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let timeout = self.config.timeout;
        if let Some(ForwardedCandidate { message, to, at: _ }) =
            self.forwarded.filter(|forwarded| at >= forwarded.at + timeout / 4)
        {
            self.forward(message, self.successor(to), at, effects);
        }
        match &mut self.state {
            ElectionState::Following { .. } if at > self.heard + timeout => self.start_election(at, effects),
            ElectionState::Electing { since, outranked: false }
                if self.config.by == ElectionAlgorithm::Bully && at > *since + timeout =>
            {
                self.on_elected(at, effects);
            }
            // The higher candidate has failed, or a message was lost.
            ElectionState::Electing { since, .. } if at > *since + timeout * 3 => self.start_election(at, effects),
            ElectionState::CollectingVotes { since, .. } if at > *since + timeout => self.start_election(at, effects),
            ElectionState::Leading { round, .. } => {
                *round += 1;
                let round = *round;
                self.peers().for_each(|to| self.send(to, Message::Leads { term: self.term, round }, effects));
            }
            _ => {}
        }
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.until <= at) {
            let id = waiting.id;
            self.waiting.pop_front();
            self.respond(id, Err(Refusal::Unconfirmed), effects);
        }
    }

    fn request(&mut self, id: RequestId, ask: RequestKind, at: Duration, effects: &mut Effects<Self>) {
        let leader = self.leader();
        let result = match (ask, &mut self.state) {
            (RequestKind::Ping, _) if leader.is_some() => Ok(None),
            (RequestKind::Number, ElectionState::Leading { round, .. }) => {
                *round += 1;
                let round = *round;
                self.waiting.push_back(PendingRequest { id, round, until: at + self.config.wait });
                if self.config.votes {
                    self.peers().for_each(|to| self.send(to, Message::Leads { term: self.term, round }, effects));
                }
                return self.issue_numbers(effects);
            }
            _ => Err(Refusal::Elsewhere(leader)),
        };
        self.respond(id, result, effects);
    }

    /// Serves waiting requests. With `votes`, a majority must first acknowledge a round started after the request.
    fn issue_numbers(&mut self, effects: &mut Effects<Self>) {
        let others = self.majority() - 1;
        let ElectionState::Leading { next, heard, .. } = &mut self.state else { return };
        let is_confirmed =
            |round: u64| !self.config.votes || heard.values().filter(|known| **known >= round).count() >= others;
        let mut numbers = Vec::new();
        while let Some(waiting) = self.waiting.front().filter(|waiting| is_confirmed(waiting.round)) {
            numbers.push((waiting.id, self.term << COUNTER_BITS | *next));
            *next += 1;
            self.waiting.pop_front();
        }
        numbers.into_iter().for_each(|(id, number)| self.respond(id, Ok(Some(number)), effects));
    }
}
