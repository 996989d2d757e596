//! Explains why a window of operations is not linearizable, using only facts that the window shows.

use duress_checker_api::{RegisterOp, RunView, text};
use duress_core::history::{OperationRef, Outcome, Time, Value};

use super::history::{KeyHistory, Symbol, observed_value, written_value};
use super::shrink::{Member, Window};
use super::timeline::{self, Row};

/// The maximum number of timeline rows. Only a window whose shrinking timed out exceeds it.
const MAX_ROWS: usize = 40;

/// A rendered violation.
pub(super) struct WindowExplanation {
    /// A one-sentence summary.
    pub(super) sentence: String,
    /// The timeline and the active faults.
    pub(super) lines: Vec<String>,
}

/// Renders a window as a counterexample.
pub(super) fn render(run: &RunView<'_>, history: &KeyHistory<'_>, window: &Window) -> WindowExplanation {
    let explainer = WindowExplainer { run, history, window };
    let sentence = explainer.sentence();
    let mut lines = vec![explainer.heading()];
    let hidden = window.members.len().saturating_sub(MAX_ROWS);
    let rows: Vec<Row> = window.members[hidden..].iter().map(|member| explainer.row(member)).collect();
    if hidden > 0 {
        lines.push(format!("  ({} omitted)", text::count(hidden, "earlier operation")));
    }
    lines.extend(timeline::draw(&["process", "host", "node", "operation", "result"], &rows));
    if !window.minimal {
        lines.push("  (minimizing stopped at the time limit)".into());
    }
    if window.members.iter().any(|member| member.blind) {
        lines.push("  * treated as a plain write; the comparison does not affect the violation".into());
    }
    let from = rows.iter().map(|row| row.invoked.1).min().unwrap_or_default();
    let to = explainer.operation(window.stuck).completed_at().unwrap_or(run.end);
    lines.extend(text::faults(&run.without_operations(), from, to));
    WindowExplanation { sentence, lines }
}

struct WindowExplainer<'t> {
    run: &'t RunView<'t>,
    history: &'t KeyHistory<'t>,
    window: &'t Window,
}

impl WindowExplainer<'_> {
    fn operation(&self, entry: usize) -> OperationRef<'_> {
        self.run.operation(self.history.operations[entry])
    }

    fn value(&self, symbol: Symbol) -> &Value {
        &self.history.values[symbol as usize]
    }

    /// Entry `a` returned before entry `b` was invoked. An indeterminate one never returns, although its client gives up.
    fn precedes(&self, a: usize, b: usize) -> bool {
        self.operation(a).outcome != Outcome::Info
            && self.run.precedes(self.history.operations[a], self.history.operations[b])
    }

    /// Entries of the window.
    fn members(&self) -> impl Iterator<Item = usize> {
        self.window.members.iter().map(|member| member.entry)
    }

    /// The value that a member observes in this window.
    fn seen(&self, entry: usize) -> Option<Symbol> {
        let members = &self.window.members;
        let blind = members.binary_search_by_key(&entry, |member| member.entry).is_ok_and(|at| members[at].blind);
        observed_value(&self.history.entries[entry]).filter(|_| !blind)
    }

    fn sentence(&self) -> String {
        let last_observer =
            || self.members().filter(|e| self.seen(*e).is_some()).max_by_key(|e| self.history.entries[*e].invoked);
        let observer = Some(self.window.stuck).filter(|e| self.seen(*e).is_some()).or_else(last_observer);
        let Some((observer, seen)) = observer.and_then(|e| Some((e, self.seen(e)?))) else {
            return self.generic_summary();
        };
        self.unwritten(observer, seen)
            .or_else(|| self.overwritten(observer, seen))
            .or_else(|| self.double_cas(observer, seen))
            .or_else(|| self.non_monotonic_read(observer, seen))
            .unwrap_or_else(|| self.generic_summary())
    }

    /// "process 4 on c1 read r3 = 5 from n2".
    fn observed(&self, entry: usize, seen: Symbol) -> String {
        let operation = self.operation(entry);
        let at = operation.node.map_or(String::new(), |node| format!(" from {node}"));
        let invoker = text::invoker(&operation.cloned());
        let key = self.history.key;
        let value = self.value(seen);
        match RegisterOp::from_op(operation.op) {
            Some(RegisterOp::Cas { to, .. }) if operation.outcome == Outcome::Ok => {
                let by = operation.node.map_or(String::new(), |node| format!(" at {node}"));
                format!("{invoker} found {key} = {value}{by} and set it to {to}")
            }
            _ => format!("{invoker} read {key} = {value}{at}"),
        }
    }

    /// "the write of 7 by process 2 on c1".
    fn describe_write(&self, entry: usize) -> String {
        let operation = self.operation(entry);
        let update = match RegisterOp::from_op(operation.op) {
            Some(RegisterOp::Cas { from, to }) => format!("cas {from} -> {to}"),
            Some(RegisterOp::Write(value)) => format!("write of {value}"),
            _ => operation.op.to_string(),
        };
        let by = operation.node.map_or(String::new(), |node| format!(" by {node}"));
        format!("the {update} from {} was acknowledged{by}", text::invoker(&operation.cloned()))
    }

    /// The time from the end of one operation to the beginning of a later one.
    fn gap(&self, earlier: usize, later: usize) -> String {
        let end = self.operation(earlier).completed_at().unwrap_or_default();
        text::span(text::between(end, self.operation(later).invoked_at()))
    }

    /// Explains a read of a value that was never written.
    fn unwritten(&self, observer: usize, seen: Symbol) -> Option<String> {
        let value = self.value(seen);
        let before = self.operation(observer).completed_at().unwrap_or(Time(u64::MAX));
        let setters: Vec<OperationRef<'_>> = self
            .history
            .all
            .iter()
            .map(|at| self.run.operation(*at as usize))
            .filter(|o| RegisterOp::from_op(o.op).is_some_and(|op| op.written_value() == Some(value)))
            .collect();
        if seen == self.history.initial
            || setters.iter().any(|o| o.invoked_at() <= before && o.outcome != Outcome::Fail)
        {
            return None;
        }
        let observed = self.observed(observer, seen);
        Some(if setters.iter().any(|o| o.invoked_at() <= before) {
            format!("{observed}, but the write of that value had failed.")
        } else if setters.is_empty() {
            format!("{observed}, but that value was never written.")
        } else {
            format!("{observed}, before the write of that value was invoked.")
        })
    }

    /// Explains a read of a value that an acknowledged update had overwritten.
    fn overwritten(&self, observer: usize, seen: Symbol) -> Option<String> {
        let setters = self.members().filter(|e| written_value(&self.history.entries[*e]) == Some(seen));
        let last = setters.max_by_key(|e| self.run.span(self.history.operations[*e]).completed.unwrap_or(usize::MAX));
        let newer = self
            .members()
            .filter(|w| written_value(&self.history.entries[*w]).is_some_and(|value| value != seen))
            .filter(|w| self.precedes(*w, observer) && last.is_none_or(|last| self.precedes(last, *w)))
            .max_by_key(|w| self.operation(*w).completed_at())?;
        let observed = self.observed(observer, seen);
        Some(format!("{observed}, {} after {}.", self.gap(newer, observer), self.describe_write(newer)))
    }

    /// Explains two successful CAS operations from a value that was written once.
    fn double_cas(&self, observer: usize, seen: Symbol) -> Option<String> {
        let is_cas = |e: usize| matches!(RegisterOp::from_op(self.operation(e).op), Some(RegisterOp::Cas { .. }));
        let other = self.members().find(|e| {
            *e != observer && is_cas(*e) && self.seen(*e) == Some(seen) && self.operation(*e).outcome == Outcome::Ok
        })?;
        let once = self.members().filter(|e| written_value(&self.history.entries[*e]) == Some(seen)).count()
            + usize::from(seen == self.history.initial)
            == 1;
        if !once || !is_cas(observer) {
            return None;
        }
        let first = self.operation(other).op;
        let second = self.operation(observer).op;
        let value = self.value(seen);
        Some(format!(
            "{first} (from {}) and {second} (from {}) both succeeded, but the register held {value} only once.",
            text::invoker(&self.operation(other).cloned()),
            text::invoker(&self.operation(observer).cloned()),
        ))
    }

    /// Explains a read that reverts an earlier read with no intervening write.
    fn non_monotonic_read(&self, observer: usize, seen: Symbol) -> Option<String> {
        let (earlier, other) = self
            .members()
            .filter(|e| {
                self.precedes(*e, observer)
                    && matches!(RegisterOp::from_op(self.operation(*e).op), Some(RegisterOp::Read))
            })
            .filter_map(|e| Some((e, self.seen(e)?)))
            .filter(|(_, other)| *other != seen)
            .max_by_key(|(e, _)| self.operation(*e).completed_at())?;
        let observed = self.observed(observer, seen);
        let gap = self.gap(earlier, observer);
        Some(format!(
            "{observed}, {gap} after {}, and no write restored the old value.",
            self.observed(earlier, other).replacen(" read ", " had already read ", 1)
        ))
    }

    fn generic_summary(&self) -> String {
        let n = text::count(self.window.members.len(), "operation");
        let key = self.history.key;
        format!("no order of {n} on {key} explains their results.")
    }

    fn heading(&self) -> String {
        let shown = self.window.members.len();
        let all = text::count(self.history.all.len(), "operation");
        let initial = self.value(self.history.initial);
        let key = self.history.key;

        format!("{shown} of {all} on {key} (initially {initial}) cannot be linearized:")
    }

    fn row(&self, member: &Member) -> Row {
        let at = self.history.operations[member.entry];
        let operation = self.run.operation(at);
        let span = self.run.span(at);
        let host = operation.client.map_or("-".into(), |client| client.host.to_string());
        let requested = operation.client.map(|client| &client.node);
        let node = operation.node.or(requested).map_or("-".into(), ToString::to_string);
        let mut op = operation.op.to_string();
        if member.blind {
            op.push_str(" *");
        }
        let indeterminate = operation.outcome == Outcome::Info;
        let result = match operation.error {
            Some(_) if indeterminate => format!("info: {}", operation.error_name().unwrap_or("unnamed")),
            _ if indeterminate => "info".into(),
            _ => match (operation.result, RegisterOp::from_op(operation.op)) {
                (Some(value), Some(RegisterOp::Read)) => value.to_string(),
                _ => "ok".into(),
            },
        };
        // An indeterminate operation may take effect after its process gave up on it.
        let completed = span.completed.zip(operation.completed_at()).filter(|_| !indeterminate);
        Row {
            cells: vec![operation.process.0.to_string(), host, node, op, result],
            invoked: (span.invoked as u64, operation.invoked_at()),
            completed: completed.map(|(at, time)| (at as u64, time)),
        }
    }
}
