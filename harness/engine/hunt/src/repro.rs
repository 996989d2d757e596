//! The repro file of a finding, for state machines and for processes alike.
//!
//! It is a scenario with two more keys. `finding` comes first, and is followed by the target and the faults. `recording`
//! comes last, and holds the data by which Duress repeats the run and checks a fix.

mod flow;

use std::fmt;

use duress_core::migration::repro::{self as migration, Upgraded};
use duress_core::text::{shorten, to_utf8};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_yaml::{Mapping, Value};

use crate::Anomaly;

/// The version of the format.
const FORMAT: u64 = 3;
/// The maximum file size, in bytes.
pub(crate) const MAX_FILE_BYTES: usize = 1 << 20;
const OPENING: &str = "# Replay this file with `duress replay`. After a fix, add --check-fix.\n";
const RECORDING: &str = "recording:";

/// A repro cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReproError {
    #[error("the file exceeds the limit of {} KiB for repro files", MAX_FILE_BYTES >> 10)]
    TooLarge,
    #[error("the file is not valid UTF-8: {0}")]
    Encoding(#[from] std::str::Utf8Error),
    #[error("unsupported repro format {0}; this version of Duress reads format {FORMAT}")]
    Format(u64),
    #[error("{}", truncate(&.0.to_string()))]
    Upgrade(#[from] migration::UpgradeError),
    /// The parser's message, with its location.
    #[error("{}", truncate(.0))]
    Malformed(String),
    #[error("not a repro file: it has no `finding`")]
    NoFinding,
    #[error("not a repro of simulated state machines")]
    NotOfMachines,
    #[error("{file}: {source}")]
    InFile { file: String, source: Box<ReproError> },
}

fn malformed(error: impl fmt::Display) -> ReproError {
    ReproError::Malformed(error.to_string())
}

/// The contents of a repro file. `Display` gives its text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repro {
    text: String,
    /// Whether this process has written it, from a scenario of its own user.
    is_own: bool,
}

/// The violation that a repro shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ReproFinding {
    /// The violated property.
    pub property: String,
    /// The kind of failure. Empty if the checker draws no distinction.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub signature: String,
    /// The violation in one sentence.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub summary: String,
    /// Sentences about the shrinking and the reruns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
}

impl From<Anomaly> for ReproFinding {
    fn from(Anomaly { checker, signature }: Anomaly) -> ReproFinding {
        ReproFinding { property: checker, signature, ..ReproFinding::default() }
    }
}

/// The keys that a repro has beside those of its scenario.
#[derive(Deserialize)]
pub struct ReproFields<Recording> {
    pub finding: ReproFinding,
    pub recording: Recording,
}

/// The fields that say how to read the rest of a recording.
#[derive(Deserialize)]
struct Outline {
    format: u64,
    machines: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Outlined {
    recording: Outline,
}

impl Repro {
    /// Writes a repro. `recording` must serialize as a map.
    pub fn new(finding: &ReproFinding, mut scenario: Mapping, recording: &impl Serialize) -> Repro {
        let mut readable = Mapping::from_iter([("finding".into(), to_yaml(finding))]);
        for key in ["target", "faults"] {
            readable.extend(scenario.shift_remove_entry(key));
        }
        readable.extend(scenario);
        let readable = serde_yaml::to_string(&readable).expect("a scenario can be written as YAML");
        let recording = flow::nested_block(&to_yaml(recording));
        Repro { text: format!("{OPENING}{readable}{RECORDING}\n  format: {FORMAT}\n{recording}"), is_own: true }
    }

    /// The repro with this text, of any format. The text is not checked.
    pub fn from_text(text: String) -> Repro {
        Repro { text, is_own: false }
    }

    /// Opens a file, and upgrades it to the current format. `None` if the file is no repro.
    ///
    /// # Errors
    /// If the repro is too large, malformed or of a later format.
    pub fn open(bytes: &[u8]) -> Result<Option<Repro>, ReproError> {
        let bytes = &to_utf8(bytes);
        let text = &*String::from_utf8_lossy(bytes);
        let is_current = text.lines().any(|line| line.starts_with("finding:") || line.starts_with(RECORDING));
        if !is_current && !migration::is_old(text) {
            return Ok(None);
        }
        if bytes.len() > MAX_FILE_BYTES {
            return Err(ReproError::TooLarge);
        }
        std::str::from_utf8(bytes)?;
        let text = if is_current { text.to_owned() } else { upgrade(text)? };
        let repro = Repro::from_text(text);
        match repro.read::<Outlined>()?.recording.format {
            FORMAT => Ok(Some(repro)),
            other => Err(ReproError::Format(other)),
        }
    }

    /// Reads some or all keys of an [opened](Repro::open) repro.
    ///
    /// # Errors
    /// The problem and its location, if they are malformed.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, ReproError> {
        duress_yaml::from_str(&self.text).map_err(malformed)
    }

    /// Whether an [opened](Repro::open) repro is one of simulated state machines. Any other is a scenario that
    /// `duress run` accepts.
    pub fn is_of_machines(&self) -> bool {
        self.read::<Outlined>().is_ok_and(|file| file.recording.machines.is_some())
    }

    /// Whether this process has written the repro, so that the user has already consented to its programs.
    pub fn is_own(&self) -> bool {
        self.is_own
    }

    /// The text of the file.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Adds a field to the end of the recording.
    pub(crate) fn append(&mut self, field: &str, value: &str) {
        self.text += &format!("  {field}: {}\n", flow::quoted(value));
    }
}

impl fmt::Display for Repro {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn to_yaml(value: &impl Serialize) -> Value {
    serde_yaml::to_value(value).expect("a repro is plain data")
}

/// The text of an old repro in the current format.
fn upgrade(text: &str) -> Result<String, ReproError> {
    if let Some(Upgraded { finding, recording, .. }) = migration::of_processes(text)? {
        // The scenario keeps its lines, so that errors point at the user's text.
        let finding = flow::inline(&to_yaml(&finding));
        let recording = flow::nested_block(&to_yaml(&recording));
        return Ok(format!("{text}\nfinding: {finding}\n{RECORDING}\n  format: {FORMAT}\n{recording}"));
    }
    let document: Value = duress_yaml::from_str(text).map_err(malformed)?;
    let json = serde_json::to_value(&document).map_err(malformed)?;
    let Upgraded { finding, recording, faults } = migration::of_machines(json)?;
    // JSON would lose the order of the scenario's keys.
    let mut scenario = document[migration::SCENARIO].as_mapping().cloned().unwrap_or_default();
    scenario.insert("faults".into(), to_yaml(&faults));
    let finding = ReproFinding::deserialize(finding).map_err(|error| malformed(format_args!("finding: {error}")))?;
    Ok(Repro::new(&finding, scenario, &recording).text)
}

/// Truncates an error message, which may quote arbitrarily long input.
pub(crate) fn truncate(message: &str) -> String {
    shorten(message, 500).into_owned()
}
