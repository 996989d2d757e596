//! Tests of the lifecycle's decisions, without a driver.

mod read_back;
mod sessions;
mod stages;

use std::time::Duration;

use duress_scheduler::Course;

/// Four nodes of which three serve clients, two client hosts and two slots.
fn course() -> Course {
    Course {
        nodes: ["n1", "n2", "n3", "n4"].map(Into::into).into(),
        asked: 3,
        clients: vec!["c1".into(), "c2".into()],
        concurrency: 2,
        time: secs(60),
        min_time: secs(20),
        recovery: secs(10),
        ..Course::default()
    }
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
