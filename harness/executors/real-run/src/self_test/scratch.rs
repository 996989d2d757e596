//! Runs a fixed sequence of operations on a key of its own. The operations are not part of the history.

use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_lifecycle::Session;
use tokio::time::{Instant, sleep};

use super::diagnosis;
use crate::RunError;
use crate::clients::Clients;

/// The whole sequence is attempted this often on every node, each time with a fresh key. A target that has just
/// started may still change its leader.
const ATTEMPTS_PER_NODE: usize = 2;
/// How long a read may lag behind a write. Stale reads are for the checkers to find.
const MAX_STALENESS: Duration = Duration::from_secs(2);
/// The pause before a stale read, or the whole sequence, is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Why one pass over the sequence did not succeed.
pub(super) enum PassFailure {
    /// An operation was indeterminate, or could not be tried, so nothing is known about the client.
    Inconclusive,
    /// The client reported something that cannot be true.
    Wrong(String),
}

/// Runs the sequence on the serving nodes in turn, until one pass succeeds or the time for starting has passed.
///
/// # Errors
/// [`RunError::SelfTest`], with the operations and replies, if no pass succeeded and one was definitely wrong.
pub(super) async fn run(
    clients: &Clients,
    sequence: impl for<'p> Fn(&'p mut Pass<'_>) -> PassFuture<'p>,
) -> Result<(), RunError> {
    let deadline = Instant::now() + clients.cluster.timeouts.ready;
    // The failed pass that got furthest is the most informative, because a replica rejects the very first write.
    let mut furthest: Option<(usize, String)> = None;
    for attempt in 0..ATTEMPTS_PER_NODE * clients.cluster.members.serving_nodes {
        let key = format!("selftest{attempt}");
        let mut session = clients.sessions().unrecorded(attempt);
        clients.cluster.members.avoid_non_members(&mut session);
        let mut pass = Pass { clients, session, attempt, key, transcript: Vec::new() };
        match sequence(&mut pass).await {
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

type PassFuture<'a> = crate::tasks::BoxFuture<'a, Result<(), PassFailure>>;

/// One pass over the sequence, on one key and one node.
pub(super) struct Pass<'c> {
    pub(super) clients: &'c Clients,
    pub(super) session: Session,
    /// The number of earlier passes.
    pub(super) attempt: usize,
    key: String,
    transcript: Vec<Completion>,
}

impl Pass<'_> {
    pub(super) async fn perform(&mut self, function: Function, value: Value) -> Completion {
        let completion = self.clients.call(&mut self.session, Op::on(function, self.key.as_str(), value)).await;
        self.transcript.push(completion.clone());
        completion
    }

    /// Performs an operation that the rest of the pass needs, and returns its result. A target may refuse keys that its
    /// workload does not use, so a failure shows no mistake.
    pub(super) async fn require(&mut self, name: &str, value: Value) -> Result<Value, PassFailure> {
        let completion = self.perform(Function::named(name), value).await;
        if completion.outcome == Outcome::Ok { Ok(completion.result) } else { Err(PassFailure::Inconclusive) }
    }

    /// Reads the key until it holds `value`. Only the last read stays in the transcript.
    pub(super) async fn expect(&mut self, value: impl Into<Value>, after: &str) -> Result<(), PassFailure> {
        let value = value.into();
        let deadline = Instant::now() + self.clients.cluster.timeouts.scaled(MAX_STALENESS);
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
    pub(super) fn indeterminate(&self) -> PassFailure {
        match self.transcript.last().is_some_and(diagnosis::is_unreadable) {
            true => PassFailure::Wrong("the client could not interpret a reply".into()),
            false => PassFailure::Inconclusive,
        }
    }
}
