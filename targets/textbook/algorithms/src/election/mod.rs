//! Textbook leader election: nodes elect a leader, and elect another when it times out.
//!
//! The leader generates unique numbers, which makes split brain visible: two leaders in the same term generate
//! duplicates.
//!
//! | `by` | algorithm | messages |
//! |---|---|---|
//! | `bully` | a node challenges all higher ids, and wins if none responds | N² − N − 1 when the lowest begins and the highest is dead |
//! | `ring` | ids circulate, lower ones are dropped, and the id that returns wins | N(N + 1)/2 + N − 1 at worst, N·H(N) + N − 1 on average, 3N − 2 when one begins |
//!
//! Both assume that a silent node has crashed. With `votes`, the winner also needs a majority for its term, and
//! confirms its leadership with a majority before each number, so false suspicions are safe.
//!
//! Sources: H. Garcia-Molina, Elections in a distributed computing system (1982); E. Chang and R. Roberts,
//! An improved algorithm for decentralized extrema-finding in circular configurations of processes (1979).

mod target;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Function, Value};
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::client::Disposition;
use duress_target_api::{NodeId, Reply, RequestId, Role, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, peers};
use serde::{Deserialize, Serialize};

/// A generated number has the term in its high bits and a per-term counter in this many low bits.
const COUNTER_BITS: u32 = 32;

pub struct Config {
    nodes: u16,
    is_bully: bool,
    /// Each node's successor on the ring.
    ring: Vec<NodeId>,
    /// Whether a leader needs a majority.
    has_votes: bool,
    /// The silence after which a node is presumed dead.
    timeout: Duration,
}

/// A message between nodes. `term` is the highest term known to the sender.
#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The bully algorithm's challenge to nodes with higher ids.
    Election {
        term: u64,
    },
    /// Responds to a challenge, or rejects a stale term.
    Answer {
        term: u64,
    },
    /// The highest id so far, circulating on the ring.
    Candidate {
        node: NodeId,
        term: u64,
        hops: u16,
    },
    CandidateAck,
    RequestVote {
        term: u64,
    },
    Vote {
        term: u64,
    },
    Heartbeat {
        term: u64,
        round: u64,
    },
    HeartbeatAck {
        term: u64,
        round: u64,
    },
}

#[derive(Clone, Debug, Hash)]
enum State {
    Following {
        leader: Option<NodeId>,
    },
    /// Running the election algorithm. `is_outranked` is set once a node with a higher id responds.
    Electing {
        is_outranked: bool,
    },
    /// Chosen by the algorithm, and collecting votes.
    CollectingVotes(BTreeSet<NodeId>),
    /// `acknowledged` has the latest heartbeat round of each follower.
    Leading {
        next: u64,
        round: u64,
        acknowledged: BTreeMap<NodeId, u64>,
    },
}

/// A node. Both algorithms share terms, votes, heartbeats and the generation of numbers.
#[derive(Clone, Debug, Hash)]
pub struct Election {
    config: Shared<Config>,
    me: NodeId,
    /// The highest known term.
    term: u64,
    /// The highest term in which this node has led or voted.
    granted: u64,
    state: State,
    /// The start of the state or, on a follower, the latest heartbeat.
    since: Duration,
    /// A `Candidate` message that awaits its acknowledgement, with its receiver and its time.
    forwarded: Option<(Message, NodeId, Duration)>,
    /// The requests that wait for a majority to acknowledge a round.
    waiting: VecDeque<(RequestId, u64)>,
}

impl Election {
    fn enter(&mut self, state: State, cx: &Cx<Self>) {
        (self.state, self.since) = (state, cx.now.monotonic);
    }

    fn successor(&self, node: NodeId) -> NodeId {
        self.config.ring[usize::from(node.0)]
    }

    fn respond(&self, id: RequestId, reply: Reply, cx: &mut Cx<Self>) {
        cx.respond(id, reply.by(self.me, self.term));
    }

    fn redirect(&self, id: RequestId, cx: &mut Cx<Self>) {
        let disposition = self.status().leader.map_or(Disposition::Retry, Disposition::Redirect);
        self.respond(id, Reply::refused(disposition, "not-leader"), cx);
    }

    /// Adopts a higher term, stepping down if this node is leading or collecting votes.
    fn observe_term(&mut self, term: u64, cx: &mut Cx<Self>) {
        let previous = self.term;
        self.term = term.max(previous);
        if previous < term && matches!(self.state, State::Leading { .. } | State::CollectingVotes(_)) {
            self.follow(None, cx);
        }
    }

    fn follow(&mut self, leader: Option<NodeId>, cx: &mut Cx<Self>) {
        self.enter(State::Following { leader }, cx);
        std::mem::take(&mut self.waiting).into_iter().for_each(|(id, _)| self.redirect(id, cx));
    }

    fn start_election(&mut self, cx: &mut Cx<Self>) {
        self.enter(State::Electing { is_outranked: false }, cx);
        let me = self.me;
        let term = self.term;
        match self.config.is_bully {
            true if me.0 + 1 == self.config.nodes => self.win(cx),
            true => cx.send_all((me.0 + 1..self.config.nodes).map(NodeId), &Message::Election { term }),
            false => self.forward(Message::Candidate { node: me, term, hops: 0 }, self.successor(me), cx),
        }
    }

    fn forward(&mut self, message: Message, to: NodeId, cx: &mut Cx<Self>) {
        let candidate = |message| if let Message::Candidate { node, .. } = message { Some(node) } else { None };
        // A lower id cannot win while a higher one is in flight, and would displace that one's retries.
        if self.forwarded.is_some_and(|(earlier, ..)| candidate(earlier) > candidate(message)) {
            return;
        }
        self.forwarded = (to != self.me).then_some((message, to, cx.now.monotonic));
        if to != self.me {
            cx.send(to, message);
        } else if candidate(message) == Some(to) {
            // No other node is reachable.
            self.win(cx);
        }
    }

    /// Starts a new term after winning the election algorithm.
    fn win(&mut self, cx: &mut Cx<Self>) {
        self.persist(self.term + 1, cx);
        if !self.config.has_votes {
            return self.lead(cx);
        }
        self.enter(State::CollectingVotes([self.me].into()), cx);
        cx.send_all(peers(self.config.nodes, self.me), &Message::RequestVote { term: self.term });
    }

    fn lead(&mut self, cx: &mut Cx<Self>) {
        self.enter(State::Leading { next: 0, round: 1, acknowledged: BTreeMap::new() }, cx);
        // The bully algorithm presumes that all nodes with higher ids are dead.
        let live = if self.config.is_bully { self.me.0 } else { self.config.nodes };
        cx.send_all(peers(live, self.me), &Message::Heartbeat { term: self.term, round: 1 });
    }

    /// Handles the candidacy of a node with a lower id.
    fn outrank(&mut self, candidate: NodeId, cx: &mut Cx<Self>) {
        match self.state {
            State::Following { .. } => self.start_election(cx),
            State::Leading { round, .. } => cx.send(candidate, Message::Heartbeat { term: self.term, round }),
            State::Electing { .. } | State::CollectingVotes(_) => {}
        }
    }
}

impl System for Election {
    type Config = Config;
    type Message = Message;
    /// The highest term in which this node has led or voted.
    type Record = u64;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, seed: Seed) -> Config {
        let nodes = options.integer("nodes") as u16;
        let falling = || (0..nodes).map(|node| NodeId((node + nodes - 1) % nodes)).collect();
        Config {
            nodes,
            is_bully: options.choice("by") == "bully",
            ring: if options.choice("order") == "random" { target::random_ring(nodes, seed) } else { falling() },
            has_votes: options.flag("votes"),
            timeout: options.duration("timeout"),
        }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let config = config.into();
        let state = State::Following { leader: None };
        let since = Duration::ZERO;
        Election { config, me, term: 0, granted: 0, state, since, forwarded: None, waiting: VecDeque::new() }
    }

    fn apply(&mut self, term: u64) {
        (self.term, self.granted) = (term, term);
    }

    fn recover(&mut self, term: u64, cx: &Cx<Self>) {
        self.granted = if cx.has_bug("restart-forgets-last-term") { self.term } else { term };
        self.term = term;
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<u64>> {
        let is_dropped = cx.has_bug("compaction-drops-term") && self.status().role == Role::Follower;
        Some(if is_dropped { Vec::new() } else { vec![self.granted] })
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        (self.term, self.since) = (self.granted, cx.now.monotonic);
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let now = cx.now.monotonic;
        let timeout = self.config.timeout;
        if let Some((message, silent, _)) = self.forwarded.filter(|(.., sent)| now >= *sent + timeout / 4) {
            self.forward(message, self.successor(silent), cx);
        }
        match &mut self.state {
            State::Leading { round, .. } => {
                *round += 1;
                cx.send_all(peers(self.config.nodes, self.me), &Message::Heartbeat { term: self.term, round: *round });
            }
            _ if now <= self.since + timeout => {}
            State::Electing { is_outranked: false } if self.config.is_bully => self.win(cx),
            State::Electing { .. } if now <= self.since + timeout * 3 => {}
            // The leader or the higher candidate has failed, or a message was lost.
            _ => self.start_election(cx),
        }
        Some(timeout / 5)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        (request.op.f == Function::Generate).then_some(())?;
        let State::Leading { round, .. } = &mut self.state else {
            self.redirect(id, cx);
            return Some(());
        };
        *round += 1;
        self.waiting.push_back((id, *round));
        let followers = peers(self.config.nodes, self.me).filter(|_| self.config.has_votes);
        cx.send_all(followers, &Message::Heartbeat { term: self.term, round: *round });
        Some(())
    }

    fn probe(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        if self.status().leader.is_some() { self.respond(id, Reply::ok(Value::Nil), cx) } else { self.redirect(id, cx) }
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.waiting.retain(|(request, _)| *request != id);
        self.respond(id, Reply::refused(Disposition::Retry, "unconfirmed"), cx);
    }

    fn receive(&mut self, Caller { node: from, .. }: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Election { term } => {
                self.observe_term(term, cx);
                cx.send(from, Message::Answer { term: self.term });
                self.outrank(from, cx);
            }
            Message::Answer { term } => {
                self.observe_term(term, cx);
                if let State::Electing { is_outranked } = &mut self.state {
                    *is_outranked = true;
                }
            }
            Message::Candidate { node, term, hops } => {
                cx.send(from, Message::CandidateAck);
                self.observe_term(term, cx);
                if node == self.me && matches!(self.state, State::Electing { .. }) {
                    self.win(cx);
                } else if node < self.me {
                    self.outrank(node, cx);
                } else if node > self.me && hops < self.config.nodes {
                    self.forward(
                        Message::Candidate { node, term: self.term, hops: hops + 1 },
                        self.successor(self.me),
                        cx,
                    );
                }
            }
            Message::CandidateAck => _ = self.forwarded.take_if(|(_, to, _)| *to == from),
            Message::RequestVote { term } if term > self.granted && term >= self.term => {
                self.persist(term, cx);
                self.follow(None, cx);
                cx.send(from, Message::Vote { term });
            }
            Message::Vote { term } => {
                if let State::CollectingVotes(votes) = &mut self.state
                    && term == self.term
                    && votes.insert(from)
                    && 2 * votes.len() > self.config.nodes.into()
                {
                    self.lead(cx);
                }
            }
            Message::Heartbeat { term, round } if term >= self.term => {
                self.observe_term(term, cx);
                let outranks_leader = self.config.is_bully && from < self.me;
                match self.state {
                    State::Following { .. } if outranks_leader => return self.start_election(cx),
                    State::Electing { .. } | State::CollectingVotes(_) if outranks_leader => return,
                    // Both nodes were elected in the same term. The higher id stays leader.
                    State::Leading { .. } if from < self.me => return,
                    _ => self.follow(Some(from), cx),
                }
                if self.config.has_votes {
                    cx.send(from, Message::HeartbeatAck { term, round });
                }
            }
            Message::RequestVote { .. } | Message::Heartbeat { .. } => {
                cx.send(from, Message::Answer { term: self.term })
            }
            Message::HeartbeatAck { term, round } => {
                if let (State::Leading { acknowledged, .. }, true) = (&mut self.state, term == self.term) {
                    let latest = acknowledged.entry(from).or_default();
                    *latest = round.max(*latest);
                }
            }
        }
    }

    /// Serves waiting requests. With `votes`, a majority must first acknowledge a round started after the request.
    fn advance(&mut self, cx: &mut Cx<Self>) {
        let (State::Leading { next, acknowledged, .. }, Some(&(id, round))) = (&mut self.state, self.waiting.front())
        else {
            return;
        };
        let followers = acknowledged.values().filter(|latest| **latest >= round).count();
        if !self.config.has_votes || followers >= usize::from(self.config.nodes / 2) {
            let number = self.term << COUNTER_BITS | std::mem::replace(next, *next + 1);
            self.waiting.pop_front();
            self.respond(id, Reply::ok(number), cx);
        }
    }

    fn status(&self) -> Status {
        let (role, leader) = match self.state {
            State::Following { leader } => (Role::Follower, leader),
            State::Electing { .. } | State::CollectingVotes(_) => (Role::Candidate, None),
            State::Leading { .. } => (Role::Leader, Some(self.me)),
        };
        Status { term: self.term, leader, ..Status::from_role(role) }
    }
}
