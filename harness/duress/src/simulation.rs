//! The functions that execute a target inside this process.

use std::path::Path;

use duress_engine::hunt::{Hunt, HuntOptions, HuntReport, HuntRequest};
#[cfg(feature = "model-check")]
use duress_engine::model_check::{ModelCheck, ModelCheckOptions, ModelCheckReport};
use duress_engine::replay::{ReplayOptions, ReplayReport};
use duress_engine::{Engine, Failure, assemble, files, replay};
use duress_hunt::Repro;

use crate::ScenarioBuilder;

/// Simulates many seeds of a scenario, and shrinks each violation. Each seed varies the faults, the network and the load.
///
/// The first seed is simulated twice. If the traces differ, `stats.nondeterminism` in the report holds the first differing
/// event. That alone does not change the verdict.
///
/// # Errors
/// If the scenario or an option is invalid, the target cannot be simulated, or a repro file cannot be written.
pub fn hunt(scenario: &ScenarioBuilder, options: &HuntOptions) -> Result<HuntReport, Failure> {
    let request = HuntRequest::simulated(options.clone());
    Ok(Hunt::new(&scenario.engine, &scenario.build()?, &request, &|_| {})?.run()?.report())
}

/// Simulates a repro from [`Finding::repro`](crate::Finding::repro) or [`read_repro`], and reports whether its violation
/// still occurs.
///
/// # Errors
/// If the repro needs a plugin that is not in `plugins`, or repeated simulations differ from each other.
pub fn replay(plugins: impl Into<Engine>, repro: &Repro, options: &ReplayOptions) -> Result<ReplayReport, Failure> {
    let engine = plugins.into();
    let (mut parsed, source) = replay::parse(&engine, repro.as_str().as_bytes(), "the repro", Path::new("FILE"))?;
    if repro.is_own() {
        assemble::allow_programs(&mut parsed.case.scenario);
    }
    replay::replay(&engine, &parsed, source, options, &drop)
}

/// Reads a `*.repro.yaml` file.
///
/// # Errors
/// If the file is unreadable or malformed, or needs a plugin that is not in `plugins`.
pub fn read_repro(plugins: impl Into<Engine>, path: impl AsRef<Path>) -> Result<Repro, Failure> {
    let path = path.as_ref();
    let bytes = files::read(path)?;
    replay::parse(&plugins.into(), &bytes, &path.to_string_lossy(), path)?;
    Ok(Repro::from_text(String::from_utf8_lossy(&bytes).into_owned()))
}

/// Explores every state that a small cluster can reach within the bounds in `options`.
///
/// The scenario provides the target and the kind of workload. Faults and operations come from `options`. The number of
/// states grows exponentially, so use two or three nodes.
///
/// # Errors
/// If the scenario or an option is invalid, or the target or workload does not support model checking.
#[cfg(feature = "model-check")]
pub fn model_check(scenario: &ScenarioBuilder, options: &ModelCheckOptions) -> Result<ModelCheckReport, Failure> {
    Ok(ModelCheck::new(&scenario.engine, &scenario.build()?, options)?.run(&mut |_| {}))
}
