//! Adds the images of a run, and the libraries and interpreter files that it has read, so that its bundle needs only Duress.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use duress_engine::program_sim::{LOOKUPS_FILE, SimulationOptions};
use duress_engine::real::{self, Batch, Keep, images};
use duress_engine::replay::{Provenance, ReplayPlan, ReplayPlanner, ReproHeader};
use duress_engine::{Engine, Failure, SIM, files};
use duress_hunt::Property;
use duress_scenario::Scenario;
use tempfile::TempDir;

use crate::collect::{Part, PartSource};

/// The folder of a bundle that holds the archives of images.
pub(crate) const IMAGES: &str = "images/";
/// The archive of the machine's files.
pub(crate) const SYSTEM: &str = "system.tar";
/// The two places at which a simulation has the files of the project.
const PROJECT_DIRECTORIES: [&str; 2] = ["/duress/files/project", "/duress/original"];
/// A simulation has its own files in these places, and not those of the machine.
const OWN_PLACES: [&str; 5] = ["/duress", "/tmp", "/run", "/etc/hosts", "/etc/resolv.conf"];

/// The additions to a bundle.
pub(crate) struct Standalone {
    /// Holds the archives until the bundle is written.
    directory: TempDir,
    pub(crate) parts: Vec<Part>,
    /// The files of the project that the run has read, relative to `files/project`.
    pub(crate) loaded: Vec<PathBuf>,
    /// The `PATH` of the run, if the bundle has the machine's files.
    pub(crate) search_path: Option<String>,
}

impl Standalone {
    /// Collects the additions. The images get new digests, which replace the old ones in `header`.
    pub(crate) fn collect(
        engine: &Engine,
        scenario: &Scenario,
        header: &mut ReproHeader,
        allow_programs: bool,
    ) -> Result<Standalone, Failure> {
        if header.simulation.is_none() && header.images.0.is_empty() {
            return Err(Failure::Usage(
                "--standalone needs a simulated run or one with images; only the simulator knows which files a program has read"
                    .into(),
            ));
        }
        let directory =
            tempfile::tempdir().map_err(|e| Failure::infrastructure("cannot create a temporary directory", e))?;
        let mut standalone = Standalone { directory, parts: Vec::new(), loaded: Vec::new(), search_path: None };
        if header.simulation.is_some() {
            standalone.add_files(engine, scenario, header, allow_programs)?;
        }
        standalone.add_images(engine, header)?;
        Ok(standalone)
    }

    /// Repeats the run, and adds the files that it has looked up.
    fn add_files(
        &mut self,
        engine: &Engine,
        scenario: &Scenario,
        header: &ReproHeader,
        allow_programs: bool,
    ) -> Result<(), Failure> {
        if !allow_programs {
            return Err(Failure::Usage(
                "--standalone repeats the run to learn which files it reads; pass --allow-programs to allow that"
                    .into(),
            ));
        }
        let planner = ReplayPlanner { engine, backend: None, allow_programs, stretch: None, checks_fix: false };
        let (backend, property) = (real::backend(engine, SIM)?, Property::from_name(&header.checker));
        let plan = planner.unchanged(backend, scenario.clone(), property, header.clone(), Provenance::default())?;
        let ReplayPlan::Programs(repro) = plan else { unreachable!("a run with a fingerprint is simulated again") };
        let batch = Batch::new(engine, backend, self.directory.path(), None, Keep::Histories)
            .within(repro.surroundings.clone());
        let options = SimulationOptions { lookups: true, ..SimulationOptions::default() };
        let replay = repro.replay(&batch, 1, &options, &|_, _, _| {})?;
        let lookups = files::read(&replay.directory.path().join(LOOKUPS_FILE));
        replay.directory.discard();
        if let Some(cause) = replay.cause(&repro.recorded) {
            return Err(Failure::Usage(format!(
                "--standalone: this machine no longer repeats the recorded run. {cause}"
            )));
        }
        let paths: Vec<PathBuf> = serde_json::from_slice(&lookups?)
            .map_err(|e| Failure::infrastructure(&format!("cannot read {LOOKUPS_FILE}"), e))?;
        let mut system = Vec::new();
        for path in paths {
            if let Some(relative) = PROJECT_DIRECTORIES.iter().find_map(|directory| path.strip_prefix(directory).ok()) {
                self.loaded.push(relative.into());
            } else if !is_own(&path) {
                system.push(path);
            }
        }
        let archive = self.directory.path().join(SYSTEM);
        let private = images::save_files(&system, &archive);
        for path in private.map_err(|e| Failure::infrastructure("cannot pack the files that the run has read", e))? {
            engine.warn(&format!("warning: {} is left out, because not every user may read it", path.display()));
        }
        self.parts.push(Part { name: SYSTEM.into(), from: PartSource::Archive(archive) });
        self.search_path = Some(replay.fingerprint.variables().remove("PATH").unwrap_or_default());
        Ok(())
    }

    fn add_images(&mut self, engine: &Engine, header: &mut ReproHeader) -> Result<(), Failure> {
        let mut new_digests = BTreeMap::new();
        for pinned in header.images.0.values_mut() {
            if !new_digests.contains_key(&pinned.digest) {
                let name = format!("{}.tar", new_digests.len() + 1);
                let archive = self.directory.path().join(&name);
                let failed =
                    |e| Failure::infrastructure(&format!("cannot pack the image {} from the cache", pinned.image), e);
                let (saved, old_config) = images::save(engine, &pinned.digest, &archive).map_err(failed)?;
                header.simulation.iter_mut().for_each(|fingerprint| fingerprint.substitute(&old_config, &saved.config));
                self.parts.push(Part { name: format!("{IMAGES}{name}"), from: PartSource::Archive(archive) });
                new_digests.insert(pinned.digest.clone(), saved.id);
            }
            pinned.digest = new_digests[&pinned.digest].clone();
        }
        Ok(())
    }
}

/// Whether a path of a simulation may lead to one of its [`OWN_PLACES`].
fn is_own(path: &Path) -> bool {
    let mut plain = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => _ = plain.pop(),
            other => plain.push(other),
        }
    }
    OWN_PLACES.iter().any(|place| plain.starts_with(place) || path.starts_with(place))
}
