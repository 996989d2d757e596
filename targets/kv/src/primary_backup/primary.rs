//! The primary role: request handling, replication and commitment.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use duress_target_api::{ClockReading, Effect, Effects, NodeId, RequestId, Role};
use smol_str::format_smolstr;

use super::message::{Entry, Message, Position};
use super::{Failover, PrimaryBackup, Replication};
use crate::api::{Op, Refusal, Request};
use crate::bugs::Bug;
use crate::observations;
use crate::store::Command;

/// The maximum number of batches in flight per backup. Further entries accumulate and share messages and syncs.
const WINDOW: usize = 2;

/// The primary's state for its backups and clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PrimaryState {
    /// The index of the view's first entry. Commits and reads wait for that entry, because until then the primary does
    /// not know which inherited entries were acknowledged.
    start: u64,
    pub(super) peers: BTreeMap<NodeId, BackupProgress>,
    /// The waiting request for each log index.
    pub(super) pending: BTreeMap<u64, RequestId>,
    /// Reads awaiting confirmation, each with the probe number that confirms it.
    reads: VecDeque<(u64, RequestId, Op)>,
    /// The latest probe sent out.
    probe: u64,
    /// The latest probe that a majority has echoed.
    confirmed: u64,
    /// The snapshot that is being sent to backups whose entries are no longer kept.
    outgoing: Option<(Position, Vec<u8>)>,
}

/// The primary's view of a backup's progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct BackupProgress {
    /// The highest incarnation seen.
    incarnation: u64,
    /// The time of the backup's last response.
    pub(super) last_heard: Duration,
    /// Whether writes wait for this backup ([`Replication::Sync`], except with failover by vote).
    active: bool,
    /// The backup has every entry up to this index on disk.
    matched: u64,
    /// The next entry to send.
    next: u64,
    /// The first and last index of each batch in flight.
    batches: VecDeque<(u64, u64)>,
    /// The time of the last message to the backup.
    sent: Duration,
    /// The latest probe echoed.
    probe: u64,
    /// The number of bytes acknowledged, during a snapshot transfer.
    snapshot: Option<u64>,
    /// The time of the last request to fence the backup.
    fencing: Option<Duration>,
}

impl PrimaryBackup {
    /// Becomes primary of `self.view`, which must be durable. `active` is the initial active set.
    pub(super) fn become_primary(&mut self, active: &[NodeId], now: ClockReading, effects: &mut Effects<Self>) {
        let last = self.log.last();
        let peer = |node: &NodeId| BackupProgress {
            last_heard: now.monotonic,
            active: active.contains(node),
            next: last + 1,
            ..BackupProgress::default()
        };
        self.leading = Some(PrimaryState {
            start: last + 1,
            peers: self.others().iter().map(|node| (*node, peer(node))).collect(),
            pending: BTreeMap::new(),
            reads: VecDeque::new(),
            probe: 0,
            confirmed: 0,
            outgoing: None,
        });
        self.role = Role::Primary;
        self.leader = Some(self.me);
        self.candidacy = None;
        self.in_sync = true;
        self.attempts = 0;
        self.write(vec![Entry { view: self.view, command: Command::Noop }], effects);
        self.replicate_all(now, effects);
        self.advance(now, effects);
    }

    /// Stops being primary. Logged requests may still take effect.
    pub(super) fn step_down(&mut self, effects: &mut Effects<Self>) {
        let Some(leading) = self.leading.take() else { return };
        for id in leading.pending.into_values() {
            self.respond(id, Err(Refusal::Unknown), effects);
        }
        for (_, id, _) in leading.reads {
            self.respond(id, Err(Refusal::Unavailable), effects);
        }
        self.role = Role::Backup;
        self.leader = None;
    }

    /// Puts a request into the log.
    pub(super) fn propose(&mut self, id: RequestId, request: Request, now: ClockReading, effects: &mut Effects<Self>) {
        let index = self.log.last() + 1;
        match &mut self.leading {
            Some(leading) if leading.pending.len() < self.config.max_pending => leading.pending.insert(index, id),
            _ => return self.respond(id, Err(Refusal::Unavailable), effects),
        };
        let command = Command::Request { request, at: now.wall };
        self.write(vec![Entry { view: self.view, command }], effects);
        self.replicate_all(now, effects);
    }

    /// Serves a read from the applied state. Waits for confirmation from a majority with `vote`, or from all members
    /// with `oracle`. Other modes respond immediately.
    pub(super) fn read(&mut self, id: RequestId, op: Op, now: ClockReading, effects: &mut Effects<Self>) {
        let Some(leading) = &mut self.leading else { return };
        let behind = self.log.applied() < leading.start && self.config.bug != Some(Bug::ReadBeforeApply);
        if behind || leading.reads.len() >= self.config.max_pending {
            return self.respond(id, Err(Refusal::Unavailable), effects);
        }
        if !matches!(self.config.failover, Failover::Vote | Failover::Oracle) {
            let reply = self.log.store().read(&op);
            return self.respond(id, reply.ok_or(Refusal::NotSupported), effects);
        }
        // A probe in flight may have been echoed before this read arrived.
        let joins = self.config.bug == Some(Bug::ReadJoinsRoundUnderWay) && leading.confirmed < leading.probe;
        leading.reads.push_back((leading.probe + u64::from(!joins), id, op));
        self.confirm_reads(now, effects);
    }

    /// Serves the confirmed reads, and sends a probe for the rest unless one is in flight. Reads that arrive meanwhile
    /// share the next probe.
    fn confirm_reads(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let peers_needed = self.config.majority().saturating_sub(1);
        let Some(leading) = &mut self.leading else { return };
        let mut echoed: Vec<u64> = leading.peers.values().map(|peer| peer.probe).collect();
        echoed.sort_unstable_by(|a, b| b.cmp(a));
        // A node without peers needs no confirmation.
        let alone = leading.probe + 1;
        leading.confirmed = match peers_needed.checked_sub(1) {
            _ if self.config.failover == Failover::Oracle => {
                let members = leading.peers.iter().filter(|(node, _)| self.possible_members.contains(node));
                members.map(|(_, peer)| peer.probe).min().unwrap_or(alone)
            }
            Some(at) => echoed.get(at).copied().unwrap_or(0),
            None => alone,
        };
        let mut answered = Vec::new();
        while leading.reads.front().is_some_and(|(probe, ..)| *probe <= leading.confirmed) {
            answered.extend(leading.reads.pop_front());
        }
        let waiting = leading.reads.front().is_some_and(|(probe, ..)| *probe > leading.probe);
        let probe = waiting && leading.confirmed >= leading.probe;
        if probe {
            leading.probe += 1;
        }
        for (_, id, op) in answered {
            let reply = self.log.store().read(&op);
            self.respond(id, reply.ok_or(Refusal::NotSupported), effects);
        }
        if probe {
            self.others().into_iter().for_each(|to| self.heartbeat(to, now, effects));
        }
    }

    /// Handles a backup's `Ack`.
    pub(super) fn on_ack(
        &mut self,
        from: NodeId,
        incarnation: u64,
        matched: u64,
        probe: u64,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let last = self.log.last();
        let Some(peer) = self.peer(from, incarnation, now) else { return };
        if matched > last {
            return;
        }
        peer.probe = peer.probe.max(probe);
        peer.matched = peer.matched.max(matched);
        peer.next = peer.next.max(peer.matched + 1);
        while peer.batches.front().is_some_and(|(_, last)| *last <= peer.matched) {
            peer.batches.pop_front();
        }
        let applied = self.log.applied();
        if let Some(leading) = &mut self.leading
            && let Some(peer) = leading.peers.get_mut(&from)
        {
            if leading.outgoing.as_ref().is_some_and(|(position, _)| peer.matched >= position.index) {
                peer.snapshot = None;
            }
            // Where an active backup may take over alone, it needs every acknowledged write. Until this view has
            // committed, any entry of an earlier view may be one.
            let may_take_over = matches!(self.config.failover, Failover::Fenced | Failover::Oracle);
            let acknowledged = if may_take_over { applied.max(leading.start - 1) } else { applied };
            if matched > 0 && peer.matched >= acknowledged {
                peer.active = true;
            }
        }
        self.advance(now, effects);
        self.confirm_reads(now, effects);
        self.replicate(from, now, effects);
    }

    /// Handles a backup's `Reject`.
    pub(super) fn on_reject(
        &mut self,
        from: NodeId,
        incarnation: u64,
        last: u64,
        reset: bool,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let end = self.log.last();
        let Some(peer) = self.peer(from, incarnation, now) else { return };
        peer.batches.clear();
        if reset {
            peer.matched = 0;
            peer.snapshot.get_or_insert(0);
            self.send_snapshot_chunk(from, now, effects);
        } else {
            peer.snapshot = None;
            peer.next = last.min(end) + 1;
            // Only one batch, because a second one could be rejected too, and so start this again without end.
            self.fill_window(from, 1, now, effects);
        }
    }

    /// Handles a backup's `SnapshotAck`.
    pub(super) fn on_snapshot_ack(
        &mut self,
        from: NodeId,
        incarnation: u64,
        index: u64,
        received: u64,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        if self.peer(from, incarnation, now).is_none() {
            return;
        }
        let Some(leading) = &mut self.leading else { return };
        if leading.outgoing.as_ref().is_none_or(|(position, _)| position.index != index) {
            return;
        }
        if let Some(peer) = leading.peers.get_mut(&from)
            && peer.snapshot.is_some_and(|offset| offset != received)
        {
            peer.snapshot = Some(received);
            self.send_snapshot_chunk(from, now, effects);
        }
    }

    /// Records a response from a backup and returns its progress.
    fn peer(&mut self, node: NodeId, incarnation: u64, now: ClockReading) -> Option<&mut BackupProgress> {
        let peer = self.leading.as_mut()?.peers.get_mut(&node)?;
        peer.incarnation = peer.incarnation.max(incarnation);
        peer.last_heard = now.monotonic;
        Some(peer)
    }

    /// Advances the commit index and applies the newly committed entries.
    pub(super) fn advance(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let Some(leading) = &self.leading else { return };
        let own = if self.bug(Bug::LeaderCountsItselfBeforeDurable) { self.log.last() } else { self.log.durable() };
        let commit = match (self.config.replication, self.config.failover) {
            (Replication::Async, _) => own,
            (Replication::Sync, Failover::Vote) => {
                let mut matched: Vec<u64> = leading.peers.values().map(|peer| peer.matched).collect();
                matched.push(own);
                matched.sort_unstable_by(|a, b| b.cmp(a));
                matched.get(self.commit_quorum(now) - 1).copied().unwrap_or(0)
            }
            (Replication::Sync, _) => {
                leading.peers.values().filter(|peer| peer.active).map(|peer| peer.matched).fold(own, u64::min)
            }
        };
        let asynchronous = self.bug(Bug::AsyncAckDuringViewChange) && commit < leading.start;
        let commit = if asynchronous { own } else { commit };
        if commit >= leading.start {
            self.apply(commit, effects);
        }
    }

    /// The commit quorum size with failover by vote.
    fn commit_quorum(&self, now: ClockReading) -> usize {
        if self.bug(Bug::DeposedPrimaryStillAcks)
            && let Some(leading) = &self.leading
        {
            let timeout = self.config.failover_timeout;
            let heard = |peer: &&BackupProgress| now.monotonic.saturating_sub(peer.last_heard) < timeout;
            return leading.peers.values().filter(heard).count().div_ceil(2) + 1;
        }
        self.config.majority()
    }

    /// Retransmits, sends heartbeats and handles unresponsive backups.
    pub(super) fn primary_tick(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let retransmit_after = self.config.heartbeat * 2;
        for node in self.others() {
            let Some(peer) = self.leading.as_mut().and_then(|leading| leading.peers.get_mut(&node)) else { continue };
            let since = now.monotonic.saturating_sub(peer.sent);
            if since >= retransmit_after
                && let Some((first, _)) = peer.batches.front()
            {
                peer.next = *first;
                peer.batches.clear();
            }
            if peer.snapshot.is_some() {
                if since >= retransmit_after {
                    self.send_snapshot_chunk(node, now, effects);
                }
            } else if !self.replicate(node, now, effects) {
                self.heartbeat(node, now, effects);
            }
        }
        self.drop_silent(now, effects);
        self.advance(now, effects);
    }

    /// Handles timed-out backups according to the failover strategy.
    fn drop_silent(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let timeout = self.config.failover_timeout;
        let Some(leading) = &mut self.leading else { return };
        let silent = |since: Duration| now.monotonic.saturating_sub(since) >= timeout;
        match self.config.failover {
            Failover::Vote if self.config.bug == Some(Bug::DeposedPrimaryStillAcks) => {}
            Failover::Fenced if self.config.bug != Some(Bug::BackupDroppedWithoutFencing) => {
                for (node, peer) in leading.peers.iter_mut() {
                    if peer.active && silent(peer.last_heard) && peer.fencing.is_none_or(silent) {
                        peer.fencing = Some(now.monotonic);
                        effects.push(Effect::Fence { node: *node });
                    }
                }
            }
            Failover::None | Failover::Timeout | Failover::Fenced => {
                for (node, peer) in leading.peers.iter_mut().filter(|(_, peer)| peer.active && silent(peer.last_heard))
                {
                    peer.active = false;
                    observations::emit(observations::DROPPED_BACKUP, format_smolstr!("{node}"), effects);
                }
            }
            Failover::Oracle => {
                let mut members = BTreeSet::from([self.me]);
                for (node, peer) in leading.peers.iter_mut() {
                    if !silent(peer.last_heard) {
                        members.extend(peer.active.then_some(*node));
                    } else if !self.possible_members.contains(node) {
                        peer.active = false;
                    }
                }
                self.propose_members(members, effects);
                self.confirm_reads(now, effects);
            }
            Failover::Vote => {
                let heard = leading.peers.values().filter(|peer| !silent(peer.last_heard)).count();
                if heard + 1 < self.config.majority() {
                    self.step_down(effects);
                    self.reset_failover_deadline(now);
                }
            }
        }
    }

    /// Removes a fenced backup from the active set.
    pub(super) fn drop_fenced_backup(&mut self, node: NodeId, now: ClockReading, effects: &mut Effects<Self>) {
        if let Some(peer) = self.leading.as_mut().and_then(|leading| leading.peers.get_mut(&node)) {
            peer.active = false;
            peer.fencing = None;
            observations::emit(observations::DROPPED_BACKUP, format_smolstr!("{node}"), effects);
        }
        self.advance(now, effects);
    }

    fn replicate_all(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        for node in self.others() {
            self.replicate(node, now, effects);
        }
    }

    /// Sends unsent entries to a backup until its window is full. Returns true if anything was sent.
    fn replicate(&mut self, to: NodeId, now: ClockReading, effects: &mut Effects<Self>) -> bool {
        self.fill_window(to, WINDOW, now, effects)
    }

    fn fill_window(&mut self, to: NodeId, window: usize, now: ClockReading, effects: &mut Effects<Self>) -> bool {
        let mut sent_any = false;
        loop {
            let base = self.log.base().index;
            let Some(peer) = self.leading.as_mut().and_then(|leading| leading.peers.get_mut(&to)) else { break };
            if peer.snapshot.is_some() || peer.batches.len() >= window || peer.next > self.log.last() {
                break;
            }
            if peer.next <= base {
                peer.snapshot = Some(0);
                self.send_snapshot_chunk(to, now, effects);
                return true;
            }
            let first = peer.next;
            let entries = self.log.batch(first, &self.config);
            if entries.is_empty() {
                break;
            }
            let last = first + entries.len() as u64 - 1;
            peer.batches.push_back((first, last));
            peer.next = last + 1;
            self.send_append(to, first, entries, now, effects);
            sent_any = true;
        }
        sent_any
    }

    fn heartbeat(&mut self, to: NodeId, now: ClockReading, effects: &mut Effects<Self>) {
        let Some(peer) = self.leading.as_ref().and_then(|leading| leading.peers.get(&to)) else { return };
        let first = peer.next.max(self.log.base().index + 1);
        self.send_append(to, first, Vec::new(), now, effects);
    }

    fn send_append(
        &mut self,
        to: NodeId,
        first: u64,
        entries: Vec<Entry>,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let view = self.view;
        let last = self.log.last();
        let commit = self.log.applied();
        let previous = Position { view: self.log.view_at(first - 1).unwrap_or(0), index: first - 1 };
        let Some(leading) = &mut self.leading else { return };
        let Some(peer) = leading.peers.get_mut(&to) else { return };
        peer.sent = now.monotonic;
        let incarnation = peer.incarnation;
        let active = peer.active;
        let probe = leading.probe;
        effects.send(to, Message::Append { view, life: incarnation, active, previous, entries, last, commit, probe });
    }

    /// Sends a backup its next snapshot chunk.
    fn send_snapshot_chunk(&mut self, to: NodeId, now: ClockReading, effects: &mut Effects<Self>) {
        let base = self.log.base().index;
        let Some(leading) = &mut self.leading else { return };
        // A snapshot older than the log's base would leave a gap before the retained entries.
        if leading.outgoing.as_ref().is_none_or(|(position, _)| position.index < base) {
            let index = self.log.applied();
            let view = self.log.view_at(index).unwrap_or(0);
            leading.outgoing = Some((Position { view, index }, self.log.store().to_bytes_with(self.config.bug)));
            leading.peers.values_mut().filter_map(|peer| peer.snapshot.as_mut()).for_each(|offset| *offset = 0);
        }
        let Some((position, bytes)) = &leading.outgoing else { return };
        let Some(peer) = leading.peers.get_mut(&to) else { return };
        let offset = peer.snapshot.unwrap_or(0);
        let size = self.config.chunk_bytes(bytes.len());
        let chunk = bytes.iter().skip(usize::try_from(offset).unwrap_or(usize::MAX)).take(size).copied().collect();
        peer.sent = now.monotonic;
        let view = self.view;
        let position = *position;
        let total = bytes.len() as u64;
        effects.send(to, Message::Snapshot { view, position, total, offset, bytes: chunk });
    }
}
