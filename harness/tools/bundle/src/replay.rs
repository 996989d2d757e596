//! Decides how the contents of a bundle are repeated.

use std::path::Path;

use duress_engine::Failure;
use duress_engine::replay::{ReplayPlan, ReplayPlanner, ReproHeader, ReproSource, Reproduction, stored_simulation};
use duress_hunt::{Anomaly, Property};

use crate::open::{Archive, BundleContent, is_bundle, open};
use crate::restore::restore;

/// Like [`ReplayPlanner::path`], and also accepts a bundle, whose files are unpacked under `out`.
pub fn plan_replay(planner: &ReplayPlanner<'_>, path: &Path, out: &Path) -> Result<ReplayPlan, Failure> {
    if !is_bundle(path) {
        return planner.path(path);
    }
    match open(path)? {
        (BundleContent::Finding(bytes, name), _) => planner.file(&bytes, &name, path),
        (BundleContent::Simulation(scenario, violated), _) => {
            planner.machines(stored_simulation(planner.engine, &scenario, &violated)?, ReproSource::StoredRun)
        }
        (BundleContent::Run(scenario, violated, recorded, images), version) => {
            let backend = planner.select_backend("bundle", recorded.is_some())?;
            let (scenario, provenance) = restore(planner, path, &scenario, out)?;
            let checker = violated.into_iter().next();
            let property = Property::stored(checker.as_deref().unwrap_or("linearizable"), &scenario);
            let anomaly = Anomaly { checker: checker.unwrap_or_default(), signature: String::new() };
            let reproduction = Archive::open(path)?.json(Reproduction::FILE)?;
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
