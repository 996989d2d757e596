//! The [`Repro`] of a finding in processes, apart from its scenario.

use std::path::Path;

#[cfg(feature = "run")]
use duress_containers::RunImages;
use duress_hunt::{Anomaly, Repro, ReproFields, ReproFinding};
use serde::{Deserialize, Serialize};

use super::Reproduction;
use crate::program_sim::RunFingerprint;
use crate::project::Project;
use crate::{Failure, RunDir, files};

/// The `finding` and the `recording` of a repro of processes.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ReproHeader {
    /// The violation. The property is empty for a run without one.
    #[serde(skip)]
    pub finding: ReproFinding,
    /// The version of Duress that wrote the file.
    pub version: String,
    /// The name of a failing run among those of the hunt.
    pub run: Option<String>,
    /// The checkout in which the hunt ran.
    pub project: Option<Project>,
    /// Without it, a fix cannot be checked.
    pub reproduction: Option<Reproduction>,
    /// The container images of the failing run.
    #[cfg(feature = "run")]
    #[serde(default, skip_serializing_if = "has_none")]
    pub images: RunImages,
    /// The fingerprint of the failing run, if it was simulated.
    pub simulation: Option<RunFingerprint>,
}

#[cfg(feature = "run")]
fn has_none(images: &RunImages) -> bool {
    images.0.is_empty()
}

impl ReproHeader {
    /// The header of a file's contents, which errors call `name`. `None` if it is no repro of processes.
    pub fn parse(bytes: &[u8], name: &str) -> Result<Option<ReproHeader>, Failure> {
        let invalid = |problem: String| Failure::Usage(format!("{name}: {problem}"));
        let Some(repro) =
            Repro::open(bytes).map_err(|error| invalid(error.to_string()))?.filter(|repro| !repro.is_of_machines())
        else {
            return Ok(None);
        };
        let ReproFields { finding, recording } = repro.read().map_err(|error| invalid(error.to_string()))?;
        Ok(Some(ReproHeader { finding, ..recording }))
    }

    /// The header of a file. `None` if it is no regular file, or no repro of processes.
    pub fn read(file: &Path) -> Result<Option<ReproHeader>, Failure> {
        // A pipe can be read only once.
        if !file.is_file() {
            return Ok(None);
        }
        ReproHeader::parse(&files::read(file)?, &file.display().to_string())
    }

    /// The header for an anomaly, with the fingerprint and the images of the `run` that shows it.
    #[cfg(feature = "run")]
    pub fn new(anomaly: Anomaly, run: Option<&RunDir>, project: Option<Project>) -> ReproHeader {
        ReproHeader {
            finding: anomaly.into(),
            version: crate::program::version(),
            run: run.and_then(|run| Some(run.path().file_name()?.to_str()?.into())),
            project,
            reproduction: None,
            images: run.and_then(|run| RunImages::read(run.path()).ok()).unwrap_or_default(),
            simulation: run.and_then(|run| Some(RunFingerprint::with_outline(run)?.for_sharing(&run.mask()))),
        }
    }

    /// The property and the signature.
    pub fn anomaly(&self) -> Anomaly {
        Anomaly { checker: self.finding.property.clone(), signature: self.finding.signature.clone() }
    }

    /// The record of the reproduction, for runs on a backend. A rate from the simulator says nothing about real processes.
    pub fn reproduction_on(&self, backend: &str) -> Option<Reproduction> {
        let mut reproduction = self.reproduction.clone()?;
        if self.simulation.is_some() != (backend == crate::SIM) {
            reproduction.rate = None;
        }
        Some(reproduction)
    }

    /// The whole repro file, with the summary and the remarks of `finding`.
    pub fn to_repro(&self, finding: &duress_hunt::Finding, scenario: &duress_scenario::Scenario) -> Repro {
        let mask = scenario.mask();
        let finding = ReproFinding {
            summary: mask.identifier(&finding.summary),
            remarks: finding.remarks.iter().map(|remark| mask.identifier(remark)).collect(),
            ..self.finding.clone()
        };
        let scenario = serde_yaml::from_str(&scenario.to_stored_yaml()).expect("a scenario's text is a map");
        Repro::new(&finding, scenario, self)
    }

    /// The failing run, if the repro `file` is still in the directory of its hunt.
    pub fn stored_run(&self, file: &Path) -> Option<RunDir> {
        RunDir::open(file.canonicalize().ok()?.parent()?).ok()?.hunted_run(self.run.as_ref()?)
    }
}
