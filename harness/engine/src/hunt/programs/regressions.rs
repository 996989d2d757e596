//! The shrunk repros of a hunt's regressions, by which a later hunt checks that their bugs are still fixed.
//!
//! After a rebuild, the seed of a regression is just another run. So `duress-seeds/<scenario>.repros.jsonl` also has each
//! repro, as its difference from that run. Like a corpus, the file holds no command and no path.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_hunt::guided::CaseFormat;
use duress_hunt::{Anomaly, Origin};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::swarm::{in_order, recipe_of, validated};
use super::{settings, sizes};
use crate::hunt::store;
use crate::replay::Reproduction;
use crate::{Failure, files};

const FORMAT: u32 = 1;
const MAX_CLIENTS: u16 = 1_000;

/// One line of the file.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct StoredRepro {
    format: u32,
    /// Identifies the regression in the file of seeds or of cases. Without its line there, this one has no effect.
    regression: String,
    property: String,
    signature: String,
    /// `None` if the repro is the regression's own run.
    shrunk: Option<ShrunkCase>,
    pub(super) reproduction: Reproduction,
}

/// The parts of a scenario that shrinking changes.
#[derive(Clone, Deserialize, Serialize)]
struct ShrunkCase {
    /// The seed, the duration and the faults, as a corpus has them.
    case: serde_json::Value,
    nodes: u16,
    clients: u16,
    concurrency: u16,
    rate: Option<f64>,
    objects: BTreeMap<String, u64>,
    min_ok: u64,
    /// The varied settings that keep the value of the regression's run.
    settings: Vec<String>,
}

/// The things that turn the run of a regression into its repro, and back.
pub(super) struct Context<'a> {
    pub(super) format: CaseFormat<'a>,
    pub(super) plugins: PluginCatalog<'a>,
    /// The scenario as the user wrote it.
    pub(super) written: &'a Scenario,
}

impl ShrunkCase {
    fn new(repro: &Scenario, context: &Context<'_>) -> Option<ShrunkCase> {
        Some(ShrunkCase {
            case: serde_json::from_str(&context.format.write(&[Arc::new(recipe_of(repro))])).ok()?,
            nodes: repro.target.nodes(),
            clients: repro.clients,
            concurrency: repro.workload.concurrency(),
            rate: repro.workload.rate(),
            objects: repro.workload.object_counts().into_iter().map(|(name, count)| (name.into(), count)).collect(),
            min_ok: repro.limits.min_ok,
            settings: settings::changed(&repro.target, &context.written.target).into_iter().map(Into::into).collect(),
        })
    }

    /// `None` if the case does not fit the scenario any more.
    fn apply(&self, run: &Scenario, context: &Context<'_>) -> Option<Scenario> {
        let recipe = context.format.read(&self.case.to_string(), 1).ok()?.0.pop()?;
        let faults = in_order(recipe.schedule().to_vec());
        let time = recipe.time();
        let mut repro = Scenario { seed: Some(recipe.seed()), duration: time, faults, ..run.clone() };
        repro.steps.retain(|step| step.at < time);
        repro.limits.round = recipe.round();
        let written = &context.written.target;
        for name in settings::changed(&run.target, written) {
            if !self.settings.iter().any(|kept| kept == name) {
                repro.target = settings::restored(&repro.target, written, name)?;
            }
        }
        if self.nodes < repro.target.nodes() {
            repro.target = sizes::with_nodes(&repro.target, self.nodes)?;
        }
        repro.clients = self.clients.clamp(1, MAX_CLIENTS);
        repro.limits.min_ok = self.min_ok;
        if repro.workload.concurrency() != self.concurrency {
            repro.workload.set_concurrency(self.concurrency);
        }
        if repro.workload.rate() != self.rate {
            repro.workload.set_rate(self.rate);
        }
        for (name, _) in repro.workload.object_counts() {
            repro.workload.set_clamped(name, *self.objects.get(name)?);
        }
        validated(&repro, &context.plugins).ok()
    }
}

impl StoredRepro {
    /// The record of a regression whose `run` has been shrunk to `repro`. `None` if it would not give that repro back.
    pub(super) fn new(
        (origin, anomaly): (&Origin, &Anomaly),
        (run, repro): (&Scenario, &Scenario),
        reproduction: Reproduction,
        context: &Context<'_>,
    ) -> Option<StoredRepro> {
        let stored = StoredRepro {
            format: FORMAT,
            regression: identifier(origin, &context.format),
            property: anomaly.checker.clone(),
            signature: anomaly.signature.clone(),
            shrunk: if run == repro { None } else { Some(ShrunkCase::new(repro, context)?) },
            reproduction,
        };
        (stored.scenario(run, context)?.to_yaml() == repro.to_yaml()).then_some(stored)
    }

    pub(super) fn anomaly(&self) -> Anomaly {
        Anomaly { checker: self.property.clone(), signature: self.signature.clone() }
    }

    /// The repro, given the regression's run. `None` if the scenario has changed too much.
    pub(super) fn scenario(&self, run: &Scenario, context: &Context<'_>) -> Option<Scenario> {
        match &self.shrunk {
            Some(shrunk) => shrunk.apply(run, context),
            None => Some(run.clone()),
        }
    }

    fn key(&self) -> (&str, &str, &str) {
        (&self.regression, &self.property, &self.signature)
    }
}

pub(super) fn identifier(origin: &Origin, format: &CaseFormat<'_>) -> String {
    match origin {
        Origin::Seed(seed) => format!("seed {seed}"),
        Origin::Written(seed) => format!("seed {seed} as-written"),
        Origin::Derived(recipe) => {
            format!("case {} {:016x}", recipe.seed(), Seed(0).derive(&format.write(std::slice::from_ref(recipe))).0)
        }
    }
}

/// The file of one scenario on one executor.
pub(super) struct ReproStore {
    pub(super) file: PathBuf,
    repros: Vec<StoredRepro>,
}

impl ReproStore {
    /// A missing file has no repros.
    pub(super) fn open(folder: &Path, name: &str) -> Result<ReproStore, Failure> {
        let file = folder.join(format!("{name}.repros.jsonl"));
        Ok(ReproStore { repros: read(&file)?, file })
    }

    /// The repros of a regression.
    pub(super) fn of(&self, regression: &str) -> Vec<&StoredRepro> {
        // The hash at the end of a case's identifier changes with an edit of the scenario.
        let without_hash = |name: &str| name.strip_prefix("case ")?.split(' ').next().map(String::from);
        let is_known = self.repros.iter().any(|repro| repro.regression == regression);
        let case = without_hash(regression).filter(|_| !is_known);
        let is_own = |name: &str| name == regression || (case.is_some() && without_hash(name) == case);
        self.repros.iter().filter(|repro| is_own(&repro.regression)).collect()
    }

    /// Adds a repro, and returns whether the file has changed. An earlier one stays, unless only the new one has a rate.
    pub(super) fn add(&self, new: StoredRepro) -> Result<bool, Failure> {
        // Another hunt may have changed the file.
        let mut repros = read(&self.file)?;
        match repros.iter_mut().find(|old| old.key() == new.key()) {
            Some(old) if old.reproduction.rate.is_some() || new.reproduction.rate.is_none() => return Ok(false),
            Some(old) => *old = new,
            None => repros.push(new),
        }
        repros.sort_by(|one, other| one.key().cmp(&other.key()));
        let mut text = String::new();
        for repro in &repros {
            text += &serde_json::to_string(repro).expect("a repro is plain data with string keys");
            text.push('\n');
        }
        let written = files::replace(&self.file, text.as_bytes());
        written.map(|()| true).map_err(|e| Failure::infrastructure(&format!("cannot write {}", self.file.display()), e))
    }
}

fn read(file: &Path) -> Result<Vec<StoredRepro>, Failure> {
    let bytes = store::read(file)?.unwrap_or_default();
    let mut repros = Vec::new();
    for (line, number) in String::from_utf8_lossy(&bytes).lines().zip(1..) {
        if line.trim().is_empty() {
            continue;
        }
        let invalid = |problem: &str| {
            Failure::Usage(format!("{}: line {number}: {}", file.display(), duress_logs::one_line(problem, 500)))
        };
        let repro: StoredRepro = serde_json::from_str(line).map_err(|error| invalid(&error.to_string()))?;
        if repro.format != FORMAT {
            return Err(invalid(&format!("its format is {}, and this version reads format {FORMAT}", repro.format)));
        }
        repros.push(repro);
    }
    Ok(repros)
}
