//! `duress generate`: labelled histories from a seed.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_catalog::detect::declare_model;
use duress_checker_api::isolation::Level;
use duress_core::seed::Seed;
use duress_engine::{Failure, output};
use duress_formats::{Format, header_lines, write};
use duress_synth::{HistoryRequest, Label};

use crate::check::input::{Named, format};
use crate::check::level;
use crate::json;
use crate::output_kinds::HISTORY;
use crate::{console, convert, destination};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress generate --model cas-register --ops 1000 --values 5 -o h.edn
  duress generate --model kv --keys 10 --indeterminate 1% --format porcupine
  duress generate --model list-append --level snapshot-isolation -o txns.edn
  duress generate --model rw-register --anomaly write-skew | duress check -
  duress generate --list-anomalies

The seed and the options determine the history. The history is valid by construction, or contains the
requested anomaly. The expected verdict is printed to standard error. The file names its model, so
`duress check` needs no --model.";

#[derive(Debug, Args)]
pub(crate) struct GenerateArgs {
    /// The model to generate operations for
    #[arg(long, value_name = "MODEL", default_value = "cas-register")]
    model: String,
    /// Number of operations
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000_000))]
    ops: u32,
    /// Number of clients
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    clients: u32,
    /// Number of keys [default: 1; for transactions 10, which are replaced as they are written]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    keys: Option<u32>,
    /// Number of distinct values, or unique
    #[arg(long, value_name = "N", default_value = "unique", value_parser = values)]
    values: ValueCount,
    /// The share of operations with an indeterminate outcome, such as 1%
    #[arg(long, value_name = "SHARE", default_value = "0%", value_parser = share)]
    indeterminate: f64,
    /// The share of operations that fail
    #[arg(long, value_name = "SHARE", default_value = "0%", value_parser = share)]
    failed: f64,
    /// Isolation level of the simulated database, for list-append and rw-register: strict-serializable,
    /// snapshot-isolation or read-committed [default: strict-serializable]
    #[arg(long, value_name = "LEVEL", value_parser = level)]
    level: Option<Level>,
    /// Maximum number of micro-operations per transaction
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=1000))]
    steps: u32,
    /// Zipf exponent of the key distribution, for transactions
    #[arg(long, value_name = "EXPONENT", default_value_t = 0.0, value_parser = skew)]
    skew: f64,
    /// The anomaly to plant; see --list-anomalies
    #[arg(long, value_name = "NAME")]
    anomaly: Option<String>,
    /// The seed [default: random, printed]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Output format: edn, json, jsonl, porcupine, jepsen-log or history-text; for rw-register also plume, sessions or
    /// dbcop [default: from the file's extension, else edn]
    #[arg(long, value_name = "FORMAT", value_parser = format)]
    format: Option<Named<Option<Format>>>,
    /// The output file [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Print a JSON summary instead of the text label
    #[arg(long)]
    json: bool,
    /// List the anomalies that each model supports
    #[arg(long)]
    list_anomalies: bool,
}

/// The number of distinct values. `None` makes every value unique.
#[derive(Clone, Copy, Debug)]
struct ValueCount(Option<u32>);

fn values(text: &str) -> Result<ValueCount, String> {
    match text {
        "unique" => Ok(ValueCount(None)),
        number => match number.parse() {
            Ok(n) if n > 0 => Ok(ValueCount(Some(n))),
            _ => Err("expected a positive number or `unique`".to_string()),
        },
    }
}

/// An exponent from 0 to 10.
fn skew(text: &str) -> Result<f64, String> {
    text.parse()
        .ok()
        .filter(|skew| (0.0..=10.0).contains(skew))
        .ok_or_else(|| "expected a number from 0 to 10".to_string())
}

/// A share: `1%` or `0.01`.
fn share(text: &str) -> Result<f64, String> {
    let (number, unit) = match text.strip_suffix('%') {
        Some(percent) => (percent, 100.0),
        None => (text, 1.0),
    };
    match number.trim().parse::<f64>() {
        Ok(number) if (0.0..=unit).contains(&number) => Ok(number / unit),
        _ => Err("expected a percentage from 0% to 100%".to_string()),
    }
}

pub(crate) fn generate(args: &GenerateArgs) -> Result<ExitCode, Failure> {
    if args.list_anomalies {
        crate::list::anomalies();
        return Ok(ExitCode::SUCCESS);
    }
    let to = match (args.format, &args.output) {
        (Some(Named(Some(format))), _) => format,
        (_, Some(path)) if path.extension().is_some() => convert::format_from_extension(path, "--format")?,
        _ => Format::Edn,
    };
    if !to.is_writable() {
        return Err(Failure::Usage(format!("{} is an input-only format; use --format edn or json", to.name())));
    }
    if matches!(to, Format::Plume | Format::Sessions | Format::DbCop) && args.model != "rw-register" {
        let message =
            format!("{} holds only register transactions; use --model rw-register or --format edn", to.name());
        return Err(Failure::Usage(message));
    }
    let path = args.output.as_deref().unwrap_or(Path::new("-"));
    console::check_stdout_conflict(args.json, path)?;
    output::check(&[HISTORY.at(path)], &[])?;
    let seed = args.seed.unwrap_or_else(duress_engine::scenario::fresh_seed);
    let is_transactions = matches!(args.model.as_str(), "list-append" | "rw-register");
    if args.level.is_some() && !is_transactions {
        return Err(Failure::Usage("--level applies only to the models list-append and rw-register".into()));
    }
    let request = HistoryRequest {
        operations: args.ops,
        clients: args.clients,
        keys: args.keys.unwrap_or(if is_transactions { 10 } else { 1 }),
        values: args.values.0,
        indeterminate: args.indeterminate,
        failed: args.failed,
        anomaly: args.anomaly.clone(),
        level: args.level,
        steps: args.steps,
        skew: args.skew,
    };
    let mut generated =
        duress_synth::imported(&args.model, Seed(seed), &request).map_err(|error| Failure::Usage(error.to_string()))?;
    declare_model(&mut generated.history, &args.model, to);
    let failed = |e| Failure::infrastructure(&format!("cannot write {}", path.display()), e);
    let mut file = destination::open(path)?;
    let lost = write(&generated.history, to, &mut file).map_err(failed)?;
    file.flush().map_err(failed)?;
    if args.json {
        let written = json::GenerateOutput {
            file: path.to_string_lossy().into_owned(),
            format: to.name().to_string(),
            seed,
            model: args.model.to_string(),
            anomaly: args.anomaly.as_ref().map(ToString::to_string),
            operations: generated.history.operations.len(),
            label: expected_verdict(generated.label).to_string(),
            line: line(&generated, to),
            lost: json::losses(&lost),
        };
        console::json(None, &written);
        return Ok(ExitCode::SUCCESS);
    }
    for loss in lost.iter().filter(|loss| loss.grave) {
        eprintln!("warning: {} cannot represent {}: {}", to.name(), loss.what, loss.count);
    }
    eprintln!("{}, seed {seed}", label(&generated, to, args.anomaly.as_deref()));
    Ok(ExitCode::SUCCESS)
}

/// The line number of the operation with the planted anomaly.
fn line(generated: &duress_synth::Labelled, to: Format) -> Option<u64> {
    let operation = generated.history.operations.get(generated.planted?)?;
    Some((operation.invoked.line + header_lines(&generated.history, to)) as u64)
}

/// The verdict that a checker must reach.
fn expected_verdict(label: Label) -> &'static str {
    match label {
        Label::Valid => "valid",
        Label::Invalid => "invalid",
        Label::Perhaps => "perhaps invalid",
    }
}

/// The expected verdict, with the planted anomaly and its location.
fn label(generated: &duress_synth::Labelled, to: Format, anomaly: Option<&str>) -> String {
    let planted = match (anomaly, line(generated, to)) {
        (Some(anomaly), Some(line)) => format!(": {anomaly} at the operation of line {line}"),
        (Some(anomaly), None) => format!(": no operation was suitable for planting {anomaly}"),
        (None, _) => String::new(),
    };
    format!("{}{planted}", expected_verdict(generated.label))
}
