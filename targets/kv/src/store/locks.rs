//! Locks with leases that expire by replicated time.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Outcome;
use crate::api::{ClientId, LockName, Refusal, Reply, Token};

/// The default for the maximum assumed offset between two leaders' wall clocks.
pub const MAX_CLOCK_OFFSET: Duration = Duration::from_millis(25);

/// The locks that are held or have expired without being released.
///
/// All locks share one token counter, so tokens keep increasing even though released locks are deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Locks {
    granted: u64,
    holders: BTreeMap<LockName, Holder>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Holder {
    client: ClientId,
    token: Token,
    /// The lease's expiry in replicated time.
    until: Duration,
}

impl Locks {
    /// Grants a lock that is free. Locks are not reentrant.
    ///
    /// A lease may start on a clock that is behind and expire on one that is ahead, so the lock stays unavailable for
    /// `max_offset` longer. Gray and Cheriton, "Leases" (1989), apply the margin at the holder instead.
    pub(super) fn acquire(
        &mut self,
        lock: &LockName,
        client: ClientId,
        lease: Duration,
        time: Duration,
        max_offset: Duration,
    ) -> Outcome {
        if self.holders.get(lock).is_some_and(|holder| time < holder.until.saturating_add(max_offset)) {
            return Err(Refusal::LockHeld);
        }
        self.granted += 1;
        let token = Token(self.granted);
        self.holders.insert(lock.clone(), Holder { client, token, until: time.saturating_add(lease) });
        Ok(Reply::Granted(token))
    }

    pub(super) fn renew(
        &mut self,
        lock: &LockName,
        client: ClientId,
        token: Token,
        lease: Duration,
        time: Duration,
    ) -> Outcome {
        // The client relies on its longest lease, and may not learn whether this renewal took effect.
        let holder = self.holder(lock, client, token, time)?;
        holder.until = holder.until.max(time.saturating_add(lease));
        Ok(Reply::Done)
    }

    pub(super) fn release(&mut self, lock: &LockName, client: ClientId, token: Token, time: Duration) -> Outcome {
        self.holder(lock, client, token, time)?;
        self.holders.remove(lock);
        Ok(Reply::Done)
    }

    /// [`renew`](Self::renew) without the holder check, for
    /// [`Bug::LeaseRenewedAfterExpiry`](crate::bugs::Bug::LeaseRenewedAfterExpiry).
    pub(super) fn renew_unchecked(&mut self, lock: &LockName, lease: Duration, time: Duration) -> Outcome {
        self.holders.get_mut(lock).ok_or(Refusal::NotHolder)?.until = time.saturating_add(lease);
        Ok(Reply::Done)
    }

    /// [`release`](Self::release) without the holder check, for
    /// [`Bug::LockReleasedByStaleHolder`](crate::bugs::Bug::LockReleasedByStaleHolder).
    pub(super) fn release_unchecked(&mut self, lock: &LockName) -> Outcome {
        self.holders.remove(lock).map(|_| Reply::Done).ok_or(Refusal::NotHolder)
    }

    /// A copy with the token counter reset, for [`Bug::FencingTokenReused`](crate::bugs::Bug::FencingTokenReused).
    pub(super) fn without_tokens(&self) -> Locks {
        Locks { granted: 0, holders: self.holders.clone() }
    }

    fn holder(
        &mut self,
        lock: &LockName,
        client: ClientId,
        token: Token,
        time: Duration,
    ) -> Result<&mut Holder, Refusal> {
        let holds = |holder: &&mut Holder| holder.client == client && holder.token == token && time < holder.until;
        self.holders.get_mut(lock).filter(holds).ok_or(Refusal::NotHolder)
    }
}
