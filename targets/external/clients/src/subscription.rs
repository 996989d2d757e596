//! The long-lived streams behind `watch` operations.
//!
//! A task reads each stream, and an operation collects the messages that have arrived. Events are passed on as they
//! are, without sorting or deduplication. A stream is reopened only after it has ended or a reply was lost.

use std::time::Duration;

use duress_core::history::{Op, Value};
use duress_node_runtime::tasks;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::operations::WATCH;

/// The maximum number of messages that are buffered, and that one operation returns.
const MAX_MESSAGES: usize = 256;

/// The argument of a `watch` operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Poll {
    pub(crate) subscriber: u64,
    /// The lowest revision that the subscriber still needs. In a feed without revisions, each event adds one.
    pub(crate) from: i64,
    /// How long to wait for the first message.
    pub(crate) wait: Duration,
}

impl Poll {
    pub(crate) fn from_op(op: &Op) -> Option<Poll> {
        let field = |name| op.value.get(name).filter(|_| op.name() == WATCH);
        Some(Poll {
            subscriber: field("subscriber")?.as_u64()?,
            from: field("from")?.as_int()?,
            wait: Duration::from_millis(field("wait-ms")?.as_u64()?),
        })
    }
}

/// One message of a stream.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Message {
    /// The revision and value of each event.
    pub(crate) events: Vec<(Option<i64>, Value)>,
    /// The oldest available revision, if the server has discarded events that the subscriber needs.
    pub(crate) compacted: Option<i64>,
}

/// A connection on which the server has confirmed a subscription.
pub(crate) trait MessageStream: Send + 'static {
    /// The next message. An error ends the stream. It is definite unless the client may have dropped an event.
    fn next(&mut self) -> impl Future<Output = Result<Message, Failure>> + Send;
}

/// The failure with which a stream reports the end of its connection.
pub(crate) fn disconnected(reason: impl std::fmt::Display) -> Failure {
    Failure::definite(format_args!("disconnected: {reason}"))
}

/// An open stream.
pub(crate) struct Subscription {
    messages: mpsc::Receiver<Result<Message, Failure>>,
    reader: JoinHandle<()>,
    /// An error that followed the events which the last operation returned.
    deferred: Option<Failure>,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Subscription {
    pub(crate) fn start(mut stream: impl MessageStream) -> Subscription {
        let (sender, messages) = mpsc::channel(MAX_MESSAGES);
        let reader = tasks::spawn(async move {
            loop {
                let message = stream.next().await;
                if message == Ok(Message::default()) {
                    continue;
                }
                let is_last = !matches!(message, Ok(Message { compacted: None, .. }));
                if sender.send(message).await.is_err() || is_last {
                    return;
                }
            }
        });
        Subscription { messages, reader, deferred: None }
    }

    /// Merges the buffered messages, after waiting up to `wait` for the first.
    async fn collect(&mut self, wait: Duration) -> Result<Message, Failure> {
        self.deferred.take().map_or(Ok(()), Err)?;
        let mut messages = Vec::new();
        let mut merged = Message::default();
        if timeout(wait, self.messages.recv_many(&mut messages, MAX_MESSAGES)).await == Ok(0) {
            return Err(disconnected("the server ended the subscription"));
        }
        for message in messages {
            match message {
                Ok(Message { events, compacted }) => {
                    merged.events.extend(events);
                    merged.compacted = compacted;
                }
                Err(failure) if merged.events.is_empty() => return Err(failure),
                Err(failure) => self.deferred = Some(failure),
            }
        }
        Ok(merged)
    }
}

/// The state of one subscriber between its operations.
#[derive(Default)]
pub(crate) struct Subscriber {
    /// The open stream, and the position after the events that it has returned.
    stream: Option<(Subscription, i64)>,
    /// The number of attempts to subscribe. Each goes to the next node.
    pub(crate) attempts: usize,
    /// The node of the latest attempt.
    pub(crate) node: Option<usize>,
}

impl Subscriber {
    /// Takes the open stream, if it continues at `from`. It is ahead if a reply was lost, and behind after a compaction.
    pub(crate) fn resume(&mut self, from: i64) -> Option<Subscription> {
        self.stream.take().filter(|(_, next)| *next == from).map(|(stream, _)| stream)
    }

    /// The result of a `watch` operation. The stream is kept for the next one, unless it fails.
    pub(crate) async fn poll(&mut self, mut stream: Subscription, poll: Poll) -> Result<Value, Failure> {
        let Message { events, compacted } = stream.collect(poll.wait).await?;
        let next =
            events.iter().fold(poll.from, |next, (revision, _)| next.max(revision.unwrap_or(next).saturating_add(1)));
        self.stream = Some((stream, next));
        let events = events
            .into_iter()
            .map(|(revision, value)| Value::Vector(vec![revision.map_or(Value::Nil, Value::Int), value]));
        let events = ("events", Value::Vector(events.collect()));
        Ok(match compacted {
            Some(oldest) => Value::record([("compacted", oldest.into()), events]),
            None => Value::record([events]),
        })
    }
}
