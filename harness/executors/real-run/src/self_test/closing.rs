//! Drives the [`ClosingTest`] on real processes.

use std::sync::atomic::Ordering;

use duress_core::history::TypedFact;
use duress_lifecycle::{ClosingTest, Request};
use duress_scheduler::RunConfig;
use tokio::time::{Instant, sleep};

use crate::clients::{Clients, SharedGenerator};

/// Runs the test and records its result. `origin` is the lifecycle's time zero.
pub(crate) async fn run(
    clients: &Clients,
    generator: &SharedGenerator,
    config: &RunConfig,
    is_current: bool,
    origin: Instant,
) {
    let cluster = &clients.cluster;
    let working = std::mem::take(&mut *clients.working.lock());
    cluster.is_closing.store(true, Ordering::SeqCst);
    let mut test = ClosingTest::new(working, is_current, config, &mut clients.sessions(), origin.elapsed());
    loop {
        let Some(Request { mut session, op }) = test.next(&mut **generator.lock(), origin.elapsed()) else { break };
        cluster.members.avoid_non_members(&mut session);
        let completion = clients.call(&mut session, op).await;
        clients.sessions().renew_if_indeterminate(&mut session, completion.outcome);
        let pause = test.completed(session, &completion, &mut **generator.lock(), origin.elapsed());
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
    for unproven in test.finish() {
        cluster.recorder.record(unproven.about(&cluster.client_hosts.names[0]));
    }
}
