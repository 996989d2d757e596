//! `duress cleanup`: cleans up after crashed runs.

use std::process::ExitCode;

use clap::Args;
use duress_engine::Failure;
use duress_operate::cleanup::{CleanupOutcome, clean_up};

use crate::console;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # List leftovers without removing them
  duress cleanup --dry-run
  # Remove them
  duress cleanup
  # Show the size of the cache of container images
  duress cleanup --images --dry-run

Runs normally need no cleanup, because the kernel removes their sandbox. This
command undoes the changes in the undo journal, such as a skew left by a killed
`duress clock --for`, and removes processes and containers of dead controllers.

Exit codes: 0 clean; 254 a leftover could not be removed.";

#[derive(Debug, Args)]
pub(crate) struct CleanupArgs {
    /// List the leftovers without removing them
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also empty the cache of container images
    #[arg(long)]
    pub(crate) images: bool,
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
    if args.images {
        clear_images(&mut tally, args.dry_run)?;
    }
    if let Some(found) = tally.found.take() {
        console::json(None, &json::CleanupOutput { dry_run: args.dry_run, found });
    }
    if tally.failed > 0 {
        return Err(Failure::Infrastructure(format!("cleanup failed for {} of the leftovers", tally.failed)));
    }
    if tally.undone + tally.already_clean == 0 && !args.json {
        println!("nothing to clean up");
    }
    Ok(ExitCode::SUCCESS)
}

fn clear_images(tally: &mut Tally, dry_run: bool) -> Result<(), Failure> {
    let directory =
        duress_containers::cache_directory().map_err(|e| Failure::infrastructure("cannot find the images", e))?;
    let name = format!("the cache of images in {}", directory.display());
    match duress_images::Cache::clear(&directory, dry_run) {
        Ok(0) => {}
        Ok(bytes) => {
            tally.record(&format!("{name} ({} MiB)", bytes.div_ceil(1 << 20)), CleanupOutcome::Undone, dry_run)
        }
        Err(error) => tally.record(&name, CleanupOutcome::Failed(error.to_string()), dry_run),
    }
    Ok(())
}

impl Tally {
    fn record(&mut self, description: &str, outcome: CleanupOutcome, dry_run: bool) {
        let (label, status, reason) = match outcome {
            CleanupOutcome::Undone => {
                self.undone += 1;
                if dry_run { ("would undo", "would-undo", None) } else { ("undone", "undone", None) }
            }
            CleanupOutcome::AlreadyClean(reason) => {
                self.already_clean += 1;
                ("already clean", "over-already", Some(reason))
            }
            CleanupOutcome::Skipped(reason) => ("skipped", "left-alone", Some(reason)),
            CleanupOutcome::Failed(reason) => {
                self.failed += 1;
                ("FAILED", "failed", Some(reason))
            }
        };
        match &mut self.found {
            Some(found) => {
                found.push(json::LeftoverRow {
                    what: description.to_string(),
                    became: status.to_string(),
                    why: reason.as_ref().map(ToString::to_string),
                });
            }
            None => {
                println!("{label}: {description}{}", reason.map_or_else(String::new, |reason| format!(": {reason}")))
            }
        }
    }
}
