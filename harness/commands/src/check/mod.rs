//! `duress check`: checks a stored run again, or a history from any tool.
//!
//! [`verdict`] computes the results and [`output`] reports them. Each has its own options and cannot see the other's.

mod applicable;
mod guess;
mod history;
pub(crate) mod input;
mod output;
mod reading;
pub(crate) mod reduce;
pub(crate) mod stated;
mod verdict;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_checkers::Judge;
use duress_checkers::transactions::{Level, Levels, model_names};

use self::input::Input;
use self::output::Output;
use self::verdict::{Options, Outcome};
use crate::exit::Failure;
use crate::{outputs, plugs};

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
    /// A run directory, a history, a Jepsen store directory, or - for standard input; several
    /// histories are put together by their times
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
    outputs::begin(&output.reports, output.html.as_deref());
    let inputs: Vec<Input> = paths.iter().map(|path| Input::find(path)).collect::<Result<_, _>>()?;
    let outcome = verdict::check(&inputs, options)?;
    // Not an error, so that one command line can check histories of every kind.
    if options.certify && !outcome.checkers().into_iter().any(duress_checkers::certifies) {
        eprintln!(
            "warning: --certify confirmed nothing: there is no independent verifier for {}",
            outcome.checkers().join(", ")
        );
    }
    Ok(match outcome {
        Outcome::Run(run) => output.run(&run, options.follow_scenario()),
        Outcome::History(history) => output.history(&history),
    })
}

/// An isolation level, by any name that people have for it; Elle's users write them with a colon.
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

/// The model of a name, or what else there is.
fn model(name: &str) -> Result<&'static dyn Judge, Failure> {
    plugs::judge(name).ok_or_else(|| {
        let names: Vec<&str> = plugs::judges().iter().map(|model| model.name()).collect();
        Failure::Usage(format!("there is no model {name:?}; there are {}", names.join(", ")))
    })
}
