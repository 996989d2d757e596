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
            "append in term {view} from {} on: {}; committed up to {commit}",
            previous.index + 1,
            describe_commands(entries.iter().map(|entry| &entry.command))
        ),
        Message::Ack { view, matched, .. } => format!("I have everything up to {matched} in term {view}"),
        Message::Reject { view, last, .. } => format!("your log of term {view} doesn't join mine at {last}"),
        Message::Snapshot { view, position, .. } => format!("snapshot up to {} of term {view}", position.index),
        Message::SnapshotAck { index, received, .. } => {
            format!("{received} bytes of the snapshot up to {index} are here")
        }
        Message::Newer { view } => format!("it is term {view} already"),
        Message::ViewChange { view, firm: false, .. } => format!("would you let me lead in term {view}?"),
        Message::ViewChange { view, firm: true, .. } => format!("let me lead in term {view}"),
        Message::Promise { view, firm, granted, .. } => format!(
            "{} follow you in term {view}",
            match (firm, granted) {
                (false, true) => "I would",
                (false, false) => "I would not",
                (true, true) => "I will",
                (true, false) => "I won't",
            }
        ),
        Message::Rule(Ruling { view, members, .. }) => format!("let term {view} hold, with members {members:?}"),
        Message::Ruling(Ruling { view, members, .. }) => format!("term {view} holds, with members {members:?}"),
    }
}

fn timer(node: &PrimaryBackup, _: Tick, delay: TimerDelay) -> String {
    let description = match (node.status(NOW).role.leads(), delay) {
        (true, TimerDelay::OnTime) => "ticks, and gives the silent up",
        (true, TimerDelay::Late) => "ticks late, and sends again",
        (false, _) => "has heard from no primary",
    };
    description.into()
}
