//! Model-checker hints for each mode: timer delays that keep the number of clock values small, and message
//! descriptions.

pub(super) mod paxos;
pub(super) mod primary_backup;
pub(super) mod quorum;

use std::time::Duration;

use duress_target_api::ClockReading;

use crate::api::Op;
use crate::store::Command;

/// A dummy reading, since these machines' status does not depend on the clock.
const NOW: ClockReading = ClockReading { wall: Duration::ZERO, monotonic: Duration::ZERO };

/// Describes an operation for a trace.
fn describe_operation(op: &Op) -> String {
    match op {
        Op::Read { .. } => "read".into(),
        Op::Write { value, .. } => format!("write {value}"),
        Op::Cas { to, .. } => format!("cas to {to}"),
        other => format!("{other:?}"),
    }
}

/// Describes commands for a trace.
fn describe_commands<'a>(commands: impl Iterator<Item = &'a Command>) -> String {
    let descriptions: Vec<String> = commands
        .map(|command| match command {
            Command::Noop => "no-op".into(),
            Command::Reconfigure { next, .. } => format!("reconfigure to {next}"),
            Command::Request { request, .. } | Command::Transaction { request, .. } => describe_operation(&request.op),
        })
        .collect();
    descriptions.join(", ")
}
