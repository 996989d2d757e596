//! The details of a fault that checkers use. A fault's description repeats them for people.

use std::fmt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::history::{Event, EventKind, Fact, Host, Stage, Value};
use crate::migration;

/// The details of one fault. A history stores them as facts near the fault's start.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FaultDetails {
    /// The fault's ID.
    pub fault: u64,
    /// How the node ended, if the fault is an unscheduled exit.
    pub exit: Option<NodeExit>,
    /// The name of the disk model, if the fault is a power loss.
    pub disk_model: Option<SmolStr>,
    /// The changes that a power loss has undone on the disks of programs. The list is bounded.
    pub undone: Vec<UndoneChange>,
}

/// An unsynced change that a power loss has undone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UndoneChange {
    /// The host of the disk.
    pub host: Host,
    /// Relative to the disk's root. A directory ends in a slash.
    pub path: SmolStr,
    /// The path and the change, as in `log (4 bytes)`.
    pub description: SmolStr,
}

impl UndoneChange {
    /// A change with these fields.
    pub fn new(host: Host, path: SmolStr, description: SmolStr) -> UndoneChange {
        UndoneChange { host, path, description }
    }

    fn to_value(&self) -> Value {
        let UndoneChange { host, path, description } = self.clone();
        Value::record([
            ("description", Value::Text(description)),
            ("host", Value::Text(host)),
            ("path", Value::Text(path)),
        ])
    }

    fn from_value(value: &Value) -> Option<UndoneChange> {
        let text = |name| value.get(name).and_then(Value::as_text).cloned();
        Some(UndoneChange::new(text("host")?, text("path")?, text("description")?))
    }
}

/// An exit of a node that the harness did not request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeExit {
    /// The way in which the node ended.
    pub ending: Ending,
    /// The last error in the node's log, if it exited on purpose.
    pub last_error: Option<SmolStr>,
    /// The stack of the thread that crashed, innermost frame first. Empty if the backend did not see the crash.
    pub backtrace: Vec<StackFrame>,
}

/// One function of a backtrace.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct StackFrame {
    /// The demangled name. Without symbols, the binary and the function's address, as in `server+0x1140`.
    pub function: SmolStr,
    /// The file name of the executable or library.
    pub binary: SmolStr,
    /// The file and the line, if the binary has debugging information.
    pub source: Option<SmolStr>,
}

impl StackFrame {
    /// Precedes the frames at the end of a crash's signature. A signature without them stands for all that have them.
    pub const SIGNATURE_SEPARATOR: &str = " @ ";

    /// A frame with these fields.
    pub fn new(function: SmolStr, binary: SmolStr, source: Option<SmolStr>) -> StackFrame {
        StackFrame { function, binary, source }
    }

    fn to_value(&self) -> Value {
        let StackFrame { function, binary, source } = self.clone();
        let source = source.map_or(Value::Nil, Value::Text);
        Value::record([("binary", Value::Text(binary)), ("function", Value::Text(function)), ("source", source)])
    }

    fn from_value(value: &Value) -> Option<StackFrame> {
        let text = |name| value.get(name).and_then(Value::as_text).cloned();
        Some(StackFrame::new(text("function")?, text("binary")?, text("source")))
    }
}

impl fmt::Display for StackFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Some(source) => write!(f, "{} at {source}", self.function),
            None => write!(f, "{} in {}", self.function, self.binary),
        }
    }
}

/// The way in which a node ended. A status has the encoding of wait(2).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// The process ended with this status.
    Exited(i32),
    /// The process crashed with this status after its stop signal.
    CrashedWhileStopping(i32),
    /// The process closed its control channel, and did not exit.
    ClosedChannel,
    /// A simulated state machine panicked or could not start, with this message.
    Failed(SmolStr),
}

impl NodeExit {
    /// An exit, with the last error in the node's log.
    pub fn new(ending: Ending, last_error: Option<SmolStr>) -> NodeExit {
        NodeExit { ending, last_error, backtrace: Vec::new() }
    }

    /// The same exit, with the stack of the thread that crashed.
    pub fn with_backtrace(self, backtrace: Vec<StackFrame>) -> NodeExit {
        NodeExit { backtrace, ..self }
    }
}

impl fmt::Display for NodeExit {
    /// A predicate whose subject is the node.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.ending {
            Ending::Exited(status) => write!(f, "exited: {}", ExitStatus::from_raw(*status)),
            Ending::CrashedWhileStopping(status) => {
                write!(f, "crashed after its stop signal: {}", ExitStatus::from_raw(*status))
            }
            Ending::ClosedChannel => f.write_str("closed its control channel"),
            Ending::Failed(message) => f.write_str(message),
        }?;
        self.last_error.iter().try_for_each(|error| write!(f, "; its log ends with: {error}"))
    }
}

impl From<Ending> for NodeExit {
    fn from(ending: Ending) -> NodeExit {
        NodeExit::new(ending, None)
    }
}

impl FaultDetails {
    /// The name of the fact.
    pub const FACT: &str = "fault-details";

    /// The details of an unscheduled exit.
    pub fn of_exit(fault: u64, exit: NodeExit) -> FaultDetails {
        FaultDetails { fault, exit: Some(exit), disk_model: None, undone: Vec::new() }
    }

    /// The details of a power loss.
    pub fn of_power_loss(fault: u64, disk_model: &str) -> FaultDetails {
        FaultDetails { fault, exit: None, disk_model: Some(disk_model.into()), undone: Vec::new() }
    }

    /// The details of a power loss that are known once it has happened.
    pub fn of_undone_changes(fault: u64, undone: Vec<UndoneChange>) -> FaultDetails {
        FaultDetails { fault, exit: None, disk_model: None, undone }
    }

    /// The details as they are stored in a history. `node` is the first host that the fault hit.
    pub fn to_fact(&self, node: Host) -> Fact {
        let ending = self.exit.as_ref().map(|exit| match &exit.ending {
            Ending::Exited(status) => ("exited", Value::Int((*status).into())),
            Ending::CrashedWhileStopping(status) => ("crashed_while_stopping", Value::Int((*status).into())),
            Ending::ClosedChannel => ("closed_channel", Value::Bool(true)),
            Ending::Failed(message) => ("failed", Value::Text(message.clone())),
        });
        let last_error = self.exit.as_ref().and_then(|exit| exit.last_error.clone());
        let frames: Vec<Value> = self.exit.iter().flat_map(|exit| &exit.backtrace).map(StackFrame::to_value).collect();
        let undone: Vec<Value> = self.undone.iter().map(UndoneChange::to_value).collect();
        let fields = [
            Some(("fault", Value::Int(self.fault.try_into().unwrap_or(i64::MAX)))),
            ending,
            last_error.map(|error| ("last_error", Value::Text(error))),
            (!frames.is_empty()).then_some(("backtrace", Value::Vector(frames))),
            self.disk_model.clone().map(|model| ("disk_model", Value::Text(model))),
            (!undone.is_empty()).then_some(("undone", Value::Vector(undone))),
        ];
        let fields = fields.into_iter().flatten().map(|(name, value)| (Value::keyword(name), value));
        Fact { node, what: FaultDetails::FACT.into(), value: Value::Map(fields.collect()) }
    }

    fn from_value(value: &Value) -> Option<FaultDetails> {
        let text = |name| value.get(name).and_then(Value::as_text).cloned();
        let status = |name| i32::try_from(value.get(name)?.as_int()?).ok();
        let ending = (status("exited").map(Ending::Exited))
            .or_else(|| status("crashed_while_stopping").map(Ending::CrashedWhileStopping))
            .or_else(|| value.get("closed_channel").map(|_| Ending::ClosedChannel))
            .or_else(|| text("failed").map(Ending::Failed));
        let frames = value.get("backtrace").and_then(Value::as_sequence).unwrap_or_default();
        let backtrace = frames.iter().filter_map(StackFrame::from_value).collect();
        let exit = ending.map(|ending| NodeExit::new(ending, text("last_error")).with_backtrace(backtrace));
        let undone = value.get("undone").and_then(Value::as_sequence).unwrap_or_default();
        let undone = undone.iter().filter_map(UndoneChange::from_value).collect();
        Some(FaultDetails { fault: value.get("fault")?.as_u64()?, exit, disk_model: text("disk_model"), undone })
    }

    /// The details of all faults that have any, in the order of a history.
    pub fn all(events: &[Event]) -> Vec<FaultDetails> {
        let stored = events.iter().filter_map(|event| match &event.kind {
            EventKind::Fact(fact) if fact.what == FaultDetails::FACT => FaultDetails::from_value(&fact.value),
            _ => None,
        });
        let described = events.iter().filter_map(|event| match &event.kind {
            EventKind::Fault(fault) if fault.stage == Stage::Start => migration::history::fault_details(fault),
            _ => None,
        });
        Some(stored.collect::<Vec<_>>()).filter(|stored| !stored.is_empty()).unwrap_or_else(|| described.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{FaultEvent, Time};

    fn details_of(kind: EventKind) -> Vec<FaultDetails> {
        let line = serde_json::to_string(&Event { time: Time(0), kind }).unwrap();
        FaultDetails::all(&[serde_json::from_str(&line).unwrap()])
    }

    #[test]
    fn facts_and_old_descriptions_give_the_same_details() {
        let exit = |ending: Ending, error: Option<&str>| {
            FaultDetails::of_exit(7, NodeExit::new(ending, error.map(Into::into)))
        };
        let cases = [
            ("exit", "n1 unexpectedly exited: signal: 11 (SIGSEGV); see log", exit(Ending::Exited(11), None)),
            (
                "exit",
                "n1 unexpectedly exited: signal: 6 (SIGABRT) (core dumped); see log",
                exit(Ending::Exited(134), None),
            ),
            (
                "exit",
                "n1 unexpectedly exited: exit status: 3; its log ends with: bad; see above; see log",
                exit(Ending::Exited(3 << 8), Some("bad; see above")),
            ),
            (
                "halt",
                "n1 exited: exit status: 1, because its disk is full; see log",
                exit(Ending::Exited(1 << 8), None),
            ),
            (
                "exit",
                "n1 unexpectedly crashed after its stop signal: signal: 11 (SIGSEGV); see log",
                exit(Ending::CrashedWhileStopping(11), None),
            ),
            ("exit", "n1 unexpectedly closed its control channel; see log", exit(Ending::ClosedChannel, None)),
            ("exit", "n1 panicked: overflow", exit(Ending::Failed("panicked: overflow".into()), None)),
            ("power-loss", "power-loss: n1", FaultDetails::of_power_loss(7, "ext4")),
            ("power-loss", "power-loss: n1 under the POSIX disk model", FaultDetails::of_power_loss(7, "posix")),
        ];
        for (kind, what, details) in cases {
            let kind = kind.into();
            let what = what.into();
            let hosts = vec!["n1".into()];
            let event = FaultEvent { fault: 7, stage: Stage::Start, kind, what, hosts, links: Vec::new() };
            assert_eq!(details_of(EventKind::Fact(details.to_fact("n1".into()))), std::slice::from_ref(&details));
            assert_eq!(details_of(EventKind::Fault(event)), [details]);
        }
    }
}
