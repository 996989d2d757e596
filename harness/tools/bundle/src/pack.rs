//! Assembles a bundle and writes it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use duress_engine::program_sim::RunFingerprint;
use duress_engine::real::RunImages;
use duress_engine::replay::{ReproHeader, Reproduction};
use duress_engine::{Engine, Failure, RunDir, scenario};
use duress_scenario::Scenario;
use duress_secrets::PortableScenario;
use duress_secrets::secrets::Secrets;
use duress_secrets::{HostDetails, Mask};
use serde_json::json;

use crate::archive::{BundleEntry, Contents};
use crate::checkout::BundledProject;
use crate::collect::{Gathered, Part, PartSource, gather};
use crate::issue::Issue;
use crate::open::{PROJECT, SEARCH_PATH};
use crate::standalone::Standalone;

/// A run, a hunt or a finding that is about to be bundled.
pub struct BundleSource {
    gathered: Gathered,
    default_name: PathBuf,
    standalone: Option<Standalone>,
}

impl BundleSource {
    /// Reads a repro file, or the directory of a run, a hunt, a shard or a merge.
    pub fn open(engine: &Engine, path: &Path) -> Result<BundleSource, Failure> {
        let gathered = gather(engine, path)?;
        Ok(BundleSource {
            default_name: format!("duress-{}.zip", gathered.scenario.name).into(),
            gathered,
            standalone: None,
        })
    }

    /// The file name to use if the user gives none.
    pub fn default_name(&self) -> &Path {
        &self.default_name
    }

    /// Adds the run's images, and the libraries and interpreter files that it has read. A simulated run is repeated for
    /// that, which needs `allow_programs`. State machines need nothing but Duress anyway.
    pub fn make_standalone(&mut self, engine: &Engine, allow_programs: bool) -> Result<(), Failure> {
        let Gathered { scenario, header, .. } = &mut self.gathered;
        if let Some(header) = header
            && engine.target_of(scenario)?.programs().is_some()
        {
            self.standalone = Some(Standalone::collect(engine, scenario, header, allow_programs)?);
        }
        Ok(())
    }

    /// Masks credentials and composes `ISSUE.md` for a bundle at `output`, where `-` stands for an unnamed stream.
    /// `include_files` also packs the files that the scenario refers to.
    pub fn pack(self, engine: &Engine, output: &Path, include_files: bool) -> Result<Bundle, Failure> {
        let BundleSource { gathered, default_name, mut standalone } = self;
        let Gathered { scenario, mut parts, repro, violation, header, simulated } = gathered;
        let mut manifest = serde_json::Map::new();
        if let Some(header) = &header {
            parts.extend(records(header));
            if let Some(project) = header.project().and_then(|project| BundledProject::new(&project, &scenario)) {
                manifest.insert(PROJECT.into(), json!(project));
            }
        }
        if let Some(standalone) = &mut standalone {
            parts.append(&mut standalone.parts);
            manifest.extend(standalone.search_path.as_ref().map(|path| (SEARCH_PATH.into(), json!(path))));
        }
        let loaded = standalone.as_ref().map_or(&[][..], |standalone| &standalone.loaded);
        let is_stdout = output.as_os_str() == "-";
        let has_programs = engine.target_of(&scenario)?.programs().is_some();
        let portable =
            has_programs.then(|| PortableScenario::new(&scenario.to_yaml(), include_files, loaded)).transpose();
        let mut portable = portable.map_err(|e| Failure::infrastructure("cannot mask the scenario", e))?;
        let mut no_secrets = Secrets::default();
        let secrets = portable.as_mut().map_or(&mut no_secrets, |portable| &mut portable.secrets);
        let mut has_secrets = secrets.iter().any(|secret| !secret.is_ambient);
        for run in recorded_runs(&parts) {
            has_secrets |= secrets.add_recorded(run);
        }
        let mask = Mask::for_bundle(&scenario.to_yaml(), secrets, &HostDetails::current());
        if has_secrets && parts.extract_if(.., |part| part.name == RunDir::CAPTURE).count() > 0 {
            engine.warn(&format!(
                "warning: {} is left out, because credentials in captured frames cannot be masked",
                RunDir::CAPTURE
            ));
        }
        let issue = Issue {
            engine,
            scenario: &scenario,
            repro: repro.as_ref(),
            violation: violation.as_ref(),
            parts: &parts,
            portable: portable.as_ref(),
            mask: &mask,
            simulated,
            has_pinned_images: parts.iter().any(|part| part.name == RunImages::FILE),
            simulated_programs: parts.iter().any(|part| part.name == RunFingerprint::FILE),
        };
        let attachment = output.file_name().filter(|_| !is_stdout).map_or(&*default_name, Path::new);
        let (command, text) = (issue.command(output), issue.text(attachment));
        let recipient_command = issue.command(attachment);
        let has_results = parts.iter().any(|part| part.name == "results.json");
        let needs_property = !has_results || issue.simulated_programs;
        if let Some(violation) = violation.filter(|_| needs_property) {
            manifest.insert("violates".into(), json!([violation.property]));
        }
        parts.push(Part { name: "ISSUE.md".into(), from: PartSource::Text(text) });
        let contents = Contents { parts, portable, mask, simulated, command: recipient_command, manifest };
        Ok(Bundle { scenario, replay_command: command, contents, _standalone: standalone })
    }
}

/// The directories of the runs whose records are among the `parts`.
fn recorded_runs(parts: &[Part]) -> BTreeSet<&Path> {
    let mut runs = BTreeSet::new();
    for part in parts {
        if let PartSource::File(file, _) = &part.from {
            runs.extend(file.ancestors().find(|directory| directory.join(RunDir::BACKEND).is_file()));
        }
    }
    runs
}

/// The files by which a replay compares its run with the recorded one, and checks a fix.
fn records(header: &ReproHeader) -> Vec<Part> {
    let mut parts = Vec::new();
    parts.extend(header.simulation.as_ref().map(|fingerprint| Part::json(RunFingerprint::FILE, fingerprint)));
    parts.extend((!header.images.0.is_empty()).then(|| Part::json(RunImages::FILE, &header.images)));
    parts.extend(header.reproduction.as_ref().map(|reproduction| Part::json(Reproduction::FILE, reproduction)));
    parts
}

/// A bundle that is ready to be written.
pub struct Bundle {
    /// The scenario, unmasked.
    pub scenario: Scenario,
    /// The shell command that replays the bundle.
    pub replay_command: String,
    contents: Contents,
    /// Keeps the archives that `contents` refers to.
    _standalone: Option<Standalone>,
}

impl Bundle {
    /// Descriptions of the values that are masked.
    pub fn masked(&self) -> &[String] {
        &self.contents.mask.descriptions
    }

    /// The paths that the scenario needs and the bundle does not contain.
    pub fn external_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.contents.portable.iter().flat_map(|portable| &portable.external)
    }

    /// Builds the archive in memory and copies it to `stream`. Returns the archive's listing.
    pub fn write(&self, stream: &mut dyn Write) -> io::Result<Vec<BundleEntry>> {
        let (listed, buffer) = self.contents.write(io::Cursor::new(Vec::new()))?;
        stream.write_all(buffer.get_ref()).map(|()| listed)
    }

    /// Writes the archive to a file, a pipe or a device. Returns the archive's listing.
    pub fn save(&self, output: &Path) -> io::Result<Vec<BundleEntry>> {
        // `/dev/stdout` may lead to a regular file, and must not be replaced.
        let is_descriptor = ["/dev/stdout", "/dev/fd", "/proc"].iter().any(|start| output.starts_with(start));
        if is_descriptor || output.metadata().is_ok_and(|metadata| !metadata.is_file()) {
            return self.write(&mut File::options().write(true).open(output)?);
        }
        // The bundle gets its name only when it is complete. `create_new` never follows a link.
        let partial = output.with_extension(format!("zip.{}.part", scenario::fresh_seed()));
        let written = self.contents.write(BufWriter::new(File::create_new(&partial)?)).and_then(|(listed, mut to)| {
            to.flush()?;
            std::fs::rename(&partial, output).map(|()| listed)
        });
        written.inspect_err(|_| _ = std::fs::remove_file(&partial))
    }
}
