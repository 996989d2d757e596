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
use duress_engine::check::{check_run, check_trusted_run};

use self::options::Options;
use self::output::Output;
use crate::frontend::engine;
use crate::output_kinds::HTML;
use crate::report_files;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Check a stored run again
  duress check duress-runs/paxos-register/latest
  # Infer the model from the operations
  duress check history.edn
  # A Jepsen store directory
  duress check store/etcd/latest --model cas-register --html report.html
  zcat h.edn.gz | duress check - --model register,counter --json
  # Merge the logs of three clients by timestamp
  duress check c1.json c2.json c3.json
  # Registers with initial values other than nil
  duress check kv.edn --initial x=0,y=0
  # Transactions, with one anomaly allowed
  duress check txns.edn --level snapshot-isolation --allow internal
  # Your own checker, in any language
  duress check history.jsonl --checker python3 check.py

The format is detected from the content. Duress reads its own histories and those of Jepsen, Maelstrom, Elle,
Porcupine, Plume, PolySI, AWDIT, DBCop and Cobra, optionally compressed with gzip, zstd or xz. See
`duress explain checking`.

Exit codes: 0 valid, 1 invalid, 2 unknown, 254 harness failure, 255 unreadable history or usage error.";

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
        "linearizable_keys", "explain", "json", "html", "junit", "sarif", "markdown", "checker", "allow_programs",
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
    let page = output.html.as_deref().map(|file| HTML.at(file));
    let files: Vec<PathBuf> = paths.iter().map(|path| input::file(path)).collect();
    report_files::begin(&output.reports, page, &Vec::from_iter(files.iter().map(PathBuf::as_path)))?;
    let input = match &paths[..] {
        [path] => input::find(path)?,
        _ => Input::Merged(paths.iter().map(|path| input::find(path)).collect::<Result<_, _>>()?),
    };
    let allow_programs = options.allow_programs;
    let options = options.resolve()?;
    if let Some(directory) = input.run_directory().filter(|_| options.models.is_empty()) {
        if !options.reading.columns.is_empty() {
            return Err(Failure::Usage(
                "--map does not apply to a run directory, which is read as it was recorded".into(),
            ));
        }
        let check = if allow_programs { check_trusted_run } else { check_run };
        let run = check(engine(), &directory, &options)?;
        warn_if_uncertified(options.certify, &run.checked.results);
        return Ok(output.run(&run, options.follow_scenario()));
    }
    if allow_programs {
        return Err(Failure::Usage("--allow-programs applies to run directories; for a history, use --checker".into()));
    }
    // Freeing millions of operations would only delay the end of the process.
    let history = ManuallyDrop::new(check_detailed(input, &options)?);
    warn_if_uncertified(options.certify, &history.results);
    Ok(output.history(&history))
}

/// Warns if `--certify` had no effect. This is not an error, so that one command line can check every kind of history.
fn warn_if_uncertified(certify: bool, results: &Results) {
    let checkers: Vec<&str> = results.reports.iter().map(|report| report.checker.as_ref()).collect();
    if certify && !checkers.iter().any(|name| *name != "program" && duress_catalog::certifies(name)) {
        eprintln!("warning: --certify confirmed nothing: there is no independent verifier for {}", checkers.join(", "));
    }
}

/// Parses an isolation level by any common name, including Elle's keywords with a leading colon.
pub(crate) fn level(name: &str) -> Result<Level, String> {
    Level::named(name).ok_or_else(|| {
        let names: Vec<&str> = Level::ALL.iter().map(|level| level.name()).collect();
        format!("expected one of {}", names.join(", "))
    })
}

/// An isolation level, or any other consistency model of Elle.
fn consistency_model(name: &str) -> Result<Levels, String> {
    Levels::named(name).ok_or_else(|| format!("expected one of {}", model_names().collect::<Vec<_>>().join(", ")))
}

/// Looks up a model by name. The error lists the known models.
fn model(name: &str) -> Result<Model, Failure> {
    Ok(Model::among(name, engine().checkers())?)
}
