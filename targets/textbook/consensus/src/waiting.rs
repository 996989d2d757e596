//! Client requests waiting for a decision.

use std::time::Duration;

use duress_target_api::RequestId;

use crate::api::Thing;

/// Waiting requests in arrival order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Waiting(Vec<(RequestId, Thing, Duration)>);

impl Waiting {
    /// Adds a request that waits for the decision of `instance` until `deadline`.
    pub(crate) fn add(&mut self, id: RequestId, thing: &Thing, until: Duration) {
        self.0.push((id, thing.clone(), until));
    }

    /// Removes and returns the requests for `instance`.
    pub(crate) fn of(&mut self, thing: &Thing) -> Vec<RequestId> {
        self.take(|(_, other, _)| other == thing)
    }

    /// Removes and returns the expired requests.
    pub(crate) fn over(&mut self, at: Duration) -> Vec<RequestId> {
        self.take(|(.., until)| *until <= at)
    }

    fn take(&mut self, which: impl Fn(&(RequestId, Thing, Duration)) -> bool) -> Vec<RequestId> {
        let taken = self.0.iter().filter(|one| which(one)).map(|(id, ..)| *id).collect();
        self.0.retain(|one| !which(one));
        taken
    }
}
