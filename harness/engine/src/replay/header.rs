//! The repro of a finding in processes: an ordinary scenario, which `duress run` accepts, below its [`Envelope`].
//!
//! Comments at the end hold the signature of the finding, its [`Reproduction`], the digests of its images and, for simulated
//! programs, its long fingerprint.

use std::path::Path;

#[cfg(feature = "run")]
use duress_containers::RunImages;
use duress_hunt::{Envelope, ReproKind};

use super::Reproduction;
use crate::program_sim::RunFingerprint;
use crate::project::Project;
use crate::{Failure, RunDir, files};

const SIGNATURE_PREFIX: &str = "# duress-signature: ";
const REPRODUCTION_PREFIX: &str = "# duress-reproduction: ";
const IMAGES_PREFIX: &str = "# duress-images: ";
const TRAILER_PREFIX: &str = "# duress-simulation: ";
const MAX_ERROR_CHARS: usize = 200;

/// The comments of a repro from processes. It exposes the fields of its envelope.
#[derive(Clone, Debug)]
pub struct ReproHeader {
    /// The first line.
    pub envelope: Envelope,
    /// The kind of failure. Empty if the checker draws no distinction, and in the repros of earlier releases.
    pub signature: String,
    /// `None` in the repros of earlier releases.
    pub reproduction: Option<Reproduction>,
    /// The fingerprint of the failing run, if it was simulated.
    pub simulation: Option<RunFingerprint>,
    /// The container images of the failing run.
    #[cfg(feature = "run")]
    pub images: RunImages,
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
        Some(ReproHeader {
            envelope,
            signature,
            reproduction: comment(REPRODUCTION_PREFIX).and_then(|json| serde_json::from_slice(json).ok()),
            simulation,
            #[cfg(feature = "run")]
            images: comment(IMAGES_PREFIX).and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default(),
        })
    }

    /// Fails if the [`Reproduction`] in the `text` of the file `name` is damaged. Without it, a check would need fewer runs.
    pub fn require_intact(text: &str, name: &str) -> Result<(), Failure> {
        for (line, number) in text.lines().zip(1..) {
            let Some(json) = line.strip_prefix(REPRODUCTION_PREFIX) else { continue };
            if let Err(error) = serde_json::from_str::<Reproduction>(json) {
                let problem = duress_logs::one_line(&error.to_string(), MAX_ERROR_CHARS);
                return Err(Failure::Usage(format!("{name}: line {number}: the record is damaged: {problem}")));
            }
        }
        Ok(())
    }

    /// The header for an anomaly, with the fingerprint and the images of the `run` that shows it.
    #[cfg(feature = "run")]
    pub fn new(anomaly: duress_hunt::Anomaly, run: Option<&RunDir>, project: Option<Project>) -> ReproHeader {
        let mut envelope = Envelope::new(ReproKind::Scenario, anomaly.checker, crate::program::version());
        envelope.run = run.and_then(|run| Some(run.path().file_name()?.to_str()?.into()));
        envelope.source = project.map(|project| (project.root, project.file));
        ReproHeader {
            envelope,
            signature: anomaly.signature,
            reproduction: None,
            simulation: run.and_then(|run| Some(RunFingerprint::with_outline(run)?.for_sharing(&run.mask()))),
            images: run.and_then(|run| RunImages::read(run.path()).ok()).unwrap_or_default(),
        }
    }

    /// The checkout in which the hunt ran.
    pub fn project(&self) -> Option<Project> {
        Project::in_envelope(&self.envelope)
    }

    /// The record of the reproduction, for runs on a backend. A rate from the simulator says nothing about real processes.
    pub fn reproduction_on(&self, backend: &str) -> Option<Reproduction> {
        let mut reproduction = self.reproduction.clone()?;
        if self.simulation.is_some() != (backend == crate::SIM) {
            reproduction.rate = None;
        }
        Some(reproduction)
    }

    /// The whole repro file. Each of the `remarks` becomes a comment.
    pub fn with_scenario(&self, remarks: &[String], scenario: &duress_scenario::Scenario) -> String {
        let remarks: String = remarks.iter().map(|line| format!("# {line}\n")).collect();
        let remarks = scenario.mask().identifier(&remarks);
        format!("{}\n{remarks}{}{}", self.envelope, scenario.to_stored_yaml(), self.trailer())
    }

    /// The text below the scenario.
    fn trailer(&self) -> String {
        let reproduction = self.reproduction.as_ref().and_then(|record| serde_json::to_string(record).ok());
        let json = self.simulation.as_ref().and_then(|fingerprint| serde_json::to_string(fingerprint).ok());
        let signature = serde_json::to_string(&self.signature).ok().filter(|_| !self.signature.is_empty());
        #[cfg(not(feature = "run"))]
        let images = None;
        #[cfg(feature = "run")]
        let images = serde_json::to_string(&self.images).ok().filter(|_| !self.images.0.is_empty());
        let comments = [
            (SIGNATURE_PREFIX, signature),
            (REPRODUCTION_PREFIX, reproduction),
            (IMAGES_PREFIX, images),
            (TRAILER_PREFIX, json),
        ];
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
