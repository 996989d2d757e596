//! `duress diagram`: the messages of a run, as a drawing.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use duress_history::{Event, EventKind, Time};
use duress_hunt::{BUDGET, Case, Repro, target_checkers};
use duress_report::diagram::Diagram;
use serde_json::json;

use crate::check::input::Input;
use crate::exit::Failure;
use crate::messages::{around, draw, finished};
use crate::rundir::RunDir;
use crate::simulated::{simulator, write};
use crate::{assemble, judge, options, out, plugs, program, reports};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress diagram duress-runs/atc-hunt/latest/linearizable.repro.yaml -o messages.svg
  duress diagram duress-runs/atc/latest --from 4.2s --to 4.5s > messages.svg

A simulated run is carried out again, which gives the same messages. Of a run of real processes what
`duress run --pcap` captured is drawn.";

#[derive(Debug, Args)]
pub(crate) struct DiagramArgs {
    /// A *.repro.yaml file, or the directory of a run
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
    let (from, to, svg) = match Ran::find(&args.run)? {
        Ran::Real(directory) => captured(&directory, chosen)?,
        Ran::Simulated(case) => {
            assemble::can_be_simulated(&case.scenario)?;
            let found = if from.is_some() && to.is_some() { (Time(0), Time(0)) } else { moments(&case) };
            let (from, to) = chosen(found);
            (from, to, draw(&case, from, to, true))
        }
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
        out::json("diagram", None, json!({ "file": args.output, "from_ms": millis(from), "to_ms": millis(to) }));
    }
    Ok(ExitCode::SUCCESS)
}

/// What was run.
enum Ran {
    Simulated(Box<Case>),
    Real(RunDir),
}

impl Ran {
    fn find(path: &Path) -> Result<Ran, Failure> {
        if path.is_file() {
            let repro = Repro::parse(&options::read(path)?, &path.display().to_string(), &plugs::all());
            let repro = repro.map_err(|error| Failure::Usage(error.to_string()))?;
            return Ok(Ran::Simulated(Box::new(repro.case)));
        }
        match Input::find(path)? {
            Input::Run(directory) if directory.is_simulated() => {
                Ok(Ran::Simulated(Box::new(Case::of(&options::stored(&directory)?))))
            }
            Input::Run(directory) => Ok(Ran::Real(directory)),
            _ => Err(Failure::Usage(format!("{} is neither a finding nor a run", path.display()))),
        }
    }
}

/// What real processes sent each other, as far as it was captured.
fn captured(
    directory: &RunDir,
    chosen: impl Fn((Time, Time)) -> (Time, Time),
) -> Result<(Time, Time, String), Failure> {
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
    Ok((from, to, finished(diagram, run.events, from, to, true)))
}

/// When it went wrong, or the first thing that the workload asked for.
fn moments(case: &Case) -> (Time, Time) {
    let mut simulator = simulator();
    let run = simulator.simulate(case);
    let checkers = target_checkers(simulator.as_ref(), &case.scenario);
    let judgement = duress_hunt::judge(&run, &checkers, &BUDGET);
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
