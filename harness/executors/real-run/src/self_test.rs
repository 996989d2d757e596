//! Tests the client of a user's system before the workload starts. [`closing`] tests every target again at the end.
//!
//! A client that misreads replies makes a healthy system look broken. One sequential pass over the declared
//! operations, without faults or concurrency, exposes such a client. It also fails on a server that is wrong
//! without any fault, and only the user can tell the two apart.

pub(crate) mod closing;
mod diagnosis;
mod first_update;
mod leases;
mod register;
mod scratch;

use std::sync::Arc;

use crate::clients::{Clients, SharedGenerator};
use crate::tasks::boxed;
use crate::{RunError, SelfTest};

impl SelfTest {
    /// # Errors
    /// [`RunError::SelfTest`], with the requests and replies, if the client or the server is definitely wrong.
    pub(crate) async fn run(self, clients: &Arc<Clients>, generator: &SharedGenerator) -> Result<(), RunError> {
        match self {
            SelfTest::Register(test) => scratch::run(clients, |pass| boxed(test.sequence(pass))).await,
            SelfTest::Lock(lease, is_fenced) => {
                scratch::run(clients, |pass| boxed(leases::lock(pass, lease, is_fenced))).await
            }
            SelfTest::Lease(lease, attaches) => {
                scratch::run(clients, |pass| boxed(leases::lease(pass, lease, attaches))).await
            }
            SelfTest::FirstUpdate(test) => test.run(clients, generator).await,
        }
    }
}
