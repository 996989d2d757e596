//! Extracts session order and reads-from from a register history.
//!
//! Each value may be written to a register only once, so every read identifies its source. An indeterminate write is
//! included exactly if an included operation read it; a failed write never is. A successful cas `[from to]` atomically
//! reads `from` and writes `to`.

use std::collections::{BTreeMap, HashMap, HashSet};

use duress_checker_api::operation::{observed_value, written_value};
use duress_checker_api::values::{NIL, ValueInterner};
use duress_checker_api::{AnomalyKind, Initial, Run, text};
use duress_core::history::{Function, KnownEffect, Operation, Outcome, Value};

use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::UnsupportedInput;

/// The id of `nil` when the initial value is not `nil`.
const NON_INITIAL_NIL: u32 = u32::MAX;

/// The read and write of one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RegisterAccess {
    /// Index of the operation in the history.
    pub(super) operation: usize,
    /// Index of the session; `position` is the index within it.
    pub(super) session: usize,
    pub(super) position: usize,
    /// Index of the register.
    pub(super) key: usize,
    pub(super) read: Option<u32>,
    pub(super) write: Option<u32>,
    /// The write that this access read from, or `None` for the initial value.
    pub(super) source: Option<usize>,
}

/// A history as sessions.
pub(super) struct RegisterHistory<'h> {
    pub(super) history: &'h Run<'h>,
    /// All included accesses in invocation order.
    pub(super) accesses: Vec<RegisterAccess>,
    /// The accesses of each process, in its order.
    pub(super) sessions: Vec<Vec<usize>>,
    pub(super) keys: Vec<Option<&'h Value>>,
    /// Reads of values that were never written. Excluded from `accesses`.
    pub(super) thin_air: Vec<usize>,
}

/// An access that may or may not have taken effect.
struct CandidateAccess {
    operation: usize,
    key: usize,
    read: Option<u32>,
    write: Option<u32>,
    certain: bool,
}

impl<'h> RegisterHistory<'h> {
    /// Parses a register history in expected linear time.
    pub(super) fn read(history: &'h Run<'h>, initial: &Initial) -> Result<RegisterHistory<'h>, UnsupportedInput> {
        let mut values = ValueInterner::new(history.conventions);
        let mut known_keys: HashMap<Option<&Value>, usize> = HashMap::new();
        let mut keys: Vec<Option<&Value>> = Vec::new();
        let mut drafts = Vec::new();
        for (at, operation) in history.operations.iter().enumerate() {
            let key = *known_keys.entry(operation.op.key.as_ref()).or_insert_with(|| {
                keys.push(operation.op.key.as_ref());
                keys.len() - 1
            });
            let first = initial.value_for(operation.op.key.as_ref()).map_or(NIL, |first| values.intern(first));
            if let Some((read, write, certain)) = draft(operation, history, &mut values)? {
                // Map the initial value to `NIL`, the version without a writer.
                let version = |value| match value {
                    value if value == first => NIL,
                    NIL => NON_INITIAL_NIL,
                    value => value,
                };
                let read = read.map(version);
                let write = write.map(version);
                if write == Some(NIL) {
                    let reason = "it writes the initial value, so a read of that value is ambiguous";
                    return Err(UnsupportedInput::new(operation, reason));
                }
                drafts.push(CandidateAccess { operation: at, key, read, write, certain });
            }
        }
        let mut writers: HashMap<(usize, u32), usize> = HashMap::new();
        for (at, draft) in drafts.iter().enumerate() {
            let Some(value) = draft.write else { continue };
            if let Some(earlier) = writers.insert((draft.key, value), at) {
                let position = history.operations[drafts[earlier].operation].invoked.location();
                let reason = format!(
                    "it writes a value that {position} already wrote{}; values must be unique",
                    of_key(keys[draft.key])
                );
                return Err(UnsupportedInput::new(&history.operations[draft.operation], reason));
            }
        }
        // Include definite operations and, transitively, the writes that they read.
        let mut included: Vec<bool> = drafts.iter().map(|draft| draft.certain).collect();
        let mut unread: Vec<usize> = (0..drafts.len()).filter(|at| included[*at]).collect();
        while let Some(at) = unread.pop() {
            let source = drafts[at].read.and_then(|value| writers.get(&(drafts[at].key, value)).copied());
            if let Some(source) = source.filter(|source| !included[*source]) {
                included[source] = true;
                unread.push(source);
            }
        }
        Ok(RegisterHistory::new(history, keys, &drafts, &included, &writers))
    }

    fn new(
        history: &'h Run<'h>,
        keys: Vec<Option<&'h Value>>,
        drafts: &[CandidateAccess],
        included: &[bool],
        writers: &HashMap<(usize, u32), usize>,
    ) -> RegisterHistory<'h> {
        let mut versions =
            RegisterHistory { history, accesses: Vec::new(), sessions: Vec::new(), keys, thin_air: Vec::new() };
        let mut by_process: HashMap<u64, usize> = HashMap::new();
        let mut last: HashMap<u64, usize> = HashMap::new();
        last.extend(history.operations.iter().enumerate().map(|(at, operation)| (operation.process.0, at)));
        let mut placed: Vec<Option<usize>> = vec![None; drafts.len()];
        for (at, draft) in drafts.iter().enumerate().filter(|(at, _)| included[*at]) {
            let mut read = draft.read;
            if read.is_some_and(|value| value != NIL && !writers.contains_key(&(draft.key, value))) {
                versions.thin_air.push(draft.operation);
                read = None;
            }
            if read.is_none() && draft.write.is_none() {
                continue;
            }
            let process = history.operations[draft.operation].process.0;
            // An indeterminate operation is unordered relative to later operations of its process.
            let alone = !draft.certain && last[&process] != draft.operation;
            let mut fresh = || {
                versions.sessions.push(Vec::new());
                versions.sessions.len() - 1
            };
            let session = if alone { fresh() } else { *by_process.entry(process).or_insert_with(fresh) };
            let position = versions.sessions[session].len();
            placed[at] = Some(versions.accesses.len());
            versions.sessions[session].push(versions.accesses.len());
            let operation = draft.operation;
            let key = draft.key;
            let write = draft.write;
            versions.accesses.push(RegisterAccess { operation, session, position, key, read, write, source: None });
        }
        for access in &mut versions.accesses {
            let writer = access.read.and_then(|value| writers.get(&(access.key, value)));
            access.source = writer.and_then(|writer| placed[*writer]);
        }
        versions
    }

    /// Describes an access for a report.
    pub(super) fn describe(&self, access: usize) -> String {
        let access = &self.accesses[access];
        let key = self.keys[access.key].map_or(String::new(), |key| format!(" on {key}"));
        format!("{}{key}", describe_op(&self.history.operations[access.operation]))
    }

    /// The operation of an access.
    pub(super) fn operation(&self, access: usize) -> usize {
        self.accesses[access].operation
    }

    /// Adds reads from thin air to the violations.
    pub(super) fn report_thin_air(&self, findings: &mut Findings) {
        if self.thin_air.is_empty() {
            return;
        }
        let failed = self.history.operations.iter().filter(|operation| operation.outcome == Outcome::Fail);
        let failed: HashSet<_> =
            failed.map(|operation| (operation.op.key.as_ref(), written_value(&operation.op))).collect();
        for at in &self.thin_air {
            let operation = &self.history.operations[*at];
            let key = of_key(operation.op.key.as_ref());
            let description = describe_op(operation);
            let message = match failed.contains(&(operation.op.key.as_ref(), observed_value(operation))) {
                true => format!("A read{key} returned the value of a failed write: {description}."),
                false => format!("A read{key} returned a value that was never written: {description}."),
            };
            findings.add_violation(AnomalyKind::Unexpected, message, vec![*at]);
        }
    }

    /// Adds the metrics and the summary for a valid history.
    pub(super) fn finish(&self, mut findings: Findings, summary: &str) -> Findings {
        let reads = self.accesses.iter().filter(|access| access.read.is_some()).count();
        findings.metric("reads", reads);
        findings.metric("writes", self.accesses.iter().filter(|access| access.write.is_some()).count());
        findings.metric("sessions", self.sessions.len());
        if reads + self.thin_air.len() == 0 {
            findings.unknown_reasons.push("No read succeeded.".into());
        }
        findings.valid_summary = format!("{} {summary}.", text::count(reads, "read"));
        findings
    }

    /// For each register, the ascending positions of its writes in each session.
    pub(super) fn writes(&self) -> Vec<BTreeMap<usize, Vec<usize>>> {
        let mut writes: Vec<BTreeMap<usize, Vec<usize>>> = vec![BTreeMap::new(); self.keys.len()];
        for access in self.accesses.iter().filter(|access| access.write.is_some()) {
            writes[access.key].entry(access.session).or_default().push(access.position);
        }
        writes
    }

    /// Splits the history by register. Each part has the single key index 0.
    pub(super) fn split(&self) -> Vec<RegisterHistory<'h>> {
        let alone = |key: &Option<&'h Value>| RegisterHistory {
            history: self.history,
            accesses: Vec::new(),
            sessions: Vec::new(),
            keys: vec![*key],
            thin_air: Vec::new(),
        };
        let mut split: Vec<RegisterHistory<'h>> = self.keys.iter().map(alone).collect();
        let mut sessions: HashMap<(usize, usize), usize> = HashMap::new();
        let mut placed = Vec::with_capacity(self.accesses.len());
        for access in &self.accesses {
            let part = &mut split[access.key];
            let session = *sessions.entry((access.key, access.session)).or_insert_with(|| {
                part.sessions.push(Vec::new());
                part.sessions.len() - 1
            });
            placed.push(part.accesses.len());
            let position = part.sessions[session].len();
            part.sessions[session].push(part.accesses.len());
            part.accesses.push(RegisterAccess { session, position, key: 0, ..*access });
        }
        for access in split.iter_mut().flat_map(|part| &mut part.accesses) {
            access.source = access.source.map(|source| placed[source]);
        }
        split
    }
}

/// An operation's read, its write and whether it definitely took effect. `None` if it carries no information.
#[expect(clippy::type_complexity, reason = "used once, and named by the caller's pattern")]
fn draft(
    operation: &Operation,
    history: &Run<'_>,
    values: &mut ValueInterner,
) -> Result<Option<(Option<u32>, Option<u32>, bool)>, UnsupportedInput> {
    let known = operation.effect(history.conventions);
    let certain = match known {
        KnownEffect::Happened(_) => true,
        KnownEffect::Maybe => false,
        KnownEffect::NotHeld(_) | KnownEffect::Nothing => return Ok(None),
    };
    Ok(match (&operation.op.f, known) {
        (Function::Read | Function::Get, KnownEffect::Happened(value)) => {
            Some((Some(values.intern(value)), None, true))
        }
        (Function::Read | Function::Get, _) => None,
        (Function::Write | Function::Put, _) => Some((None, Some(values.intern(&operation.op.value)), certain)),
        (Function::Cas, _) => match operation.op.value.as_sequence() {
            Some([from, to]) => Some((Some(values.intern(from)), Some(values.intern(to)), certain)),
            _ => {
                return Err(UnsupportedInput::new(
                    operation,
                    format!("its value, {}, is not [from to]", operation.op.value),
                ));
            }
        },
        _ => return Err(UnsupportedInput::function(operation, "read, write and cas")),
    })
}
