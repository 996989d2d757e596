//! `duress down`: stops clusters and prints their verdicts.

use std::process::ExitCode;

use clap::Args;
use duress_checker_api::{Results, Verdict};
use duress_engine::{Failure, exit};
use duress_operate::registry::Kept;
use duress_operate::{daemon, registry};
use duress_report::terminal;

use super::args::Form;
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
    form: Form,
}

pub(crate) fn down(args: &DownArgs) -> Result<ExitCode, Failure> {
    let clusters = match (args.all, args.name.as_ref().or(args.cluster.as_ref())) {
        (true, _) => Kept::all()?,
        (_, Some(name)) => Kept::named(name)?.into_iter().collect(),
        // Having no running cluster is not an error, but clusters that exited on their own are reported.
        (_, None) if registry::chosen().is_none() && !Kept::all()?.iter().any(Kept::is_up) => Kept::all()?,
        (_, None) => vec![Kept::meant(None)?],
    };
    let mut code = ExitCode::SUCCESS;
    let mut ended = Vec::new();
    for kept in clusters {
        let results = daemon::stop(engine(), &kept)?;
        let own = exit::of(results.as_ref().map_or(Verdict::Unknown, daemon::shutdown_verdict));
        // An invalid verdict takes precedence.
        if own != ExitCode::SUCCESS && code != exit::of(Verdict::Invalid) {
            code = own;
        }
        ended.push((kept, results));
    }
    let object = |(kept, results): &(Kept, Option<Results>)| {
        let verdict = results.as_ref().map(|results| results.verdict);
        json::StoppedRow {
            name: kept.name.to_string(),
            run: kept.directory.to_string_lossy().into_owned(),
            verdict,
            results: results.clone(),
        }
    };
    args.form.tell(&json::DownOutput { clusters: ended.iter().map(object).collect() }, || {
        for (kept, results) in &ended {
            if let Some(results) = results {
                print!("{}", terminal::summary(results, &[], None, console::options()));
            }
            if results.is_none() || !kept.came_to_its_end() {
                println!("{}: {}", kept.name, kept.fate());
            }
            println!("{} is down; what happened is in {}", kept.name, kept.directory.display());
        }
        if ended.is_empty() {
            println!("there is none");
        }
    })?;
    Ok(code)
}
