//! State transfer between epochs. A node that hears of a later epoch pulls the applied state, in chunks, from any node
//! that has it. No leader is involved, because the later epoch may need this node's vote to elect one.

use std::cmp::Ordering;
use std::sync::Arc;
use std::time::Duration;

use duress_target_api::{ClockReading, Effects, NodeId};

use super::snapshot::MAX_SNAPSHOT_BYTES;
use super::{Message, Paxos};
use crate::observations;
use crate::store::Store;

/// The transfers in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    /// The commit index and encoding of the state being sent, kept until its last chunk has left.
    outgoing: Option<(u64, Vec<u8>)>,
    /// The commit index of the state being received.
    index: u64,
    /// The contiguous bytes received.
    received: Vec<u8>,
    /// The earliest time at which the last request is repeated.
    retry_at: Duration,
}

impl Paxos {
    /// Whether `message` is for this node in its current epoch. If the epochs differ, helps the older side catch up.
    pub(super) fn admit(
        &mut self,
        from: NodeId,
        message: &Message,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) -> bool {
        let Some(ballot) = message.ballot() else { return true };
        let epoch = self.membership.epoch();
        match ballot.epoch().cmp(&epoch) {
            Ordering::Equal => return self.is_member(),
            Ordering::Greater => self.on_new_epoch(from, ballot.epoch(), now, effects),
            Ordering::Less if ballot.node == from => effects.send(from, Message::NewEpoch { epoch }),
            // A late response to one of this node's own ballots.
            Ordering::Less => {}
        }
        false
    }

    pub(super) fn on_new_epoch(&mut self, from: NodeId, epoch: u64, now: ClockReading, effects: &mut Effects<Self>) {
        let due = self.transfer.as_ref().is_none_or(|transfer| now.monotonic >= transfer.retry_at);
        if epoch > self.membership.epoch() && due {
            self.request_chunk(from, now, effects);
        }
    }

    fn request_chunk(&mut self, from: NodeId, now: ClockReading, effects: &mut Effects<Self>) {
        let transfer = self.transfer.get_or_insert_default();
        transfer.retry_at = now.monotonic + self.config.heartbeat;
        effects.send(from, Message::FetchState { index: transfer.index, offset: transfer.received.len() as u64 });
    }

    pub(super) fn on_fetch_state(&mut self, from: NodeId, wanted: u64, offset: u64, effects: &mut Effects<Self>) {
        let outgoing = &mut self.transfer.get_or_insert_default().outgoing;
        let (index, state) =
            outgoing.take().unwrap_or_else(|| (self.store.index(), self.store.to_bytes_with(self.config.bug)));
        let total = state.len() as u64;
        let offset = if wanted == index { offset.min(total) } else { 0 };
        let end = (offset as usize + self.config.chunk_bytes(|| state.len())).min(state.len());
        let bytes = Arc::new(state[offset as usize..end].to_vec());
        effects.send(from, Message::State { index, offset, total, bytes });
        *outgoing = (end < state.len()).then_some((index, state));
    }

    /// Receives a chunk. States with the same commit index are identical, so chunks may come from different nodes.
    pub(super) fn on_state(
        &mut self,
        from: NodeId,
        (index, offset, total): (u64, u64, u64),
        bytes: &[u8],
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let Some(transfer) = self.transfer.as_mut().filter(|_| total <= MAX_SNAPSHOT_BYTES) else { return };
        if offset == 0 && index != transfer.index {
            transfer.index = index;
            transfer.received.clear();
        }
        if (index, offset) != (transfer.index, transfer.received.len() as u64) {
            return;
        }
        transfer.received.extend_from_slice(bytes);
        if (transfer.received.len() as u64) < total {
            return self.request_chunk(from, now, effects);
        }
        let Some(store) = Store::from_bytes(&std::mem::take(&mut transfer.received)) else { return };
        if store.membership().is_some_and(|next| next.epoch() > self.membership.epoch()) {
            self.become_follower(None, now, effects);
            self.store = store;
            observations::emit(observations::INSTALLED_SNAPSHOT, index, effects);
        }
    }
}
