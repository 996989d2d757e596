//! `duress merge`: combines the result files of shards.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_campaign::shards::{Merged, Payload, file_stem, result_files};
use duress_engine::{Failure, RunDir};

use crate::args::ReportArgs;
use crate::frontend::engine;
use crate::shard::summary::Summary;
use crate::{console, report_files};

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Two shards of one hunt, on any machines
  duress hunt --seed 1 --runs 20000 --shard 1/2 --shard-dir results
  duress hunt --seed 1 --runs 20000 --shard 2/2 --shard-dir results
  duress merge results --junit junit.xml

Findings of the same property are combined, and the smallest repro is kept. See `duress explain campaigns`.

Exit codes: those of the sharded command. If a shard is missing or unfinished, 0 becomes 2. A damaged file, a
duplicate shard, or a shard of another command is a usage error, 255.";

#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    /// Result files, or directories with files named shard-*.json
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Directory for stored runs, which receives the repro files and the report
    #[arg(long = "runs-dir", value_name = "DIR", default_value = "duress-runs")]
    out: PathBuf,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    reports: ReportArgs,
}

pub(crate) fn merge(args: &MergeArgs) -> Result<ExitCode, Failure> {
    report_files::begin(&args.reports, None, &Vec::from_iter(args.paths.iter().map(PathBuf::as_path)))?;
    let mut files = Vec::new();
    for path in &args.paths {
        let found = if path.is_dir() { result_files(path)? } else { vec![path.clone()] };
        if found.is_empty() {
            return Err(Failure::Usage(format!("{} has no file named shard-*.json", path.display())));
        }
        files.extend(found);
    }
    report(duress_campaign::shards::merge(&files)?, &args.out, &args.reports, args.json)
}

/// Stores and prints merged results, and returns their exit code.
pub(crate) fn report(merged: Merged, out: &Path, reports: &ReportArgs, as_json: bool) -> Result<ExitCode, Failure> {
    if matches!(&merged.result, Payload::Matrix(matrix) if matrix.is_rejected()) {
        return Err(Failure::Usage("--matrix: every combination was rejected, so nothing was tested".into()));
    }
    let directory = RunDir::create(engine(), out, &format!("{}-merge", file_stem(&merged.name)))?;
    let summary = Summary::store(merged, &directory, reports)?;
    if as_json {
        console::json(None, &summary.json());
    } else {
        summary.print();
    }
    Ok(summary.publish(reports, as_json))
}
