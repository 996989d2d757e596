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
    /// Whether voters reclaim their votes in favour of older requests.
    pub inquire: bool,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The time that a client waits for the lock before it must retry.
    pub wait: Duration,
}

/// A request's logical timestamp and node. Lower values have priority.
pub type Wish = (u64, NodeId);

/// A message between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The sender's logical clock.
    pub clock: u64,
    /// The request that the message concerns.
    pub wish: Wish,
    /// The voter's strictly increasing vote number, if the message concerns a vote.
    pub vote: u64,
    /// The message type.
    pub say: Say,
}

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Say {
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
        wish: Option<Wish>,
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
enum Place {
    Outside,
    Wanting { wish: Wish, votes: BTreeSet<NodeId> },
    Inside { wish: Wish, client: u64, token: u64, until: Duration },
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
pub struct Maekawa {
    config: Config,
    me: NodeId,
    journal: ShortJournal<Self>,
    clock: u64,
    place: Place,
    /// The time of the last vote request.
    asked: Duration,
    /// The expiry of a lease that may remain from the previous incarnation.
    shut: Duration,
    waiting: VecDeque<Waiting>,
    /// The last vote relinquished to each voter. Delayed copies of it are ignored.
    back: BTreeMap<NodeId, u64>,
    /// The request that this node voted for, and the vote number. `inquired` is set once the vote has been asked back,
    /// and `queue` holds the other requests.
    voted: Option<(Wish, u64)>,
    inquired: bool,
    queue: BTreeSet<Wish>,
    said: Option<Role>,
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
            journal: ShortJournal::default(),
            clock: 0,
            place: Place::Outside,
            asked: Duration::ZERO,
            shut: Duration::ZERO,
            waiting: VecDeque::new(),
            back: BTreeMap::new(),
            voted: None,
            inquired: false,
            queue: BTreeSet::new(),
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                for record in recovered {
                    let (Record::Vote { clock, .. } | Record::Lease { clock, .. }) = record;
                    self.clock = self.clock.max(clock);
                    match record {
                        Record::Vote { wish, clock } => self.voted = wish.map(|wish| (wish, clock)),
                        Record::Lease { lease: Duration::ZERO, .. } => self.shut = Duration::ZERO,
                        Record::Lease { lease, .. } => self.shut = at + surely(lease),
                    }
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
        self.go_on(at, effects);
        let said = self.role();
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status::of(self.role())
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
        Role::Own(RoleName(match self.place {
            Place::Outside => "outside",
            Place::Wanting { .. } => "wanting",
            Place::Inside { .. } => "inside",
        }))
    }

    fn tick_after(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    /// Sends a message once the log is durable. Messages to this node are handled directly.
    fn tell(&mut self, to: NodeId, (wish, vote): (Wish, u64), say: Say, at: Duration, effects: &mut Effects<Self>) {
        let message = Message { clock: self.clock, wish, vote, say };
        match to == self.me {
            true => self.receive(to, message, at, effects),
            false => self.journal.when_durable(Effect::Send { to, message }, effects),
        }
    }

    /// The remaining time of any lease granted by this or an earlier incarnation.
    fn left(&self, at: Duration) -> Duration {
        let until = if let Place::Inside { until, .. } = self.place { until } else { self.shut };
        until.saturating_sub(at)
    }

    fn note(&mut self, record: Record, at: Duration, effects: &mut Effects<Self>) {
        let vote = self.voted.map_or((None, self.clock), |(wish, vote)| (Some(wish), vote));
        let lease = Record::Lease { clock: self.clock, lease: self.left(at) };
        let state = [lease, Record::Vote { clock: vote.1, wish: vote.0 }];
        self.journal.note(record, || state.to_vec(), effects);
    }

    fn respond(&mut self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        let Message { clock, wish, vote, say } = message;
        self.clock = self.clock.max(clock);
        let known = self.back.get(&from).copied().unwrap_or(0);
        match (say, &mut self.place) {
            (Say::Ask, _) => {
                if let Some(voted) = self.voted.filter(|(voted, _)| *voted == wish) {
                    return self.tell(from, voted, Say::Vote, at, effects);
                }
                // A node's new request supersedes its previous one.
                self.queue.retain(|(_, node)| *node != wish.1);
                self.queue.insert(wish);
                self.vote(at, effects);
            }
            (Say::Vote, Place::Wanting { wish: own, votes }) if *own == wish => {
                if vote > known {
                    votes.insert(from);
                }
            }
            (Say::Inquire, Place::Wanting { wish: own, votes }) if *own == wish => {
                votes.remove(&from);
                self.back.insert(from, vote.max(known));
                self.tell(from, (wish, vote), Say::Back, at, effects);
            }
            (Say::Still, Place::Wanting { wish: own, .. }) if *own == wish => {}
            (Say::Vote | Say::Inquire | Say::Still, Place::Inside { wish: own, .. }) if *own == wish => {}
            // A client admitted before the restart may still hold the lock.
            (Say::Vote | Say::Inquire | Say::Still, _) if at < self.shut => {}
            (Say::Vote | Say::Inquire | Say::Still, _) => self.tell(from, (wish, vote), Say::Done, at, effects),
            (Say::Back | Say::Done, _) => {
                let voted =
                    self.voted.is_some_and(|voted| voted == (wish, vote) || say == Say::Done && voted.0 == wish);
                if say == Say::Done {
                    self.queue.remove(&wish);
                }
                if voted {
                    if say == Say::Back {
                        self.queue.insert(wish);
                    }
                    (self.voted, self.inquired) = (None, false);
                    self.note(Record::Vote { clock: self.clock, wish: None }, at, effects);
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
                self.note(Record::Vote { clock: self.clock, wish: Some(first) }, at, effects);
                self.tell(first.1, voted, Say::Vote, at, effects);
            }
            Some(voted) if self.config.inquire && first < voted.0 && !self.inquired => {
                self.inquired = true;
                self.tell(voted.0.1, voted, Say::Inquire, at, effects);
            }
            Some(_) => {}
        }
    }

    fn ask(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.asked = at;
        let Place::Wanting { wish, votes } = &self.place else { return };
        let (wish, votes) = (*wish, votes.clone());
        for to in voters(self.me, self.config.nodes).into_iter().filter(|node| !votes.contains(node)) {
            self.tell(to, (wish, 0), Say::Ask, at, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.until <= at) {
            let id = waiting.id;
            self.waiting.pop_front();
            self.respond(id, Err(Refusal::Unavailable), effects);
        }
        if at >= self.asked + self.config.retry_after {
            self.ask(at, effects);
            // The release or the inquiry may have been lost.
            if let Some(voted) = self.voted {
                self.tell(voted.0.1, voted, Say::Still, at, effects);
            }
            self.inquired = false;
            self.vote(at, effects);
        }
    }

    /// Expires the lease, requests votes and enters the critical section, as each becomes possible.
    fn go_on(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if matches!(&self.place, Place::Inside { until, .. } if *until <= at) {
            self.leave(at, effects);
        }
        if self.place == Place::Outside && !self.waiting.is_empty() && at >= self.shut {
            self.clock += 1;
            self.place = Place::Wanting { wish: (self.clock, self.me), votes: BTreeSet::new() };
            // Persist the clock so that no later incarnation reuses this timestamp.
            self.note(Record::Lease { clock: self.clock, lease: Duration::ZERO }, at, effects);
            self.ask(at, effects);
        }
        let needed = voters(self.me, self.config.nodes).len();
        let Place::Wanting { wish, votes } = &self.place else { return };
        let wish = *wish;
        if votes.len() < needed {
            return;
        }
        // The client may have timed out in the meantime.
        let Some(Waiting { id, who, lease, .. }) = self.waiting.pop_front() else {
            return self.done(wish, at, effects);
        };
        // The votes carried clocks from after the previous holders' releases, so the new token exceeds theirs.
        self.clock += 1;
        let token = self.clock * u64::from(self.config.nodes) + u64::from(self.me.0);
        self.place = Place::Inside { wish, client: who.client, token, until: at + surely(lease) };
        self.note(Record::Lease { clock: self.clock, lease }, at, effects);
        self.respond(id, Ok(Granted::Token(token)), effects);
    }

    fn leave(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let Place::Inside { wish, .. } = self.place else { return };
        self.place = Place::Outside;
        self.note(Record::Lease { clock: self.clock, lease: Duration::ZERO }, at, effects);
        self.done(wish, at, effects);
    }

    /// Releases all votes.
    fn done(&mut self, wish: Wish, at: Duration, effects: &mut Effects<Self>) {
        self.place = Place::Outside;
        for to in voters(self.me, self.config.nodes) {
            self.tell(to, (wish, 0), Say::Done, at, effects);
        }
    }

    fn request(&mut self, id: RequestId, Request { who, ask }: Request, at: Duration, effects: &mut Effects<Self>) {
        let inside = |place: &Place, token: u64| match place {
            Place::Inside { client, token: held, until, .. } => (*client, *held) == (who.client, token) && *until > at,
            _ => false,
        };
        let result = match ask {
            Ask::Ping => Ok(Granted::Done),
            Ask::Acquire { lease, .. } => {
                self.waiting.push_back(Waiting { id, who, lease, until: at + self.config.wait });
                return;
            }
            Ask::Renew { token, lease, .. } if inside(&self.place, token) => {
                // A renewal never shortens the lease.
                if let Place::Inside { until, .. } = &mut self.place {
                    *until = (*until).max(at + surely(lease));
                }
                self.note(Record::Lease { clock: self.clock, lease: self.left(at) }, at, effects);
                Ok(Granted::Done)
            }
            Ask::Release { token, .. } if inside(&self.place, token) => {
                self.leave(at, effects);
                Ok(Granted::Done)
            }
            Ask::Renew { token, .. } | Ask::Release { token, .. } => {
                let by = NodeId((token % u64::from(self.config.nodes)) as u16);
                Err(if by == self.me { Refusal::NotHolder } else { Refusal::Elsewhere(Some(by)) })
            }
        };
        self.respond(id, result, effects);
    }
}
