//! Tests the client of the `watch` workload: a subscriber must receive the value of a write.

use std::time::Duration;

use duress_core::history::Value;
use tokio::time::{Instant, sleep};

use super::scratch::{Pass, PassFailure, RETRY_DELAY};

/// The workload numbers its subscribers from 0.
const FIRST_SUBSCRIBER: u64 = 1 << 30;
/// It cannot be mistaken for an early revision or a count.
const VALUE: i64 = 7_171;
const WAIT_MS: u64 = 20;

pub(super) async fn watch(pass: &mut Pass<'_>, max_lag: Duration) -> Result<(), PassFailure> {
    let fields = [("from", 1), ("subscriber", FIRST_SUBSCRIBER + pass.attempt as u64), ("wait-ms", WAIT_MS)];
    let poll = Value::record(fields.map(|(name, number)| (name, number.into())));
    pass.require("watch", poll.clone()).await?;
    pass.require("write", VALUE.into()).await?;
    let began = Instant::now();
    loop {
        let batch = pass.require("watch", poll.clone()).await?;
        let events = batch.get("events").and_then(Value::as_sequence).unwrap_or_default();
        let values: Vec<&Value> = events.iter().filter_map(|event| event.as_sequence()?.last()).collect();
        match values.first() {
            _ if values.contains(&&VALUE.into()) => return Ok(()),
            Some(other) => return Err(PassFailure::Wrong(format!("`watch` returned {other} for a write of {VALUE}"))),
            None if batch.get("compacted").is_some_and(|revision| !revision.is_nil()) => {
                return Err(PassFailure::Inconclusive);
            }
            None if began.elapsed() > max_lag => {
                return Err(PassFailure::Wrong(format!(
                    "`watch` did not show an acknowledged `write` within {max_lag:?}"
                )));
            }
            None => pass.transcript.pop(),
        };
        sleep(RETRY_DELAY).await;
    }
}
