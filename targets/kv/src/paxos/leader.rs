//! The leader: batched phase 2, follower progress, commitment and leadership confirmation.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use duress_target_api::{ClockReading, Effects, NodeId};

use super::snapshot::OutgoingSnapshot;
use super::{LeaseGrant, Message, Paxos, Reads, RoleState, Round, Timer, count_fitting};
use crate::MAX_NODES;
use crate::bugs::Bug;
use crate::store::Command;

/// The maximum number of batches in flight. Two keep the disk and network busy; more would only make batches smaller.
const MAX_BATCHES: usize = 2;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    /// Ordered by node id.
    pub followers: Vec<FollowerProgress>,
    /// The last slot of each batch in flight.
    batches: VecDeque<u64>,
    /// Reads may be served once this slot is applied. It covers everything chosen in earlier ballots.
    ready: u64,
    /// The latest round sent for waiting reads.
    read_round: u64,
    /// The slot of the proposed stop sign, after which nothing may be proposed.
    pub stop: Option<u64>,
    pub outgoing: Option<OutgoingSnapshot>,
}

/// The leader's view of a follower's progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FollowerProgress {
    node: NodeId,
    /// The next slot to send.
    pub next: u64,
    /// The follower has every slot up to this one on disk.
    acked: u64,
    /// The latest round that the follower acknowledged.
    acked_round: Round,
    /// Whether the follower has responded in this ballot.
    answered: bool,
    last_heard: Duration,
    sent: Duration,
    /// The last reported gap, and the time of its last retransmission.
    filled: Option<(u64, Duration)>,
    /// The number of bytes of the outgoing snapshot that the follower has received.
    pub received: u64,
}

impl Leader {
    pub(super) fn follower(&mut self, node: NodeId) -> Option<&mut FollowerProgress> {
        self.followers.iter_mut().find(|follower| follower.node == node)
    }
}

impl Paxos {
    /// Becomes leader and proposes the commands recovered in phase 1.
    pub(super) fn become_leader(&mut self, mut commands: Vec<Command>, now: ClockReading, effects: &mut Effects<Self>) {
        let next = self.commit() + 1;
        let follower = |node| FollowerProgress {
            node,
            next,
            acked: 0,
            acked_round: Round::default(),
            answered: false,
            last_heard: now.monotonic,
            sent: now.monotonic,
            filled: None,
            received: 0,
        };
        let ready = self.commit() + commands.len() as u64;
        self.leader = Some(self.me);
        self.state = RoleState::Leader(Leader {
            followers: self.peers().map(follower).collect(),
            batches: VecDeque::new(),
            ready,
            read_round: 0,
            stop: None,
            outgoing: None,
        });
        self.abort_lost_requests(&commands, effects);
        if commands.is_empty() {
            self.heartbeat(now, effects, |_| true);
        }
        while !commands.is_empty() {
            let rest = commands.split_off(count_fitting(commands.iter(), self.config.message_bytes));
            self.propose(std::mem::replace(&mut commands, rest), now, effects);
        }
        effects.set_timer(Timer::Tick, self.config.heartbeat);
        self.advance(now, effects);
        self.advance_reads(now, effects);
    }

    pub(super) fn next_round(&mut self, now: ClockReading) -> Round {
        self.round += 1;
        if self.config.reads == Reads::Lease {
            self.grant = LeaseGrant { to: Some(self.me), until: now.monotonic + self.config.lease };
        }
        Round { number: self.round, sent: now.monotonic }
    }

    /// Proposes pending requests until `MAX_BATCHES` are in flight.
    pub(super) fn flush(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        while let RoleState::Leader(leader) = &self.state
            && leader.batches.len() < MAX_BATCHES
            && leader.stop.is_none()
            && !self.requests.pending.is_empty()
        {
            if let Some((request, change)) = self.requests.next_change() {
                self.propose_change(request, change, now, effects);
                continue;
            }
            let at = now.wall;
            let batch = self.requests.next_batch(at, &self.config);
            self.propose(batch, now, effects);
        }
    }

    /// Phase 2a for the slots after the last.
    pub(super) fn propose(&mut self, commands: Vec<Command>, now: ClockReading, effects: &mut Effects<Self>) {
        let commands = Arc::new(commands);
        let first = self.accepted + 1;
        self.accept_new(commands.clone(), effects);
        let last = self.accepted;
        let ballot = self.promised;
        let commit = self.commit();
        let round = self.next_round(now);
        let RoleState::Leader(leader) = &mut self.state else { return };
        leader.batches.push_back(last);
        leader.stop = commands.last().is_some_and(Command::is_stop_sign).then_some(last);
        for follower in &mut leader.followers {
            // A lagging follower must catch up first. An unresponsive follower gets only heartbeats.
            let silent = now.monotonic.saturating_sub(follower.last_heard) >= self.config.election_timeout;
            if follower.next == first && !silent {
                follower.next = last + 1;
                follower.sent = now.monotonic;
                let commands = Arc::clone(&commands);
                effects.send(follower.node, Message::Accept { ballot, round, commit, first, commands });
            }
        }
    }

    /// The last slot proposed in this ballot. After a stop sign, the log may still hold entries of earlier ballots.
    fn last_proposed(&self) -> u64 {
        match &self.state {
            RoleState::Leader(Leader { stop: Some(stop), .. }) => *stop,
            _ => self.log.last(),
        }
    }

    /// Sends an empty accept to the followers that `to` picks.
    pub(super) fn heartbeat(
        &mut self,
        now: ClockReading,
        effects: &mut Effects<Self>,
        to: impl Fn(&FollowerProgress) -> bool,
    ) {
        let round = self.next_round(now);
        let ballot = self.promised;
        let commit = self.commit();
        let commands = Arc::default();
        let RoleState::Leader(leader) = &mut self.state else { return };
        for follower in leader.followers.iter_mut().filter(|follower| to(follower)) {
            follower.sent = now.monotonic;
            let first = follower.next;
            let commands = Arc::clone(&commands);
            effects.send(follower.node, Message::Accept { ballot, round, commit, first, commands });
        }
    }

    pub(super) fn leader_tick(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let last_heard = self.quorum_value(now.monotonic, |follower| follower.last_heard);
        if now.monotonic.saturating_sub(last_heard) >= self.config.election_timeout {
            self.become_follower(None, now, effects);
            return;
        }
        let recent = self.config.heartbeat / 2;
        self.heartbeat(now, effects, |follower| now.monotonic.saturating_sub(follower.sent) >= recent);
        self.drop_unused_snapshot();
        effects.set_timer(Timer::Tick, self.config.heartbeat);
    }

    /// The greatest value that a majority has reached, counting this node as `own`.
    fn quorum_value<T: Ord + Copy>(&self, own: T, value_of: impl Fn(&FollowerProgress) -> T) -> T {
        let RoleState::Leader(leader) = &self.state else { return own };
        // This runs on every acknowledgement and clusters are small, so use a descending insertion sort on the stack.
        let mut values = [own; MAX_NODES];
        for (index, follower) in (1..MAX_NODES).zip(&leader.followers) {
            let value = value_of(follower);
            let mut at = index;
            while at > 0 && values[at - 1] < value {
                values[at] = values[at - 1];
                at -= 1;
            }
            values[at] = value;
        }
        values[self.majority() - 1]
    }

    pub(super) fn on_accepted(
        &mut self,
        from: NodeId,
        round: Round,
        through: u64,
        missing_from: Option<u64>,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let base = self.log.base();
        let last = self.last_proposed();
        let retransmit_interval = self.config.heartbeat / 4;
        let Some(follower) = self.record_ack(from, round, now) else { return };
        follower.acked = follower.acked.max(through.min(last));
        follower.next = follower.next.max(through.min(last) + 1);
        let has_all_sent = follower.next == through.saturating_add(1);
        // Sending a snapshot does not advance `next`, so the gap remains until the follower has synced the snapshot.
        let gap = missing_from.or((has_all_sent && follower.next <= base).then_some(through));
        let send = match gap {
            Some(slot) => {
                // Several acknowledgements may report the same gap. Retransmit only once.
                let retransmit = follower.filled.is_none_or(|(filled, at)| {
                    filled != slot || now.monotonic.saturating_sub(at) >= retransmit_interval
                });
                if retransmit {
                    follower.filled = Some((slot, now.monotonic));
                    follower.next = slot.min(last) + 1;
                }
                retransmit
            }
            None => has_all_sent,
        };
        if send {
            self.send_next(from, now, effects);
        }
        self.advance(now, effects);
        self.advance_reads(now, effects);
    }

    /// Records a follower's acknowledgement of `round`.
    pub(super) fn record_ack(
        &mut self,
        from: NodeId,
        round: Round,
        now: ClockReading,
    ) -> Option<&mut FollowerProgress> {
        let RoleState::Leader(leader) = &mut self.state else { return None };
        let follower = leader.follower(from)?;
        follower.last_heard = now.monotonic;
        follower.acked_round = follower.acked_round.max(round);
        follower.answered = true;
        Some(follower)
    }

    /// Sends a follower the next message's worth of missing entries.
    pub(super) fn send_next(&mut self, to: NodeId, now: ClockReading, effects: &mut Effects<Self>) {
        let RoleState::Leader(leader) = &mut self.state else { return };
        let Some(next) = leader.follower(to).map(|follower| follower.next) else { return };
        if next <= self.log.base() {
            self.send_snapshot(to, now, effects);
            return;
        }
        if next > self.last_proposed() {
            return;
        }
        let commands = Arc::new(self.log.chunk(next, self.last_proposed(), &self.config));
        let round = self.next_round(now);
        let ballot = self.promised;
        let commit = self.commit();
        let RoleState::Leader(leader) = &mut self.state else { return };
        if let Some(follower) = leader.follower(to) {
            follower.next = next + commands.len() as u64;
            follower.sent = now.monotonic;
            effects.send(to, Message::Accept { ballot, round, commit, first: next, commands });
        }
    }

    /// Applies the entries accepted by a majority, then proposes pending requests.
    pub(super) fn advance(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        if self.log.last() > self.commit() {
            let chosen = self.quorum_value(self.synced, |follower| follower.acked);
            if chosen > self.commit() {
                self.apply_through(chosen, effects);
            }
        }
        let commit = self.commit();
        let RoleState::Leader(leader) = &mut self.state else { return };
        while leader.batches.front().is_some_and(|last| *last <= commit) {
            leader.batches.pop_front();
        }
        self.flush(now, effects);
    }

    /// Whether everything chosen in earlier ballots has been applied, and the epoch has not ended.
    fn is_caught_up(&self) -> bool {
        if self.bug(Bug::ReadBeforeApply) {
            return matches!(self.state, RoleState::Leader(_));
        }
        matches!(&self.state, RoleState::Leader(leader) if self.commit() >= leader.ready)
            && self.next_membership().is_none()
    }

    /// Whether reads may be answered from the state at once.
    pub(super) fn holds_lease(&self, now: ClockReading) -> bool {
        let supported_at = || {
            if self.bug(Bug::LeaseFromOneAnswer)
                && let RoleState::Leader(leader) = &self.state
            {
                return leader.followers.iter().map(|f| f.answered.then_some(f.acked_round.sent)).max().flatten();
            }
            self.quorum_value(Some(now.monotonic), |follower| {
                let from_reply = self.bug(Bug::LeaseCountedFromAnswer);
                let sent = if from_reply { follower.last_heard } else { follower.acked_round.sent };
                follower.answered.then_some(sent)
            })
        };
        self.config.reads == Reads::Lease
            && self.is_caught_up()
            && supported_at().is_some_and(|sent| now.monotonic < sent + self.config.usable_lease())
    }

    /// The round that a majority must acknowledge before a new read is served, which is the next round.
    pub(super) fn next_read_round(&self) -> u64 {
        if self.bug(Bug::ReadJoinsRoundUnderWay)
            && let RoleState::Leader(leader) = &self.state
            && leader.read_round > self.quorum_value(self.round, |follower| follower.acked_round.number)
        {
            return leader.read_round;
        }
        self.round + 1
    }

    /// Serves the confirmed reads, and starts a round for the rest unless one is in flight.
    pub(super) fn advance_reads(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        if self.requests.reads.is_empty() || !self.is_caught_up() {
            return;
        }
        loop {
            let confirmed = self.quorum_value(self.round, |follower| follower.acked_round.number);
            self.serve_reads(confirmed, effects);
            // Transactions may have begun.
            self.flush(now, effects);
            let RoleState::Leader(leader) = &mut self.state else { return };
            if self.requests.reads.is_empty() || leader.read_round > confirmed {
                return;
            }
            // Contacting only the most recently heard quorum halves the messages. If one of its members is down, the
            // next heartbeat reaches the others.
            let mut last_heard: Vec<(Duration, NodeId)> =
                leader.followers.iter().map(|follower| (follower.last_heard, follower.node)).collect();
            last_heard.sort_unstable_by(|a, b| b.cmp(a));
            let enough = self.membership.members().count() / 2;
            let least = last_heard.get(enough.wrapping_sub(1)).copied();
            leader.read_round = self.round + 1;
            let followers: Vec<NodeId> =
                last_heard.iter().filter(|one| Some(**one) >= least).map(|(_, node)| *node).collect();
            self.send_read_probe(&followers, now, effects);
            if enough > 0 {
                return;
            }
        }
    }

    fn send_read_probe(&mut self, followers: &[NodeId], now: ClockReading, effects: &mut Effects<Self>) {
        let round = self.next_round(now);
        let ballot = self.promised;
        let commit = self.commit();
        let commands = Arc::default();
        let RoleState::Leader(leader) = &mut self.state else { return };
        for node in followers {
            if let Some(follower) = leader.follower(*node) {
                let first = follower.next;
                let commands = Arc::clone(&commands);
                effects.send(*node, Message::Accept { ballot, round, commit, first, commands });
            }
        }
    }
}
