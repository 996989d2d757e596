//! `duress hunt --shard`: one shard of a hunt.

use std::process::ExitCode;

use duress_campaign::batch::Preflight;
use duress_campaign::shards::Shard;
use duress_campaign::shards::run::HuntShard;
use duress_engine::fingerprint::{FileRecorder, Inputs};
use duress_engine::hunt::{Hunt, HuntEvent, HuntRequest, Search};
use duress_engine::{Failure, RunDir};
use duress_scenario::Scenario;

use super::HuntArgs;
use crate::frontend::engine;

/// Validates a shard as far as the submitting machine can.
pub(crate) fn preflight(args: &HuntArgs, shard: Shard) -> Result<Preflight, Failure> {
    let scenario = args.project.scenario(&args.scenario_args, args.duration.as_deref(), args.backend.as_deref())?;
    shard.seeds(scenario.seed.unwrap_or_default(), args.seeds)?;
    let request = args.request(&scenario)?;
    Ok(Preflight {
        file: args.scenario_args.scenario.clone(),
        needs_corpus: Hunt::validate(engine(), &scenario, &request)? == Search::Guided && args.corpus.is_none(),
        needs_seed: scenario.seed.is_none(),
        needs_jobs: request.backend.is_none() && args.jobs.is_none(),
        starts_processes: request.backend.is_some(),
        scenario: Some(scenario),
    })
}

/// Runs a shard of `whole`.
pub(super) fn hunt(
    args: &HuntArgs,
    scenario: &Scenario,
    whole: HuntRequest,
    shard: Shard,
) -> Result<ExitCode, Failure> {
    let out = &args.scenario_args.out;
    let options = &whole.options;
    let inputs = Inputs::new("hunt")?
        .with_scenario(scenario, whole.source.as_deref())?
        .with_optional("--backend", whole.backend.as_ref())
        .with_optional("--runs", options.seeds)
        .with_optional("--search", options.search)
        .with_time_limit(options.time)
        .with_optional("--also", options.also.as_ref().map(|kinds| kinds.join(",")))
        .with("--keep-going", options.keep_going);
    shard.seeds(scenario.seed.unwrap_or_default(), options.seeds)?;
    Hunt::validate(engine(), scenario, &whole)?;
    FileRecorder::of(engine()).start(scenario);
    let file = args.shard.open(shard, out, &scenario.name, "hunt", inputs)?;
    let state = match if args.resume { HuntShard::resume(&file)? } else { None } {
        Some(state) if state.finished => state,
        resumed => {
            let part = HuntShard::new(&file, resumed, scenario, whole)?;
            part.finish(&super::run(args, &part.scenario, &part.request, &|event| {
                if let HuntEvent::Checkpoint(totals) = event
                    && let Err(failure) = part.checkpoint(totals)
                {
                    eprintln!("warning: {failure}");
                }
            })?)?
        }
    };
    let directory = RunDir::with_scenario(engine(), out, &format!("{}-hunt", scenario.name), scenario)?;
    args.shard.finish(state, &file, &directory, &args.reports, args.scenario_args.json)
}
