//! Repro files of formats 1 and 2.
//!
//! A repro of processes was a scenario with JSON in comments. One of state machines was a document of its own, which
//! embedded its scenario. Since 0.2.0, the first line of both was a comment, the envelope.

use serde_json::{Value, json};

use super::corpus::upgrade_timed_fault;
use super::{items, rename, take};

/// The key under which a repro of state machines has its scenario.
pub const SCENARIO: &str = "scenario";
/// The starts of the comment with the checksum of a repro of state machines.
pub const CHECKSUM_COMMENTS: [&str; 2] =
    ["# checksum (detects edits): ", "# checksum of the lines below, by which an edited file is known: "];

const ENVELOPE: &str = "# duress-repro: ";
const LAST_FORMAT: u64 = 2;

/// The keys of the current format.
#[derive(Debug)]
pub struct Upgraded {
    /// The value of `finding`.
    pub finding: Value,
    /// The value of `recording`, without its format.
    pub recording: Value,
    /// For state machines, the value of `faults`.
    pub faults: Value,
}

/// Whether a text is an old repro.
pub fn is_old(text: &str) -> bool {
    text.starts_with(ENVELOPE) || text.lines().any(|line| line.starts_with("violates:"))
}

/// An old repro cannot be upgraded.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    /// The first line is not JSON.
    #[error("line 1: {0}")]
    Envelope(serde_json::Error),
    /// No release wrote an envelope of this format.
    #[error("line 1: unsupported envelope format {0}")]
    EnvelopeFormat(u64),
    /// The envelope does not name the violation.
    #[error("line 1: the envelope has no `checker`")]
    NoChecker,
    /// The record in the line with this number is not JSON.
    #[error("line {0}: the record is damaged: {1}")]
    Record(usize, serde_json::Error),
    /// No release wrote a repro of state machines of this format.
    #[error("unsupported repro format {0}")]
    Format(Value),
    /// A required field is absent.
    #[error("missing field `{0}`")]
    Missing(&'static str),
}

/// The data in the comments of a repro of processes. `None` for a repro of state machines.
pub fn of_processes(text: &str) -> Result<Option<Upgraded>, UpgradeError> {
    let Some(envelope) = text.lines().next().and_then(|line| line.strip_prefix(ENVELOPE)) else { return Ok(None) };
    let envelope: Value = serde_json::from_str(envelope).map_err(UpgradeError::Envelope)?;
    if let Some(format) = envelope["format"].as_u64().filter(|format| *format > LAST_FORMAT) {
        return Err(UpgradeError::EnvelopeFormat(format));
    }
    if envelope["kind"] == "case" {
        return Ok(None);
    }
    if !envelope["checker"].is_string() {
        return Err(UpgradeError::NoChecker);
    }
    let mut finding = json!({"property": envelope["checker"]});
    let mut recording = json!({"version": envelope["version"], "run": envelope["run"]});
    if let Some([root, file]) = envelope["source"].as_array().map(Vec::as_slice) {
        recording["project"] = json!({"root": root, "file": file});
    }
    for (line, number) in text.lines().zip(1..) {
        let Some((name, json)) = line.strip_prefix("# duress-").and_then(|rest| rest.split_once(": ")) else {
            continue;
        };
        match (name, serde_json::from_str::<Value>(json)) {
            ("signature", Ok(signature)) => finding["signature"] = signature,
            ("reproduction" | "images" | "simulation", Ok(value)) => recording[name] = value,
            // Without this record, a check of a fix would need fewer runs.
            ("reproduction", Err(error)) => return Err(UpgradeError::Record(number, error)),
            // A damaged fingerprint still selects the simulator, and matches no run.
            ("simulation", Err(_)) => recording[name] = json!({}),
            _ => {}
        }
    }
    Ok(Some(Upgraded { finding, recording, faults: Value::Null }))
}

/// The parts of a repro of state machines, apart from its [scenario](SCENARIO). A YAML tag is a key that starts with `!`.
pub fn of_machines(mut file: Value) -> Result<Upgraded, UpgradeError> {
    let mut field = |name| take(&mut file, name).ok_or(UpgradeError::Missing(name));
    let format = field("format")?;
    if format != LAST_FORMAT {
        return Err(UpgradeError::Format(format));
    }
    field(SCENARIO)?;
    let finding = json!({"property": field("violates")?, "summary": field("summary")?});
    let version = field("duress")?;
    for entry in items(&mut file, "schedule") {
        remove_tags(entry);
        upgrade_timed_fault(entry);
    }
    let faults = take(&mut file, "schedule").ok_or(UpgradeError::Missing("schedule"))?;
    if let Some(limits) = file.pointer_mut("/operations/limits")
        && let Some(by_slot) = limits.as_object()
    {
        *limits = by_slot.iter().map(|(slot, limit)| json!([slot.parse::<u64>().ok(), limit])).collect();
    }
    if let Some(disk) = file.get_mut("disk") {
        rename(disk, &[("on_kill", "crash")]);
    }
    Ok(Upgraded { finding, recording: json!({"version": version, "machines": file}), faults })
}

fn remove_tags(value: &mut Value) {
    if let Value::Object(fields) = value {
        let untagged =
            std::mem::take(fields).into_iter().map(|(key, value)| (key.trim_start_matches('!').into(), value));
        *fields = untagged.collect();
        fields.values_mut().for_each(remove_tags);
    }
}
