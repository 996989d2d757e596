//! `duress reduce`: minimizes an invalid history and writes the result.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_check::{Counterexample, MinimizeOptions, Minimized, Options, minimize, read_unambiguous};
use duress_checker_api::Verdict;
use duress_checker_api::text;
use duress_engine::{Failure, exit, output};
use duress_formats::{Format, write};

use super::input::InputArgs;
use super::{input, model};
use crate::output_kinds::HISTORY;
use crate::{console, destination, json};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress reduce history.edn
  duress reduce kv.json --model kv -o small.json --time-limit 5m

The output has the input's format, or JSON if Duress cannot write that format.

Exit codes: 1 the history is invalid and was minimized; 0 (valid) or 2 (unknown) nothing was written;
255 unreadable history or usage error.";

#[derive(Debug, Args)]
pub(crate) struct ReduceArgs {
    /// A history, a run directory, a Jepsen store directory, or - for standard input
    history: PathBuf,
    /// The model to check against [default: guessed from the operations]
    #[arg(long, value_name = "MODEL")]
    model: Option<String>,
    /// File for the minimized history [default: standard output]
    #[arg(short, long, value_name = "FILE", default_value = "-")]
    output: PathBuf,
    /// Time limit
    #[arg(long = "time-limit", value_name = "DURATION", value_parser = duress_core::plugin::duration::read, default_value = "60s")]
    time: Duration,
    /// Do not simplify values
    #[arg(long)]
    keep_values: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    reading: InputArgs,
}

pub(crate) fn reduce(args: &ReduceArgs) -> Result<ExitCode, Failure> {
    console::check_stdout_conflict(args.json, &args.output)?;
    output::check(&[HISTORY.at(&args.output)], &[&input::file(&args.history)])?;
    let input = input::find(&args.history)?;
    let model = args.model.as_deref().map(model).transpose()?;
    let models = model.iter().cloned().collect();
    let reading = args.reading.options();
    let options = Options { models, reading, budget_time: Some(args.time), ..Options::default() };
    let read = read_unambiguous(&input, &options)?;
    let options = MinimizeOptions { model, time: args.time, keep_values: args.keep_values };
    let Minimized { model, verdict, counterexample } = minimize(&read.history, &options)?;
    let output = json::ReduceOutput {
        verdict,
        model: model.to_string(),
        operations: read.history.operations.len(),
        file: None,
        format: None,
        remaining: None,
        complete: None,
        tries: None,
        lost: None,
    };
    let Some(Counterexample { history: small, complete, tries }) = counterexample else {
        if args.json {
            console::json(None, &output);
            return Ok(exit::code_for(verdict));
        }
        eprintln!("{} is {verdict} for {model}: there is nothing to reduce", read.name);
        return Ok(exit::code_for(verdict));
    };
    let format = if small.format.is_writable() { small.format } else { Format::Json };
    let failed = |e| Failure::infrastructure(&format!("cannot write {}", args.output.display()), e);
    let mut file = destination::open(&args.output)?;
    let lost = write(&small, format, &mut file).map_err(failed)?;
    file.flush().map_err(failed)?;
    if args.json {
        let output = json::ReduceOutput {
            file: Some(args.output.to_string_lossy().into_owned()),
            format: Some(format.name().into()),
            remaining: Some(small.operations.len()),
            complete: Some(complete),
            tries: Some(tries),
            lost: Some(json::losses(&lost)),
            ..output
        };
        console::json(None, &output);
        return Ok(exit::code_for(Verdict::Invalid));
    }
    for loss in lost.iter().filter(|loss| loss.grave) {
        eprintln!("warning: {} cannot represent {}: {}", format.name(), loss.what, loss.count);
    }
    let end = if complete { "" } else { "; stopped at --time-limit, so it may not be minimal" };
    eprintln!(
        "{} of {} {} still invalid for {} ({}{end})",
        small.operations.len(),
        text::count(read.history.operations.len(), "operation"),
        text::pluralize(small.operations.len(), "is", "are"),
        model,
        text::count(tries as usize, "attempt")
    );
    Ok(exit::code_for(Verdict::Invalid))
}
