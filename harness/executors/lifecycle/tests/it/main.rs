//! Tests of the lifecycle's decisions, without a driver.

mod read_back;
mod repeats;
mod sessions;
mod stages;

use std::time::Duration;

use duress_scheduler::RunConfig;

/// Four nodes of which three serve clients, two client hosts and two slots.
fn course() -> RunConfig {
    RunConfig {
        nodes: ["n1", "n2", "n3", "n4"].map(Into::into).into(),
        serving_nodes: 3,
        clients: vec!["c1".into(), "c2".into()],
        concurrency: 2,
        time: secs(60),
        min_time: secs(20),
        recovery: secs(10),
        ..RunConfig::default()
    }
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
