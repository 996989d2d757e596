//! Quorums as a model checker sees them.

use duress_target_api::{ModelHints, TimerDelay};

use crate::quorum::{Answer, Ask, Config, Message, Quorum, Tick};

pub(in crate::target) fn hints() -> ModelHints<Quorum> {
    ModelHints { paces: timer_delays, message, timer, ..ModelHints::default() }
}

fn timer_delays(_: &Quorum, _: &Config, _: Tick) -> &'static [TimerDelay] {
    // A retransmission is equivalent to late delivery of the original, so only the timeout matters.
    &[TimerDelay::Late]
}

fn message(_: &Config, message: &Message) -> String {
    match message {
        Message::Ask { ask: Ask::Query { .. }, .. } => "read request".into(),
        Message::Ask { ask: Ask::Store { tag, value, .. }, .. } => {
            format!("store {value} with tag {}.{}", tag.time, tag.round.node)
        }
        Message::Ask { ask, .. } => format!("{ask:?}"),
        Message::Answer { answer: Answer::Value(None), .. } => "read reply: unset".into(),
        Message::Answer { answer: Answer::Value(Some((tag, value))), .. } => {
            format!("read reply: {value} with tag {}.{}", tag.time, tag.round.node)
        }
        Message::Answer { answer: Answer::Stored, .. } => "stored".into(),
        Message::Answer { answer, .. } => format!("{answer:?}"),
        Message::Repair { value, tag, .. } => {
            format!("superseded by {value} with tag {}.{}", tag.time, tag.round.node)
        }
    }
}

fn timer(_: &Quorum, _: Tick, _: TimerDelay) -> String {
    "times out pending requests".into()
}
