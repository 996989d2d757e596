//! Draws the message sequence diagram of a stored run or a repro.

use std::path::Path;
use std::time::Duration;

use duress_core::history::{Event, EventKind, Time};
use duress_engine::simulation::{simulator, trace};
use duress_engine::{Engine, Failure, RunDir, assemble, check, files, program, program_sim, replay, scenario};
use duress_hunt::{Case, MachineRepro, budget_of};
use duress_machine_sim::SimRun;
use duress_report::diagram::Diagram;
use duress_stream::Recording;

use crate::messages::{annotated_svg, draw, window_around};
use crate::{counterexample, messages};

/// Draws the run directory, hunt directory or repro file at `path`. `from` and `to` default to the time around the
/// violation.
pub fn render(engine: &Engine, path: &Path, from: Option<Duration>, to: Option<Duration>) -> Result<Drawing, Failure> {
    let select_window = |default: (Time, Time)| (from.map_or(default.0, Time::from), to.map_or(default.1, Time::from));
    match DiagramSource::find(engine, path)? {
        DiagramSource::Real(directory) if program_sim::executed(&directory) => {
            from_history(engine, &directory, select_window)
        }
        DiagramSource::Real(directory) => captured(engine, &directory, select_window),
        DiagramSource::Simulated(directory) => simulated(engine, &directory, select_window),
        DiagramSource::Finding(repro) => finding(engine, &repro, select_window),
    }
}

/// An SVG and the time that it covers.
pub struct Drawing {
    /// The start of the drawn interval.
    pub from: Time,
    /// The end of the drawn interval.
    pub to: Time,
    /// The SVG document. Empty if no message was sent in the interval.
    pub svg: String,
    /// Whether a second simulation reproduced the stored run. `None` for real processes.
    pub same_run: Option<bool>,
}

/// The input of a diagram.
enum DiagramSource {
    Finding(Box<MachineRepro>),
    Simulated(RunDir),
    Real(RunDir),
}

impl DiagramSource {
    fn find(engine: &Engine, path: &Path) -> Result<DiagramSource, Failure> {
        if path.join("hunt.json").is_file() {
            return DiagramSource::finding(engine, &replay::finding_in(path)?);
        }
        if path.is_file() {
            return DiagramSource::finding(engine, path);
        }
        match check::find_run(path)? {
            Some(directory) if directory.is_simulated() => Ok(DiagramSource::Simulated(directory)),
            Some(directory) => Ok(DiagramSource::Real(directory)),
            None => Err(Failure::Usage(format!("{} is not a repro file or a run directory", path.display()))),
        }
    }

    fn finding(engine: &Engine, file: &Path) -> Result<DiagramSource, Failure> {
        if let Some(header) = replay::ReproHeader::read(file)? {
            let gone =
                || Failure::Usage(format!("the run of {} is gone; replay it, and draw the new run", file.display()));
            return header.stored_run(file).map(DiagramSource::Real).ok_or_else(gone);
        }
        let repro = MachineRepro::parse(&files::read(file)?, &file.display().to_string(), &engine.definitions());
        Ok(DiagramSource::Finding(Box::new(repro.map_err(|error| Failure::Usage(error.to_string()))?)))
    }
}

/// Draws a repro. It stores no history, so if its trace differs, the new run is drawn and labelled as different.
fn finding(
    engine: &Engine,
    repro: &MachineRepro,
    select_window: impl Fn((Time, Time)) -> (Time, Time),
) -> Result<Drawing, Failure> {
    assemble::require_simulatable(engine, &repro.case.scenario)?;
    let run = simulator(engine).simulate(&repro.case);
    let (from, to) = select_window(default_window(engine, &repro.case, &run));
    let (mut diagram, _) = messages::simulate(engine, &repro.case, from, to);
    let mismatch = trace::repro_mismatch(repro, &run);
    if let Some(mismatch) = &mismatch {
        engine.warn(&format!("warning: {mismatch}. The diagram shows the new run."));
        diagram.note(to, "THIS RUN DIFFERS from the stored finding");
    }
    let svg = annotated_svg(diagram, &run.events, from, to, true);
    Ok(Drawing { from, to, svg, same_run: Some(mismatch.is_none()) })
}

/// Draws a stored simulation: with messages if it can be repeated, and otherwise from its history alone.
fn simulated(
    engine: &Engine,
    directory: &RunDir,
    select_window: impl Fn((Time, Time)) -> (Time, Time),
) -> Result<Drawing, Failure> {
    let scenario = scenario::stored(engine, directory)?;
    if let Some((case, run)) = trace::repeat(engine, directory, &scenario, &check::history(directory)?.events) {
        let (from, to) = select_window(default_window(engine, &case, &run));
        return Ok(Drawing { from, to, svg: draw(engine, &case, from, to, true), same_run: Some(true) });
    }
    engine.warn(&format!(
        "warning: {}. The diagram shows the stored operations and faults, without messages.",
        trace::mismatch(directory)
    ));
    Ok(Drawing { same_run: Some(false), ..from_history(engine, directory, select_window)? })
}

/// Draws the operations and faults of a stored run, and its messages if it has a trace. No program is run.
fn from_history(
    engine: &Engine,
    directory: &RunDir,
    select_window: impl Fn((Time, Time)) -> (Time, Time),
) -> Result<Drawing, Failure> {
    let scenario = scenario::stored(engine, directory)?;
    let checked = check::check(engine, directory, &scenario, &check::budget_of(&scenario).into(), |_| Ok(()))?;
    let run = checked.run().ok_or_else(|| Failure::Usage("the run's history is malformed".into()))?;
    let (from, to) = select_window(counterexample::window(&(&run).into(), &checked.results.reports));
    let mut diagram = messages::operations(scenario.host_names(), run.events);
    if checked.stream().recording != Recording::Logs {
        crate::program_trace::draw(checked.stream(), from, to, &mut diagram);
    } else {
        diagram.note(to, "Stored history only: no messages are shown");
        if program_sim::executed(directory) {
            engine.warn("note: this run has no trace. For messages, draw the run that `replay --trace` stores.");
        }
    }
    Ok(Drawing { from, to, svg: annotated_svg(diagram, run.events, from, to, true), same_run: None })
}

/// Draws a real run from its packet capture.
fn captured(
    engine: &Engine,
    directory: &RunDir,
    select_window: impl Fn((Time, Time)) -> (Time, Time),
) -> Result<Drawing, Failure> {
    if !directory.capture().is_file() {
        return Err(Failure::Usage(format!(
            "{} has no packet capture; use `{} run --pcap` to record the messages of real processes",
            directory.path().display(),
            program::name()
        )));
    }
    let scenario = scenario::stored(engine, directory)?;
    let checked = check::check(engine, directory, &scenario, &check::budget_of(&scenario).into(), |_| Ok(()))?;
    let run = checked.run().ok_or_else(|| Failure::Usage("the run's history is malformed".into()))?;
    let (from, to) = select_window(counterexample::window(&(&run).into(), &checked.results.reports));
    let mut diagram = Diagram::new(scenario.node_names().into_iter().chain(scenario.client_names()).collect());
    let started = run.header.as_ref().map_or(0, |header| header.started_unix_ms) * 1_000_000;
    crate::capture::draw(&directory.capture(), started, from, to, &mut diagram)
        .map_err(|e| Failure::infrastructure("cannot read the packet capture", e))?;
    Ok(Drawing { from, to, svg: annotated_svg(diagram, run.events, from, to, true), same_run: None })
}

/// The interval around the violation, or else around the workload's first operation.
fn default_window(engine: &Engine, case: &Case, run: &SimRun) -> (Time, Time) {
    let checkers = simulator(engine).checkers(&case.scenario);
    let outcome = duress_hunt::check_run(run, &checkers, &budget_of(&case.scenario));
    let core = outcome.violations.iter().map(|violation| &violation.core).find(|core| !core.is_empty());
    let is_workload_invocation =
        |event: &Event| matches!(&event.kind, EventKind::Invoke(invocation) if !invocation.op.is_probe());
    match (core, run.events.iter().position(is_workload_invocation)) {
        (None, Some(first)) => {
            let (_, to) = window_around(&run.events, &[first]);
            // Remove the margin, to exclude the next operation.
            (run.events[first].time, Time(to.0.saturating_sub(1_000_001)))
        }
        (core, _) => window_around(&run.events, core.map_or(&[], |core| core)),
    }
}
