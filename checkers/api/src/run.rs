//! A history prepared for checking: paired operations, fault intervals and phases.

mod view;

use std::borrow::Cow;
use std::collections::BTreeMap;

use duress_core::history::{
    Conventions, Event, EventKind, Evidence, FaultEvent, Format, Header, Host, Imported, Malformed, Operation,
    OperationRef, Outcome, Phase, Process, Stage, Time, operations,
};
use smol_str::SmolStr;

pub use self::view::RunView;

/// One fault, from its start to its end.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultSpan {
    /// The fault's ID within the run.
    pub fault: u64,
    /// `partition`, `kill`, `pause`, ….
    pub kind: SmolStr,
    /// A human-readable description.
    pub what: String,
    /// The hosts that were hit.
    pub hosts: Vec<Host>,
    /// The directed links that were hit, as (from, to).
    pub links: Vec<(Host, Host)>,
    /// When it was applied; `None` if the history has no such event.
    pub start: Option<Time>,
    /// When it was healed; `None` if it never was.
    pub end: Option<Time>,
    /// Measurements that verify the fault.
    pub evidence: Vec<Evidence>,
}

impl FaultSpan {
    /// Whether the fault was active at any time in `from..=to`.
    pub fn overlaps(&self, from: Time, to: Time) -> bool {
        self.start <= Some(to) && self.end.is_none_or(|end| end >= from) && self.is_injected()
    }

    /// Whether the fault began. One that had to be abandoned also has a start and an end.
    pub fn is_injected(&self) -> bool {
        self.start.is_some() && !self.evidence.iter().any(|one| one.measured.contains_key(Evidence::NOT_INJECTED))
    }
}

/// The positions of an operation's events in the history. Positions break timestamp ties: an earlier position never has
/// a later time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The invocation.
    pub invoked: usize,
    /// The completion, if there is one.
    pub completed: Option<usize>,
}

impl Span {
    #[inline]
    fn of(operation: OperationRef<'_>) -> Span {
        Span {
            invoked: operation.invoked.index as usize,
            completed: operation.completed.map(|moment| moment.index as usize),
        }
    }
}

/// A live, stored or imported history, prepared for checking.
#[derive(Clone, Debug)]
pub struct Run<'a> {
    /// All events. Empty for another tool's history.
    pub events: &'a [Event],
    /// The operations, in the order of their invocations.
    pub operations: Cow<'a, [Operation]>,
    /// The interpretation of ambiguous results.
    pub conventions: Conventions,
    /// Whether another tool produced the history, so that it has no phases, hosts or faults to check.
    pub foreign: bool,
    /// The event positions of each operation. Parallel to `operations`.
    pub spans: Vec<Span>,
    /// The run's metadata.
    pub header: Option<Header>,
    /// The faults, in the order in which they first appear.
    pub faults: Vec<FaultSpan>,
    /// Phase transitions in order, each with its time and event position. All rounds of a run form one main phase, which
    /// includes the recoveries between them.
    pub phases: Vec<(Phase, Time, usize)>,
    /// Whether the run reached [`Phase::End`] and the history is not truncated.
    pub complete: bool,
    /// The time of the last event.
    pub end: Time,
    /// The number of objects that were already found valid and whose operations are omitted.
    pub besides: usize,
    /// Whether this is an excerpt of a longer history. Operations in progress at its start may be missing.
    pub excerpt: bool,
    /// The processes whose first operation began before the excerpt, in ascending order.
    pub before: Vec<Process>,
    /// The history itself, for a checker that reads it [packed](crate::Reads::Packed).
    #[doc(hidden)]
    pub packed: Option<&'a RunView<'a>>,
}

impl<'a> Run<'a> {
    /// Reads a history. `truncated`: its last line was cut off by a crash.
    pub fn new(events: &'a [Event], truncated: bool) -> Result<Run<'a>, Malformed> {
        Ok(Run::from_events(events, Cow::Owned(operations(events)?), truncated))
    }

    /// A history that was read from a file of any format. O(n).
    pub fn imported(history: &'a Imported) -> Run<'a> {
        let operations = Cow::Borrowed(&history.operations[..]);
        if history.format == Format::JsonLines {
            let run = Run::from_events(&history.events, operations, history.truncated);
            return Run { conventions: history.conventions, ..run };
        }
        let end = history.operations.iter().flat_map(|o| [Some(o.invoked), o.completed]).flatten();
        Run {
            events: &[],
            spans: operations.iter().map(|one| Span::of(one.into())).collect(),
            operations,
            conventions: history.conventions,
            foreign: true,
            header: None,
            faults: Vec::new(),
            phases: history.account.final_from.map(|from| (Phase::Final, Time(0), from as usize)).into_iter().collect(),
            complete: true,
            end: end.map(|moment| moment.time()).max().unwrap_or_default(),
            besides: 0,
            excerpt: history.account.excerpt,
            before: history.account.before.clone(),
            packed: None,
        }
    }

    fn from_events(events: &'a [Event], operations: Cow<'a, [Operation]>, truncated: bool) -> Run<'a> {
        let mut run = Run {
            events,
            spans: operations.iter().map(|one| Span::of(one.into())).collect(),
            operations,
            conventions: Conventions::NATIVE,
            foreign: false,
            header: None,
            faults: Vec::new(),
            excerpt: false,
            before: Vec::new(),
            packed: None,
            besides: 0,
            phases: Vec::new(),
            complete: false,
            end: events.last().map_or(Time(0), |event| event.time),
        };
        // Maps a fault ID to its index in `run.faults`.
        let mut known = BTreeMap::new();
        for (at, event) in events.iter().enumerate() {
            match &event.kind {
                EventKind::Header(header) if run.header.is_none() => run.header = Some(header.clone()),
                EventKind::Fault(fault) => run.fault(&mut known, fault.fault, Some((event.time, fault))),
                EventKind::Evidence(evidence) => {
                    run.fault(&mut known, evidence.fault, None);
                    run.faults[known[&evidence.fault]].evidence.push(evidence.clone());
                }
                EventKind::Phase { phase } => run.enter(*phase, event.time, at),
                _ => {}
            }
        }
        run.complete = !truncated && run.phases.iter().any(|(phase, ..)| *phase == Phase::End);
        run
    }

    fn enter(&mut self, phase: Phase, time: Time, position: usize) {
        // Only the recovery after the last round is a phase of its own.
        let follows_round =
            phase <= Phase::Recovery && matches!(self.phases[..], [.., (Phase::Main, ..), (Phase::Recovery, ..)]);
        if follows_round {
            self.phases.pop();
        }
        if !follows_round || phase != Phase::Main {
            self.phases.push((phase, time, position));
        }
    }

    fn fault(&mut self, known: &mut BTreeMap<u64, usize>, id: u64, event: Option<(Time, &FaultEvent)>) {
        let at = *known.entry(id).or_insert_with(|| {
            self.faults.push(FaultSpan {
                fault: id,
                kind: SmolStr::default(),
                what: String::new(),
                hosts: Vec::new(),
                links: Vec::new(),
                start: None,
                end: None,
                evidence: Vec::new(),
            });
            self.faults.len() - 1
        });
        let span = &mut self.faults[at];
        let Some((time, event)) = event else { return };
        if span.what.is_empty() {
            span.kind = event.kind.clone();
            span.what = event.what.clone();
            span.hosts = event.hosts.clone();
            span.links = event.links.clone();
        }
        match event.stage {
            // A repeated fault spans from its first start to its last end.
            Stage::Start => {
                span.start.get_or_insert(time);
                span.end = None;
            }
            Stage::End => span.end = Some(time),
        }
    }

    /// The run as a checker that reads it [packed](crate::Reads::Packed) sees it.
    pub fn view(&self) -> RunView<'_> {
        self.into()
    }

    /// The faults active at a given time.
    pub fn active_faults(&self, at: Time) -> impl Iterator<Item = &FaultSpan> {
        self.faults_during(at, at)
    }

    /// The faults active at any time in `from..=to`.
    pub fn faults_during(&self, from: Time, to: Time) -> impl Iterator<Item = &FaultSpan> {
        self.faults.iter().filter(move |fault| fault.overlaps(from, to))
    }

    /// Removes the harness's probes and returns the original indices of the remaining operations. Returns `None` if
    /// there are no probes.
    pub fn without_probes(&self) -> Option<(Run<'_>, Vec<usize>)> {
        let is_probe = |operation: &Operation| !self.foreign && operation.op.is_probe();
        self.operations.iter().any(is_probe).then(|| self.filter(|operation| !is_probe(operation)))
    }

    /// Filters the operations and returns the original indices of those that remain.
    pub fn filter(&self, predicate: impl Fn(&Operation) -> bool) -> (Run<'_>, Vec<usize>) {
        let indices: Vec<usize> = (0..self.operations.len()).filter(|at| predicate(&self.operations[*at])).collect();
        (RunView::from(self).select(&indices).expanded(), indices)
    }

    /// Marks operations that began before the excerpt as indeterminate, because the initial state may already include
    /// their effects. Returns `None` if there are none.
    pub fn with_indeterminate_prefix(&self) -> Option<Run<'_>> {
        if self.before.is_empty() {
            return None;
        }
        let mut operations = self.operations.to_vec();
        let mut before = self.before.clone();
        for operation in &mut operations {
            let Ok(at) = before.binary_search(&operation.process) else { continue };
            before.remove(at);
            if operation.outcome == Outcome::Ok {
                (operation.outcome, operation.result) = (Outcome::Info, None);
            }
        }
        Some(Run {
            operations: Cow::Owned(operations),
            spans: self.spans.clone(),
            ..RunView::from(self).without_operations()
        })
    }

    /// Whether operation `earlier` was over before operation `later` was invoked.
    #[inline]
    pub fn precedes(&self, earlier: usize, later: usize) -> bool {
        self.spans[earlier].completed.is_some_and(|completed| completed < self.spans[later].invoked)
    }

    /// The phase that the run was in at a position of the history. Before the first phase event
    /// (and in imported histories, which have none) that is [`Phase::Main`].
    #[inline]
    pub fn phase_at(&self, position: usize) -> Phase {
        RunView::from(self).phase_at(position)
    }

    /// The time at which a phase was first entered.
    pub fn phase_start(&self, phase: Phase) -> Option<Time> {
        RunView::from(self).phase_start(phase)
    }

    /// Whether any operation observes the state: a read, a removal or a successful CAS. Without one, no violation is
    /// detectable.
    pub fn observes_state(&self) -> bool {
        RunView::from(self).observes_state()
    }

    /// The `ok` operations and their indices.
    pub fn confirmed(&self) -> impl Iterator<Item = (usize, &Operation)> {
        self.operations.iter().enumerate().filter(|(_, operation)| operation.outcome == Outcome::Ok)
    }
}
