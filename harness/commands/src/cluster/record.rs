//! `duress record`: prints a cluster's manual faults, operations and load as a scenario.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, RunDir};
use duress_operate::registry::RegisteredCluster;

use crate::frontend::engine;
use crate::json;

#[derive(Debug, Args)]
pub(crate) struct RecordArgs {
    /// A cluster's run directory [default: that of the selected cluster]
    run: Option<PathBuf>,
    /// The cluster's name
    #[arg(long, short = 'c', value_name = "NAME")]
    cluster: Option<String>,
    /// Wrap the scenario in a JSON object
    #[arg(long)]
    json: bool,
}

/// Prints a scenario that repeats the manual faults, operations and load.
pub(crate) fn record(args: &RecordArgs) -> Result<ExitCode, Failure> {
    let directory = match &args.run {
        Some(path) => {
            RunDir::open(path).map_err(|e| Failure::Usage(format!("{} is not a run directory: {e}", path.display())))?
        }
        None => RegisteredCluster::resolve(args.cluster.as_deref())?.run()?,
    };
    let scenario = duress_operate::recording::to_scenario(engine(), &directory)?;
    match args.json {
        true => crate::console::json(Some(&scenario), &json::RecordOutput { yaml: scenario.to_yaml().to_string() }),
        false => print!("{}", scenario.to_editable_yaml()),
    }
    Ok(ExitCode::SUCCESS)
}
