//! One way to read a run, whether its operations are expanded or packed.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use duress_core::history::packed::{CompactHistory, PackedRun};
use duress_core::history::{
    Conventions, Event, Function, Header, KnownEffect, Malformed, Operation, OperationRef, Outcome, Phase, Process,
    Time, Value,
};

use super::{FaultSpan, Run, Span};

/// A [`Run`], or a stored history that is too long to expand into one. Fields and methods mean the same as there.
#[derive(Clone)]
#[non_exhaustive]
#[expect(missing_docs)]
pub struct RunView<'a> {
    /// The events. Invocations and completions may be missing, so an index is not a position.
    pub events: &'a [Event],
    pub conventions: Conventions,
    pub foreign: bool,
    pub header: Option<Cow<'a, Header>>,
    pub faults: Cow<'a, [FaultSpan]>,
    pub phases: Cow<'a, [(Phase, Time, usize)]>,
    pub complete: bool,
    pub end: Time,
    pub excerpt: bool,
    source: Source<'a>,
    /// The indices in `source` of the operations, if the view has only some.
    selection: Option<Arc<[usize]>>,
    /// Whether expanding the operations counts against the memory budget, as it does for a stored run.
    is_budgeted: bool,
}

#[derive(Clone, Copy)]
enum Source<'a> {
    Expanded(&'a Run<'a>),
    Packed(&'a PackedRun),
}

impl<'a> From<&'a Run<'a>> for RunView<'a> {
    fn from(run: &'a Run<'a>) -> Self {
        if let Some(packed) = run.packed {
            return packed.into();
        }
        let Run { events, conventions, foreign, complete, end, excerpt, .. } = *run;
        let header = run.header.as_ref().map(Cow::Borrowed);
        let source = Source::Expanded(run);
        let faults = run.faults[..].into();
        let phases = run.phases[..].into();
        RunView {
            events,
            conventions,
            foreign,
            header,
            faults,
            phases,
            complete,
            end,
            excerpt,
            source,
            selection: None,
            is_budgeted: false,
        }
    }
}

impl<'a> From<&'a RunView<'a>> for RunView<'a> {
    fn from(view: &'a RunView<'a>) -> Self {
        RunView {
            header: view.header.as_deref().map(Cow::Borrowed),
            faults: Cow::Borrowed(&view.faults),
            phases: Cow::Borrowed(&view.phases),
            selection: view.selection.clone(),
            ..*view
        }
    }
}

impl fmt::Debug for RunView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunView").field("operations", &self.operation_count()).finish_non_exhaustive()
    }
}

#[expect(missing_docs)]
impl<'a> RunView<'a> {
    #[doc(hidden)]
    pub fn packed(history: &'a PackedRun) -> Result<RunView<'a>, Malformed> {
        history.malformed().cloned().map_or(Ok(()), Err)?;
        let (events, positions) = history.other_events();
        let run = Run::from_events(events, Cow::Borrowed(&[]), history.is_truncated());
        let Run { conventions, foreign, complete, excerpt, .. } = run;
        let phases = run.phases.iter().map(|&(phase, time, at)| (phase, time, positions[at] as usize)).collect();
        let header = run.header.map(Cow::Owned);
        let faults = run.faults.into();
        let end = history.end();
        let source = Source::Packed(history);
        let selection = None;
        Ok(RunView {
            events,
            conventions,
            foreign,
            header,
            faults,
            phases,
            complete,
            end,
            excerpt,
            source,
            selection,
            is_budgeted: true,
        })
    }

    /// The view of a history file, if it is held as a packed run.
    #[doc(hidden)]
    pub fn imported(history: &'a CompactHistory) -> Option<RunView<'a>> {
        let view = RunView::packed(history.run()?).ok()?;
        Some(RunView { conventions: history.sample().conventions, is_budgeted: false, ..view })
    }

    /// Whether the run has operations that exceed the memory budget, and are therefore missing here.
    pub(crate) fn lacks_operations(&self) -> bool {
        matches!(self.source, Source::Packed(history) if history.lacks_operations())
    }

    #[inline]
    pub fn operation_count(&self) -> usize {
        match (&self.selection, self.source) {
            (Some(selection), _) => selection.len(),
            (None, Source::Expanded(run)) => run.operations.len(),
            (None, Source::Packed(history)) => history.operation_count(),
        }
    }

    #[inline(always)]
    fn source_index(&self, at: usize) -> usize {
        self.selection.as_ref().map_or(at, |selection| selection[at])
    }

    /// Panics if there is no such operation.
    #[inline(always)]
    pub fn operation(&self, at: usize) -> OperationRef<'a> {
        match self.source {
            Source::Expanded(run) => (&run.operations[self.source_index(at)]).into(),
            Source::Packed(history) => history.operation(self.source_index(at)),
        }
    }

    /// Like [`operation`](Self::operation), but a packed one is expanded.
    #[inline]
    pub fn expanded_operation(&self, at: usize) -> Cow<'a, Operation> {
        match self.source {
            Source::Expanded(run) => Cow::Borrowed(&run.operations[self.source_index(at)]),
            Source::Packed(_) => Cow::Owned(self.operation(at).cloned()),
        }
    }

    pub fn get(&self, at: usize) -> Option<OperationRef<'a>> {
        (at < self.operation_count()).then(|| self.operation(at))
    }

    /// The operations, in the order of their invocations.
    #[inline]
    pub fn operations(&self) -> impl DoubleEndedIterator<Item = OperationRef<'a>> + ExactSizeIterator + Clone {
        (0..self.operation_count()).map(
            #[inline(always)]
            |at| self.operation(at),
        )
    }

    #[inline]
    pub fn confirmed(&self) -> impl Iterator<Item = (usize, OperationRef<'a>)> {
        (0..self.operation_count()).filter(|at| self.operation(*at).outcome == Outcome::Ok).map(
            #[inline(always)]
            |at| (at, self.operation(at)),
        )
    }

    #[inline]
    pub fn span(&self, at: usize) -> Span {
        match self.source {
            Source::Expanded(run) => run.spans[self.source_index(at)],
            Source::Packed(_) => Span::of(self.operation(at)),
        }
    }

    /// The number of operations that were invoked before a position near the end.
    pub fn invoked_before(&self, position: usize) -> usize {
        (0..self.operation_count()).rfind(|at| self.span(*at).invoked < position).map_or(0, |last| last + 1)
    }

    #[inline]
    pub fn precedes(&self, earlier: usize, later: usize) -> bool {
        self.span(earlier).completed.is_some_and(|completed| completed < self.span(later).invoked)
    }

    #[inline]
    pub fn phase_at(&self, position: usize) -> Phase {
        let entered = self.phases.partition_point(|(_, _, at)| *at <= position);
        entered.checked_sub(1).map_or(Phase::Main, |last| self.phases[last].0)
    }

    pub fn phase_start(&self, phase: Phase) -> Option<Time> {
        self.phases.iter().find(|(p, ..)| *p == phase).map(|(_, time, _)| *time)
    }

    pub fn observes_state(&self) -> bool {
        let observes = |operation: OperationRef<'_>| {
            *operation.op.f == Function::Cas
                || matches!(operation.result, Some(Value::Bool(_)))
                || !operation.op.is_write_only()
                || crate::appends::reported_by_append(&operation.cloned()).is_some()
        };
        self.operations().any(|one| matches!(one.effect(self.conventions), KnownEffect::Happened(_)) && observes(one))
    }

    /// All events in order, including invocations and completions.
    pub fn all_events(&self) -> Box<dyn Iterator<Item = Cow<'a, Event>> + 'a> {
        match self.source {
            Source::Expanded(run) => Box::new(run.events.iter().map(Cow::Borrowed)),
            Source::Packed(history) => Box::new(history.events()),
        }
    }

    /// The [`events`](Self::events), with their positions.
    pub fn positioned_events(&self) -> impl Iterator<Item = (usize, &'a Event)> {
        self.events.iter().enumerate().map(|(at, event)| match self.source {
            Source::Expanded(_) => (at, event),
            Source::Packed(history) => (history.other_events().1[at] as usize, event),
        })
    }

    /// The view of only the operations with these indices.
    pub fn select(&self, indices: &[usize]) -> RunView<'a> {
        RunView { selection: Some(indices.iter().map(|at| self.source_index(*at)).collect()), ..self.clone() }
    }

    pub fn filter(&self, predicate: impl Fn(OperationRef<'a>) -> bool) -> (RunView<'a>, Vec<usize>) {
        let indices: Vec<usize> = (0..self.operation_count()).filter(|at| predicate(self.operation(*at))).collect();
        (self.select(&indices), indices)
    }

    pub fn besides(&self) -> usize {
        if let Source::Expanded(run) = self.source { run.besides } else { 0 }
    }

    pub fn before(&self) -> &'a [Process] {
        if let Source::Expanded(run) = self.source { &run.before } else { &[] }
    }

    /// A run with the [`events`](Self::events), faults and phases, but no operations.
    pub fn without_operations(&self) -> Run<'a> {
        let RunView { events, conventions, foreign, complete, end, excerpt, .. } = *self;
        let besides = self.besides();
        let before = self.before().to_vec();
        let header = self.header.as_deref().cloned();
        let faults = self.faults.to_vec();
        let phases = self.phases.to_vec();
        let (operations, spans) = Default::default();
        Run {
            events,
            operations,
            conventions,
            foreign,
            spans,
            header,
            faults,
            phases,
            complete,
            end,
            besides,
            excerpt,
            before,
            packed: None,
        }
    }

    /// A run with the [`events`](Self::events), and a copy of the operations.
    pub fn expanded(&self) -> Run<'a> {
        let spans = (0..self.operation_count()).map(|at| self.span(at)).collect();
        Run { operations: self.operations().map(OperationRef::cloned).collect(), spans, ..self.without_operations() }
    }

    /// Calls `read` with a run whose [`Run::view`] is this one. Nothing is expanded.
    pub(crate) fn with_packed_run<T>(&self, read: impl FnOnce(&Run<'_>) -> T) -> T {
        match self.source {
            Source::Expanded(run) if self.selection.is_none() => read(run),
            _ => read(&Run { packed: Some(self), ..self.without_operations() }),
        }
    }

    /// Calls `read` with the expanded run, which has all events if `with_events` is set. The error is the memory that
    /// this would take, if it exceeds `max_bytes`.
    pub(crate) fn with_run<T>(
        &self,
        with_events: bool,
        max_bytes: usize,
        read: impl FnOnce(&Run<'_>) -> T,
    ) -> Result<T, usize> {
        let history = match self.source {
            Source::Expanded(run) if self.selection.is_none() => return Ok(read(run)),
            Source::Expanded(_) => return Ok(read(&self.expanded())),
            Source::Packed(history) => history,
        };
        let event_count = if with_events { 2 * history.operation_count() + self.events.len() } else { 0 };
        let operations = history.expanded_bytes::<(Operation, Span)>(self.operation_count());
        match history.bytes() + operations + history.expanded_bytes::<Event>(event_count) {
            bytes if bytes > max_bytes && self.is_budgeted => Err(bytes),
            _ if with_events => {
                Ok(read(&Run { events: &Vec::from_iter(history.events().map(Cow::into_owned)), ..self.expanded() }))
            }
            _ => Ok(read(&self.expanded())),
        }
    }
}
