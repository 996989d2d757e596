//! The calls to an agent that are waiting for a reply, and their deadlines.
//!
//! Heartbeats show only that an agent's process is alive. A call can still hang in it, and a write to an agent that has
//! stopped reading blocks. A watchdog therefore polls [`Calls::overdue`] and gives up the host.

use std::collections::BTreeMap;
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};

use duress_deploy_api::Error;

use crate::command::setting;
use crate::protocol::{Ask, OfDisk, OfProcess};
use crate::sync::lock;

/// The environment variable that overrides the base timeout, in seconds.
pub(crate) const TIMEOUT_VARIABLE: &str = "DURESS_AGENT_TIMEOUT";
/// The base timeout of a call. Calls normally take milliseconds.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The base timeout in a virtual machine, whose processor may be emulated on a loaded host.
const VM_TIMEOUT: Duration = Duration::from_secs(300);
/// Calls that do disk I/O get this many base timeouts, because an injected fault may be stalling the disk.
const DISK_FACTOR: u32 = 5;

/// The encoded result of a call.
pub(crate) type Answer = Result<Vec<u8>, Error>;

/// The base timeout for the calls to one agent.
///
/// # Errors
/// If [`TIMEOUT_VARIABLE`] is set to something other than a number of seconds.
pub(crate) fn base_timeout(in_vm: bool) -> Result<Duration, String> {
    let Some(text) = setting(TIMEOUT_VARIABLE) else { return Ok(if in_vm { VM_TIMEOUT } else { TIMEOUT }) };
    let seconds = text.parse().ok().filter(|seconds| (1..=86_400).contains(seconds));
    let invalid = || format!("{TIMEOUT_VARIABLE} must be a number of seconds from 1 to 86400, not `{text}`");
    seconds.map(Duration::from_secs).ok_or_else(invalid)
}

/// An encoded call.
#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) body: Vec<u8>,
    /// A description of the call, for error messages.
    action: &'static str,
    timeout: Duration,
}

impl Request {
    /// Encodes a call. Its timeout is `base` plus any time that the call itself asks the agent to wait.
    pub(crate) fn new(ask: &Ask, base: Duration) -> Result<Request, Error> {
        let (action, timeout) = match ask {
            Ask::Up { .. } => ("set up its host", base),
            Ask::Time => ("read its clock", base),
            Ask::Put { .. } => ("store a file", base),
            Ask::Spawn { .. } => ("start a process", base),
            Ask::Process { what: OfProcess::Wait(wait) | OfProcess::Watch(wait), .. } => {
                ("watch a process", base.saturating_add(*wait))
            }
            Ask::Process { .. } => ("control a process", base),
            Ask::Watch { within, .. } => ("measure a clock", base.saturating_add(*within)),
            Ask::Network(_) => ("change or probe its network", base),
            Ask::Disk { what: OfDisk::Set(_) | OfDisk::Counters | OfDisk::IsDamaged, .. } => ("control a disk", base),
            Ask::Disk { .. } | Ask::Sync => ("access a disk", base * DISK_FACTOR),
            _ => ("handle a request", base),
        };
        Ok(Request { body: postcard::to_stdvec(ask).map_err(Error::failed)?, action, timeout })
    }
}

struct Waiting {
    reply_to: mpsc::Sender<Answer>,
    action: &'static str,
    sent: Instant,
    timeout: Duration,
}

/// The waiting calls by number, or the reason why the connection was closed.
pub(crate) struct Calls(Mutex<Result<BTreeMap<u64, Waiting>, String>>);

impl Calls {
    pub(crate) fn new() -> Calls {
        Calls(Mutex::new(Ok(BTreeMap::new())))
    }

    /// Registers a call and starts its timeout. The channel disconnects if the connection is closed, now or later.
    pub(crate) fn register(&self, number: u64, request: &Request) -> mpsc::Receiver<Answer> {
        let (reply_to, reply) = mpsc::channel();
        if let Ok(waiting) = &mut *lock(&self.0) {
            let Request { action, timeout, .. } = *request;
            waiting.insert(number, Waiting { reply_to, action, sent: Instant::now(), timeout });
        }
        reply
    }

    /// Delivers the reply to a call.
    pub(crate) fn complete(&self, number: u64, answer: Answer) {
        if let Some(call) = lock(&self.0).as_mut().ok().and_then(|waiting| waiting.remove(&number)) {
            // The caller may have stopped waiting.
            let _ = call.reply_to.send(answer);
        }
    }

    /// Fails all waiting calls, and keeps accepting new ones.
    pub(crate) fn fail_all(&self, error: impl Fn() -> Error) {
        for call in lock(&self.0).as_mut().map(std::mem::take).unwrap_or_default().into_values() {
            let _ = call.reply_to.send(Err(error()));
        }
    }

    /// Fails all waiting and future calls. Returns `false`, and keeps the first reason, if that has happened before.
    pub(crate) fn close(&self, reason: String) -> bool {
        let mut calls = lock(&self.0);
        let was_open = calls.is_ok();
        if was_open {
            *calls = Err(reason);
        }
        was_open
    }

    /// Why the connection was closed, if it was.
    pub(crate) fn closed(&self) -> Option<String> {
        lock(&self.0).as_ref().err().cloned()
    }

    /// Describes the oldest call that is past its deadline at `now`, if there is one.
    pub(crate) fn overdue(&self, now: Instant) -> Option<String> {
        let calls = lock(&self.0);
        let late = calls.as_ref().ok()?.values().find(|call| now.duration_since(call.sent) > call.timeout)?;
        Some(format!(
            "its agent was asked to {} and did not reply within {} s (set {TIMEOUT_VARIABLE} to allow more seconds)",
            late.action,
            late.timeout.as_secs()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_waits_on_purpose_gets_that_much_longer() {
        let minutes = |count: u64| Duration::from_secs(60 * count);
        let calls = Calls::new();
        let wait = Ask::Process { number: 1, what: OfProcess::Wait(minutes(10)) };
        let _reply = calls.register(1, &Request::new(&wait, minutes(2)).unwrap());
        let now = Instant::now();
        assert_eq!(calls.overdue(now + minutes(9)), None);
        assert!(calls.overdue(now + minutes(13)).is_some_and(|why| why.contains("within 720 s")));
        calls.complete(1, Ok(Vec::new()));
        assert_eq!(calls.overdue(now + minutes(13)), None);
    }
}
