//! The `simulation.json` of a simulated run of programs.

use serde_json::{Value, json};

use super::take;

/// Upgrades a record that has the reason for its abort as text, with or without its fields.
pub fn upgrade(record: &mut Value) {
    let Some(message) = record["aborted"].as_str() else { return };
    let described = abort(message);
    record["aborted"] = take(record, "abort").unwrap_or(described);
}

fn abort(message: &str) -> Value {
    let cause = if message.contains("storm of system calls") {
        "call-storm"
    } else if message.starts_with("the log of ") {
        "log-storm"
    } else {
        return json!({"cause": "other", "observation": message});
    };
    match message.split_once("; ") {
        Some((observation, advice)) => json!({"cause": cause, "observation": observation, "advice": advice}),
        None => json!({"cause": cause, "observation": message}),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_record_without_a_cause_gets_it_from_the_message() {
        let message = "the log of n1 exceeds 256 MiB; log less";
        let parsed =
            json!({"cause": "log-storm", "observation": "the log of n1 exceeds 256 MiB", "advice": "log less"});
        let typed = json!({"cause": "other", "observation": message});
        for (mut record, expected) in [
            (json!({"aborted": message}), &parsed),
            (json!({"aborted": message, "abort": typed}), &typed),
            (json!({"aborted": typed}), &typed),
            (json!({"aborted": null}), &Value::Null),
        ] {
            upgrade(&mut record);
            assert_eq!(record, json!({"aborted": expected}));
        }
    }
}
