//! Chunked snapshot transfer to followers that need compacted entries.

use std::sync::Arc;

use duress_target_api::{ClockReading, Effects, NodeId};

use super::{Message, Paxos, RoleState, Round};
use crate::bugs::Bug;
use crate::observations;
use crate::store::Store;

/// The maximum snapshot size.
pub(super) const MAX_SNAPSHOT_BYTES: u64 = 1 << 32;

/// The snapshot that the leader is sending. Its index stays fixed until every follower has it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OutgoingSnapshot {
    index: u64,
    bytes: Arc<Vec<u8>>,
}

/// A partially received snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IncomingSnapshot {
    index: u64,
    bytes: Vec<u8>,
}

impl Paxos {
    pub(super) fn send_snapshot(&mut self, to: NodeId, now: ClockReading, effects: &mut Effects<Self>) {
        let base = self.log.base();
        let index = self.commit();
        let ballot = self.promised;
        let round = self.next_round(now);
        let RoleState::Leader(leader) = &mut self.state else { return };
        if leader.outgoing.as_ref().is_none_or(|outgoing| outgoing.index < base) {
            leader.outgoing =
                Some(OutgoingSnapshot { index, bytes: Arc::new(self.store.to_bytes_with(self.config.bug)) });
            leader.followers.iter_mut().for_each(|follower| follower.received = 0);
        }
        let Some(received) = leader.follower(to).map(|follower| follower.received) else { return };
        let Some(outgoing) = &leader.outgoing else { return };
        let from = usize::try_from(received).unwrap_or(usize::MAX).min(outgoing.bytes.len());
        let to_end = (from + self.config.chunk_bytes(|| outgoing.bytes.len())).min(outgoing.bytes.len());
        let bytes = Arc::new(outgoing.bytes[from..to_end].to_vec());
        let index = outgoing.index;
        let offset = from as u64;
        let total = outgoing.bytes.len() as u64;
        effects.send(to, Message::Snapshot { ballot, round, index, offset, total, bytes });
    }

    pub(super) fn on_snapshot_received(
        &mut self,
        from: NodeId,
        round: Round,
        index: u64,
        received: u64,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        if self.record_ack(from, round, now).is_none() {
            return;
        }
        let base = self.log.base();
        let RoleState::Leader(leader) = &mut self.state else { return };
        let sending = leader.outgoing.as_ref().is_some_and(|outgoing| outgoing.index == index);
        if let Some(follower) = leader.follower(from)
            && sending
            && follower.next <= base
            && follower.received != received
        {
            follower.received = received;
            self.send_snapshot(from, now, effects);
        }
    }

    /// Drops the snapshot once no follower needs it.
    pub(super) fn drop_unused_snapshot(&mut self) {
        let base = self.log.base();
        if let RoleState::Leader(leader) = &mut self.state
            && leader.followers.iter().all(|follower| follower.next > base)
        {
            leader.outgoing = None;
        }
    }

    pub(super) fn on_snapshot(
        &mut self,
        index: u64,
        offset: u64,
        total: u64,
        bytes: &[u8],
        effects: &mut Effects<Self>,
    ) {
        if (index <= self.commit() && !self.bug(Bug::CommitIndexRegresses)) || total > MAX_SNAPSHOT_BYTES {
            self.incoming = None;
            return self.ack_leader(effects);
        }
        if self.incoming.as_ref().is_none_or(|incoming| incoming.index != index) {
            self.incoming = Some(IncomingSnapshot { index, bytes: Vec::new() });
        }
        let Some(incoming) = &mut self.incoming else { return };
        if incoming.bytes.len() as u64 == offset && offset.saturating_add(bytes.len() as u64) <= total {
            incoming.bytes.extend_from_slice(bytes);
        }
        let received = incoming.bytes.len() as u64;
        if received == total {
            let store = self.incoming.take().and_then(|incoming| Store::from_bytes(&incoming.bytes));
            if let Some(store) = store.filter(|store| store.index() == index) {
                self.install(store, effects);
            }
            self.ack_leader(effects);
        } else if let Some(leader) = self.leader
            && self.promise_position <= self.journal.durable_position()
        {
            let ballot = self.promised;
            let round = self.last_round;
            effects.send(leader, Message::SnapshotReceived { ballot, round, index, received });
        }
    }

    /// Installs a snapshot that is ahead of the local state.
    fn install(&mut self, store: Store, effects: &mut Effects<Self>) {
        self.store = store;
        let index = self.commit();
        self.log.compact_through(index);
        self.accepted = self.accepted.max(index);
        self.has_gap = false;
        observations::emit(observations::INSTALLED_SNAPSHOT, index, effects);
        self.write_snapshot(effects);
        self.syncing.push_back((self.journal.written(), self.accepted));
    }
}
