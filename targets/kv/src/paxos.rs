//! Multi-Paxos: nodes agree on a log slot by slot, and each applies it to its [`Store`].
//!
//! Follows Lamport, "Paxos Made Simple" (2001), section 3, with techniques from van Renesse and Altinbuken, "Paxos Made
//! Moderately Complex" (2015), and Chandra et al., "Paxos Made Live" (2007):
//!
//! - **Phase 1 once per leader.** A [`Ballot`] is a round and a node. On an election timeout, a node first runs a
//!   pre-vote, so that a node returning from a partition does not disrupt the cluster. It then prepares its ballot for
//!   all open slots and re-proposes the values reported in the promises.
//! - **Phase 2 in batches.** Requests that arrive while the pipeline is full share the next batch. Followers accept in
//!   order within a ballot, so acknowledgements are cumulative. The commit index is piggybacked on the next message.
//! - **Durability.** Promises and acceptances are sent only once durable. The leader's own acceptance also counts only
//!   once durable.
//! - **Catch-up.** A follower reports where its log has a gap. The leader resends from there in bounded chunks, or
//!   sends a snapshot if those entries have been compacted.
//! - **Snapshots.** Every [`Config::snapshot_every`] entries, a snapshot replaces the log on disk.
//! - **Reconfiguration.** A membership change is the last command of its epoch, and the new members run phase 1 again
//!   (Lamport, Malkhi and Zhou, "Reconfiguring a State Machine", 2010).
//! - **Exactly once.** The store deduplicates requests, wherever they appear in the log.
//!
//! [`Config::reads`] selects the read mode: see [`Reads`]. The module does no IO and uses only the clock readings
//! passed to it.

mod acceptor;
mod config;
mod election;
mod leader;
mod log;
mod message;
mod reconfiguration;
mod recovery;
mod requests;
mod snapshot;
mod transfer;

use std::collections::VecDeque;
use std::time::Duration;

use duress_target_api::wal::{LogCorruption, Recovered};
use duress_target_api::{ClockReading, Effects, Input, Journal, Machine, NodeId, Observation, Role, Status};

use crate::api::{Request, Response};
use crate::bugs::{self, Bug};
use crate::store::{Command, Isolation, Membership, Store};
pub use config::{Config, Reads};
use election::Candidate;
use leader::Leader;
use log::Log;
pub use message::{Ballot, Message, Record, Round, Timer};
use requests::RequestQueue;
use snapshot::IncomingSnapshot;
use transfer::Transfer;

/// A Multi-Paxos node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Paxos {
    config: Config,
    me: NodeId,
    /// Distinguishes this node from earlier members with the same name. Founding members have generation 0.
    generation: u32,
    /// The current epoch. Equals that of `store` between steps.
    membership: Membership,
    transfer: Option<Box<Transfer>>,
    journal: Journal<Self>,
    /// The highest ballot promised. A leader's own ballot, while it leads.
    promised: Ballot,
    /// The journal's position of the latest promise.
    promise_position: u64,
    log: Log,
    /// The applied state. [`Store::index`] is the commit index.
    store: Store,
    /// Every slot up to this one is chosen, or accepted here in the ballot promised.
    accepted: u64,
    /// The durable prefix of `accepted`. Only this prefix is acknowledged.
    synced: u64,
    /// Acceptances awaiting a sync, as (journal position, last slot).
    syncing: VecDeque<(u64, u64)>,
    state: RoleState,
    leader: Option<NodeId>,
    /// The election deadline on the monotonic clock. Messages from a leader postpone it.
    deadline: Duration,
    /// The time of the last message from a leader, or from a candidate that received a promise.
    last_heard: Option<Duration>,
    /// The lease that restricts this node's promises (lease reads only).
    grant: LeaseGrant,
    /// Counts campaigns: each has its own random timeout.
    attempt: u64,
    /// The election timeout of the current campaign.
    timeout: Duration,
    /// The highest round seen anywhere.
    highest_round: u64,
    /// Counts the rounds of messages this node has sent as a leader.
    round: u64,
    /// The latest round received from the current leader.
    last_round: Round,
    /// The log has a gap, so the leader must resend from `accepted`.
    has_gap: bool,
    /// An acknowledgement to the leader is waiting for a sync.
    ack_pending: bool,
    requests: RequestQueue,
    incoming: Option<IncomingSnapshot>,
    /// The index of the snapshot on disk.
    snapshot_index: u64,
    /// The number of records in the log on disk.
    records: u64,
    /// The recovered log is inconsistent, so this node does not participate.
    damaged: bool,
    observed: Option<(Role, u64, Option<NodeId>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum RoleState {
    /// `returning`: restarted, and not yet in touch with a leader.
    Follower {
        returning: bool,
    },
    Candidate(Candidate),
    Leader(Leader),
}

/// A granted lease: this node makes no promise to any other node before `until` on its monotonic clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct LeaseGrant {
    /// The lease holder. `None` after a restart, which blocks all promises because the previous holder is unknown.
    to: Option<NodeId>,
    until: Duration,
}

impl Paxos {
    fn bug(&self, bug: Bug) -> bool {
        self.config.bug == Some(bug)
    }

    fn majority(&self) -> usize {
        let mut members = self.membership.members().count();
        if self.bug(Bug::QuorumSizeNotUpdated) {
            members = members.min(Membership::founding(self.config.nodes, &self.config.absent).members().count());
        }
        if self.bug(Bug::OffByOneMajority) {
            return members.div_ceil(2);
        }
        members / 2 + 1
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        let me = self.me;
        self.membership.members().filter(move |node| *node != me)
    }

    fn commit(&self) -> u64 {
        self.store.index()
    }

    fn term(&self) -> u64 {
        self.promised.number(self.config.nodes)
    }

    fn role(&self) -> Role {
        match self.state {
            _ if !self.is_member() => Role::Recovering,
            RoleState::Follower { returning: true } => Role::Recovering,
            RoleState::Follower { returning: false } => Role::Follower,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// Reports the status if the role, term or leader has changed.
    fn observe(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let seen = Some((self.role(), self.term(), self.leader));
        if self.observed != seen {
            self.observed = seen;
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn message(&mut self, from: NodeId, message: Message, now: ClockReading, effects: &mut Effects<Self>) {
        match message {
            Message::PreVote { ballot, commit } => self.on_pre_vote(from, ballot, commit, now, effects),
            Message::PreVoted { ballot, highest_round, granted } => {
                self.on_pre_voted(from, ballot, highest_round, granted, now, effects);
            }
            Message::Prepare { ballot, commit } => self.on_prepare(from, ballot, commit, now, effects),
            Message::Promise { ballot, first, commit, entries } => {
                self.on_promise(from, ballot, election::PromisePayload { first, commit, entries }, now, effects);
            }
            Message::Reject { ballot, promised } => self.on_reject(ballot, promised, now, effects),
            Message::Accept { ballot, round, commit, first, commands } => {
                if self.follow(from, ballot, round, now, effects) {
                    self.accept(first, commit, commands, effects);
                }
            }
            Message::Accepted { ballot, round, through, missing_from } => {
                let late = self.bug(Bug::AnswersToOlderBallotCount) && ballot.node == self.me;
                if ballot == self.promised || late {
                    self.on_accepted(from, round, through, missing_from, now, effects);
                }
            }
            Message::Snapshot { ballot, round, index, offset, total, bytes } => {
                if self.follow(from, ballot, round, now, effects) {
                    self.on_snapshot(index, offset, total, &bytes, effects);
                }
            }
            Message::SnapshotReceived { ballot, round, index, received } => {
                if ballot == self.promised {
                    self.on_snapshot_received(from, round, index, received, now, effects);
                }
            }
            Message::NewEpoch { epoch } => self.on_new_epoch(from, epoch, now, effects),
            Message::FetchState { index, offset } => self.on_fetch_state(from, index, offset, effects),
            Message::State { index, offset, total, bytes } => {
                self.on_state(from, (index, offset, total), &bytes, now, effects);
            }
        }
    }

    fn durable(&mut self, through: u64, now: ClockReading, effects: &mut Effects<Self>) {
        self.journal.durable(through, effects);
        let durable = self.journal.durable_position();
        let mut moved = false;
        while let Some((position, slot)) = self.syncing.front().copied()
            && position <= durable
        {
            self.syncing.pop_front();
            self.synced = self.synced.max(slot);
            moved = true;
        }
        match self.state {
            RoleState::Leader(_) if moved => self.advance(now, effects),
            RoleState::Leader(_) => {}
            RoleState::Candidate(_) => self.check_promises(now, effects),
            RoleState::Follower { .. } => {
                if moved || self.ack_pending {
                    self.ack_leader(effects);
                }
            }
        }
    }
}

impl Machine for Paxos {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        let mut node = Paxos {
            config: Config { nodes: config.nodes.max(1), ..config.clone() },
            me,
            generation: 0,
            membership: Membership::founding(config.nodes.max(1), &config.absent),
            transfer: None,
            journal: Journal::default(),
            promised: Ballot::default(),
            promise_position: 0,
            log: Log::default(),
            store: match config.isolation {
                Isolation::Serializable if config.bug != Some(Bug::WriteSkewLetThrough) => Store::default(),
                _ => Store::with_write_tracking(),
            },
            accepted: 0,
            synced: 0,
            syncing: VecDeque::new(),
            state: RoleState::Follower { returning: true },
            leader: None,
            deadline: Duration::ZERO,
            last_heard: None,
            grant: LeaseGrant::default(),
            attempt: 0,
            timeout: Duration::ZERO,
            highest_round: 0,
            round: 0,
            last_round: Round::default(),
            has_gap: false,
            ack_pending: false,
            requests: RequestQueue::default(),
            incoming: None,
            snapshot_index: 0,
            records: 0,
            damaged: false,
            observed: None,
        };
        node.timeout = node.draw_timeout();
        node
    }

    fn joining(config: &Config, me: NodeId, generation: u32) -> Self {
        Paxos { generation, ..Paxos::new(config, me) }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => self.start(recovered, now, effects),
            Input::Request { id, request } => self.request(id, request, now, effects),
            _ if self.damaged => {}
            Input::Message { from, message } => {
                if from.0 < self.config.nodes && from != self.me && self.admit(from, &message, now, effects) {
                    self.message(from, message, now, effects);
                }
            }
            Input::Timer(Timer::Election) => self.election_timer(now, effects),
            Input::Timer(Timer::Tick) => match self.state {
                RoleState::Leader(_) => self.leader_tick(now, effects),
                RoleState::Candidate(_) => self.candidate_tick(effects),
                RoleState::Follower { .. } => {}
            },
            Input::Durable { through } => self.durable(through, now, effects),
            // Paxos does not use fencing.
            Input::Fenced { .. } => {}
        }
        if let Some(next) = self.next_membership().filter(|_| !self.damaged) {
            self.enter_epoch(next, now, effects);
        }
        self.observe(now, effects);
    }

    fn status(&self, _: ClockReading) -> Status {
        Status {
            role: self.role(),
            term: self.term(),
            leader: self.leader,
            commit_index: self.store.index(),
            digest: self.store.digest(),
        }
    }

    /// A cluster that has never reconfigured has no state transfers to forge.
    fn could_say(&self, message: &Message) -> bool {
        message.ballot().is_some() || self.membership.epoch() > 0
    }

    fn read_log(config: &Config, bytes: &[u8]) -> Result<Recovered<Record>, LogCorruption> {
        bugs::read_log(config.bug, bytes)
    }
}

/// The number of leading `commands` that fit in `max_bytes`. At least one, unless `commands` is empty.
fn count_fitting<'a>(commands: impl Iterator<Item = &'a Command>, max_bytes: usize) -> usize {
    let mut bytes = 0;
    let mut count = 0;
    for command in commands {
        bytes += command.size();
        if count > 0 && bytes > max_bytes {
            break;
        }
        count += 1;
    }
    count
}
