//! `duress load`: starts and stops a cluster's workload.

use std::process::ExitCode;

use clap::Subcommand;
use duress_engine::Failure;
use duress_operate::protocol::ClusterRequest;
use duress_scenario::Load;

use super::args::ClusterArgs;

use crate::json;

#[derive(Debug, Subcommand)]
pub(crate) enum LoadCommand {
    /// Start the scenario's workload
    Start {
        /// Total operations per second [default: the scenario's rate, else unlimited]
        #[arg(long, value_name = "N", value_parser = rate)]
        rate: Option<f64>,
        #[command(flatten)]
        cluster_args: ClusterArgs,
    },
    /// Stop the workload
    Stop(ClusterArgs),
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate: &f64| Load::RATES.contains(rate));
    rate.ok_or_else(|| "the rate must be from 0.01 to 1000000 operations per second".into())
}

pub(crate) fn load(command: &LoadCommand) -> Result<ExitCode, Failure> {
    let (cluster_args, rate, message) = match command {
        LoadCommand::Start { rate, cluster_args } => (cluster_args, Some(rate.unwrap_or(0.0)), "load started"),
        LoadCommand::Stop(cluster_args) => (cluster_args, None, "load stopped"),
    };
    cluster_args.cluster()?.request::<()>(&ClusterRequest::Load { rate })?;
    cluster_args.format.print(&json::LoadOutput { rate }, || println!("{message}"))
}
