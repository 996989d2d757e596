//! Reconciles file order with timestamp order.
//!
//! The output of a single recorder is in order even if its timestamps, often taken slightly earlier, are not.
//! Concatenated client logs are out of order, and checking them in file order would check a different history.

use std::collections::{BTreeMap, VecDeque};

use duress_core::history::{Moment, NemesisEntry, Operation, Process};

/// A time regression above `duration / TOLERANCE` contradicts the file order.
const TOLERANCE: i128 = 10;

/// A time regression is reported if it exceeds the history's duration divided by this.
pub(crate) const REPORT_DIVISOR: i128 = 100;

/// Two entries whose timestamps contradict their file order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Disorder {
    /// The earlier line, and the later line with the smaller timestamp.
    pub(crate) lines: (usize, usize),
    /// The size of the regression, in the history's time unit.
    pub(crate) by: i64,
    /// Whether the file order cannot be the real order.
    pub(crate) is_fatal: bool,
}

/// One end of an operation.
#[derive(Clone, Copy)]
struct OperationEndpoint {
    operation: u32,
    completes: bool,
}

/// An invocation or completion with its time and position.
type TimedEndpoint = (i64, Moment, OperationEndpoint);

/// The moments of all operations, in the order of the text.
fn ends(operations: &[Operation]) -> Vec<(Moment, OperationEndpoint)> {
    let mut ends = Vec::with_capacity(operations.len() * 2);
    for (at, operation) in operations.iter().enumerate() {
        ends.push((operation.invoked, OperationEndpoint { operation: at as u32, completes: false }));
        ends.extend(
            operation.completed.map(|moment| (moment, OperationEndpoint { operation: at as u32, completes: true })),
        );
    }
    ends.sort_unstable_by_key(|(moment, _)| moment.index);
    ends
}

/// Finds the worst contradiction between timestamps and file order. O(n log n).
///
/// If A completes before B is invoked in a correctly ordered file, B's completion time cannot precede A's invocation
/// time, however imprecisely the timestamps were taken.
pub(crate) fn disorder(operations: &[Operation]) -> Option<Disorder> {
    let ends = ends(operations);
    let times = || ends.iter().filter_map(|(moment, _)| moment.time_ns);
    let length = i128::from(times().max()?) - i128::from(times().min()?);
    // `latest` is the greatest time so far, and `begun` the latest invocation time among completed operations. `before`
    // saves `begun` at each invocation.
    let mut latest: Option<(i64, usize)> = None;
    let mut begun: Option<(i64, usize)> = None;
    let mut before: Vec<Option<(i64, usize)>> = vec![None; operations.len()];
    let mut worst: Option<Disorder> = None;
    for (moment, end) in ends {
        let Some(time) = moment.time_ns else { continue };
        let operation = &operations[end.operation as usize];
        let inverted = match end.completes {
            false => {
                before[end.operation as usize] = begun;
                None
            }
            true => {
                begun = begun.max(operation.invoked.time_ns.map(|time| (time, operation.invoked.line)));
                before[end.operation as usize].filter(|(began, _)| time < *began)
            }
        };
        if let Some((other, line)) = inverted.or(latest.filter(|(latest, _)| time < *latest)) {
            let by = other.saturating_sub(time);
            let is_fatal = inverted.is_some() || i128::from(by) * TOLERANCE > length;
            let found = Disorder { lines: (line, moment.line), by, is_fatal };
            if i128::from(by) * REPORT_DIVISOR > length
                && worst.is_none_or(|worst| (worst.is_fatal, worst.by) < (is_fatal, by))
            {
                worst = Some(found);
            }
        }
        latest = latest.max(Some((time, moment.line)));
    }
    worst
}

/// Sorts operations by time and returns the lines whose order is ambiguous. Operations with equal times overlap, unless
/// they belong to one process. O(n log n).
pub(crate) fn by_time(
    operations: &mut [Operation],
    nemesis: &mut [NemesisEntry],
) -> Result<Vec<usize>, (usize, String)> {
    let ends = ends(operations);
    let mut last: BTreeMap<Process, (i64, usize)> = BTreeMap::new();
    let mut timed: Vec<TimedEndpoint> = Vec::with_capacity(ends.len());
    for (moment, end) in ends {
        let time = moment.time_ns.ok_or((
            moment.line,
            "the operation has no timestamp to sort by; name the field with --map time=FIELD".to_string(),
        ))?;
        let process = operations[end.operation as usize].process;
        if let Some((earlier, line)) = last.insert(process, (time, moment.line)).filter(|(earlier, _)| *earlier > time)
        {
            let message = format!(
                "the timestamp {time} is earlier than {earlier}, which the same process recorded on line {line}"
            );
            return Err((moment.line, message));
        }
        timed.push((time, moment, end));
    }
    timed.sort_by_key(|(time, ..)| *time);
    let mut order: Vec<(i64, OperationEndpoint)> = Vec::with_capacity(timed.len());
    let mut ambiguous = Vec::new();
    for instant in timed.chunk_by(|a, b| a.0 == b.0) {
        ambiguous.extend(order_simultaneous(instant, operations, &mut order));
    }
    let mut entries = nemesis.iter_mut().collect::<Vec<_>>();
    entries.sort_by_key(|entry| entry.at.time_ns);
    let mut entries = entries.into_iter().peekable();
    let mut index = 0;
    for (time, end) in order {
        while let Some(entry) = entries.next_if(|entry| entry.at.time_ns.is_none_or(|at| at < time)) {
            entry.at.index = index;
            index += 1;
        }
        let operation = &mut operations[end.operation as usize];
        match (&mut operation.completed, end.completes) {
            (Some(moment), true) => moment.index = index,
            _ => operation.invoked.index = index,
        }
        index += 1;
    }
    for (entry, index) in entries.zip(index..) {
        entry.at.index = index;
    }
    operations.sort_by_key(|operation| operation.invoked.index);
    nemesis.sort_by_key(|entry| entry.at.index);
    Ok(ambiguous)
}

/// Orders entries with equal times. Invocations go first to maximize overlap, and each process keeps its own order. If
/// several processes both complete and invoke an operation, their order is ambiguous and one such line is returned.
fn order_simultaneous(
    instant: &[TimedEndpoint],
    operations: &[Operation],
    order: &mut Vec<(i64, OperationEndpoint)>,
) -> Option<usize> {
    if let [(time, _, end)] = instant {
        order.push((*time, *end));
        return None;
    }
    let mut by_process: BTreeMap<Process, VecDeque<TimedEndpoint>> = BTreeMap::new();
    for one in instant {
        by_process.entry(operations[one.2.operation as usize].process).or_default().push_back(*one);
    }
    let mut ambiguous = None;
    loop {
        for queue in by_process.values_mut() {
            if let Some((time, _, end)) = queue.front().copied().filter(|(.., end)| !end.completes) {
                queue.pop_front();
                order.push((time, end));
            }
        }
        let has_invocation = |queue: &&mut VecDeque<TimedEndpoint>| queue.iter().any(|(.., end)| !end.completes);
        let ended: Vec<TimedEndpoint> =
            by_process.values_mut().filter(has_invocation).filter_map(VecDeque::pop_front).collect();
        order.extend(ended.iter().map(|(time, _, end)| (*time, *end)));
        match &ended[..] {
            [] => break,
            [_] => {}
            [(_, moment, _), ..] => ambiguous = Some(moment.line),
        }
    }
    order.extend(by_process.into_values().flatten().map(|(time, _, end)| (time, end)));
    ambiguous
}
