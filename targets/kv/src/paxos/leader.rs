//! The leader: batched phase 2, follower progress, commitment and leadership confirmation.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use duress_target_api::{Effects, NodeId, Reading};

use super::snapshot::Outgoing;
use super::{Grant, Message, Part, Paxos, Reads, Round, Timer, fitting};
use crate::MOST_NODES;
use crate::bugs::Bug;
use crate::store::Command;

/// The maximum number of batches in flight. Two keep the disk and network busy; more would only make batches smaller.
const MAX_BATCHES: usize = 2;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    /// Ordered by node id.
    pub followers: Vec<Follower>,
    /// The last slot of each batch in flight.
    batches: VecDeque<u64>,
    /// Reads may be served once this slot is applied. It covers everything chosen in earlier ballots.
    ready: u64,
    /// The latest round sent for waiting reads.
    read_round: u64,
    pub outgoing: Option<Outgoing>,
}

/// The leader's view of a follower's progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Follower {
    node: NodeId,
    /// The next slot to send.
    pub next: u64,
    /// The follower has every slot up to this one on disk.
    acked: u64,
    /// The latest round that the follower acknowledged.
    acked_round: Round,
    /// Whether the follower has responded in this ballot.
    answered: bool,
    heard: Duration,
    sent: Duration,
    /// The last reported gap, and the time of its last retransmission.
    filled: Option<(u64, Duration)>,
    /// The number of bytes of the outgoing snapshot that the follower has received.
    pub received: u64,
}

impl Leader {
    pub(super) fn follower(&mut self, node: NodeId) -> Option<&mut Follower> {
        self.followers.iter_mut().find(|follower| follower.node == node)
    }
}

impl Paxos {
    /// Becomes leader and proposes the commands recovered in phase 1.
    pub(super) fn lead(&mut self, mut commands: Vec<Command>, now: Reading, effects: &mut Effects<Self>) {
        let next = self.commit() + 1;
        let follower = |node| Follower {
            node,
            next,
            acked: 0,
            acked_round: Round::default(),
            answered: false,
            heard: now.monotonic,
            sent: now.monotonic,
            filled: None,
            received: 0,
        };
        let ready = self.commit() + commands.len() as u64;
        self.leader = Some(self.me);
        self.part = Part::Leader(Leader {
            followers: self.peers().map(follower).collect(),
            batches: VecDeque::new(),
            ready,
            read_round: 0,
            outgoing: None,
        });
        self.dismiss_lost(&commands, effects);
        if commands.is_empty() {
            self.heartbeat(now, effects, |_| true);
        }
        while !commands.is_empty() {
            let rest = commands.split_off(fitting(commands.iter()));
            self.propose(std::mem::replace(&mut commands, rest), now, effects);
        }
        effects.set_timer(Timer::Tick, self.config.heartbeat);
        self.advance(now, effects);
        self.serve_reads(now, effects);
    }

    pub(super) fn next_round(&mut self, now: Reading) -> Round {
        self.round += 1;
        if self.config.reads == Reads::Lease {
            self.grant = Grant { to: Some(self.me), until: now.monotonic + self.config.lease };
        }
        Round { number: self.round, sent: now.monotonic }
    }

    /// Proposes pending requests until `MAX_BATCHES` are in flight.
    pub(super) fn flush(&mut self, now: Reading, effects: &mut Effects<Self>) {
        while let Part::Leader(leader) = &self.part
            && leader.batches.len() < MAX_BATCHES
            && !self.desk.pending.is_empty()
        {
            let at = now.wall;
            let batch = self.desk.next_batch(at);
            self.propose(batch, now, effects);
        }
    }

    /// Phase 2a for the slots after the last.
    fn propose(&mut self, commands: Vec<Command>, now: Reading, effects: &mut Effects<Self>) {
        let commands = Arc::new(commands);
        let first = self.accepted + 1;
        self.accept_new(commands.clone(), effects);
        let (last, ballot, commit) = (self.accepted, self.promised, self.commit());
        let round = self.next_round(now);
        let Part::Leader(leader) = &mut self.part else { return };
        leader.batches.push_back(last);
        for follower in &mut leader.followers {
            // A lagging follower must catch up first. An unresponsive follower gets only heartbeats.
            let silent = now.monotonic.saturating_sub(follower.heard) >= self.config.election_timeout;
            if follower.next == first && !silent {
                follower.next = last + 1;
                follower.sent = now.monotonic;
                let commands = Arc::clone(&commands);
                effects.send(follower.node, Message::Accept { ballot, round, commit, first, commands });
            }
        }
    }

    /// Sends an empty accept to the followers that `to` picks.
    fn heartbeat(&mut self, now: Reading, effects: &mut Effects<Self>, to: impl Fn(&Follower) -> bool) {
        let round = self.next_round(now);
        let (ballot, commit, commands) = (self.promised, self.commit(), Arc::default());
        let Part::Leader(leader) = &mut self.part else { return };
        for follower in leader.followers.iter_mut().filter(|follower| to(follower)) {
            follower.sent = now.monotonic;
            let (first, commands) = (follower.next, Arc::clone(&commands));
            effects.send(follower.node, Message::Accept { ballot, round, commit, first, commands });
        }
    }

    pub(super) fn leader_tick(&mut self, now: Reading, effects: &mut Effects<Self>) {
        let heard = self.by_majority(now.monotonic, |follower| follower.heard);
        if now.monotonic.saturating_sub(heard) >= self.config.election_timeout {
            self.become_follower(None, now, effects);
            return;
        }
        let recent = self.config.heartbeat / 2;
        self.heartbeat(now, effects, |follower| now.monotonic.saturating_sub(follower.sent) >= recent);
        self.forget_outgoing();
        effects.set_timer(Timer::Tick, self.config.heartbeat);
    }

    /// The greatest value that a majority has reached, counting this node as `own`.
    fn by_majority<T: Ord + Copy>(&self, own: T, of: impl Fn(&Follower) -> T) -> T {
        let Part::Leader(leader) = &self.part else { return own };
        // This runs on every acknowledgement and clusters are small, so use a descending insertion sort on the stack.
        let mut values = [own; MOST_NODES];
        for (place, follower) in (1..MOST_NODES).zip(&leader.followers) {
            let (value, mut at) = (of(follower), place);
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
        now: Reading,
        effects: &mut Effects<Self>,
    ) {
        let (base, last) = (self.log.base(), self.log.last());
        let patience = self.config.heartbeat / 4;
        let Some(follower) = self.heard_from(from, round, now) else { return };
        follower.acked = follower.acked.max(through.min(last));
        follower.next = follower.next.max(through.min(last) + 1);
        let has_all_sent = follower.next == through.saturating_add(1);
        // Sending a snapshot does not advance `next`, so the gap remains until the follower has synced the snapshot.
        let gap = missing_from.or((has_all_sent && follower.next <= base).then_some(through));
        let send = match gap {
            Some(slot) => {
                // Several acknowledgements may report the same gap. Retransmit only once.
                let again = follower
                    .filled
                    .is_none_or(|(filled, at)| filled != slot || now.monotonic.saturating_sub(at) >= patience);
                if again {
                    follower.filled = Some((slot, now.monotonic));
                    follower.next = slot.min(last) + 1;
                }
                again
            }
            None => has_all_sent,
        };
        if send {
            self.send_next(from, now, effects);
        }
        self.advance(now, effects);
        self.serve_reads(now, effects);
    }

    /// Records a follower's acknowledgement of `round`.
    pub(super) fn heard_from(&mut self, from: NodeId, round: Round, now: Reading) -> Option<&mut Follower> {
        let Part::Leader(leader) = &mut self.part else { return None };
        let follower = leader.follower(from)?;
        follower.heard = now.monotonic;
        follower.acked_round = follower.acked_round.max(round);
        follower.answered = true;
        Some(follower)
    }

    /// Sends a follower the next message's worth of missing entries.
    pub(super) fn send_next(&mut self, to: NodeId, now: Reading, effects: &mut Effects<Self>) {
        let Part::Leader(leader) = &mut self.part else { return };
        let Some(next) = leader.follower(to).map(|follower| follower.next) else { return };
        if next <= self.log.base() {
            self.send_snapshot(to, now, effects);
            return;
        }
        if next > self.log.last() {
            return;
        }
        let commands = Arc::new(self.log.chunk(next));
        let round = self.next_round(now);
        let (ballot, commit) = (self.promised, self.commit());
        let Part::Leader(leader) = &mut self.part else { return };
        if let Some(follower) = leader.follower(to) {
            follower.next = next + commands.len() as u64;
            follower.sent = now.monotonic;
            effects.send(to, Message::Accept { ballot, round, commit, first: next, commands });
        }
    }

    /// Applies the entries accepted by a majority, then proposes pending requests.
    pub(super) fn advance(&mut self, now: Reading, effects: &mut Effects<Self>) {
        if self.log.last() > self.commit() {
            let chosen = self.by_majority(self.synced, |follower| follower.acked);
            if chosen > self.commit() {
                self.apply_through(chosen, effects);
            }
        }
        let commit = self.commit();
        let Part::Leader(leader) = &mut self.part else { return };
        while leader.batches.front().is_some_and(|last| *last <= commit) {
            leader.batches.pop_front();
        }
        self.flush(now, effects);
    }

    /// Whether everything chosen in earlier ballots has been applied.
    fn caught_up(&self) -> bool {
        if self.bug(Bug::ReadBeforeApply) {
            return matches!(self.part, Part::Leader(_));
        }
        matches!(&self.part, Part::Leader(leader) if self.commit() >= leader.ready)
    }

    /// Whether reads may be answered from the state at once.
    pub(super) fn holds_lease(&self, now: Reading) -> bool {
        let supported_at = || {
            if self.bug(Bug::LeaseFromOneAnswer)
                && let Part::Leader(leader) = &self.part
            {
                return leader.followers.iter().map(|f| f.answered.then_some(f.acked_round.sent)).max().flatten();
            }
            self.by_majority(Some(now.monotonic), |follower| {
                let from_answer = self.bug(Bug::LeaseCountedFromAnswer);
                let sent = if from_answer { follower.heard } else { follower.acked_round.sent };
                follower.answered.then_some(sent)
            })
        };
        self.config.reads == Reads::Lease
            && self.caught_up()
            && supported_at().is_some_and(|sent| now.monotonic < sent + self.config.usable_lease())
    }

    /// The round that a majority must acknowledge before a new read is served, which is the next round.
    pub(super) fn round_of_reads(&self) -> u64 {
        if self.bug(Bug::ReadJoinsRoundUnderWay)
            && let Part::Leader(leader) = &self.part
            && leader.read_round > self.by_majority(self.round, |follower| follower.acked_round.number)
        {
            return leader.read_round;
        }
        self.round + 1
    }

    /// Serves the confirmed reads, and starts a round for the rest unless one is in flight.
    pub(super) fn serve_reads(&mut self, now: Reading, effects: &mut Effects<Self>) {
        if self.desk.reads.is_empty() || !self.caught_up() {
            return;
        }
        loop {
            let confirmed = self.by_majority(self.round, |follower| follower.acked_round.number);
            self.answer_reads(confirmed, effects);
            // Transactions may have begun.
            self.flush(now, effects);
            let Part::Leader(leader) = &mut self.part else { return };
            if self.desk.reads.is_empty() || leader.read_round > confirmed {
                return;
            }
            // Contacting only the most recently heard quorum halves the messages. If one of its members is down, the
            // next heartbeat reaches the others.
            let mut heard: Vec<(Duration, NodeId)> =
                leader.followers.iter().map(|follower| (follower.heard, follower.node)).collect();
            heard.sort_unstable_by(|a, b| b.cmp(a));
            let enough = usize::from(self.config.nodes) / 2;
            let least = heard.get(enough.wrapping_sub(1)).copied();
            leader.read_round = self.round + 1;
            let followers: Vec<NodeId> =
                heard.iter().filter(|one| Some(**one) >= least).map(|(_, node)| *node).collect();
            self.ask(&followers, now, effects);
            if enough > 0 {
                return;
            }
        }
    }

    fn ask(&mut self, followers: &[NodeId], now: Reading, effects: &mut Effects<Self>) {
        let round = self.next_round(now);
        let (ballot, commit, commands) = (self.promised, self.commit(), Arc::default());
        let Part::Leader(leader) = &mut self.part else { return };
        for node in followers {
            if let Some(follower) = leader.follower(*node) {
                let (first, commands) = (follower.next, Arc::clone(&commands));
                effects.send(*node, Message::Accept { ballot, round, commit, first, commands });
            }
        }
    }
}
