//! `duress hunt --shard`: one shard of a hunt.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use duress_artifacts::caveats::fault_model_caveat;
use duress_engine::hunt::real::{RealHunt, RealHuntEvent};
use duress_engine::hunt::{Hunt, HuntOptions, Search, Strategy};
use duress_engine::scenario::describe;
use duress_engine::{Failure, RunDir, files, real};
use duress_hunt::{HuntProgress, SearchOptions, statistics};
use duress_scenario::{Scenario, format_duration};
use duress_shard::run::{MachineShard, ProcessShard};
use duress_shard::{Finding, Inputs, Shard, ShardFile, ShardResult};

use super::real::{announce, options as real_options, show_event};
use super::real_report::RealHuntReporter;
use super::{HuntArgs, REGRESSIONS, assumption, live, select_backend};
use crate::frontend::engine;
use crate::shard::Preflight;
use crate::{json, options};

/// Validates a shard as far as the submitting machine can.
pub(crate) fn preflight(args: &HuntArgs, shard: Shard) -> Result<Preflight, Failure> {
    let scenario = options::unseeded_scenario(&args.scenario_args, args.duration.as_deref())?;
    shard.seeds(scenario.seed.unwrap_or_default(), args.seeds)?;
    let backend = select_backend(args, &scenario)?;
    let needs_corpus = match backend {
        Some(backend) => real_options(args, backend).map(|_| false)?,
        None => search_options(args, &scenario)?.1.search == Search::Guided && args.corpus.is_none(),
    };
    Ok(Preflight {
        file: args.scenario_args.scenario.clone(),
        needs_corpus,
        needs_seed: scenario.seed.is_none(),
        needs_jobs: backend.is_none() && args.jobs.is_none(),
        starts_processes: backend.is_some(),
        scenario: Some(scenario),
    })
}

/// Runs a shard on `backend`, or on simulated state machines.
pub(super) fn hunt(
    args: &HuntArgs,
    scenario: &Scenario,
    backend: Option<&str>,
    shard: Shard,
) -> Result<ExitCode, Failure> {
    let (scenario_args, shared) = (&args.scenario_args, args.options()?);
    let inputs = Inputs::new("hunt")?
        .with_scenario(scenario, scenario_args.scenario.as_deref())?
        .with_optional("--backend", backend)
        .with_optional("--runs", shared.seeds)
        .with_optional("--search", shared.search)
        .with_time_limit(shared.time)
        .with_optional("--also", shared.also.as_ref().map(|kinds| kinds.join(",")))
        .with("--keep-going", shared.keep_going);
    let seeds = shard.seeds(scenario.seed.unwrap_or_default(), shared.seeds)?;
    let search = backend.is_none().then(|| search_options(args, scenario)).transpose()?;
    let file = args.shard.open(shard, &scenario_args.out, &scenario.name, "hunt", inputs)?;
    let resumed = if args.real.resume { file.resume()? } else { None };
    if shared.regressions.is_some() {
        eprintln!("warning: shards neither run nor save the regression seeds in {REGRESSIONS}");
    }
    let directory = RunDir::with_scenario(engine(), &scenario_args.out, &format!("{}-hunt", scenario.name), scenario)?;
    let state = match (resumed, search) {
        (Some(state), _) if state.finished => Ok(state),
        (resumed, Some((options, mut strategy))) => {
            // Without a shared corpus, the shard still needs one to continue after each checkpoint.
            strategy.corpus.get_or_insert_with(|| directory.path().join("corpus"));
            let progress = Arc::new(HuntProgress::default());
            live::stop_on_signal(progress.clone())?;
            live::show_one_panic();
            if !scenario_args.json {
                announce_machines(scenario, shard, seeds.start, &options, resumed.as_ref());
            }
            let assumption =
                fault_model_caveat(scenario, &options.extras.kinds).or_else(|| assumption(scenario, &options.extras));
            let (engine, options, shrink, directory, file) = (engine(), &options, shared.shrink, &directory, &file);
            MachineShard { engine, scenario, options, strategy: &strategy, seeds, shrink, assumption, directory, file }
                .run(resumed, &progress)
        }
        (resumed, None) => on_processes(args, scenario, backend.unwrap_or_default(), &file, resumed),
    };
    let state = state.inspect_err(|_| directory.discard())?;
    args.shard.finish(state, &file, &directory, &args.reports, scenario_args.json)
}

/// The validated options of the whole hunt.
fn search_options(args: &HuntArgs, scenario: &Scenario) -> Result<(SearchOptions, Strategy), Failure> {
    args.real.refuse(true)?;
    let options = HuntOptions { out: None, regressions: None, ..args.options()? };
    let hunt = Hunt::new(engine(), scenario, &options)?;
    Ok((hunt.options().clone(), hunt.strategy().clone()))
}

fn announce_machines(
    scenario: &Scenario,
    shard: Shard,
    first: u64,
    options: &SearchOptions,
    resumed: Option<&ShardResult>,
) {
    let limit = options.time.map(|time| format!(", time limit: {}", format_duration(time))).unwrap_or_default();
    println!("{}\nShard {shard}, first seed: {first}, threads: {}{limit}", describe(scenario), options.jobs);
    if let Some(state) = resumed {
        println!("Resuming after {} runs", statistics::grouped(state.result.progress().0));
    }
    println!();
}

fn on_processes(
    args: &HuntArgs,
    scenario: &Scenario,
    backend: &str,
    file: &ShardFile,
    resumed: Option<ShardResult>,
) -> Result<ShardResult, Failure> {
    let (whole, as_json) = (real_options(args, backend)?, args.scenario_args.json);
    let shard = ProcessShard::new(file, resumed, scenario, &whole, backend)?;
    let hunt = RealHunt::new(engine(), real::backend(engine(), backend)?, &shard.scenario, &shard.options)?;
    shard.checkpoint()?;
    live::interrupt_on_signal(hunt.interrupter())?;
    if !as_json {
        announce(&hunt, &shard.options, backend);
    }
    let began = Instant::now();
    let report = hunt.run(&|event| {
        if matches!(event, RealHuntEvent::Searched(..))
            && let Err(failure) = shard.checkpoint()
        {
            eprintln!("warning: {failure}");
        }
        if !as_json || matches!(event, RealHuntEvent::JournalFailed(_)) {
            show_event(event, &shard.options, began);
        }
    })?;
    // The hunt's own directory has the histories and logs, which the result file leaves out.
    let reporter = RealHuntReporter::new(hunt.scenario(), &report, backend, &shard.options.also);
    let (output, path) = (reporter.json(), hunt.directory().path().join("hunt.json"));
    files::replace(&path, format!("{:#}\n", json::to_value(&output)).as_bytes())
        .map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))?;
    if !args.reports.no_report {
        reporter.pages();
    }
    let rows = report.findings.iter().zip(output.findings);
    let findings = rows.map(|(finding, row)| Finding::on_processes(finding, row.explanation, row.story));
    shard.finish(&report, findings.collect::<Result<_, _>>()?)
}
