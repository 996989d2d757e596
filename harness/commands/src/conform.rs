//! `duress conform`: runs scripts in the simulator and on real processes, and compares each operation's result with the
//! script's expectation and between the two runs.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, SIM, script};
use duress_suite::conformance::{mismatches, run_on_backend, run_simulated};

use crate::frontend::engine;
use crate::json;
use crate::{backends, console};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress conform tests/*.script
  duress conform --backend sim my.script

A script has a scenario, a --- line, and operations with expected results:

  500ms  c1.n1  write x 1  -> ok
  then   c2.n2  read x     -> ok 1 | info timeout
  then   c2.n3  read x     until ok 1

Exit codes: 0 all scripts passed on every backend, 1 a script failed, 2 interrupted, 254 harness or
infrastructure failure, 255 usage error.";

#[derive(Debug, Args)]
pub(crate) struct ConformArgs {
    /// Script files
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Run the scripts on sim, local or both
    #[arg(long, value_name = "NAME", default_value = "both", value_parser = backends::any_or_both())]
    backend: String,
    /// Directory for stored runs
    #[arg(long = "runs-dir", value_name = "DIR", default_value = "duress-runs")]
    out: PathBuf,
    /// Print each script's result as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn conform(args: &ConformArgs) -> Result<ExitCode, Failure> {
    let scripts = args.files.iter().map(|file| script::read(engine(), file)).collect::<Result<Vec<_>, _>>()?;
    let mut failed = 0;
    let mut results = Vec::new();
    for (file, script) in args.files.iter().zip(&scripts) {
        let mut executed = Vec::new();
        if ["both", SIM].contains(&args.backend.as_str()) {
            executed.push(run_simulated(engine(), file, script, &args.out)?);
        }
        if args.backend != SIM {
            let backend = engine().backend(&args.backend).unwrap_or(engine().backends()[0]);
            executed.push(run_on_backend(engine(), backend, file, script, &args.out)?);
        }
        let problems = mismatches(script, &executed);
        let backends: Vec<&str> = executed.iter().map(|run| run.backend).collect();
        if args.json {
            failed += usize::from(!problems.is_empty());
            let runs: Vec<_> = executed.iter().map(|run| run.directory.to_string_lossy()).collect();
            results.push(json::ScriptRow {
                script: file.to_string_lossy().into_owned(),
                as_expected: problems.is_empty(),
                wrong: problems.iter().map(|problem| problem.description.clone()).collect(),
                mismatches: problems,
                backends: backends.iter().map(ToString::to_string).collect(),
                runs: runs.iter().map(ToString::to_string).collect(),
            });
            continue;
        }
        match problems.is_empty() {
            true => println!("{}: passed ({})", file.display(), backends.join(", ")),
            false => {
                failed += 1;
                println!("{}: FAILED", file.display());
                for problem in &problems {
                    println!("  {}", problem.description);
                }
                executed.iter().for_each(|run| println!("  {}: {}", run.backend, run.directory.display()));
            }
        }
    }
    if args.json {
        console::json(None, &json::ConformOutput { failed, scripts: results });
    }
    Ok(ExitCode::from(u8::from(failed > 0)))
}
