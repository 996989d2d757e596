//! Pairs invocations with completions as they are read.

mod completion;
mod entry;
mod finish;
mod key_value;
mod keys;
pub(crate) mod order;
pub(crate) mod processes;
mod records;
pub(crate) mod unused_columns;

use std::collections::BTreeMap;

use duress_core::history::conventions::{echoes_argument, takes_no_argument};
use duress_core::history::syntax::quote;
use duress_core::history::{
    Event, Function, ImportMetadata, Moment, NemesisEntry, Op, Operation, Outcome, Process, Value,
};

pub(crate) use self::completion::is_regular_transaction;
pub(crate) use self::entry::{Entry, EntryType};
pub(crate) use self::finish::order_by_time;
use self::processes::{NamedProcesses, ProcessLabel};
use self::unused_columns::{Row, UnusedColumns};
use crate::error::{ReadError, TextPosition};
use crate::field::Unused;
use crate::json_keys;
use crate::timestamp::{ParsedTimestamp, TimeResolution};

/// The maximum number of pending operations without a process.
const MAX_ANONYMOUS_PENDING: usize = 4096;

const ANONYMOUS_NOT_INVOKED: &str = "this completion has no :process and no matching invocation";

#[derive(Default)]
pub(crate) struct Pairing {
    operations: Vec<Operation>,
    /// The columns at which the invocation and the completion begin, of each operation.
    columns: Vec<(u32, u32)>,
    nemesis: Vec<NemesisEntry>,
    open: PendingOperations,
    /// The pending operations without a process. The next field includes completed ones.
    anonymous_pending: Vec<usize>,
    anonymous: Vec<usize>,
    entries: u64,
    last_index: Option<i64>,
    /// Whether timestamps ever decreased.
    backwards: bool,
    latest: i64,
    named_processes: NamedProcesses,
    /// Whether the input is an excerpt, which allows unmatched completions.
    excerpt: bool,
    /// Whether timestamps define the order, so that indices may decrease.
    by_time: bool,
    before: Vec<(Operation, (u32, u32))>,
    /// Crashes of processes that had nothing in progress.
    crashes: Vec<(Function, u64, TextPosition)>,
    /// Completion values that differ from the argument.
    unreconciled: Vec<(u32, Value)>,
    /// Complete operations, each with its column and whether it names a process.
    records: Vec<(Operation, u32, bool)>,
    account: ImportMetadata,
    /// Whether any value contains a map.
    names: bool,
    /// The events of a native history.
    events: Vec<Event>,
    truncated: bool,
    /// Transactions that completed before any invocation, and the error that they are if an invocation follows.
    uninvoked: Vec<Operation>,
    uninvoked_error: Option<ReadError>,
    unused: UnusedColumns,
    versions: key_value::RecordVersions,
}

/// The pending operation of each process.
#[derive(Default)]
struct PendingOperations {
    /// For small process numbers; 0 is none, else one more than the operation.
    small: Vec<usize>,
    large: BTreeMap<u64, usize>,
}

impl PendingOperations {
    const SMALL: u64 = 1 << 16;

    /// Sets a process's pending operation and returns the previous one.
    fn insert(&mut self, process: u64, operation: usize) -> Option<usize> {
        if process >= PendingOperations::SMALL {
            return self.large.insert(process, operation);
        }
        let at = process as usize;
        if at >= self.small.len() {
            self.small.resize(at + 1, 0);
        }
        std::mem::replace(&mut self.small[at], operation + 1).checked_sub(1)
    }

    fn remove(&mut self, process: u64) -> Option<usize> {
        if process >= PendingOperations::SMALL {
            return self.large.remove(&process);
        }
        std::mem::take(self.small.get_mut(process as usize)?).checked_sub(1)
    }
}

impl Pairing {
    /// Adds the entry of the next native event, with that event's index.
    pub(crate) fn push_event(&mut self, entry: Entry, at: TextPosition) -> Result<(), ReadError> {
        self.entries = self.events.len() as u64;
        self.push(entry, at)
    }

    /// Stores a native event.
    pub(crate) fn store_event(&mut self, event: Event) {
        self.events.push(event);
        self.entries = self.events.len() as u64;
    }

    /// The last line was cut off.
    pub(crate) fn mark_truncated(&mut self) {
        self.truncated = true;
    }

    /// Treats unmatched completions as operations invoked before the input starts.
    pub(crate) fn set_excerpt(&mut self) {
        self.excerpt = true;
        self.account.excerpt = true;
    }

    /// Orders the history by timestamps alone.
    pub(crate) fn set_order_by_time(&mut self) {
        self.by_time = true;
    }

    /// Notes something that was left out.
    pub(crate) fn remark(&mut self, note: &str, line: usize) {
        self.account.remark(note, line);
    }

    /// Notes that the last line was cut off, as by a crash of its writer. False if no entry came before it: then
    /// the line is an error.
    pub(crate) fn cut_line(&mut self, at: TextPosition) -> bool {
        self.account.remark("incomplete last line, skipped", at.line);
        self.entries > self.nemesis.len() as u64 || !self.records.is_empty()
    }

    /// Records the model that a file's heading names, in the entry that `duress generate` uses for the same purpose.
    pub(crate) fn name_model(&mut self, model: &'static str, at: TextPosition) {
        self.nemesis.push(NemesisEntry {
            process: Value::keyword("nemesis"),
            function: "duress-model".into(),
            value: Value::keyword(model),
            at: Moment { index: self.entries, time_ns: None, line: at.line },
        });
        self.entries += 1;
    }

    /// Notes the fields of an entry that have a value and no meaning.
    pub(crate) fn unused(&mut self, cells: Vec<Unused>, entry: &Entry, at: TextPosition) {
        if cells.is_empty() {
            return;
        }
        let Entry { function, value, .. } = entry;
        let is_nil_read =
            entry.kind == EntryType::Complete(Outcome::Ok) && takes_no_argument(function) && value.is_nil();
        let has_key = entry.key.is_some();
        self.unused.add(
            cells,
            &Row { function, value, is_nil_read, is_answered_read: false, has_outcome: true, has_key, line: at.line },
        );
    }

    /// Converts a time to the common unit. If that unit must become finer, earlier times are rescaled.
    #[inline]
    fn scale_time(&mut self, time: ParsedTimestamp, at: TextPosition) -> Result<i64, ReadError> {
        let known = TimeResolution(self.account.thousandths);
        let needed = known.needed(time, self.latest);
        if needed != known {
            self.account.thousandths = needed.0;
            self.latest = self.latest.saturating_mul(needed.factor(known));
            let before = self.before.iter_mut().map(|(operation, _)| operation);
            let records = self.records.iter_mut().map(|(operation, ..)| operation);
            let operations = self.operations.iter_mut().chain(before).chain(records);
            rescale_times(operations, &mut self.nemesis, needed.factor(known)).ok_or_else(|| too_far(time, at))?;
        }
        if needed.rounds(time) {
            self.account
                .remark("timestamps with too many decimal places, rounded; equal times count as concurrent", at.line);
        }
        needed.count(time).ok_or_else(|| too_far(time, at))
    }

    /// Adds the entry at `at`. Entries must arrive in file order.
    pub(crate) fn push(&mut self, mut entry: Entry, at: TextPosition) -> Result<(), ReadError> {
        if entry.function == Function::Txn {
            completion::fill_short_reads(&mut entry.value);
        }
        if entry.kind == EntryType::Invoke
            && let Some(error) = self.uninvoked_error.take()
        {
            return Err(error);
        }
        // Old versions of Jepsen write -1 for "not yet numbered".
        if let Some(index) = entry.index.filter(|i| *i >= 0 && !self.by_time) {
            if let Some(last) = self.last_index.filter(|last| *last >= index) {
                return Err(at.error(format!(
                    "index {index} comes after index {last}: the history is out of order; use --order time for \
                     concatenated client logs"
                )));
            }
            self.last_index = Some(index);
        }
        let time_ns = entry.time.map(|time| self.scale_time(time, at)).transpose()?;
        let moment = Moment { index: self.entries, time_ns, line: at.line };
        self.entries += 1;
        if let Some(time) = time_ns {
            self.backwards |= time < self.latest;
            self.latest = self.latest.max(time);
        }
        self.names |= json_keys::contains_map(&entry.value);
        if entry.is_final {
            self.account.final_from.get_or_insert(moment.index);
        }
        let process = match &entry.process {
            ProcessLabel::Number(number) => *number,
            ProcessLabel::Named(_) => match self.named(&entry, moment, at)? {
                Some(number) => number,
                None => return Ok(()),
            },
            ProcessLabel::Anonymous => return self.push_anonymous(entry, moment, at),
        };
        match entry.kind {
            EntryType::Invoke => self.invoke(process, entry, moment, at),
            EntryType::Complete(outcome) => match self.open.remove(process) {
                Some(index) => self.complete(index, outcome, entry, moment, at),
                None => self.unmatched_completion(process, outcome, entry, moment, at),
            },
        }
    }

    /// The number of a named client. For a non-client process, records a nemesis entry and returns `None`.
    fn named(&mut self, entry: &Entry, moment: Moment, at: TextPosition) -> Result<Option<u64>, ReadError> {
        let ProcessLabel::Named(name) = &entry.process else { return Ok(None) };
        let (number, party) = self.named_processes.get_or_insert(name);
        if !party.is_client && (entry.process.is_nemesis() || entry.kind == EntryType::Complete(Outcome::Info)) {
            party.first_info_line.get_or_insert(at.line);
            let process = name.clone();
            let function = entry.function.name().into();
            self.nemesis.push(NemesisEntry { process, function, value: entry.value.clone(), at: moment });
            return Ok(None);
        }
        party.is_client = true;
        match party.first_info_line {
            Some(line) => Err(at.error(format!(
                "process {name} is a client, because it has entries other than info, but on line {line} it completes \
                 an operation that it did not invoke"
            ))),
            None => Ok(Some(number)),
        }
    }

    /// A completion by a process that has nothing in progress.
    fn unmatched_completion(
        &mut self,
        process: u64,
        outcome: Outcome,
        entry: Entry,
        moment: Moment,
        at: TextPosition,
    ) -> Result<(), ReadError> {
        if self.excerpt {
            // The argument is known only if the completion echoes it.
            let repeated = echoes_argument(&entry.function) || entry.function == Function::Txn;
            let argument = if repeated { entry.value.clone() } else { Value::Nil };
            let operation = Operation {
                process: Process(process),
                client: entry.client,
                op: Op { f: entry.function, key: entry.key, value: argument },
                result: (outcome == Outcome::Ok).then_some(entry.value),
                invoked: moment,
                completed: Some(moment),
                outcome,
                error: entry.error,
                node: entry.node,
                term: entry.term,
                committed: entry.committed,
            };
            self.before.push((operation, (column(at), column(at))));
            return Ok(());
        }
        if outcome == Outcome::Info && matches!(entry.function, Function::Other(_)) {
            self.crashes.push((entry.function, process, at));
            return Ok(());
        }
        if !self.may_be_uninvoked(&entry) {
            return Err(self.not_invoked(process, at));
        }
        if self.uninvoked_error.is_none() {
            self.uninvoked_error = Some(self.not_invoked(process, at));
        }
        self.push_uninvoked(process, outcome, entry, moment);
        Ok(())
    }

    /// Elle accepts histories of transactions that have completions only.
    fn may_be_uninvoked(&self, entry: &Entry) -> bool {
        self.operations.is_empty() && entry.function == Function::Txn && entry.argument.is_none() && !self.excerpt
    }

    /// Keeps a transaction without an invocation. As in the session formats it has no end, so that only its process
    /// orders it.
    fn push_uninvoked(&mut self, process: u64, outcome: Outcome, entry: Entry, moment: Moment) {
        self.remark("transactions without an invocation, ordered only within their process", moment.line);
        self.uninvoked.push(Operation {
            process: Process(process),
            client: None,
            op: Op { f: entry.function, key: entry.key, value: completion::without_results(&entry.value) },
            result: (outcome == Outcome::Ok).then_some(entry.value),
            invoked: Moment { time_ns: None, ..moment },
            completed: None,
            outcome,
            error: entry.error,
            node: None,
            term: None,
            committed: entry.committed,
        });
    }

    fn not_invoked(&self, process: u64, at: TextPosition) -> ReadError {
        // A process without earlier operations suggests an excerpt.
        let known = self.operations.iter().any(|operation| operation.process.0 == process);
        let hint = if known { "" } else { "; use --excerpt if this is part of a longer history" };
        let process = self.named_processes.display_name(process);
        at.error(format!(
            "process {process} completes an operation that it did not invoke or has already completed{hint}"
        ))
    }

    /// An entry without a process.
    fn push_anonymous(&mut self, entry: Entry, moment: Moment, at: TextPosition) -> Result<(), ReadError> {
        match entry.kind {
            EntryType::Invoke => {
                if self.anonymous_pending.len() == MAX_ANONYMOUS_PENDING {
                    return Err(
                        at.error(format!("more than {MAX_ANONYMOUS_PENDING} operations without :process are open"))
                    );
                }
                self.anonymous_pending.push(self.operations.len());
                self.anonymous.push(self.operations.len());
                self.begin(0, entry, moment, at);
                Ok(())
            }
            EntryType::Complete(outcome) if self.may_be_uninvoked(&entry) => {
                self.uninvoked_error.get_or_insert_with(|| at.error(ANONYMOUS_NOT_INVOKED));
                self.anonymous.push(self.uninvoked.len());
                self.push_uninvoked(0, outcome, entry, moment);
                Ok(())
            }
            EntryType::Complete(outcome) => {
                let index = self.match_anonymous(&entry).map_err(|message| at.error(message))?;
                self.complete(index, outcome, entry, moment, at)
            }
        }
    }

    /// The open operation that an entry without a process completes, if there is just one.
    fn match_anonymous(&mut self, entry: &Entry) -> Result<usize, String> {
        let of_function = |at: &&usize| self.operations[**at].op.f == entry.function;
        let candidates: Vec<usize> = self.anonymous_pending.iter().filter(of_function).copied().collect();
        let same = |at: &&usize| self.operations[**at].op.value == entry.value;
        let exact: Vec<usize> = candidates.iter().filter(same).copied().collect();
        let found = match (&candidates[..], &exact[..]) {
            ([only], _) => *only,
            (_, [only]) => *only,
            ([], _) => return Err(ANONYMOUS_NOT_INVOKED.to_string()),
            _ => return Err("this completion has no :process and matches no single pending operation".to_string()),
        };
        self.anonymous_pending.retain(|at| *at != found);
        Ok(found)
    }

    #[inline]
    fn invoke(&mut self, process: u64, entry: Entry, moment: Moment, at: TextPosition) -> Result<(), ReadError> {
        if let Some(earlier) = self.open.insert(process, self.operations.len()) {
            let process = self.named_processes.display_name(process);
            let line = self.operations[earlier].invoked.line;
            return Err(at.error(format!(
                "process {process} invokes an operation while its previous one (line {line}) is in progress"
            )));
        }
        self.begin(process, entry, moment, at);
        Ok(())
    }

    #[inline]
    fn begin(&mut self, process: u64, entry: Entry, moment: Moment, at: TextPosition) {
        self.operations.push(Operation {
            process: Process(process),
            client: entry.client,
            op: Op { f: entry.function, key: entry.key, value: entry.value },
            result: None,
            invoked: moment,
            completed: None,
            outcome: Outcome::Info,
            error: None,
            node: None,
            term: None,
            committed: None,
        });
        self.columns.push((column(at), 1));
    }

    #[inline]
    fn complete(
        &mut self,
        index: usize,
        outcome: Outcome,
        entry: Entry,
        moment: Moment,
        at: TextPosition,
    ) -> Result<(), ReadError> {
        let operation = &mut self.operations[index];
        let line = operation.invoked.line;
        let process = || self.named_processes.display_name(operation.process.0);
        // Imported histories may record a crash under a different function name.
        let crashed = outcome == Outcome::Info && operation.op.f != entry.function && entry.argument.is_none();
        if operation.op.f != entry.function && !crashed {
            let process = process();
            let completed = quote(entry.function.name());
            let invoked = quote(operation.op.f.name());
            return Err(
                at.error(format!("process {process} completes {completed} but had invoked {invoked} (line {line})"))
            );
        }
        if entry.key.is_some() && entry.key != operation.op.key {
            let process = process();
            return Err(
                at.error(format!("process {process} completes the operation of line {line} with a different key"))
            );
        }
        if entry
            .argument
            .as_ref()
            .is_some_and(|argument| *argument != operation.op.value || entry.key != operation.op.key)
        {
            let process = process();
            return Err(
                at.error(format!("the completion by process {process} does not match its invocation on line {line}"))
            );
        }
        operation.completed = Some(moment);
        operation.outcome = outcome;
        operation.error = entry.error;
        operation.node = entry.node;
        operation.term = entry.term;
        operation.committed = entry.committed;
        self.columns[index].1 = column(at);
        if crashed {
            let reason = || Value::Keyword(entry.function.name().into());
            operation.error.get_or_insert_with(reason);
            self.account
                .remark("operations ended by an info entry of another function, treated as indeterminate", at.line);
            return Ok(());
        }
        if outcome == Outcome::Ok
            && operation.op.f == Function::Txn
            && completion::steps_differ(&operation.op.value, &entry.value)
        {
            let returned = quote(&entry.value.to_string());
            let argument = quote(&operation.op.value.to_string());
            return Err(at.error(format!(
                "this transaction completes with {returned}, but was invoked with {argument} (line {line}): only the \
                 results of reads may differ"
            )));
        }
        // Native completions record the argument and the result separately.
        let should_reconcile = entry.argument.is_none() && completion::needs_reconciling(operation, &entry.value);
        if outcome == Outcome::Ok {
            if should_reconcile {
                self.unreconciled.push((index as u32, entry.value.clone()));
            }
            operation.result = Some(entry.value);
        } else if entry.argument.is_none()
            && entry.value != operation.op.value
            && completion::is_kafka_transaction(&entry.value)
        {
            // Kafka transactions report offsets and polled messages even if they abort.
            operation.result = Some(entry.value);
        } else if operation.error.is_none()
            && matches!(entry.value, Value::Keyword(_))
            && entry.value != operation.op.value
        {
            operation.error = Some(entry.value);
        } else if should_reconcile {
            self.unreconciled.push((index as u32, entry.value));
        }
        Ok(())
    }
}

/// Multiplies all times by `factor`. `None` on overflow.
pub(crate) fn rescale_times<'o>(
    operations: impl Iterator<Item = &'o mut Operation>,
    nemesis: &mut [NemesisEntry],
    factor: i64,
) -> Option<()> {
    let ends = operations.flat_map(|operation| [Some(&mut operation.invoked), operation.completed.as_mut()]);
    let moments = ends.flatten().chain(nemesis.iter_mut().map(|entry| &mut entry.at));
    for time in moments.filter_map(|moment| moment.time_ns.as_mut()) {
        *time = time.checked_mul(factor)?;
    }
    Some(())
}

fn too_far(time: ParsedTimestamp, at: TextPosition) -> ReadError {
    at.error(format!("the time {time} is too far from those of other lines"))
}

/// The column, saturated to `u32`.
fn column(at: TextPosition) -> u32 {
    u32::try_from(at.column).unwrap_or(u32::MAX)
}
