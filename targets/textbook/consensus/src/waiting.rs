//! Client requests waiting for a decision.

use std::time::Duration;

use duress_target_api::RequestId;

use crate::api::InstanceId;

/// Waiting requests in arrival order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct DecisionWaiters(Vec<(RequestId, InstanceId, Duration)>);

impl DecisionWaiters {
    /// Adds a request that waits for the decision of `instance` until `deadline`.
    pub(crate) fn add(&mut self, id: RequestId, instance: &InstanceId, deadline: Duration) {
        self.0.push((id, instance.clone(), deadline));
    }

    /// Removes and returns the requests for `instance`.
    pub(crate) fn take_for(&mut self, instance: &InstanceId) -> Vec<RequestId> {
        self.take(|(_, other, _)| other == instance)
    }

    /// Removes and returns the expired requests.
    pub(crate) fn take_expired(&mut self, at: Duration) -> Vec<RequestId> {
        self.take(|(.., deadline)| *deadline <= at)
    }

    fn take(&mut self, predicate: impl Fn(&(RequestId, InstanceId, Duration)) -> bool) -> Vec<RequestId> {
        let taken = self.0.iter().filter(|waiter| predicate(waiter)).map(|(id, ..)| *id).collect();
        self.0.retain(|waiter| !predicate(waiter));
        taken
    }
}
