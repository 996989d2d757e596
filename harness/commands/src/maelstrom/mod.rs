//! `duress maelstrom test`: Maelstrom's command line, translated to a scenario for the `maelstrom` target.

mod args;
#[cfg(test)]
mod tests;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::ExitCode;

use args::TestArgs;
use clap::{Args, Subcommand};
use duress_engine::Failure;

use crate::frontend::engine;
use crate::{options, report_files, run};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress maelstrom test -w echo --bin ./echo --node-count 1 --time-limit 10
  duress maelstrom test -w broadcast --bin ./node --rate 100 --latency 100
  duress maelstrom test -w broadcast --bin ./node --backend sim --seed 7
  duress maelstrom test -w lin-kv --bin ./raft --nemesis partition,kill
  duress maelstrom test -w txn-rw-register --bin ./txn \\
    --consistency-models read-committed --availability total
  duress maelstrom test -w kafka --bin python3 -- log.py --verbose";

#[derive(Debug, Args)]
pub(crate) struct MaelstromArgs {
    #[command(subcommand)]
    command: Maelstrom,
}

#[derive(Debug, Subcommand)]
enum Maelstrom {
    /// Test a node written for Maelstrom, with Maelstrom's options
    #[command(after_help = EXAMPLES)]
    Test(Box<TestArgs>),
}

pub(crate) fn maelstrom(args: &MaelstromArgs) -> Result<ExitCode, Failure> {
    let Maelstrom::Test(args) = &args.command;
    report_files::begin(&args.reports, None, &args.inputs())?;
    if engine().target("maelstrom").is_none() {
        return Err(Failure::Usage("this program was built without the maelstrom target".into()));
    }
    let (run, notes) = args.translate()?;
    let name = options::scenario(&run.scenario_args, run.time.as_deref())?.name;
    for note in notes {
        eprintln!("duress: {note}");
    }
    let logs = [("log", args.log_stderr), ("messages.log", args.log_net_send || args.log_net_recv)];
    let latest = || args.out.join(&name).join("latest").canonicalize().ok();
    for _ in 0..args.test_count {
        let previous = latest();
        let result = run::run(&run);
        if let Some(directory) = latest().filter(|directory| Some(directory) != previous.as_ref()) {
            logs.iter().filter(|(_, wanted)| *wanted).for_each(|(file, _)| print_logs(&directory, file));
        }
        if !matches!(result, Ok(ExitCode::SUCCESS)) {
            return result;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Copies the file `file` of every node of a run to standard error.
fn print_logs(run: &Path, file: &str) {
    let open = |node: usize| Some((node, std::fs::File::open(run.join(format!("nodes/n{node}/{file}"))).ok()?));
    for (node, log) in (1..).map_while(open) {
        for line in BufReader::new(log).split(b'\n').map_while(Result::ok) {
            eprintln!("n{node}/{file}: {}", String::from_utf8_lossy(&line).replace(char::is_control, " "));
        }
    }
}
