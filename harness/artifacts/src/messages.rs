//! The messages of a simulated run, drawn.

use duress_checker_api::Verdict;
use duress_core::history::{Event, EventKind, Host, Time};
use duress_engine::simulation::{simulator, trace};
use duress_engine::{Engine, Judged};
use duress_hunt::counterexample::noted;
use duress_hunt::{Case, What};
use duress_report::diagram::Diagram;
use duress_sim::SimRun;

use crate::counterexample::window;

/// From shortly before the first of these events to when the operations that begin with them are over; all, if there
/// are none.
pub fn around(events: &[Event], core: &[usize]) -> (Time, Time) {
    let end = events.last().map_or(Time(0), |event| event.time);
    let over = |at: &usize| {
        let Some(EventKind::Invoke(invocation)) = events.get(*at).map(|event| &event.kind) else { return end };
        let ends = |kind: &EventKind| matches!(kind, EventKind::Complete(done) if done.process == invocation.process);
        events[*at..].iter().find(|event| ends(&event.kind)).map_or(end, |event| event.time)
    };
    let from = core.iter().filter_map(|at| Some(events.get(*at)?.time)).min();
    let to = core.iter().map(over).max();
    from.zip(to).map_or((Time(0), end), |(from, to)| (Time(from.0.saturating_sub(100_000_000)), Time(to.0 + 1_000_000)))
}

/// What a node does, without the names and contents of types, for which there is no room.
fn brief(what: &str) -> &str {
    let types = what.match_indices(' ').find(|(at, _)| what[at + 1..].starts_with(|c: char| c.is_ascii_uppercase()));
    types.map_or(what, |(at, _)| &what[..at])
}

/// Carries a case out again and draws what its nodes told each other from one moment to another. `alone`: for a file of
/// its own. Empty if nothing was told.
pub fn draw(engine: &Engine, case: &Case, from: Time, to: Time, alone: bool) -> String {
    let (diagram, run) = simulate(engine, case, from, to);
    finished(diagram, &run.events, from, to, alone)
}

/// Simulates a case, and collects the messages that a diagram from `from` to `to` needs.
pub(crate) fn simulate(engine: &Engine, case: &Case, from: Time, to: Time) -> (Diagram, SimRun) {
    let mut diagram = Diagram::new(case.scenario.node_names());
    // Messages under way at the beginning are drawn from where they were sent, and those at the end are not lost; that is
    // not far away.
    const AROUND: u64 = 1_000_000_000;
    let (early, late) = (Time(from.0.saturating_sub(AROUND)), Time(to.0.saturating_add(AROUND)));
    let run = simulator(engine).traced(case, &mut |step| {
        if step.at < early || step.at > late {
            return;
        }
        match &step.what {
            What::Sent { from, to, message } => diagram.sent(step.at, from, to, message),
            What::Received { from, to, message } => diagram.received(step.at, from, to, message),
            // Timers and syncs are most of what happens, and say least.
            What::At { what, .. } if what.starts_with("timer") || what.starts_with("has synced") => {}
            What::At { node, what } => diagram.point(step.at, node, brief(what)),
            What::Lost { .. } | What::Noted(_) => {}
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

/// A diagram with what the history says of this time beside it.
pub(crate) fn finished(mut diagram: Diagram, events: &[Event], from: Time, to: Time, alone: bool) -> String {
    for event in events.iter().filter(|event| event.time >= from && event.time <= to) {
        if let Some(words) = noted(event) {
            diagram.note(event.time, &words);
        }
    }
    diagram.svg(from, to, alone)
}

/// The HTML of the messages around a stored run's violation; empty if it has none. They come from a second simulation, and
/// are shown only if that reproduces the stored history.
pub fn violation_diagram(engine: &Engine, judged: &Judged, case: &Case) -> String {
    let invalid = judged.results.verdict == Verdict::Invalid;
    let Some(run) = invalid.then(|| judged.run()).flatten() else { return String::new() };
    let (from, to) = window(&run, &judged.results.reports);
    match trace::case(engine, &case.scenario).map(|case| simulate(engine, &case, from, to)) {
        Some((diagram, again)) if trace::same_history(&again, run.events) => {
            finished(diagram, run.events, from, to, false)
        }
        _ => {
            "<p>The messages are not available: this version simulates a different run than the stored one.</p>".into()
        }
    }
}
