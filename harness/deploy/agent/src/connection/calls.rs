//! The calls to an agent that are waiting for a reply, and their deadlines.
//!
//! Heartbeats show only that an agent's process is alive. A call can still hang in it, and a write to an agent that has
//! stopped reading blocks. A watchdog therefore polls [`PendingCalls::overdue`] and gives up the host.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use duress_deploy_api::Error;
use parking_lot::Mutex;

use crate::command::env_setting;
use crate::protocol::{AgentRequest, DiskRequest, ProcessRequest};

/// The environment variable that overrides the base timeout, in seconds.
pub(crate) const TIMEOUT_VARIABLE: &str = "DURESS_AGENT_TIMEOUT";
/// The base timeout of a call. Calls normally take milliseconds.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The base timeout in a virtual machine, whose processor may be emulated on a loaded host.
const VM_TIMEOUT: Duration = Duration::from_secs(300);
/// Calls that do disk I/O get this many base timeouts, because an injected fault may be stalling the disk.
const DISK_FACTOR: u32 = 5;

/// The encoded result of a call.
pub(crate) type CallResult = Result<Vec<u8>, Error>;

/// The base timeout for the calls to one agent.
///
/// # Errors
/// If [`TIMEOUT_VARIABLE`] is set to something other than a number of seconds.
pub(crate) fn base_timeout(in_vm: bool) -> Result<Duration, String> {
    let Some(text) = env_setting(TIMEOUT_VARIABLE) else { return Ok(if in_vm { VM_TIMEOUT } else { TIMEOUT }) };
    let seconds = text.parse().ok().filter(|seconds| (1..=86_400).contains(seconds));
    let invalid = || format!("{TIMEOUT_VARIABLE} must be a number of seconds from 1 to 86400, not `{text}`");
    seconds.map(Duration::from_secs).ok_or_else(invalid)
}

/// An encoded call.
#[derive(Clone)]
pub(crate) struct EncodedCall {
    pub(crate) body: Vec<u8>,
    /// A description of the call, for error messages.
    action: &'static str,
    timeout: Duration,
}

impl EncodedCall {
    /// Encodes a call. Its timeout is `base` plus any time that the call itself asks the agent to wait.
    pub(crate) fn new(request: &AgentRequest, base: Duration) -> Result<EncodedCall, Error> {
        let (action, timeout) = match request {
            AgentRequest::CreateHost { .. } => ("set up its host", base),
            AgentRequest::Time => ("read its clock", base),
            AgentRequest::Put { .. } => ("store a file", base),
            AgentRequest::Spawn { .. } => ("start a process", base),
            AgentRequest::Process { operation: ProcessRequest::Wait(wait) | ProcessRequest::Watch(wait), .. } => {
                ("watch a process", base.saturating_add(*wait))
            }
            AgentRequest::Process { .. } => ("control a process", base),
            AgentRequest::Watch { timeout: within, .. } => ("measure a clock", base.saturating_add(*within)),
            AgentRequest::Network(_) => ("change or probe its network", base),
            AgentRequest::Disk {
                operation: DiskRequest::Set(_) | DiskRequest::Counters | DiskRequest::IsDamaged,
                ..
            } => ("control a disk", base),
            AgentRequest::Disk { .. } | AgentRequest::Data { .. } | AgentRequest::Sync => {
                ("access a disk", base * DISK_FACTOR)
            }
            _ => ("handle a request", base),
        };
        Ok(EncodedCall { body: postcard::to_stdvec(request).map_err(Error::failed)?, action, timeout })
    }
}

struct PendingCall {
    reply_to: mpsc::Sender<CallResult>,
    action: &'static str,
    sent: Instant,
    timeout: Duration,
}

/// The waiting calls by number, or the reason why the connection was closed.
pub(crate) struct PendingCalls(Mutex<Result<BTreeMap<u64, PendingCall>, String>>);

impl PendingCalls {
    pub(crate) fn new() -> PendingCalls {
        PendingCalls(Mutex::new(Ok(BTreeMap::new())))
    }

    /// Registers a call and starts its timeout. The channel disconnects if the connection is closed, now or later.
    pub(crate) fn register(&self, number: u64, request: &EncodedCall) -> mpsc::Receiver<CallResult> {
        let (reply_to, reply) = mpsc::channel();
        if let Ok(waiting) = &mut *self.0.lock() {
            let EncodedCall { action, timeout, .. } = *request;
            waiting.insert(number, PendingCall { reply_to, action, sent: Instant::now(), timeout });
        }
        reply
    }

    /// Delivers the reply to a call.
    pub(crate) fn complete(&self, number: u64, result: CallResult) {
        if let Some(call) = self.0.lock().as_mut().ok().and_then(|waiting| waiting.remove(&number)) {
            // The caller may have stopped waiting.
            let _ = call.reply_to.send(result);
        }
    }

    /// Fails all waiting calls, and keeps accepting new ones.
    pub(crate) fn fail_all(&self, error: impl Fn() -> Error) {
        for call in self.0.lock().as_mut().map(std::mem::take).unwrap_or_default().into_values() {
            let _ = call.reply_to.send(Err(error()));
        }
    }

    /// Fails all waiting and future calls. Returns `false`, and keeps the first reason, if that has happened before.
    pub(crate) fn close(&self, reason: String) -> bool {
        let mut calls = self.0.lock();
        let was_open = calls.is_ok();
        if was_open {
            *calls = Err(reason);
        }
        was_open
    }

    /// Why the connection was closed, if it was.
    pub(crate) fn closed(&self) -> Option<String> {
        self.0.lock().as_ref().err().cloned()
    }

    /// Describes the oldest call that is past its deadline at `now`, if there is one.
    pub(crate) fn overdue(&self, now: Instant) -> Option<String> {
        let calls = self.0.lock();
        let late = calls.as_ref().ok()?.values().find(|call| now.duration_since(call.sent) > call.timeout)?;
        Some(format!(
            "the agent did not {} within {} s (set {TIMEOUT_VARIABLE} to allow more seconds)",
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
        let calls = PendingCalls::new();
        let wait = AgentRequest::Process { number: 1, operation: ProcessRequest::Wait(minutes(10)) };
        let _reply = calls.register(1, &EncodedCall::new(&wait, minutes(2)).unwrap());
        let now = Instant::now();
        assert_eq!(calls.overdue(now + minutes(9)), None);
        assert!(calls.overdue(now + minutes(13)).is_some_and(|reason| reason.contains("within 720 s")));
        calls.complete(1, Ok(Vec::new()));
        assert_eq!(calls.overdue(now + minutes(13)), None);
    }
}
