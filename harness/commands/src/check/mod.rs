//! `duress check`: checks a stored run again, or a history from any tool.
//!
//! The library computes the results from [`options`], and [`output`] reports them.

pub(crate) mod input;
mod options;
mod output;
pub(crate) mod reduce;

use std::mem::ManuallyDrop;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_check::{Input, Model, check_detailed};
use duress_checker_api::Results;
use duress_checker_api::isolation::{Level, Levels, model_names};
use duress_engine::Failure;
use duress_engine::check::check_run;

use self::options::Options;
use self::output::Output;
use crate::frontend::engine;
use crate::report_files;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress check duress-runs/paxos-register/latest        check a stored run again
  duress check history.edn                              the model is guessed from the operations
  duress check store/etcd/latest --model cas-register   a Jepsen store: finds its history.edn
  duress check kv.txt --model kv --explain              Porcupine's text, with the full counterexample
  duress check h.json.gz --model mutex --html page.html
  zcat h.edn.gz | duress check - --model register,counter --json
  duress check c1.json c2.json c3.json                  the logs of three clients, by their times
  duress check part.edn --excerpt                       a window cut out of a longer history
  duress check kv.edn --initial x=0,y=0                 registers that did not begin with nil
  duress check txns.edn --model list-append --level snapshot-isolation
  duress check txns.edn --level si --allow internal     waive one anomaly
  duress check --list-models

Formats are told by the text: Jepsen's and Maelstrom's EDN, history.txt and log, operation maps in
JSON (elle-cli's), Porcupine's key-value text, transactions as Plume, PolySI, AWDIT, DBCop and Cobra
keep them, Duress's own; plain, gzip, zstd or xz. docs/checking.md says what each means.

Exit codes: 0 valid, 1 invalid, 2 unknown, 254 the harness failed, 255 the history can't be read or
the command line is wrong.";

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// A run directory, a history, a Jepsen store directory, or - for standard input; several histories are merged by
    /// timestamp
    #[arg(value_name = "PATH", required_unless_present = "list_models")]
    paths: Vec<PathBuf>,
    /// List the models instead of checking anything
    #[arg(long, conflicts_with_all = [
        "paths", "model", "format", "nil_read", "failed", "keys", "map", "order", "excerpt", "max_bytes", "budget_time",
        "budget_memory", "certify", "permits", "initial", "level", "anomalies", "allow", "wfr_keys", "sequential_keys",
        "linearizable_keys", "explain", "json", "html", "junit", "sarif", "markdown",
    ])]
    list_models: bool,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    output: Output,
}

pub(crate) fn check(args: &CheckArgs) -> Result<ExitCode, Failure> {
    let CheckArgs { paths, list_models, options, output } = args;
    if *list_models {
        crate::list::models();
        return Ok(ExitCode::SUCCESS);
    }
    report_files::begin(&output.reports, output.html.as_deref());
    let input = match &paths[..] {
        [path] => input::find(path)?,
        _ => Input::Merged(paths.iter().map(|path| input::find(path)).collect::<Result<_, _>>()?),
    };
    let options = options.resolve()?;
    if let Some(directory) = input.run_directory().filter(|_| options.models.is_empty()) {
        let run = check_run(engine(), &directory, &options)?;
        warn_if_uncertified(options.certify, &run.checked.results);
        return Ok(output.run(&run, options.follow_scenario()));
    }
    // Freeing millions of operations would only delay the end of the process.
    let history = ManuallyDrop::new(check_detailed(input, &options)?);
    warn_if_uncertified(options.certify, &history.results);
    Ok(output.history(&history))
}

/// Warns if `--certify` had no effect. This is not an error, so that one command line can check every kind of history.
fn warn_if_uncertified(certify: bool, results: &Results) {
    let checkers: Vec<&str> = results.reports.iter().map(|report| report.checker.as_ref()).collect();
    if certify && !checkers.iter().copied().any(duress_catalog::certifies) {
        eprintln!("warning: --certify confirmed nothing: there is no independent verifier for {}", checkers.join(", "));
    }
}

/// Parses an isolation level by any common name, including Elle's keywords with a leading colon.
pub(crate) fn level(name: &str) -> Result<Level, String> {
    Level::named(name).ok_or_else(|| {
        let names: Vec<&str> = Level::ALL.iter().map(|level| level.name()).collect();
        format!("there are {}", names.join(", "))
    })
}

/// An isolation level, or any other consistency model of Elle.
fn consistency_model(name: &str) -> Result<Levels, String> {
    Levels::named(name).ok_or_else(|| format!("there are {}", model_names().collect::<Vec<_>>().join(", ")))
}

/// Looks up a model by name. The error lists the known models.
fn model(name: &str) -> Result<Model, Failure> {
    Ok(Model::among(name, engine().checkers())?)
}
