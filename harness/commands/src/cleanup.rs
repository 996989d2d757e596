//! `duress cleanup`: cleans up after crashed runs.

use std::process::ExitCode;

use clap::Args;
use duress_engine::Failure;
use duress_operate::cleanup::{CleanupOutcome, clean_up};

use crate::console;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress cleanup --dry-run    say what is left, and leave it
  duress cleanup              undo it

A run needs no cleaning up after: it ends with its sandbox, whatever kills it. What this undoes is
what reaches beyond one: clocks of foreign processes that `duress clock --for` skewed before it was
killed, and whatever else the undo journal holds; and processes and containers that carry the mark of a
controller that is gone, should there ever be any.

Exit codes: 0 nothing is left; 254 something could not be undone.";

#[derive(Debug, Args)]
pub(crate) struct CleanupArgs {
    /// List the leftovers without removing them
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Print the leftovers and their outcomes as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Default)]
struct Tally {
    undone: usize,
    already_clean: usize,
    failed: usize,
    /// The rows for JSON output. `None` if each outcome is printed immediately as text.
    found: Option<Vec<json::LeftoverRow>>,
}

pub(crate) fn run(args: &CleanupArgs) -> Result<ExitCode, Failure> {
    let mut tally = Tally { found: args.json.then(Vec::new), ..Tally::default() };
    clean_up(args.dry_run, &mut |description, outcome| tally.record(description, outcome, args.dry_run))?;
    if let Some(found) = tally.found.take() {
        console::json(None, &json::CleanupOutput { dry_run: args.dry_run, found });
    }
    if tally.failed > 0 {
        return Err(Failure::Infrastructure(format!("{} could not be undone", tally.failed)));
    }
    if tally.undone + tally.already_clean == 0 && !args.json {
        println!("nothing is left behind");
    }
    Ok(ExitCode::SUCCESS)
}

impl Tally {
    fn record(&mut self, description: &str, outcome: CleanupOutcome, dry_run: bool) {
        let (status, reason) = match outcome {
            CleanupOutcome::Undone => {
                self.undone += 1;
                (if dry_run { "would undo" } else { "undone" }, None)
            }
            CleanupOutcome::AlreadyClean(reason) => {
                self.already_clean += 1;
                ("over already", Some(reason))
            }
            CleanupOutcome::Skipped(reason) => ("left alone", Some(reason)),
            CleanupOutcome::Failed(reason) => {
                self.failed += 1;
                ("FAILED", Some(reason))
            }
        };
        match &mut self.found {
            Some(found) => {
                let status = status.to_lowercase().replace(' ', "-");
                found.push(json::LeftoverRow {
                    what: description.to_string(),
                    became: status.to_string(),
                    why: reason.as_ref().map(ToString::to_string),
                });
            }
            None => {
                println!("{status}: {description}{}", reason.map_or_else(String::new, |reason| format!(": {reason}")))
            }
        }
    }
}
