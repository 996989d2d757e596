//! Decides how a repro or a stored run is repeated.

use std::path::Path;

use duress_checker_api::Verdict;
use duress_containers::RunImages;
use duress_deploy_api::Backend;
use duress_hunt::{Envelope, Property, Repro, ReproKind};
use duress_scenario::Scenario;
use duress_secrets::Mask;

use super::cluster::ClusterReplay;
use super::programs::ProgramRepro;
use super::source::{finding_in, parse, runs_programs};
use super::{ReproHeader, ReproSource, cluster};
use crate::program_sim::RunFingerprint;
use crate::scenario::{fresh_seed, usage};
use crate::{Engine, Failure, RunDir, SIM, assemble, check, files, real};

/// A shrunk schedule is too tight for real processes, so its times are multiplied by this factor.
const DEFAULT_STRETCH: u32 = 3;

/// The executor of a replay, with its input.
pub enum ReplayPlan {
    /// Exactly, in the simulator of state machines.
    Machines(Box<Repro>, ReproSource),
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
}

impl ReplayPlanner<'_> {
    /// Plans the replay of a repro file, the directory of the hunt that found it, or a simulated run of programs.
    pub fn path(&self, path: &Path) -> Result<ReplayPlan, Failure> {
        if let Some((run, header)) = simulated_run(path) {
            let file = run.scenario();
            return self.processes(&files::read(&file)?, &file.display().to_string(), header);
        }
        let path = if path.is_dir() { finding_in(path)? } else { path.to_owned() };
        self.file(&files::read(&path)?, &path.display().to_string(), &path)
    }

    /// Plans the replay of a repro that was read from `path`. Errors call it `name`.
    pub fn file(&self, bytes: &[u8], name: &str, path: &Path) -> Result<ReplayPlan, Failure> {
        if let Some(header) = ReproHeader::parse(bytes) {
            return self.processes(bytes, name, header);
        }
        let (repro, source) = parse(self.engine, bytes, name, path)?;
        self.machines(repro, source)
    }

    /// Plans the replay of a finding in state machines.
    pub fn machines(&self, mut repro: Repro, source: ReproSource) -> Result<ReplayPlan, Failure> {
        assemble::require_simulatable(self.engine, &repro.case.scenario)?;
        self.authorize(&mut repro.case.scenario)?;
        let Some(backend) = self.backend.filter(|name| *name != SIM) else {
            return self.require_stored_times().map(|()| ReplayPlan::Machines(Box::new(repro), source));
        };
        let (backend, stretch) = (real::backend(self.engine, backend)?, self.stretch.unwrap_or(DEFAULT_STRETCH));
        let scenario = cluster::stretched(self.engine, &repro, source, stretch);
        let (property, stretch) = (repro.property, Some(stretch));
        Ok(ReplayPlan::Cluster(Box::new(ClusterReplay { backend, scenario, property, stretch, other_version: None })))
    }

    /// Plans the replay of a run of processes as it was. A simulated one has a `recorded` fingerprint.
    pub fn unchanged(
        &self,
        backend: &'static dyn Backend,
        mut scenario: Scenario,
        checker: Option<String>,
        property: Property,
        recorded: Option<RunFingerprint>,
        images: &RunImages,
    ) -> Result<ReplayPlan, Failure> {
        self.authorize(&mut scenario)?;
        self.require_stored_times()?;
        real::images::prepare(self.engine, backend, &scenario, images)?;
        Ok(match recorded.filter(|_| backend.name() == SIM) {
            Some(recorded) => {
                ReplayPlan::Programs(Box::new(ProgramRepro { scenario, checker, signature: String::new(), recorded }))
            }
            None => ReplayPlan::Cluster(Box::new(ClusterReplay {
                backend,
                scenario,
                property,
                stretch: None,
                other_version: None,
            })),
        })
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

    /// Plans the replay of a shrunk scenario from real processes or simulated programs.
    fn processes(&self, bytes: &[u8], name: &str, header: ReproHeader) -> Result<ReplayPlan, Failure> {
        let backend = self.select_backend("repro", header.simulation.is_some())?;
        let (text, plugins) = (String::from_utf8_lossy(bytes), self.engine.definitions());
        // Full validation reads the files that the scenario names, so it waits for consent too.
        self.authorize(&mut Scenario::parse_stored(&text, name, &plugins).map_err(usage)?)?;
        let checkout = std::env::current_dir().and_then(|path| path.canonicalize()).unwrap_or_default();
        let moved = header.in_checkout(&text, &checkout);
        if moved.is_some() {
            let checkout = checkout.display();
            self.engine
                .warn(&format!("note: the repro is from another checkout, so its files are taken from {checkout}"));
        }
        let mut scenario = Scenario::parse(moved.as_deref().unwrap_or(&text), name, &[], &plugins).map_err(usage)?;
        scenario.seed.get_or_insert_with(fresh_seed);
        let checker = Some(header.checker.clone()).filter(|name| !name.is_empty());
        let property = Property::from_name(&header.checker);
        let mut plan = self.unchanged(backend, scenario, checker, property, header.simulation, &header.images)?;
        if let ReplayPlan::Programs(repro) = &mut plan {
            repro.signature = Mask::for_scenario(&repro.scenario.to_yaml()).identifier(&header.signature);
        }
        Ok(plan)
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
    let recorded = RunFingerprint::read(&run)?;
    let mut reports = check::stored(&run).into_iter().flat_map(|results| results.reports);
    let checker = reports.find(|report| report.verdict == Verdict::Invalid).map(|report| report.checker.to_string());
    let version = recorded.version.clone();
    let envelope = Envelope::new(ReproKind::Scenario, checker.unwrap_or_default(), version);
    let images = RunImages::read(run.path()).unwrap_or_default();
    Some((run, ReproHeader { envelope, signature: String::new(), simulation: Some(recorded), images }))
}
