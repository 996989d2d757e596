//! `duress diagram`: draws a run's message sequence diagram.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_artifacts::diagram::{Drawing, render};
use duress_core::history::Time;
use duress_engine::{Failure, output, scenario};

use crate::frontend::engine;
use crate::output_kinds::DIAGRAM;
use crate::{console, destination, json};

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Draw the messages around a hunt's finding
  duress diagram duress-runs/atc-hunt/latest -o messages.svg
  # Draw part of a run
  duress diagram duress-runs/atc/latest --from 4.2s --to 4.5s > messages.svg

A simulated run is replayed to recover its messages, with a warning if the
trace differs. A run on real processes needs `duress run --pcap`.";

#[derive(Debug, Args)]
pub(crate) struct DiagramArgs {
    /// A *.repro.yaml file, or the directory of a run or a hunt
    run: PathBuf,
    /// The output file [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Start time [default: shortly before the violation, or the first operation]
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// End time [default: the end of the violation, or of the first operation]
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// Print a summary as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn diagram(args: &DiagramArgs) -> Result<ExitCode, Failure> {
    let path = args.output.as_deref().unwrap_or(Path::new("-"));
    console::check_stdout_conflict(args.json, path)?;
    output::check(&[DIAGRAM.at(path)], &[&args.run])?;
    let time = |option, text: &Option<String>| text.as_ref().map(|text| scenario::duration(option, text)).transpose();
    let from = time("--from", &args.from)?;
    let to = time("--to", &args.to)?;
    let Drawing { from, to, svg, same_run } = render(engine(), &args.run, from, to)?;
    if svg.is_empty() {
        return Err(Failure::Usage(format!(
            "no messages were sent between {from} and {to}; widen the range with --from and --to"
        )));
    }
    let mut file = destination::open(path)?;
    let written = file.write_all(svg.as_bytes()).and_then(|()| file.flush());
    written.map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))?;
    if args.json {
        let millis = |time: Time| time.0 as f64 / 1e6;
        let file = args.output.as_deref().map(Path::to_string_lossy);
        let drawn = json::DiagramOutput {
            file: file.as_ref().map(ToString::to_string),
            from_ms: millis(from),
            to_ms: millis(to),
            same_run,
        };
        console::json(None, &drawn);
    }
    Ok(ExitCode::SUCCESS)
}
