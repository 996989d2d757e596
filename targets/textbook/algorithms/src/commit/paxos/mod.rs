//! Paxos Commit: J. Gray and L. Lamport, "Consensus on Transaction Commit" (2006).
//!
//! As in two-phase commit, the coordinator asks the participants to prepare, and they persist their votes. Each vote is
//! then decided by its own Paxos instance on the **acceptors**: the participant proposes its vote in ballot 0, which
//! needs no phase 1. A transaction commits once a majority of acceptors has accepted a yes vote from every participant.
//!
//! No single failure blocks the protocol. A coordinator or prepared participant that times out starts a higher
//! **ballot**. It collects the accepted votes from a majority of acceptors and re-proposes them, with an abort for each
//! missing vote. Concurrent ballots reach the same decision. The balances read by a transaction travel with the votes.
//!
//! Acceptors and participants retain every transaction. The paper does not specify garbage collection either.

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role};
use serde::{Deserialize, Serialize};

use crate::commit::accounts::{Accounts, LockDecision, Step, Transaction};
use crate::commit::api::{LOCKED, Operation, Outcome, UNAVAILABLE};

pub struct Config {
    /// The acceptors follow the nodes that store accounts.
    acceptors: Range<u16>,
    majority: usize,
    is_durable: bool,
    retry_after: Duration,
    /// The time after which the coordinator starts a higher ballot.
    vote_timeout: Duration,
}

/// A participant's vote: its balances if prepared, or `None` to abort.
type Vote = Option<Vec<(u64, i64)>>;

/// The accepted vote of each participant, with its ballot.
type Accepted = BTreeMap<NodeId, (u64, Vote)>;

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    kind: Kind,
    transaction: Transaction,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
enum Kind {
    Prepare {
        steps: Vec<Step>,
        participants: Vec<NodeId>,
    },
    /// A final no vote, because another transaction holds a lock.
    No,
    Phase1a {
        ballot: u64,
    },
    Phase1b {
        ballot: u64,
        accepted: Accepted,
    },
    Phase2a {
        ballot: u64,
        votes: BTreeMap<NodeId, Vote>,
        participants: usize,
    },
    /// The acceptor has accepted a vote from every participant.
    Phase2b {
        ballot: u64,
        votes: Vec<Vote>,
    },
    /// The acceptor has promised a higher ballot.
    Preempted {
        ballot: u64,
    },
    Decide {
        commit: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Incarnation(u32),
    /// The balances at the last compaction.
    Balances(Vec<(u64, i64)>),
    /// This node voted yes on these steps, with these participants.
    Prepared(Transaction, Vec<Step>, Vec<NodeId>),
    Decided(Transaction, bool),
    /// An acceptor's promised ballot and accepted votes.
    Acceptor(Transaction, (u64, Accepted)),
}

/// A ballot that this node leads to determine a transaction's outcome.
#[derive(Clone, Debug, Default, Hash)]
struct Ballot {
    number: u64,
    participants: Vec<NodeId>,
    promises: BTreeMap<NodeId, Accepted>,
    acceptances: BTreeSet<NodeId>,
    /// The time for starting a higher ballot.
    deadline: Duration,
}

/// A node with accounts, or an acceptor.
#[derive(Clone, Debug, Hash)]
pub struct PaxosCommit {
    config: Shared<Config>,
    /// The latest transaction that this node has begun.
    latest: Transaction,
    accounts: Accounts,
    /// The steps, the participants and the time of each yes vote that awaits its decision.
    prepared: BTreeMap<Transaction, (Vec<Step>, Vec<NodeId>, Duration)>,
    outcomes: BTreeMap<Transaction, bool>,
    /// `Prepare` messages that wait for locks, with their senders.
    parked: BTreeMap<Transaction, (NodeId, Kind)>,
    /// The clients' operations, with the time of their latest `Prepare`.
    operations: BTreeMap<Transaction, (Operation, Duration)>,
    ballots: BTreeMap<Transaction, Ballot>,
    promised: BTreeMap<Transaction, (u64, Accepted)>,
}

impl PaxosCommit {
    /// Handles a message to this node at once, so that its own no vote spares the other participants their locks.
    fn send(&mut self, to: NodeId, transaction: Transaction, kind: Kind, cx: &mut Cx<Self>) {
        if to == cx.me { self.handle(to, transaction, kind, cx) } else { cx.send(to, Message { kind, transaction }) }
    }

    fn send_to_acceptors(&self, count: usize, transaction: Transaction, kind: Kind, cx: &mut Cx<Self>) {
        cx.send_all(self.config.acceptors.clone().take(count).map(NodeId), &Message { kind, transaction });
    }

    fn request_votes(&mut self, transaction: Transaction, operation: &Operation, cx: &mut Cx<Self>) {
        self.operations.insert(transaction, (operation.clone(), cx.now.monotonic));
        for (to, steps) in operation.parts.clone() {
            if self.operations.contains_key(&transaction) {
                self.send(to, transaction, Kind::Prepare { steps, participants: operation.participants() }, cx);
            }
        }
    }

    /// Proposes this participant's vote in ballot 0.
    fn vote(
        &mut self,
        from: NodeId,
        transaction: Transaction,
        steps: Vec<Step>,
        participants: Vec<NodeId>,
        cx: &mut Cx<Self>,
    ) {
        // The first attempt contacts only a majority. Retransmissions go to all acceptors in case one is down.
        let mut acceptors = usize::MAX;
        if !self.prepared.contains_key(&transaction) {
            match self.accounts.lock_decision(&steps, transaction) {
                LockDecision::Free => acceptors = self.config.majority,
                LockDecision::Wait => {
                    return drop(self.parked.insert(transaction, (from, Kind::Prepare { steps, participants })));
                }
                LockDecision::Die => {
                    self.finish(transaction, false, cx);
                    return self.send(from, transaction, Kind::No, cx);
                }
            }
            self.accounts.lock(&steps, transaction);
            self.prepared.insert(transaction, (steps.clone(), participants.clone(), cx.now.monotonic));
            cx.log(Record::Prepared(transaction, steps.clone(), participants.clone()));
        }
        let votes = [(cx.me, Some(self.accounts.held(&steps)))].into();
        let participants = participants.len();
        self.send_to_acceptors(acceptors, transaction, Kind::Phase2a { ballot: 0, votes, participants }, cx);
    }

    /// Handles a phase 1a or 2a message on an acceptor.
    fn accept(&mut self, from: NodeId, transaction: Transaction, ballot: u64, kind: Kind, cx: &mut Cx<Self>) {
        let before = self.promised.get(&transaction).cloned().unwrap_or_default();
        if ballot < before.0 {
            return self.send(from, transaction, Kind::Preempted { ballot: before.0 }, cx);
        }
        let mut accepted = before.1.clone();
        let reply = if let Kind::Phase2a { votes, participants, .. } = kind {
            accepted.extend(votes.into_iter().map(|(node, vote)| (node, (ballot, vote))));
            let votes: Vec<Vote> = accepted.values().filter(|one| one.0 == ballot).map(|one| one.1.clone()).collect();
            (votes.len() == participants).then_some(Kind::Phase2b { ballot, votes })
        } else {
            Some(Kind::Phase1b { ballot, accepted: accepted.clone() })
        };
        let after = (ballot, accepted);
        if after != before && self.config.is_durable {
            cx.log(Record::Acceptor(transaction, after.clone()));
        }
        self.promised.insert(transaction, after);
        // The coordinator leads ballot 0, although participants send its proposals.
        let leader = if ballot == 0 { transaction.coordinator } else { from };
        reply.into_iter().for_each(|kind| cx.send(leader, Message { kind, transaction }));
    }

    /// Starts a ballot higher than `above`.
    fn start_ballot(&mut self, transaction: Transaction, participants: Vec<NodeId>, above: u64, cx: &mut Cx<Self>) {
        let nodes = u64::from(self.config.acceptors.start);
        let number = (above / nodes + 1) * nodes + u64::from(cx.me.0);
        let deadline = cx.now.monotonic + self.config.retry_after * u32::from(cx.me.0 + 1);
        self.ballots.insert(transaction, Ballot { number, participants, deadline, ..Ballot::default() });
        self.send_to_acceptors(usize::MAX, transaction, Kind::Phase1a { ballot: number }, cx);
    }

    /// Announces the outcome to the client and all participants.
    fn decide(&mut self, transaction: Transaction, outcome: Outcome, cx: &mut Cx<Self>) {
        let Some(Ballot { participants, .. }) = self.ballots.remove(&transaction) else { return };
        let commit = outcome.is_ok();
        if let Some((operation, _)) = self.operations.remove(&transaction) {
            operation.complete(outcome, cx);
        }
        participants.into_iter().for_each(|to| self.send(to, transaction, Kind::Decide { commit }, cx));
    }

    /// Applies an outcome on a participant, and retries the transactions that wait for locks.
    fn finish(&mut self, transaction: Transaction, commit: bool, cx: &mut Cx<Self>) {
        cx.log(Record::Decided(transaction, commit));
        self.recover(Record::Decided(transaction, commit), cx);
        if !self.operations.contains_key(&transaction) {
            self.ballots.remove(&transaction);
        }
        for (transaction, (from, prepare)) in std::mem::take(&mut self.parked) {
            self.handle(from, transaction, prepare, cx);
        }
    }

    fn handle(&mut self, from: NodeId, transaction: Transaction, kind: Kind, cx: &mut Cx<Self>) {
        let majority = self.config.majority;
        match (kind, self.ballots.get_mut(&transaction)) {
            (Kind::Prepare { .. } | Kind::Decide { .. }, _) if self.outcomes.contains_key(&transaction) => {}
            (Kind::Prepare { steps, participants }, _) => self.vote(from, transaction, steps, participants, cx),
            (Kind::No, _) => self.decide(transaction, LOCKED, cx),
            (kind @ (Kind::Phase1a { ballot } | Kind::Phase2a { ballot, .. }), _) => {
                self.accept(from, transaction, ballot, kind, cx)
            }
            // The leader proposes exactly once, when the promises first reach a majority.
            (Kind::Phase1b { ballot, accepted }, Some(own))
                if own.number == ballot && own.promises.len() < majority =>
            {
                own.promises.insert(from, accepted);
                if own.promises.len() == majority {
                    let latest = |node: &NodeId| {
                        own.promises.values().filter_map(|accepted| accepted.get(node)).max()?.1.clone()
                    };
                    let votes = own.participants.iter().map(|node| (*node, latest(node))).collect();
                    let kind = Kind::Phase2a { ballot, votes, participants: own.participants.len() };
                    self.send_to_acceptors(usize::MAX, transaction, kind, cx);
                }
            }
            (Kind::Phase2b { ballot, votes }, Some(own)) if own.number == ballot => {
                own.acceptances.insert(from);
                if own.acceptances.len() >= majority {
                    let balances: Option<Vec<_>> = votes.into_iter().collect();
                    self.decide(transaction, balances.map_or(UNAVAILABLE, |balances| Ok(balances.concat())), cx);
                }
            }
            (Kind::Preempted { ballot }, Some(own)) if own.number < ballot => {
                (own.number, own.deadline) =
                    (ballot, cx.now.monotonic + self.config.retry_after / 2 * u32::from(cx.me.0 + 1));
                own.promises.clear();
            }
            (Kind::Decide { commit }, _) => self.finish(transaction, commit, cx),
            (Kind::Phase1b { .. } | Kind::Phase2b { .. } | Kind::Preempted { .. }, _) => {}
        }
    }
}

impl System for PaxosCommit {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 100;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let [nodes, acceptors] = ["nodes", "acceptors"].map(|name| options.integer(name) as u16);
        Config {
            acceptors: nodes..nodes + acceptors,
            majority: usize::from(acceptors / 2) + 1,
            is_durable: options.flag("durable"),
            retry_after: options.duration("retry_after"),
            vote_timeout: options.duration("attempt_timeout") / 2,
        }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let (accounts, prepared, outcomes, parked, operations, ballots, promised) = Default::default();
        let config = config.into();
        let latest = Transaction { coordinator: me, incarnation: 0, number: 0 };
        PaxosCommit { config, latest, accounts, prepared, outcomes, parked, operations, ballots, promised }
    }

    fn recover(&mut self, record: Record, cx: &Cx<Self>) {
        match record {
            Record::Incarnation(incarnation) => self.latest.incarnation = incarnation,
            Record::Balances(balances) => self.accounts.set(balances),
            Record::Prepared(transaction, steps, participants) => {
                if !cx.has_bug("restart-forgets-locks") {
                    self.accounts.lock(&steps, transaction);
                }
                self.prepared.insert(transaction, (steps, participants, cx.now.monotonic));
            }
            Record::Decided(transaction, commit) => {
                self.outcomes.insert(transaction, commit);
                self.prepared
                    .remove(&transaction)
                    .into_iter()
                    .for_each(|(steps, ..)| self.accounts.unlock(&steps, commit));
            }
            Record::Acceptor(transaction, state) => _ = self.promised.insert(transaction, state),
        }
    }

    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<Record>> {
        let mut records =
            vec![Record::Incarnation(self.latest.incarnation), Record::Balances(self.accounts.balances())];
        records.extend(self.outcomes.iter().map(|(id, commit)| Record::Decided(*id, *commit)));
        records.extend(self.prepared.iter().map(|(id, own)| Record::Prepared(*id, own.0.clone(), own.1.clone())));
        let promised = self.promised.iter().filter(|_| self.config.is_durable);
        records.extend(promised.map(|(id, state)| Record::Acceptor(*id, state.clone())));
        Some(records)
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.latest.incarnation += 1;
        cx.log(Record::Incarnation(self.latest.incarnation));
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let now = cx.now.monotonic;
        let retry_after = self.config.retry_after;
        let late = self.operations.iter().filter(|(_, (_, last_sent))| now >= *last_sent + retry_after);
        for (transaction, operation) in late.map(|(id, (operation, _))| (*id, operation.clone())).collect::<Vec<_>>() {
            self.request_votes(transaction, &operation, cx);
        }
        let in_doubt =
            self.prepared.iter().filter(|(id, own)| now >= own.2 + retry_after * 3 && !self.ballots.contains_key(id));
        let in_doubt = in_doubt.map(|(id, own)| (*id, own.1.clone(), 0));
        let expired = self.ballots.iter().filter(|(_, own)| now >= own.deadline);
        let expired = expired.map(|(id, own)| (*id, own.participants.clone(), own.number));
        for (transaction, participants, above) in in_doubt.chain(expired).collect::<Vec<_>>() {
            self.start_ballot(transaction, participants, above, cx);
        }
        Some(retry_after / 4)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let operation = Operation::parse(id, &request.op, self.config.acceptors.start)?;
        self.latest.number += 1;
        let participants = operation.participants();
        let deadline = cx.now.monotonic + self.config.vote_timeout;
        self.ballots.insert(self.latest, Ballot { participants, deadline, ..Ballot::default() });
        self.request_votes(self.latest, &operation, cx);
        Some(())
    }

    fn receive(&mut self, from: Caller, Message { kind, transaction }: Message, cx: &mut Cx<Self>) {
        self.handle(from.node, transaction, kind, cx);
    }

    /// A prepared participant is in doubt once it has timed out and started a ballot.
    fn status(&self) -> Status {
        let is_in_doubt = self.prepared.keys().any(|id| self.ballots.get(id).is_some_and(|own| own.number > 0));
        own_role(match self.config.acceptors.contains(&self.latest.coordinator.0) {
            true => "acceptor",
            false if is_in_doubt => "in-doubt",
            false => "participant",
        })
    }
}
