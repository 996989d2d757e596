//! Single-decree Paxos with one role per node: L. Lamport, "Paxos Made Simple" (2001), section 2.
//!
//! - A **proposer** asks the acceptors to promise a ballot. With a majority, it proposes the value accepted in the
//!   highest reported ballot, or its client's value if there is none. It persists its incarnation number so that it
//!   never reuses a ballot.
//! - An **acceptor** promises the highest ballot that it has seen, and accepts proposals in no lower ballot. It
//!   persists both before responding. With `durable: false`, a restart makes it break its promises.
//! - A **learner** learns a value once a majority has accepted it in one ballot, and notifies the proposers.
//!
//! Duelling proposers can livelock, so a preempted proposer backs off for a node-specific time, unless `back_off` is
//! false.
//!
//! Messages are not retransmitted. After `retry_after` a proposer starts a new ballot, which is always safe. Decisions
//! are retained forever.

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, tick_interval};
use serde::{Deserialize, Serialize};

use crate::consensus::api::{Decisions, InstanceId, proposal};

pub struct Config {
    proposers: Range<u16>,
    acceptors: Range<u16>,
    learners: Range<u16>,
    is_durable: bool,
    backs_off: bool,
    retry_after: Duration,
}

/// The last accepted ballot and value.
type Accepted = Option<(u64, i64)>;

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    kind: Kind,
    instance: InstanceId,
    ballot: u64,
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
enum Kind {
    Prepare,
    Promise(Accepted),
    /// A rejection. The message's ballot is the higher one that the acceptor has promised.
    Preempted,
    Accept(i64),
    /// Notifies a learner.
    Accepted(i64),
    /// Notifies a proposer.
    Decided(i64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Incarnation(u64),
    /// An acceptor's promised ballot and accepted value for an instance.
    Acceptor(InstanceId, u64, Accepted),
}

/// A proposer's ballot.
#[derive(Clone, Debug, Hash)]
struct Ballot {
    /// The client's proposal.
    value: i64,
    number: u64,
    promises: BTreeMap<NodeId, Accepted>,
    /// Whether phase 2 has started.
    has_proposed: bool,
    /// The deadline for starting a new ballot.
    retry_at: Duration,
}

/// A proposer, an acceptor or a learner.
#[derive(Clone, Debug, Hash)]
pub struct Synod {
    config: Shared<Config>,
    me: NodeId,
    /// The proposer's decisions, its incarnation and its current ballot for each instance.
    decisions: Decisions,
    incarnation: u64,
    ballots: BTreeMap<InstanceId, Ballot>,
    /// The acceptor's promised ballot and accepted value for each instance.
    promised: BTreeMap<InstanceId, (u64, Accepted)>,
    /// The learner's highest known ballot for each instance, and the acceptors that accepted in it.
    acceptances: BTreeMap<InstanceId, (u64, BTreeSet<NodeId>)>,
}

impl Synod {
    /// Starts a ballot higher than `above`. Ballots are unique to a proposer and incarnation.
    fn start_ballot(&mut self, instance: InstanceId, value: i64, above: u64, cx: &mut Cx<Self>) {
        let proposers = u64::from(self.config.proposers.end);
        let number = (above / proposers + 1).max(self.incarnation << 32) * proposers + u64::from(cx.me.0);
        let prepare = Message { kind: Kind::Prepare, instance: instance.clone(), ballot: number };
        cx.send_all(self.config.acceptors.clone().map(NodeId), &prepare);
        let promises = BTreeMap::new();
        let retry_at = cx.now.monotonic + self.config.retry_after;
        self.ballots.insert(instance, Ballot { value, number, promises, has_proposed: false, retry_at });
    }

    /// Handles a phase 1a or 2a message on an acceptor.
    fn accept(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let before @ (promised, accepted) = self.promised.get(&message.instance).copied().unwrap_or_default();
        if message.ballot < promised {
            return cx.reply(from, Message { kind: Kind::Preempted, ballot: promised, ..message });
        }
        let accepted = if let Kind::Accept(value) = message.kind { Some((message.ballot, value)) } else { accepted };
        self.promised.insert(message.instance.clone(), (message.ballot, accepted));
        if before != (message.ballot, accepted) && self.config.is_durable {
            cx.log(Record::Acceptor(message.instance.clone(), message.ballot, accepted));
        }
        match message.kind {
            Kind::Accept(value) => {
                cx.send_all(
                    self.config.learners.clone().map(NodeId),
                    &Message { kind: Kind::Accepted(value), ..message },
                );
            }
            _ => cx.reply(from, Message { kind: Kind::Promise(accepted), ..message }),
        }
    }
}

impl System for Synod {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let [proposers, acceptors, learners] =
            ["nodes", "acceptors", "learners"].map(|name| options.integer(name) as u16);
        Config {
            proposers: 0..proposers,
            acceptors: proposers..proposers + acceptors,
            learners: proposers + acceptors..proposers + acceptors + learners,
            is_durable: options.flag("durable"),
            backs_off: options.flag("back_off"),
            retry_after: options.duration("retry_after"),
        }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let (decisions, ballots, promised, acceptances) = Default::default();
        Synod { config: config.into(), me, decisions, incarnation: 0, ballots, promised, acceptances }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Incarnation(number) => self.incarnation = number,
            Record::Acceptor(instance, ballot, accepted) => _ = self.promised.insert(instance, (ballot, accepted)),
        }
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<Record>> {
        let keeps_values = !cx.has_bug("compaction-drops-accepted-value");
        let promises = self.promised.iter().map(|(instance, (ballot, accepted))| {
            Record::Acceptor(instance.clone(), *ballot, accepted.filter(|_| keeps_values))
        });
        Some(promises.chain([Record::Incarnation(self.incarnation)]).collect())
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        if self.config.proposers.contains(&cx.me.0) {
            self.persist(Record::Incarnation(self.incarnation + 1), cx);
        }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let late = self.ballots.iter().filter(|(_, ballot)| ballot.retry_at <= cx.now.monotonic);
        let late: Vec<_> = late.map(|(instance, ballot)| (instance.clone(), ballot.value, ballot.number)).collect();
        late.into_iter().for_each(|(instance, value, number)| self.start_ballot(instance, value, number, cx));
        self.config.proposers.contains(&cx.me.0).then(|| tick_interval(self.config.retry_after))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let (instance, value) = proposal(request)?;
        if self.decisions.wait(id, &instance, cx) && !self.ballots.contains_key(&instance) {
            self.start_ballot(instance, value, 0, cx);
        }
        Some(())
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.decisions.expire(id, cx);
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let majority = self.config.acceptors.len() / 2 + 1;
        let ballot = message.ballot;
        match (message.kind, self.ballots.get_mut(&message.instance)) {
            (Kind::Prepare | Kind::Accept(_), _) => self.accept(from, message, cx),
            (Kind::Promise(accepted), Some(own)) if own.number == ballot && !own.has_proposed => {
                own.promises.insert(from.node, accepted);
                own.has_proposed = own.promises.len() >= majority;
                if own.has_proposed {
                    let value = own.promises.values().flatten().max().map_or(own.value, |(_, value)| *value);
                    let accept = Message { kind: Kind::Accept(value), ..message };
                    cx.send_all(self.config.acceptors.clone().map(NodeId), &accept);
                }
            }
            (Kind::Preempted, Some(own)) if own.number < ballot && self.config.backs_off => {
                // Messages in flight for the old ballot may still succeed, but no more are sent.
                own.retry_at = cx.now.monotonic + self.config.retry_after / 2 * u32::from(cx.me.0 + 1);
                own.number = ballot;
                own.promises.clear();
            }
            (Kind::Preempted, Some(&mut Ballot { value, number, .. })) if number < ballot => {
                self.start_ballot(message.instance, value, ballot, cx);
            }
            (Kind::Accepted(value), _) => {
                let (highest, acceptors) = self.acceptances.entry(message.instance.clone()).or_default();
                if ballot > *highest {
                    (*highest, *acceptors) = (ballot, BTreeSet::new());
                }
                acceptors.extend((ballot == *highest).then_some(from.node));
                if ballot == *highest && acceptors.len() >= majority {
                    let decided = Message { kind: Kind::Decided(value), ..message };
                    cx.send_all(self.config.proposers.clone().map(NodeId), &decided);
                }
            }
            (Kind::Decided(value), _) => {
                self.ballots.remove(&message.instance);
                self.decisions.decide(&message.instance, Some(value), cx);
            }
            (Kind::Promise(_) | Kind::Preempted, _) => {}
        }
    }

    fn status(&self) -> Status {
        own_role(match self.me.0 {
            me if me < self.config.proposers.end => "proposer",
            me if me < self.config.acceptors.end => "acceptor",
            _ => "learner",
        })
    }

    fn is_decisive(message: &Message) -> bool {
        matches!(message.kind, Kind::Accepted(_) | Kind::Decided(_))
    }
}
