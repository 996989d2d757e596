//! Message sequence diagrams of simulated runs.

use duress_checker_api::Verdict;
use duress_core::history::{Event, EventKind, Host, Time};
use duress_engine::simulation::{simulator, trace};
use duress_engine::{Engine, RunResults};
use duress_hunt::counterexample::describe_event;
use duress_hunt::{Case, TraceEvent};
use duress_machine_sim::SimRun;
use duress_report::diagram::Diagram;
use duress_scenario::Scenario;

use crate::counterexample::window;

/// The interval from shortly before the first invocation in `core` until all those operations complete. Covers the
/// whole run if `core` is empty.
pub(crate) fn window_around(events: &[Event], core: &[usize]) -> (Time, Time) {
    let end = events.last().map_or(Time(0), |event| event.time);
    let completion_time = |at: &usize| {
        let Some(EventKind::Invoke(invocation)) = events.get(*at).map(|event| &event.kind) else { return end };
        let ends = |kind: &EventKind| matches!(kind, EventKind::Complete(done) if done.process == invocation.process);
        events[*at..].iter().find(|event| ends(&event.kind)).map_or(end, |event| event.time)
    };
    let from = core.iter().filter_map(|at| Some(events.get(*at)?.time)).min();
    let to = core.iter().map(completion_time).max();
    from.zip(to).map_or((Time(0), end), |(from, to)| (Time(from.0.saturating_sub(100_000_000)), Time(to.0 + 1_000_000)))
}

/// Shortens the description of a node's step to fit the diagram, by dropping type names and their contents.
fn shorten(description: &str) -> &str {
    let types = description
        .match_indices(' ')
        .find(|(at, _)| description[at + 1..].starts_with(|c: char| c.is_ascii_uppercase()));
    types.map_or(description, |(at, _)| &description[..at])
}

/// Simulates a case again and draws its messages between `from` and `to`. `standalone` produces a complete SVG file.
/// Returns an empty string if there are no messages.
pub fn draw(engine: &Engine, case: &Case, from: Time, to: Time, standalone: bool) -> String {
    let (diagram, run) = simulate(engine, case, from, to);
    annotated_svg(diagram, &run.events, from, to, standalone)
}

/// Simulates a case, and collects the messages that a diagram from `from` to `to` needs.
pub(crate) fn simulate(engine: &Engine, case: &Case, from: Time, to: Time) -> (Diagram, SimRun) {
    let mut diagram = Diagram::new(case.scenario.node_names());
    // Collect slightly beyond the interval, so that messages in flight at its start have a sender and those in flight
    // at its end do not appear lost.
    const MARGIN_NS: u64 = 1_000_000_000;
    let early = Time(from.0.saturating_sub(MARGIN_NS));
    let late = Time(to.0.saturating_add(MARGIN_NS));
    let run = simulator(engine).traced(case, &mut |step| {
        if step.at < early || step.at > late {
            return;
        }
        match &step.event {
            TraceEvent::Sent { from, to, message } => diagram.sent(step.at, from, to, message),
            TraceEvent::Received { from, to, message } => diagram.received(step.at, from, to, message),
            TraceEvent::Local { is_routine: true, .. } => {}
            TraceEvent::Local { node, event, .. } => diagram.point(step.at, node, shorten(event)),
            TraceEvent::Lost { .. } | TraceEvent::History(_) => {}
        }
    });
    (diagram, run)
}

/// A diagram of a history alone: each operation is marked at the client host that invoked it.
pub(crate) fn operations(hosts: Vec<Host>, events: &[Event]) -> Diagram {
    let mut diagram = Diagram::new(hosts);
    for event in events {
        if let EventKind::Invoke(invocation) = &event.kind
            && let Some(client) = &invocation.client
        {
            diagram.point(event.time, &client.host, &invocation.op.to_string());
        }
    }
    diagram
}

/// Annotates a diagram with the history's events in the interval, and renders it as SVG.
pub(crate) fn annotated_svg(mut diagram: Diagram, events: &[Event], from: Time, to: Time, standalone: bool) -> String {
    for event in events.iter().filter(|event| event.time >= from && event.time <= to) {
        if let Some(note) = describe_event(event) {
            diagram.note(event.time, &note);
        }
    }
    diagram.svg(from, to, standalone)
}

/// The HTML of the messages around a stored run's violation; empty if it has none. They come from a second simulation, and
/// are shown only if that reproduces the stored history.
pub(crate) fn violation_diagram(engine: &Engine, checked: &RunResults, scenario: &Scenario) -> String {
    let invalid = checked.results.verdict == Verdict::Invalid;
    let Some(run) = invalid.then(|| checked.view()).flatten() else { return String::new() };
    // A second simulation of a longer run would take more time and memory than all of its checks.
    const MAX_OPERATIONS: usize = 200_000;
    if run.operation_count() > MAX_OPERATIONS {
        return "<p>This run is long. Draw its messages with the <code>diagram</code> command.</p>".into();
    }
    let (from, to) = window(&run, &checked.results.reports);
    match trace::case(engine, scenario).map(|case| simulate(engine, &case, from, to)) {
        Some((diagram, rerun)) if trace::same_history(&rerun, checked.events()) => {
            annotated_svg(diagram, checked.events(), from, to, false)
        }
        _ => {
            "<p>The messages are not available: this version simulates a different run than the stored one.</p>".into()
        }
    }
}
