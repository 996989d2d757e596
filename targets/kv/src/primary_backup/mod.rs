//! Primary-backup replication: one node orders all requests in a log and sends it to the others.
//!
//! Time is divided into numbered *views*. View `v` belongs to node `v mod nodes`, so two nodes never lead in the same
//! view under any fault, and no node leads in a view twice. Every view starts with a
//! [`Noop`](crate::store::Command::Noop), so logs of different views differ at the point of divergence. [`Failover`]
//! lists the textbook strategies from naive to safe. The safe ones are:
//!
//! - `vote`: Oki and Liskov, "Viewstamped Replication" (PODC 1988), with log comparison, pre-vote and read index as in
//!   Ongaro, "Consensus: Bridging Theory and Practice" (2014), sections 3.6, 9.6 and 6.4.
//! - `fenced`: a primary waits for every backup that has not been fenced since joining the active set, so a backup that
//!   has stayed in the set in its current incarnation has every acknowledged write. Such a node is *in sync*, and may
//!   lead once every other node has promised to follow it or has been fenced. A restarted node is not in sync, because
//!   it may have missed writes while fenced. If no node is in sync, all nodes must take part, and the one with the most
//!   up-to-date log leads.
//! - `oracle`: Lamport, Malkhi and Zhou, "Vertical Paxos and Primary-Backup Replication" (2009). A witness without data
//!   decides the primary and the membership ([`Ruling`]).
//!
//! All three assume that the network does not forge messages. `fenced` also assumes that the controller confirms a
//! fence before restarting the node. Only locks depend on clocks.

mod backup;
mod config;
mod election;
mod log;
mod message;
mod oracle;
mod primary;

use std::collections::BTreeSet;
use std::time::Duration;

use duress_target_api::wal::{LogCorruption, Recovered};
use duress_target_api::{
    ClockReading, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, Role, RoleName, Status,
};

use crate::api::{Op, Refusal, Reply, Request, Response};
use crate::bugs::{self, Bug};
use crate::observations;
use crate::store::is_checkpoint;

pub use config::{Config, Failover, Reads, Replication};
pub use message::{Entry, Message, Position, Record, Ruling};

use backup::PartialSnapshot;
use election::Candidacy;
use log::Log;
use primary::PrimaryState;

/// The only timer, which drives heartbeats and timeout checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// One node of the primary-backup service.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PrimaryBackup {
    config: Config,
    me: NodeId,
    journal: Journal<PrimaryBackup>,
    log: Log,
    /// Entries in the log on disk since its last rewrite.
    logged: u64,
    /// Incremented at every start.
    incarnation: u64,
    /// The node takes part in no view before this one.
    view: u64,
    role: Role,
    /// The primary of `view`, once it has been heard.
    leader: Option<NodeId>,
    /// The time of the last message from the primary.
    last_heard: Duration,
    /// The log has every acknowledged write, and will for the rest of this incarnation ([`Failover::Fenced`]).
    in_sync: bool,
    /// Present while this node is primary.
    leading: Option<PrimaryState>,
    /// The log equals the primary's up to this index.
    verified: u64,
    /// The applied state is to be replaced by the primary's, even by an older one.
    reset: bool,
    /// A partially received snapshot.
    incoming: Option<PartialSnapshot>,
    /// The time at which failover starts unless a primary is heard from.
    deadline: Duration,
    /// The number of failover attempts since the last message from a primary.
    attempts: u64,
    candidacy: Option<Candidacy>,
    /// A peer has a more up-to-date log ([`Failover::Timeout`], after a restart).
    peer_is_ahead: bool,
    /// An action to run once the journal is durable up to the given position.
    deferred: Option<(u64, DeferredAction)>,
    /// The latest known ruling ([`Failover::Oracle`]). Authoritative on the oracle.
    ruling: Ruling,
    /// The members of the latest ruling and of any ruling that this primary has proposed since.
    possible_members: BTreeSet<NodeId>,
    /// The time of the last tick, used to detect process pauses.
    last_tick: Duration,
    /// The role, view and leader last reported.
    last_reported: Option<(Role, u64, Option<NodeId>)>,
}

/// An action deferred until the view is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum DeferredAction {
    /// Become primary, replacing the given node.
    Lead(Option<NodeId>),
    /// Request firm promises from the peers.
    Campaign,
}

impl Machine for PrimaryBackup {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        let ruling = Ruling::first(config.nodes);
        PrimaryBackup {
            config: config.clone(),
            me,
            journal: Journal::default(),
            log: Log::default(),
            logged: 0,
            incarnation: 0,
            view: 0,
            role: Role::Recovering,
            leader: None,
            last_heard: Duration::ZERO,
            in_sync: false,
            leading: None,
            verified: 0,
            reset: false,
            incoming: None,
            deadline: Duration::ZERO,
            attempts: 0,
            candidacy: None,
            peer_is_ahead: false,
            deferred: None,
            possible_members: ruling.members.clone(),
            ruling,
            last_tick: Duration::ZERO,
            last_reported: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => self.start(&recovered, now, effects),
            Input::Message { from, message } => self.receive(from, message, now, effects),
            Input::Timer(Tick) => self.tick(now, effects),
            Input::Request { id, request } => self.request(id, request, now, effects),
            Input::Durable { through } => {
                self.journal.durable(through, effects);
                self.log.mark_synced(self.journal.durable_position());
                self.run_deferred(now, effects);
                self.advance(now, effects);
            }
            Input::Fenced { node } => self.fenced(node, now, effects),
        }
        self.compact(effects);
        self.journal.sync(effects);
        self.report_status(now, effects);
    }

    fn status(&self, _now: ClockReading) -> Status {
        Status {
            role: self.role,
            term: self.view,
            leader: self.leader,
            commit_index: self.log.applied(),
            digest: self.log.store().digest(),
        }
    }

    fn read_log(config: &Config, bytes: &[u8]) -> Result<Recovered<Record>, LogCorruption> {
        bugs::read_log(config.bug, bytes)
    }
}

impl PrimaryBackup {
    fn bug(&self, bug: Bug) -> bool {
        self.config.bug == Some(bug)
    }

    fn start(&mut self, mut recovered: &[Record], now: ClockReading, effects: &mut Effects<Self>) {
        if self.bug(Bug::LastRecordDroppedOnRestart) {
            recovered = recovered.split_last().map_or(recovered, |(_, rest)| rest);
        }
        self.log = Log::recover(recovered, self.config.bug);
        for record in recovered {
            match record {
                Record::Life { life: incarnation } => self.incarnation = self.incarnation.max(*incarnation),
                Record::View { .. } if self.bug(Bug::LostBallotOnRestart) => {}
                Record::View { view } => self.view = self.view.max(*view),
                Record::Entries { entries, .. } => self.logged += entries.len() as u64,
                Record::Ruling(ruling) => self.ruling = ruling.clone(),
                Record::Part { .. } | Record::Snapshot { .. } => {}
            }
        }
        if self.is_oracle() {
            self.role = Role::Own(RoleName("oracle"));
            return;
        }
        if self.log.base().index > 0 {
            observations::emit(observations::STARTED_FROM_SNAPSHOT, self.log.applied(), effects);
        }
        self.incarnation = self.incarnation.saturating_add(1);
        self.journal.append(Record::Life { life: self.incarnation }, effects);
        self.last_tick = now.monotonic;
        self.reset_failover_deadline(now);
        let first = self.me == NodeId(0);
        if recovered.is_empty() && first {
            // The first node leads a new cluster in view 0. It waits until its incarnation is durable, so that it
            // cannot bootstrap twice.
            self.deferred = Some((self.journal.written(), DeferredAction::Lead(None)));
        } else if self.config.failover == Failover::None && first {
            self.promote(now, effects);
        } else if self.config.failover == Failover::Timeout && !recovered.is_empty() {
            self.start_pre_vote(now, effects);
        }
        effects.set_timer(Tick, self.config.heartbeat);
    }

    /// Enters `view` as a backup, if it is newer than the current view.
    fn enter_view(&mut self, view: u64, now: ClockReading, effects: &mut Effects<Self>) {
        if view <= self.view {
            return;
        }
        self.step_down(effects);
        self.view = view;
        self.journal.append(Record::View { view }, effects);
        if self.bug(Bug::LogTruncatedPastCommit) {
            self.log.truncate(self.log.applied() + 1);
        }
        self.candidacy = None;
        self.deferred = None;
        self.leader = None;
        self.verified = 0;
        self.reset = false;
        self.incoming = None;
        if self.role != Role::Recovering {
            self.role = Role::Backup;
        }
        self.reset_failover_deadline(now);
    }

    fn receive(&mut self, from: NodeId, message: Message, now: ClockReading, effects: &mut Effects<Self>) {
        match message {
            Message::Append { view, life: incarnation, active, previous, entries, last, commit, probe } => {
                if self.follow(from, view, now, effects) {
                    // `active` applies only to the named incarnation. An earlier one may have been fenced since.
                    self.in_sync = active && incarnation == self.incarnation;
                    self.on_append(from, previous, entries, last, probe, effects);
                    self.apply(commit.min(self.verified), effects);
                }
            }
            Message::Snapshot { view, position, total, offset, bytes } => {
                if self.follow(from, view, now, effects) {
                    self.on_snapshot(from, position, total, offset, &bytes, effects);
                }
            }
            Message::Ack { view, life: incarnation, matched, probe } if view == self.view => {
                self.on_ack(from, incarnation, matched, probe, now, effects);
            }
            Message::Reject { view, life: incarnation, last, reset } if view == self.view => {
                self.on_reject(from, incarnation, last, reset, now, effects);
            }
            Message::SnapshotAck { view, life: incarnation, index, received } if view == self.view => {
                self.on_snapshot_ack(from, incarnation, index, received, now, effects);
            }
            Message::Newer { view } => self.on_newer_view(view, now, effects),
            Message::ViewChange { view, firm, position } => {
                self.on_view_change(from, view, firm, position, now, effects);
            }
            Message::Promise { view, firm, granted, in_sync, position } => {
                self.promised(from, view, firm, election::ViewChangeVote { granted, in_sync, position }, now, effects);
            }
            Message::Rule(ruling) => self.on_proposed_ruling(from, ruling, effects),
            Message::Ruling(ruling) => self.on_ruling(ruling, now, effects),
            // Ignore responses from other views.
            Message::Ack { .. } | Message::Reject { .. } | Message::SnapshotAck { .. } => {}
        }
    }

    fn request(&mut self, id: RequestId, request: Request, now: ClockReading, effects: &mut Effects<Self>) {
        let takes_part = matches!(self.role, Role::Backup | Role::Primary);
        let own_state = match &request.op {
            Op::Scan { .. } => true,
            op if op.is_read() => {
                self.config.reads == Reads::Any || self.role == Role::Backup && self.bug(Bug::BackupAnswersReads)
            }
            _ => false,
        };
        if own_state {
            let reply = self.log.store().read(&request.op).filter(|_| takes_part);
            return self.respond(id, reply.ok_or(Refusal::Unavailable), effects);
        }
        if self.leading.is_none() {
            let leader = self.leader.filter(|leader| *leader != self.me);
            return self.respond(id, Err(Refusal::NotLeader { leader }), effects);
        }
        if request.op.is_read() {
            self.read(id, request.op, now, effects);
        } else {
            self.propose(id, request, now, effects);
        }
    }

    fn tick(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        effects.set_timer(Tick, self.config.heartbeat);
        let since = now.monotonic.saturating_sub(self.last_tick);
        self.last_tick = now.monotonic;
        // Silence during this node's own pause is no evidence of peer failure. Timeout failover deliberately omits this
        // check.
        let paused = since > self.config.heartbeat + self.config.failover_timeout / 2;
        if paused && self.config.failover != Failover::Timeout {
            self.reset_timeouts(now);
        }
        if self.leading.is_some() {
            self.primary_tick(now, effects);
        } else if self.deferred.is_none() && now.monotonic >= self.deadline {
            self.on_failover_timeout(now, effects);
        }
    }

    /// Restarts all failure-detection timeouts.
    fn reset_timeouts(&mut self, now: ClockReading) {
        if let Some(leading) = &mut self.leading {
            leading.peers.values_mut().for_each(|peer| peer.last_heard = now.monotonic);
        }
        self.deadline = now.monotonic + self.config.failover_delay(self.me, self.view, self.attempts);
    }

    /// Applies committed entries and responds to the waiting clients.
    fn apply(&mut self, commit: u64, effects: &mut Effects<Self>) {
        while self.log.applied() < commit
            && let Some((index, outcome)) = self.log.apply_next(&self.config)
        {
            if is_checkpoint(index) {
                effects.observe(Observation::Committed { index, digest: self.log.store().digest() });
            }
            if let Some(id) = self.leading.as_mut().and_then(|leading| leading.pending.remove(&index)) {
                self.respond(id, outcome, effects);
            }
        }
    }

    /// Rewrites the log as a snapshot once its entry count exceeds both `snapshot_every` and the number of keys. This
    /// keeps the amortized cost per entry constant.
    fn compact(&mut self, effects: &mut Effects<Self>) {
        let every = self.config.snapshot_every.max(1);
        let unapplied = self.log.last() - self.log.applied();
        if self.logged >= every.max(self.log.store().len() as u64) + 2 * unapplied {
            self.log.compact(every / 2);
            self.rewrite(effects);
        }
    }

    fn rewrite(&mut self, effects: &mut Effects<Self>) {
        let mut records = vec![Record::Life { life: self.incarnation }, Record::View { view: self.view }];
        records.extend(self.log.records(&self.config));
        self.journal.rewrite(records, effects);
        self.log.mark_rewritten(self.journal.written());
        self.logged = self.log.last() - self.log.applied();
    }

    /// Adds entries to the log, in memory and on disk.
    fn write(&mut self, entries: Vec<Entry>, effects: &mut Effects<Self>) {
        if entries.is_empty() {
            return;
        }
        let first = self.log.last() + 1;
        self.logged += entries.len() as u64;
        self.log.extend(&entries, self.journal.written() + 1);
        self.journal.append(Record::Entries { first, entries }, effects);
    }

    /// Reports the status if the role, view or leader has changed.
    fn report_status(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let current = (self.role, self.view, self.leader);
        if self.last_reported.replace(current) != Some(current) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn respond(&self, id: RequestId, result: Result<Reply, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, term: self.view, result });
    }

    fn others(&self) -> Vec<NodeId> {
        (0..self.config.nodes).map(NodeId).filter(|node| *node != self.me).collect()
    }
}
