//! Multi-Paxos as a model checker sees it.

use duress_target_api::{Machine, ModelHints, Role, TimerDelay};

use super::{NOW, describe_commands};
use crate::paxos::{Ballot, Config, Message, Paxos, Timer};

pub(in crate::target) fn hints() -> ModelHints<Paxos> {
    ModelHints { paces: timer_delays, round, message, timer, ..ModelHints::default() }
}

fn round(config: &Config, term: u64) -> u64 {
    term / u64::from(config.nodes.max(1))
}

fn timer_delays(node: &Paxos, _: &Config, timer: Timer) -> &'static [TimerDelay] {
    let leads = node.status(NOW).role == Role::Leader;
    match timer {
        // An election timer that fires before its deadline only reschedules itself.
        Timer::Election => &[TimerDelay::Late],
        // On time, the leader sends heartbeats. Late, it steps down for lack of a quorum.
        Timer::Tick if leads => &[TimerDelay::OnTime, TimerDelay::Late],
        // A candidate's retransmission is equivalent to late delivery of the original.
        Timer::Tick => &[],
    }
}

fn message(_: &Config, message: &Message) -> String {
    let name = |ballot: &Ballot| format!("ballot {}.{}", ballot.round, ballot.node);
    match message {
        Message::PreVote { ballot, .. } => format!("pre-vote request for {}", name(ballot)),
        Message::PreVoted { ballot, granted: true, .. } => format!("pre-vote granted for {}", name(ballot)),
        Message::PreVoted { ballot, granted: false, .. } => format!("pre-vote denied for {}", name(ballot)),
        Message::Prepare { ballot, commit } => format!("prepare {} from slot {}", name(ballot), commit + 1),
        Message::Promise { ballot, first, entries, .. } if entries.is_empty() => {
            format!("promise for {}, nothing accepted from slot {first}", name(ballot))
        }
        Message::Promise { ballot, first, entries, .. } => format!(
            "promise for {}, accepted from slot {first}: {}",
            name(ballot),
            describe_commands(entries.iter().map(|(_, command)| command))
        ),
        Message::Reject { ballot, promised } => format!("reject {}: already promised {}", name(ballot), name(promised)),
        Message::Accept { ballot, commit, commands, .. } if commands.is_empty() => {
            format!("heartbeat of {}, chosen up to {commit}", name(ballot))
        }
        Message::Accept { ballot, commit, first, commands, .. } => format!(
            "accept in {} from slot {first}: {}; chosen up to {commit}",
            name(ballot),
            describe_commands(commands.iter())
        ),
        Message::Accepted { ballot, through, .. } => format!("accepted in {} up to slot {through}", name(ballot)),
        Message::NewEpoch { epoch } => format!("epoch {epoch} has begun"),
        Message::FetchState { offset, .. } => format!("fetch the state from byte {offset}"),
        Message::State { index, .. } => format!("state up to slot {index}"),
        Message::Snapshot { index, .. } => format!("snapshot up to slot {index}"),
        Message::SnapshotReceived { index, received, .. } => {
            format!("ack {received} bytes of the snapshot up to slot {index}")
        }
    }
}

fn timer(_: &Paxos, timer: Timer, delay: TimerDelay) -> String {
    let description = match (timer, delay) {
        (Timer::Election, _) => "reaches its election timeout",
        (Timer::Tick, TimerDelay::OnTime) => "sends heartbeats",
        (Timer::Tick, TimerDelay::Late) => "checks its quorum",
    };
    description.into()
}
