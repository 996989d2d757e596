//! Prints the replay of a simulated run of programs, with its trace and core dumps.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_artifacts::{counterexample, html};
use duress_engine::program_sim::{self, SimulationOptions, SimulationRecord, TRACE_FILE};
use duress_engine::real::{self, Batch, Keep};
use duress_engine::replay::programs::{ProgramReplay, ProgramRepro};
use duress_engine::scenario::{describe, duration};
use duress_engine::{Failure, RunDir, SIM, exit, program};
use duress_report::text::shell_path;
use duress_scenario::Scenario;

use super::fix::{Conclusion, FollowUp};
use super::{ReplayArgs, branches};
use crate::frontend::engine;
use crate::{console, hunt, json, reports};

/// The default of `--search` for a repro of another build.
const SEARCH_AFTER_UPGRADE: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
#[command(next_help_heading = "Simulated programs")]
pub(super) struct DebugArgs {
    /// Stop the cluster at this time of the history, and write core dumps
    #[arg(long, value_name = "TIME", conflicts_with_all = ["times", "search", "branch"])]
    until: Option<String>,
    /// The node that gets a core dump [default: every node]
    #[arg(long, value_name = "NODE", requires = "until")]
    core: Option<String>,
    /// Serve a process of this node to gdb, at --until or else from the start of its program; the run continues under
    /// gdb's control [default: the first node]
    #[arg(long, value_name = "NODE[:PID]", num_args = 0..=1, default_missing_value = "", hide_default_value = true)]
    #[arg(conflicts_with_all = ["core", "times", "search", "branch", "check_fix"])]
    gdb: Option<String>,
}

impl DebugArgs {
    /// Refuses these options in any other replay.
    pub(super) fn refuse(&self) -> Result<(), Failure> {
        let option = if self.gdb.is_some() { "--gdb" } else { "--until" };
        if self.until.is_none() && self.gdb.is_none() {
            return Ok(());
        }
        Err(Failure::Usage(format!("{option} applies only to a replay of programs in the simulator")))
    }
}

fn options(args: &ReplayArgs, scenario: &Scenario) -> Result<SimulationOptions, Failure> {
    let DebugArgs { until, core, gdb } = &args.debug;
    let nodes = scenario.node_names();
    if let Some(name) = core.as_ref().filter(|name| !nodes.iter().any(|node| node == *name)) {
        return Err(Failure::Usage(format!("--core {name}: no such node; the nodes are {}", nodes.join(", "))));
    }
    let gdb = gdb.as_ref().map(|text| super::gdb::target(text, scenario)).transpose()?;
    let until = until.as_ref().map(|text| duration("--until", text)).transpose()?;
    let until_ns = until.map(|time| time.as_nanos().try_into().unwrap_or(u64::MAX));
    Ok(SimulationOptions { trace: args.trace, until_ns, core: core.clone(), gdb, ..SimulationOptions::default() })
}

pub(super) fn replay(repro: &ProgramRepro, args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let scenario = &repro.scenario;
    let options = options(args, &repro.scenario)?;
    let mut follow_up = FollowUp::requested(args, repro.checker.is_some())?;
    if args.search.is_none() && options.until_ns.is_none() && options.gdb.is_none() && repro.is_from_another_build() {
        follow_up.get_or_insert(FollowUp::search(SEARCH_AFTER_UPGRADE));
    }
    let backend = real::backend(engine(), SIM)?;
    let batch =
        Batch::new(engine(), backend, &args.out, None, Keep::Histories).within(repro.provenance.surroundings.clone());
    hunt::live::interrupt_on_signal(batch.interrupter())?;
    if !args.json {
        println!("{}, simulated\n{}\n", describe(scenario), repro.provenance.description());
    }
    if options.gdb.is_some() {
        super::gdb::warn_of_differences(repro, &batch, options.until_ns)?;
    }
    let run = || {
        repro.replay(&batch, args.times, &options, &|number, directory, summary| {
            if args.times > 1 && !args.json {
                println!("{number:>4} of {}: {summary}   {}", args.times, directory.path().display());
            }
        })
    };
    let replay = if options.gdb.is_some() { super::gdb::announce_during(&batch, run) } else { run() }?;
    let ProgramReplay { directory, checked, .. } = &replay;
    directory.make_latest(engine());
    let record = program_sim::record(directory).unwrap_or_default();
    if options.gdb.is_some() {
        if let Some(abort) = record.aborted.as_ref().filter(|abort| abort.cause == program_sim::AbortCause::Debugger) {
            return Err(Failure::Usage(abort.to_string()));
        }
    } else if let Some(until) = args.debug.until.as_ref().filter(|_| !record.stopped && record.aborted.is_none()) {
        let end = checked.history.end();
        return Err(Failure::Usage(format!("--until {until}: the run ends at {end}")));
    }
    let rerun_command = format!("{} replay {} --allow-programs", program::name(), shell_path(&args.file));
    html::page(engine(), checked, directory, scenario, &rerun_command);
    let verdict = replay.verdict(args.times)?;
    // A check also ends at another violation.
    let is_settled =
        replay.is_exact() || replay.tally.interrupted || (args.check_fix && replay.has_new_violation(repro));
    let follow_up = follow_up.zip(repro.anomaly().filter(|anomaly| !is_settled && !replay.shows(anomaly)));
    let branches = args.branch.map(|futures| branches::of_programs(&batch, (repro, &replay), futures)).transpose()?;
    if !args.json {
        branches.iter().for_each(branches::print);
        // After a rebuild, the run is expected to differ, and only the nearby runs tell anything.
        if !args.check_fix || follow_up.is_none() || args.trace {
            show(repro, &replay, &record, &rerun_command, args)?;
        }
        if !record.stopped && !args.check_fix {
            show_comparison(repro, &replay, follow_up.is_none(), args);
        }
        if follow_up.is_some() {
            println!("{}Replay: {}", if args.check_fix { "" } else { "\n" }, replay.summary(repro));
        }
    }
    let report = follow_up.map(|(runs, anomaly)| runs.run((scenario, anomaly), backend, &repro.provenance, args));
    let conclusion = Conclusion::new(verdict, report.transpose()?, args);
    if args.json {
        let mut output = output(repro, &replay, &record, args);
        output.branches = branches.as_ref().map(branches::row);
        conclusion.add_to(&mut output);
        console::json(Some(scenario), &output);
    } else if !record.stopped {
        conclusion.print(&replay.summary(repro));
    }
    Ok(exit::code_for(conclusion.verdict))
}

fn show(
    repro: &ProgramRepro,
    replay: &ProgramReplay,
    record: &SimulationRecord,
    rerun_command: &str,
    args: &ReplayArgs,
) -> Result<(), Failure> {
    let ProgramReplay { directory, checked, .. } = replay;
    if args.trace {
        show_trace(directory).map_err(|e| Failure::infrastructure("cannot read the trace", e))?;
    }
    if args.trace || args.times > 1 {
        println!();
    }
    match args.debug.until.as_ref().filter(|_| record.stopped) {
        Some(until) => show_cores(until, directory, record),
        None => reports::show(checked, directory, &repro.scenario, rerun_command, false),
    }
    console::print_path("Node logs", &directory.path().join("nodes"));
    let differences = differences(repro, replay, record);
    if !differences.is_empty() {
        println!("\nThe environment differs from the recorded run:\n  {}", differences.join("\n  "));
    }
    Ok(())
}

fn differences(repro: &ProgramRepro, replay: &ProgramReplay, record: &SimulationRecord) -> Vec<String> {
    replay.fingerprint.differences(&repro.recorded, !record.stopped)
}

fn show_trace(directory: &RunDir) -> std::io::Result<()> {
    for line in BufReader::new(File::open(directory.path().join(TRACE_FILE))?).split(b'\n') {
        console::print_unwrapped(&String::from_utf8_lossy(&line?));
    }
    Ok(())
}

fn show_cores(until: &str, directory: &RunDir, record: &SimulationRecord) {
    println!("Stopped at {until}. A partial run has no verdict, and its trace hash is not compared.");
    if record.cores.is_empty() {
        println!("No core dump was written: the selected nodes had no process at that time.");
    }
    for core in &record.cores {
        let file = directory.path().join(&core.file);
        console::print_unwrapped(&format!("Core dump: gdb {} {}", shell_path(&core.executable), shell_path(&file)));
    }
}

/// Shows how the run differs from the recorded one, if it does. `is_last` is false if nearby runs follow.
fn show_comparison(repro: &ProgramRepro, replay: &ProgramReplay, is_last: bool, args: &ReplayArgs) {
    let recorded = &repro.recorded;
    let Some(cause) = replay.cause(recorded) else { return };
    println!("\nTHE RUN DIFFERS from the recorded run, whose trace hash is {}.", recorded.trace_hash);
    for place in replay.first_differences(recorded) {
        println!("First difference in {place}");
    }
    if replay.exact == 0 && replay.fingerprint.message_hash == recorded.message_hash {
        println!("All messages and their times are as recorded.");
    }
    println!("{cause}");
    if repro.checker.is_some() && replay.tally.reproduced == 0 && is_last {
        let name = program::name();
        let file = shell_path(&args.file);
        println!("To check whether the bug is gone: {name} replay {file} --allow-programs --check-fix");
    }
}

fn output(
    repro: &ProgramRepro,
    replay: &ProgramReplay,
    record: &SimulationRecord,
    args: &ReplayArgs,
) -> json::ReplayOutput {
    let path = |file: &std::path::Path| replay.directory.path().join(file).display().to_string();
    let cores =
        record.cores.iter().map(|core| json::CoreRow { file: path(&core.file), executable: path(&core.executable) });
    let runs = replay.runs.iter().map(|(run, summary)| json::ReplayRow {
        run: run.path().display().to_string(),
        result: if record.stopped { "stopped".into() } else { summary.clone() },
    });
    let is_whole = !record.stopped;
    json::ReplayOutput {
        checkout: repro.provenance.checkout.as_ref().map(|checkout| checkout.root.display().to_string()),
        property: repro.checker.clone().unwrap_or_default(),
        summary: if is_whole { replay.summary(repro) } else { "stopped by --until".into() },
        counterexample: Some(counterexample::steps(&replay.checked)),
        times: Some(args.times),
        same_run: is_whole.then(|| replay.is_exact()),
        difference: is_whole.then(|| replay.cause(&repro.recorded)),
        trace_hash: Some(record.trace_hash.clone()),
        written_by: Some(repro.recorded.version.clone()),
        still_occurs: is_whole.then_some(replay.tally.reproduced > 0),
        counts: Some((&replay.tally).into()),
        runs: Some(runs.collect()),
        simulation: Some(json::SimulatedReplayRow {
            run: replay.directory.path().display().to_string(),
            first: record.into(),
            exact: replay.exact,
            differences: differences(repro, replay, record),
            first_differences: if is_whole { replay.first_differences(&repro.recorded) } else { Vec::new() },
            trace: args.trace.then(|| path(TRACE_FILE.as_ref())),
            cores: cores.collect(),
        }),
        ..Default::default()
    }
}
