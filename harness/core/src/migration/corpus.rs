//! The lines of corpora and of `*.cases.jsonl` in format 1, and the schedules that repros of state machines share with them.

use serde_json::Value;

use super::{items, names, rename, take};

/// Upgrades the keys of a line. Its `format` stays, because it says which text `fault_model` is the hash of.
pub fn upgrade(line: &mut Value) {
    if line["format"] == 1 {
        items(line, "schedule").iter_mut().for_each(upgrade_timed_fault);
    }
}

/// Upgrades one entry of a schedule. The fault itself has the syntax of scenarios, which accept old names.
pub(super) fn upgrade_timed_fault(entry: &mut Value) {
    rename(entry, &[("duration", "lasts")]);
    if let Some(Value::Object(fault)) = take(entry, "fault") {
        fault.into_iter().for_each(|(kind, parameters)| entry[kind] = parameters);
    }
    for trigger in ["/when/becomes", "/when/within/event/becomes"] {
        let Some(trigger) = entry.pointer_mut(trigger) else { continue };
        rename(trigger, &[("role", "part")]);
        if let Some(role) = trigger["role"].as_str() {
            trigger["role"] = names::current(role).into();
        }
    }
}

/// The text whose hash is the `fault_model` of format 1, from that of the current format. Both are `Debug` output.
pub fn fault_model_text(current: &str) -> String {
    let mut old = String::new();
    let mut is_quoted = false;
    let mut is_escaped = false;
    for token in current.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_') {
        let word = token.trim_end_matches(|c: char| !c.is_alphanumeric() && c != '_');
        let separator = &token[word.len()..];
        let old_word = if is_quoted { word } else { old_identifier(word, &old) };
        old.extend([old_word, separator]);
        let is_literal = is_escaped && word.is_empty();
        is_quoted ^= separator == "\"" && !is_literal;
        is_escaped = separator == "\\" && !is_literal;
    }
    old.replace(" has_rollout: false,", "")
}

/// The name that a variant or a field had, where it follows the text `before`.
fn old_identifier<'a>(word: &'a str, before: &str) -> &'a str {
    match word {
        // The effect has always had this name. The kind has not.
        "Kill" if before.ends_with("effect: ") || before.ends_with("Hosts(") => word,
        "Kill" => "Crash",
        "kill" => "crash",
        // The field of a timed fault follows `at`. That of a plan follows `interval`.
        "duration" if before.rsplit(", ").nth(1).is_some_and(|field| field.starts_with("at: ")) => "lasts",
        "Leader" => "Primary",
        "Follower" => "Backup",
        "Followers" => "Backups",
        "LeaderAndFollower" => "PrimaryAndBackup",
        "LeaderAlone" => "PrimaryAlone",
        "LeaderMinority" => "PrimaryMinority",
        _ => word,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_identifiers_get_their_old_names() {
        for (current, old) in [
            (
                "Plan { kinds: [Kill], interval: 5s, duration: 2s, kill: [Leader], has_rollout: false, port: None }",
                "Plan { kinds: [Crash], interval: 5s, duration: 2s, crash: [Primary], port: None }",
            ),
            (
                r#"{ number: 1, at: 1s, duration: 2s, effect: Kill, pattern: "a \"Leader\\", role: Follower }"#,
                r#"{ number: 1, at: 1s, lasts: 2s, effect: Kill, pattern: "a \"Leader\\", role: Backup }"#,
            ),
        ] {
            assert_eq!(super::fault_model_text(current), old);
        }
    }
}
