//! Clients who wait for a decision.

use std::time::Duration;

use duress_target_api::RequestId;

use crate::api::Thing;

/// In the order in which they asked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Waiting(Vec<(RequestId, Thing, Duration)>);

impl Waiting {
    /// Somebody wants to know what was decided about a thing, until then.
    pub(crate) fn add(&mut self, id: RequestId, thing: &Thing, until: Duration) {
        self.0.push((id, thing.clone(), until));
    }

    /// Takes those who want to know of a thing.
    pub(crate) fn of(&mut self, thing: &Thing) -> Vec<RequestId> {
        self.take(|(_, other, _)| other == thing)
    }

    /// Takes those who have waited long enough.
    pub(crate) fn over(&mut self, at: Duration) -> Vec<RequestId> {
        self.take(|(.., until)| *until <= at)
    }

    fn take(&mut self, which: impl Fn(&(RequestId, Thing, Duration)) -> bool) -> Vec<RequestId> {
        let taken = self.0.iter().filter(|one| which(one)).map(|(id, ..)| *id).collect();
        self.0.retain(|one| !which(one));
        taken
    }
}
