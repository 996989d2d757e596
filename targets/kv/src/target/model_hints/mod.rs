//! The modes as a model checker sees them: how their timers may run out so that clocks take few values,
//! and words for their messages.

pub(super) mod paxos;
pub(super) mod primary_backup;
pub(super) mod quorum;

use std::time::Duration;

use duress_target_api::Reading;

use crate::api::Op;
use crate::store::Command;

/// Clocks don't matter to what a machine says of its state.
const NOW: Reading = Reading { wall: Duration::ZERO, monotonic: Duration::ZERO };

/// An operation in words.
fn operation_words(op: &Op) -> String {
    match op {
        Op::Read { .. } => "read".into(),
        Op::Write { value, .. } => format!("write {value}"),
        Op::Cas { to, .. } => format!("cas to {to}"),
        other => format!("{other:?}"),
    }
}

/// Commands in words.
fn command_words<'a>(commands: impl Iterator<Item = &'a Command>) -> String {
    let words: Vec<String> = commands
        .map(|command| match command {
            Command::Noop => "nothing".into(),
            Command::Request { request, .. } | Command::Transaction { request, .. } => operation_words(&request.op),
        })
        .collect();
    words.join(", ")
}
