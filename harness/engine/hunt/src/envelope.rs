//! The first line of every repro file: a YAML comment that says how to read the rest.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

const PREFIX: &str = "# duress-repro: ";
/// Format 1 has no `format` or `kind`, and only repros of processes have it.
const FORMAT: u32 = 2;

/// The contents of a repro file below its envelope.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReproKind {
    /// A scenario for real processes or simulated programs, which `duress run` accepts too.
    #[default]
    Scenario,
    /// A [`Repro`](crate::Repro) of simulated state machines.
    Case,
}

/// The kind of a repro file, and the violation that it shows.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Envelope {
    #[serde(default)]
    format: u32,
    /// The contents.
    #[serde(default)]
    pub kind: ReproKind,
    /// The violated property.
    pub checker: String,
    /// The version of Duress that wrote the file.
    pub version: String,
    /// The name of a failing run among those of the hunt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// The working directory of the hunt, and the path from there to its scenario file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<(PathBuf, PathBuf)>,
}

impl Envelope {
    /// An envelope in the current format.
    pub fn new(kind: ReproKind, checker: String, version: String) -> Envelope {
        Envelope { format: FORMAT, kind, checker, version, run: None, source: None }
    }

    /// The envelope of a file. `None` if it has none: it is a scenario, or a case from before envelopes.
    ///
    /// # Errors
    /// If the envelope is malformed or of a later format.
    pub fn parse(bytes: &[u8]) -> Result<Option<Envelope>, String> {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let Some(rest) = bytes.strip_prefix(PREFIX.as_bytes()) else { return Ok(None) };
        let line = rest.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let json: serde_json::Value = serde_json::from_slice(line).map_err(|e| format!("line 1: {e}"))?;
        if let Some(format) = json["format"].as_u64().filter(|format| *format > FORMAT.into()) {
            return Err(format!("line 1: unsupported envelope format {format}; this version of Duress reads {FORMAT}"));
        }
        Envelope::deserialize(json).map(Some).map_err(|e| format!("line 1: {e}"))
    }
}

impl fmt::Display for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}
