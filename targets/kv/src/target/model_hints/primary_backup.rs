//! Primary-backup as a model checker sees it.

use duress_target_api::{Explored, Machine, Pace};

use super::{NOW, command_words};
use crate::primary_backup::{Config, Failover, Message, PrimaryBackup, Ruling, Tick};

pub(in crate::target) fn explored() -> Explored<PrimaryBackup> {
    // Backups need a heartbeat to learn that their current incarnation is in sync.
    Explored { tamed, paces, wound_up: true, message, timer, ..Explored::default() }
}

/// Makes the tick as long as the longest timeout, so that every tick triggers it. Shorter ticks would add many
/// intermediate states.
fn tamed(config: &Config) -> Config {
    Config { heartbeat: config.failover_timeout * 2, ..config.clone() }
}

fn paces(node: &PrimaryBackup, config: &Config, _: Tick) -> &'static [Pace] {
    let leads = node.status(NOW).role.leads();
    match config.failover {
        // A primary that ticks late resets its timeouts and retransmits.
        Failover::Vote | Failover::Fenced | Failover::Oracle if leads => &[Pace::OnTime, Pace::Late],
        _ => &[Pace::OnTime],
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
            command_words(entries.iter().map(|entry| &entry.command))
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

fn timer(node: &PrimaryBackup, _: Tick, pace: Pace) -> String {
    let words = match (node.status(NOW).role.leads(), pace) {
        (true, Pace::OnTime) => "ticks, and gives the silent up",
        (true, Pace::Late) => "ticks late, and sends again",
        (false, _) => "has heard from no primary",
    };
    words.into()
}
