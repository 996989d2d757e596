//! The repro of a finding in processes: an ordinary scenario, which `duress run` accepts, below its [`Envelope`].
//!
//! Comments at the end hold the signature of the finding, the digests of its images and, for simulated programs, its long fingerprint.

use std::path::Path;

#[cfg(feature = "run")]
use duress_containers::RunImages;
use duress_hunt::{Envelope, ReproKind};
use serde_yaml::Value;

use crate::program_sim::RunFingerprint;
use crate::{RunDir, files};

const SIGNATURE_PREFIX: &str = "# duress-signature: ";
const IMAGES_PREFIX: &str = "# duress-images: ";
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
            simulation,
            #[cfg(feature = "run")]
            images: comment(IMAGES_PREFIX).and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default(),
        })
    }

    /// The repro's scenario for the checkout at `current`, if that is another one and has the scenario's file too. Each
    /// path into the hunt's checkout then leads into this one, provided that it exists there.
    pub fn in_checkout(&self, scenario: &str, current: &Path) -> Option<String> {
        fn rebase(value: &mut Value, is_embedded: bool, old: &Path, new: &Path) {
            match value {
                // An image in a file, or a resolved Compose project, has its paths inside the text.
                Value::String(text) if is_embedded => {
                    *text = text.replace(&format!("{}/", old.display()), &format!("{}/", new.display()))
                }
                Value::String(text) => {
                    let moved =
                        Path::new(text).strip_prefix(old).ok().and_then(|rest| new.join(rest).canonicalize().ok());
                    *text =
                        moved.and_then(|path| path.into_os_string().into_string().ok()).unwrap_or(std::mem::take(text));
                }
                Value::Sequence(items) => items.iter_mut().for_each(|item| rebase(item, false, old, new)),
                Value::Mapping(fields) => fields.iter_mut().for_each(|(key, field)| {
                    let is_project = key == "file"
                        && field.as_str().is_some_and(|text| text.lines().any(|line| line == "services:"));
                    rebase(field, is_project || key == "image", old, new);
                }),
                _ => {}
            }
        }
        let (old, file) = self.source.as_ref()?;
        if old == current || old.parent().is_none() || file.is_absolute() || !current.join(file).is_file() {
            return None;
        }
        let mut scenario: Value = duress_yaml::from_str(scenario).ok()?;
        rebase(&mut scenario, false, old, current);
        serde_yaml::to_string(&scenario).ok()
    }

    /// The text below the scenario.
    pub fn trailer(&self) -> String {
        let json = self.simulation.as_ref().and_then(|fingerprint| serde_json::to_string(fingerprint).ok());
        let signature = serde_json::to_string(&self.signature).ok().filter(|_| !self.signature.is_empty());
        #[cfg(not(feature = "run"))]
        let images = None;
        #[cfg(feature = "run")]
        let images = serde_json::to_string(&self.images).ok().filter(|_| !self.images.0.is_empty());
        let comments = [(SIGNATURE_PREFIX, signature), (IMAGES_PREFIX, images), (TRAILER_PREFIX, json)];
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
