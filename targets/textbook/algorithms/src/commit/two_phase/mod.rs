//! Two-phase and three-phase commit. Every node stores some accounts, participates in the transactions on them, and
//! coordinates its own clients' transactions.
//!
//! - **A yes vote is binding.** A participant persists its steps before voting, and holds its locks across restarts
//!   until it learns the decision.
//! - **A commit decision is durable** before it is announced. A transaction without a record is presumed aborted.
//! - **Duplicate and delayed messages are harmless.** A participant retains each outcome until the coordinator reports
//!   that all participants know it.
//! - In-doubt participants poll for the decision, and the coordinator retransmits it until all have acknowledged.
//!
//! With **three phases** (D. Skeen, "Nonblocking Commit Protocols", 1981), the coordinator sends a pre-commit after
//! unanimous yes votes, and decides once that is acknowledged. Surviving participants can then terminate without the
//! coordinator: they commit if any of them has pre-committed, and abort otherwise. A restarted participant waits for
//! all the others, or for one that knows the outcome. This assumes that a silent node has crashed, so the two sides of
//! a partition may decide differently.

mod message;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role};

use self::message::{Kind, Message, Record, State};
use crate::commit::accounts::{Accounts, LockDecision, Step, Transaction};
use crate::commit::api::{LOCKED, Operation, Outcome, UNAVAILABLE};

pub struct Config {
    nodes: u16,
    is_unilateral: bool,
    has_three_phases: bool,
    retry_after: Duration,
    vote_timeout: Duration,
}

/// A transaction for which this node has voted yes and awaits the decision.
#[derive(Clone, Debug, Default, Hash)]
struct Prepared {
    steps: Vec<Step>,
    participants: Vec<NodeId>,
    since: Duration,
    last_sent: Duration,
    is_pre_committed: bool,
    /// Whether the vote predates a restart, in which case the others may have terminated without this node.
    is_recovered: bool,
    /// The states reported by other participants.
    peer_states: BTreeMap<NodeId, State>,
}

/// A transaction that this node coordinates, until it is decided.
#[derive(Clone, Debug, Hash)]
struct Coordinated {
    operation: Operation,
    /// The participants that voted yes, with their balances.
    yes: BTreeMap<NodeId, Vec<(u64, i64)>>,
    /// The participants that acknowledged the pre-commit, once that phase has started.
    pre_committed: Option<BTreeSet<NodeId>>,
    last_sent: Duration,
    deadline: Duration,
}

/// A transaction whose outcome some participants may not know.
#[derive(Clone, Debug, Hash)]
struct Unsettled {
    /// Otherwise the transaction was in its pre-commit phase before a restart.
    is_committed: bool,
    participants: Vec<NodeId>,
    last_sent: Duration,
}

/// A node.
#[derive(Clone, Debug, Hash)]
pub struct TwoPhaseCommit {
    config: Shared<Config>,
    /// The latest transaction that this node has begun.
    latest: Transaction,
    accounts: Accounts,
    prepared: BTreeMap<Transaction, Prepared>,
    /// The outcomes of finished transactions, retained while duplicates may arrive.
    outcomes: BTreeMap<Transaction, bool>,
    /// For each coordinator, the watermark below which all transactions are settled.
    settled: BTreeMap<NodeId, Transaction>,
    /// `Prepare` messages that wait for locks, with their senders.
    parked: BTreeMap<Transaction, (NodeId, Kind)>,
    coordinated: BTreeMap<Transaction, Coordinated>,
    unsettled: BTreeMap<Transaction, Unsettled>,
}

impl TwoPhaseCommit {
    /// Logs and applies a record. Unlike `persist`, this gives the record's time to the state.
    fn write(&mut self, record: Record, cx: &mut Cx<Self>) {
        cx.log(record.clone());
        self.recover(record, cx);
    }

    /// Handles a message to this node at once, so that its own no vote spares the other participants their locks.
    fn send(&mut self, to: NodeId, transaction: Transaction, kind: Kind, cx: &mut Cx<Self>) {
        if to == cx.me { self.handle(to, transaction, kind, cx) } else { cx.send(to, Message { kind, transaction }) }
    }

    /// Sends the request of the current phase to the participants that have not replied to it.
    fn ask_participants(&mut self, transaction: Transaction, cx: &mut Cx<Self>) {
        let Some(own) = self.coordinated.get_mut(&transaction) else { return };
        own.last_sent = cx.now.monotonic;
        let Coordinated { operation, yes, pre_committed, .. } = own.clone();
        let open = self.coordinated.keys().chain(self.unsettled.keys()).min();
        let settled = *open.unwrap_or(&transaction);
        let participants = operation.participants();
        for (to, steps) in operation.parts {
            let (has_replied, kind) = match &pre_committed {
                Some(replied) => (replied.contains(&to), Kind::PreCommit),
                None => (yes.contains_key(&to), Kind::Prepare { steps, settled, participants: participants.clone() }),
            };
            if !has_replied && self.coordinated.contains_key(&transaction) {
                self.send(to, transaction, kind, cx);
            }
        }
    }

    /// Decides a transaction after its voting has completed or timed out.
    fn decide(&mut self, transaction: Transaction, outcome: Outcome, cx: &mut Cx<Self>) {
        let Some(Coordinated { operation, yes, pre_committed, .. }) = self.coordinated.remove(&transaction) else {
            return;
        };
        let commit = outcome.is_ok();
        if commit {
            self.write(Record::Committed(transaction, operation.participants()), cx);
        } else if pre_committed.is_some() {
            cx.log(Record::Acknowledged(transaction));
        }
        operation.complete(outcome.map(|_| yes.into_values().flatten().collect()), cx);
        operation.participants().into_iter().for_each(|to| self.send(to, transaction, Kind::Decide { commit }, cx));
    }

    /// Notes that a participant knows the outcome.
    fn acknowledge(&mut self, participant: NodeId, transaction: Transaction, is_committed: bool, cx: &mut Cx<Self>) {
        if let Some(own) = self.unsettled.get_mut(&transaction).filter(|own| own.is_committed == is_committed) {
            own.participants.retain(|node| *node != participant);
            if own.participants.is_empty() {
                self.write(Record::Acknowledged(transaction), cx);
            }
        }
    }

    /// Advances the settled watermark, and returns whether `transaction` is settled or finished on this node.
    fn is_finished(&mut self, transaction: Transaction, settled: Transaction) -> bool {
        let known = self.settled.entry(settled.coordinator).or_insert(settled);
        *known = settled.max(*known);
        self.outcomes.retain(|other, _| other.coordinator != known.coordinator || other >= known);
        transaction < *known || self.outcomes.contains_key(&transaction)
    }

    /// Applies an outcome on a participant, and retries the transactions that wait for locks.
    fn finish(&mut self, transaction: Transaction, commit: bool, cx: &mut Cx<Self>) {
        if self.prepared.contains_key(&transaction) {
            self.write(Record::Decided(transaction, commit), cx);
        }
        self.outcomes.entry(transaction).or_insert(commit);
        for (transaction, (from, prepare)) in std::mem::take(&mut self.parked) {
            self.handle(from, transaction, prepare, cx);
        }
    }

    fn handle(&mut self, from: NodeId, transaction: Transaction, kind: Kind, cx: &mut Cx<Self>) {
        let reply = match kind {
            Kind::Prepare { settled, .. } if self.is_finished(transaction, settled) => return,
            Kind::Prepare { ref steps, .. } if self.prepared.contains_key(&transaction) => {
                Kind::Yes(self.accounts.held(steps))
            }
            Kind::Prepare { ref steps, ref participants, .. } => {
                match self.accounts.lock_decision(steps, transaction) {
                    LockDecision::Free => {
                        self.write(Record::Prepared(transaction, steps.clone(), participants.clone()), cx);
                        Kind::Yes(self.accounts.held(steps))
                    }
                    LockDecision::Wait => return drop(self.parked.insert(transaction, (from, kind))),
                    LockDecision::Die => Kind::No,
                }
            }
            Kind::No => return self.decide(transaction, LOCKED, cx),
            Kind::Yes(balances) => {
                let Some(own) = self.coordinated.get_mut(&transaction) else { return };
                own.yes.insert(from, balances);
                if own.yes.len() < own.operation.parts.len() || own.pre_committed.is_some() {
                    return;
                } else if !self.config.has_three_phases {
                    return self.decide(transaction, Ok(Vec::new()), cx);
                }
                // A participant that does not acknowledge is presumed crashed, and will poll after it restarts.
                (own.pre_committed, own.deadline) =
                    (Some(BTreeSet::new()), cx.now.monotonic + self.config.retry_after * 3);
                cx.log(Record::Deciding(transaction, own.operation.participants()));
                return self.ask_participants(transaction, cx);
            }
            Kind::PreCommit if self.prepared.contains_key(&transaction) => {
                self.write(Record::PreCommitted(transaction), cx);
                Kind::PreCommitted
            }
            Kind::PreCommitted => {
                if let Some(Coordinated { pre_committed: Some(replied), operation, .. }) =
                    self.coordinated.get_mut(&transaction)
                    && replied.insert(from)
                    && replied.len() == operation.parts.len()
                {
                    self.decide(transaction, Ok(Vec::new()), cx);
                }
                return;
            }
            Kind::PreCommit | Kind::GetState => {
                Kind::State(match (self.outcomes.get(&transaction), self.prepared.get(&transaction)) {
                    (Some(commit), _) => State::Decided(*commit),
                    (None, Some(own)) if own.is_pre_committed => State::PreCommitted,
                    (None, Some(_)) => State::Prepared,
                    _ if matches!(kind, Kind::PreCommit)
                        || self.settled.get(&transaction.coordinator) > Some(&transaction) =>
                    {
                        return;
                    }
                    (None, None) => {
                        // The sender may abort based on this reply, so this node must never vote yes afterwards.
                        self.parked.remove(&transaction);
                        self.write(Record::Decided(transaction, false), cx);
                        State::Decided(false)
                    }
                })
            }
            Kind::State(State::Decided(commit)) => {
                self.decide(transaction, if commit { Ok(Vec::new()) } else { UNAVAILABLE }, cx);
                self.acknowledge(from, transaction, false, cx);
                return if self.prepared.contains_key(&transaction) {
                    self.finish(transaction, commit, cx)
                };
            }
            // This node's own state does not count as a peer's report.
            Kind::State(state) => {
                let own = self.prepared.get_mut(&transaction).filter(|_| from != cx.me);
                return own.into_iter().for_each(|own| _ = own.peer_states.insert(from, state));
            }
            Kind::Decide { commit } => {
                self.finish(transaction, commit, cx);
                Kind::Done
            }
            Kind::Done => return self.acknowledge(from, transaction, true, cx),
            // Abort is not presumed while votes are being collected, or if participants may have terminated a
            // transaction from a previous incarnation.
            Kind::GetDecision => match self.unsettled.get(&transaction) {
                Some(own) if own.is_committed => Kind::Decide { commit: true },
                None if !self.coordinated.contains_key(&transaction) => Kind::Decide { commit: false },
                _ => return,
            },
        };
        self.send(from, transaction, reply, cx);
    }

    /// Polls for the decision of a prepared transaction, or decides without the coordinator.
    fn resolve_doubt(&mut self, transaction: Transaction, cx: &mut Cx<Self>) {
        let Some(own) = self.prepared.get_mut(&transaction) else { return };
        own.last_sent = cx.now.monotonic;
        let waited = (own.last_sent - own.since).div_duration_f64(self.config.retry_after);
        let knows_enough = !own.is_recovered || own.peer_states.len() + 1 >= own.participants.len();
        if self.config.has_three_phases && waited >= 6.0 && knows_enough {
            let commit = own.is_pre_committed || own.peer_states.values().any(|state| *state == State::PreCommitted);
            return self.finish(transaction, commit, cx);
        } else if self.config.is_unilateral && waited >= 3.0 {
            return self.finish(transaction, false, cx);
        }
        let me = cx.me;
        let peers = own.participants.iter().copied().filter(|node| *node != me && self.config.has_three_phases);
        cx.send_all(peers, &Message { kind: Kind::GetState, transaction });
        self.send(transaction.coordinator, transaction, Kind::GetDecision, cx);
    }
}

impl System for TwoPhaseCommit {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 100;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            is_unilateral: options.flag("unilateral"),
            has_three_phases: options.flag("three_phases"),
            retry_after: options.duration("retry_after"),
            vote_timeout: options.duration("attempt_timeout") / 2,
        }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let (accounts, prepared, outcomes, settled, parked, coordinated, unsettled) = Default::default();
        let config = config.into();
        let latest = Transaction { coordinator: me, incarnation: 0, number: 0 };
        TwoPhaseCommit { config, latest, accounts, prepared, outcomes, settled, parked, coordinated, unsettled }
    }

    fn recover(&mut self, record: Record, cx: &Cx<Self>) {
        let now = cx.now.monotonic;
        let is_committed = matches!(record, Record::Committed(..));
        match record {
            Record::Incarnation(incarnation) => self.latest.incarnation = incarnation,
            Record::Balances(balances) => self.accounts.set(balances),
            Record::Prepared(transaction, steps, participants) => {
                self.accounts.lock(&steps, transaction);
                self.prepared.insert(
                    transaction,
                    Prepared { steps, participants, since: now, last_sent: now, ..Prepared::default() },
                );
            }
            Record::PreCommitted(transaction) => {
                _ = self.prepared.entry(transaction).and_modify(|own| own.is_pre_committed = true)
            }
            Record::Decided(transaction, commit) => {
                self.outcomes.insert(transaction, commit);
                self.prepared.remove(&transaction).into_iter().for_each(|own| self.accounts.unlock(&own.steps, commit));
            }
            Record::Settled(transaction) => _ = self.settled.insert(transaction.coordinator, transaction),
            Record::Committed(transaction, participants) | Record::Deciding(transaction, participants) => {
                self.unsettled.insert(transaction, Unsettled { is_committed, participants, last_sent: now });
            }
            Record::Acknowledged(transaction) => _ = self.unsettled.remove(&transaction),
        }
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<Record>> {
        let mut records =
            vec![Record::Incarnation(self.latest.incarnation), Record::Balances(self.accounts.balances())];
        records.extend(self.settled.values().copied().map(Record::Settled));
        records.extend(self.outcomes.iter().map(|(transaction, commit)| Record::Decided(*transaction, *commit)));
        for (transaction, own) in &self.prepared {
            records.push(Record::Prepared(*transaction, own.steps.clone(), own.participants.clone()));
            records.extend(own.is_pre_committed.then_some(Record::PreCommitted(*transaction)));
        }
        for (transaction, own) in self.coordinated.iter().filter(|(_, own)| own.pre_committed.is_some()) {
            records.push(Record::Deciding(*transaction, own.operation.participants()));
        }
        for (transaction, own) in self.unsettled.iter().filter(|_| !cx.has_bug("compaction-drops-commit")) {
            let record = if own.is_committed { Record::Committed } else { Record::Deciding };
            records.push(record(*transaction, own.participants.clone()));
        }
        Some(records)
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.prepared.values_mut().for_each(|own| own.is_recovered = true);
        self.unsettled.values_mut().for_each(|own| own.last_sent = Duration::ZERO);
        self.write(Record::Incarnation(self.latest.incarnation + 1), cx);
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let now = cx.now.monotonic;
        let retry_after = self.config.retry_after;
        for (transaction, own) in self.coordinated.clone() {
            if own.deadline <= now {
                self.decide(transaction, if own.pre_committed.is_some() { Ok(Vec::new()) } else { UNAVAILABLE }, cx);
            } else if now >= own.last_sent + retry_after {
                self.ask_participants(transaction, cx);
            }
        }
        for (&transaction, own) in self.unsettled.iter_mut().filter(|(_, own)| now >= own.last_sent + retry_after) {
            own.last_sent = now;
            let kind = if own.is_committed { Kind::Decide { commit: true } } else { Kind::GetState };
            cx.send_all(own.participants.iter().copied(), &Message { kind, transaction });
        }
        let in_doubt = self.prepared.iter().filter(|(_, own)| now >= own.last_sent + retry_after);
        in_doubt
            .map(|(transaction, _)| *transaction)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|one| self.resolve_doubt(one, cx));
        Some(retry_after / 4)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let operation = Operation::parse(id, &request.op, self.config.nodes)?;
        let last_sent = cx.now.monotonic;
        self.latest.number += 1;
        let yes = BTreeMap::new();
        let deadline = last_sent + self.config.vote_timeout;
        self.coordinated.insert(self.latest, Coordinated { operation, yes, pre_committed: None, last_sent, deadline });
        self.ask_participants(self.latest, cx);
        Some(())
    }

    fn receive(&mut self, from: Caller, Message { kind, transaction }: Message, cx: &mut Cx<Self>) {
        self.handle(from.node, transaction, kind, cx);
    }

    /// A participant is in doubt once it has had to poll for a decision.
    fn status(&self) -> Status {
        own_role(if self.prepared.values().any(|own| own.last_sent > own.since) { "in-doubt" } else { "participant" })
    }
}
