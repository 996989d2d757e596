//! The repro of a finding on real processes: an ordinary scenario, which `duress run` accepts, below a one-line comment.
//!
//! A finding in simulated programs has a second comment with its fingerprint, which is long and therefore comes last.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::program_sim::RunFingerprint;
use crate::{RunDir, files};

const PREFIX: &str = "# duress-repro: ";
const TRAILER_PREFIX: &str = "# duress-simulation: ";

/// The first line of a repro from real processes.
#[derive(Debug, Deserialize, Serialize)]
pub struct ReproHeader {
    /// The checker that found the scenario invalid.
    pub checker: String,
    /// The version of Duress that wrote the file.
    pub version: String,
    /// The name of a failing run among those of the hunt.
    pub run: Option<String>,
    /// The fingerprint of that run, if it was simulated.
    #[serde(skip)]
    pub simulation: Option<RunFingerprint>,
}

impl ReproHeader {
    /// The header of a file's contents. `None` for other scenarios, and for repros of state machines.
    pub fn parse(bytes: &[u8]) -> Option<ReproHeader> {
        let mut lines = bytes.strip_prefix(PREFIX.as_bytes())?.split(|byte| *byte == b'\n');
        let header: ReproHeader = serde_json::from_slice(lines.next()?).ok()?;
        let trailer = lines.rev().find_map(|line| line.strip_prefix(TRAILER_PREFIX.as_bytes()));
        // A damaged fingerprint still selects the simulator, and matches no run.
        Some(ReproHeader { simulation: trailer.map(|json| serde_json::from_slice(json).unwrap_or_default()), ..header })
    }

    /// The text below the scenario.
    pub fn trailer(&self) -> String {
        let json = self.simulation.as_ref().and_then(|fingerprint| serde_json::to_string(fingerprint).ok());
        json.map(|json| format!("{TRAILER_PREFIX}{json}\n")).unwrap_or_default()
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
