//! The repro of a finding in processes: an ordinary scenario, which `duress run` accepts, below its [`Envelope`].
//!
//! Comments at the end hold the signature of the finding and, for simulated programs, its long fingerprint.

use std::path::Path;

use duress_hunt::{Envelope, ReproKind};
use serde_yaml::Value;

use crate::program_sim::RunFingerprint;
use crate::{RunDir, files};

const SIGNATURE_PREFIX: &str = "# duress-signature: ";
const TRAILER_PREFIX: &str = "# duress-simulation: ";

/// The comments of a repro from processes. It exposes the fields of its envelope.
#[derive(Debug)]
pub struct ReproHeader {
    /// The first line.
    pub envelope: Envelope,
    /// The kind of failure. Empty if the checker draws no distinction, and in the repros of earlier releases.
    pub signature: String,
    /// The fingerprint of the failing run, if it was simulated.
    pub simulation: Option<RunFingerprint>,
}

impl std::ops::Deref for ReproHeader {
    type Target = Envelope;

    fn deref(&self) -> &Envelope {
        &self.envelope
    }
}

impl ReproHeader {
    /// The header of a file's contents. `None` for all other files, whose parser reports a damaged envelope.
    pub fn parse(bytes: &[u8]) -> Option<ReproHeader> {
        let envelope = Envelope::parse(bytes).ok()?.filter(|envelope| envelope.kind == ReproKind::Scenario)?;
        let comment =
            |prefix: &str| bytes.rsplit(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(prefix.as_bytes()));
        let signature =
            comment(SIGNATURE_PREFIX).and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
        // A damaged fingerprint still selects the simulator, and matches no run.
        let simulation = comment(TRAILER_PREFIX).map(|json| serde_json::from_slice(json).unwrap_or_default());
        Some(ReproHeader { envelope, signature, simulation })
    }

    /// The repro's scenario for the checkout at `current`, if that is another one and has the scenario's file too. Each
    /// path into the hunt's checkout then leads into this one, provided that it exists there.
    pub fn in_checkout(&self, scenario: &str, current: &Path) -> Option<String> {
        fn rebase(value: &mut Value, old: &Path, new: &Path) {
            match value {
                Value::String(text) => {
                    let moved =
                        Path::new(text).strip_prefix(old).ok().and_then(|rest| new.join(rest).canonicalize().ok());
                    *text =
                        moved.and_then(|path| path.into_os_string().into_string().ok()).unwrap_or(std::mem::take(text));
                }
                Value::Sequence(items) => items.iter_mut().for_each(|item| rebase(item, old, new)),
                Value::Mapping(fields) => fields.values_mut().for_each(|field| rebase(field, old, new)),
                _ => {}
            }
        }
        let (old, file) = self.source.as_ref()?;
        if old == current || old.parent().is_none() || file.is_absolute() || !current.join(file).is_file() {
            return None;
        }
        let mut scenario: Value = duress_yaml::from_str(scenario).ok()?;
        rebase(&mut scenario, old, current);
        serde_yaml::to_string(&scenario).ok()
    }

    /// The text below the scenario.
    pub fn trailer(&self) -> String {
        let json = self.simulation.as_ref().and_then(|fingerprint| serde_json::to_string(fingerprint).ok());
        let signature = serde_json::to_string(&self.signature).ok().filter(|_| !self.signature.is_empty());
        let comments = [(SIGNATURE_PREFIX, signature), (TRAILER_PREFIX, json)];
        comments.into_iter().filter_map(|(prefix, json)| Some(format!("{prefix}{}\n", json?))).collect()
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
