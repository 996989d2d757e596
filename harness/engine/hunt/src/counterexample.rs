//! Renders a failing run as a numbered list of steps.
//!
//! The list has the events that the violation depends on: faults, leader changes, facts that nodes reported, and the
//! operations on the affected keys up to the last one involved. Operations on other keys are only counted.

mod event_text;

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::{
    Completion, Event, EventKind, FaultEvent, Host, Invocation, NodeReport, Op, Outcome, Phase, Process, Stage, Time,
    Value,
};

use duress_checker_api::text::describe_fact;
pub use event_text::describe_event;
use event_text::{describe_fault, links, process_name};

/// A longer counterexample has its middle omitted.
const MAX_STEPS: usize = 40;

/// Renders a run, one timestamped line per step. `core` holds the event indexes of the invocations that show the
/// violation ([`Violation::core`](crate::Violation::core)). If it is empty, all operations are rendered.
pub fn render(events: &[Event], core: &[usize]) -> Vec<String> {
    let mut points = points(events, &Scope::new(events, core));
    if points.len() > MAX_STEPS {
        // Term changes are the least informative steps.
        points.retain(|point| !point.minor);
    }
    let count = points.len();
    // Keep more of the end, where the violation occurs.
    let head = MAX_STEPS / 4;
    let tail = MAX_STEPS - MAX_STEPS / 4;
    let mut lines: Vec<String> = Vec::new();
    for (number, point) in points.into_iter().enumerate() {
        if count > MAX_STEPS && number == head {
            lines.push(format!("… {} more steps …", count - head - tail));
        }
        if count <= MAX_STEPS || number < head || number >= count - tail {
            lines.push(format!("{}. At {}: {}", number + 1, point.at, point.text));
        }
    }
    lines
}

/// The part of a history that a violation depends on.
struct Scope {
    /// The relevant keys, or `None` for all keys.
    keys: Option<BTreeSet<Value>>,
    /// The index of the last relevant event.
    until: usize,
}

impl Scope {
    fn new(events: &[Event], core: &[usize]) -> Scope {
        let all = Scope { keys: None, until: events.len() };
        let mut keys = BTreeSet::new();
        let mut until = 0;
        for at in core {
            let Some(EventKind::Invoke(invocation)) = events.get(*at).map(|event| &event.kind) else { return all };
            // An operation without a key may depend on any key.
            let Some(key) = &invocation.op.key else { return all };
            keys.insert(key.clone());
            let ends = |event: &Event| match &event.kind {
                EventKind::Complete(completion) => completion.process == invocation.process,
                _ => false,
            };
            let over = events.iter().skip(at + 1).position(ends);
            until = until.max(over.map_or(events.len(), |after| at + 1 + after));
        }
        if keys.is_empty() { all } else { Scope { keys: Some(keys), until } }
    }

    fn includes(&self, op: &Op) -> bool {
        self.keys.as_ref().is_none_or(|keys| op.key.as_ref().is_none_or(|key| keys.contains(key)))
    }
}

/// One step of the counterexample.
struct Line {
    at: Time,
    text: String,
    /// The process whose invocation this step shows.
    invoker: Option<Process>,
    /// Whether a long counterexample omits the step.
    minor: bool,
    /// Set if identical actions that follow may be merged into this step.
    shared: Option<SharedAction>,
}

/// An action of several subjects, with its singular and plural wording.
#[derive(PartialEq)]
struct SharedAction {
    subjects: Vec<String>,
    singular: String,
    plural: String,
}

impl SharedAction {
    fn text(&self) -> String {
        match &self.subjects[..] {
            [singular] => format!("{singular} {}", self.singular),
            [first @ .., last] => format!("{} and {last} {}", first.join(", "), self.plural),
            [] => String::new(),
        }
    }
}

/// The state of rendering.
#[derive(Default)]
struct Renderer {
    points: Vec<Line>,
    leading: BTreeMap<Host, u64>,
    terms: BTreeMap<Host, u64>,
    /// Pending operations, with the text that names their client host.
    pending: BTreeMap<Process, String>,
    /// Pending operations that are not rendered: probes and irrelevant operations.
    hidden: BTreeSet<Process>,
    /// The number of irrelevant operations since the last step.
    others: usize,
    /// For each active fault, the index of the step that shows its injection.
    faults: BTreeMap<u64, usize>,
    /// The main phase has begun.
    in_main_phase: bool,
    /// The start of the final phase, and whether it has been rendered.
    final_phase: Option<(Time, bool)>,
}

fn points(events: &[Event], scope: &Scope) -> Vec<Line> {
    let mut renderer = Renderer::default();
    // Heals at the end of the main phase are not listed individually.
    let over = events.iter().find(|event| matches!(event.kind, EventKind::Phase { phase: Phase::Recovery }));
    let over = over.map(|event| event.time);
    let cancelled_faults = cancelled_faults(events);
    let pending_reads = pending_reads(events, scope);
    for (index, event) in events.iter().enumerate().take(scope.until + 1) {
        let at = event.time;
        match &event.kind {
            EventKind::Observation(report) => renderer.on_observation(at, report),
            EventKind::Fact(fact) if !duress_checker_api::text::is_event(fact) => {}
            EventKind::Fact(fact) if renderer.in_main_phase => renderer.push(at, format!("{}.", describe_fact(fact))),
            EventKind::Fault(_) if cancelled_faults.contains(&index) => {}
            EventKind::Fault(fault) if fault.stage == Stage::Start => renderer.fault(at, fault),
            EventKind::Fault(_) if Some(at) == over => {}
            EventKind::Fault(fault) => renderer.on_heal(at, fault),
            EventKind::Phase { phase: Phase::Main } => renderer.in_main_phase = true,
            // A filtered counterexample shows the recovery only if a fault was still active.
            EventKind::Phase { phase: Phase::Recovery } if scope.keys.is_none() || !renderer.faults.is_empty() => {
                renderer.push(at, "All faults are healed.".into());
            }
            EventKind::Phase { phase: Phase::Final } if scope.keys.is_none() => {
                renderer.final_phase = Some((at, false))
            }
            EventKind::Invoke(invocation) if pending_reads.contains(&index) => {
                renderer.hidden.insert(invocation.process);
            }
            EventKind::Invoke(invocation) if invocation.op.is_probe() => {
                renderer.hidden.insert(invocation.process);
            }
            EventKind::Invoke(invocation) if !scope.includes(&invocation.op) => {
                renderer.hidden.insert(invocation.process);
                renderer.others += 1;
            }
            EventKind::Invoke(invocation) if renderer.in_main_phase => renderer.on_invoke(at, invocation),
            EventKind::Complete(completion)
                if !renderer.hidden.remove(&completion.process) && renderer.in_main_phase =>
            {
                renderer.on_complete(at, completion);
            }
            _ => {}
        }
    }
    if let Some((at, false)) = renderer.final_phase {
        renderer.push(at, FINAL_PHASE.into());
    }
    let end = events.last().map(|event| event.time).unwrap_or_default();
    if scope.until >= events.len() {
        for (process, from) in std::mem::take(&mut renderer.pending) {
            renderer.push(end, format!("{}{from} is still waiting for a response.", process_name(process)));
        }
    }
    renderer.points
}

/// The event indexes of reads that are still pending at the violation, and so cannot affect it.
fn pending_reads(events: &[Event], scope: &Scope) -> BTreeSet<usize> {
    let mut open = BTreeMap::new();
    if scope.keys.is_some() {
        for (index, event) in events.iter().enumerate().take(scope.until + 1) {
            match &event.kind {
                EventKind::Invoke(invocation) if invocation.op.f.is_read() => {
                    open.insert(invocation.process, index);
                }
                EventKind::Complete(completion) => drop(open.remove(&completion.process)),
                _ => {}
            }
        }
    }
    open.into_values().collect()
}

/// The event indexes of heals and injections that cancel out, because they affect the same links at the same time.
fn cancelled_faults(events: &[Event]) -> BTreeSet<usize> {
    let mut cancelled_faults = BTreeSet::new();
    let fault = |index: usize| match &events[index].kind {
        EventKind::Fault(fault) if !fault.links.is_empty() => Some(fault),
        _ => None,
    };
    let indexes: Vec<usize> = (0..events.len()).filter(|index| fault(*index).is_some()).collect();
    for moment in indexes.chunk_by(|a, b| events[*a].time == events[*b].time) {
        for (at, first) in moment.iter().enumerate() {
            let undoes = |other: &&usize| {
                let (Some(first), Some(other)) = (fault(*first), fault(**other)) else { return false };
                let same = first.kind == other.kind && first.what == other.what || first.kind == "partition";
                same && first.kind == other.kind && first.stage != other.stage && links(first) == links(other)
            };
            if !cancelled_faults.contains(first)
                && let Some(other) =
                    moment[at + 1..].iter().filter(|other| !cancelled_faults.contains(*other)).find(undoes)
            {
                cancelled_faults.extend([*first, *other]);
            }
        }
    }
    cancelled_faults
}

impl Renderer {
    fn push(&mut self, at: Time, text: String) {
        self.point(at, text, None, false);
    }

    /// Adds an action, merging it into the previous step if that shows the same action.
    fn push_shared(&mut self, at: Time, subject: String, (one, many): (String, String), minor: bool) {
        let shared = SharedAction { subjects: vec![subject], singular: one, plural: many };
        let same = |last: &&mut Line| {
            last.shared
                .as_ref()
                .is_some_and(|before| (&before.singular, &before.plural) == (&shared.singular, &shared.plural))
        };
        if let Some(point) = self.points.last_mut().filter(same)
            && let Some(before) = &mut point.shared
        {
            let old = before.text();
            before.subjects.extend(shared.subjects);
            point.text = point.text.replace(&old, &before.text());
            return;
        }
        self.point(at, shared.text(), None, minor);
        if let Some(point) = self.points.last_mut() {
            point.shared = Some(shared);
        }
    }

    fn point(&mut self, at: Time, text: String, invoker: Option<Process>, minor: bool) {
        let text = match std::mem::take(&mut self.others) {
            0 => text,
            1 => format!("(After one operation on another key.) {text}"),
            others => format!("(After {others} operations on other keys.) {text}"),
        };
        self.points.push(Line { at, text, invoker, minor, shared: None });
    }

    fn on_observation(&mut self, at: Time, report: &NodeReport) {
        let term = report.term.unwrap_or_default();
        match (report.leads, self.leading.get(&report.node).copied()) {
            (true, known) if known != Some(term) => {
                self.leading.insert(report.node.clone(), term);
                let role = report.role.as_deref().unwrap_or("leader");
                let others = self.leading.keys().filter(|host| **host != report.node);
                let others: Vec<&str> = others.map(|host| host.as_str()).collect();
                let also = match others.len() {
                    0 => String::new(),
                    1 => format!(", while {} has not stepped down", others[0]),
                    _ => format!(", while {} have not stepped down", others.join(" and ")),
                };
                self.push(at, format!("{} is {role} in term {term}{also}.", report.node));
            }
            // A report without a role only describes the log.
            (false, Some(_)) if report.role.is_some() => {
                self.leading.remove(&report.node);
                self.push(at, format!("{} steps down.", report.node));
            }
            (false, None) if report.role.as_deref() == Some("candidate") => {
                let does = |verb| format!("{verb} an election in term {term}.");
                self.push_shared(at, report.node.to_string(), (does("starts"), does("start")), true);
            }
            // The node is in a new term with no known leader. This is omitted during start-up.
            (false, None)
                if self.in_main_phase
                    && report.role.is_some()
                    && report.leader.is_none()
                    && self.terms.get(&report.node).is_some_and(|known| *known < term) =>
            {
                let does = |verb| format!("{verb} to term {term}.");
                self.push_shared(at, report.node.to_string(), (does("advances"), does("advance")), true);
            }
            _ => {}
        }
        if report.role.is_some() {
            self.terms.insert(report.node.clone(), term);
        }
    }

    fn fault(&mut self, at: Time, fault: &FaultEvent) {
        let mut text = describe_fault(fault, true);
        if duress_core::history::kills(&fault.kind) {
            for host in &fault.hosts {
                if self.leading.remove(host).is_some() && fault.hosts.len() > 1 {
                    text.push_str(&format!(" {host} was the leader."));
                }
            }
        }
        self.faults.insert(fault.fault, self.points.len());
        self.push(at, text);
    }

    /// Appends the time of the heal to the step that shows the injection.
    fn on_heal(&mut self, at: Time, fault: &FaultEvent) {
        let Some(point) = self.faults.remove(&fault.fault).and_then(|begun| self.points.get_mut(begun)) else {
            return self.push(at, describe_fault(fault, false));
        };
        let until = match fault.kind.as_str() {
            "kill" | "power-loss" => format!("; restarted at {at}."),
            _ => format!(", until {at}."),
        };
        point.text = point.text.trim_end_matches('.').to_owned() + &until;
    }

    fn on_invoke(&mut self, at: Time, invocation: &Invocation) {
        let from = invocation.client.as_ref().map_or_else(String::new, |client| format!(" on {}", client.host));
        let text = format!("{}{from} invokes {}.", process_name(invocation.process), invocation.op);
        self.pending.insert(invocation.process, from);
        if self.final_phase.is_some() {
            // A final read is rendered together with its result.
            return;
        }
        self.point(at, text, Some(invocation.process), false);
    }

    fn on_complete(&mut self, at: Time, completion: &Completion) {
        self.pending.remove(&completion.process);
        let subject = process_name(completion.process);
        let op = &completion.op;
        let by = completion.node.as_ref().map_or_else(String::new, |node| format!(" via {node}"));
        let error = completion.error.as_deref().unwrap_or("no reason given");
        if let (Some((_, known)), Outcome::Ok) = (&mut self.final_phase, completion.outcome) {
            let known = std::mem::replace(known, true);
            let phrase = |verb| format!("{verb} {op}: {}.", completion.op.render_result(&completion.result));
            self.push_shared(at, subject, (phrase("completes"), phrase("complete")), false);
            if let Some(point) = self.points.last_mut().filter(|_| !known) {
                point.text = format!("{FINAL_PHASE} {}", point.text);
            }
            return;
        }
        if let Some((since, false)) = self.final_phase {
            self.final_phase = Some((since, true));
            self.push(since, FINAL_PHASE.into());
        }
        // Merge the completion into its invocation if no step lies between them.
        if let Some(point) = self.points.last_mut().filter(|point| point.invoker == Some(completion.process)) {
            let prefix = point.text.trim_end_matches('.');
            point.text = match completion.outcome {
                Outcome::Ok => {
                    format!("{prefix}; completes{by} at {at}: {}.", completion.op.render_result(&completion.result))
                }
                Outcome::Fail => format!("{prefix}; fails{by} at {at} ({error})."),
                Outcome::Info => format!("{prefix}; the outcome is indeterminate ({error})."),
            };
            return;
        }
        self.push(
            at,
            match completion.outcome {
                Outcome::Ok => {
                    format!("{subject} completes {op}{by}: {}.", completion.op.render_result(&completion.result))
                }
                Outcome::Fail => format!("{subject}'s {op} fails{by} ({error})."),
                Outcome::Info => format!("{subject}'s {op} is indeterminate ({error})."),
            },
        );
    }
}

/// The line that marks the start of the final reads.
const FINAL_PHASE: &str = "All nodes have recovered.";

#[cfg(test)]
mod tests {
    use duress_core::history::{Function, Value};

    use super::*;

    fn event(ms: u64, kind: EventKind) -> Event {
        Event { time: Time(ms * 1_000_000), kind }
    }

    fn cut(ms: u64, stage: Stage, links: &[(&str, &str)]) -> Event {
        let links = links.iter().map(|(from, to)| (Host::from(*from), Host::from(*to))).collect();
        let hosts = vec!["n1".into(), "n2".into()];
        event(
            ms,
            EventKind::Fault(FaultEvent {
                fault: 1,
                stage,
                kind: "partition".into(),
                what: "partition: …".into(),
                hosts,
                links,
            }),
        )
    }

    fn invocation_at(ms: u64, process: u64) -> Event {
        let op = Op::on(Function::Write, "x", 1);
        event(ms, EventKind::Invoke(Invocation { process: Process(process), client: None, op }))
    }

    fn completion_at(ms: u64, process: u64) -> Event {
        let op = Op::on(Function::Write, "x", 1);
        let process = Process(process);
        let node = Some("n1".into());
        let completion =
            Completion { process, outcome: Outcome::Ok, op, result: Value::Nil, error: None, node, term: None };
        event(ms, EventKind::Complete(completion))
    }

    #[test]
    fn renders_events_in_order() {
        let events = [
            event(1, EventKind::Phase { phase: Phase::Main }),
            cut(2, Stage::Start, &[("n1", "n2")]),
            invocation_at(3, 1),
            completion_at(4, 1),
            invocation_at(5, 2),
            cut(6, Stage::End, &[("n1", "n2")]),
            cut(6, Stage::Start, &[("n1", "n2"), ("n2", "n1")]),
            // The link stays blocked.
            cut(7, Stage::End, &[("n1", "n2"), ("n2", "n1")]),
            cut(7, Stage::Start, &[("n1", "n2"), ("n2", "n1")]),
            completion_at(7, 2),
            invocation_at(8, 3),
            cut(9, Stage::End, &[("n1", "n2"), ("n2", "n1")]),
            event(9, EventKind::Phase { phase: Phase::Recovery }),
        ];
        assert_eq!(
            render(&events, &[]),
            [
                "1. At 0.002s: The link n1 -> n2 is cut, until 0.006s.",
                "2. At 0.003s: process 1 invokes write x = 1; completes via n1 at 0.004s: ok.",
                "3. At 0.005s: process 2 invokes write x = 1.",
                "4. At 0.006s: The link n1 <-> n2 is cut.",
                "5. At 0.007s: process 2 completes write x = 1 via n1: ok.",
                "6. At 0.008s: process 3 invokes write x = 1.",
                "7. At 0.009s: All faults are healed.",
                "8. At 0.009s: process 3 is still waiting for a response.",
            ]
        );
    }

    #[test]
    fn failed_final_reads_follow_the_recovery() {
        let mut lost = completion_at(5, 1);
        if let EventKind::Complete(completion) = &mut lost.kind {
            (completion.outcome, completion.error) = (Outcome::Info, Some("timeout".into()));
        }
        let phase = |ms, phase| event(ms, EventKind::Phase { phase });
        assert_eq!(
            render(&[phase(1, Phase::Main), phase(3, Phase::Final), invocation_at(4, 1), lost], &[]),
            [
                "1. At 0.003s: All nodes have recovered.",
                "2. At 0.005s: process 1's write x = 1 is indeterminate (timeout).",
            ]
        );
    }

    #[test]
    fn omits_the_middle_of_a_long_run() {
        let events: Vec<Event> = (0..200).map(|n| cut(n, Stage::Start, &[("n1", "n2")])).collect();
        let lines = render(&events, &[]);
        assert_eq!(lines.len(), MAX_STEPS + 1);
        assert!(lines.iter().any(|line| line == "… 160 more steps …"), "{lines:?}");
        assert!(lines[MAX_STEPS].starts_with("200. "), "the last step is kept");
    }

    #[test]
    fn omits_irrelevant_operations() {
        let on = |key: &str, kind: fn(&mut Op, &str), mut event: Event| {
            match &mut event.kind {
                EventKind::Invoke(invocation) => kind(&mut invocation.op, key),
                EventKind::Complete(completion) => kind(&mut completion.op, key),
                _ => {}
            }
            event
        };
        let key: fn(&mut Op, &str) = |op, key| op.key = Some(key.into());
        let events = [
            event(1, EventKind::Phase { phase: Phase::Main }),
            on("y", key, invocation_at(2, 1)),
            on("y", key, invocation_at(3, 2)),
            on("y", key, completion_at(4, 1)),
            invocation_at(5, 3),
            completion_at(6, 3),
            invocation_at(7, 4),
            completion_at(8, 4),
            invocation_at(9, 5),
        ];
        assert_eq!(
            render(&events, &[4, 6]),
            [
                "1. At 0.005s: (After 2 operations on other keys.) process 3 invokes write x = 1; completes via n1 at \
                 0.006s: ok.",
                "2. At 0.007s: process 4 invokes write x = 1; completes via n1 at 0.008s: ok.",
            ]
        );
        assert_eq!(render(&events, &[]).len(), 8, "two operations are pending");
    }
}
