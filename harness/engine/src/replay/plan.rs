//! Decides how a repro or a stored run is repeated.

use std::collections::BTreeMap;
use std::path::Path;

use duress_checker_api::Verdict;
use duress_deploy_api::Backend;
use duress_hunt::{Anomaly, MachineRepro, Property};
use duress_scenario::{Options, Scenario};
use duress_secrets::Mask;

use super::cluster::ClusterReplay;
use super::programs::ProgramRepro;
use super::source::{finding_in, parse, runs_programs};
use super::{Provenance, ReproHeader, ReproSource, Reproduction, cluster, surroundings};
use crate::program_sim::RunFingerprint;
use crate::project::{self, Project};
use crate::real::images::{self, RecordedImages};
use crate::scenario::{fresh_seed, usage};
use crate::{Engine, Failure, RunDir, SIM, assemble, check, files, real};

/// A shrunk schedule is too tight for real processes, so its times are multiplied by this factor.
const DEFAULT_STRETCH: u32 = 3;

/// The executor of a replay, with its input.
pub enum ReplayPlan {
    /// Exactly, in the simulator of state machines.
    Machines(Box<MachineRepro>, ReproSource),
    /// Exactly, in the simulator of programs.
    Programs(Box<ProgramRepro>),
    /// On a real cluster, where the outcome depends on timing.
    Cluster(Box<ClusterReplay>),
}

/// The user's choices for a replay.
pub struct ReplayPlanner<'a> {
    /// The plugins that the repro may name.
    pub engine: &'a Engine,
    /// The default is the simulator for a simulated input, and the default backend otherwise.
    pub backend: Option<&'a str>,
    /// Whether the scenario may run programs. Repros are passed between people, so that needs consent.
    pub allow_programs: bool,
    /// The factor for the fault times of a simulated repro on a real cluster.
    pub stretch: Option<u32>,
    /// Whether the replay checks a fix, so that nothing recorded may stand in for the checkout's files and images.
    pub checks_fix: bool,
}

impl ReplayPlanner<'_> {
    /// Plans the replay of a repro file, the directory of the hunt that found it, or a simulated run of programs.
    pub fn path(&self, path: &Path) -> Result<ReplayPlan, Failure> {
        if let Some((run, header)) = simulated_run(path) {
            let file = run.scenario();
            return self.processes(&files::read(&file)?, &file.display().to_string(), header, &file);
        }
        let path = if path.is_dir() { finding_in(path)? } else { path.to_owned() };
        self.file(&files::read(&path)?, &path.display().to_string(), &path)
    }

    /// Plans the replay of a repro that was read from `path`. Errors call it `name`.
    pub fn file(&self, bytes: &[u8], name: &str, path: &Path) -> Result<ReplayPlan, Failure> {
        if let Some(header) = ReproHeader::parse(bytes, name)? {
            return self.processes(bytes, name, header, path);
        }
        let (repro, source) = parse(self.engine, bytes, name, path)?;
        self.machines(repro, source)
    }

    /// Plans the replay of a finding in state machines.
    pub fn machines(&self, mut repro: MachineRepro, source: ReproSource) -> Result<ReplayPlan, Failure> {
        assemble::require_simulatable(self.engine, &repro.case.scenario)?;
        self.authorize(&mut repro.case.scenario)?;
        let Some(backend) = self.backend.filter(|name| *name != SIM) else {
            return self.require_stored_times().map(|()| ReplayPlan::Machines(Box::new(repro), source));
        };
        let backend = real::backend(self.engine, backend)?;
        let stretch = self.stretch.unwrap_or(DEFAULT_STRETCH);
        let scenario = cluster::stretched(self.engine, &repro, source, stretch);
        let property = repro.property;
        let stretch = Some(stretch);
        let other_version = None;
        let provenance = Provenance::default();
        Ok(ReplayPlan::Cluster(Box::new(ClusterReplay {
            backend,
            scenario,
            property,
            stretch,
            other_version,
            provenance,
        })))
    }

    /// Plans the replay of a run of processes as it was. `property` is that of the header's checker.
    pub fn unchanged(
        &self,
        backend: &'static dyn Backend,
        mut scenario: Scenario,
        property: Property,
        header: ReproHeader,
        mut provenance: Provenance,
    ) -> Result<ReplayPlan, Failure> {
        self.authorize(&mut scenario)?;
        self.require_stored_times()?;
        let origin = header.reproduction.as_ref().and_then(|reproduction| reproduction.target.as_ref());
        if let (true, Some(origin), Some(checkout)) =
            (self.checks_fix && self.allow_programs, origin, &provenance.checkout)
        {
            scenario = origin.apply(self.engine, &scenario, checkout, &Options::default())?;
        }
        let policy = match (self.checks_fix, provenance.has_images) {
            (true, _) => RecordedImages::Never,
            (false, true) => RecordedImages::Always,
            (false, false) => RecordedImages::IfMissing,
        };
        images::use_recorded(self.engine, backend, &scenario, &header.images, policy)?;
        images::prepare(self.engine, backend, &scenario, &header.images)?;
        provenance.reproduction = header.reproduction_on(backend.name());
        provenance.needed_variables =
            header.simulation.iter().flat_map(|run| run.needed_variables().into_keys()).collect();
        let Some(recorded) = header.simulation.filter(|_| backend.name() == SIM) else {
            let replay = ClusterReplay { backend, scenario, property, stretch: None, other_version: None, provenance };
            return Ok(ReplayPlan::Cluster(Box::new(replay)));
        };
        let checker = Some(header.finding.property).filter(|name| !name.is_empty());
        let signature = Mask::for_scenario(&scenario.to_yaml()).identifier(&header.finding.signature);
        Ok(ReplayPlan::Programs(Box::new(ProgramRepro { scenario, checker, signature, recorded, provenance })))
    }

    /// The backend for an `input` that comes from real processes or, if it was `simulated`, from simulated programs.
    pub fn select_backend(&self, input: &str, simulated: bool) -> Result<&'static dyn Backend, Failure> {
        match self.backend.unwrap_or(if simulated { SIM } else { self.engine.default_backend() }) {
            SIM if !simulated => Err(Failure::Usage(format!(
                "the {input} holds a run on real processes, which cannot be simulated; remove --backend sim"
            ))),
            name => real::backend(self.engine, name),
        }
    }

    /// Plans the replay of a shrunk scenario from real processes or simulated programs, which is stored in `file`.
    fn processes(&self, bytes: &[u8], name: &str, header: ReproHeader, file: &Path) -> Result<ReplayPlan, Failure> {
        let backend = self.select_backend("repro", header.simulation.is_some())?;
        let mut text = String::from_utf8_lossy(bytes).into_owned();
        let plugins = self.engine.definitions();
        // Full validation reads the files that the scenario names, so it waits for consent too.
        self.authorize(&mut Scenario::parse_stored(&text, name, &plugins).map_err(usage)?)?;
        let mut provenance = Provenance::default();
        let exact = header.simulation.as_ref().filter(|_| backend.name() == SIM && !self.checks_fix);
        let mut directories = BTreeMap::new();
        if let Some((recorded, own)) = exact.and_then(RunFingerprint::home).zip(std::env::home_dir())
            && recorded != own
        {
            directories.insert(recorded.into(), Vec::from_iter(own.canonicalize()));
        }
        if let Some(recorded) = header.project.clone() {
            let starts = project::default_starts(file);
            if self.checks_fix {
                recorded.require_own_programs(&text, &starts)?;
            }
            let (checkout, moved) = recorded.clone().localize(self.engine, &text, &starts);
            if let Some(seen) = exact.map(|run| run.places().seen(&recorded.root))
                && (seen != checkout.root || directories.keys().any(|home| seen.starts_with(home)))
            {
                directories.insert(seen, recorded.layers(&text, &checkout));
            }
            (provenance.checkout, text) = (Some(checkout), moved);
        }
        provenance.surroundings = match exact {
            Some(recorded) => surroundings::as_recorded(recorded, directories, None),
            None => surroundings::as_caller(header.simulation.as_ref()),
        };
        let mut scenario = Scenario::parse(&text, name, &[], &plugins).map_err(usage)?;
        scenario.seed.get_or_insert_with(fresh_seed);
        self.unchanged(backend, scenario, Property::from_name(&header.finding.property), header, provenance)
    }

    fn authorize(&self, scenario: &mut Scenario) -> Result<(), Failure> {
        if self.allow_programs {
            assemble::allow_programs(scenario);
        } else if runs_programs(self.engine, scenario) {
            let message = "this repro runs programs with your permissions. Read it, then pass --allow-programs";
            return Err(Failure::Usage(message.into()));
        }
        Ok(())
    }

    fn require_stored_times(&self) -> Result<(), Failure> {
        let message = "--stretch applies only to a repro on a real cluster, as with --backend local; this replay \
                       keeps the stored times";
        if matches!(self.stretch, None | Some(1)) { Ok(()) } else { Err(Failure::Usage(message.into())) }
    }
}

/// The simulated run of programs at `path`, with the header that its repro would have. The checker of a run without a
/// violation is empty.
fn simulated_run(path: &Path) -> Option<(RunDir, ReproHeader)> {
    let run = RunDir::latest(path).or_else(|| RunDir::open(path).ok())?;
    // The directory of a run is private, so it has the values of all variables.
    let simulation = Some(RunFingerprint::with_outline(&run)?);
    let mut reports = check::stored(&run).into_iter().flat_map(|results| results.reports);
    let checker = reports.find(|report| report.verdict == Verdict::Invalid).map(|report| report.checker.to_string());
    let anomaly = Anomaly { checker: checker.unwrap_or_default(), signature: String::new() };
    let header = ReproHeader::new(anomaly, Some(&run), Project::of_run(run.path()));
    let reproduction = Reproduction::of_run(&run);
    Some((run, ReproHeader { reproduction, simulation, ..header }))
}
