//! Tests the client of a register workload, on keys of its own. The operations are not part of the history.

use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_lifecycle::Session;
use tokio::time::{Instant, sleep};

use super::diagnosis;
use crate::clients::Clients;
use crate::{RegisterTest, RunError};

/// The whole sequence is attempted this often on every node, each time with a fresh key. A target that has just
/// started may still change its leader.
const ATTEMPTS_PER_NODE: usize = 2;
/// How long a read may lag behind a write. Stale reads are for the checkers to find.
const MAX_STALENESS: Duration = Duration::from_secs(2);
/// The pause before a stale read, or the whole sequence, is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The values that are written. They cannot be mistaken for a row count or a flag.
const FIRST: i64 = 71;
const SECOND: i64 = 72;
const THIRD: i64 = 73;

/// Why one pass over the sequence did not succeed.
enum PassFailure {
    /// An operation was indeterminate, or could not be tried, so nothing is known about the client.
    Inconclusive,
    /// The client reported something that cannot be true.
    Wrong(String),
}

impl RegisterTest {
    /// Runs the test on the first `nodes` nodes in turn, until one pass succeeds or `within` has passed.
    ///
    /// # Errors
    /// [`RunError::SelfTest`], with the operations and replies, if no pass succeeded and one was definitely wrong.
    pub(super) async fn run(self, clients: &Clients, nodes: usize, within: Duration) -> Result<(), RunError> {
        let deadline = Instant::now() + within;
        // The failed pass that got furthest is the most informative, because a replica rejects the very first write.
        let mut furthest: Option<(usize, String)> = None;
        for attempt in 0..ATTEMPTS_PER_NODE * nodes {
            let key = format!("selftest{attempt}");
            let mut session = clients.sessions().unrecorded(attempt);
            clients.cluster.avoid_non_members(&mut session);
            let mut pass = Pass { clients, session, key, transcript: Vec::new() };
            match self.sequence(&mut pass).await {
                Ok(()) => return Ok(()),
                Err(PassFailure::Wrong(why)) if furthest.as_ref().is_none_or(|(n, _)| pass.transcript.len() > *n) => {
                    furthest = Some((pass.transcript.len(), diagnosis::describe(clients, &why, &pass.transcript)));
                }
                Err(_) => {}
            }
            if Instant::now() > deadline {
                break;
            }
            sleep(RETRY_DELAY).await;
        }
        match furthest {
            Some((_, description)) => Err(RunError::SelfTest(description)),
            None => {
                tracing::warn!("the client self-test was inconclusive: no sequence of operations completed");
                Ok(())
            }
        }
    }

    async fn sequence(self, pass: &mut Pass<'_>) -> Result<(), PassFailure> {
        match pass.perform(Function::Write, FIRST.into()).await.outcome {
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

/// One pass over the sequence, on one key and one node.
struct Pass<'c> {
    clients: &'c Clients,
    session: Session,
    key: String,
    transcript: Vec<Completion>,
}

impl Pass<'_> {
    async fn perform(&mut self, function: Function, value: Value) -> Completion {
        let completion = self.clients.call(&mut self.session, Op::on(function, self.key.as_str(), value)).await;
        self.transcript.push(completion.clone());
        completion
    }

    /// Reads the key until it holds `value`. Only the last read stays in the transcript.
    async fn expect(&mut self, value: impl Into<Value>, after: &str) -> Result<(), PassFailure> {
        let (value, deadline) = (value.into(), Instant::now() + self.clients.cluster.scaled(MAX_STALENESS));
        loop {
            let read = self.perform(Function::Read, Value::Nil).await;
            if read.outcome == Outcome::Ok && read.result == value {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(match read.outcome {
                    Outcome::Ok => {
                        PassFailure::Wrong(format!("a read after {after} returned {}, not {value}", read.result))
                    }
                    Outcome::Fail => PassFailure::Wrong(format!("a read after {after} failed")),
                    Outcome::Info => self.indeterminate(),
                });
            }
            self.transcript.pop();
            sleep(RETRY_DELAY).await;
        }
    }

    /// The meaning of an indeterminate last operation. A reply that a built-in client cannot interpret will recur.
    fn indeterminate(&self) -> PassFailure {
        match self.transcript.last().is_some_and(diagnosis::is_unreadable) {
            true => PassFailure::Wrong("the client could not interpret a reply".into()),
            false => PassFailure::Inconclusive,
        }
    }
}
