//! Histories of formats 1 and 2.
//!
//! Format 1 has a closed list of results. Both have the old [names](super::names) of faults, and early ones have some
//! data only in descriptions.

use serde::Deserialize;
use smol_str::SmolStr;

use super::names;
use crate::history::fault_details::{Ending, FaultDetails, NodeExit};
use crate::history::{Completion, Event, EventKind, Evidence, FaultEvent, Header, Host, Op, Outcome, Process, Value};

/// Upgrades the events of one history, in their order.
#[derive(Debug, Default)]
pub struct Upgrader {
    /// Whether the history has a header of the current format.
    is_current: bool,
}

impl Upgrader {
    /// Upgrades the next event. Invocations and completions may be left out.
    pub fn upgrade(&mut self, event: &mut Event) {
        match &mut event.kind {
            EventKind::Header(header) => {
                self.is_current = header.version >= Header::VERSION;
                header.version = header.version.max(Header::VERSION);
            }
            _ if self.is_current => {}
            EventKind::Fault(fault) => {
                fault.kind = names::current(&fault.kind).into();
                fault.what = description(&fault.what);
            }
            EventKind::Evidence(evidence) => {
                if !evidence.proven && evidence.measured.is_empty() && evidence.what.contains(": not injected: ") {
                    evidence.measured.insert(Evidence::NOT_INJECTED.into(), 1.0);
                }
                if evidence.measured.contains_key(Evidence::NOT_INJECTED) {
                    evidence.what = description(&evidence.what);
                }
            }
            _ => {}
        }
    }
}

/// A fault's description with the current names. Only the leading kind and the trailing selector or grudge change, so
/// host names and quoted output stay intact.
pub(super) fn description(old: &str) -> String {
    let Some((kind, rest)) = old.split_once(": ") else { return old.to_owned() };
    let kind = names::current(kind);
    let Some((hosts, selection)) = rest.rsplit_once(" (") else { return format!("{kind}: {rest}") };
    let (name, tail) = selection.split_at(selection.find([',', ')']).unwrap_or_default());
    format!("{kind}: {hosts} ({}{tail}", names::current(name))
}

/// The details in the description of a fault's start, for a history without facts about them.
pub(crate) fn fault_details(FaultEvent { fault, kind, what, .. }: &FaultEvent) -> Option<FaultDetails> {
    match kind.as_str() {
        "exit" | "halt" => Some(FaultDetails::of_exit(*fault, exit(what))),
        "power-loss" => {
            Some(FaultDetails::of_power_loss(*fault, if what.contains("POSIX disk model") { "posix" } else { "ext4" }))
        }
        _ => None,
    }
}

fn exit(description: &str) -> NodeExit {
    let clause = description.split(';').next().unwrap_or_default();
    let status_after = |words: &str| wait_status(clause.split_once(words)?.1);
    let ending = (status_after("exited: ").map(Ending::Exited))
        .or_else(|| status_after("after its stop signal: ").map(Ending::CrashedWhileStopping))
        .or_else(|| clause.contains("closed its control channel").then_some(Ending::ClosedChannel))
        .unwrap_or_else(|| Ending::Failed(clause.split_once(' ').map_or(clause, |(_node, message)| message).into()));
    let last_error = description.split_once("; its log ends with: ").and_then(|(_, rest)| rest.rsplit_once("; see "));
    NodeExit::new(ending, last_error.map(|(error, _)| error.into()))
}

/// The inverse of the standard library's display of an exit status.
fn wait_status(text: &str) -> Option<i32> {
    let (label, rest) = text.split_once(": ")?;
    let number: u8 = rest.split([' ', ',']).next()?.parse().ok()?;
    match label {
        "exit status" => Some(i32::from(number) << 8),
        "signal" => Some(i32::from(number) | if rest.contains("(core dumped)") { 0x80 } else { 0 }),
        _ => None,
    }
}

/// A completion of any format.
#[derive(Deserialize)]
pub(crate) struct StoredCompletion {
    process: Process,
    outcome: Outcome,
    #[serde(flatten)]
    op: Op,
    #[serde(default)]
    result: Value,
    #[serde(default)]
    ret: Option<Ret>,
    #[serde(default)]
    error: Option<SmolStr>,
    #[serde(default)]
    by: Option<Host>,
    #[serde(default)]
    term: Option<u64>,
}

/// A result of format 1.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Ret {
    Done,
    Value(Value),
    Elements(Value),
    Token(Value),
}

impl From<StoredCompletion> for Completion {
    fn from(stored: StoredCompletion) -> Completion {
        let StoredCompletion { process, outcome, op, result, ret, error, by: node, term } = stored;
        let result = match ret {
            None => result,
            Some(Ret::Done) => Value::Nil,
            Some(Ret::Value(value) | Ret::Elements(value) | Ret::Token(value)) => value,
        };
        Completion { process, outcome, op, result, error, node, term }
    }
}

#[cfg(test)]
mod tests {
    use crate::history::{EventKind, jsonl};

    #[test]
    fn only_the_faults_of_an_old_history_are_renamed() {
        for (version, expected) in [(2, ["kill", "kill: n1 (leader)"]), (3, ["crash", "crash: n1 (primary)"])] {
            let header = format!(
                r#"{{"time":0,"type":"header","version":{version},"scenario":"a","seed":1,"nodes":[],"clients":[],"started_unix_ms":0}}"#
            );
            let fault =
                r#"{"time":1,"type":"fault","fault":1,"stage":"start","kind":"crash","what":"crash: n1 (primary)"}"#;
            let events = jsonl::read(format!("{header}\n{fault}\n").as_bytes()).unwrap().events;
            let EventKind::Fault(fault) = &events[1].kind else { panic!("{events:?}") };
            assert_eq!([fault.kind.as_str(), &fault.what], expected);
        }
    }
}
