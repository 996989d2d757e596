//! Assembles a bundle and writes it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use duress_engine::program_sim::RunFingerprint;
use duress_engine::real::RunImages;
use duress_engine::replay::{ReproHeader, Reproduction};
use duress_engine::{Engine, Failure, RunDir, scenario};
use duress_scenario::Scenario;
use duress_secrets::secrets::Secrets;
use duress_secrets::{HostDetails, Mask, PortableScenario};
use serde_json::json;
use tempfile::TempDir;

use crate::archive::{BundleEntry, Contents};
use crate::checkout::BundledProject;
use crate::collect::{Gathered, Part, PartSource, gather};
use crate::issue::Issue;
use crate::observed::Observed;
use crate::open::{INHERITED, PROJECT, SIGNATURE};
use crate::standalone;
use crate::tree::{FileScope, ProgramFiles, RunFacts};
use crate::verify::{Verification, Verifier};

/// A run, a hunt or a finding that is about to be bundled.
pub struct BundleSource {
    gathered: Gathered,
    /// The run directory or the repro file that a replay of the source takes.
    path: PathBuf,
    default_name: PathBuf,
    /// Whether the source's programs may run: the user has allowed it, or has run them before.
    may_run: bool,
}

impl BundleSource {
    /// Reads a repro file, or the directory of a run, a hunt, a shard or a merge. `allow_programs` lets the bundle run the
    /// programs of a source that was made elsewhere.
    pub fn open(engine: &Engine, path: &Path, allow_programs: bool) -> Result<BundleSource, Failure> {
        let gathered = gather(engine, path)?;
        Ok(BundleSource {
            path: gathered.run.as_ref().map_or(path, RunDir::path).into(),
            default_name: format!("duress-{}.zip", gathered.scenario.name).into(),
            may_run: allow_programs || gathered.run.as_ref().is_some_and(RunFingerprint::is_made_here),
            gathered,
        })
    }

    /// The file name to use if the user gives none.
    pub fn default_name(&self) -> &Path {
        &self.default_name
    }

    /// The files that a simulated run has read. If it has no list of them from this machine, it is repeated.
    fn observe(&self, engine: &Engine, scope: FileScope) -> Result<Option<Observed>, Failure> {
        let Some(header) = self.gathered.header.as_ref().filter(|_| scope != FileScope::Nothing) else {
            return Ok(None);
        };
        let is_simulated = header.simulation.is_some();
        if scope == FileScope::Standalone && !is_simulated && header.images.0.is_empty() {
            return Err(Failure::Usage(
                "--standalone needs a simulated run or one with images; only the simulator knows which files a program has read"
                    .into(),
            ));
        }
        let stored = self.gathered.run.as_ref().and_then(Observed::stored);
        if !is_simulated || stored.as_ref().is_some_and(|stored| stored.surroundings.is_some()) {
            return Ok(stored);
        }
        if self.may_run {
            return Observed::by_replay(engine, &self.path);
        }
        if scope == FileScope::Standalone {
            return Err(Failure::Usage(
                "this run was made elsewhere, and --standalone repeats it to learn which files it reads here; pass \
                 --allow-programs to allow that"
                    .into(),
            ));
        }
        Ok(stored)
    }

    /// Chooses the files, masks credentials and composes `ISSUE.md` for a bundle at `output`, where `-` stands for an
    /// unnamed stream.
    pub fn pack(self, engine: &Engine, output: &Path, scope: FileScope) -> Result<Bundle, Failure> {
        let has_programs = engine.target_of(&self.gathered.scenario)?.programs().is_some();
        let observed = if has_programs { self.observe(engine, scope)? } else { None };
        let BundleSource { gathered, default_name, may_run, .. } = self;
        let Gathered { scenario, mut parts, repro, violation, mut header, simulated, run, checkout } = gathered;
        let yaml = scenario.to_yaml();
        let recorded = header.as_ref().and_then(|header| header.simulation.clone());
        let facts = RunFacts { directory: run.as_ref().map(RunDir::path), observed, recorded: recorded.as_ref() };
        let files = checkout.as_ref().filter(|_| has_programs);
        let files = files.map(|checkout| ProgramFiles::new(&yaml, checkout, facts, scope));
        let files = files.transpose()?;
        if files.as_ref().is_some_and(|files| files.has_only_named) {
            engine.warn(
                "note: no simulation has listed the files that this run read, and Git does not know the project, so the \
                 bundle has only the files that the scenario names",
            );
        }
        let (mut portable, layout, omitted) = match files {
            Some(ProgramFiles { portable, layout, omitted, .. }) => (Some(portable), Some(layout), omitted),
            None => Default::default(),
        };
        let images = header.as_mut().filter(|_| has_programs && scope == FileScope::Standalone);
        let images = images.map(|header| standalone::add_images(engine, header, &mut parts)).transpose()?;

        let mut machine = HostDetails::current();
        if layout.is_some() {
            // The layout has these paths, because the programs must see them again.
            machine = HostDetails { directory: String::new(), home: String::new(), ..machine };
        }
        let mut no_secrets = Secrets::default();
        let secrets = portable.as_mut().map_or(&mut no_secrets, |portable| &mut portable.secrets);
        let mut has_secrets = secrets.iter().any(|secret| !secret.is_ambient);
        for run in recorded_runs(&parts) {
            has_secrets |= secrets.add_recorded(run);
        }
        let mut mask = Mask::for_bundle(&yaml, secrets, &machine);
        let in_files = portable.iter().flat_map(PortableScenario::required).filter(|secret| secret.is_ambient);
        mask.descriptions
            .extend(in_files.map(|secret| format!("the value of {} ({})", secret.variable, secret.origin)));
        if has_secrets && parts.extract_if(.., |part| part.name == RunDir::CAPTURE).count() > 0 {
            engine.warn(&format!(
                "warning: {} is left out, because credentials in captured frames cannot be masked",
                RunDir::CAPTURE
            ));
        }
        parts.extend(header.iter().flat_map(records));
        let mut manifest = header.as_ref().map(|header| manifest_fields(header, &yaml, &mask)).unwrap_or_default();
        let mut fingerprint = header.and_then(|header| header.simulation);
        fingerprint.iter_mut().for_each(|fingerprint| fingerprint.directories.clear());

        let issue = Issue {
            engine,
            scenario: &scenario,
            repro: repro.as_ref(),
            violation: violation.as_ref(),
            parts: &parts,
            portable: portable.as_ref(),
            layout: layout.as_ref(),
            omitted: &omitted,
            mask: &mask,
            simulated,
            has_pinned_images: parts.iter().any(|part| part.name == RunImages::FILE),
            simulated_programs: fingerprint.is_some(),
        };
        let attachment = output.file_name().filter(|_| output.as_os_str() != "-").map_or(&*default_name, Path::new);
        let command = issue.command(output);
        let text = issue.text(attachment);
        let recipient_command = issue.command(attachment);
        let has_results = parts.iter().any(|part| part.name == "results.json");
        if let Some(violation) = violation.as_ref().filter(|_| !has_results || fingerprint.is_some()) {
            manifest.insert("violates".into(), json!([violation.property]));
        }
        parts.push(Part { name: "ISSUE.md".into(), from: PartSource::Text(text) });

        let verifier = recorded.zip(checkout).filter(|_| violation.is_some()).map(|(recorded, checkout)| Verifier {
            recorded: run.as_ref().and_then(RunFingerprint::read).unwrap_or(recorded),
            run,
            checkout: checkout.at_hand,
            may_run,
        });
        let contents =
            Contents { parts, portable, layout, fingerprint, mask, simulated, command: recipient_command, manifest };
        Ok(Bundle { scenario, replay_command: command, omitted, contents, verifier, _images: images })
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

/// The files by which a replay finds its images, and checks a fix.
fn records(header: &ReproHeader) -> Vec<Part> {
    let mut parts = Vec::new();
    parts.extend((!header.images.0.is_empty()).then(|| Part::json(RunImages::FILE, &header.images)));
    parts.extend(header.reproduction.as_ref().map(|reproduction| Part::json(Reproduction::FILE, reproduction)));
    parts
}

/// The fields of the manifest for a run of processes with the scenario `yaml`.
fn manifest_fields(header: &ReproHeader, yaml: &str, mask: &Mask) -> serde_json::Map<String, serde_json::Value> {
    let mut fields = serde_json::Map::new();
    if let Some(project) = header.project.clone().and_then(|project| BundledProject::new(&project, yaml)) {
        fields.insert(PROJECT.into(), json!(project));
    }
    if !header.finding.signature.is_empty() {
        fields.insert(SIGNATURE.into(), json!(mask.identifier(&header.finding.signature)));
    }
    if header.simulation.is_none() {
        let ends_name = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        let names = yaml.split('$').skip(1).filter_map(|rest| rest.trim_start_matches('{').split(ends_name).next());
        fields.insert(INHERITED.into(), json!(names.filter(|name| !name.is_empty()).collect::<BTreeSet<_>>()));
    }
    fields
}

/// A bundle that is ready to be written.
pub struct Bundle {
    /// The scenario, unmasked.
    pub scenario: Scenario,
    /// The shell command that replays the bundle.
    pub replay_command: String,
    /// The files that the run needs and the bundle lacks, each with the reason.
    pub omitted: BTreeMap<PathBuf, &'static str>,
    contents: Contents,
    /// Present for a finding in simulated programs.
    verifier: Option<Verifier>,
    /// Keeps the archives that `contents` refers to.
    _images: Option<TempDir>,
}

impl Bundle {
    /// Descriptions of the values that are masked.
    pub fn masked(&self) -> &[String] {
        &self.contents.mask.descriptions
    }

    /// The directories that a replay takes from the recipient's checkout.
    pub fn dependencies(&self) -> impl Iterator<Item = &PathBuf> {
        self.contents.layout.iter().flat_map(|layout| &layout.dependencies)
    }

    /// Replays the bundle of a finding in simulated programs, as its recipient would, and removes the variables that it
    /// does not need. Returns `None` for any other bundle.
    pub fn verify(&mut self, engine: &Engine) -> Result<Option<Verification>, Failure> {
        self.verifier.as_ref().map(|verifier| verifier.verify(engine, &mut self.contents)).transpose()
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
