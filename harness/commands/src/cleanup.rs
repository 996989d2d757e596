//! `duress cleanup`: cleans up after crashed runs.

use std::process::ExitCode;

use clap::Args;
use duress_engine::Failure;
use duress_operate::cleanup::{Outcome, clean_up};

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
    over: usize,
    failed: usize,
    /// The rows for JSON output. `None` if each outcome is printed immediately as text.
    found: Option<Vec<json::LeftoverRow>>,
}

pub(crate) fn run(args: &CleanupArgs) -> Result<ExitCode, Failure> {
    let mut tally = Tally { found: args.json.then(Vec::new), ..Tally::default() };
    clean_up(args.dry_run, &mut |what, outcome| tally.tell(what, outcome, args.dry_run))?;
    if let Some(found) = tally.found.take() {
        console::json(None, &json::CleanupOutput { dry_run: args.dry_run, found });
    }
    if tally.failed > 0 {
        return Err(Failure::Infrastructure(format!("{} could not be undone", tally.failed)));
    }
    if tally.undone + tally.over == 0 && !args.json {
        println!("nothing is left behind");
    }
    Ok(ExitCode::SUCCESS)
}

impl Tally {
    fn tell(&mut self, what: &str, outcome: Outcome, dry: bool) {
        let (became, why) = match outcome {
            Outcome::Undone => {
                self.undone += 1;
                (if dry { "would undo" } else { "undone" }, None)
            }
            Outcome::Over(why) => {
                self.over += 1;
                ("over already", Some(why))
            }
            Outcome::Left(why) => ("left alone", Some(why)),
            Outcome::Failed(why) => {
                self.failed += 1;
                ("FAILED", Some(why))
            }
        };
        match &mut self.found {
            Some(found) => {
                let became = became.to_lowercase().replace(' ', "-");
                found.push(json::LeftoverRow {
                    what: what.to_string(),
                    became: became.to_string(),
                    why: why.as_ref().map(ToString::to_string),
                });
            }
            None => println!("{became}: {what}{}", why.map_or_else(String::new, |why| format!(": {why}"))),
        }
    }
}
