//! `duress validate --matrix --shard`: one shard of a matrix.

use std::process::ExitCode;

use duress_campaign::batch::Preflight;
use duress_campaign::shards::{Inputs, Shard, ShardFile, ShardResult};
use duress_engine::fingerprint::FileRecorder;
use duress_engine::{Failure, SIM, scenario};
use duress_validate::TrialRunner;
use duress_validate::matrix::{Axis, parse};

use super::ValidateArgs;
use crate::frontend::engine;
use crate::options;

/// Validates a shard as far as the submitting machine can.
pub(crate) fn preflight(args: &ValidateArgs) -> Result<Preflight, Failure> {
    axes(args)?;
    args.time.as_ref().map(|text| scenario::duration("--time-limit", text)).transpose()?;
    let scenario = options::unseeded_scenario(&args.scenario_args, args.duration.as_deref())?;
    Ok(Preflight {
        file: args.scenario_args.scenario.clone(),
        needs_seed: scenario.seed.is_none(),
        starts_processes: args.backend.backend.as_deref().is_some_and(|name| name != SIM)
            || engine().target_of(&scenario)?.machines().is_none(),
        scenario: Some(scenario),
        ..Preflight::default()
    })
}

fn axes(args: &ValidateArgs) -> Result<Vec<Axis>, Failure> {
    let missing = || Failure::Usage("only a matrix can be sharded; add --matrix, or shard a hunt instead".into());
    parse(args.matrix.as_ref().ok_or_else(missing)?)
}

/// A shard whose result file is locked.
pub(super) struct MatrixShard {
    axes: Vec<Axis>,
    file: ShardFile,
    resumed: Option<ShardResult>,
}

impl MatrixShard {
    pub(super) fn open(args: &ValidateArgs, shard: Shard) -> Result<MatrixShard, Failure> {
        let axes = axes(args)?;
        let scenario_args = &args.scenario_args;
        let scenario = options::unseeded_scenario(scenario_args, args.duration.as_deref())?;
        let inputs = Inputs::new("validate")?
            .with_scenario(&scenario, scenario_args.scenario.as_deref())?
            .with_optional("--matrix", args.matrix.as_ref().map(|axes| axes.join(",")))
            .with_optional("--backend", args.backend.backend.as_ref())
            .with_optional("--runs", args.runs)
            .with_time_limit(args.time.as_ref().map(|text| scenario::duration("--time-limit", text)).transpose()?);
        FileRecorder::of(engine()).start(&scenario);
        let file = args.shard.open(shard, &scenario_args.out, &scenario.name, "validate", inputs)?;
        let resumed = if args.resume { file.resume()? } else { None };
        Ok(MatrixShard { axes, file, resumed })
    }

    pub(super) fn run(self, args: &ValidateArgs, seed: Option<u64>, trials: &TrialRunner) -> Result<ExitCode, Failure> {
        let MatrixShard { axes, file, resumed } = self;
        let state =
            duress_campaign::shards::run::matrix(&file, resumed, &axes, &|set| args.variant(seed, set), trials)?;
        args.shard.finish(state, &file, &trials.directory, &args.reports, args.scenario_args.json)
    }
}
