//! Tests the client of a change feed: a subscriber must receive some write. Lost events are for the checker to find.

use duress_core::history::{Function, Outcome, Value};
use tokio::time::{Instant, sleep};

use super::{MAX_OPERATIONS, MAX_PAUSE, Trial};
use crate::RunError;

impl Trial<'_> {
    /// Alternates between polls and the operations of `writer`. Any error leaves the test inconclusive.
    pub(super) async fn watch(&mut self, mut writer: Trial<'_>) -> Result<(), RunError> {
        let mut first = None;
        let mut operations = 0..MAX_OPERATIONS;
        while let Some(poll) = self.next() {
            let poll = self.perform(poll).await;
            let Some(events) = poll.result.get("events").and_then(Value::as_sequence) else { break };
            let value = events.iter().filter_map(|event| event.as_sequence()?.last()).find(|value| !value.is_nil());
            let why = match (value, first) {
                (Some(value), _) if self.sent.contains(value) || self.test.may_have_elements => break,
                (Some(value), _) => Some(format!("`watch` returned {value}, which no `write` has sent")),
                (None, Some(written)) if self.has_waited(written, self.test.max_lag) => {
                    Some(format!("`watch` did not show an acknowledged `write` within {:?}", self.test.max_lag))
                }
                (None, _) => None,
            };
            if let Some(why) = why {
                return Err(
                    self.error(&why, &self.acknowledged.first().cloned().into_iter().chain([poll]).collect::<Vec<_>>())
                );
            }
            if let Some(written) = first {
                sleep(written.elapsed().min(MAX_PAUSE)).await;
            }
            match operations.next().and_then(|_| writer.next()) {
                Some(op) => {
                    let done = writer.perform(op).await;
                    let is_write = done.op.f == Function::Write && !done.op.value.is_nil();
                    self.sent.extend(is_write.then(|| done.op.value.clone()));
                    if done.outcome != Outcome::Ok {
                        break;
                    } else if is_write && done.op.key == poll.op.key {
                        first.get_or_insert_with(Instant::now);
                        self.acknowledged.push(done);
                    }
                }
                None if first.is_none() => break,
                None => {}
            }
        }
        Ok(())
    }
}
