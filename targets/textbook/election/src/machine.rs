//! The machine. What is common to both algorithms: terms, votes, the leader's heartbeats, numbers. What differs is how a node
//! that hears nothing of the leader becomes a candidate for the next term: [`Election::stand`], and what it is answered.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use duress_target_api::{
    Effect, Effects, Input, Machine, NodeId, Observation, Reading, RequestId, Role, ShortJournal, Status,
};
use serde::{Deserialize, Serialize};

use crate::{Ask, Refusal, Request, Response};

/// A number is that of its term, and how many came before it there.
const NUMBERS: u32 = 32;

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// How many there are.
    pub nodes: u16,
    /// How the leader is chosen.
    pub by: By,
    /// Who comes after each node on the ring. If empty, numbers fall along it, which is the worst case.
    pub ring: Vec<NodeId>,
    /// Whether it needs a majority.
    pub votes: bool,
    /// Who is silent for so long is taken for dead.
    pub timeout: Duration,
    /// How long a majority may take to confirm a number's leader.
    pub wait: Duration,
}

/// How a leader is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum By {
    /// Garcia-Molina's bully algorithm.
    Bully,
    /// Chang and Roberts' algorithm on a ring.
    Ring,
}

/// What nodes say to each other. Each says the highest term that its sender has heard of.
#[expect(missing_docs, reason = "the fields are what the line above each says")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Is anybody there who goes before me?
    Election { term: u64 },
    /// Yes; or: you are behind the times.
    Answer { term: u64 },
    /// The highest number so far, on its way round the ring.
    Candidate { node: NodeId, term: u64, hops: u16 },
    /// That was received.
    Got,
    /// May I lead in this term?
    Vote { term: u64 },
    /// You may.
    Voted { term: u64 },
    /// I lead; and how often I have said so.
    Leads { term: u64, round: u64 },
    /// I know.
    Heard { term: u64, round: u64 },
}

/// What is on disk: the highest term that this node has led in, or granted to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The term.
    pub term: u64,
}

/// The one timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Part {
    Following {
        leader: Option<NodeId>,
    },
    /// It wants to know whether it is the one; `above`: somebody is who goes before it.
    Standing {
        since: Duration,
        above: bool,
    },
    /// It is, and asks for votes.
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

/// A candidate's number that this node has passed on and nobody has received yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Passing {
    message: Message,
    to: NodeId,
    at: Duration,
}

/// A number that waits for a majority to know of its round.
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
    /// The highest term that it has heard of.
    term: u64,
    /// The highest that it has led in, or granted.
    granted: u64,
    part: Part,
    /// When it last heard of a leader.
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

    /// The next one on the ring.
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

    /// Says something once all that it rests on is on disk.
    fn tell(&mut self, to: NodeId, message: Message, effects: &mut Effects<Self>) {
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn grant(&mut self, term: u64, effects: &mut Effects<Self>) {
        (self.term, self.granted) = (term, term);
        self.journal.note(Record { term }, || vec![Record { term }], effects);
    }

    /// Somebody has heard of this term. Who leads in an earlier one, or wants to, is late.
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

    /// Wants to know whether it is the one who is to lead.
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
        // After a higher one a lower one need not go: it would get no further, and push the other aside.
        if self.passing.is_some_and(|passing| number(passing.message) > number(message)) {
            return;
        }
        if to != self.me {
            effects.send(to, message);
            self.passing = Some(Passing { message, to, at });
            return;
        }
        // Nobody else is there.
        self.passing = None;
        if matches!(message, Message::Candidate { node, .. } if node == to) {
            self.chosen(at, effects);
        }
    }

    /// It is the one.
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
        // To those who would have gone before it, it is as if they were dead.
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
                    // Both were elected in one term; one of them is enough.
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

    /// Somebody who doesn't go before this node wants to lead.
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
            // Whoever went before it has been gone since, or a message was lost.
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

    /// Hands out what may be handed out: with votes, only what a majority was told of after it was asked for.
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
