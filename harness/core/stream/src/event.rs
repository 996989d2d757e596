//! One event, and its line in a trace.

use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use duress_core::history::fault_details::StackFrame;
use duress_core::history::{Host, Process, Stage, Time};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::disk::{FileCall, FileChange};
use crate::text::describe_stack;

/// Something that happened in a run.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct StreamEvent {
    /// On the clock of the history. `None` for a log line whose time was not recorded.
    pub time: Option<Time>,
    /// The host on which it happened, or the sender of a message. Empty if it concerns several hosts.
    pub host: Host,
    pub detail: Detail,
}

/// The kinds of events. Those from the history come with their descriptions.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Detail {
    Invocation {
        process: Process,
        text: String,
    },
    Completion {
        process: Process,
        text: String,
    },
    /// An injected fault or an unscheduled exit begins or ends.
    Fault {
        number: u64,
        stage: Stage,
        text: String,
    },
    /// A node has become the leader or has stepped down.
    Leadership(String),
    /// Any other event of the history, such as the start of a phase.
    Note(String),
    /// A process has loaded a program.
    Start {
        pid: i32,
        program: SmolStr,
    },
    /// A process has ended, with a status in the encoding of wait(2).
    Exit {
        pid: i32,
        program: SmolStr,
        status: i32,
    },
    /// A line from a node's main program, or from one of its sidecars.
    Log {
        sidecar: Option<SmolStr>,
        text: String,
    },
    /// A line from a test command that did not succeed. It has the time at which the command ended.
    TestOutput {
        command: SmolStr,
        text: String,
    },
    Message(Message),
    /// A call that changes a file has returned.
    Disk {
        /// The position among all such calls on the host, from 1.
        number: u64,
        call: FileCall,
        /// As in `ENOSPC`.
        error: Option<SmolStr>,
        /// The innermost function of the program's own code. Writes and syncs are too frequent to have one.
        caller: Option<StackFrame>,
    },
    Thread(ThreadSnapshot),
}

/// A packet, when it arrives or is dropped.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Message {
    pub to: Host,
    /// The ports of the sender and of the receiver.
    pub ports: (u16, u16),
    /// `tcp` or `udp`.
    pub protocol: SmolStr,
    pub is_dropped: bool,
    /// The nanoseconds since it was sent. 0 if that was not recorded.
    pub transit_ns: u64,
    pub payload: Payload,
}

/// The contents of a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Payload {
    /// The escaped start of the program's data.
    Data(String),
    Connect,
    Close,
    Reset,
}

impl Payload {
    /// The data, or the name of the TCP flag.
    pub fn text(&self) -> &str {
        match self {
            Payload::Data(data) => data,
            Payload::Connect => "[SYN]",
            Payload::Close => "[FIN]",
            Payload::Reset => "[RST]",
        }
    }
}

/// A thread, when it is preempted, or just before the harness kills its process or asks it to stop.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct ThreadSnapshot {
    pub tid: i32,
    pub program: SmolStr,
    pub state: ThreadState,
    /// The innermost functions of the program's own code.
    pub stack: Vec<StackFrame>,
}

/// The activity of a thread.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ThreadState {
    /// It has made a call that changes a file, and the call has not returned.
    Changing(FileCall),
    /// It could run, or a fault's trigger holds it.
    Running,
    /// A `preempt` fault holds it before its next instruction, for this many nanoseconds.
    Preempted { hold_ns: u64 },
    /// It is blocked in another system call.
    Waiting {
        call: SmolStr,
        since: Time,
        has_timeout: bool,
        /// The host and the port of the server, if the call is on a connection that the program has opened.
        server: Option<(Host, u16)>,
    },
    /// It is a goroutine that waits for another. Its snapshot has the ID of the process.
    Goroutine(GoroutineWait),
}

/// The reason why a goroutine is blocked. The first two are rare in a program that is merely idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum GoroutineWait {
    Lock,
    Send,
    Receive,
    Condition,
    WaitGroup,
}

impl fmt::Display for ThreadState {
    /// A predicate whose subject is the thread.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ThreadState::Changing(call) => write!(f, "has not completed {call}"),
            ThreadState::Running => f.write_str("is running"),
            ThreadState::Preempted { hold_ns } => write!(f, "is preempted for {:.2} ms", *hold_ns as f64 / 1e6),
            ThreadState::Waiting { call, since, has_timeout, server } => {
                write!(f, "has waited in {call} since {since}")?;
                if let Some((host, port)) = server {
                    write!(f, " on its connection to {host}:{port}")?;
                }
                if *has_timeout { Ok(()) } else { f.write_str(", without a timeout") }
            }
            ThreadState::Goroutine(wait) => f.write_str(match wait {
                GoroutineWait::Lock => "waits for a lock",
                GoroutineWait::Send => "waits to send on a channel",
                GoroutineWait::Receive => "waits to receive from a channel",
                GoroutineWait::Condition => "waits for a condition variable",
                GoroutineWait::WaitGroup => "waits for a wait group",
            }),
        }
    }
}

impl fmt::Display for StreamEvent {
    /// One line, without the time.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = &self.host;
        match &self.detail {
            Detail::Invocation { text, .. }
            | Detail::Completion { text, .. }
            | Detail::Fault { text, .. }
            | Detail::Leadership(text)
            | Detail::Note(text) => f.write_str(text),
            Detail::Start { pid, program } => write!(f, "{host} starts {program} (pid {pid})"),
            Detail::Exit { pid, program, status } => {
                write!(f, "{host} {program} (pid {pid}) ends: {}", ExitStatus::from_raw(*status))
            }
            Detail::Log { sidecar: None, text } => write!(f, "{host} | {text}"),
            Detail::Log { sidecar: Some(source), text } | Detail::TestOutput { command: source, text } => {
                write!(f, "{host}/{source} | {text}")
            }
            Detail::Message(Message { to, ports, protocol, is_dropped, payload, .. }) => {
                let dropped = if *is_dropped { " dropped" } else { "" };
                write!(f, "{host}:{} -> {to}:{} {protocol}{dropped} {}", ports.0, ports.1, payload.text())
            }
            Detail::Disk { call, error, caller, .. } => {
                write!(f, "{host} {call}")?;
                if let Some(error) = error {
                    write!(f, " fails with {error}")?;
                }
                if caller.is_some() {
                    write!(f, " {}", describe_stack(caller.as_slice()))?;
                }
                match &call.change {
                    FileChange::Write { data, .. } if !data.is_empty() => write!(f, ": {data}"),
                    _ => Ok(()),
                }
            }
            Detail::Thread(ThreadSnapshot { tid, program, state, stack }) => {
                match state {
                    ThreadState::Goroutine(_) => write!(f, "{host} {program} (a goroutine) {state}")?,
                    _ => write!(f, "{host} {program} (thread {tid}) {state}")?,
                }
                if stack.is_empty() { Ok(()) } else { write!(f, ", {}", describe_stack(stack)) }
            }
        }
    }
}
