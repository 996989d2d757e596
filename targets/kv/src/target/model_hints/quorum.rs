//! Quorums as a model checker sees them.

use duress_target_api::{Explored, Pace};

use crate::quorum::{Answer, Ask, Config, Message, Quorum, Tick};

pub(in crate::target) fn explored() -> Explored<Quorum> {
    Explored { paces, message, timer, ..Explored::default() }
}

fn paces(_: &Quorum, _: &Config, _: Tick) -> &'static [Pace] {
    // A retransmission is equivalent to late delivery of the original, so only the timeout matters.
    &[Pace::Late]
}

fn message(_: &Config, message: &Message) -> String {
    match message {
        Message::Ask { ask: Ask::Query { .. }, .. } => "what have you?".into(),
        Message::Ask { ask: Ask::Store { tag, value, .. }, .. } => {
            format!("keep {value} with tag {}.{}", tag.time, tag.round.node)
        }
        Message::Ask { ask, .. } => format!("{ask:?}"),
        Message::Answer { answer: Answer::Value(None), .. } => "I have nothing".into(),
        Message::Answer { answer: Answer::Value(Some((tag, value))), .. } => {
            format!("I have {value} with tag {}.{}", tag.time, tag.round.node)
        }
        Message::Answer { answer: Answer::Stored, .. } => "it is kept".into(),
        Message::Answer { answer, .. } => format!("{answer:?}"),
        Message::Repair { value, tag, .. } => {
            format!("{value} with tag {}.{} is newer than yours", tag.time, tag.round.node)
        }
    }
}

fn timer(_: &Quorum, _: Tick, _: Pace) -> String {
    "gives up on what took too long".into()
}
