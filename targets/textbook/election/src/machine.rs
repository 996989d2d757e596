//! The election state machine. Both algorithms share terms, votes, heartbeats and number generation. They differ in how
//! a node becomes the next term's candidate after a leader timeout: see [`Election::stand`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use duress_target_api::{
    Effect, Effects, Input, Machine, NodeId, Observation, Reading, RequestId, Role, ShortJournal, Status,
};
use serde::{Deserialize, Serialize};

use crate::{Ask, Refusal, Request, Response};

/// A generated number has the term in its high bits and a per-term counter in this many low bits.
const NUMBERS: u32 = 32;

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// The election algorithm.
    pub by: By,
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
pub enum By {
    /// Garcia-Molina's bully algorithm.
    Bully,
    /// Chang and Roberts' algorithm on a ring.
    Ring,
}

/// A message between nodes. `term` is the highest term known to the sender.
#[expect(missing_docs, reason = "each variant's doc describes its fields")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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
    /// The term.
    pub term: u64,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Part {
    Following {
        leader: Option<NodeId>,
    },
    /// Running the election algorithm. `outranked` is set once a node with a higher id responds.
    Standing {
        since: Duration,
        above: bool,
    },
    /// Chosen by the algorithm, and collecting votes.
    Asking {
        since: Duration,
        votes: BTreeSet<NodeId>,
    },
    Leading {
        next: u64,
        round: u64,
        heard: BTreeMap<NodeId, u64>,
    },
}

/// A forwarded `Candidate` message awaiting acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Passing {
    message: Message,
    to: NodeId,
    at: Duration,
}

/// A request waiting for a majority to acknowledge its round.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiting {
    id: RequestId,
    round: u64,
    until: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Election {
    config: Config,
    me: NodeId,
    journal: ShortJournal<Self>,
    /// The highest known term.
    term: u64,
    /// The highest term in which this node has led or voted.
    granted: u64,
    part: Part,
    /// The time of the last message from a leader.
    heard: Duration,
    passing: Option<Passing>,
    waiting: VecDeque<Waiting>,
    said: Option<(Role, u64)>,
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
            journal: ShortJournal::default(),
            term: 0,
            granted: 0,
            part: Part::Following { leader: None },
            heard: Duration::ZERO,
            passing: None,
            waiting: VecDeque::new(),
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                self.granted = recovered.iter().map(|record| record.term).max().unwrap_or(0);
                (self.term, self.heard) = (self.granted, at);
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Request { id, request: Request(ask) } => self.request(id, ask, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        let said = (self.role(), self.term);
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status { role: self.role(), term: self.term, leader: self.leader(), commit_index: 0, digest: 0 }
    }
}

impl Election {
    fn role(&self) -> Role {
        match self.part {
            Part::Following { .. } => Role::Follower,
            Part::Standing { .. } | Part::Asking { .. } => Role::Candidate,
            Part::Leading { .. } => Role::Leader,
        }
    }

    fn leader(&self) -> Option<NodeId> {
        match self.part {
            Part::Following { leader } => leader,
            Part::Leading { .. } => Some(self.me),
            Part::Standing { .. } | Part::Asking { .. } => None,
        }
    }

    fn tick_after(&self) -> Duration {
        self.config.timeout / 5
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        let me = self.me;
        (0..self.config.nodes).map(NodeId).filter(move |node| *node != me)
    }

    /// The successor of `node` on the ring.
    fn after(&self, node: NodeId) -> NodeId {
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
    fn tell(&mut self, to: NodeId, message: Message, effects: &mut Effects<Self>) {
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn grant(&mut self, term: u64, effects: &mut Effects<Self>) {
        (self.term, self.granted) = (term, term);
        self.journal.note(Record { term }, || vec![Record { term }], effects);
    }

    /// Adopts a higher term, stepping down if this node is leading or collecting votes.
    fn hear(&mut self, term: u64, at: Duration, effects: &mut Effects<Self>) {
        if term > self.term {
            self.term = term;
            if matches!(self.part, Part::Leading { .. } | Part::Asking { .. }) {
                self.follow(None, at, effects);
            }
        }
    }

    fn follow(&mut self, leader: Option<NodeId>, at: Duration, effects: &mut Effects<Self>) {
        self.part = Part::Following { leader };
        self.heard = at;
        for waiting in std::mem::take(&mut self.waiting) {
            self.respond(waiting.id, Err(Refusal::Elsewhere(leader)), effects);
        }
    }

    /// Starts the election algorithm.
    fn stand(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.part = Part::Standing { since: at, above: false };
        let (me, term) = (self.me, self.term);
        match self.config.by {
            By::Bully if usize::from(me.0) + 1 == usize::from(self.config.nodes) => self.chosen(at, effects),
            By::Bully => {
                self.peers().filter(|node| *node > me).for_each(|to| effects.send(to, Message::Election { term }))
            }
            By::Ring => self.pass(Message::Candidate { node: me, term, hops: 0 }, self.after(me), at, effects),
        }
    }

    fn pass(&mut self, message: Message, to: NodeId, at: Duration, effects: &mut Effects<Self>) {
        let number = |message| if let Message::Candidate { node, .. } = message { Some(node) } else { None };
        // Drop a lower id while a higher one is in flight. It cannot win, and would displace the higher one's retries.
        if self.passing.is_some_and(|passing| number(passing.message) > number(message)) {
            return;
        }
        if to != self.me {
            effects.send(to, message);
            self.passing = Some(Passing { message, to, at });
            return;
        }
        // No other node is reachable.
        self.passing = None;
        if matches!(message, Message::Candidate { node, .. } if node == to) {
            self.chosen(at, effects);
        }
    }

    /// Starts a new term after winning the election algorithm.
    fn chosen(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.grant(self.term.max(self.granted) + 1, effects);
        if !self.config.votes {
            return self.lead(effects);
        }
        self.part = Part::Asking { since: at, votes: BTreeSet::from([self.me]) };
        let term = self.term;
        self.peers().for_each(|to| self.tell(to, Message::Vote { term }, effects));
    }

    fn lead(&mut self, effects: &mut Effects<Self>) {
        self.part = Part::Leading { next: 0, round: 1, heard: BTreeMap::new() };
        let (me, bully) = (self.me, self.config.by == By::Bully);
        // The bully algorithm presumes that all nodes with higher ids are dead.
        let told: Vec<NodeId> = self.peers().filter(|node| !bully || *node < me).collect();
        told.into_iter().for_each(|to| self.tell(to, Message::Leads { term: self.term, round: 1 }, effects));
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Election { term } => {
                self.hear(term, at, effects);
                effects.send(from, Message::Answer { term: self.term });
                self.asked_for(from, at, effects);
            }
            Message::Answer { term } => {
                self.hear(term, at, effects);
                if let Part::Standing { above, .. } = &mut self.part {
                    *above = true;
                }
            }
            Message::Candidate { node, term, hops } => {
                effects.send(from, Message::Got);
                self.hear(term, at, effects);
                if node == self.me {
                    if matches!(self.part, Part::Standing { .. }) {
                        self.chosen(at, effects);
                    }
                } else if node < self.me {
                    self.asked_for(node, at, effects);
                } else if hops < self.config.nodes {
                    let message = Message::Candidate { node, term: self.term, hops: hops + 1 };
                    self.pass(message, self.after(self.me), at, effects);
                }
            }
            Message::Got => self.passing = self.passing.filter(|passing| passing.to != from),
            Message::Vote { term } if term > self.granted && term >= self.term => {
                self.hear(term, at, effects);
                self.grant(term, effects);
                self.follow(None, at, effects);
                self.tell(from, Message::Voted { term }, effects);
            }
            Message::Vote { .. } => effects.send(from, Message::Answer { term: self.term.max(self.granted) }),
            Message::Voted { term } => {
                let majority = self.majority();
                if let Part::Asking { votes, .. } = &mut self.part
                    && term == self.term
                {
                    votes.insert(from);
                    if votes.len() >= majority {
                        self.lead(effects);
                    }
                }
            }
            Message::Leads { term, .. } if term < self.term => {
                effects.send(from, Message::Answer { term: self.term });
            }
            Message::Leads { term, round } => {
                self.hear(term, at, effects);
                let goes_before = self.config.by == By::Bully && from < self.me;
                match self.part {
                    Part::Following { .. } if goes_before => return self.stand(at, effects),
                    Part::Standing { .. } | Part::Asking { .. } if goes_before => return,
                    // Both nodes were elected in the same term. The higher id stays leader.
                    Part::Leading { .. } if from < self.me => return,
                    Part::Following { leader } if leader == Some(from) => self.heard = at,
                    _ => self.follow(Some(from), at, effects),
                }
                if self.config.votes && self.granted <= term {
                    effects.send(from, Message::Heard { term, round });
                }
            }
            Message::Heard { term, round: known } => {
                if let Part::Leading { heard, .. } = &mut self.part
                    && term == self.term
                {
                    let last = heard.entry(from).or_default();
                    *last = known.max(*last);
                    self.hand_out(effects);
                }
            }
        }
    }

    /// Handles the candidacy of a node with a lower id.
    fn asked_for(&mut self, who: NodeId, at: Duration, effects: &mut Effects<Self>) {
        match self.part {
            Part::Following { .. } => self.stand(at, effects),
            Part::Leading { round, .. } => self.tell(who, Message::Leads { term: self.term, round }, effects),
            Part::Standing { .. } | Part::Asking { .. } => {}
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let timeout = self.config.timeout;
        if let Some(Passing { message, to, at: _ }) = self.passing.filter(|passing| at >= passing.at + timeout / 4) {
            self.pass(message, self.after(to), at, effects);
        }
        match &mut self.part {
            Part::Following { .. } if at > self.heard + timeout => self.stand(at, effects),
            Part::Standing { since, above: false } if self.config.by == By::Bully && at > *since + timeout => {
                self.chosen(at, effects);
            }
            // The higher candidate has failed, or a message was lost.
            Part::Standing { since, .. } if at > *since + timeout * 3 => self.stand(at, effects),
            Part::Asking { since, .. } if at > *since + timeout => self.stand(at, effects),
            Part::Leading { round, .. } => {
                *round += 1;
                let round = *round;
                self.peers().for_each(|to| self.tell(to, Message::Leads { term: self.term, round }, effects));
            }
            _ => {}
        }
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.until <= at) {
            let id = waiting.id;
            self.waiting.pop_front();
            self.respond(id, Err(Refusal::Unconfirmed), effects);
        }
    }

    fn request(&mut self, id: RequestId, ask: Ask, at: Duration, effects: &mut Effects<Self>) {
        let leader = self.leader();
        let result = match (ask, &mut self.part) {
            (Ask::Ping, _) if leader.is_some() => Ok(None),
            (Ask::Number, Part::Leading { round, .. }) => {
                *round += 1;
                let round = *round;
                self.waiting.push_back(Waiting { id, round, until: at + self.config.wait });
                if self.config.votes {
                    self.peers().for_each(|to| self.tell(to, Message::Leads { term: self.term, round }, effects));
                }
                return self.hand_out(effects);
            }
            _ => Err(Refusal::Elsewhere(leader)),
        };
        self.respond(id, result, effects);
    }

    /// Serves waiting requests. With `votes`, a majority must first acknowledge a round started after the request.
    fn hand_out(&mut self, effects: &mut Effects<Self>) {
        let others = self.majority() - 1;
        let Part::Leading { next, heard, .. } = &mut self.part else { return };
        let mut rounds: Vec<u64> = heard.values().copied().collect();
        rounds.sort_unstable_by(|a, b| b.cmp(a));
        let confirmed = if self.config.votes { rounds.get(others - 1).copied().unwrap_or(0) } else { u64::MAX };
        let mut numbers = Vec::new();
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.round <= confirmed) {
            numbers.push((waiting.id, self.term << NUMBERS | *next));
            *next += 1;
            self.waiting.pop_front();
        }
        numbers.into_iter().for_each(|(id, number)| self.respond(id, Ok(Some(number)), effects));
    }
}
