//! `duress serve`: shows stored runs in a browser.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, scenario};
use duress_web::{Options, RetentionLimits};

use crate::check::input::size;
use crate::console;
use crate::frontend::engine;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Browse ./duress-runs; prints a link with an access token
  duress serve
  # Accept remote clients
  duress serve /srv/runs --listen 0.0.0.0:8080
  # Remove old runs, passing runs first
  duress serve --keep-for 30d --keep-size 20GiB

Ctrl-C stops the server. Runs started from the browser continue.";

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Directory of stored runs
    #[arg(default_value = "duress-runs")]
    directory: PathBuf,
    /// Address to listen on
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    listen: SocketAddr,
    /// Remove runs older than this, at startup and hourly; failed runs are kept ten times as long
    #[arg(long, value_name = "DURATION")]
    keep_for: Option<String>,
    /// Maximum number of stored runs; passing runs are removed first, oldest first
    #[arg(long, value_name = "N")]
    keep_runs: Option<usize>,
    /// Maximum total size of stored runs, such as 20GiB
    #[arg(long, value_name = "SIZE", value_parser = size)]
    keep_size: Option<u64>,
    /// Let "Rerun" start the programs that a stored scenario names, and let bundles include its files
    #[arg(long)]
    allow_programs: bool,
    /// Print the server's URL as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn serve(args: &ServeArgs) -> Result<ExitCode, Failure> {
    let limits = RetentionLimits {
        age: args.keep_for.as_ref().map(|text| scenario::duration("--keep-for", text)).transpose()?,
        runs: args.keep_runs,
        bytes: args.keep_size,
    };
    let options =
        Options { directory: args.directory.clone(), listen: args.listen, limits, allow_programs: args.allow_programs };
    duress_web::serve(engine(), &options, &|url| match args.json {
        true => console::json(None, &json::ServeOutput { url: url.to_string() }),
        false => println!("{url} serves the runs in {}. Press Ctrl-C to stop.", args.directory.display()),
    })?;
    Ok(ExitCode::SUCCESS)
}
