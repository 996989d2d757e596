//! Proves planted anomalies from real-time order. It inspects only the finished history, and shares no code with the
//! checkers.

use std::collections::BTreeMap;

use duress_core::history::{Function, Imported, Operation, Outcome, Value};

/// The operations on one object.
pub(crate) struct KeyOperations<'h> {
    history: &'h Imported,
    /// Their indices, ascending.
    at: Vec<usize>,
}

impl<'h> KeyOperations<'h> {
    /// The operations on the same object as `operation`.
    pub(crate) fn for_operation(history: &'h Imported, operation: usize) -> KeyOperations<'h> {
        let key = &history.operations[operation].op.key;
        let at = (0..history.operations.len()).filter(|at| history.operations[*at].op.key == *key).collect();
        KeyOperations { history, at }
    }

    pub(crate) fn get(&self, at: usize) -> &'h Operation {
        &self.history.operations[at]
    }

    /// All operations on the object.
    pub(crate) fn all(&self) -> impl Iterator<Item = &'h Operation> + use<'_, 'h> {
        self.at.iter().map(|at| &self.history.operations[*at])
    }

    pub(crate) fn ok(&self) -> impl Iterator<Item = &'h Operation> + use<'_, 'h> {
        self.all().filter(|op| op.outcome == Outcome::Ok)
    }

    /// The operations that may have taken effect.
    pub(crate) fn possible(&self) -> impl Iterator<Item = &'h Operation> + use<'_, 'h> {
        self.all().filter(|op| op.outcome != Outcome::Fail)
    }
}

/// The ordered pairs that include the planted element. O(n).
fn pairs_with<T>(all: &[T], planted: impl Fn(&T) -> bool) -> impl Iterator<Item = (&T, &T)> {
    let planted = all.iter().find(|one| planted(one));
    planted.into_iter().flat_map(move |planted| all.iter().flat_map(move |other| [(planted, other), (other, planted)]))
}

/// The index by which the operation had definitely taken effect, or `u64::MAX` if it did not succeed.
pub(crate) fn end(op: &Operation) -> u64 {
    op.completed.filter(|_| op.outcome == Outcome::Ok).map_or(u64::MAX, |end| end.index)
}

/// Whether `a` completed successfully before `b` was invoked.
pub(crate) fn precedes(a: &Operation, b: &Operation) -> bool {
    end(a) < b.invoked.index
}

fn is(op: &Operation, names: &[&str]) -> bool {
    names.contains(&op.op.f.name())
}

/// The value that an operation took or saw.
fn result(op: &Operation) -> Option<&Value> {
    op.result.as_ref().filter(|_| op.outcome == Outcome::Ok)
}

type Cells = Vec<(Value, Value)>;

/// Proves a stale or torn read of registers with unique values.
pub(crate) fn overwritten(ops: &KeyOperations<'_>, planted: usize, parts: fn(&Operation) -> (Cells, Cells)) -> bool {
    let planted = ops.get(planted);
    let mut writers: BTreeMap<(Value, Value), &Operation> = BTreeMap::new();
    let split: Vec<(&Operation, Cells, Cells)> = ops
        .possible()
        .map(|op| {
            let (read, written) = parts(op);
            (op, read, written)
        })
        .collect();
    for (op, _, written) in &split {
        for cell in written {
            if writers.insert(cell.clone(), op).is_some() {
                return false;
            }
        }
    }
    pairs_with(&split, |(op, ..)| std::ptr::eq(*op, planted)).any(|((reader, read, _), (newer, _, written))| {
        let seen_half = read.iter().any(|cell| written.contains(cell));
        let is_old = |cell: &(Value, Value)| {
            written.iter().any(|(register, value)| *register == cell.0 && *value != cell.1)
                && writers.get(cell).is_some_and(|writer| precedes(writer, newer))
        };
        let saw = end(reader) != u64::MAX && !std::ptr::eq(*reader, *newer);
        saw && (precedes(newer, reader) || seen_half) && read.iter().any(is_old)
    })
}

/// The cells that a register operation read and wrote.
pub(crate) fn register(op: &Operation) -> (Cells, Cells) {
    let cell = |value: &Value| vec![(Value::Nil, value.clone())];
    match (&op.op.f, op.op.value.as_sequence()) {
        (Function::Read, _) => (result(op).filter(|v| **v != Value::Nil).map(cell).unwrap_or_default(), Vec::new()),
        (Function::Cas, Some([from, to])) => (cell(from), cell(to)),
        _ => (Vec::new(), cell(&op.op.value)),
    }
}

/// The cells that a transaction read and wrote.
pub(crate) fn transaction(op: &Operation) -> (Cells, Cells) {
    let mut read = Vec::new();
    let mut written = Vec::new();
    let steps = result(op).unwrap_or(&op.op.value).as_sequence().unwrap_or_default();
    for step in steps {
        match step.as_sequence() {
            Some([Value::Keyword(kind), _, Value::Nil]) if kind == "r" => {}
            Some([Value::Keyword(kind), register, value]) if kind == "r" => {
                read.push((register.clone(), value.clone()))
            }
            Some([_, register, value]) => written.push((register.clone(), value.clone())),
            _ => {}
        }
    }
    (read, written)
}

/// Proves that a lock was granted while it was held.
pub(crate) fn held(ops: &KeyOperations<'_>, planted: usize, owned: bool) -> bool {
    let grant = ops.get(planted);
    let from = grant.invoked.index;
    let to = end(grant);
    let mut holds: BTreeMap<u64, i64> = BTreeMap::new();
    for op in ops.possible() {
        let owner = if owned { op.process.0 } else { 0 };
        let definite = if owned { end(op) < from } else { end(op) <= to };
        if owned && op.process == grant.process {
            continue;
        }
        match op.op.f {
            Function::Acquire if definite => *holds.entry(owner).or_default() += 1,
            Function::Release if op.invoked.index < to => *holds.entry(owner).or_default() -= 1,
            _ => {}
        }
    }
    holds.values().any(|holds| *holds > i64::from(!owned))
}

/// Proves a release by a process that cannot have held the lock.
pub(crate) fn not_held(ops: &KeyOperations<'_>, planted: usize) -> bool {
    let release = ops.get(planted);
    let before = |op: &&Operation| op.process == release.process && op.invoked.index <= release.invoked.index;
    let acquired = ops.possible().filter(before).filter(|op| op.op.f == Function::Acquire).count();
    ops.ok().filter(before).filter(|op| op.op.f == Function::Release).count() > acquired
}

/// Proves that a fencing token repeats, or is not above that of an earlier grant.
pub(crate) fn old_token(ops: &KeyOperations<'_>, planted: usize) -> bool {
    let grant = ops.get(planted);
    let token = |op: &Operation| result(op).and_then(Value::as_int);
    let others = ops.ok().filter(|op| op.op.f == Function::Acquire && !std::ptr::eq(*op, grant));
    let mut others = others.filter(|op| token(op) >= token(grant));
    others.any(|op| precedes(op, grant) || token(op) == token(grant))
}

/// Proves that one of the next hundred reads is outside the bounds given by the definite and the possible adds.
pub(crate) fn miscounted(ops: &KeyOperations<'_>, planted: usize) -> bool {
    let amount = |op: &Operation| op.op.value.as_int().unwrap_or_default();
    let adds = || ops.possible().filter(|op| op.op.f == Function::Add);
    ops.ok().filter(|op| op.op.f == Function::Read && !precedes(op, ops.get(planted))).take(100).any(|read| {
        let Some(count) = result(read).and_then(Value::as_int) else { return false };
        let mut min = 0;
        let mut max = 0;
        for add in adds().filter(|add| add.invoked.index < end(read)) {
            let amount = amount(add);
            let definite = precedes(add, read);
            min += if definite { amount } else { amount.min(0) };
            max += if definite { amount } else { amount.max(0) };
        }
        !(min..=max).contains(&count)
    })
}

/// Proves that a read of a set missed a completed add or remove.
pub(crate) fn wrong_element(ops: &KeyOperations<'_>, planted: usize) -> bool {
    let planted = ops.get(planted);
    let sees = |read: &Operation, element: &Value| match (result(read), &read.op.f) {
        (Some(Value::Bool(holds)), _) => (read.op.value == *element).then_some(*holds),
        (Some(all), Function::Read) => all.as_elements().map(|all| all.contains(element)),
        _ => None,
    };
    let adds = |op: &&Operation| op.op.f == Function::Add;
    let removes = |op: &&Operation| is(op, &["remove"]);
    let changes = |op: &&Operation| adds(op) || removes(op);
    let ok: Vec<&Operation> = ops.ok().collect();
    pairs_with(&ok, |op| std::ptr::eq(*op, planted)).any(|(read, change)| {
        let present = adds(change);
        let missed = !changes(read)
            && changes(change)
            && precedes(change, read)
            && sees(read, &change.op.value) == Some(!present);
        let mut others = ops.possible().filter(|op| if present { removes(op) } else { adds(op) });
        let undoes = |op: &Operation| {
            op.op.value == change.op.value && end(op) > change.invoked.index && op.invoked.index < end(read)
        };
        missed && !others.any(undoes)
    })
}

/// The removal order of a container.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemovalOrder {
    Earlier,
    Later,
    Smaller,
}

/// Proves that an element of a container was removed twice, removed too early, or skipped.
pub(crate) fn misplaced(ops: &KeyOperations<'_>, planted: usize, first: RemovalOrder) -> bool {
    let planted = ops.get(planted);
    let inserts = |op: &Operation| is(op, &["enqueue", "push", "insert"]);
    let mut removals: BTreeMap<&Value, &Operation> = BTreeMap::new();
    let mut insertions: BTreeMap<&Value, &Operation> = BTreeMap::new();
    let mut perhaps_taken = false;
    for op in ops.possible() {
        if inserts(op) {
            if insertions.insert(&op.op.value, op).is_some() {
                return false;
            }
        } else if let Some(value) = result(op) {
            if *value != Value::Nil && removals.insert(value, op).is_some() {
                // Taken twice.
                return true;
            }
        } else {
            perhaps_taken = true;
        }
    }
    // Whether the value definitely stays in the container until after `op`.
    let stays = |value: &Value, op: &Operation| match removals.get(value) {
        Some(removal) => precedes(op, removal),
        None => !perhaps_taken,
    };
    let wrong = |kept: &Operation, taken: &Operation| {
        let value = result(taken).filter(|value| **value != kept.op.value);
        if !value.is_some_and(|_| stays(&kept.op.value, taken)) {
            return false;
        }
        let Some(value) = value.filter(|value| **value != Value::Nil) else { return precedes(kept, taken) };
        let Some(inserted) = insertions.get(value) else { return false };
        match first {
            RemovalOrder::Earlier => precedes(kept, inserted),
            RemovalOrder::Later => precedes(inserted, kept) && precedes(kept, taken),
            RemovalOrder::Smaller => kept.op.value.as_int() < value.as_int() && precedes(kept, taken),
        }
    };
    if inserts(planted) {
        return removals
            .values()
            .copied()
            .chain(ops.ok().filter(|op| result(op) == Some(&Value::Nil)))
            .any(|taken| wrong(planted, taken));
    }
    insertions.values().any(|kept| wrong(kept, planted))
}

/// Proves that a log entry is missing from a read, or has inconsistent offsets.
pub(crate) fn unlogged(ops: &KeyOperations<'_>, planted: usize) -> bool {
    let planted = ops.get(planted);
    let appends: Vec<&Operation> = ops.ok().filter(|op| op.op.f == Function::Append).collect();
    let offset = |op: &Operation| match result(op).and_then(Value::as_sequence) {
        Some([offset, _]) => offset.as_int(),
        _ => None,
    };
    if planted.op.f == Function::Append {
        let same = |op: &&Operation| !std::ptr::eq(*op, planted) && offset(op) == offset(planted);
        if offset(planted).is_some() && appends.iter().any(same) {
            return true;
        }
    }
    let position = |read: &[Value], value: &Value| read.iter().position(|element| element == value);
    let reads = || ops.ok().filter(|op| op.op.f == Function::Read);
    reads().any(|read| {
        let Some(elements) = result(read).and_then(Value::as_sequence) else { return false };
        let relevant = |append: &Operation| std::ptr::eq(read, planted) || std::ptr::eq(append, planted);
        let unread =
            appends.iter().any(|a| relevant(a) && precedes(a, read) && position(elements, &a.op.value).is_none());
        let swapped = std::ptr::eq(read, planted)
            && appends.iter().any(|a| {
                let Some(at) = position(elements, &a.op.value) else { return false };
                offset(a).is_some_and(|offset| offset != at as i64)
            });
        unread || swapped
    })
}

/// Proves that a read misses a completed append.
pub(crate) fn unread_append(ops: &KeyOperations<'_>, planted: usize) -> bool {
    let planted = ops.get(planted);
    let ok: Vec<&Operation> = ops.ok().collect();
    let puts: Vec<&Operation> = ops.possible().filter(|op| op.op.f == Function::Put).collect();
    let contains = |get: &Operation, append: &Operation| match (result(get), &append.op.value) {
        (Some(Value::Text(text)), Value::Text(part)) => text.contains(part.as_str()),
        _ => true,
    };
    pairs_with(&ok, |op| std::ptr::eq(*op, planted)).any(|(get, append)| {
        let lost = get.op.f == Function::Get
            && append.op.f == Function::Append
            && precedes(append, get)
            && !contains(get, append);
        let begun = &puts[..puts.partition_point(|put| put.invoked.index < end(get))];
        lost && !begun.iter().rev().any(|put| end(put) > append.invoked.index)
    })
}
