//! Reads events from a streaming response that has one JSON message per line.

use duress_core::history::Value;
use duress_core::history::syntax::from_exact_json;
use duress_core::plugin::{OptionError, Opts};
use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::response::from_base64;
use crate::failure::{Failure, with_causes};
use crate::json_errors::errors;
use crate::net::MAX_REPLY;
use crate::pointers::{Invalid, pointer, select};
use crate::subscription::{Message, MessageStream, disconnected};
use crate::values::scalar;

/// The locations of events in a message, as JSON pointers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct EventRules {
    /// The list of events. Without it, each message that has a value is one event.
    events: Option<String>,
    /// Relative to an event.
    value: String,
    base64: bool,
    /// Relative to an event.
    revision: Option<String>,
    compacted: Option<String>,
}

impl EventRules {
    /// Validates the options of `watch`. `resumes` is whether the request contains `{from}`.
    pub(super) fn parse(options: &Opts, resumes: bool, invalid: Invalid<'_>) -> Result<EventRules, OptionError> {
        let unused = [
            ("absent", !options.words("absent").is_empty()),
            ("fails", !options.words("fails").is_empty()),
            ("done", options.maybe_text("done").is_some()),
            ("fields", !options.pairs("fields").is_empty()),
            ("accounts", options.maybe_text("accounts").is_some()),
            ("pages", options.group("pages").is_some()),
        ];
        if let Some((name, _)) = unused.into_iter().find(|(_, is_given)| *is_given) {
            return Err(invalid(name, "`watch` does not use this option".into()));
        }
        let pointer = |name| pointer(options, name, invalid);
        let rules = EventRules {
            events: pointer("events")?,
            value: pointer("value")?
                .ok_or_else(|| invalid("value", "the location of an event's value is required".into()))?,
            base64: options.choice("as") == "base64",
            revision: pointer("revision")?,
            compacted: pointer("compacted")?,
        };
        match (&rules.revision, resumes) {
            (Some(_), false) => Err(invalid("revision", "the request must resume at `{from}`".into())),
            (None, true) => Err(invalid("request", "`{from}` needs `revision`".into())),
            (None, _) if rules.compacted.is_some() => Err(invalid("compacted", "this option needs `revision`".into())),
            _ => Ok(rules),
        }
    }

    /// Refuses these options for an operation other than `watch`.
    pub(super) fn refuse(options: &Opts, invalid: Invalid<'_>) -> Result<(), OptionError> {
        let given = ["events", "revision", "compacted"].into_iter().find(|name| options.maybe_text(name).is_some());
        given.map_or(Ok(()), |name| Err(invalid(name, "only `watch` uses this option".into())))
    }

    fn message(&self, line: &str) -> Result<Message, Failure> {
        if line.trim().is_empty() {
            return Ok(Message::default());
        }
        let message: Json = from_exact_json(line).map_err(|_| Failure::unexpected("a line of JSON", line))?;
        let events = match self.events.as_ref().map(|pointer| message.pointer(pointer)) {
            Some(Some(Json::Array(events))) => &events[..],
            None if message.pointer(&self.value).is_some() => std::slice::from_ref(&message),
            None | Some(None | Some(Json::Null)) => &[],
            Some(Some(other)) => return Err(Failure::unexpected("a list of events", other)),
        };
        let compacted = self.compacted.as_ref().and_then(|pointer| select(&message, pointer)?.as_int());
        let compacted = compacted.filter(|oldest| *oldest > 0);
        if events.is_empty()
            && compacted.is_none()
            && let Some(reason) = refusal(&message)
        {
            return Err(disconnected(reason));
        }
        Ok(Message { events: events.iter().map(|event| self.event(event)).collect::<Result<_, _>>()?, compacted })
    }

    fn event(&self, event: &Json) -> Result<(Option<i64>, Value), Failure> {
        let missing = |part: &str, pointer: &str| Failure::unexpected(&format!("a {part} at {pointer}"), event);
        let revision = self.revision.as_ref().map(|pointer| {
            select(event, pointer).and_then(|revision| revision.as_int()).ok_or_else(|| missing("revision", pointer))
        });
        let value = event.pointer(&self.value).and_then(|value| Value::deserialize(value).ok());
        // A deletion has no value, but it takes a revision.
        let Some(value) = value.filter(|value| !value.is_nil()) else { return Ok((revision.transpose()?, Value::Nil)) };
        let value = if self.base64 { from_base64(value)? } else { value };
        Ok((revision.transpose()?, scalar(&value).ok_or_else(|| missing("value", &self.value))?))
    }
}

/// The reason for which a message ends the subscription. The server may keep the response open after it.
fn refusal(message: &Json) -> Option<&Json> {
    // gRPC gateways wrap each message in `result`.
    let content = message.get("result").unwrap_or(message);
    // etcd's cancellation, and the error event of Kubernetes.
    let cancellation = (content["canceled"] == true).then(|| content.get("cancel_reason").unwrap_or(content));
    let error_event = (message["type"] == "ERROR").then(|| message.pointer("/object/message").unwrap_or(message));
    errors(message).chain(errors(content)).map(|(_, error)| error).next().or(cancellation).or(error_event)
}

/// The body of a response to `watch`. `C` owns the connection.
pub(super) struct EventStream<C> {
    _connection: C,
    body: Incoming,
    /// The rest of the latest chunk.
    unread: Bytes,
    rules: EventRules,
}

impl<C> EventStream<C> {
    pub(super) fn new(connection: C, body: Incoming, rules: EventRules) -> EventStream<C> {
        EventStream { _connection: connection, body, unread: Bytes::new(), rules }
    }

    async fn line(&mut self) -> Result<Vec<u8>, Failure> {
        let mut line = Vec::new();
        while line.len() <= MAX_REPLY {
            let end = self.unread.iter().position(|byte| *byte == b'\n');
            line.extend_from_slice(&self.unread.split_to(end.map_or(self.unread.len(), |end| end + 1)));
            if end.is_some() {
                return Ok(line);
            }
            match self.body.frame().await {
                Some(Ok(frame)) => self.unread = frame.into_data().unwrap_or_default(),
                Some(Err(error)) => return Err(disconnected(with_causes(&error))),
                None if line.is_empty() => return Err(disconnected("the response ended")),
                None => return Ok(line),
            }
        }
        Err(Failure::indeterminate(format_args!("too-large: a message exceeds {MAX_REPLY} bytes")))
    }
}

impl<C: Send + 'static> MessageStream for EventStream<C> {
    async fn next(&mut self) -> Result<Message, Failure> {
        let line = self.line().await?;
        self.rules.message(&String::from_utf8_lossy(&line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_is_an_event_without_a_value() {
        let events = Some("/events".into());
        let revision = Some("/kv/mod_revision".into());
        let rules = EventRules { events, value: "/kv/value".into(), base64: true, revision, compacted: None };
        let line = r#"{"events": [{"type": "DELETE", "kv": {"key": "dzA=", "mod_revision": 7}}]}"#;
        assert_eq!(rules.message(line), Ok(Message { events: vec![(Some(7), Value::Nil)], compacted: None }));
    }

    #[test]
    fn a_cancellation_ends_the_stream_with_its_reason() {
        let rules = EventRules { events: Some("/result/events".into()), ..EventRules::default() };
        let line = r#"{"result": {"created": true, "canceled": true, "cancel_reason": "permission denied"}}"#;
        assert_eq!(rules.message(line), Err(disconnected(r#""permission denied""#)));
        assert_eq!(rules.message(r#"{"result": {"created": true}}"#), Ok(Message::default()));
    }
}
