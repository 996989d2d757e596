//! Decides how the contents of a bundle are repeated.

use std::path::Path;

use duress_engine::replay::{ReplayPlan, ReplayPlanner, ReproHeader, ReproSource, Reproduction, stored_simulation};
use duress_engine::{Failure, project};
use duress_hunt::{Anomaly, MachineRepro, Property};

use crate::open::{Archive, BundleContent, SIGNATURE, is_bundle, open};
use crate::restore::{Recipient, confine_machine_checkers, restore};

/// Like [`ReplayPlanner::path`], and also accepts a bundle, whose files are unpacked under `out`.
pub fn plan_replay(planner: &ReplayPlanner<'_>, path: &Path, out: &Path) -> Result<ReplayPlan, Failure> {
    if !is_bundle(path) {
        return planner.path(path);
    }
    let environment = &|name: &str| std::env::var(name).ok();
    plan_bundle(planner, path, &Recipient { out, starts: project::default_starts(path), environment })
}

pub(crate) fn plan_bundle(
    planner: &ReplayPlanner<'_>,
    path: &Path,
    recipient: &Recipient<'_>,
) -> Result<ReplayPlan, Failure> {
    let machines = |mut repro: MachineRepro, source: ReproSource| {
        confine_machine_checkers(&mut repro.case.scenario, &Archive::open(path)?, recipient);
        planner.machines(repro, source)
    };
    match open(path)? {
        (BundleContent::Finding(bytes, name), _) => {
            let (repro, source) = duress_engine::replay::parse(planner.engine, &bytes, &name, path)?;
            machines(repro, source)
        }
        (BundleContent::Simulation(scenario, violated), _) => {
            machines(stored_simulation(planner.engine, &scenario, &violated)?, ReproSource::StoredRun)
        }
        (BundleContent::Run(scenario, violated, recorded, images), version) => {
            let backend = planner.select_backend("bundle", recorded.is_some())?;
            let mut archive = Archive::open(path)?;
            let (scenario, provenance) = restore(planner, &mut archive, (&scenario, recorded.as_deref()), recipient)?;
            let checker = violated.into_iter().next();
            let property = Property::stored(checker.as_deref().unwrap_or("linearizable"), &scenario);
            let signature = archive.field(SIGNATURE)?.unwrap_or_default();
            let anomaly = Anomaly { checker: checker.unwrap_or_default(), signature };
            let reproduction = archive.json(Reproduction::FILE)?;
            let simulation = recorded.map(|fingerprint| *fingerprint);
            let header = ReproHeader { simulation, images, reproduction, ..ReproHeader::new(anomaly, None, None) };
            let mut plan = planner.unchanged(backend, scenario, property, header, provenance)?;
            if let ReplayPlan::Cluster(cluster) = &mut plan {
                cluster.other_version = Some(version).filter(|version| version != env!("CARGO_PKG_VERSION"));
            }
            Ok(plan)
        }
    }
}
