//! `duress diagram`: the messages of a run, as a drawing.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_core::history::{Event, EventKind, Time};
use duress_hunt::{BUDGET, Case, Repro, target_checkers};
use duress_report::diagram::Diagram;
use duress_sim::SimRun;
use serde_json::json;

use crate::check::input::Input;
use crate::exit::Failure;
use crate::messages::{around, draw, finished};
use crate::rundir::RunDir;
use crate::simulated::{simulator, trace, write};
use crate::{assemble, judge, messages, options, out, plugs, program, replay, reports};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress diagram duress-runs/atc-hunt/latest/linearizable.repro.yaml -o messages.svg
  duress diagram duress-runs/atc/latest --from 4.2s --to 4.5s > messages.svg

A simulated run is simulated again to get its messages, with a warning if the trace differs from the
stored one. For real processes, the frames that `duress run --pcap` captured are drawn.";

#[derive(Debug, Args)]
pub(crate) struct DiagramArgs {
    /// A *.repro.yaml file, or the directory of a run or a hunt
    run: PathBuf,
    /// Where to write it [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// From when on [default: from shortly before it went wrong, or the first operation]
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// Until when [default: when it had gone wrong, or that one was over]
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// Say what was drawn as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn diagram(args: &DiagramArgs) -> Result<ExitCode, Failure> {
    out::apart(args.json, args.output.as_deref().unwrap_or(Path::new("-")))?;
    let time = |option, text: &Option<String>| text.as_ref().map(|text| options::duration(option, text)).transpose();
    let (from, to) = (time("--from", &args.from)?, time("--to", &args.to)?);
    let chosen = |found: (Time, Time)| (from.map_or(found.0, Time::from), to.map_or(found.1, Time::from));
    let Drawing { from, to, svg, same_run } = match Ran::find(&args.run)? {
        Ran::Real(directory) => captured(&directory, chosen)?,
        Ran::Simulated(directory) => simulated(&directory, chosen)?,
        Ran::Finding(repro) => finding(&repro, chosen)?,
    };
    if svg.is_empty() {
        return Err(Failure::Usage(format!("no node sent anything from {from} to {to}")));
    }
    match &args.output {
        Some(file) => write(file, svg.as_bytes())?,
        None => out::write(svg.as_bytes()),
    }
    if args.json {
        let millis = |time: Time| time.0 as f64 / 1e6;
        let file = args.output.as_deref().map(Path::to_string_lossy);
        let drawn = json!({ "file": file, "from_ms": millis(from), "to_ms": millis(to), "same_run": same_run });
        out::json("diagram", None, drawn);
    }
    Ok(ExitCode::SUCCESS)
}

/// An SVG and the time that it covers.
struct Drawing {
    from: Time,
    to: Time,
    svg: String,
    /// Whether a second simulation reproduced the stored run. `None` for real processes.
    same_run: Option<bool>,
}

/// What was run.
enum Ran {
    Finding(Box<Repro>),
    Simulated(RunDir),
    Real(RunDir),
}

impl Ran {
    fn find(path: &Path) -> Result<Ran, Failure> {
        if path.join("hunt.json").is_file() {
            return Ran::finding(&replay::finding_in(path)?);
        }
        if path.is_file() {
            return Ran::finding(path);
        }
        match Input::find(path)? {
            Input::Run(directory) if directory.is_simulated() => Ok(Ran::Simulated(directory)),
            Input::Run(directory) => Ok(Ran::Real(directory)),
            _ => Err(Failure::Usage(format!("{} is neither a finding nor a run", path.display()))),
        }
    }

    fn finding(file: &Path) -> Result<Ran, Failure> {
        let repro = Repro::parse(&options::read(file)?, &file.display().to_string(), &plugs::all());
        Ok(Ran::Finding(Box::new(repro.map_err(|error| Failure::Usage(error.to_string()))?)))
    }
}

/// Draws a repro. It stores no history, so if its trace differs, the new run is drawn and labelled as different.
fn finding(repro: &Repro, chosen: impl Fn((Time, Time)) -> (Time, Time)) -> Result<Drawing, Failure> {
    assemble::can_be_simulated(&repro.case.scenario)?;
    let run = simulator().simulate(&repro.case);
    let (from, to) = chosen(moments(&repro.case, &run));
    let (mut diagram, _) = messages::simulate(&repro.case, from, to);
    let mismatch = trace::repro_mismatch(repro, &run);
    if let Some(mismatch) = &mismatch {
        eprintln!("warning: {mismatch}. The diagram shows the new run.");
        diagram.note(to, "THIS RUN DIFFERS from the stored finding");
    }
    let svg = finished(diagram, &run.events, from, to, true);
    Ok(Drawing { from, to, svg, same_run: Some(mismatch.is_none()) })
}

/// Draws a stored simulation: with messages if it can be repeated, and otherwise from its history alone.
fn simulated(directory: &RunDir, chosen: impl Fn((Time, Time)) -> (Time, Time)) -> Result<Drawing, Failure> {
    let scenario = options::stored(directory)?;
    if let Some((case, run)) = trace::repeat(directory, &scenario, &judge::history(directory)?.events) {
        let (from, to) = chosen(moments(&case, &run));
        return Ok(Drawing { from, to, svg: draw(&case, from, to, true), same_run: Some(true) });
    }
    eprintln!(
        "warning: {}. The diagram shows the stored operations and faults, without messages.",
        trace::mismatch(directory)
    );
    let judged = judge::check(directory, &scenario, &judge::budget_of(&scenario).into(), |_| Ok(()))?;
    let run = judged.run().ok_or_else(|| Failure::Usage("its history makes no sense".into()))?;
    let (from, to) = chosen(reports::window(&run, &judged.results.reports));
    let mut diagram = messages::operations(scenario.host_names(), run.events);
    diagram.note(to, "Stored history only: no messages are shown");
    Ok(Drawing { from, to, svg: finished(diagram, run.events, from, to, true), same_run: Some(false) })
}

/// What real processes sent each other, as far as it was captured.
fn captured(directory: &RunDir, chosen: impl Fn((Time, Time)) -> (Time, Time)) -> Result<Drawing, Failure> {
    if !directory.capture().is_file() {
        return Err(Failure::Usage(format!(
            "{} is a run of real processes: which messages they sent is known only if `{} run --pcap` captured them",
            directory.path().display(),
            program::name()
        )));
    }
    let scenario = options::stored(directory)?;
    let judged = judge::check(directory, &scenario, &judge::budget_of(&scenario).into(), |_| Ok(()))?;
    let run = judged.run().ok_or_else(|| Failure::Usage("its history makes no sense".into()))?;
    let (from, to) = chosen(reports::window(&run, &judged.results.reports));
    let mut diagram = Diagram::new(scenario.node_names().into_iter().chain(scenario.client_names()).collect());
    let started = run.header.as_ref().map_or(0, |header| header.started_unix_ms) * 1_000_000;
    crate::captured::draw(&directory.capture(), started, from, to, &mut diagram)
        .map_err(|e| Failure::infrastructure("can't read the capture", e))?;
    Ok(Drawing { from, to, svg: finished(diagram, run.events, from, to, true), same_run: None })
}

/// When it went wrong, or the first thing that the workload asked for.
fn moments(case: &Case, run: &SimRun) -> (Time, Time) {
    let checkers = target_checkers(simulator().as_ref(), &case.scenario);
    let judgement = duress_hunt::judge(run, &checkers, &BUDGET);
    let core = judgement.violations.iter().map(|violation| &violation.core).find(|core| !core.is_empty());
    let asked = |event: &Event| matches!(&event.kind, EventKind::Invoke(invocation) if !invocation.op.is_probe());
    match (core, run.events.iter().position(asked)) {
        (None, Some(first)) => {
            let (_, to) = around(&run.events, &[first]);
            // Without what comes next.
            (run.events[first].time, Time(to.0.saturating_sub(1_000_001)))
        }
        (core, _) => around(&run.events, core.map_or(&[], |core| core)),
    }
}
