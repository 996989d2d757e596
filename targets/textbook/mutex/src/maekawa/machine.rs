//! The machine: M. Maekawa, "A √N Algorithm for Mutual Exclusion in Decentralized Systems", ACM Transactions on Computer
//! Systems 3 (2), 1985.
//!
//! - **Voting sets.** A node whose client wants to enter needs the votes of some nodes only: those in its row and its column,
//!   if all stand in a square. Any two such sets share a node, and that one votes for one of them at a time. So entering and
//!   leaving takes 3 messages for each of 2(√N − 1) others, instead of 2 for each of all.
//! - **Inquiries.** Three nodes can each have a part of the votes, and wait for the rest for ever. So a node that is asked by
//!   somebody older than whom it voted for asks for its vote back; whoever is not inside yet gives it. With `inquire: false`
//!   nobody does.
//! - **Who fails** blocks those who need its vote, and no others.
//!
//! The paper has neither leases nor restarts. Here votes are on disk before they are given, and so are the leases of
//! clients before those hear of them: a node that comes back gives no vote back before they are over. A voter asks from
//! time to time whether its vote is still needed, for messages may be lost.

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
    /// How many there are.
    pub nodes: u16,
    /// Whether votes are asked back for who is older.
    pub inquire: bool,
    /// How long a node waits for an answer before it asks again.
    pub retry_after: Duration,
    /// How long a client waits for its turn before it is told to try again.
    pub wait: Duration,
}

/// Who wants to enter, and since when by its logical clock: who is less goes first.
pub type Wish = (u64, NodeId);

/// What nodes say to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The sender's logical clock.
    pub clock: u64,
    /// Whose wish it is about.
    pub wish: Wish,
    /// Which of the voter's votes, if it is about one: greater than all before.
    pub vote: u64,
    /// What about it.
    pub say: Say,
}

/// What is said of a wish.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Say {
    /// Vote for me.
    Ask,
    /// I do.
    Vote,
    /// May I have my vote back?
    Inquire,
    /// You may, and I still want it.
    Back,
    /// Do you still want it, or are inside?
    Still,
    /// I don't need it any more.
    Done,
}

/// What is on disk. The last of each kind counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// For whom this node has voted, if for anybody; and how late it was then.
    Vote {
        /// The logical clock, which is the number of the vote.
        clock: u64,
        /// The wish.
        wish: Option<Wish>,
    },
    /// A client was let in or its lease renewed, or it is out again.
    Lease {
        /// The logical clock.
        clock: u64,
        /// For how long from now.
        lease: Duration,
    },
}

/// The one timer.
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
    /// When somebody was last asked for something.
    asked: Duration,
    /// Until when somebody may be inside whom an earlier life of this node let in.
    shut: Duration,
    waiting: VecDeque<Waiting>,
    /// The last votes that were given back to each voter: they count no more, whenever they arrive.
    back: BTreeMap<NodeId, u64>,
    /// For whom this node has voted and the number of that vote, whether it has asked for it back, and who else wants it.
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

/// Whose votes a node needs, its own included: all in its row and column, of a square that the last row may not fill.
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

    /// Says something to a node, which may be this one, once all that it rests on is on disk.
    fn tell(&mut self, to: NodeId, (wish, vote): (Wish, u64), say: Say, at: Duration, effects: &mut Effects<Self>) {
        let message = Message { clock: self.clock, wish, vote, say };
        match to == self.me {
            true => self.receive(to, message, at, effects),
            false => self.journal.when_durable(Effect::Send { to, message }, effects),
        }
    }

    /// For how long somebody may yet be inside whom this node has let in, in this life or an earlier one.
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
                // Whoever asks anew doesn't want the other any more.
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
            // Whoever was inside before a restart may still be.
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

    /// Votes for the oldest wish, or asks for the vote back that somebody younger has.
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
            // Who has the vote may have said that it is through, and that was lost; or so was the question for it.
            if let Some(voted) = self.voted {
                self.tell(voted.0.1, voted, Say::Still, at, effects);
            }
            self.inquired = false;
            self.vote(at, effects);
        }
    }

    /// Does whatever has become possible.
    fn go_on(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if matches!(&self.place, Place::Inside { until, .. } if *until <= at) {
            self.leave(at, effects);
        }
        if self.place == Place::Outside && !self.waiting.is_empty() && at >= self.shut {
            self.clock += 1;
            self.place = Place::Wanting { wish: (self.clock, self.me), votes: BTreeSet::new() };
            // No later life has the same wish.
            self.note(Record::Lease { clock: self.clock, lease: Duration::ZERO }, at, effects);
            self.ask(at, effects);
        }
        let needed = voters(self.me, self.config.nodes).len();
        let Place::Wanting { wish, votes } = &self.place else { return };
        let wish = *wish;
        if votes.len() < needed {
            return;
        }
        // Whoever wanted to may have given up meanwhile.
        let Some(Waiting { id, who, lease, .. }) = self.waiting.pop_front() else {
            return self.done(wish, at, effects);
        };
        // All who voted have told how late it was when those were through whom they had voted for before.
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

    /// Gives all votes back.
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
                // It may have been let in for longer.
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
