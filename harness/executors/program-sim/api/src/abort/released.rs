//! Reads the data that the records of earlier releases have only as text.

use super::{Abort, AbortCause};

/// The abort that a message describes.
pub(crate) fn abort(message: &str) -> Abort {
    let cause = if message.contains("storm of system calls") {
        AbortCause::CallStorm
    } else if message.starts_with("the log of ") {
        AbortCause::LogStorm
    } else {
        return message.into();
    };
    match message.split_once("; ") {
        Some((observation, advice)) => Abort::new(cause, observation.into()).advise(advice),
        None => Abort::new(cause, message.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SimulationRecord;

    #[test]
    fn only_a_released_record_gets_its_cause_from_the_message() {
        let message = "the log of n1 exceeds 256 MiB; make the program log less";
        let read = |json: serde_json::Value| serde_json::from_value::<SimulationRecord>(json).unwrap().aborted;
        let released = read(serde_json::json!({"aborted": message})).unwrap();
        assert_eq!((released.cause, released.to_string().as_str()), (AbortCause::LogStorm, message));
        assert_eq!(read(serde_json::json!({"aborted": null})), None);

        let current = SimulationRecord { aborted: Some(message.into()), ..SimulationRecord::default() };
        let stored = serde_json::to_value(&current).unwrap();
        assert_eq!(stored["aborted"], message);
        assert_eq!(read(stored).unwrap().cause, AbortCause::Other);
    }
}
