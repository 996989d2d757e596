//! Reads the data that the histories of earlier releases have only in descriptions.

use super::{Ending, FaultDetails, NodeExit};
use crate::history::FaultEvent;

/// The status in the description of an `exit` fault, such as `signal: 11 (SIGSEGV)`. [`FaultDetails`] has it as a number.
pub fn exit_status(description: &str) -> Option<&str> {
    Some(description.split(';').next()?.split_once("exited: ")?.1)
}

/// The details in the description of a fault's start.
pub(super) fn fault_details(FaultEvent { fault, kind, what, .. }: &FaultEvent) -> Option<FaultDetails> {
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
