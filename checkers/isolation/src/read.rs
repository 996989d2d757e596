//! Encodes generic operations as a transaction history.
//!
//! Follows Elle's conventions (Kingsbury and Alvaro, *Elle*, VLDB 2020, §3, and its histories): a transaction is a list
//! of `[:append k v]`, `[:r k v]` and `[:w k v]`. A successful completion carries the values read, and `nil` is the
//! initial state. An indeterminate transaction may have committed, and its reads are unknown.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher, RandomState};

use duress_core::history::{Function, Operation, Outcome, Value, transactions};
use duress_core::text::shorten;

use crate::history::{
    NONE, Reused, StepOp, Transaction, TransactionHistory, TransactionHistoryBuilder, TransactionKind,
    TransactionOutcome,
};

/// An operation that isn't a transaction of this kind, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidTransaction {
    /// The index of the operation.
    pub operation: usize,
    /// The reason, phrased to follow "… has no meaning: ".
    pub why: String,
}

/// An encoded history with its original keys and values.
#[derive(Clone, Debug)]
pub struct Read<'h> {
    /// The history. Its transactions are the operations, in their order.
    pub history: TransactionHistory,
    pub(crate) names: OriginalValues<'h>,
    /// Whether registers stand for elements of sets: their keys are `[element set]`.
    pub(crate) sets: bool,
    /// Set while a value has several writes, or a write restores the initial value: the versions that equal the initial
    /// value of their key.
    pub(crate) repeats: Option<Vec<u32>>,
    skipped: Vec<usize>,
}

/// Maps key and version ids back to their original values.
#[derive(Clone, Debug)]
pub(crate) enum OriginalValues<'h> {
    /// Borrowed values. Each key is paired with its object in multi-object histories.
    Values { keys: Vec<(Option<&'h Value>, &'h Value)>, values: Vec<&'h Value> },
    /// The ids of a packed history.
    Numbers { keys: &'h [u32], values: Vec<u32> },
}

impl OriginalValues<'_> {
    /// Names a new version, which has the same value as `version`.
    pub(crate) fn repeat(&mut self, version: u32) {
        match self {
            OriginalValues::Values { values, .. } => values.push(values[version as usize]),
            OriginalValues::Numbers { values, .. } => values.push(values[version as usize]),
        }
    }
}

impl<'h> Read<'h> {
    pub(crate) fn new(history: TransactionHistory, names: OriginalValues<'h>) -> Read<'h> {
        Read { history, names, sets: false, repeats: None, skipped: Vec::new() }
    }

    /// Whether a key is given the same value twice, or its initial value.
    pub fn has_repeats(&self) -> bool {
        self.repeats.is_some()
    }

    /// The operations that are not transactions and carry no data, such as an `:init`. They count as aborted.
    pub fn skipped(&self) -> &[usize] {
        &self.skipped
    }

    /// Marks the registers as set elements encoded by [`sets`](crate::sets()).
    pub fn of_sets(self) -> Self {
        Read { sets: true, ..self }
    }

    /// The original (object, key). The object is set only in multi-object histories.
    pub(crate) fn key(&self, key: u32) -> (Option<Cow<'_, Value>>, Cow<'_, Value>) {
        match &self.names {
            OriginalValues::Values { keys, .. } => {
                let (object, key) = keys[key as usize];
                (object.map(Cow::Borrowed), Cow::Borrowed(key))
            }
            OriginalValues::Numbers { keys, .. } => (None, Cow::Owned(transactions::value(keys[key as usize]))),
        }
    }

    /// The value of a version.
    pub(crate) fn value(&self, version: u32) -> Cow<'_, Value> {
        match &self.names {
            OriginalValues::Values { values, .. } => Cow::Borrowed(values[version as usize]),
            OriginalValues::Numbers { values, .. } => Cow::Owned(transactions::value(values[version as usize])),
        }
    }
}

/// A multiplicative integer hash, randomly seeded so that input files cannot force collisions.
#[derive(Clone)]
pub(crate) struct SeededHashBuilder(u64);

impl SeededHashBuilder {
    pub(crate) fn new() -> SeededHashBuilder {
        SeededHashBuilder(RandomState::new().hash_one(0) | 1)
    }
}

pub(crate) struct MultiplyHasher(u64);

impl BuildHasher for SeededHashBuilder {
    type Hasher = MultiplyHasher;

    fn build_hasher(&self) -> MultiplyHasher {
        MultiplyHasher(self.0)
    }
}

impl Hasher for MultiplyHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u32(&mut self, number: u32) {
        self.write_u64(number.into());
    }

    fn write_u64(&mut self, number: u64) {
        let product = u128::from(self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        self.0 = (product as u64) ^ ((product >> 64) as u64);
    }

    fn write_i64(&mut self, number: i64) {
        self.write_u64(number as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Interns values per scope, with a fast path for integers.
struct Numbers<'h> {
    integers: HashMap<(u32, i64), u32, SeededHashBuilder>,
    others: HashMap<(u32, &'h Value), u32>,
}

impl<'h> Numbers<'h> {
    fn new() -> Numbers<'h> {
        Numbers { integers: HashMap::with_hasher(SeededHashBuilder::new()), others: HashMap::new() }
    }

    #[inline]
    fn intern(&mut self, scope: u32, value: &'h Value, new: impl FnOnce() -> u32) -> u32 {
        match value {
            Value::Int(number) => *self.integers.entry((scope, *number)).or_insert_with(new),
            other => *self.others.entry((scope, other)).or_insert_with(new),
        }
    }
}

/// The initial value of a register, by object and key; `None` is `nil`.
type Initial<'a> = dyn Fn(Option<&Value>, &Value) -> Option<Value> + 'a;

/// The verb, key and value of a micro-operation. `[:r k]` is short for `[:r k nil]`.
pub(crate) fn parts(micro: &Value) -> Option<(&str, &Value, &Value)> {
    static NIL: Value = Value::Nil;
    match micro.as_sequence()? {
        [Value::Keyword(verb) | Value::Text(verb), key, value] => Some((verb, key, value)),
        [Value::Keyword(verb) | Value::Text(verb), key] if verb == "r" || verb == "read" => Some((verb, key, &NIL)),
        _ => None,
    }
}

/// Whether an operation is no transaction and neither writes nor returns data, such as an `:init`.
pub(crate) fn is_dataless(operation: &Operation) -> bool {
    let is_status = |result: &Value| matches!(result, Value::Nil | Value::Bool(_) | Value::Keyword(_) | Value::Text(_));
    let function = &operation.op.f;
    *function != Function::Txn
        && !function.is_read()
        && !matches!(function, Function::Write | Function::Put)
        && function.name() != "delete"
        && operation.op.value.is_nil()
        && operation.result.as_ref().is_none_or(is_status)
}

struct TransactionEncoder<'h, 'a> {
    initial: &'a Initial<'a>,
    /// The initial value of each key.
    initials: Vec<Value>,
    /// Written versions that equal the initial value of their key.
    restoring: Vec<u32>,
    builder: TransactionHistoryBuilder,
    kind: TransactionKind,
    objects: Numbers<'h>,
    known_keys: Numbers<'h>,
    versions: Numbers<'h>,
    keys: Vec<(Option<&'h Value>, &'h Value)>,
    values: Vec<&'h Value>,
    /// The element range of each key's longest list. Most other reads are prefixes and share its storage.
    longest: Vec<(u32, u32)>,
}

/// A parsed micro-operation.
enum Micro<'h> {
    Read(&'h Value, &'h Value),
    Write(&'h Value, &'h Value),
}

impl<'h> TransactionEncoder<'h, '_> {
    fn key(&mut self, object: Option<&'h Value>, key: &'h Value) -> u32 {
        let object_number = match object {
            None => 0,
            Some(value) => {
                let next = self.objects.integers.len() + self.objects.others.len() + 1;
                self.objects.intern(0, value, || next as u32)
            }
        };
        let builder = &mut self.builder;
        let keys = &mut self.keys;
        let longest = &mut self.longest;
        self.known_keys.intern(object_number, key, || {
            keys.push((object, key));
            longest.push((0, 0));
            self.initials.push((self.initial)(object, key).unwrap_or(Value::Nil));
            builder.key()
        })
    }

    #[inline]
    fn version(&mut self, key: u32, value: &'h Value) -> u32 {
        let builder = &mut self.builder;
        let values = &mut self.values;
        self.versions.intern(key, value, || {
            values.push(value);
            builder.version(key)
        })
    }

    fn micro(&self, micro: &'h Value) -> Result<Micro<'h>, String> {
        if let Some((verb, key, value)) = parts(micro) {
            match (verb, self.kind) {
                ("r" | "read", _) => return Ok(Micro::Read(key, value)),
                ("append", TransactionKind::ListAppend) | ("w" | "write", TransactionKind::Register) => {
                    return Ok(Micro::Write(key, value));
                }
                _ => {}
            }
        }
        let known = match self.kind {
            TransactionKind::ListAppend => "[:r key [values]] nor [:append key value]",
            TransactionKind::Register => "[:r key value] nor [:w key value]",
        };
        Err(format!("{} is neither {known}", short(micro)))
    }

    fn list(&mut self, key: u32, list: &'h Value) -> Result<(), String> {
        let items = match list {
            Value::Nil => &[],
            list => {
                list.as_sequence().ok_or_else(|| format!("the read returned {}, which is not a list", short(list)))?
            }
        };
        let (from, length) = self.longest[key as usize];
        let same = |values: &[&Value], elements: &[u32]| {
            items.iter().zip(elements).take_while(|(item, element)| **item == *values[**element as usize]).count()
        };
        let known = &self.builder.elements()[from as usize..(from + length) as usize];
        let shared = same(&self.values, known);
        if shared == items.len() {
            self.builder.step(key, StepOp::List { from, length: shared as u32 });
            return Ok(());
        }
        let offset = self.builder.elements().len();
        if offset + items.len() >= NONE as usize {
            return Err("reads returned more than four billion elements".into());
        }
        // Extend the longest list in place if it ends the buffer.
        let start = match shared == length as usize && (from + length) as usize == offset {
            true => from as usize,
            false => {
                self.builder.elements().extend_from_within(from as usize..from as usize + shared);
                offset
            }
        };
        for item in &items[shared..] {
            let version = self.version(key, item);
            self.builder.elements().push(version);
        }
        if items.len() > length as usize {
            self.longest[key as usize] = (start as u32, items.len() as u32);
        }
        self.builder.step(key, StepOp::List { from: start as u32, length: items.len() as u32 });
        Ok(())
    }

    fn operation(&mut self, operation: &'h Operation) -> Result<(), String> {
        let requested = operation.op.value.as_sequence();
        let steps = match (operation.outcome, &operation.result) {
            // Without a result, the invocation fully describes a transaction that has no reads.
            (Outcome::Ok, Some(result)) if *result != Value::Nil => {
                let steps = result.as_sequence().ok_or("the result is not a list of micro-operations")?;
                if requested.is_some_and(|requested| !requested.is_empty() && requested.len() != steps.len()) {
                    return Err("the invocation and the result have different numbers of micro-operations".into());
                }
                steps
            }
            _ => requested.ok_or("the value is not a list of micro-operations")?,
        };
        let committed = operation.outcome == Outcome::Ok;
        let has_no_result = committed && operation.result.as_ref().is_none_or(Value::is_nil);
        for micro in steps {
            match self.micro(micro)? {
                Micro::Write(key, value) => {
                    let key = self.key(operation.op.key.as_ref(), key);
                    let version = self.version(key, value);
                    if self.kind == TransactionKind::Register && *value == self.initials[key as usize] {
                        self.restoring.push(version);
                    }
                    self.builder.step(key, StepOp::Write(version));
                }
                Micro::Read(_, Value::Nil) if has_no_result => {
                    return Err("the transaction committed, but its reads have no results".into());
                }
                Micro::Read(key, value) => {
                    let key = self.key(operation.op.key.as_ref(), key);
                    match (committed, self.kind, value) {
                        (false, ..) => self.builder.step(key, StepOp::Unseen),
                        (true, TransactionKind::ListAppend, list) => self.list(key, list)?,
                        (true, TransactionKind::Register, value) if *value == self.initials[key as usize] => {
                            self.builder.step(key, StepOp::Read(NONE));
                        }
                        (true, TransactionKind::Register, value) => {
                            let version = self.version(key, value);
                            self.builder.step(key, StepOp::Read(version));
                        }
                    }
                }
            }
        }
        Ok(())
    }
}

/// Encodes operations as transactions. `timed`: whether their positions reflect real-time order. O(micro-operations +
/// elements read).
pub fn read<'h>(
    operations: &'h [Operation],
    kind: TransactionKind,
    timed: bool,
) -> Result<Read<'h>, InvalidTransaction> {
    let (read, reused) = number(operations, kind, timed, &|_, _| None)?;
    if let Some(version) = read.repeats.as_ref().and_then(|restoring| restoring.first()) {
        let reason = "the transaction writes nil, which is reserved for the initial state".into();
        return Err(InvalidTransaction { operation: read.history.writer[*version as usize] as usize, why: reason });
    }
    let Some(Reused { version, first, again }) = reused else { return Ok(read) };
    let value = short(&read.value(version));
    let line = operations[first as usize].invoked.line;
    let reason = format!("the transaction at line {line} already wrote {value} to the same key");
    Err(InvalidTransaction { operation: again as usize, why: reason })
}

/// [`read()`] for histories that may write a value to a key more than once, which only [`decide`](crate::decide()) can
/// check. `initial` gives the initial value of a register by object and key; `None` is `nil`.
pub fn read_any<'h>(
    operations: &'h [Operation],
    kind: TransactionKind,
    timed: bool,
    initial: &Initial<'_>,
) -> Result<Read<'h>, InvalidTransaction> {
    number(operations, kind, timed, initial).map(|(read, _)| read)
}

fn number<'h>(
    operations: &'h [Operation],
    kind: TransactionKind,
    timed: bool,
    initial: &Initial<'_>,
) -> Result<(Read<'h>, Option<Reused>), InvalidTransaction> {
    let mut skipped = Vec::new();
    let mut reader = TransactionEncoder {
        initial,
        initials: Vec::new(),
        restoring: Vec::new(),
        builder: TransactionHistoryBuilder::new(kind, timed),
        kind,
        objects: Numbers::new(),
        known_keys: Numbers::new(),
        versions: Numbers::new(),
        keys: Vec::new(),
        values: Vec::new(),
        longest: Vec::new(),
    };
    let mut sessions: HashMap<u64, u32> = HashMap::new();
    for (at, operation) in operations.iter().enumerate() {
        let invalid = |reason: String| InvalidTransaction { operation: at, why: reason };
        let is_skipped = is_dataless(operation);
        if is_skipped {
            skipped.push(at);
        } else {
            reader.operation(operation).map_err(invalid)?;
        }
        let next = sessions.len() as u32;
        let session = *sessions.entry(operation.process.0).or_insert(next);
        let moment = |index: u64| u32::try_from(index).ok().filter(|index| *index != NONE);
        let too_long = || invalid("the history has more than four billion entries".into());
        let invoked = moment(operation.invoked.index).ok_or_else(too_long)?;
        let (end, completed) = match (operation.outcome, operation.completed) {
            _ if is_skipped => (TransactionOutcome::Aborted, NONE),
            (Outcome::Ok, Some(end)) => (TransactionOutcome::Committed, moment(end.index).ok_or_else(too_long)?),
            (Outcome::Ok, None) => (TransactionOutcome::Committed, NONE),
            (Outcome::Fail, _) => (TransactionOutcome::Aborted, NONE),
            (Outcome::Info, _) => (TransactionOutcome::Unknown, NONE),
        };
        if let Some(committed) = operation.committed {
            reader.builder.committed(at as u32, committed);
        }
        reader.builder.end(Transaction { session, end, invoked, completed });
    }
    let TransactionEncoder { builder, keys, values, restoring, .. } = reader;
    let (history, reused) = builder.finish_with_repeats();
    let repeats = (reused.is_some() || !restoring.is_empty()).then_some(restoring);
    Ok((Read { repeats, skipped, ..Read::new(history, OriginalValues::Values { keys, values }) }, reused))
}

/// Formats a value, truncated to fit in a sentence.
pub(crate) fn short(value: &Value) -> String {
    const MAX_CHARS: usize = 60;
    shorten(&value.to_string(), MAX_CHARS).into_owned()
}
