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

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, tick_interval};
use serde::{Deserialize, Serialize};

use crate::mutex::api::{Clients, lease_end};

pub struct Config {
    nodes: u16,
    inquires: bool,
    retry_after: Duration,
}

/// A request's logical timestamp and node. Lower values have priority.
type Stamp = (u64, NodeId);

/// A request, and the voter's strictly increasing number of its vote for it. The number is zero without a vote.
type Vote = (Stamp, u64);

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    kind: Kind,
    vote: Vote,
    /// The sender's logical clock.
    clock: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Kind {
    Request,
    Vote,
    /// Asks the receiver to relinquish a vote.
    Inquire,
    /// Returns a vote, and keeps the request queued.
    Relinquish,
    /// Asks whether a vote is still needed.
    Check,
    /// Returns a vote, and withdraws the request.
    Release,
}

/// A log record, which supersedes the earlier ones of its variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The logical clock and the vote that this node has given.
    Vote(u64, Option<Vote>),
    /// The logical clock and the remaining lease, which is zero after the release.
    Lease(u64, Duration),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum State {
    Outside,
    Requesting(Stamp),
    Inside(Stamp),
}

/// A node, which both requests and votes.
#[derive(Clone, Debug, Hash)]
pub struct Maekawa {
    config: Shared<Config>,
    clock: u64,
    state: State,
    /// The voters whose votes the request lacks.
    awaited: BTreeSet<NodeId>,
    last_sent: Duration,
    clients: Clients,
    /// The last vote relinquished to each voter. Delayed copies of it are ignored.
    relinquished: BTreeMap<NodeId, u64>,
    voted: Option<Vote>,
    /// Whether this node has asked for its vote back.
    has_inquired: bool,
    /// The requests that wait for this node's vote.
    queue: BTreeSet<Stamp>,
}

/// A node's voting set: its row and column, including itself. The grid's last row may be incomplete.
pub fn voters(me: NodeId, nodes: u16) -> Vec<NodeId> {
    let side = (1..).find(|side| side * side >= nodes).unwrap_or(nodes);
    let row = me.0 / side;
    let column = me.0 % side;
    (0..nodes).filter(|node| node / side == row || node % side == column).map(NodeId).collect()
}

impl Maekawa {
    fn send(&self, to: NodeId, kind: Kind, vote: Vote, cx: &mut Cx<Self>) {
        cx.send(to, Message { kind, vote, clock: self.clock });
    }

    fn ask_awaited(&mut self, cx: &mut Cx<Self>) {
        self.last_sent = cx.now.monotonic;
        if let State::Requesting(stamp) = self.state {
            self.awaited.iter().for_each(|voter| self.send(*voter, Kind::Request, (stamp, 0), cx));
        }
    }

    /// Votes for the oldest request, or reclaims the vote from a younger one.
    fn vote(&mut self, cx: &mut Cx<Self>) {
        let Some(oldest) = self.queue.first().copied() else { return };
        match self.voted {
            None => {
                self.queue.remove(&oldest);
                self.clock += 1;
                self.voted = Some((oldest, self.clock));
                cx.log(Record::Vote(self.clock, self.voted));
                self.send(oldest.1, Kind::Vote, (oldest, self.clock), cx);
            }
            Some(vote @ (stamp, _)) if self.config.inquires && oldest < stamp && !self.has_inquired => {
                self.has_inquired = true;
                self.send(stamp.1, Kind::Inquire, vote, cx);
            }
            Some(_) => {}
        }
    }

    /// Handles a message about a vote for this node's request.
    fn receive_as_requester(&mut self, voter: NodeId, kind: Kind, vote @ (stamp, number): Vote, cx: &mut Cx<Self>) {
        let relinquished = self.relinquished.get(&voter).copied().unwrap_or(0);
        if self.state != State::Requesting(stamp) {
            // A client may hold the lock, also one that was admitted before a restart.
            let is_needed = self.state == State::Inside(stamp) || self.state == State::Outside;
            if !is_needed || self.clients.remaining(cx).is_zero() {
                self.send(voter, Kind::Release, vote, cx);
            }
        } else if kind == Kind::Vote && number > relinquished {
            self.awaited.remove(&voter);
        } else if kind == Kind::Inquire {
            self.awaited.insert(voter);
            self.relinquished.insert(voter, number.max(relinquished));
            self.send(voter, Kind::Relinquish, vote, cx);
        }
    }
}

impl System for Maekawa {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let nodes = options.integer("nodes") as u16;
        let retry_after = options.duration("retry_after");
        Config { nodes, inquires: options.flag("inquire"), retry_after }
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        let (clock, awaited, last_sent, clients, relinquished, voted, has_inquired, queue) = Default::default();
        let config = config.into();
        let state = State::Outside;
        Maekawa { config, clock, state, awaited, last_sent, clients, relinquished, voted, has_inquired, queue }
    }

    fn recover(&mut self, record: Record, cx: &Cx<Self>) {
        match record {
            Record::Vote(clock, vote) => (self.clock, self.voted) = (clock, vote),
            Record::Lease(clock, lease) => {
                (self.clock, self.clients.held_until) = (clock, lease_end(cx.now.monotonic, lease));
            }
        }
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<Record>> {
        let vote = self.voted.filter(|_| !cx.has_bug("compaction-drops-vote"));
        Some(vec![Record::Lease(self.clock, self.clients.remaining(cx)), Record::Vote(self.clock, vote)])
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        if cx.now.monotonic >= self.last_sent + self.config.retry_after {
            self.ask_awaited(cx);
            // The release or the inquiry may have been lost.
            self.voted.into_iter().for_each(|vote| self.send(vote.0.1, Kind::Check, vote, cx));
            self.has_inquired = false;
            self.vote(cx);
        }
        Some(tick_interval(self.config.retry_after))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        self.clients.request((id, request), self.config.nodes, |lease| Record::Lease(self.clock, lease), cx)
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.clients.expire(id, cx);
    }

    fn receive(&mut self, from: Caller, Message { kind, vote, clock }: Message, cx: &mut Cx<Self>) {
        self.clock = self.clock.max(clock);
        let (stamp, own_vote) = (vote.0, self.voted.filter(|(stamp, _)| *stamp == vote.0));
        match (kind, own_vote) {
            (Kind::Vote | Kind::Inquire | Kind::Check, _) => {
                return self.receive_as_requester(from.node, kind, vote, cx);
            }
            (Kind::Request, Some(own_vote)) => return self.send(from.node, Kind::Vote, own_vote, cx),
            (Kind::Request, None) => {
                // A node's new request supersedes its previous one.
                self.queue.retain(|(_, node)| *node != stamp.1);
                self.queue.insert(stamp);
                return self.vote(cx);
            }
            (Kind::Relinquish, _) if own_vote != Some(vote) => return,
            (Kind::Relinquish, _) => _ = self.queue.insert(stamp),
            (Kind::Release, _) => _ = self.queue.remove(&stamp),
        }
        if own_vote.is_some() {
            (self.voted, self.has_inquired) = (None, false);
            cx.log(Record::Vote(self.clock, None));
            self.vote(cx);
        }
    }

    /// Leaves the critical section, requests votes and enters, as each becomes possible.
    fn advance(&mut self, cx: &mut Cx<Self>) {
        let nodes = self.config.nodes;
        let has_client = !self.clients.waiting.is_empty();
        match self.state {
            _ if !self.clients.remaining(cx).is_zero() => {}
            State::Outside if has_client => {
                self.clock += 1;
                self.state = State::Requesting((self.clock, cx.me));
                self.awaited = voters(cx.me, nodes).into_iter().collect();
                // No later incarnation may reuse this timestamp.
                cx.log(Record::Lease(self.clock, Duration::ZERO));
                self.ask_awaited(cx);
            }
            State::Requesting(stamp) if self.awaited.is_empty() && has_client => {
                // The votes carried clocks from after the previous holders' releases, so the new token exceeds theirs.
                (self.state, self.clock) = (State::Inside(stamp), self.clock + 1);
                let token = self.clock * u64::from(nodes) + u64::from(cx.me.0);
                self.clients.grant(token, |lease| Record::Lease(self.clock, lease), cx);
            }
            State::Requesting(stamp) | State::Inside(stamp) if self.awaited.is_empty() => {
                self.state = State::Outside;
                cx.log(Record::Lease(self.clock, Duration::ZERO));
                voters(cx.me, nodes).into_iter().for_each(|voter| self.send(voter, Kind::Release, (stamp, 0), cx));
            }
            _ => {}
        }
    }

    fn status(&self) -> Status {
        own_role(match self.state {
            State::Outside => "outside",
            State::Requesting(_) => "wanting",
            State::Inside(_) => "inside",
        })
    }
}
