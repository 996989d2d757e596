//! Client sessions, which deduplicate retries by caching the result of each client's last request.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Outcome;
use crate::api::{ClientId, Refusal};

/// The maximum number of sessions. The least recently active is evicted, at the same index on every replica.
pub const MAX_CLIENTS: usize = 4096;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Sessions {
    clients: BTreeMap<ClientId, Session>,
    /// The clients by the index of their last request, which is the eviction order.
    oldest: BTreeMap<u64, ClientId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Session {
    sequence: u64,
    index: u64,
    outcome: Outcome,
}

impl Sessions {
    pub(super) fn cached_outcome(&self, client: ClientId, sequence: u64) -> Option<Outcome> {
        let session = self.clients.get(&client)?;
        match sequence.cmp(&session.sequence) {
            std::cmp::Ordering::Less => Some(Err(Refusal::Superseded)),
            std::cmp::Ordering::Equal => Some(session.outcome.clone()),
            std::cmp::Ordering::Greater => None,
        }
    }

    pub(super) fn record(&mut self, client: ClientId, sequence: u64, index: u64, outcome: Outcome) {
        if let Some(previous) = self.clients.insert(client, Session { sequence, index, outcome }) {
            self.oldest.remove(&previous.index);
        }
        self.oldest.insert(index, client);
        if self.clients.len() > MAX_CLIENTS
            && let Some((_, evicted)) = self.oldest.pop_first()
        {
            self.clients.remove(&evicted);
        }
    }
}
