//! Reads bundles, which may come from anyone. Files are read by name, and every read is bounded.

use std::fmt::Display;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use duress_checker_api::{Results, Verdict};
use duress_engine::Failure;
use duress_engine::program_sim::RunFingerprint;
use duress_engine::real::RunImages;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sha2::{Digest, Sha256};
use zip::ZipArchive;

use crate::layout::FILES;

/// The format of a bundle whose scenario runs as it is.
pub(crate) const PLAIN_FORMAT: u64 = 1;
/// The format of a bundle whose scenario has tokens and files of its own. Format 2 had those without a layout.
pub(crate) const PORTABLE_FORMAT: u64 = 3;
/// The file that lists a bundle's contents and the version that wrote it.
pub(crate) const MANIFEST: &str = "manifest.json";

/// The manifest's field with the [place](crate::checkout::BundledProject) of the scenario in the sender's checkout.
pub(crate) const PROJECT: &str = "project";
/// The manifest's field with the kind of failure.
pub(crate) const SIGNATURE: &str = "signature";
/// The manifest's field with the variables that the scenario of a real run expands. They have the recipient's values.
pub(crate) const INHERITED: &str = "inherited";

/// The limit on the manifest, the scenario and a repro, whatever size the archive declares.
const MAX_DOCUMENT_BYTES: u64 = 16 << 20;
/// The limit on the results and the fingerprint.
const MAX_JSON_BYTES: u64 = 256 << 20;
/// The limit on the entries of the archive.
const MAX_ENTRIES: usize = 50_000;
/// The limits on the files of the scenario's tree, which are in memory while they are masked.
pub(crate) const MAX_FILES: usize = 40_000;
pub(crate) const MAX_TREE_BYTES: u64 = 1 << 30;
/// The limit on the bytes that are decompressed to verify the checksums.
const MAX_VERIFIED_BYTES: u64 = 8 << 30;

/// The replayable content of a bundle.
pub enum BundleContent {
    /// A finding that replays exactly: the contents and name of its repro file.
    Finding(Vec<u8>, String),
    /// A run of processes: its scenario, the checkers that found a violation, and its fingerprint if it was simulated.
    Run(Vec<u8>, Vec<String>, Option<Box<RunFingerprint>>, RunImages),
    /// A simulated run without a repro file: its scenario, and the checkers that found a violation.
    Simulation(Vec<u8>, Vec<String>),
}

/// Whether a file is an archive.
pub(crate) fn is_bundle(path: &Path) -> bool {
    let mut magic = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"PK\x03\x04"
}

/// An open bundle.
pub(crate) struct Archive {
    path: PathBuf,
    zip: ZipArchive<BufReader<File>>,
    manifest: Value,
}

fn invalid(path: &Path, reason: &dyn Display) -> Failure {
    Failure::Usage(format!("{} is not a valid bundle: {reason}", path.display()))
}

impl Archive {
    pub(crate) fn open(path: &Path) -> Result<Archive, Failure> {
        let file = File::open(path).map_err(|e| invalid(path, &e))?;
        let zip = ZipArchive::new(BufReader::new(file)).map_err(|e| invalid(path, &e))?;
        if zip.len() > MAX_ENTRIES {
            return Err(invalid(path, &format!("it has {} files, and the limit is {MAX_ENTRIES}", zip.len())));
        }
        let mut archive = Archive { path: path.to_owned(), zip, manifest: Value::Null };
        let manifest = archive.read(MANIFEST, MAX_DOCUMENT_BYTES)?;
        archive.manifest = serde_json::from_slice(&manifest).map_err(|e| invalid(path, &e))?;
        match &archive.manifest["format"] {
            format if format.as_u64().is_some_and(|format| (PLAIN_FORMAT..=PORTABLE_FORMAT).contains(&format)) => {
                Ok(archive)
            }
            format => {
                Err(invalid(path, &format!("its format is {format}, and this version reads up to {PORTABLE_FORMAT}")))
            }
        }
    }

    /// Compares every file with its checksum in the manifest. Version 0.2 and earlier wrote none.
    fn verify(&mut self) -> Result<(), Failure> {
        let mut budget = MAX_VERIFIED_BYTES;
        let mut buffer = vec![0; 1 << 16];
        for (name, entry) in self.manifest["files"].as_object().into_iter().flatten() {
            let Some(expected) = entry.get("sha256") else { continue };
            let failed = |reason: &dyn Display| invalid(&self.path, &format!("{name:?}: {reason}"));
            let mut file = self.zip.by_name(name).map_err(|e| failed(&e))?;
            let mut sha256 = Sha256::new();
            while let length @ 1.. = file.read(&mut buffer).map_err(|e| failed(&e))? {
                let too_large = || failed(&format!("the files exceed {} GiB", MAX_VERIFIED_BYTES >> 30));
                budget = budget.checked_sub(length as u64).ok_or_else(too_large)?;
                sha256.update(&buffer[..length]);
            }
            if *expected != hex(sha256) {
                return Err(failed(&format!(
                    "its SHA-256 checksum differs from the one in {MANIFEST}, so the file was damaged or edited; to \
                     accept an edit, remove the file's `sha256` from the manifest"
                )));
            }
        }
        Ok(())
    }

    pub(crate) fn invalid(&self, reason: &dyn Display) -> Failure {
        invalid(&self.path, reason)
    }

    pub(crate) fn is_portable(&self) -> bool {
        self.manifest["format"] != PLAIN_FORMAT
    }

    /// The names of the files that the manifest lists.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.manifest["files"].as_object().into_iter().flat_map(|files| files.keys().cloned())
    }

    /// The strings of a list in the manifest.
    pub(crate) fn list(&self, key: &str) -> impl Iterator<Item = String> {
        self.manifest[key].as_array().into_iter().flatten().filter_map(|item| item.as_str().map(str::to_owned))
    }

    /// A field of the manifest. `None` if it is absent.
    pub(crate) fn field<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, Failure> {
        let parse = |value| T::deserialize(value).map_err(|e| self.invalid(&format!("{MANIFEST}: `{key}`: {e}")));
        self.manifest.get(key).map(parse).transpose()
    }

    /// Copies a large file into `to`.
    pub(crate) fn extract(&mut self, name: &str, to: &mut File) -> Result<(), Failure> {
        let failed = |reason: &dyn Display| invalid(&self.path, &format!("{name:?}: {reason}"));
        let file = self.zip.by_name(name).map_err(|e| failed(&e))?;
        match std::io::copy(&mut file.take(MAX_VERIFIED_BYTES + 1), to) {
            Ok(..=MAX_VERIFIED_BYTES) => Ok(()),
            Ok(_) => Err(failed(&format!("larger than {} GiB", MAX_VERIFIED_BYTES >> 30))),
            Err(error) => Err(Failure::infrastructure(&format!("cannot unpack {name:?}"), error)),
        }
    }

    pub(crate) fn is_executable(&self, name: &str) -> bool {
        self.manifest["files"][name]["executable"] == true
    }

    /// The value in a JSON file. `None` if the bundle has no such file.
    pub(crate) fn json<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, Failure> {
        if self.manifest["files"].get(name).is_none() {
            return Ok(None);
        }
        let json = self.read(name, MAX_JSON_BYTES)?;
        serde_json::from_slice(&json).map(Some).map_err(|e| self.invalid(&format!("{name:?}: {e}")))
    }

    /// The contents of a file of at most `limit` bytes.
    pub(crate) fn read(&mut self, name: &str, limit: u64) -> Result<Vec<u8>, Failure> {
        let failed = |reason: &dyn Display| invalid(&self.path, &format!("{name:?}: {reason}"));
        let mut bytes = Vec::new();
        let file = self.zip.by_name(name).map_err(|e| failed(&e))?;
        file.take(limit + 1).read_to_end(&mut bytes).map_err(|e| failed(&e))?;
        if bytes.len() as u64 > limit { Err(failed(&format!("longer than {limit} bytes"))) } else { Ok(bytes) }
    }
}

/// Verifies a bundle. Returns its replayable content, and the Duress version that wrote it.
pub fn open(path: &Path) -> Result<(BundleContent, String), Failure> {
    let mut archive = Archive::open(path)?;
    archive.verify()?;
    let version =
        archive.manifest["duress"].as_str().unwrap_or("?").chars().filter(|c| !c.is_control()).take(40).collect();
    let repro = archive.names().find(|name| name.ends_with(".repro.yaml") && !name.starts_with(FILES));
    if let Some(name) = repro {
        return Ok((BundleContent::Finding(archive.read(&name, MAX_DOCUMENT_BYTES)?, name), version));
    }
    let scenario = archive.read("scenario.yaml", MAX_DOCUMENT_BYTES)?;
    let results: Option<Results> = archive.json("results.json")?;
    let reports = results.into_iter().flat_map(|results| results.reports);
    let failed = reports.filter(|report| report.verdict == Verdict::Invalid).map(|report| report.checker.to_string());
    let failed_checkers = archive.list("violates").chain(failed).collect();
    if archive.manifest["simulated"] == true {
        return Ok((BundleContent::Simulation(scenario, failed_checkers), version));
    }
    Ok((
        BundleContent::Run(
            scenario,
            failed_checkers,
            archive.json(RunFingerprint::FILE)?,
            archive.json(RunImages::FILE)?.unwrap_or_default(),
        ),
        version,
    ))
}

/// A checksum as sha256sum(1) prints it.
pub(crate) fn hex(sha256: Sha256) -> String {
    sha256.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}
