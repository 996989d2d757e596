//! Tests the client of a register workload.

use duress_core::history::{Function, Outcome, Value};

use super::scratch::{Pass, PassFailure};
use crate::RegisterTest;

/// The values that are written. They cannot be mistaken for a row count or a flag.
const FIRST: i64 = 71;
const SECOND: i64 = 72;
const THIRD: i64 = 73;

impl RegisterTest {
    pub(super) async fn sequence(self, pass: &mut Pass<'_>) -> Result<(), PassFailure> {
        let fresh = pass.perform(Function::Read, Value::Nil).await;
        match pass.perform(Function::Write, FIRST.into()).await.outcome {
            // Only numbers are written, so a text is the server's way to say that there is no value.
            Outcome::Ok if fresh.outcome == Outcome::Ok && fresh.result.as_text().is_some() => {
                return Err(PassFailure::Wrong(format!(
                    "a read of a new key returned {}. If that means no value, say so, for HTTP with `absent: [\"200 TEXT\"]`",
                    fresh.result
                )));
            }
            Outcome::Ok => {}
            Outcome::Fail if self.any_key => return Err(PassFailure::Wrong("a write failed".into())),
            Outcome::Info if self.any_key => return Err(pass.indeterminate()),
            _ => return Err(PassFailure::Inconclusive),
        }
        pass.expect(FIRST, "an acknowledged write").await?;
        if self.cas {
            Self::compare_and_set(pass).await?;
        }
        if !self.delete {
            return Ok(());
        }
        match pass.perform(Function::Write, Value::Nil).await.outcome {
            Outcome::Ok => pass.expect(Value::Nil, "an acknowledged delete").await,
            Outcome::Fail => Err(PassFailure::Wrong("a delete failed".into())),
            Outcome::Info => Err(pass.indeterminate()),
        }
    }

    async fn compare_and_set(pass: &mut Pass<'_>) -> Result<(), PassFailure> {
        match pass.perform(Function::Cas, vec![Value::Int(FIRST), Value::Int(SECOND)].into()).await.outcome {
            Outcome::Ok => pass.expect(SECOND, "an acknowledged cas").await?,
            Outcome::Fail => {
                // Shows in the transcript whether the cas took effect nevertheless.
                pass.perform(Function::Read, Value::Nil).await;
                return Err(PassFailure::Wrong("a cas that expected the current value was reported as failed".into()));
            }
            Outcome::Info => return Err(pass.indeterminate()),
        }
        // An indeterminate outcome is acceptable here: it is imprecise, but never leads to a wrong verdict.
        if pass.perform(Function::Cas, vec![Value::Int(FIRST), Value::Int(THIRD)].into()).await.outcome == Outcome::Ok {
            pass.perform(Function::Read, Value::Nil).await;
            return Err(PassFailure::Wrong("a cas that expected another value was reported as successful".into()));
        }
        pass.expect(SECOND, "a cas that expected another value").await
    }
}
