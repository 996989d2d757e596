//! Primary-backup as a model checker sees it.

use duress_target_api::{Machine, ModelHints, TimerDelay};

use super::{NOW, describe_commands};
use crate::primary_backup::{Config, Failover, Message, PrimaryBackup, Ruling, Tick};

pub(in crate::target) fn hints() -> ModelHints<PrimaryBackup> {
    // Backups need a heartbeat to learn that their current incarnation is in sync.
    ModelHints { tamed: coarsen_timing, paces: timer_delays, wound_up: true, message, timer, ..ModelHints::default() }
}

/// Makes the tick as long as the longest timeout, so that every tick triggers it. Shorter ticks would add many
/// intermediate states.
fn coarsen_timing(config: &Config) -> Config {
    Config { heartbeat: config.failover_timeout * 2, ..config.clone() }
}

fn timer_delays(node: &PrimaryBackup, config: &Config, _: Tick) -> &'static [TimerDelay] {
    let leads = node.status(NOW).role.leads();
    match config.failover {
        // A primary that ticks late resets its timeouts and retransmits.
        Failover::Vote | Failover::Fenced | Failover::Oracle if leads => &[TimerDelay::OnTime, TimerDelay::Late],
        _ => &[TimerDelay::OnTime],
    }
}

fn message(_: &Config, message: &Message) -> String {
    match message {
        Message::Append { view, entries, commit, .. } if entries.is_empty() => {
            format!("heartbeat of term {view}, committed up to {commit}")
        }
        Message::Append { view, previous, entries, commit, .. } => format!(
            "append in term {view} from index {}: {}; committed up to {commit}",
            previous.index + 1,
            describe_commands(entries.iter().map(|entry| &entry.command))
        ),
        Message::Ack { view, matched, .. } => format!("ack up to index {matched} in term {view}"),
        Message::Reject { view, last, .. } => format!("reject append in term {view}: log mismatch at index {last}"),
        Message::Snapshot { view, position, .. } => format!("snapshot up to {} of term {view}", position.index),
        Message::SnapshotAck { index, received, .. } => {
            format!("ack {received} bytes of the snapshot up to index {index}")
        }
        Message::Newer { view } => format!("reject: the current term is {view}"),
        Message::ViewChange { view, firm: false, .. } => format!("pre-vote request for term {view}"),
        Message::ViewChange { view, firm: true, .. } => format!("vote request for term {view}"),
        Message::Promise { view, firm, granted, .. } => format!(
            "{} for term {view}",
            match (firm, granted) {
                (false, true) => "pre-vote granted",
                (false, false) => "pre-vote denied",
                (true, true) => "vote granted",
                (true, false) => "vote denied",
            }
        ),
        Message::Rule(Ruling { view, members, .. }) => format!("propose term {view} with members {members:?}"),
        Message::Ruling(Ruling { view, members, .. }) => format!("confirm term {view} with members {members:?}"),
    }
}

fn timer(node: &PrimaryBackup, _: Tick, delay: TimerDelay) -> String {
    let description = match (node.status(NOW).role.leads(), delay) {
        (true, TimerDelay::OnTime) => "ticks and times out unresponsive backups",
        (true, TimerDelay::Late) => "ticks late and retransmits",
        (false, _) => "reaches its failover timeout",
    };
    description.into()
}
