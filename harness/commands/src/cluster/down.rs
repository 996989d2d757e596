//! `duress down`: stops clusters and prints their verdicts.

use std::process::ExitCode;

use clap::Args;
use duress_artifacts::html::stored_report;
use duress_checker_api::{Decision, Tally, Verdict, combine};
use duress_engine::{Failure, exit};
use duress_operate::registry::RegisteredCluster;
use duress_operate::{daemon, registry};
use duress_report::terminal;

use super::args::OutputArgs;
use crate::console;
use crate::frontend::engine;
use crate::json;

#[derive(Debug, Args)]
pub(crate) struct DownArgs {
    /// The cluster's name [default: the current context, else the only cluster]
    name: Option<String>,
    /// The cluster's name, as an option
    #[arg(long, short = 'c', value_name = "NAME", conflicts_with = "name")]
    cluster: Option<String>,
    /// Stop all clusters
    #[arg(long, conflicts_with_all = ["name", "cluster"])]
    all: bool,
    #[command(flatten)]
    format: OutputArgs,
}

pub(crate) fn down(args: &DownArgs) -> Result<ExitCode, Failure> {
    let clusters = match (args.all, args.name.as_ref().or(args.cluster.as_ref())) {
        (true, _) => RegisteredCluster::all()?,
        (_, Some(name)) => RegisteredCluster::named(name)?.into_iter().collect(),
        // Having no running cluster is not an error, but clusters that exited on their own are reported.
        (_, None)
            if registry::current_context().is_none()
                && !RegisteredCluster::all()?.iter().any(RegisteredCluster::is_up) =>
        {
            RegisteredCluster::all()?
        }
        (_, None) => vec![RegisteredCluster::resolve(None)?],
    };
    let mut stopped = Vec::new();
    for cluster in clusters {
        let decision = daemon::stop(engine(), &cluster)?;
        stopped.push((cluster, decision));
    }
    let report = |cluster: &RegisteredCluster| stored_report(&cluster.run().ok()?);
    let object = |(cluster, decision): &(RegisteredCluster, Option<Decision>)| {
        let results = decision.as_ref().map(|decision| decision.results.clone());
        let verdict = results.as_ref().map(|results| results.verdict);
        json::StoppedRow {
            name: cluster.name.to_string(),
            run: cluster.directory.to_string_lossy().into_owned(),
            report: report(cluster).map(|file| file.display().to_string()),
            verdict,
            results,
            unmet: decision.iter().flat_map(|decision| decision.unmet.clone()).collect(),
        }
    };
    args.format.print(&json::DownOutput { clusters: stopped.iter().map(object).collect() }, || {
        for (cluster, decision) in &stopped {
            if let Some(decision) = decision {
                print!("{}", terminal::summary(decision, &[], None, console::options()));
            }
            if decision.is_none() || !cluster.has_completed() {
                println!("{}: {}", cluster.name, cluster.exit_reason());
            }
            println!("{} stopped\nRun directory: {}", cluster.name, cluster.directory.display());
            report(cluster).inspect(|file| console::print_path("Report", file));
        }
        if stopped.is_empty() {
            println!("no cluster to stop");
        }
    })?;
    let claim = |(_, decision): &(_, Option<Decision>)| {
        Tally::of(decision.as_ref().map_or(Verdict::Unknown, daemon::shutdown_verdict), None)
    };
    Ok(if stopped.is_empty() { ExitCode::SUCCESS } else { exit::code_for(combine(stopped.iter().map(claim)).verdict) })
}
