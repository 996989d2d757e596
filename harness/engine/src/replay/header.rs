//! The repro of a finding on real processes: an ordinary scenario, which `duress run` accepts, below a one-line comment.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::{RunDir, files};

const PREFIX: &str = "# duress-repro: ";

/// The first line of a repro from real processes.
#[derive(Debug, Deserialize, Serialize)]
pub struct ReproHeader {
    /// The checker that found the scenario invalid.
    pub checker: String,
    /// The version of Duress that wrote the file.
    pub version: String,
    /// The name of a failing run among those of the hunt.
    pub run: Option<String>,
}

impl ReproHeader {
    /// The header of a file's contents. `None` for other scenarios, and for repros from the simulator.
    pub fn parse(bytes: &[u8]) -> Option<ReproHeader> {
        serde_json::from_slice(bytes.strip_prefix(PREFIX.as_bytes())?.split(|byte| *byte == b'\n').next()?).ok()
    }

    /// The header of a regular file.
    pub fn read(file: &Path) -> Option<ReproHeader> {
        ReproHeader::parse(&file.is_file().then(|| files::read(file))?.ok()?)
    }

    /// The failing run, if the repro `file` is still in the directory of its hunt.
    pub fn stored_run(&self, file: &Path) -> Option<RunDir> {
        RunDir::open(file.canonicalize().ok()?.parent()?).ok()?.hunted_run(self.run.as_ref()?)
    }
}

impl fmt::Display for ReproHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}
