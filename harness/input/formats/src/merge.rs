//! Merges the logs of several clients by timestamp.

use std::collections::BTreeSet;

use duress_core::history::{Format, Imported, NilRead, Operation, Process, ProcessName, Value};

use crate::timestamp::TimeResolution;
use crate::{json_keys, pairing};

/// Histories cannot be merged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    /// There is no file.
    #[error("no histories to merge")]
    Empty,
    /// The file is a whole run.
    #[error("{0}: cannot merge the history of a Duress run, which already contains all its clients")]
    WholeRun(String),
    /// The two files record outcomes differently.
    #[error("{0} and {1} use different conventions for nil reads or failures; set --nil-read and --failed")]
    Conventions(String, String),
    /// The two files record keys differently.
    #[error("only one of {0} and {1} uses [key value] tuples; set --keys")]
    Keys(String, String),
    /// The two files record times differently.
    #[error("the times of {0} and {1} have different units")]
    Units(String, String),
    /// The operation in this file and line has no time.
    #[error("{0}:{1}: the operation has no timestamp, which merging requires")]
    NoTime(String, usize),
    /// The merged operations are inconsistent.
    #[error("line {}: {}", .0.line, .0.message)]
    Order(crate::ReadError),
}

/// Merges `(file name, history)` pairs by timestamp. Processes of different files are always distinct; renumbered ones
/// are named after their file. O(n log n).
///
/// # Errors
/// If an entry has no time, or the files have different conventions. The message gives the location.
pub fn merge(histories: Vec<(String, Imported)>) -> Result<Imported, MergeError> {
    let mut histories = histories.into_iter();
    let Some((first, mut merged)) = histories.next() else {
        return Err(MergeError::Empty);
    };
    clear_final_marker(&mut merged);
    // Track the processes of each file, to attribute errors to it.
    let mut taken: BTreeSet<u64> = processes(&merged);
    let mut names: Vec<ProcessName> = std::mem::take(&mut merged.account.names);
    let mut files = vec![(first.clone(), taken.clone())];
    for (file, mut history) in histories {
        if !history.events.is_empty() || !merged.events.is_empty() {
            return Err(MergeError::WholeRun(file));
        }
        // One client's log may have only reads, and so look like a history of registers.
        if history.format == merged.format && history.conventions.nil_read != merged.conventions.nil_read {
            (merged.conventions.nil_read, history.conventions.nil_read) = (NilRead::Unset, NilRead::Unset);
        }
        merged.truncated |= history.truncated;
        if history.conventions != merged.conventions {
            return Err(MergeError::Conventions(first, file));
        }
        if history.independent != merged.independent && !history.operations.is_empty() {
            return Err(MergeError::Keys(first, file));
        }
        clear_final_marker(&mut history);
        let finest = TimeResolution(merged.account.thousandths.max(history.account.thousandths));
        for part in [&mut merged, &mut history] {
            rescale(part, finest).ok_or_else(|| MergeError::Units(first.clone(), file.clone()))?;
        }
        let mut next = taken.last().map_or(0, |last| last + 1);
        let mut numbers = std::collections::BTreeMap::new();
        for process in processes(&history) {
            let own = history.account.name(Process(process)).cloned();
            let number = if taken.contains(&process) { next } else { process };
            next = next.max(number + 1);
            if let Some(name) = own.or((number != process).then(|| Value::Text(format!("{process} of {file}").into())))
            {
                names.push(ProcessName { process: Process(number), name });
            }
            numbers.insert(process, number);
        }
        taken.extend(numbers.values());
        files.push((file, numbers.values().copied().collect()));
        for operation in &mut history.operations {
            operation.process = Process(numbers[&operation.process.0]);
            operation.invoked.index += merged.entries;
            operation.completed.iter_mut().for_each(|moment| moment.index += merged.entries);
        }
        history.nemesis.iter_mut().for_each(|entry| entry.at.index += merged.entries);
        merged.entries += history.entries;
        merged.operations.append(&mut history.operations);
        merged.nemesis.append(&mut history.nemesis);
        merged.account.excerpt |= history.account.excerpt;
        merged.account.before.extend(history.account.before.iter().map(|process| Process(numbers[&process.0])));
        for remark in history.account.remarks {
            match merged.account.remarks.iter_mut().find(|known| known.what == remark.what) {
                Some(known) => known.count += remark.count,
                None => merged.account.remarks.push(remark),
            }
        }
    }
    merged.account.before.sort_unstable();
    names.sort_by_key(|name| name.process);
    merged.account.names = names;
    if matches!(merged.format, Format::Json | Format::Records) {
        json_keys::unify(&mut merged.operations);
    }
    // Session histories have no times to order by.
    let untimed = |operation: &Operation| operation.completed.is_none() && operation.invoked.time_ns.is_none();
    if !merged.operations.is_empty() && merged.operations.iter().all(untimed) {
        return Ok(merged);
    }
    let times = merged.operations.iter().flat_map(|operation| {
        let ends = [Some(operation.invoked), operation.completed].into_iter().flatten();
        ends.map(|moment| (operation.process.0, moment))
    });
    if let Some((process, moment)) = times.into_iter().find(|(_, moment)| moment.time_ns.is_none()) {
        let file = files.iter().find(|(_, processes)| processes.contains(&process)).map_or(&first, |(file, _)| file);
        return Err(MergeError::NoTime(file.to_string(), moment.line));
    }
    pairing::order_by_time(&mut merged).map_err(MergeError::Order)?;
    Ok(merged)
}

/// Drops the marker of final operations, with a note: it may not hold across files.
fn clear_final_marker(history: &mut Imported) {
    if let Some(first) = history.operations.iter().find(|operation| history.is_final(operation.invoked)) {
        history.account.remark("files whose :final? markers were dropped", first.invoked.line);
    }
    history.account.final_from = None;
}

/// Rescales a history's times to a finer unit.
fn rescale(history: &mut Imported, finest: TimeResolution) -> Option<()> {
    let factor = finest.factor(TimeResolution(history.account.thousandths));
    history.account.thousandths = finest.0;
    pairing::rescale_times(history.operations.iter_mut(), &mut history.nemesis, factor)
}

fn processes(history: &Imported) -> BTreeSet<u64> {
    history.operations.iter().map(|operation| operation.process.0).collect()
}
