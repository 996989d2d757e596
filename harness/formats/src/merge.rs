//! Merges the logs of several clients by timestamp.

use std::collections::BTreeSet;

use duress_core::history::{Format, Imported, Name, NilRead, Operation, Process, Value};

use crate::timestamp::Fineness;
use crate::{json_keys, pairing};

/// Merges `(file name, history)` pairs by timestamp. Processes of different files are always distinct; renumbered ones
/// are named after their file. O(n log n).
///
/// # Errors
/// If an entry has no time, or the files have different conventions. The message gives the location.
pub fn merge(histories: Vec<(String, Imported)>) -> Result<Imported, String> {
    let mut histories = histories.into_iter();
    let Some((first, mut whole)) = histories.next() else {
        return Err("there is no history to be put together".into());
    };
    unmark(&mut whole);
    // Track the processes of each file, to attribute errors to it.
    let mut taken: BTreeSet<u64> = processes(&whole);
    let mut names: Vec<Name> = std::mem::take(&mut whole.account.names);
    let mut files = vec![(first.clone(), taken.clone())];
    for (file, mut history) in histories {
        if !history.events.is_empty() || !whole.events.is_empty() {
            return Err(format!("{file}: a run of ours has all its clients in one history; it can't be put together"));
        }
        // One client's log may have only reads, and so look like a history of registers.
        if history.format == whole.format && history.conventions.nil_read != whole.conventions.nil_read {
            (whole.conventions.nil_read, history.conventions.nil_read) = (NilRead::Unset, NilRead::Unset);
        }
        whole.truncated |= history.truncated;
        if history.conventions != whole.conventions {
            return Err(format!(
                "{first} and {file} mean different things by a read of nil or by a failure; say which is right by \
                 --nil-read and --failed"
            ));
        }
        if history.independent != whole.independent && !history.operations.is_empty() {
            return Err(format!(
                "the values of one of {first} and {file} are [key value] tuples, those of the other are not; say \
                 which is right by --keys"
            ));
        }
        unmark(&mut history);
        let finest = Fineness(whole.account.thousandths.max(history.account.thousandths));
        for part in [&mut whole, &mut history] {
            refine(part, finest).ok_or_else(|| format!("the times of {first} and {file} have different units"))?;
        }
        let mut next = taken.last().map_or(0, |last| last + 1);
        let mut numbers = std::collections::BTreeMap::new();
        for process in processes(&history) {
            let own = history.account.name(Process(process)).cloned();
            let number = if taken.contains(&process) { next } else { process };
            next = next.max(number + 1);
            if let Some(name) = own.or((number != process).then(|| Value::Text(format!("{process} of {file}").into())))
            {
                names.push(Name { process: Process(number), name });
            }
            numbers.insert(process, number);
        }
        taken.extend(numbers.values());
        files.push((file, numbers.values().copied().collect()));
        for operation in &mut history.operations {
            operation.process = Process(numbers[&operation.process.0]);
            operation.invoked.index += whole.entries;
            operation.completed.iter_mut().for_each(|moment| moment.index += whole.entries);
        }
        history.nemesis.iter_mut().for_each(|entry| entry.at.index += whole.entries);
        whole.entries += history.entries;
        whole.operations.append(&mut history.operations);
        whole.nemesis.append(&mut history.nemesis);
        whole.account.excerpt |= history.account.excerpt;
        whole.account.before.extend(history.account.before.iter().map(|process| Process(numbers[&process.0])));
        for remark in history.account.remarks {
            match whole.account.remarks.iter_mut().find(|known| known.what == remark.what) {
                Some(known) => known.count += remark.count,
                None => whole.account.remarks.push(remark),
            }
        }
    }
    whole.account.before.sort_unstable();
    names.sort_by_key(|name| name.process);
    whole.account.names = names;
    if matches!(whole.format, Format::Json | Format::Records) {
        json_keys::unify(&mut whole.operations);
    }
    // Session histories have no times to order by.
    let untimed = |operation: &Operation| operation.completed.is_none() && operation.invoked.time_ns.is_none();
    if !whole.operations.is_empty() && whole.operations.iter().all(untimed) {
        return Ok(whole);
    }
    let times = whole.operations.iter().flat_map(|operation| {
        let ends = [Some(operation.invoked), operation.completed].into_iter().flatten();
        ends.map(|moment| (operation.process.0, moment))
    });
    if let Some((process, moment)) = times.into_iter().find(|(_, moment)| moment.time_ns.is_none()) {
        let file = files.iter().find(|(_, processes)| processes.contains(&process)).map_or(&first, |(file, _)| file);
        return Err(format!(
            "{file}:{}: it has no time, by which alone several histories can be put in order",
            moment.line
        ));
    }
    pairing::order_by_time(&mut whole).map_err(|error| format!("line {}: {}", error.line, error.message))?;
    Ok(whole)
}

/// Drops the marker of final operations, with a note: it may not hold across files.
fn unmark(history: &mut Imported) {
    if let Some(first) = history.operations.iter().find(|operation| history.is_final(operation.invoked)) {
        history.account.remark("files whose marks of final operations (:final?) are left out", first.invoked.line);
    }
    history.account.final_from = None;
}

/// Rescales a history's times to a finer unit.
fn refine(history: &mut Imported, finest: Fineness) -> Option<()> {
    let factor = finest.factor(Fineness(history.account.thousandths));
    history.account.thousandths = finest.0;
    pairing::recount(history.operations.iter_mut(), &mut history.nemesis, factor)
}

fn processes(history: &Imported) -> BTreeSet<u64> {
    history.operations.iter().map(|operation| operation.process.0).collect()
}
